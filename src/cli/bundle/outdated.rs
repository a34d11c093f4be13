//! `provision bundle outdated`

use std::path::Path;

use crate::bundle::Lock;
use crate::bundle::outdated::{Part, Update, outdated};
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;
use crate::report::streams::field;

pub(super) async fn show(inv: &Inventory, lock: &Path) -> Result<()> {
    let parts = outdated(inv, &Lock::load(lock)?).await?;
    field("parts", serde_json::json!(parts));

    for Part { name, locked, updates, error } in &parts {
        if updates.is_empty() {
            let state = error.as_ref().map_or("up to date".to_owned(), |why| format!("unknown: {why}"));
            println!("{name:<24} {locked:<10} {state}");
        }
        for Update { line, table, .. } in updates {
            println!("{name:<24} {locked:<10} {line} in {table}");
        }
    }

    match parts.iter().filter(|part| part.error.is_some()).count() {
        0 => Ok(()),
        count => Err(Error::failed(format!("failed to list the releases of {count} parts"))
            .hint("a mirror in [sources] needs listings of its directories, and the stable-1.N.txt of Kubernetes")),
    }
}
