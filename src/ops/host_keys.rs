//! Records the keys of hosts for which none is recorded.

use std::fs::{DirBuilder, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use futures::future::join_all;

use super::driver::env::{Console, together};
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits;
use crate::host::ssh::{SshConnector, SshOptions, UnknownKey};
use crate::inventory::{Inventory, Node};

/// The result of reading the keys of all hosts once.
#[derive(Default)]
struct Round {
    keys: Vec<UnknownKey>,
    errors: Vec<Error>,
}

/// Shows the unknown keys, and appends them to known_hosts after a confirmation. Returns them.
///
/// Errors: the user does not confirm (`Refused`); a host does not answer, or its key has changed (`Unreachable`). The
/// keys of the other hosts are recorded before.
pub async fn record_host_keys(
    console: &dyn Console,
    inv: &Inventory,
    known_hosts: Option<PathBuf>,
    yes: bool,
) -> Result<Vec<UnknownKey>> {
    let usual = SshOptions::default();
    let file = known_hosts.unwrap_or_else(|| usual.known_hosts.clone());
    let connector = SshConnector::new(SshOptions { known_hosts: file.clone(), ..usual });
    let nodes = inv.machines();

    // A further round reaches the hosts behind a jump host with a password.
    let mut recorded = Vec::new();
    loop {
        let Round { keys, errors } = read_keys(&connector, &nodes).await?;
        if keys.is_empty() {
            return if errors.is_empty() { Ok(recorded) } else { Err(together(errors, nodes.len())) };
        }
        if keys.iter().any(|key| recorded.contains(key)) {
            return Err(Error::failed(format!("{} does not keep the keys", file.display()))
                .hint("name a plain file in UTF-8 with --known-hosts"));
        }

        refuse_utf16(&file)?;

        errors.iter().for_each(|error| console.message(&format!("Warning: {}", error.in_short())));
        keys.iter().for_each(|key| console.message(&format!("{:<24} {}", key.name, key.fingerprint)));
        if !yes {
            confirm(console, &file)?;
        }
        append(&file, &keys).context(|| format!("failed to write {}", file.display()))?;
        recorded.extend(keys);
    }
}

async fn read_keys(connector: &SshConnector, nodes: &[Node]) -> Result<Round> {
    let mut round = Round::default();
    // The first host shows the key of the jump host that the others share.
    let (first, others) = nodes.split_at(nodes.len().min(1));
    for part in [first, others] {
        let results =
            join_all(part.iter().map(|node| connector.unknown_keys(&node.name, &node.ssh, &round.keys))).await;
        for result in results {
            match result {
                Ok(keys) => keys.into_iter().try_for_each(|key| round.add(key))?,
                Err(error) => round.errors.push(error),
            }
        }
    }
    Ok(round)
}

impl Round {
    fn add(&mut self, key: UnknownKey) -> Result<()> {
        match self.keys.iter().find(|other| other.name == key.name) {
            None => self.keys.push(key),
            Some(other) if *other == key => {}
            Some(_) => {
                return Err(Error::unreachable(format!(
                    "{} showed two different keys; neither was recorded",
                    key.name
                ))
                .hint("if these are two hosts, give each its host_key in the inventory"));
            }
        }
        Ok(())
    }
}

/// Lines in UTF-8 would make such a file unreadable.
fn refuse_utf16(file: &Path) -> Result<()> {
    let bytes = limits::read(file, limits::KNOWN_HOSTS).unwrap_or_default();
    if !matches!(bytes[..], [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) {
        return Ok(());
    }
    Err(Error::invalid(format!("{} is in UTF-16, which ssh cannot read; no key was recorded", file.display()))
        .hint("save it as UTF-8, or name another file with --known-hosts"))
}

fn confirm(console: &dyn Console, file: &Path) -> Result<()> {
    let question =
        format!("Compare them with `ssh-keygen -lf` on the hosts. Record them in {}? [y/N] ", file.display());
    if console.is_terminal() && matches!(console.answer(&question)?.as_str(), "y" | "yes") {
        return Ok(());
    }
    Err(Error::refused("these keys were not confirmed, and are not recorded").hint("compare them, then pass --yes"))
}

fn append(file: &Path, keys: &[UnknownKey]) -> std::io::Result<()> {
    if let Some(dir) = file.parent() {
        DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    }

    // The last line may have no end.
    let start = if file.exists() { "\n" } else { "" };
    let lines: String = keys.iter().map(|key| format!("{} {}\n", key.name, key.key)).collect();
    OpenOptions::new().append(true).create(true).mode(0o600).open(file)?.write_all(format!("{start}{lines}").as_bytes())
}
