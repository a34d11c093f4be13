//! Units of systemd.

pub(super) mod execute;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::cluster::state::system::unit::is_as_wanted;
use crate::core::error::Result;
use crate::host::{Answer, Probe};

/// Enable, start or stop a unit as specified. systemd is reloaded first when the file of the unit changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Unit {
    /// The name with its suffix.
    pub name: String,
    /// Whether the unit starts at boot.
    pub enabled: bool,
    /// Whether the unit runs. `None` does not change that: kubeadm itself starts the kubelet when the host joins.
    pub active: Option<bool>,
    /// The unit is restarted when one of these files is newer than its start.
    pub started_after: Vec<String>,
}

impl Unit {
    /// Whether the unit restarts when it runs already. A timer does, because its schedule may have changed.
    #[must_use]
    pub fn restarts(&self) -> bool {
        self.active == Some(true) && (!self.started_after.is_empty() || self.name.ends_with(".timer"))
    }
}

#[async_trait]
impl Spec for Unit {
    fn title(&self) -> String {
        let verb = match (self.active, self.enabled) {
            (Some(true), _) => "start",
            (Some(false), _) => "stop",
            (None, true) => "enable",
            (None, false) => "disable",
        };
        format!("{verb} {}", self.name)
    }
    fn probes(&self) -> Vec<Probe> {
        let files = self.started_after.iter().map(|f| Probe::File(f.clone()));
        std::iter::once(Probe::Unit(self.name.clone())).chain(files).collect()
    }
    fn is_done(&self, first: &Answer, answers: &[Answer]) -> bool {
        is_as_wanted(first, self.enabled, self.active, &answers[1..])
    }
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        match answers.first() {
            Some(Answer::Unit(unit)) if self.active == Some(true) && unit.active != "active" => {
                Some(format!("{} is {}", self.name, unit.active))
            }
            _ => None,
        }
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::set_unit(ctx, host, self).await
    }
}
