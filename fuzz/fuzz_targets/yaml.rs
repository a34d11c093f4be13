//! The checks of nesting: a text with few bytes is never too deep.

#![no_main]

use libfuzzer_sys::fuzz_target;
use provision::core::limits::{check_json, check_toml, yaml};

fuzz_target!(|input: &str| {
    let checks = [check_json(input.as_bytes()), check_toml(input), yaml::check(input)];
    // An alias can refer to a value around it.
    assert!(input.len() > 50 || input.contains('*') || checks.iter().all(Result::is_ok));
});
