//! ProxyCommand of ssh_config, with the real nc and ssh.

use super::*;

/// The host w1 of an inventory with this ssh_config, in which DIR is the directory of sshd.
fn configured(sshd: &Sshd, config: &str) -> Node {
    let dir = sshd.dir.path().to_str().unwrap();
    let all = format!(
        "{config}\nHost *\n HostName 127.0.0.1\n User root\n Port {}\n IdentityFile DIR/good\n \
         UserKnownHostsFile DIR/none DIR/known\n",
        sshd.port
    );
    std::fs::write(sshd.file("ssh_config"), all.replace("DIR", dir)).unwrap();
    std::fs::write(sshd.file("known"), format!("* {}\n", sshd.host_key)).unwrap();
    let inventory = format!(
        "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"first-node\"\n\
         [[hosts]]\nname = \"w1\"\naddress = \"192.0.2.1\"\nrole = \"both\"\nssh_config = \"{dir}/ssh_config\"\n"
    );
    std::fs::write(sshd.file("inventory.toml"), inventory).unwrap();
    provision::inventory::load(&sshd.file("inventory.toml")).unwrap().inventory.nodes().remove(0)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn host_and_jump_host_are_reached_through_a_command_that_ends_with_the_connection() {
    let sshd = Sshd::start();
    std::fs::write(sshd.file("proxy"), "echo $$ \"$1\" >\"$0.ran\"; shift; exec \"$@\"").unwrap();
    for (config, name) in [
        ("Host w1\n ProxyCommand sh DIR/proxy '%r@%n 1%%' nc %h %p", "w1"),
        ("Host w1\n ProxyCommand sh DIR/proxy '%r@%n 1%%' ssh -F DIR/ssh_config -W %h:%p gate", "w1"),
        ("Host w1\n ProxyJump gate\nHost gate\n ProxyCommand sh DIR/proxy '%r@%n 1%%' nc %h %p", "gate"),
    ] {
        let host = connect(&configured(&sshd, config)).await.unwrap_or_else(|e| panic!("{config}: {}", e.report()));
        let ran = std::fs::read_to_string(sshd.file("proxy.ran")).unwrap();
        let (pid, tokens) = ran.trim().split_once(' ').unwrap();
        assert_eq!(tokens, format!("root@{name} 1%"));
        // Ctrl-C reaches the command too.
        super::sudo::run("kill", &["-INT", pid], "");
        let out = host.run(&Command::new(["wc", "-c"]).stdin(vec![0; 3_000_000])).await.unwrap();
        assert_eq!(
            (out.text().as_str(), std::fs::read_to_string(sshd.file("proxy.ran")).unwrap()),
            ("3000000\n", ran.clone())
        );
        drop(host);
        let begun = Instant::now();
        while !std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default().is_empty() {
            assert!(begun.elapsed() < patience(10), "{config}: the command still runs");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn command_that_fails_or_waits_is_reported_with_its_messages() {
    let sshd = Sshd::start();
    for (command, parts) in [
        ("sh -c 'echo session expired >&2; exit 3' TOKEN", ["session expired", "exit status: 3"]),
        ("no-such-program TOKEN", ["not found", "127"]),
        ("sh -c 'echo open the browser >&2; exec sleep 60' TOKEN", ["open the browser", "no identification"]),
    ] {
        let node = configured(&sshd, &format!("ProxyCommand {command}"));
        let options = SshOptions { login_timeout: patience(4), ..SshOptions::default() };
        let error = SshConnector::new(options).connect(&node).await.map(drop).unwrap_err();
        let report = error.report();
        assert!(error.kind() == Kind::Unreachable && report.contains("through the ProxyCommand"), "{report}");
        assert!(parts.iter().all(|part| report.contains(part)) && !report.contains("TOKEN"), "{report}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn certificates_of_ssh_config_are_given_to_the_login() {
    let sshd = Sshd::start();
    let node = configured(&sshd, "CertificateFile /c/%r@%n\nIdentityFile DIR/signed-cert.pub");
    assert_eq!(node.ssh.client.certificates, ["/c/root@w1".into(), sshd.file("signed-cert.pub")]);
    assert_eq!(node.ssh.key_file, Some(sshd.file("good")));
}
