//! The key with which an operator signs journals.

use std::sync::{Arc, OnceLock};

use secrecy::SecretString;

use super::args::Global;
use crate::bundle::SigningKey;
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;

/// The environment variable with the password of the key.
const PASSWORD: &str = "PROVISION_OPERATOR_PASSWORD";

/// The key of `--operator-key`. A command with several operations prompts for the password once.
///
/// Errors: the key cannot be opened; (`Refused`) the inventory lists operators, and this is not the key of one of them.
pub(super) fn key(inv: &Inventory, global: &Global) -> Result<Option<Arc<SigningKey>>> {
    static OPENED: OnceLock<Arc<SigningKey>> = OnceLock::new();
    let (cluster, required) = (&inv.cluster.name, !inv.trust.operators.is_empty());
    let path = match &global.operator_key {
        Some(path) => path,
        None if required => {
            return Err(Error::refused(format!(
                "the journals of cluster {cluster} must be signed; nothing was changed"
            ))
            .hint("pass your secret key with --operator-key FILE, or set PROVISION_OPERATOR_KEY"));
        }
        None => return Ok(None),
    };
    let key = match OPENED.get() {
        Some(key) => key,
        None => {
            let key = SigningKey::open(path, &password(path)?)?;
            OPENED.get_or_init(|| Arc::new(key))
        }
    };
    if required && inv.trust.operator(key.public()).is_none() {
        let path = path.display();
        return Err(Error::refused(format!("{path} is not the key of an operator of {cluster}; nothing was changed"))
            .hint(format!("use another key, or add [[trust.operators]] with key = \"{}\"", key.public())));
    }
    Ok(Some(Arc::clone(key)))
}

fn password(key: &std::path::Path) -> Result<SecretString> {
    if !SigningKey::needs_password(key)? {
        return Ok(SecretString::default());
    }
    let prompt = |_| rpassword::prompt_password(format!("Password of {}: ", key.display()));
    std::env::var(PASSWORD).or_else(prompt).map(SecretString::from).map_err(|e| {
        Error::failed(format!("failed to read the password of {}", key.display()))
            .source(e)
            .hint(format!("set the environment variable {PASSWORD}"))
    })
}
