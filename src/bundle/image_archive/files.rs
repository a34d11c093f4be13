//! The files of a tar or a directory, as blobs of the cache. Blocks.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, Read};
use std::path::{Component, Path, PathBuf};

use serde_json::Value;

use super::compression::{Compression, is_bzip2};
use crate::bundle::download::transfer::{cached, into_cache};
use crate::core::error::{Context as _, Error, Result};
use crate::core::{Digest, limits};

/// A file in the cache.
#[derive(Clone)]
pub(super) struct Stored {
    pub digest: Digest,
    pub size: u64,
}

impl Stored {
    pub(super) fn of(mut content: impl Read) -> Result<Self> {
        let digest = into_cache(&mut content)?;
        let size =
            std::fs::metadata(cached(&digest)).context(|| format!("failed to read {digest} in the cache"))?.len();
        Ok(Self { digest, size })
    }

    pub(super) fn json(&self) -> Result<Value> {
        cached_json(&self.digest)
    }
}

pub(super) fn cached_json(digest: &Digest) -> Result<Value> {
    let reading = || format!("failed to read {digest} as JSON");
    serde_json::from_slice(&limits::read_json(&cached(digest), limits::METADATA).context(reading)?).context(reading)
}

/// The files by their paths. No path of an archive is ever created on this machine.
pub(super) struct Files {
    directory: Option<PathBuf>,
    stored: BTreeMap<PathBuf, Stored>,
    /// `docker save` writes a repeated layer as a link.
    links: BTreeMap<PathBuf, PathBuf>,
}

impl Files {
    /// A tar is read once, from its start to its end, because its list of images may come last.
    pub(super) fn open(path: &Path) -> Result<Self> {
        let directory = path.is_dir().then(|| path.to_owned());
        let mut files = Self { directory, stored: BTreeMap::new(), links: BTreeMap::new() };
        if files.directory.is_some() {
            return Ok(files);
        }

        let opening = || "failed to open it".into();
        let mut file = BufReader::with_capacity(1 << 20, File::open(path).context(opening)?);
        if is_bzip2(&mut file).context(opening)? {
            return Err(Error::invalid("it is compressed with bzip2, which provision does not read")
                .hint("unpack it with `bunzip2`, and name the result in images.archives"));
        }

        let compression = Compression::of(&mut file).context(opening)?;
        files.read_tar(&mut compression.unpacked(file))?;
        Ok(files)
    }

    fn read_tar(&mut self, tar: &mut dyn Read) -> Result<()> {
        let broken = |_| Error::invalid("it is not a complete tar, plain or with gzip, zstd or xz");
        let mut bytes: u64 = 0;
        for (count, entry) in (1..).zip(tar::Archive::new(tar).entries().map_err(broken)?) {
            let entry = entry.map_err(broken)?;
            let size = entry.size();
            bytes = bytes.saturating_add(size);
            limits::BUNDLE_FILES
                .check(count)
                .and(limits::IMAGE_ARCHIVE.check(bytes))
                .map_err(|e| Error::beyond("it", e))?;

            let path = inside(&entry.path().map_err(broken)?);
            if let Some(target) = entry.link_name().map_err(broken)? {
                let is_relative = entry.header().entry_type().is_symlink();
                let target = if is_relative { path.join("..").join(target) } else { target.into_owned() };
                self.links.insert(path, inside(&target));
            } else if entry.header().entry_type().is_file() {
                let stored = Stored::of(entry)?;
                if stored.size != size {
                    return Err(Error::invalid(format!("it ends in the middle of {}", path.display())));
                }
                self.stored.insert(path, stored);
            }
        }
        Ok(())
    }

    pub(super) fn find(&mut self, name: &str) -> Result<Option<Stored>> {
        let path = inside(Path::new(name));
        let unread = self.directory.as_ref().filter(|_| !self.stored.contains_key(&path)).map(|dir| dir.join(&path));
        if let Some(file) = unread.filter(|file| file.is_file()) {
            let content = File::open(file).context(|| format!("failed to open {name}"))?;
            self.stored.insert(path.clone(), Stored::of(content.take(limits::IMAGE_ARCHIVE.most))?);
        }
        Ok(self.stored.get(self.links.get(&path).unwrap_or(&path)).cloned())
    }

    pub(super) fn get(&mut self, name: &str) -> Result<Stored> {
        self.find(name)?.ok_or_else(|| Error::invalid(format!("it lacks {name}")))
    }

    /// A blob of an OCI layout.
    pub(super) fn blob(&mut self, digest: &Digest) -> Result<Stored> {
        let stored = self.get(&format!("blobs/sha256/{}", digest.hex()))?;
        if stored.digest == *digest { Ok(stored) } else { Err(Error::invalid(format!("its blob {digest} is damaged"))) }
    }
}

/// A path without `.` and `..` that does not leave the archive.
fn inside(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in path.components() {
        match part {
            Component::Normal(name) => plain.push(name),
            Component::ParentDir => _ = plain.pop(),
            _ => {}
        }
    }
    plain
}
