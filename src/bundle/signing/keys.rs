//! Creates minisign keys, and signs `bundle.json` with detached signatures in `signatures/`.

use std::fmt;
use std::io::{Read, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use chrono::NaiveDate;
use minisign::{KeyAlgorithm, KeyPair, PublicKey as Key, SecretKey, SecretKeyBox};
use secrecy::zeroize::Zeroizing;
use secrecy::{ExposeSecret as _, SecretString};

use super::files::{SIGNATURE_SUFFIX, SIGNATURES};
use super::trust;
use crate::bundle::build::write_error::Writing as _;
use crate::bundle::site_key::sign_by_command;
use crate::bundle::store::reader::Bundle;
use crate::core::error::{Context as _, Error, Result};
use crate::inventory::PublicKey;

/// Not the default of the crate, which neither a release of provision nor minisign 0.12 can verify.
const ALGORITHM: KeyAlgorithm = KeyAlgorithm::Ed25519;
/// The key derivation algorithm in a minisign secret key without a password.
const NO_PASSWORD: [u8; 2] = [0, 0];

/// A key that can sign.
pub struct SigningKey {
    secret: Secret,
    public: PublicKey,
}

enum Secret {
    Decrypted(SecretKey),
    /// The shell command that signs with a key of the site.
    Command(String),
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The `Debug` implementation of the minisign crate prints the secret.
        write!(f, "SigningKey({})", self.public.id())
    }
}

impl SigningKey {
    /// Whether the secret key in this file needs a password. [`keygen`] or minisign created it.
    pub fn needs_password(path: &Path) -> Result<bool> {
        Ok(locked(&read(path)?.1))
    }

    /// Reads a secret key and decrypts it. The password is ignored when the key has none. A key that minisign itself
    /// created needs 1 GiB of memory and several seconds, to make guessing the password expensive.
    ///
    /// # Errors
    /// `Invalid` when the file is not a secret key of minisign, `Failed` when the password is wrong.
    pub fn open(path: &Path, password: &SecretString) -> Result<Self> {
        let (text, bytes) = read(path)?;
        let secret = if locked(&bytes) {
            // The minisign crate does not wipe this copy, but it is encrypted.
            SecretKeyBox::from(text.as_str().to_owned()).into_secret_key(Some(password.expose_secret().to_owned()))
        } else {
            // `into_unencrypted_secret_key` requires a checksum, which minisign does not write into a key without a
            // password.
            SecretKey::from_bytes(&bytes)
        };
        let secret = secret.map_err(|e| {
            Error::failed(format!("failed to open the secret key {}", path.display()))
                .source(e)
                .hint("check the password: the file is a secret key, and this password does not open it")
        })?;
        let public = Key::from_secret_key(&secret).map(|key| key.to_base64()).map_err(|e| no_key(path).source(e))?;
        Ok(Self { secret: Secret::Decrypted(secret), public: public.parse()? })
    }

    /// A key in an HSM or in a service. `command` reads a message, and prints its Ed25519 signature.
    #[must_use]
    pub fn of_command(public: PublicKey, command: &str) -> Self {
        Self { secret: Secret::Command(command.to_owned()), public }
    }

    /// The public key.
    #[must_use]
    pub fn public(&self) -> &PublicKey {
        &self.public
    }

    /// Signs the `bundle.json` of a bundle and writes the signature to `dir`, the directory of the bundle. An older
    /// signature by the same key is replaced. Returns the path of the signature. The caller has to verify the bundle
    /// first.
    pub fn sign(&self, bundle: &Bundle, dir: &Path, expires: Option<NaiveDate>) -> Result<PathBuf> {
        if !dir.is_dir() {
            return Err(Error::invalid(format!(
                "{} is not a directory: only a directory can be signed",
                dir.display()
            ))
            .hint("run `provision bundle unpack`, sign, run `provision bundle pack`: it packs the signatures too"));
        }
        let id = self.public.id();
        let signing = || format!("failed to sign the bundle {}", dir.display());
        let text = bundle.manifest().to_canonical_json();
        let comment = trust::comment(&bundle.manifest().kubernetes, &bundle.digest(), expires);
        let untrusted = format!("signature of a provision bundle by key {id}");
        let signature = self.sign_reader(text.as_bytes(), &comment, &untrusted).context(signing)?;
        let place = dir.join(SIGNATURES);
        std::fs::create_dir_all(&place).writing(&place, None)?;
        let path = place.join(format!("{id}{SIGNATURE_SUFFIX}"));
        // Other users read bundles.
        let mut file = beside(&path, 0o644).writing(&path, None)?;
        file.write_all(&signature).writing(&path, None)?;
        file.as_file().sync_all().writing(&path, None)?;
        file.persist(&path).map_err(|e| e.error).writing(&path, None)?;
        sync_dir(&place).context(signing)?;
        Ok(path)
    }
}

impl SigningKey {
    /// Creates a detached signature of all bytes of `data`, in minisign's format.
    pub fn sign_reader(&self, mut data: impl Read, trusted_comment: &str, comment: &str) -> Result<Vec<u8>> {
        let signing = || format!("failed to sign with key {}", self.public.id());
        let secret = match &self.secret {
            Secret::Decrypted(secret) => secret,
            Secret::Command(command) => {
                // Only bundle.json and plans are signed in this way, and both are in memory anyway.
                let mut bytes = Vec::new();
                data.read_to_end(&mut bytes).context(signing)?;
                return sign_by_command(command, &self.public, &bytes, trusted_comment, comment);
            }
        };

        let public = Key::from_bytes(self.public.as_bytes()).context(signing)?;
        let signature = minisign::sign(Some(&public), secret, data, Some(trusted_comment), Some(comment));
        Ok(signature.context(signing)?.to_bytes())
    }

    /// Reads the key of a machine that signs without an operator, so it has no password. When there is no key at
    /// `path`, a new one is created that only its owner can read.
    pub fn of_machine(path: &Path) -> Result<Self> {
        let making = || format!("failed to create the key {}", path.display());
        if path.symlink_metadata().is_err() {
            let pair = KeyPair::generate_unencrypted_keypair(ALGORITHM).context(making)?;
            let text = pair.sk.to_box(Some("secret key without a password")).context(making)?;
            match write_new(path, &Zeroizing::new(text.to_bytes()), 0o600) {
                // Another process created a key first. Use that one.
                Err(e) if e.kind() == std::io::ErrorKind::AlreadyExists => {}
                other => other.context(making)?,
            }
        }
        Self::open(path, &SecretString::default())
    }
}

/// Creates a key pair: the secret key `NAME.key`, encrypted with the password and readable only by its owner, and the
/// public key `NAME.pub`. Returns the public key and the paths of both files.
///
/// # Errors
/// `Refused` when one of the files exists, or the password is empty.
pub fn keygen(name: &Path, password: &SecretString) -> Result<(PublicKey, PathBuf, PathBuf)> {
    if password.expose_secret().is_empty() {
        return Err(Error::refused("a secret key is not created without a password"));
    }
    let (secret_path, public_path) = (new_path(name, ".key")?, new_path(name, ".pub")?);
    let making = || format!("failed to create the key pair {}", name.display());
    let pair =
        KeyPair::generate_encrypted_keypair(ALGORITHM, Some(password.expose_secret().to_owned())).context(making)?;
    let public: PublicKey = pair.pk.to_base64().parse()?;
    let comment = format!("minisign encrypted secret key {}", public.id());
    let secret_text = pair.sk.to_box(Some(&comment)).context(making)?;
    let public_text = pair.pk.to_box().context(making)?;
    write_new(&secret_path, &secret_text.to_bytes(), 0o600).context(making)?;
    if let Err(error) = write_new(&public_path, &public_text.to_bytes(), 0o644) {
        // The secret key is of no use without the public one.
        let _ = std::fs::remove_file(&secret_path);
        return Err(error).context(making);
    }
    Ok((public, secret_path, public_path))
}

/// Writes the public key `NAME.pub`, and returns its path.
///
/// # Errors
/// `Refused` when the file exists.
pub fn write_public_key(name: &Path, public: &PublicKey) -> Result<PathBuf> {
    let path = new_path(name, ".pub")?;
    let text = format!("untrusted comment: minisign public key {}\n{public}\n", public.id());
    write_new(&path, text.as_bytes(), 0o644).writing(&path, None)?;
    Ok(path)
}

/// The path of a key that does not exist yet.
fn new_path(name: &Path, suffix: &str) -> Result<PathBuf> {
    let mut file = name.file_name().unwrap_or_default().to_owned();
    file.push(suffix);

    let path = name.with_file_name(file);
    if path.symlink_metadata().is_ok() {
        return Err(Error::refused(format!("{} already exists", path.display()))
            .hint("a key is never overwritten: use another name, or move the file away"));
    }
    Ok(path)
}

/// Reads the file of a secret key. Returns its text and the decoded key.
fn read(path: &Path) -> Result<(Zeroizing<String>, Zeroizing<Vec<u8>>)> {
    let text = crate::core::text::read(path)
        .map(Zeroizing::new)
        .map_err(|e| no_key(path).source(e).hint("create one with `provision bundle keygen` or `minisign -G`"))?;
    let encoded = text.lines().nth(1).unwrap_or_default();
    let bytes = Zeroizing::new(base64::engine::general_purpose::STANDARD.decode(encoded).unwrap_or_default());
    if bytes.len() != 158 || !bytes.starts_with(b"Ed") {
        return Err(no_key(path).hint("use the file NAME.key that `provision bundle keygen` or `minisign -G` created"));
    }
    Ok((text, bytes))
}

fn locked(bytes: &[u8]) -> bool {
    bytes.get(2..4) != Some(NO_PASSWORD.as_slice())
}

fn no_key(path: &Path) -> Error {
    Error::invalid(format!("{} is not a secret key of minisign", path.display()))
}

/// Creates a temporary file in the directory of `path`, to be renamed when it is complete.
fn beside(path: &Path, mode: u32) -> std::io::Result<tempfile::NamedTempFile> {
    let dir = path.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new("."));
    tempfile::Builder::new().prefix(".partial-").permissions(std::fs::Permissions::from_mode(mode)).tempfile_in(dir)
}

/// Writes a new file atomically.
///
/// Errors: the file exists (`AlreadyExists`), or cannot be written.
pub(crate) fn write_new(path: &Path, bytes: &[u8], mode: u32) -> std::io::Result<()> {
    let mut file = beside(path, mode)?;
    file.write_all(bytes)?;
    file.as_file().sync_all()?;
    file.persist_noclobber(path)?;
    sync_dir(path.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new(".")))
}

fn sync_dir(dir: &Path) -> std::io::Result<()> {
    std::fs::File::open(dir)?.sync_all()
}
