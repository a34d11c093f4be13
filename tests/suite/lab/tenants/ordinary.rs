//! Ordinary applications leave a node as they would with `kubectl drain`, and the hint of each stop works.

use chrono::{SecondsFormat, TimeDelta, Utc};

use super::{KUBECTL, POLICIES_SINCE};
use crate::lab::harness::{Lab, patience, stderr, stdout};
use crate::lab::load::kubectl;
use crate::lab::network::{changed, table};
use crate::lab::release;
use crate::lab::watcher::{Watcher, applications};

pub fn are_drained(lab: &Lab) {
    assert!(release::minor(lab) >= POLICIES_SINCE, "this scenario needs ValidatingAdmissionPolicy");
    arrive(lab);
    let watcher = Watcher::start(lab);

    pinned_pod_refuses_the_plan(lab);
    closed_budget_stops_the_drain_after_the_others_have_moved(lab);
    node_is_taken_out_with_fewer_pods(lab);
    node_without_a_kubelet_reboots(lab, &watcher);

    leave(lab);
    watcher.end();
}

fn own(lab: &Lab, line: &str) -> String {
    kubectl(lab, &format!("-n ordinary {line}"))
}

fn leave(lab: &Lab) {
    kubectl(lab, "delete --ignore-not-found validatingadmissionpolicybinding,validatingadmissionpolicy ordinary");
    own(lab, "delete deployments,statefulsets,poddisruptionbudgets,services,pods --all");
}

fn arrive(lab: &Lab) {
    lab.exec("cp1", &format!("{KUBECTL} create namespace ordinary"));
    leave(lab);

    kubectl(lab, "cordon w1");
    own(lab, &format!("create --validate=false -f - <<'EOF'\n{}\nEOF", include_str!("ordinary.yaml")));
    lab.until("cp1", "the pods", 120, &format!("[ $({KUBECTL} -n ordinary get pods | grep -cE ' (1/1|2/2) ') = 7 ]"));
    kubectl(lab, "uncordon w1");
    applications::create(lab);

    // What a run leaves that is killed in its drain.
    let released = r#"s|"pod-template-hash":|"provision.dev/released":|; s|"controller": true|"controller": false|"#;
    own(lab, &format!("get pods -l app=share -o json | sed '{released}' | {KUBECTL} replace -f -"));

    own(lab, "scale deployment/spread --replicas=6");
    own(lab, "rollout status deployment/spread deployment/share --timeout=120s");
}

/// Drains w2 in a window of two hours. Returns all output, if the command ends with this exit code.
fn drain(lab: &Lab, code: i32, more: &[&str]) -> String {
    let limit = format!("drain = {{ timeout_s = {} }}", patience(45).as_secs());
    let inventory = changed(lab, "ordinary.toml", |all| drop(all.insert("upgrade".into(), table(&limit).into())));
    let end = (Utc::now() + TimeDelta::hours(2)).to_rfc3339_opts(SecondsFormat::Secs, true);

    let command = ["node", "drain", "w2", "--reason", "a test", "--window-end", &end, "-i", &inventory];
    let out = lab.provision(&[&command[..], more].concat());
    let printed = stdout(&out) + &stderr(&out);
    assert_eq!(out.status.code(), Some(code), "{printed}");
    printed
}

fn assert_has(printed: &str, parts: &[&str]) {
    for part in parts {
        assert!(printed.contains(part), "`{part}` is missing:\n{printed}");
    }
}

fn pods_on_w2(lab: &Lab) -> String {
    own(lab, "get pods --field-selector spec.nodeName=w2 -o 'jsonpath={.items[*].metadata.labels.app}'")
}

fn pinned_pod_refuses_the_plan(lab: &Lab) {
    println!("-- the plan");
    let plan = drain(lab, 5, &["--dry-run"]);
    assert_has(
        &plan,
        &[
            "deployment/pinned on w2 would stay down: its template names the node",
            "poddisruptionbudget/ask-first on w2 blocks the drain",
            "deployment/leader on w2 may pause",
            "deployment/fixed on w2 pauses: it has one replica, and the API refuses",
            "deployment/spread on w2 runs with fewer pods",
            "remove `nodeName` from the template",
        ],
    );
    assert!(!plan.contains("poddisruptionbudget/pending") && !plan.contains("poddisruptionbudget/share"), "{plan}");

    own(lab, r#"patch deployment pinned -p '{"spec":{"template":{"spec":{"nodeName":null}}}}'"#);
    own(lab, "rollout status deployment/pinned --timeout=120s");
}

fn closed_budget_stops_the_drain_after_the_others_have_moved(lab: &Lab) {
    println!("-- the drain stops at the closed budget");
    let guarded = || own(lab, "get pods -l app=ask-first -o 'jsonpath={.items[*].metadata.uid}'");
    let before = guarded();

    let printed = drain(lab, 1, &["-y"]);
    assert_has(
        &printed,
        &[
            "Worst case: ordinary/queue-0 on w2",
            "is evicted before another pod is ready: that pod runs and waits",
            "budget ordinary/ask-first allows no disruption",
            "allow one disruption in the budget",
        ],
    );
    assert_eq!(guarded(), before);
    let left = pods_on_w2(lab);
    assert!(["queue", "leader", "pending", "share", "fixed"].iter().all(|name| !left.contains(name)), "{left}");

    own(lab, r#"patch poddisruptionbudget ask-first -p '{"spec":{"maxUnavailable":1}}'"#);
}

fn node_is_taken_out_with_fewer_pods(lab: &Lab) {
    println!("-- the drain ends");
    let printed = drain(lab, 0, &["-y"]);
    assert_has(&printed, &["spread on w2 runs with fewer pods", "ordinary/deployment/tolerant have returned to w2"]);
    assert_eq!(pods_on_w2(lab), "tolerant");

    lab.done(&["node", "uncordon", "w2", "-y", "-i", &lab.inventory()]);
    own(lab, "rollout status deployment/spread --timeout=120s");
}

fn node_without_a_kubelet_reboots(lab: &Lab, watcher: &Watcher<'_>) {
    println!("-- the reboot of a node whose kubelet is dead");
    watcher.expect_failure_of("w2");
    lab.must("w2", "systemctl stop kubelet");
    kubectl(lab, "wait node/w2 --for=condition=Ready=Unknown --timeout=180s");

    let before = lab.pid("w2");
    lab.done(&["node", "reboot", "w2", "-y", "-i", &lab.inventory()]);
    assert_ne!(lab.pid("w2"), before);
    own(lab, "rollout status deployment/spread --timeout=120s");
}
