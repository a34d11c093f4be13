//! Certificates of users and hosts, with the real sshd, ssh-keygen and ssh-agent.

use std::path::Path;

use super::agent::Agent;
use super::algorithms::keygen;
use super::sudo::run;
use super::*;

/// Signs `key` with `authority`, which writes KEY-cert.pub. `options` are those of ssh-keygen.
fn sign(authority: &Path, key: &Path, options: &str) {
    let (authority, key) = (authority.display(), key.display());
    run("sh", &["-c", &format!("ssh-keygen -q -s {authority} -I mine {options} {key}.pub")], "");
}

async fn log_in(node: &Node, agent: Option<&Agent>) -> Result<(), String> {
    let agent_socket = agent.map(|agent| agent.socket.clone());
    let options = SshOptions { known_hosts: "/nonexistent".into(), agent_socket, ..SshOptions::default() };
    SshConnector::new(options).connect(node).await.map(drop).map_err(|e| e.report())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn certificate_of_a_user_is_found_next_to_the_key_in_a_named_file_and_in_the_agent() {
    for kind in ["ed25519", "ecdsa", "rsa"] {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        for name in ["ca", "key"] {
            keygen(&at(name), kind);
        }
        let sshd = Sshd::start_with(&format!("UsePAM no\nTrustedUserCAKeys {}\n", at("ca.pub").display()));
        let with = |key: Option<&str>, certificates: &[&str]| {
            let mut node = node(&sshd);
            node.ssh.key_file = key.map(at);
            node.ssh.client.certificates = certificates.iter().map(|name| at(name)).collect();
            node
        };
        let agent = Agent::with_strangers(&sshd, 1);
        agent.add(&at("key"));
        for (options, hint) in [
            ("-n root -V 20200101Z:20200102Z", "it expired at 2020-01-02 00:00:00 UTC"),
            ("-n other", "is for [other]"),
        ] {
            sign(&at("ca"), &at("key"), options);
            let error = log_in(&with(Some("key"), &["gone"]), None).await.unwrap_err();
            assert!(error.contains("was denied") && error.contains(hint) && error.contains("/gone"), "{kind}: {error}");
        }
        sign(&at("ca"), &at("key"), "-n root");
        for (key, agent) in [("key", None), ("key-cert.pub", None), ("key.pub", Some(&agent))] {
            assert_eq!(log_in(&with(Some(key), &[]), agent).await, Ok(()), "{kind}: {key}");
        }
        std::fs::rename(at("key-cert.pub"), at("signed")).unwrap();
        for (key, agent) in [(Some("key"), None), (None, Some(&agent))] {
            assert!(log_in(&with(key, &[]), agent).await.is_err(), "{kind}: {key:?}");
            assert_eq!(log_in(&with(key, &["gone", "signed"]), agent).await, Ok(()), "{kind}: {key:?}");
        }
        // ssh-add loads the certificate with the key.
        std::fs::rename(at("signed"), at("key-cert.pub")).unwrap();
        agent.add(&at("key"));
        std::fs::remove_file(at("key-cert.pub")).unwrap();
        for key in [None, Some("key.pub")] {
            assert_eq!(log_in(&with(key, &[]), Some(&agent)).await, Ok(()), "{kind}: {key:?}");
        }
    }
}

/// In the lines of known_hosts, CA is the authority, KEY the certified key, and PLAIN another key of the host.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn certificate_of_a_host_is_accepted_exactly_when_ssh_accepts_it() {
    const TRUSTED: &str = "@cert-authority * CA";
    const EXPIRED: &str = "-V 20200101Z:20200102Z";
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    for kind in ["ecdsa", "rsa"] {
        let (authority, host) = (at(&format!("{kind}-ca")), at(kind));
        let (ca, key) = (keygen(&authority, kind), keygen(&host, kind));
        for (options, lines, alias, refusal) in [
            ("-n 127.0.0.1", TRUSTED, None, ""),
            ("-n w1,127.0.0.1 -V -1h:+1h", "@cert-authority 127.0.0.* CA", None, ""),
            ("-n w1.example", "@cert-authority *.example CA", Some("w1.example"), ""),
            ("-n w1", TRUSTED, None, "it is for w1, not for 127.0.0.1"),
            ("-n 127.0.0.1", TRUSTED, Some("w1"), "not for w1"),
            (EXPIRED, TRUSTED, None, "it expired at 2020-01-02"),
            ("-V +1d:+2d", TRUSTED, None, "it is not valid before"),
            ("-n 127.0.0.1 -O critical:x=y", TRUSTED, None, "critical options"),
            ("-n 127.0.0.1", "@cert-authority * PLAIN", None, "is no @cert-authority"),
            ("-n 127.0.0.1", "@cert-authority *.example CA", None, "is not known"),
            ("-n 127.0.0.1", "@cert-authority * CA\n@revoked * CA", None, "its authority is revoked"),
            ("-n 127.0.0.1", "@cert-authority * CA\n@revoked * KEY", None, "is revoked in"),
            (EXPIRED, "@cert-authority * CA\n* KEY", None, ""),
            (EXPIRED, "@cert-authority * CA\n* PLAIN", None, ""),
        ] {
            sign(&authority, &host, &format!("-h {options}"));
            let file = host.display();
            let sshd = Sshd::start_with(&format!("UsePAM no\nHostKey {file}\nHostCertificate {file}-cert.pub\n"));
            let value = |word| match word {
                "CA" => ca.as_str(),
                "KEY" => key.as_str(),
                "PLAIN" => sshd.host_key.as_str(),
                other => other,
            };
            let text: String =
                lines.lines().map(|l| l.split(' ').map(value).collect::<Vec<_>>().join(" ") + "\n").collect();
            std::fs::write(at("known"), text).unwrap();
            let mut node = node(&sshd);
            node.ssh.host_key = None;
            node.ssh.client.host_key_alias = alias.map(str::to_owned);
            node.ssh.client.known_hosts = vec![at("known")];
            let error = log_in(&node, None).await.err().unwrap_or_default();
            let case = format!("{kind}, {options}, {lines}: {error}");
            assert!(error.contains(refusal) && error.is_empty() == refusal.is_empty(), "{case}");
            // ssh does not try another key of the host after a certificate, but that key was accepted before the host had one.
            if !lines.ends_with("\n* PLAIN") {
                let mut ssh = std::process::Command::new("ssh");
                ssh.args([
                    "-F",
                    "none",
                    "-oBatchMode=yes",
                    "-oStrictHostKeyChecking=yes",
                    "-p",
                    &sshd.port.to_string(),
                ]);
                ssh.arg(format!("-oUserKnownHostsFile={}", at("known").display()));
                ssh.args(alias.map(|alias| format!("-oHostKeyAlias={alias}"))).arg("-i").arg(sshd.file("good"));
                let out = ssh.args(["root@127.0.0.1", "true"]).output().unwrap();
                assert_eq!(out.status.success(), refusal.is_empty(), "ssh, {case}");
            }
        }
    }
}
