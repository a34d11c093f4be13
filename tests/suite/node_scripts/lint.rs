//! shellcheck reads each script as a node runs it. Only then can it find a variable that none of the joined files sets.

use std::process::Command;

use provision::host::{Query, Script};

/// The warnings of shellcheck about these scripts, each with its name.
fn warnings(scripts: impl IntoIterator<Item = (String, String)>) -> String {
    let dir = tempfile::tempdir().unwrap();
    let mut shellcheck = Command::new("shellcheck");
    // A shared file has variables (SC2034) and optional arguments (SC2120) that only some of its scripts use.
    shellcheck.args(["--severity=warning", "--shell=sh", "--format=gcc", "--exclude=SC2034,SC2120"]).current_dir(&dir);
    for (name, text) in scripts {
        std::fs::write(dir.path().join(&name), text).unwrap();
        shellcheck.arg(name);
    }

    let out = shellcheck.output().expect("this test needs shellcheck");
    assert_eq!(out.status.success(), out.stdout.is_empty(), "{out:?}");
    String::from_utf8(out.stdout).unwrap()
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn joined_scripts_have_no_warning() {
    let scripts = Script::ALL.iter().map(|&script| (script.name().to_owned(), super::scratch_host::text(script)));
    let queries = Query::ALL.iter().map(|query| (format!("query-{}", query.name()), query.text().to_owned()));
    assert_eq!(warnings(scripts.chain(queries)), "");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn variable_that_no_joined_file_sets_is_a_warning() {
    let misspelled = super::scratch_host::text(Script::Uninstall).replace("spare \"$keeps\"", "spare \"$stays\"");
    assert!(warnings([("uninstall".to_owned(), misspelled)]).contains("stays is referenced but not assigned"));
}
