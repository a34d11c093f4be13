//! The inventory of a lab. It uses only settings that every user can write.

use std::fmt::Write as _;

use super::kernel::Kernel;
use super::model::{LabOptions, Made};
use super::source::Parts;
use super::upstream::Upstream;
use crate::core::escape::toml_string;
use crate::core::version::KubeVersion;
use crate::inventory::{Inventory, Sources};

/// The first minor version whose kubeadm does not need crictl to use the container runtime.
const NO_CRICTL: u32 = 32;
/// The first minor version whose kubelet refuses cgroup v1 unless its configuration allows it.
const NO_CGROUP_V1: u32 = 35;
/// The first minor version whose kubeadm lists etcd 3.6. A bundle for an older one may contain a newer etcd than
/// kubeadm lists.
const ETCD_3_6: u32 = 34;

/// The first words of a lab's inventory.
pub(super) const HEADER: &str = "# The inventory of lab ";

/// Whether a lab wrote this inventory.
#[must_use]
pub fn is_of_lab(inventory: &str) -> bool {
    inventory.starts_with(HEADER)
}

/// The text of the inventory for `version`. `kernel` is that of this machine.
pub(super) fn inventory(
    options: &LabOptions,
    version: &str,
    made: &Made,
    local: Option<(&Parts, &Upstream)>,
    kernel: Kernel,
) -> String {
    let has_cgroup_v1 = !options.vm && !kernel.has_cgroup_v2;
    let mut out = String::new();
    let minor = version.parse::<KubeVersion>().map_or(0, |v| v.minor);
    let _ = write!(
        out,
        "{HEADER}`{name}`: {hosts} on this machine.\n\n\
         [cluster]\nname = \"{name}\"\nversion = {version}\n{arch}\n\
         [network]\npods = [\"10.244.0.0/16\"]\nservices = [\"10.96.0.0/16\"]\n\n\
         # Test pods may run as root.\n[security]\nprofile = \"hardened\"\npod_security = \"baseline\"\nencryption = {encryption}\n\n\
         [endpoint]\nmode = {mode}\n",
        name = options.name,
        arch = if cfg!(target_arch = "aarch64") { "arch = [\"arm64\"]\n" } else { "" },
        hosts = if options.vm { "virtual machines" } else { "containers" },
        version = toml_string(version),
        encryption = toml_string(&made.encryption_file().to_string_lossy()),
        mode = toml_string(&options.endpoint),
    );
    out.push_str(&endpoint(&options.endpoint, made, local.is_some()));
    out.push_str("\n[runtime]\n");
    if !options.vm {
        out.push_str("# A container cannot lower oom_score_adj.\nrestrict_oom_score_adj = true\n");
    }
    if has_cgroup_v1 {
        out.push_str("# This machine has cgroup v1, which systemd does not delegate.\ncgroup_driver = \"cgroupfs\"\n");
    }
    if let Some((parts, _)) = local {
        out.push_str(&versions(parts, minor));
    }
    out.push_str(&kubeadm(minor, options.vm, local.map(|(parts, _)| parts)));
    out.push_str("\n[kubelet.config]\n");
    if minor >= NO_CGROUP_V1 && has_cgroup_v1 {
        out.push_str("failCgroupV1 = false\n");
    }
    if kernel.has_swap && !options.vm {
        out.push_str(
            "# The swap of the nodes is that of this machine, so they must not turn it off.\nfailSwapOn = false\n",
        );
    }
    if minor < 25 {
        // Before 1.25, a busy kubelet may check the static pod of etcd before it has read the size of its disk, and
        // then rejects the pod for good. Without this feature it does not check the disk.
        out.push_str("featureGates = { LocalStorageCapacityIsolation = false }\n");
    }
    // The tests wait until nodes are Ready. A node that is not Ready at the first update then reports again after 4 s
    // and not after 10 s.
    out.push_str(
        "nodeStatusUpdateFrequency = \"4s\"\nnodeStatusReportFrequency = \"5m\"\nimageGCHighThresholdPercent = 100\n\
         evictionHard = { \"memory.available\" = \"50Mi\", \"nodefs.available\" = \"1%\", \"imagefs.available\" = \"1%\" }\n\n",
    );
    if !options.vm {
        out.push_str("[kube_proxy.config]\n# A container cannot change the conntrack table of the kernel.\nconntrack = { maxPerCore = 0, min = 0 }\n\n");
    }
    if options.os == super::node::Os::Site {
        out.push_str("[security.firewall]\nmode = \"host\"\n\n");
    }
    if !cfg!(target_feature = "crt-static") {
        out.push_str("[backup]\n# Nodes can run only a static provision.\nschedule = \"never\"\n\n");
    }
    out.push_str("[preflight]\nfree_disk_mib = 2048\n");
    if options.vm {
        out.push_str("\n[verify]\n# In software a node takes minutes to become ready.\ntimeout_s = 900\n");
    }
    let _ = write!(out, "\n[[trust.signers]]\nname = \"lab\"\nkey = {}\n", toml_string(&made.signer));
    if let Some((_, upstream)) = local {
        out.push_str(&sources(upstream));
    }
    let _ = write!(
        out,
        "\n[defaults]\nuser = \"admin\"\nkey_file = {}\nsudo = {{ method = \"passwordless\" }}\n",
        toml_string(&made.key_file)
    );
    out.push_str(&hosts(made));
    out
}

/// The addresses of the local upstream.
fn sources(upstream: &Upstream) -> String {
    let mut out = String::new();
    let from = |part: &str| toml_string(&format!("{}/{part}", upstream.http));
    let _ = write!(
        out,
        "\n# These servers run only during `lab up`.\n[sources]\nkubernetes = {}\ncontainerd = {}\nrunc = {}\ncni_plugins = {}\ncrictl = {}\netcd = {}\n\n\
         [sources.registries]\n",
        from("k8s/release"),
        from("containerd"),
        from("runc"),
        from("cni"),
        from("crictl"),
        from("etcd"),
    );
    for name in &upstream.registries {
        let _ = writeln!(out, "{} = {}", toml_string(name), toml_string(&upstream.registry));
    }
    out
}

/// The settings that take helm from the local upstream, if the inventory has a chart and selects no helm of its own.
pub(super) fn helm_for(inv: &Inventory, parts: &Parts, upstream: &Upstream) -> Option<String> {
    let has_own_helm = inv.tools.helm_version.is_some() || inv.sources.helm != Sources::default().helm;
    if inv.charts.is_empty() || has_own_helm || parts.get("helm").is_empty() {
        return None;
    }

    let (version, site) = (toml_string(parts.get("helm")), toml_string(&format!("{}/helm", upstream.http)));
    Some(format!("[tools]\nhelm_version = {version}\n[sources]\nhelm = {site}\n"))
}

fn hosts(made: &Made) -> String {
    let mut out = String::new();
    for node in &made.nodes {
        let _ = write!(
            out,
            "\n[[hosts]]\nname = {}\naddress = {}\nrole = {}\nhost_key = {}\n",
            toml_string(&node.name),
            toml_string(&node.address),
            toml_string(&node.role),
            toml_string(&node.host_key)
        );
        if node.role == "worker" {
            out.push_str("labels = { \"provision.lab/pool\" = \"workers\" }\n");
        }
    }
    out
}

/// The other keys of `[endpoint]`: an image of the local upstream, and a free virtual address.
fn endpoint(mode: &str, made: &Made, local: bool) -> String {
    let mut out = String::new();
    let keepalived = mode == "keepalived-haproxy";
    if local && (keepalived || mode == "haproxy") {
        out.push_str("image = \"docker.io/library/haproxy:2.6\"\n");
    }
    if (keepalived || mode == "kube-vip")
        && let Some(address) = made.virtual_address()
    {
        let _ = writeln!(out, "host = {}", toml_string(&address));
    }
    out
}

/// The versions of the parts of a local upstream. An empty version means that the bundle does not contain the part.
fn versions(parts: &Parts, minor: u32) -> String {
    let mut out = String::new();
    for part in ["containerd", "runc", "cni_plugins", "crictl"] {
        if part == "crictl" && parts.get(part).is_empty() {
            out.push_str("# The source has no crictl\n");
        }
        let _ = writeln!(out, "{part}_version = {}", toml_string(parts.get(part)));
    }
    let _ = write!(out, "\n[etcd]\nversion = {}\n", toml_string(parts.get("etcd")));
    let tag = parts.get("etcd_image_tag");
    if !tag.is_empty() {
        let _ = writeln!(out, "# Another release than the one that kubeadm lists\nimage_tag = {}", toml_string(tag));
    } else if minor < ETCD_3_6 {
        let _ = writeln!(
            out,
            "# The newest etcd of this source\nimage_tag = {}",
            toml_string(&format!("{}-0", parts.get("etcd")))
        );
    }
    out
}

/// The checks and phases that kubeadm must skip in containers, or because the local upstream lacks a part.
fn kubeadm(minor: u32, vm: bool, parts: Option<&Parts>) -> String {
    let lacks = |part: &str| parts.is_some_and(|parts| parts.get(part).is_empty());
    let mut out = "\n[kubeadm]\n".to_owned();
    let mut skipped = Vec::new();
    if lacks("crictl") && minor < NO_CRICTL {
        out.push_str(
            "# This kubeadm needs crictl, which the source does not have; provision's own preflight runs anyway.\n",
        );
        skipped.push("\"preflight\"");
    } else if !vm {
        out.push_str(
            "# A container has no kernel configuration to check, and may have cgroup v1.\n\
             ignore_preflight_errors = [\"SystemVerification\"]\n",
        );
    }
    if lacks("coredns") {
        out.push_str("# The source has no CoreDNS.\n");
        skipped.push("\"addon/coredns\"");
    }
    if let Some(tag) = parts.map(|parts| parts.get("coredns_tag")).filter(|tag| !tag.is_empty()) {
        let _ = writeln!(out, "# Another release than the one that kubeadm lists\ncoredns_tag = {}", toml_string(tag));
    }
    if !skipped.is_empty() {
        let _ = writeln!(out, "skip_phases = [{}]", skipped.join(", "));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::super::model::MadeNode;
    use super::super::source::Parts;
    use super::*;
    use crate::inventory::parse;

    fn parts(text: &str) -> Parts {
        Parts::read(text)
    }

    /// The parts of a source from Debian's packages, and of one with all release binaries.
    const DEBIAN: &str =
        "containerd=1.6.20\nrunc=1.1.5\ncni_plugins=1.1.1\ncrictl=\ncoredns=\netcd=3.4.23\netcd_image_tag=3.4.23-0\n";
    const DIST: &str = "containerd=2.1.9\nrunc=1.1.5\ncni_plugins=1.1.1\ncrictl=1.36.0\ncoredns=coredns/coredns:v1.14.2\netcd=3.6.8\netcd_image_tag=\n";

    fn made(version: &str, local: Option<&str>) -> (String, Inventory) {
        made_of(false, version, local)
    }

    fn made_of(vm: bool, version: &str, local: Option<&str>) -> (String, Inventory) {
        made_at("haproxy", vm, version, local)
    }

    fn made_at(endpoint: &str, vm: bool, version: &str, local: Option<&str>) -> (String, Inventory) {
        made_on(Kernel::default(), endpoint, vm, version, local)
    }

    fn made_on(kernel: Kernel, endpoint: &str, vm: bool, version: &str, local: Option<&str>) -> (String, Inventory) {
        let options = LabOptions {
            name: "t".into(),
            control_planes: 1,
            workers: 1,
            source: None,
            endpoint: endpoint.into(),
            with: None,
            images: None,
            os: super::super::node::Os::default(),
            node_image: None,
            vm,
        };
        let node = |name: &str, address: &str, role: &str| MadeNode {
            name: name.into(),
            address: address.into(),
            role: role.into(),
            host_key: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIIMqG4WUtJtU+7Manpdmh5LNsZ8rmFd1DeqplV7CG4zh".into(),
        };
        let made = Made {
            nodes: vec![node("cp1", "10.89.77.11", "control-plane"), node("w1", "10.89.77.101", "worker")],
            key_file: "/id".into(),
            signer: "RWQW+o4pUlwAC+4VmavCcAf/wMvRpbmOYbB1KQBIGs6o1vTHsRLZ+bgR".into(),
        };
        let parts = local.map(parts);
        let upstream = local.map(|_| Upstream::named("http://127.0.0.1:1", "http://127.0.0.1:2"));
        let text = inventory(&options, version, &made, parts.as_ref().zip(upstream.as_ref()), kernel);
        let read = parse(&text).unwrap_or_else(|e| panic!("{e:?}\n{text}"));
        (text, read.inventory)
    }

    #[test]
    fn lab_without_crictl_and_coredns_skips_the_kubeadm_phases_that_need_them() {
        let (text, inv) = made("1.20.2", Some(DEBIAN));
        assert_eq!(inv.kubeadm.skip_phases, ["preflight", "addon/coredns"], "{text}");
        assert!(inv.kubeadm.ignore_preflight_errors.is_empty() && inv.kubeadm.pause_tag.is_none(), "{text}");
        assert_eq!(inv.etcd.image_tag.as_deref(), Some("3.4.23-0"), "{text}");
        assert_eq!(inv.runtime.crictl_version.as_deref(), Some(""), "{text}");
        assert!(!inv.kubelet.config.contains_key("failCgroupV1"), "{text}");
        assert!(inv.kubelet.config.contains_key("featureGates"), "{text}");
    }

    #[test]
    fn lab_with_current_binaries_runs_all_kubeadm_phases_with_default_image_tags() {
        let (text, inv) = made("1.36.3", Some(DIST));
        assert!(inv.kubeadm.skip_phases.is_empty(), "{text}");
        assert_eq!(inv.kubeadm.ignore_preflight_errors, ["SystemVerification"], "{text}");
        assert_eq!((inv.etcd.image_tag, inv.kubeadm.pause_tag, inv.kubeadm.coredns_tag), (None, None, None), "{text}");
        assert_eq!(inv.runtime.crictl_version.as_deref(), Some("1.36.0"), "{text}");
        assert_eq!(inv.kubelet.config.get("failCgroupV1"), Some(&serde_json::Value::Bool(false)), "{text}");
        assert!(!inv.kubelet.config.contains_key("featureGates"), "{text}");
        // A current kubeadm runs its preflight without crictl, and the kubelet of 1.34 starts on cgroup v1 without a
        // setting.
        let (text, inv) = made("1.34.2", Some(&DIST.replace("crictl=1.36.0", "crictl=")));
        assert!(inv.kubeadm.skip_phases.is_empty() && !inv.kubelet.config.contains_key("failCgroupV1"), "{text}");
    }

    #[test]
    fn lab_with_an_older_coredns_names_its_release_and_has_the_default_dns_settings() {
        let (text, inv) = made("1.34.3", Some(&format!("{DIST}coredns_tag=v1.8.4\n")));
        assert_eq!(inv.kubeadm.coredns_tag.as_deref(), Some("v1.8.4"), "{text}");
        assert!(!inv.kubeadm.skips_coredns() && !text.contains("[dns]"), "{text}");
    }

    #[test]
    fn chart_gets_the_helm_of_the_source_unless_the_user_selects_one() {
        let chart =
            "[[charts]]\nname = 'a'\nnamespace = 'a'\nversion = '1.0.0'\nsource.oci = 'oci://registry.example/a'\n";
        let helm = |source: &str, more: &str| {
            let merged = super::super::overlay::overlay(&made("1.34.3", Some(source)).0, more, "with.toml".as_ref());
            let read = parse(&merged.unwrap_or_default()).unwrap_or_else(|e| panic!("{e:?}"));
            helm_for(&read.inventory, &parts(source), &Upstream::named("http://127.0.0.1:1", ""))
        };
        let with_helm = &format!("{DIST}helm=4.2.0\n");

        let settings = "[tools]\nhelm_version = \"4.2.0\"\n[sources]\nhelm = \"http://127.0.0.1:1/helm\"\n";
        assert_eq!(helm(with_helm, chart).as_deref(), Some(settings));
        assert_eq!(helm(DIST, chart), None);
        assert_eq!(helm(with_helm, ""), None);
        for own in ["tools.helm_version = '3.19.0'", "sources.helm = 'https://mirror.example/helm'"] {
            assert_eq!(helm(with_helm, &format!("{own}\n{chart}")), None, "{own}");
        }
    }

    #[test]
    fn lab_keeps_the_etcd_version_of_a_local_source() {
        let parts = DIST.replace("etcd=3.6.8", "etcd=3.5.21");
        let tag = |version: &str| made(version, Some(&parts)).1.etcd.image_tag;
        assert_eq!((tag("1.33.4").as_deref(), tag("1.34.2")), (Some("3.5.21-0"), None));
    }

    #[test]
    fn virtual_machine_lab_has_server_settings_and_all_kubeadm_preflight_checks() {
        let (text, inv) = made_of(true, "1.36.3", Some(DIST));
        assert!(inv.kubeadm.ignore_preflight_errors.is_empty() && inv.kubeadm.skip_phases.is_empty(), "{text}");
        assert!(!inv.kubelet.config.contains_key("failCgroupV1") && inv.kube_proxy.config.is_empty(), "{text}");
        assert!(!text.contains("cgroup_driver") && !text.contains("restrict_oom_score_adj"), "{text}");
        let (_, container) = made("1.36.3", Some(DIST));
        assert!(inv.verify.timeout_s > container.verify.timeout_s, "{text}");
    }

    #[test]
    fn containers_on_cgroup_v2_use_the_driver_of_systemd_and_keep_the_swap_of_this_machine() {
        let laptop = Kernel { has_cgroup_v2: true, has_swap: true };
        let (text, inv) = made_on(laptop, "haproxy", false, "1.36.3", Some(DIST));
        assert!(is_of_lab(&text) && !text.contains("cgroup_driver") && !text.contains("failCgroupV1"), "{text}");
        assert_eq!(inv.kubelet.config.get("failSwapOn"), Some(&serde_json::Value::Bool(false)), "{text}");
        assert!(!made_on(laptop, "haproxy", true, "1.36.3", Some(DIST)).0.contains("failSwapOn"));
        let text = made("1.36.3", Some(DIST)).0;
        assert!(text.contains("cgroup_driver = \"cgroupfs\"") && !text.contains("failSwapOn"), "{text}");
    }

    #[test]
    fn local_upstream_has_the_images_of_every_endpoint_mode() {
        for mode in ["haproxy", "first-node", "keepalived-haproxy"] {
            let (text, inv) = made_at(mode, false, "1.36.3", Some(DIST));
            let images = crate::bundle::wanted(&inv).map(|w| w.images).unwrap_or_default();
            assert!(!images.is_empty(), "{text}");
            for image in images {
                let made = format!("image {} ", image.trim_start_matches("docker.io/"));
                assert!(include_str!("debian.sh").contains(&made), "{mode}: {image}");
            }
        }
    }

    #[test]
    fn virtual_address_of_the_lab_is_an_unused_address_in_the_node_network() {
        let (text, inv) = made_at("keepalived-haproxy", false, "1.36.3", None);
        assert_eq!((inv.endpoint.host.as_deref(), inv.endpoint.image), (Some("10.89.77.10"), None), "{text}");
    }

    #[test]
    fn lab_with_the_public_upstream_skips_no_phase_and_pins_no_containerd() {
        let (text, inv) = made("1.34.2", None);
        assert!(inv.kubeadm.skip_phases.is_empty() && inv.runtime.containerd_version.is_none(), "{text}");
    }
}
