//! A command that provision has given up does not continue on the host.

use super::*;

/// Waits until `is` holds.
async fn until(is: impl Fn() -> bool, otherwise: &str) {
    let begun = Instant::now();
    while !is() {
        assert!(begun.elapsed() < patience(30), "{otherwise}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn command_that_timed_out_is_ended_on_the_host_with_its_child_processes() {
    let sshd = Sshd::start();
    let host = connect(&node(&sshd)).await.unwrap();
    let file = sshd.file("pid");
    let text = "sleep 120 & echo $! >\"$1\"; wait";
    let command = Command::new(["sh", "-c", text, "sh", file.to_str().unwrap()]).timeout(patience(2));
    let error = host.run(&command).await.unwrap_err();
    assert!(error.to_string().contains("did not end within "), "{error}");
    let pid = std::fs::read_to_string(&file).unwrap();
    let line = PathBuf::from("/proc").join(pid.trim()).join("cmdline");
    // The command line of a zombie is empty.
    until(|| std::fs::read(&line).unwrap_or_default().is_empty(), "it still runs").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn command_with_too_much_output_is_ended_and_the_next_command_runs() {
    let sshd = Sshd::start();
    let options = SshOptions { known_hosts: "/nonexistent".into(), max_output: 1000, ..SshOptions::default() };
    let host = SshConnector::new(options).connect(&node(&sshd)).await.unwrap();
    let file = sshd.file("noticed");
    let text = "trap '' PIPE; while head -c 1001 /dev/zero; do sleep 0.1; done 2>/dev/null; : >\"$1\"";
    let error = host.run(&Command::new(["sh", "-c", text, "sh", file.to_str().unwrap()])).await.unwrap_err();
    assert!(error.to_string().contains("more than 1000 bytes"), "{error}");
    until(|| file.exists(), "its output is still read").await;
    assert_eq!(host.run(&Command::new(["echo", "again"])).await.unwrap().text(), "again\n");
}
