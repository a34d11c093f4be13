# shellcheck shell=bash disable=SC2154 # the other parts of tests/run set these variables
# A part of tests/run: which lab tests run, and in which order.

# A run of CI is planned to end by the first of these minutes, and by the second on a machine that needs half as long again.
budget_minutes=${PROVISION_TEST_MINUTES:-65}
slow_budget_minutes=$((budget_minutes + 10))
# The minutes of lab tests by which the rotation advances with each commit.
turn_minutes=20

lab_test_rows() { grep -v '^#' tests/runner/lab_tests.txt; }
lab_test_names() { lab_test_rows | cut -d' ' -f1; }
minutes_of() { lab_test_rows | awk -v name="$1" '$1 == name { print $2 }'; }

uses_kept_lab() { [[ $1 = life::* || $1 = scenario::* ]]; }
# The scenarios need workers.
suits_shape() { [[ $1 != scenario::* || ${PROVISION_TEST_SHAPE:-workers} = workers ]]; }
whole_life() { lab_test_names | grep -E '^(life|scenario)::'; }

known_scenarios() { # NAME...: prints the full name of each
    local name
    for name; do
        whole_life | grep -xF -e "life::$name" -e "scenario::$name" ||
            { printf '%s is none of these scenarios:\n%s\n' "$name" "$(whole_life | cut -d: -f3)" >&2; return 1; }
    done
}

known_lab_tests() { # WORD...: prints the one test with its own lab whose name contains each word; `life` is the whole life
    local word names
    names=$(lab_test_names | grep -vxF "$(whole_life)")
    for word; do
        [ "$word" != life ] || { whole_life; continue; }
        [ "$(grep -cF -- "$word" <<<"$names")" = 1 ] ||
            { printf '%s is not a part of exactly one of these names:\n%s\n' "$word" "$names" >&2; return 1; }
        grep -F -- "$word" <<<"$names"
    done
}

# Prints those paths on standard input that select no lab test, and that other_paths.txt does not list.
unlisted_paths() {
    grep -vE -f <(lab_test_rows | awk '$3 != "-" { print $3 }'; grep -v -e '^#' -e '^$' tests/runner/other_paths.txt) || [ $? = 1 ]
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

# Each commit has the next turn.
turn_of_commit() { git rev-list --count HEAD 2>/dev/null || echo 0; }

shape_of_turn() { # TURN
    if (($1 % 2 == 0)); then echo workers; else echo both; fi
}

rotating_rows() { lab_test_rows | grep -v '^life::'; }

# Divides these rows into groups that fill a turn, and prints the index of the first row of each.
first_rows_of_groups() {
    rotating_rows | awk -v limit=$turn_minutes 'NR == 1 || sum + $2 > limit { print NR - 1; sum = 0 } { sum += $2 }'
}

commits_of_rotation() { echo $((($(first_rows_of_groups | wc -l) + 1) / 2 * 2)); }

# The turns with workers go through the first half of the groups, which has the scenarios, and the others through the rest.
first_row_of_turn() { # TURN
    local firsts half
    mapfile -t firsts < <(first_rows_of_groups)
    half=$(($(commits_of_rotation) / 2))
    echo "${firsts[($1 / 2 % half + $1 % 2 * half) % ${#firsts[@]}]}"
}

# Prints "MATCHES NAME MINUTES" for each test but those of every run, given paths on standard input. Tests that match
# more paths come first. Among equals, the order is that of the table, from the group of TURN on.
ranked_lab_tests() { # TURN
    local paths rows first name minutes pattern row
    paths=$(cat)
    mapfile -t rows < <(rotating_rows)
    first=$(first_row_of_turn "$1")
    for ((row = 0; row < ${#rows[@]}; row++)); do
        read -r name minutes pattern <<<"${rows[(row + first) % ${#rows[@]}]}"
        echo "$(grep -cE -e "$pattern" -e "^tests/suite/lab/${name%%::*}\.rs" <<<"$paths") $name $minutes"
    done | sort --stable -k1,1nr
}

seconds_of_run() { echo $(($(date +%s) - run_begun)); }

# Whether there is time for so many more minutes of lab tests.
fits() { # MINUTES
    local elapsed
    elapsed=$(seconds_of_run)
    ((elapsed + $1 * 60 <= budget_minutes * 60 && elapsed + $1 * 90 <= slow_budget_minutes * 60))
}

# Prints the ranked rows on standard input that fit one after the other, after these minutes.
planned_lab_tests() { # RESERVED_MINUTES
    local planned=$1 name minutes
    while read -r _ name minutes; do
        suits_shape "$name" && fits $((planned + minutes)) || continue
        planned=$((planned + minutes))
        echo "$name"
    done
}

# Runs the reset of the kept lab, and the ranked tests as far as the time allows. Two labs cannot share a machine, so the
# scenarios come before the reset, and leave the time for the tests of a higher rank that come after it.
lab_tests_in_time() { # RANKED_ROWS
    local reset_minutes matches name minutes ran='' omitted=''
    reset_minutes=$(minutes_of life::reset)

    for name in $(planned_lab_tests "$reset_minutes" <<<"$1"); do
        if uses_kept_lab "$name" && fits $(($(minutes_of "$name") + reset_minutes)); then
            lab_tests "$name"
            ran+=" $name "
        fi
    done
    lab_tests life::reset

    while read -r matches name minutes; do
        if [[ $ran = *" $name "* ]]; then
            continue
        elif ! uses_kept_lab "$name" && fits "$minutes"; then
            lab_tests "$name"
        else
            omitted+=$'\n'"  $(command_of "$name")$([ "$matches" = 0 ] || echo '  # the recent commits select it')"
        fi
    done <<<"$1"
    [ -z "$omitted" ] || closing+="There was no time for these lab tests:$omitted"
}

# Says how much time the rotation has when it begins now, and which tests need more than that.
describe_rotation() {
    local minutes too_long
    minutes=$((budget_minutes - $(minutes_of life::reset) - $(seconds_of_run) / 60))
    echo "The rotation had $((minutes > 0 ? minutes : 0)) minutes. At $turn_minutes minutes for each commit, a whole" \
        "rotation takes $(commits_of_rotation) commits, unless the paths of recent commits select other tests."

    too_long=$(rotating_rows | awk -v limit="$minutes" '$2 > limit { print $1 }' | paste -sd' ')
    [ -z "$too_long" ] || echo "These tests need more minutes than that: $too_long"
}

# Prints a job for the fixed part on each shape and for each other lab test, as a matrix of a GitHub workflow.
lab_jobs() {
    local job='{"name": "%s", "shape": "%s", "command": "%s"}\n' shape name
    # shellcheck disable=SC2059 # It is a format.
    {
        for shape in workers both; do printf "$job" "life of $shape" $shape 'tests/run --scenario install upgrade reset'; done
        for name in $(rotating_rows | cut -d' ' -f1); do printf "$job" "$name" workers "$(command_of "$name")"; done
    } | paste -sd, | sed 's/.*/[&]/'
}

command_of() { # NAME
    if uses_kept_lab "$1"; then echo "tests/run --scenario ${1#*::}"; else echo "tests/run --long $1"; fi
}
