//! CoreDNS runs on more than one node.

use provision::fake::FakeCluster;

use crate::support::sweep::{KILLS_AND_CUTS, second_apply_converges};
use crate::support::world::{apply_once, assert_sound, bundle, converge, fresh, inventory, plan_ids, undisturbed};

fn all_on(fake: &FakeCluster, node: &str) {
    for on in fake.world().dns.pods.values_mut() {
        node.clone_into(on);
    }
}

#[tokio::test(start_paused = true)]
async fn coredns_pods_run_on_two_nodes_after_an_installation() {
    let inv = inventory();
    let fake = undisturbed(&inv, &bundle(&inv)).await;
    let dns = fake.world().dns.clone();
    assert_eq!((dns.pods.len(), dns.nodes()), (2, 2));
    // The pod that is not moved was on the first node from the beginning.
    assert_eq!(dns.pods["coredns-001"], "cp1");
}

#[tokio::test(start_paused = true)]
async fn coredns_pods_on_one_node_are_spread_after_a_fault_at_any_call() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    all_on(&fake, "w1");
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), ["verify/cp1/coredns"]);
    second_apply_converges(&fake, &inv, &bundle, &KILLS_AND_CUTS, |fake, what| {
        assert_sound(fake, what);
        assert_eq!(fake.world().dns.nodes(), 2, "{what}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn coredns_pod_is_deleted_only_while_a_controller_manager_leads() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    all_on(&fake, "w1");

    let now_s = fake.world().seconds;
    fake.world().leaderless_until_s = now_s + 150;
    apply_once(&fake, &inv, &bundle).await.unwrap();

    assert_sound(&fake, "a new leader");
    assert_eq!(fake.world().dns.nodes(), 2);
}

#[tokio::test(start_paused = true)]
async fn coredns_pods_are_not_moved_when_no_other_node_can_run_them() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    all_on(&fake, "w1");
    fake.world().dns.selector.insert("disk".into(), "ssd".into());
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), Vec::<String>::new(), "a selector");
    fake.world().dns.selector.clear();
    for (name, node) in &mut fake.world().nodes {
        node.unschedulable = name != "w1";
    }
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), Vec::<String>::new(), "all others are cordoned");
}

#[tokio::test(start_paused = true)]
async fn coredns_pods_that_the_scheduler_keeps_on_one_node_are_not_moved_again() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    all_on(&fake, "w1");
    fake.world().dns.sticks_to = Some("w1".into());
    assert_eq!(apply_once(&fake, &inv, &bundle).await.unwrap(), 1);
    assert_eq!(fake.world().dns.nodes(), 1);
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), Vec::<String>::new());
    // With other nodes, it is tried again.
    fake.world().nodes.get_mut("cp2").unwrap().unschedulable = true;
    fake.world().dns.sticks_to = None;
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_eq!(fake.world().dns.nodes(), 2);
}

#[tokio::test(start_paused = true)]
async fn coredns_check_is_omitted_when_kubeadm_skips_the_coredns_phase() {
    let mut inv = inventory();
    inv.kubeadm.skip_phases.push("addon/coredns".into());
    let bundle = bundle(&inv);
    let fake = fresh(&inv, &bundle);
    apply_once(&fake, &inv, &bundle).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_eq!(fake.world().dns.pods.len(), 0);
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), Vec::<String>::new());
}
