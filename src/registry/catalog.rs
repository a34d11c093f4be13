//! The content of a bundle as repositories, tags, manifests and blobs.

use std::collections::{BTreeMap, HashMap};

use serde_json::json;
use tokio::io::AsyncReadExt as _;

use super::names::{Place, is_published, place};
use super::routes::order;
use crate::bundle::{Artifact, ArtifactKind, BlobRef, Bundle, OCI_MANIFEST, listed};
use crate::core::error::{Context as _, Error, Result};
use crate::core::{Blob, Digest};
use crate::oci::pull::INDEX_TYPES;

/// The largest manifest that is accepted, in bytes (the specification expects registries to accept at least 4 MiB).
const MAX_MANIFEST: u64 = 4 << 20;

/// A bundle as the content of a registry.
#[derive(Debug)]
pub struct Catalog {
    /// The repositories by name.
    pub repositories: BTreeMap<String, Repository>,
    /// The place of every blob, including the manifests of the bundle.
    pub blobs: HashMap<Digest, Blob>,
    by_upstream: HashMap<String, Vec<(String, String)>>,
}

/// A repository.
#[derive(Debug, Default)]
pub struct Repository {
    /// The digest that each tag refers to.
    pub tags: BTreeMap<String, Digest>,
    /// The manifests by digest.
    pub manifests: BTreeMap<Digest, Manifest>,
    /// The sizes of the other blobs, by digest.
    pub blobs: BTreeMap<Digest, u64>,
}

/// A manifest or an index.
#[derive(Debug)]
pub struct Manifest {
    /// Its media type.
    pub media_type: String,
    /// Its size in bytes.
    pub size: u64,
    /// The manifest that this one refers to, for signatures and similar artifacts.
    pub refers: Option<Refers>,
    /// The manifests that an index lists. Empty for a manifest.
    pub names: Vec<Digest>,
    /// The bytes of an index that `provision` created from the bundle's manifests. `None` for a manifest of the bundle,
    /// which is read from there.
    pub made: Option<Vec<u8>>,
}

/// The reference of a manifest to another one.
#[derive(Debug)]
pub struct Refers {
    /// The manifest that is referred to.
    pub subject: Digest,
    /// The type of the artifact, or that of its config when the artifact has none.
    pub artifact_type: String,
    /// The annotations of the artifact.
    pub annotations: serde_json::Value,
}

impl Refers {
    fn read(manifest: &serde_json::Value) -> Option<Self> {
        let text = |at: &str| manifest.pointer(at).and_then(|v| v.as_str());
        Some(Self {
            subject: text("/subject/digest")?.parse().ok()?,
            artifact_type: text("/artifactType").or_else(|| text("/config/mediaType")).unwrap_or_default().to_owned(),
            annotations: manifest.get("annotations").cloned().unwrap_or_default(),
        })
    }
}

impl Catalog {
    /// Reads the manifests of a bundle and the places of its other blobs, but not their content. The raw manifests of
    /// Kubernetes objects are included only with `raw`, because they may contain Secrets. git repositories are never
    /// included.
    ///
    /// Errors (`Invalid`): a manifest or a blob is missing, or a manifest does not match its digest.
    pub async fn read(bundle: &Bundle, raw: bool) -> Result<Self> {
        Self::of(bundle, |artifact| is_published(artifact, raw)).await
    }

    /// As [`read`](Self::read), with only some artifacts.
    pub(super) async fn of(bundle: &Bundle, has: impl Fn(&Artifact) -> bool) -> Result<Self> {
        let mut this = Self { repositories: BTreeMap::new(), blobs: HashMap::new(), by_upstream: HashMap::new() };
        let mut tagged: BTreeMap<(String, String), Vec<&Artifact>> = BTreeMap::new();
        for artifact in bundle.manifest().artifacts.iter().filter(|a| has(a)) {
            let place = place(artifact)?;
            this.add(bundle, artifact, &place).await.context(|| format!("failed to serve {}", artifact.name))?;
            if let Some((host, repository)) = place.upstream {
                let known = this.by_upstream.entry(repository).or_default();
                if !known.iter().any(|(h, _)| *h == host) {
                    known.push((host, place.repository.clone()));
                }
            }
            tagged.entry((place.repository, place.tag)).or_default().push(artifact);
        }
        for ((repository, tag), artifacts) in tagged {
            let repository = this.repositories.entry(repository).or_default();
            let digest = tag_target(repository, &artifacts)?;
            repository.tags.insert(tag, digest);
        }
        Ok(this)
    }

    async fn add(&mut self, bundle: &Bundle, artifact: &Artifact, place: &Place) -> Result<()> {
        // Only an OCI artifact may be an index.
        for listed in self.add_manifest(bundle, artifact, &artifact.manifest, place).await? {
            self.add_manifest(bundle, artifact, &listed, place).await?;
        }
        if let Some(index) = artifact.index() {
            let (digest, index) = self.index(bundle, index).await?;
            self.repositories.entry(place.repository.clone()).or_default().manifests.insert(digest, index);
        }
        Ok(())
    }

    /// Adds a manifest with its blobs, or an index. Returns the manifests that the latter lists.
    async fn add_manifest(
        &mut self,
        bundle: &Bundle,
        artifact: &Artifact,
        digest: &Digest,
        place: &Place,
    ) -> Result<Vec<Digest>> {
        let size = self.locate(bundle, digest)?;
        let bytes = read_manifest(&self.blobs[digest], digest).await?;
        let json: serde_json::Value = serde_json::from_slice(&bytes)
            .map_err(|e| Error::invalid(format!("{digest} is not a manifest")).source(e))?;
        let media_type = artifact
            .blobs
            .iter()
            .find(|b| b.digest == *digest)
            .map(|b| b.media_type.as_str())
            .or_else(|| json.get("mediaType").and_then(|m| m.as_str()))
            .unwrap_or(OCI_MANIFEST)
            .to_owned();
        let layers = json.get("layers").and_then(|l| l.as_array()).into_iter().flatten();
        let mut named = Vec::new();
        for descriptor in json.get("config").into_iter().chain(layers) {
            let text = descriptor.get("digest").and_then(|d| d.as_str()).unwrap_or_default();
            let blob: Digest = text.parse().context(|| format!("failed to read the manifest {digest}"))?;
            let found = self.locate(bundle, &blob)?;
            if descriptor.get("size").and_then(serde_json::Value::as_u64) != Some(found) {
                return Err(Error::invalid(format!(
                    "{blob} has {found} bytes, its manifest {digest} has another size"
                )));
            }
            named.push((blob, found));
        }
        let names = listed(&json);
        let repository = self.repositories.entry(place.repository.clone()).or_default();
        repository.blobs.extend(named);
        repository.manifests.insert(
            digest.clone(),
            Manifest { media_type, size, refers: Refers::read(&json), names: names.clone(), made: None },
        );
        Ok(names)
    }

    /// Reads the index that an image's name pins. The bundle may contain only some of its platforms.
    async fn index(&mut self, bundle: &Bundle, index: &BlobRef) -> Result<(Digest, Manifest)> {
        let digest = &index.digest;
        let size = self.locate(bundle, digest)?;
        let bytes = read_manifest(&self.blobs[digest], digest).await?;
        let json: serde_json::Value = serde_json::from_slice(&bytes)
            .map_err(|e| Error::invalid(format!("{digest} is not an index")).source(e))?;
        let media_type = index.media_type.clone();
        let manifest = Manifest { media_type, size, refers: Refers::read(&json), names: listed(&json), made: None };
        Ok((digest.clone(), manifest))
    }

    /// Finds a blob and returns its size. A blob with missing bytes is an error of [`Bundle::blob`].
    fn locate(&mut self, bundle: &Bundle, digest: &Digest) -> Result<u64> {
        if let Some(known) = self.blobs.get(digest) {
            return Ok(known.size());
        }
        let blob = bundle.blob(digest)?;
        let size = blob.size();
        self.blobs.insert(digest.clone(), blob);
        Ok(size)
    }

    /// Finds a repository by its full name, or by its name at its upstream registry. The latter requires that
    /// containerd names the upstream registry (`ns`), or that only one registry has a repository of this name. An image
    /// of one registry is never returned for another registry.
    #[must_use]
    pub fn find(&self, name: &str, ns: Option<&str>) -> Option<&Repository> {
        let upstream = self.by_upstream.get(name).map(Vec::as_slice).unwrap_or_default();
        let full = match ns {
            Some(ns) => match upstream.iter().find(|(host, _)| host == ns) {
                Some((_, full)) => full,
                // A mirror whose URL contains the upstream registry in its path.
                None => self
                    .by_upstream
                    .values()
                    .flatten()
                    .find(|(host, full)| host == ns && full == name)
                    .map(|(_, f)| f)?,
            },
            None if self.repositories.contains_key(name) => name,
            None => match upstream {
                [(_, only)] => only,
                _ => return None,
            },
        };
        self.repositories.get(full)
    }
}

/// Reads a manifest and verifies its digest.
///
/// Errors (`Invalid`): the manifest is too large, or does not match its digest.
pub(super) async fn read_manifest(blob: &Blob, digest: &Digest) -> Result<Vec<u8>> {
    if blob.size() > MAX_MANIFEST {
        return Err(Error::invalid(format!("{digest} is larger than a manifest may be")));
    }
    let mut bytes = Vec::new();
    blob.read(0, blob.size()).await?.read_to_end(&mut bytes).await.context(|| format!("failed to read {digest}"))?;
    let found = Digest::of(&bytes);
    if found != *digest {
        return Err(Error::invalid(format!("the manifest {digest} in the bundle hashes to {found}"))
            .hint("copy the bundle again from its medium, or build it again"));
    }
    Ok(bytes)
}

/// Returns the target of a tag: the manifest, or a new index when there is one manifest for each architecture. The
/// index depends only on the artifacts, so every host that serves the bundle has the same one.
fn tag_target(repository: &mut Repository, artifacts: &[&Artifact]) -> Result<Digest> {
    let mut each: Vec<&&Artifact> = artifacts.iter().collect();
    each.sort_by_key(|a| (a.arch, &a.manifest));
    each.dedup_by_key(|a| &a.manifest);
    let [first, rest @ ..] = each.as_slice() else {
        return Err(Error::invalid("a tag without an artifact"));
    };
    if rest.is_empty() {
        return Ok(first.manifest.clone());
    }
    if first.kind != ArtifactKind::Image {
        return Err(Error::invalid(format!("the bundle has two artifacts {} {}", first.name, first.version)));
    }
    let entries: Vec<_> = each
        .iter()
        .filter_map(|a| {
            let known = repository.manifests.get(&a.manifest)?;
            let mut entry =
                json!({ "mediaType": known.media_type, "digest": a.manifest.to_string(), "size": known.size });
            if let Some(arch) = a.arch {
                entry["platform"] = json!({ "architecture": arch.as_str(), "os": "linux" });
            }
            Some(entry)
        })
        .collect();
    let index =
        json!({ "schemaVersion": 2, "mediaType": INDEX_TYPES[0], "manifests": entries }).to_string().into_bytes();
    let digest = Digest::of(&index);
    let manifest = Manifest {
        media_type: INDEX_TYPES[0].into(),
        size: index.len() as u64,
        refers: None,
        names: each.iter().map(|a| a.manifest.clone()).collect(),
        made: Some(index),
    };
    repository.manifests.insert(digest.clone(), manifest);
    Ok(digest)
}

impl Repository {
    /// The number of an index's manifests that are in this repository, or `None` when all of them are.
    #[must_use]
    pub fn sparse(&self, index: &Manifest) -> Option<usize> {
        let here = index.names.iter().filter(|d| self.manifests.contains_key(*d)).count();
        (here < index.names.len()).then_some(here)
    }

    /// The descriptors of the manifests that refer to `subject`, and only those of `artifact_type` when it is set.
    #[must_use]
    pub fn referrers(&self, subject: &Digest, artifact_type: Option<&str>) -> Vec<serde_json::Value> {
        let all = self.manifests.iter().filter_map(|(digest, m)| Some((digest, m, m.refers.as_ref()?)));
        all.filter(|(_, _, r)| r.subject == *subject && artifact_type.is_none_or(|t| t == r.artifact_type))
            .map(|(digest, manifest, refers)| {
                let mut entry = json!({
                    "mediaType": manifest.media_type, "digest": digest.to_string(), "size": manifest.size,
                    "artifactType": refers.artifact_type,
                });
                if !refers.annotations.is_null() {
                    entry["annotations"] = refers.annotations.clone();
                }
                entry
            })
            .collect()
    }

    /// The tags in the order that the specification requires.
    #[must_use]
    pub fn sorted_tags(&self) -> Vec<&str> {
        let mut all: Vec<&str> = self.tags.keys().map(String::as_str).collect();
        all.sort_by_key(|t| order(t));
        all
    }
}
