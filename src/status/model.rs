//! The status of a cluster as data.

use serde::Serialize;

use super::addons::{addon_rows, manifest_rows};
use super::components::{ComponentRow, components};
use super::hosts::{Health, HostRow, row, with_faults, with_serving};
use super::input::{LastOperation, NO_KUBERNETES, StatusInput};
use super::missing::missing;
use super::outage::{Outage, outage};
use super::space::{Space, space};
use super::unfinished::unfinished;
use crate::cluster::kubeadm::days_left;
use crate::cluster::state::{cluster_status, cluster_status_probe};
use crate::core::Drift;
use crate::core::error::PAUSED;
use crate::inventory::{Role, skipped_lines};
use crate::plan::drift;

/// The status of a cluster. Programs read it as JSON, so fields may be added, but neither renamed nor removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Status {
    /// The cluster's name.
    pub cluster: String,
    /// Whether every host that is not in maintenance is a Ready member without faults, or runs its member of etcd if it
    /// has nothing else, no component is broken, etcd has no alarm, no restore is unfinished, and all of this is known.
    /// `status` exits with 1 when this is false.
    pub healthy: bool,
    /// The same under its first name.
    #[serde(rename = "well")]
    pub healthy_again: bool,
    /// Why the API answers no control plane, and what to do.
    pub outage: Option<Outage>,
    /// When the hosts were probed, RFC 3339 in UTC.
    pub checked_at: String,
    /// The version that the inventory specifies, like `v1.36.2`.
    pub version: String,
    /// The digest of the inventory, as in a plan made from it.
    pub inventory: String,
    /// The API's endpoint, `host:port`.
    pub endpoint: String,
    /// The answer of the API at the endpoint; `ok` is healthy. `None` when no control plane could check it.
    pub endpoint_health: Option<String>,
    /// The control plane that reported the state of the cluster.
    pub api_host: Option<String>,
    /// The same under its first name.
    pub answers: Option<String>,
    /// The state of etcd, if a control plane could report it.
    pub etcd: Option<Etcd>,
    /// The space and the alarms of etcd, if a member could report them.
    pub etcd_space: Option<Space>,
    /// The hosts whose member of etcd did not report its space and the alarms.
    pub etcd_space_unknown: Vec<String>,
    /// Whether `provision cluster stop` has stopped the cluster, or begun to.
    pub stopped: bool,
    /// The rotations, restores and renewals that have started and not ended, each with the command that continues it.
    pub unfinished: Vec<String>,
    /// The protections that the cluster lacks, each with the way to get it.
    pub missing: Vec<String>,
    /// Whether the inventory has a schedule for backups.
    pub backups_scheduled: bool,
    /// The certificate that expires first.
    pub certificate: Option<LeastCertificate>,
    /// The last operation for which the operator's machine has a journal.
    pub last_operation: Option<LastOperation>,
    /// The hosts, in the inventory's order.
    pub hosts: Vec<HostRow>,
    /// The addons of kubeadm, the manifests, the components of the platform and the charts, in the order of installation.
    pub components: Vec<ComponentRow>,
    /// The result of [`super::dead_extensions`]. They may belong to a tenant, so they only need attention.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub dead_extensions: Vec<String>,
    /// Nodes of the cluster that are not in the inventory.
    pub not_in_inventory: Vec<String>,
    /// Differences from the inventory that `apply` does not change.
    pub drift: Vec<Drift>,
    /// The hosts that could not be reached or probed, and why.
    pub errors: Vec<String>,
}

/// The state of etcd.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Etcd {
    /// Members that vote.
    pub voters: usize,
    /// Members that do not vote yet.
    pub learners: usize,
    /// Voters that answered.
    pub answering: usize,
    /// How many voters must answer so that etcd accepts writes.
    pub quorum: usize,
    /// The leader's name.
    pub leader: Option<String>,
    /// The oldest version among the members.
    pub version: Option<String>,
    /// The size of the largest member's database in bytes.
    pub db_bytes: Option<u64>,
}

/// The certificate that expires first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct LeastCertificate {
    /// The host that has the certificate.
    pub host: String,
    /// The file that contains the certificate.
    pub path: String,
    /// Whole days until the certificate expires, by the host's clock; negative when it has expired.
    pub days_left: i64,
}

impl Status {
    /// Creates the status from the observations.
    #[must_use]
    pub fn new(seen: StatusInput<'_>) -> Self {
        let (inv, facts) = (seen.inv, seen.facts);
        let drift = drift(inv, facts);
        let reported = facts.api_host.as_ref().and_then(|v| seen.answers.get(v)?.get(&cluster_status_probe()));
        let (endpoint_health, members) = reported.map(cluster_status).unwrap_or_default();
        let leader = members.iter().map(|m| m.leader).find(|id| *id != 0);
        let mut hosts: Vec<HostRow> = inv.all_machines().iter().map(|node| row(&seen, node, &drift, leader)).collect();
        with_serving(&seen, &mut hosts);
        with_faults(&seen, &mut hosts);
        let etcd = seen.etcd_members().map(|all| {
            let voters: Vec<_> = all.iter().filter(|m| !m.learner).collect();
            Etcd {
                voters: voters.len(),
                learners: all.len() - voters.len(),
                answering: voters.iter().filter(|v| members.iter().any(|m| m.id == v.id)).count(),
                quorum: voters.len() / 2 + 1,
                leader: all.iter().find(|m| Some(m.id) == leader).map(|m| m.name.clone()),
                version: members.iter().map(|m| m.version.clone()).min(),
                db_bytes: members.iter().map(|m| m.db_bytes).max(),
            }
        });
        let certificate = facts
            .hosts
            .iter()
            .filter(|(_, h)| h.now_s != 0)
            .flat_map(|(name, h)| h.certificates.all.iter().map(move |c| (days_left(c.not_after, h.now_s), name, c)))
            .min_by_key(|(days, ..)| *days)
            .map(|(days_left, host, c)| LeastCertificate { host: host.clone(), path: c.path.clone(), days_left });
        let known = |name: &str| inv.hosts.iter().any(|h| h.name == name);
        let not_in_inventory = seen.node_objects().iter().map(|n| n.name.clone()).filter(|n| !known(n)).collect();
        let as_wanted = |h: &HostRow| match h.role {
            Role::Etcd => h.state == "etcd" && h.unhealthy.is_empty(),
            _ if inv.skips(&h.name) => true,
            _ => h.state == "member" && h.ready == Some(true) && h.faults.is_empty() && h.unhealthy.is_empty(),
        };
        let components = [addon_rows(&seen), manifest_rows(&seen), components(&seen)].concat();
        let works = hosts.iter().all(as_wanted) && components.iter().all(|c| c.health != Health::Bad);
        let ((etcd_space, etcd_space_unknown), stopped) = (space(&seen), facts.stopped(inv).is_some());
        // Each member knows the alarms of all, so one report is enough.
        let no_alarm = etcd_space.as_ref().map_or(etcd_space_unknown.is_empty(), |space| space.alarms.is_empty());
        let accepts_writes = !stopped && no_alarm;
        let is_known = seen.errors.is_empty() && facts.api_host.is_some() && endpoint_health.is_some();
        let is_whole = facts.rebuild(inv).is_none() && facts.split(inv).is_none();
        let healthy = is_known && works && accepts_writes && is_whole;
        let (unfinished, missing) = (unfinished(&seen), missing(&seen));
        Self {
            cluster: inv.cluster.name.clone(),
            healthy,
            healthy_again: healthy,
            outage: outage(&seen),
            checked_at: seen.checked_at,
            version: inv.version_name(),
            inventory: seen.inventory,
            endpoint: inv.api_endpoint().authority(),
            endpoint_health,
            api_host: facts.api_host.clone(),
            answers: facts.api_host.clone(),
            etcd,
            etcd_space,
            etcd_space_unknown,
            stopped,
            unfinished,
            missing,
            backups_scheduled: inv.backup.schedule.is_some(),
            certificate,
            last_operation: seen.last,
            hosts,
            components,
            dead_extensions: Vec::new(),
            not_in_inventory,
            drift,
            errors: seen.errors,
        }
    }

    /// Returns the worst health in the cluster; [`Health::Bad`] when [`Status::healthy`] is false.
    #[must_use]
    pub fn health(&self) -> Health {
        let api = self.endpoint_health.as_deref() == Some("ok");
        let etcd = self.etcd.as_ref().is_none_or(|e| e.answering == e.voters && e.learners == 0)
            && !self.etcd_space.as_ref().is_some_and(Space::is_tight)
            && self.etcd_space_unknown.is_empty();
        let mut parts = self.hosts.iter().map(|h| h.health).chain(self.components.iter().map(|c| c.health));
        if !self.healthy || self.hosts.iter().any(|h| h.health == Health::Bad) {
            Health::Bad
        } else if !api
            || !etcd
            || !self.drift.is_empty()
            || !self.dead_extensions.is_empty()
            || !self.unfinished.is_empty()
            || parts.any(|health| health != Health::Healthy)
        {
            Health::Attention
        } else {
            Health::Healthy
        }
    }

    pub(super) fn api_words(&self) -> String {
        let is_empty = self.hosts.iter().filter(|host| host.role.is_control_plane()).all(|host| host.state == "bare");

        match (self.endpoint_health.as_deref(), &self.answers) {
            _ if self.stopped => "the cluster is stopped: run `provision cluster start`".to_owned(),
            (Some("ok"), _) => format!("{} answers", self.endpoint),
            (Some(other), _) => format!("{} does not answer: {other}", self.endpoint),
            (None, Some(_)) => format!("{}, not checked", self.endpoint),
            (None, None) if is_empty => format!("{}: {NO_KUBERNETES}", self.endpoint),
            (None, None) => format!("{}: no control plane answers", self.endpoint),
        }
    }

    /// Returns the number of kubelets for each version, beginning with that of the inventory.
    pub(super) fn version_words(&self) -> String {
        let mut others: std::collections::BTreeMap<&str, usize> = std::collections::BTreeMap::new();
        for host in self.hosts.iter().filter(|h| h.skew) {
            *others.entry(host.kubelet.as_deref().unwrap_or_default()).or_default() += 1;
        }
        let of = self.hosts.iter().filter(|h| h.kubelet.is_some() && !h.skew).count();
        let nodes = self.hosts.iter().filter(|h| h.role != Role::Etcd).count();
        let mut words = format!("{} on {of} of {nodes} hosts", self.version);
        for (version, count) in others {
            words += &format!(", {version} on {count} (skew)");
        }
        words
    }

    pub(super) fn etcd_words(&self) -> String {
        let Some(e) = &self.etcd else { return "unknown".to_owned() };
        let mut words = format!("{} of {} voters answer, quorum {}", e.answering, e.voters, e.quorum);
        if e.learners > 0 {
            words += &format!(", learners {}", e.learners);
        }
        words += &format!(", leader {}", e.leader.as_deref().unwrap_or("none"));
        if let (Some(version), Some(bytes)) = (&e.version, e.db_bytes) {
            words += &format!(", {version}, {}", crate::bundle::human(bytes));
        }
        words
    }

    /// Returns the lines about the space of etcd.
    pub(super) fn space_words(&self) -> Vec<String> {
        let hosts = self.etcd_space_unknown.join(", ");
        let unknown = (!hosts.is_empty()).then(|| format!("size and alarms unknown on {hosts}"));
        self.etcd_space.iter().map(Space::words).chain(unknown).collect()
    }

    pub(super) fn certificate_words(&self) -> String {
        self.certificate.as_ref().map_or_else(
            || "unknown".to_owned(),
            |c| {
                let (when, days) = if c.days_left < 0 { ("expired", "days ago") } else { ("expires in", "days") };
                format!("first {when} {} {days}: {} {}", c.days_left.abs(), c.host, c.path)
            },
        )
    }

    /// Returns the words for the scheduled backups of each control plane that creates them.
    pub(super) fn backup_words(&self) -> Vec<String> {
        let words = |h: &HostRow| Some(format!("{}: {}", h.name, h.backups.as_ref()?.words()));
        self.hosts.iter().filter_map(words).collect()
    }

    pub(super) fn last_words(&self) -> String {
        self.last_operation.as_ref().map_or_else(
            || "no journal on this machine".to_owned(),
            |l| {
                let end = match (l.ok, &l.error) {
                    (Some(true), _) => "succeeded".to_owned(),
                    (Some(false), Some(error)) => {
                        let error = error.lines().map(str::trim).collect::<Vec<_>>().join("; ");
                        error
                            .strip_prefix(PAUSED)
                            .map_or_else(|| format!("failed: {error}"), |why| format!("paused: {why}"))
                    }
                    (Some(false), None) => "failed".to_owned(),
                    (None, _) => "the end is not recorded".to_owned(),
                };
                let words = format!("{} by {} on {}, {}: {end}", l.command, l.user, l.host, short_time(&l.started));
                skipped_lines(&l.skipped).iter().fold(words, |words, hosts| format!("{words}; skipped {hosts}"))
            },
        )
    }
}

/// Returns an RFC 3339 time without fractions of a second.
pub(super) fn short_time(time: &str) -> String {
    time.split_once('.').map_or_else(|| time.to_owned(), |(whole, _)| format!("{whole}Z"))
}
