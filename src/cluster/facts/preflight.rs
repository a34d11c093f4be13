//! The preflight checks of the facts. Each finding has the name of its check and a remedy. Pure.

pub(super) mod capacity;
pub(super) mod certificates;
mod clock;
pub(super) mod components;
mod conflicts;
pub(super) mod disks;
mod dns;
mod endpoint;
mod firewall;
pub(super) mod glibc;
pub(super) mod kubeadm;
mod members;
mod network;
pub(super) mod packages;
pub(super) mod paths;
pub(super) mod programs;
mod runtimes;
mod site;

use std::collections::BTreeMap;

use super::adoption::Adoption;
use super::finding::{Finding, SLOW_HOST, Severity};
use super::identity::contradictions;
use super::model::{CgroupVersion, Facts, HostFacts, INOTIFY};
use crate::cluster::rotation::{continue_with, unfinished};
use crate::cluster::state::Membership;
use crate::core::kubernetes::CGROUP_V2_FROM;
use crate::host::DiskFault;
use crate::inventory::{CHECKS, CgroupDriver, EndpointMode, Inventory, Node, Role, SelinuxMode};
use certificates::{expired_certificates, remedy_of_silence};
use clock::clocks;
use conflicts::{earlier_pod_network, known_conflicts};
use disks::{free_space, mount_options};
use endpoint::{address_in_use, interface};
use firewall::{closed_ports, dropped_pods};
use kubeadm::{etcd_data, external_etcd, kubeadm_checks, refused_by_kubeadm};
use members::{members, shares};
use network::{hidden, macs, mtu, other_subnet};
use programs::{modules, programs};
use runtimes::other_runtimes;
use site::{at_boot, fapolicyd};

/// Ports that must be free before a host joins.
fn needed_ports(inv: &Inventory, node: &Node, host: &HostFacts) -> Vec<u16> {
    let mut ports = Vec::new();
    // When the unit exists, the member that provision created uses these ports.
    if host.etcd.as_ref().is_some_and(|e| !e.unit) {
        ports.extend([2379, 2380, 2381]);
    }
    if node.role == Role::Etcd {
        return ports;
    }
    ports.push(10250);
    if node.role.is_control_plane() {
        ports.extend([6443, 10257, 10259]);
        if inv.etcd.mode == crate::inventory::EtcdMode::Stacked {
            ports.extend([2379, 2380]);
        }
    }
    if matches!(inv.endpoint.mode, EndpointMode::Haproxy | EndpointMode::KeepalivedHaproxy)
        || inv.endpoint.mode == EndpointMode::Local && !node.role.is_control_plane()
    {
        ports.push(inv.api_endpoint().port);
    }
    if inv.registry.is_served_by(&node.name) {
        ports.push(inv.registry.port);
    }
    ports
}

/// Runs every check on every host, and the checks that compare hosts. Findings of the checks in `preflight.ignore`
/// become warnings, except those of `membership`, `ca`, `rotation` and `restore`: the inventory cannot override a host
/// of another cluster, a CA that only a part of the nodes trusts, or an interrupted restore. `runtime` has a
/// key of its own, and `probe` is not a name that `preflight.ignore` accepts.
#[must_use]
pub fn preflight(inv: &Inventory, facts: &Facts) -> Vec<Finding> {
    let mut all = Vec::new();
    for node in inv.machines() {
        if let Some(host) = facts.hosts.get(&node.name) {
            one_host(inv, facts, &node, host, &mut all);
        }
    }
    all.extend(contradictions(inv, facts).into_iter().map(|contradiction| contradiction.finding));
    between_hosts(inv, facts, &mut all);
    all.extend(members(inv, facts));
    all.extend(shares(inv, facts));
    all.extend(components::components(inv, facts));
    for finding in &mut all {
        let ignorable = !matches!(finding.check.as_str(), "membership" | "ca" | "rotation" | "restore" | "runtime");
        if ignorable && inv.preflight.ignore.contains(&finding.check) {
            finding.severity = Severity::Warning;
        }
    }
    let rank = |name: &str| CHECKS.iter().position(|c| *c == name);
    all.sort_by(|a, b| (&a.host, rank(&a.check)).cmp(&(&b.host, rank(&b.check))));
    all
}

fn one_host(inv: &Inventory, facts: &Facts, node: &Node, host: &HostFacts, all: &mut Vec<Finding>) {
    let mut find = |check: &str, severity: Severity, message: String, remedy: &str| {
        all.push(Finding { check: check.into(), host: node.name.clone(), severity, message, remedy: remedy.into() });
    };
    for what in &host.unreadable {
        find("probe", Severity::Error, what.clone(), SLOW_HOST);
    }
    if host.os_id.is_empty() || host.os_id == "unknown" {
        find("os", Severity::Warning, "no /etc/os-release".into(), "use a distribution with systemd and os-release");
    }
    match host.arch() {
        Some(arch) if inv.cluster.arch.contains(&arch) => {}
        _ => find(
            "arch",
            Severity::Error,
            format!("its machine is `{}`, the inventory's cluster.arch has no such entry", host.machine),
            "add the architecture to cluster.arch, then lock and build the bundle again",
        ),
    }
    if !matches!(host.systemd.as_str(), "running" | "degraded" | "starting") {
        find(
            "systemd",
            Severity::Error,
            format!("systemd is not the running init (`systemctl is-system-running`: {:?})", host.systemd),
            "provision needs systemd as PID 1",
        );
    }
    let new = facts.for_new_hosts(host);
    programs(inv, node, host, new, &mut find);
    let membership = facts.membership(inv, node);
    let joins = matches!(membership, Membership::Absent | Membership::Partial(_));
    if node.role != Role::Etcd {
        for_kubernetes(inv, host, joins, &mut find);
        modules(inv, node, host, &mut find);
        other_runtimes(inv, node, host, &mut find);
        known_conflicts(inv, node, host, &mut find);
        interface(inv, node, host, new, &mut find);
        dns::name_servers(inv, facts, host, joins, &mut find);
        paths::missing_paths(inv, &host.missing_files, joins, &mut find);
        if joins {
            kubeadm_checks(inv, node, host, &mut find);
        }
        if membership == Membership::Absent {
            etcd_data(inv, node, host, &mut find);
            earlier_pod_network(inv, host, new, &mut find);
        }
        if facts.api_host.is_none() {
            external_etcd(inv, node, host, &mut find);
        }
    }
    resources(inv, node, host, membership == Membership::Absent, new, &mut find);
    of_site(inv, node, host, new, &mut find);
    disk_and_names(host, &mut find);
    address_in_use(inv, node, host, new, &mut find);
    // The hostname of a host with a domain is often only the first label.
    let own = [Some(node.name.as_str()), node.name.split('.').next()];
    if !own.contains(&Some(host.hostname.as_str())) {
        find(
            "hostname",
            Severity::Warning,
            format!("its hostname is `{}`, its node name will be `{}`", host.hostname, node.name),
            "`hostnamectl set-hostname` makes logs easier to read; kubeadm uses the node name in both cases",
        );
    }
    let foreign = |a: &std::net::IpAddr| !host.addresses.is_empty() && !host.addresses.contains(&a.to_string());
    for address in node.addresses().filter(foreign) {
        find(
            "address",
            Severity::Error,
            format!("{address} is not an address of this host (it has {})", host.addresses.join(", ")),
            "correct the host's address or second_address; use ssh_address for one that only SSH uses",
        );
    }
    of_cluster(inv, facts, node, host, &mut find);
}

/// Checks for a disk that accepts no writes, and for name servers that delay every program.
fn disk_and_names(host: &HostFacts, find: &mut impl FnMut(&str, Severity, String, &str)) {
    if host.site.unprivileged {
        let remedy = "log in as root, or set sudo = { method = \"passwordless\" }: the method \"none\" runs no sudo";
        find("os", Severity::Error, "the user of the login is not root".into(), remedy);
    } else if !host.read_only.is_empty() {
        find(
            "disk",
            Severity::Error,
            format!("its file system is read-only at {}", host.read_only.join(", ")),
            DiskFault::ReadOnly.remedy(),
        );
    }
    if host.name_server_silent {
        find(
            "dns",
            Severity::Warning,
            "a name server of the host does not answer within 5 s, which delays kubeadm, the kubelet and pods".into(),
            "correct the name servers in /etc/resolv.conf of the host, or remove those that do not exist",
        );
    }
}

/// Checks how the site has set up the host. `new` is the severity of a finding that must not block a running cluster.
fn of_site(
    inv: &Inventory,
    node: &Node,
    host: &HostFacts,
    new: Severity,
    find: &mut impl FnMut(&str, Severity, String, &str),
) {
    mount_options(inv, host, new, find);
    fapolicyd(host, new, find);
    if node.role != Role::Etcd {
        hidden(inv, host, new, find);
        other_subnet(inv, node, host, new, find);
        mtu(inv, node, host, new, find);
        at_boot(inv, host, find);
    }
}

/// Checks the memory, and the disks of a host that is absent from the cluster.
fn resources(
    inv: &Inventory,
    node: &Node,
    host: &HostFacts,
    absent: bool,
    new: Severity,
    find: &mut impl FnMut(&str, Severity, String, &str),
) {
    let limits = &inv.preflight;
    let wanted = if node.role.is_control_plane() { limits.control_plane_memory_mib } else { limits.worker_memory_mib };
    if host.memory_mib < wanted {
        find(
            "memory",
            new,
            format!("{} MiB of memory, {wanted} MiB required", host.memory_mib),
            "add memory to the host, or lower preflight.*_memory_mib",
        );
    }
    if absent {
        free_space(inv, node, host, new, find);
    }
}

fn linux_of_components(inv: &Inventory, host: &HostFacts, find: &mut impl FnMut(&str, Severity, String, &str)) {
    let mut numbers = host.kernel.split(|c: char| !c.is_ascii_digit()).map_while(|number| number.parse::<u32>().ok());
    let Some(has) = numbers.next().zip(numbers.next()) else { return };
    for entry in inv.platform.entries() {
        if let Some((major, minor)) = entry.linux_from.filter(|from| has < *from) {
            let message =
                format!("{} needs Linux {major}.{minor} or later, and the host has {}.{}", entry.name, has.0, has.1);
            let remedy = "upgrade the kernel; if its vendor supports the component, add \"kernel\" to preflight.ignore";
            find("kernel", Severity::Error, message, remedy);
        }
    }
}

/// Checks what the host has of a cluster, be it this one or another one.
fn of_cluster(
    inv: &Inventory,
    facts: &Facts,
    node: &Node,
    host: &HostFacts,
    find: &mut impl FnMut(&str, Severity, String, &str),
) {
    closed_ports(inv, node, host, find);
    dropped_pods(inv, node, host, find);
    if let Some((message, remedy)) = expired_certificates(inv, facts, node, host) {
        find("certificates", Severity::Error, message, remedy);
    }
    match facts.membership(inv, node) {
        Membership::Foreign(_) if host.adoption == Adoption::Changed => find(
            "membership",
            Severity::Error,
            "its CA, static pods, kubelet or containerd differ from what `provision adopt` read".into(),
            "run `provision adopt` again, and review its inventory: this one would drop the change",
        ),
        Membership::Foreign(why) if host.state.claim.is_none() && host.state.node == Some(true) => find(
            "membership",
            Severity::Error,
            why,
            "take its cluster over with `provision adopt`; or remove the host from the inventory, or run `provision \
             reset --host NAME` if nothing on it is needed",
        ),
        Membership::Foreign(why) => find(
            "membership",
            Severity::Error,
            why,
            "remove the host from the inventory, or run `provision reset --host NAME` if nothing on it is needed",
        ),
        Membership::Down(why) if host.state.node == Some(false) => find(
            "membership",
            Severity::Error,
            why,
            "run `systemctl restart kubelet` on the host to register the node again; or run `provision reset --host \
             NAME`, and the next `provision apply` joins it",
        ),
        Membership::Down(why) => find(
            "membership",
            Severity::Error,
            why,
            remedy_of_silence(inv, facts).unwrap_or(
                "check `systemctl status kubelet containerd` on the host and the API endpoint; `provision apply` never \
                 resets a node that was a member",
            ),
        ),
        Membership::Absent => {
            let taken: Vec<String> = needed_ports(inv, node, host)
                .into_iter()
                .filter(|p| host.ports.contains(p))
                .map(|p| p.to_string())
                .collect();
            if !taken.is_empty() {
                find(
                    "ports",
                    Severity::Error,
                    format!("something listens on port {}", taken.join(", ")),
                    "`ss -tlnp` on the host names the process; stop it",
                );
            }
        }
        Membership::Partial(_) | Membership::Member => {}
    }
}

fn selinux(inv: &Inventory, host: &HostFacts, joins: bool, find: &mut impl FnMut(&str, Severity, String, &str)) {
    use SelinuxMode::{Enforcing, Permissive};
    let (severity, message, remedy) = match (host.selinux, inv.security.selinux.as_ref().map(|selinux| selinux.mode)) {
        (None, Some(_)) => (
            Severity::Error,
            "SELinux is disabled, and the inventory sets its mode",
            "enable SELinux, label the file systems (`fixfiles -F onboot`) and reboot; or remove [security.selinux]",
        ),
        // All nodes would change at the same time, and the policy may deny what their pods do.
        (Some(Permissive), Some(Enforcing)) if !joins => (
            Severity::Error,
            "SELinux is permissive on a running node, and the inventory sets it to enforcing",
            "check the denials (`ausearch -m avc`), and run `setenforce 1` on one node after the other; then run apply",
        ),
        (Some(Enforcing), None) | (_, Some(Enforcing)) if joins => (
            Severity::Warning,
            "the node will run with SELinux enforcing, and provision was not tested with it",
            "install container-selinux and test a cluster first; or set mode = \"permissive\" in [security.selinux]",
        ),
        _ => return,
    };
    find("selinux", severity, message.into(), remedy);
}

/// The checks that matter only to the kubelet and to pods.
fn for_kubernetes(inv: &Inventory, host: &HostFacts, joins: bool, find: &mut impl FnMut(&str, Severity, String, &str)) {
    let version = inv.cluster.version.parsed().map_or(0, |v| v.minor);
    if host.cgroup != CgroupVersion::V2 && version >= CGROUP_V2_FROM {
        let remedy = "boot with systemd.unified_cgroup_hierarchy=1, or set kubelet.config.failCgroupV1 = false and add \
                      \"SystemVerification\" to kubeadm.ignore_preflight_errors";
        if !inv.kubelet.accepts_cgroup_v1() {
            let why = format!("cgroup v1: the kubelet of 1.{version} does not start on it");
            find("cgroup", Severity::Error, why, remedy);
        }
        if joins && refused_by_kubeadm(inv, "SystemVerification") {
            let why = format!("cgroup v1: kubeadm 1.{version} refuses it (SystemVerification)");
            find("cgroup", Severity::Error, why, remedy);
        }
    }
    if host.cgroup == CgroupVersion::V1 && inv.runtime.cgroup_driver == CgroupDriver::Systemd {
        find(
            "cgroup",
            Severity::Warning,
            "cgroup v1 with the systemd driver".into(),
            "use cgroup v2, for which the systemd driver is meant",
        );
    }
    linux_of_components(inv, host, find);
    selinux(inv, host, joins, find);
    if host.swap > 0 {
        let kept = inv.kubelet.config.get("failSwapOn") == Some(&serde_json::Value::Bool(false));
        let remedy = if kept {
            "swap stays on because of kubelet.config.failSwapOn = false; remove that setting, and apply turns swap off"
        } else {
            "apply turns swap off and removes it from /etc/fstab"
        };
        find("swap", Severity::Warning, "swap is on".into(), remedy);
    }
    for (key, least) in INOTIFY {
        // If the host can change the setting, `apply` does so.
        if let Some(now) = host.inotify.get(key).filter(|now| **now < least && host.inotify_read_only) {
            find(
                "inotify",
                Severity::Error,
                format!("fs.inotify.{key} is {now}, {least} required, and it cannot be changed from this host"),
                "set it on the machine that this host runs on, with a file in /etc/sysctl.d there",
            );
        }
    }
}

fn between_hosts(inv: &Inventory, facts: &Facts, all: &mut Vec<Finding>) {
    type Field = fn(&Node, &HostFacts) -> Vec<String>;
    let unique: [(&str, Severity, Field, &str); 3] = [
        (
            "machine-id",
            Severity::Error,
            |_, h| vec![h.machine_id.clone()],
            "rm /etc/machine-id && systemd-machine-id-setup on one of them, then reboot it",
        ),
        (
            "product-uuid",
            // Containers and some clouds share it. kubeadm uses it only to distinguish nodes, and the names do that
            // too.
            Severity::Warning,
            |_, h| vec![h.product_uuid.clone()],
            "give each virtual machine its own UUID",
        ),
        ("mac", Severity::Error, macs, "give each network interface its own MAC address"),
    ];
    let machines = inv.machines();
    let mut hosts: Vec<_> = machines.iter().filter_map(|node| Some((node, facts.hosts.get(&node.name)?))).collect();
    // Members come first, so that the host that joins is reported.
    hosts.sort_by_cached_key(|(node, host)| (facts.for_new_hosts(host), node.name.clone()));
    for (check, severity, field, remedy) in unique {
        let mut seen: BTreeMap<String, &str> = BTreeMap::new();
        for (node, host) in &hosts {
            let (name, severity) = (&node.name, severity.min(facts.for_new_hosts(host)));
            for value in field(node, host).into_iter().filter(|v| !v.is_empty()) {
                if let Some(first) = seen.get(&value) {
                    all.push(Finding {
                        check: check.into(),
                        host: name.clone(),
                        severity,
                        message: format!("{check} {value} is also that of {first}"),
                        remedy: remedy.into(),
                    });
                } else {
                    seen.insert(value, name);
                }
            }
        }
    }
    clocks(inv, facts, all);
    authorities(inv, facts, all);
}

/// Checks that the CA of every member is one that the cluster trusts. During the rotation of a CA the nodes trust both
/// CAs, and then only the new one. Until a rotation or a restore has ended, nothing else is changed.
fn authorities(inv: &Inventory, facts: &Facts, all: &mut Vec<Finding>) {
    let state = |name: &String| facts.hosts.get(name).map(|h| &h.state);
    let cluster_cas = facts.api_host.as_ref().and_then(state).map(|s| s.ca.as_slice()).unwrap_or_default();
    for node in inv.nodes() {
        let Some(state) = state(&node.name) else { continue };
        let is_reported = all.iter().any(|finding| finding.host == node.name && finding.check == "ca");
        let mut find = |check: &str, message: String, remedy: &str| {
            let (check, host, remedy) = (check.into(), node.name.clone(), remedy.into());
            all.push(Finding { check, host, severity: Severity::Error, message, remedy });
        };
        if !is_reported && facts.hosts[&node.name].has_other_ca(cluster_cas) {
            let message = "its cluster CA is not that of this cluster".into();
            find(
                "ca",
                message,
                "the host belongs to another or an earlier cluster: run `provision reset --host NAME` if nothing on it \
                 is needed",
            );
        }
        if state.restoring && node.role.is_control_plane() {
            let rebuild = facts.rebuild(inv).unwrap_or(super::Rebuild::Restore);
            find("restore", rebuild.unfinished(), rebuild.remedy());
        }
        if let Some(name) = &state.rotation {
            let remedy = format!("run `{}`: it continues; then run this command again", continue_with(name));
            find("rotation", unfinished(name), &remedy);
        }
    }
}

#[cfg(test)]
#[path = "preflight_tests.rs"]
mod tests;
