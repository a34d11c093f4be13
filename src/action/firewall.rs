//! The firewall rules of a host.

pub(super) mod execute;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::cluster::state::files::file::text;
use crate::cluster::state::network::firewall::{loaded, loaded_probe, version_of};
use crate::cluster::state::network::site_firewall::SiteFirewall;
use crate::cluster::state::system::unit::is_as_wanted;
use crate::core::error::Result;
use crate::core::node_paths::{FIREWALL_RULES, FIREWALL_UNIT_FILE};
use crate::core::refusal::listed_up_to;
use crate::host::{Answer, Probe, Query, Script};

/// The unit that loads the firewall rules at boot.
pub const FIREWALL_UNIT: &str = "provision-firewall.service";
/// The maximum number of rules that the reason of a step names.
const MAX_RULES: usize = 12;

/// Load firewall rules. The host restores the previous rules by itself, unless provision reaches it over a new
/// connection, and the tests of the cluster pass.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LoadFirewall {
    /// The address of the host in the cluster.
    pub address: String,
    /// The complete rules, for `nft -f`.
    pub rules: String,
    /// Other hosts that test connections to this one, with the TCP ports.
    pub tests: BTreeMap<String, BTreeSet<u16>>,
    /// The control plane that tests the kubelet through the API. `None` when the host is not in the cluster.
    pub through: Option<String>,
    /// After how many seconds the host restores the previous rules.
    pub undo_s: u64,
}

#[async_trait]
impl Spec for LoadFirewall {
    fn title(&self) -> String {
        "load and test the firewall rules".to_owned()
    }
    // The probe reads the content of the file, so that the plan can show a diff.
    fn probes(&self) -> Vec<Probe> {
        vec![
            Probe::Content(FIREWALL_RULES.into()),
            Probe::Unit(FIREWALL_UNIT.into()),
            loaded_probe(version_of(&self.rules)),
        ]
    }
    fn is_done(&self, first: &Answer, answers: &[Answer]) -> bool {
        let [_, unit, table] = answers else { return false };
        text(first).as_ref() == Some(&self.rules)
            && is_as_wanted(unit, true, Some(true), &[])
            && matches!(loaded(table), Ok(Some(true)))
    }
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        let [first, _, table] = answers else { return None };
        let kept = text(first).as_ref() == Some(&self.rules);
        (kept && !matches!(loaded(table), Ok(Some(true))))
            .then(|| "the rules of the host's file are not loaded".to_owned())
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::load(ctx, host, self, notes).await
    }
}

/// Remove the firewall rules of provision, and the unit that loads them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemoveFirewall {}

#[async_trait]
impl Spec for RemoveFirewall {
    fn title(&self) -> String {
        "remove the firewall rules of provision".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::File(FIREWALL_UNIT_FILE.into()), Probe::File(FIREWALL_RULES.into()), loaded_probe("")]
    }
    fn is_done(&self, _: &Answer, answers: &[Answer]) -> bool {
        matches!(answers, [Answer::Absent, Answer::Absent, table] if matches!(loaded(table), Ok(None)))
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::remove(ctx, host).await
    }
}

/// Add rules to the firewall of the site, and remove the other rules that provision added.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OpenFirewall {
    /// The firewall. `None` only removes rules.
    pub firewall: Option<SiteFirewall>,
    /// See [`SiteFirewall::rules`].
    pub rules: Vec<String>,
}

impl OpenFirewall {
    fn arguments(&self) -> Vec<&str> {
        std::iter::once(self.firewall.map_or("", SiteFirewall::name))
            .chain(self.rules.iter().map(String::as_str))
            .collect()
    }
}

#[async_trait]
impl Spec for OpenFirewall {
    fn title(&self) -> String {
        match self.firewall {
            Some(firewall) => format!("allow hosts and pods in {}", firewall.name()),
            None => "remove added rules from the host's firewall".to_owned(),
        }
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Query::SiteFirewall.probe(&self.arguments())]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        first.output().is_ok_and(|differences| differences == "end\n")
    }
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        let stdout = answers.first()?.output().ok()?;
        let lines: BTreeSet<&str> = stdout.lines().collect();
        let missing: Vec<&String> =
            self.rules.iter().filter(|r| lines.contains(format!("missing {r}").as_str())).collect();
        let extra = lines.iter().filter(|line| line.starts_with("extra ")).count();
        let parts = [
            (!missing.is_empty()).then(|| format!("adds {}", listed_up_to(MAX_RULES, missing))),
            (extra > 0).then(|| format!("removes {extra} rules that provision added")),
        ];
        Some(parts.into_iter().flatten().collect::<Vec<_>>().join("; ")).filter(|all| !all.is_empty())
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        // ufw takes a part of a second for each rule.
        let timeout = Duration::from_secs(120 + 2 * self.rules.len() as u64);
        let changed =
            ctx.script(host, Script::SiteFirewall, &self.arguments(), timeout, "change the host's firewall").await;
        changed.map(drop).map_err(|e| {
            e.hint("`firewall-cmd --get-active-zones` or `ufw status` on the host shows the rules that conflict")
        })
    }
}
