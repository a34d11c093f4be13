//! The real script of the probes on a host whose programs fail.

use std::process::Command;

use provision::core::error::Result;
use provision::host::{Answer, Probe, script};

/// The answer to a probe, when these shell functions replace programs after the start of the script.
fn answer(probe: &Probe, programs: &str) -> Result<Answer> {
    let probes = std::slice::from_ref(probe);
    let start = script::render(&[]).replace("\necho end\n", "");
    let text = script::render(probes).replacen(&start, &format!("{start}{programs}\n"), 1);
    let output = Command::new("sh").args(["-c", &text]).output().unwrap();
    script::parse(probes, &String::from_utf8_lossy(&output.stdout)).map(|mut all| all.remove(0))
}

#[test]
fn directory_or_file_that_cannot_be_read_is_an_error_and_not_absent() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).display().to_string();
    assert_eq!(answer(&Probe::Dir(path("")), "").unwrap(), Answer::Dir(Vec::new()));
    std::fs::write(path("record"), "text").unwrap();
    for (probe, programs) in [
        (Probe::Dir(path("")), "ls() { return 2; }"),
        (Probe::File(path("record")), "stat() { return 1; }"),
        (Probe::Content(path("record")), "base64() { return 1; }"),
    ] {
        assert_ne!(answer(&probe, "").unwrap(), Answer::Absent);
        let error = answer(&probe, programs).unwrap_err().to_string();
        assert!(error.contains(&format!("failed to read {}", path(""))), "{programs}: {error}");
    }
    assert_eq!(answer(&Probe::Dir(path("none")), "ls() { return 2; }").unwrap(), Answer::Absent);
}

#[test]
fn answer_of_another_kind_than_its_probe_is_an_error() {
    assert!(script::parse(&[Probe::Dir("/a".into())], "0 names \nend\n").is_ok());
    assert!(script::parse(&[Probe::File("/a".into())], "0 names \nend\n").is_err());
    assert!(script::parse(&[Probe::Dir("/a".into())], "0 shell 0 + +\nend\n").is_err());
}
