//! Reports programs of the site that restrict the node, or undo its settings at boot. Pure.

use crate::cluster::facts::finding::Severity;
use crate::cluster::facts::model::HostFacts;
use crate::inventory::Inventory;

/// Reports fapolicyd. `new` is the severity of a finding that must not block a running cluster.
pub(in crate::cluster::facts) fn fapolicyd(
    host: &HostFacts,
    new: Severity,
    find: &mut impl FnMut(&str, Severity, String, &str),
) {
    if host.site.reads_trust_files() {
        find(
            "fapolicyd",
            Severity::Warning,
            "fapolicyd is in use: apply adds the programs of the bundle to its trust database, but not those of images"
                .into(),
            "if a pod fails with \"operation not permitted\", `ausearch -m fanotify` on the host shows the denial",
        );
    } else if !host.site.fapolicyd.is_empty() {
        find(
            "fapolicyd",
            new,
            "fapolicyd is in use and reads no trust files, so it denies the programs of the bundle".into(),
            "add `file` to `trust` in /etc/fapolicyd/fapolicyd.conf, and run `systemctl restart fapolicyd`",
        );
    }
}

/// Reports what changes swap, /etc/hosts or the routes of a node at boot.
pub(super) fn at_boot(inv: &Inventory, host: &HostFacts, find: &mut impl FnMut(&str, Severity, String, &str)) {
    let site = &host.site;
    if !site.swap.is_empty() && inv.kubelet.config.get("failSwapOn") != Some(&false.into()) {
        find(
            "swap",
            Severity::Warning,
            format!("{} turns swap on at every boot", site.swap.join(", ")),
            "the node turns swap off before the kubelet starts; to keep swap, set kubelet.config.failSwapOn = false",
        );
    }
    if let Some(file) = &site.cloud_init_hosts {
        find(
            "cloud-init",
            Severity::Warning,
            format!("cloud-init writes /etc/hosts at every boot (manage_etc_hosts in {file})"),
            "the node adds its entries again before the kubelet starts; `manage_etc_hosts: localhost` keeps them",
        );
    }
    if site.cloud_setup {
        find(
            "network",
            Severity::Warning,
            "nm-cloud-setup is enabled, and its routing rules can take precedence over the routes to pods".into(),
            "run `systemctl disable --now nm-cloud-setup.service nm-cloud-setup.timer`, and reboot the host",
        );
    }
}
