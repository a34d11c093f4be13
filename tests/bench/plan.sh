#!/usr/bin/env bash
# Measures how long planning takes for a large cluster, and how the work of `apply` grows from 250 to 1,000 hosts in memory.
# Prints figures and checks nothing.
# Usage: tests/bench/plan.sh [NODES]
set -euo pipefail
cd "$(dirname "$0")/../.."
cargo run --quiet --release --example plan-bench -- "${1:-5000}"
cargo test --quiet --release --test suite -- --ignored --nocapture convergence::scale::benchmark
