//! The site's files and hooks.

pub(super) mod execute;

use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::cluster::state::files::file::text;
use crate::cluster::state::files::placed::record;
use crate::core::Digest;
use crate::core::error::Result;
use crate::core::secret::SecretText;
use crate::host::{Answer, FileKind, Probe, Script};

/// What a file of the site contains.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileContent {
    /// A text that plans show.
    Text(String),
    /// A text that neither plans nor journals show.
    Secret(SecretText),
    /// A blob of the content store.
    Blob(Digest),
}

impl FileContent {
    fn digest(&self) -> Digest {
        match self {
            Self::Text(text) => Digest::of(text.as_bytes()),
            Self::Secret(text) => Digest::of(text.expose().as_bytes()),
            Self::Blob(digest) => digest.clone(),
        }
    }
}

/// Write a file of the site, and put it into use. The host keeps the file that it had. The previous content returns when
/// the command or the unit fails.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlaceFile {
    /// Absolute path.
    pub path: String,
    /// The complete content.
    pub content: FileContent,
    /// The owner, as `chown` reads it.
    pub owner: String,
    /// Permission bits.
    pub mode: u32,
    /// The command after a change, for `sh -c`.
    pub run: Option<String>,
    /// The unit that restarts after the command.
    pub restart: Option<String>,
    /// The control plane that confirms that the node and its pods are ready again.
    pub through: Option<String>,
}

impl PlaceFile {
    /// The lines of the record after its first one.
    pub(crate) fn recorded(&self) -> String {
        let [unit, run] = [&self.restart, &self.run].map(|text| text.as_deref().unwrap_or_default());
        format!("{}\n{unit}\n{run}\n", self.owner)
    }
}

#[async_trait]
impl Spec for PlaceFile {
    fn title(&self) -> String {
        let restart = self.restart.as_ref().map(|unit| format!(" and restart {unit}")).unwrap_or_default();
        format!("write {}{restart}", self.path)
    }
    fn probes(&self) -> Vec<Probe> {
        let probe = if matches!(self.content, FileContent::Text(_)) { Probe::Content } else { Probe::File };
        vec![probe(self.path.clone()), Probe::Content(record(&self.path))]
    }
    fn is_done(&self, first: &Answer, answers: &[Answer]) -> bool {
        let Answer::File(file) = first else { return false };
        (file.kind, file.mode, &file.digest) == (FileKind::File, self.mode, &Some(self.content.digest()))
            && answers.get(1).and_then(text) == Some(format!("{}:{}\n{}", file.uid, file.gid, self.recorded()))
    }
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        let Some(Answer::File(file)) = answers.first() else { return None };
        let is_same = file.digest == Some(self.content.digest());
        match self.content {
            _ if file.mode != self.mode => Some(format!("its mode is {:04o}, not {:04o}", file.mode, self.mode)),
            _ if is_same => Some("its owner, command or unit differs, or its last change did not end".into()),
            FileContent::Text(_) => None,
            _ => Some("it has other content".into()),
        }
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::watched(ctx, host, self.through.as_deref(), notes, execute::place(ctx, host, self)).await
    }
}

/// Replace a file of [`PlaceFile`] by the one that the host had, or remove it. Its command and its restart follow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemovePlacedFile {
    /// Absolute path.
    pub path: String,
    /// The control plane that confirms that the node and its pods are ready again.
    pub through: Option<String>,
}

#[async_trait]
impl Spec for RemovePlacedFile {
    fn title(&self) -> String {
        format!("remove or restore {}", self.path)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::Content(record(&self.path))]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        *first == Answer::Absent
    }
    // Only the record on the host still has the command.
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        let command = answers.first().and_then(text)?.lines().skip(3).collect::<Vec<_>>().join("\\n");
        (!command.is_empty()).then(|| format!("the host then runs the command: {command}"))
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::watched(ctx, host, self.through.as_deref(), notes, execute::remove(ctx, host, &self.path, notes)).await
    }
}

/// Run a command of the site as root.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RunHook {
    /// The name of the hook.
    pub name: String,
    /// The command for `sh -c`.
    pub command: String,
    /// The timeout in seconds.
    pub timeout_s: u64,
    /// The version of Kubernetes for the command, in a stage before that of the inventory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<String>,
}

#[async_trait]
impl Spec for RunHook {
    fn title(&self) -> String {
        format!("run the hook {}", self.name)
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        let version = self.kubernetes.clone().unwrap_or_else(|| ctx.inventory.version_name());
        let (args, limit) = ([&self.command, host, &version], Duration::from_secs(self.timeout_s));
        let hint = "repair the cause or the hook, and run the command again: it continues with this hook";
        ctx.script(host, Script::Hook, &args, limit, &self.title()).await.map(drop).map_err(|e| e.hint(hint))
    }
}
