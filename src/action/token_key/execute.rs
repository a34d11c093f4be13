//! Replaces the key of service accounts on the control planes, and the tokens in the cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use chrono::{DateTime, SecondsFormat};
use futures::future::try_join_all;
use rsa::pkcs8::{DecodePrivateKey as _, EncodePrivateKey as _, EncodePublicKey as _, LineEnding};

use secrecy::zeroize::Zeroizing;
use sha2::{Digest as _, Sha256};

use crate::action::Notes;
use crate::action::certificates::keys::RSA_BITS;
use crate::action::execute::older_pods::{NOT_RESTARTED, restart_older};
use crate::action::execute::{Context, content, write};
use crate::cluster::rotation::{Behind, RotationPhase, Workloads, some_names};
use crate::cluster::token_key::{NEW_PRIVATE, NEW_PUBLIC, OLD_PUBLIC, PublicKeys, REPLACED, TokenKeyState, path};
use crate::core::error::{Context as _, Error, Result};
use crate::core::node_paths::{TOKEN_KEY, TOKEN_KEY_ROTATION, TOKEN_PUBLIC_KEYS};
use crate::host::{Command, Script};
use crate::inventory::KeyAlgorithm;

/// The time limit for all Secrets with tokens. Clusters before 1.24 have one for every service account.
const SECRETS_TIMEOUT: Duration = Duration::from_secs(1800);

/// Probes all control planes.
///
/// Errors: one cannot be probed.
pub async fn read_state(ctx: &Context) -> Result<BTreeMap<String, TokenKeyState>> {
    let one = |name: String| async move {
        let answers = ctx.host(&name)?.probe(&TokenKeyState::probes()).await?;
        Ok::<_, Error>((name, TokenKeyState::read(&answers)))
    };
    let all = try_join_all(ctx.inventory.control_planes().into_iter().map(|node| one(node.name))).await?;
    Ok(all.into_iter().collect())
}

fn public_pem(key: &rsa::PrivateKey) -> Result<String> {
    rsa::PublicKey::from(key).to_public_key_pem(LineEnding::LF).context(|| "failed to encode the public key".into())
}

/// Reads the new key of a control plane.
///
/// Errors: it is missing or does not belong to the new public key, so the API server would sign tokens that no API server
/// accepts.
async fn new_key(ctx: &Context, host: &str, keys: &PublicKeys) -> Result<rsa::PrivateKey> {
    let text = Zeroizing::new(content(ctx, host, &path(NEW_PRIVATE)).await?.unwrap_or_default());
    match rsa::PrivateKey::from_pkcs8_pem(&text) {
        Ok(key) if public_pem(&key)? == keys.new => Ok(key),
        _ => Err(Error::refused(format!("{} is not the new key of the rotation", path(NEW_PRIVATE)))
            .on(host)
            .hint("copy this file from another control plane, then run the same command again: it continues")),
    }
}

async fn write_key(ctx: &Context, host: &str, path: &str, key: &rsa::PrivateKey) -> Result<()> {
    let text = key.to_pkcs8_pem(LineEnding::LF).context(|| "failed to encode the new key".into())?;
    ctx.write_secret(host, path, text.as_bytes(), 0o600).await
}

/// Stores the keys of the rotation on a control plane: those of another control plane, or a new one.
pub(crate) async fn store(ctx: &Context, host: &str) -> Result<()> {
    let seen = read_state(ctx).await?;
    let own = seen.get(host).cloned().unwrap_or_default();
    if own.stored.is_some() {
        return Ok(());
    }
    let (old, key) = match seen.iter().find_map(|(name, state)| Some((name, state.stored.as_ref()?))) {
        Some((other, keys)) => (keys.old.clone(), new_key(ctx, other, keys).await?),
        None => {
            let bits = ctx.inventory.certificates.key_algorithm.and_then(KeyAlgorithm::rsa_bits);
            let key = rsa::PrivateKey::new(&mut getrandom::SysRng, bits.unwrap_or(RSA_BITS));
            (own.accepted, key.context(|| "failed to create the new key".into())?)
        }
    };
    if own.begun {
        // The marks of an earlier rotation must not count for this one.
        remove(ctx, host).await?;
    }
    write(ctx, host, &path(OLD_PUBLIC), &old, 0o600).await?;
    write_key(ctx, host, &path(NEW_PRIVATE), &key).await?;
    write(ctx, host, &path(NEW_PUBLIC), &public_pem(&key)?, 0o600).await
}

/// Returns the keys of the rotation on `host`.
///
/// Errors (`Refused`): a control plane has not completed the phase `needed`, or has other keys.
fn keys_after(seen: &BTreeMap<String, TokenKeyState>, host: &str, needed: Option<RotationPhase>) -> Result<PublicKeys> {
    let keys = seen.get(host).and_then(|state| state.stored.as_ref());
    let behind = seen.iter().find(|(_, state)| state.reached < needed || state.stored.as_ref() != keys);
    match (keys, behind) {
        (Some(keys), None) => Ok(keys.clone()),
        _ => Err(Error::refused("the control plane has not completed the previous phase of the rotation")
            .on(behind.map_or(host, |(name, _)| name))
            .hint("run the same command again: it continues")),
    }
}

/// Writes the keys of a phase. The components read them at their next start.
pub(crate) async fn write_keys(ctx: &Context, host: &str, phase: RotationPhase) -> Result<()> {
    let previous = RotationPhase::ALL.into_iter().rfind(|earlier| *earlier < phase);
    let keys = keys_after(&read_state(ctx).await?, host, previous)?;
    write(ctx, host, TOKEN_PUBLIC_KEYS, &keys.accepted(phase), 0o600).await?;
    if phase > RotationPhase::Trust {
        write_key(ctx, host, TOKEN_KEY, &new_key(ctx, host, &keys).await?).await?;
    }
    Ok(())
}

/// The id of a key in the header of its tokens: `keyIDFromPublicKey` in `pkg/serviceaccount/jwt.go` of Kubernetes.
fn key_id(key: &rsa::PrivateKey) -> Result<String> {
    let der = rsa::PublicKey::from(key).to_public_key_der().context(|| "failed to encode the public key".into())?;
    Ok(URL_SAFE_NO_PAD.encode(Sha256::digest(der.as_bytes())))
}

/// Replaces the tokens of the old key: in kube-system always, elsewhere as `workloads` says. Then records it.
///
/// Errors (`Refused`): tokens of the old key may remain in use, unless `workloads` is `Leave`.
pub(crate) async fn replace_tokens(ctx: &Context, host: &str, workloads: Workloads, notes: Notes<'_>) -> Result<()> {
    let seen = read_state(ctx).await?;
    let keys = keys_after(&seen, host, Some(RotationPhase::Switch))?;
    let id = key_id(&new_key(ctx, host, &keys).await?)?;
    let scope = if workloads == Workloads::Restart { "all" } else { "kube-system" };
    let args = [id.as_str(), scope, &ctx.inventory.verify.timeout_s.max(120).to_string()];
    let secrets =
        ctx.script(host, Script::ReplaceTokens, &args, SECRETS_TIMEOUT, "replace the tokens in Secrets").await?;
    // Creation times have whole seconds: a pod of the second of the last switch may have an old token.
    let since = seen.values().map(|state| state.reached_s).max().unwrap_or_default().saturating_add(1);
    let since = i64::try_from(since).ok().and_then(|seconds| DateTime::from_timestamp(seconds, 0));
    let since = since.ok_or_else(|| Error::failed("the time of the switch cannot be read").on(host))?;
    let pods = restart_older(ctx, host, &since.to_rfc3339_opts(SecondsFormat::Secs, true), workloads, notes).await?;
    let left = some_names(pods.iter().map(Behind::words).chain(secrets.text().lines().map(Into::into)));
    if left.is_empty() || workloads == Workloads::Leave {
        return write(ctx, host, &path(REPLACED), "yes\n", 0o600).await;
    }
    let error =
        Error::refused(format!("the old key is still accepted, because these may use its tokens:{left}")).on(host);
    Err(match workloads {
        Workloads::Restart => error.hint(NOT_RESTARTED),
        _ => error
            .hint("restart these workloads, create these Secrets again and give their clients the new tokens; then run the same command again")
            .hint("`--workloads restart` does both; `--workloads leave` continues, and the old tokens stop working"),
    })
}

/// Removes the files of the rotation from a control plane.
pub(crate) async fn remove(ctx: &Context, host: &str) -> Result<()> {
    let command = Command::script(Script::RemoveTree, &[TOKEN_KEY_ROTATION]);
    ctx.must(host, command, "remove the files of the rotation").await.map(drop)
}
