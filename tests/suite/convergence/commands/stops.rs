//! The first Ctrl-C ends the present turn or takes it back, and a run that ends early names what it leaves cordoned.

use std::sync::Arc;

use provision::core::error::Kind;
use provision::ops::Request;

use super::Case;
use crate::support::operator::{Operator, Shown};
use crate::support::world::{assert_sound, copy};

/// Runs the command with one Ctrl-C at this place, and returns what the user reads.
async fn interrupted(case: &Case, place: &str) -> String {
    let operator = Operator { shown: Arc::new(Shown::interrupting_at(place)), ..Operator::default() };
    let error = case.with(&operator, Request::default()).await.unwrap_err();

    assert_eq!(error.kind(), Kind::Interrupted, "{place}: {}", error.report());
    operator.text()
}

#[tokio::test(start_paused = true)]
async fn ctrl_c_after_any_step_of_a_turn_leaves_every_node_in_service() {
    for name in ["upgrade", "settings", "reboot"] {
        let mut case = Case::new(name).await;
        let (before, operator) = (copy(&case.fake), Operator::default());
        case.with(&operator, Request { dry_run: true, ..Request::default() }).await.unwrap();

        let steps = operator.shown.steps();
        let turns = steps.iter().filter(|step| step.id.what() == "cordon" && ["cp2", "w1"].contains(&&*step.host));
        for cordon in turns {
            let own = steps.iter().filter(|step| step.phase == cordon.phase && step.host == cordon.host);
            for step in own.filter(|step| !["due", "begun", "ended"].contains(&step.id.what())) {
                case.fake = copy(&before);
                let text = interrupted(&case, &format!("after {}", step.id)).await;

                assert!(text.contains("no node is left cordoned"), "{}: {text}", step.id);
                case.upgraded();
                assert_sound(&case.fake, &step.id);
            }
        }
        case.with(&Operator::default(), Request::default()).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn turn_that_has_changed_its_node_ends_and_no_other_begins() {
    let case = Case::new("upgrade").await;
    interrupted(&case, "after upgrade-worker/w1/kubelet").await;

    assert_eq!(case.upgraded(), ["cp1", "cp2", "cp3", "w1"]);
}

#[tokio::test(start_paused = true)]
async fn drain_is_taken_back() {
    let case = Case::new("upgrade").await;
    interrupted(&case, "after upgrade-worker/w1/cordon").await;

    assert_eq!(case.upgraded(), ["cp1", "cp2", "cp3"]);
    assert_eq!(case.fake.world().pods["web-1"], "w1");
}

#[tokio::test(start_paused = true)]
async fn failed_run_names_the_node_that_it_leaves_cordoned() {
    let mut case = Case::new("reboot").await;
    let hook = "[[hooks]]\nname = \"broken\"\nwhen = \"before-reboot\"\ncommand = \"false\"\n";
    case.inv.hooks = crate::support::world::read(&format!("{}{hook}", crate::support::world::INVENTORY)).hooks;

    let operator = Operator::default();
    assert_eq!(case.with(&operator, Request::default()).await.unwrap_err().kind(), Kind::Failed);
    assert!(operator.text().ends_with("left cordoned: cp1\n"), "{}", operator.text());
    assert!(case.fake.world().nodes["cp1"].unschedulable);
}

#[tokio::test(start_paused = true)]
async fn run_that_began_without_an_api_names_the_node_that_an_earlier_run_left_cordoned() {
    let case = Case::new("start").await;
    case.fake.world().nodes.entry("w2".into()).and_modify(|node| {
        node.unschedulable = true;
        node.marks.insert("cordoned-by".into(), "upgrade".into());
    });

    let text = interrupted(&case, "after resume/cp1/etcd").await;
    assert!(text.ends_with("left cordoned: w2\n"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn steps_that_a_stop_skips_do_not_count_as_done() {
    let case = Case::new("reboot").await;
    let shown = Arc::new(Shown::interrupting_at("after reboot/cp1/cordon"));
    case.with(&Operator { shown: Arc::clone(&shown), ..Operator::default() }, Request::default()).await.unwrap_err();

    let (log, steps) = (shown.events.log(false), shown.steps().len());
    let numbers =
        log.lines().filter_map(|line| line.strip_prefix('[')?.split_once('/')?.0.trim().parse::<usize>().ok());
    assert!(numbers.max().is_some_and(|last| last < steps / 2), "{log}");
}
