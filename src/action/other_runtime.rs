//! A container runtime that was on a host before provision.

use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, ResetHost, Spec};
use crate::cluster::state::system::runtimes::{other_runtimes, runtimes_probe};
use crate::core::error::{Error, Result};
use crate::core::node_paths::{CLAIM_FILE, CONTAINERD_CONFIG, CONTAINERD_PROGRAM, CONTAINERD_UNIT};
use crate::host::{Answer, Probe, Script};

const TIMEOUT: Duration = Duration::from_secs(300);
/// The directory of the copies.
const SAVED_DIR: &str = "/var/lib/provision-runtime";

/// The files that provision writes and that another runtime may have too.
const SHARED_FILES: [&str; 12] = [
    CONTAINERD_CONFIG,
    CONTAINERD_UNIT,
    CONTAINERD_PROGRAM,
    "/usr/local/bin/containerd-shim",
    "/usr/local/bin/containerd-shim-runc-v1",
    "/usr/local/bin/containerd-shim-runc-v2",
    "/usr/local/bin/containerd-stress",
    "/usr/local/bin/crictl",
    "/usr/local/bin/ctr",
    "/usr/local/bin/helm",
    "/usr/local/bin/kubectl",
    "/usr/local/sbin/runc",
];
/// The directories that hold data or programs of another runtime too.
const SHARED_DIRS: [&str; 4] = ["/var/lib/containerd", "/run/containerd", "/var/lib/cni", "/opt/cni/bin"];

/// Copy the files of another container runtime that provision is going to replace. A reset restores them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SaveOtherRuntime {}

#[async_trait]
impl Spec for SaveOtherRuntime {
    fn title(&self) -> String {
        "back up the files of the other runtime".into()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![runtimes_probe()]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        other_runtimes(first).is_some_and(|other| other.saved)
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        ctx.script(host, Script::SaveRuntime, &SHARED_FILES, TIMEOUT, &self.title()).await.map(drop)
    }
}

/// Returns a reset without what belongs to another runtime of the host, and whether the host has one.
pub(super) async fn spare(ctx: &Context, host: &str, reset: &ResetHost) -> Result<(ResetHost, bool)> {
    let other = other_runtimes(&ctx.probe(host, runtimes_probe()).await?).ok_or_else(|| {
        Error::failed("failed to list the container runtimes; the host was not changed")
            .on(host)
            .hint("check that `systemctl` answers on the host, then run the same command again")
    })?;
    let mut reset = reset.clone();
    if other.names.is_empty() {
        reset.dirs.insert(0, SAVED_DIR.into());
        return Ok((reset, false));
    }
    reset.dirs.retain(|dir| !SHARED_DIRS.contains(&dir.as_str()));
    if ctx.probe(host, Probe::File(CLAIM_FILE.into())).await? == Answer::Absent {
        reset.files.retain(|file| !SHARED_FILES.contains(&file.as_str()));
        reset.units.retain(|unit| unit != "containerd.service");
    }
    Ok((reset, true))
}

/// Undoes [`SaveOtherRuntime`], after provision was uninstalled.
pub(super) async fn restore(ctx: &Context, host: &str) -> Result<()> {
    let done = ctx.script(host, Script::RestoreRuntime, &SHARED_FILES, TIMEOUT, "restore the other runtime").await;
    done.map(drop).map_err(|e| e.hint("check `journalctl -u containerd` on the host, then run the same command again"))
}
