//! Copies the images and programs of a bundle into a private directory, verifies them on the way, and scans the copies.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use futures::{StreamExt as _, TryStreamExt as _};
use serde_json::json;

use super::grype::{Found, Grype};
use super::report::{DATABASE, Database, Finding, Report, SCAN_FORMAT, Target, part, scanned};
use crate::bundle::build::tar_members::members;
use crate::bundle::build::write_error::Writing as _;
use crate::bundle::form::{BLOBS, blob_name};
use crate::bundle::progress::reported;
use crate::bundle::store::manifest::{Artifact, ArtifactKind};
use crate::bundle::store::reader::Bundle;
use crate::bundle::store::verified_copy::hash_copy;
use crate::core::error::{Context as _, Error, Result};
use crate::core::{Digest, Outcome, Sink, limits};

/// How a bundle is scanned.
pub struct Scanning<'a> {
    /// The name or the path of grype.
    pub program: &'a Path,
    /// The file of the database. `None` is the one that the bundle carries.
    pub database: Option<&'a Path>,
    /// How many scanners run at the same time.
    pub concurrency: usize,
}

/// A finished scan.
pub struct Scanned {
    pub report: Report,
    /// The copy of the database, in `work`.
    pub(super) database: PathBuf,
    pub(super) work: tempfile::TempDir,
}

/// Scans all images and programs. There is no report unless each of them was scanned.
pub async fn scan(bundle: &Bundle, how: &Scanning<'_>, sink: &dyn Sink) -> Result<Scanned> {
    let work = tempfile::Builder::new().prefix("provision-scan-").tempdir().writing(&std::env::temp_dir(), None)?;
    let home = &std::path::absolute(work.path()).writing(work.path(), None)?;
    let (grype, database, digest) = reported(sink, "scan/-/database", "import the database".into(), async {
        let (database, digest) = database(bundle, how.database, home)?;
        Ok(((Grype::with_database(how.program, home, &database).await?, database, digest), Outcome::Unchanged))
    })
    .await?;
    let (mut images, programs): (Vec<&Artifact>, Vec<_>) =
        scanned(bundle.manifest()).partition(|artifact| artifact.kind == ArtifactKind::Image);
    let (all, mut seen) = (images.clone(), BTreeSet::new());
    images.retain(|image| seen.insert(&image.digest));
    // grype needs seconds to start, so all programs are one source.
    let sources = images.chunks(1).chain([programs.as_slice()]).filter(|artifacts| !artifacts.is_empty());
    let runs = sources.enumerate().map(async |(number, artifacts)| {
        let image = artifacts.first().filter(|first| first.kind == ArtifactKind::Image);
        let shown = image.map_or("the programs".into(), |image| format!("{} for {}", image.name, image.arch_name()));
        let (step, name) = (format!("scan/-/{number}"), format!("source-{number}"));
        let work = async {
            let dir = home.join(&name);
            let targets = match image {
                Some(image) => {
                    copy_image(bundle, image, &dir)?;
                    let Found { findings, packages, layers } = grype.scan("oci-dir", &name).await?;
                    all_layers_were_read(image, &dir, layers)?;
                    let same = all.iter().filter(|other| other.digest == image.digest);
                    same.map(|name| target(name, packages.len(), findings.iter().map(|(_, one)| one.clone()))).collect()
                }
                None => {
                    copy_programs(bundle, artifacts, &dir)?;
                    of_programs(artifacts, &grype.scan("dir", &name).await?)?
                }
            };
            std::fs::remove_dir_all(&dir).writing(&dir, None)?;
            Ok((targets, Outcome::Unchanged))
        };
        let scanned = reported(sink, &step, format!("scan {shown}"), work).await;
        scanned.context(|| format!("failed to scan {shown}; no bundle was written"))
    });
    let targets: Vec<Vec<Target>> = futures::stream::iter(runs).buffered(how.concurrency.max(1)).try_collect().await?;
    let of = Database { digest, built: grype.built };
    let report = Report { scan_format: SCAN_FORMAT, scanner: grype.name, database: of, targets: targets.concat() };
    Ok(Scanned { report, database, work })
}

/// Copies the database, and returns the path and the digest of the copy.
fn database(bundle: &Bundle, given: Option<&Path>, home: &Path) -> Result<(PathBuf, Digest)> {
    let to = home.join("database");
    let digest = match (given, part(bundle.manifest(), DATABASE)) {
        (Some(path), _) => {
            let unreadable = |e| Error::invalid(format!("failed to read the database {}", path.display())).source(e);
            let file = File::open(path).map_err(unreadable)?;
            limits::DOWNLOAD
                .check(file.metadata().map_err(unreadable)?.len())
                .map_err(|e| Error::beyond(path.display(), e))?;
            copy(file.take(limits::DOWNLOAD.most), &to).context(|| format!("failed to copy {}", path.display()))?
        }
        (None, Some(carried)) => copy_blob(bundle, &carried.digest, &to).map(|()| carried.digest.clone())?,
        (None, None) => {
            return Err(Error::invalid(format!("the bundle {} carries no database", bundle.place().display()))
                .hint("download the archive that `grype db list` names, and pass it with --database FILE"));
        }
    };
    // grype recognises an archive by its content, and a file of SQLite by its name.
    let mut start = [0; 6];
    if File::open(&to).and_then(|mut file| file.read_exact(&mut start)).is_ok() && &start == b"SQLite" {
        let named = to.with_extension("db");
        return std::fs::rename(&to, &named).writing(&named, None).map(|()| (named, digest));
    }
    Ok((to, digest))
}

fn copy(mut from: impl Read, to: &Path) -> Result<Digest> {
    to.parent().map_or(Ok(()), std::fs::create_dir_all).writing(to, None)?;
    hash_copy(&mut from, &mut File::create(to).writing(to, None)?).writing(to, None)
}

fn copy_blob(bundle: &Bundle, digest: &Digest, to: &Path) -> Result<()> {
    let found = copy(bundle.blob(digest)?.reader(), to)?;
    if found == *digest {
        return Ok(());
    }
    Err(Error::invalid(format!("the blob {digest} hashes to {found}")).hint("copy the bundle again from its medium"))
}

/// Writes an OCI layout of one image, because grype cannot select one of several.
fn copy_image(bundle: &Bundle, image: &Artifact, dir: &Path) -> Result<()> {
    std::fs::create_dir_all(dir.join(BLOBS)).writing(dir, None)?;
    image.imported().try_for_each(|blob| copy_blob(bundle, &blob.digest, &dir.join(blob_name(&blob.digest))))?;
    let own = image.blobs.iter().filter(|blob| blob.digest == image.digest).take(1);
    let manifests: Vec<_> =
        own.map(|b| json!({ "mediaType": b.media_type, "digest": b.digest, "size": b.size })).collect();
    let index = json!({ "schemaVersion": 2, "manifests": manifests }).to_string();
    copy(index.as_bytes(), &dir.join("index.json"))?;
    copy(br#"{"imageLayoutVersion":"1.0.0"}"#.as_slice(), &dir.join("oci-layout")).map(drop)
}

/// grype reports no error for an image whose configuration does not name its layers, and none for layers that it omits.
fn all_layers_were_read(image: &Artifact, dir: &Path, read: usize) -> Result<()> {
    let json = |digest: &Digest| {
        let reading = || format!("failed to read {digest}");
        let bytes = limits::read(dir.join(blob_name(digest)), limits::METADATA).context(reading)?;
        serde_json::from_slice::<serde_json::Value>(&bytes).context(reading)
    };
    let count = |list: &serde_json::Value| list.as_array().map_or(0, Vec::len);
    let manifest = json(&image.digest)?;
    let config = json(&manifest["config"]["digest"].as_str().unwrap_or_default().parse()?)?;
    let (layers, named) = (count(&manifest["layers"]), count(&config["rootfs"]["diff_ids"]));
    if read == layers && named == layers {
        return Ok(());
    }
    Err(Error::failed(format!("its configuration names {named} of its {layers} layers, and grype lists {read}"))
        .hint("build the image again"))
}

/// Writes each artifact into a folder whose name is its position.
fn copy_programs(bundle: &Bundle, programs: &[&Artifact], dir: &Path) -> Result<()> {
    for (position, program) in programs.iter().enumerate() {
        // grype recognises some programs by their names.
        let name = program.name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_");
        let folder = dir.join(position.to_string());
        if program.kind != ArtifactKind::Archive {
            copy_blob(bundle, &program.digest, &folder.join(name))?;
            continue;
        }
        let packed = dir.with_extension("tar.gz");
        copy_blob(bundle, &program.digest, &packed)?;
        // This refuses an archive with paths outside of it, or of any size.
        members(&packed, &program.digest)?;
        let unpacking = || format!("failed to unpack {}", program.name);
        let mut archive = tar::Archive::new(flate2::read::MultiGzDecoder::new(File::open(&packed).context(unpacking)?));
        for entry in archive.entries().context(unpacking)? {
            let entry = entry.context(unpacking)?;
            if entry.header().entry_type().is_file() {
                let to = folder.join(entry.path().context(unpacking)?);
                copy(entry, &to)?;
            }
        }
    }
    Ok(())
}

/// Assigns what was found in the folders of [`copy_programs`] to their artifacts.
fn of_programs(programs: &[&Artifact], found: &Found) -> Result<Vec<Target>> {
    let position = |path: &str| path.trim_start_matches('/').split('/').next()?.parse::<usize>().ok();
    if let Some((_, lost)) =
        found.findings.iter().find(|(path, _)| position(path).is_none_or(|at| at >= programs.len()))
    {
        return Err(Error::failed(format!("grype does not name the file of {lost}")));
    }
    let of = |(at, program): (usize, &&Artifact)| {
        let findings = found.findings.iter().filter(|(path, _)| position(path) == Some(at));
        let packages = found.packages.iter().filter(|path| position(path) == Some(at)).count();
        target(program, packages, findings.map(|(_, finding)| finding.clone()))
    };
    Ok(programs.iter().enumerate().map(of).collect())
}

fn target(artifact: &Artifact, packages: usize, findings: impl Iterator<Item = Finding>) -> Target {
    let mut findings: Vec<Finding> = findings.collect();
    findings.sort_by(|a, b| b.severity.cmp(&a.severity).then(a.cmp(b)));
    findings.dedup();
    Target { name: artifact.name.clone(), arch: artifact.arch, digest: artifact.digest.clone(), packages, findings }
}
