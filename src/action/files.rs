//! Files on a host: text, blocks in files of others, and blobs of the bundle.

pub(super) mod execute;

use std::collections::BTreeSet;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::cluster::state::files::file::{block_of, is_file, text};
use crate::core::Digest;
use crate::core::error::Result;
use crate::core::node_paths::NODE_BLOB_DIR;
use crate::core::secret::SecretText;
use crate::host::{Answer, Probe};

/// Write a text file that belongs to root:root.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WriteFile {
    /// Absolute path.
    pub path: String,
    /// The complete content.
    pub content: String,
    /// Permission bits.
    pub mode: u32,
}

#[async_trait]
impl Spec for WriteFile {
    fn title(&self) -> String {
        format!("write {}", self.path)
    }
    // The probe reads the content and not only its digest, so that the plan can show a diff.
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::Content(self.path.clone())]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        is_file(first, &Digest::of(self.content.as_bytes()), self.mode)
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::write(ctx, host, &self.path, &self.content, self.mode).await
    }
}

/// Write a text file that holds a secret and belongs to root:root. The output and the journal show only its path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WriteSecretFile {
    /// Absolute path.
    pub path: String,
    /// The complete content.
    pub content: SecretText,
    /// Permission bits.
    pub mode: u32,
}

#[async_trait]
impl Spec for WriteSecretFile {
    fn title(&self) -> String {
        format!("write {}", self.path)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::File(self.path.clone())]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        is_file(first, &Digest::of(self.content.expose().as_bytes()), self.mode)
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        ctx.write_secret(host, &self.path, self.content.expose().as_bytes(), self.mode).await
    }
}

/// Remove a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemoveFile {
    /// Absolute path.
    pub path: String,
}

#[async_trait]
impl Spec for RemoveFile {
    fn title(&self) -> String {
        format!("remove {}", self.path)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::File(self.path.clone())]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        *first == Answer::Absent
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::remove(ctx, host, &self.path).await
    }
}

/// Remove every file of a directory except the listed ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemoveOtherFiles {
    /// Absolute path of the directory.
    pub dir: String,
    /// The names of the files that stay.
    pub keep: BTreeSet<String>,
}

impl RemoveOtherFiles {
    /// The paths of the files to remove. `None` when the answer to the probe cannot be read.
    pub(crate) fn others(&self, answer: &Answer) -> Option<Vec<String>> {
        match answer {
            Answer::Absent => Some(Vec::new()),
            Answer::Dir(names) => {
                let others = names.iter().filter(|n| !n.contains('/') && !self.keep.contains(*n));
                Some(others.map(|n| format!("{}/{n}", self.dir)).collect())
            }
            _ => None,
        }
    }
}

#[async_trait]
impl Spec for RemoveOtherFiles {
    fn title(&self) -> String {
        format!("remove previous files from {}", self.dir)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::Dir(self.dir.clone())]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        self.others(first).is_some_and(|others| others.is_empty())
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::remove_others(ctx, host, self).await
    }
}

/// Write a marked block of lines into a file that also has other owners, such as `/etc/hosts`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WriteBlock {
    /// Absolute path.
    pub path: String,
    /// The name of the block. It begins with `# BEGIN <marker>` and ends with `# END <marker>`.
    pub marker: String,
    /// The lines between the two markers.
    pub lines: Vec<String>,
}

#[async_trait]
impl Spec for WriteBlock {
    fn title(&self) -> String {
        format!("write block {} of {}", self.marker, self.path)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::Content(self.path.clone())]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        text(first).and_then(|t| block_of(&t, &self.marker)).unwrap_or_default() == self.lines
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::write_block(ctx, host, self).await
    }
}

/// Copy a blob to the content store of the node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PutBlob {
    /// The digest of the blob.
    pub digest: Digest,
    /// The size in bytes.
    pub size: u64,
    /// The name of the artifact that the blob belongs to, for the output.
    pub artifact: String,
}

#[async_trait]
impl Spec for PutBlob {
    fn title(&self) -> String {
        format!("send {} ({})", self.artifact, self.digest.short())
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::Blob(self.digest.clone())]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        matches!(first, Answer::Blob(size) if *size == self.size)
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    // The host has already verified the digest.
    fn is_confirmed(&self) -> bool {
        false
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::upload(ctx, host, self, notes).await
    }
}

/// Install a file from the content store. Its digest is checked again first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InstallBlob {
    /// The digest of the file.
    pub digest: Digest,
    /// The destination.
    pub path: String,
    /// Permission bits.
    pub mode: u32,
}

#[async_trait]
impl Spec for InstallBlob {
    fn title(&self) -> String {
        format!("install {}", self.path)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::File(self.path.clone())]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        is_file(first, &self.digest, self.mode)
    }
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        let Some(Answer::File(file)) = answers.first() else { return None };
        let other = file.digest.as_ref().filter(|d| **d != self.digest)?;
        Some(format!("{} has another digest, {}", self.path, other.short()))
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::install(ctx, host, self).await
    }
}

/// Unpack files of a gzipped tar from the content store. The digest of the archive is checked again first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UnpackBlob {
    /// The archive.
    pub digest: Digest,
    /// The files to unpack, each with its destination.
    pub members: Vec<UnpackMember>,
}

/// A file that is unpacked from an archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UnpackMember {
    /// The path inside the archive, exactly as stored.
    pub member: String,
    /// The destination.
    pub path: String,
    /// The digest of the content.
    pub digest: Digest,
    /// Permission bits.
    pub mode: u32,
}

#[async_trait]
impl Spec for UnpackBlob {
    fn title(&self) -> String {
        match self.members.as_slice() {
            [one] => format!("unpack {}", one.path),
            [first, rest @ ..] => format!("unpack {} and {} more", first.path, rest.len()),
            [] => format!("unpack {}", self.digest.short()),
        }
    }
    fn probes(&self) -> Vec<Probe> {
        self.members.iter().map(|m| Probe::File(m.path.clone())).collect()
    }
    fn is_done(&self, _: &Answer, answers: &[Answer]) -> bool {
        let mut pairs = self.members.iter().zip(answers);
        answers.len() == self.members.len() && pairs.all(|(m, a)| is_file(a, &m.digest, m.mode))
    }
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        let differs =
            |m: &UnpackMember, a: &Answer| matches!(a, Answer::File(file) if file.digest.as_ref() != Some(&m.digest));
        let pairs = self.members.iter().zip(answers);
        let others: Vec<&str> = pairs.filter(|(m, a)| differs(m, a)).map(|(m, _)| m.path.as_str()).collect();
        (!others.is_empty()).then(|| format!("other content in {}", others.join(", ")))
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::unpack(ctx, host, self).await
    }
}

/// The path of a blob in the node's content store.
#[must_use]
pub(crate) fn blob_path(digest: &Digest) -> String {
    format!("{NODE_BLOB_DIR}/{}", digest.hex())
}
