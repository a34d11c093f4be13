# shellcheck shell=bash disable=SC2034,SC2154 # the other parts of tests/run set and use these variables
# A part of tests/run: with PROVISION_TEST_BESIDE, the longest tests in memory move from `tests/run` to `tests/run --cluster`.
# There they get the processor time that the real cluster leaves. Their clock is simulated, so they can wait for it.

moved=()
[ -z "${PROVISION_TEST_BESIDE:-}" ] || [[ -n $mode && $mode != --cluster ]] || moved=(convergence:: invariants::)

# A command after these words gets only the processor time that others leave. The kernel divides the processors among
# sessions first, so the priority of a process alone does not spare a lab.
idly=()
[ ${#moved[@]} = 0 ] || idly=(setsid --wait bash -c '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec chrt --idle 0 "$@"' bash)

# Each topic has its own process, so that the one long test of the invariants does not begin last.
start_moved_tests() {
    local topic
    beside=''
    for topic in "${moved[@]}"; do
        "${idly[@]}" "$suite" --test-threads "$(nproc)" "$topic" >"$work/$topic" 2>&1 </dev/null &
        beside+=" $!"
    done
}

end_moved_tests() {
    local job topic
    [ ${#moved[@]} != 0 ] || return 0
    part "the rest of the tests in memory"
    for job in $beside; do wait "$job" || broken=1; done
    beside=''
    for topic in "${moved[@]}"; do
        cat "$work/$topic"
        grep -q '^test result: ok\. [1-9]' "$work/$topic" || broken=1
    done
    tests/faults/table.sh || broken=1
}
