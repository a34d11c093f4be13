//! The format of a backup: a tar, encrypted with age when there are recipients. Common tools can read both without
//! provision.

use std::io::{Read, Write};
use std::str::FromStr as _;

use age::x25519;
use secrecy::ExposeSecret as _;
use secrecy::zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

use super::configured::Configured;
use super::manifest::{BackupManifest, KUBEADM_CONFIG, SNAPSHOT, entry_name};
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits::{self, BACKUP_ENTRY};
use crate::core::secret::SecretText;
use crate::inventory::Recipient;

const BLOCK: usize = 512;
const MANIFEST: &str = "manifest.json";

/// Creates a secret key.
#[must_use]
#[expect(deprecated, reason = "see `Recipient`")]
pub fn new_identity() -> x25519::Identity {
    x25519::Identity::generate()
}

/// Returns the secret keys in an identity file as `age-keygen` writes it. Errors never show the text.
pub fn identities(text: &str) -> Result<Vec<x25519::Identity>> {
    let lines = text.lines().map(str::trim).filter(|l| !l.is_empty() && !l.starts_with('#'));
    let all: Option<Vec<x25519::Identity>> = lines.map(|l| x25519::Identity::from_str(l).ok()).collect();
    all.filter(|all| !all.is_empty()).ok_or_else(|| {
        Error::invalid("the identity file has no secret age key")
            .hint("name the file that `age-keygen -o FILE` wrote: it has lines that begin with AGE-SECRET-KEY-1")
    })
}

/// The text of a file with a new secret key, as `age-keygen` writes it, and the public key.
#[must_use]
pub fn new_identity_file() -> (SecretText, String) {
    let identity = new_identity();
    let recipient = identity.to_public().to_string();

    (format!("# public key: {recipient}\n{}\n", identity.to_string().expose_secret()).into(), recipient)
}

/// A writer that encrypts with age when it has recipients.
pub enum Encrypting<W: Write> {
    Plain(W),
    Age(age::stream::StreamWriter<W>),
}

impl<W: Write> Encrypting<W> {
    pub fn new(out: W, recipients: &[Recipient]) -> Result<Self> {
        if recipients.is_empty() {
            return Ok(Self::Plain(out));
        }
        let named = recipients.iter().map(|r| r as &dyn age::Recipient);
        let encryptor = age::Encryptor::with_recipients(named).context(encrypting)?;
        Ok(Self::Age(encryptor.wrap_output(out).context(encrypting)?))
    }

    /// Writes the last block, without which age cannot read the file.
    pub fn finish(self) -> std::io::Result<W> {
        match self {
            Self::Plain(out) => Ok(out),
            Self::Age(out) => out.finish(),
        }
    }
}

impl<W: Write> Write for Encrypting<W> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        match self {
            Self::Plain(out) => out.write(bytes),
            Self::Age(out) => out.write(bytes),
        }
    }
    fn flush(&mut self) -> std::io::Result<()> {
        match self {
            Self::Plain(out) => out.flush(),
            Self::Age(out) => out.flush(),
        }
    }
}

/// Writes a backup entry by entry.
pub struct Writer<W: Write> {
    out: Encrypting<W>,
    left: u64,
    padding: usize,
}

impl<W: Write> Writer<W> {
    /// Starts a backup. Without recipients it is a plain tar.
    pub fn new(out: W, recipients: &[Recipient]) -> Result<Self> {
        Ok(Self { out: Encrypting::new(out, recipients)?, left: 0, padding: 0 })
    }

    /// Starts an entry of `size` bytes. Its content follows with [`Self::data`].
    pub fn entry(&mut self, name: &str, size: u64, mtime: u64) -> Result<()> {
        self.end_entry()?;
        let mut header = tar::Header::new_ustar();
        header.set_path(name).context(writing)?;
        header.set_size(size);
        header.set_mode(0o600);
        header.set_mtime(mtime);
        header.set_cksum();
        self.raw(header.as_bytes())?;
        self.left = size;
        self.padding = (BLOCK - usize::try_from(size % BLOCK as u64).unwrap_or(0)) % BLOCK;
        Ok(())
    }

    /// Writes the next part of the entry.
    pub fn data(&mut self, bytes: &[u8]) -> Result<()> {
        self.left = self
            .left
            .checked_sub(bytes.len() as u64)
            .ok_or_else(|| Error::failed("failed to write the backup: an entry is longer than it was announced"))?;
        self.raw(bytes)
    }

    /// Writes the manifest, which must be the first entry.
    pub fn manifest(&mut self, manifest: &BackupManifest, mtime: u64) -> Result<()> {
        let text = serde_json::to_vec_pretty(manifest).context(writing)?;
        self.whole(MANIFEST, &text, mtime)
    }

    /// Writes a complete entry.
    pub fn whole(&mut self, name: &str, content: &[u8], mtime: u64) -> Result<()> {
        self.entry(name, content.len() as u64, mtime)?;
        self.data(content)
    }

    /// Ends the backup and returns the writer.
    pub fn finish(mut self) -> Result<W> {
        self.end_entry()?;
        self.raw(&[0; 2 * BLOCK])?;
        self.out.finish().context(writing)
    }

    fn end_entry(&mut self) -> Result<()> {
        if self.left > 0 {
            return Err(Error::failed("failed to write the backup: an entry is shorter than it was announced"));
        }
        let padding = std::mem::take(&mut self.padding);
        self.raw(&[0; BLOCK][..padding])
    }

    fn raw(&mut self, bytes: &[u8]) -> Result<()> {
        self.out.write_all(bytes).context(writing)
    }
}

fn writing() -> String {
    "failed to write the backup".into()
}

fn encrypting() -> String {
    "failed to encrypt the archive".into()
}

/// The content of a backup without the snapshot. The files are wiped from memory when this value is dropped.
pub struct Backup {
    pub manifest: BackupManifest,
    /// The path on the node and the content of each file. The content is secret.
    pub files: Vec<(String, Vec<u8>)>,
    pub configured: Configured,
}

impl Zeroize for Backup {
    fn zeroize(&mut self) {
        for (_, content) in &mut self.files {
            content.zeroize();
        }
    }
}

impl Drop for Backup {
    fn drop(&mut self) {
        self.zeroize();
    }
}

impl ZeroizeOnDrop for Backup {}

/// Reads a complete backup, encrypted or not, and verifies every digest. The snapshot is written to `snapshot`.
///
/// Errors: the backup is damaged; there are `identities`, but it is not encrypted; or it is encrypted for other keys.
pub fn read(input: impl Read, identities: &[x25519::Identity], snapshot: &mut impl Write) -> Result<Backup> {
    let mut input = std::io::BufReader::new(input);
    let start = std::io::BufRead::fill_buf(&mut input).context(|| "failed to read the backup".into())?;
    if !start.starts_with(b"age-encryption.org/") {
        if !identities.is_empty() {
            return Err(Error::invalid("the backup is not encrypted, and --identity says that it is").hint(
                "anyone could have created it; if it was taken without recipients and you know where it comes from, run without --identity",
            ));
        }
        return entries(input, snapshot);
    }
    if identities.is_empty() {
        return Err(
            Error::invalid("the backup is encrypted").hint("name the file with your secret age key: --identity FILE")
        );
    }
    // age reads its header without a limit. The last line of the header starts with three hyphens.
    let mut header = Vec::new();
    input
        .by_ref()
        .take(BACKUP_ENTRY.most + 1)
        .read_to_end(&mut header)
        .context(|| "failed to read the backup".into())?;
    let length = header.windows(5).position(|bytes| bytes == b"\n--- ").unwrap_or(header.len());
    BACKUP_ENTRY.check(length as u64).map_err(|e| Error::beyond("the header of the backup", e))?;
    let decryptor = age::Decryptor::new(header.as_slice().chain(input))
        .map_err(|e| Error::invalid("the backup is not an age file").source(e))?;
    let keys = identities.iter().map(|i| i as &dyn age::Identity);
    let plain = decryptor.decrypt(keys).map_err(|e| {
        Error::invalid("the backup cannot be decrypted")
            .source(e)
            .hint("name the file with the secret key of one of its recipients")
    })?;
    entries(plain, snapshot)
}

fn entries(input: impl Read, snapshot: &mut impl Write) -> Result<Backup> {
    let broken = |e: std::io::Error| Error::invalid("the backup is damaged").source(e);
    let damaged = |what: &str| Error::invalid(format!("the backup is damaged: {what}"));
    let mut archive = tar::Archive::new(input);
    let mut backup: Option<Backup> = None;
    let mut has_snapshot = false;
    // A backup has no extended headers, which the tar reader would read without a limit.
    for entry in archive.entries().map_err(broken)?.raw(true) {
        let mut entry = entry.map_err(broken)?;
        let name = entry.path().map_err(broken)?.to_string_lossy().into_owned();
        let Some(Backup { manifest: of, files, configured }) = &mut backup else {
            if name != MANIFEST {
                return Err(Error::invalid("this is not a backup of provision: it has no manifest"));
            }
            backup = Some(Backup {
                manifest: BackupManifest::parse(&small(&mut entry, &name)?)?,
                files: Vec::new(),
                configured: Configured::default(),
            });
            continue;
        };
        if (name == SNAPSHOT && has_snapshot) || files.iter().any(|(path, _)| entry_name(path) == name) {
            return Err(damaged(&format!("the entry {name:?} is there twice")));
        }
        if name == SNAPSHOT {
            let mut hashed = Hashing { inner: &mut *snapshot, hash: sha2::Sha256::default() };
            let size = std::io::copy(&mut entry, &mut hashed).map_err(broken)?;
            if size != of.snapshot.size
                || Digest::from_hash(sha2::Digest::finalize(hashed.hash).as_ref()) != of.snapshot.digest
            {
                return Err(damaged("the snapshot is not what the manifest says"));
            }
            has_snapshot = true;
        } else if let Some(file) = of.files.iter().find(|f| entry_name(&f.path) == name) {
            let mut content = small(&mut entry, &name)?;
            if Digest::of(&content) != file.digest {
                return Err(damaged(&format!("{} is not what the manifest says", file.path)));
            }
            files.push((file.path.clone(), std::mem::take(&mut *content)));
        } else if name == KUBEADM_CONFIG {
            *configured = Configured::read(&small(&mut entry, &name)?);
        } else {
            return Err(damaged(&format!("an entry {name:?} that the manifest does not name")));
        }
    }
    let backup = backup.ok_or_else(|| damaged("it is empty"))?;
    if !has_snapshot || backup.files.len() != backup.manifest.files.len() {
        return Err(damaged("it ends too early"));
    }
    Ok(backup)
}

fn small(entry: &mut tar::Entry<'_, impl Read>, name: &str) -> Result<Zeroizing<Vec<u8>>> {
    let size = entry.size();
    let content = limits::read_from(entry, size, BACKUP_ENTRY).map(Zeroizing::new);
    content.map_err(|e| Error::invalid(format!("the backup is damaged: failed to read {name}")).source(e))
}

struct Hashing<'a, W> {
    inner: &'a mut W,
    hash: sha2::Sha256,
}

impl<W: Write> Write for Hashing<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let n = self.inner.write(bytes)?;
        sha2::Digest::update(&mut self.hash, bytes.get(..n).unwrap_or_default());
        Ok(n)
    }
    fn flush(&mut self) -> std::io::Result<()> {
        self.inner.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::{BACKUP_FORMAT, Snapshot};

    fn is_wiped_when_dropped<T: ZeroizeOnDrop>(_: &T) {}

    #[test]
    fn private_keys_in_a_backup_are_wiped_on_drop() {
        let manifest = BackupManifest {
            format_version: BACKUP_FORMAT,
            cluster: "t".into(),
            kubernetes: "1.36.2".into(),
            taken_at: "2026-11-21T10:00:00Z".into(),
            node: "cp1".into(),
            snapshot: Snapshot { digest: Digest::of(b"x"), size: 1, revision: 1, keys: 1 },
            files: Vec::new(),
        };
        let path = "/etc/kubernetes/pki/ca.key".to_owned();
        let mut backup = Backup {
            manifest,
            files: vec![(path.clone(), b"a private key".to_vec())],
            configured: Configured::default(),
        };
        is_wiped_when_dropped(&backup);
        backup.zeroize();
        assert_eq!(backup.files, [(path, Vec::<u8>::new())]);
    }
}
