//! The journals of a lab, which a later lab of the same name would show as its own.

use std::path::PathBuf;

use crate::core::Event;
use crate::core::error::{Context as _, Result};
use crate::engine::{Entry, verify_journal};

/// Removes those of the journals that record a login with the lab's key. A real cluster may have the name of the lab.
pub fn remove_journals(journals: &[PathBuf], fingerprint: &str) -> Result<()> {
    let is_login = |entry: &Entry| matches!(&entry.event, Event::LoggedIn { key: Some(key), .. } if key == fingerprint);
    for path in journals {
        if verify_journal(path).is_ok_and(|journal| journal.entries.iter().any(is_login)) {
            std::fs::remove_file(path).context(|| format!("failed to remove {}", path.display()))?;
        }
    }
    Ok(())
}
