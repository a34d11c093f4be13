//! A delta: a bundle without the blobs that the destination already has. `delta.json` lists these blobs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::delta_file::{Base, DELTA, DELTA_FORMAT, Delta};
use super::listing::Known;
use super::manifest::{Artifact, BlobRef, BundleManifest};
use super::reader::Bundle;
use crate::bundle::form::{Contents, Hashing, Item, Output, Written, blob_name, write, write_merged};
use crate::bundle::lock::file::Lock;
use crate::core::error::{Error, Result};
use crate::core::{Digest, Sink};

impl Base {
    /// Whether `bundle` is this base.
    pub(in crate::bundle) fn is(&self, bundle: &Bundle) -> bool {
        match self {
            Self::Bundle(digest) => *digest == bundle.digest(),
            Self::Lock(digest) => *digest == bundle.manifest().lock,
        }
    }
}

/// Writes `bundle` to `out` without the blobs that the bundles, manifests or locks in `have` name. Returns the delta
/// too, or `None` when there was no such blob and `out` is a complete bundle.
///
/// Errors (`Refused`): `out` is or contains one of the inputs.
pub async fn delta(
    have: &[PathBuf],
    bundle: &Path,
    out: &Output,
    sink: Arc<dyn Sink>,
) -> Result<(Option<Delta>, Written)> {
    let mut inputs = have.iter().map(PathBuf::as_path).chain([bundle]);
    if let Some(input) = inputs.find(|input| out.replaces(input)) {
        let place = out.place.display();
        let message = format!("the delta {place} would replace its input {}; nothing was written", input.display());
        return Err(Error::refused(message).hint("name another place with --out"));
    }

    let whole = Bundle::open(bundle)?;
    let mut delta = Delta { format_version: DELTA_FORMAT, bases: Vec::new(), left_out: BTreeMap::new() };
    for path in have {
        let (base, known) = match Known::load(path)? {
            Known::Lock(lock) => (Base::Lock(lock.digest()?), of_lock(&lock, whole.manifest())),
            Known::Manifest(manifest) => (Base::Bundle(manifest.digest()), of_manifest(&manifest)),
            Known::Bundle(bundle) => (Base::Bundle(bundle.digest()), of_manifest(bundle.manifest())),
        };
        let before = delta.left_out.len();
        for digest in known {
            if let Some(blob) = whole.contents.blob(&digest) {
                delta.left_out.insert(digest, blob.size());
            }
        }
        if delta.left_out.len() > before {
            delta.bases.push(base);
        }
    }
    delta.bases.sort();
    delta.bases.dedup();
    let mut contents: Contents = whole.contents;
    contents
        .files
        .retain(|name, _| !crate::bundle::form::promised(name).is_some_and(|d| delta.left_out.contains_key(&d)));
    let delta = Some(delta).filter(|d| !d.left_out.is_empty());
    if let Some(delta) = &delta {
        contents.files.insert(DELTA.into(), Item::Made(delta.to_json()));
    }
    let written = write(contents, out, Hashing::All, sink).await?;
    Ok((delta, written))
}

/// The blobs of a bundle with this manifest.
fn of_manifest(manifest: &BundleManifest) -> BTreeSet<Digest> {
    let blobs = manifest.artifacts.iter().flat_map(|a| a.blobs.iter().map(|b| &b.digest));
    blobs.chain(manifest.artifacts.iter().map(|a| &a.manifest)).cloned().collect()
}

/// The blobs of `manifest` that a bundle of `lock` has too: those of the artifacts that `lock` pins.
pub(in crate::bundle) fn of_lock(lock: &Lock, manifest: &BundleManifest) -> BTreeSet<Digest> {
    let files = lock.files.iter().map(|f| &f.sha256).chain(lock.packages.iter().map(|p| &p.sha256));
    let addons = lock.charts.iter().map(|c| &c.sha256).chain(lock.manifests.iter().map(|m| &m.sha256));
    let addons = addons.chain(lock.git.iter().map(|g| &g.sha256));
    let signatures = lock.signatures.iter().map(|s| &s.sha256);
    let pinned: BTreeSet<&Digest> =
        files.chain(addons).chain(signatures).chain(lock.images.iter().flat_map(|i| i.manifests.values())).collect();
    let shared = manifest.artifacts.iter().filter(|a| pinned.contains(&a.digest));
    // A lock of an earlier version does not list the index that an image's name pins, and its bundle may not have it.
    let indices: BTreeSet<&Digest> = lock.images.iter().filter(|i| i.index_size.is_some()).map(|i| &i.digest).collect();
    let held = |a: &Artifact, b: &BlobRef| a.index().is_none_or(|index| index != b || indices.contains(&b.digest));
    shared.flat_map(|a| a.blobs.iter().filter(|b| held(a, b)).map(|b| b.digest.clone())).collect()
}

/// Merges deltas with their bases into a complete bundle, verifies it, and writes it to `out`. The order of `inputs`
/// does not matter: the result is the bundle of the one delta that is not the base of another.
///
/// Errors (`Invalid`): no delta, deltas of different bundles, a missing base (the error names it), damaged data.
pub async fn merge(inputs: &[PathBuf], out: &Output, sink: Arc<dyn Sink>) -> Result<(BundleManifest, Written)> {
    out.check()?;
    let all: Vec<Bundle> = inputs.iter().map(|path| Bundle::open_any(path)).collect::<Result<_>>()?;
    let goal = goal(&all)?;
    let parts = || all.iter().filter(|b| b.delta.is_some() && b.digest() == goal);
    let (mut files, mut missing) = (BTreeMap::new(), BTreeMap::new());
    for part in parts() {
        for (name, item) in part.contents.files.iter().filter(|(name, _)| *name != DELTA) {
            files.entry(name.clone()).or_insert_with(|| item.clone());
        }
    }
    for (digest, size) in parts().filter_map(|p| p.delta.as_ref()).flat_map(|d| &d.left_out) {
        let name = blob_name(digest);
        if files.contains_key(&name) {
            continue;
        }
        match all.iter().find_map(|b| b.contents.files.get(&name)) {
            Some(item) => drop(files.insert(name, item.clone())),
            None => drop(missing.insert(digest, *size)),
        }
    }
    if !missing.is_empty() {
        return Err(lacking(&all, &goal, &missing));
    }
    let Some(first) = parts().next() else {
        return Err(Error::invalid("none of these bundles is a delta"));
    };
    let contents = Contents { place: first.place().clone(), volumes: None, files };
    let whole = Bundle::new(contents, first.manifest.clone(), None);
    whole.verify(sink.as_ref()).await?;
    let written = write_merged(whole.contents, inputs, out, sink).await?;
    Ok((whole.manifest, written))
}

/// The digest of the bundle that the merge creates.
fn goal(all: &[Bundle]) -> Result<Digest> {
    let deltas: Vec<&Bundle> = all.iter().filter(|b| b.delta.is_some()).collect();
    let made_from = |o: &Bundle, b: &Bundle| {
        // A delta may have a base with the same `bundle.json`. Such a base is not an earlier bundle.
        o.digest() != b.digest() && o.delta.as_ref().is_some_and(|d| d.bases.iter().any(|base| base.is(b)))
    };
    let is_base = |b: &Bundle| all.iter().any(|o| made_from(o, b));
    let heads: BTreeMap<Digest, &Bundle> = deltas.iter().filter(|b| !is_base(b)).map(|b| (b.digest(), *b)).collect();
    let mut digests = heads.keys();
    match (digests.next(), digests.next()) {
        (Some(only), None) => Ok(only.clone()),
        (None, _) if deltas.is_empty() => {
            Err(Error::invalid("none of these bundles is a delta: there is nothing to merge")
                .hint("create one with `provision bundle delta`"))
        }
        (None, _) => Err(Error::invalid("each of these deltas has another of them as its base")
            .hint("name only the deltas that lead to the bundle you want")),
        _ => {
            let lines: String =
                heads.values().map(|b| format!("\n  {}: {}", b.place().display(), b.digest())).collect();
            Err(Error::invalid(format!("these deltas lead to different bundles:{lines}"))
                .hint("name only those that lead to the bundle you want"))
        }
    }
}

/// The error for missing blobs. It names the missing bases, also those of intermediate deltas.
fn lacking(all: &[Bundle], goal: &Digest, missing: &BTreeMap<&Digest, u64>) -> Error {
    let (mut unknown, mut seen) = (BTreeSet::new(), BTreeSet::new());
    let mut open = vec![goal.clone()];
    while let Some(digest) = open.pop() {
        if !seen.insert(digest.clone()) {
            continue;
        }
        let deltas = all.iter().filter(|b| b.digest() == digest).filter_map(|b| b.delta.as_ref());
        for base in deltas.flat_map(|d| &d.bases) {
            let found: Vec<Digest> = all.iter().filter(|b| base.is(b)).map(Bundle::digest).collect();
            if found.is_empty() {
                unknown.insert(base.to_string());
            }
            open.extend(found);
        }
    }
    let bytes = missing.values().fold(0_u64, |sum, n| sum.saturating_add(*n));
    let what = format!("{} blobs ({bytes} bytes) of the bundle {goal} are in none of these bundles", missing.len());
    if unknown.is_empty() {
        let first = missing.keys().map(ToString::to_string).next().unwrap_or_default();
        return Error::invalid(format!("{what}, {first} among them"))
            .hint("a base was pruned or is damaged: check each with `provision bundle verify`");
    }
    let given: String = all.iter().map(|b| format!("\n  {}: {}", b.place().display(), b.digest())).collect();
    let unknown: Vec<String> = unknown.into_iter().collect();
    Error::invalid(format!("{what}; missing: {}; given:{given}", unknown.join(" and ")))
        .hint("add the missing base, as a complete bundle or as a delta with its own base")
}
