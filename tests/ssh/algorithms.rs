//! Servers that allow few algorithms, as in FIPS mode.

use super::sudo::run;
use super::*;

/// Creates a key without a passphrase, and returns its public key.
pub fn keygen(path: &std::path::Path, kind: &str) -> String {
    let size: &[&str] = if kind == "rsa" { &["-b", "2048"] } else { &[] };
    run("ssh-keygen", &[&["-q", "-t", kind, "-C", "", "-N", "", "-f", path.to_str().unwrap()], size].concat(), "");
    std::fs::read_to_string(path.with_extension("pub")).unwrap().trim().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn server_with_only_fips_algorithms_is_used() {
    let dir = tempfile::tempdir().unwrap();
    let keys = ["ecdsa", "rsa"].map(|kind| (dir.path().join(kind), keygen(&dir.path().join(kind), kind)));
    for (kex, cipher, signature, (file, key)) in [
        ("ecdh-sha2-nistp256", "aes128-gcm@openssh.com", "ecdsa-sha2-nistp256", &keys[0]),
        ("ecdh-sha2-nistp384", "aes256-gcm@openssh.com", "rsa-sha2-512", &keys[1]),
        ("ecdh-sha2-nistp521", "aes256-ctr", "rsa-sha2-256", &keys[1]),
        ("diffie-hellman-group14-sha256", "aes128-ctr", "ecdsa-sha2-nistp256", &keys[0]),
    ] {
        let sshd = Sshd::start_with(&format!(
            "UsePAM no\nKexAlgorithms {kex}\nCiphers {cipher}\nMACs hmac-sha2-512\nHostKey {}\n\
             HostKeyAlgorithms {signature}\nPubkeyAcceptedAlgorithms ecdsa-sha2-nistp256,rsa-sha2-256,rsa-sha2-512\n",
            file.display()
        ));
        std::fs::write(sshd.file("authorized"), key).unwrap();
        let mut node = node(&sshd);
        node.ssh.key_file = Some(file.clone());
        // The Ed25519 key was recorded before the host was switched to FIPS mode.
        let error = refused(&node, "/nonexistent".into()).await.report();
        assert!(error.contains("no host key of the recorded type ssh-ed25519"), "{error}");
        assert!(error.contains(&format!("host_key = \"{key}\"")), "{error}");
        node.ssh.host_key = Some(key.clone());
        let host = connect(&node).await.unwrap_or_else(|e| panic!("{kex}: {}", e.report()));
        assert_eq!(host.run(&Command::new(["echo", kex])).await.unwrap().text().trim(), kex);
    }
}

#[test]
fn error_for_several_hosts_has_the_cause_and_the_hint_of_each() {
    let sshd = Sshd::start_with("UsePAM no\nKexAlgorithms diffie-hellman-group14-sha1\n");
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let host = |name: &str, role: &str, n: u8, port: u16| {
        format!(
            "[[hosts]]\nname = \"{name}\"\nrole = \"{role}\"\naddress = \"192.0.2.{n}\"\nssh_address = \"127.0.0.1\"\nport = {port}\n"
        )
    };
    let hosts = host("cp1", "control-plane", 1, closed) + &host("w1", "worker", 2, sshd.port);
    let inventory =
        format!("[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"first-node\"\n{hosts}");
    std::fs::write(sshd.file("inventory.toml"), inventory).unwrap();
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_provision"));
    command.arg("preflight").arg("-i").arg(sshd.file("inventory.toml")).env("PROVISION_STATE", sshd.file("state"));
    let said = String::from_utf8(command.output().unwrap().stderr).unwrap();
    for part in [
        "Connection refused",
        "no common key exchange; the server offers diffie-hellman-group14-sha1",
        "Hint: cp1: check that the host is up",
        "Hint: w1: add one of these to KexAlgorithms",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
}
