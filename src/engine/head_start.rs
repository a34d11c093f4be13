//! The order in which the hosts of a new cluster are prepared. Pure.
//!
//! Control planes join one at a time, and kubeadm mostly waits. So the first two get their files at once, and every other
//! host while kubeadm runs on those before it.

use std::collections::HashMap;
use std::time::Duration;

use crate::action::Action;
use crate::core::PhaseId;
use crate::plan::Step;

/// The longest time until the next hosts get their files. kubeadm needs longer for two control planes, so no host is
/// prepared too late because of this order.
pub(super) const LONGEST: Duration = Duration::from_secs(30);
/// How many control planes get their files before kubeadm has started on any of them.
const AHEAD: usize = 2;

/// Whether the steps create a cluster. A restore also runs `kubeadm init`, but for nodes that serve.
pub(super) fn is_new_cluster(steps: &[Step]) -> bool {
    steps.iter().any(|step| matches!(step.action, Action::KubeadmInit(_)))
        && steps.iter().all(|step| step.phase != PhaseId::Restore)
}

/// Whether kubeadm makes the host of this step a control plane.
pub(super) fn starts_control_plane(step: &Step) -> bool {
    matches!(&step.action, Action::KubeadmInit(_))
        || matches!(&step.action, Action::KubeadmJoin(join) if join.control_plane)
}

/// The rank of each host: the control planes in the order in which they join, then all others.
#[derive(Debug)]
pub(super) struct HeadStart {
    control_planes: HashMap<String, usize>,
    /// The hosts of a lower rank may get their files.
    admitted: usize,
}

impl HeadStart {
    /// All hosts have the same rank unless the cluster is new, and its first control plane needs no other host.
    pub(super) fn of(steps: &[Step]) -> Self {
        let needs_others = |step: &Step| matches!(step.phase, PhaseId::Registry | PhaseId::Etcd);
        let applies = is_new_cluster(steps) && !steps.iter().any(needs_others);
        let joins = steps.iter().filter(|step| applies && starts_control_plane(step));
        Self { control_planes: joins.map(|step| step.host.clone()).zip(0..).collect(), admitted: AHEAD }
    }

    pub(super) fn rank(&self, host: &str) -> usize {
        self.control_planes.get(host).copied().unwrap_or(self.control_planes.len())
    }

    pub(super) fn admits(&self, rank: usize) -> bool {
        rank < self.admitted
    }

    /// Whether some hosts may not get their files yet.
    pub(super) fn holds_hosts(&self) -> bool {
        !self.admits(self.control_planes.len())
    }

    pub(super) fn admit_next(&mut self) {
        self.admitted += 1;
    }

    /// Records that kubeadm starts on the control plane of this rank.
    pub(super) fn kubeadm_starts(&mut self, rank: usize) {
        self.admitted = self.admitted.max(rank + AHEAD + 1);
    }
}
