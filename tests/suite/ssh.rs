//! The SSH adapter with a real sshd on loopback. This runs as root, because sshd needs it.

mod agent;
mod algorithms;
mod certificates;
mod config;
mod disks;
mod files;
mod given_up;
mod known_hosts;
mod lease;
mod lines;
mod login_limits;
mod passwords;
mod proxy;
mod proxy_command;
mod shells;
mod silent;
mod sudo;
mod sudo_rs;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use provision::core::error::{Error, Kind};
use provision::core::{Blob, Digest, Piece};
use provision::host::ssh::{SshConnector, SshOptions};
use provision::host::{Answer, Command, Connector, ExitState, FileSpec, Host, Probe, Query};
use provision::inventory::{Jump, Node, Role, SshTarget, Sudo, SudoMethod};

use crate::support::sshd::Sshd;

fn node(sshd: &Sshd) -> Node {
    Node {
        name: "here".into(),
        address: "127.0.0.1".parse().unwrap(),
        second_address: None,
        role: Role::Worker,
        pool: None,
        ssh: SshTarget {
            address: "127.0.0.1".into(),
            port: sshd.port,
            user: "root".into(),
            key_file: Some(sshd.file("good")),
            key_passphrase_env: None,
            password: None,
            host_key: Some(sshd.host_key.clone()),
            sudo: Sudo { method: SudoMethod::None, env: None, file: None },
            jumps: Vec::new(),
            unusable: None,
            unresolved: None,
            client: Default::default(),
        },
        labels: Default::default(),
        taints: Vec::new(),
    }
}

async fn connect_with(node: &Node, known_hosts: PathBuf) -> Result<Arc<dyn Host>, Error> {
    let connect_timeout = Duration::from_secs(5);
    SshConnector::new(SshOptions { known_hosts, connect_timeout, ..SshOptions::default() }).connect(node).await
}

/// The time on this machine for what takes this number of seconds on a machine of normal speed. `tests/run` measures
/// how slow this machine is.
fn patience(seconds: u64) -> Duration {
    let slowness = std::env::var("PROVISION_TEST_SLOWNESS").map_or(1.0, |s| s.parse::<f64>().unwrap());
    Duration::from_secs(seconds).mul_f64(slowness.max(1.0))
}

async fn connect(node: &Node) -> Result<Arc<dyn Host>, Error> {
    connect_with(node, "/nonexistent".into()).await
}

async fn refused(node: &Node, known_hosts: PathBuf) -> Error {
    match connect_with(node, known_hosts).await {
        Ok(_) => panic!("it connected"),
        Err(error) => error,
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn commands_return_their_output_and_exit_status() {
    let sshd = Sshd::start();
    let host = connect(&node(&sshd)).await.unwrap();
    let run = |argv: &[&str]| Command::new(argv.iter().copied());
    let out = host.run(&run(&["sh", "-c", "echo \"out $1\"; echo err >&2; exit 7", "sh", "it's"])).await.unwrap();
    assert_eq!(
        (out.exit.clone(), out.text().as_str(), out.stderr.as_slice()),
        (ExitState::Code(7), "out it's\n", b"err\n".as_slice())
    );
    let error = out.check("here", &run(&["false"]), "do it").unwrap_err();
    assert!(
        error.report().contains("here: failed to do it") && error.report().contains("exit 7"),
        "{}",
        error.report()
    );
    let out = host.run(&run(&["sh", "-c", "cat; echo \"$X\""]).stdin("from stdin ").env("X", "a b")).await.unwrap();
    assert_eq!(out.text(), "from stdin a b\n");
    let out = host.run(&run(&["sh", "-c", "kill -TERM $$"])).await.unwrap();
    assert!(matches!(out.exit, ExitState::Signal(_) | ExitState::Code(143)), "{:?}", out.exit);
    let out = host.run(&run(&["head", "-c", "10000000", "/dev/zero"])).await.unwrap();
    assert_eq!(out.stdout.len(), 10_000_000);
    // A command can end without reading its input.
    let out = host.run(&run(&["true"]).stdin(vec![0; 5_000_000])).await.unwrap();
    assert!(out.ok());
    let slow = host.run(&run(&["sleep", "30"]).timeout(Duration::from_secs(1))).await.unwrap_err();
    assert!(slow.to_string().contains("the command did not end within 1 s"), "{slow}");
    // More commands at the same time than sshd's MaxSessions.
    let all = (0..25).map(|n| {
        let host = Arc::clone(&host);
        async move { host.run(&Command::new(["sh", "-c", &format!("sleep 0.1; echo {n}")])).await.unwrap().text() }
    });
    let all = futures::future::join_all(all).await;
    assert_eq!(all, (0..25).map(|n| format!("{n}\n")).collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn only_known_host_keys_are_trusted() {
    let (sshd, other) = (Sshd::start(), Sshd::start());
    let mut pinned_wrong = node(&sshd);
    pinned_wrong.ssh.host_key = Some(other.host_key.clone());
    let error = refused(&pinned_wrong, "/nonexistent".into()).await;
    assert_eq!(error.kind(), Kind::Unreachable);
    assert!(error.is_refused_login(), "a host with another key runs, and so may its member of etcd");
    assert!(error.report().contains("HAS CHANGED") && error.report().contains(&sshd.host_key), "{}", error.report());

    let mut unpinned = node(&sshd);
    unpinned.ssh.host_key = None;
    let error = refused(&unpinned, "/nonexistent".into()).await;
    assert!(error.report().contains("is not known") && error.report().contains("SHA256:"), "{}", error.report());
    assert!(error.report().contains(&format!("host_key = \"{}\"", sshd.host_key)), "{}", error.report());

    let known = sshd.file("known_hosts");
    let line = format!("[127.0.0.1]:{} {}\n", sshd.port, sshd.host_key);
    std::fs::write(&known, format!("# a comment\n{line}")).unwrap();
    connect_with(&unpinned, known.clone()).await.unwrap();
    let hashed = std::process::Command::new("ssh-keygen").args(["-q", "-H", "-f"]).arg(&known).output().unwrap();
    assert!(hashed.status.success() && std::fs::read_to_string(&known).unwrap().contains("|1|"));
    connect_with(&unpinned, known.clone()).await.unwrap();
    std::fs::write(&known, format!("{line}@revoked * {}\n", sshd.host_key)).unwrap();
    assert_eq!(refused(&unpinned, known).await.kind(), Kind::Unreachable);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn login_fails_with_an_unknown_missing_or_locked_key() {
    let sshd = Sshd::start();
    let mut wrong = node(&sshd);
    wrong.ssh.key_file = Some(sshd.file("stranger"));
    let error = refused(&wrong, "/nonexistent".into()).await;
    assert!(error.kind() == Kind::Unreachable && error.to_string().contains("denied"), "{error}");
    let mut missing = node(&sshd);
    missing.ssh.key_file = Some("/nonexistent/key".into());
    assert!(refused(&missing, "/nonexistent".into()).await.report().contains("/nonexistent/key"));
    let mut locked = node(&sshd);
    locked.ssh.key_file = Some(sshd.file("secret"));
    let error = refused(&locked, "/nonexistent".into()).await;
    assert!(error.report().contains("key_passphrase_env"), "{}", error.report());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn host_with_an_unsupported_ssh_config_is_refused() {
    let sshd = Sshd::start();
    let mut unusable = node(&sshd);
    unusable.ssh.unusable = Some("config:2: ProxyUseFdpass is not supported".into());
    let error = refused(&unusable, "/nonexistent".into()).await;
    assert_eq!(error.kind(), Kind::Unreachable);
    assert!(error.report().contains("ProxyUseFdpass") && error.report().contains("Hint: "), "{}", error.report());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn closed_port_is_reported_as_unreachable_without_a_timeout() {
    let sshd = Sshd::start();
    let mut gone = node(&sshd);
    gone.ssh.port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let begun = Instant::now();
    let error = refused(&gone, "/nonexistent".into()).await;
    assert!(error.kind() == Kind::Unreachable && begun.elapsed() < Duration::from_secs(6), "{error}");
    assert!(error.report().contains("Hint:"));
}

fn through(sshd: &Sshd) -> Jump {
    Jump {
        address: "127.0.0.1".into(),
        port: Some(sshd.port),
        user: Some("root".into()),
        key_file: Some(sshd.file("good")),
        host_key: Some(sshd.host_key.clone()),
        ..Jump::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn connection_uses_several_jump_hosts_in_order() {
    let (end, middle, first) = (Sshd::start(), Sshd::start(), Sshd::start());
    let mut far = node(&end);
    far.ssh.jumps = vec![through(&first), through(&middle)];
    let host = connect(&far).await.unwrap();
    assert_eq!(host.run(&Command::new(["echo", "far"])).await.unwrap().text(), "far\n");
    let log = |sshd: &Sshd| std::fs::read_to_string(sshd.file("log")).unwrap();
    for sshd in [&end, &middle, &first] {
        assert!(log(sshd).contains("Accepted publickey for root"), "{}", log(sshd));
    }
    // The key of the second jump host is verified too, through the first one.
    far.ssh.jumps[1].host_key = Some(end.host_key.clone());
    let error = refused(&far, "/nonexistent".into()).await.report();
    assert!(error.contains("jump host") && error.contains("HAS CHANGED"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn host_keys_of_the_jump_host_and_the_target_are_verified() {
    let (inner, outer) = (Sshd::start(), Sshd::start());
    let mut far = node(&inner);
    far.ssh.jumps = vec![through(&outer)];
    let host = connect(&far).await.unwrap();
    assert_eq!(host.run(&Command::new(["echo", "far"])).await.unwrap().text(), "far\n");
    let mut wrong_hop = far.clone();
    wrong_hop.ssh.jumps[0].host_key = Some(inner.host_key.clone());
    let error = refused(&wrong_hop, "/nonexistent".into()).await;
    assert!(error.report().contains("jump host"), "{}", error.report());
    let mut wrong_end = far;
    wrong_end.ssh.host_key = Some(outer.host_key.clone());
    assert!(refused(&wrong_end, "/nonexistent".into()).await.report().contains("HAS CHANGED"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn probes_are_answered_in_one_round_trip() {
    let sshd = Sshd::start();
    let host = connect(&node(&sshd)).await.unwrap();
    let file = sshd.file("probe me");
    std::fs::write(&file, "content").unwrap();
    let path = file.to_string_lossy().into_owned();
    let probes = [
        Probe::Content(path),
        Probe::File("/nonexistent".into()),
        Probe::Sysctl("kernel.ostype".into()),
        Query::Manifest.probe(&["missing"]),
    ];
    let answers = host.probe(&probes).await.unwrap();
    assert_eq!(host.round_trips(), 1);
    assert!(matches!(&answers[0], Answer::File(f) if f.content.as_deref() == Some(b"content".as_slice())));
    assert_eq!(answers[1], Answer::Absent);
    assert_eq!(answers[2], Answer::Sysctl("Linux".into()));
    assert!(matches!(answers[3], Answer::Shell { code: 3, .. }));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn uploads_are_complete_or_leave_no_file() {
    let sshd = Sshd::start();
    let host = connect(&node(&sshd)).await.unwrap();
    let target = sshd.file("deep/er/file");
    let spec = FileSpec { path: target.to_string_lossy().into_owned(), content: b"a\0b'\n".to_vec(), mode: 0o640 };
    host.write_file(&spec).await.unwrap();
    host.write_file(&spec).await.unwrap();
    use std::os::unix::fs::PermissionsExt as _;
    assert_eq!(std::fs::read(&target).unwrap(), spec.content);
    assert_eq!(std::fs::metadata(&target).unwrap().permissions().mode() & 0o777, 0o640);
    assert_eq!(std::fs::read_dir(target.parent().unwrap()).unwrap().count(), 1, "a partial file stays");

    // A blob of 20 MB with content that no other test uses.
    let mut content = vec![7_u8; 20_000_000];
    content[..2].copy_from_slice(&sshd.port.to_be_bytes());
    let (digest, local) = (Digest::of(&content), sshd.file("blob"));
    std::fs::write(&local, &content).unwrap();
    let sent = std::sync::atomic::AtomicU64::new(0);
    let count = |n: u64| {
        sent.fetch_add(n, std::sync::atomic::Ordering::Relaxed);
    };
    // The blob is in two volumes of a split tar.
    let other = sshd.file("other");
    std::fs::copy(&local, &other).unwrap();
    let pieces = [(&local, 0, 7_000_001), (&other, 7_000_001, 12_999_999)];
    let split = Blob { pieces: pieces.map(|(path, offset, len)| Piece { path: path.clone(), offset, len }).into() };
    host.put_blob(&split, &digest, 20_000_000, &count).await.unwrap();
    let stored = PathBuf::from(provision::core::node_paths::NODE_BLOB_DIR).join(digest.hex());
    let same = std::fs::read(&stored).unwrap() == content;
    std::fs::remove_file(&stored).unwrap();
    assert!(same && sent.into_inner() == 20_000_000);
    // A blob whose content does not match its digest.
    content[1_000_000] ^= 1;
    std::fs::write(&local, &content).unwrap();
    let error = host.put_blob(&Blob::of_file(&local).unwrap(), &digest, 20_000_000, &|_| {}).await.unwrap_err();
    assert!(error.kind() == Kind::Invalid && error.to_string().contains("damaged in the bundle"), "{error}");
    assert!(!stored.exists() && !stored.with_extension("partial").exists());
}

/// The process needs less than 100 MB while a blob of 1 GiB is sent.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn memory_use_does_not_grow_with_the_size_of_an_uploaded_blob() {
    if crate::support::memory::passed_in_own_process() {
        return;
    }
    let sshd = Sshd::start();
    let host = connect(&node(&sshd)).await.unwrap();
    let local = sshd.file("big");
    let size = 1 << 30;
    std::fs::File::create(&local).unwrap().set_len(size).unwrap();
    let digest = provision::core::hash_file(&local).await.unwrap();
    // Resets the peak.
    std::fs::write("/proc/self/clear_refs", "5").unwrap();
    let sent = host.put_blob(&Blob::of_file(&local).unwrap(), &digest, size, &|_| {}).await;
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let peak = status.lines().find_map(|l| l.strip_prefix("VmHWM:")).unwrap().trim().trim_end_matches(" kB");
    let peak = peak.parse::<u64>().unwrap() / 1024;
    let stored = PathBuf::from(provision::core::node_paths::NODE_BLOB_DIR).join(digest.hex());
    let arrived = std::fs::metadata(&stored).map(|m| m.len());
    let _ = std::fs::remove_file(&stored);
    sent.unwrap();
    assert_eq!(arrived.unwrap(), size);
    println!("peak memory of sending 1 GiB: {peak} MiB");
    assert!(peak < 95, "{peak} MiB");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn programs_are_compressed_for_a_slow_link() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let sshd = Sshd::start();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (mut slow, port, on_wire) = (node(&sshd), sshd.port, Arc::new(std::sync::atomic::AtomicUsize::new(0)));
    slow.ssh.port = listener.local_addr().unwrap().port();
    let counted = Arc::clone(&on_wire);
    // At most 400 kB/s.
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let (mut from, mut back) = client.into_split();
            let (mut answers, mut to) = tokio::net::TcpStream::connect(("127.0.0.1", port)).await.unwrap().into_split();
            tokio::spawn(async move { tokio::io::copy(&mut answers, &mut back).await });
            let counted = Arc::clone(&counted);
            tokio::spawn(async move {
                let mut bytes = [0; 8000];
                while let Ok(read @ 1..) = from.read(&mut bytes).await {
                    counted.fetch_add(read, std::sync::atomic::Ordering::Relaxed);
                    to.write_all(&bytes[..read]).await.unwrap();
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            });
        }
    });
    let host = connect(&slow).await.unwrap();
    for (number, most) in [(0, 1_500_000), (1, 200_000)] {
        let content = format!("{number} {port} is a program\n").repeat(60_000);
        let (local, digest) = (sshd.file("program"), Digest::of(content.as_bytes()));
        std::fs::write(&local, &content).unwrap();
        on_wire.store(0, std::sync::atomic::Ordering::Relaxed);
        host.put_blob(&Blob::of_file(&local).unwrap(), &digest, content.len() as u64, &|_| {}).await.unwrap();
        let stored = PathBuf::from(provision::core::node_paths::NODE_BLOB_DIR).join(digest.hex());
        assert!(std::fs::read(&stored).unwrap() == content.as_bytes());
        std::fs::remove_file(stored).unwrap();
        let sent = on_wire.load(std::sync::atomic::Ordering::Relaxed);
        assert!(sent < most, "upload {number}: {sent} bytes");
    }
}

/// Sets `p` to the sshd process of the connection, an ancestor of the shell.
const SERVER: &str =
    "p=$$; while [ \"$(cat /proc/$p/comm)\" != sshd ]; do p=$(sed 's/.*) . \\([0-9]*\\) .*/\\1/' /proc/$p/stat); done";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn reconnect_opens_a_new_connection_and_running_commands_keep_the_old_connection() {
    let sshd = Sshd::start();
    let host = connect(&node(&sshd)).await.unwrap();
    let server = |more: &str| Command::new(["sh", "-c", &format!("{SERVER}; echo $p{more}")]);
    let first = host.run(&server("")).await.unwrap().text();
    assert_eq!(host.run(&server("")).await.unwrap().text(), first);
    let long = server("; sleep 2");
    let other = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        host.reconnect().await;
        host.run(&server("")).await.unwrap().text()
    };
    let (running, other) = tokio::join!(host.run(&long), other);
    assert_eq!(running.unwrap().text(), first, "the command lost its connection");
    assert_ne!(other, first);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn broken_connection_fails_the_command_and_is_opened_again() {
    let sshd = Sshd::start();
    let host = connect(&node(&sshd)).await.unwrap();
    let kill = format!("{SERVER}; kill -9 $p; sleep 5");
    match host.run(&Command::new(["sh", "-c", &kill])).await {
        Ok(out) => assert_eq!(out.exit, ExitState::Lost),
        Err(error) => assert_eq!(error.kind(), Kind::Unreachable),
    }
    assert_eq!(host.probe(&[Probe::File("/nonexistent".into())]).await.unwrap(), [Answer::Absent]);
    assert_eq!(host.run(&Command::new(["echo", "again"])).await.unwrap().text(), "again\n");
}
