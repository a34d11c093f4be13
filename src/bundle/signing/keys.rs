//! Creates minisign keys, and signs `bundle.json` with detached signatures in `signatures/`.

use std::fmt;
use std::io::Read;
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
use crate::core::escape::shell_path;
use crate::core::limits;
use crate::core::output::{PARTIAL, PRIVATE, PUBLIC, Partial, directory_of, sync_directory_of, write_new};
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
        let (_, bytes) = read(path)?;
        let secret = if locked(&bytes) {
            // The minisign crate does not wipe this copy, but it is encrypted.
            let clean = format!("untrusted comment:\n{}\n", base64::engine::general_purpose::STANDARD.encode(&*bytes));
            SecretKeyBox::from(clean).into_secret_key(Some(password.expose_secret().to_owned()))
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
        Partial::with(&path, &signature, PUBLIC).and_then(Partial::replace).writing(&path, None)?;
        sync_directory_of(&place).context(signing)?;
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
            match write_new(path, &Zeroizing::new(text.to_bytes()), PRIVATE) {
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
    if let Some(public) = public_key_of_killed_run(name) {
        let secret_path = with_ending(name, ".key");
        SigningKey::open(&secret_path, password)?;
        return write_public_key(name, &public).map(|public_path| (public, secret_path, public_path));
    }

    let (secret_path, public_path) = (new_path(name, ".key")?, new_path(name, ".pub")?);
    let making = || format!("failed to create the key pair {}", name.display());
    let pair =
        KeyPair::generate_encrypted_keypair(ALGORITHM, Some(password.expose_secret().to_owned())).context(making)?;
    let public: PublicKey = pair.pk.to_base64().parse()?;
    let comment = format!("minisign encrypted secret key {}", public.id());
    let secret_text = pair.sk.to_box(Some(&comment)).context(making)?;
    let public_text = pair.pk.to_box().context(making)?;

    let public_file = Partial::with(&public_path, &public_text.to_bytes(), PUBLIC).writing(&public_path, None)?;
    write_new(&secret_path, &secret_text.to_bytes(), PRIVATE).writing(&secret_path, None)?;
    if let Err(error) = public_file.create() {
        // The secret key is of no use without the public one.
        let _ = std::fs::remove_file(&secret_path);
        return Err(error).context(making);
    }
    Ok((public, secret_path, public_path))
}

/// The public key that a run has not renamed, because it was killed after it had written `NAME.key`.
fn public_key_of_killed_run(name: &Path) -> Option<PublicKey> {
    let (secret, _) = read(&with_ending(name, ".key")).ok().filter(|_| !with_ending(name, ".pub").exists())?;
    let comment = secret.lines().next()?;

    let files = std::fs::read_dir(directory_of(name)).ok()?.flatten();
    let partial = files.filter(|file| file.file_name().to_string_lossy().starts_with(PARTIAL));
    let mut keys = partial.filter_map(|file| {
        let text = String::from_utf8(limits::read(file.path(), limits::SIGNATURE).ok()?).ok()?;
        text.lines().nth(1)?.parse::<PublicKey>().ok()
    });
    keys.find(|key| comment.ends_with(&key.id().to_string()))
}

/// Writes the public key `NAME.pub`, and returns its path.
///
/// # Errors
/// `Refused` when the file exists.
pub fn write_public_key(name: &Path, public: &PublicKey) -> Result<PathBuf> {
    let path = new_path(name, ".pub")?;
    let text = format!("untrusted comment: minisign public key {}\n{public}\n", public.id());
    write_new(&path, text.as_bytes(), PUBLIC).writing(&path, None)?;
    Ok(path)
}

fn with_ending(name: &Path, ending: &str) -> PathBuf {
    let mut file = name.file_name().unwrap_or_default().to_owned();
    file.push(ending);
    name.with_file_name(file)
}

/// The path of a key that does not exist yet.
fn new_path(name: &Path, ending: &str) -> Result<PathBuf> {
    let path = with_ending(name, ending);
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
        .map_err(|e| no_key(path).source(e).hint(how_to_name(path)))?;
    let encoded = text.lines().map(str::trim).filter(|line| !line.is_empty()).nth(1).unwrap_or_default();
    let bytes = Zeroizing::new(base64::engine::general_purpose::STANDARD.decode(encoded).unwrap_or_default());
    if bytes.len() != 158 || !bytes.starts_with(b"Ed") {
        return Err(no_key(path).hint(how_to_name(path)));
    }
    Ok((text, bytes))
}

/// A new key is no remedy for a wrong path: no inventory trusts it.
fn how_to_name(path: &Path) -> String {
    let similar = [with_ending(path, ".key"), path.with_extension("key")];
    match similar.iter().find(|other| *other != path && other.is_file()) {
        Some(other) => format!("name the file {}", shell_path(other)),
        None => "name the file NAME.key that `provision bundle keygen` or `minisign -G` has created".to_owned(),
    }
}

fn locked(bytes: &[u8]) -> bool {
    bytes.get(2..4) != Some(NO_PASSWORD.as_slice())
}

fn no_key(path: &Path) -> Error {
    Error::invalid(format!("{} is not a secret key of minisign", path.display()))
}
