//! Nodes that cannot be drained, and upgrades that are refused before any node is drained.

use provision::core::error::Kind;
use provision::inventory::{LostPods, Unfinished};
use provision::plan::render;

use super::upgrade::{assert_at, assert_upgraded, at, before, to_be_upgraded, with_two_workers};
use crate::support::world::{apply_once, assert_sound, bundle, converge, copy, planned, snapshot};

#[tokio::test(start_paused = true)]
async fn upgrade_pauses_and_uncordons_the_node_when_a_pod_is_not_evicted() {
    let (fake, inv, bundle) = before().await;
    fake.world().stuck.insert("web-2".into());
    let error = apply_once(&fake, &inv, &bundle).await.unwrap_err();
    let said = error.report();
    assert!(said.contains("w2 is not empty") && said.contains("default/web-2"), "{said}");
    {
        // Nothing that runs on this node was changed. It serves as before until the pod can move.
        let world = fake.world();
        let w2 = &world.nodes["w2"];
        assert!(!w2.unschedulable && w2.marks.is_empty() && world.kubelet_version("w2") == "v1.36.2", "{w2:?}");
    }
    assert!(said.contains("w2 is schedulable again"), "{said}");
    fake.world().stuck.clear();
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_upgraded(&fake, "after the pause");
}

#[tokio::test(start_paused = true)]
async fn upgrade_pauses_before_its_first_eviction_while_no_controller_manager_leads() {
    let (fake, inv, bundle) = before().await;
    fake.world().leaderless_until_s = u64::MAX;

    let said = apply_once(&fake, &inv, &bundle).await.unwrap_err().report();
    assert!(said.contains("no controller manager renews") && said.contains("is schedulable again"), "{said}");
    assert!(fake.world().nodes.values().all(|node| !node.unschedulable));
    assert_sound(&fake, "no leader");

    fake.world().leaderless_until_s = 0;
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_upgraded(&fake, "with a leader");
}

#[tokio::test(start_paused = true)]
async fn lease_that_nobody_renews_stops_no_upgrade_of_a_cluster_without_leader_election() {
    let [old, new] = ["1.35.6", "1.36.3"].map(|version| {
        let mut inv = with_two_workers(version);
        inv.controller_manager.extra_args.insert("leader-elect".into(), "false".into());
        inv
    });
    let (fake, bundle) = to_be_upgraded(&old, &new, &[("web-1", "w1")]).await;
    let lease = serde_json::json!({
        "metadata": { "namespace": "kube-system", "name": "kube-controller-manager" },
        "spec": { "renewTime": "2020-01-01T00:00:00.000000Z" },
    });
    fake.world().objects.insert("leases", vec![lease]);

    apply_once(&fake, &new, &bundle).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_at(&fake, "v1.36.3", "no election");
}

#[tokio::test(start_paused = true)]
async fn node_cordoned_by_a_user_stays_cordoned_after_an_upgrade() {
    let (fake, inv, bundle) = before().await;
    fake.world().nodes.get_mut("w3").unwrap().unschedulable = true;
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    let mut world = fake.world();
    let node = world.nodes.get_mut("w3").unwrap();
    assert!(node.unschedulable && node.marks.is_empty());
    assert_eq!(world.kubelet_version("w3"), "v1.36.3");
}

#[tokio::test(start_paused = true)]
async fn upgrade_of_an_unhealthy_cluster_is_refused_before_any_change() {
    let (fake, inv, bundle) = before().await;
    fake.world().machines.get_mut("w4").unwrap().units.get_mut("kubelet.service").unwrap().active = false;
    let before = snapshot(&fake);
    let error = apply_once(&fake, &inv, &bundle).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Refused);
    assert!(error.to_string().contains("w4"), "{error}");
    assert_eq!(snapshot(&fake), before);
}

#[tokio::test(start_paused = true)]
async fn node_that_cannot_be_drained_is_skipped_with_the_policy_skip() {
    let (fake, mut inv, bundle) = before().await;
    inv.upgrade.drain.unfinished = Unfinished::Skip;
    fake.world().stuck.insert("web-2".into());
    let error = apply_once(&fake, &inv, &bundle).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Failed);
    assert!(error.report().contains("w2 is not empty"), "{}", error.report());
    {
        let world = fake.world();
        for (name, version) in [("w1", "v1.36.3"), ("w2", "v1.36.2"), ("w3", "v1.36.3"), ("w4", "v1.36.3")] {
            assert_eq!(world.kubelet_version(name), version, "{name}");
        }
        assert!(world.nodes.values().all(|n| !n.unschedulable && n.marks.is_empty()), "{:?}", world.nodes);
    }
    assert_sound(&fake, "left out");
    fake.world().stuck.clear();
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_upgraded(&fake, "after it was left out");
}

#[tokio::test(start_paused = true)]
async fn upgrade_is_refused_for_a_disruption_budget_that_never_allows_an_eviction() {
    let (fake, mut inv, bundle) = before().await;
    let budget = serde_json::json!({
        "metadata": { "namespace": "default", "name": "all" },
        "spec": { "minAvailable": 5, "selector": { "matchLabels": { "app": "web" } } },
        "status": { "expectedPods": 5, "currentHealthy": 5, "disruptionsAllowed": 0 },
    });
    fake.world().objects.insert("poddisruptionbudgets", vec![budget]);
    let before = snapshot(&fake);
    let error = apply_once(&fake, &inv, &bundle).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Refused);
    assert!(error.to_string().contains("default/all"), "{error}");
    assert_eq!(snapshot(&fake), before);
    inv.upgrade.drain.unfinished = Unfinished::Force;
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_upgraded(&fake, "forced");
}

#[tokio::test(start_paused = true)]
async fn downgrade_is_refused() {
    let (fake, ..) = before().await;
    for version in ["1.36.1", "1.35.9"] {
        let inv = at(version);
        let error = apply_once(&fake, &inv, &bundle(&inv)).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Refused, "{version}");
        assert!(error.to_string().contains(&format!("v{version}")), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn upgrade_is_refused_when_a_drain_would_delete_pods_without_a_controller() {
    let (start, mut inv, bundle) = before().await;
    start.world().bare.extend(["web-2".to_owned(), "web-4".to_owned()]);
    start.world().local_data.insert("web-5".into());
    let before = snapshot(&start);
    let fake = copy(&start);
    let error = apply_once(&fake, &inv, &bundle).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Refused);
    let said = error.report();
    for line in ["default/pod/web-2 on w2 would stay down", "default/pod/web-4 on w4 would stay down"] {
        assert!(said.contains(line), "{said}");
    }
    assert!(said.contains("upgrade.drain.bare_pods = \"delete\"") && !said.contains("emptyDir"), "{said}");
    assert_eq!(snapshot(&fake), before);
    assert!(!fake.world().log.iter().any(|l| l.contains("cordon") || l.contains("drain")));

    // When data on a node is refused too, both reasons are named. When both are allowed, neither is.
    inv.upgrade.drain.local_data = LostPods::Refuse;
    let said = apply_once(&fake, &inv, &bundle).await.unwrap_err().report();
    assert!(said.contains("deployment/web on w4 loses data") && said.contains("web-2"), "{said}");
    inv.upgrade.drain.bare_pods = LostPods::Delete;
    inv.upgrade.drain.local_data = LostPods::Delete;
    let shown = render(&planned(&fake, &inv, &bundle).await.unwrap(), false);
    assert!(shown.contains("! default/pod/web-2 on w2 would stay down: it has no controller"), "{shown}");
    assert!(shown.contains("! default/deployment/web on w4 loses data: it has an emptyDir volume"), "{shown}");
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_at(&fake, "v1.36.3", "deleted");
    assert_eq!(fake.world().pods.keys().collect::<Vec<_>>(), ["web-1", "web-3", "web-5"]);
}

#[tokio::test(start_paused = true)]
async fn node_with_pods_without_a_controller_is_skipped_with_the_policy_skip() {
    let (fake, mut inv, bundle) = before().await;
    inv.upgrade.drain.unfinished = Unfinished::Skip;
    fake.world().bare.insert("web-2".into());
    let shown = render(&planned(&fake, &inv, &bundle).await.unwrap(), false);
    assert!(shown.contains("web-2 on w2 blocks the drain: it has no controller, so the node is skipped"), "{shown}");
    let _ = apply_once(&fake, &inv, &bundle).await.unwrap_err();
    {
        let world = fake.world();
        for (name, version) in [("w1", "v1.36.3"), ("w2", "v1.36.2"), ("w4", "v1.36.3")] {
            assert_eq!(world.kubelet_version(name), version, "{name}");
        }
        assert!(!world.nodes["w2"].unschedulable && world.pods["web-2"] == "w2");
    }
    assert_sound(&fake, "left out");
}
