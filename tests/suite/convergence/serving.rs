//! The CA of the cluster signs the certificates with which kubelets serve.

use provision::fake::{FakeCluster, Machine, signing_request};
use provision::inventory::Inventory;
use provision::ops::certificates::Renew;

use crate::support::operator::operate;
use crate::support::sweep::{KILLS, second_apply_converges};
use crate::support::world::{
    INVENTORY, apply_once, assert_sound, bundle, converge, copy, fresh, plan_ids, read, undisturbed,
};

const FAST: &str = "[upgrade]\nsoak_s = 0\ngate_timeout_s = 1\n";
const SETTING: &str = "[security]\nkubelet_certificates = \"cluster\"\n";
const CURRENT: &str = "/var/lib/kubelet/pki/kubelet-server-current.pem";
const STEP: &str = "label/cp1/kubelet_certificates";

fn self_signed() -> Inventory {
    read(&format!("{INVENTORY}{FAST}"))
}

fn signed() -> Inventory {
    read(&format!("{INVENTORY}{FAST}{SETTING}"))
}

fn assert_signed(fake: &FakeCluster, what: &str) {
    assert_sound(fake, what);
    for (name, m) in &fake.world().machines {
        assert!(m.has(CURRENT), "{what}: {name}");
    }
}

#[tokio::test(start_paused = true)]
async fn kubelets_of_a_new_cluster_get_serving_certificates_after_a_kill_at_any_call() {
    let inv = signed();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    assert_signed(&fake, "undisturbed");
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), Vec::<String>::new());
    second_apply_converges(&fresh(&inv, &bundle), &inv, &bundle, &KILLS, assert_signed).await;
}

/// `kubectl logs` works all the time: the world records a violation when a kubelet has no certificate at all.
#[tokio::test(start_paused = true)]
async fn kubelets_of_a_running_cluster_change_to_ca_certificates_one_at_a_time() {
    let (old, inv) = (self_signed(), signed());
    let bundle = bundle(&inv);
    let start = undisturbed(&old, &bundle).await;
    start.world().log.clear();
    let fake = copy(&start);
    apply_once(&fake, &inv, &bundle).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_signed(&fake, "undisturbed");
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), Vec::<String>::new());
    let changes = |line: &String| {
        ["kubelet-settings", "approve-certificates"].into_iter().find(|script| line.contains(&format!(": {script} ")))
    };
    let log: Vec<&str> = fake.world().log.iter().filter_map(changes).collect();
    assert_eq!(
        log,
        ["kubelet-settings", "approve-certificates"].repeat(5),
        "each one is approved before the next change"
    );
    second_apply_converges(&start, &inv, &bundle, &KILLS, assert_signed).await;
    // The kubelets sign their own certificates again.
    converge(&fake, &old, &bundle, 1).await.unwrap();
    assert!(fake.world().machines.values().all(|m| !m.has(CURRENT)));
}

#[tokio::test(start_paused = true)]
async fn apply_approves_only_requests_of_renewing_kubelets_and_new_hosts() {
    let inv = signed();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    let waits = |fake: &FakeCluster| {
        let request = signing_request("w1", &["w1", "192.168.10.21"], "csr-next", 1_000_000);
        fake.world().requests.insert("csr-next".into(), request);
    };
    waits(&fake);
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), [STEP]);
    let renewed = copy(&fake);
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert!(fake.world().requests["csr-next"]["status"]["conditions"].is_array());

    // `certs renew` approves it too.
    operate(&renewed, &inv, Renew::new(&inv).unwrap()).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert!(renewed.world().requests["csr-next"]["status"]["conditions"].is_array());

    // A host without Kubernetes takes the place of w2.
    {
        let mut world = fake.world();
        world.machines.insert("w2".into(), Machine::bare("w2", "192.168.10.22"));
        world.nodes.remove("w2");
    }
    assert!(plan_ids(&fake, &inv, &bundle).await.unwrap().iter().any(|id| id == STEP));
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_signed(&fake, "a new w2");
}
