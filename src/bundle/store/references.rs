//! Finds all blobs that a bundle's `bundle.json` and `index.json` refer to.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::layout::{EMPTY, reference};
use super::manifest::BundleManifest;
use super::reader::Bundle;
use crate::bundle::form::{BLOBS, Contents, blob_name};
use crate::core::Digest;

/// The largest OCI manifest or index that is read, in bytes. Registries have the same limit.
const MAX_MANIFEST: u64 = crate::core::limits::METADATA.most;
/// The annotations with the name of an image in an index. skopeo and podman read the first one, containerd the second.
const NAMES: [&str; 2] = ["org.opencontainers.image.ref.name", "io.containerd.image.name"];

/// The result of [`reached`].
pub(in crate::bundle) struct Reached {
    /// The blobs, with their sizes in bytes when a descriptor has them.
    pub(in crate::bundle) blobs: BTreeMap<Digest, Option<u64>>,
    /// Missing and invalid files, and differences between `index.json` and `bundle.json`.
    pub(in crate::bundle) problems: Vec<String>,
}

/// Collects the blobs that `index.json` refers to, through its manifests to their configs and layers, and those that
/// `bundle.json` lists. A manifest that a delta omits is not followed. Only small files are read. Blocks.
pub(in crate::bundle) fn reached(bundle: &Bundle) -> Reached {
    let Bundle { contents, manifest, .. } = bundle;
    let mut this = Reached { blobs: BTreeMap::new(), problems: Vec::new() };
    let listed = read(contents, "index.json").map(|index| descriptors(&index)).unwrap_or_else(|problem| {
        this.problems.push(problem);
        Vec::new()
    });
    let digests: BTreeSet<String> = listed.iter().map(|d| text(d, "digest").to_owned()).collect();
    this.problems.extend(misnamed(&listed, manifest));
    this.follow(bundle, listed);
    // The manifests of all files share this configuration, and a delta may omit each of them.
    if bundle.delta().is_some() {
        this.add(&Digest::of(EMPTY), None);
    }
    for artifact in &manifest.artifacts {
        if !digests.contains(&artifact.manifest.to_string()) {
            this.problems.push(format!("index.json does not list {}", artifact.name));
        }
        this.add(&artifact.manifest, None);
        for blob in &artifact.blobs {
            this.add(&blob.digest, Some(blob.size));
        }
    }
    this
}

/// Finds index entries that have the name of an artifact and another digest. Other programs read the index, but only
/// `bundle.json` is signed.
fn misnamed(listed: &[Value], manifest: &BundleManifest) -> Vec<String> {
    let mut named: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for artifact in &manifest.artifacts {
        named.entry(reference(artifact)).or_default().insert(artifact.manifest.to_string());
    }
    let mut problems = Vec::new();
    for entry in listed {
        let digest = text(entry, "digest");
        for name in NAMES.iter().filter_map(|key| entry.get("annotations")?.get(key)?.as_str()) {
            if named.get(name).is_some_and(|ours| !ours.contains(digest)) {
                problems.push(format!("index.json gives the name {name} to {}", digest.escape_debug()));
            }
        }
    }
    problems
}

impl Reached {
    /// Adds a blob. Returns whether it is new.
    fn add(&mut self, digest: &Digest, size: Option<u64>) -> bool {
        let new = !self.blobs.contains_key(digest);
        let known = self.blobs.entry(digest.clone()).or_insert(size);
        match (&known, size) {
            (Some(a), Some(b)) if *a != b => {
                self.problems.push(format!("{digest} has two sizes in its descriptors: {a} bytes and {b} bytes"));
            }
            (None, Some(_)) => *known = size,
            _ => {}
        }
        new
    }

    /// Follows descriptors recursively through manifests and indexes.
    fn follow(&mut self, bundle: &Bundle, mut open: Vec<Value>) {
        while let Some(descriptor) = open.pop() {
            let named = text(&descriptor, "digest");
            let Ok(digest) = named.parse::<Digest>() else {
                self.problems.push(format!("a descriptor names `{}`, which is not a digest", named.escape_debug()));
                continue;
            };
            let size = descriptor.get("size").and_then(Value::as_u64);
            let media_type = text(&descriptor, "mediaType");
            let lists = ["manifest.v", "index.v", "manifest.list.v"].iter().any(|k| media_type.contains(k));
            if !self.add(&digest, size) || !lists || bundle.omitted(&digest).is_some() {
                continue;
            }
            match read(&bundle.contents, &blob_name(&digest)) {
                Ok(manifest) => open.extend(descriptors(&manifest)),
                Err(problem) => self.problems.push(problem),
            }
        }
    }
}

/// The descriptors in an index or a manifest.
fn descriptors(manifest: &Value) -> Vec<Value> {
    let lists = ["manifests", "layers", "blobs"].into_iter().filter_map(|k| manifest.get(k)?.as_array()).flatten();
    lists.chain(manifest.get("config")).cloned().collect()
}

fn text<'a>(descriptor: &'a Value, key: &str) -> &'a str {
    descriptor.get(key).and_then(Value::as_str).unwrap_or_default()
}

fn read(contents: &Contents, name: &str) -> Result<Value, String> {
    let item = contents.files.get(name).ok_or_else(|| match name.strip_prefix(BLOBS) {
        Some(hex) => format!("sha256:{hex} is missing"),
        None => format!("{name} is missing"),
    })?;
    if item.size() > MAX_MANIFEST && name != "index.json" {
        return Err(format!(
            "{name} has {} bytes, which is too large for an OCI manifest (limit `metadata`)",
            item.size()
        ));
    }
    let bytes = contents.small(name).map_err(|e| e.in_short())?.unwrap_or_default();
    serde_json::from_slice(&bytes).map_err(|e| format!("{name} is broken: {e}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::bundle::sample::manifest;

    #[test]
    fn artifact_name_on_another_manifest_in_index_is_reported() {
        let manifest = manifest();
        let name = "registry.k8s.io/pause:3.10.2";
        let own = manifest.artifacts.iter().find(|a| a.name == name).map(|a| a.manifest.to_string());
        for key in NAMES {
            let entry = |name: &str, digest: &str| {
                let mut entry = json!({ "digest": digest, "annotations": {} });
                entry["annotations"][key] = name.into();
                entry
            };
            let other = Digest::of(b"other").to_string();
            let fine = [entry(name, own.as_deref().unwrap_or_default()), entry("example.com/more:1", &other)];
            assert_eq!(misnamed(&fine, &manifest), Vec::<String>::new());
            let wanted = format!("index.json gives the name {name} to {other}");
            assert_eq!(misnamed(&[entry(name, &other)], &manifest), [wanted]);
        }
    }
}
