#!/usr/bin/env bash
# The compiler of our own crates in tests/run. Cargo calls it as RUSTC_WORKSPACE_WRAPPER. In RUSTFLAGS, these flags would
# reach the dependencies too, and the tests could not share them with `cargo build`.
# Usage: compiler.sh RUSTC ARGUMENT...
set -euo pipefail

# Cargo also asks what the compiler can build, and a static target has no procedural macros.
[ -n "${CARGO_CRATE_NAME:-}" ] || exec "$@"

flags=(
    # Releases are static and stripped too, and each bundle of a test contains the program.
    -C target-feature=+crt-static -C strip=symbols
    # Without this function, a static program starts a command in another directory with fork, which is slow in large tests.
    -C 'link-arg=-Wl,-u,posix_spawn_file_actions_addchdir_np'
)

# Unoptimized code has many equal functions. Their pages count in the peak memory that tests measure. Only LLD folds them,
# which is Rust's linker on x86-64.
if [ "$(uname -m)" = x86_64 ]; then
    flags+=(-C 'link-arg=-Wl,--icf=all')
fi
exec clippy-driver "$@" "${flags[@]}"
