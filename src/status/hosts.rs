//! The status of one host of the inventory.

use std::collections::BTreeMap;

use serde::Serialize;

use super::backups::{Backups, backups};
use super::input::StatusInput;
use super::installed::lacking;
use super::pod_starts::obstacles;
use crate::cluster::facts::{Facts, HostFacts};
use crate::cluster::kubeadm::{NodeObject, UPGRADING_TO, days_left};
use crate::cluster::state::etcd::space::EtcdSpace;
use crate::cluster::state::network::effects::{effects_probe, faults};
use crate::cluster::state::nodes::repair::Repair;
use crate::cluster::state::{
    ETCD_UNIT, Kubelet, Membership, Serving, control_plane_health, control_plane_probe, plain_version, serving_probes,
};
use crate::core::Drift;
use crate::host::Probe;
use crate::inventory::{EtcdMode, Inventory, Node, Role};
use crate::plan::effects_of_members;

/// The health of a host or of a cluster, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Health {
    /// The host is a member, is Ready, and matches the inventory.
    #[serde(rename = "well")]
    Healthy,
    /// The host works, but needs attention.
    Attention,
    /// The host has no part of the cluster yet.
    Bare,
    /// The host does not work, or its state is unknown.
    Bad,
}

impl Health {
    /// Returns the word that is shown, because colour alone is not enough.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Attention => "attention",
            Self::Bare => "empty",
            Self::Bad => "bad",
        }
    }
}

/// The status of a host. Programs read it as JSON, so fields may be added, but neither renamed nor removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct HostRow {
    pub name: String,
    /// The address in the cluster.
    pub address: String,
    pub role: Role,
    pub pool: Option<String>,
    /// `member`, `bare`, `unreachable`, `stopped`, `etcd` for a host that runs only a member of etcd, or `partial`,
    /// `down`, `foreign` or `maintenance` with the reason.
    pub state: String,
    /// Whether its node object is Ready; `None` when there is none.
    pub ready: Option<bool>,
    /// The kubelet's version.
    pub kubelet: Option<String>,
    /// Whether the version of the kubelet is not that of the inventory.
    pub skew: bool,
    /// `member` or `learner`, for a member of etcd.
    pub etcd: Option<&'static str>,
    /// Whether the host has the leader of etcd.
    pub etcd_leader: bool,
    /// Whether the node is cordoned.
    pub cordoned: Option<bool>,
    /// Who took the node out of service for a repair, and why.
    pub repair: Option<Repair>,
    /// The version of an upgrade that has started and not ended.
    pub upgrading_to: Option<String>,
    /// The components that are not healthy, each with its state.
    pub unhealthy: Vec<String>,
    /// What does not work in the network and the runtime of a member.
    pub faults: Vec<String>,
    /// The files and units of an installation that the host lacks.
    pub lacking: Vec<String>,
    /// Whole days until the first of its certificates expires.
    pub certificate_days: Option<i64>,
    /// The files with certificates, and when the first certificate in each expires, in seconds since the epoch.
    #[serde(skip)]
    pub certificates: BTreeMap<String, i64>,
    /// What is wrong with the certificate with which its kubelet serves, when the cluster's CA signs it.
    pub serving: Option<String>,
    /// The number of differences from the inventory that `apply` does not change.
    pub drift: usize,
    /// The scheduled backups, on a control plane that creates them.
    pub backups: Option<Backups>,
    /// The health that results from the other fields.
    pub health: Health,
}

impl HostRow {
    /// The state for people. Programs read `state`, whose values stay as they are.
    #[must_use]
    pub fn state_words(&self) -> &str {
        if self.state == "bare" { "no Kubernetes" } else { &self.state }
    }

    /// Returns short notes in addition to the state.
    #[must_use]
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if self.state == "member" && self.ready == Some(false) {
            notes.push("not Ready".to_owned());
        }
        notes.extend(self.unhealthy.iter().chain(&self.faults).chain(&self.lacking).cloned());
        if let Some(version) = &self.upgrading_to {
            // A worker that an operation skipped has this mark too, with the version that it has.
            notes.push(if self.skew { format!("upgrading to {version}") } else { "apply is not complete".to_owned() });
        } else if self.skew {
            notes.push("other version".to_owned());
        }
        if self.cordoned == Some(true) {
            notes.push("cordoned".to_owned());
        }
        notes.extend(self.repair.as_ref().map(ToString::to_string));
        notes.extend(self.serving.clone());
        if self.drift > 0 {
            notes.push(format!("drift: {}", self.drift));
        }
        if self.has_unproved_backup() {
            notes.push("backup not proved".to_owned());
        }
        if self.has_failed_export() {
            notes.push("backup not exported".to_owned());
        }
        notes
    }

    fn has_failed_export(&self) -> bool {
        self.backups.as_ref().is_some_and(|backups| backups.export_failure.is_some())
    }

    fn has_unproved_backup(&self) -> bool {
        self.backups.as_ref().is_some_and(|backups| backups.unproved)
    }

    /// Returns the name of the role.
    #[must_use]
    pub fn role_name(&self) -> &'static str {
        match self.role {
            Role::ControlPlane => "control-plane",
            Role::Worker => "worker",
            Role::Both => "both",
            Role::Etcd => "etcd",
        }
    }
}

pub(super) fn row(seen: &StatusInput<'_>, node: &Node, drift: &[Drift], leader: Option<u64>) -> HostRow {
    let (inv, facts) = (seen.inv, seen.facts);
    let host = facts.hosts.get(&node.name);
    let membership = host.map(|_| facts.membership(inv, node));
    let member = seen.etcd_members().and_then(|all| all.iter().find(|m| m.name == node.name));
    // A host that runs only etcd is not a node of Kubernetes.
    let of_etcd = node.role == Role::Etcd && membership == Some(Membership::Absent) && member.is_some();
    let state = match &membership {
        None => inv.selection.skipped().get(&node.name).cloned().unwrap_or_else(|| "unreachable".to_owned()),
        Some(Membership::Absent) if host.is_some_and(|h| h.state.stopped) => "stopped".to_owned(),
        Some(Membership::Down(_)) if facts.stopped(inv).is_some() => "stopped".to_owned(),
        Some(Membership::Absent) if of_etcd => "etcd".to_owned(),
        Some(Membership::Absent) => "bare".to_owned(),
        Some(Membership::Partial(why)) => format!("partial: {why}"),
        Some(Membership::Member) => "member".to_owned(),
        Some(Membership::Down(why)) => format!("down: {why}"),
        Some(Membership::Foreign(why)) => format!("foreign: {why}"),
    };
    let object = seen.node_objects().iter().find(|n| n.name == node.name);
    let kubelet = object.map(|n| n.kubelet_version.clone());
    let wanted = inv.version_name();
    let skew = kubelet.as_ref().is_some_and(|k| !k.is_empty() && plain_version(k) != plain_version(&wanted));
    let mut row = HostRow {
        name: node.name.clone(),
        address: node.address.to_string(),
        role: node.role,
        pool: node.pool.clone(),
        state,
        ready: object.map(|n| n.ready),
        kubelet,
        skew,
        etcd: member.map(|m| if m.learner { "learner" } else { "member" }),
        etcd_leader: member.is_some_and(|m| Some(m.id) == leader),
        cordoned: object.map(|n| n.unschedulable),
        repair: object.and_then(Repair::of),
        upgrading_to: object.and_then(upgrading),
        unhealthy: if of_etcd || membership == Some(Membership::Member) { unhealthy(seen, node) } else { Vec::new() },
        faults: Vec::new(),
        lacking: lacking(seen, node),
        certificate_days: host
            .filter(|h| h.now_s != 0)
            .and_then(|h| h.certificates.all.iter().map(|c| days_left(c.not_after, h.now_s)).min()),
        certificates: host.map(first_ends).unwrap_or_default(),
        serving: None,
        drift: drift.iter().filter(|d| d.host == node.name).count(),
        backups: backups(seen, node),
        health: Health::Bad,
    };
    row.health = match &membership {
        None if inv.skips(&node.name) => Health::Attention,
        Some(Membership::Absent) if of_etcd && !row.unhealthy.is_empty() => Health::Bad,
        Some(Membership::Absent) if of_etcd => {
            if row.drift > 0 || !row.lacking.is_empty() || row.etcd == Some("learner") {
                Health::Attention
            } else {
                Health::Healthy
            }
        }
        Some(Membership::Absent) if row.state != "stopped" => Health::Bare,
        Some(Membership::Member) if row.ready == Some(true) && row.unhealthy.is_empty() => {
            let changing = row.cordoned == Some(true) || row.upgrading_to.is_some();
            let lacks_backup = row.has_unproved_backup() || row.has_failed_export();
            if row.skew || changing || row.drift > 0 || !row.lacking.is_empty() || lacks_backup {
                Health::Attention
            } else {
                Health::Healthy
            }
        }
        _ => Health::Bad,
    };
    row
}

fn first_ends(host: &HostFacts) -> BTreeMap<String, i64> {
    let mut ends = BTreeMap::new();
    for certificate in &host.certificates.all {
        let end = ends.entry(certificate.path.clone()).or_insert(certificate.not_after);
        *end = certificate.not_after.min(*end);
    }
    ends
}

/// By member, the probes for what must hold on it, and for the space of its etcd.
#[must_use]
pub fn member_probes(inv: &Inventory, facts: &Facts) -> BTreeMap<String, Vec<Probe>> {
    let effects = effects_of_members(inv, facts).into_iter();
    let mut asked: BTreeMap<_, _> = effects.map(|(name, effects)| (name, vec![effects_probe(&effects)])).collect();
    for node in super::space::reporting(inv, facts) {
        asked.entry(node.name.clone()).or_default().push(EtcdSpace::own_probe(&node));
    }
    asked
}

/// Adds what does not work on the members.
pub(super) fn with_faults(seen: &StatusInput<'_>, hosts: &mut [HostRow]) {
    let all = effects_of_members(seen.inv, seen.facts);
    for row in hosts {
        if let Some(effects) = all.get(&row.name) {
            row.faults = faults(effects, seen.answers.get(&row.name).and_then(|of| of.get(&effects_probe(effects))));
        }
        if let Some(host) = seen.facts.hosts.get(&row.name) {
            row.faults.extend(host.unreadable.clone());
            row.faults.extend(obstacles(seen, &row.name));
            row.faults.extend(host.state.lost_certificate.then(|| "the certificate of its kubelet is gone".into()));
            // Every member has the certificate of the CA.
            let has_none = row.state == "member" && host.certificates.all.is_empty();
            if has_none || host.certificates.unreadable.is_some() {
                row.faults.push("its certificates are unknown".into());
            }
        }
        if !row.faults.is_empty() {
            row.health = Health::Bad;
        }
    }
}

/// Adds what is wrong with the serving certificates of kubelets.
pub(super) fn with_serving(seen: &StatusInput<'_>, hosts: &mut [HostRow]) {
    let kubelets = Kubelet::all(seen.inv);
    let answers = seen.facts.api_host.as_ref().and_then(|host| seen.answers.get(host));
    let answers: Option<Vec<_>> = serving_probes(&kubelets).iter().map(|probe| answers?.get(probe).cloned()).collect();
    let Some(answers) = answers else { return };
    let mut problems = Serving::read(&answers, &kubelets).map(|serving| serving.problems());
    for row in hosts.iter_mut().filter(|row| row.state == "member") {
        let Some(problems) = &mut problems else {
            row.unhealthy.push("the certificate of its kubelet is unknown".into());
            row.health = Health::Bad;
            continue;
        };
        row.serving = problems.remove(&row.name);
        if row.serving.is_some() {
            row.health = row.health.max(Health::Attention);
        }
    }
}

/// Whether provision has built the etcd of the cluster, and so can read its members.
fn is_own_etcd(inv: &Inventory) -> bool {
    inv.etcd.mode == EtcdMode::Stacked || !inv.etcd.hosts.is_empty()
}

fn upgrading(object: &NodeObject) -> Option<String> {
    object.marks.get(UPGRADING_TO).cloned()
}

fn unhealthy(seen: &StatusInput<'_>, node: &Node) -> Vec<String> {
    let unit = seen.facts.hosts.get(&node.name).and_then(|h| h.etcd.as_ref());
    let mut all: Vec<String> = unit
        .filter(|e| {
            !e.active && !e.site.as_ref().is_some_and(|site| site.active && seen.inv.adopt.contains_key(&node.name))
        })
        .map(|_| format!("{ETCD_UNIT} does not run"))
        .into_iter()
        .collect();
    if !node.role.is_control_plane() {
        return all;
    }
    let answer = seen.answers.get(&node.name).and_then(|a| a.get(&control_plane_probe(&node.address.to_string())));
    if seen.facts.api_host.as_ref() == Some(&node.name) && !seen.facts.etcd.is_known() && is_own_etcd(seen.inv) {
        all.push("the members of etcd are unknown".to_owned());
    }
    match answer.and_then(|answer| control_plane_health(answer).ok()) {
        Some(health) => {
            all.extend(health.into_iter().filter(|(_, v)| v != "ok").map(|(k, v)| format!("{k}: {v}")));
        }
        None => all.push("the health of its components is unknown".to_owned()),
    }
    all
}
