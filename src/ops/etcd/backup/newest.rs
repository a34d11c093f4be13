//! Copies the newest scheduled backup off its control plane.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use chrono::{TimeDelta, Utc};

use crate::action::execute::{Context, fetch};
use crate::backup::time_of;
use crate::bundle::{MAX_SIGNATURE, SIGNATURE_SUFFIX};
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::node_paths::BACKUP_DIR;
use crate::host::{Answer, Command, Probe};

/// The maximum size of a backup: twice the 8 GiB that etcd's documentation names as its limit.
const MAX_BACKUP: u64 = 16 << 30;

/// Copies the newest scheduled backup of the connected control planes and its signature, if it has one, to the directory
/// `to`. `readable`: whether the caller can decrypt it.
///
/// Errors: `Refused` when there is no backup, `Usage` when it cannot be decrypted, or the host does not answer.
pub async fn fetch_newest(ctx: &Context, to: &Path, readable: bool) -> Result<PathBuf> {
    let cluster = &ctx.inventory.cluster.name;
    let mut found = Vec::new();
    for host in ctx.hosts.keys() {
        if let Answer::Dir(names) = ctx.probe(host, Probe::Dir(BACKUP_DIR.into())).await? {
            // The names of other files could have any content.
            found.extend(names.into_iter().filter_map(|name| Some((time_of(cluster, &name)?, name, host))));
        }
    }
    // A time in the future is that of a clock that was wrong.
    let latest = (Utc::now() + TimeDelta::hours(1)).naive_utc();
    let Some((_, name, host)) = found.into_iter().max_by_key(|(time, ..)| (*time <= latest, *time)) else {
        return Err(Error::refused(format!("no control plane has a scheduled backup of cluster {cluster}"))
            .hint("name the file of a backup: `provision etcd drill FILE`")
            .hint("run `provision apply`, unless [backup] schedule is \"never\""));
    };
    if name.ends_with(".age") && !readable {
        return Err(Error::new(Kind::Usage, format!("the newest backup, {name}, is encrypted"))
            .on(host)
            .hint("pass the file with your secret age key: --identity FILE"));
    }
    let path = format!("{BACKUP_DIR}/{name}");
    // A probe of the file would hash it, which takes too long for gigabytes.
    let stat = Command::new(["stat", "-c", "%s", "--", &path]);
    let size = ctx.must(host, stat, "read the size of the newest backup").await?.text();
    let size = size.trim().parse().ok().filter(|size| (1..=MAX_BACKUP).contains(size));
    let size = size.ok_or_else(|| Error::failed(format!("{path} has no size that a backup can have")).on(host))?;
    let target = to.join(&name);
    let attempted = || format!("failed to write {}", target.display());
    let mut file = File::create_new(&target).context(attempted)?;
    fetch(ctx, host, &path, size, |piece| std::future::ready(file.write_all(&piece).context(attempted))).await?;
    if let Answer::File(signature) = ctx.probe(host, Probe::Content(format!("{path}{SIGNATURE_SUFFIX}"))).await? {
        let content = signature.content.unwrap_or_default();
        if content.len() as u64 > MAX_SIGNATURE {
            return Err(Error::invalid(format!("the signature of {path} is too long")).on(host));
        }
        let beside = to.join(name + SIGNATURE_SUFFIX);
        std::fs::write(&beside, content).context(|| format!("failed to write {}", beside.display()))?;
    }
    Ok(target)
}
