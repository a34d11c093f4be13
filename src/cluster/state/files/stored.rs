//! What provision has stored on a host, and which part of it is not needed any more. Pure.

use std::collections::{BTreeMap, BTreeSet};

use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::core::image::ImageName;
use crate::core::node_paths::{NODE_BLOB_DIR, SNAPSHOT_DIR};
use crate::host::{Answer, Probe, Query};

/// The label of an image that provision imported, with the time at which its manifest came to the host. The content
/// store shows both only as long as it has that manifest.
pub const IMPORTED: &str = "provision.dev/imported";
/// The label that the import sets, so that the kubelet never removes the image.
const PINNED: &str = "io.cri-containerd.pinned=pinned";
const ROLLBACK_DIR: &str = "/var/lib/provision/upgrade";
/// How many snapshots of etcd stay.
const SNAPSHOTS: usize = 3;

/// One name of an image. containerd also has names for its digest and for the digest of its configuration.
#[derive(Debug)]
struct Image {
    name: String,
    digest: Digest,
    is_pinned: bool,
    /// The value of [`IMPORTED`].
    imported: Option<u64>,
}

/// The answer to [`Stored::probe`]. Times are in seconds since the epoch.
#[derive(Debug, Default)]
pub struct Stored {
    blobs: BTreeMap<Digest, u64>,
    /// The time and the name of each snapshot.
    snapshots: BTreeSet<(u64, String)>,
    /// The names of the lists of files for a rollback.
    rollbacks: Vec<String>,
    images: Vec<Image>,
    /// The names of the images of containers, running or not.
    used: BTreeSet<String>,
    /// The images that are for other pools. Only a container of this host keeps one.
    misplaced: BTreeSet<Digest>,
}

/// What to change on a host, in this order. The blobs come last, because they are why a plan has the step.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Surplus {
    /// The images that stay and get the label [`IMPORTED`], each with its value.
    pub labels: Vec<(String, u64)>,
    /// The names to remove. Of each image, the name that shows it as imported is the last one.
    pub images: Vec<String>,
    /// The paths to remove.
    pub files: Vec<String>,
}

/// The blob that a name in the content store is for. Temporary files have other names.
#[must_use]
pub fn blob_named(name: &str) -> Option<Digest> {
    format!("sha256:{name}").parse().ok()
}

impl Stored {
    /// The probe. A host that is no node has no images.
    #[must_use]
    pub fn probe(is_node: bool) -> Probe {
        Query::Stored.probe(&[if is_node { "node" } else { "files" }])
    }

    /// Selects the images that are for other pools by their names and digests.
    #[must_use]
    pub fn with_misplaced(mut self, is_misplaced: impl Fn(&str, &Digest) -> bool) -> Self {
        let images = self
            .images
            .iter()
            .filter(|image| tagged(&image.name).is_some() && is_misplaced(&image.name, &image.digest));
        self.misplaced = images.map(|image| image.digest.clone()).collect();
        self
    }

    /// Counts these images as used, because their pods may move to this host.
    #[must_use]
    pub fn with_named(mut self, named: &BTreeSet<String>) -> Self {
        let is_named = |image: &&Image| named.contains(&image.name) || named.contains(&image.digest.to_string());
        let wanted = self.images.iter().filter(is_named).filter(|image| !self.misplaced.contains(&image.digest));
        self.used.extend(wanted.map(|image| image.name.clone()));
        self
    }

    /// Reads the answer. A file or an image with an unusual name is not ours.
    pub fn read(answer: &Answer) -> Result<Self> {
        let text = answer.output()?.trim_end().strip_suffix("end");
        let mut stored = Self::default();
        for line in text.ok_or_else(|| Error::failed("the list of stored files is incomplete"))?.lines() {
            match line.split(' ').collect::<Vec<_>>()[..] {
                [kind @ ("blob" | "snapshot" | "rollback"), time, path] => {
                    let (Ok(time), Some((_, name))) = (time.parse(), path.rsplit_once('/')) else { continue };
                    match kind {
                        "blob" => stored.blobs.extend(blob_named(name).map(|digest| (digest, time))),
                        _ if !name.starts_with("before-") => {}
                        "snapshot" => _ = stored.snapshots.insert((time, name.to_owned())),
                        _ => stored.rollbacks.push(name.to_owned()),
                    }
                }
                ["image", name, digest, labels] if !name.starts_with('-') => {
                    let Ok(digest) = digest.parse() else { continue };
                    let imported =
                        labels.split(',').find_map(|l| l.strip_prefix(IMPORTED)?.strip_prefix('=')?.parse().ok());
                    let is_pinned = labels.split(',').any(|label| label == PINNED);
                    stored.images.push(Image { name: name.to_owned(), digest, is_pinned, imported });
                }
                ["used", name] => _ = stored.used.insert(name.to_owned()),
                _ => {}
            }
        }
        Ok(stored)
    }

    /// What is not needed on a host that needs the blobs `keep`, and whose upgrade cannot be rolled back any more.
    #[must_use]
    pub fn surplus(&self, keep: &BTreeSet<Digest>) -> Surplus {
        let older: Vec<(&Image, u64)> = self
            .images
            .iter()
            .filter(|image| tagged(&image.name).is_some() && !keep.contains(&image.digest))
            .filter_map(|image| Some((image, self.imported(image)?)))
            .collect();
        let mut staying: BTreeSet<&Digest> = newest(&older).filter(|digest| !self.misplaced.contains(digest)).collect();
        let is_foreign = |image: &Image| tagged(&image.name).is_some() && self.imported(image).is_none();
        staying.extend(self.images.iter().filter(|i| self.used.contains(&i.name) || is_foreign(i)).map(|i| &i.digest));
        let (stay, go): (Vec<_>, Vec<_>) = older.iter().partition(|(image, _)| staying.contains(&image.digest));
        let gone: BTreeSet<&Digest> = go.iter().map(|(image, _)| &image.digest).collect();
        let mut images: Vec<String> =
            self.images.iter().filter(|image| gone.contains(&image.digest)).map(|image| image.name.clone()).collect();
        images.sort_by_key(|name| tagged(name).is_some());
        let unlabelled = stay.into_iter().filter(|(image, _): &(&Image, u64)| image.imported.is_none());
        let snapshots = self.snapshots.iter().rev().skip(SNAPSHOTS).map(|(_, name)| format!("{SNAPSHOT_DIR}/{name}"));
        let rollbacks = self.rollbacks.iter().map(|name| format!("{ROLLBACK_DIR}/{name}"));
        let blobs = self.blobs.keys().filter(|d| !keep.contains(d)).map(|d| format!("{NODE_BLOB_DIR}/{}", d.hex()));
        Surplus {
            labels: unlabelled.map(|(image, time)| (image.name.clone(), time)).collect(),
            images,
            files: snapshots.chain(rollbacks).chain(blobs).collect(),
        }
    }

    /// When provision imported the image under this name. `None` when it did not.
    fn imported(&self, image: &Image) -> Option<u64> {
        image.imported.or_else(|| self.blobs.get(&image.digest).copied().filter(|_| image.is_pinned))
    }
}

/// The repository and the tag of a name. `None` for the names that are made of a digest.
fn tagged(name: &str) -> Option<(&str, &str)> {
    let ImageName { name, tag, digest } = ImageName::of(name);
    (name != "sha256" && digest.is_none()).then_some((name, tag?))
}

/// The numbers of a tag like `v1.34.3` or `3.6.8-0`.
fn version(name: &str) -> Option<Vec<u64>> {
    let tag = tagged(name)?.1.trim_start_matches('v');
    let numbers = tag.split(|c: char| !c.is_ascii_digit()).filter_map(|number| number.parse().ok());
    tag.split_once('.')?.0.parse::<u64>().ok().map(|_| numbers.collect())
}

/// The newest image of each repository: by version where all its tags are versions, otherwise by the time of the import.
fn newest<'a>(images: &[(&'a Image, u64)]) -> impl Iterator<Item = &'a Digest> {
    let mut repositories: BTreeMap<Option<&str>, Vec<(&Image, u64)>> = BTreeMap::new();
    for (image, time) in images {
        repositories.entry(tagged(&image.name).map(|(repository, _)| repository)).or_default().push((image, *time));
    }
    repositories.into_values().filter_map(|all| {
        let has_versions = all.iter().all(|(image, _)| version(&image.name).is_some());
        let newest = all.into_iter().max_by_key(|(image, time)| (version(&image.name).filter(|_| has_versions), *time));
        newest.map(|(image, _)| &image.digest)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_older_image_is_chosen_by_version_or_else_by_the_time_of_its_import() {
        let image =
            |(name, time): (&str, u64)| format!("image {name} {} {IMPORTED}={time}\n", Digest::of(name.as_bytes()));
        let images = [("r:5/a:v1.10.0", 1), ("r:5/a:v1.9.0", 2), ("r/b:9f3c", 1), ("r/b:1.0", 2), ("r/b:0e71", 3)];
        let text = images.map(image).concat() + "snapshot 1 /x/../shadow\nblob 1 /x/..\n";
        assert!(Stored::read(&Answer::printed(&text)).is_err(), "the answer has no end");
        let surplus =
            Stored::read(&Answer::printed(text + "end\n")).unwrap_or_else(|e| panic!("{e}")).surplus(&BTreeSet::new());
        let images = ["r:5/a:v1.9.0", "r/b:9f3c", "r/b:1.0"].map(str::to_owned).into();
        assert_eq!(surplus, Surplus { images, ..Surplus::default() });
    }
}
