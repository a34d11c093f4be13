//! The actions after which all Secrets of a cluster are encrypted, and it has a backup.

use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::execute::program::Program;
use super::{InstallBlob, Notes, Spec, blob_path, encryption, files};
use crate::backup::{ca_id, ca_of, time_of};
use crate::cluster::state::ca_digests;
use crate::cluster::state::files::file::{is_file, text};
use crate::core::error::{Error, FailedCommand, Result};
use crate::core::node_paths::{BACKUP_DIR, CLUSTER_CA, FORMER_CAS, PROGRAM_RECORD, PROVISION_PROGRAM};
use crate::core::{Digest, StepNote};
use crate::host::{Answer, Probe, Query, Script};

/// A little more than the limit of the unit.
const BACKUP_TIMEOUT: Duration = Duration::from_mins(46);
const RECORD_TIMEOUT: Duration = Duration::from_secs(90);
const PROGRAM_MODE: u32 = 0o755;

/// Encrypt the Secrets that etcd has in plain text, and record that none is left, or remove that record. The record is in
/// etcd too, so a restore returns both to the same time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecordEncryption {
    pub is_encrypted: bool,
}

impl RecordEncryption {
    fn word(&self) -> &'static str {
        if self.is_encrypted { "encrypted" } else { "unknown" }
    }
}

#[async_trait]
impl Spec for RecordEncryption {
    fn title(&self) -> String {
        if self.is_encrypted { "encrypt existing Secrets" } else { "record that Secrets may be in plain text" }.into()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Query::Encrypted.probe(&[])]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        first.output().is_ok_and(|said| said.trim() == self.word())
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        if self.is_encrypted {
            encryption::execute::encrypt_plain_secrets(ctx, host, notes).await?;
        }

        let attempted = "record whether all Secrets are encrypted";
        ctx.script(host, Script::RecordEncryption, &[self.word()], RECORD_TIMEOUT, attempted).await.map(drop)
    }
}

/// Run the unit of the scheduled backups on a control plane that has no backup of this cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FirstBackup {
    pub cluster: String,
}

#[async_trait]
impl Spec for FirstBackup {
    fn title(&self) -> String {
        "create the first backup".into()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::Dir(BACKUP_DIR.into()), Probe::Content(CLUSTER_CA.into()), Probe::Dir(FORMER_CAS.into())]
    }
    /// A reset keeps the backups, so the host may have those of an earlier cluster with this name.
    fn is_done(&self, _: &Answer, answers: &[Answer]) -> bool {
        let [Answer::Dir(names), ca, former] = answers else { return false };
        let mut cas: Vec<Digest> = ca_digests(text(ca).unwrap_or_default().as_bytes());
        if let Answer::Dir(former) = former {
            cas.extend(former.iter().filter_map(|hex| hex.parse().ok()));
        }

        let mut backups = names.iter().filter(|name| time_of(&self.cluster, name).is_some());
        backups.any(|name| cas.iter().any(|ca| ca_of(name) == Some(ca_id(ca))))
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        let log = ctx.script(host, Script::FirstBackup, &[], BACKUP_TIMEOUT, "create a backup").await?.text();
        if !self.satisfied(&ctx.host(host)?.probe(&self.probes()).await?) {
            return Err(Error::failed("failed to create the first backup")
                .on(host)
                .command(FailedCommand::new("journalctl -u provision-etcd-snapshot", "last lines", &log))
                .hint("remove the cause, and run `provision apply`; the host needs the static binary of provision")
                .hint("to go without scheduled backups, set backup.schedule to \"never\""));
        }

        if !log.is_empty() {
            notes(StepNote::Text(
                "the backup exists, but its drill or its export failed: see `provision status`".into(),
            ));
        }
        Ok(())
    }
}

/// Install the running program on a control plane whose bundle has none, unless it has one of this version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InstallProgram {
    pub version: String,
}

#[async_trait]
impl Spec for InstallProgram {
    fn title(&self) -> String {
        format!("install provision {}", self.version)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::Content(PROGRAM_RECORD.into()), Probe::File(PROVISION_PROGRAM.into())]
    }
    fn is_done(&self, first: &Answer, answers: &[Answer]) -> bool {
        let record = text(first).unwrap_or_default();
        let Some((version, digest)) = record.trim().split_once(' ') else { return false };

        let installed = digest.parse().ok().zip(answers.get(1));
        version == self.version && installed.is_some_and(|(digest, file)| is_file(file, &digest, PROGRAM_MODE))
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        let program = Program::of(ctx).await?;
        let (blob, digest) = program.content();
        ctx.host(host)?.put_blob(blob, digest, blob.size(), &|_| {}).await?;

        let install = InstallBlob { digest: digest.clone(), path: PROVISION_PROGRAM.into(), mode: PROGRAM_MODE };
        files::execute::install(ctx, host, &install).await?;
        files::execute::remove(ctx, host, &blob_path(digest)).await?;
        files::execute::write(ctx, host, PROGRAM_RECORD, &format!("{} {digest}\n", self.version), 0o644).await
    }
}
