//! The defragmentation of etcd, and the stop and the start of a cluster.

use provision::action::{Action, Pods};
use provision::core::error::Kind;
use provision::fake::{Database, FakeCluster};
use provision::inventory::Inventory;
use provision::ops::Request;
use provision::plan::Stopping;

use super::expired::whole;
use crate::support::operator::{Command, Operator, run};
use crate::support::sweep::{Faulted, KILLS_AND_CUTS, Sweep};
use crate::support::world::{INVENTORY, assert_sound, bundle, inventory, plan_ids, read, snapshot, undisturbed};

pub const STOP: Command = Command::Stop(Stopping { snapshot: true, grace_s: 300, power_off: false });

/// A database of which `values` of 100 bytes are left after a compaction.
pub fn full(values: u64) -> Database {
    let history = ["cp1", "cp2", "cp3"].map(|name| (name.to_owned(), 100 - values)).into();
    Database { values, history, quota: 100, alarms: ["NOSPACE".into()].into(), ..Database::default() }
}

async fn cluster() -> (FakeCluster, Inventory) {
    let inv = inventory();
    (undisturbed(&inv, &bundle(&inv)).await, inv)
}

fn defragmented(fake: &FakeCluster) -> Vec<String> {
    fake.world().log.iter().filter(|line| line.contains(" defrag ")).map(|line| line[..3].to_owned()).collect()
}

#[tokio::test(start_paused = true)]
async fn saved_plan_repairs_a_full_quota_with_the_current_leader_last() {
    let ((fake, inv), operator) = (cluster().await, Operator::default());
    fake.world().database = full(94);
    let file = Some(operator.dir.path().join("plan.json"));
    operator
        .request(&fake, &inv, &Command::Defrag, &Request { save: file.clone(), ..Request::default() })
        .await
        .unwrap();
    fake.world().database = Database { leader: Some("cp2".into()), ..full(90) };
    operator.request(&fake, &inv, &Command::Defrag, &Request { saved: file, ..Request::default() }).await.unwrap();
    assert_eq!(defragmented(&fake), ["cp1", "cp3", "cp2"]);
    assert!(fake.world().database.alarms.is_empty());
    assert_sound(&fake, "repaired");
}

#[tokio::test(start_paused = true)]
async fn alarm_stays_when_the_data_fills_the_quota_or_is_corrupt_and_a_missing_member_is_refused() {
    let (fake, inv) = cluster().await;
    fake.world().database = full(95);
    let said = run(&fake, &inv, &Command::Defrag).await.unwrap_err().report();
    assert!(said.contains("--quota-backend-bytes=200 in /etc/kubernetes/manifests/etcd.yaml"), "{said}");
    assert_eq!(fake.world().database.alarms.len(), 1);
    fake.world().log.clear();
    fake.world().database.alarms.insert("CORRUPT".into());
    let error = run(&fake, &inv, &Command::Defrag).await.unwrap_err();
    assert!(error.kind() == Kind::Refused && error.report().contains("CORRUPT"), "{}", error.report());
    fake.world().database = full(10);
    fake.world().machines.get_mut("cp3").unwrap().remove_below("/etc/kubernetes/manifests/etcd.yaml");
    let error = run(&fake, &inv, &Command::Defrag).await.unwrap_err();
    assert_eq!((error.kind(), error.host()), (Kind::Refused, Some("cp3")));
    assert_eq!(defragmented(&fake), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn stopped_cluster_refuses_changes_and_starts_without_a_host_that_returns_later() {
    let (fake, inv) = cluster().await;
    let mut before = snapshot(&fake);
    run(&fake, &inv, &STOP).await.unwrap();
    for host in &inv.hosts {
        fake.world().die(&host.name);
    }
    inv.hosts.iter().for_each(|host| fake.world().revive(&host.name));
    fake.world().machines.get_mut("cp1").unwrap().dead = true;
    assert_eq!(run(&fake, &inv, &Command::Start).await.unwrap_err().kind(), Kind::Unreachable);
    assert!(!fake.world().cluster_up());
    let operator = Operator { skip_unreachable: true, ..Operator::default() };
    operator.run(&fake, &inv, &Command::Start).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert!(fake.world().cluster_up() && fake.world().ready("w2"));
    fake.world().machines.get_mut("cp1").unwrap().dead = false;
    fake.world().seconds += 400;
    for command in [Command::Apply(bundle(&inv)), Command::Renew, Command::Defrag] {
        let error = run(&fake, &inv, &command).await.unwrap_err();
        assert!(error.kind() == Kind::Refused && error.report().contains("cluster start"), "{}", error.report());
    }
    run(&fake, &inv, &Command::Start).await.unwrap();
    fake.world().machines.get_mut("cp1").unwrap().files.remove("/var/lib/provision/snapshots/before-stop.db").unwrap();
    before.forget_kept();
    assert_eq!(snapshot(&fake), before);
    assert_sound(&fake, "started");
}

#[tokio::test(start_paused = true)]
async fn killed_start_with_expired_certificates_continues() {
    let inv = inventory();
    for expired in [&["cp1", "cp2", "cp3", "w1", "w2"][..], &["cp2"], &["w1"]] {
        let fake = whole(&inv).await;
        run(&fake, &inv, &STOP).await.unwrap();
        expired.iter().for_each(|host| fake.world().end_certificates(host, |_| true));
        let start = async |fake: &FakeCluster| run(fake, &inv, &Command::Start).await;
        let mut sweep = Sweep::new("start with expired certificates", &fake, &KILLS_AND_CUTS, start).await;
        assert_eq!(plan_ids(&sweep.reference, &inv, &bundle(&inv)).await.unwrap(), [""; 0]);
        while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
            start(&fake).await.unwrap_or_else(|e| panic!("{expired:?} {what}: {}", e.report()));
            assert_eq!(plan_ids(&fake, &inv, &bundle(&inv)).await.unwrap(), [""; 0], "{what}");
            assert_sound(&fake, &what);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn wrong_clock_renews_no_certificate() {
    let inv = inventory();
    let fake = whole(&inv).await;
    run(&fake, &inv, &STOP).await.unwrap();
    fake.world().end_certificates("cp2", |_| true);
    fake.world().machines.get_mut("cp2").unwrap().clock_ahead_s = 7200;
    let said = run(&fake, &inv, &Command::Start).await.unwrap_err().report();
    assert!(said.contains("the clock of cp2"), "{said}");
    assert!(fake.world().cluster_up() && !fake.world().log.iter().any(|line| line.contains("certs renew")));
}

#[tokio::test(start_paused = true)]
async fn only_network_and_storage_stop_after_the_workloads() {
    let (fake, _) = cluster().await;
    let platform = "[platform]\ncni = \"calico\"\nstorage = \"longhorn\"\nmonitoring = \"kube-prometheus-stack\"\n";
    let (inv, request) = (read(&format!("{INVENTORY}{platform}")), Request { dry_run: true, ..Request::default() });
    let plan = Operator::default().request(&fake, &inv, &STOP, &request).await.unwrap().unwrap();
    let later = plan.steps.iter().find_map(|step| match &step.action {
        Action::StopContainers(provision::action::StopContainers { pods: Pods::Workloads(later), .. }) => Some(later),
        _ => None,
    });
    assert_eq!(later.unwrap(), &["calico-system", "kube-system", "longhorn-system", "tigera-operator"]);
}
