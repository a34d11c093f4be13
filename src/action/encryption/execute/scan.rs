//! Reads from etcd with which key its objects are encrypted.

use std::time::Duration;

use crate::action::execute::Context;
use crate::cluster::encryption::{Encrypted, EncryptionConfig, Reader};
use crate::core::error::{Error, Result};
use crate::core::escape::shell_line;
use crate::core::secret::SecretText;
use crate::host::Script;

const TIMEOUT: Duration = Duration::from_secs(900);
/// The number of names in an error.
const SHOWN: usize = 10;
/// The start of every encrypted value in etcd.
pub(super) const ENCRYPTED: &str = "k8s:enc:";
const OLD_KEY_STAYS: &str = "are not encrypted with the new key, and the old key was not removed";

/// The output of a scan. `objects.sh` describes the arguments.
async fn scan(ctx: &Context, host: &str, resource: &str, prefix: &str, mode: &str) -> Result<String> {
    // etcdctl would print these characters in another form, and the scan would find nothing.
    if prefix.contains(|c: char| !c.is_ascii() || c.is_ascii_control() || "\"\\".contains(c)) {
        return Err(Error::failed(format!(
            "failed to search etcd for {prefix:?}: the name of the key is not plain text"
        )));
    }
    let attempted = format!("read the keys of all {resource} in etcd, so no key was removed");
    let said = ctx.script(host, Script::EncryptedObjects, &[resource, prefix, mode], TIMEOUT, &attempted).await;
    let hint = "check that the host reaches the API and the etcd of its API server, then run the same command again";
    Ok(said.map_err(|e| e.hint(hint))?.text())
}

/// Checks that the key of the configuration `new` has encrypted every object.
pub(super) async fn all_have_new_key(ctx: &Context, host: &str, new: &SecretText) -> Result<()> {
    for Encrypted { resource, prefix } in EncryptionConfig::read(new)?.encrypted() {
        let left = scan(ctx, host, &resource, &prefix, "check").await?;
        none_left(&resource, &left, OLD_KEY_STAYS).map_err(|e| e.on(host))?;
    }
    Ok(())
}

/// The number of objects that only this reader can read, and the first names.
pub(super) async fn needing(ctx: &Context, host: &str, resource: &str, reader: &Reader) -> Result<(u64, String)> {
    let (prefix, mode) = reader.prefix.as_deref().map_or((ENCRYPTED, "check"), |prefix| (prefix, "find"));
    let said = scan(ctx, host, resource, prefix, mode).await?;
    let (count, names) = counted(resource, &said).map_err(|e| e.on(host))?;
    Ok((count, names.join(", ")))
}

/// The resources that the API servers store in etcd.
pub(super) async fn stored_resources(ctx: &Context, host: &str) -> Result<Vec<String>> {
    let said = ctx.script(host, Script::StoredResources, &[], TIMEOUT, "list the resources of the API").await?.text();
    let is_name = |name: &str| name.starts_with(char::is_alphanumeric) && crate::core::escape::plain_word(name).is_ok();
    if !said.lines().all(is_name) || !said.lines().any(|name| name == "secrets") {
        return Err(Error::failed("the host did not report the resources of the API").on(host));
    }
    Ok(said.lines().map(str::to_owned).collect())
}

/// Reads the number of objects that a scan found, and the first names.
fn counted<'a>(resource: &str, said: &'a str) -> Result<(u64, Vec<&'a str>)> {
    let mut lines = said.lines();
    let count = lines.next().and_then(|line| line.trim().parse::<u64>().ok());
    let count = count.ok_or_else(|| Error::failed(format!("the host did not report the number of {resource}")))?;
    Ok((count, lines.take(SHOWN).collect()))
}

/// Fails when a scan found objects. `fault` says what is wrong with them.
pub(super) fn none_left(resource: &str, said: &str, fault: &str) -> Result<()> {
    let (count, names) = counted(resource, said)?;
    if count == 0 {
        return Ok(());
    }
    let first = names.first().and_then(|name| name.split_once('/')).unwrap_or(("NAMESPACE", "NAME"));
    // The names come from a host, and the command is for a shell.
    let get = shell_line(&["kubectl", "get", resource, "-n", first.0, "-o", "json", "--", first.1]);
    Err(Error::failed(format!("{count} {resource} {fault}: {}", names.join(", "))).hint(format!(
        "`{get} | kubectl replace -f -` shows why it cannot be written; then run the same command again: it continues"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encryption_is_complete_only_when_zero_unencrypted_objects_are_reported() {
        assert!(none_left("secrets", "0\n", OLD_KEY_STAYS).is_ok());
        for (said, why) in [("", "did not report"), ("x\n", "did not report"), ("2\na/b\nc/d\n", "2 secrets")] {
            let error = none_left("secrets", said, OLD_KEY_STAYS).err().map(|e| e.report()).unwrap_or_default();
            assert!(error.contains(why), "{said:?}: {error}");
        }
    }

    #[test]
    fn names_from_a_host_are_quoted_in_the_command_of_the_hint() {
        let error =
            none_left("secrets", "1\na/b;reboot\n", OLD_KEY_STAYS).err().map(|e| e.report()).unwrap_or_default();
        assert!(error.contains("kubectl get secrets -n a -o json -- 'b;reboot' |"), "{error}");
    }
}
