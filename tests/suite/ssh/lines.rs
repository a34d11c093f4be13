//! Lines that are slow, silent or cut, and servers that refuse connections or sessions: provision continues, or names the
//! cause, within a stated time.

use std::io::Read as _;
use std::net::TcpStream;

use super::proxy::{Line, Quality};
use super::*;
use provision::fake::FaultRow;

/// Runs a test of one fault, which must end within this number of seconds, and records it in the table of faults.
pub async fn within<T>(seconds: u64, operation: &str, fault: &str, work: impl Future<Output = T>) -> T {
    let mut row = FaultRow::new(operation, format!("{fault} (limit {seconds} s)"));
    row.begin();
    let limit = patience(seconds);
    let done = tokio::time::timeout(limit, work).await;
    let done = done.unwrap_or_else(|_| panic!("{operation}, {fault}: it did not end within {limit:?}"));
    row.survived();
    done
}

/// The interval of keepalive messages in these tests. A connection is closed after five of them.
fn keepalive() -> Duration {
    patience(1) / 2
}

async fn through_line(sshd: &Sshd, line: &Line) -> Result<Arc<dyn Host>, Error> {
    let mut node = node(sshd);
    node.ssh.port = line.port;
    let options = SshOptions { known_hosts: "/nonexistent".into(), keepalive: keepalive(), ..SshOptions::default() };
    SshConnector::new(options).connect(&node).await
}

fn echo(text: &str) -> Command {
    Command::new(["echo", text])
}

async fn until_exists(path: &std::path::Path) {
    while !path.exists() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until sshd has forgotten the client that checked whether it listens.
async fn settled() {
    tokio::time::sleep(patience(1) / 2).await;
}

/// Two clients have connected to sshd and do not log in, so that it drops all others.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn login_dropped_by_sshd_is_retried() {
    let sshd = Sshd::start_with("PasswordAuthentication no\nUsePAM no\nMaxStartups 2\n");
    let work = async {
        settled().await;
        let others = [(); 2].map(|()| TcpStream::connect(("127.0.0.1", sshd.port)).unwrap());
        let mut greeting = [0; 4];
        for mut other in &others {
            other.read_exact(&mut greeting).unwrap();
            assert_eq!(&greeting, b"SSH-");
        }
        let dropped = TcpStream::connect(("127.0.0.1", sshd.port)).unwrap().read_exact(&mut greeting);
        assert!(dropped.is_err() || &greeting != b"SSH-", "sshd accepts more clients");
        let leave = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            drop(others);
        };
        let target = node(&sshd);
        let (host, ()) = tokio::join!(connect(&target), leave);
        assert_eq!(host.unwrap_or_else(|e| panic!("{}", e.report())).run(&echo("in")).await.unwrap().text(), "in\n");
    };
    within(20, "login", "sshd at MaxStartups", work).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn host_that_drops_every_login_is_reported_with_a_hint_for_max_startups() {
    let sshd = Sshd::start_with("PasswordAuthentication no\nUsePAM no\nMaxStartups 1\n");
    let work = async {
        settled().await;
        let _other = TcpStream::connect(("127.0.0.1", sshd.port)).unwrap();
        settled().await;
        let options =
            SshOptions { known_hosts: "/nonexistent".into(), login_timeout: patience(3), ..SshOptions::default() };
        match SshConnector::new(options).connect(&node(&sshd)).await {
            Ok(_) => panic!("it connected"),
            Err(error) => error,
        }
    };
    let error = within(10, "login", "sshd at MaxStartups for good", work).await;
    let report = error.report();
    assert_eq!(error.kind(), Kind::Unreachable);
    assert!(report.contains("here: ") && report.contains("before it exchanged keys"), "{report}");
    assert!(report.contains("Hint: ") && report.contains("MaxStartups"), "{report}");
}

/// Commands run at the same time as without the limit: a long one does not delay the others.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn commands_run_in_parallel_with_one_session_per_connection() {
    let sshd = Sshd::start_with("PasswordAuthentication no\nUsePAM no\nMaxSessions 1\n");
    let work = async {
        let host = connect(&node(&sshd)).await.unwrap();
        let end = sshd.file("end");
        let wait = "while [ ! -e \"$1\" ]; do sleep 0.05; done; echo long";
        let long = Command::new(["sh", "-c", wait, "sh", end.to_str().unwrap()]);
        let others = async {
            for _ in 0..2 {
                let input = |n: usize| Command::new(["cat"]).stdin(format!("{n}"));
                let all = (0..6).map(|n| {
                    let host = Arc::clone(&host);
                    async move { host.run(&input(n)).await.unwrap_or_else(|e| panic!("{}", e.report())).text() }
                });
                assert_eq!(futures::future::join_all(all).await.concat(), "012345");
            }
            std::fs::write(&end, "").unwrap();
        };
        let (long, ()) = tokio::join!(host.run(&long), others);
        assert_eq!(long.unwrap().text(), "long\n");
    };
    within(30, "commands", "MaxSessions 1", work).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn host_that_allows_no_sessions_is_reported_with_a_hint_for_max_sessions() {
    let sshd = Sshd::start_with("PasswordAuthentication no\nUsePAM no\nMaxSessions 0\n");
    let work = async { connect(&node(&sshd)).await.unwrap().run(&echo("x")).await.unwrap_err() };
    let report = within(10, "commands", "MaxSessions 0", work).await.report();
    assert!(report.contains("here: ") && report.contains("opens no session"), "{report}");
    assert!(report.contains("Hint: ") && report.contains("MaxSessions"), "{report}");
}

/// A round trip takes 300 ms, and each tenth packet is lost.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn commands_and_uploads_succeed_over_a_slow_connection_with_packet_loss() {
    let sshd = Sshd::start_on("mkdir -p /var/lib/provision && mount -t tmpfs tmpfs /var/lib/provision");
    let work = async {
        let line = Line::to(sshd.port, Quality { delay: Duration::from_millis(150), loses: 10 }).await;
        let host = through_line(&sshd, &line).await.unwrap_or_else(|e| panic!("{}", e.report()));
        let content: Vec<u8> = (0..1_000_000_u32).map(|n| n.to_le_bytes()[n as usize % 3]).collect();
        let path = sshd.file("config").to_str().unwrap().to_owned();
        host.write_file(&FileSpec { path: path.clone(), content: b"new".into(), mode: 0o600 }).await.unwrap();
        assert!(matches!(&host.probe(&[Probe::File(path)]).await.unwrap()[..], [Answer::File(f)] if f.size == 3));
        std::fs::write(sshd.file("blob"), &content).unwrap();
        let (blob, digest) = (Blob::of_file(&sshd.file("blob")).unwrap(), Digest::of(&content));
        host.put_blob(&blob, &digest, content.len() as u64, &|_| {}).await.unwrap_or_else(|e| panic!("{}", e.report()));
        assert_eq!(host.probe(&[Probe::Blob(digest)]).await.unwrap(), [Answer::Blob(1_000_000)]);
    };
    within(40, "commands and uploads", "latency 300 ms and packet loss 10 %", work).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn command_on_a_host_that_stops_answering_fails_after_the_timeout() {
    let sshd = Sshd::start();
    let line = Line::to(sshd.port, Quality::default()).await;
    let host = through_line(&sshd, &line).await.unwrap();
    let began = sshd.file("began");
    let command = Command::new(["sh", "-c", ": >\"$1\"; sleep 20", "sh", began.to_str().unwrap()]);
    let work = async {
        let cut = async {
            until_exists(&began).await;
            line.silence();
        };
        tokio::join!(host.run(&command), cut).0.and_then(|output| output.check("here", &command, "wait"))
    };
    let error = within(10, "commands", "the host becomes silent", work).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Unreachable, "{}", error.report());
    assert!(error.report().contains("here: ") && error.report().contains("Hint: "), "{}", error.report());
    line.cut();
    assert_eq!(host.run(&echo("again")).await.unwrap().text(), "again\n");
}

/// The host accepts no more data, so that provision cannot even send keepalive messages.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn upload_to_a_host_that_stops_answering_fails_after_the_timeout() {
    let sshd = Sshd::start_on("mkdir -p /var/lib/provision && mount -t tmpfs tmpfs /var/lib/provision");
    let line = Line::to(sshd.port, Quality::default()).await;
    let host = through_line(&sshd, &line).await.unwrap();
    let (size, path) = (256 << 20, sshd.file("blob"));
    std::fs::File::create(&path).unwrap().set_len(size).unwrap();
    let blob = Blob::of_file(&path).unwrap();
    let silence = |_| line.silence();
    let digest = Digest::of(b"never compared");
    let work = host.put_blob(&blob, &digest, size, &silence);
    let error = within(15, "uploads", "the host becomes silent", work).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Unreachable, "{}", error.report());
    assert!(error.report().contains("here: ") && error.report().contains("Hint: "), "{}", error.report());
}

/// Imitates systemd, which runs a unit apart from the connection.
pub const SYSTEMD: [(&str, &str); 2] = [
    (
        "systemd-run",
        "while [ \"$1\" != sh ]; do shift; done\nsetsid \"$@\" </dev/null >/dev/null 2>&1 &\necho $! >/run/pid",
    ),
    (
        "systemctl",
        "kill -0 \"$(cat /run/pid 2>/dev/null)\" 2>/dev/null && on=1\n\
         case $3 in ActiveState) echo \"${on:+active}\" ;; LoadState) [ -n \"$on\" ] && echo loaded || echo not-found ;; esac",
    ),
];

/// The command ends while its answer cannot arrive, and then the connection is cut.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn result_of_a_unit_is_read_after_a_lost_connection_and_the_unit_runs_once() {
    use std::os::unix::fs::PermissionsExt as _;
    let programs = tempfile::tempdir().unwrap();
    for (name, text) in SYSTEMD {
        let path = programs.path().join(name);
        std::fs::write(&path, format!("#!/bin/sh\n{text}\n")).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
    }
    let sshd = Sshd::start_on(&format!("mount --bind {} /usr/local/sbin", programs.path().display()));
    let line = Line::to(sshd.port, Quality::default()).await;
    let host = through_line(&sshd, &line).await.unwrap();
    let dir = sshd.dir.path();
    let text = "cd \"$1\"; echo ran >>began; while [ ! -e go ]; do sleep 0.05; done; echo answer; : >ended";
    let command = Command::new(["sh", "-c", text, "sh", dir.to_str().unwrap()]).unit("provision-test");
    let work = async {
        let cut = async {
            until_exists(&dir.join("began")).await;
            line.lose_answers();
            std::fs::write(dir.join("go"), "").unwrap();
            until_exists(&dir.join("ended")).await;
            // The script that follows the unit reads its result every 0.2 s.
            tokio::time::sleep(Duration::from_millis(600)).await;
            line.cut();
        };
        tokio::join!(host.run(&command), cut).0
    };
    let output = within(15, "units", "the connection is cut after the effect, before the answer", work).await.unwrap();
    assert_eq!((output.exit.clone(), output.text().as_str()), (ExitState::Code(0), "answer\n"));
    assert_eq!(std::fs::read_to_string(dir.join("began")).unwrap(), "ran\n");
}
