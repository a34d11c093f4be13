//! Reports programs of the site that restrict the node, or undo its settings at boot. Pure.

use super::Subject;
use crate::cluster::facts::finding::Report;

pub(super) fn fapolicyd(subject: &Subject<'_>, report: &mut Report) {
    let site = &subject.host.site;
    if site.reads_trust_files() {
        report.warning(
            "fapolicyd is in use: apply adds the programs of the bundle to its trust database, but not those of images",
            "if a pod fails with \"operation not permitted\", `ausearch -m fanotify` on the host shows the denial",
        );
    } else if !site.fapolicyd.is_empty() {
        report.add(
            subject.for_new_hosts,
            "fapolicyd is in use and reads no trust files, so it denies the programs of the bundle",
            "add `file` to `trust` in /etc/fapolicyd/fapolicyd.conf, and run `systemctl restart fapolicyd`",
        );
    }
}

pub(super) fn swap(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, host, .. } = subject;
    let is_kept = inv.kubelet.config.get("failSwapOn") == Some(&false.into());

    if host.swap > 0 {
        let remedy = if is_kept {
            "swap stays on because of kubelet.config.failSwapOn = false; remove that setting, and apply turns swap off"
        } else {
            "apply turns swap off and removes it from /etc/fstab"
        };
        report.warning("swap is on", remedy);
    }

    if !host.site.swap.is_empty() && !is_kept {
        report.warning(
            format!("{} turns swap on at every boot", host.site.swap.join(", ")),
            "the node turns swap off before the kubelet starts; to keep swap, set kubelet.config.failSwapOn = false",
        );
    }
}

pub(super) fn cloud_init(subject: &Subject<'_>, report: &mut Report) {
    if let Some(file) = &subject.host.site.cloud_init_hosts {
        report.warning(
            format!("cloud-init writes /etc/hosts at every boot (manage_etc_hosts in {file})"),
            "the node adds its entries again before the kubelet starts; `manage_etc_hosts: localhost` keeps them",
        );
    }
}

pub(super) fn cloud_setup(subject: &Subject<'_>, report: &mut Report) {
    if subject.host.site.cloud_setup {
        report.warning(
            "nm-cloud-setup is enabled, and its routing rules can take precedence over the routes to pods",
            "run `systemctl disable --now nm-cloud-setup.service nm-cloud-setup.timer`, and reboot the host",
        );
    }
}
