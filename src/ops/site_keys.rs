//! Creates the keys for Secrets and backups of an inventory that names none.

use std::borrow::Cow;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;

use super::{Env, Request, encryption_configuration};
use crate::backup::new_identity_file;
use crate::core::error::{Context as _, Error, Result};
use crate::core::output::{PRIVATE, PUBLIC, replace, write_new};
use crate::inventory::{Inventory, identity_beside};

/// The inventory with new keys in place of the missing ones. No file is written. A saved plan gets none: it is stale
/// without the keys with which it was made.
///
/// Errors (`Refused`): only the secret key of the backups exists.
pub(super) fn with_new_keys<'a>(inv: &'a Inventory, request: &Request) -> Result<Cow<'a, Inventory>> {
    let (lacks_encryption, lacks_backup) = (inv.protection.lacks_encryption_key, inv.protection.lacks_backup_key);
    if !lacks_encryption && !lacks_backup || request.saved.is_some() {
        return Ok(Cow::Borrowed(inv));
    }

    let mut inv = inv.clone();
    if lacks_encryption {
        let configuration = encryption_configuration()?;
        inv.protection.new_keys.push((inv.locate(&inv.default_encryption_file()), configuration.clone()));
        inv.use_default_encryption(configuration);
    }
    if lacks_backup {
        add_backup_key(&mut inv)?;
    }
    Ok(Cow::Owned(inv))
}

/// Adds the missing keys as a possible cause to the refusal of a saved plan.
pub(super) fn with_missing_keys(refusal: Error, inv: &Inventory) -> Error {
    let state = &inv.protection;
    if !(state.lacks_encryption_key || state.lacks_backup_key) || !state.new_keys.is_empty() {
        return refusal;
    }

    let dir = inv.keys_dir();
    refusal.hint(format!("if the machine that saved the plan has {}, copy it beside the inventory", dir.display()))
}

fn add_backup_key(inv: &mut Inventory) -> Result<()> {
    let public = inv.locate(&inv.default_recipients_file());
    let secret = identity_beside(&public);
    if secret.exists() {
        return Err(Error::refused(format!("{} exists without its public key; nothing was changed", secret.display()))
            .hint(format!("write the age1... of its first line into {}", public.display())));
    }

    let (identity, recipient) = new_identity_file();
    let recipients = format!("{recipient}\n");
    inv.use_default_recipients(&recipients)?;
    // No backup may be encrypted to a key that was not written.
    inv.protection.new_keys.extend([(secret, identity), (public, recipients.into())]);
    Ok(())
}

/// Writes the keys of [`with_new_keys`], and names them.
pub(super) fn keep_new_keys(env: &Env, inv: &Inventory) -> Result<()> {
    if inv.protection.new_keys.is_empty() {
        return Ok(());
    }

    let dir = inv.locate(&inv.keys_dir());
    let write = || {
        DirBuilder::new().recursive(true).mode(0o700).create(&dir)?;
        replace(&dir.join(".gitignore"), b"*\n", PUBLIC)?;
        inv.protection.new_keys.iter().try_for_each(|(path, text)| write_new(path, text.expose().as_bytes(), PRIVATE))
    };
    write().context(|| format!("failed to write the keys of the site into {}; nothing was changed", dir.display()))?;

    env.console.message(&format!("wrote new keys into {}", dir.display()));
    Ok(())
}

/// Tells the user to keep the keys that this run has written.
pub(super) fn name_new_keys(env: &Env, inv: &Inventory) {
    if !inv.protection.new_keys.is_empty() {
        let dir = inv.locate(&inv.keys_dir());
        let why = "a restore needs it beside the inventory, and so does every other operator";
        env.console.message(&format!("Keep a secret copy of the directory {}: {why}", dir.display()));
    }
}
