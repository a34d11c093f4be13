//! Reads the keys of hosts for which none is recorded.

use russh::keys::HashAlg;
use serde::Serialize;

use super::{End, Hop, Session, SshConnector, host_end, jump_end, passphrase};
use crate::core::error::{Context as _, Result};
use crate::host::ssh::deadline::Deadline;
use crate::inventory::SshTarget;

/// The key that a host showed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct UnknownKey {
    /// The name of the host in known_hosts.
    pub name: String,
    /// As in a `.pub` file.
    pub key: String,
    pub fingerprint: String,
}

impl SshConnector {
    /// The unknown keys of a host and of its jump hosts. There is no login to the host. An unknown jump host gets a login
    /// with a key, which it cannot use elsewhere, and never a password: the list then ends with that jump host.
    /// A jump host with a key in `earlier` is not read again, because sshd blocks clients that often connect without a login.
    ///
    /// Errors (`Unreachable`): a host does not answer, or its key is changed or revoked.
    pub async fn unknown_keys(
        &self,
        node: &str,
        target: &SshTarget,
        earlier: &[UnknownKey],
    ) -> Result<Vec<UnknownKey>> {
        let _permit = self.starts.acquire().await.context(|| "the connector is closed".into())?;
        let mut keys = Vec::new();
        let mut hops: Vec<(Session, &str)> = Vec::new();

        for jump in &target.jumps {
            let hop = hops.last().map(|(session, address)| (session.handle(), *address));
            let name = format!("{node} (jump host {})", jump.address);
            let end = jump_end(&name, target, jump, passphrase(node, target)?);

            let unknown = match earlier.iter().find(|key| key.name == recorded_name(&end)) {
                _ if self.trust(&end)?.has_records() => None,
                Some(key) => Some(key.clone()),
                None => self.unknown_key(hop, &end).await?,
            };
            keys.extend(unknown.clone());
            if unknown.is_some() && end.password.is_some() {
                return Ok(keys);
            }

            let host_key = unknown.as_ref().map(|unknown| unknown.key.as_str()).or(end.host_key);
            hops.push((self.open_end(hop, &End { host_key, ..end }).await?, &jump.address));
        }

        let hop = hops.last().map(|(session, address)| (session.handle(), *address));
        keys.extend(self.unknown_key(hop, &host_end(node, target, None)).await?);
        Ok(keys)
    }

    async fn unknown_key(&self, hop: Option<Hop<'_>>, end: &End<'_>) -> Result<Option<UnknownKey>> {
        let trust = self.trust(end)?;
        let result = self.exchange_keys(hop, end, trust.clone(), Deadline::after(self.options.login_timeout)).await;
        let Some(key) = trust.unknown.get() else { return result.map(|_| None) };

        let name = recorded_name(end);
        let fingerprint = format!("{} {}", key.algorithm(), key.fingerprint(HashAlg::Sha256));
        let key = key.to_openssh().context(|| format!("failed to write the host key of {name}"))?;
        Ok(Some(UnknownKey { name, key, fingerprint }))
    }
}

fn recorded_name(end: &End<'_>) -> String {
    match (&end.client.host_key_alias, end.port) {
        (Some(alias), _) => alias.clone(),
        (None, 22) => end.address.to_owned(),
        (None, port) => format!("[{}]:{port}", end.address),
    }
}
