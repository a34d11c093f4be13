//! What `provision adopt` makes of the answers of clusters that the lab does not build.

use std::collections::BTreeMap;

use provision::cluster::adoption::{
    Draft, FoundCluster, FoundFile, FoundMember, FoundNode, Manifests, Verdict, compare_pods, describe_cluster,
    describe_nodes, normalize, take_arguments, take_component_files, take_patches,
};
use provision::cluster::kubeadm::nodes;
use provision::cluster::state::{CoreDns, SiteBalancer};
use provision::host::Answer;
use provision::inventory::{EndpointMode, Inventory, parse};
use serde_json::{Value, json};

const CRI: &str = "io.containerd.grpc.v1.cri";

/// The control plane n1 and the worker n2.
fn cluster(more: &Value) -> FoundCluster {
    let mut config = json!({
        "kubernetesVersion": "v1.33.4", "clusterName": "cluster.local", "imageRepository": "registry.k8s.io",
        "networking": {"podSubnet": "10.233.64.0/18", "serviceSubnet": "10.233.0.0/18", "dnsDomain": "cluster.local"},
    });
    config.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    let item = |n: u8, label: &str| {
        json!({"metadata": {"name": format!("n{n}"), "labels": {label: ""}}, "status": {
            "addresses": [{"type": "InternalIP", "address": format!("192.168.1.{n}")}],
            "conditions": [{"type": "Ready", "status": "True"}],
            "nodeInfo": {"kubeletVersion": "v1.33.4", "containerRuntimeVersion": "containerd://1.7.27",
                "architecture": "amd64", "operatingSystem": "linux"}}})
    };
    let items = [item(1, "node-role.kubernetes.io/control-plane"), item(2, "gpu")];
    let nodes = nodes(&json!({ "items": items }).to_string()).unwrap().into_iter().zip(items).collect();
    let endpoints = ["shop/db n2", "shop/web n1 n2"].map(str::to_owned).into();
    FoundCluster { config, nodes, endpoints, ..FoundCluster::default() }
}

fn described(cluster: &FoundCluster, edit: impl Fn(&str, &mut FoundNode)) -> Draft {
    described_with_pods(cluster, edit).0
}

/// Also returns the static pods of n1, as they are compared with those of kubeadm.
fn described_with_pods(cluster: &FoundCluster, edit: impl Fn(&str, &mut FoundNode)) -> (Draft, Manifests) {
    let node = |name: &str| {
        let mut node = FoundNode {
            hostname: name.into(),
            kubeadm: "v1.33.4".into(),
            has_ca_key: true,
            kubelet_command: vec!["kubelet".into(), format!("--hostname-override={name}")],
            kubelet_config: json!({"cgroupDriver": "systemd"}),
            containerd_config: json!({"plugins": {CRI: {"containerd": {"runtimes": {"runc": {"options": {"SystemdCgroup": true}}}}}}}),
            ..FoundNode::default()
        };
        edit(name, &mut node);
        (name.to_owned(), node)
    };
    let mut draft = Draft::default();
    draft.set(&["defaults", "user"], "root");
    draft.directory = "copies".into();
    describe_cluster(&mut draft, cluster, None);
    let inv = inventory(&draft);
    let mut nodes = BTreeMap::from(["n1", "n2"].map(node));
    normalize(&mut draft, &inv, cluster, &mut nodes);
    take_component_files(&mut draft, &mut nodes);
    describe_nodes(&mut draft, &inv, cluster, &nodes);
    draft.finish();
    (draft, nodes.remove("n1").unwrap().pods)
}

fn inventory(draft: &Draft) -> Inventory {
    parse(&draft.text().unwrap()).unwrap().inventory
}

fn with(draft: &Draft, verdict: Verdict) -> Vec<String> {
    let all = draft.report.differences.iter().filter(|d| d.verdict == verdict);
    all.map(|d| format!("{}: {}", d.hosts.join(","), d.what)).collect()
}

fn file(content: &str) -> FoundFile {
    FoundFile { mode: 0o644, content: content.to_owned().into() }
}

fn kubespray() -> FoundCluster {
    let files = "/etc/ssl/etcd/ssl";
    let etcd = json!({"endpoints": ["https://192.168.1.1:2379"], "caFile": format!("{files}/ca.pem"),
        "certFile": format!("{files}/node-n1.pem"), "keyFile": format!("{files}/node-n1-key.pem")});
    let mut found = cluster(
        &json!({"certificatesDir": "/etc/kubernetes/ssl", "controlPlaneEndpoint": "192.168.1.1:6443", "etcd": {"external": etcd}}),
    );
    (found.proxy, found.proxy_image) = (json!({"hostnameOverride": "n1"}), "registry.k8s.io/kube-proxy:v1.33.4".into());
    found
}

fn node_of_kubespray(name: &str, node: &mut FoundNode) {
    (node.tool, node.has_directories) = (Some("Kubespray".into()), [true; 2]);
    node.kubelet_config["address"] = format!("192.168.1.{}", &name[1..]).into();
    node.kubelet_config["authentication"] = json!({"x509": {"clientCAFile": "/etc/kubernetes/ssl/ca.crt"}});
    node.units[0] = "[Service]\nEnvironment=\"KUBELET_ARGS=--v=2\"\nUMask=0077".into();
    node.units[1] =
        "[Service]\nExecStart=/x \\\n  y=1\nLimitNOFILE=1048576\nTasksMax=infinity\n[Install]\nLimitAS=1".into();
    node.files.insert("/etc/systemd/system/containerd.service.d/proxy.conf".into(), file("u:hunter2@proxy"));
    node.files.insert("/etc/containerd/certs.d/a.example/hosts.toml".into(), file("[header]\nX-Access = 'hunter2'"));
    if name == "n2" {
        node.server = "https://localhost:6443".into();
        node.balancer = SiteBalancer::read("/etc/kubernetes/manifests/nginx-proxy.yml 192.168.1.1:6443");
        node.manifests = vec!["nginx-proxy.yml".into()];
        return;
    }
    let command = [
        "kube-apiserver",
        "--bind-address=192.168.1.1",
        "--encryption-provider-config=/etc/kubernetes/ssl/secrets.yaml",
        "--admission-control-config-file=/etc/kubernetes/admission.yaml",
    ];
    let mounts = json!([{"name": "a", "mountPath": "/etc/kubernetes"}, {"name": "log", "mountPath": "/var/log/api"}]);
    let volumes = json!([{"name": "a", "hostPath": {"path": "/etc/kubernetes/admission"}}, {"name": "log", "hostPath": {"path": "/var/log/api"}}]);
    let pod = json!({"spec": {"containers": [{"command": command, "volumeMounts": mounts}], "volumes": volumes}});
    node.pods.insert("kube-apiserver".into(), pod);
    for path in ["pki/secrets.yaml", "admission/admission.yaml", "admission/limits.yaml"] {
        node.files.insert(format!("/etc/kubernetes/{path}"), file("hunter2"));
    }
    node.entries.insert("/etc/kubernetes/admission".into(), 2);
    let ca = "/etc/ssl/etcd/ssl/ca.pem";
    let settings = [
        ("name", "etcd1"),
        ("initial-advertise-peer-urls", "https://192.168.1.1:2380"),
        ("listen-metrics-urls", "http://192.168.1.1:2381,http://127.0.0.1:2381"),
        ("trusted-ca-file", ca),
        ("peer-trusted-ca-file", ca),
        ("client-cert-auth", "True"),
        ("election-timeout", "5000"),
    ];
    let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    node.etcd = Some(FoundMember { settings, version: "3.5.16".into(), has_ca_key: true, can_move: true });
}

#[test]
fn cluster_of_kubespray_gets_a_local_endpoint_its_etcd_and_no_value_of_one_node() {
    let (draft, pods) = described_with_pods(&kubespray(), node_of_kubespray);
    assert_eq!(with(&draft, Verdict::Refused), [""; 0]);
    let (inv, text, report) = (inventory(&draft), draft.text().unwrap(), draft.report.text());
    assert!(report.starts_with("Cluster cluster-local can be adopted: Kubernetes 1.33.4, installed by Kubespray\n"));
    assert_eq!((inv.endpoint.mode, inv.etcd.hosts.concat()), (EndpointMode::Local, "n1".into()));
    assert_eq!(
        json!(inv.etcd.extra_args),
        json!({"election-timeout": "5000", "listen-metrics-urls": "http://0.0.0.0:2381"})
    );
    assert!(with(&draft, Verdict::Changed).concat().contains("etcd serves its metrics at http://0.0.0.0:2381"));
    assert!(
        inv.pools.is_empty() && inv.kube_proxy.config.is_empty() && !inv.kubelet.config.contains_key("address"),
        "{text}"
    );
    assert!(!text.contains("/ssl") && !(text + &report).contains("hunter2") && !report.contains("drift"), "{report}");
    assert!(report.contains("kubelet.service loses its UMask") && !report.contains("its Environment"), "{report}");
    let files: Vec<_> = inv.files.iter().map(|file| (file.content.as_deref(), file.mode.as_str())).collect();
    assert_eq!(files, [(Some("[Service]\nLimitNOFILE=1048576\n"), "0644"), (None, "0640"), (None, "0640")]);
    let mounted: Vec<&str> = inv.apiserver.files.iter().map(|file| &file.path["/etc/kubernetes/".len()..]).collect();
    assert_eq!((mounted, draft.copies.len()), (vec!["admission.yaml", "limits.yaml", "secrets.yaml"], 5));
    let spec = &pods["kube-apiserver"]["spec"];
    assert_eq!(spec["containers"][0]["command"][1], "--bind-address=0.0.0.0");
    assert_eq!(spec["containers"][0]["command"][2], "--encryption-provider-config=/etc/kubernetes/secrets.yaml");
    assert_eq!(spec["volumes"], json!([{"name": "log", "hostPath": {"path": "/var/log/api"}}]));
}

#[test]
fn pinned_image_of_etcd_gives_its_tag_and_never_its_digest() {
    let digest = format!("@sha256:{}", "a".repeat(64));
    for (name, tag) in [("registry.example:5000/etcd:3.5.19-0", Some("3.5.19-0")), ("registry.example:5000/etcd", None)]
    {
        let draft = described(&cluster(&json!({})), |_, node| {
            let container = json!({ "name": "etcd", "image": format!("{name}{digest}") });
            node.pods.insert("etcd".into(), json!({ "spec": { "containers": [container] } }));
        });
        assert_eq!(inventory(&draft).etcd.image_tag.as_deref(), tag);
    }
}

#[test]
fn etcd_that_cannot_be_taken_over_stays_external_with_the_reason() {
    type Edit = fn(&mut FoundMember);
    let cases: [(Edit, &str); 3] = [
        (|member| member.can_move = false, "is on another mount"),
        (|member| member.has_ca_key = false, "no member has /etc/ssl/etcd/ssl/ca-key.pem"),
        (|member| _ = member.settings.insert("wal-dir".into(), "/wal".into()), "wal-dir names a path"),
    ];
    for (edit, why) in cases {
        let draft = described(&kubespray(), |name, node| {
            node_of_kubespray(name, node);
            node.etcd.iter_mut().for_each(edit);
        });
        assert!(!inventory(&draft).etcd.is_ours() && with(&draft, Verdict::Kept).concat().contains(why), "{why}");
    }
}

#[test]
fn refused_report_has_only_its_reasons_each_once() {
    let draft = described(&kubespray(), |name, node| {
        node_of_kubespray(name, node);
        node.has_directories = [false; 2];
    });
    let wanted = "Cluster cluster-local cannot be adopted: Kubernetes 1.33.4, installed by Kubespray\n\nPrevents the adoption\n  \
        n1, n2: kubeadm uses /etc/kubernetes/ssl, and provision renews, saves and restores only /etc/kubernetes/pki\n      \
        Hint: move /etc/kubernetes/pki away if it exists, then run `ln -s /etc/kubernetes/ssl /etc/kubernetes/pki` on these hosts\n";
    assert_eq!(draft.report.text(), wanted);
}

#[test]
fn file_of_one_node_or_with_a_path_that_leaves_the_directory_is_not_copied() {
    let draft = described(&cluster(&json!({})), |name, node| {
        node.files.insert("/etc/systemd/system/kubelet.service.d/own.conf".into(), file(name));
        node.files.insert("/etc/systemd/system/../../../.ssh/config".into(), file("same"));
    });
    assert!(draft.copies.is_empty() && inventory(&draft).files.is_empty(), "{:?}", draft.copies);
}

#[test]
fn coredns_that_an_upgrade_would_break_is_left_alone() {
    for (plugin, is_skipped) in
        [("log", false), ("template IN A {\n answer \"{{ .Name }}\"\n}", true), ("hosts /etc/coredns/Hosts", true)]
    {
        let mut found = cluster(&json!({}));
        let corefile = format!(".:53 {{\n health {{\n lameduck 5s\n }}\n {plugin}\n forward . /etc/resolv.conf\n}}\n");
        let map = json!({"kind": "ConfigMap", "metadata": {}, "data": {"Corefile": corefile}});
        found.coredns = CoreDns::parse(&json!({"items": [map, {"kind": "Deployment"}]}).to_string());
        found.coredns_image = "registry.k8s.io/coredns/coredns:v1.12.0".into();
        assert_eq!(inventory(&described(&found, |_, _| {})).kubeadm.skips_coredns(), is_skipped, "{plugin}");
    }
}

#[test]
fn balancer_of_kubekey_becomes_a_local_endpoint_with_its_name() {
    let draft = described(&cluster(&json!({"controlPlaneEndpoint": "lb.kubesphere.local:6443"})), |name, node| {
        (node.server, node.server_is_local) = ("https://lb.kubesphere.local:6443".into(), name == "n2");
        node.balancer =
            SiteBalancer::read("/etc/kubernetes/manifests/haproxy.yaml 192.168.1.1:6443").filter(|_| name == "n2");
    });
    let inv = inventory(&draft);
    assert_eq!(
        (inv.endpoint.mode, inv.api_endpoint().authority()),
        (EndpointMode::Local, "lb.kubesphere.local:6443".into())
    );
}

#[test]
fn cluster_of_kubekey_keeps_its_endpoint_its_etcd_and_the_settings_of_one_kubelet() {
    let etcd = json!({"endpoints": ["https://192.168.1.1:2379"], "caFile": "/e/ca.pem", "certFile": "/e/n.pem", "keyFile": "/e/k.pem"});
    let found = cluster(
        &json!({"controlPlaneEndpoint": "lb.kubesphere.local", "etcd": {"external": etcd}, "encryptionAlgorithm": "ECDSA-P256",
            "certificateValidityPeriod": "2160h0m0s", "laterKey": "x"}),
    );
    let draft = described(&found, |name, node| {
        node.tool = Some("KubeKey".into());
        node.containerd_config["plugins"][CRI]["cni"] = json!({"bin_dir": "/usr/lib/cni"});
        node.containerd_default = json!({"plugins": {CRI: {"cni": {"bin_dir": "/usr/lib/cni"}}}});
        node.containerd_config["plugins"][CRI]["registry"] =
            json!({"mirrors": {"docker.io": {"endpoint": ["https://m.example"]}}});
        node.kubelet_command.extend(["--max-pods", "50"].map(str::to_owned).into_iter().filter(|_| name == "n2"));
    });
    assert_eq!(with(&draft, Verdict::Refused), [""; 0]);
    let inv = inventory(&draft);
    assert_eq!(
        (inv.cluster.name.as_str(), inv.api_endpoint().authority()),
        ("cluster-local", "lb.kubesphere.local:6443".into())
    );
    assert_eq!(inv.etcd.key_file.as_deref(), Some("/e/k.pem"));
    assert_eq!(
        json!(inv.hosts.iter().map(|h| inv.kubelet_of(h.pool.as_deref()).extra_args).collect::<Vec<_>>()),
        json!([{}, {"max-pods": "50"}])
    );
    assert_eq!(inv.runtime.containerd_config["plugins"][CRI]["registry"]["config_path"], "");
    assert_eq!(inv.runtime.containerd_config["plugins"][CRI]["cni"]["bin_dir"], "/usr/lib/cni");
    let changed = with(&draft, Verdict::Changed).join("\n");
    assert!(changed.contains("n2: the kubelet restarts under all pods of the Services shop/db\n"), "{changed}");
    assert!(changed.contains("laterKey is removed"), "{changed}");
    assert_eq!(inv.certificates.kubeadm_settings()["encryptionAlgorithm"], "ECDSA-P256");
    assert_eq!(inv.certificates.validity_days, Some(90));
}

#[test]
fn settings_of_a_node_that_would_be_lost_are_refused() {
    let draft = described(&cluster(&json!({})), |name, node| {
        if name == "n2" {
            node.containerd_config["root"] = "/data".into();
            node.kubelet_command.push("--root-dir=/data/kubelet".into());
            (node.overrides, node.loses_proxy) = (vec!["/x.conf\u{1b}[2J".into()], vec!["containerd".into()]);
        }
    });
    let refused = with(&draft, Verdict::Refused);
    let wanted = [
        "n2: /x.conf [2J sets ExecStart",
        "n2: containerd has an HTTP proxy",
        "--root-dir=/data/kubelet",
        "another root than on n1",
    ];
    assert!(
        refused.len() == wanted.len() && refused.iter().zip(wanted).all(|(has, wanted)| has.contains(wanted)),
        "{refused:#?}"
    );
}

fn scheduler(mut container: Value, others: &[Value]) -> Manifests {
    container["name"] = "kube-scheduler".into();
    let containers = [&[container], others].concat();
    [("kube-scheduler".to_owned(), json!({"spec": {"containers": containers}}))].into()
}

#[test]
fn edits_of_a_static_pod_become_arguments_and_a_patch_without_secrets() {
    let created = scheduler(json!({"command": ["kube-scheduler", "--a=1"]}), &[]);
    let env = json!([{"name": "TZ", "value": "UTC"}, {"name": "API_TOKEN", "value": "hunter2"}]);
    let sidecar = json!({"name": "agent", "image": "agent:1"});
    let running = scheduler(
        json!({"command": ["kube-scheduler", "--a=1", "--v", "4"], "env": env}),
        std::slice::from_ref(&sidecar),
    );
    let mut draft = described(&cluster(&json!({})), |_, _| {});
    take_arguments(&mut draft, &running, &created);
    take_patches(&mut draft, &running, &created);
    let inv = inventory(&draft);
    assert_eq!(json!(inv.scheduler.extra_args), json!({"v": "4"}));
    assert_eq!(
        inv.kubeadm.patches[0].patch["spec"]["containers"],
        json!([{"name": "kube-scheduler", "env": [env[0]]}, sidecar])
    );
    assert!(with(&draft, Verdict::Refused).concat().contains("API_TOKEN"));
    assert!(!(draft.text().unwrap() + &draft.report.text()).contains("hunter2"));
}

#[test]
fn what_was_removed_from_a_static_pod_or_has_another_image_is_refused() {
    let cas = json!([{"mountPath": "/etc/ca-certificates", "name": "etc-ca-certificates"}]);
    let created =
        json!({"command": ["s", "--a=1"], "image": "s:1", "livenessProbe": {"periodSeconds": 1}, "volumeMounts": cas});
    let mut draft = Draft::default();
    compare_pods(
        &mut draft,
        "n1",
        &scheduler(json!({"command": ["s"], "image": "own:1"}), &[]),
        &scheduler(created, &[]),
    );
    let wanted = [
        "n1: --a of kube-scheduler is not set, and would be \"1\"",
        "n1: spec.containers.kube-scheduler.image of kube-scheduler would change",
        "n1: spec.containers.kube-scheduler.livenessProbe.periodSeconds of kube-scheduler would be added",
    ];
    assert_eq!(with(&draft, Verdict::Refused), wanted);
}

#[test]
fn empty_or_failed_answer_is_no_cluster_and_no_node() {
    for answer in
        [Answer::printed(""), Answer::printed("defaults=!\nhostname=a\n"), Answer::exited(1, "refused"), Answer::Absent]
    {
        assert!(FoundCluster::read(&answer).is_err() && FoundNode::read(&[answer]).is_err());
    }
}

#[test]
fn mount_with_more_than_its_copies_stays_and_each_copy_has_a_digest() {
    let copied = inventory(&described(&kubespray(), node_of_kubespray)).adopt_files;
    assert!(copied["n1"].contains_key("/etc/kubernetes/admission/limits.yaml"), "{copied:?}");

    let cases = [
        (3, "--v=2"),
        (2, "--audit-log-path=/etc/kubernetes/logs/audit.log"),
        (2, "--audit-log-path=/etc/kubernetes/limits.yaml"),
    ];
    for (entries, argument) in cases {
        let (draft, pods) = described_with_pods(&kubespray(), |name, node| {
            node_of_kubespray(name, node);
            node.entries.values_mut().for_each(|count| *count = entries);
            for pod in node.pods.values_mut() {
                pod["spec"]["containers"][0]["command"].as_array_mut().unwrap().push(argument.into());
            }
        });
        assert_eq!(pods["kube-apiserver"]["spec"]["volumes"][0]["hostPath"]["path"], "/etc/kubernetes/admission");
        assert!(with(&draft, Verdict::Kept).concat().contains("the mount of /etc/kubernetes/admission"), "{argument}");
    }
}
