//! Input is read through `core::limits`.

use std::path::Path;

use super::{product, sources};

/// The files of the product with one of `words`, except those under `allowed`.
fn users(words: &[&str], allowed: &[&str]) -> Vec<String> {
    let (root, mut all) = (Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), Vec::new());
    sources(&root, &mut all);
    all.retain(|path| words.iter().any(|word| product(path).contains(word)));
    assert!(!all.is_empty(), "no file has {words:?}");
    let names = all.iter().map(|path| path.strip_prefix(&root).unwrap().to_string_lossy().into_owned());
    names.filter(|name| !name.ends_with("tests.rs") && !allowed.iter().any(|a| name.starts_with(a))).collect()
}

#[test]
fn files_are_read_with_a_limit() {
    let words = ["fs::read(", "fs::read_to_string(", "io::read_to_string(", "pem_file", "use std::fs::read"];
    // These read files of the system, and files that provision itself wrote.
    assert_eq!(
        users(&words, &["core/state.rs", "engine/lease", "lab/"]),
        [""; 0],
        "use core::limits::read or core::text::read"
    );
}

#[test]
fn yaml_is_parsed_with_limits() {
    let words = ["yaml_serde::from_s", "yaml_serde::from_reader", "yaml_serde::Deserializer::", "use yaml_serde::{"];
    assert_eq!(users(&words, &["core/limits/", "fake/"]), [""; 0], "use core::limits::yaml");
}
