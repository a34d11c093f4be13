//! The HTML pages of a real cluster and its bundle, in Chromium.

use std::path::Path;
use std::process::Command;

use super::harness::{Lab, stderr, stdout};
use crate::support::manual::book;
use crate::support::npm;

/// Checks the pages that the audit and the test of drift have written, and those of the bundle, the saved plan and a journal.
/// With UPDATE_PAGES=1, copies pictures and the report of the audit to the manual.
pub fn work_in_a_browser(lab: &Lab) {
    println!("-- pages in a browser");
    lab.done(&["bundle", "inspect", &lab.bundle(), "--html", &lab.file("inspect.html")]);
    lab.done(&["plan", "show", &lab.file("saved.json"), "--html", &lab.file("plan.html")]);
    let journal = lab.journals().pop().unwrap();
    lab.done(&["journal", "export", &journal.to_string_lossy(), "--html", &lab.file("journal.html")]);
    let out = Command::new("node")
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/lab/pages.cjs"))
        .args(["status", "inspect", "plan", "audit", "journal"].map(|name| lab.file(&format!("{name}.html"))))
        .env("NODE_PATH", npm::install(&["playwright-core@1.66.1", "axe-core@4.14.2"]))
        .output()
        .unwrap();
    print!("{}", stdout(&out));
    assert!(out.status.success(), "{}", stderr(&out));
    if std::env::var_os("UPDATE_PAGES").is_some() {
        for name in ["status.png", "inspect.png", "audit.html"] {
            std::fs::copy(lab.file(name), book().join("examples").join(name)).unwrap();
        }
    }
}
