//! The static program on a machine with the C library and the name service modules of Debian 13.

use std::process::Command;

use crate::support::site::text;

/// Answers every question for an IPv4 address of `dns.site.example`.
const NAME_SERVER: &str = r#"
import socket
server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind(("127.0.0.1", 53))
open("ready", "w").close()
while True:
    query, client = server.recvfrom(512)
    end = query.index(0, 12) + 5
    is_known = query[12:].startswith(b"\x03dns\x04site\x07example\x00")
    answer = b"\xc0\x0c\0\1\0\1\0\0\0\1\0\4\xc0\0\2\x0c" if is_known and query[end - 3] == 1 else b""
    flags = b"\x85\x80" if is_known else b"\x85\x83"
    server.sendto(query[:2] + flags + bytes([0, 1, 0, len(answer) > 0, 0, 0, 0, 0]) + query[12:end] + answer, client)
"#;

const INVENTORY: &str = r#"
[cluster]
name = "t"
version = "1.36.2"
[endpoint]
mode = "haproxy"
[defaults]
user = "root"
key_file = "~/key"
[[hosts]]
name = "a"
address = "file.site.example"
role = "control-plane"
[[hosts]]
name = "b"
address = "NAME.site.example"
role = "worker"
"#;

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn names_are_found_in_hosts_and_dns_whatever_modules_the_machine_names() {
    let modules = ["libc6", "libcap2", "libnss-myhostname", "libnss-resolve", "libnss-mdns", "libnss-systemd"];
    let (files, dir) = (crate::support::trixie::unpacked(&modules), tempfile::tempdir().unwrap());
    for name in ["dns", "unknown"] {
        std::fs::write(dir.path().join(format!("{name}.toml")), INVENTORY.replace("NAME", name)).unwrap();
    }
    let script = r#"set -e; ip link set lo up; chmod 755 .; cp -a "$1/usr" .; ln -s usr/lib lib; cp "$2" provision; mkdir etc
        echo '192.0.2.11 file.site.example' >etc/hosts; echo 'nameserver 127.0.0.1' >etc/resolv.conf
        python3 -c "$3" & trap 'kill $!' EXIT
        until [ -e ready ]; do sleep 0.1; done
        for first in 'myhostname files' 'resolve [!UNAVAIL=return] files' 'files mdns4_minimal [NOTFOUND=return]'; do
            printf 'hosts: %s dns myhostname\npasswd: files systemd\n' "$first" >etc/nsswitch.conf
            for name in dns unknown; do env -u HOME chroot --userspec=4711:4711 . /provision validate -i /$name.toml 2>&1; done
        done"#;
    let mut command = Command::new("unshare");
    command.args(["-n", "sh", "-c", script, "sh"]).arg(files).args([env!("CARGO_BIN_EXE_provision"), NAME_SERVER]);
    let out = command.current_dir(dir.path()).output().unwrap();
    let printed = text(&out);
    assert!(out.status.success(), "{}: {printed}", out.status);
    let is_named =
        |name: &str| printed.lines().any(|line| line.contains(&format!("{name}.site.example")) && !line.contains('='));
    assert_eq!(["file", "dns", "unknown"].map(is_named), [false, false, true], "{printed}");
}
