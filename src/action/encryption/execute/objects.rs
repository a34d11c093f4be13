//! The objects in etcd: encrypts them again, and proves with which key they are encrypted.

use std::time::Duration;

use super::keys::{config_of, record};
use super::read::read_keys;
use crate::action::execute::Context;
use crate::action::execute::left_over::left_over;
use crate::cluster::encryption::{Encrypted, EncryptionConfig, Keys, Mark};
use crate::core::error::{Error, Result};
use crate::core::escape::shell_line;
use crate::host::{Command, Script};

/// For a cluster with many thousand Secrets.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3600);
const CHECK_TIMEOUT: Duration = Duration::from_secs(900);
/// The unit continues when the connection is lost.
const UNIT: &str = "provision-encrypt-objects";
/// The number of names in an error.
const SHOWN: usize = 10;

/// The resources that the API servers encrypt, with the start of a value that the new key has encrypted.
///
/// Errors (`Refused`): an API server still writes with the old key.
async fn wanted(ctx: &Context) -> Result<Vec<Encrypted>> {
    let found = read_keys(ctx).await?;
    if let Some((host, _)) = found.seen.iter().find(|(_, seen)| seen.runs < Some(Keys::NewOld)) {
        return Err(Error::refused("its API server still encrypts with the old key").on(host));
    }
    Ok(EncryptionConfig::read(config_of(&found, Keys::New)?)?.encrypted())
}

/// Writes every object again that the new key has not encrypted.
pub(crate) async fn encrypt_again(ctx: &Context, host: &str) -> Result<()> {
    for Encrypted { resource, prefix } in wanted(ctx).await? {
        left_over(ctx, host, UNIT, WRITE_TIMEOUT).await?;
        let args = [resource.as_str(), &prefix, "encrypt"];
        let command = Command::script(Script::EncryptedObjects, &args).timeout(WRITE_TIMEOUT).unit(UNIT);
        ctx.must(host, command, &format!("encrypt all {resource} again")).await?;
    }
    Ok(())
}

/// Checks in etcd that the new key has encrypted every object, and records it. Only then the old key may be removed.
pub(crate) async fn check(ctx: &Context, host: &str) -> Result<()> {
    for Encrypted { resource, prefix } in wanted(ctx).await? {
        let args = [resource.as_str(), &prefix, "check"];
        let attempted = format!("read the keys of all {resource} in etcd");
        let said = ctx.script(host, Script::EncryptedObjects, &args, CHECK_TIMEOUT, &attempted).await?.text();
        none_left(&resource, &said).map_err(|e| e.on(host))?;
    }
    record(ctx, host, Mark::Encrypted).await
}

/// Reads the number of objects that another key has encrypted, and the first names.
fn none_left(resource: &str, said: &str) -> Result<()> {
    let mut lines = said.lines();
    let count = lines.next().and_then(|line| line.trim().parse::<u64>().ok());
    let count = count.ok_or_else(|| Error::failed(format!("the host did not report the number of {resource}")))?;
    if count == 0 {
        return Ok(());
    }
    let names: Vec<&str> = lines.take(SHOWN).collect();
    let first = names.first().and_then(|name| name.split_once('/')).unwrap_or(("NAMESPACE", "NAME"));
    // The names come from a host, and the command is for a shell.
    let get = shell_line(&["kubectl", "get", resource, "-n", first.0, "-o", "json", "--", first.1]);
    Err(Error::failed(format!(
        "{count} {resource} are not encrypted with the new key, and the old key was not removed: {}",
        names.join(", ")
    ))
    .hint(format!(
        "`{get} | kubectl replace -f -` shows why it cannot be written; then run the same command again: it continues"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encryption_is_complete_only_when_zero_unencrypted_objects_are_reported() {
        assert!(none_left("secrets", "0\n").is_ok());
        for (said, why) in [("", "did not report"), ("x\n", "did not report"), ("2\na/b\nc/d\n", "2 secrets")] {
            let error = none_left("secrets", said).err().map(|e| e.report()).unwrap_or_default();
            assert!(error.contains(why), "{said:?}: {error}");
        }
    }

    #[test]
    fn names_from_a_host_are_quoted_in_the_command_of_the_hint() {
        let error = none_left("secrets", "1\na/b;reboot\n").err().map(|e| e.report()).unwrap_or_default();
        assert!(error.contains("kubectl get secrets -n a -o json -- 'b;reboot' |"), "{error}");
    }
}
