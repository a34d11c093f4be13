//! Golden files of everything that is written to nodes: kubeadm's configuration in its three API versions, and every
//! template.

use std::net::TcpListener;
use std::process::{Command, Stdio};

use provision::cluster::kubeadm::{
    ClusterImages, Discovery, init_documents, join_document, upload_certs_document, with_discovery,
};
use provision::cluster::state::files::template::{self, Mirror};
use provision::cluster::state::monitoring::node_metrics;
use provision::cluster::state::network::{before_kubelet, routes_unit};
use provision::inventory::{Inventory, Node, parse};

/// The sysctls of a node without IPv6 and without bridges.
const SYSCTLS: [(&str, &str); 3] = [
    ("net.ipv4.ip_forward", "1"),
    ("fs.inotify.max_user_instances", "8192"),
    ("fs.inotify.max_user_watches", "524288"),
];

fn inventory(file: &str, edit: impl Fn(&str) -> String) -> Inventory {
    let path = format!("{}/inventories/{file}", env!("CARGO_MANIFEST_DIR"));
    let text = edit(&std::fs::read_to_string(path).unwrap());
    parse(&text).unwrap().inventory
}

fn sample(file: &str, version: &str) -> Inventory {
    let mut inv = inventory(file, str::to_owned);
    inv.cluster.version = version.into();
    inv
}

fn first(inv: &Inventory) -> Node {
    inv.control_planes().remove(0)
}

fn images() -> ClusterImages {
    ClusterImages {
        repository: "registry.k8s.io".into(),
        etcd_tag: Some("3.6.8-0".into()),
        coredns_tag: Some("v1.14.2".into()),
        pause: "registry.k8s.io/pause:3.10.2".into(),
    }
}

#[test]
fn kubeadm_documents_of_each_api_version_match_their_snapshots() {
    for (version, api) in [("1.20.2", "v1beta2"), ("1.26.3", "v1beta3"), ("1.36.2", "v1beta4")] {
        let inv = sample("ha-haproxy.toml", version);
        let text = init_documents(&inv, &first(&inv), &images()).unwrap();
        assert!(text.contains(&format!("kubeadm.k8s.io/{api}")));
        insta::assert_snapshot!(format!("init-{api}"), text);
        let worker = inv.workers().remove(0);
        insta::assert_snapshot!(format!("join-worker-{api}"), join_document(&inv, &worker, false).unwrap());
        insta::assert_snapshot!(format!("join-control-plane-{api}"), join_document(&inv, &first(&inv), true).unwrap());
    }
}

#[test]
fn kubeadm_init_documents_of_the_sample_inventories_match_their_snapshots() {
    for file in [
        "dual-stack.toml",
        "external-ca.toml",
        "external-lb-external-etcd.toml",
        "ha-kube-vip.toml",
        "own-etcd.toml",
        "single-node.toml",
    ] {
        let inv = sample(file, "1.36.2");
        let text = init_documents(&inv, &first(&inv), &images()).unwrap();
        insta::assert_snapshot!(format!("init-{}", file.trim_end_matches(".toml")), text);
    }
}

/// A dual-stack node registers with both addresses. The first one is the address that the API server advertises.
#[test]
fn dual_stack_nodes_join_with_both_addresses() {
    for (version, api) in [("1.23.4", "v1beta3"), ("1.36.2", "v1beta4")] {
        let inv = sample("dual-stack.toml", version);
        let worker = inv.workers().remove(0);
        let text = join_document(&inv, &worker, false).unwrap();
        assert!(text.contains("192.0.2.21,2001:db8::21"), "{text}");
        insta::assert_snapshot!(format!("join-dual-stack-{api}"), text);
        let plane = init_documents(&inv, &first(&inv), &images()).unwrap();
        for part in [
            "192.0.2.11,2001:db8::11",
            "advertiseAddress: 192.0.2.11",
            "- 2001:db8::12",
            "10.244.0.0/16,fd00:10:244::/56",
        ] {
            assert!(plane.contains(part), "{part}: {plane}");
        }
    }
    // When pods have addresses of one family only, nodes register with one address.
    let mut inv = sample("dual-stack.toml", "1.36.2");
    inv.network.pods.truncate(1);
    let text = join_document(&inv, &inv.workers().remove(0), false).unwrap();
    assert!(text.contains("192.0.2.21") && !text.contains("2001:db8"), "{text}");
}

#[test]
fn planned_join_document_contains_no_token_and_no_certificate_key() {
    let inv = sample("ha-haproxy.toml", "1.36.2");
    let (token, key) = ("abcdef.0123456789abcdef".into(), "ab".repeat(32).into());
    let planned = join_document(&inv, &first(&inv), true).unwrap();
    let discovery =
        Discovery { api_endpoint: "10.0.0.11:6443", token: &token, ca_hash: "sha256:00", certificate_key: Some(&key) };
    assert!(!format!("{discovery:?}").contains("0123456789abcdef"), "a token in Debug output");
    let whole = with_discovery(&planned, &discovery).unwrap();
    assert!(whole.contains("abcdef.0123456789abcdef") && whole.contains(&"ab".repeat(32)));
    assert!(!planned.contains("abcdef."));
    assert!(with_discovery("- not a mapping", &discovery).is_err());
    assert!(upload_certs_document(&inv, &first(&inv)).unwrap().contains("kind: ClusterConfiguration"));
}

#[test]
fn containerd_files_of_both_major_versions_match_their_snapshots() {
    let mut inv = sample("ha-haproxy.toml", "1.36.2");
    insta::assert_snapshot!("containerd-1", template::containerd_config(&inv, "1.7.28", &images().pause).unwrap());
    insta::assert_snapshot!("containerd-2", template::containerd_config(&inv, "2.2.1", &images().pause).unwrap());
    inv.runtime.containerd_config = serde_json::from_str(
        r#"{"oom_score": -500, "plugins": {"io.containerd.cri.v1.runtime": {"enable_selinux": true}}}"#,
    )
    .unwrap();
    let merged = template::containerd_config(&inv, "2.2.1", &images().pause).unwrap();
    insta::assert_snapshot!("containerd-2-merged", merged);
    let mirrors = ["https://a.example", "https://b.example"].map(Mirror::plain);
    insta::assert_snapshot!("hosts-toml", template::hosts_toml("docker.io", &mirrors, true).unwrap());
    let ours = ["https://10.0.0.1:5443", "https://10.0.0.2:5443/v2/k8s/docker.io"].map(|url| Mirror {
        ca: Some("/etc/provision/registry-ca.crt".into()),
        whole_path: url.contains("/v2/"),
        ..Mirror::plain(url)
    });
    insta::assert_snapshot!("hosts-toml-no-upstream", template::hosts_toml("docker.io", &ours, false).unwrap());
}

#[test]
fn systemd_units_and_small_files_match_their_snapshots() {
    insta::assert_snapshot!("containerd-service", template::containerd_unit().unwrap());
    insta::assert_snapshot!("kubelet-service", template::kubelet_unit().unwrap());
    let listen = "192.168.10.21:5443".parse().unwrap();
    insta::assert_snapshot!("registry-service", template::registry_unit(listen).unwrap());
    let mut own = sample("own-etcd.toml", "1.36.2");
    own.etcd.extra_args.insert("heartbeat-interval".into(), "200".into());
    own.etcd.extra_args.insert("log-format".into(), "a b%$\"c".into());
    insta::assert_snapshot!("etcd-service", template::etcd_unit(&own, &own.etcd_nodes()[1]).unwrap());
    let members = [("a", "https://192.0.2.1:2380"), ("b", "https://[2001:db8::1]:2380")];
    let members = members.map(|(name, url)| (name.to_owned(), url.to_owned()));
    insta::assert_snapshot!("etcd-initial", template::etcd_initial("lab", &members, "existing"));
    insta::assert_snapshot!("etcd-snapshot-service", template::snapshot_service("cp-1", None, true).unwrap());
    insta::assert_snapshot!("etcd-snapshot-timer", template::snapshot_timer("*-*-* 02:30").unwrap());
    insta::assert_snapshot!("node-metrics-service", node_metrics::metrics_service().unwrap());
    insta::assert_snapshot!("node-metrics-timer", node_metrics::metrics_timer().unwrap());
    insta::assert_snapshot!("kubelet-dropin", template::kubelet_dropin(false).unwrap());
    insta::assert_snapshot!("kubelet-dropin-private", template::kubelet_dropin(true).unwrap());
    insta::assert_snapshot!("sysctl", template::sysctl_conf(&SYSCTLS).unwrap());
    insta::assert_snapshot!("modules", template::modules_conf(&["br_netfilter", "overlay"]).unwrap());
    insta::assert_snapshot!("pod-routes", routes_unit().unwrap());
    insta::assert_snapshot!("before-kubelet", before_kubelet("w-1", true).unwrap());
    let inv = sample("dual-stack.toml", "1.36.2");
    let shares = ["10.244.3.0/24".parse().unwrap(), "fd00:244:0:3::/64".parse().unwrap()];
    insta::assert_snapshot!("conflist-dual-stack", template::cni_conflist(&inv, &shares, None).unwrap());
}

#[test]
fn load_balancer_and_virtual_ip_files_match_their_snapshots() {
    let inv = sample("ha-haproxy.toml", "1.36.2");
    let worker = inv.workers().remove(0);
    let planes = inv.control_planes();
    let cfg = template::haproxy_cfg(&inv, &planes, &worker).unwrap();
    insta::assert_snapshot!("haproxy-control-plane", template::haproxy_cfg(&inv, &planes, &planes[0]).unwrap());
    insta::assert_snapshot!("haproxy-worker", cfg);
    let mut six = planes.clone();
    for (node, last) in six.iter_mut().zip(11..) {
        node.address = format!("2001:db8::{last}").parse().unwrap();
    }
    insta::assert_snapshot!("haproxy-ipv6", template::haproxy_cfg(&inv, &six, &six[0]).unwrap());
    insta::assert_snapshot!("haproxy-pod", template::haproxy_pod(&inv, &cfg, "docker.io/library/haproxy:3.2").unwrap());
    let inv = sample("ha-keepalived.toml", "1.36.2");
    let second = inv.control_planes().remove(1);
    insta::assert_snapshot!("keepalived-first", template::keepalived_conf(&inv, &first(&inv)).unwrap());
    insta::assert_snapshot!("keepalived-second", template::keepalived_conf(&inv, &second).unwrap());
    insta::assert_snapshot!(
        "keepalived-pod",
        template::keepalived_pod(&inv, &second, "example.org/keepalived:2").unwrap()
    );
    let inv = sample("ha-kube-vip.toml", "1.36.2");
    let image = "ghcr.io/kube-vip/kube-vip:v1.0.3";
    // From 1.29 on, kube-vip on the first control plane needs more rights during init, and only then.
    let init = template::kube_vip_pod(&inv, &first(&inv), image, true).unwrap();
    assert!(init.contains("/etc/kubernetes/super-admin.conf"));
    insta::assert_snapshot!("kube-vip", template::kube_vip_pod(&inv, &first(&inv), image, false).unwrap());
    let old = sample("ha-kube-vip.toml", "1.28.1");
    assert!(!template::kube_vip_pod(&old, &first(&old), image, true).unwrap().contains("super-admin"));
}

/// keepalived splits `script` into words and runs it without a shell.
#[test]
fn keepalived_check_fails_when_nothing_listens_on_the_endpoint_port() {
    let mut inv = sample("ha-keepalived.toml", "1.36.2");
    // The port is below the range that the system assigns, so nothing else uses it after this listener is closed.
    let listener = (20_000..30_000).find_map(|port| TcpListener::bind(("127.0.0.1", port)).ok()).unwrap();
    inv.endpoint.port = Some(listener.local_addr().unwrap().port());
    let conf = template::keepalived_conf(&inv, &first(&inv)).unwrap();
    let script = conf.lines().find_map(|l| l.trim().strip_prefix("script \"")?.strip_suffix('"')).unwrap();
    let mut words: Vec<&str> = Vec::new();
    for (at, part) in script.split('\'').enumerate() {
        if at % 2 == 1 {
            words.push(part);
        } else {
            words.extend(part.split_whitespace());
        }
    }
    let check = || Command::new(words[0]).args(&words[1..]).stderr(Stdio::null()).status().unwrap().success();
    assert!(check(), "{words:?}");
    drop(listener);
    assert!(!check(), "{words:?}");
}

#[test]
fn control_plane_with_a_failed_keepalived_check_has_the_lowest_priority() {
    let plane = |n: u8| {
        format!("[[hosts]]\nname = \"more-{n}\"\naddress = \"192.0.2.{}\"\nrole = \"control-plane\"\n", 100 + n)
    };
    for more in [0, 2, 4] {
        let inv =
            inventory("ha-keepalived.toml", |text| format!("{text}\n{}", (0..more).map(plane).collect::<String>()));
        let number = |text: &str, key: &str| -> i32 {
            text.lines().find_map(|l| l.trim().strip_prefix(key)).unwrap().trim().parse().unwrap()
        };
        let confs: Vec<String> =
            inv.control_planes().iter().map(|node| template::keepalived_conf(&inv, node).unwrap()).collect();
        let priorities: Vec<i32> = confs.iter().map(|conf| number(conf, "priority ")).collect();
        let (first, last) = (priorities[0], priorities[priorities.len() - 1]);
        let failed = first + number(&confs[0], "weight ");
        assert!(1 <= failed && failed < last, "{priorities:?}, {failed} after a failed check");
    }
}
