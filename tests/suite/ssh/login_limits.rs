//! A host, a jump host or an agent that stops answering delays a login or a command only up to the limits.

use super::silent::{Silent, Stage, agent};
use super::*;

/// The limit for reaching a host and exchanging keys, and the limit for a login.
fn limits() -> (Duration, Duration) {
    (patience(2), patience(4))
}

fn options() -> SshOptions {
    let (connect_timeout, login_timeout) = limits();
    SshOptions {
        known_hosts: "/nonexistent".into(),
        connect_timeout,
        login_timeout,
        agent_socket: None,
        ..SshOptions::default()
    }
}

/// The error of connecting and running a command, which must come within the limits of two logins and a command.
async fn error_of(what: &str, node: &Node, options: SshOptions) -> Error {
    let begun = Instant::now();
    let work = async {
        let host = SshConnector::new(options).connect(node).await?;
        host.run(&Command::new(["true"])).await.map(drop)
    };
    let result = tokio::time::timeout(patience(60), work).await.unwrap_or_else(|_| panic!("{what}: it hangs"));
    let (error, took) = (result.expect_err(what), begun.elapsed());
    let report = error.report();
    assert_eq!(error.kind(), Kind::Unreachable, "{what}: {report}");
    assert!(took < 4 * limits().1, "{what} took {took:?}: {report}");
    assert!(report.contains("here") && report.contains(" within ") && report.contains("Hint: "), "{what}: {report}");
    error
}

fn to(sshd: &Sshd, silent: &Silent) -> Node {
    let mut node = node(sshd);
    node.ssh.port = silent.port;
    node.ssh.host_key = Some(silent.host_key.clone());
    node
}

fn seconds(limit: Duration) -> String {
    format!("within {} s", limit.as_secs_f64())
}

/// Each stage, the error for it, and its time limit.
fn stages() -> [(Stage, &'static str, Duration); 5] {
    let (connect, login) = limits();
    [
        (Stage::Accepted, "no identification of an SSH server", connect),
        (Stage::Identified, "failed to exchange keys with 127.0.0.1", connect),
        (Stage::Authentication, "failed to log in as root: no answer from the SSH server", login),
        (Stage::Channel, "failed to open a channel: no answer from the SSH server", login),
        (Stage::Exec, "failed to start a command: no answer from the SSH server", login),
    ]
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn login_to_a_host_that_stops_answering_at_any_stage_times_out() {
    let sshd = Sshd::start();
    let checks = stages().map(|(stage, expected, limit)| {
        let sshd = &sshd;
        async move {
            let silent = Silent::start(stage, &sshd.file("host"), sshd.port).await;
            let error = error_of(&format!("{stage:?}"), &to(sshd, &silent), options()).await.to_string();
            assert!(error.contains(expected) && error.contains(&seconds(limit)), "{stage:?}: {error}");
        }
    });
    futures::future::join_all(checks).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn login_to_a_host_that_stops_answering_after_any_byte_times_out() {
    let sshd = Sshd::start();
    let checks = [0, 1, 7, 30, 60, 700, 1100, 1300, 1500, 1600, 1700, 1800, 1900, 2000].map(|bytes| {
        let sshd = &sshd;
        async move {
            let silent = Silent::start(Stage::Bytes(bytes), &sshd.file("host"), sshd.port).await;
            error_of(&format!("after {bytes} bytes"), &to(sshd, &silent), options()).await;
        }
    });
    futures::future::join_all(checks).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn login_through_a_jump_host_that_stops_answering_at_any_stage_times_out() {
    let sshd = Sshd::start();
    let (connect, _) = limits();
    let checks = stages().map(|(stage, expected, limit)| {
        let (expected, limit, whose) = match stage {
            Stage::Channel => ("through 127.0.0.1: no answer from the jump host", connect, "here: "),
            // The jump host has opened the channel to the host, but sends nothing from the host.
            Stage::Exec => ("behind the jump host 127.0.0.1: no identification of an SSH server", connect, "here: "),
            _ => (expected, limit, "here (jump host 127.0.0.1): "),
        };
        let sshd = &sshd;
        async move {
            let silent = Silent::start(stage, &sshd.file("host"), sshd.port).await;
            let mut far = node(sshd);
            far.ssh.jumps = vec![silent.jump(&sshd.file("good"))];
            let error = error_of(&format!("{stage:?}"), &far, options()).await.to_string();
            assert!(error.starts_with(whose) && error.contains(expected), "{stage:?}: {error}");
            assert!(error.contains(&seconds(limit)), "{stage:?}: {error}");
        }
    });
    futures::future::join_all(checks).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn login_to_a_silent_host_behind_a_jump_host_times_out() {
    let sshd = Sshd::start();
    let checks = stages().map(|(stage, expected, limit)| {
        let sshd = &sshd;
        async move {
            let silent = Silent::start(stage, &sshd.file("host"), sshd.port).await;
            let mut far = to(sshd, &silent);
            far.ssh.jumps = vec![through(sshd)];
            let error = error_of(&format!("{stage:?}"), &far, options()).await.to_string();
            assert!(error.starts_with("here: ") && error.contains(expected), "{stage:?}: {error}");
            assert!(error.contains(&seconds(limit)), "{stage:?}: {error}");
        }
    });
    futures::future::join_all(checks).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn login_with_an_ssh_agent_that_does_not_answer_times_out() {
    let sshd = Sshd::start();
    let public = std::fs::read_to_string(sshd.file("good.pub")).unwrap();
    let mut without_key = node(&sshd);
    without_key.ssh.key_file = None;
    let mut far = without_key.clone();
    far.ssh.jumps = vec![Jump { user: None, key_file: None, ..through(&sshd) }];
    for (name, lists) in [("mute", None), ("signs-nothing", Some(public.as_str()))] {
        let socket = sshd.file(name);
        let agent = agent(&socket, lists);
        let with_agent = || SshOptions { agent_socket: Some(socket.clone()), ..options() };
        for node in [&without_key, &far] {
            let error = error_of(name, node, with_agent()).await;
            let expected = format!("failed to log in as root: no answer from the SSH agent {}", seconds(limits().1));
            assert!(error.to_string().contains(&expected), "{name}: {error}");
            assert!(error.report().contains("key_file"), "{name}: {}", error.report());
        }
        agent.abort();
    }
    let none = match SshConnector::new(options()).connect(&without_key).await {
        Ok(_) => panic!("it connected without a key"),
        Err(error) => error,
    };
    assert!(none.to_string().contains("SSH_AUTH_SOCK is not set"), "{none}");
}

/// More silent hosts than connections that may start at the same time (8).
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn silent_hosts_do_not_block_connections_to_other_hosts() {
    let sshd = Sshd::start();
    let silent = Silent::start(Stage::Authentication, &sshd.file("host"), sshd.port).await;
    let connector = SshConnector::new(options());
    let nodes = (0..16).map(|_| to(&sshd, &silent)).chain((0..9).map(|_| node(&sshd)));
    let begun = Instant::now();
    let all = nodes.map(|node| {
        let connector = Arc::clone(&connector);
        async move { connector.connect(&node).await.map(|_| ()) }
    });
    let all = tokio::time::timeout(patience(60), futures::future::join_all(all)).await.expect("it hangs");
    assert_eq!(all.iter().map(Result::is_ok).collect::<Vec<_>>(), [vec![false; 16], vec![true; 9]].concat());
    assert!(begun.elapsed() < 4 * limits().1, "{:?}", begun.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn new_connection_is_opened_after_a_channel_did_not_open() {
    let sshd = Sshd::start();
    let silent = Silent::start(Stage::ChannelOnce, &sshd.file("host"), sshd.port).await;
    let host = SshConnector::new(options()).connect(&to(&sshd, &silent)).await.unwrap();
    let error = host.run(&Command::new(["true"])).await.unwrap_err();
    assert_eq!(error.failed_command().map(|c| c.ended.as_str()), Some("not started"), "{}", error.report());
    assert_eq!(host.run(&Command::new(["echo", "again"])).await.unwrap().text(), "again\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn server_that_refuses_commands_is_reported_without_a_timeout() {
    let sshd = Sshd::start();
    let silent = Silent::start(Stage::RefusesExec, &sshd.file("host"), sshd.port).await;
    let host = SshConnector::new(options()).connect(&to(&sshd, &silent)).await.unwrap();
    let begun = Instant::now();
    let error = host.run(&Command::new(["true"])).await.unwrap_err();
    assert!(error.to_string().contains("does not run commands") && begun.elapsed() < limits().1, "{error}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn output_over_the_limit_is_an_error_and_is_not_truncated() {
    let sshd = Sshd::start();
    let options = SshOptions { max_output: 100_000, ..options() };
    let host = SshConnector::new(options).connect(&node(&sshd)).await.unwrap();
    for to in ["", " >&2"] {
        let print = |bytes: u32| Command::new(["sh", "-c", &format!("head -c {bytes} /dev/zero{to}")]);
        let whole = host.run(&print(100_000)).await.unwrap();
        assert_eq!(whole.stdout.len() + whole.stderr.len(), 100_000);
        let report = host.run(&print(100_001)).await.unwrap_err().report();
        assert!(report.contains("the host sent more than 100000 bytes of output"), "{report}");
    }
}
