//! Opens and verifies the file of a backup.

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use crate::backup::{Backup, Signed, identities, read, verify_signature};
use crate::bundle::{Hashed, SIGNATURE_SUFFIX};
use crate::cluster::encryption::Readers;
use crate::core::error::{Context as _, Error, Result};
use crate::core::{limits, text};
use crate::inventory::{Inventory, Signer, expand_home};

/// The path of a backup's signature.
pub(super) fn signature_of(backup: &Path) -> PathBuf {
    let mut name = backup.file_name().unwrap_or_default().to_owned();
    name.push(SIGNATURE_SUFFIX);
    backup.with_file_name(name)
}

/// How to open a backup.
pub struct Opening<'a> {
    /// The file with the secret age key, if the user names one.
    identity: Option<PathBuf>,
    /// Whether a backup of unknown origin is accepted.
    pub allow_unsigned: bool,
    inv: &'a Inventory,
}

impl<'a> Opening<'a> {
    /// With the signers and the keys of the inventory.
    #[must_use]
    pub fn new(identity: Option<&Path>, allow_unsigned: bool, inv: &'a Inventory) -> Self {
        Self { identity: identity.map(expand_home), allow_unsigned, inv }
    }

    /// The secret key that the user names, or else that beside the recipients of the inventory.
    pub(in crate::ops::etcd) fn identity(&self) -> Option<PathBuf> {
        self.identity.clone().or_else(|| self.inv.backup_identity())
    }
}

/// The keys for Secrets, if they prove the origin of an encrypted backup that contains them. Reading or changing a
/// part of such a backup needs its secret key, so only the cluster or a holder of that key can have written it. An
/// inventory with signers accepts only their signatures.
pub(super) fn proving_keys(inv: &Inventory) -> Option<(&str, Readers)> {
    let file = inv.encryption_file().filter(|_| inv.backup.signers.is_empty())?;
    Some((&file.path, Readers::read(file.content.as_ref()?.expose())?))
}

fn has_key_of(inv: &Inventory, backup: &Backup) -> bool {
    let Some((path, own)) = proving_keys(inv) else { return false };

    let file = backup.files.iter().find(|(name, _)| name == path);
    let readers = file.and_then(|(_, content)| Readers::read(str::from_utf8(content).ok()?));
    readers.is_some_and(|readers| readers.shares_key_with(&own))
}

fn unknown_origin(inv: &Inventory, path: &Path, words: &str) -> Error {
    let keys = format!("if the cluster has a directory {}, copy it beside the inventory", inv.keys_dir().display());
    let refusal = Error::refused(format!("{} is {words}; no host was changed", path.display()));

    inv.protection.lacks_encryption_key.then_some(keys).into_iter().fold(refusal, Error::hint)
        .hint("anyone who has a public key of [backup] recipients can create such a file; pass --allow-unsigned if you verified its origin by other means")
        .hint("add the signer to [[backup.signers]] of the inventory: `provision etcd signers` prints the keys of the control planes")
}

/// Reads the backup and writes its snapshot to an unnamed temporary file. The digest of the bytes that were read must
/// match the verified one. Also returns who signed the backup, as text.
pub(in crate::ops::etcd) fn open(path: &Path, opening: &Opening<'_>) -> Result<(Backup, File, String)> {
    let Opening { identity, allow_unsigned, inv } = opening;
    let reading = |path: &Path| format!("failed to read {}", path.display());
    // With a key, a backup must be encrypted.
    let identity = if path.extension().is_some_and(|end| end == "tar") { identity.clone() } else { opening.identity() };
    let keys = match &identity {
        Some(file) => identities(&text::read(file).map_err(|e| Error::invalid(reading(file)).source(e))?)?,
        None => Vec::new(),
    };

    let opened = || File::open(path).map_err(|e| Error::invalid(reading(path)).source(e));
    let signers = &inv.backup.signers;
    let (words, wanted) = match signature(path, opened()?, signers)? {
        Some(Signed::By(name, digest)) => (format!("signed by {name}"), Some(digest)),
        unsigned => (not_signed(&unsigned, signers), None),
    };
    let needs_key = wanted.is_none() && !allow_unsigned;
    if needs_key && proving_keys(inv).is_none() {
        return Err(unknown_origin(inv, path, &words));
    }

    let mut input = Hashed::new(opened()?);
    let mut snapshot = tempfile::tempfile().context(|| "failed to create a file for the snapshot".into())?;
    let backup = read(BufReader::new(&mut input), &keys, &mut snapshot)?;
    let digest = input.finish().context(|| reading(path))?;
    if wanted.is_some_and(|wanted| wanted != digest) {
        return Err(Error::invalid(format!("{} was changed while it was read; no host was changed", path.display())));
    }

    match needs_key {
        false => Ok((backup, snapshot, words)),
        true if !keys.is_empty() && has_key_of(inv, &backup) => {
            Ok((backup, snapshot, "written with the site's key for Secrets".into()))
        }
        true => Err(unknown_origin(inv, path, &words)),
    }
}

/// Verifies the signature file of a backup. `None` when there is no such file.
fn signature(path: &Path, backup: File, signers: &[Signer]) -> Result<Option<Signed>> {
    let beside = signature_of(path);
    let reading = || format!("failed to read {}", beside.display());
    let bytes = match limits::read(&beside, limits::SIGNATURE) {
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        other => other.context(reading)?,
    };
    let verified = verify_signature(BufReader::new(backup), &bytes, signers);
    verified.context(|| format!("{} does not sign this backup; no host was changed", beside.display())).map(Some)
}

fn not_signed(found: &Option<Signed>, signers: &[Signer]) -> String {
    match found {
        Some(Signed::UnknownKey(id)) if signers.is_empty() => {
            format!("signed by key {id}, and the inventory has no [[backup.signers]]")
        }
        Some(Signed::UnknownKey(id)) => format!("signed by key {id}, which is not in [[backup.signers]]"),
        _ => "not signed".into(),
    }
}
