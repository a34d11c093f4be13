//! The scripts for the site's files on a host whose files are thrown away.

use provision::host::Script;

use super::scratch_host::{on_scratch_host, text};

/// `place TEXT COMMAND [OWNER]` writes /etc/site.conf, and `show` prints its state.
const FILE: &str = r#"
record=/var/lib/provision/site/%etc%site.conf
place() { write /run/new "$1"; run "$PLACE" /etc/site.conf $record '' "$2" /run/new '' "${3:-daemon:daemon}" 0640 2>&1; }
show() { echo "$(cat /etc/site.conf) $(stat -c '%U %a' /etc/site.conf) $(head -n 1 $record 2>/dev/null)"; }
remove() { run "$REMOVE" /etc/site.conf $record >/run/printed; }
"#;

fn on_host(test: &str) -> String {
    let (place, remove) = (text(Script::PlaceFile), text(Script::RemovePlacedFile));
    on_scratch_host(&[("PLACE", &place), ("REMOVE", &remove)], &format!("{FILE}{test}"))
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn file_of_the_host_returns_after_two_changes_and_the_command_runs_each_time() {
    let test = "write /etc/site.conf own; chmod 604 /etc/site.conf; c='cat /etc/site.conf >>/run/seen'
        place one \"$c\"; place two \"$c\"; show; remove; show; cat /run/seen; ls -A /var/lib/provision/site; [ ! -e /run/new ]";
    for prepare in ["", "minimal_busybox; "] {
        assert_eq!(on_host(&format!("{prepare}{test}")), "two daemon 640 1:1\nown root 604 \none\ntwo\nown\n");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn failed_command_restores_the_previous_content_and_leaves_the_change_unfinished() {
    let said = on_host(
        "c='! grep -q bad /etc/site.conf'; place good \"$c\"; ! place bad \"$c\"; ! place bad \"$c\" >/dev/null; show; remove; ls -A /etc | grep -c site.conf || :",
    );
    let failed = "the command or the unit failed with the new /etc/site.conf; the previous state is back";
    assert_eq!(said, format!("{failed}\ngood daemon 640 unfinished\n0\n"));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn unknown_owner_changes_nothing_and_a_link_is_restored_as_a_link() {
    let test = "write /etc/other own; ln -s other /etc/site.conf; ! place new '' no-such-user >/dev/null; readlink /etc/site.conf
        place new ''; cat /etc/other; remove; readlink /etc/site.conf; ls -A /etc | grep -c site.conf";
    assert_eq!(on_host(test), "other\nown\nother\n1\n");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn file_whose_command_reads_it_is_removed_with_a_warning() {
    let test = "place rules 'cat /etc/site.conf >/dev/null'; remove; cat /run/printed; ls -A /var/lib/provision/site
        [ ! -e /etc/site.conf ]";
    assert_eq!(on_host(test), "restored\ncommand failed\n");
}
