//! The findings on one host, by version and by the checks that the inventory skips or ignores.

use super::*;
use crate::cluster::facts::CgroupVersion;
use crate::inventory::parse;

const INVENTORY: &str = "[cluster]\nname = \"t\"\nversion = \"VERSION\"\n[endpoint]\nmode = \"first-node\"\n\
    [[hosts]]\nname = \"cp\"\naddress = \"10.0.0.1\"\nrole = \"control-plane\"\n\
    [[hosts]]\nname = \"w\"\naddress = \"10.0.0.2\"\nrole = \"worker\"\n";

fn inventory(version: &str, more: &str) -> Inventory {
    let text = format!("{}{more}", INVENTORY.replace("VERSION", version));
    parse(&text).unwrap_or_else(|d| panic!("{d:?}")).inventory
}

/// A host without findings.
fn healthy_host() -> HostFacts {
    let words = |text: &str| text.split(' ').map(str::to_owned).collect();
    HostFacts {
        machine: "x86_64".into(),
        os_id: "debian".into(),
        systemd: "running".into(),
        memory_mib: 8000,
        disk_free_mib: 90_000,
        cpus: 4,
        kernel_config: "/boot/config-6.1".into(),
        kernel_options: super::super::model::KERNEL_OPTIONS.map(str::to_owned).into(),
        controllers: words("cpuset cpu io memory hugetlb pids"),
        inotify: [("max_user_instances", 128), ("max_user_watches", 8192)].map(|(k, v)| (k.to_owned(), v)).into(),
        ..HostFacts::default()
    }
}

/// Returns the errors when `change` was applied to the facts of `cp`. Neither `cp` nor `w` is in the cluster yet.
fn errors(inv: &Inventory, change: impl Fn(&mut HostFacts)) -> Vec<String> {
    let mut facts = Facts::without_cluster(Default::default());
    for name in ["cp", "w"] {
        let mut host = HostFacts { hostname: name.into(), machine_id: name.into(), ..healthy_host() };
        if name == "cp" {
            change(&mut host);
        }
        facts.hosts.insert(name.into(), host);
    }
    let found = preflight(inv, &facts).into_iter().filter(|f| f.severity == Severity::Error);
    found.map(|finding| finding.to_string()).collect()
}

#[test]
fn preflight_reports_no_errors_on_healthy_host() {
    for version in ["1.20.15", "1.34.2", "1.36.3"] {
        assert_eq!(errors(&inventory(version, ""), |_| ()), [""; 0], "{version}");
    }
}

#[test]
fn kernel_that_is_too_old_for_a_component_is_refused() {
    let inv = inventory("1.36.3", "[platform]\ncni = \"cilium\"\n");
    let said = |kernel: &str| errors(&inv, |host| host.kernel = kernel.into());
    assert_eq!(said("5.4.0-216-generic")[0], "cp: kernel: cilium needs Linux 5.10 or later, and the host has 5.4");
    assert_eq!([said("5.10.0"), said("6.1.0-37-amd64"), said("")].concat(), [""; 0]);
}

#[test]
fn cgroup_v1_is_refused_unless_both_kubelet_and_kubeadm_allow_it() {
    let v1 = |host: &mut HostFacts| {
        host.cgroup = CgroupVersion::V1;
        host.controllers =
            ["cpu", "cpuacct", "cpuset", "devices", "freezer", "memory", "pids"].map(String::from).into();
    };
    let kubelet = "cp: cgroup: cgroup v1: the kubelet of 1.36 does not start on it";
    let kubeadm = "cp: cgroup: cgroup v1: kubeadm 1.36 refuses it (SystemVerification)";
    let said = |more: &str| errors(&inventory("1.36.3", more), v1);
    assert_eq!(said(""), [kubelet, kubeadm]);
    // Only the value `false` counts, not the presence of the key.
    assert_eq!(said("[kubelet.config]\nfailCgroupV1 = true\n"), [kubelet, kubeadm]);
    assert_eq!(said("[kubelet.config]\nfailCgroupV1 = false\n"), [kubeadm]);
    let ignored = "[kubeadm]\nignore_preflight_errors = [\"systemverification\"]\n";
    assert_eq!(said(ignored), [kubelet]);
    assert_eq!(said(&format!("[kubelet.config]\nfailCgroupV1 = false\n{ignored}")), [""; 0]);
    let skipped = "[kubeadm]\nskip_phases = [\"preflight\"]\n[kubelet.config]\nfailCgroupV1 = false\n";
    assert_eq!(said(skipped), [""; 0]);
    assert_eq!(errors(&inventory("1.34.2", ""), v1), [""; 0]);
    let found = preflight(
        &inventory("1.36.3", ""),
        &Facts::without_cluster([("cp".to_owned(), HostFacts { cgroup: CgroupVersion::V1, ..healthy_host() })].into()),
    );
    let remedy = found.iter().find(|f| f.check == Check::Cgroup).map(|f| f.remedy.as_str()).unwrap_or_default();
    assert!(remedy.contains("failCgroupV1 = false") && remedy.contains("SystemVerification"), "{remedy}");
}

#[test]
fn preflight_reports_errors_of_kubeadm_unless_they_are_ignored() {
    type Change = fn(&mut HostFacts);
    let cases: [(&str, &str, Change, &str); 7] = [
        ("NumCPU", "cpus", |h| h.cpus = 1, "1 CPU, kubeadm requires 2"),
        ("Mem", "memory", |h| h.memory_mib = 1500, "1500 MiB of memory, kubeadm requires 1700 MiB"),
        ("FileExisting-losetup", "commands", |h| h.missing_for_kubeadm = vec!["losetup".into()], "the program losetup"),
        ("DirAvailable--var-lib-etcd", "etcd-data", |h| h.etcd_dir = "member".into(), "it has member"),
        ("SystemVerification", "kernel", |h| h.kernel_config = "none".into(), "cannot read the kernel's configuration"),
        (
            "SystemVerification",
            "kernel",
            |h| h.kernel_options.retain(|o| o != "MEMCG"),
            "not set (SystemVerification): MEMCG",
        ),
        (
            "SystemVerification",
            "cgroup",
            |h| h.controllers.retain(|c| c != "pids"),
            "not enabled (SystemVerification): pids",
        ),
    ];
    let limit = "[preflight]\ncontrol_plane_memory_mib = 1000\n";
    for (name, check, change, part) in cases {
        let said = errors(&inventory("1.36.3", limit), change);
        assert!(
            said.len() == 1 && said[0].starts_with(&format!("cp: {check}: ")) && said[0].contains(part),
            "{said:?}"
        );
        let ignoring = format!("{limit}[kubeadm]\nignore_preflight_errors = [\"{name}\"]\n");
        assert_eq!(errors(&inventory("1.36.3", &ignoring), change), [""; 0], "{name}");
        let skipping = format!("{limit}[kubeadm]\nskip_phases = [\"preflight\"]\n");
        assert_eq!(errors(&inventory("1.36.3", &skipping), change), [""; 0], "{name}");
    }
}

#[test]
fn missing_kernel_options_of_cgroup_v1_are_accepted_with_cgroup_v2() {
    let v2 = |h: &mut HostFacts| {
        h.kernel_options
            .retain(|o| !["CGROUP_CPUACCT", "CGROUP_DEVICE", "NETFILTER_XT_TARGET_REDIRECT"].contains(&o.as_str()));
    };
    assert_eq!(errors(&inventory("1.36.3", ""), v2), [""; 0]);
}

#[test]
fn required_programs_depend_on_kubernetes_version() {
    let bare = |h: &mut HostFacts| h.missing_for_kubeadm = vec!["conntrack".into(), "crictl".into()];
    let conntrack = "cp: commands: kubeadm 1.30 requires the program conntrack (FileExisting-conntrack)";
    assert_eq!(errors(&inventory("1.30.1", ""), bare), [conntrack]);
    let without = "[runtime]\ncrictl_version = \"\"\n";
    assert_eq!(errors(&inventory("1.30.1", without), bare).len(), 2);
    assert_eq!(errors(&inventory("1.32.1", without), bare), [""; 0]);
}

#[test]
fn enforcing_selinux_is_a_warning_for_joining_host() {
    let mut facts = Facts::without_cluster(Default::default());
    let host =
        HostFacts { hostname: "cp".into(), selinux: Some(crate::inventory::SelinuxMode::Enforcing), ..healthy_host() };
    facts.hosts.insert("cp".into(), host);
    let found = preflight(&inventory("1.36.2", ""), &facts);
    let of: Vec<Severity> = found.iter().filter(|f| f.check == Check::Selinux).map(|f| f.severity).collect();
    assert_eq!(of, [Severity::Warning], "{found:?}");
}

#[test]
fn low_inotify_limits_are_reported_only_when_apply_cannot_raise_them() {
    let inv = inventory("1.36.3", "");
    assert_eq!(errors(&inv, |_| ()), [""; 0]);
    let said = errors(&inv, |h| h.inotify_read_only = true);
    assert_eq!(said.len(), 2, "{said:?}");
    assert!(said[0].contains("fs.inotify.max_user_instances is 128, 8192 required"), "{said:?}");
    let enough = |h: &mut HostFacts| {
        h.inotify_read_only = true;
        h.inotify =
            [("max_user_instances", 9000), ("max_user_watches", 524_288)].map(|(k, v)| (k.to_owned(), v)).into();
    };
    assert_eq!(errors(&inv, enough), [""; 0]);
}

#[test]
fn external_etcd_with_old_version_or_missing_key_file_is_reported() {
    let etcd = "[etcd]\nmode = \"external\"\nendpoints = [\"https://10.0.0.9:2379\"]\nca_file = \"/e/ca\"\n\
        cert_file = \"/e/c\"\nkey_file = \"/e/k\"\n";
    let inv = inventory("1.36.3", etcd);
    let with = |version: &'static str| {
        errors(&inv, move |h| h.external_etcd = [("https://10.0.0.9:2379".to_owned(), version.to_owned())].into())
    };
    assert_eq!(with("3.5.24"), [""; 0]);
    let said = with("3.5.23");
    assert!(said.len() == 1 && said[0].contains("is etcd 3.5.23, kubeadm 1.36.3 needs 3.5.24 or newer"), "{said:?}");
    let said = errors(&inv, |h| h.missing_files = vec!["/e/k".into()]);
    assert!(said.len() == 1 && said[0].contains("/e/k"), "{said:?}");
}

#[test]
fn programs_and_modules_are_not_missing_when_the_printed_packages_are_listed() {
    let minimal = |h: &mut HostFacts| {
        h.os_id = "rocky".into();
        h.missing_commands = vec!["iptables".into(), "ss".into()];
        h.missing_for_kubeadm = vec!["conntrack".into()];
        h.modules = [("br_netfilter".into(), "missing".into())].into();
    };
    let said = |kind: &str, more: &str| {
        let names = r#"["iproute", "iptables-nft", "conntrack-tools", "kernel-modules-extra"]"#;
        let table = format!(
            "[[packages.repository]]\nname = \"r\"\ntype = \"{kind}\"\nurl = \"https://r.example/\"\nnames = {names}\n\
             keyring = \"/k\"\n{more}"
        );
        errors(&inventory("1.30.1", &table), minimal)
    };
    assert_eq!(said("rpm", ""), [""; 0]);
    assert_eq!(said("deb", "suite = \"s\"\ncomponents = [\"main\"]\n").len(), 3, "another distribution's packages");
    let mut host = healthy_host();
    minimal(&mut host);
    let found = preflight(&inventory("1.36.3", ""), &Facts::without_cluster([("cp".into(), host)].into()));
    assert!(
        found.iter().any(|f| f.remedy.contains("(iproute, iptables-nft), or list them in [packages]")),
        "{found:?}"
    );
}

#[test]
fn path_that_an_adopted_cluster_names_must_exist_on_a_node() {
    let mut inv = inventory("1.36.3", "[kubelet.config]\nauthentication = { x509 = { clientCAFile = \"/ssl/ca\" } }\n");
    inv.adopt.insert("cp".into(), String::new());
    let named = super::paths::named_paths(&inv, &inv.control_planes()[0]);
    let errors = errors(&inv, |host| (host.missing_files, host.state.kubelet_conf) = (named.clone(), true));
    assert!(errors.contains(&"cp: paths: the inventory names paths that the host lacks: /ssl/ca".into()), "{errors:?}");
}

#[test]
fn name_server_among_the_services_is_the_dns_of_the_cluster_only_on_a_node() {
    let inv = inventory("1.36.3", "[network]\nservices = [\"10.96.0.0/16\"]\n");
    for is_node in [false, true] {
        let site = super::super::Site::read("site.name_server=10.96.0.3\n");
        let errors = errors(&inv, |host| (host.site, host.state.kubelet_conf) = (site.clone(), is_node));
        assert_eq!(errors.concat().contains("overlaps the name server"), !is_node);
    }
}
