//! What each command that changes a cluster defines. [`crate::ops::run`] calls it.

use std::sync::Arc;

use async_trait::async_trait;

use super::consent::Consent;
use super::content::Content;
use super::env::Env;
use super::fleet::Need;
use super::site::Site;
use super::stages::Run;
use crate::cluster::facts::{Contradiction, Facts};
use crate::core::Digest;
use crate::core::error::Result;
use crate::inventory::Inventory;
use crate::ops::survey::Hosts;
use crate::plan::Plan;

/// A command that changes a cluster. Only [`execute`](Self::execute) changes hosts.
#[async_trait(?Send)]
pub trait Operation {
    /// What [`plan`](Self::plan) passes on to [`execute`](Self::execute).
    type Planned;
    /// The result for the user.
    type Done;

    /// The name of the command, like `node remove`.
    fn command(&self) -> &'static str;

    /// The arguments that decide what the command does. An approval covers them.
    fn arguments(&self) -> Vec<String> {
        Vec::new()
    }

    /// The bundle, for a command that installs from one.
    fn bundle(&self) -> Option<Arc<dyn Content>> {
        None
    }

    /// The digest of the inventory that an approval covers.
    fn inventory_digest(&self, inv: &Inventory) -> Result<Digest> {
        inv.digest()
    }

    /// How the user confirms the plan.
    fn consent(&self, inv: &Inventory) -> Consent;

    /// Whether the command runs on a cluster that `cluster stop` has stopped.
    fn runs_while_stopped(&self) -> bool {
        false
    }

    /// Whether the command runs while a member of etcd still has the unit of Kubespray or KubeKey.
    fn runs_during_takeover(&self) -> bool {
        false
    }

    /// Connects to the hosts that the command needs.
    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts>;

    /// What the command needs of this worker. One that it is about and that is not connected is skipped.
    fn need(&self, _worker: &str) -> Need {
        Need::Untouched
    }

    /// The connected workers that the command skips because of their facts, each with the reason.
    fn unfit(&self, _inv: &Inventory, _facts: &Facts) -> Vec<(String, String)> {
        Vec::new()
    }

    /// Whether the command is the way out of this contradiction. The driver refuses all others before the plan.
    fn accepts(&self, _contradiction: &Contradiction) -> bool {
        false
    }

    /// The members that the command removes. The plan takes nothing from any other one that the inventory does not list.
    fn leaving(&self) -> &[String] {
        &[]
    }

    /// Gathers the facts of these hosts.
    async fn gather(&self, env: &Env, inv: &Inventory, hosts: &Hosts) -> Result<Facts> {
        env.gather(inv, hosts).await
    }

    /// Refuses the command, or creates its plan. The second value is `None` when there is nothing to execute.
    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<Self::Planned>)>;

    /// The text before the confirmation. `None` when this plan needs no confirmation.
    fn question(&self, site: &Site<'_>, plan: &Plan, planned: &Self::Planned) -> Option<String>;

    /// Whether the command upgrades through the versions of `upgrade.through`. Other commands refuse to skip them.
    fn has_stages(&self) -> bool {
        false
    }

    /// Whether a run may end between two turns, because the cluster serves then and the next run continues there. Any other
    /// command begins only when all of it fits into its window.
    fn may_pause(&self) -> bool {
        false
    }

    /// Whether the command creates the default keys that the inventory lacks.
    fn creates_keys(&self) -> bool {
        false
    }

    /// Executes the plan, and what follows from it.
    async fn execute(self, run: &Run<'_>, plan: &Plan, planned: Self::Planned) -> Result<Self::Done>;
}

/// The argument for the value of an option, as a user types it.
pub(in crate::ops) fn option(name: &str, value: &impl clap::ValueEnum) -> String {
    format!("--{name} {}", value.to_possible_value().map(|v| v.get_name().to_owned()).unwrap_or_default())
}
