//! The addons of kubeadm are lost.

use super::harness::{Lab, concurrently, stderr, stdout};
use super::load::kubectl;

/// A cluster without DNS and without kube-proxy is not healthy, and `apply` repairs both.
pub fn are_missed_and_repaired(lab: &Lab) {
    println!("-- no DNS and no kube-proxy");
    kubectl(lab, "-n kube-system scale deployment coredns --replicas=0");
    kubectl(lab, "-n kube-system delete daemonset kube-proxy");
    concurrently(&[&|| status_names_both(lab), &|| plan_has_changes(lab)]);

    lab.applied();
    kubectl(lab, "-n kube-system rollout status daemonset/kube-proxy --timeout=120s");
    super::dns::has_entry(lab);
    lab.done(&["status", "-i", &lab.inventory()]);
}

fn status_names_both(lab: &Lab) {
    let out = lab.provision(&["status", "-i", &lab.inventory()]);
    let said = stdout(&out);
    print!("{said}");
    assert!(out.status.code() == Some(1) && said.contains("NOT HEALTHY"), "{said}{}", stderr(&out));
    assert!(said.to_lowercase().contains("coredns") && said.contains("kube-proxy"), "{said}");
}

fn plan_has_changes(lab: &Lab) {
    let (code, steps) = lab.plan();
    assert_eq!(code, 2, "{steps:#?}");
}
