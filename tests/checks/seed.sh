#!/usr/bin/env bash
# Checks release/seed.sh with a macro that writes code in the order of a hash map: two builds are equal only with the
# fixed seed, and the seed does not reach the program.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
fail() { echo "$1" >&2; exit 1; }
"$(dirname "$0")/../../release/seed.sh" "$work/fixed seed"
cd "$work"

order='(0..64).collect::<std::collections::HashSet<u8>>().into_iter().collect::<Vec<_>>()'
rustc --edition 2021 --crate-type proc-macro --extern proc_macro --crate-name order - <<END
#[proc_macro]
pub fn order(_: proc_macro::TokenStream) -> proc_macro::TokenStream { format!("{:?}", $order).parse().unwrap() }
END
echo "fn main() { println!(\"{:?} {:?}\", order::order!(), $order) }" >main.rs
build_twice() { # [WRAPPER]
    for name in first second; do
        "$@" rustc --edition 2021 -Ctarget-feature=+crt-static --extern order=liborder.so main.rs
        mv main $name
    done
}

build_twice
! cmp -s first second || fail "two builds are equal without a fixed seed, so this test shows nothing"
build_twice "$work/fixed seed/rustc"
cmp first second || fail "two builds differ with the fixed seed"
[ "$(./first)" != "$(./first)" ] || fail "the program has the fixed seed of its compiler"
echo "seed: two builds are equal, and two runs are not"
