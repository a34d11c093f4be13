//! A worker loses its power while the other one is drained.

use std::process::Stdio;

use chrono::Utc;

use super::harness::{Lab, stderr, wait_for};
use super::load::{ask, kubectl};
use super::watcher::{Watcher, applications};

const KUBECTL: &str = "kubectl --kubeconfig /etc/kubernetes/admin.conf";

pub fn drain_is_taken_back_when_the_other_worker_is_lost(lab: &Lab) {
    spread_pair(lab);
    let watcher = Watcher::start(lab);

    let drain = ["node", "drain", "w2", "--reason", "a test", "-y", "-i", &lab.inventory()];
    let child = lab.command(&drain).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    lab.until(
        "cp1",
        "the cordon",
        120,
        &format!("{KUBECTL} get node w2 -o 'jsonpath={{.spec.unschedulable}}' | grep true"),
    );
    let cut = Utc::now();
    watcher.power_off("w1");

    let out = child.wait_with_output().unwrap();
    let (printed, ended) = (stderr(&out), Utc::now());
    lab.write_down(&drain, &out, (ended - cut).to_std().unwrap());
    println!("{printed}   ended {} s after the power cut", (ended - cut).num_seconds());

    assert_eq!(out.status.code(), Some(1), "{printed}");
    assert!(printed.contains("w1 is not Ready") && printed.contains("w2 is schedulable again"), "{printed}");
    let lasted = (ended - cut).num_seconds();
    let reported = reported_downtime(&printed, "watched/deployment/pair");
    // The last sign of w1 is up to 10 s older than the cut, and the pod on w2 served for some seconds after it.
    assert!((lasted - 30..=lasted + 12).contains(&reported), "{reported} s are reported of {lasted} s");

    // Kubernetes replaces the pods of a lost node only after five minutes.
    let port = format!("{}:30082", lab.address("w2")).parse().unwrap();
    wait_for("the application whose pod was evicted", 60, || ask(port).map_err(|error| error.to_string()));

    lab.power_on("w1");
    kubectl(lab, "wait node/w1 --for=condition=Ready --timeout=180s");
    lab.done(&drain);
    lab.done(&["node", "uncordon", "w2", "-y", "-i", &lab.inventory()]);
    watcher.end();
}

/// Gives each worker one of the two replicas.
fn spread_pair(lab: &Lab) {
    applications::create(lab);
    wait_for("a replica on each worker", 120, || {
        kubectl(lab, "-n watched rollout status deployment/pair --timeout=100s");
        let places = kubectl(lab, "-n watched get pods -l app=pair -o 'jsonpath={.items[*].spec.nodeName}'");
        if places.contains("w1") && places.contains("w2") {
            return Ok(());
        }

        let pod = kubectl(lab, "-n watched get pods -l app=pair -o 'jsonpath={.items[0].metadata.name}'");
        kubectl(lab, &format!("-n watched delete pod {pod}"));
        Err(places)
    });
}

fn reported_downtime(printed: &str, application: &str) -> i64 {
    let (_, rest) = printed.split_once(&format!("{application} for at least ")).expect(printed);
    rest.split(' ').next().unwrap().parse().unwrap()
}
