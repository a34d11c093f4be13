//! The facts of hosts and of the cluster as data.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::adoption::{Adoption, adoption_probes};
use super::conflist::MeshedConflist;
use super::finding::Severity;
use super::nodes::NodeList;
use super::preflight::paths::{asks_external_etcd, named_paths};
use super::site::{Site, directories};
use crate::cluster::kubeadm::{Certificate, EtcdMember, Members, Stranger};
use crate::cluster::state::etcd::cluster_id::EtcdCluster;
use crate::cluster::state::etcd::space::member_hosts;
use crate::cluster::state::network::NetworkPrograms;
use crate::cluster::state::network::dns::{CoreDns, Resolver, corefile_probe, resolver_probe};
use crate::cluster::state::system::packages::packages_probe;
use crate::cluster::state::{
    EtcdHost, Membership, ModuleState, NodeKeys, NodeState, SiteBalancer, Unmanaged, UpgradeState, certs_probe,
    etcd_host_probe, etcd_identity_probe, external_etcd_probe, membership, node_keys_probe, node_state_probe,
    registry_probe, unmanaged_probe, upgrade_probe,
};
use crate::core::node_paths::{
    CNI_CONF, FIREWALL_UNIT_FILE, KUBELET_KEPT, METRICS_TIMER_FILE, NETWORK_CONF, PACKAGE_UPDATE, SELINUX_BEFORE,
    SITE_RECORDS, SNAPSHOT_TIMER_FILE,
};
use crate::core::{Digest, Reading};
use crate::host::{Probe, Query};
use crate::inventory::{Arch, EndpointMode, Inventory, Node, PULL_POLICY_FROM, PackageKind, PackageSet, SelinuxMode};

/// Commands that a host must have before provision changes it.
pub const NEEDED_COMMANDS: &str =
    "sh gzip awk find stat sha256sum base64 systemctl systemd-run ip iptables mount nsenter modprobe sysctl ss df";
/// Commands that some versions of kubeadm require: see [`super::preflight::kubeadm`].
const KUBEADM_COMMANDS: &str = "conntrack crictl losetup cp";
/// The minimum values of the `fs.inotify` settings on a host that runs pods. The defaults of the kernel are 128 and
/// 8192 on a small host, and the kubelet, containerd and the pods need an instance each. Kubespray, kind and k3s set
/// the same values.
pub const INOTIFY: [(&str, u64); 2] = [("max_user_instances", 8192), ("max_user_watches", 524_288)];
/// Kernel modules that containerd and kube-proxy need, built in or loadable.
pub const NEEDED_MODULES: &str = "overlay br_netfilter nf_conntrack";
/// The programs with which a node runs containers.
pub const RUNTIME_FILES: [&str; 2] = ["/usr/local/bin/containerd", "/usr/local/sbin/runc"];
/// The units that set the clock: chrony in Debian's family, chrony elsewhere, and that of systemd.
pub const TIME_UNITS: [&str; 3] = ["chrony.service", "chronyd.service", "systemd-timesyncd.service"];
pub(super) const KUBELET_CONFIG: &str = "/var/lib/kubelet/config.yaml";
pub(super) const RUNTIME_UNIT: &str = "containerd.service";

/// The version of the cgroup hierarchy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CgroupVersion {
    /// Only cgroup v2.
    #[default]
    V2,
    /// Only cgroup v1.
    V1,
    /// cgroup v1 controllers, and a cgroup v2 hierarchy in addition.
    Hybrid,
}

/// The facts of one host.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct HostFacts {
    /// `uname -n`
    pub hostname: String,
    /// `uname -m`
    pub machine: String,
    /// `uname -r`
    pub kernel: String,
    /// The C library, like `glibc 2.36`; empty for another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub glibc: Option<String>,
    /// ID of os-release.
    pub os_id: String,
    /// ID_LIKE of os-release: the distributions that it is derived from.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub os_like: Vec<String>,
    /// VERSION_ID of os-release.
    pub os_version: String,
    /// The node's clock minus the operator's, in milliseconds. The round trip limits the accuracy.
    pub clock_offset_ms: i64,
    /// The uncertainty of the offset in milliseconds: half the round trip.
    pub clock_uncertainty_ms: u64,
    /// An id that changes at every boot.
    pub boot_id: String,
    /// `/etc/machine-id`
    pub machine_id: String,
    /// DMI product UUID, empty where there is none.
    pub product_uuid: String,
    /// The MAC addresses of the interfaces that are not virtual.
    pub macs: Vec<String>,
    /// IP addresses with global scope.
    pub addresses: Vec<String>,
    /// The names of the network interfaces.
    pub interfaces: Vec<String>,
    /// The interface of each address.
    pub interface_of: BTreeMap<String, String>,
    /// RAM in MiB.
    pub memory_mib: u64,
    /// Free space under /var/lib in MiB.
    pub disk_free_mib: u64,
    /// The directories of `provision` whose file system is read-only.
    #[serde(default)]
    pub read_only: Vec<String>,
    /// Whether a name server of the host does not answer within 5 s.
    #[serde(default)]
    pub name_server_silent: bool,
    /// The name servers that the kubelet gives to pods. `None` on a host without a kubelet.
    #[serde(skip)]
    pub resolver: Option<Resolver>,
    /// The number of processors.
    pub cpus: u64,
    pub cgroup: CgroupVersion,
    /// The mode of SELinux. `None` when it is disabled.
    #[serde(default)]
    pub selinux: Option<SelinuxMode>,
    /// Whether provision has set the mode of SELinux.
    #[serde(default)]
    pub own_selinux: bool,
    /// The number of active swap areas.
    pub swap: u64,
    /// `systemctl is-system-running`
    pub systemd: String,
    /// The `NEEDED_COMMANDS` that the host does not have.
    pub missing_commands: Vec<String>,
    /// TCP ports on which something listens.
    pub ports: Vec<u16>,
    /// Whether the sysctls exist that let bridged packets pass iptables.
    pub bridge_nf: bool,
    /// The state of each kernel module: `present`, `loadable` or `missing`.
    pub modules: BTreeMap<String, String>,
    /// The commands that kubeadm may require and the host does not have.
    #[serde(default)]
    pub missing_for_kubeadm: Vec<String>,
    /// The files that the inventory names and the host does not have.
    #[serde(default)]
    pub missing_files: Vec<String>,
    /// The path of the kernel's configuration, or `loadable`, `none` or `unread`. Empty when the host did not report
    /// it.
    #[serde(default)]
    pub kernel_config: String,
    /// The kernel options that kubeadm requires and the kernel has, built in or as modules.
    #[serde(default)]
    pub kernel_options: Vec<String>,
    /// Enabled controllers of the cgroup hierarchy.
    #[serde(default)]
    pub controllers: Vec<String>,
    /// The `fs.inotify` settings.
    #[serde(default)]
    pub inotify: BTreeMap<String, u64>,
    /// Whether the `fs.inotify` settings cannot be changed from this host.
    #[serde(default)]
    pub inotify_read_only: bool,
    /// The name of a file in /var/lib/etcd; empty when there is none.
    #[serde(default)]
    pub etcd_dir: String,
    /// The version of each endpoint of an external etcd that provision does not build.
    #[serde(default)]
    pub external_etcd: BTreeMap<String, String>,
    /// The state of a cluster on the host.
    pub state: NodeState,
    /// Whether `apply` takes the host over from a cluster that provision did not install.
    #[serde(skip)]
    pub adoption: Adoption,
    /// The digest of the built-in registry's CA, on a host of the registry that can sign with this CA.
    #[serde(default)]
    pub registry_ca: Option<Digest>,
    /// The state of a member of an external etcd, on a host that the inventory names in `etcd.hosts`.
    #[serde(default)]
    pub etcd: Option<EtcdHost>,
    /// The cluster of its member of etcd. `None` when it has none, or the id cannot be read.
    #[serde(skip)]
    pub etcd_cluster: Option<EtcdCluster>,
    /// The addresses of the voters that its member lists. They are read only when the members have different clusters.
    #[serde(skip)]
    pub etcd_voters: Vec<std::net::IpAddr>,
    /// Whether backups are scheduled on the host.
    #[serde(default)]
    pub snapshot_timer: bool,
    /// Whether the host writes metrics on a schedule.
    #[serde(default)]
    pub metrics_timer: bool,
    /// Whether the host has firewall rules of provision.
    #[serde(default)]
    pub own_firewall: bool,
    /// The programs of the site that manage the network.
    #[serde(default)]
    pub network: NetworkPrograms,
    /// The pod subnets in the CNI configuration that provision wrote on the host.
    pub pod_cidrs: Vec<String>,
    /// That configuration, if a service mesh has added its plugin to it.
    #[serde(skip)]
    pub meshed_conflist: Option<MeshedConflist>,
    /// The pod subnets of other nodes that provision wrote on the host, each with the address of its node.
    #[serde(skip)]
    pub pod_routes: Vec<(ipnet::IpNet, std::net::IpAddr)>,
    /// The paths of the site's files that provision has placed.
    #[serde(skip)]
    pub placed: BTreeMap<String, crate::cluster::state::files::placed::Restarts>,
    /// Those of [`TIME_UNITS`] that the host has, when the inventory names time servers.
    #[serde(skip)]
    pub time_units: Vec<String>,
    /// The installed packages, as the host lists them. Empty when the inventory has no repository of their type.
    #[serde(skip)]
    pub packages: String,
    /// Whether an update of its packages has begun and not ended.
    #[serde(skip)]
    pub updates_packages: bool,
    /// The configuration of its kubelet: as provision recorded it, or else as the kubelet has it. It is read from Kubernetes
    /// 1.35 on.
    #[serde(skip)]
    pub kubelet_config: Option<serde_json::Value>,
    /// The versions that upgrades have installed.
    pub upgrade: UpgradeState,
    /// The host's own clock in seconds since the epoch; 0 when the host did not report it.
    #[serde(default)]
    pub now_s: i64,
    /// Static pods and drop-ins, including those of provision.
    #[serde(default)]
    pub unmanaged: Unmanaged,
    /// The certificates of Kubernetes on the host.
    #[serde(skip)]
    pub certificates: HostCertificates,
    /// In a cluster with external CAs: the keys, which never leave the host, and the certificates that were signed for
    /// them.
    #[serde(skip)]
    pub keys: NodeKeys,
    /// The digests of the [`RUNTIME_FILES`] that exist, by path.
    #[serde(default)]
    pub runtime: BTreeMap<String, Digest>,
    /// Whether containerd runs.
    #[serde(default)]
    pub runs_containers: bool,
    /// The container runtimes that provision did not install, each with the evidence for it.
    #[serde(default)]
    pub other_runtimes: BTreeMap<String, String>,
    /// File systems, networks, and programs that change the host at boot.
    #[serde(default)]
    pub site: Site,
    /// What could not be read, and why. The fields of these parts are empty, and preflight refuses to plan with them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unreadable: Vec<String>,
}

/// The certificates of a host.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HostCertificates {
    /// All certificates of the host.
    pub all: Vec<Certificate>,
    /// The certificates that were not signed by the host's own CA.
    pub strangers: Vec<Stranger>,
    /// Why the certificates could not be read.
    pub unreadable: Option<String>,
}

impl HostFacts {
    /// The balancer of another tool through which this worker reaches the API.
    #[must_use]
    pub fn site_balancer(&self, inv: &Inventory, node: &Node) -> Option<&SiteBalancer> {
        let is_endpoint = inv.endpoint.mode == EndpointMode::Local && !node.role.is_control_plane();
        self.unmanaged.balancer.as_ref().filter(|_| is_endpoint)
    }
    /// The architecture; `None` when provision does not support it.
    #[must_use]
    pub fn arch(&self) -> Option<Arch> {
        Arch::from_uname(&self.machine)
    }
    /// The id of its distribution, and then those that it is derived from.
    pub fn distributions(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&self.os_id).chain(&self.os_like).map(String::as_str)
    }
    /// The type of its packages; `None` when provision cannot install packages there.
    #[must_use]
    pub fn package_kind(&self) -> Option<PackageKind> {
        self.distributions().find_map(PackageKind::of_os)
    }
    /// The packages of the inventory that are for this host. `None` when there are none for its release or its system.
    #[must_use]
    pub fn package_set(&self, inv: &Inventory) -> Option<PackageSet> {
        inv.packages.set_for(self.package_kind()?, &self.release_with(&self.os_version))
    }
    /// The release whose hosts share their repositories, like `rocky-9` or `ubuntu-24.04`. A host may report any text, so
    /// this has only the characters of a release.
    #[must_use]
    pub fn major_release(&self) -> String {
        let is_rpm = self.package_kind() == Some(PackageKind::Rpm);
        let version = self.os_version.split_once('.').filter(|_| is_rpm).map_or(&*self.os_version, |(major, _)| major);
        self.release_with(version)
    }
    fn release_with(&self, version: &str) -> String {
        let release = format!("{}-{}", self.os_id, if version.is_empty() { "rolling" } else { version });
        release.to_lowercase().chars().filter(|c| c.is_ascii_alphanumeric() || "-.".contains(*c)).take(40).collect()
    }
    /// Whether the host is neither a node nor a member of etcd yet.
    #[must_use]
    pub fn is_new(&self) -> bool {
        !self.state.joined && self.etcd.as_ref().is_none_or(|etcd| !etcd.data)
    }
    /// The state of a kernel module.
    #[must_use]
    pub fn module(&self, name: &str) -> ModuleState {
        match self.modules.get(name).map(String::as_str) {
            Some("present") => ModuleState::Present,
            Some("loadable") => ModuleState::Loadable,
            _ => ModuleState::Missing,
        }
    }
}

/// The facts of all hosts, and of the cluster if a control plane answers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Facts {
    /// By host name.
    pub hosts: BTreeMap<String, HostFacts>,
    /// The node objects. The list is known, and empty, when the hosts show that the cluster does not exist yet.
    pub nodes: Reading<NodeList>,
    /// The members of etcd.
    pub etcd: Reading<Vec<EtcdMember>>,
    /// The members of etcd with their health.
    pub members: Reading<Members>,
    /// The configuration of CoreDNS.
    pub coredns: CoreDns,
    /// The control plane from which the facts of the cluster are.
    pub api_host: Option<String>,
}

pub(super) const NODES: &str = "the nodes of the cluster";
pub(super) const MEMBERS: &str = "the members of etcd";

impl Facts {
    /// The facts of these hosts when no control plane answers for the cluster.
    #[must_use]
    pub fn without_api(hosts: BTreeMap<String, HostFacts>) -> Self {
        let why = "no control plane answers";
        Self {
            hosts,
            nodes: Reading::unknown(NODES, why),
            etcd: Reading::unknown(MEMBERS, why),
            members: Reading::unknown(MEMBERS, why),

            coredns: CoreDns::Unknown,
            api_host: None,
        }
    }

    /// The facts of these hosts when the cluster does not exist yet.
    #[must_use]
    pub fn without_cluster(hosts: BTreeMap<String, HostFacts>) -> Self {
        Self { nodes: Reading::Known(NodeList(Vec::new())), ..Self::without_api(hosts) }
    }

    /// The severity of a finding that must not block a running cluster, an upgrade or a restore: an error only for a
    /// host that provision has not changed yet, and for all hosts until the cluster exists.
    pub(super) fn for_new_hosts(&self, host: &HostFacts) -> Severity {
        let exists = || self.api_host.is_some() || self.hosts.values().any(|h| h.state.joined || h.state.restoring);
        let is_ours = host.state.claim.is_some() || host.adoption == Adoption::Reviewed;
        if is_ours && exists() { Severity::Warning } else { Severity::Error }
    }

    /// The names of the members of etcd, for a step that waits until they are healthy. When they are unknown, they are
    /// the hosts on which the inventory has etcd: the step reads etcd itself, so a wrong name can only stop it.
    #[must_use]
    pub fn etcd_member_names(&self, inv: &Inventory) -> Vec<String> {
        match &self.etcd {
            Reading::Known(members) => members.iter().map(|member| member.name.clone()).collect(),
            Reading::Unknown(_) => member_hosts(inv).into_iter().map(|node| node.name).collect(),
        }
    }

    /// Whether the host runs a member of etcd as a unit, and etcd reports it as healthy.
    #[must_use]
    pub fn serves_etcd(&self, name: &str) -> bool {
        let unit = self.hosts.get(name).and_then(|host| host.etcd.as_ref());
        unit.is_some_and(|etcd| etcd.formed && etcd.active && etcd.data)
            && matches!(&self.members, Reading::Known(members) if members.names(true).any(|healthy| healthy == name))
    }

    /// Returns the state of a host in relation to the inventory's cluster; `Absent` for a host without facts.
    #[must_use]
    pub fn membership(&self, inv: &Inventory, node: &Node) -> Membership {
        self.hosts.get(&node.name).map_or(Membership::Absent, |facts| {
            let stacked = inv.etcd.mode == crate::inventory::EtcdMode::Stacked;
            let mut state = facts.adoption.state(&facts.state, &inv.cluster.name);
            // A host that has just booted cannot reach the API yet, but a control plane may have returned its node
            // object.
            let is_listed = || matches!(&self.nodes, Reading::Known(nodes) if nodes.named(&node.name).is_some());
            if state.joined && state.node.is_none() && is_listed() {
                state.node = Some(true);
            }
            membership(&state, &inv.cluster.name, node.role.is_control_plane(), stacked)
        })
    }
}

/// Returns the probes for the facts of one host. [`super::read::host_facts`] reads the answers. With `of_cluster`, a control plane
/// also reads the state of the cluster.
#[must_use]
pub fn fact_probes(inv: &Inventory, node: &Node, of_cluster: bool) -> Vec<Probe> {
    let files: Vec<String> = named_paths(inv, node).into_iter().filter(|f| !f.contains(char::is_whitespace)).collect();
    let components = if node.role.runs_workloads() { inv.declared_components() } else { Vec::new() };
    let (mut commands, mut modules, mut dirs) = (vec![NEEDED_COMMANDS], vec![NEEDED_MODULES], directories(inv, node));
    commands.extend(inv.own_firewall().is_some().then_some("nft"));
    let levels = inv.levels(node.pool.as_deref()).filter(|_| node.role != crate::inventory::Role::Etcd);
    modules.extend(levels.flat_map(|level| &level.kernel_modules).map(String::as_str));
    for needs in components.iter().map(|entry| &entry.hosts) {
        commands.extend(needs.packages.iter().map(|package| package.program.as_str()));
        modules.extend(needs.modules.iter().map(String::as_str));
        dirs.extend(needs.disk.iter().map(|disk| disk.path.as_str()).filter(|path| path.starts_with('/')));
    }
    let (commands, modules, options) = (commands.join(" "), modules.join(" "), KERNEL_OPTIONS.join(" "));
    let words = [&*commands, &modules, &node.name, KUBEADM_COMMANDS, &files.join(" "), &options, &dirs.join("\n")];
    let mut probes = vec![
        Query::Facts.probe(&words),
        node_state_probe(&node.name),
        Probe::Content(CNI_CONF.into()),
        Probe::File(SNAPSHOT_TIMER_FILE.into()),
        Probe::File(METRICS_TIMER_FILE.into()),
        Probe::File(FIREWALL_UNIT_FILE.into()),
        Probe::File(SELINUX_BEFORE.into()),
        Probe::Dir(SITE_RECORDS.into()),
    ];
    if !inv.time_servers(node.pool.as_deref()).is_empty() {
        probes.extend(TIME_UNITS.map(|unit| Probe::Unit(unit.into())));
    }
    if node.role.is_control_plane() && of_cluster {
        probes.push(crate::cluster::state::nodes_probe());
        probes.push(crate::cluster::state::etcd_probe());
        probes.extend((!inv.kubeadm.skips_coredns()).then(corefile_probe));
    }
    probes.extend((node.role != crate::inventory::Role::Etcd).then(|| resolver_probe(inv)));
    // Only the other nodes have the pod subnet of a host that is skipped.
    if node.role.is_control_plane() || !inv.selection.skipped().is_empty() {
        probes.push(Probe::Content(NETWORK_CONF.into()));
    }
    if inv.cluster.version.parsed().is_ok_and(|version| version.minor >= PULL_POLICY_FROM) {
        probes.extend([KUBELET_KEPT, KUBELET_CONFIG].map(|path| Probe::Content(path.into())));
    }
    if asks_external_etcd(inv, node) {
        probes.push(external_etcd_probe(&inv.etcd));
    }
    if inv.registry.is_served_by(&node.name) {
        probes.push(registry_probe());
    }
    if inv.etcd.runs_on(&node.name) {
        probes.extend([etcd_host_probe(), etcd_identity_probe()]);
    }
    if inv.etcd.runs_on(&node.name)
        || inv.etcd.mode == crate::inventory::EtcdMode::Stacked && node.role.is_control_plane()
    {
        probes.push(EtcdCluster::probe(inv));
    }
    let has_repository = |kind: &PackageKind| inv.packages.repository.iter().any(|r| r.kind == *kind);
    for kind in PackageKind::ALL.into_iter().filter(has_repository) {
        probes.extend([packages_probe(kind, &[]), Probe::File(PACKAGE_UPDATE.into())]);
    }
    if inv.certificates.is_external() {
        probes.push(node_keys_probe());
    }
    probes.push(NetworkPrograms::probe(&inv.network.pods));
    probes.push(if of_cluster { upgrade_probe() } else { Query::Upgrade.probe(&["own"]) });
    probes.push(unmanaged_probe());
    probes.extend(adoption_probes(inv, node));
    probes.push(certs_probe(&[]));
    probes.extend(RUNTIME_FILES.map(|path| Probe::File(path.into())));
    probes.push(Probe::Unit(RUNTIME_UNIT.into()));
    probes
}

/// Kernel options that `SystemVerification` requires, built in or as modules.
pub(super) const KERNEL_OPTIONS: [&str; 21] = [
    "NAMESPACES",
    "NET_NS",
    "PID_NS",
    "IPC_NS",
    "UTS_NS",
    "CPUSETS",
    "MEMCG",
    "INET",
    "EXT4_FS",
    "PROC_FS",
    "NETFILTER_XT_TARGET_REDIRECT",
    "IP_NF_TARGET_REDIRECT",
    "NETFILTER_XT_MATCH_COMMENT",
    "FAIR_GROUP_SCHED",
    "CGROUPS",
    "CGROUP_PIDS",
    "CGROUP_SCHED",
    "CGROUP_CPUACCT",
    "CGROUP_DEVICE",
    "CGROUP_FREEZER",
    "CGROUP_BPF",
];
