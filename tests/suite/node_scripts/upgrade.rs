//! What the script around `kubeadm upgrade` does besides that command.

use provision::host::Script;

use super::scratch_host::{on_scratch_host, text};

/// Runs the script with a kubeadm that takes this many seconds, and then `after`.
fn upgrade(seconds: u32, before: &str, after: &str) -> String {
    let test = format!(
        "write /usr/local/bin/kubeadm '#!/bin/sh\n[ \"$3\" = phase ] || sleep {seconds}'; write /usr/local/bin/crictl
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

    let list = "--kubeconfig /etc/kubernetes/admin.conf --request-timeout=20s -n kube-system get pods -l k8s-app=kube-dns -o name\n";
    let rollout = "-n kube-system rollout status deployment/coredns --timeout=60s\n";
    assert_eq!(upgrade(12, "", "cat /run/requests"), format!("{list}{rollout}{list}"));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn only_the_newest_copy_of_etcd_that_kubeadm_has_made_stays() {
    let copies = "for name in kubeadm-backup-etcd-2026-02-03 kubeadm-backup-etcd-2026-10-06 kubeadm-backup-etcd-2026-04-07 own; do
        write /etc/kubernetes/tmp/$name/db; done";
    assert_eq!(upgrade(0, copies, "ls /etc/kubernetes/tmp"), "kubeadm-backup-etcd-2026-10-06\nown\n");
}

/// The commands of kubeadm and the waits for CoreDNS, in their order. The waits end with this exit status.
fn commands(arguments: &str, replaces_dns: bool, status: u8) -> String {
    let test = format!(
        "write /usr/local/bin/kubeadm '#!/bin/sh\necho \"$*\" >>/run/commands; ! {replaces_dns} || echo pod/new >/run/pods'
        write /usr/local/bin/kubectl '#!/bin/sh
        case $* in
        *get?pods*) cat /run/pods ;;
        *) echo \"$*\" >>/run/commands; exit {status} ;;
        esac'
        write /usr/local/bin/crictl; chmod +x /usr/local/bin/*; echo pod/old >/run/pods
        run \"$UPGRADE\" {arguments}
        cat /run/commands"
    );
    on_scratch_host(&[("UPGRADE", &text(Script::KubeadmUpgrade))], &test)
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn kube_proxy_is_upgraded_only_after_the_old_pods_of_coredns_have_ended() {
    let (plane, proxy) = ("node v1.36.2 cp3 '' '' '' '' rest", "upgrade node phase addon kube-proxy\n");
    let others = "upgrade node --skip-phases=preflight,addon/kube-proxy\n";
    let rollout = "-n kube-system rollout status deployment/coredns --timeout=60s\n";
    let ending = "-n kube-system wait --for=delete --timeout=15s pod/old\n";

    for status in [0, 1] {
        assert_eq!(commands(plane, true, status), format!("{others}{rollout}{ending}{proxy}"));
    }
    assert_eq!(commands(plane, false, 0), format!("{others}{rollout}{proxy}"));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn kubeadm_runs_once_on_a_worker_without_one_of_the_addons_and_before_it_has_their_phases() {
    for (arguments, expected) in [
        ("node v1.36.2 '' '' '' '' '' all", "upgrade node\n"),
        ("node v1.36.2 cp3 '' '' '' addon/kube-proxy all", "upgrade node --skip-phases=addon/kube-proxy\n"),
        ("node v1.36.2 cp3 '' '' '' addon/coredns all", "upgrade node --skip-phases=addon/coredns\n"),
        ("node v1.31.9 cp3 '' '' '' '' all", "upgrade node\n"),
    ] {
        assert_eq!(commands(arguments, true, 0), expected, "{arguments}");
    }
}
