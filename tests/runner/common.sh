# shellcheck shell=bash disable=SC2034 # the other parts of tests/run use these variables
# A part of tests/run: the build, and the table of times.

export CARGO_TERM_COLOR=never
hash=$(git rev-parse HEAD 2>/dev/null || printf %040d 0)
# A new seed finds new faults, which must not fail the CI of an unrelated commit.
[ -n "${CI:-}" ] || : "${PROPTEST_RNG_SEED:=$RANDOM}"
export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-4}
export PROVISION_TEST_SEED=${PROVISION_TEST_SEED:-$hash}
export PROVISION_TEST_CALLS=${PROVISION_TEST_CALLS:-32:$((0x${hash:0:7} % 32))}

work=$(mktemp -d)
table=$work/table
: >"$table"
part_name='' part_begun=0 broken=0 closing='' background='' checking='' beside='' idle_group=''

part() { # NAME of the part that begins; without it, the last part has ended
    [ -z "$part_name" ] || printf '%6d s  %s\n' $((SECONDS - part_begun)) "$part_name" >>"$table"
    part_name=${1:-} part_begun=$SECONDS
    [ -z "$part_name" ] || echo "== $part_name (at $SECONDS s)"
}

finish() {
    local code=$? job
    trap - EXIT
    for job in $background $checking $beside; do kill "$job" 2>/dev/null || true; done
    [ -z "$idle_group" ] || remove_idle_group
    part
    if [ -s "$table" ]; then
        echo "== seconds of each part"
        cat "$table"
        printf '%6d s  in all\n' "$SECONDS"
        [ -z "$closing" ] || echo "$closing"
        if [ $code = 0 ]; then echo "tests/run passed"; else echo "tests/run FAILED: see above" >&2; fi
    fi
    rm -rf "$work"
    exit $code
}
trap finish EXIT

# Prints how many times slower this machine is than the one for which the waits were chosen. It measures a fixed piece
# of work on all cores at once.
slowness() {
    local begun end
    begun=$(date +%s%N)
    for _ in $(seq "$(nproc)"); do bash -c 'for ((i = 0; i < 1000000; i++)); do :; done' & done
    wait
    end=$(date +%s%N)
    awk -v ms=$(((end - begun) / 1000000)) 'BEGIN { f = ms / 2500; printf "%.1f", (f < 1 ? 1 : (f > 6 ? 6 : f)) }'
}

# Sets the variables of the compiler and of the tests.
prepare_build() {
    PROVISION_TEST_SLOWNESS=${PROVISION_TEST_SLOWNESS:-$(slowness)}
    export PROVISION_TEST_SLOWNESS
    echo "To repeat this run: PROVISION_TEST_CALLS=$PROVISION_TEST_CALLS PROVISION_TEST_SEED=$PROVISION_TEST_SEED" \
        "PROPTEST_RNG_SEED=$PROPTEST_RNG_SEED"
    echo "Waits in tests are $PROVISION_TEST_SLOWNESS times as long as on the machine they were chosen on."

    clippy-driver --version >/dev/null || { echo "tests/run needs clippy: rustup component add clippy rustfmt" >&2; exit 1; }
    export RUSTC_WORKSPACE_WRAPPER=$PWD/tests/runner/compiler.sh CLIPPY_ARGS=-Dwarnings__CLIPPY_HACKERY__
}

# One build for lints, tests and the lab: clippy compiles the code, and the result is static like a release. It sets
# $suite and $program.
build() { # TARGETS, as an argument of Cargo
    part "build, with clippy"
    prepare_build
    cargo test --locked --no-run "$1" 2>&1 | tee "$work/build"
    suite=$(sed -n 's/.*Executable tests\/suite\/main\.rs (\(.*\))$/\1/p' "$work/build")
    [ -x "$suite" ] || { echo "the tests were not built" >&2; exit 1; }
    program=${suite%/build/provision/*}/provision
    program=$(realpath "$program")
    # A lab test that is not in the table would never run. That of kube-vip needs an image that the runner cannot get,
    # and the walk has an option of its own.
    diff <("$suite" --ignored --list --format terse | sed -n '/^lab::kube_vip::/d; /^lab::walk::/d; s/^lab::\(.*\): test$/\1/p' | sort) <(lab_test_names | sort) ||
        { echo "tests/runner/lab_tests.txt does not name the tests of tests/suite/lab.rs" >&2; exit 1; }
}
