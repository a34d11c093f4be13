# shellcheck shell=bash disable=SC2034,SC2154 # the other parts of tests/run set and use these variables
# A part of tests/run: with PROVISION_TEST_BESIDE, the longest tests in memory move from `tests/run` to `tests/run --cluster`.
# There they get the processor time that the real cluster leaves. Their clock is simulated, so they can wait for it.

moved=()
[ -z "${PROVISION_TEST_BESIDE:-}" ] || [[ -n $mode && $mode != --cluster ]] || moved=(convergence:: invariants::)

start_moved_tests() {
    [ ${#moved[@]} != 0 ] || return 0
    # The kernel divides the processors among sessions first, so the priority of a process alone has no effect on a lab.
    setsid --wait bash -c '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec chrt --idle 0 "$@"' bash \
        "$suite" --test-threads "$(nproc)" "${moved[@]}" >"$work/moved" 2>&1 </dev/null &
    beside=$!
}

end_moved_tests() {
    [ -n "$beside" ] || return 0
    part "the rest of the tests in memory"
    wait "$beside" || broken=1
    beside=''
    cat "$work/moved"
    grep -q '^test result: ok\. [1-9]' "$work/moved" || broken=1
    tests/faults/table.sh || broken=1
}
