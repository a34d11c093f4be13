//! Opens and verifies the file of a backup.

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use crate::backup::{Backup, Signed, identities, read, verify_signature};
use crate::bundle::{Hashed, SIGNATURE_SUFFIX};
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits;
use crate::inventory::{Inventory, Signer, expand_home};

/// The path of a backup's signature.
pub(super) fn signature_of(backup: &Path) -> PathBuf {
    let mut name = backup.file_name().unwrap_or_default().to_owned();
    name.push(SIGNATURE_SUFFIX);
    backup.with_file_name(name)
}

/// How to open a backup.
pub struct Opening<'a> {
    /// The file with the secret age key.
    pub identity: Option<&'a Path>,
    /// Whether a backup without a signature of `signers` is accepted.
    pub allow_unsigned: bool,
    pub signers: &'a [Signer],
}

impl<'a> Opening<'a> {
    /// With the signers of the inventory.
    #[must_use]
    pub fn new(identity: Option<&'a Path>, allow_unsigned: bool, inv: &'a Inventory) -> Self {
        Self { identity, allow_unsigned, signers: &inv.backup.signers }
    }
}

/// Reads the backup and writes its snapshot to an unnamed temporary file. The digest of the bytes that were read must
/// match the verified one. Also returns who signed the backup, as text.
pub(in crate::ops::etcd) fn open(path: &Path, opening: &Opening<'_>) -> Result<(Backup, File, String)> {
    let Opening { identity, allow_unsigned, signers } = *opening;
    let reading = |path: &Path| format!("failed to read {}", path.display());
    let keys = match identity {
        Some(file) => {
            let file = expand_home(file);
            let text = crate::core::text::read(&file).map_err(|e| Error::invalid(reading(&file)).source(e))?;
            identities(&text)?
        }
        None => Vec::new(),
    };
    let opened = || File::open(path).map_err(|e| Error::invalid(reading(path)).source(e));
    let signed = signature(path, opened()?, signers)?;
    let mut input = Hashed::new(opened()?);
    let mut snapshot = tempfile::tempfile().context(|| "failed to create a file for the snapshot".into())?;
    let (words, wanted) = match signed {
        Some(Signed::By(name, digest)) => (format!("signed by {name}"), Some(digest)),
        unsigned => {
            let words = not_signed(&unsigned, signers);
            if !allow_unsigned {
                return Err(Error::refused(format!("{} is {words}; no host was changed", path.display()))
                    .hint("anyone who has a public key of [backup] recipients can create such a file; pass --allow-unsigned if you verified its origin by other means")
                    .hint("add the signer to [[backup.signers]] of the inventory: `provision etcd signers` prints the keys of the control planes"));
            }
            (words, None)
        }
    };
    let backup = read(BufReader::new(&mut input), &keys, &mut snapshot)?;
    let digest = input.finish().context(|| reading(path))?;
    if wanted.is_some_and(|wanted| wanted != digest) {
        return Err(Error::invalid(format!("{} was changed while it was read; no host was changed", path.display())));
    }
    Ok((backup, snapshot, words))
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
