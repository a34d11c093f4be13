# shellcheck shell=bash disable=SC2154 # the other parts of tests/run set these variables
# A part of tests/run: the tests of one topic, after an edit.

# Prints the arguments of Cargo for the test programs that have this module. The others need not be compiled.
programs_of_topic() { # TOPIC
    local module=${1%%::*} programs=()
    ! grep -qxF "pub mod $module;" src/lib.rs || programs+=(--lib)
    ! grep -qxF "mod $module;" tests/suite/main.rs || programs+=(--test=suite)

    [ ${#programs[@]} != 0 ] || { echo "neither src/lib.rs nor tests/suite/main.rs has the module $module" >&2; return 1; }
    echo "${programs[*]}"
}

topic_tests() { # TOPIC
    local filter=$1 programs
    programs=$(programs_of_topic "$1") || exit 64
    [[ $filter = *::* ]] || filter+=::

    part "build and tests of $1"
    prepare_build
    # The next edit then compiles only what it has changed.
    export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-1}
    # shellcheck disable=SC2086 # These are arguments.
    cargo test --locked --no-fail-fast $programs -- "$filter" | tee "$work/topic"
    grep -q '^test result: ok\. [1-9]' "$work/topic" || { echo "no test without root has $filter in its name" >&2; exit 1; }
}
