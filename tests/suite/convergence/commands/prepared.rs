//! `--prepare` stores the bundle on the hosts, disturbs nothing, and leaves the approved plan valid.

use chrono::{TimeDelta, Utc};
use provision::action::Action;
use provision::core::Digest;
use provision::core::error::Kind;
use provision::engine::Hold;
use provision::ops::Request;
use provision::plan::Change;

use super::Case;
use super::list::all_cases;
use crate::support::operator::Operator;
use crate::support::world::{Snapshot, assert_sound, copy, snapshot};

const BLOBS: &str = "/var/lib/provision/blobs/";

async fn prepare(case: &Case, request: Request) -> String {
    let (operator, request) = (Operator::default(), Request { prepare: true, ..request });
    let result = operator.request(&case.fake, &case.inv, &case.command, &request).await;

    result.unwrap_or_else(|error| panic!("{}", error.report()));
    operator.text()
}

/// All of the cluster but its blobs and images.
fn running(case: &Case) -> Snapshot {
    let fake = copy(&case.fake);
    for machine in fake.world().machines.values_mut() {
        machine.images.clear();
        machine.files.retain(|path, _| !path.starts_with(BLOBS));
    }
    snapshot(&fake)
}

#[tokio::test(start_paused = true)]
async fn every_command_is_prepared_before_its_window_and_then_runs_under_its_approval() {
    for name in all_cases().filter(|name| *name != "csr") {
        println!("-- {name}");
        let mut case = Case::new(name).await;
        let key = case.requires("ann");
        let begin = Utc::now() + TimeDelta::hours(5);
        let change = Change { not_before: Some(begin), ..Change::default() };
        case.save_with(Request { change, ..Request::default() }).await;
        case.approve(&key);

        let before = running(&case);
        let text = prepare(&case, Request { saved: Some(case.file()), ..Request::default() }).await;
        assert!(text.contains("nothing was disturbed"), "{text}");
        assert_eq!(running(&case), before, "{name}");

        let operator = Operator { now: Some(begin), ..Operator::default() };
        case.carry_out(&operator).await.unwrap_or_else(|error| panic!("{name}: {}", error.report()));
        assert!(!operator.shown.steps().iter().any(|step| step.action.is_upload()), "{name}");
        assert_sound(&case.fake, name);
    }
}

#[tokio::test(start_paused = true)]
async fn prepared_upgrade_imports_nothing_and_needs_no_approval_yet() {
    let mut case = Case::new("upgrade").await;
    case.requires("ann");

    let text = prepare(&case, Request::default()).await;
    assert!(!text.contains("prepared: 0 blobs") && !text.contains(" 0 images imported"), "{text}");
    assert!(prepare(&case, Request::default()).await.contains("prepared: 0 blobs sent and 0 images imported"));

    let operator = Operator { without_approval: Some("test".into()), ..Operator::default() };
    operator.run(&case.fake, &case.inv, &case.command).await.unwrap();
    assert!(!operator.shown.steps().iter().any(|step| step.action.is_preparation()));
}

#[tokio::test(start_paused = true)]
async fn image_that_replaces_another_of_its_name_waits_for_the_window() {
    const IMAGE: &str = "docker.io/library/haproxy:3.2";
    let case = Case::new("upgrade").await;
    let other = Digest::of(b"other").to_string();
    case.fake.world().machines.get_mut("w1").unwrap().images.insert(IMAGE.into(), other.clone());
    case.save().await;

    let text = prepare(&case, Request::default()).await;
    assert!(text.contains("the change itself imports 1 images on w1"), "{text}");
    assert_eq!(case.fake.world().machines["w1"].images[IMAGE], other);

    let operator = Operator::default();
    case.carry_out(&operator).await.unwrap();
    let steps = operator.shown.steps();
    let left: Vec<&Action> = steps.iter().map(|step| &step.action).filter(|action| action.is_preparation()).collect();
    assert!(matches!(left[..], [Action::ImportImage(image)] if image.name == IMAGE), "{left:?}");
}

#[tokio::test(start_paused = true)]
async fn image_that_a_host_loses_during_the_change_needs_no_new_approval() {
    let case = Case::new("upgrade").await;
    prepare(&case, Request::default()).await;
    case.save().await;
    let held = Request { saved: Some(case.file()), hold: Some(Hold::ControlPlanes), ..Request::default() };
    assert_eq!(case.with(&Operator::default(), held).await.unwrap_err().kind(), Kind::Paused);

    let proxy = format!("registry.k8s.io/kube-proxy:{}", case.inv.version_name());
    let digest = case.fake.world().machines.get_mut("w1").unwrap().images.remove(&proxy).unwrap();
    case.carry_out(&Operator::default()).await.unwrap_or_else(|error| panic!("{}", error.report()));

    assert_eq!(case.fake.world().machines["w1"].images[&proxy], digest);
}

#[tokio::test(start_paused = true)]
async fn preparation_excuses_no_other_difference_from_the_saved_plan() {
    let case = Case::new("upgrade").await;
    case.save().await;
    prepare(&case, Request::default()).await;

    let now = case.fake.world().tick();
    case.fake.world().machines.get_mut("w2").unwrap().write("/etc/containerd/config.toml", b"edited", 0o644, now);
    case.assert_refused("the plan is stale: host w2", case.carry_out(&Operator::default())).await;
}

#[tokio::test(start_paused = true)]
async fn preparation_finds_the_missing_approval_and_the_pod_that_a_drain_would_lose() {
    let mut case = Case::new("upgrade").await;
    case.requires("ann");
    case.save().await;
    let refused = async |saved| {
        let request = Request { prepare: true, saved, ..Request::default() };
        Operator::default().request(&case.fake, &case.inv, &case.command, &request).await.map(drop)
    };

    case.assert_refused("has 0 of 1 approvals", refused(Some(case.file()))).await;
    case.fake.world().bare.insert("web-1".into());
    case.assert_refused("the plan would harm applications", refused(None)).await;
}
