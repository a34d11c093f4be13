#!/usr/bin/env bash
# Runs every target of fuzz/ with cargo-fuzz, and prints its executions, its corpus, and the edges that the corpus covers.
# Usage: fuzz.sh SECONDS [OPTIONS OF `cargo fuzz run`]. A failure leaves its input in fuzz/artifacts.
set -euo pipefail
cd "$(dirname "$0")/../.."
seconds=$1
shift
cache=${XDG_CACHE_HOME:-$HOME/.cache}/provision/tests/fuzz
export PATH=$cache/bin:$PATH
command -v cargo-fuzz >/dev/null || cargo install --quiet --locked --debug --root "$cache" cargo-fuzz
# Sanitizers need a nightly compiler, and provision has no unsafe code.
options=(--sanitizer none --target-dir "$cache/target" "$@")
cargo fuzz build "${options[@]}"
printf '%-10s %11s %7s %9s %7s\n' target executions inputs bytes edges
for target in $(cargo fuzz list); do
    corpus=$cache/corpus/$target log=$cache/$target.log
    mkdir -p "$corpus"
    cargo fuzz run "${options[@]}" "$target" "$corpus" -- -max_total_time="$seconds" >"$log" 2>&1 || { tail -n 40 "$log"; exit 1; }
    read -r runs edges < <(awk '$2 == "DONE" { print substr($1, 2), $4 }' "$log")
    read -r inputs bytes < <(find "$corpus" -type f -printf '%s\n' | awk '{ sum += $1 } END { print NR, sum + 0 }')
    printf '%-10s %11d %7d %9d %7d\n' "$target" "$runs" "$inputs" "$bytes" "$edges"
done
