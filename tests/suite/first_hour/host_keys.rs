//! `provision host-keys` and the default keys, with real sshd.

use super::Home;
use crate::support::site::text;
use crate::support::sshd::Sshd;

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn unknown_keys_behind_a_bastion_are_recorded_together_and_a_changed_one_never() {
    let (home, bastion, host) = (Home::new(), Sshd::start(), Sshd::start());
    home.run(0, "init --hosts 192.0.2.1");
    let way = format!(
        "ssh_address = '127.0.0.1'\nport = {}\njump = {{ address = '127.0.0.1', port = {} }}",
        host.port, bastion.port
    );
    home.write("inventory.toml", &(home.read("inventory.toml") + &way));
    std::fs::create_dir(home.0.path().join(".ssh")).unwrap();
    for (name, sshd) in [("id_ed25519", &bastion), ("id_rsa", &host)] {
        home.write(&format!(".ssh/{name}"), &std::fs::read_to_string(sshd.file("good")).unwrap());
    }

    assert!(home.run(4, "preflight").contains("provision host-keys"));
    assert_eq!(home.run(5, "host-keys").matches("SHA256:").count(), 2);
    assert_eq!(home.read(".ssh/known_hosts"), "");
    assert!(home.run(0, "host-keys --yes").contains("recorded 2 keys"));

    home.run(0, "lock show --debug-log log");
    let log = home.read("log");
    assert!(log.matches("ssh login").count() == 2 && log.contains("ssh result"), "{log}");

    let changed = home.read(".ssh/known_hosts").replace(&host.host_key, &bastion.host_key);
    home.write(".ssh/known_hosts", &changed);
    assert!(home.run(4, "host-keys --yes").contains("HAS CHANGED"));
    assert_eq!(home.read(".ssh/known_hosts"), changed);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn known_hosts_in_utf16_is_not_extended_with_another_encoding() {
    let (home, host) = (Home::new(), Sshd::start());
    home.run(0, "init --hosts 192.0.2.1");
    home.write(
        "inventory.toml",
        &format!("{}ssh_address = '127.0.0.1'\nport = {}\n", home.read("inventory.toml"), host.port),
    );
    home.write(".ssh/known_hosts", "");
    let (file, old) = (home.0.path().join(".ssh/known_hosts"), format!("\u{feff}other.example {}\r\n", host.host_key));

    for to_bytes in [u16::to_le_bytes, u16::to_be_bytes] {
        let bytes: Vec<u8> = old.encode_utf16().flat_map(to_bytes).collect();
        std::fs::write(&file, &bytes).unwrap();
        let out = home.output("host-keys --yes");

        assert!(!out.status.success() && text(&out).contains("UTF-16"), "{}", text(&out));
        assert_eq!(std::fs::read(&file).unwrap(), bytes);
    }
}
