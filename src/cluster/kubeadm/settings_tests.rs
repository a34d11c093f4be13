use proptest::prelude::*;
use serde_json::json;

use super::*;

const POD: &str = "spec:\n  containers:\n  - command:\n    - kube-apiserver\n    - --v=2\n    - --audit-log-path=/var/log/a b\n    image: r/kube-apiserver:v1.20.2\n";

fn wanted(args: &[(&str, &str)]) -> ControlPlaneSettings {
    let args = args.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
    ControlPlaneSettings {
        patches: Default::default(),
        cert_sans: ["localhost".to_owned()].into(),
        extra_args: [(API_SERVER.to_owned(), args)].into(),
        mounts: BTreeMap::new(),
        etcd_tag: None,
        certificates: BTreeMap::new(),
        etcd_access: BTreeMap::new(),
    }
}

fn found() -> StaticPods {
    StaticPods::read([(API_SERVER, POD)], b"")
}

#[test]
fn duration_with_a_fraction_equals_the_same_time_in_a_smaller_unit() {
    for (wanted, have, is_same) in [("1500ms", "1.5s", true), ("0.5h", "30m0s", true), ("1500ms", "1.05s", false)] {
        assert_eq!(has_all(&wanted.into(), &have.into()), is_same, "{wanted} and {have}");
    }
    assert_eq!([duration(".s"), duration("1.2.3s")], [None, None]);
}

#[test]
fn component_is_outdated_when_its_mounted_file_has_other_content() -> Result<()> {
    let mounting = |host_path: &str| {
        let mount = HostPathMount {
            name: "provision-1".into(),
            host_path: host_path.into(),
            mount_path: "/etc/kubernetes/audit-policy.yaml".into(),
            read_only: true,
            path_type: "File".into(),
        };
        ControlPlaneSettings { mounts: [(API_SERVER.to_owned(), vec![mount])].into(), ..wanted(&[("v", "2")]) }
    };
    let pod = format!(
        "{POD}    volumeMounts:\n    - {{mountPath: /etc/kubernetes/audit-policy.yaml, name: a}}\n  \
         volumes:\n  - {{hostPath: {{path: /etc/provision/files/1}}, name: a}}\n"
    );
    let found = StaticPods::read([(API_SERVER, pod.as_str())], b"");
    let (old, new) = (mounting("/etc/provision/files/1"), mounting("/etc/provision/files/2"));
    assert!(old.behind(Some(&old.text()?), &found).is_empty());
    assert_eq!(new.behind(Some(&new.text()?), &found), [API_SERVER], "the pod mounts the previous content");
    assert_eq!(
        wanted(&[("v", "2")]).behind(Some(&old.text()?), &found),
        [API_SERVER],
        "the file is not wanted any more"
    );
    let cluster = |settings: &ControlPlaneSettings| ClusterSettings {
        cluster: Some(json!({ "apiServer": {
            "extraArgs": { "v": "2" }, "certSANs": ["localhost"], "extraVolumes": settings.mounts[API_SERVER],
        }})),
        ..ClusterSettings::default()
    };
    assert!(old.is_in(&cluster(&old)) && !new.is_in(&cluster(&old)));
    Ok(())
}

#[test]
fn component_is_outdated_when_argument_is_missing_or_no_longer_wanted() -> Result<()> {
    let two = wanted(&[("v", "2"), ("audit-log-path", "/var/log/a b")]);
    assert!(two.behind(None, &found()).is_empty());
    assert!(two.behind(Some(&two.text()?), &found()).is_empty());
    assert_eq!(wanted(&[("v", "3")]).behind(None, &found()), [API_SERVER]);
    let one = wanted(&[("v", "2")]);
    assert!(one.behind(None, &found()).is_empty(), "with no word of before nothing is left over");
    assert_eq!(one.behind(Some(&two.text()?), &found()), [API_SERVER], "audit-log-path was asked for once");
    assert_eq!(one.behind(Some("unfinished\n"), &found()), [API_SERVER]);
    assert_eq!(one.behind(None, &StaticPods::default()), [API_SERVER]);
    Ok(())
}

#[test]
fn etcd_is_outdated_when_its_image_tag_differs() {
    let etcd = |tag: &str| {
        StaticPods::read([(ETCD, "spec: {containers: [{command: [etcd], image: 'r/etcd:3.6.8-0'}]}")], tag.as_bytes())
    };
    let mut settings = wanted(&[]);
    settings.extra_args = [(ETCD.to_owned(), BTreeMap::new())].into();
    for (tag, behind) in [(Some("3.6.8-0"), false), (Some("3.6.9-0"), true), (None, false)] {
        settings.etcd_tag = tag.map(str::to_owned);
        assert_eq!(!settings.behind(None, &etcd("")).is_empty(), behind, "{tag:?}");
    }
}

#[test]
fn certificate_names_are_compared_regardless_of_case_and_ip_notation() -> std::result::Result<(), rcgen::Error> {
    let key = rcgen::KeyPair::generate()?;
    let names = ["LOCALHOST", "10.0.0.1", "fd00::1"].map(str::to_owned);
    let pem = rcgen::CertificateParams::new(names)?.self_signed(&key)?.pem();
    let found = StaticPods::read([], pem.as_bytes());
    let mut settings = wanted(&[]);
    settings.cert_sans = ["localhost", "10.0.0.1", "fd00:0::1"].map(str::to_owned).into();
    assert!(!settings.wants_certificate(None, &found));
    settings.cert_sans.insert("api.example".into());
    assert!(settings.wants_certificate(None, &found));
    assert!(
        wanted(&[]).wants_certificate(settings.text().ok().as_deref(), &found),
        "api.example is not wanted any more"
    );
    assert!(wanted(&[]).wants_certificate(None, &StaticPods::default()));
    Ok(())
}

#[test]
fn kubelet_arguments_of_inventory_replace_previous_arguments() {
    let args = |all: &[(&str, &str)]| KubeletSettings {
        huge_pages: None,
        args: all.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect(),
        config: json!({}),
    };
    let before = "KUBELET_KUBEADM_ARGS=\"--network-plugin=cni --v=4 --node-ip=10.0.0.1 --pod-infra-container-image=r/pause:3.2\"\n";
    let settings = args(&[("node-ip", "10.0.0.1"), ("max-pods", "50")]);
    assert!(!settings.is_on("", before));
    let after = settings.flags(before);
    assert_eq!(
        after,
        "KUBELET_KUBEADM_ARGS=\"--network-plugin=cni --pod-infra-container-image=r/pause:3.2 --max-pods=50 --node-ip=10.0.0.1\"\n"
    );
    assert!(settings.is_on("", &after));
    // The inventory may specify an argument that kubeadm sets otherwise.
    let image = args(&[("pod-infra-container-image", "r/pause:3.9")]);
    assert_eq!(
        image.flags(&after),
        "KUBELET_KUBEADM_ARGS=\"--network-plugin=cni --pod-infra-container-image=r/pause:3.9\"\n"
    );
}

#[test]
fn kubelet_configuration_with_equivalent_values_is_up_to_date() {
    let wanted = json!({"kind": "x", "syncFrequency": "60s", "maxPods": 90, "failSwapOn": false, "tlsCipherSuites": [], "evictionHard": {"memory.available": "5%"}});
    let have = json!({"kind": "y", "syncFrequency": "1m0s", "maxPods": 90, "evictionHard": {"memory.available": "5%", "more": "1"}, "other": 1});
    assert!(has_all(&wanted, &have));
    for (key, other) in [
        ("syncFrequency", json!("61s")),
        ("maxPods", json!(91)),
        ("failSwapOn", json!(true)),
        ("evictionHard", json!(null)),
    ] {
        let mut changed = have.clone();
        changed[key] = other;
        assert!(!has_all(&wanted, &changed), "{key}");
    }
    assert!(!has_all(&json!({"a": [1, 2]}), &json!({"a": [1]})));
}

#[test]
fn extra_args_of_cluster_configuration_are_read_as_map_and_as_list() {
    let encode = |text: &str| format!("cluster={}\n", STANDARD.encode(text));
    let map = "apiServer: {certSANs: [localhost, x], extraArgs: {v: '2', authorization-mode: 'Node,RBAC'}}";
    let list = "apiServer: {certSANs: [localhost], extraArgs: [{name: v, value: '2'}]}";
    for text in [map, list] {
        let found = ClusterSettings::read(&encode(text));
        assert!(wanted(&[("v", "2")]).is_in(&found), "{text}");
        assert!(!wanted(&[("v", "3")]).is_in(&found), "{text}");
    }
    assert!(!wanted(&[]).is_in(&ClusterSettings::read("cluster=\n")));
}

fn any_value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        any::<bool>().prop_map(Value::from),
        any::<i32>().prop_map(Value::from),
        "[a-z0-9]{0,6}".prop_map(Value::from),
    ];
    leaf.prop_recursive(3, 20, 4, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::btree_map("[a-z]{1,4}", inner, 0..4).prop_map(|m| Value::Object(m.into_iter().collect())),
        ]
    })
}

proptest! {
    /// A document contains itself, also with additional keys.
    #[test]
    fn document_contains_itself_with_and_without_additional_keys(value in any_value(), more in any_value()) {
        prop_assert!(has_all(&value, &value));
        if let Value::Object(mut map) = value.clone() {
            map.insert("zzzzz".into(), more);
            prop_assert!(has_all(&value, &Value::Object(map)));
        }
    }

    /// The new arguments are there afterwards, a second call changes nothing, and arguments that kubeadm wrote stay.
    #[test]
    fn second_update_of_kubelet_arguments_changes_nothing(
        args in prop::collection::btree_map("[a-z-]{3,12}", "[a-z0-9/.: \"'\\\\$`%]{0,8}", 0..6),
        old in "(--[a-z-]{3,9}=[a-z0-9]{0,4} ){0,5}",
    ) {
        let settings = KubeletSettings { huge_pages: None, args: args.clone(), config: Value::Null };
        let before = format!("KUBELET_KUBEADM_ARGS=\"{old} --network-plugin=cni\"\n");
        let after = settings.flags(&before);
        prop_assert!(settings.is_on("", &after));
        prop_assert_eq!(&settings.flags(&after), &after);
        prop_assert!(args.contains_key("network-plugin") || after.contains("--network-plugin=cni"));
    }

    #[test]
    fn settings_readers_do_not_panic_on_arbitrary_text(text in "\\PC{0,200}", other in "\\PC{0,60}") {
        let _ = (ControlPlaneSettings::read(&text), KubeletSettings::read(&text), ClusterSettings::read(&text), duration(&other));
        let found = StaticPods::read([(API_SERVER, text.as_str())], other.as_bytes());
        let _ = wanted(&[("v", "2")]).behind(Some(&other), &found);
    }
}
