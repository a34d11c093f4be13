//! A split tar on disk: the volumes `NAME.001`, `NAME.002` and so on, and the list `NAME.volumes`.

use std::path::{Path, PathBuf};

use super::volume_list::{VolumeList, volume_name};
use crate::core::blob::{Blob, Piece};
use crate::core::error::{Error, Result};
use crate::core::hash::hash_now;
use crate::core::limits;

/// A split tar. All its volumes exist and have the right sizes.
#[derive(Debug, Clone)]
pub(crate) struct VolumeSet {
    base: PathBuf,
    list: VolumeList,
}

/// Appends `suffix` to the file name of `path`.
fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(suffix);
    path.with_file_name(name)
}

/// The path of volume `number` (from 1).
pub(super) fn volume_path(base: &Path, number: u64) -> PathBuf {
    with_suffix(base, &volume_name("", number))
}

/// The path of the list of volumes.
pub(super) fn list_path(base: &Path) -> PathBuf {
    with_suffix(base, ".volumes")
}

/// The path, or else the file whose name differs from it only in letter case. Systems write names in upper case to FAT.
fn in_any_case(path: PathBuf) -> PathBuf {
    let Some(name) = path.file_name().filter(|_| !path.exists()) else { return path };
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut names = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.file_name());
    names
        .find(|other| other.eq_ignore_ascii_case(name))
        .map_or_else(|| path.clone(), |other| path.with_file_name(other))
}

impl VolumeSet {
    /// Finds the split tar that `place` belongs to: any volume, the list, or the name of the complete tar. Returns
    /// `None` when `place` is something else. Checks the sizes of the volumes and does not read them. Blocks.
    ///
    /// Errors (`Invalid`): the list is missing or invalid; a volume is missing, has a wrong size, or does not belong to
    /// the set.
    pub(super) fn find(place: &Path) -> Result<Option<Self>> {
        let Some(base) = base_of(place) else {
            return Ok(None);
        };
        let path = in_any_case(list_path(&base));
        let base = path.with_extension("");
        let text = limits::read(&path, limits::LOCK).and_then(crate::core::text::decode).map_err(|e| {
            Error::invalid(format!(
                "failed to open the split bundle {}: its list of volumes {} cannot be read",
                base.display(),
                path.display()
            ))
            .source(e)
            .hint("copy the list from the medium too, or join the volumes without it: cat NAME.[0-9]* > NAME")
        })?;
        let list =
            VolumeList::parse(&text).map_err(|e| Error::invalid(format!("{} is broken", path.display())).source(e))?;
        let set = Self { base, list };
        let problems = set.size_problems();
        if problems.is_empty() { Ok(Some(set)) } else { Err(set.error(&problems)) }
    }

    /// The complete tar.
    pub(super) fn blob(&self) -> Blob {
        let piece = |number| Piece { path: volume_path(&self.base, number), offset: 0, len: self.list.len_of(number) };
        Blob { pieces: (1..=self.count()).map(piece).collect() }
    }

    /// Hashes all volumes, and returns an error that lists the damaged ones with `error` as its source. Returns `error`
    /// when none is damaged. Blocks.
    pub(crate) fn blame(&self, error: Error) -> Error {
        let problems: Vec<String> = (1..=self.count()).filter_map(|n| self.hash_problem(n)).collect();
        if problems.is_empty() { error } else { self.error(&problems).source(error) }
    }

    fn count(&self) -> u64 {
        self.list.digests.len() as u64
    }

    fn error(&self, problems: &[String]) -> Error {
        Error::invalid(format!("the split bundle {} is incomplete:\n  {}", self.base.display(), problems.join("\n  ")))
            .hint(format!(
                "copy the listed volumes again from their medium; {} has their digests",
                list_path(&self.base).display()
            ))
    }

    fn size_problems(&self) -> Vec<String> {
        let count = self.count();
        let mut problems = Vec::new();
        for number in 1..=count {
            let (path, wanted) = (volume_path(&self.base, number), self.list.len_of(number));
            let digest = &self.list.digests[number as usize - 1];
            match std::fs::metadata(&path) {
                Ok(meta) if meta.is_file() && meta.len() == wanted => {}
                Ok(meta) => problems.push(format!(
                    "volume {number} of {count} ({}) has {} bytes, {wanted} expected",
                    path.display(),
                    meta.len()
                )),
                Err(e) => problems.push(format!(
                    "volume {number} of {count} is missing: {} with {wanted} bytes, {digest} ({e})",
                    path.display()
                )),
            }
        }
        let beyond = volume_path(&self.base, count + 1);
        if beyond.exists() {
            problems.push(format!("{} does not belong to the set: it has {count} volumes", beyond.display()));
        }
        problems
    }

    fn hash_problem(&self, number: u64) -> Option<String> {
        let (path, count) = (volume_path(&self.base, number), self.count());
        let wanted = &self.list.digests[number as usize - 1];
        let found = match Blob::of_file(&path).and_then(|b| hash_now(&b)) {
            Ok(found) if found == *wanted => return None,
            Ok(found) => found,
            Err(e) => return Some(format!("volume {number} of {count} ({}) cannot be read: {e}", path.display())),
        };
        let other = self.list.digests.iter().position(|d| *d == found);
        let what = other.map_or_else(
            || format!("hashes to {found}, {wanted} expected: it is damaged or of another set"),
            |index| format!("is volume {} under a wrong name", index + 1),
        );
        Some(format!("volume {number} of {count} ({}) {what}", path.display()))
    }
}

/// The name of the complete tar that `place` belongs to.
pub(super) fn base_of(place: &Path) -> Option<PathBuf> {
    if place.is_dir() {
        return None;
    }
    let name = place.file_name()?.to_str()?;
    let is_number = |end: &str| end.len() == 3 && end.bytes().all(|b| b.is_ascii_digit());
    let stem = name
        .rsplit_once('.')
        .filter(|(_, end)| end.eq_ignore_ascii_case("volumes") || is_number(end))
        .map(|(stem, _)| stem);
    let of_set = |base: &Path| in_any_case(list_path(base)).exists() || volume_path(base, 1).exists();
    match stem {
        Some(stem) if !stem.is_empty() => Some(place.with_file_name(stem)).filter(|base| of_set(base)),
        _ => Some(place.to_owned()).filter(|base| !base.exists() && of_set(base)),
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    #[test]
    fn volume_list_larger_than_64_mib_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let place = dir.path().join("b.tar");
        std::fs::File::create(list_path(&place)).unwrap().set_len(65 << 20).unwrap();
        let said = VolumeSet::find(&place).map(drop).map_err(|e| e.report()).unwrap_err();
        assert!(said.contains("is larger than 64 MiB"), "{said}");
    }
}
