//! Signed journals, with keys of the real minisign.

mod export;
mod files;

use std::process::{Command, Stdio};
use std::sync::Arc;

use provision::bundle::SigningKey;
use provision::core::{Approval, Digest, Event, Outcome, Sink as _};
use provision::engine::Journal;

/// A directory with the keys `operator` and `other`, and an inventory that lists the first one.
struct Desk(tempfile::TempDir);

impl Desk {
    fn new() -> Self {
        let desk = Self(tempfile::tempdir().unwrap());
        let (code, text) = desk.sh(r#"set -e
            for name in operator other; do minisign -G -W -p $name.pub -s $name.key; done
            cat >inventory.toml <<END
cluster = { name = "prod", version = "1.36.3" }
endpoint = { mode = "haproxy" }
trust.signers = [{ name = "release", key = "$(tail -n 1 other.pub)" }]
trust.operators = [{ name = "on-call", key = "$(tail -n 1 operator.pub)" }]
hosts = [{ name = "cp1", role = "both", address = "192.0.2.1", user = "root", key_file = "/nonexistent" }]
END"#);
        assert_eq!(code, 0, "{text}");
        desk
    }

    /// Runs a script in the directory with the program as `$0`. Returns the exit code and all output.
    fn sh(&self, script: &str) -> (i32, String) {
        let mut sh = Command::new("sh");
        sh.args(["-c", &format!("exec 2>&1\n{script}"), env!("CARGO_BIN_EXE_provision")]).stdin(Stdio::null());
        let out = sh.current_dir(self.0.path()).env("PROVISION_STATE", self.0.path()).output().unwrap();
        (out.status.code().unwrap(), String::from_utf8(out.stdout).unwrap())
    }

    /// Writes a journal, signed with the key of this name, and returns its lines.
    fn journal(&self, cluster: &str, key: Option<&str>) -> Vec<String> {
        let open = |name| Arc::new(SigningKey::open(&self.0.path().join(format!("{name}.key")), &"".into()).unwrap());
        let journal =
            Journal::create_in(self.0.path(), cluster, key.unwrap_or("none"), "apply", key.map(open)).unwrap();
        for line in ["swapoff -a", "kubeadm reset", r#"echo ,"signature":"x"}"#] {
            journal.event(&Event::Command {
                host: "cp1".into(),
                line: line.into(),
                ended: "exit 0".into(),
                seconds: None,
            });
        }
        journal.event(&Event::Ended { ok: true, error: None, seconds: 1.0 });
        journal.finish().unwrap();
        std::fs::read_to_string(journal.path()).unwrap().lines().map(str::to_owned).collect()
    }

    /// Verifies these lines after their chain of hashes was computed again, as a forger does it.
    fn verify(&self, mut lines: Vec<String>) -> (i32, String) {
        for n in 1..lines.len() {
            let (digest, at) = (Digest::of(lines[n - 1].as_bytes()).to_string(), lines[n].find("sha256:").unwrap());
            lines[n].replace_range(at..at + digest.len(), &digest);
        }
        std::fs::write(self.0.path().join("journal.jsonl"), lines.join("\n") + "\n").unwrap();
        self.sh("$0 journal verify journal.jsonl -i inventory.toml --offline")
    }
}

#[track_caller]
fn ends((code, output): (i32, String), wanted: i32, text: &str) {
    assert!(code == wanted && output.contains(text), "exit {code}: {output}");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn signed_journal_names_its_operator_and_minisign_verifies_it_as_the_manual_describes() {
    let desk = Desk::new();
    ends(desk.verify(desk.journal("prod", Some("operator"))), 0, "signed by on-call");
    ends(desk.sh("$0 journal verify journal.jsonl"), 0, "signed by the unverified key RW");
    let page = include_str!("../../docs/src/day-two/journal.md");
    let script = page.split("```sh\n").nth(1).unwrap().split("```").next().unwrap();
    ends(desk.sh(script), 0, "verified");
    ends(desk.sh(&script.replace("operator.pub", "other.pub")), 1, "");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn forged_journal_with_a_valid_chain_of_hashes_is_refused_offline() {
    let desk = Desk::new();
    let lines = desk.journal("prod", Some("operator"));
    let forged = |line: usize, forge: fn(&mut Vec<String>)| {
        let mut lines = lines.clone();
        forge(&mut lines);
        ends(desk.verify(lines), 3, &format!("line {line} has no valid signature"));
    };
    forged(2, |lines| lines[0] = lines[0].replace("apply", "reset"));
    forged(2, |lines| lines.swap(1, 2));
    forged(3, |lines| drop(lines.remove(2)));
    forged(3, |lines| lines[2] = lines[2].replace("reset", "version"));
    forged(5, |lines| lines[4] = lines[4].replace("\"ok\":true", "\"ok\":false"));
    forged(5, |lines| lines[4] = lines[4].replace("\"}", "\",\"added\":\"later\"}"));
    forged(6, |lines| lines.push(lines[1].clone()));
    ends(desk.verify(lines[..3].to_vec()), 0, "the end of the operation is not recorded");
    ends(desk.verify(lines[..1].to_vec()), 3, "it is not signed");
    ends(desk.verify(desk.journal("test", Some("operator"))), 3, "a journal of cluster \"test\"");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn journals_without_the_key_of_an_operator_are_all_reported() {
    let desk = Desk::new();
    for key in [None, Some("operator"), Some("other")] {
        desk.journal("prod", key);
    }
    let all = "$0 journal verify -i inventory.toml --offline";
    for text in ["it is not signed", "signed by on-call", "not in [[trust.operators]]", "2 of 3 journals"] {
        ends(desk.sh(all), 3, text);
    }
    ends(desk.sh(&format!("{all} --allow-unsigned")), 3, "1 of 3 journals");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn text_that_is_appended_without_a_line_break_is_refused() {
    let desk = Desk::new();
    let lines = desk.journal("prod", Some("operator"));
    let verify = |count: usize, rest: &str| {
        std::fs::write(desk.0.path().join("j"), lines[..count].join("\n") + "\n" + rest).unwrap();
        desk.sh("$0 journal verify j -i inventory.toml --offline")
    };
    let unsigned = |count: usize| {
        let prev = Digest::of(lines[count - 1].as_bytes());
        format!(r#"{{"at":"2027-01-31T00:00:00.000Z","prev":"{prev}","event":"ended","ok":true,"seconds":1.0}}"#)
    };
    ends(verify(3, &unsigned(3)), 3, "line 4 has no valid signature");
    ends(verify(3, &(unsigned(3) + " {")), 3, "line 4 cannot be read");
    ends(verify(3, &lines[1][..100]), 3, "text was added");
    ends(verify(3, "approved by all"), 3, "text was added");
    for rest in [&unsigned(5), "{"] {
        ends(verify(5, rest), 3, "text was added");
    }
    for cut in [&lines[3][..1], &lines[3][..200], &lines[3], "{\"at\0\0\0"] {
        ends(verify(3, cut), 0, "the last line is incomplete");
    }
    ends(desk.sh("$0 journal export j --html page.html && cat page.html"), 0, "not checked and not shown");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn journal_that_is_cut_at_any_byte_of_an_entry_stays_readable() {
    let desk = Desk::new();
    let journal = Journal::create_in(desk.0.path(), "prod", "op", "apply", None).unwrap();
    journal.event(&Event::Ended { ok: false, error: Some("caf\u{e9} \"[\u{1}".into()), seconds: 1.5e-7 });
    let (bytes, cut) = (std::fs::read(journal.path()).unwrap(), desk.0.path().join("cut"));
    for length in bytes.iter().position(|byte| *byte == b'\n').unwrap() + 2..bytes.len() {
        std::fs::write(&cut, &bytes[..length]).unwrap();
        let read = provision::engine::verify_journal(&cut).unwrap_or_else(|e| panic!("{length}: {}", e.report()));
        assert!(read.torn && !read.ended && read.entries.is_empty(), "{length}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn html_page_is_checked_against_the_operators_and_says_what_was_checked() {
    let desk = Desk::new();
    for key in [None, Some("operator"), Some("other")] {
        desk.journal("prod", key);
    }
    let export = |name: &str, more: &str| {
        desk.sh(&format!("rm -f page; $0 journal export journal/prod/{name}.jsonl --html page {more} && cat page"))
    };
    ends(export("operator", "-i inventory.toml"), 0, "checked: the inventory lists it for the operator on-call");
    ends(export("other", ""), 0, "not checked: anyone can create a key");
    ends(export("none", "-i inventory.toml --allow-unsigned"), 0, "not checked: the journal is not signed");
    ends(export("none", "-i inventory.toml"), 3, "it is not signed");
    ends(export("other", "-i inventory.toml"), 3, "not in [[trust.operators]]");
    assert!(!desk.0.path().join("page").exists());
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn operation_without_the_key_of_an_operator_is_refused() {
    let desk = Desk::new();
    ends(desk.sh("$0 lock break --confirm prod"), 5, "must be signed; nothing was changed");
    ends(desk.sh("$0 lock break --confirm prod --operator-key other.key"), 5, "not the key of an operator");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn html_page_shows_who_changed_what_and_is_not_written_for_a_changed_journal() {
    let desk = Desk::new();
    let journal = Journal::create_in(desk.0.path(), "prod", "op", "apply", None).unwrap();
    let (host, hostile) = (|| "cp1".to_owned(), "<script>alert(1)</script>");
    let started = |step: &str, title: &str| Event::StepStarted { step: step.into(), host: host(), title: title.into() };
    let ended = |step: &str, outcome| Event::StepEnded { step: step.into(), host: host(), outcome, seconds: 1.0 };
    for event in [
        Event::Approved(Approval::Without { reason: "incident 7".into() }),
        Event::LoggedIn { host: host(), user: "admin".into(), key: Some("SHA256:abc".into()) },
        started("a", "turn swap off"),
        ended("a", Outcome::Changed),
        started("b", "load a module"),
        ended("b", Outcome::Unchanged),
        started("c", "import an image"),
        ended("c", Outcome::Failed { error: hostile.into() }),
        started("d", "run kubeadm"),
    ] {
        journal.event(&event);
    }
    let export = format!("$0 journal export {} --html page.html && cat page.html", journal.path().display());
    let (code, page) = desk.sh(&export);
    assert!(code == 0 && !page.contains("<script"), "{page}");
    let (summary, entries) = page.split_once("All entries").unwrap();
    let (summary, changes) = summary.split_once("<h2>Changes").unwrap();
    for text in ["incident 7", "logged in as admin with the key SHA256:abc", "it was killed", "d: run kubeadm"] {
        assert!(summary.contains(text), "{text}: {summary}");
    }
    assert!(changes.contains("turn swap off") && changes.contains("failed: &lt;script"), "{changes}");
    assert!(!changes.contains("load a module") && entries.contains("load a module"), "{page}");
    desk.sh(&format!("rm page.html; sed -i s/admin/other/ {}", journal.path().display()));
    ends(desk.sh(&export), 3, "is not valid");
    assert!(!desk.0.path().join("page.html").exists());
}
