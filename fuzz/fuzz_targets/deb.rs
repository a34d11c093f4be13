//! Metadata of deb repositories: Release, and the index of packages.

#![no_main]

use libfuzzer_sys::fuzz_target;
use provision::bundle::os_packages::{PackageIndex, Preference, parse_release, read_index};
use provision::inventory::PackageKind;

fuzz_target!(|input: &[u8]| {
    if let Ok(release) = parse_release("Release", &String::from_utf8_lossy(input)) {
        let _ = release.forms("main/binary-amd64/Packages");
        let _ = release.refuse_expired("Release", 0);
    }
    let mut catalog = PackageIndex::new(PackageKind::Deb, "amd64");
    let _ = read_index("Packages", &mut &*input, 0, Preference::Automatic, &mut catalog);
});
