//! Firewall rules are loaded on running hosts, and lock out neither provision nor the cluster.

use provision::action::{self, Action};
use provision::core::error::Kind;
use provision::core::node_paths::FIREWALL_RULES;
use provision::fake::{Cause, FakeCluster, Watch, World};
use provision::inventory::Inventory;
use provision::plan::without;

use crate::support::operator::leave;
use crate::support::sweep::{KILLS, KILLS_AND_CUTS, second_apply_converges};
use crate::support::world::{
    INVENTORY, apply_once, assert_sound, bundle, connect, converge, copy, fresh, need, plan, plan_ids, read, snapshot,
    undisturbed,
};

/// The inventory with these sources of SSH connections, and a short time until a host restores its rules.
fn with_rules(mode: &str, ssh: &str) -> Inventory {
    let text = INVENTORY.replace("timeout_s = 5", "timeout_s = 1");
    read(&format!("{text}[security.firewall]\nmode = \"{mode}\"\nssh_sources = [\"{ssh}\"]\n"))
}

fn loaded(fake: &FakeCluster) -> Vec<String> {
    let world = fake.world();
    assert!(world.machines.values().all(|m| m.firewall.undo_in.is_none()), "a timer would remove the rules");
    world.machines.values().filter(|m| m.firewall.loaded.is_some()).map(|m| m.name.clone()).collect()
}

#[tokio::test(start_paused = true)]
async fn firewall_rules_are_loaded_one_control_plane_at_a_time_and_removed_when_off() {
    let (on, off) = (with_rules("nftables", "10.0.0.0/8"), with_rules("off", "10.0.0.0/8"));
    let bundle = bundle(&on);
    let fake = undisturbed(&off, &bundle).await;
    let before = snapshot(&fake);
    assert_eq!(loaded(&fake), Vec::<String>::new());

    let steps = plan(&on, &bundle, &connect(&fake, &on).await.unwrap()).await.unwrap();
    let changes: Vec<&str> = steps.iter().map(|s| s.id.as_str()).filter(|id| !id.starts_with("verify/")).collect();
    let hosts = ["cp1", "cp2", "cp3", "w1", "w2"];
    let wanted: Vec<String> =
        hosts.iter().flat_map(|h| ["unit", "rules"].map(|what| format!("firewall/{h}/{what}"))).collect();
    assert_eq!(changes, wanted);
    for (host, previous) in [("cp2", "cp1"), ("cp3", "cp2"), ("w1", "cp3"), ("w2", "cp3")] {
        let step = steps.iter().find(|s| s.id == format!("firewall/{host}/rules")).unwrap();
        assert!(
            step.needs.iter().any(|need| *need == format!("firewall/{previous}/rules")),
            "{host}: {:?}",
            step.needs
        );
    }
    converge(&fake, &on, &bundle, 1).await.unwrap();
    assert_eq!(loaded(&fake), hosts);

    // The rules are lost when an administrator starts nftables.service.
    fake.world().machines.get_mut("w1").unwrap().firewall.loaded = None;
    let ids = plan_ids(&fake, &on, &bundle).await.unwrap();
    assert_eq!(ids.iter().filter(|id| !id.starts_with("verify/")).collect::<Vec<_>>(), ["firewall/w1/rules"]);
    converge(&fake, &on, &bundle, 1).await.unwrap();

    converge(&fake, &off, &bundle, 1).await.unwrap();
    assert_eq!(loaded(&fake), Vec::<String>::new());
    assert_eq!(snapshot(&fake), before);
}

#[tokio::test(start_paused = true)]
async fn firewalls_of_all_nodes_accept_a_new_host_before_it_joins() {
    let all = with_rules("nftables", "10.0.0.0/8");
    let mut small = all.clone();
    small.hosts.retain(|host| host.name != "w2");
    let bundle = bundle(&all);
    let fake = fresh(&all, &bundle);
    fake.world().needed_images.remove("w2");
    apply_once(&fake, &small, &bundle).await.unwrap();
    need(&fake, &all, &bundle);
    let steps = plan(&all, &bundle, &connect(&fake, &all).await.unwrap()).await.unwrap();
    let join = steps.iter().position(|s| s.id == "join-worker/w2/kubeadm").unwrap();
    for host in ["cp1", "cp2", "cp3", "w1"] {
        let id = format!("firewall/{host}/rules");
        let at = steps.iter().position(|s| s.id == id).unwrap();
        let Action::LoadFirewall(action::LoadFirewall { rules, .. }) = &steps[at].action else { panic!("{id}") };
        assert!(rules.contains("192.168.10.22"), "{host} does not accept w2");
        // The join waits for the step itself, or for a later one of the host.
        let mut open = vec![join];
        let mut seen = Vec::new();
        while let Some(next) = open.pop() {
            seen.push(next);
            let needs = steps[next].needs.iter().filter_map(|id| steps.iter().position(|s| s.id == *id));
            open.extend(needs.filter(|need| !seen.contains(need)).collect::<Vec<_>>());
        }
        assert!(seen.contains(&at), "w2 may join before {host} accepts it");
    }
    converge(&fake, &all, &bundle, 1).await.unwrap();
    assert_sound(&fake, "a new worker");
}

#[tokio::test(start_paused = true)]
async fn firewalls_accept_the_nodes_that_leave_until_the_last_is_reset() {
    let inv = with_rules("nftables", "10.0.0.0/8");
    let bundle = bundle(&inv);
    let fake = fresh(&inv, &bundle);
    apply_once(&fake, &inv, &bundle).await.unwrap();
    let rules = |world: &World| world.machines["w2"].firewall.loaded.clone();
    let for_all = rules(&fake.world());
    let watched = for_all.clone();
    fake.world().watch = Watch::new(move |world: &World, _: Cause| {
        let serves = world.machines["cp3"].units.get("kubelet.service").is_some_and(|unit| unit.active);
        if serves && rules(world) != watched { vec!["w2 has new rules while cp3 serves".into()] } else { Vec::new() }
    });

    leave(&fake, &inv, &bundle, &["w1", "cp3"], None).await.unwrap_or_else(|e| panic!("{}", e.report()));

    assert_sound(&fake, "two nodes have left");
    assert_ne!(rules(&fake.world()), for_all);
    let rest = without(&inv, &["w1".into(), "cp3".into()]).unwrap();
    assert_eq!(plan_ids(&fake, &rest, &bundle).await.unwrap(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn firewall_rules_that_block_provision_are_rolled_back_by_the_host() {
    let (bad, good) = (with_rules("nftables", "10.9.0.0/16"), with_rules("nftables", "10.0.0.0/8"));
    let bundle = bundle(&bad);
    let fake = undisturbed(&with_rules("off", "10.0.0.0/8"), &bundle).await;
    for machine in fake.world().machines.values_mut() {
        machine.firewall.locks_out = Some("10.9.0.0/16".into());
    }
    let error = apply_once(&fake, &bad, &bundle).await.unwrap_err();
    let said = error.report();
    assert_eq!((error.kind(), error.host()), (Kind::Failed, Some("cp1")), "{said}");
    assert!(said.contains("the host has restored its previous rules") && said.contains("ssh_sources"), "{said}");
    assert_eq!(loaded(&fake), Vec::<String>::new());
    assert!(!fake.world().machines["cp1"].has(FIREWALL_RULES), "the rules would return at the next boot");
    converge(&fake, &good, &bundle, 1).await.unwrap();
    // Wrong rules replace right ones: the right ones return.
    let before = fake.world().machines["cp1"].firewall.loaded.clone();
    assert!(before.is_some());
    apply_once(&fake, &bad, &bundle).await.unwrap_err();
    assert_eq!(fake.world().machines["cp1"].firewall.loaded, before);
}

#[tokio::test(start_paused = true)]
async fn firewall_rules_are_complete_in_the_run_after_a_fault_at_any_call() {
    let (on, off) = (with_rules("nftables", "10.0.0.0/8"), with_rules("off", "10.0.0.0/8"));
    let bundle = bundle(&on);
    let start = undisturbed(&off, &bundle).await;
    second_apply_converges(&start, &on, &bundle, &KILLS_AND_CUTS, |fake, what| {
        assert_sound(fake, what);
        assert_eq!(loaded(fake).len(), 5, "{what}");
    })
    .await;
    let with = copy(&start);
    converge(&with, &on, &bundle, 1).await.unwrap();
    second_apply_converges(&with, &off, &bundle, &KILLS, |fake, what| {
        assert_eq!(loaded(fake), Vec::<String>::new(), "{what}");
    })
    .await;
}
