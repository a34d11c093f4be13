//! The effects of a kubelet on the static pods of its control plane.

use chrono::DateTime;

use super::watch::Cause;
use super::world::World;
use crate::core::JOINED_FILE;
use crate::core::version::KubeVersion;
use crate::host::{Probe, Query};

/// The time from the start of a new kubelet until it restarts its static pods, in seconds.
const RESYNC_AFTER: u64 = 12;
/// How long the static pods are down then, in seconds.
const RESYNC_TAKES: u64 = 40;
/// The default time between two probes of static pods, in seconds.
const PROBE_SECONDS: u64 = 75;
const COMPONENTS: [&str; 4] = ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"];

impl World {
    /// Starts the kubelet of a machine. A kubelet of another minor version than before calculates another hash for each
    /// of its containers, and restarts them all.
    pub(super) fn start_kubelet(&mut self, name: &str, now: u64) {
        let before = self.kubelet_version(name);
        let first = self.machines.get(name).is_none_or(|m| m.kubelet.is_none());
        if let Some(m) = self.machines.get_mut(name) {
            m.start("kubelet.service", now);
        }
        let is_worker =
            self.machines.get(name).is_some_and(|m| m.has(JOINED_FILE) && !m.has("/etc/kubernetes/admin.conf"));
        if is_worker && self.cluster_up() {
            self.nodes.entry(name.to_owned()).or_default();
        }

        let minor = |v: &str| v.trim_start_matches('v').parse::<KubeVersion>().map(|v| v.minor).ok();
        if !first && self.etcd.contains_key(name) && minor(&before) != minor(&self.kubelet_version(name)) {
            let from = self.seconds + RESYNC_AFTER;
            self.resyncs.insert(name.to_owned(), (from, from + RESYNC_TAKES));
            self.overtaken_resyncs.remove(name);
        }
    }

    /// Restarts an API server whose clients have no other.
    pub fn restart_sole_api_server(&mut self, name: &str) {
        self.resyncs.insert(name.to_owned(), (self.seconds, self.seconds));
        self.sole_api_servers.insert(name.to_owned());
    }

    /// Whether the machine's kubelet is restarting its static pods.
    #[must_use]
    pub fn resyncs_now(&self, name: &str) -> bool {
        self.resyncs.get(name).is_some_and(|(from, to)| (*from..*to).contains(&self.seconds))
    }

    /// Records the restarts that an accident has overtaken. provision cannot stop them, so their effect is part of it.
    pub(super) fn overtake_resyncs(&mut self) {
        let has_failed = |n: &String| !self.etcd_up(n) && !self.restarting.contains(n) && !self.resyncs_now(n);
        let is_overtaken = |name: &&String| self.etcd.keys().any(|other| other != *name && has_failed(other));
        let overtaken: Vec<String> = self.resyncs.keys().filter(is_overtaken).cloned().collect();
        self.overtaken_resyncs.extend(overtaken);
    }

    /// Advances the time, in which static pods may stop.
    pub(super) fn pass(&mut self, seconds: u64) {
        self.seconds += seconds;
        if self.overtaken_resyncs.iter().any(|n| self.resyncs_now(n)) {
            self.show(Cause::Accident);
        }
    }

    /// Advances the time when the probes include one of static pods, which is repeated after a pause.
    pub(super) fn time_passes(&mut self, probes: &[Probe]) {
        if probes.iter().any(|p| matches!(p, Probe::Shell(Query::StaticPods, _))) {
            self.pass(self.static_pods_probe_s.unwrap_or(PROBE_SECONDS));
        }
    }

    /// Returns the output of the probe `static-pods`.
    pub(super) fn static_pods(&self, name: &str) -> String {
        let Some(m) = self.machines.get(name) else { return String::new() };
        let healthy = m.runs("kubelet.service") && self.through_admin(name).is_ok();
        let mut out = format!("now={}\nhealthz={}\n", self.seconds, if healthy { "ok" } else { "connection refused" });
        let mut pods = Vec::new();
        for c in COMPONENTS.iter().filter(|c| m.has(&format!("/etc/kubernetes/manifests/{c}.yaml"))) {
            out += &format!("manifest.{c}=yes\n");
            let (from, to) = self.resyncs.get(name).copied().unwrap_or_default();
            let started = i64::try_from(to).ok().and_then(|s| DateTime::from_timestamp(s, 0)).map(|t| t.to_rfc3339());
            let container = serde_json::json!({
                "name": c, "ready": self.seconds >= to, "state": {"running": {"startedAt": started}},
            });
            pods.push(serde_json::json!({
                "metadata": {"name": format!("{c}-{name}"), "annotations": {"kubernetes.io/config.source": "file"}},
                "spec": {"containers": [{"name": c}]},
                "status": if self.seconds < from { serde_json::json!({}) } else { serde_json::json!({"containerStatuses": [container]}) },
            }));
        }
        if healthy {
            out += &format!("pods={}\n", serde_json::json!({ "items": pods }));
        }
        out
    }

    /// Records a violation when etcd has no quorum while kubelets restart static pods. One or two members cannot keep it,
    /// but only one of them may be down.
    pub(super) fn check_static_pods(&mut self) {
        let down = self.etcd.keys().filter(|n| !self.etcd_up(n)).count();
        let is_restarting = self.resyncs.keys().any(|n| self.resyncs_now(n) && !self.overtaken_resyncs.contains(n));
        if down > 1 && is_restarting && !self.quorum() {
            self.violations.push("etcd lost its quorum while kubelets restarted static pods".into());
        }
    }
}
