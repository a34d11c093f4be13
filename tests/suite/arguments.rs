//! Arguments and patches that change what provision or kubeadm set too.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;

use provision::cluster::kubeadm::{ClusterImages, init_documents};
use provision::inventory::{self, Inventory};

use crate::support::site::text;
use crate::support::world::{INVENTORY, read};

/// The help of each reason for which no new cluster gets these tables. They must be warnings.
fn refusals(tables: &str) -> Vec<String> {
    let loaded =
        inventory::parse(&format!("{INVENTORY}{tables}\n")).unwrap_or_else(|found| panic!("{tables}: {found:?}"));
    let all = loaded.inventory.unfit_for_new_cluster.clone();
    assert!(all.is_empty() || !loaded.warnings.is_empty(), "{tables}");
    loaded.strict().unwrap();
    all.into_iter().map(|refusal| refusal.help).collect()
}

#[test]
fn argument_that_the_rest_of_the_cluster_does_not_follow_is_refused_with_the_key_to_use() {
    for (tables, key) in [
        ("[etcd.extra_args]\ndata-dir = \"/data/etcd\"", "mount the disk at /var/lib/etcd"),
        ("[apiserver.extra_args]\nsecure-port = \"7443\"", "`endpoint.port`"),
        ("[apiserver.extra_args]\nadvertise_address = \"192.0.2.1\"", "`address`"),
        ("[apiserver.extra_args]\nservice-cluster-ip-range = \"10.97.0.0/16\"", "`network.services`"),
        ("[controller_manager.extra_args]\ncluster-cidr = \"10.245.0.0/16\"", "`network.pods`"),
        ("[kubelet.extra_args]\nnode-ip = \"192.168.10.11\"", "`address`"),
        ("[kubelet.extra_args]\nroot-dir = \"/data/kubelet\"", "mount the disk at /var/lib/kubelet"),
        ("[kubelet.config]\ncgroupDriver = \"cgroupfs\"", "`runtime.cgroup_driver`"),
        ("[pools.a.kubelet.extra_args]\nprovider-id = \"metal://1\"", "`name`"),
        ("[kube_proxy.config]\nbindAddress = \"192.168.10.11\"", "0.0.0.0"),
        ("[kube_proxy.config]\nclientConnection.kubeconfig = \"/etc/other.conf\"", "kubeconfig"),
    ] {
        let all = refusals(tables);
        assert!(all.len() == 1 && all[0].contains(key), "{tables}: {all:?}");
    }
    let usual = "[etcd.extra_args]\nlisten-metrics-urls = \"http://0.0.0.0:2381\"\n[scheduler.extra_args]\n\
        bind-address = \"0.0.0.0\"\n[kube_proxy.config]\nmetricsBindAddress = \"0.0.0.0:10249\"\nclusterCIDR = \"10.244.0.0/16\"";
    assert_eq!(refusals(usual), [""; 0]);
    assert_eq!(refusals("[apiserver.extra_args]\nclient-ca-file = \"/etc/kubernetes/pki/ca.crt\""), [""; 0]);
    let of_pool = inventory::parse(&format!("{INVENTORY}[pools.a.kubelet.extra_args]\nnode-ip = \"192.168.10.21\"\n"));
    assert!(of_pool.unwrap_err().iter().any(|found| found.help.contains("`address`")));
}

#[test]
fn patch_that_breaks_its_pod_or_has_no_effect_is_refused() {
    let of = |patch: &str| refusals(&format!("[[kubeadm.patches]]\ntarget = \"etcd\"\npatch = {{ {patch} }}"));
    for (patch, words) in [
        (r#"spec.containers = [{ name = "etcd", command = ["--log-level=debug"] }]"#, "[etcd.extra_args]"),
        (r#"spec.container = [{ name = "etcd" }]"#, "did you mean `containers`?"),
        (r#"spec.containers = [{ name = "etcd", resource.limits.cpu = "2" }]"#, "did you mean `resources`?"),
        (r#"spec.containers = [{ name = "etcd", args = ["--data-dir=/data"] }]"#, "/var/lib/etcd"),
        (
            r#"spec.containers = [{ name = "etcd", env = [{ name = "ETCD_WAL_DIR", value = "/wal" }] }]"#,
            "/var/lib/etcd",
        ),
        (r#"spec.containers = [{ name = "agent", image = "registry.example/agent" }]"#, "IfNotPresent"),
        (r#"spec.volumes = [{ name = "etcd-data", hostPath.path = "/data" }]"#, "another name"),
        ("spec.hostNetwork = false", "remove it"),
    ] {
        let all = of(patch);
        assert!(all.len() == 1 && all[0].contains(words), "{patch}: {all:?}");
    }
    assert_eq!(
        of(r#"spec.containers = [{ name = "etcd", args = ["--log-level=debug"], resources.limits.cpu = "2" }]"#),
        [""; 0]
    );
}

#[test]
fn inventory_with_crlf_gives_hosts_commands_and_files_with_lf() {
    let tables = "[[hooks]]\nname = \"a\"\nwhen = \"before-join\"\ncommand = \"\"\"\ncd /tmp\necho\n\"\"\"\n\
        [[files]]\npath = \"/opt/a\"\ncontent = '''\n#!/bin/sh\n'''\n";
    let inv = read(&format!("{INVENTORY}{tables}").replace('\n', "\r\n"));
    assert_eq!(
        (inv.hooks[0].command.as_str(), inv.files[0].content.as_deref()),
        ("cd /tmp\necho\n", Some("#!/bin/sh\n"))
    );
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
    write("run.sh", "#!/bin/sh\r\necho\r\n");
    write("common.toml", &format!("{INVENTORY}{tables}"));
    write("site.toml", "include = [\"common.toml\"]\n[[files]]\npath = \"/opt/a\"\nsource = \"run.sh\"\n");
    let loaded = inventory::load(&dir.path().join("site.toml")).unwrap_or_else(|e| panic!("{}", e.report()));
    assert_eq!(loaded.inventory.files.iter().map(|file| file.content.is_some()).collect::<Vec<_>>(), [false]);
    assert!(loaded.warnings.iter().any(|warning| warning.message.contains("run.sh has CRLF")), "{:?}", loaded.warnings);
}

#[test]
fn inventory_of_kubespray_is_named_once() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for text in ["[all]\na ansible_host=192.0.2.1\n[kube_node]\na\n", "all:\n  children:\n    kube_control_plane:\n"] {
        std::fs::write(file.path(), text).unwrap();
        let report = inventory::load(file.path()).unwrap_err().report();
        assert!(
            report.contains("Kubespray") && report.contains("`provision adopt`") && report.lines().count() < 5,
            "{report}"
        );
    }
}

/// The arguments of kubeadm that name no path, port, address, network or identity on which anything else depends.
const FREE: &str = "allow-privileged authorization-mode enable-admission-plugins kubelet-preferred-address-types \
    requestheader-extra-headers-prefix requestheader-group-headers requestheader-username-headers service-account-issuer \
    shutdown-delay-duration shutdown-send-retry-after cluster-name controllers leader-elect \
    use-service-account-credentials client-cert-auth peer-client-cert-auth feature-gates snapshot-count \
    watch-progress-notify-interval experimental-initial-corrupt-check experimental-watch-progress-notify-interval";

/// The lab's kubeadm of each version.
fn kubeadms() -> Vec<(String, PathBuf)> {
    let dist = provision::bundle::cache_dir().join("tests/kubernetes");
    let out = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/lab/current.sh")).arg(&dist).output().unwrap();
    assert!(out.status.success(), "{}", text(&out));
    let names = std::fs::read_dir(&dist).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let all: Vec<_> =
        names.filter_map(|name| Some((name.strip_prefix('v')?.to_owned(), dist.join(name).join("kubeadm")))).collect();
    assert!(!all.is_empty());
    all
}

/// By table of the inventory, the arguments in the static pods that the real kubeadm writes.
fn rendered(kubeadm: &PathBuf, inv: &Inventory) -> BTreeSet<(&'static str, String)> {
    let dir = tempfile::tempdir().unwrap();
    let images =
        ClusterImages { repository: inv.kubeadm.repository(), etcd_tag: None, coredns_tag: None, pause: String::new() };
    std::fs::write(dir.path().join("config"), init_documents(inv, &inv.control_planes()[0], &images).unwrap()).unwrap();
    for phase in [["control-plane", "all"], ["etcd", "local"]] {
        let mut command = Command::new("unshare");
        command.arg("-n").arg(kubeadm).args(["init", "phase"]).args(phase).args(["--config", "config", "--dry-run"]);
        let out = command.env("KUBEADM_INIT_DRYRUN_DIR", dir.path()).current_dir(dir.path()).output().unwrap();
        assert!(out.status.success(), "{}", text(&out));
    }
    let mut all = BTreeSet::new();
    for (table, pod) in [
        ("apiserver", "kube-apiserver"),
        ("controller_manager", "kube-controller-manager"),
        ("scheduler", "kube-scheduler"),
        ("etcd", "etcd"),
    ] {
        let manifest = std::fs::read_to_string(dir.path().join(format!("{pod}.yaml"))).unwrap();
        all.extend(manifest.lines().filter_map(|line| Some((table, line.trim().strip_prefix("- --")?.to_owned()))));
    }
    all
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn every_argument_that_the_real_kubeadm_writes_is_refused_or_known_to_be_free() {
    for (version, kubeadm) in kubeadms() {
        let all = rendered(&kubeadm, &read(&INVENTORY.replace("1.36.2", &version)));
        assert!(all.len() > 60, "{all:?}");
        for (table, argument) in all {
            let name = argument.split('=').next().unwrap();
            if !FREE.split(' ').any(|free| free == name) {
                assert_eq!(
                    refusals(&format!("[{table}.extra_args]\n{name} = \"other\"")).len(),
                    1,
                    "{version}: {table} {name}"
                );
            }
        }
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn real_kubeadm_accepts_a_small_pod_network_with_its_node_prefix() {
    for (version, kubeadm) in kubeadms() {
        let small =
            INVENTORY.replace("1.36.2", &version).replace("\"10.244.0.0/16\"]", "\"10.244.0.0/25\"]\nnode_prefix = 28");
        let all = rendered(&kubeadm, &read(&format!("{small}[cni]\nplugin = \"none\"\n")));
        assert!(all.contains(&("controller_manager", "node-cidr-mask-size-ipv4=28".into())), "{all:?}");
    }
}
