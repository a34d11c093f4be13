//! How `tests/run` selects lab tests, and a rule for their checks.

use std::process::Command;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// The output of a line of bash that uses the functions of the selection.
fn selection(line: &str) -> String {
    let script = format!("set -euo pipefail; . tests/runner/selection.sh; {line}");
    let out = Command::new("bash").args(["-c", &script]).current_dir(ROOT).output().unwrap();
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
#[ignore = "needs root or packages: tests/run --cluster"]
fn kept_checkout_has_only_the_commit_and_its_build_and_replaces_no_other_directory() {
    let dir = tempfile::tempdir().unwrap();
    let listed = selection(&format!(
        r#"checkout=$PWD/tests/runner/checkout.sh; cd '{}'; git init -q source; cd source
        commit() {{ git add -A; git -c user.name=test -c user.email=test@example.org commit -qm test; }}
        echo old | tee same changed removed edited >/dev/null; commit; "$checkout" ../kept
        (cd ../kept; mkdir target; echo old | tee target/built stray >>edited; touch -d @1 same changed; git status >&2)
        echo new >changed; rm removed; commit; "$checkout" ../kept
        mkdir ../other; touch ../other/own; "$checkout" ../other || ls -A ../other
        cd ../kept; grep -r . --exclude-dir=.git | sort; find * -type f ! -newermt @2"#,
        dir.path().display()
    ));
    assert_eq!(listed, "own\nchanged:new\nedited:old\nsame:old\ntarget/built:old\nsame\n");
}

/// Cargo leaves no mark in a target directory that it has not created, such as one with restored dependencies.
#[test]
fn recorded_fault_is_in_the_table_of_any_target_directory() {
    // The test starts itself again, so that the variables of other tests stay as they are.
    if std::env::var_os("PROVISION_TEST_RECORD").is_some() {
        return provision::fake::FaultRow::new("operation", "fault").begin();
    }
    let dir = tempfile::tempdir().unwrap();
    let table = selection(&format!(
        "export CARGO_TARGET_DIR='{}'; PROVISION_TEST_RECORD=1 '{}' runner::recorded_fault; tests/faults/table.sh",
        dir.path().display(),
        std::env::current_exe().unwrap().display()
    ));
    assert!(table.contains("| operation: fault | 1 | 0 |"), "{table}");
}

#[test]
fn changed_paths_come_first_and_the_rotation_begins_with_every_other_test() {
    let ranked =
        selection("printf '%s\\n' src/ops/adopt.rs src/plan/adoption.rs tests/lab/care.rs | ranked_lab_tests 7");
    let ranked: Vec<&str> = ranked.lines().collect();
    assert!(ranked[0].starts_with("2 kubeadm_cluster_is_adopted") && ranked[1].starts_with("1 care::"), "{ranked:?}");
    assert!(ranked[2..].iter().all(|row| row.starts_with("0 ")), "{ranked:?}");
    let firsts = format!("for turn in $(seq {}); do ranked_lab_tests $turn </dev/null | sed -n 1p; done", ranked.len());
    assert_eq!(selection(&format!("{firsts} | sort -u")).lines().count(), ranked.len());
}

#[test]
fn no_lab_test_begins_that_a_slow_machine_would_not_end_by_minute_75() {
    let begins = |matches: u32, at_minute: u32| {
        selection(&format!("if fits {matches} 10 {}; then echo yes; fi", at_minute * 60)) == "yes\n"
    };
    assert_eq!([begins(1, 60), begins(1, 61), begins(0, 50), begins(0, 51)], [true, false, true, false]);
}

/// `! ls A B` succeeds when only one of the paths is missing. `Lab::lacks` checks each.
#[test]
fn lab_tests_do_not_negate_ls() {
    let files = std::fs::read_dir(format!("{ROOT}/tests/lab")).unwrap().map(|entry| entry.unwrap().path());
    for path in files.filter(|path| path.is_file()).chain([format!("{ROOT}/tests/lab.rs").into()]) {
        assert!(!std::fs::read_to_string(&path).unwrap().contains("! ls "), "{}", path.display());
    }
}
