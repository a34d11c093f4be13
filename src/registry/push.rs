//! Pushes a bundle into a registry: blobs first, then the manifests that name them, and tags at the end.
//!
//! Therefore a client never pulls an incomplete image. To continue an interrupted push, push again: content that the
//! registry already has is not sent twice.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _};
use secrecy::SecretString;

use super::catalog::{Catalog, Manifest, Repository, read_manifest};
use super::names::is_repository;
use super::referrers::list_referrers;
use super::upload::Came;
use crate::bundle::{Artifact, ArtifactKind, Bundle, reported};
use crate::core::error::{Error, Kind, Result};
use crate::core::{Digest, Event, Outcome, Sink};
use crate::oci::push::{Remote, UnknownRepository};

/// The target and the settings of a push.
#[derive(Debug, Clone)]
pub struct PushOptions {
    /// `registry.example:5000/prefix`. The optional prefix comes before the name of every repository.
    pub target: String,
    /// Whether to connect without encryption.
    pub plain_http: bool,
    /// A PEM file with a CA to trust in addition to the system's CAs.
    pub ca: Option<PathBuf>,
    /// The user name and the password.
    pub login: Option<(String, SecretString)>,
    /// How many blobs are sent at the same time.
    pub concurrency: usize,
    /// Whether to replace tags that refer to something else.
    pub overwrite_tags: bool,
    /// Whether to push raw manifests too. They may contain Secrets.
    pub manifests: bool,
    /// Whether to push only images, for a registry that accepts no other artifacts.
    pub images_only: bool,
}

/// The result of a push.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Pushed {
    /// Blobs that were sent.
    pub sent: usize,
    /// The size of the sent blobs, in bytes.
    pub bytes: u64,
    /// Blobs that the registry mounted from another one of its repositories.
    pub mounted: usize,
    /// Blobs that the registry already had.
    pub present: usize,
    /// Manifests and tags that were sent.
    pub manifests: usize,
}

/// Pushes a bundle.
///
/// Errors: the bundle is damaged or incomplete (`Invalid`), the target is not the address of a registry (`Usage`), a
/// tag refers to something else in the registry (`Refused`), or the registry does not accept the content.
pub async fn push(bundle: &Bundle, options: &PushOptions, sink: Arc<dyn Sink>) -> Result<Pushed> {
    let (host, prefix) = options.target.trim_end_matches('/').split_once('/').unwrap_or((&options.target, ""));
    let host = host.trim_end_matches('/');
    if host.is_empty() || host.contains('@') || !(prefix.is_empty() || is_repository(prefix)) {
        return Err(Error::new(Kind::Usage, format!("`{}` is not a registry to push to", options.target))
            .hint("write its host, its port when it has one, and a prefix, like harbor.example/k8s"));
    }
    let is_image = |artifact: &Artifact| artifact.kind == ArtifactKind::Image;
    let catalog = if options.images_only {
        Catalog::of(bundle, is_image).await?
    } else {
        Catalog::read(bundle, options.manifests).await?
    };
    let others = bundle.manifest().artifacts.iter().filter(|a| !is_image(a)).map(|a| &a.manifest).collect();
    let remote = Remote::new(host, options.plain_http, options.ca.as_deref(), options.login.clone())?;
    remote.check().await?;
    let work = Work { catalog: &catalog, others, remote: &remote, prefix, sink: sink.as_ref() };
    let concurrency = options.concurrency.max(1);
    if !options.overwrite_tags {
        work.refuse_changed_tags(concurrency).await?;
    }
    let mut done = Pushed::default();
    // A registry may reject an index when the bundle contains only some of its platforms. These repositories come
    // first, so that the error occurs before the rest is sent.
    let (first, rest): (Vec<_>, Vec<_>) =
        catalog.repositories.iter().partition(|(_, r)| r.manifests.values().any(|m| r.sparse(m).is_some()));
    for (these, before) in [(&first[..], &[][..]), (&rest, &first)] {
        if let Err(error) = work.part(these, before, concurrency, &mut done).await {
            return Err(work.with_missing_repositories(error).await);
        }
    }
    let tags = catalog.repositories.iter().flat_map(|(name, repository)| {
        repository.tags.iter().filter_map(move |(tag, d)| Some((name, tag.clone(), d, repository.manifests.get(d)?)))
    });
    done.manifests += work.manifests(tags, concurrency).await?;
    for (name, repository) in &catalog.repositories {
        done.manifests += list_referrers(&remote, &work.full(name), repository).await?;
    }
    Ok(done)
}

/// A repository and its name.
type Named<'a> = (&'a String, &'a Repository);

struct Work<'a> {
    catalog: &'a Catalog,
    /// The manifests of the artifacts that are not images.
    others: BTreeSet<&'a Digest>,
    remote: &'a Remote,
    prefix: &'a str,
    sink: &'a dyn Sink,
}

impl Work<'_> {
    /// Returns an error when a tag of the bundle refers to something else in the registry, because clients that pull
    /// the tag would suddenly get other content. Runs before anything is sent.
    async fn refuse_changed_tags(&self, concurrency: usize) -> Result<()> {
        let tags = self.catalog.repositories.iter().flat_map(|(name, r)| r.tags.iter().map(move |(t, d)| (name, t, d)));
        let asked = tags.map(|(name, tag, digest)| async move {
            let full = self.full(name);
            let there = self.remote.manifest_digest(&full, tag).await?;
            Ok::<_, Error>(there.filter(|there| *there != digest.to_string()).map(|there| {
                let there = if there.is_empty() { "something that the registry does not name" } else { &there };
                format!("{full}:{tag} is {there}, the bundle has {digest}")
            }))
        });
        let moved = futures::stream::iter(asked).buffer_unordered(concurrency).try_collect::<Vec<_>>().await?;
        let mut moved: Vec<String> = moved.into_iter().flatten().collect();
        moved.sort();
        if moved.is_empty() {
            return Ok(());
        }
        Err(Error::refused(format!(
            "{} tags name something else in the registry; nothing was pushed:\n  {}",
            moved.len(),
            moved.join("\n  ")
        ))
        .hint("push to another prefix, or replace the tags with --overwrite-tags: clients that pull them then get the images of the bundle"))
    }

    /// Replaces the error for one repository that the registry does not have by a list of all.
    async fn with_missing_repositories(&self, error: Error) -> Error {
        if !std::error::Error::source(&error).is_some_and(|cause| cause.is::<UnknownRepository>()) {
            return error;
        }
        let mut missing = Vec::new();
        for name in self.catalog.repositories.keys().map(|name| self.full(name)) {
            match self.remote.lacks_repository(&name).await {
                Ok(lacks) => missing.extend(lacks.then_some(name)),
                Err(_) => return error,
            }
        }
        if missing.is_empty() {
            return error;
        }
        Error::failed(format!("the registry lacks these repositories; no tag was set:\n  {}", missing.join("\n  ")))
            .source(error.to_string())
            .hint("create the project at the head of the prefix in the registry, or name one that exists")
            .hint("if a push creates no repositories there, create each of these; with --images-only, fewer are needed")
    }

    fn full(&self, repository: &str) -> String {
        if self.prefix.is_empty() { repository.to_owned() } else { format!("{}/{repository}", self.prefix) }
    }

    /// Pushes the blobs and manifests of the repositories in `these`. Those in `before` are already pushed, so that
    /// blobs can be mounted from them.
    async fn part(
        &self,
        these: &[Named<'_>],
        before: &[Named<'_>],
        concurrency: usize,
        done: &mut Pushed,
    ) -> Result<()> {
        let mut each: BTreeMap<&Digest, Vec<&str>> = BTreeMap::new();
        for (name, repository) in these {
            for digest in repository.blobs.keys() {
                each.entry(digest).or_default().push(name);
            }
        }
        let holder =
            |digest: &Digest| before.iter().find(|(_, r)| r.blobs.contains_key(digest)).map(|(n, _)| self.full(n));
        let blobs = each.into_iter().map(|(digest, names)| self.blob(digest, names, holder(digest)));
        let mut blobs = futures::stream::iter(blobs).buffer_unordered(concurrency);
        while let Some((size, came)) = blobs.try_next().await? {
            for came in came {
                match came {
                    Came::Present => done.present += 1,
                    Came::Mounted => done.mounted += 1,
                    Came::Sent => (done.sent, done.bytes) = (done.sent + 1, done.bytes + size),
                }
            }
        }
        // An index follows the manifests that it lists. Tags follow at the very end.
        for is_index in [false, true] {
            let manifests = these.iter().flat_map(|(name, repository)| {
                let of_turn = repository.manifests.iter().filter(move |(_, m)| m.names.is_empty() != is_index);
                of_turn.map(move |(d, m)| (*name, d.to_string(), d, m))
            });
            done.manifests += self.manifests(manifests, concurrency).await?;
        }
        Ok(())
    }

    /// Pushes a blob into all repositories that need it. It is sent at most once when the registry can mount blobs.
    /// `holder` is a repository that already has the blob.
    async fn blob(&self, digest: &Digest, names: Vec<&str>, holder: Option<String>) -> Result<(u64, Vec<Came>)> {
        let blob = self
            .catalog
            .blobs
            .get(digest)
            .ok_or_else(|| Error::invalid(format!("the bundle lacks the blob {digest}")))?;
        let (step, total) = (format!("push/-/{}", digest.short()), blob.size());
        let title = format!("{} of {}", digest.short(), names.join(", "));
        reported(self.sink, &step, title, async {
            let progress = |done| self.sink.event(&Event::Progress { step: step.clone(), done, total });
            let (mut holder, mut lacking, mut came) = (holder, Vec::new(), Vec::new());
            for name in names {
                let full = self.full(name);
                if self.remote.has_blob(&full, digest).await? {
                    came.push(Came::Present);
                    holder = Some(full);
                } else {
                    lacking.push(full);
                }
            }
            for full in lacking {
                came.push(self.remote.put_blob(&full, holder.as_deref(), digest, blob, &progress).await?);
                holder = Some(full);
            }
            let outcome = if came.iter().all(|c| *c == Came::Present) { Outcome::Unchanged } else { Outcome::Changed };
            Ok(((total, came), outcome))
        })
        .await
    }

    /// Puts manifests under their references, and returns how many did not exist before.
    async fn manifests<'m>(
        &self,
        all: impl Iterator<Item = (&'m String, String, &'m Digest, &'m Manifest)>,
        concurrency: usize,
    ) -> Result<usize> {
        let puts = all.map(|(name, reference, digest, manifest)| async move {
            let full = self.full(name);
            let step = format!("push/-/{full}:{reference}");
            reported(self.sink, &step, format!("{full} {reference}"), async {
                let there = self.remote.manifest_digest(&full, &reference).await?;
                if there.as_deref() == Some(&digest.to_string()) {
                    return Ok((0, Outcome::Unchanged));
                }
                let bytes = match (&manifest.made, self.catalog.blobs.get(digest)) {
                    (Some(made), _) => made.clone(),
                    (None, Some(blob)) => read_manifest(blob, digest).await?,
                    (None, None) => return Err(Error::invalid(format!("the bundle lacks the manifest {digest}"))),
                };
                match self.catalog.repositories.get(name).and_then(|r| r.sparse(manifest)) {
                    Some(here) => {
                        let put = self.remote.put_index(&full, &reference, &bytes, &manifest.media_type).await?;
                        put.map_err(|said| rejected(&full, digest, here, manifest.names.len()).source(said))?;
                    }
                    None => {
                        let put = self.remote.put_manifest(&full, &reference, &bytes, &manifest.media_type).await;
                        let hint = "if the registry accepts only images, add --images-only: nodes pull nothing else";
                        put.map_err(|error| if self.others.contains(digest) { error.hint(hint) } else { error })?;
                    }
                }
                Ok((1, Outcome::Changed))
            })
            .await
        });
        futures::stream::iter(puts).buffer_unordered(concurrency).try_fold(0, |sum, n| async move { Ok(sum + n) }).await
    }
}

/// The error for a registry that accepts an index only with all of its platforms.
fn rejected(repository: &str, index: &Digest, here: usize, all: usize) -> Error {
    Error::failed(format!(
        "the registry rejects the index {index} of {repository}, of which the bundle contains {here} of {all} manifests"
    ))
    .hint(
        "images without such an index were not sent, and no tag was set: let the registry accept an index without all \
         of its platforms (docker-registry 3: validation.manifests.indexes.platforms), or use [registry] mode = \
         \"builtin\", which serves it",
    )
    .hint("or name the image by its tag or by the digest of its platform's manifest instead of that of its index")
}
