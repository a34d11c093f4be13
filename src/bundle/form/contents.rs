//! The files of a bundle by name, independent of its form: a directory, one tar, or the volumes of a split tar.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};

use super::other_file::not_a_bundle;
use super::tar_index;
use super::tar_index::fits;
use super::volumes::VolumeSet;
use super::work_dir::recover;
use crate::core::Digest;
use crate::core::blob::Blob;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits;

/// The name of the manifest. It lists all artifacts, and is the first member of a tar.
pub(crate) const MANIFEST: &str = "bundle.json";
/// The prefix of the blobs' names.
pub(crate) const BLOBS: &str = "blobs/sha256/";

/// A file of a bundle.
#[derive(Debug, Clone)]
pub(crate) enum Item {
    /// A file on disk.
    Stored(Blob),
    /// Bytes in memory, for small generated files.
    Made(Vec<u8>),
}

impl Item {
    /// Its size in bytes.
    pub(crate) fn size(&self) -> u64 {
        match self {
            Self::Stored(blob) => blob.size(),
            Self::Made(bytes) => bytes.len() as u64,
        }
    }

    /// A blocking reader of its bytes.
    pub(crate) fn reader(&self) -> Box<dyn Read + '_> {
        match self {
            Self::Stored(blob) => Box::new(blob.reader()),
            Self::Made(bytes) => Box::new(bytes.as_slice()),
        }
    }
}

/// A bundle's files.
#[derive(Debug, Clone)]
pub(crate) struct Contents {
    /// The path as the user wrote it.
    pub(crate) place: PathBuf,
    /// The volumes of a split tar.
    pub(crate) volumes: Option<VolumeSet>,
    /// The files by name, without a leading `./`.
    pub(crate) files: BTreeMap<String, Item>,
}

impl Contents {
    /// Opens the bundle at `place`: a directory, a tar, or any file of a split tar. No blob is read. Blocks.
    ///
    /// Errors (`Invalid`): there is no bundle, or its files are damaged.
    pub(crate) fn open(place: &Path) -> Result<Self> {
        let opening = || format!("failed to open the bundle {}", place.display());
        let missing = |e: std::io::Error| {
            Error::invalid(opening()).source(e).hint("name it with -b, or create one with `provision bundle build`")
        };
        recover(place);
        if let Some(set) = VolumeSet::find(place)? {
            let files = tar_index::index(&set.blob(), place).map_err(|e| set.blame(e))?;
            return Ok(Self { place: place.to_owned(), volumes: Some(set), files: stored(files) });
        }
        let meta = std::fs::metadata(place).map_err(missing)?;
        let files = if meta.is_dir() {
            // Check for the manifest first, so that a wrong directory is not searched.
            std::fs::metadata(place.join(MANIFEST)).map_err(|e| match e.kind() {
                std::io::ErrorKind::NotFound => {
                    missing(std::io::Error::other(format!("the directory has no {MANIFEST}")))
                }
                _ => missing(e),
            })?;
            walk(place).map_err(|e| Error::new(e.kind(), opening()).source(e))?
        } else {
            let file = Blob::of_file(place)?;
            let files = tar_index::index(&file, place).map_err(|error| not_a_bundle(&file, place).unwrap_or(error))?;
            without_top_directory(files)
        };
        Ok(Self { place: place.to_owned(), volumes: None, files: stored(files) })
    }

    /// A blob of the bundle.
    pub(crate) fn blob(&self, digest: &Digest) -> Option<&Blob> {
        match self.files.get(&blob_name(digest)) {
            Some(Item::Stored(blob)) => Some(blob),
            _ => None,
        }
    }

    /// Reads a small file; `None` when there is no file with this name. Blocks.
    pub(crate) fn small(&self, name: &str) -> Result<Option<Vec<u8>>> {
        let Some(item) = self.files.get(name) else {
            return Ok(None);
        };
        let reading = || format!("failed to read {name} of the bundle {}", self.place.display());
        let bytes = limits::read_from(item.reader(), item.size(), limits::BUNDLE_DOCUMENT).context(reading)?;
        if name.ends_with(".json") {
            limits::check_json(&bytes).context(reading)?;
        }
        Ok(Some(bytes))
    }

    /// The files in the order of a tar: `bundle.json`, the other small files, the blobs. Each group is sorted by name.
    pub(crate) fn in_order(&self) -> impl Iterator<Item = (&String, &Item)> {
        let rank = |name: &str| (name != MANIFEST, name.starts_with(BLOBS));
        let mut all: Vec<_> = self.files.iter().collect();
        all.sort_by_key(|(name, _)| rank(name));
        all.into_iter()
    }

    /// The size of all files, in bytes.
    pub(crate) fn size(&self) -> u64 {
        self.files.values().map(Item::size).sum()
    }
}

/// The name of a blob.
pub(crate) fn blob_name(digest: &Digest) -> String {
    format!("{BLOBS}{}", digest.hex())
}

/// The digest in the name of a blob; `None` for other files.
pub(crate) fn promised(name: &str) -> Option<Digest> {
    let hex = name.strip_prefix(BLOBS)?;
    // A name has only the digits, in lower case. `parse` also accepts a prefix and upper case.
    hex.parse().ok().filter(|d: &Digest| d.hex() == hex)
}

fn stored(files: BTreeMap<String, Blob>) -> BTreeMap<String, Item> {
    files.into_iter().map(|(name, blob)| (name, Item::Stored(blob))).collect()
}

fn walk(root: &Path) -> Result<BTreeMap<String, Blob>> {
    let (mut files, mut open) = (BTreeMap::new(), vec![root.to_owned()]);
    while let Some(at) = open.pop() {
        let reading = || format!("failed to read {}", at.display());
        for entry in std::fs::read_dir(&at).context(reading)? {
            let entry = entry.context(reading)?;
            let (path, kind) = (entry.path(), entry.file_type().context(reading)?);
            if kind.is_dir() {
                open.push(path);
                continue;
            }
            if !kind.is_file() {
                return Err(Error::invalid(format!("{} is neither file nor directory", path.display()))
                    .hint("a bundle contains no links; copy it again from its medium"));
            }
            let name = path.strip_prefix(root).ok().and_then(Path::to_str).map(str::to_owned);
            let name = name
                .filter(|n| fits(n))
                .ok_or_else(|| Error::invalid(format!("{} has a name that no file of a bundle has", path.display())))?;
            files.insert(name, Blob::of_file(&path)?);
        }
    }
    Ok(files)
}

/// The files of a tar that `tar -c` has made of a bundle's directory, by their names in that directory.
fn without_top_directory(files: BTreeMap<String, Blob>) -> BTreeMap<String, Blob> {
    let top = files.keys().find_map(|name| name.strip_suffix(MANIFEST)).filter(|top| top.ends_with('/'));
    let Some(top) = top.filter(|top| files.keys().all(|name| name.starts_with(top))).map(str::len) else {
        return files;
    };
    files.into_iter().map(|(name, blob)| (name[top..].to_owned(), blob)).collect()
}
