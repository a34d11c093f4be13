//! Lists the members of a gzipped tar, and refuses archives that would write outside of their directory or fill the
//! memory.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io::Read;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

use flate2::read::MultiGzDecoder;
use sha2::{Digest as _, Sha256};

use crate::bundle::store::manifest::Member;
use crate::bundle::store::verified_copy::Hashed;
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::limits;

/// The limits of an archive. An archive beyond them is refused as a decompression bomb.
#[derive(Debug, Clone, Copy)]
struct Limits {
    /// Bytes of all members together, unpacked.
    unpacked: u64,
    /// Number of members.
    entries: usize,
    /// Bytes that describe one member: long names and extended headers, which the tar crate reads into memory.
    header: u64,
    /// Bytes of the names of all members together: they stay in memory.
    names: usize,
}

/// No release archive that a bundle contains comes near these limits.
const LIMITS: Limits = Limits {
    unpacked: limits::ARCHIVE.most,
    entries: limits::ARCHIVE_FILES.most as usize,
    header: 1 << 20,
    names: 8 << 20,
};

/// Lists the regular files of the archive at `path`, in the order of the archive. The archive is read once, for the
/// list and for its digest, so the list belongs to the bytes that `digest` names. Blocks: do not call it on an async
/// thread.
///
/// Errors (`Invalid`): the archive has another digest, and those of [`archive_members`].
pub(in crate::bundle) fn members(path: &Path, digest: &Digest) -> Result<Vec<Member>> {
    let shown = path.display().to_string();
    let reading = || format!("failed to read {shown}");
    let mut file = Hashed::new(std::fs::File::open(path).context(reading)?);
    let all = archive_members(std::io::BufReader::with_capacity(1 << 16, &mut file), &shown);
    let found = file.finish().context(reading)?;
    if found == *digest { all } else { Err(Error::invalid(format!("{shown} hashes to {found}, expected {digest}"))) }
}

/// Lists the regular files of a gzipped tar, in the order of the archive; `shown` names the archive in errors. Uses
/// less than 32 MiB of memory for any input.
///
/// Errors (`Invalid`): absolute paths, `..`, links that point outside of the archive, members below a link, device
/// files, more than 4 GiB or 20 000 members, more than 1 MiB of description for one member or 8 MiB of names.
pub fn archive_members(reader: impl Read, shown: &str) -> Result<Vec<Member>> {
    members_within(reader, shown, LIMITS)
}

/// A reader that fails after `left` bytes.
struct Metered<R> {
    inner: R,
    left: Rc<Cell<u64>>,
}

impl<R: Read> Read for Metered<R> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let left = self.left.get();
        if left == 0 && !buffer.is_empty() {
            return Err(std::io::Error::other("the header of a member is too large, or the archive has too much data"));
        }
        let most = usize::try_from(left).unwrap_or(usize::MAX).min(buffer.len());
        let read = self.inner.read(&mut buffer[..most])?;
        self.left.set(left - read as u64);
        Ok(read)
    }
}

fn members_within(reader: impl Read, shown: &str, limits: Limits) -> Result<Vec<Member>> {
    fn invalid<T>(result: std::io::Result<T>, shown: &str) -> Result<T> {
        result.context(|| format!("failed to unpack {shown}")).map_err(|e| e.with_kind(Kind::Invalid))
    }
    let refuse = |what: String| Error::invalid(format!("the archive {shown} {what}"));
    // Between two members only `limits.header` bytes may be read, and inside a member only its size. The tar reader
    // keeps long names and extended headers in memory, and this limits how much it can keep.
    let left = Rc::new(Cell::new(limits.header));
    let mut archive = tar::Archive::new(Metered { inner: MultiGzDecoder::new(reader), left: Rc::clone(&left) });
    let (mut all, mut total, mut count, mut names) = (Vec::new(), 0_u64, 0, 0);
    let (mut buffer, mut links) = (vec![0; 1 << 16], BTreeSet::<PathBuf>::new());
    for entry in invalid(archive.entries(), shown)? {
        let mut entry = invalid(entry, shown)?;
        count += 1;
        total = total.saturating_add(entry.size()).saturating_add(limits.header - left.get());
        if total > limits.unpacked || count > limits.entries {
            let limit = if count > limits.entries { limits::ARCHIVE_FILES } else { limits::ARCHIVE };
            return Err(refuse(format!(
                "unpacks to more than {} GiB or {} files (limit `{}`)",
                limits.unpacked >> 30,
                limits.entries,
                limit.name
            )));
        }
        let stored = String::from_utf8(entry.path_bytes().into_owned())
            .map_err(|_| refuse("contains a name that is not UTF-8".into()))?;
        names += stored.len();
        if names > limits.names {
            return Err(refuse(format!("contains more than {} MiB of names", limits.names >> 20)));
        }
        if leads_out(Path::new(&stored)) {
            return Err(refuse(format!("contains `{stored}`, which points outside of it")));
        }
        // A member below a link would be unpacked to where the link points.
        let place: PathBuf = Path::new(&stored).components().filter(|c| matches!(c, Component::Normal(_))).collect();
        if place.ancestors().skip(1).any(|above| links.contains(above)) {
            return Err(refuse(format!("contains `{stored}`, which is below a link")));
        }
        let kind = entry.header().entry_type();
        if kind.is_symlink() || kind.is_hard_link() {
            let target = invalid(entry.link_name(), shown)?.unwrap_or_default().into_owned();
            // The target of a hard link is a name in the archive, that of a symbolic link is relative to its directory.
            let above = Path::new(&stored).parent().filter(|_| kind.is_symlink());
            let from = above.unwrap_or(Path::new(""));
            if target.is_absolute() || escapes(&from.join(&target)) {
                return Err(refuse(format!(
                    "contains the link `{stored}` to {}, which points outside of it",
                    target.display()
                )));
            }
            links.insert(place);
        } else if !(kind.is_file() || kind.is_dir() || kind.is_pax_global_extensions()) {
            return Err(refuse(format!("contains `{stored}`, which is neither file, directory nor link")));
        }
        // Directories and links may have data too. `total` counts it, and the loop below skips it.
        left.set(entry.size());
        let (mut hasher, mut size) = (Sha256::new(), 0_u64);
        loop {
            match invalid(entry.read(&mut buffer), shown)? {
                0 => break,
                n => {
                    hasher.update(&buffer[..n]);
                    size += n as u64;
                }
            }
        }
        if size != entry.size() {
            return Err(refuse(format!("ends in the middle of `{stored}`")));
        }
        left.set(limits.header);
        if kind.is_file() {
            let mode = invalid(entry.header().mode(), shown)? & 0o777;
            all.push(Member { path: stored, digest: Digest::from_hash(hasher.finalize().as_ref()), size, mode });
        }
    }
    Ok(all)
}

fn leads_out(path: &Path) -> bool {
    path.is_absolute() || path.components().any(|c| matches!(c, Component::ParentDir | Component::Prefix(_)))
}

/// Whether a relative path leaves its start at any point because of its `..`.
fn escapes(path: &Path) -> bool {
    let mut depth = 0_i64;
    path.components().any(|c| {
        depth += match c {
            Component::ParentDir => -1,
            Component::Normal(_) => 1,
            _ => 0,
        };
        depth < 0
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use std::io::Write as _;

    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    const SMALL: Limits = Limits { unpacked: 4096, entries: 3, header: 2048, names: 300 };

    /// A gzipped tar of these members: name, type, the size in the header, and the data.
    fn targz(members: &[(&str, tar::EntryType, u64, &[u8])]) -> Vec<u8> {
        let mut out = GzEncoder::new(Vec::new(), Compression::fast());
        for (name, kind, size, body) in members {
            let mut header = tar::Header::new_gnu();
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            header.set_entry_type(*kind);
            header.set_size(*size);
            header.set_mode(0o644);
            header.set_cksum();
            out.write_all(header.as_bytes()).unwrap();
            out.write_all(body).unwrap();
            out.write_all(&vec![0; body.len().next_multiple_of(512) - body.len()]).unwrap();
        }
        out.write_all(&[0; 1024]).unwrap();
        out.finish().unwrap()
    }

    fn listing_or_error(members: &[(&str, tar::EntryType, u64, &[u8])], limits: Limits) -> String {
        match members_within(targz(members).as_slice(), "a.tgz", limits) {
            Ok(members) => members.iter().map(|m| format!("{} {} ", m.path, m.size)).collect(),
            Err(e) => {
                assert_eq!(e.kind(), Kind::Invalid, "{e}");
                e.report()
            }
        }
    }

    use tar::EntryType as T;

    #[test]
    fn archive_listing_has_regular_files_with_long_names_and_no_directories() {
        let long = "d/".repeat(80) + "f";
        let members: [(&str, T, u64, &[u8]); 5] = [
            ("dir/", T::Directory, 3, b"xyz"),
            ("dir/a", T::Regular, 700, &[7; 700]),
            ("././@LongLink", T::GNULongName, long.len() as u64, long.as_bytes()),
            ("short", T::Regular, 1, b"b"),
            ("empty", T::Regular, 0, b""),
        ];
        assert_eq!(listing_or_error(&members, LIMITS), format!("dir/a 700 {long} 1 empty 0 "));
    }

    #[test]
    fn archive_that_differs_from_its_locked_digest_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.tgz");
        let (good, evil) = (targz(&[("a", T::Regular, 1, b"g")]), targz(&[("a", T::Regular, 1, b"e")]));
        let digest = Digest::of(&good);
        std::fs::write(&path, &good).unwrap();
        assert_eq!(members(&path, &digest).unwrap()[0].digest, Digest::of(b"g"));
        std::fs::write(&path, &evil).unwrap();
        assert!(members(&path, &digest).unwrap_err().to_string().contains("hashes to"));
        // Bytes after the end of the archive change its digest too.
        std::fs::write(&path, [good, b"more".to_vec()].concat()).unwrap();
        assert!(members(&path, &digest).is_err());
    }

    #[test]
    fn archive_over_size_file_count_or_name_limit_is_refused() {
        let huge = listing_or_error(&[("a", T::Regular, 5 << 30, b"")], LIMITS);
        assert!(huge.contains("unpacks to more than 4 GiB"), "{huge}");
        let sum = listing_or_error(&[("a", T::Regular, 3000, &[0; 3000]), ("b", T::Regular, 3000, b"")], SMALL);
        assert!(sum.contains("unpacks to more than"), "{sum}");
        let many: Vec<(&str, T, u64, &[u8])> = vec![("a", T::Regular, 0, b""); 4];
        assert!(listing_or_error(&many, SMALL).contains("or 3 files"));
        let many: Vec<(&str, T, u64, &[u8])> = vec![("a", T::Regular, 0, b""); 20_001];
        assert!(listing_or_error(&many, LIMITS).contains("or 20000 files"));
        let long = "n".repeat(200);
        let long = |name| [("l", T::GNULongName, 200, long.as_bytes()), (name, T::Regular, 0, &b""[..])];
        assert!(listing_or_error(&[long("a"), long("b")].concat(), SMALL).contains("of names"));
    }

    /// A name or an extended header of 64 MiB, which has 64 KiB when compressed, is never read into memory.
    #[test]
    fn oversized_tar_extension_header_is_refused() {
        let zeros = vec![b'a'; 64 << 20];
        for kind in [T::GNULongName, T::GNULongLink, T::XHeader] {
            let bomb = listing_or_error(&[("b", kind, zeros.len() as u64, &zeros), ("a", T::Regular, 0, b"")], LIMITS);
            assert!(bomb.contains("the header of a member is too large"), "{kind:?} {bomb}");
        }
    }

    /// The error for an archive of these links (type, name, target).
    fn linked(links: &[(T, &str, &str)]) -> Option<String> {
        let mut tar = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
        for (kind, name, target) in links {
            let mut header = tar::Header::new_gnu();
            header.set_entry_type(*kind);
            header.set_size(0);
            tar.append_link(&mut header, name, target).unwrap();
        }
        let packed = tar.into_inner().unwrap().finish().unwrap();
        members_within(packed.as_slice(), "a.tgz", LIMITS).err().map(|e| e.to_string())
    }

    #[test]
    fn archive_with_link_that_points_outside_is_refused() {
        for fine in [(T::Symlink, "a/b", "../c"), (T::Symlink, "a/b", "c/.."), (T::Link, "a/b", "a/c")] {
            assert_eq!(linked(&[fine]), None, "{fine:?}");
        }
        for out in [(T::Symlink, "a/b", "../../c"), (T::Symlink, "a", "/c"), (T::Link, "a/b", "../c")] {
            assert!(linked(&[out]).is_some_and(|e| e.contains("points outside of it")), "{out:?}");
        }
        // `a/up` is the root of the archive, so the second link points outside.
        let said = linked(&[(T::Symlink, "a/up", ".."), (T::Symlink, "a/up/out", "../..")]);
        assert!(said.is_some_and(|e| e.contains("which is below a link")));
    }

    #[test]
    fn truncated_archive_and_special_files_are_refused() {
        assert!(listing_or_error(&[("a", T::Regular, 2000, &[0; 512])], LIMITS).contains("in the middle of `a`"));
        assert!(listing_or_error(&[("a", T::Char, 0, b"")], LIMITS).contains("neither file"));
        assert!(listing_or_error(&[("../a", T::Regular, 0, b"")], LIMITS).contains("points outside"));
        let whole = targz(&[("a", T::Regular, 600, &[1; 600])]);
        assert!(members_within(&whole[..whole.len() / 2], "a.tgz", LIMITS).is_err());
        assert!(members_within(&b"no gzip"[..], "a.tgz", LIMITS).is_err());
    }
}
