//! What the script around `kubeadm upgrade` does besides that command.

use provision::core::version::SKIPS_ADDONS_SINCE;
use provision::host::Script;

use super::scratch_host::{on_scratch_host, text};

/// Runs the script with a kubeadm that takes this many seconds, and then `after`.
fn upgrade(seconds: u32, before: &str, after: &str) -> String {
    let test = format!(
        "write /usr/local/bin/kubeadm '#!/bin/sh\n[ \"$3\" = phase ] || sleep {seconds}'; write /usr/local/bin/crictl
        write /usr/local/bin/kubectl '#!/bin/sh\necho \"$*\" >>/run/requests; echo pod/same'
        chmod +x /usr/local/bin/*; : >/run/requests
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
    assert_eq!(upgrade(12, "", "cat /run/requests"), format!("{list}{ROLLOUT}{list}"));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn only_the_newest_copy_of_etcd_that_kubeadm_has_made_stays() {
    let copies = "for name in kubeadm-backup-etcd-2026-02-03 kubeadm-backup-etcd-2026-10-06 kubeadm-backup-etcd-2026-04-07 own; do
        write /etc/kubernetes/tmp/$name/db; done";
    assert_eq!(upgrade(0, copies, "ls /etc/kubernetes/tmp"), "kubeadm-backup-etcd-2026-10-06\nown\n");
}

/// What the script prints, and then the commands of kubeadm and the waits for CoreDNS, in their order. A request of
/// kubectl fails if it has the word `failing`.
fn commands(arguments: &str, replaces_dns: bool, failing: &str) -> String {
    let test = format!(
        "write /usr/local/bin/kubeadm '#!/bin/sh\necho \"$*\" >>/run/commands; ! {replaces_dns} || echo pod/new >/run/pods'
        write /usr/local/bin/kubectl '#!/bin/sh
        case $* in
        *get?pods*) [ {failing} != get ] && cat /run/pods ;;
        *) echo \"$*\" >>/run/commands; [ {failing} != \"$3\" ] ;;
        esac'
        write /usr/local/bin/crictl; chmod +x /usr/local/bin/*; echo pod/old >/run/pods
        run \"$UPGRADE\" {arguments}
        cat /run/commands"
    );
    on_scratch_host(&[("UPGRADE", &text(Script::KubeadmUpgrade))], &test)
}

const OTHERS: &str = "upgrade node --skip-phases=preflight,addon/kube-proxy\n";
const ROLLOUT: &str = "-n kube-system rollout status deployment/coredns --timeout=60s\n";
const ENDING: &str = "-n kube-system wait --for=delete --timeout=15s pod/old\n";
const PROXY: &str = "upgrade node phase addon kube-proxy\n";

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn kube_proxy_is_upgraded_only_after_the_old_pods_of_coredns_have_ended() {
    let plane = format!("node v1.{SKIPS_ADDONS_SINCE}.2 cp3 '' '' '' '' rest");
    assert_eq!(commands(&plane, true, "none"), format!("{OTHERS}{ROLLOUT}{ENDING}{PROXY}"));
    assert_eq!(commands(&plane, false, "none"), format!("{OTHERS}{ROLLOUT}{PROXY}"));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn coredns_that_is_not_seen_to_settle_is_reported_and_stops_nothing() {
    let (plane, said) = ("node v1.36.2 cp3 '' '' '' '' rest", "[provision] CoreDNS has not settled\n");
    for failing in ["rollout", "wait"] {
        assert_eq!(commands(plane, true, failing), format!("{said}{OTHERS}{ROLLOUT}{ENDING}{PROXY}"), "{failing}");
    }
    assert_eq!(commands(plane, true, "get"), format!("{said}{OTHERS}{ROLLOUT}{PROXY}"));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn kubeadm_runs_once_on_a_worker_without_one_of_the_addons_and_before_it_has_their_phases() {
    let older = format!("node v1.{}.9 cp3 '' '' '' '' all", SKIPS_ADDONS_SINCE - 1);
    for (arguments, expected) in [
        ("node v1.36.2 '' '' '' '' '' all", "upgrade node\n"),
        ("node v1.36.2 cp3 '' '' '' addon/kube-proxy all", "upgrade node --skip-phases=addon/kube-proxy\n"),
        ("node v1.36.2 cp3 '' '' '' addon/coredns all", "upgrade node --skip-phases=addon/coredns\n"),
        (&older, "upgrade node\n"),
    ] {
        assert_eq!(commands(arguments, true, "none"), expected, "{arguments}");
    }
}
