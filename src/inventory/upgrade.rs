//! `[upgrade]`: waves, drain and gates for the upgrade of a running cluster.

pub(super) mod chain;
pub(super) mod condition;
pub(super) mod pods;

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::condition::TurnCondition;
use self::pods::{PodRule, matches_pattern};

/// `[upgrade]`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Upgrade {
    /// How many workers of each pool are upgraded before the others of the pool; 0 for none.
    pub canary: u32,
    /// How many workers of a pool may be unavailable at the same time: a number, or a share of the pool like "20%",
    /// which is rounded down to at least one worker.
    #[schemars(with = "super::formats::ShareText")]
    pub max_unavailable: Share,
    /// What all workers of a wave have in common. Default: "rack", so that no wave spans two zones or two racks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wave_within: Option<WaveScope>,
    /// How long a cluster has to stay healthy after a wave before the next one, in seconds.
    pub soak_s: u64,
    /// How long nodes may take to become healthy and gates to pass after a wave, in seconds. The wait for applications
    /// ends after this time without progress, plus the start period that their pods declare.
    pub gate_timeout_s: u64,
    /// How workers are drained.
    pub drain: Drain,
    /// The checks that must pass before the next wave, in addition to healthy nodes.
    pub gates: Vec<Gate>,
    /// A release of each minor version between the one that runs and `cluster.version`, oldest first, like
    /// ["1.34.3", "1.35.6"]. The bundle contains them, and `apply` upgrades through those that the cluster has not passed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub through: Vec<String>,
    /// Applications whose outage is accepted, like "shop/deployment/web", or with a star at the end like "test/*". No plan
    /// is refused because of them, and no turn waits for them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exempt: Vec<String>,
    /// Rules that override what a drain does with some pods.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pods: Vec<PodRule>,
    /// What must hold before a node is drained, in addition to what the components of the platform declare.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<TurnCondition>,
}

impl Upgrade {
    /// Whether `exempt` has the application of this name.
    #[must_use]
    pub fn exempts(&self, application: &str) -> bool {
        self.exempt.iter().any(|pattern| matches_pattern(pattern, application))
    }
}

impl Default for Upgrade {
    fn default() -> Self {
        Self {
            canary: 1,
            max_unavailable: Share::Percent(20),
            wave_within: None,
            soak_s: 30,
            gate_timeout_s: 300,
            drain: Drain::default(),
            gates: Vec::new(),
            through: Vec::new(),
            exempt: Vec::new(),
            pods: Vec::new(),
            conditions: Vec::new(),
        }
    }
}

/// The largest part of a pool that one wave may span.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum WaveScope {
    /// One rack of one zone.
    #[default]
    Rack,
    /// All racks of one zone.
    Zone,
    /// All zones and racks.
    Pool,
}

/// A part of a pool. A share from an inventory is never 0 and never more than 100%.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Written", into = "Written")]
pub enum Share {
    /// A number of nodes.
    Count(u32),
    /// A percentage of the pool's nodes.
    Percent(u8),
}

impl Share {
    /// The number of nodes that this share of `total` nodes is. A percentage is rounded down, but to at least 1:
    /// otherwise a small pool would never be upgraded.
    #[must_use]
    pub fn of(self, total: usize) -> usize {
        let part = match self {
            Self::Count(count) => usize::try_from(count).unwrap_or(usize::MAX),
            // Multiply first, because the integer division 20 / 100 is 0.
            Self::Percent(percent) => total.saturating_mul(percent.into()) / 100,
        };
        part.max(1)
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Count(count) => write!(f, "{count}"),
            Self::Percent(percent) => write!(f, "{percent}%"),
        }
    }
}

impl FromStr for Share {
    type Err = &'static str;

    /// Parses a percentage like `20%`.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let digits = text.strip_suffix('%').filter(|d| d.len() <= 3 && d.bytes().all(|b| b.is_ascii_digit()));
        match digits.and_then(|d| d.parse().ok()) {
            Some(percent @ 1..=100) => Ok(Self::Percent(percent)),
            _ => Err("a share is a percentage from \"1%\" to \"100%\""),
        }
    }
}

/// A share as written: a number, or a string with a percent sign.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Written {
    Count(u32),
    Text(String),
}

impl TryFrom<Written> for Share {
    type Error = &'static str;

    fn try_from(written: Written) -> Result<Self, Self::Error> {
        match written {
            Written::Count(0) => Err("a share of 0 nodes would never change a node"),
            Written::Count(count) => Ok(Self::Count(count)),
            Written::Text(text) => text.parse(),
        }
    }
}

impl From<Share> for Written {
    fn from(share: Share) -> Self {
        match share {
            Share::Count(count) => Self::Count(count),
            Share::Percent(_) => Self::Text(share.to_string()),
        }
    }
}

/// `[upgrade.drain]`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Drain {
    /// How long a drain may make no progress, in seconds. The start and grace periods that pods declare are added.
    pub timeout_s: u64,
    /// How long a pod may take to terminate, in seconds. Default: the grace period of the pod itself.
    pub grace_s: Option<u32>,
    /// What to do with a node that is not drained in time.
    pub unfinished: Unfinished,
    /// What to do with pods without a controller, which are not created again after the drain deletes them.
    pub bare_pods: LostPods,
    /// What to do with pods that have data in an emptyDir volume on disk or in an ephemeral volume, which is lost when the
    /// pod is deleted.
    pub local_data: LostPods,
    /// How long a drain waits for Jobs and builds to finish, in seconds. Default: 900.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finish_s: Option<u64>,
    /// Whether a Deployment with one replica gets its new pod before the old one is evicted. Default: true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub surge: Option<bool>,
}

impl Drain {
    /// `finish_s`, or its default.
    #[must_use]
    pub fn finish_limit_s(&self) -> u64 {
        self.finish_s.unwrap_or(900)
    }

    /// `surge`, or its default.
    #[must_use]
    pub fn allows_surge(&self) -> bool {
        self.surge.unwrap_or(true)
    }
}

impl Default for Drain {
    fn default() -> Self {
        Self {
            timeout_s: 300,
            grace_s: None,
            unfinished: Unfinished::default(),
            bare_pods: LostPods::Refuse,
            local_data: LostPods::Delete,
            finish_s: None,
            surge: None,
        }
    }
}

/// What to do with pods that are lost, or that lose data, when a node is drained.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum LostPods {
    /// The plan is refused and lists these pods. Nothing is changed.
    Refuse,
    /// These pods are deleted, by eviction like all other pods.
    Delete,
}

/// What to do with a node that is not drained in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Unfinished {
    /// The run stops at this node and lists the pods that remain. Run the command again to continue.
    #[default]
    Pause,
    /// The node stays unchanged, and the run continues with the other nodes.
    Skip,
    /// The pods that remain are deleted in spite of their disruption budgets.
    Force,
}

/// `[[upgrade.gates]]`: a check that must pass before the next wave, either a command or a URL.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Gate {
    /// The gate's name in plans and messages: a DNS label.
    pub name: String,
    /// A command for `sh -c` as root on a control plane, with `KUBECONFIG` set for kubectl. The gate passes with exit
    /// code 0.
    #[serde(default)]
    pub command: Option<String>,
    /// A URL that is requested from the machine that runs provision.
    #[serde(default)]
    pub url: Option<String>,
    /// The HTTP status with which the gate of a `url` passes. Default: 200.
    #[serde(default)]
    pub status: Option<u16>,
}

/// [`Gate`] as one of its forms.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GateCheck<'a> {
    /// A command on a control plane.
    Command(&'a str),
    /// An HTTP request.
    Http {
        /// The URL of the request.
        url: &'a str,
        /// The HTTP status with which the gate passes.
        status: u16,
    },
}

impl Gate {
    /// The form of this gate. `None` when it has no form or both, which validation refuses.
    #[must_use]
    pub fn check(&self) -> Option<GateCheck<'_>> {
        match (&self.command, &self.url) {
            (Some(command), None) if self.status.is_none() => Some(GateCheck::Command(command)),
            (None, Some(url)) => Some(GateCheck::Http { url, status: self.status.unwrap_or(200) }),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn share_of_nodes_is_rounded_down_to_at_least_one_node() {
        assert_eq!(Share::Percent(20).of(4), 1);
        assert_eq!(Share::Percent(20).of(9), 1);
        assert_eq!(Share::Percent(20).of(10), 2);
        assert_eq!(Share::Percent(99).of(10), 9);
        assert_eq!(Share::Percent(100).of(7), 7);
        assert_eq!(Share::Count(3).of(100), 3);
    }

    proptest! {
        #[test]
        fn percentage_of_nodes_is_the_largest_count_within_the_percentage(percent in 1u8..=100, total in 0usize..100_000) {
            let part = Share::Percent(percent).of(total);
            prop_assert!(part >= 1);
            prop_assert!(part == 1 || part * 100 <= total * usize::from(percent));
            prop_assert!((part + 1) * 100 > total * usize::from(percent));
        }

        #[test]
        fn share_of_nodes_reads_back_from_json(share in prop_oneof![
            (1u32..).prop_map(Share::Count), (1u8..=100).prop_map(Share::Percent)
        ]) {
            let json = serde_json::to_value(share).unwrap_or_default();
            prop_assert_eq!(serde_json::from_value::<Share>(json).ok(), Some(share));
        }

        #[test]
        fn share_of_nodes_parsed_from_text_is_at_most_100_percent(text in ".{0,6}|[0-9]{1,4}%") {
            if let Ok(share) = text.parse::<Share>() {
                prop_assert!(matches!(share, Share::Percent(1..=100)));
            }
        }
    }
}
