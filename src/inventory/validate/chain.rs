//! Validates `upgrade.through`, and the inventory at each of its versions.

use super::{arguments, dns, dual_stack, kubernetes, site, tuning};
use crate::core::version::KubeVersion;
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, at, under};
use crate::inventory::model::Inventory;

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    // Another rule reports a text that is not a version.
    let Ok(mut next) = inventory.cluster.version.parsed() else { return };
    for (index, text) in inventory.upgrade.through.iter().enumerate().rev() {
        let step = text.parse::<KubeVersion>().ok().filter(|step| step.major == next.major && step.minor >= OLDEST);
        let Some(step) = step.filter(|step| step.minor.checked_add(1) == Some(next.minor)) else {
            return found.push(Finding::error(
                under(&at(["upgrade", "through"]), index),
                format!("\"{}\" is not a supported release of the minor version before {next}", shown(text)),
                "list one release of each minor version below cluster.version, oldest first, or remove `through`",
            ));
        };
        let mut own = inventory.clone();
        own.cluster.version = text.as_str().into();
        let mut more = Vec::new();
        let rules = [arguments::check, dns::check, dual_stack::check, kubernetes::check, site::check, tuning::check];
        rules.into_iter().for_each(|rule| rule(&own, &mut more));
        more.retain(|new| found.iter().all(|old| (&old.path, old.severity) != (&new.path, new.severity)));
        found.extend(more.into_iter().map(|finding| Finding {
            message: format!("in the upgrade through {step}: {}", finding.message),
            help: format!("add this setting after the upgrade, or {}", finding.help),
            ..finding
        }));
        next = step;
    }
}

/// The oldest minor version to which provision upgrades.
const OLDEST: u32 = 20;
