//! The components whose older version must not run on the data of a newer one. A backup has their objects, and not
//! their volumes.

use chrono::{DateTime, Utc};

use crate::cluster::state::{releases_probe, updated_releases};
use crate::core::error::{Error, Result};
use crate::ops::Site;

/// The warning about these components, when they may have changed since `taken_at`.
///
/// Errors (`Refused`): one is known to have changed, and `is_allowed` is false.
pub(super) async fn older_components(site: &Site<'_>, taken_at: &str, is_allowed: bool) -> Result<Option<String>> {
    let entries = site.inv.declared_components();
    let mut entries: Vec<_> = entries.iter().filter(|entry| entry.never_roll_back).collect();
    if entries.is_empty() {
        return Ok(None);
    }

    let updated = changed_since(site, taken_at).await;
    if let Some(updated) = &updated {
        entries.retain(|entry| updated.contains(&format!("{}/{}", entry.namespace, entry.name)));
    }
    let names = entries.iter().map(|entry| entry.name.as_str()).collect::<Vec<_>>().join(", ");
    let danger = format!("the restore returns {names} to the version of the backup, which may damage newer data");

    match updated {
        None => Ok(Some(format!("unless they are unchanged since the backup, {danger}"))),
        Some(_) if entries.is_empty() => Ok(None),
        Some(_) if is_allowed => Ok(Some(danger)),
        Some(_) => Err(Error::refused(format!("{danger}; nothing was changed")).hint(
            "use a backup from after their last change; or back up their volumes, and pass --allow-older-components",
        )),
    }
}

/// The releases that were changed after this time. `None` when that is unknown, as in an outage.
async fn changed_since(site: &Site<'_>, time: &str) -> Option<Vec<String>> {
    let since: DateTime<Utc> = time.parse().ok()?;
    let answer = site.probes().probe(site.facts.api_host.as_ref()?, releases_probe()).await.ok()?;

    updated_releases(&answer, since)
}
