//! `provision etcd signers`, and the command that it runs on control planes

use std::path::Path;

use serde_json::json;

use crate::bundle::SigningKey;
use crate::cli::shared::{Global, load};
use crate::core::error::Result;
use crate::core::node_paths::BACKUP_SIGNING_KEY;
use crate::inventory::PublicKey;
use crate::ops::etcd;
use crate::report::Format;

/// Prints the public key. Creates the key pair first if it does not exist.
pub(super) fn signing_key() -> Result<()> {
    println!("{}", SigningKey::of_machine(Path::new(BACKUP_SIGNING_KEY))?.public());
    Ok(())
}

/// Prints the public keys of all control planes as tables for the inventory.
pub(super) async fn signers(path: &Path, global: &Global) -> Result<()> {
    let inv = load(path)?;
    let found = etcd::signers(&global.env(&inv), &inv).await?;
    if global.format == Format::Json {
        let of = |(name, key): &(String, PublicKey)| json!({ "name": name, "key": key.to_string() });
        println!("{:#}", json!({ "signers": found.iter().map(of).collect::<Vec<_>>() }));
    } else {
        for (name, key) in found {
            println!("[[backup.signers]]\nname = \"{name}\"\nkey = \"{key}\"\n");
        }
    }
    Ok(())
}
