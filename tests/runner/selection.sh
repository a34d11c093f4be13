# shellcheck shell=bash
# A part of tests/run: which lab tests run, and in which order.

life=life::cluster_is_installed_upgraded_restored_and_reset

lab_test_rows() { grep -v '^#' tests/runner/lab_tests.txt; }
lab_test_names() { lab_test_rows | cut -d' ' -f1; }

known_lab_tests() { # WORD...: prints the one lab test whose name contains each word
    local word
    for word; do
        [ "$(lab_test_names | grep -cF -- "$word")" = 1 ] ||
            { printf '%s is not a part of exactly one of these names:\n%s\n' "$word" "$(lab_test_names)" >&2; return 1; }
        lab_test_names | grep -F -- "$word"
    done
}

# Prints the paths that the recent commits changed: those after $PROVISION_TEST_SINCE, or those of the last commit's day.
recent_paths() {
    local time
    if [ -n "${PROVISION_TEST_SINCE:-}" ]; then
        git diff --name-only "$PROVISION_TEST_SINCE" HEAD
    elif time=$(git log -1 --format=%ct 2>/dev/null); then
        git log --since="@$((time - 86400))" --format= --name-only | sort -u
    fi
}

# Prints "MATCHES NAME MINUTES" for each test but the life, given paths on standard input. Tests that match more paths
# come first. Among equals, the order of the table is rotated by TURN.
ranked_lab_tests() { # TURN
    local paths rows name minutes pattern row
    paths=$(cat)
    mapfile -t rows < <(lab_test_rows | grep -vF "$life")
    for ((row = 0; row < ${#rows[@]}; row++)); do
        read -r name minutes pattern <<<"${rows[(row + $1) % ${#rows[@]}]}"
        echo "$(grep -cE -e "$pattern" -e "^tests/suite/lab/${name%%::*}\.rs" <<<"$paths") $name $minutes"
    done | sort --stable -k1,1nr
}

# Whether a test may begin. Machines vary by half, and even on a slow one it must end by minute 75 of the run. A test
# that no change selects must also be expected to end by minute 60.
fits() { # MATCHES MINUTES ELAPSED_SECONDS
    [ $(($3 + $2 * 90)) -le $((75 * 60)) ] && { [ "$1" -gt 0 ] || [ $(($3 + $2 * 60)) -le $((60 * 60)) ]; }
}
