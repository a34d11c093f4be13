//! The objects in etcd: encrypts them again, and records the proof of it.

use std::time::Duration;

use super::keys::{config_of, record};
use super::read::read_keys;
use super::scan::{ENCRYPTED, all_have_new_key, none_left};
use crate::action::Notes;
use crate::action::execute::Context;
use crate::action::execute::left_over::left_over;
use crate::cluster::encryption::{Encrypted, EncryptionConfig, Keys, Mark};
use crate::core::error::{Error, Result};
use crate::core::secret::SecretText;
use crate::host::{Command, Script};

/// For a cluster with many thousand Secrets.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3600);
/// The unit continues when the connection is lost.
const UNIT: &str = "provision-encrypt-objects";

/// The configuration with only the new key.
///
/// Errors (`Refused`): an API server still writes with the old key.
async fn wanted(ctx: &Context) -> Result<SecretText> {
    let found = read_keys(ctx).await?;
    if let Some((host, _)) = found.seen.iter().find(|(_, seen)| seen.runs < Some(Keys::NewOld)) {
        return Err(Error::refused("its API server still encrypts with the old key").on(host));
    }
    config_of(&found, Keys::New).cloned()
}

/// Writes every object again that the new key has not encrypted.
pub(crate) async fn encrypt_again(ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
    for Encrypted { resource, prefix } in EncryptionConfig::read(&wanted(ctx).await?)?.encrypted() {
        write_again(ctx, host, &resource, &prefix, notes).await?;
    }
    Ok(())
}

/// Writes every Secret again that etcd has in plain text.
///
/// Errors: some are left.
pub(crate) async fn encrypt_plain_secrets(ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
    let left = write_again(ctx, host, "secrets", ENCRYPTED, notes).await?;
    none_left("secrets", &left, "are still in plain text").map_err(|error| error.on(host))
}

/// Writes the objects again whose value in etcd does not begin with `prefix`, and returns the scan for those that are left.
async fn write_again(ctx: &Context, host: &str, resource: &str, prefix: &str, notes: Notes<'_>) -> Result<String> {
    left_over(ctx, host, UNIT, WRITE_TIMEOUT, notes).await?;

    let args = [resource, prefix, "encrypt"];
    let command = Command::script(Script::EncryptedObjects, &args).timeout(WRITE_TIMEOUT).unit(UNIT);
    Ok(ctx.must(host, command, &format!("encrypt all {resource} again")).await?.text())
}

/// Checks in etcd that the new key has encrypted every object, and records it. Only then the old key may be removed.
pub(crate) async fn check(ctx: &Context, host: &str) -> Result<()> {
    all_have_new_key(ctx, host, &wanted(ctx).await?).await?;
    record(ctx, host, Mark::Encrypted).await
}
