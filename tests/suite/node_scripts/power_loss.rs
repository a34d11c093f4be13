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
#[ignore = "needs root or packages: tests/run --cluster"]
fn imported_image_is_complete_after_a_power_loss() {
    let report = run("store_image; start_containerd; import; power_loss; start_containerd; report");
    assert_eq!(report, "listed 1: lower upper\n");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn image_is_imported_without_tar_and_with_the_programs_of_busybox() {
    let report = run("store_image; start_containerd; echo 'exit 127' >tar; chmod +x tar
        for p in cat head od stat sync sha256sum; do ln -s /bin/busybox $p; done
        import; report");
    assert_eq!(report, "listed 1: lower upper\n");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn image_is_unpacked_again_after_a_power_loss_during_its_import() {
    // Any other process may write the files to disk, so the test empties them itself.
    let report = run("store_image; start_containerd; import_until_killed
        power_loss; truncate -s 0 /var/lib/containerd/*.overlayfs/snapshots/*/fs/*
        start_containerd; report; import; report");
    assert_eq!(report, "listed 0: \nlisted 1: lower upper\n");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn files_of_kubeadm_are_complete_after_a_power_loss() {
    let content = run(r#"mkdir /var/lib/kubelet
        echo 'cat >"$1"' >kubeadm; chmod +x kubeadm
        echo settings | sh -c "$KUBEADM" sh /var/lib/kubelet/config.yaml
        echo recorded >/var/lib/marker; sync /var/lib/marker
        power_loss; cat /var/lib/marker /var/lib/kubelet/config.yaml"#);
    assert_eq!(content, "recorded\nsettings\n");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn import_fails_when_a_damaged_layer_cannot_be_removed() {
    let report = run(r#"store_image; start_containerd; import_until_killed
        echo '[ "$4" != rm ] || { echo "input/output error" >&2; exit 1; }; exec /usr/bin/ctr "$@"' >ctr; chmod +x ctr
        if import 2>&1; then echo imported; fi; report"#);
    assert_eq!(report, "input/output error\nlisted 0: lower upper\n");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn import_keeps_layers_that_a_container_uses_and_removes_a_partly_unpacked_one() {
    let snapshots = run(r#"store_image; start_containerd; import_until_killed
        snapshots() { ctr -n k8s.io snapshots "$@"; }
        lower=sha256:$(digest lower.tar)
        upper=$(snapshots ls | awk -v parent="$lower" '$2 == parent { print $1 }')
        snapshots prepare container "$lower"
        snapshots prepare "extract-1-abcd $upper" "$lower"
        import; report; snapshots ls | sed -n 's/^\(container\|extract\).*/\1/p'"#);
    assert_eq!(snapshots, "listed 1: lower upper\ncontainer\n");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn kubeadm_succeeds_when_the_kubelet_removes_a_file_before_it_is_written_to_disk() {
    let output = run(r#"mkdir -p /var/lib/kubelet/pki; touch /var/lib/kubelet/pki/new.pem
        echo 'exit 0' >kubeadm
        echo 'rm -f /var/lib/kubelet/pki/new.pem; exec /usr/bin/sync "$@"' >sync; chmod +x kubeadm sync
        sh -c "$KUBEADM" && echo removed file
        touch /var/lib/kubelet/config.yaml; echo 'exit 1' >sync
        sh -c "$KUBEADM" || echo failed disk"#);
    assert_eq!(output, "removed file\nfailed disk\n");
}
