//! `node drain` and `node uncordon`

use provision::core::error::Kind;
use provision::ops::DrainNode;

use super::{Case, DRAIN};
use crate::convergence::floor::{label_nodes, only_on};
use crate::convergence::forecast::{set_spec, with_web};
use crate::convergence::recovery::status;
use crate::support::operator::{Command, Operator, run};
use crate::support::world::{assert_sound, bundle};

fn is_cordoned(case: &Case, node: &str) -> bool {
    case.fake.world().nodes[node].unschedulable
}

#[tokio::test(start_paused = true)]
async fn node_stays_out_through_an_upgrade_and_a_reboot_until_it_is_uncordoned() {
    let case = Case::new("upgrade").await;
    let mut old = case.inv.clone();
    old.cluster.version = "1.36.2".into();
    run(&case.fake, &old, &DRAIN).await.unwrap();
    assert!(!case.fake.world().pods.values().any(|node| node == "w2"));

    let uncordon = Command::Uncordon("w2");
    case.assert_refused("has missed a change", run(&case.fake, &case.inv, &uncordon)).await;
    for command in [&case.command, &Command::Reboot("w2"), &Command::Apply(bundle(&case.inv))] {
        run(&case.fake, &case.inv, command).await.unwrap_or_else(|error| panic!("{}", error.report()));
        assert!(is_cordoned(&case, "w2"));
    }

    let status = status(&case.fake, &case.inv).await;
    let notes = status.hosts.iter().find(|host| host.name == "w2").unwrap().notes().join(", ");
    assert!(notes.contains("taken out by ") && notes.contains(": a fan is broken"), "{notes}");

    run(&case.fake, &case.inv, &uncordon).await.unwrap();
    assert_eq!(case.upgraded().len(), 7);
    assert_sound(&case.fake, "repair");
}

#[tokio::test(start_paused = true)]
async fn second_control_plane_and_a_worker_beyond_the_limit_of_its_pool_stay_in_service() {
    let case = Case::new("uncordon").await;
    case.fake.world().pods.clear();
    let error = run(&case.fake, &case.inv, &Command::Drain("w1", "too")).await.unwrap_err();
    assert!(error.report().contains("its pool lacks w2 already") && !is_cordoned(&case, "w1"), "{}", error.report());

    run(&case.fake, &case.inv, &Command::Drain("cp1", "disk")).await.unwrap();
    let second = Command::Drain("cp2", "disk");
    case.assert_refused("cp1 is out for a repair", run(&case.fake, &case.inv, &second)).await;

    run(&case.fake, &case.inv, &Command::Uncordon("cp1")).await.unwrap();
    run(&case.fake, &case.inv, &second).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn dead_node_is_only_cordoned_and_is_not_uncordoned_while_it_is_dead() {
    let (case, operator) = (Case::new("drain").await, Operator::default());
    case.fake.world().machines.get_mut("w2").unwrap().dead = true;

    operator.run(&case.fake, &case.inv, &DRAIN).await.unwrap_or_else(|error| panic!("{}", error.report()));
    assert!(operator.text().contains("cordoned and not drained") && is_cordoned(&case, "w2"), "{}", operator.text());

    let error = operator.run(&case.fake, &case.inv, &Command::Uncordon("w2")).await.unwrap_err();
    assert!(error.kind() == Kind::Unreachable && is_cordoned(&case, "w2"), "{}", error.report());
}

#[tokio::test(start_paused = true)]
async fn cordon_of_the_site_and_a_reason_of_several_lines_are_refused() {
    let case = Case::new("drain").await;
    case.fake.world().nodes.get_mut("w1").unwrap().unschedulable = true;
    case.assert_refused("kubectl uncordon w1", run(&case.fake, &case.inv, &Command::Uncordon("w1"))).await;

    for reason in ["", "one\ntwo", &"x".repeat(201)] {
        assert_eq!(DrainNode::new(&case.inv, "w1", reason).err().map(|error| error.kind()), Some(Kind::Usage));
    }
}

#[tokio::test(start_paused = true)]
async fn node_is_not_taken_out_while_an_application_can_only_run_there() {
    let (fake, mut inv) = with_web().await;
    label_nodes(&mut fake.world());
    set_spec(&mut fake.world(), only_on("w1"));
    let drain = Command::Drain("w1", "memory");

    let error = run(&fake, &inv, &drain).await.unwrap_err();
    let is_named = error.report().contains("default/deployment/web on w1 would stay down");
    assert!(error.kind() == Kind::Refused && is_named && !fake.world().nodes["w1"].unschedulable, "{}", error.report());

    inv.upgrade.exempt = vec!["default/deployment/web".into()];
    run(&fake, &inv, &drain).await.unwrap_or_else(|error| panic!("{}", error.report()));
    assert!(fake.world().nodes["w1"].unschedulable);
}
