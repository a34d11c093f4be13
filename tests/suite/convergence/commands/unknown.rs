//! Every command while one of its reads fails, times out or returns garbage. The reads are those that the command makes,
//! so a new query or command is covered without a change here.

use std::collections::{BTreeMap, BTreeSet};

use provision::action::Disruption;
use provision::cluster::facts::{gather_some, observe};
use provision::core::PhaseId;
use provision::core::error::{Error, Result};
use provision::fake::{FakeCluster, Read, Spoil, SpoiledRead};
use provision::host::Query;
use provision::inventory::Inventory;
use provision::ops::Request;
use provision::plan::{Observations, Step};
use provision::status::{Health, Status, StatusInput, questions};

use super::Case;
use super::list::all_cases;
use crate::support::operator::{Command, Operator};
use crate::support::world::{self, INVENTORY, bundle, connect, copy, sampled, undisturbed};

/// Each way in which each of these reads can fail: on all hosts, and on the first one alone.
fn faults(reads: BTreeSet<(Read, String)>) -> Vec<SpoiledRead> {
    let mut hosts: BTreeMap<Read, Vec<String>> = BTreeMap::new();
    reads.into_iter().for_each(|(read, host)| hosts.entry(read).or_default().push(host));
    let mut all = Vec::new();
    for (read, hosts) in hosts {
        let ways = [Spoil::Fail, Spoil::TimeOut, Spoil::Garbage];
        for how in ways.into_iter().take(if matches!(read, Read::Query(_) | Read::Resource(_)) { 3 } else { 1 }) {
            all.push(SpoiledRead { read, host: None, how });
            all.extend((hosts.len() > 1).then(|| SpoiledRead { read, host: hosts.first().cloned(), how }));
        }
    }
    all
}

/// A copy of the cluster that records its reads, and in which this one fails.
fn with(fake: &FakeCluster, spoiled: Option<SpoiledRead>) -> FakeCluster {
    let fake = copy(fake);
    let mut world = fake.world();
    (world.reads.done, world.reads.spoiled, world.is_unchecked) = (Some(BTreeSet::new()), spoiled, true);
    drop(world);
    fake
}

async fn steps(case: &Case, fake: &FakeCluster) -> Result<Vec<Step>> {
    let dry_run = Request { dry_run: true, ..Request::default() };
    let plan = Operator::default().request(fake, &case.inv, &case.command, &dry_run).await?.unwrap();
    // Later steps are planned again before they run, with the waits that they need then.
    Ok(plan.steps.into_iter().chain(plan.later.into_iter().filter(|step| step.action.is_change())).collect())
}

/// How a plan is worse than the true one: it disrupts more, or it lacks a step. Another control plane may run a step.
fn worse(planned: &[Step], truth: &[Step]) -> Vec<String> {
    let count =
        |all: &[Step], step: &Step| all.iter().filter(|s| s.phase == step.phase && s.title() == step.title()).count();
    let added = planned.iter().filter(|s| s.disruption > Disruption::Quiet && count(planned, s) > count(truth, s));
    // Old files that stay harm nothing.
    let lost = truth.iter().filter(|s| s.phase != PhaseId::Prune && count(planned, s) < count(truth, s));
    added.map(|s| format!("adds {}", s.id)).chain(lost.map(|s| format!("lacks {}", s.id))).collect()
}

/// Returns what went wrong. `is_refused`: the command is refused with the true answers.
async fn walk(name: &str, case: &Case, is_refused: bool) -> Vec<String> {
    let recording = with(&case.fake, None);
    let truth = steps(case, &recording).await;
    if truth.is_err() != is_refused {
        return vec![format!(
            "{name} has another result with true answers: {:?}",
            truth.err().map(|error| error.report())
        )];
    }
    let all = faults(recording.world().reads.done.take().unwrap());
    let mut problems = Vec::new();
    for fault in sampled(0..all.len() as u64).map(|at| &all[usize::try_from(at).unwrap()]) {
        let wrong = match (steps(case, &with(&case.fake, Some(fault.clone()))).await, &truth) {
            (Err(error), _) if error.report().contains("internal error") => vec![error.report()],
            (Err(_), _) => Vec::new(),
            (Ok(_), Err(refusal)) => vec![format!("is not refused: {refusal}")],
            (Ok(planned), Ok(truth)) => worse(&planned, truth),
        };
        problems.extend((!wrong.is_empty()).then(|| format!("{name}, {fault:?}: {:.300}", wrong.join(", "))));
    }
    problems
}

#[tokio::test(start_paused = true)]
async fn every_command_refuses_or_plans_nothing_worse_when_a_read_fails() {
    let mut problems = Vec::new();
    for name in all_cases() {
        problems.extend(walk(name, &Case::new(name).await, false).await);
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[tokio::test(start_paused = true)]
async fn apply_without_changes_disrupts_nothing_when_a_read_fails() {
    let mut case = Case::new("reboot").await;
    case.command = Command::Apply(bundle(&case.inv));
    let problems = walk("no changes", &case, false).await;
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[tokio::test(start_paused = true)]
async fn refusal_stays_when_a_read_fails() {
    let mut problems = Vec::new();
    // The cluster has a control plane that the inventory does not list.
    for name in ["upgrade", "ca", "encryption key", "token key"] {
        let case = Case::new(name).await;
        let stranger = case.fake.world().nodes["cp1"].clone();
        case.fake.world().nodes.insert("cp9".into(), stranger);
        problems.extend(walk(name, &case, true).await);
    }
    // Two members of etcd are down or gone afterwards.
    for name in ["removal", "reboot", "defrag"] {
        let case = Case::new(name).await;
        case.fake.world().machines.get_mut("cp3").unwrap().files.remove("/etc/kubernetes/manifests/etcd.yaml");
        problems.extend(walk(name, &case, true).await);
    }
    // A drain would lose a pod.
    let case = Case::new("reboot").await;
    case.fake.world().pods.insert("alone".into(), "w1".into());
    case.fake.world().bare.insert("alone".into());
    problems.extend(walk("drain", &case, true).await);
    // A restore would replace a cluster that works.
    let mut case = Case::new("restore").await;
    case.command = Command::Restore(case.dir.path().join("backup.tar"), false, bundle(&case.inv));
    problems.extend(walk("restore", &case, true).await);
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[tokio::test(start_paused = true)]
async fn commands_that_repair_a_cluster_run_without_its_nodes() {
    for name in ["installation", "reset", "reset of all", "start", "restore"] {
        let case = Case::new(name).await;
        let fake =
            with(&case.fake, Some(SpoiledRead { read: Read::Query(Query::Nodes), host: None, how: Spoil::Fail }));
        let planned = steps(&case, &fake).await.unwrap_or_else(|error| panic!("{name}: {}", error.report()));
        assert!(planned.iter().any(|step| step.action.is_change()), "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn apply_repairs_only_the_endpoint_while_the_nodes_are_unknown() {
    let case = Case::new("upgrade").await;
    let fake = with(&case.fake, Some(SpoiledRead { read: Read::Query(Query::Nodes), host: None, how: Spoil::TimeOut }));
    let refusal = steps(&case, &fake).await.unwrap_err().report();
    assert!(refusal.contains("failed to read the nodes of the cluster on cp"), "{refusal}");
    fake.world().machines.get_mut("cp2").unwrap().write("/etc/provision/haproxy.cfg", b"broken", 0o644, 1);
    let planned = steps(&case, &fake).await.unwrap();
    let disrupting = planned.iter().filter(|step| step.disruption > Disruption::Quiet);
    assert_eq!(disrupting.map(|step| step.id.to_string()).collect::<Vec<_>>(), ["endpoint/cp2/haproxy"]);
}

/// The status as the command creates it.
async fn status(fake: &FakeCluster, inv: &Inventory) -> Status {
    let hosts = connect(fake, inv).await.unwrap();
    let (facts, mut errors) = gather_some(inv, &hosts, 5).await;
    let answers = observe(&hosts, &questions(inv, &facts), 5).await.unwrap_or_else(|error| {
        errors.push(error);
        Observations::new()
    });
    let (errors, inventory, checked_at) = (errors.iter().map(Error::in_short).collect(), String::new(), String::new());
    Status::new(StatusInput { inv, facts: &facts, answers: &answers, errors, inventory, last: None, checked_at })
}

#[tokio::test(start_paused = true)]
async fn status_is_never_healthy_without_an_answer_that_it_shows() {
    let inv = world::read(&format!("{INVENTORY}[security]\nkubelet_certificates = \"cluster\"\n"));
    let fake = undisturbed(&inv, &bundle(&inv)).await;
    let recording = with(&fake, None);
    assert_eq!(status(&recording, &inv).await.health(), Health::Healthy);
    let (all, mut problems) = (faults(recording.world().reads.done.take().unwrap()), Vec::new());
    for fault in all {
        let seen = status(&with(&fake, Some(fault.clone())), &inv).await;
        let is_right = match fault.read {
            // Only plans read these.
            Read::Query(Query::Corefile) => true,
            // The id of a member only shows a second cluster, and the API shows whether the member is healthy.
            Read::Query(Query::EtcdCluster) => seen.healthy,
            // A chart is an application, and each member of etcd reports the alarms of all.
            Read::Query(Query::Workloads) => seen.health() != Health::Healthy,
            Read::Query(Query::EtcdSpace) if fault.host.is_some() => seen.health() != Health::Healthy,
            // Other lines than certificates count as kubelets that show none, which needs attention.
            Read::Query(Query::Serving) if fault.how == Spoil::Garbage => seen.health() != Health::Healthy,
            // Another control plane answers for the cluster.
            Read::Query(Query::Nodes) if fault.host.is_some() => seen.api_host != fault.host,
            _ => !seen.healthy,
        };
        problems.extend((!is_right).then(|| format!("{fault:?}: {:?}", seen.health())));
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
