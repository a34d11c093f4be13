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
#[ignore = "needs root or packages: tests/run --cluster"]
async fn server_with_only_fips_algorithms_is_used() {
    let dir = tempfile::tempdir().unwrap();
    let keys = ["ecdsa", "rsa"].map(|kind| (dir.path().join(kind), keygen(&dir.path().join(kind), kind)));
    for (kex, cipher, signature, (file, key)) in [
        ("ecdh-sha2-nistp256", "aes128-gcm@openssh.com", "ecdsa-sha2-nistp256", &keys[0]),
        ("ecdh-sha2-nistp384", "aes256-gcm@openssh.com", "rsa-sha2-512", &keys[1]),
        ("ecdh-sha2-nistp521", "aes256-ctr", "rsa-sha2-256", &keys[1]),
        ("diffie-hellman-group14-sha256", "aes128-ctr", "ecdsa-sha2-nistp256", &keys[0]),
        ("diffie-hellman-group16-sha512", "aes256-ctr", "ecdsa-sha2-nistp256", &keys[0]),
        ("diffie-hellman-group18-sha512", "aes256-ctr", "ecdsa-sha2-nistp256", &keys[0]),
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
#[ignore = "needs root or packages: tests/run --cluster"]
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

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn ecdsa_key_whose_private_number_begins_with_zeros_is_used() {
    let sshd = Sshd::start();
    let (der, file) = (sshd.file("short.der"), sshd.file("short"));
    let (der, path) = (der.to_str().unwrap(), file.to_str().unwrap());
    let (p256, p384, p521): (&[u8], &[u8], &[u8]) =
        (&[42, 134, 72, 206, 61, 3, 1, 7], &[43, 129, 4, 0, 34], &[43, 129, 4, 0, 35]);
    // A test cannot set a variable, so one that exists is the passphrase.
    let passphrase = std::env::var("PATH").unwrap();
    for (curve, size, zeros, cipher) in [
        (p256, 32, 1, None),
        (p256, 32, 2, Some("aes256-ctr")),
        (p256, 32, 1, Some("aes256-gcm@openssh.com")),
        (p384, 48, 1, None),
        (p384, 48, 17, Some("aes256-ctr")),
        (p521, 66, 2, None),
    ] {
        let mut number = vec![0; zeros];
        number.resize(size, 0x55);
        // ECPrivateKey of RFC 5915. ssh-keygen computes the public key, and rewrites the file in its own format.
        let field = |tag: u8, value: &[u8]| [&[tag, u8::try_from(value.len()).unwrap()], value].concat();
        let key = [field(2, &[1]), field(4, &number), field(0xa0, &field(6, curve))].concat();
        std::fs::write(der, field(0x30, &key)).unwrap();
        run("openssl", &["pkey", "-inform", "DER", "-in", der, "-out", path], "");
        run("sh", &["-c", "ssh-keygen -y -f \"$1\" >\"${1%/*}/authorized\"", "sh", path], "");
        let lock = cipher.map_or(vec!["-N", ""], |cipher| vec!["-N", &passphrase, "-Z", cipher, "-a", "1"]);
        run("ssh-keygen", &[&["-q", "-p", "-P", "", "-f", path], lock.as_slice()].concat(), "");
        assert!(std::fs::read_to_string(&file).unwrap().contains("BEGIN OPENSSH"));
        let mut node = node(&sshd);
        node.ssh.key_file = Some(file.clone());
        node.ssh.key_passphrase_env = cipher.map(|_| "PATH".into());
        connect(&node).await.unwrap_or_else(|e| panic!("{size} {zeros} {cipher:?}: {}", e.report()));
    }
}
