//! What `provision adopt` makes of the answers of clusters that the lab does not build.

use std::collections::BTreeMap;

use provision::cluster::adoption::{
    Draft, FoundCluster, FoundNode, Manifests, Verdict, compare_pods, describe_cluster, describe_nodes, take_arguments,
    take_patches,
};
use provision::cluster::kubeadm::nodes;
use provision::host::Answer;
use provision::inventory::{Inventory, parse};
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
    describe_cluster(&mut draft, cluster, None);
    let inv = inventory(&draft);
    describe_nodes(&mut draft, &inv, cluster, &BTreeMap::from(["n1", "n2"].map(node)));
    draft
}

fn inventory(draft: &Draft) -> Inventory {
    parse(&draft.text().unwrap()).unwrap().inventory
}

fn with(draft: &Draft, verdict: Verdict) -> Vec<String> {
    let all = draft.report.differences.iter().filter(|d| d.verdict == verdict);
    all.map(|d| format!("{}: {}", d.hosts.join(","), d.what)).collect()
}

#[test]
fn cluster_of_kubespray_is_recognised_and_refused_for_its_certificates() {
    let found = cluster(&json!({"certificatesDir": "/etc/kubernetes/ssl", "controlPlaneEndpoint": "192.168.1.1:6443"}));
    let draft = described(&found, |_, node| {
        (node.tool, node.server) = (Some("Kubespray".into()), "https://localhost:6443".into())
    });
    assert_eq!(draft.report.installer, "Kubespray");
    let reason = ": the certificates are in /etc/kubernetes/ssl, and provision renews, saves and restores only /etc/kubernetes/pki";
    assert_eq!(with(&draft, Verdict::Refused), [reason]);
    assert!(draft.report.text().contains("the kubelet reaches the API at localhost:6443"));
}

#[test]
fn cluster_of_kubekey_keeps_its_endpoint_its_etcd_and_the_settings_of_one_kubelet() {
    let etcd = json!({"endpoints": ["https://192.168.1.1:2379"], "caFile": "/e/ca.pem", "certFile": "/e/n.pem", "keyFile": "/e/k.pem"});
    let found = cluster(
        &json!({"controlPlaneEndpoint": "lb.kubesphere.local", "etcd": {"external": etcd}, "encryptionAlgorithm": "ECDSA-P256"}),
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
    assert!(changed.contains("encryptionAlgorithm is removed"), "{changed}");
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
