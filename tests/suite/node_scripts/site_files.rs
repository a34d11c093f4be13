//! The scripts for the site's files on a host whose files are thrown away.

use provision::host::Script;

use super::scratch_host::{on_scratch_host, text};

/// `place TEXT COMMAND [OWNER]` writes /etc/site.conf, and `show` prints its state.
const FILE: &str = r#"
record=/var/lib/provision/site/%etc%site.conf
place() { write /run/new "$1"; run "$PLACE" path=/etc/site.conf record=$record run="$2" from=/run/new owner="${3:-daemon:daemon}" mode=0640 2>&1; }
show() { echo "$(cat /etc/site.conf) $(stat -c '%U %a' /etc/site.conf) $(head -n 1 $record 2>/dev/null)"; }
remove() { run "$REMOVE" path=/etc/site.conf record=$record >/run/printed; }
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

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn error_of_a_command_or_a_unit_never_quotes_a_private_file() {
    // Both print the file, as `nft -f` and systemd do with a line that they reject.
    let prepare = r#"write /usr/local/bin/journalctl 'echo rejected; cat /etc/site.conf /etc/site.env'
        write /usr/local/bin/systemctl 'case $1 in restart) [ ! -e /run/broken ] ;; is-active) echo active ;; esac'
        chmod +x /usr/local/bin/*ctl; quoting='[ ! -e /run/broken ] || { journalctl; false; }'
        put() { write /run/new "$3"; run "$PLACE" path="$1" record="${record%/*}/$(echo "$1" | tr / %)" unit="$unit" run="$cmd" \
            from=/run/new owner=root mode="$2"; }"#;
    let files = [
        ("put /etc/site.conf 0600 canary", "put /etc/site.conf 0600 canary2"),
        ("put /etc/site.conf 0640 canary", "put /etc/site.conf 0644 public"),
        ("put /etc/site.conf 0644 public", "put /etc/site.conf 0644 'canary PRIVATE KEY'"),
        ("put /etc/site.env 0600 canary", "put /etc/site.conf 0644 public"),
        ("write /etc/site.conf canary; chmod 600 /etc/site.conf; put /etc/site.conf 0600 canary2", "remove"),
    ];
    for user in ["unit=agent.service cmd=", "unit= cmd=$quoting"] {
        let failed = |first: &str, second: &str| {
            on_host(&format!(
                "{prepare}; {user}; {first}; touch /run/broken; {second} 2>&1 || :; stat -c %a /run/provision/*.log || :"
            ))
        };
        for (first, second) in files {
            let said = failed(first, second);
            assert!(
                !said.contains("canary") && said.contains("only in /run/provision/site-file.log"),
                "{second}: {said}"
            );
            assert!(
                said.ends_with("\n600\n") && said.contains("journalctl -u agent") != user.starts_with("unit= "),
                "{said}"
            );
        }
        assert!(failed(":", "put /etc/site.conf 0644 public").contains("rejected\npublic\n"), "{user}");
    }
}
