//! Metadata of rpm repositories: repomd.xml, and the primary index.

#![no_main]

use libfuzzer_sys::fuzz_target;
use provision::bundle::os_packages::{Modules, PackageIndex, parse_repomd, read_primary};
use provision::inventory::PackageKind;

fuzz_target!(|input: &[u8]| {
    let _ = parse_repomd("repomd.xml", input);
    let mut catalog = PackageIndex::new(PackageKind::Rpm, "x86_64");
    let _ = read_primary("primary.xml", &mut &*input, 0, "x86_64", &Modules::default(), &mut catalog);
});
