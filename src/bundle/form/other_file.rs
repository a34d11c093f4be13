//! Files that are named in place of a bundle. Another copy of them would not help.

use std::io::Read as _;
use std::path::Path;

use crate::core::blob::Blob;
use crate::core::error::Error;

/// The size of a tar's header, which always contains zeros.
const HEADER: u64 = 512;

/// The error for a file that is no tar, if its beginning shows that it never was one. Blocks.
pub(super) fn not_a_bundle(file: &Blob, place: &Path) -> Option<Error> {
    let mut start = Vec::new();
    file.slice(0, HEADER).reader().read_to_end(&mut start).ok()?;

    let start = String::from_utf8_lossy(&start);
    let is_text = start.contains('\n') && !start.contains(|c: char| c.is_control() && !c.is_whitespace());
    let name_bundle = "name the directory or the tar that `provision bundle build` wrote";

    let (kind, hint) = if start.starts_with("age-encryption.org/") {
        ("an encrypted file, like a backup", name_bundle)
    } else if start.starts_with('{') && place.ends_with("bundle.json") {
        ("the manifest of a bundle", "name its directory")
    } else if is_text && start.lines().any(|line| line.starts_with("format_version =")) {
        ("a lock", "create its bundle with `provision bundle build`, and name that")
    } else if is_text || start.starts_with('{') {
        ("a text file", name_bundle)
    } else {
        return None;
    };
    Some(Error::invalid(format!("{} is not a bundle: it is {kind}", place.display())).hint(hint))
}
