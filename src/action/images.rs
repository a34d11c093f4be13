//! Images of containers.

pub(super) mod execute;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::core::Digest;
use crate::core::error::Result;
use crate::host::{Answer, Probe};

/// Import an image from the blobs in the content store into containerd, and pin it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ImportImage {
    /// The full name with its tag.
    pub name: String,
    /// The digest of its manifest.
    pub manifest: Digest,
    /// The size in bytes of the manifest.
    pub manifest_size: u64,
    /// The media type of the manifest.
    pub media_type: String,
    /// The digests of the configuration and the layers.
    pub blobs: Vec<Digest>,
}

#[async_trait]
impl Spec for ImportImage {
    fn title(&self) -> String {
        format!("import {}", self.name)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::Images]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        matches!(first, Answer::Images(images) if images.get(&self.name) == Some(&self.manifest.to_string()))
    }
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        let Some(Answer::Images(images)) = answers.first() else { return None };
        let other = images.get(&self.name).filter(|d| **d != self.manifest.to_string())?;
        // The first 12 digits, as in all output.
        let short: String = other.trim_start_matches("sha256:").chars().take(12).collect();
        Some(format!("containerd has another image under this name, {short}"))
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::import(ctx, host, self).await
    }
}
