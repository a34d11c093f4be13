//! Adds to a kubeadm error what the components that kubeadm waited for report.

use std::time::Duration;

use super::context::Context;
use crate::core::error::{FailedCommand, STDERR_TAIL_LINES};
use crate::core::node_paths::POD_LOG_DIR;
use crate::host::{Command, Output, Script};

/// The maximum number of lines from other components in an error. The other lines are from kubeadm.
const LINES: usize = 14;
const WIDTH: usize = 300;
const TIMEOUT: Duration = Duration::from_secs(60);
/// The name of the job and of its check in the messages of kubeadm: cmd/kubeadm/app/phases/upgrade/health.go.
const JOB: [&str; 2] = ["upgrade-health-check", "CreateJob"];

/// The last lines of the kubelet, and of the containers of kube-system on the host that do not run.
pub(crate) async fn containers(ctx: &Context, host: &str) -> String {
    said(ctx, host, Script::Why, &[POD_LOG_DIR]).await
}

/// Describes a failed kubeadm command, with information that kubeadm does not print: the pods and events of its health
/// check if that failed, otherwise the last lines of the kubelet and of containers that do not run.
pub(crate) async fn kubeadm(ctx: &Context, host: &str, shown: &Command, output: &Output) -> FailedCommand {
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    let own = if stderr.trim().is_empty() { output.text() } else { stderr };
    let more = if JOB.iter().any(|name| own.contains(name)) {
        said(ctx, host, Script::WhyJob, &[]).await
    } else {
        containers(ctx, host).await
    };
    let tail: Vec<&str> = own.trim_end().lines().collect();
    let lines_left = STDERR_TAIL_LINES.saturating_sub(more.lines().count());
    let tail = tail[tail.len().saturating_sub(lines_left)..].join("\n");
    FailedCommand::new(shown.line(), output.exit.to_string(), &format!("{more}{tail}"))
}

async fn said(ctx: &Context, host: &str, script: Script, args: &[&str]) -> String {
    let output = ctx.run(host, &Command::script(script, args).timeout(TIMEOUT)).await;
    bounded(&output.map(|o| o.text()).unwrap_or_default())
}

/// Limits a text to [`LINES`] lines of [`WIDTH`] characters, and replaces control characters, which could
/// move the cursor of a terminal.
fn bounded(text: &str) -> String {
    let line = |line: &str| {
        let plain = line.chars().map(|c| if c.is_control() { ' ' } else { c });
        plain.take(WIDTH).chain(std::iter::once('\n')).collect::<String>()
    };
    text.lines().filter(|l| !l.trim().is_empty()).take(LINES).map(line).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn diagnostic_output_of_a_node_is_truncated_and_has_no_control_characters() {
        let long = format!("\u{1b}[2Jred\r\n\n{}\n", "x".repeat(1000)) + &"more\n".repeat(50);
        let text = bounded(&long);
        assert_eq!(text.lines().count(), LINES);
        assert!(text.lines().all(|l| l.len() <= WIDTH) && !text.contains('\u{1b}') && !text.contains('\r'), "{text}");
        assert!(text.starts_with(" [2Jred"));
    }

    #[test]
    fn diagnostics_quote_logs_of_stopped_and_not_of_running_containers() {
        let text = quoted(Duration::from_secs(600));
        assert!(
            text.contains("== etcd, which does not run") && text.contains("\nb\nc\nd\nunknown flag: --x[1m\n"),
            "{text}"
        );
        assert!(!text.contains("the first try") && !text.contains("fine"), "{text}");
    }

    #[test]
    fn diagnostics_quote_logs_of_a_recently_restarted_container() {
        let text = quoted(Duration::from_secs(20));
        assert!(text.contains("== kube-scheduler, which was restarted") && text.contains("the first try"), "{text}");
        assert!(!text.contains("fine"), "{text}");
    }

    /// What the script prints for an etcd that does not run and a scheduler that does. The first log of both was
    /// written to before this time.
    fn quoted(earlier: Duration) -> String {
        let dir = tempfile::tempdir().unwrap_or_else(|e| panic!("{e}"));
        let logs = dir.path().join("pods");
        for (container, lines) in [("etcd", "a\nb\nc\nd\nunknown flag: --x\u{1b}[1m\n"), ("kube-scheduler", "fine\n")] {
            let pod = logs.join(format!("kube-system_{container}-cp1_uid/{container}"));
            fs::create_dir_all(&pod)
                .and_then(|()| fs::write(pod.join("0.log"), "the first try\n"))
                .unwrap_or_else(|e| panic!("{e}"));
            let last = pod.join("1.log");
            fs::write(&last, lines).unwrap_or_else(|e| panic!("{e}"));
            if container == "etcd" {
                fs::write(pod.join("2.log"), "").unwrap_or_else(|e| panic!("{e}"));
            }
            let old = fs::File::open(pod.join("0.log"));
            let before = std::time::SystemTime::now() - earlier;
            old.and_then(|f| f.set_modified(before)).unwrap_or_else(|e| panic!("{e}"));
        }
        // A `ctr` that lists one container of each name. Only the container of the scheduler runs.
        let ctr = "#!/bin/sh\ncase \"$*\" in\n*'tasks ls'*) echo 'id-kube-scheduler 7 RUNNING'; echo 'id-etcd 8 STOPPED' ;;\n\
                   *kube-scheduler*) echo id-kube-scheduler ;;\n*etcd*) echo id-etcd ;;\nesac\n";
        let program = dir.path().join("ctr");
        fs::write(&program, ctr)
            .and_then(|()| fs::set_permissions(&program, fs::Permissions::from_mode(0o755)))
            .unwrap_or_else(|e| panic!("{e}"));
        let path = format!("{}:{}", dir.path().display(), std::env::var("PATH").unwrap_or_default());
        let output = std::process::Command::new("sh")
            .args(["-c", Script::Why.text(), "sh"])
            .arg(&logs)
            .env("PATH", path)
            .output();
        String::from_utf8_lossy(&output.unwrap_or_else(|e| panic!("{e}")).stdout).into_owned()
    }
}
