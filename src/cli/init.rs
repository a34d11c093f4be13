//! `provision init [DIR]`

use std::fs::OpenOptions;
use std::io::{ErrorKind, Write};
use std::path::Path;

use clap::ValueEnum;

use crate::core::error::{Context, Error, Result};
use crate::core::write_private;
use crate::inventory::{SAMPLE, parse, production_sample};
use crate::ops::encryption_configuration;

/// The content of a new inventory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum InitProfile {
    /// Kubernetes alone
    Cluster,
    /// Kubernetes with the platform of a production cluster
    Production,
}

/// The name of the file that is written.
const FILE: &str = "inventory.toml";
/// The file with the key for Secrets, which the sample names.
const KEY_FILE: &str = "encryption.yaml";

/// Writes a commented sample to `dir/inventory.toml` and a new key for Secrets next to it, and prints the next commands.
/// Creates `dir` if it does not exist.
///
/// # Errors
/// [`crate::core::error::Kind::Refused`] when the file exists; [`crate::core::error::Kind::Failed`] when it cannot be written.
pub fn init(dir: &Path, profile: InitProfile) -> Result<()> {
    let path = dir.join(FILE);
    std::fs::create_dir_all(dir).context(|| format!("failed to create the directory {}", dir.display()))?;
    // `create_new` never overwrites a file, not even when two commands run at the same time.
    let mut file = OpenOptions::new().write(true).create_new(true).open(&path).map_err(|e| match e.kind() {
        ErrorKind::AlreadyExists => Error::refused(format!("{} already exists", path.display()))
            .hint("edit it, or name another directory: provision init DIR"),
        _ => Error::failed(format!("failed to write {}", path.display())).source(e),
    })?;
    let text = match profile {
        InitProfile::Cluster => SAMPLE.to_owned(),
        InitProfile::Production => production_sample(),
    };
    file.write_all(text.as_bytes()).context(|| format!("failed to write {}", path.display()))?;
    // The file of an earlier inventory here may be the key of a cluster.
    let key = dir.join(KEY_FILE);
    if !key.exists() {
        write_private(&key, encryption_configuration()?.expose().as_bytes())?;
    }
    let (path, key) = (path.display(), key.display());
    let notes = parse(&text).map(|loaded| loaded.inventory.notes_on_packages()).unwrap_or_default();
    let next = format!(
        "wrote {path}\nwrote {key}: the key that encrypts Secrets in etcd; keep it secret, and keep a copy\n{notes}Next: add your hosts to it, then run\n  provision validate -i {path}\n  provision bundle lock \
         -i {path}\n  provision bundle build -i {path}\n  provision bundle keygen -o release    (and add the key that \
         it prints to [trust])\n  provision bundle sign bundle --key release.key\n  provision plan -i {path} -b \
         bundle\n  provision apply -i {path} -b bundle"
    );
    writeln!(std::io::stdout(), "{next}").context(|| "failed to write to stdout".into())
}
