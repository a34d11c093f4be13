//! Hosts whose disk is full or read-only, and name servers that do not answer: each error names the host, the cause and a
//! remedy.

use provision::cluster::facts::{Finding, Severity, gather, preflight};

use super::lines::within;
use super::*;

/// The preflight findings of this check on the host.
async fn findings(host: Arc<dyn Host>, check: &str) -> Vec<Finding> {
    let text = "[cluster]\nname = \"t\"\nversion = \"1.36.3\"\n[endpoint]\nmode = \"first-node\"\n\
                [[hosts]]\nname = \"here\"\naddress = \"192.168.10.11\"\nrole = \"both\"\n";
    let inv = provision::inventory::parse(text).unwrap_or_else(|d| panic!("{d:?}")).inventory;
    let facts = gather(&inv, &[("here".to_owned(), host)].into(), 1).await.unwrap_or_else(|e| panic!("{}", e.report()));
    preflight(&inv, &facts).into_iter().filter(|finding| finding.check.name() == check).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn read_only_root_file_system_of_a_host_is_reported() {
    let sshd = Sshd::start_on("mount -o remount,bind,ro /");
    let work = async {
        let host = connect(&node(&sshd)).await.unwrap();
        let path = "/etc/provision-test".to_owned();
        let file = FileSpec { path: path.clone(), content: b"x".into(), mode: 0o644 };
        let report = host.write_file(&file).await.unwrap_err().report();
        let wanted = "here: the file system for /etc/provision-test is read-only; the file was not changed";
        assert!(report.contains(wanted) && report.contains("Hint: ") && report.contains("dmesg"), "{report}");
        let command = Command::new(["mkdir", "/etc/provision-test"]);
        let error = host.run(&command).await.unwrap().check("here", &command, "create it").unwrap_err();
        assert!(error.report().contains("dmesg"), "{}", error.report());
        assert_eq!(host.probe(&[Probe::File(path)]).await.unwrap(), [Answer::Absent]);
        findings(host, "disk").await
    };
    let found = within(30, "uploads and preflight", "`/` is read-only", work).await;
    let wanted = "its file system is read-only at /etc, /usr/local/bin, /var/lib";
    assert!(found.iter().any(|f| f.message == wanted && f.severity == Severity::Error), "{found:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn upload_to_a_full_disk_is_reported_and_keeps_the_previous_file() {
    let small = "mkdir \"$1/small\" && mount -t tmpfs -o size=16k tmpfs \"$1/small\"";
    let store = "mkdir -p /var/lib/provision && mount -t tmpfs -o size=1m tmpfs /var/lib/provision";
    let sshd = Sshd::start_on(&format!("{small} && {store}"));
    let work = async {
        let host = connect(&node(&sshd)).await.unwrap();
        let path = sshd.file("small/config").to_str().unwrap().to_owned();
        let file = |content: Vec<u8>| FileSpec { path: path.clone(), content, mode: 0o644 };
        let other = FileSpec { path: sshd.file("other").to_str().unwrap().into(), ..file(b"other".to_vec()) };
        let trips = host.round_trips();
        host.write_files(&[other.clone(), file(b"old".to_vec())]).await.unwrap();
        assert_eq!(host.round_trips() - trips, 1);
        let (written, error) = host.write_files(&[other, file(vec![b'x'; 20_000])]).await.unwrap_err();
        assert!(written == 1 && error.report().contains(&format!("no space left for {path}")), "{}", error.report());
        let report = host.write_file(&file(vec![7; 100_000])).await.unwrap_err().report();
        let wanted = format!("here: no space left for {path}; the file was not changed");
        assert!(report.contains(&wanted) && report.contains("Hint: free some space"), "{report}");
        let names = Command::new(["sh", "-c", "cd \"${1%/*}\" && ls -A && cat config", "sh", &path]);
        assert_eq!(host.run(&names).await.unwrap().text(), "config\nold");
        let local = sshd.file("blob");
        std::fs::write(&local, vec![7; 5_000_000]).unwrap();
        let blob = Blob::of_file(&local).unwrap();
        let report = host.put_blob(&blob, &Digest::of(b"x"), 5_000_000, &|_| {}).await.unwrap_err().report();
        assert!(report.contains("here: no space left for a blob of 5000000 bytes"), "{report}");
    };
    within(15, "uploads", "the disk is full", work).await;
}

/// An address on which a program listens for questions to a name server, and answers none.
fn silent_name_server(sshd_dir: &std::path::Path) -> std::net::UdpSocket {
    let socket = (77..99).find_map(|n| std::net::UdpSocket::bind((format!("127.0.0.{n}"), 53)).ok());
    let socket = socket.expect("another program listens on port 53 of all addresses");
    let address = socket.local_addr().unwrap().ip();
    std::fs::write(sshd_dir.join("resolv.conf"), format!("nameserver {address}\n")).unwrap();
    socket
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn preflight_reports_a_host_whose_name_server_does_not_answer() {
    let names = tempfile::tempdir().unwrap();
    let _socket = silent_name_server(names.path());
    let sshd = Sshd::start_on(&format!("mount --bind {}/resolv.conf /etc/resolv.conf", names.path().display()));
    let work = async { findings(connect(&node(&sshd)).await.unwrap(), "dns").await };
    let found = within(30, "preflight", "the host's name server does not answer", work).await;
    // The address of the server is on loopback, which is another finding.
    let said = |words: &str| found.iter().filter(|f| f.message.contains(words)).count();
    assert_eq!((said("does not answer within 5 s"), said("pods cannot use (127.0.0.")), (1, 1), "{found:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn login_error_reports_that_the_name_server_of_the_operator_does_not_answer() {
    let dir = tempfile::tempdir().unwrap();
    let _socket = silent_name_server(dir.path());
    let inventory = "[cluster]\nname = \"t\"\nversion = \"1.36.3\"\n[endpoint]\nmode = \"first-node\"\n\
                     [defaults]\nuser = \"root\"\n[[hosts]]\nname = \"here\"\naddress = \"192.168.10.11\"\nrole = \"both\"\n\
                     ssh_address = \"here.example\"\n";
    std::fs::write(dir.path().join("inventory.toml"), inventory).unwrap();
    let run = "mount --bind \"$1/resolv.conf\" /etc/resolv.conf && exec \"$2\" preflight -i \"$1/inventory.toml\"";
    let mut command = tokio::process::Command::new("unshare");
    command.args(["--mount", "sh", "-c", run, "sh"]).arg(dir.path()).arg(env!("CARGO_BIN_EXE_provision"));
    let output = command.env("PROVISION_STATE", dir.path()).kill_on_drop(true).output();
    let output = within(20, "login", "the operator's name server does not answer", output).await.unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("here: failed to resolve the name here.example"), "{said}");
    assert!(said.contains("Hint: ") && said.contains("/etc/resolv.conf") && output.status.code() == Some(4), "{said}");
}
