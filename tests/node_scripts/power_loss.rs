//! A power loss on a real ext4 file system: files that were not written to disk are empty afterwards.

use std::process::Command;

use provision::host::{Probe, Script, script};

/// Runs shell lines after `power_loss.sh`, and returns their output.
fn run(lines: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    let out = Command::new("timeout")
        .args(["--signal=KILL", "300", "unshare", "--mount", "--pid", "--kill-child", "--mount-proc", "sh", "-c"])
        .arg([include_str!("power_loss.sh"), lines].concat())
        .envs([("IMPORT", Script::Import.text()), ("KUBEADM", Script::Kubeadm.text())])
        .env("PROBE", script::render(&[Probe::Images]))
        .env("PATH", format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", dir.path().display()))
        .current_dir(&dir)
        .output()
        .unwrap();
    assert!(out.status.success(), "this test needs root, loop devices, e2fsprogs and containerd: {out:?}");
    String::from_utf8(out.stdout).unwrap()
}

#[test]
fn imported_image_is_complete_after_a_power_loss() {
    let report = run("store_image; start_containerd; import; power_loss; start_containerd; report");
    assert_eq!(report, "listed 1: lower upper\n");
}

#[test]
fn image_is_unpacked_again_after_a_power_loss_during_its_import() {
    // The script is killed when containerd has unpacked the image. Any other process may write the files to disk, so the
    // test empties them itself.
    let report = run(r#"store_image; start_containerd
        echo '/usr/bin/ctr "$@"; [ "$4" != import ] || kill -9 $PPID' >ctr; chmod +x ctr
        import || rm ctr
        power_loss; truncate -s 0 /var/lib/containerd/*.overlayfs/snapshots/*/fs/*
        start_containerd; report; import; report"#);
    assert_eq!(report, "listed 0: \nlisted 1: lower upper\n");
}

#[test]
fn files_of_kubeadm_are_complete_after_a_power_loss() {
    let content = run(r#"mkdir /var/lib/kubelet
        echo 'cat >"$1"' >kubeadm; chmod +x kubeadm
        echo settings | sh -c "$KUBEADM" sh /var/lib/kubelet/config.yaml
        echo recorded >/var/lib/marker; sync /var/lib/marker
        power_loss; cat /var/lib/marker /var/lib/kubelet/config.yaml"#);
    assert_eq!(content, "recorded\nsettings\n");
}
