//! The trust of fapolicyd in the programs of the bundle.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::cluster::state::files::file::text;
use crate::core::Digest;
use crate::core::error::Result;
use crate::core::node_paths::TRUST_FILE;
use crate::host::{Answer, Probe, Script};

const TIMEOUT: Duration = Duration::from_secs(300);

/// Make fapolicyd trust the installed programs that have the digests of the bundle. From then on, each installation and
/// rollback of a program updates its entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TrustPrograms {
    /// The digests by path.
    pub programs: BTreeMap<String, Digest>,
}

#[async_trait]
impl Spec for TrustPrograms {
    fn title(&self) -> String {
        "make fapolicyd trust the bundle's programs".into()
    }
    fn probes(&self) -> Vec<Probe> {
        let programs = self.programs.keys().map(|path| Probe::File(path.clone()));
        std::iter::once(Probe::Content(TRUST_FILE.into())).chain(programs).collect()
    }
    fn is_done(&self, first: &Answer, answers: &[Answer]) -> bool {
        let Some(entries) = text(first) else { return false };
        self.programs.iter().zip(&answers[1..]).all(|((path, digest), answer)| match answer {
            Answer::File(file) if file.digest.as_ref() == Some(digest) => {
                // The entry has the path with its links resolved.
                let end = format!("/{} {} {}", path.rsplit('/').next().unwrap_or(path), file.size, digest.hex());
                entries.lines().any(|entry| entry.ends_with(&end))
            }
            _ => true,
        })
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        let args: Vec<&str> = self.programs.iter().flat_map(|(path, digest)| [path.as_str(), digest.hex()]).collect();
        ctx.script(host, Script::TrustPrograms, &args, TIMEOUT, &self.title()).await.map(drop)
    }
}
