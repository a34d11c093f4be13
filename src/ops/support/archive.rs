//! The format of a support bundle: a tar with gzip, encrypted with age when there are recipients, and its page for a review.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde::Serialize;

use super::item::{Item, State};
use crate::backup::Encrypting;
use crate::core::error::{Context as _, Result};
use crate::core::{Digest, page};
use crate::inventory::Recipient;

/// The version of `index.json`.
const FORMAT: u32 = 1;
/// The folder of all entries.
const ROOT: &str = "support-bundle";

/// The items without their secrets.
pub struct Archive {
    pub(super) cluster: String,
    pub(super) items: Vec<Item>,
    pub(super) searched: Searched,
    pub(super) anonymized: bool,
}

/// The values that were searched for in all items.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Searched {
    pub values: usize,
    /// False when there were more than can be searched for.
    pub all: bool,
}

/// `index.json`
#[derive(Debug, Serialize)]
pub struct Index {
    pub support_format: u32,
    pub tool: &'static str,
    pub cluster: String,
    /// RFC 3339 in UTC.
    pub collected_at: String,
    pub anonymized: bool,
    pub searched: Searched,
    pub items: Vec<Listed>,
}

/// An item of the index.
#[derive(Debug, Serialize)]
pub struct Listed {
    pub path: String,
    pub source: String,
    pub state: State,
    pub reason: Option<String>,
    pub bytes: usize,
    pub digest: Option<Digest>,
    pub secrets_removed: usize,
}

impl Index {
    /// The page for a review. The copy outside the archive also has the digest of the archive and its recipients.
    ///
    /// Errors: none that depend on the index, because the template is a constant.
    pub fn page(&self, archive: Option<(&Digest, &[Recipient])>) -> Result<String> {
        let recipients = archive.map(|(_, all)| all.iter().map(ToString::to_string).collect::<Vec<_>>());
        let values = serde_json::json!({
            "index": self, "digest": archive.map(|(digest, _)| digest), "recipients": recipients,
            "size": crate::bundle::human(self.items.iter().map(|item| item.bytes as u64).sum()),
            "removed": self.items.iter().map(|item| item.secrets_removed).sum::<usize>(),
            "gaps": self.items.iter().filter(|item| item.state != State::Complete).collect::<Vec<_>>(),
            "files": self.items.iter().filter(|item| item.state != State::Missing).collect::<Vec<_>>(),
        });
        page(include_str!("../../../templates/support.html.tera"), values)
    }
}

impl Archive {
    /// Writes the index, the page and the items, and returns the index.
    pub fn write(
        &self,
        out: impl Write,
        recipients: &[Recipient],
        now: chrono::DateTime<chrono::Utc>,
    ) -> Result<Index> {
        let listed = |item: &Item| Listed {
            path: item.path.clone(),
            source: item.source.clone(),
            state: item.state,
            reason: (item.state != State::Complete).then(|| item.reason.clone()),
            bytes: item.text.len(),
            digest: (item.state != State::Missing).then(|| Digest::of(item.text.as_bytes())),
            secrets_removed: item.removed,
        };
        let index = Index {
            support_format: FORMAT,
            tool: crate::core::version::PROGRAM_VERSION,
            cluster: self.cluster.clone(),
            collected_at: now.to_rfc3339_opts(chrono::SecondsFormat::Secs, true),
            anonymized: self.anonymized,
            searched: self.searched,
            items: self.items.iter().map(listed).collect(),
        };
        let writing = || "failed to write the archive".to_owned();
        let (json, review) = (serde_json::to_string_pretty(&index).context(writing)?, index.page(None)?);
        let present = self.items.iter().filter(|item| item.state != State::Missing);
        let own = [("index.json", &json), ("review.html", &review)];
        let mut tar = tar::Builder::new(GzEncoder::new(Encrypting::new(out, recipients)?, Compression::default()));
        for (path, text) in own.into_iter().chain(present.map(|item| (item.path.as_str(), &item.text))) {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mode(0o600);
            header.set_mtime(u64::try_from(now.timestamp()).unwrap_or(0));
            tar.append_data(&mut header, format!("{ROOT}/{path}"), text.as_bytes()).context(writing)?;
        }
        tar.into_inner().and_then(GzEncoder::finish).and_then(Encrypting::finish).context(writing)?;
        Ok(index)
    }
}
