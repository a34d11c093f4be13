//! The report of a scan. It is an artifact of its bundle, so `bundle.json` has its digest and the signatures cover it.

use std::fmt::Write as _;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::bundle::store::manifest::{Artifact, ArtifactKind, BundleManifest};
use crate::bundle::store::reader::Bundle;
use crate::core::error::{Context as _, Error, Result};
use crate::core::{Digest, limits};
use crate::inventory::{Arch, VulnerabilitySeverity as Severity};

/// The version of the report that this program writes, and the newest that it reads.
pub(super) const SCAN_FORMAT: u32 = 1;
/// The names of the artifacts of a scan, and their source.
pub(super) const REPORT: &str = "scan-report";
pub(super) const DATABASE: &str = "scan-database";
pub(super) const SOURCE: &str = "provision bundle scan";

/// What a scanner has found. It has no time of its own, so the same bundle, database and scanner give the same bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub scan_format: u32,
    /// Its name and version.
    pub scanner: String,
    pub database: Database,
    pub targets: Vec<Target>,
}

/// The database of a scan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Database {
    /// The digest of its file.
    pub digest: Digest,
    pub built: DateTime<Utc>,
}

/// An artifact that was scanned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    pub name: String,
    pub arch: Option<Arch>,
    pub digest: Digest,
    /// How many packages the scanner recognised in it. With none, it cannot find a vulnerability.
    pub packages: usize,
    /// The most severe comes first.
    pub findings: Vec<Finding>,
}

/// A vulnerability of a package.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Finding {
    pub id: String,
    /// The other ids that the advisory names, like the CVE of a GHSA.
    pub related: Vec<String>,
    /// `None` when the database has not rated it.
    pub severity: Option<Severity>,
    pub package: String,
    pub version: String,
    pub fixed_in: Vec<String>,
}

/// Whether `bundle scan` has added this artifact.
#[must_use]
pub fn is_of_scan(artifact: &Artifact) -> bool {
    artifact.kind == ArtifactKind::File && artifact.source == SOURCE
}

/// The artifact of a scan with this name.
pub(super) fn part<'a>(manifest: &'a BundleManifest, name: &str) -> Option<&'a Artifact> {
    manifest.artifacts.iter().find(|artifact| is_of_scan(artifact) && artifact.name == name)
}

/// The artifacts that a scan must cover: images, programs, and the files of the site, which may be programs.
pub(super) fn scanned(manifest: &BundleManifest) -> impl Iterator<Item = &Artifact> {
    use ArtifactKind::{Archive, Binary, File, Image};
    manifest.artifacts.iter().filter(|a| matches!(a.kind, Binary | Archive | Image | File) && !is_of_scan(a))
}

impl Report {
    /// Reads the report of a bundle, and verifies its digest. `None` when the bundle was not scanned. Blocks.
    ///
    /// Errors (`Invalid`): the report is missing, damaged, or of a newer format.
    pub fn of(bundle: &Bundle) -> Result<Option<Self>> {
        let Some(artifact) = part(bundle.manifest(), REPORT) else { return Ok(None) };
        let shown = format!("the scan report of the bundle {}", bundle.place().display());
        let blob = bundle.blob(&artifact.digest).context(|| format!("failed to read {shown}"))?;
        let bytes = limits::read_from(blob.reader(), blob.size(), limits::BUNDLE_DOCUMENT);
        let bytes = bytes.context(|| format!("failed to read {shown}"))?;
        if Digest::of(&bytes) != artifact.digest {
            return Err(Error::invalid(format!("{shown} is not the one that bundle.json names"))
                .hint("copy the bundle again from its medium"));
        }
        let newer =
            || Error::invalid(format!("{shown} has an unknown format")).hint("use the provision that created it");
        let report: Self = serde_json::from_slice(&bytes).map_err(|e| newer().source(e))?;
        if report.scan_format > SCAN_FORMAT { Err(newer()) } else { Ok(Some(report)) }
    }

    /// A row for each artifact, and with `verbose` one for each finding.
    #[must_use]
    pub fn text(&self, verbose: bool) -> String {
        use Severity::{Critical, High, Low, Medium, Negligible};
        let mut text = format!("{}, with the database of {}\n", self.scanner, self.database.built.date_naive());
        text += "CRITICAL     HIGH   MEDIUM      LOW  UNRATED PACKAGES  ARTIFACT\n";
        for target in &self.targets {
            for column in
                [&[Some(Critical)][..], &[Some(High)], &[Some(Medium)], &[Some(Low), Some(Negligible)], &[None]]
            {
                let _ = write!(text, "{:>8} ", target.findings.iter().filter(|f| column.contains(&f.severity)).count());
            }
            let _ = writeln!(text, "{:>8}  {target}", target.packages);
            text.extend(target.findings.iter().filter(|_| verbose).map(|finding| format!("    {finding}\n")));
        }
        if let blind @ 1.. = self.targets.iter().filter(|target| target.packages == 0).count() {
            let _ = writeln!(text, "the scanner recognised no package in {blind} artifacts: their zeros prove nothing");
        }
        text
    }
}

impl std::fmt::Display for Target {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} for {}", self.name, crate::bundle::store::manifest::arch_name(self.arch))
    }
}

impl std::fmt::Display for Finding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { id, package, version, .. } = self;
        let severity = self.severity.map_or("unrated", Severity::as_str);
        let fix =
            if self.fixed_in.is_empty() { "no fix".into() } else { format!("fixed in {}", self.fixed_in.join(", ")) };
        write!(f, "{id} ({severity}) in {package} {version}, {fix}")
    }
}
