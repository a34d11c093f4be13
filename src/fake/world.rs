//! The state of all machines and of the cluster that they form, and the faults to inject.

use std::collections::{BTreeMap, BTreeSet};

use super::call::Call;
use super::machine::Machine;
use super::watch::{Cause, Watch};

/// A fault that is injected into one call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The connection is refused: nothing was sent.
    Refuse,
    /// The connection is lost before the call took effect.
    DropBefore,
    /// The call takes effect, but its reply is lost.
    DropAfterEffect,
    /// The disk is full, which affects only calls that write.
    DiskFull,
    /// The program is killed before the call takes effect. No connection that exists now works again.
    Kill,
    /// The program is killed after the call took effect.
    KillAfterEffect,
    /// The machine is power-cycled in the middle of the call.
    Reboot,
    /// Before the call, the machine loses its connection to all other machines, but not to provision.
    CutOff,
    /// Before the call, the file system of the machine becomes read-only.
    ReadOnly,
    /// The machine loses its power in the middle of the call, and does not start again by itself.
    Die,
}

/// A node object.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeRecord {
    pub labels: BTreeMap<String, String>,
    pub taints: BTreeSet<String>,
    /// Cordoned.
    pub unschedulable: bool,
    /// The annotations of provision, without the prefix that ends in a slash.
    pub marks: BTreeMap<String, String>,
    /// Its extended resources with their amounts.
    pub devices: BTreeMap<String, String>,
    /// What replaces these amounts in its next turn.
    pub devices_after_turn: BTreeMap<String, String>,
}

/// All machines, and the cluster that they form.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct World {
    /// Machines by name.
    pub machines: BTreeMap<String, Machine>,
    /// The version of Kubernetes binaries that are not in `versions`, like "1.36.2".
    pub version: String,
    /// The versions of binaries by digest (hex). Others have `version`.
    pub versions: BTreeMap<String, String>,
    /// Binaries of the kubelet and of containerd with which a node does not become Ready: `digest@machine`, the digest
    /// in hex.
    pub broken_kubelets: BTreeSet<String>,
    /// The version in the ClusterConfiguration of the cluster, like `v1.36.2`.
    pub configured: String,
    /// The image tags of the addons `kube-proxy` and `coredns`.
    pub addons: BTreeMap<String, String>,
    pub addon_edits: super::kubeadm_addons::AddonEdits,
    /// The time of the machines in seconds. Every call takes one second, and a probe of static pods takes longer.
    pub seconds: u64,
    /// The time before which no controller manager leads.
    pub leaderless_until_s: u64,
    /// The control planes whose API server has clients that cannot use another one, although the cluster has several.
    pub(super) sole_api_servers: BTreeSet<String>,
    /// The seconds that a probe of static pods takes. By default, a kubelet has restarted its pods after one probe.
    pub static_pods_probe_s: Option<u64>,
    /// Control planes whose kubelet has another minor version than before: the times at which it begins and ends to
    /// restart static pods.
    pub(super) resyncs: BTreeMap<String, (u64, u64)>,
    /// The machines whose restart of static pods was under way when an accident stopped another member of etcd.
    pub(super) overtaken_resyncs: BTreeSet<String>,
    /// The documents in the ConfigMaps of kubeadm, the kubelets and kube-proxy, by kind.
    pub settings: BTreeMap<String, String>,
    /// The configuration with which the pods of kube-proxy started last.
    pub proxy: String,
    /// Whether kubeadm has upgraded kube-proxy, and nothing has waited for its new pods.
    pub has_old_proxies: bool,
    /// Omits the invariants, whose check after each call reads every machine.
    pub is_unchecked: bool,
    /// The URLs of the blobs in the registry of the site.
    pub site_blobs: BTreeSet<String>,
    /// Arguments with which an API server does not start.
    pub broken_arguments: BTreeSet<String>,
    /// Kubelets do not start with a configuration that contains this text.
    pub broken_config: Option<String>,
    /// Nodes do not become Ready when their configuration of containerd contains this text.
    pub broken_runtime: Option<String>,
    /// Changes of settings that have begun, by machine and file, with the generation in which each one began.
    pub(super) changing: BTreeMap<(String, String), u64>,
    /// CertificateSigningRequests by name.
    pub requests: BTreeMap<String, serde_json::Value>,
    /// The objects that nodes put into the place of their requests right before these are approved, by name.
    pub replaced_requests: BTreeMap<String, serde_json::Value>,
    /// The nodes whose kubelet has served with a certificate of its own.
    pub(super) self_signed: BTreeSet<String>,
    /// Pods that a drain can evict, and their nodes.
    pub pods: BTreeMap<String, String>,
    pub dns: super::dns::Dns,
    pub applications: super::applications::Applications,
    /// The objects of the API that no other field has, by the plural of their resource.
    pub objects: BTreeMap<&'static str, Vec<serde_json::Value>>,
    /// The CAs that service accounts trust, in PEM.
    pub accounts: String,
    /// Pods that a drain cannot evict.
    pub stuck: BTreeSet<String>,
    /// Pods without a controller.
    pub bare: BTreeSet<String>,
    /// Pods with an emptyDir volume.
    pub local_data: BTreeSet<String>,
    /// The errors of `kubeadm upgrade`, by machine.
    pub broken_upgrades: BTreeMap<String, String>,
    /// What a successful `kubeadm upgrade` prints, by machine.
    pub upgrade_outputs: BTreeMap<String, String>,
    /// How many further jobs of `kubeadm upgrade` miss their time limit.
    pub late_jobs: u32,
    /// How many further deletions of a node object reach an API server without a member of etcd.
    pub unanswered_deletions: u32,
    /// A command with these words changes nothing, and runs until its time limit.
    pub endless: Option<&'static str>,
    /// The output of the scripts that search for the cause of a failure, by the name of the script.
    pub evidence: BTreeMap<String, String>,
    /// The command of a gate fails.
    pub gate_closed: bool,
    /// The machines that do not start again when they are rebooted.
    pub stay_off: BTreeSet<String>,
    /// How many workers may be unavailable for an upgrade at the same time.
    pub most_away: usize,
    /// The values that are encrypted in etcd.
    pub values: super::encryption::Values,
    /// The tokens of service accounts.
    pub account_tokens: super::tokens::AccountTokens,
    /// The Lease object of provision.
    pub lease_object: Option<serde_json::Value>,
    /// Node objects.
    pub nodes: BTreeMap<String, NodeRecord>,
    /// The ids of the members of etcd, by name.
    pub etcd: BTreeMap<String, u64>,
    /// The machines whose member is still in the etcd from before a recovery, each with the members that it lists.
    pub former_etcd: BTreeMap<String, Vec<String>>,
    /// The addresses in the peer URLs of the members whose machine has another one by now.
    pub former_addresses: BTreeMap<String, String>,
    pub database: super::care::Database,
    /// Members of an external etcd that have started at least once.
    pub etcd_started: BTreeSet<String>,
    /// Members of a stacked etcd that start, and the second in which they have started. `kubeadm join` continues when
    /// provision is killed.
    pub etcd_starting: BTreeMap<String, u64>,
    /// Valid bootstrap tokens.
    pub tokens: BTreeSet<String>,
    /// The namespace of the test pods exists.
    pub test_namespace: bool,
    /// The descriptions of Helm releases, by `namespace/name`.
    pub releases: BTreeMap<String, String>,
    /// By the name of the record of a release, whether the objects in it exist.
    pub release_records: BTreeMap<String, bool>,
    /// The records of passed checks, by `namespace/release`.
    pub checked: BTreeMap<String, String>,
    /// How many of the next commands of drains get no answer from the API.
    pub cut_drains: u32,
    /// The kinds of the checks of components that fail.
    pub failing_checks: BTreeSet<String>,
    /// By namespace, the lines of the probe `workloads` besides those of the releases.
    pub workloads: BTreeMap<String, String>,
    /// The programs that no machine has.
    pub lacking: BTreeSet<String>,
    /// Digests (hex) of the manifests that were applied.
    pub manifests: BTreeSet<String>,
    /// The digests in the records of manifests, by the name of the record.
    pub manifest_records: BTreeMap<String, String>,
    /// Static pods whose container the kubelet restarts only after a delay.
    pub held_back: BTreeSet<String>,
    /// Components that read their certificates only when they start.
    pub reads_once: BTreeSet<String>,
    /// The images that each host must have before kubeadm runs on any host.
    pub needed_images: BTreeMap<String, BTreeSet<String>>,
    /// From `kubeadm init` of a new cluster until kubeadm runs while all machines have their images.
    pub(super) is_forming: bool,
    /// The expected number of control planes.
    pub control_planes: usize,
    pub reads: super::spoil::Reads,
    /// The number of calls so far.
    pub calls: u64,
    /// Faults by the number of the call, counted over all hosts from 0.
    pub faults: BTreeMap<u64, Fault>,
    /// Faults by host and the number of the call, counted on that host from 0.
    pub host_faults: BTreeMap<(String, u64), Fault>,
    /// The number of calls by host.
    pub host_calls: BTreeMap<String, u64>,
    /// The calls at which a fault fired.
    pub fired: Vec<Call>,
    /// All calls, when a test asks for them.
    pub trace: Option<Vec<Call>>,
    /// The call whose effect is executed now.
    pub(super) call: Call,
    /// Machines that may be reset although they joined the cluster.
    pub may_go: BTreeSet<String>,
    /// The ClusterStatus of versions of kubeadm that have one.
    pub cluster_status: String,
    /// Increases when the program is killed. Connections of an earlier generation do not work.
    pub generation: u64,
    /// Control planes on which `kubeadm join` runs.
    pub joining: BTreeSet<String>,
    /// Control planes whose static pods are being replaced.
    pub restarting: BTreeSet<String>,
    /// Machines without power.
    pub dead: BTreeSet<String>,
    /// The machines that missed an upgrade.
    pub returned: BTreeSet<String>,
    /// Machines that no other machine reaches. provision still reaches them.
    pub cut_off: BTreeSet<String>,
    /// Checks the world after every change.
    pub watch: Watch,
    /// Violations of invariants.
    pub violations: Vec<String>,
    /// Commands that changed something, by host, in order.
    pub log: Vec<String>,
    /// The clock of the machines in seconds since the epoch; 0 when they do not report it.
    pub now_s: i64,
    pub(super) clock: u64,
    pub(super) serial: u64,
}

impl World {
    /// Advances the clock by one tick and returns it.
    pub fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    /// Returns a number that was not returned before.
    pub(super) fn next_serial(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    /// Whether the API server of this machine answers. This requires its manifest, containerd and a quorum of etcd.
    #[must_use]
    pub fn api_up(&self, name: &str) -> bool {
        (self.etcd_up(name) || self.etcd_is_apart() && self.has_etcd_client(name))
            && self
                .machines
                .get(name)
                .is_some_and(|m| m.has("/etc/kubernetes/manifests/kube-apiserver.yaml") && m.runs("containerd.service"))
            && !self.is_stopped(name, "api")
            && !self.argument_is_broken(name)
            && self.api_server_is_accepted(name)
            && self.quorum()
    }

    /// Whether etcd runs on this machine.
    #[must_use]
    pub fn etcd_up(&self, name: &str) -> bool {
        self.etcd.contains_key(name)
            && self.is_running(name)
            && !self.is_minority(name)
            && !self.etcd_starts(name)
            && self.etcd_is_accepted(name)
            && self.machines.get(name).is_some_and(|m| {
                m.has("/etc/kubernetes/manifests/etcd.yaml")
                    && m.runs("containerd.service")
                    && !self.is_stopped(name, "etcd")
                    || m.runs(crate::cluster::state::ETCD_UNIT)
                    || m.runs(super::etcd_units::SITE_UNIT)
            })
    }

    /// Whether the member was added by `kubeadm join` and has not started yet.
    pub(super) fn etcd_starts(&self, name: &str) -> bool {
        self.etcd_starting.get(name).is_some_and(|until| self.seconds < *until)
    }

    /// Whether more than half of the members of etcd run.
    #[must_use]
    pub fn quorum(&self) -> bool {
        let up = self.etcd.keys().filter(|n| self.etcd_up(n)).count();
        up * 2 > self.etcd.len()
    }

    /// Whether any API server answers.
    #[must_use]
    pub fn cluster_up(&self) -> bool {
        self.machines.keys().any(|n| self.api_up(n))
    }

    /// Whether the node is Ready.
    #[must_use]
    pub fn ready(&self, node: &str) -> bool {
        !self.dead.contains(node)
            && (!self.cut_off.contains(node) || self.api_up(node))
            && self.kubelet_works(node)
            && self.machines.get(node).is_some_and(|m| {
                m.runs("kubelet.service")
                    && m.runs("containerd.service")
                    && m.has("/etc/kubernetes/kubelet.conf")
                    && (m.has(crate::core::node_paths::CNI_CONF)
                        || self.releases.contains_key("kube-system/cilium")
                        || self.releases.contains_key("tigera-operator/calico"))
                    && !self.runtime_is_broken(node)
                    && !m
                        .kubelet
                        .as_ref()
                        .is_some_and(|k| self.broken_kubelets.contains(&format!("{}@{node}", k.hex())))
            })
    }

    /// Records violations of the invariants.
    pub(super) fn check_invariants(&mut self) {
        self.schedule_dns();
        self.schedule_pods();
        if self.is_unchecked {
            return;
        }
        self.request_certificates();
        self.check_etcd();
        if self.etcd.len() > self.control_planes && !self.etcd_is_apart() {
            self.violations.push(format!("{} etcd members", self.etcd.len()));
        }
        if self.joining.len() > 1 {
            self.violations.push(format!("{:?} join at once", self.joining));
        }
        self.check_upgrade();
        self.check_static_pods();
        self.show(Cause::Call);
        self.check_settings();
        self.check_keys();
    }
}
