//! The preflight checks of the facts. A new one is a function and a row of [`RULES`]. Pure.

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
mod system;
mod unique;

use super::finding::{Checked, Finding, Report, Severity};
use super::model::{Facts, HostFacts};
use crate::cluster::state::Membership;
use crate::inventory::{Check, Inventory, Node, Role};
use Rule::{Cluster, Host};
use Scope::{Absent, AbsentNodes, JoiningNodes, Machines, Nodes};

/// The findings of one check on one host have the order of their rows.
const RULES: &[(Check, Rule)] = &[
    (Check::Probe, Host(Machines, system::unreadable)),
    (Check::Os, Host(Machines, system::distribution_and_login)),
    (Check::Arch, Host(Machines, system::architecture)),
    (Check::Systemd, Host(Machines, system::systemd)),
    (Check::Systemd, Host(Nodes, site::shutdown_delay)),
    (Check::Commands, Host(Machines, programs::programs)),
    (Check::Commands, Host(JoiningNodes, kubeadm::programs)),
    (Check::Commands, Cluster(components::packages)),
    (Check::Runtime, Host(Nodes, runtimes::other_runtimes)),
    (Check::Cgroup, Host(Nodes, system::cgroup)),
    (Check::Cgroup, Host(JoiningNodes, kubeadm::cgroup_controllers)),
    (Check::Modules, Host(Nodes, programs::modules)),
    (Check::Modules, Host(Nodes, site::forbidden_modules)),
    (Check::Kernel, Host(Nodes, site::no_ipv6)),
    (Check::Kernel, Host(Nodes, components::linux)),
    (Check::Kernel, Host(Nodes, conflicts::apparmor)),
    (Check::Kernel, Host(Nodes, conflicts::declared)),
    (Check::Kernel, Host(JoiningNodes, kubeadm::kernel_options)),
    (Check::Selinux, Host(Nodes, system::selinux)),
    (Check::Fapolicyd, Host(Machines, site::fapolicyd)),
    (Check::Noexec, Host(Machines, disks::noexec)),
    (Check::Inotify, Host(Nodes, system::inotify)),
    (Check::CloudInit, Host(Nodes, site::cloud_init)),
    (Check::Swap, Host(Nodes, site::swap)),
    (Check::Ports, Host(Machines, firewall::closed_ports)),
    (Check::Ports, Host(Absent, firewall::ports_in_use)),
    (Check::Firewall, Host(Nodes, firewall::dropped_pods)),
    (Check::Firewall, Host(AbsentNodes, site::rejected_forwarding)),
    (Check::Disk, Host(Nodes, conflicts::declared)),
    (Check::Disk, Host(Absent, disks::free_space)),
    (Check::Disk, Host(Machines, disks::writable)),
    (Check::Disk, Host(JoiningNodes, disks::overlayfs)),
    (Check::Disk, Cluster(components::volumes)),
    (Check::Disk, Cluster(components::file_system)),
    (Check::Memory, Host(JoiningNodes, kubeadm::memory)),
    (Check::Memory, Host(Machines, system::memory)),
    (Check::Cpus, Host(JoiningNodes, kubeadm::cpus)),
    (Check::Cpus, Host(Nodes, components::cpu_level)),
    (Check::Clock, Cluster(clock::clocks)),
    (Check::Dns, Host(Nodes, dns::name_servers)),
    (Check::Dns, Host(Machines, dns::silent_name_server)),
    (Check::MachineId, Cluster(unique::machine_ids)),
    (Check::ProductUuid, Cluster(unique::product_uuids)),
    (Check::Mac, Cluster(unique::mac_addresses)),
    (Check::Hostname, Host(Machines, system::hostname)),
    (Check::Address, Host(Machines, endpoint::address_in_use)),
    (Check::Address, Host(Machines, network::addresses)),
    (Check::Address, Host(Absent, site::leased_address)),
    (Check::Interface, Host(Nodes, conflicts::declared)),
    (Check::Interface, Host(Nodes, endpoint::interface)),
    (Check::Network, Host(AbsentNodes, conflicts::earlier_pod_network)),
    (Check::Network, Host(Nodes, network::hidden)),
    (Check::Network, Host(Nodes, network::other_subnet)),
    (Check::Network, Host(Nodes, site::cloud_setup)),
    (Check::Mtu, Host(Nodes, network::mtu)),
    (Check::Paths, Host(Nodes, paths::missing_paths)),
    (Check::EtcdData, Host(AbsentNodes, kubeadm::etcd_data)),
    (Check::Etcd, Host(Nodes, kubeadm::external_etcd)),
    (Check::Certificates, Host(Machines, certificates::expiry)),
    (Check::Membership, Host(Machines, members::membership)),
    (Check::Membership, Cluster(members::identities)),
    (Check::Membership, Cluster(members::unlisted_control_planes)),
    (Check::Membership, Cluster(members::lost_etcd_members)),
    (Check::Membership, Cluster(members::pod_subnets)),
    (Check::Ca, Cluster(members::authorities)),
    (Check::Rotation, Host(Nodes, members::rotation)),
    (Check::Restore, Host(Nodes, members::restore)),
];

enum Rule {
    /// Runs once for each host of the scope. Its report is on that host.
    Host(Scope, fn(&Subject<'_>, &mut Report)),
    /// Runs once, and names the host of each finding.
    Cluster(fn(&Inventory, &Facts, &mut Report)),
}

enum Scope {
    /// All hosts, also those that run only etcd.
    Machines,
    Nodes,
    /// The nodes that are not complete members yet.
    JoiningNodes,
    /// The hosts that have no part of a cluster.
    Absent,
    AbsentNodes,
}

/// The host that a rule checks.
struct Subject<'a> {
    inv: &'a Inventory,
    facts: &'a Facts,
    node: &'a Node,
    host: &'a HostFacts,
    membership: Membership,
    /// The severity of a finding that must not block a running cluster.
    for_new_hosts: Severity,
}

impl<'a> Subject<'a> {
    fn of(inv: &'a Inventory, facts: &'a Facts, node: &'a Node) -> Option<Self> {
        let host = facts.hosts.get(&node.name)?;
        let membership = facts.membership(inv, node);
        Some(Self { inv, facts, node, host, membership, for_new_hosts: facts.for_new_hosts(host) })
    }

    fn joins(&self) -> bool {
        matches!(self.membership, Membership::Absent | Membership::Partial(_))
    }

    fn is_in(&self, scope: &Scope) -> bool {
        let is_node = self.node.role != Role::Etcd;
        match scope {
            Machines => true,
            Nodes => is_node,
            JoiningNodes => is_node && self.joins(),
            Absent => self.membership == Membership::Absent,
            AbsentNodes => is_node && self.membership == Membership::Absent,
        }
    }
}

/// Runs every rule. A check counts as run when one of its rules had a host to check.
#[must_use]
pub fn check_facts(inv: &Inventory, facts: &Facts) -> Checked {
    let machines = inv.machines();
    let subjects: Vec<Subject<'_>> = machines.iter().filter_map(|node| Subject::of(inv, facts, node)).collect();

    let mut checked = Checked::default();
    for (check, rule) in RULES {
        let mut report = Report::new(inv, *check);
        match rule {
            Cluster(run) => run(inv, facts, &mut report),
            Host(scope, _) if !subjects.iter().any(|subject| subject.is_in(scope)) => continue,
            Host(scope, run) => {
                for subject in subjects.iter().filter(|subject| subject.is_in(scope)) {
                    run(subject, report.on(&subject.node.name));
                }
            }
        }
        checked.add(*check, report.into_findings());
    }

    checked.findings.sort_by(|a, b| (&a.host, a.check).cmp(&(&b.host, b.check)));
    checked
}

/// The findings of [`check_facts`].
#[must_use]
pub fn preflight(inv: &Inventory, facts: &Facts) -> Vec<Finding> {
    check_facts(inv, facts).findings
}

#[cfg(test)]
#[path = "preflight_tests.rs"]
mod tests;
