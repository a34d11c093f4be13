//! What a drain does with a pod, and what is lost with it. The forecast and the drain both use this. Pure.

use std::fmt;
use std::path::Path;

use super::budgets::Budget;
use super::related::Related;
use super::rules::{Rules, is_exempt};
use super::targets::Targets;
use crate::cluster::api::{Pod, excerpt};
use crate::inventory::{Fate, LostPods, Unfinished};

/// What belongs to the node itself. A pod that mounts one of these finds the same on every node.
const OF_THE_SYSTEM: [&str; 16] = [
    "/boot",
    "/dev",
    "/etc",
    "/lib",
    "/opt/cni",
    "/proc",
    "/run",
    "/sys",
    "/tmp",
    "/usr",
    "/var/lib/cni",
    "/var/lib/containerd",
    "/var/lib/docker",
    "/var/lib/kubelet",
    "/var/log",
    "/var/run",
];

/// Something that an eviction destroys.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Loss {
    NoController,
    /// Like a virtual machine.
    NotRestarted,
    /// A rule gives it the fate `lost`.
    Declared,
    DeletedClaim(String),
    HostPath(String),
    LocalData,
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoController => f.write_str("it has no controller"),
            Self::NotRestarted => f.write_str("it is never restarted, and its controller may not create it again"),
            Self::Declared => f.write_str("a rule gives it the fate `lost`"),
            Self::DeletedClaim(name) => {
                write!(f, "its claim {} is deleted, and is removed with the pod", excerpt(name))
            }
            Self::HostPath(path) => {
                write!(f, "it writes to {} of its node, and moves without that data", excerpt(path))
            }
            Self::LocalData => f.write_str("it has an emptyDir volume or an ephemeral one"),
        }
    }
}

impl Loss {
    /// How to avoid the loss, or to consent to it.
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::NoController => "move or delete these pods yourself, or set upgrade.drain.bare_pods = \"delete\"",
            Self::LocalData => "move or delete these pods yourself, or set upgrade.drain.local_data = \"delete\"",
            Self::NotRestarted | Self::Declared => {
                "move or stop these pods yourself, or add [[upgrade.pods]] with their `application` and the `fate` \
                 \"finishes\", \"operator\" or \"lost\""
            }
            Self::DeletedClaim(_) => {
                "save the data and delete the pod yourself, or add [[upgrade.pods]] with its `application` and fate = \"lost\""
            }
            Self::HostPath(_) => {
                "keep the pod on its node with a nodeSelector, or add [[upgrade.pods]] with its `application` and fate = \"moves\""
            }
        }
    }
}

/// What a drain does with one pod.
#[derive(Debug)]
pub struct Outlook {
    pub fate: Fate,
    /// Whether its successor can only run on its node, or a rule says so.
    pub is_tied: bool,
    /// The losses that the inventory accepts.
    pub accepted: Vec<Loss>,
    /// With any of these, the pod is not evicted.
    pub refused: Vec<Loss>,
    /// Why its successor cannot start before it leaves. `None` when it can.
    pub no_surge: Option<&'static str>,
}

/// All that the fate of a pod depends on.
pub struct Fates<'a> {
    pub rules: &'a Rules<'a>,
    pub targets: &'a Targets,
    pub related: &'a Related,
}

impl Fates<'_> {
    /// `was_guarded`: a budget selected the pod before the cordon, which its operator may have deleted since.
    pub fn outlook(&self, pod: &Pod, was_guarded: bool) -> Outlook {
        let declared = self.rules.declared(pod);
        let mut fate = declared.unwrap_or_else(|| self.derived(pod, was_guarded));

        let has_successor = pod.is_permanent && pod.controller.is_some() && fate != Fate::Finishes;
        let is_tied = fate == Fate::Returns || has_successor && self.targets.is_tied(pod);
        if is_tied && fate == Fate::Moves {
            fate = Fate::Returns;
        }

        let losses = self.losses(pod, fate, declared);
        if losses.iter().any(|loss| *loss != Loss::LocalData) {
            fate = Fate::Lost;
        }
        let (accepted, refused) = losses.into_iter().partition(|loss| self.accepts(pod, loss, declared));

        Outlook { fate, is_tied, accepted, refused, no_surge: self.no_surge(pod, is_tied) }
    }

    fn derived(&self, pod: &Pod, was_guarded: bool) -> Fate {
        let inv = self.rules.inv;
        if pod.controller.is_none() {
            let is_evicted = pod.is_permanent || inv.upgrade.drain.bare_pods == LostPods::Delete;
            return if is_evicted { Fate::Lost } else { Fate::Finishes };
        }
        if pod.is_permanent {
            return Fate::Moves;
        }

        let application = pod.application();
        if pod.is_controlled_by("Job.batch") {
            let has_retries = self.related.workloads.get(&application).is_some_and(|job| job.has_retries);
            return match has_retries {
                // It has done no work, and will do none on this node.
                _ if pod.is_failing && !pod.has_started => Fate::Moves,
                true if pod.is_failing && !pod.is_ready || is_exempt(inv, &application) => Fate::Moves,
                false if is_exempt(inv, &application) => Fate::Lost,
                _ => Fate::Finishes,
            };
        }

        match self.rules.built_in(pod) {
            Some(Fate::Operator) => Fate::Operator,
            _ if was_guarded || self.related.budgets.of(pod).is_some() => Fate::Operator,
            _ if is_exempt(inv, &application) => Fate::Lost,
            Some(fate) => fate,
            None if pod.deadline_s.is_some() => Fate::Finishes,
            None => Fate::Lost,
        }
    }

    fn losses(&self, pod: &Pod, fate: Fate, declared: Option<Fate>) -> Vec<Loss> {
        let is_forced = self.rules.inv.upgrade.drain.unfinished == Unfinished::Force;
        if fate == Fate::Finishes && !is_forced {
            return Vec::new();
        }

        let mut losses = Vec::new();
        if fate == Fate::Lost {
            losses.push(match declared {
                Some(_) => Loss::Declared,
                None if pod.controller.is_none() => Loss::NoController,
                None => Loss::NotRestarted,
            });
        }

        let is_deleted = |name: &&String| self.related.claim(pod, name).is_some_and(|claim| claim.is_deleted);
        losses.extend(pod.claims.iter().find(is_deleted).cloned().map(Loss::DeletedClaim));

        if fate == Fate::Moves && declared.is_none() && pod.is_permanent {
            let mut paths = pod.host_paths.iter().chain(self.targets.host_paths_of_claims(pod));
            losses.extend(paths.find(|path| may_have_data(path)).cloned().map(Loss::HostPath));
        }

        losses.extend(pod.has_local_data.then_some(Loss::LocalData));
        losses
    }

    fn accepts(&self, pod: &Pod, loss: &Loss, declared: Option<Fate>) -> bool {
        let inv = self.rules.inv;
        let policy = &inv.upgrade.drain;

        match loss {
            _ if declared == Some(Fate::Lost) => true,
            Loss::NoController => policy.bare_pods == LostPods::Delete || policy.unfinished == Unfinished::Force,
            Loss::NotRestarted => is_exempt(inv, &pod.application()),
            Loss::LocalData => policy.local_data == LostPods::Delete,
            Loss::Declared | Loss::DeletedClaim(_) | Loss::HostPath(_) => false,
        }
    }

    fn no_surge(&self, pod: &Pod, is_tied: bool) -> Option<&'static str> {
        let application = pod.application();
        let is_shared = |name: &String| self.related.claim(pod, name).is_some_and(|claim| claim.is_shared);

        if !application.is("Deployment") {
            Some("only a Deployment can start its new pod first")
        } else if !self.rules.inv.upgrade.drain.allows_surge() {
            Some("upgrade.drain.surge is false")
        } else if is_tied {
            Some("it returns to its node")
        } else if !self.related.workloads.get(&application).is_some_and(|workload| workload.may_surge) {
            Some("its strategy allows no second pod")
        } else if self.related.budgets.of(pod).is_some_and(Budget::is_closed_on_purpose) {
            Some("its budget allows no disruption")
        } else if !pod.claims.iter().all(is_shared) {
            Some("its volume allows no second pod")
        } else if pod.has_host_ports {
            Some("its host ports allow no second pod")
        } else {
            None
        }
    }
}

fn may_have_data(path: &str) -> bool {
    path != "/" && !OF_THE_SYSTEM.iter().any(|directory| Path::new(path).starts_with(directory))
}
