//! Whether a restore or a recovery of etcd has begun to clear the control planes, and not ended. Pure.

use super::model::Facts;
use crate::inventory::Inventory;

/// A command that rebuilds the control planes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rebuild {
    Restore,
    Recovery,
}

impl Rebuild {
    /// Its line in the mark on the control planes.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Restore => "restore",
            Self::Recovery => "recovery",
        }
    }

    #[must_use]
    pub fn unfinished(self) -> String {
        format!("a {} of etcd has not ended", self.name())
    }

    #[must_use]
    pub fn remedy(self) -> &'static str {
        match self {
            Self::Restore => "run `provision etcd restore` again with the same backup and the same --on",
            Self::Recovery => "run `provision etcd recover` again",
        }
    }
}

impl Facts {
    /// The command that has left its mark on a control plane. With marks of both, the recovery counts: it has newer data.
    #[must_use]
    pub fn rebuild(&self, inv: &Inventory) -> Option<Rebuild> {
        let planes = inv.hosts.iter().filter(|host| host.role.is_control_plane());
        let states = planes.filter_map(|host| Some(&self.hosts.get(host.name.as_str())?.state));
        let is_ours = |claim: &Option<String>| claim.as_ref().is_none_or(|claim| *claim == inv.cluster.name);

        let marked = states.filter(|state| state.restoring && is_ours(&state.claim));
        marked.map(|state| if state.recovering { Rebuild::Recovery } else { Rebuild::Restore }).max()
    }
}
