//! Refuses new settings with which an API server could not read what is stored in etcd.

use super::read::manifest;
use super::scan::{needing, stored_resources};
use crate::action::execute::{Context, content};
use crate::backup::ENCRYPTION_CONFIG;
use crate::cluster::encryption::{Lost, Readers};
use crate::cluster::kubeadm::StaticPods;
use crate::core::error::{Error, Result};
use crate::core::escape::shell_line;
use crate::core::secret::SecretText;
use crate::inventory::ComponentFile;

const UNCHANGED: &str = "the control plane was not changed";

/// The encryption with which an API server runs.
enum Running {
    /// The host has no API server.
    Absent,
    /// The API server encrypts nothing.
    Plain,
    /// The path of its configuration on the host.
    File(String),
}

async fn running(ctx: &Context, host: &str) -> Result<Running> {
    let manifest = manifest(ctx, host).await?;
    let argument = format!("--{ENCRYPTION_CONFIG}=");
    let mut words = manifest.lines().map(|line| line.trim().trim_start_matches("- ").trim_matches(['"', '\'']));
    let Some(path) = words.rfind(|word| word.starts_with(&argument)).and_then(|word| word.strip_prefix(&argument))
    else {
        return Ok(if manifest.is_empty() { Running::Absent } else { Running::Plain });
    };
    let pods = StaticPods::read([("kube-apiserver", manifest.as_str())], b"");
    Ok(Running::File(pods.on_host("kube-apiserver", path).unwrap_or(path).to_owned()))
}

/// Errors (`Refused`): the file is missing or is no configuration.
async fn readers_at(ctx: &Context, host: &str, path: &str) -> Result<Readers> {
    let text = SecretText::from(content(ctx, host, path).await?.unwrap_or_default());
    Readers::read(text.expose()).ok_or_else(|| {
        Error::refused(format!(
            "{path} is missing or is no encryption configuration, so the keys of the data in etcd are unknown; {UNCHANGED}"
        ))
        .on(host)
        .hint(format!("copy {path} from another control plane or from a backup, then run the same command again"))
    })
}

/// Refuses to remove a key, a KMS or `identity` from a resource while an API server writes with it, or while etcd has
/// objects that need it. Refuses to write with a key that another API server lacks. `config` is the new one of kubeadm.
pub(crate) async fn refuse_lost_key(ctx: &Context, host: &str, config: &str) -> Result<()> {
    let inv = &ctx.inventory;
    let file = inv.encryption_file();
    // Without a file in the inventory, the site itself copies the file to the control planes.
    let wanted = file.map(ComponentFile::host_path).or(inv.apiserver.extra_args.get(ENCRYPTION_CONFIG).cloned());
    let place = file.map(|file| inv.source_of(file).display().to_string()).or(wanted.clone());
    let place = place.as_deref().unwrap_or("the inventory");
    // The path of the inventory's file contains the digest of its content.
    let (before, on_host) = match running(ctx, host).await? {
        Running::File(path) if Some(&path) != wanted.as_ref() => (readers_at(ctx, host, &path).await?, path),
        Running::Plain if wanted.is_some() => (Readers::default(), String::new()),
        _ => return Ok(()),
    };
    let after = match (file, &wanted) {
        (Some(file), _) => file.content.as_ref().and_then(|text| Readers::read(text.expose())).ok_or_else(|| {
            Error::refused(format!("{place} is no complete encryption configuration; {UNCHANGED}"))
                .hint("restore the file from a copy")
        })?,
        (None, Some(path)) => readers_at(ctx, host, path).await?,
        (None, None) => Readers::default(),
    };
    let mut lost = before.lost_in(&after, &[]);
    refuse_writer(host, &on_host, &lost, place)?;
    // The first stage of a new encryption has another file, with which no API server encrypts.
    if wanted.as_ref().is_some_and(|path| file.is_none() || config.contains(path)) {
        refuse_unknown_key(ctx, host, &after, place).await?;
    }
    if lost.is_empty() {
        return Ok(());
    }
    // After an interrupted change, another API server may still write with the key.
    for other in inv.control_planes().iter().filter(|n| n.name != host && ctx.hosts.contains_key(&n.name)) {
        if let Running::File(path) = running(ctx, &other.name).await?
            && Some(&path) != wanted.as_ref()
        {
            let lost = readers_at(ctx, &other.name, &path).await?.lost_in(&after, &[]);
            refuse_writer(&other.name, &path, &lost, place)?;
        }
    }
    if lost.iter().any(is_pattern) {
        lost = before.lost_in(&after, &stored_resources(ctx, host).await?);
    }
    for Lost { resource, reader, .. } in lost.iter().filter(|lost| !is_pattern(lost)) {
        let (count, names) = needing(ctx, host, resource, reader).await?;
        if count > 0 {
            let (name, get) = (&reader.name, shell_line(&["kubectl", "get", resource, "-A", "-o", "json"]));
            return Err(Error::refused(format!(
                "{count} {resource} in etcd can be read only with `{name}`, and {place} does not have it for them; \
                 {UNCHANGED}: {names}"
            ))
            .on(host)
            .hint(format!(
                "keep `{name}` after the first key and apply, run `{get} | kubectl replace -f -`, then remove it"
            )));
        }
    }
    Ok(())
}

/// Refuses a configuration with which the API server of `host` would write what another one cannot read.
async fn refuse_unknown_key(ctx: &Context, host: &str, after: &Readers, place: &str) -> Result<()> {
    for other in ctx.inventory.control_planes().iter().filter(|n| n.name != host && ctx.hosts.contains_key(&n.name)) {
        let known = match running(ctx, &other.name).await? {
            Running::Absent => continue,
            Running::Plain => Readers::default(),
            Running::File(path) => readers_at(ctx, &other.name, &path).await?,
        };

        if let Some(Lost { resource, reader, .. }) = after.lost_in(&known, &[]).iter().find(|lost| lost.writes) {
            let name = &reader.name;
            return Err(Error::refused(format!(
                "its API server could not read the {resource} that {host} writes with `{name}`; {UNCHANGED}"
            ))
            .on(&other.name)
            .hint(format!(
                "put `{name}` into the second place in {place} and apply, then into the first and apply again"
            )));
        }
    }
    Ok(())
}

fn is_pattern(lost: &Lost) -> bool {
    lost.resource.starts_with('*')
}

/// Refuses the loss of a key with which the API server of `host` writes. No scan could prove that nothing needs it.
fn refuse_writer(host: &str, on_host: &str, lost: &[Lost], place: &str) -> Result<()> {
    let Some(Lost { resource, reader, .. }) = lost.iter().find(|l| l.writes && l.reader.prefix.is_some()) else {
        return Ok(());
    };
    let (name, objects) = (&reader.name, if resource == "secrets" { "Secrets" } else { resource });
    Err(Error::refused(format!(
        "the key `{name}` encrypts {objects} in etcd, and {place} does not have it; {UNCHANGED}"
    ))
    .on(host)
    .hint(format!(
        "if the key was rotated with another copy of the inventory, copy its file to {place}, or {on_host} of {host}"
    ))
    .hint(format!(
        "to stop the encryption, first put `identity` into the first place, apply, and write all {objects} again"
    )))
}
