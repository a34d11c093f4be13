//! The scripts for SELinux in a mount namespace. The kernel of the tests has no active SELinux: a file takes the place of
//! its mode, and a script that of restorecon.

use provision::host::{Command, Query, Script};

const HOST: &str = r#"
mount -t tmpfs none /sys/fs; mount -t tmpfs none /usr/local/sbin
mkdir /sys/fs/selinux; echo 0 >/sys/fs/selinux/enforce
mkdir -p etc/selinux; cp -a /etc/alternatives etc; mount --bind etc /etc
printf '# comment\nSELINUX=permissive\nSELINUXTYPE=targeted\n' | tee original >/etc/selinux/config
cat >/usr/local/sbin/restorecon <<'END'
#!/bin/sh
case " $* " in *' -n '*) [ -s labelled ] || echo 'Would relabel /usr/local/bin/kubelet' ;; *) echo "$*" >>labelled ;; esac
END
chmod +x /usr/local/sbin/restorecon
set +e
"#;

/// Runs shell lines on a permissive host, with the scripts in the files `set` and `probe`.
fn on_host(lines: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("set"), &Command::script(Script::SetSelinux, &[]).argv[2]).unwrap();
    std::fs::write(dir.path().join("probe"), Query::Selinux.text()).unwrap();
    let mut sh = std::process::Command::new("unshare");
    sh.args(["--mount", "sh", "-ec", &format!("{HOST}{lines}")]).env("PATH", "/usr/local/sbin:/usr/bin:/bin");
    let out = sh.current_dir(dir.path()).output().unwrap();
    assert!(out.status.success(), "this test needs root: {}", String::from_utf8_lossy(&out.stderr));
    String::from_utf8(out.stdout).unwrap()
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn selinux_mode_and_labels_are_set_and_the_configuration_is_restored() {
    assert_eq!(on_host("sh probe enforcing").lines().count(), 4);
    let set = "sh set enforcing && sh set enforcing && sh probe enforcing";
    let said = on_host(&format!("{set} && cat /sys/fs/selinux/enforce /etc/selinux/config"));
    assert_eq!(said, "1\n# comment\nSELINUX=enforcing\nSELINUXTYPE=targeted\n");
    // The programs get their labels, and so does every file that is installed from then on.
    let labelled = on_host(&format!("{set} && cat labelled"));
    assert!(labelled.contains("/usr/local/sbin/runc") && labelled.contains("-- /etc/selinux/config"), "{labelled}");
    assert!(labelled.contains(" /etc/selinux/\n"), "its directory gets a label too: {labelled}");
    let restored = "sh set && cmp original /etc/selinux/config && ls -A /etc/provision /etc/selinux";
    assert_eq!(on_host(&format!("{set} && {restored}")), "/etc/provision:\n\n/etc/selinux:\nconfig\n");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn host_without_selinux_or_restorecon_is_not_changed() {
    for missing in ["/sys/fs/selinux/enforce", "/usr/local/sbin/restorecon"] {
        let unchanged = "cmp original /etc/selinux/config && [ ! -e /etc/provision ]";
        on_host(&format!("rm {missing}; ! sh probe permissive && ! sh set enforcing && {unchanged}"));
    }
}
