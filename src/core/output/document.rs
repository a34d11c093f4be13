//! Recognizes the earlier outputs of provision, which are the only files that a command replaces.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use crate::core::error::{Context as _, Error, Result};
use crate::core::text::as_utf8;

/// How much of a file is read to recognize it, in bytes. A plan names all its hosts before its inputs.
const BEGINNING: u64 = 4 << 20;

/// A kind of file that commands write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Document {
    /// An HTML page whose title begins with these words.
    Page(&'static str),
    Junit,
    Kubeconfig,
    Lock,
    Metrics,
    Oscal,
    PackageList,
    Plan,
    Sbom,
}

impl Document {
    pub const SUPPORT_PAGE: Self = Self::Page("Support bundle of cluster");

    /// Errors (`Refused`): something else than this kind of document is at `path`.
    pub fn refuse_foreign(self, path: &Path) -> Result<()> {
        refuse_foreign(path, self.name(), |text| self.begins(text))
    }

    fn name(self) -> &'static str {
        match self {
            Self::Page(_) => "a page of this command",
            Self::Junit => "a JUnit report of an audit",
            Self::Kubeconfig => "the kubeconfig of one cluster",
            Self::Lock => "a lock",
            Self::Metrics => "a file of provision's metrics",
            Self::Oscal => "an OSCAL report of an audit",
            Self::PackageList => "a list of the packages of hosts",
            Self::Plan => "a saved plan",
            Self::Sbom => "the SBOM of a bundle",
        }
    }

    fn begins(self, text: &str) -> bool {
        let is_json_with = |marks: &[&str]| text.starts_with('{') && marks.iter().all(|mark| text.contains(mark));
        match self {
            Self::Page(title) => text.contains("default-src 'none'") && text.contains(&format!("<title>{title} ")),
            Self::Junit => {
                text.lines().nth(2).is_some_and(|line| line.starts_with("<testsuite ") && line.contains(" Kubernetes "))
            }
            Self::Kubeconfig => text.contains("clusters:") && text.matches(" server: ").count() == 1,
            Self::Lock => text.starts_with("# Created by `provision bundle lock`"),
            Self::Metrics => text.starts_with("# HELP provision_"),
            Self::Oscal => is_json_with(&["\"assessment-results\"", "provision audit"]),
            Self::PackageList => text.starts_with("# provision node packages"),
            Self::Plan => is_json_with(&["\"format_version\"", "\"cluster\"", "\"inputs\""]),
            Self::Sbom => is_json_with(&["\"CycloneDX\"", "\"provision:"]) || is_json_with(&["\"Tool: provision-"]),
        }
    }
}

/// Allows an output where nothing is, and in place of a file that is empty or whose beginning `is_own` recognizes. `name`
/// completes "is not".
///
/// Errors (`Refused`): anything else is at `path`.
pub fn refuse_foreign(path: &Path, name: &str, is_own: impl Fn(&str) -> bool) -> Result<()> {
    if path.symlink_metadata().is_err() {
        return Ok(());
    }

    if path.is_file() {
        let mut bytes = Vec::new();
        File::open(path)
            .and_then(|file| file.take(BEGINNING).read_to_end(&mut bytes))
            .context(|| format!("failed to read {}, which the output would replace", path.display()))?;
        if bytes.is_empty() || is_own(&String::from_utf8_lossy(&as_utf8(bytes))) {
            return Ok(());
        }
    }
    Err(Error::refused(format!("{} exists and is not {name}; it was not changed", path.display()))
        .hint("name another place for the output, or move it away"))
}
