#!/usr/bin/env bash
# The benchmark of the build: one part in a fresh clone of each commit. Prints the times, and their ratios to those of the
# first commit. The crates are downloaded before.
# Usage: build.sh PART COMMIT...       like: build.sh library main~10 main
#   library   `cargo build`, and then the library alone
#   release   the build of the static binary, as the README installs it
#   tests     `tests/run`
# PROVISION_BENCH_KEEP: a directory that keeps the binaries of `release`, for the other benchmarks
set -euo pipefail
cd "$(dirname "$0")/../.."
[[ $# -ge 2 && $1 =~ ^(library|release|tests)$ ]] || { sed -n '2,/^set /s/^# \?//p' tests/bench/build.sh >&2; exit 64; }
part=$1 root=$PWD work=$(mktemp -d)
shift
trap 'rm -rf "$work"' EXIT
unset CARGO_TARGET_DIR CARGO_INCREMENTAL MALLOC_CONF

measure() { # NAME COMMAND...
    local name=$1 TIMEFORMAT='%R %U %S'
    shift
    { time "$@" >"$work/log" 2>&1; } 2>>"$work/$name" || { tail -n 30 "$work/log" >&2; exit 1; }
    awk -v what="$name of $commit" '
        { elapsed = $1; processor = $2 + $3 }
        NR == 1 { first_elapsed = elapsed; first_processor = processor }
        END {
            printf "%s: %.0f s (%.2f), and %.0f s of processor time (%.2f)\n",
                what, elapsed, elapsed / first_elapsed, processor, processor / first_processor
        }' "$work/$name"
}

for commit; do
    cd "$root" && rm -rf "$work/clone"
    git clone --quiet --no-checkout . "$work/clone"
    git -C "$work/clone" checkout --quiet --detach "$(git rev-parse "$commit")"
    cd "$work/clone"
    cargo fetch --quiet --locked

    case $part in
        library)
            measure build cargo build --locked
            cargo clean --quiet --package provision
            measure library cargo build --locked --lib
            ;;
        release)
            RUSTFLAGS='-C target-feature=+crt-static' measure release cargo install --locked --no-default-features --path . \
                --target "$(rustc --print host-tuple)" --root "${PROVISION_BENCH_KEEP:-$work}/$commit"
            ;;
        tests) CI=true measure tests tests/run ;;
    esac
done
