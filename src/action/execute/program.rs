//! Runs this program on a node for tasks with keys, so nothing has to be installed there.

use std::path::Path;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::context::Context;
use crate::action::blob_path;
use crate::bundle::ProgramCopy;
use crate::core::error::{Context as _, Error, Result};
use crate::core::node_paths::NODE_KEYS;
use crate::core::{Blob, Digest};
use crate::host::{Answer, Command, Probe, Script};
use crate::inventory::Arch;

/// An RSA key on a slow machine takes the longest.
const TIMEOUT: Duration = Duration::from_secs(180);

/// A task of the program on a node.
pub(crate) struct Task {
    /// The hidden command of `provision certs`.
    pub(crate) verb: &'static str,
    /// The script that starts the program.
    pub(crate) script: Script,
    /// Completes "failed to" in errors.
    pub(crate) attempted: &'static str,
}

/// The program that runs on nodes.
pub struct Program {
    copy: ProgramCopy,
}

impl Program {
    /// The program that a context names.
    pub(crate) async fn of(ctx: &Context) -> Result<Self> {
        match &ctx.program {
            Some(file) => Self::of_file(file),
            None => Self::running().await,
        }
    }

    /// The program that runs now.
    ///
    /// Errors: its file cannot be read.
    async fn running() -> Result<Self> {
        Ok(Self { copy: ProgramCopy::make().await? })
    }

    /// The program in a file.
    ///
    /// Errors: the file cannot be read.
    fn of_file(path: &Path) -> Result<Self> {
        Ok(Self { copy: ProgramCopy::of_file(path)? })
    }

    /// The bytes of the program and their digest.
    pub(crate) fn content(&self) -> (&Blob, &Digest) {
        (&self.copy.blob, &self.copy.digest)
    }

    /// Checks that this program runs on a host with this machine type, as printed by `uname -m`.
    ///
    /// Errors (`Refused`): it does not.
    pub(crate) fn fits(host: &str, machine: &str) -> Result<()> {
        if Arch::from_uname(machine) == Arch::from_uname(std::env::consts::ARCH) {
            return Ok(());
        }
        let machine = if machine.is_empty() { "unknown" } else { machine };
        Err(Error::refused(format!(
            "this program has to run on the node, which is {machine}; the program is for {}",
            std::env::consts::ARCH
        ))
        .on(host)
        .hint("run this command on a machine of that architecture, with the provision for it"))
    }

    /// Runs the program on a host for a task, with `order` on its standard input, and parses its output.
    pub(crate) async fn run<T: DeserializeOwned>(
        &self,
        ctx: &Context,
        host: &str,
        task: &Task,
        order: &impl Serialize,
    ) -> Result<T> {
        let ProgramCopy { blob: content, digest, .. } = &self.copy;
        let size = content.size();
        let stored = matches!(ctx.probe(host, Probe::Blob(digest.clone())).await?, Answer::Blob(s) if s == size);
        // A later step may need a blob of the bundle. Any other one is left from an interrupted task.
        let kept = stored && (ctx.blob)(digest).is_ok();
        if !stored {
            ctx.host(host)?.put_blob(content, digest, size, &|_| {}).await?;
        }
        let stdin = serde_json::to_vec(order).context(|| format!("failed to write the order to {}", task.attempted))?;
        let blob = blob_path(digest);
        let args = [blob.as_str(), NODE_KEYS, if kept { "keep" } else { "remove" }, task.verb];
        let command = Command::script(task.script, &args).stdin(stdin).timeout(TIMEOUT);
        let shown = Command::new([task.script.name(), NODE_KEYS]);
        let output = ctx.run_shown(host, &command, &shown).await?;
        let output = output.check(host, &shown, task.attempted).map_err(|e| {
            e.hint(format!(
                "check that {NODE_KEYS} on the node is not mounted noexec, and that this program can run on its system"
            ))
        })?;
        serde_json::from_slice(&output.stdout).map_err(|e| {
            Error::failed(format!("failed to {}: the answer cannot be read", task.attempted)).on(host).source(e)
        })
    }
}
