//! `provision etcd snapshot`

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use crate::backup::Drilled;
use crate::bundle::SigningKey;
use crate::cli::bundle::sign::open_key;
use crate::cli::shared::{Global, InventoryArg, PasswordArg, load};
use crate::core::error::Result;
use crate::core::node_paths::BACKUP_SIGNING_KEY;
use crate::ops::etcd::{Written, back_up};
use crate::report::Format;

/// `provision etcd snapshot`
#[derive(Debug, Clone, Args)]
pub struct Snapshot {
    /// The inventory; its `[backup]` names who can read it
    #[command(flatten)]
    inventory: InventoryArg,
    /// The directory of the backups
    #[arg(short, long, value_name = "DIR", default_value = "backups")]
    out: PathBuf,
    /// The secret key that signs the backup, of `provision bundle keygen` or of minisign, for an inventory with
    /// [[backup.signers]]
    #[arg(long, value_name = "FILE", conflicts_with = "here")]
    key: Option<PathBuf>,
    /// The key's password
    #[command(flatten)]
    password: PasswordArg,
    /// Print the steps and change nothing
    #[arg(long)]
    dry_run: bool,
    /// This program runs on that control plane itself, as root: nothing goes over SSH
    #[arg(long, value_name = "NAME", hide = true)]
    here: Option<String>,
}

pub(super) async fn snapshot(args: &Snapshot, global: &Global) -> Result<ExitCode> {
    let (path, out, here) = (&args.inventory.inventory, args.out.as_path(), args.here.as_deref());
    let inv = match here {
        // The warnings about the inventory concern SSH, which is not used here. `apply` wrote all its settings.
        Some(_) => crate::inventory::load_without_defaults(path)?.inventory,
        None => load(path)?,
    };
    let key = async {
        match (&args.key, here) {
            (Some(key), _) => open_key(key, &args.password).await.map(Some),
            (None, Some(_)) => SigningKey::of_machine(Path::new(BACKUP_SIGNING_KEY)).map(Some),
            (None, None) => Ok(None),
        }
    };
    let written = back_up((&global.env(&inv), &inv), out, here, key, args.dry_run).await?;
    let Some(Written { file, size, manifest, key, removed, drilled }) = written else { return Ok(ExitCode::SUCCESS) };
    if global.format == Format::Json {
        let report = json!({ "file": file, "size": size, "encrypted": !inv.backup.recipients.is_empty(), "signed_by": key.as_ref().map(|k| k.public().id()), "manifest": manifest, "removed": removed });
        println!("{report:#}");
    } else {
        for old in removed {
            println!("removed {}", out.join(old).display());
        }
        let of = &manifest.snapshot;
        println!(
            "{}: {size} bytes, etcd's revision {}, {} keys, from {}",
            file.display(),
            of.revision,
            of.keys,
            manifest.node
        );
    }
    Ok(drilled.as_ref().map_or(ExitCode::SUCCESS, reported))
}

/// Prints the result of the drill of a scheduled backup. Only a snapshot that cannot be restored is a failure.
fn reported(drilled: &Drilled) -> ExitCode {
    match drilled {
        Drilled::Proved { revision, keys } => {
            eprintln!("the snapshot was restored into an etcd of its own: revision {revision}, {keys} current keys");
            ExitCode::SUCCESS
        }
        Drilled::Skipped { reason } => {
            eprintln!("Warning: the backup is complete, but not proved: {reason}");
            ExitCode::SUCCESS
        }
        Drilled::Failed { reason } => {
            eprintln!("Error: the backup is kept, but an etcd did not start from its snapshot: {reason}");
            eprintln!("Hint: check the disk and the memory of this host, and create another backup");
            ExitCode::FAILURE
        }
    }
}
