//! `node drain` and `node uncordon`, while a client requests a workload.

use super::harness::{Lab, stdout};
use super::load::{kubectl, watched};

fn is_cordoned(lab: &Lab) -> bool {
    kubectl(lab, "get node w2 -o 'jsonpath={.spec.unschedulable}'").trim() == "true"
}

pub fn worker_is_taken_out_and_returns(lab: &Lab) {
    let (inventory, watcher) = (lab.inventory(), watched(lab));

    lab.done(&["node", "drain", "w2", "--reason", "the memory is replaced", "-y", "-i", &inventory]);
    assert_eq!(kubectl(lab, "get pods -l app=web --field-selector spec.nodeName=w2 -o name").trim(), "");

    let applied = lab.applied();
    assert!(is_cordoned(lab) && applied.contains("provision node uncordon w2"), "{applied}");
    let status = stdout(&lab.provision(&["status", "-i", &inventory]));
    assert!(status.contains("taken out by ") && status.contains(": the memory is replaced"), "{status}");

    lab.done(&["node", "uncordon", "w2", "-y", "-i", &inventory]);
    assert!(!is_cordoned(lab));
    watcher.end();
}
