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
        restored() {{ rm -rf target; restore_dependencies; echo "$1:" $(ls target/debug/deps); }}
        mkdir -p target/debug/{{.fingerprint,build,deps}}
        touch Cargo.toml Cargo.lock target/debug/deps/{{libserde,libprovision,suite}}-1
        cache_dependencies; restored same
        echo newer >Cargo.lock; restored other
        : >Cargo.lock; truncate -s 700 "$(cached_dependencies)"; restored truncated"#,
        dir.path().display()
    ));

    assert_eq!(restored, "same: libserde-1\nother:\ntruncated:\n");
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
fn changed_paths_come_first_and_the_rotation_begins_with_every_other_test() {
    let ranked = selection(
        "printf '%s\\n' src/ops/adoption.rs src/plan/adoption.rs tests/suite/lab/care.rs | ranked_lab_tests 7",
    );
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
    let dirs =
        ["tests/bench", "tests/lab", "tests/suite/lab"].map(|dir| std::fs::read_dir(format!("{ROOT}/{dir}")).unwrap());
    let files = dirs.into_iter().flatten().map(|entry| entry.unwrap().path());
    for path in files.filter(|path| path.is_file()).chain([format!("{ROOT}/tests/suite/lab.rs").into()]) {
        assert!(!std::fs::read_to_string(&path).unwrap().contains("! ls "), "{}", path.display());
    }
}
