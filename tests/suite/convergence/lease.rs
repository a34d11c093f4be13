//! Operators who reach different hosts of a running cluster exclude each other through its Lease object.

use std::path::Path;
use std::time::Duration;

use provision::core::error::{Kind, Result};
use provision::engine::{Lease, LeaseObject};
use provision::fake::{FakeCluster, FaultRow};
use provision::host::FileSpec;

use crate::support::world::{Hosts, bundle, connect, copy, inventory, sampled, undisturbed};

const ALL: &[&str] = &["cp1", "cp2", "cp3"];
const LEFT: &[&str] = &["cp1"];
const RIGHT: &[&str] = &["cp2", "cp3"];

async fn running() -> (FakeCluster, tempfile::TempDir) {
    // The operators write to their disks for every operation. Memory is faster.
    let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
    (undisturbed(&inventory(), &bundle(&inventory())).await, dir)
}

/// The operator with this directory takes the lease, and reaches only these hosts.
async fn enter(fake: &FakeCluster, dir: &Path, reached: &[&str]) -> Result<(Lease, Hosts)> {
    let inv = inventory();
    let mut hosts = connect(fake, &inv).await?;
    hosts.retain(|name, _| reached.contains(&name.as_str()));
    let mut lease = Lease::acquire_in(dir, "lab", "node remove")?;
    lease.enter(&inv, &hosts).await?;
    Ok((lease, hosts))
}

async fn write(hosts: &Hosts) -> Result<()> {
    let file = FileSpec { path: "/etc/changed".into(), content: Vec::new(), mode: 0o644 };
    hosts.values().next().unwrap().write_file(&file).await
}

#[tokio::test(start_paused = true)]
async fn only_one_of_two_operators_on_both_sides_of_a_partition_gets_the_lease() {
    let (start, dir) = running().await;
    let mut row = FaultRow::new("lock of a cluster", "two operators without a common host race");
    for round in sampled(0..1000) {
        row.begin();
        let fake = copy(&start);
        let after = async |calls: u64, reached: &[&str]| {
            for _ in 0..calls {
                tokio::task::yield_now().await;
            }
            enter(&fake, &dir.path().join(format!("{round}-{}", reached[0])), reached).await
        };
        let (left, right) = tokio::join!(after(round % 19, LEFT), after(round % 7, RIGHT));
        let ((Ok(_), Err(refused)) | (Err(refused), Ok(_))) = (left, right) else { panic!("round {round}") };
        assert!(refused.kind() == Kind::Refused && refused.to_string().contains("`provision node remove` of"));
        row.survived();
    }
}

#[tokio::test(start_paused = true)]
async fn lease_object_is_free_after_its_release_and_its_expiry_and_for_its_own_operator() {
    let (fake, dir) = running().await;
    let [one, two, three] = ["one", "two", "three"].map(|name| dir.path().join(name));
    // Without a release, as after a kill.
    drop(enter(&fake, &one, LEFT).await.unwrap());
    assert!(enter(&fake, &two, RIGHT).await.is_err());
    enter(&fake, &one, LEFT).await.unwrap().0.leave().await;
    drop(enter(&fake, &two, RIGHT).await.unwrap());
    assert!(enter(&fake, &one, LEFT).await.is_err());
    fake.world().seconds += 300;
    let (mut lease, _) = enter(&fake, &one, LEFT).await.unwrap();
    let held = lease_object(&fake);
    lease.leave().await;
    // An operator with all control planes needs no object, so one from a backup is no obstacle.
    fake.world().lease_object = held;
    enter(&fake, &three, ALL).await.unwrap();
}

fn lease_object(fake: &FakeCluster) -> Option<serde_json::Value> {
    fake.world().lease_object.clone()
}

#[tokio::test(start_paused = true)]
async fn operator_stops_at_its_next_renewal_when_the_other_side_broke_its_lease() {
    let (fake, dir) = running().await;
    let (_first, left) = enter(&fake, &dir.path().join("one"), LEFT).await.unwrap();
    tokio::time::sleep(Duration::from_secs(70)).await;
    write(&left).await.unwrap();
    let cp2 = connect(&fake, &inventory()).await.unwrap().remove("cp2").unwrap();
    assert!(LeaseObject::read(&[cp2]).await.unwrap().end().await);
    let (_second, right) = enter(&fake, &dir.path().join("two"), RIGHT).await.unwrap();
    tokio::time::sleep(Duration::from_secs(70)).await;
    assert_eq!(write(&left).await.unwrap_err().kind(), Kind::Refused);
    write(&right).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn lease_is_granted_while_the_api_does_not_answer() {
    let (fake, dir) = running().await;
    RIGHT.iter().for_each(|name| fake.world().die(name));
    let inv = inventory();
    let mut alone = inv.clone();
    alone.hosts.retain(|host| host.name == "cp1");
    let hosts = connect(&fake, &alone).await.unwrap();
    let mut lease = Lease::acquire_in(dir.path(), "lab", "reset").unwrap();
    lease.enter(&inv, &hosts).await.unwrap();
    assert_eq!((lease_object(&fake), lease.is_partial()), (None, true));

    let (healthy, dir) = running().await;
    assert!(!enter(&healthy, dir.path(), LEFT).await.unwrap().0.is_partial());
}
