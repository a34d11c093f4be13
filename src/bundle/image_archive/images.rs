//! The images in the files of an archive. Blocks.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::files::{Files, Stored};
use super::layers::{Layers, check_count};
use crate::bundle::download::platform::{check_os, of_arch};
use crate::bundle::lock::file::LockedImage;
use crate::bundle::store::layout::OCI_MANIFEST;
use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::core::image::full_name;
use crate::inventory::Arch;

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn digest_of(descriptor: &Value) -> Result<Digest> {
    descriptor["digest"].as_str().unwrap_or_default().parse()
}

/// The images of an archive.
#[derive(Default)]
pub(super) struct Contents {
    pub named: Vec<LockedImage>,
    /// The digests of those without a name and a tag. skopeo leaves one in a layout when it replaces an image.
    pub nameless: Vec<String>,
}

/// Docker 25 and later write both lists. That of OCI keeps the digests and all architectures.
pub(super) fn images(files: &mut Files, arches: &[Arch]) -> Result<Contents> {
    let (mut all, mut checked) = (Contents::default(), Layers::default());
    if let Some(index) = files.find("index.json")? {
        for entry in items(&index.json()?["manifests"]) {
            let digest = digest_of(entry)?;
            match name_in_layout(entry, &digest) {
                Some(name) => all.named.push(of_layout(files, &mut checked, name, digest, arches)?),
                None => all.nameless.push(digest.to_string()),
            }
        }
    } else {
        for entry in items(&list_of_docker(files)?) {
            let named = of_docker(files, &mut checked, entry, arches)?;
            if named.is_empty() {
                all.nameless.push(id_in(entry["Config"].as_str().unwrap_or("an image")).to_owned());
            }
            all.named.extend(named);
        }
    }

    if all.named.is_empty() {
        let has = if all.nameless.is_empty() { "no image" } else { "an image without a name and a tag" };
        return Err(Error::invalid(format!("it has {has}")));
    }

    let used: BTreeSet<String> = all.named.iter().map(|image| image.digest.to_string()).collect();
    all.nameless.retain(|digest| !used.contains(digest));
    Ok(all)
}

/// The format `dir` has a file of the same name, with the manifest of its only image.
fn list_of_docker(files: &mut Files) -> Result<Value> {
    let list = files.get("manifest.json")?.json()?;
    if list.get("schemaVersion").is_none() {
        return Ok(list);
    }
    Err(Error::invalid("it has an image without a name, in the format that skopeo calls dir and podman docker-dir")
        .hint("convert it with `skopeo copy dir:PATH oci:DIR:NAME:TAG`"))
}

fn name_in_layout(entry: &Value, digest: &Digest) -> Option<String> {
    // The second annotation often has only a tag.
    let names = ["io.containerd.image.name", "org.opencontainers.image.ref.name"].map(|key| &entry["annotations"][key]);
    let pinned_name = |name: &Value| full_name(name.as_str().filter(|name| name.ends_with(&format!("@{digest}")))?);
    names.into_iter().find_map(|name| tagged_name(name).or_else(|| pinned_name(name)))
}

fn of_layout(
    files: &mut Files,
    checked: &mut Layers,
    name: String,
    digest: Digest,
    arches: &[Arch],
) -> Result<LockedImage> {
    let top = files.blob(&digest)?.json()?;

    let mut manifests = BTreeMap::new();
    for arch in arches {
        let own = if top["manifests"].is_array() { of_arch(&name, &top, *arch)? } else { digest.clone() };
        let manifest = files.blob(&own)?.json()?;
        let config = files.blob(&digest_of(&manifest["config"])?)?.json()?;
        check_platform(&name, &config, *arch)?;

        let layers = items(&manifest["layers"]);
        check_count(&name, &config, layers.len())?;
        for (index, layer) in layers.iter().enumerate() {
            let stored = files.blob(&digest_of(layer)?)?;
            // Only the nodes can decrypt a layer.
            if !layer["mediaType"].as_str().is_some_and(|media_type| media_type.ends_with("+encrypted")) {
                checked.check(&name, &config, index, &stored)?;
            }
        }
        manifests.insert(arch.as_str().to_owned(), own);
    }
    Ok(LockedImage { name, digest, index_size: None, source: None, manifests })
}

/// This format has no manifest, so one is created. The same archive always gives the same one.
fn of_docker(files: &mut Files, checked: &mut Layers, entry: &Value, arches: &[Arch]) -> Result<Vec<LockedImage>> {
    let names: Vec<String> = items(&entry["RepoTags"]).iter().filter_map(tagged_name).collect();
    let Some(name) = names.first() else { return Ok(Vec::new()) };
    let config = configuration(files, entry["Config"].as_str().unwrap_or("a configuration"))?;
    let settings = config.json()?;
    arches.iter().try_for_each(|arch| check_platform(name, &settings, *arch))?;

    check_count(name, &settings, items(&entry["Layers"]).len())?;
    let mut layers = Vec::new();
    for (index, path) in items(&entry["Layers"]).iter().enumerate() {
        let layer = files.get(path.as_str().unwrap_or("a layer"))?;
        let compression = checked.check(name, &settings, index, &layer)?;
        layers.push(descriptor(&format!("layer.v1.tar{compression}"), &layer));
    }

    let config = descriptor("config.v1+json", &config);
    let manifest = json!({ "schemaVersion": 2, "mediaType": OCI_MANIFEST, "config": config, "layers": layers });
    let digest = Stored::of(manifest.to_string().as_bytes())?.digest;

    let manifests = arches.iter().map(|arch| (arch.as_str().to_owned(), digest.clone())).collect();
    let image = LockedImage { name: String::new(), digest, index_size: None, source: None, manifests };
    Ok(names.into_iter().map(|name| LockedImage { name, ..image.clone() }).collect())
}

fn descriptor(kind: &str, blob: &Stored) -> Value {
    json!({ "mediaType": format!("application/vnd.oci.image.{kind}"), "digest": blob.digest.to_string(), "size": blob.size })
}

/// Tools name the file of a configuration by its digest, which nothing else in this format has.
fn configuration(files: &mut Files, path: &str) -> Result<Stored> {
    let stored = files.get(path)?;
    let named = id_in(path).parse::<Digest>();
    if named.is_ok_and(|named| named != stored.digest) {
        return Err(Error::invalid(format!("its configuration {path} is damaged")));
    }
    Ok(stored)
}

/// The id of an image in the path of its configuration.
fn id_in(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path).trim_end_matches(".json")
}

/// On a node, containerd also has each image under its id `sha256:...`, which is no repository with a tag.
fn tagged_name(name: &Value) -> Option<String> {
    let is_tagged = |name: &&str| name.contains(':') && !name.contains('@') && name.parse::<Digest>().is_err();
    full_name(name.as_str().filter(is_tagged)?)
}

fn check_platform(name: &str, config: &Value, arch: Arch) -> Result<()> {
    check_os(name, config)?;
    if config["architecture"] == arch.as_str() {
        return Ok(());
    }
    Err(Error::invalid(format!("{name} is for {}, and the cluster needs {}", config["architecture"], arch.as_str())))
}
