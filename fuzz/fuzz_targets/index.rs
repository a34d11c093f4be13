//! The index of an image, from a registry.

#![no_main]

use libfuzzer_sys::fuzz_target;
use provision::bundle::index_digests;

fuzz_target!(|input: &[u8]| {
    let _ = index_digests(input);
});
