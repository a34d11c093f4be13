//! Runs scripts that process a snapshot file on a node, with `etcdutl` or with an `etcdctl` older than 3.6.

use std::time::Duration;

use super::context::Context;
use crate::core::error::Result;
use crate::host::{Command, ExitState, Output, Script};

/// The exit status of a script that finds neither `etcdutl` nor an `etcdctl` with the same functions.
const NO_ETCDUTL: u32 = 69;

/// Runs a script that may call the shell function `util`. `attempted` completes "failed to" in the error when the script
/// fails.
pub(crate) async fn snapshot_script(
    ctx: &Context,
    host: &str,
    script: Script,
    args: &[&str],
    timeout: Duration,
    attempted: &str,
) -> Result<Output> {
    let command = Command::script(script, args).timeout(timeout);
    let output = ctx.run(host, &command).await?;
    let lacks = output.exit == ExitState::Code(NO_ETCDUTL);
    output.check(host, &command, attempted).map_err(|error| {
        if !lacks {
            return error;
        }
        error.hint("install etcdutl with `provision apply`; the archive of etcd in the bundle must contain it, as upstream's does")
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;
    use std::process::Command;

    /// The exit status and the output of `util snapshot status f` when these programs are installed.
    fn status(programs: &[(&str, &str)]) -> (Option<i32>, String) {
        let dir = tempfile::tempdir().unwrap_or_else(|e| panic!("{e}"));
        for (name, text) in programs {
            let path = dir.path().join(name);
            std::fs::write(&path, format!("#!/bin/sh\n{text}\n")).unwrap_or_else(|e| panic!("{e}"));
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap_or_else(|e| panic!("{e}"));
        }
        let script = concat!(include_str!("etcd_util.sh"), "util snapshot status f\n");
        // The script must not find the etcdctl of this machine.
        std::os::unix::fs::symlink("/bin/sed", dir.path().join("sed")).unwrap_or_else(|e| panic!("{e}"));
        let out = Command::new("/bin/sh")
            .args(["-c", script])
            .env("PATH", dir.path())
            .output()
            .unwrap_or_else(|e| panic!("{e}"));
        let said = String::from_utf8_lossy(&out.stdout) + String::from_utf8_lossy(&out.stderr);
        (out.status.code(), said.into_owned())
    }

    /// An `etcdctl` of this version. It exits with 0 for any arguments, as the real one does for an unknown command.
    fn ctl(version: &str) -> String {
        format!("[ $1 = version ] && echo 'etcdctl version: {version}' && exit; echo \"etcdctl $*\"")
    }

    #[test]
    fn etcdutl_is_used_when_installed_and_an_old_etcdctl_otherwise() {
        let util = "echo \"etcdutl $*\"";
        assert_eq!(status(&[("etcdutl", util), ("etcdctl", &ctl("3.6.8"))]).1, "etcdutl snapshot status f\n");
        assert_eq!(status(&[("etcdutl", util), ("etcdctl", &ctl("3.5.21"))]).1, "etcdutl snapshot status f\n");
        assert_eq!(status(&[("etcdctl", &ctl("3.5.21"))]), (Some(0), "etcdctl snapshot status f\n".into()));
        assert_eq!(status(&[("etcdctl", &ctl("3.4.37"))]).0, Some(0));
    }

    #[test]
    fn new_etcdctl_without_etcdutl_fails_and_names_the_missing_program() {
        for version in ["3.6.8", "3.10.0", "4.0.0"] {
            let (code, said) = status(&[("etcdctl", &ctl(version))]);
            assert_eq!(code, Some(69), "{said}");
            assert!(said.contains("etcdutl is not installed") && said.contains(version), "{said}");
        }
        assert_eq!(status(&[]).0, Some(69));
    }
}
