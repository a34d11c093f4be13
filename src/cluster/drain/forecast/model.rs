//! The result of a rehearsal, as plans have it. Pure.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::core::error::Error;
use crate::core::ranges::compress;
use crate::core::refusal::lines_up_to;

/// How many risks an error lists.
const LISTED: usize = 20;
const EXEMPT: &str = "to accept the outage of an application, add its name to upgrade.exempt in the inventory";

/// What a plan means for the applications. Pods come and go, so a saved plan is not compared with it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Forecast {
    /// The number of applications whose pods are evicted or restarted.
    pub applications: usize,
    /// The worst ones come first.
    pub risks: Vec<Risk>,
    /// Warnings about something else than an application.
    pub warnings: Vec<String>,
    /// What the forecast does not know.
    pub unevaluated: Vec<String>,
}

/// One reason why an application will or may be down.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Risk {
    /// Like `shop/deployment/web`.
    pub application: String,
    /// The nodes with the pods concerned.
    pub nodes: BTreeSet<String>,
    pub outcome: Outcome,
    pub cause: Cause,
    pub reason: String,
    pub remedy: String,
    /// Whether the plan is refused because of it.
    pub refused: bool,
}

/// What happens to an application, from worst to least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    StaysDown,
    BlocksDrain,
    MayStayDown,
    MayBlockDrain,
    Pauses,
    /// Some of its pods wait for their node, and others serve.
    Shrinks,
    LosesData,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    Admission,
    Image,
    Placement,
    Volume,
    Capacity,
    OneWave,
    ToleratesCordon,
    Budget,
    NoController,
    LocalData,
}

impl Cause {
    /// Whether the eviction itself is the problem, and not the start of the new pod. `upgrade.drain` decides about these.
    #[must_use]
    pub fn is_of_eviction(self) -> bool {
        matches!(self, Self::Budget | Self::NoController | Self::LocalData)
    }
}

impl fmt::Display for Risk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let outcome = match self.outcome {
            Outcome::StaysDown => "would stay down",
            Outcome::BlocksDrain => "blocks the drain",
            Outcome::MayStayDown => "may stay down",
            Outcome::MayBlockDrain => "may block the drain",
            Outcome::Pauses => "pauses",
            Outcome::Shrinks => "runs with fewer pods",
            Outcome::LosesData => "loses data",
        };
        let nodes = compress(self.nodes.iter().map(String::as_str));
        write!(f, "{} on {nodes} {outcome}: {}", self.application, self.reason)
    }
}

impl Forecast {
    /// The refusal for the risks that the inventory does not accept. `heading` says what was not changed.
    #[must_use]
    pub fn refusal(&self, heading: &str) -> Option<Error> {
        let refused: Vec<&Risk> = self.risks.iter().filter(|risk| risk.refused).collect();
        if refused.is_empty() {
            return None;
        }

        let lines = lines_up_to(LISTED, refused.iter().map(ToString::to_string)).join("\n  ");
        let remedies: BTreeSet<&str> = refused.iter().map(|risk| risk.remedy.as_str()).collect();
        let exemption = refused.iter().any(|risk| !risk.cause.is_of_eviction()).then_some(EXEMPT);
        Some(remedies.into_iter().chain(exemption).fold(Error::refused(format!("{heading}:\n  {lines}")), Error::hint))
    }

    /// The first line of the forecast.
    #[must_use]
    pub fn summary(&self) -> String {
        match self.applications {
            1 => "1 application gets new pods".to_owned(),
            count => format!("{count} applications get new pods"),
        }
    }
}
