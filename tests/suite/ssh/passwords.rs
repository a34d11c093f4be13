//! Logins with a password at the real sshd.

use provision::inventory::LoginPassword;

use super::silent::{Reply, Silent, Stage};
use super::sudo::{Admin, PASSWORD};
use super::*;

/// Settings with which sshd accepts passwords: by the method `password`, and by questions of PAM.
const TAKES: [(&str, &str); 2] = [
    ("password", "PasswordAuthentication yes\nKbdInteractiveAuthentication no\nUsePAM no\n"),
    ("PAM", "PasswordAuthentication no\nKbdInteractiveAuthentication yes\nUsePAM yes\n"),
];
const RULES: &str = "USER ALL=(ALL) NOPASSWD: ALL";

fn with_password(admin: &Admin, name: &str, password: &str) -> Node {
    let mut node = admin.node(name, Sudo { method: SudoMethod::Passwordless, env: None, file: None });
    let file = admin.sshd.file("login password");
    std::fs::write(&file, format!("{password}\n")).unwrap();
    node.ssh.password = Some(LoginPassword::File(file));
    node.ssh.key_file = None;
    node
}

/// How many passwords and how many keys sshd has refused.
fn refusals(sshd: &Sshd) -> (usize, usize) {
    let log = std::fs::read_to_string(sshd.file("log")).unwrap();
    let count = |what: &[&str]| log.lines().filter(|l| what.iter().any(|w| l.contains(w))).count();
    (count(&["Failed password", "PAM: Authentication failure"]), count(&["Failed publickey"]))
}

async fn user_of(node: &Node) -> String {
    let host = connect(node).await.unwrap_or_else(|e| panic!("{}: {}", node.name, e.report()));
    host.run(&Command::new(["sh", "-c", "id -u"])).await.unwrap().text()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn login_with_a_password_works_for_each_authentication_method() {
    for (what, settings) in TAKES {
        let admin = Admin::with(RULES, Sshd::start_with(settings));
        let mut node = with_password(&admin, what, PASSWORD);
        assert_eq!(user_of(&node).await, "0\n", "{what}");
        assert_eq!(refusals(&admin.sshd), (0, 0), "{what}");
        // A key is tried first, and the password is used when the key is not accepted.
        node.ssh.key_file = Some(admin.sshd.file("stranger"));
        assert_eq!(user_of(&node).await, "0\n", "{what}");
        let mut keyed = with_password(&admin, what, "wrong horse");
        keyed.ssh.key_file = Some(admin.sshd.file("good"));
        assert_eq!(user_of(&keyed).await, "0\n", "{what}");
        assert_eq!(refusals(&admin.sshd).0, 0, "{what}");
    }
    // sshd requires both a key and a password.
    let both = "AuthenticationMethods publickey,password\nPasswordAuthentication yes\nUsePAM no\n";
    let admin = Admin::with(RULES, Sshd::start_with(both));
    let mut node = with_password(&admin, "both", PASSWORD);
    node.ssh.key_file = Some(admin.sshd.file("good"));
    assert_eq!(user_of(&node).await, "0\n");

    node.ssh.password = None;
    let report = super::refused(&node, "/nonexistent".into()).await.report();
    assert!(report.contains("asks for a second factor") && !report.contains("authorized_keys"), "{report}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn login_to_a_jump_host_with_a_password_works() {
    let (outer, inner) = (Sshd::start_with(TAKES[0].1), Sshd::start());
    let admin = Admin::with(RULES, outer);
    let mut node = node(&inner);
    let LoginPassword::File(file) = with_password(&admin, "hop", PASSWORD).ssh.password.unwrap() else { panic!() };
    node.ssh.jumps = vec![Jump {
        user: Some(admin.name.clone()),
        key_file: None,
        password_file: Some(file),
        ..through(&admin.sshd)
    }];
    assert_eq!(user_of(&node).await, "0\n");

    // The password may be a one-time code, so the hosts of one command share a login, also one after the other.
    let logins = || std::fs::read_to_string(admin.sshd.file("log")).unwrap().matches("Accepted password").count();
    let connector = SshConnector::new(SshOptions { known_hosts: "/nonexistent".into(), ..SshOptions::default() });
    let nodes: Vec<Node> = (0..6).map(|n| Node { name: format!("w{n}"), ..node.clone() }).collect();
    let before = logins();
    for _ in 0..2 {
        futures::future::try_join_all(nodes.iter().map(|node| connector.connect(node))).await.unwrap();
    }
    assert_eq!(logins(), before + 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn wrong_login_password_is_sent_once_and_to_one_host_only() {
    for (what, settings) in TAKES {
        let admin = Admin::with(RULES, Sshd::start_with(settings));
        let connector = SshConnector::new(SshOptions { known_hosts: "/nonexistent".into(), ..SshOptions::default() });
        let nodes: Vec<Node> = (0..6).map(|n| with_password(&admin, &format!("w{n}"), "wrong horse")).collect();
        let connecting = nodes.iter().map(|node| connector.connect(node));
        let errors: Vec<Error> =
            futures::future::join_all(connecting).await.into_iter().filter_map(Result::err).collect();
        let texts: Vec<String> = errors.iter().map(Error::report).collect();
        let count = |part: &str| texts.iter().filter(|t| t.contains(part)).count();
        assert_eq!(
            (count("did not accept the password of"), count("so provision does not send it again")),
            (1, 5),
            "{texts:?}"
        );
        assert!(errors.iter().all(|e| e.kind() == Kind::Unreachable), "{texts:?}");
        assert!(texts.iter().all(|t| t.contains("Hint: ") && !t.contains("wrong horse")), "{texts:?}");
        assert_eq!(refusals(&admin.sshd).0, 1, "{what}");
        // The right password has no effect now, because the file was already read in this run.
        let right = with_password(&admin, "w1", PASSWORD);
        assert!(connector.connect(&right).await.is_err(), "the file was read already in this run");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn server_that_accepts_no_passwords_is_reported() {
    let admin =
        Admin::with(RULES, Sshd::start_with("PasswordAuthentication no\nKbdInteractiveAuthentication no\nUsePAM no\n"));
    let node = with_password(&admin, "w1", PASSWORD);
    let error = refused(&node, "/nonexistent".into()).await;
    let text = error.report();
    assert!(text.contains("accepts none (it accepts publickey)") && text.contains("key_file"), "{text}");
    assert_eq!((error.kind(), refusals(&admin.sshd).0), (Kind::Unreachable, 0));
    let mut node = node;
    node.ssh.password = Some(LoginPassword::Env("PROVISION_TEST_NOT_SET".into()));
    let text = refused(&node, "/nonexistent".into()).await.report();
    assert!(text.contains("PROVISION_TEST_NOT_SET") && text.contains("is not set"), "{text}");
}

/// A node with this name at this server, with a password and without a key.
fn at(silent: &Silent, sshd: &Sshd, name: &str) -> Node {
    let file = sshd.file("login password");
    std::fs::write(&file, "a password\n").unwrap();
    let mut node = node(sshd);
    node.name = name.into();
    node.ssh.port = silent.port;
    node.ssh.host_key = Some(silent.host_key.clone());
    node.ssh.key_file = None;
    node.ssh.password = Some(LoginPassword::File(file));
    node
}

fn connector(login_timeout: Duration) -> Arc<SshConnector> {
    let connect_timeout = patience(10);
    SshConnector::new(SshOptions {
        known_hosts: "/nonexistent".into(),
        connect_timeout,
        login_timeout,
        agent_socket: None,
        ..SshOptions::default()
    })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn closed_connection_does_not_mark_an_accepted_password_as_refused() {
    let sshd = Sshd::start();
    let replies = Stage::Password(&[Reply::Accepts, Reply::Closes, Reply::Accepts]);
    let silent = Silent::start(replies, &sshd.file("host"), sshd.port).await;
    let (connector, node) = (connector(patience(10)), at(&silent, &sshd, "w1"));
    connector.connect(&node).await.unwrap();
    let error = connector.connect(&node).await.map(drop).expect_err("it connected").report();
    assert!(error.contains("the connection broke while logging in"), "{error}");
    connector.connect(&node).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn password_that_got_no_answer_is_not_sent_to_another_host() {
    let sshd = Sshd::start();
    for stage in [Stage::Password(&[Reply::Closes]), Stage::Password(&[Reply::IsSilent]), Stage::Question] {
        let silent = Silent::start(stage, &sshd.file("host"), sshd.port).await;
        let connector = connector(patience(4));
        let error = |name| {
            let (connector, node) = (&connector, at(&silent, &sshd, name));
            async move { connector.connect(&node).await.map(drop).expect_err("it connected").report() }
        };
        let first = error("w1").await;
        assert!(!first.contains("does not send it again"), "{stage:?}: {first}");
        let second = error("w2").await;
        assert!(second.contains("not accepted on w1, so provision does not send it again"), "{stage:?}: {second}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn silent_host_does_not_delay_the_password_login_to_another_host() {
    let sshd = Sshd::start();
    let dead = Silent::start(Stage::Accepted, &sshd.file("host"), sshd.port).await;
    let alive = Silent::start(Stage::Password(&[Reply::Accepts]), &sshd.file("host"), sshd.port).await;
    let connector = connector(patience(20));
    let waiting = tokio::spawn({
        let (connector, node) = (Arc::clone(&connector), at(&dead, &sshd, "w1"));
        async move { connector.connect(&node).await.map(drop) }
    });
    tokio::time::sleep(Duration::from_millis(500)).await;
    connector.connect(&at(&alive, &sshd, "w2")).await.unwrap();
    assert!(!waiting.is_finished(), "w2 waited for w1");
    waiting.abort();
}
