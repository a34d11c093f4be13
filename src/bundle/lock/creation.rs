//! Creates a lock from an inventory. All digests come from upstream.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _};

use super::artifacts::lock_artifact;
use super::carry_over::Pins;
use super::default_versions::{ETCD_IMAGE, versions};
use super::file::{Lock, LockedFile, LockedImage};
use super::kept_versions::{Previous, is_etcd_image};
use super::requirements::{FileWant, control_plane_images, wanted};
use super::upgrade_path::PROGRAMS;
use crate::bundle::build::program::{PROGRAM, lock_program, other_machine_hint};
use crate::bundle::charts::{Selection, lock_addons};
use crate::bundle::download::checksum::find_checksum;
use crate::bundle::download::manifest_cache::image_manifest;
use crate::bundle::download::platform::{check_is_image, check_os, of_arch};
use crate::bundle::download::remote_digest::hash_remote;
use crate::bundle::download::transfer::fetch;
use crate::bundle::git::lock_git;
use crate::bundle::image_archive::{import_archives, near_match};
use crate::bundle::progress::reported;
use crate::bundle::store::manifest::ArtifactKind;
use crate::bundle::store::verified_copy::{Proven, not_started, read_cached};
use crate::core::error::{Context as _, Error, FailedCommand, Result};
use crate::core::image::ImageName;
use crate::core::limits;
use crate::core::{Digest, Event, Outcome, Sink};
use crate::inventory::{Arch, EtcdMode, Inventory, RegistryMode};
use crate::oci::http::Web;
use crate::oci::pull::{INDEX_TYPES, MANIFEST_TYPES, Registries};

const CONCURRENCY: usize = 8;

/// Resolves everything that the inventory needs to digests: files from the checksum files published with them, image
/// tags in their registries. The locked kubeadm lists the images of the control plane.
pub async fn lock(inv: &Inventory, sink: Arc<dyn Sink>) -> Result<Lock> {
    lock_after(inv, None, sink).await
}

/// Like [`lock`], for the cluster that runs the lock `old`: where the inventory names no version, that of `old` stays
/// or gets an upgrade that is supported.
pub async fn lock_after(inv: &Inventory, old: Option<&Lock>, sink: Arc<dyn Sink>) -> Result<Lock> {
    lock_with(inv, Pins { old, ..Pins::default() }, sink).await
}

/// Like [`lock_after`], and every pin of `old` stays that the inventory still needs. Local sources are read again.
pub async fn lock_keeping(inv: &Inventory, old: &Lock, sink: Arc<dyn Sink>) -> Result<Lock> {
    lock_with(inv, Pins { old: Some(old), keeps: true, imported: &[] }, sink).await
}

async fn lock_with(inv: &Inventory, pins: Pins<'_>, sink: Arc<dyn Sink>) -> Result<Lock> {
    let pins = Pins { imported: &import_archives(inv, sink.as_ref()).await?, ..pins };
    let registries = Registries::new(&inv.sources)?;
    let steps = lock_steps(inv, pins, &registries, sink.as_ref()).await?;
    let old = pins.old.map(|old| old.at(&old.kubernetes));
    // Only a stacked etcd changes in the steps.
    let is_same = old.as_ref().is_some_and(|old| old.kubernetes == inv.cluster.version.trim_start_matches('v'));
    let last = steps.last().filter(|_| !is_same && inv.etcd.mode == EtcdMode::Stacked);
    let previous = Previous { lock: last.or(old.as_ref()), updated: &[] };
    let inv = &previous.settle(inv)?;
    let mut wanted = wanted(inv)?;
    previous.settle_files(inv, &mut wanted.files);
    let files = lock_files(&registries.web, &wanted.files, pins, sink.as_ref()).await?;
    let mut names: BTreeSet<String> = wanted.images.into_iter().collect();
    names.extend(inv.images.all_artifacts());
    names.extend(pins.imported.iter().map(|image| image.name.clone()));
    names.extend(kubeadm_images(inv, &registries, &files, sink.as_ref()).await?);
    let asked = Selection { all: inv, pinned: inv, old: None, pins };
    let addons = lock_addons(&asked, &files, &registries, sink.as_ref()).await?;
    let (certain, mut possible) = (addons.certain(), addons.possible());
    names.extend(certain.keys().cloned());
    possible.retain(|name, _| !names.contains(name));
    let mut images = lock_images(inv, &registries, &names, &certain, pins, sink.as_ref()).await?;
    images.extend(lock_possible(inv, &registries, &possible, pins, sink.as_ref()).await?);
    let new_git: Vec<_> = inv.git.iter().filter(|git| pins.git(git).is_none()).cloned().collect();
    let mut lock = Lock {
        charts: addons.charts,
        manifests: addons.manifests,
        git: inv.git.iter().filter_map(|git| pins.git(git)).chain(lock_git(&new_git, sink.as_ref()).await?).collect(),
        ..Lock::of(&inv.cluster.version, files, images)
    };
    lock.add_steps(steps);
    lock.sort();
    Ok(lock)
}

/// Locks each version of `upgrade.through` for the cluster of the version before.
async fn lock_steps(
    inv: &Inventory,
    pins: Pins<'_>,
    registries: &Registries<'_>,
    sink: &dyn Sink,
) -> Result<Vec<Lock>> {
    let mut all: Vec<Lock> = Vec::new();
    for step in inv.chain() {
        let version = step.cluster.version.trim_start_matches('v');
        let old = pins.old.map(|old| old.at(version));
        let previous = old.as_ref().filter(|old| old.kubernetes == version).or(all.last()).or(old.as_ref());
        let settled = &Previous { lock: previous, updated: &[] }.settle(&step)?;
        let mut wants = wanted(settled)?.files;
        wants.retain(|want| PROGRAMS.contains(&want.name.as_str()));
        let files = lock_files(&registries.web, &wants, pins, sink).await?;
        let names = kubeadm_images(settled, registries, &files, sink).await?.into_iter().collect();
        let images = lock_images(settled, registries, &names, &Default::default(), pins, sink).await?;
        all.push(Lock::of(version, files, images));
    }
    Ok(all)
}

/// Locks these files.
pub(in crate::bundle) async fn lock_files(
    web: &Web<'_>,
    wants: &[FileWant],
    pins: Pins<'_>,
    sink: &dyn Sink,
) -> Result<Vec<LockedFile>> {
    let each = futures::stream::iter(wants.iter().map(|want| lock_file(web, want, pins, sink)));
    each.buffer_unordered(CONCURRENCY).try_collect().await
}

/// Locks the images with these names. `named_by` lists what refers to an image, for the images of charts and manifests.
pub(in crate::bundle) async fn lock_images(
    inv: &Inventory,
    registries: &Registries<'_>,
    names: &BTreeSet<String>,
    named_by: &BTreeMap<String, Vec<String>>,
    pins: Pins<'_>,
    sink: &dyn Sink,
) -> Result<Vec<LockedImage>> {
    let each = names.iter().map(|name| async move {
        let locked = lock_image(inv, registries, name, pins, sink).await;
        let Some(by) = named_by.get(name).and_then(|by| by.first()) else { return locked };
        let why = || format!("failed to lock {name}, which {by}");
        let hint = format!("if nothing runs it, dismiss it with ignore_images = [\"{name}\"] there");
        locked.context(why).map_err(|e| e.hint(hint))
    });
    let each = futures::stream::iter(each);
    each.buffer_unordered(CONCURRENCY).try_collect().await
}

/// Locks the possible images that exist in their registries. `possible` lists what refers to each image.
///
/// Errors (`Invalid`): images that no registry has and that the inventory does not dismiss. The error lists all of
/// them.
pub(in crate::bundle) async fn lock_possible(
    inv: &Inventory,
    registries: &Registries<'_>,
    possible: &BTreeMap<String, Vec<String>>,
    pins: Pins<'_>,
    sink: &dyn Sink,
) -> Result<Vec<LockedImage>> {
    let each =
        possible.keys().map(|name| async move { (name, lock_candidate(inv, registries, name, pins, sink).await) });
    let each: Vec<_> = futures::stream::iter(each).buffered(CONCURRENCY).collect().await;
    let (mut images, mut undecided) = (Vec::new(), Vec::new());
    for (name, locked) in each {
        match locked {
            Ok(image) => images.push(image),
            Err(error) => {
                let by = possible.get(name).into_iter().flatten().map(|by| format!("\n    {by}"));
                undecided.push((name, format!("{name}{}\n    {}", by.collect::<String>(), error.in_short())));
            }
        }
    }
    let Some((first, _)) = undecided.first() else { return Ok(images) };
    let hint = format!(
        "set `ignore_images = [{{ image = \"{first}\", reason = \"...\" }}]` in the chart or manifest for what is not an image or \
         what nothing runs; for an image that is needed, correct the values or [sources], or log in with [sources.auth]; \
         for a model or another artifact, list it in `artifacts` of [images]"
    );
    Err(Error::invalid(format!(
        "failed to lock {} possible images that the inventory does not dismiss:\n  {}",
        undecided.len(),
        undecided.iter().map(|(_, said)| said.as_str()).collect::<Vec<_>>().join("\n  ")
    ))
    .hint(hint))
}

/// Locks a possible image. Another artifact may have an index with platforms too, and would fail the import of all
/// images on each node. A registry can serve it.
async fn lock_candidate(
    inv: &Inventory,
    registries: &Registries<'_>,
    name: &str,
    pins: Pins<'_>,
    sink: &dyn Sink,
) -> Result<LockedImage> {
    let locked = lock_image(inv, registries, name, pins, sink).await?;

    let is_checked = inv.registry.mode == RegistryMode::Preload && pins.image(inv, name).is_none();
    if let Some(digest) = locked.manifests.values().next().filter(|_| is_checked) {
        let pulled = image_manifest(registries, &ImageName::parse(name)?, digest).await?;
        let manifest: serde_json::Value =
            serde_json::from_slice(&pulled.bytes).context(|| format!("failed to read the manifest of {name}"))?;
        check_is_image(name, &manifest)?;
    }
    Ok(locked)
}

async fn lock_file(web: &Web<'_>, want: &FileWant, pins: Pins<'_>, sink: &dyn Sink) -> Result<LockedFile> {
    let step = format!("lock/-/{}-{}", want.name, want.arch.as_str());
    reported(sink, &step, format!("{} {}", want.name, want.version), async {
        if let Some(kept) = pins.file(want) {
            return Ok((kept, Outcome::Unchanged));
        }

        let (url, (sha256, checksum_url)) = if want.url.starts_with(PROGRAM) {
            (&want.url, (lock_program(want.arch).await?, None))
        } else {
            pin_one_of(web, want).await?
        };
        let locked = LockedFile {
            kind: want.kind,
            name: want.name.clone(),
            version: want.version.clone(),
            arch: want.arch,
            sha256,
            url: url.clone(),
            checksum_url,
        };
        let outcome = pins.outcome(&locked.sha256);
        Ok((locked, outcome))
    })
    .await
}

/// The digest of a file, and the URL of the checksum file that has it.
type Pin = (Digest, Option<String>);

/// Pins the preferred file when the source has it, and otherwise the usual one. A mirror may answer a request for a
/// missing file with any error.
async fn pin_one_of<'w>(web: &Web<'_>, want: &'w FileWant) -> Result<(&'w String, Pin)> {
    if let Some(url) = &want.preferred
        && let Ok(Some(pin)) = published(web, url, &format!("{url}.sha256sum")).await
    {
        return Ok((url, pin));
    }
    if let Some(pin) = published(web, &want.url, &want.checksum_url).await? {
        return Ok((&want.url, pin));
    }
    // Upstream publishes no checksum. The lock pins the current file, and the bundle records that nothing else verified
    // it.
    if let Some(url) = &want.preferred
        && let Ok(digest) = hash_remote(&web.file(url)).await
    {
        return Ok((url, (digest, None)));
    }
    Ok((&want.url, (hash_remote(&web.file(&want.url)).await?, None)))
}

/// The digest of the file at `url` in the checksum file `sums`; `None` when there is no checksum file.
async fn published(web: &Web<'_>, url: &str, sums: &str) -> Result<Option<Pin>> {
    let Some(text) = web.file(sums).text(limits::METADATA).await? else { return Ok(None) };
    let sum =
        find_checksum(&text, url.rsplit('/').next().unwrap_or(url)).context(|| format!("failed to use {sums}"))?;
    Ok(Some((sum, Some(sums.to_owned()))))
}

/// Replaces a default image of etcd that the registry lacks by the newest earlier default that it has, down to the one
/// that kubeadm lists. A mirror may have only the images of kubeadm's list.
async fn available_etcd(
    inv: &Inventory,
    registries: &Registries<'_>,
    listed: &[String],
    images: &mut [String],
) -> Result<()> {
    let earlier = versions(inv.cluster.version.parsed()?.minor)?.earlier(ETCD_IMAGE);
    let was_default =
        |image: &&String| is_etcd_image(inv, image) && earlier.iter().any(|tag| image.ends_with(&format!(":{tag}")));
    let Some(own) = listed.iter().find(was_default).filter(|_| inv.etcd.image_tag.is_none()) else { return Ok(()) };
    for image in images.iter_mut().filter(|image| is_etcd_image(inv, image) && *image != own) {
        for tag in earlier {
            let name = ImageName::parse(image)?;
            let found = registries.manifest_if_any(&name, name.reference()).await;
            if found.context(|| format!("failed to resolve {image}"))?.is_some() || image == own {
                break;
            }
            *image = format!("{}/etcd:{tag}", inv.kubeadm.repository());
        }
    }
    Ok(())
}

/// The images of the control plane, as the kubeadm in `files` lists them.
pub(in crate::bundle) async fn kubeadm_images(
    inv: &Inventory,
    registries: &Registries<'_>,
    files: &[LockedFile],
    sink: &dyn Sink,
) -> Result<Vec<String>> {
    let own = Arch::from_uname(std::env::consts::ARCH);
    let kubeadm = files.iter().find(|f| f.name == "kubeadm" && Some(f.arch) == own).ok_or_else(|| {
        Error::failed(format!(
            "kubeadm lists the images, and there is no kubeadm for this machine ({})",
            std::env::consts::ARCH
        ))
        .hint(other_machine_hint())
    })?;
    reported(sink, "lock/-/kubeadm-images", "kubeadm config images list".into(), async {
        let path = fetch(&registries.web.file(&kubeadm.url), &kubeadm.sha256, &|_, _| {}).await?;
        let (_dir, runnable) = runnable(path, &kubeadm.sha256).await?;
        let repository = &inv.kubeadm.repository();
        let version = inv.version_name();
        let args = ["config", "images", "list", "--kubernetes-version", &version, "--image-repository", repository];
        let output = tokio::process::Command::new(&runnable)
            .args(args)
            .output()
            .await
            .map_err(|e| not_started("the locked kubeadm", e))?;
        if !output.status.success() {
            let stderr = String::from_utf8_lossy(&output.stderr);
            return Err(Error::failed("the locked kubeadm did not list its images").command(FailedCommand::new(
                format!("kubeadm {}", args.join(" ")),
                output.status.to_string(),
                &stderr,
            )));
        }
        let listed = crate::core::image::images_list(&String::from_utf8_lossy(&output.stdout));
        if listed.is_empty() {
            return Err(Error::failed("the locked kubeadm listed no images"));
        }
        let mut images = control_plane_images(inv, &listed)?;
        available_etcd(inv, registries, &listed, &mut images).await?;
        Ok((images, Outcome::Unchanged))
    })
    .await
}

/// Copies a program of the cache, whose files are not executable, into a private directory and verifies its digest. The
/// directory is deleted when it is dropped.
async fn runnable(cached: PathBuf, digest: &Digest) -> Result<(tempfile::TempDir, PathBuf)> {
    let digest = digest.clone();
    let copied = tokio::task::spawn_blocking(move || Proven::of_cache(&cached, &digest)?.executable("kubeadm"));
    copied.await.context(|| "failed to copy the locked kubeadm".into())?
}

async fn lock_image(
    inv: &Inventory,
    registries: &Registries<'_>,
    name: &str,
    pins: Pins<'_>,
    sink: &dyn Sink,
) -> Result<LockedImage> {
    reported(sink, &format!("lock/-/{name}"), name.to_owned(), async {
        let known = pins.image(inv, name);
        if known.as_ref().is_none_or(|known| known.source.is_none())
            && let Some(warning) = near_match(pins.imported, name)?
        {
            sink.event(&Event::Note { step: "lock/-/archives".into(), text: format!("Warning: {warning}") });
        }
        if let Some(known) = known {
            let outcome = pins.outcome(&known.digest);
            return Ok((known, outcome));
        }

        if inv.images.has_artifact(name) {
            let artifact = lock_artifact(registries, name).await?;
            let outcome = pins.outcome(&artifact.digest);
            return Ok((artifact, outcome));
        }

        let image = ImageName::parse(name)?;
        let pulled =
            registries.manifest(&image, image.reference()).await.context(|| format!("failed to resolve {name}"))?;
        let mut manifests = BTreeMap::new();
        let json: serde_json::Value =
            serde_json::from_slice(&pulled.bytes).context(|| format!("failed to read the manifest of {name}"))?;
        let is_index = INDEX_TYPES.contains(&pulled.media_type.as_str());
        if is_index {
            for arch in &inv.cluster.arch {
                manifests.insert(arch.as_str().to_owned(), of_arch(name, &json, *arch)?);
            }
        } else if MANIFEST_TYPES.contains(&pulled.media_type.as_str()) {
            let config = json.pointer("/config/digest").and_then(|d| d.as_str()).unwrap_or_default();
            let config: Digest = config.parse().context(|| format!("failed to read the manifest of {name}"))?;
            let config = configuration(registries, &image, &config).await?;
            if config["architecture"].is_null() {
                check_is_image(name, &json)?;
            }
            check_os(name, &config)?;
            let found = config["architecture"].as_str().unwrap_or("unknown").to_owned();
            let [arch] = inv.cluster.arch.as_slice() else {
                return Err(Error::invalid(format!(
                    "{name} is for one architecture ({found}), the cluster has several"
                )));
            };
            if arch.as_str() != found {
                return Err(Error::invalid(format!("{name} is for {found}, the cluster is {}", arch.as_str())));
            }
            manifests.insert(found, pulled.digest.clone());
        } else {
            return Err(Error::invalid(format!("{name} is not an image: its media type is `{}`", pulled.media_type)));
        }
        let pins_index = is_index && image.pinned().as_ref() == Some(&pulled.digest);
        let index_size = pins_index.then_some(pulled.bytes.len() as u64);
        let outcome = pins.outcome(&pulled.digest);
        Ok((LockedImage { name: name.into(), digest: pulled.digest, index_size, source: None, manifests }, outcome))
    })
    .await
}

async fn configuration(
    registries: &Registries<'_>,
    image: &ImageName<'_>,
    config: &Digest,
) -> Result<serde_json::Value> {
    let ask = registries.blob(image, config).within(limits::MANIFEST);
    let path = fetch(&ask, config, &|_, _| {}).await?;
    let bytes = read_cached(&path, config).await?;
    serde_json::from_slice(&bytes).context(|| format!("failed to read {}", ask.url))
}

/// Whether a file is an archive. The bundle lists the members of archives.
pub(in crate::bundle) fn is_archive(file: &LockedFile) -> bool {
    file.kind == ArtifactKind::Archive
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node gets the complete index from a registry, and then requests the manifest that matches it best.
    #[test]
    fn image_without_platform_variant_is_preferred_in_image_index() {
        let digest = |n: u8| Digest::of(&[n]).to_string();
        let entry = |n: u8, arch: &str, variant: Option<&str>| {
            let mut platform = serde_json::json!({ "architecture": arch, "os": "linux" });
            if let Some(variant) = variant {
                platform["variant"] = variant.into();
            }
            serde_json::json!({ "digest": digest(n), "platform": platform })
        };
        let index = serde_json::json!({ "manifests": [
            entry(1, "amd64", Some("v3")), entry(2, "amd64", None), entry(3, "arm64", Some("v9")),
            entry(4, "arm64", Some("v8")), entry(5, "amd64", None),
        ] });
        let found = |arch| of_arch("x", &index, arch).map(|d| d.to_string()).ok();
        assert_eq!((found(Arch::Amd64), found(Arch::Arm64)), (Some(digest(2)), Some(digest(4))));
        let only = serde_json::json!({ "manifests": [entry(1, "amd64", Some("v3"))] });
        assert_eq!(of_arch("x", &only, Arch::Amd64).map(|d| d.to_string()).ok(), Some(digest(1)));
        assert!(of_arch("x", &only, Arch::Arm64).is_err());
    }
}
