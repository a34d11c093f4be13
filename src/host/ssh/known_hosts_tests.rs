#![expect(clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use proptest::prelude::*;

use super::*;

/// Creates a key with ssh-keygen and returns its public key without a comment.
fn key(dir: &Path, name: &str, kind: &[&str]) -> String {
    let path = dir.join(name);
    let made =
        Command::new("ssh-keygen").args(["-q", "-N", "", "-C", "", "-t"]).args(kind).arg("-f").arg(&path).status();
    assert!(made.expect("ssh-keygen: install openssh-client").success());
    std::fs::read_to_string(path.with_extension("pub")).unwrap().trim().to_owned()
}

/// The lines that `ssh-keygen -F NAME` finds and whose key it can read, with their markers.
fn of_openssh(dir: &Path, file: &[u8], name: &str) -> BTreeMap<usize, Option<Marker>> {
    let path = dir.join("known_hosts");
    std::fs::write(&path, file).unwrap();
    let out = Command::new("ssh-keygen").args(["-l", "-F", name, "-f"]).arg(&path).output().unwrap();
    let text = String::from_utf8_lossy(&out.stdout).into_owned();
    text.lines()
        .filter_map(|l| l.strip_prefix("# Host ")?.split_once(" found: line "))
        .map(|(_, found)| {
            let (line, marker) = found.trim().split_once(' ').unwrap_or((found.trim(), ""));
            let marker = match marker {
                "REVOKED" => Some(Marker::Revoked),
                "CA" => Some(Marker::CertAuthority),
                _ => None,
            };
            (line.parse().unwrap(), marker)
        })
        .collect()
}

fn ours(file: &[u8], name: &str) -> BTreeMap<usize, Option<Marker>> {
    entries(file, name).into_iter().map(|e| (e.line, e.marker)).collect()
}

/// Compares the results of both programs, for each line alone and for all lines in one file.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn each_known_hosts_line_matches_like_ssh_keygen() {
    let dir = tempfile::tempdir().unwrap();
    let k = key(dir.path(), "ed25519", &["ed25519"]);
    let rsa = key(dir.path(), "rsa", &["rsa", "-b", "2048"]);
    let ecdsa = key(dir.path(), "ecdsa", &["ecdsa", "-b", "384"]);
    let (kind, blob) = k.split_once(' ').unwrap();
    let rsa_blob = rsa.split_once(' ').unwrap().1;
    let long = "x".repeat(MAX_PATTERN);
    let mut lines: Vec<Vec<u8>> = [
        // Names, blanks and comments.
        "host K",
        "  host K",
        "\thost K",
        " \t host \t K",
        "host\tK",
        "host  K  a comment",
        "host K #",
        "host K\r",
        "\r",
        "",
        "   ",
        "#host K",
        "  # host K",
        "host# K",
        "host#K",
        "host",
        "host ",
        "host #K",
        "HOST K",
        "Host,other K",
        "other,host K",
        "other host K",
        "host, K",
        ",host K",
        ", K",
        "host,,other K",
        "hos K",
        "hosts K",
        "host. K",
        "host.example.com K",
        "*.example.com K",
        "?ost K",
        "h*t K",
        "h**t K",
        "* K",
        "? K",
        "???? K",
        "????? K",
        "h?st? K",
        "*ost*,x K",
        "*a K",
        "ho*ho*st K",
        "*t*t K",
        "[host]:22 K",
        "[host]:2222 K",
        "[HOST]:2222 K",
        "[host]:* K",
        "[*]:2222 K",
        "[host]:222? K",
        "[*.example.com]:2222 K",
        "host:2222 K",
        "[host] K",
        "10.0.0.1 K",
        "10.0.0.* K",
        "2001:db8::1 K",
        "[2001:db8::1]:2222 K",
        "2001:DB8::1 K",
        "*:*:* K",
        // Negation.
        "host,!host K",
        "!host,host K",
        "!host K",
        "*,!host K",
        "*,!other K",
        "!*.example.com,* K",
        "!HOST,* K",
        "!!host,host K",
        "* !host K",
        "!h*,host K",
        "*,! K",
        "*,!? K",
        "*,![host]:2222 K",
        // Markers.
        "@revoked host K",
        "  @revoked host K",
        "\t@revoked host K",
        "@revoked  host K",
        "@revoked * K",
        "@cert-authority host K",
        " @cert-authority *.example.com K",
        "@cert-authority host,!host K",
        "@Revoked host K",
        "@revoke host K",
        "@revokedhost K",
        "@revoked @revoked host K",
        "@revoked @cert-authority host K",
        "@ host K",
        "@revoked",
        "@revoked host",
        "@revoked,host K",
        "@a-marker-that-is-longer-than-any-other host K",
        // Keys.
        "host R",
        "host E",
        "host KIND",
        "host BLOB",
        "host BLOB KIND",
        "host KIND  BLOB",
        "host KIND\tBLOB",
        "host KIND,BLOB",
        "host KIND BLOB=",
        "host KIND =BLOB",
        "host KIND !BLOB",
        "host KIND BLOBA",
        "host KIND AAAA",
        "host ssh-rsa BLOB",
        "host KIND RBLOB",
        "host rsa-sha2-256 RBLOB",
        "host rsa-sha2-512 RBLOB",
        "host SSH-ED25519 BLOB",
        "host ed25519 BLOB",
        "host 1024 37 159",
        "host ecdsa-sha2-nistp256 BLOB",
        "host \"KIND\" BLOB",
        "host KIND BLOB\u{b}",
        "host ssh-dss AAAA",
        // Invalid hashes.
        "|1|x|y K",
        "|1| K",
        "| K",
        "|1|| K",
        "|2|aaaa|bbbb K",
        "|1|AAAAAAAAAAAAAAAAAAAAAAAAAAA=|AAAA K",
        "!|1|x|y,host K",
    ]
    .iter()
    .map(|l| {
        let l = l.replace("KIND", "\u{1}").replace("RBLOB", "\u{2}").replace("BLOB", "\u{3}");
        let l = l.replace(" K", &format!(" {k}")).replace("\tK", &format!("\t{k}"));
        let l = l.replace(" R", &format!(" {rsa}")).replace(" E", &format!(" {ecdsa}"));
        l.replace('\u{1}', kind).replace('\u{2}', rsa_blob).replace('\u{3}', blob).into_bytes()
    })
    .collect();
    lines.push(format!("{long},host {k}").into_bytes());
    lines.push(format!("{long}x,host {k}").into_bytes());
    lines.push(format!("host,{long}x {k}").into_bytes());
    // Latin-1, a NUL, and a line that is not text.
    lines.push([b"host \xe4 ", k.as_bytes()].concat());
    lines.push([b"h\xf6st,host ", k.as_bytes(), b" caf\xe9"].concat());
    lines.push([b"host ", k.as_bytes(), b"\0 more"].concat());
    lines.push(vec![0xff; 300]);
    for name in ["host", "[host]:2222", "a.example.com"] {
        let path = dir.path().join("to-hash");
        std::fs::write(&path, format!("{name} {k}\n")).unwrap();
        assert!(Command::new("ssh-keygen").args(["-q", "-H", "-f"]).arg(&path).output().unwrap().status.success());
        let hashed = std::fs::read_to_string(&path).unwrap();
        let (hash, _) = hashed.split_once(' ').unwrap();
        assert!(hash.starts_with("|1|"), "{hash}");
        lines.extend(
            [format!("{hash} {k}"), format!("@revoked {hash} {k}"), format!("{hash},host {k}")].map(String::into_bytes),
        );
        lines.push(format!("{}= {k}", hash.trim_end_matches('=')).replace("|1|", "|1|=").into_bytes());
    }
    let names = [
        "host",
        "[host]:2222",
        "a.example.com",
        "10.0.0.1",
        "2001:db8::1",
        "[2001:db8::1]:2222",
        "[a.example.com]:2222",
    ];
    let mut found = 0;
    for name in names {
        let all = lines.join(&b'\n');
        let expected = of_openssh(dir.path(), &all, name);
        for (index, line) in lines.iter().enumerate() {
            let shown = String::from_utf8_lossy(line);
            let alone = ours(line, name).remove(&1);
            assert_eq!(alone, expected.get(&(index + 1)).copied(), "{name} and line {}: {shown}", index + 1);
        }
        assert_eq!(ours(&all, name), expected, "{name}");
        found += expected.len();
    }
    assert!(found > 100, "ssh-keygen found {found} lines only");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn revoked_keys_and_certificate_authorities_are_not_accepted_as_host_keys() {
    let dir = tempfile::tempdir().unwrap();
    let (k, other) = (key(dir.path(), "a", &["ed25519"]), key(dir.path(), "b", &["ed25519"]));
    let known = |text: String, port| known(text.as_bytes(), "Host", port);
    let count = |k: &Known| (k.keys.len(), k.revoked.len(), !k.authorities.is_empty());
    assert_eq!(count(&known(format!("host {k}\nhost {other}\n"), 22)), (2, 0, false));
    assert_eq!(count(&known(format!("host {k} one\n \t@revoked *  {k} two\nhost {other}\n"), 22)), (1, 1, false));
    assert_eq!(count(&known(format!("@revoked elsewhere {k}\nhost {k}\n"), 22)), (1, 0, false));
    assert_eq!(
        count(&known(format!("@revoked\thost\t{k}\nhost {k}\n"), 22)),
        (0, 1, false),
        "a tab hides no revocation"
    );
    assert_eq!(count(&known(format!("@cert-authority * {k}\n"), 22)), (0, 0, true));
    // As ssh does: the address alone counts when the address with the port has no plain key.
    assert_eq!(count(&known(format!("host {k}\n"), 2222)), (1, 0, false));
    assert_eq!(count(&known(format!("host {k}\n[host]:2222 {other}\n"), 2222)), (1, 0, false));
    assert_eq!(count(&known(format!("host {k}\n@revoked [host]:2222 {k}\n"), 2222)), (0, 1, false));
    assert_eq!(count(&known(format!("[host]:2222 {k}\n"), 22)), (0, 0, false));
}

/// ssh makes a name lower case before it hashes it; `ssh-keygen -F` does not.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn hashed_host_name_matches_in_any_case() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("f");
    std::fs::write(&path, format!("Host {}\n", key(dir.path(), "a", &["ed25519"]))).unwrap();
    assert!(Command::new("ssh-keygen").args(["-q", "-H", "-f"]).arg(&path).output().unwrap().status.success());
    let file = std::fs::read(&path).unwrap();
    assert_eq!((entries(&file, "hOST").len(), entries(&file, "hosts").len()), (1, 0));
}

const K: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIB9dG4kjRhQTtWTVzd2t27+t0DEHBPW7iOD23TUiYLio";

proptest! {
    #[test]
    fn arbitrary_known_hosts_file_does_not_panic_the_parser(
        file in proptest::collection::vec(any::<u8>(), 0..400), name in ".{0,40}", port: u16
    ) {
        known(&file, &name, port);
    }

    #[test]
    fn malformed_known_hosts_line_does_not_hide_the_next_line(
        parts in proptest::collection::vec(
            proptest::sample::select(vec![
                "@revoked", "@cert-authority", "host", "!", "*", "?", ",", " ", "\t", "#", "|1|", "|", "[", "]:2222", "\r",
                "\0", "\u{e9}", "AAAA", "=", "ssh-ed25519", K,
            ]),
            0..12,
        ),
    ) {
        let first = parts.concat();
        let file = format!("{first}\nnext {K}\n");
        let found = entries(file.as_bytes(), "next").iter().any(|e| e.line == 2);
        prop_assert!(found);
    }

    #[test]
    fn pattern_with_many_wildcards_is_matched_quickly(stars in 1_usize..400, rest in "[a-b]{0,3}") {
        let pattern = "*a".repeat(stars) + &rest;
        prop_assert_eq!(glob(pattern.as_bytes(), "a".repeat(1000).as_bytes()), !rest.contains('b'));
    }
}
