//! A cluster whose tenants would be harmed by an upgrade.

use super::{KUBECTL, add_label, arrive, create, serve};
use crate::lab::harness::{Lab, stderr, stdout, wait_for};
use crate::lab::load::kubectl;
use crate::lab::release;

const DEAD_WEBHOOK: &str = include_str!("dead-webhook.yaml");
const REPAIR: &str = "delete validatingwebhookconfiguration left-over";

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn upgrade_takes_no_application_down() {
    let upgrade = release::upgrade_args();
    let lab = Lab::prepare_from("tenants", 1, 2, &upgrade.iter().map(String::as_str).collect::<Vec<_>>());
    for part in
        [installed, occupied, own_checks, refusals, stop_after_the_canary, stop_before_a_drain, completed, unfit_nodes]
    {
        part(&lab);
    }
}

/// The arguments for the inventory and the bundle of the next version.
fn next(lab: &Lab) -> [String; 4] {
    let [_, to] = release::upgrade();
    ["-i".into(), lab.file(&format!("{to}/inventory.toml")), "-b".into(), lab.file(&format!("{to}/bundle"))]
}

/// Runs a command that must end with this exit code and print these texts.
fn expect(lab: &Lab, command: &str, files: &[String], code: i32, texts: &[&str]) {
    let args: Vec<&str> = command.split(' ').chain(files.iter().map(String::as_str)).collect();
    let out = lab.provision(&args);
    let printed = stdout(&out) + &stderr(&out);
    assert_eq!(out.status.code(), Some(code), "{command}: {printed}");
    assert!(texts.iter().all(|text| printed.contains(text)), "{command} lacks one of {texts:?}: {printed}");
}

fn installed(lab: &Lab) {
    lab.applied();
}

fn occupied(lab: &Lab) {
    arrive(lab, ["cp1", "w1", "w2"]);
    crate::lab::upgrade::add_gates(&next(lab)[1]);
}

fn own_checks(lab: &Lab) {
    println!("-- the checks under a policy and with a dead API service");
    let current = ["-i".into(), lab.inventory()];
    expect(lab, "plan", &next(lab), 0, &["every pod needs the label owner", "verify.labels"]);
    expect(lab, "verify", &current, 1, &["every pod needs the label owner", "verify.labels"]);

    add_label(lab);
    expect(lab, "verify", &current, 0, &[]);
    assert!(!kubectl(lab, "get namespaces -o name").contains("provision-verify"));
    expect(lab, "status", &current, 0, &["API service v1beta1.custom.metrics.k8s.io is down"]);
}

fn refusals(lab: &Lab) {
    println!("-- no other node, an image that one node has, a dead webhook");
    let current = ["-i".into(), lab.inventory()];
    let tag = "ctr -n k8s.io images tag --force docker.io/library/busybox:1.36 registry.example/shop/rare:1";
    lab.must("w1", tag);
    kubectl(lab, "cordon w2");
    create(lab, include_str!("rare-image.yaml"));
    kubectl(lab, "-n shop rollout status deployment/rare --timeout=200s");
    expect(lab, "node reboot w1 --dry-run", &current, 0, &["shop/deployment/rare on w1 pauses: no other schedulable"]);

    kubectl(lab, "uncordon w2");
    expect(lab, "apply -y", &next(lab), 5, &["rare on w1 would stay down", "rare:1 is missing on w2"]);
    lab.must("w2", tag);

    create(lab, DEAD_WEBHOOK);
    expect(
        lab,
        "plan",
        &next(lab),
        5,
        &["rare on w1 would stay down", "failed calling webhook \"policy.example.com\""],
    );
    expect(lab, "status", &current, 0, &["webhook left-over refuses requests"]);
    kubectl(lab, REPAIR);

    // Jobs have a deadline, so this quota is full with the seven other pods.
    kubectl(lab, "-n shop create quota full --hard=pods=7 --scopes=NotTerminating");
    lab.until("cp1", "the quota", 30, &format!("{KUBECTL} -n shop get quota | grep 7/7"));
    expect(lab, "plan", &next(lab), 0, &["Pods by fate: moves", "reaches the volumes"]);
    kubectl(lab, "-n shop delete quota full");
}

fn kubelets(lab: &Lab) -> String {
    kubectl(
        lab,
        "get node w1 w2 -o 'jsonpath={.items[*].status.nodeInfo.kubeletVersion}{.items[*].spec.unschedulable}'",
    )
}

/// Starts the upgrade, and creates the webhook during a step. Returns the output of the run, which must stop with only the
/// canary upgraded.
fn stopped_by(lab: &Lab, webhook: &str, step: &str) -> String {
    let (code, printed) = lab.disturbed(&next(lab).each_ref().map(String::as_str), step, 0, |_| create(lab, webhook));
    assert_eq!(code, 1, "{printed}");

    let [from, to] = release::upgrade();
    assert_eq!(kubelets(lab), format!("v{to} v{from}"));
    kubectl(lab, REPAIR);
    printed
}

fn stop_after_the_canary(lab: &Lab) {
    println!("-- a webhook that no dry run shows dies after the plan");
    // Its floor would stop the drain, and this is about the wait after the turn.
    kubectl(lab, "-n shop scale deployment/rare --replicas=0");
    let hidden = format!("{DEAD_WEBHOOK}  matchConditions: [{{name: stored, expression: '!request.dryRun'}}]");
    let printed = stopped_by(lab, &hidden, "upgrade-worker/w1/keep");
    assert!(printed.contains("shop/deployment/operator has 0 of 1 pods ready after the turn of w1"), "{printed}");
    assert!(printed.contains("last event: FailedCreate") && printed.contains("policy.example.com"), "{printed}");

    let retry = printed.split("at once after `kubectl ").nth(1).and_then(|rest| rest.split('`').next());
    kubectl(lab, retry.expect(&printed));
    serve(lab);
    kubectl(lab, "-n shop scale deployment/rare --replicas=2");
    kubectl(lab, "-n shop rollout status deployment/rare --timeout=200s");
}

fn stop_before_a_drain(lab: &Lab) {
    println!("-- a webhook dies during the gate of the canary");
    let printed = stopped_by(lab, DEAD_WEBHOOK, "upgrade-worker/cp1/gate-1");
    assert!(printed.contains("w2 is not drained") && printed.contains("policy.example.com"), "{printed}");
}

fn completed(lab: &Lab) {
    println!("-- the upgrade ends");
    expect(lab, "apply -y", &next(lab), 0, &["applications moved, and all are back"]);
    serve(lab);
    assert!(!kubectl(lab, "get nodes -o 'jsonpath={..annotations}'").contains("provision.dev/"));
}

fn unfit_nodes(lab: &Lab) {
    println!("-- nodes that start no pods");
    lab.must("w1", "ctr -n k8s.io images ls -q | grep /pause: | xargs ctr -n k8s.io images rm");
    let threshold = "sed -i 's/nodefs.available: .*/nodefs.available: 99%/' /var/lib/kubelet/config.yaml";
    lab.must("w2", &format!("{threshold} && systemctl restart kubelet"));
    wait_for("DiskPressure", 60, || {
        let taints = kubectl(lab, "get node w2 -o 'jsonpath={.spec.taints}'");
        if taints.contains("disk-pressure") { Ok(()) } else { Err(taints) }
    });

    expect(
        lab,
        "status",
        &next(lab)[..2],
        1,
        &["refuses new pods: DiskPressure", "cannot start pods without the image"],
    );
}
