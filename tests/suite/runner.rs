//! How `tests/run` selects lab tests, and a rule for their checks.

use std::collections::BTreeSet;
use std::process::Command;

use provision::fake::{Fault, FaultRow};

use crate::support::sweep::{Sweep, apply};
use crate::support::world;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// The output of a line of bash that uses the functions of the selection.
fn selection(line: &str) -> String {
    let script = format!("set -euo pipefail; . tests/runner/selection.sh; {line}");
    let mut bash = Command::new("bash");
    bash.env_remove("PROVISION_TEST_SHAPE").env_remove("PROVISION_TEST_MINUTES");
    let out = bash.args(["-c", &script]).current_dir(ROOT).output().unwrap();
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    String::from_utf8(out.stdout).unwrap()
}

#[test]
fn tests_move_only_between_the_two_commands_of_ci() {
    let moved = |beside: &str, mode: &str| {
        selection(&format!("PROVISION_TEST_BESIDE={beside} mode={mode}; . tests/runner/beside.sh; echo ${{moved[*]}}"))
    };
    assert!(moved("1", "").contains("convergence::"));
    assert_eq!(moved("1", ""), moved("1", "--cluster"));
    for (beside, mode) in [("", ""), ("", "--cluster"), ("1", "--all")] {
        assert_eq!(moved(beside, mode).trim(), "", "{beside} {mode}");
    }
}

#[test]
fn run_fails_when_a_moved_test_fails_or_none_has_run() {
    let dir = tempfile::tempdir().unwrap();
    for (suite, broken) in [
        ("echo 'test result: ok. 3 passed'", "0"),
        ("echo 'test result: ok. 3 passed'; exit 101", "1"),
        ("echo 'test result: ok. 0 passed'", "1"),
    ] {
        std::fs::write(dir.path().join("suite"), format!("#!/bin/sh\n{suite}\n")).unwrap();
        let said = selection(&format!(
            "work='{}' mode=--cluster broken=0 PROVISION_TEST_BESIDE=1; suite=$work/suite; export CARGO_TARGET_DIR=$work
             chmod +x \"$suite\"; mkdir -p \"$work/faults\"; : >\"$work/faults/none.tsv\"; part() {{ :; }}
             . tests/runner/beside.sh; start_moved_tests; end_moved_tests >/dev/null; echo $broken",
            dir.path().display()
        ));
        assert_eq!(said.trim(), broken, "{suite}");
    }
}

#[test]
fn topic_compiles_only_the_test_programs_that_have_its_module() {
    let programs = |topic: &str| selection(&format!(". tests/runner/topic.sh; programs_of_topic {topic} || echo none"));

    assert_eq!(programs("plan"), "--lib\n");
    assert_eq!(programs("convergence::upgrade"), "--test=suite\n");
    assert_eq!(programs("bundle::"), "--lib --test=suite\n");
    assert_eq!(programs("pla"), "none\n");
}

#[test]
fn cache_restores_only_complete_dependencies_of_the_same_versions() {
    let dir = tempfile::tempdir().unwrap();
    let restored = selection(&format!(
        r#". tests/runner/dependencies.sh; cd '{}'; XDG_CACHE_HOME=$PWD/cache CARGO_TARGET_DIR=target
        restored() {{ rm -rf target; restore_dependencies; echo "$1:" $(ls target/debug/build); }}
        mkdir -p target/debug/build/{{serde,provision}}/1/out
        touch Cargo.toml Cargo.lock
        cache_dependencies; restored same
        echo newer >Cargo.lock; restored other
        : >Cargo.lock; truncate -s 700 "$(cached_dependencies)"; restored truncated"#,
        dir.path().display()
    ));

    assert_eq!(restored, "same: serde\nother:\ntruncated:\n");
}

/// The crates with their features, as Cargo compiles them for these kinds of dependencies.
fn compiled_crates(kinds: &str) -> BTreeSet<String> {
    let tree = selection(&format!("'{}' tree --frozen --edges {kinds} --prefix none -f '{{p}} {{f}}'", env!("CARGO")));
    tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

/// With one more feature, the tests would compile a crate again, and each crate that uses it.
#[test]
fn tests_add_no_feature_to_a_dependency_of_the_program() {
    let of_program = compiled_crates("normal,build");
    let of_tests = compiled_crates("normal,build,dev");

    assert!(of_program.len() > 100, "{of_program:?}");
    assert_eq!(&of_program - &of_tests, BTreeSet::new());
}

/// Runs a test of this file again with `PROVISION_TEST_RECORD`, so that the variables of other tests stay as they are.
/// Returns the table of its faults, and the exit code of the script that prints it. Cargo has not created the target
/// directory, and so has left no mark there.
fn table_of_faults(test: &str, record: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    selection(&format!(
        "export CARGO_TARGET_DIR='{}'; set +e; PROVISION_TEST_RECORD={record} '{}' runner::{test} >&2
         tests/faults/table.sh; echo exit $?",
        dir.path().display(),
        std::env::current_exe().unwrap().display()
    ))
}

#[tokio::test(start_paused = true)]
async fn last_fault_of_a_sweep_is_survived_unless_its_test_fails() {
    if let Ok(outcome) = std::env::var("PROVISION_TEST_RECORD") {
        let inv = world::inventory();
        let bundle = world::bundle(&inv);
        let start = world::fresh(&inv, &bundle);
        let mut sweep =
            Sweep::new("install", &start, &[Fault::KillAfterEffect], apply(&inv, &bundle)).await.unsampled();
        sweep.next_fault().await.unwrap();
        return assert_eq!(outcome, "pass");
    }

    let passed = table_of_faults("last_fault_of_a_sweep", "pass");
    assert!(passed.ends_with("after a change | 1 | 1 |\nexit 0\n"), "{passed}");

    let failed = table_of_faults("last_fault_of_a_sweep", "fail");
    assert!(failed.ends_with("after a change | 1 | 0 |\nexit 1\n"), "{failed}");
}

#[test]
fn recorded_fault_that_was_not_survived_fails_the_table() {
    if std::env::var_os("PROVISION_TEST_RECORD").is_some() {
        return FaultRow::new("operation", "fault").begin();
    }

    let table = table_of_faults("recorded_fault", "1");
    assert!(table.contains("| operation: fault | 1 | 0 |") && table.ends_with("exit 1\n"), "{table}");
}

#[test]
fn changed_paths_come_first() {
    let ranked = selection(
        "printf '%s\\n' src/ops/adoption.rs src/plan/adoption.rs tests/suite/lab/care.rs | ranked_lab_tests 7",
    );
    let ranked: Vec<&str> = ranked.lines().collect();
    assert!(ranked[0].starts_with("2 kubeadm_cluster_is_adopted") && ranked[1].starts_with("1 care::"), "{ranked:?}");
    assert!(ranked[2..].iter().all(|row| row.starts_with("0 ")), "{ranked:?}");
}

#[test]
fn whole_rotation_plans_every_other_test_on_a_shape_that_suits_it() {
    // Each turn has its 20 minutes, or those of its first test.
    let planned = selection(
        r#"fits() { (($1 <= limit)); }
        for turn in $(seq 101 $((100 + $(commits_of_rotation)))); do
            ranked=$(ranked_lab_tests $turn </dev/null)
            limit=$(awk 'NR == 1 { print ($3 > 20 ? $3 : 20) }' <<<"$ranked")
            PROVISION_TEST_SHAPE=$(shape_of_turn $turn) planned_lab_tests 0 <<<"$ranked"
        done | sort -u"#,
    );

    assert_eq!(planned, selection("lab_test_names | grep -v ^life:: | sort"));
    assert_eq!(selection("shape_of_turn 8; shape_of_turn 9"), "workers\nboth\n");
}

#[test]
fn run_names_the_minutes_of_the_rotation_and_the_tests_that_need_more() {
    let text = selection("seconds_of_run() { echo $(((39 - $(minutes_of life::reset)) * 60)); }; describe_rotation");

    assert!(text.starts_with("The rotation had 26 minutes.") && text.ends_with(": scenario::held_upgrade\n"), "{text}");
}

#[test]
fn workflow_has_a_job_for_each_lab_test_and_for_the_life_of_each_shape() {
    let jobs: Vec<serde_json::Value> = serde_json::from_str(&selection("lab_jobs")).unwrap();
    let (lives, others) = jobs.split_at(2);
    assert_eq!([&lives[0]["shape"], &lives[1]["shape"]], ["workers", "both"]);

    let tests_of = |job: &serde_json::Value| {
        let command = job["command"].as_str().unwrap();
        command.replace("tests/run --scenario", "known_scenarios").replace("tests/run --long", "known_lab_tests")
    };
    let commands: Vec<String> = others.iter().chain(&lives[..1]).map(tests_of).collect();
    assert_eq!(selection(&format!("{{ {}; }} | sort", commands.join("; "))), selection("lab_test_names | sort"));
}

#[test]
fn every_file_of_the_source_selects_a_lab_test_or_is_listed() {
    assert_eq!(selection("find src -type f | unlisted_paths"), "", "add them to a file of tests/runner");

    let new_files = "printf '%s\\n' src/action/novel.rs src/action/drain/novel.rs src/novel/a-b.rs";
    assert_eq!(selection(&format!("{new_files} | unlisted_paths")), "src/action/novel.rs\nsrc/novel/a-b.rs\n");
}

#[test]
fn no_lab_test_begins_that_would_end_after_minute_65_or_on_a_slow_machine_after_minute_75() {
    let begins = |minutes: u32, at_minute: u32| {
        let clock = format!("seconds_of_run() {{ echo {}; }}", at_minute * 60);
        selection(&format!("{clock}; if fits {minutes}; then echo yes; fi")) == "yes\n"
    };
    assert_eq!([begins(10, 55), begins(10, 56), begins(30, 30), begins(30, 31)], [true, false, true, false]);
}

/// What a run does from minute 45 on, when the reset is expected to take 4 minutes, `long` 10, and each other test 5.
fn rest_of_run(ranked: &str, seconds_per_minute: u32) -> String {
    selection(&format!(
        r#"now=$((45 * 60)) closing=''
        seconds_of_run() {{ echo $now; }}
        minutes_of() {{ case $1 in life::reset) echo 4 ;; long) echo 10 ;; *) echo 5 ;; esac; }}
        lab_tests() {{ echo "$1"; now=$((now + $(minutes_of "$1") * {seconds_per_minute})); }}
        lab_tests_in_time '{ranked}'; echo "$closing""#
    ))
}

#[test]
fn scenarios_leave_time_for_the_reset_and_for_a_selected_test_with_its_own_lab() {
    let run = rest_of_run("2 long 10\n1 scenario::a 5\n1 scenario::b 5\n0 short 5", 60);

    let omitted = "  tests/run --scenario b  # the recent commits select it\n  tests/run --long short\n";
    assert_eq!(run, format!("scenario::a\nlife::reset\nlong\nThere was no time for these lab tests:\n{omitted}"));
}

#[test]
fn scenario_is_omitted_on_hosts_that_do_both() {
    let run = selection(
        "closing='' PROVISION_TEST_SHAPE=both; seconds_of_run() { echo 0; }; lab_tests() { echo \"$1\"; }
         lab_tests_in_time $'1 scenario::drains 5\\n0 short 5'; echo \"$closing\"",
    );

    assert!(run.starts_with("life::reset\nshort\n") && run.contains("tests/run --scenario drains"), "{run}");
}

#[test]
fn planned_scenario_is_omitted_when_the_one_before_was_slow() {
    let ranked = "0 scenario::a 5\n0 scenario::b 5";
    assert_eq!(rest_of_run(ranked, 60), "scenario::a\nscenario::b\nlife::reset\n\n");

    let slow = rest_of_run(ranked, 150);
    assert!(slow.starts_with("scenario::a\nlife::reset\n") && slow.ends_with("tests/run --scenario b\n"), "{slow}");
}

#[test]
fn all_lab_tests_begin_with_the_whole_life_in_its_order() {
    let life = selection("known_lab_tests life");

    assert!(life.starts_with("life::install\n") && life.ends_with("life::reset\n"), "{life}");
    assert!(selection("lab_test_names").starts_with(&life));
    assert_eq!(selection("known_scenarios restore upgrade"), "scenario::restore\nlife::upgrade\n");
    assert_eq!(selection("known_scenarios rest 2>/dev/null || echo refused"), "refused\n");
}

/// `! ls A B` succeeds when only one of the paths is missing. `Lab::lacks` checks each.
#[test]
fn lab_tests_do_not_negate_ls() {
    let dirs =
        ["tests/bench", "tests/lab", "tests/suite/lab"].map(|dir| std::fs::read_dir(format!("{ROOT}/{dir}")).unwrap());
    let files = dirs.into_iter().flatten().map(|entry| entry.unwrap().path());
    for path in files.filter(|path| path.is_file()).chain([format!("{ROOT}/tests/suite/lab.rs").into()]) {
        assert!(!std::fs::read_to_string(&path).unwrap().contains("! ls "), "{}", path.display());
    }
}
