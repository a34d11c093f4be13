//! What the script around `kubeadm upgrade` does besides that command.

use provision::host::Script;

use super::scratch_host::{on_scratch_host, text};

/// Runs the script with a kubeadm that takes this many seconds, and then `after`.
fn upgrade(seconds: u32, before: &str, after: &str) -> String {
    let test = format!(
        "write /usr/local/bin/kubeadm '#!/bin/sh\nsleep {seconds}'; write /usr/local/bin/crictl
        write /usr/local/bin/kubectl '#!/bin/sh\necho \"$*\" >>/run/requests'; chmod +x /usr/local/bin/*; : >/run/requests
        {before}
        run \"$UPGRADE\" node v1.36.2 cp2 '' '' '' '' all
        {after}"
    );
    on_scratch_host(&[("UPGRADE", &text(Script::KubeadmUpgrade))], &test)
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn lease_of_a_control_plane_is_renewed_while_kubeadm_and_its_kubelet_run() {
    let requests =
        upgrade(14, "systemctl start kubelet", "cp /run/requests then; sleep 11; cmp then /run/requests; cat then");
    assert!(requests.contains("-n kube-node-lease patch lease cp2") && requests.contains("renewTime"), "{requests}");

    assert_eq!(upgrade(12, "", "cat /run/requests"), "");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn only_the_newest_copy_of_etcd_that_kubeadm_has_made_stays() {
    let copies = "for name in kubeadm-backup-etcd-2026-02-03 kubeadm-backup-etcd-2026-10-06 kubeadm-backup-etcd-2026-04-07 own; do
        write /etc/kubernetes/tmp/$name/db; done";
    assert_eq!(upgrade(0, copies, "ls /etc/kubernetes/tmp"), "kubeadm-backup-etcd-2026-10-06\nown\n");
}
