//! An upgrade through several minor versions, on machines in memory.

use provision::bundle::{ArtifactKind, BundleManifest, ChainStep};
use provision::core::error::Kind;
use provision::fake::{FakeCluster, Fault};
use provision::inventory::Inventory;
use provision::ops::Request;

use super::upgrade::{assert_at, has_bundle, to_be_upgraded, with_two_workers};
use crate::support::operator::{Command, Operator};
use crate::support::sweep::{Faulted, KILLS, Sweep, apply};
use crate::support::world::{INVENTORY, apply_once, artifact, bundle, plan_ids, read, snapshot};

/// A cluster of the first version, with the inventory and the bundle for the last one. `more` is added to `[upgrade]`.
async fn chain(versions: &[&str], more: &str) -> (FakeCluster, Inventory, BundleManifest) {
    let [from, through @ .., to] = versions else { panic!("{versions:?}") };
    let upgrade = format!("[upgrade]\nsoak_s = 0\ngate_timeout_s = 1\nthrough = {through:?}\n{more}");
    let inv = read(&(INVENTORY.replace("1.36.2", to) + &upgrade));
    let (fake, mut all) = to_be_upgraded(&with_two_workers(from), &inv, &[("web-1", "w1"), ("web-2", "w2")]).await;
    for version in through {
        let step = with_two_workers(version);
        let own = bundle(&step).artifacts.into_iter().filter(|a| a.version.ends_with(version) && a.name != "runc");
        let mut images = Vec::new();
        for mut part in own {
            match part.kind {
                ArtifactKind::Image => images.push(part.name.clone()),
                _ => part.name += &format!("-v{version}"),
            }
            all.artifacts.push(part);
        }
        all.chain.push(ChainStep { kubernetes: (*version).into(), images, shared: Vec::new() });
        has_bundle(&fake, &step, &bundle(&step));
    }
    // They differ from stage to stage.
    fake.world().needed_images.clear();
    (fake, inv, all)
}

/// The versions for which the node was cordoned.
fn cordons(fake: &FakeCluster, node: &str) -> Vec<String> {
    let of = |line: &String| Some(line.split_once(&format!(": cordon {node} for v"))?.1.to_owned());
    let mut all: Vec<String> = fake.world().log.iter().filter_map(of).collect();
    all.dedup();
    all
}

#[tokio::test(start_paused = true)]
async fn control_planes_take_every_step_and_workers_only_those_that_the_skew_needs() {
    for (versions, of_workers) in [
        (&["1.34.3", "1.35.6", "1.36.3"][..], &["1.36.3"][..]),
        (&["1.31.4", "1.32.3", "1.33.4", "1.34.3", "1.35.6", "1.36.3"], &["1.34.3", "1.36.3"]),
        (&["1.26.1", "1.27.1", "1.28.1", "1.29.1"], &["1.27.1", "1.29.1"]),
    ] {
        let (fake, inv, all) = chain(versions, "").await;
        apply_once(&fake, &inv, &all).await.unwrap_or_else(|e| panic!("{versions:?}: {}", e.report()));
        assert_eq!(cordons(&fake, "cp3"), versions[1..]);
        assert_eq!([cordons(&fake, "w1"), cordons(&fake, "w2")], [of_workers; 2]);
        assert_at(&fake, &inv.version_name(), "chain");
        assert_eq!(apply_once(&fake, &inv, &all).await.unwrap(), 0);
        for image in all.chain.iter().flat_map(|step| &step.images).filter(|image| image.contains("kube-proxy")) {
            let import = format!("w2: import {image} ");
            assert!(fake.world().log.iter().any(|line| line.starts_with(&import)), "{image}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn refusal_of_a_later_step_comes_before_the_first_change() {
    let (fake, inv, mut all) = chain(&["1.34.3", "1.35.6", "1.36.3"], "").await;
    // The step has a newer etcd than the last version.
    let etcd = "registry.k8s.io/etcd:3.6.9-0";
    all.artifacts.push(artifact(ArtifactKind::Image, etcd, "3.6.9-0", &[]));
    all.chain[0].images.push(etcd.into());
    let before = snapshot(&fake);
    let error = apply_once(&fake, &inv, &all).await.unwrap_err();
    let said = error.report();
    assert!(error.kind() == Kind::Refused && said.contains("v1.36.3") && said.contains("than the 3.6.9"), "{said}");
    assert_eq!(snapshot(&fake), before);
}

#[tokio::test(start_paused = true)]
async fn chain_from_etcd_3_5_is_refused_with_a_3_7_that_panics_on_its_log() {
    let (fake, inv, all) = chain(&["1.35.6", "1.36.3", "1.37.0"], "").await;
    let env = Operator::default().env(&fake);
    let mut facts = env.gather(&inv, &env.connect(&inv.machines()).await.unwrap()).await.unwrap();

    for (running, last, is_refused) in
        [("3.5.26-0", "3.7.2-0", true), ("3.5.26-0", "3.7.4-0", false), ("3.6.16-0", "3.7.2-0", false)]
    {
        let mut inv = inv.clone();
        inv.etcd.image_tag = Some(last.into());
        facts.hosts.get_mut("cp2").unwrap().upgrade.etcd = Some(running.into());

        let report =
            provision::plan::upgrade::chain::refuse_old_log(&inv, &all, &facts).err().map(|error| error.report());
        assert_eq!(report.is_some_and(|text| text.contains("upgrade to 1.36 with a bundle of its own")), is_refused);
    }
}

#[tokio::test(start_paused = true)]
async fn closed_gate_holds_the_cluster_between_two_steps_in_every_run() {
    let gate = "[[upgrade.gates]]\nname = \"site\"\ncommand = \"true\"\n";
    let (fake, inv, all) = chain(&["1.34.3", "1.35.6", "1.36.3"], gate).await;
    fake.world().gate_closed = true;
    for _ in 0..2 {
        let said = apply_once(&fake, &inv, &all).await.unwrap_err().report();
        assert!(said.contains("gate site did not pass"), "{said}");
        assert_eq!(fake.world().component_version("cp1", "kube-apiserver"), "v1.35.6");
    }
    fake.world().gate_closed = false;
    apply_once(&fake, &inv, &all).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_at(&fake, "v1.36.3", "gate");
}

#[tokio::test(start_paused = true)]
async fn limit_without_a_node_that_a_step_must_change_is_refused() {
    let (fake, inv, all) = chain(&["1.26.1", "1.27.1", "1.28.1"], "").await;
    let (before, command) = (snapshot(&fake), Command::Apply(all));
    for (limit, name) in [("worker", "cp1"), ("control-plane", "w1")] {
        let request = Request { limit: vec![limit.into()], ..Request::default() };
        let said = Operator::default().request(&fake, &inv, &command, &request).await.unwrap_err().report();
        assert!(said.contains(&format!("through 1.27.1 must change {name}")), "{said}");
    }
    assert_eq!(snapshot(&fake), before);
}

#[tokio::test(start_paused = true)]
async fn killed_chain_continues_under_its_saved_plan() {
    let (start, inv, all) = chain(&["1.34.3", "1.35.6", "1.36.3"], "").await;
    let (command, dir) = (Command::Apply(all.clone()), tempfile::tempdir().unwrap());
    let file = Some(dir.path().join("plan.json"));
    let save = Request { save: file.clone(), ..Request::default() };
    Operator::default().request(&start, &inv, &command, &save).await.unwrap();
    let saved = Request { saved: file, ..Request::default() };
    let run = async |fake: &FakeCluster| Operator::default().request(fake, &inv, &command, &saved).await.map(drop);
    let mut sweep = Sweep::new("chain", &start, &KILLS, &run).await.thinned(2);
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        fake.world().seconds += 400;
        if let Some(error) = run(&fake).await.err().filter(|e| !e.report().contains("used up")) {
            panic!("{what}: {}", error.report());
        }
        assert_eq!(cordons(&fake, "w1"), ["1.36.3"], "{what}");
        assert_eq!(plan_ids(&fake, &inv, &all).await.unwrap(), [""; 0], "{what}");
        assert_at(&fake, "v1.36.3", &what);
    }
}

#[tokio::test(start_paused = true)]
async fn chain_converges_after_a_lost_reply() {
    let (start, inv, all) = chain(&["1.34.3", "1.35.6", "1.36.3"], "").await;
    let mut sweep = Sweep::new("chain", &start, &[Fault::DropAfterEffect], apply(&inv, &all)).await.thinned(2);
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        apply_once(&fake, &inv, &all).await.unwrap_or_else(|e| panic!("{what}: {}", e.report()));
        assert_at(&fake, "v1.36.3", &what);
    }
}

#[tokio::test(start_paused = true)]
async fn hooks_get_the_version_of_their_step() {
    let hook = "[[hooks]]\nname = \"out\"\nwhen = \"before-upgrade\"\ncommand = \"true\"\n";
    let (fake, inv, all) = chain(&["1.33.4", "1.34.3", "1.35.6", "1.36.3"], hook).await;
    apply_once(&fake, &inv, &all).await.unwrap_or_else(|e| panic!("{}", e.report()));
    let log = fake.world().log.clone();
    let versions: Vec<&str> = log.iter().filter_map(|line| line.strip_prefix("cp1: hook true cp1 ")).collect();
    assert_eq!(versions, ["v1.34.3", "v1.35.6", "v1.36.3"]);
}
