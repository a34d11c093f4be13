//! Reports programs of the site that restrict the node, or undo its settings at boot. Pure.

use super::Subject;
use crate::cluster::facts::finding::{Report, Severity};
use crate::cluster::kubeadm::duration;
use crate::cluster::state::ModuleState;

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

/// A module that is loaded now may be forbidden from the next boot on.
pub(super) fn forbidden_modules(subject: &Subject<'_>, report: &mut Report) {
    let host = subject.host;
    for (module, file) in host.site.forbidden_modules.iter().filter(|(module, _)| host.modules.contains_key(*module)) {
        let (severity, effect) = match host.module(module) {
            ModuleState::Present => (Severity::Warning, "so the node will not work after a reboot"),
            _ => (subject.for_new_hosts, "which the node needs"),
        };
        report.add(
            severity,
            format!("{file} forbids the kernel module {module}, {effect}"),
            format!("remove the lines for {module} from that file"),
        );
    }
}

pub(super) fn leased_address(subject: &Subject<'_>, report: &mut Report) {
    for address in subject.node.addresses().filter(|address| subject.host.site.leased.contains(address)) {
        report.warning(
            format!("{address} is a lease, such as one of DHCP, and the node does not work with another address"),
            "configure the address on the host, or reserve it in the DHCP server",
        );
    }
}

/// firewalld and ufw have findings of their own.
pub(super) fn rejected_forwarding(subject: &Subject<'_>, report: &mut Report) {
    let host = subject.host;
    if let Some(program) = host.site.rejects_forwarding.as_ref().filter(|_| host.network.firewall.is_none()) {
        report.warning(
            format!("the rules of {program} reject forwarded packets, so pods may not reach each other"),
            "accept the packets from and to network.pods in the chain for forwarding, also in the saved rules",
        );
    }
}

pub(super) fn no_ipv6(subject: &Subject<'_>, report: &mut Report) {
    if subject.host.site.no_ipv6 && subject.inv.platform.entries().next().is_some() {
        report.warning(
            "the kernel has no IPv6, and a component that listens on [::] does not start without it",
            "remove ipv6.disable=1 from the command line of the kernel; the sysctl disable_ipv6 does no harm",
        );
    }
}

pub(super) fn shutdown_delay(subject: &Subject<'_>, report: &mut Report) {
    let kubelet = subject.inv.kubelet_of(subject.node.pool.as_deref());
    let wanted = kubelet.config.get("shutdownGracePeriod").and_then(|period| period.as_str());
    let Some((period, (file, limit_s))) = wanted.zip(subject.host.site.shutdown_delay.as_ref()) else { return };

    if duration(period).is_some_and(|nanoseconds| nanoseconds / 1_000_000_000 > u128::from(*limit_s)) {
        report.warning(
            format!("{file} limits the delay of a shutdown to {limit_s} s, and shutdownGracePeriod is {period}"),
            "raise InhibitDelayMaxSec in a file of the same name in /etc/systemd/logind.conf.d",
        );
    }
}
