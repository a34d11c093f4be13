//! Refuses to take the power from a host while an earlier run still changes it.

use super::Site;
use crate::action::execute::turn::{change_probes, running_change};
use crate::cluster::facts::observe;
use crate::core::error::{Error, Result};
use crate::core::node_paths::PACKAGE_UPDATE;
use crate::host::{Answer, Probe};

/// Errors (`Refused`): a change of an earlier run still runs on one of these hosts, or its update of packages was
/// interrupted. Such a host may have half a kernel.
pub(super) async fn refuse_earlier_change<'a>(site: &Site<'_>, names: impl Iterator<Item = &'a String>) -> Result<()> {
    let (units, record) = (change_probes(), Probe::Content(PACKAGE_UPDATE.into()));
    let probes: Vec<Probe> = units.iter().chain([&record]).cloned().collect();
    let asked = names.map(|name| (name.clone(), probes.clone())).collect();
    for (name, answers) in observe(site.hosts, &asked, site.env.probing.concurrency).await? {
        let states: Vec<Answer> = units.iter().filter_map(|unit| answers.get(unit).cloned()).collect();
        if let Some(unit) = running_change(&states).map_err(|e| e.on(&name))? {
            return Err(Error::refused(format!(
                "{unit}, which an earlier run started, still runs; nothing was changed"
            ))
            .on(name)
            .hint("run `provision apply` to its end, then run this command again"));
        }
        let has_ended = match answers.get(&record) {
            Some(Answer::Absent) => true,
            Some(Answer::File(file)) => file.content.as_ref().is_some_and(|text| text.ends_with(b".\n")),
            _ => false,
        };
        if !has_ended {
            return Err(Error::refused(
                "an update of packages did not finish, so the host may not boot; nothing was changed",
            )
            .on(name)
            .hint("run `provision apply` to its end, then run this command again"));
        }
    }
    Ok(())
}
