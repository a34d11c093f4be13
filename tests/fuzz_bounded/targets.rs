//! Compiles and runs the targets of `fuzz/` without libFuzzer, which would need another build of all dependencies.

use proptest::prelude::*;

macro_rules! targets {
    ($($name:ident)*) => {
        #[path = "../../fuzz/fuzz_targets"]
        #[allow(unused_attributes, reason = "each file is the root of a program for cargo-fuzz")]
        mod files {
            $(pub mod $name;)*
        }
        const NAMES: &[&str] = &[$(stringify!($name)),*];
        const TARGETS: &[fn(&[u8])] = &[$(files::$name::run),*];
    };
}

targets!(archive checksum cosign deb index lock manifest rpm signature tar yaml);

/// Replaces the macro of libfuzzer-sys. It follows the targets, so that they need their import.
macro_rules! fuzz_target {
    (|$input:ident: &[u8]| $body:block) => {
        pub fn run($input: &[u8]) $body
    };
    (|$input:ident: &str| $body:block) => {
        pub fn run(bytes: &[u8]) {
            let $input: &str = &String::from_utf8_lossy(bytes);
            $body
        }
    };
}
pub(crate) use fuzz_target;

#[test]
fn every_fuzz_target_is_compiled_here_and_by_cargo_fuzz() {
    let files = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/fuzz/fuzz_targets")).unwrap();
    let mut files: Vec<String> = files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
    files.sort();
    assert_eq!(files, NAMES.iter().map(|name| format!("{name}.rs")).collect::<Vec<_>>());
    for file in files {
        assert!(include_str!("../../fuzz/Cargo.toml").contains(&format!("path = \"fuzz_targets/{file}\"")), "{file}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 20, ..ProptestConfig::default() })]

    #[test]
    fn fuzz_targets_accept_arbitrary_bytes(bytes in prop::collection::vec(any::<u8>(), 0..1024)) {
        TARGETS.iter().for_each(|run| run(&bytes));
    }
}
