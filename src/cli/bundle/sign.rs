//! `provision bundle keygen` and `provision bundle sign`

use std::path::{Path, PathBuf};

use chrono::{NaiveDate, Utc};
use secrecy::{ExposeSecret as _, SecretString};

use super::args::KeyArg;
use super::trust::{read_key, warn_if_not_trusted};
use crate::bundle;
use crate::bundle::{Bundle, SigningKey};
use crate::cli::shared::{Global, PasswordArg, sink};
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::inventory::PublicKey;
use crate::report::streams::{field, path_field};

/// A key pair that was written.
pub(in crate::cli) struct NewKey {
    pub public: PublicKey,
    pub secret_file: PathBuf,
    pub public_file: PathBuf,
}

/// Prompts for the password unless an option gives it.
pub(in crate::cli) async fn create_key(name: &Path, password: &PasswordArg) -> Result<NewKey> {
    let secret = match given(password)? {
        Some(secret) => secret,
        None => {
            let secret = prompt("Password for the new key: ")?;
            if prompt("Repeat the password: ")?.expose_secret() != secret.expose_secret() {
                return Err(Error::refused("the two passwords differ; no key was created"));
            }
            secret
        }
    };
    let name = name.to_owned();
    let (public, secret_file, public_file) = blocking(move || bundle::keygen(&name, &secret)).await?;
    path_field("secret_file", &secret_file);
    path_field("public_file", &public_file);
    field("key", public.to_string());
    Ok(NewKey { public, secret_file, public_file })
}

pub(super) async fn keygen(name: &Path, password: &PasswordArg) -> Result<()> {
    let NewKey { public, secret_file, public_file } = create_key(name, password).await?;

    println!(
        "{}: the secret key {}: anyone with this file and its password can sign as you",
        secret_file.display(),
        public.id()
    );
    print_signer(&public_file, &public);
    Ok(())
}

/// Ends with lines that can be appended to an inventory.
fn print_signer(file: &Path, key: &PublicKey) {
    let name = toml::Value::from(file.file_stem().unwrap_or_default().to_string_lossy().as_ref());

    println!(
        "{}: the public key. For approvals or backups, use it in trust.approvers or backup.signers. For bundles:",
        file.display()
    );
    println!("[[trust.signers]]\nname = {name}\nkey = \"{key}\"");
}

/// Converts the public key of an HSM or of Vault.
pub(super) fn import(from: &Path, name: &Path) -> Result<()> {
    let public = bundle::import_key(from)?;
    let path = bundle::write_public_key(name, &public)?;
    path_field("public_file", &path);
    field("key", public.to_string());

    print_signer(&path, &public);
    Ok(())
}

pub(super) async fn sign(dir: &Path, key: &KeyArg, expires: Option<NaiveDate>, global: &Global) -> Result<()> {
    if let Some(over) = expires.filter(|date| *date < Utc::now().date_naive()) {
        return Err(Error::new(Kind::Usage, format!("the signature would be expired: {over} is in the past")));
    }
    let opened = Bundle::open(dir)?;
    // The password comes first, so that the user does not wait for the verification before a typing error is reported.
    let key = signing_key(key).await?;
    sign_with(&key, &opened, expires, global).await
}

pub(super) async fn sign_with(
    key: &SigningKey,
    opened: &Bundle,
    expires: Option<NaiveDate>,
    global: &Global,
) -> Result<()> {
    let dir = opened.place();
    // A damaged bundle must not be signed.
    opened.verify(sink(global).as_ref()).await?;
    let written = key.sign(opened, dir, expires)?;
    path_field("signature", &written);
    field("key", key.public().to_string());

    let until = expires.map_or(String::new(), |date| format!(", until {date}"));
    println!("{}: signed by {}{until}: {}", dir.display(), key.public().id(), written.display());
    warn_if_not_trusted(key.public());
    Ok(())
}

/// The key of these options: a file, or a command of the site.
pub(in crate::cli) async fn signing_key(args: &KeyArg) -> Result<SigningKey> {
    match &args.sign_command {
        Some(command) => Ok(SigningKey::of_command(read_key(&args.key.to_string_lossy())?, command)),
        None => open_key(&args.key, &args.password).await,
    }
}

/// Opens a secret key. Prompts for its password if the key has one and no option gives it.
pub(in crate::cli) async fn open_key(path: &Path, password: &PasswordArg) -> Result<SigningKey> {
    let secret = match (given(password)?, SigningKey::needs_password(path)?) {
        (Some(secret), _) => secret,
        (None, true) => prompt(&format!("Password of {}: ", path.display()))?,
        (None, false) => SecretString::default(),
    };
    let path = path.to_owned();
    blocking(move || SigningKey::open(&path, &secret)).await
}

/// The derivation of a key from its password needs much time and memory by design, so it must not block the async
/// runtime.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(work).await.context(|| "failed to use the key".into())?
}

fn given(from: &PasswordArg) -> Result<Option<SecretString>> {
    match (&from.password_env, &from.password_file) {
        (Some(name), _) => {
            // The value of the option may be the password itself by mistake, so the error does not repeat it.
            let value = std::env::var(name).map_err(|_| {
                Error::failed("the environment variable that --password-env names is not set")
                    .hint("pass the name of the variable, like KEY_PASSWORD, and not the password")
            })?;
            Ok(Some(value.into()))
        }
        (None, Some(path)) => {
            let text = crate::core::text::read(path)
                .context(|| format!("failed to read the password in {}", path.display()))?;
            Ok(Some(text.trim_end_matches(['\r', '\n']).into()))
        }
        (None, None) => Ok(None),
    }
}

fn prompt(question: &str) -> Result<SecretString> {
    rpassword::prompt_password(question).map(SecretString::from).map_err(|e| {
        let error = match rustix::io::Errno::from_io_error(&e) {
            Some(rustix::io::Errno::NXIO) => Error::failed("failed to read the password: there is no terminal"),
            _ => Error::failed("failed to read the password").source(e),
        };
        error.hint("pass it with --password-env or --password-file")
    })
}
