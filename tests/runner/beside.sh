# shellcheck shell=bash disable=SC2034,SC2154 # the other parts of tests/run set and use these variables
# A part of tests/run: with PROVISION_TEST_BESIDE, the longest tests in memory move from `tests/run` to `tests/run --cluster`.
# There they get the processor time that the real cluster leaves. Their clock is simulated, so they can wait for it.

moved=()
[ -z "${PROVISION_TEST_BESIDE:-}" ] || [[ -n $mode && $mode != --cluster ]] ||
    moved=(convergence:: invariants:: restore_is_completed_after_any_fault hidden_character_in_any_string)

# The kernel divides the processors among cgroups and sessions first, so the priority of a process alone does not spare
# a lab. Only a cgroup with `cpu.idle` gives its processor up at once when a process of a node wakes. With cgroup v2, our
# own cgroup cannot have such a child, and the tests only get a session with the lowest priority.
create_idle_group() {
    local own
    own=/sys/fs/cgroup/cpu$(sed -n 's/^[0-9]*:cpu\(,cpuacct\)\?://p' /proc/self/cgroup)
    [ -w "$own/cpu.idle" ] || return 0

    idle_group=$(mktemp -d "$own/provision-tests.XXXXXX")
    echo 1 >"$idle_group/cpu.idle"
}

remove_idle_group() {
    local job
    for job in $beside $checking; do wait "$job" || true; done
    rmdir "$idle_group" || true
}

# Replaces this shell by a command that gets only the processor time that others leave.
exec_idly() { # COMMAND...
    [ -z "${idle_group:-}" ] || echo $BASHPID >"$idle_group/cgroup.procs"
    exec setsid --wait bash -c '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec chrt --idle 0 "$@"' bash "$@"
}

# Each topic has its own process, so that the one long test of the invariants does not begin last.
start_moved_tests() {
    local topic
    beside=''
    for topic in "${moved[@]}"; do
        exec_idly "$suite" --test-threads "$(nproc)" "$topic" >"$work/$topic" 2>&1 </dev/null &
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
