//! What `lab down` does with journals.

use provision::core::{Event, Sink as _};
use provision::engine::Journal;

#[test]
fn journals_of_a_real_cluster_with_the_name_of_a_lab_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let paths = [("a", Some("SHA256:lab")), ("b", Some("SHA256:other")), ("c", None)].map(|(operation, key)| {
        let journal = Journal::create_in(dir.path(), "lab", operation, "apply", None).unwrap();
        journal.event(&Event::LoggedIn { host: "cp1".into(), user: "admin".into(), key: key.map(str::to_owned) });
        journal.finish().unwrap();
        journal.path().to_owned()
    });
    provision::lab::remove_journals(&paths, "SHA256:lab").unwrap();
    assert_eq!(paths.map(|path| path.exists()), [false, true, true]);
}
