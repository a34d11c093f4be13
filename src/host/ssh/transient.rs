//! Runs long commands as transient systemd units, so that they continue when the connection is lost.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::core::escape::shell_line;
use crate::host::Command;

/// Starts or follows a unit, waits for its end, and returns its output and exit status.
///
/// `$1` unit, `$2` id of this call, `$3` `start` or `follow`, `$4` the command as a line for the shell.
///
/// - The command and its input are kept in files (0600) on tmpfs until the command ends. They are not part of the unit,
///   because systemd cannot read a unit with a command of several lines again (`daemon-reload`).
/// - A call with the id of the last start only follows the unit. This is how provision continues after a broken
///   connection.
/// - A unit that an earlier, interrupted `provision` started is followed too, or its result is returned. It is never
///   started twice, because two runs of kubeadm at the same time on one host both fail.
/// - A unit whose result was read has ended, even if systemd still reports it as active for a moment. systemd accepts
///   no new unit with a name that is still loaded, so the script waits until the name is free.
/// - The script continues when `provision` is killed. Therefore a result counts as read only if it could be written to
///   the connection.
/// - `follow` starts nothing: a host that was rebooted while the command ran has neither the state nor the input of the
///   command.
const SCRIPT: &str = include_str!("transient.sh");

/// Returns a new id for a call. Ids differ even when calls follow each other at once.
pub(super) fn new_id() -> String {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let nanoseconds = chrono::Utc::now().format("%f");
    format!("{}-{nanoseconds}-{}", crate::core::new_operation_id(), CALLS.fetch_add(1, Ordering::Relaxed))
}

/// What a call may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// Start the unit, or follow it if it exists.
    Start,
    /// Only follow the unit, which was started before the connection was lost.
    Follow,
}

/// Returns the remote command line for a command that runs as a unit.
pub(super) fn line(command: &Command, unit: &str, id: &str, mode: Mode) -> String {
    let mode = match mode {
        Mode::Start => "start",
        Mode::Follow => "follow",
    };
    let words: Vec<String> = env_words(command).iter().chain(&command.argv).cloned().collect();
    // The command replaces the shell that reads this line.
    let run = format!("exec {}", shell_line(&words));
    shell_line(&["sh", "-c", SCRIPT, "sh", unit, id, mode, &run])
}

/// Returns `env -u NAME ... K=V ...`, which gives the command its variables.
pub(super) fn env_words(command: &Command) -> Vec<String> {
    let ignored = command.ignored_variables().iter().flat_map(|name| ["-u", name]);
    let set = command.env.iter().map(|(key, value)| format!("{key}={value}"));
    std::iter::once("env").chain(ignored).map(str::to_owned).chain(set).collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;
    use std::path::Path;

    use super::*;

    #[test]
    fn only_a_command_of_the_site_gets_the_proxy_of_its_host() -> std::io::Result<()> {
        for (script, wanted) in [(crate::host::Script::Kubeadm, ""), (crate::host::Script::Hook, "proxy\n")] {
            let words = env_words(&Command::script(script, &[]));
            let mut env = std::process::Command::new("env");
            let out = env.args(words).args(["printenv", "https_proxy"]).env("https_proxy", "proxy").output()?;
            assert_eq!(String::from_utf8_lossy(&out.stdout), wanted);
        }
        Ok(())
    }

    /// Imitates systemd: a unit is active for a moment after its command has ended, and loaded for another moment.
    /// `systemd-run` refuses the name of a loaded unit, and settings with line breaks.
    const SYSTEMCTL: &str = r#"#!/bin/sh
case "$1 $3" in
"show ActiveState") [ -e "$LAB/alive" ] && echo deactivating || echo inactive ;;
"show LoadState") [ -e "$LAB/known" ] && echo loaded || echo not-found ;;
esac
"#;
    const SYSTEMD_RUN: &str = r#"#!/bin/sh
[ ! -e "$LAB/known" ] || { echo "Unit was already loaded" >&2; exit 1; }
[ "$(printf %s "$*" | wc -l)" = 0 ] || { echo "Missing '='" >&2; exit 1; }
while [ "$1" != sh ]; do shift; done
: >"$LAB/alive"; : >"$LAB/known"
"$@"
(sleep 0.3; rm -f "$LAB/alive"; sleep 0.3; rm -f "$LAB/known") >/dev/null 2>&1 &
"#;

    fn shims(dir: &Path) -> std::io::Result<()> {
        for (name, text) in [("systemctl", SYSTEMCTL), ("systemd-run", SYSTEMD_RUN)] {
            std::fs::write(dir.join(name), text)?;
            std::fs::set_permissions(dir.join(name), std::fs::Permissions::from_mode(0o755))?;
        }
        Ok(())
    }

    fn script(dir: &Path, id: &str, words: &[&str]) -> std::process::Command {
        let script = SCRIPT.replace("d=/run/provision", &format!("d={}", dir.join("run").display()));
        let path = format!("{}:{}", dir.display(), std::env::var("PATH").unwrap_or_default());
        let args = ["-c", &script, "sh", "u", id, "start", &shell_line(words)];
        let mut command = std::process::Command::new("sh");
        command.args(args).env("PATH", path).env("LAB", dir).stdin(std::process::Stdio::null());
        command
    }

    fn call(dir: &Path, id: &str, words: &[&str]) -> std::io::Result<String> {
        let out = script(dir, id, words).output()?;
        Ok(String::from_utf8_lossy(&out.stdout).into_owned() + &String::from_utf8_lossy(&out.stderr))
    }

    #[test]
    fn call_ids_are_unique() {
        let ids: std::collections::HashSet<String> = (0..1000).map(|_| new_id()).collect();
        assert_eq!(ids.len(), 1000);
    }

    #[test]
    fn second_command_runs_while_the_unit_of_the_first_is_still_loaded() -> std::io::Result<()> {
        let dir = tempfile::tempdir()?;
        shims(dir.path())?;
        assert_eq!(call(dir.path(), "1", &["echo", "one"])?, "one\n");
        assert_eq!(call(dir.path(), "2", &["echo", "two"])?, "two\n");
        // A repeated call follows the last unit and does not run the command again.
        assert_eq!(call(dir.path(), "2", &["echo", "three"])?, "two\n");
        Ok(())
    }

    #[test]
    fn result_that_was_not_marked_as_read_is_returned_to_the_next_call() -> std::io::Result<()> {
        let dir = tempfile::tempdir()?;
        shims(dir.path())?;
        assert_eq!(call(dir.path(), "1", &["echo", "one"])?, "one\n");
        std::fs::remove_file(dir.path().join("run/u.seen"))?;
        assert_eq!(call(dir.path(), "2", &["echo", "two"])?, "one\n");
        Ok(())
    }

    #[test]
    fn result_of_a_killed_run_is_returned_to_the_next_run() -> std::io::Result<()> {
        let dir = tempfile::tempdir()?;
        shims(dir.path())?;
        let mut killed = script(dir.path(), "1", &["echo", "one"]).stdout(std::process::Stdio::piped()).spawn()?;
        drop(killed.stdout.take());
        killed.wait()?;
        assert_eq!(call(dir.path(), "2", &["echo", "two"])?, "one\n");
        Ok(())
    }

    #[test]
    fn transient_unit_runs_commands_with_line_breaks_and_variables() -> std::io::Result<()> {
        let dir = tempfile::tempdir()?;
        shims(dir.path())?;
        let text = "for i in 1 2; do\n    echo \"$i ${HOME:+home} '$1'\"\ndone";
        assert_eq!(call(dir.path(), "1", &["sh", "-c", text, "sh", "a b"])?, "1 home 'a b'\n2 home 'a b'\n");
        let left: Vec<_> =
            std::fs::read_dir(dir.path().join("run"))?.map(|e| e.map(|e| e.file_name())).collect::<Result<_, _>>()?;
        assert!(!left.iter().any(|f| f == "u.run" || f == "u.in"), "{left:?}");
        Ok(())
    }

    #[test]
    fn command_in_a_transient_unit_replaces_its_shell() {
        let command = Command::new(["sh", "-c", "echo $1", "sh", "it's"]).env("A", "b c");
        let line = line(&command, "u", "id", Mode::Start);
        assert!(line.contains(" sh u id start 'exec env ") && line.contains("A=b c"), "{line}");
    }
}
