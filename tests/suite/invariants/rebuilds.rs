//! Random sequences of restores, recoveries and rotations on one cluster, each with random faults. Repeating a command
//! completes it, and leaves a cluster on which every other one works.

use std::collections::BTreeMap;
use std::path::Path;

use proptest::prelude::*;
use proptest::sample::select;
use provision::backup::{PKI_FILES, Writer};
use provision::cluster::rotation::{ClusterCa, RotationPhase, Workloads};
use provision::engine::{Cancel, Options};
use provision::fake::{FakeCluster, Fault};
use provision::inventory::Inventory;
use provision::ops::certificates::RotateKey;
use provision::ops::certificates::rotation::Wish;
use provision::ops::etcd;

use super::play::RUNS;
use crate::convergence::{encryption, rotation, token_key};
use crate::support::operator::{Command, run};
use crate::support::running_cluster::add_keys;
use crate::support::world::{bundle, converge, fresh, plan_ids};

const PLANES: [&str; 3] = ["cp1", "cp2", "cp3"];

#[derive(Debug, Clone)]
pub enum Rebuild {
    RotateCa,
    RotateEncryptionKey,
    RotateTokenKey,
    Restore,
    /// The control planes that are lost.
    Recover(&'static [&'static str]),
}

/// A command, and by the number of the call, its faults.
pub type Round = (Rebuild, BTreeMap<u64, Fault>);

pub fn rounds() -> impl Strategy<Value = Vec<Round>> {
    use Fault::{DropAfterEffect, DropBefore, Kill, KillAfterEffect, Reboot};
    let rebuild = select(vec![
        Rebuild::RotateCa,
        Rebuild::RotateEncryptionKey,
        Rebuild::RotateTokenKey,
        Rebuild::Restore,
        Rebuild::Recover(&["cp1", "cp3"]),
        Rebuild::Recover(&["cp2", "cp3"]),
    ]);
    let fault = select(vec![DropBefore, DropAfterEffect, Kill, KillAfterEffect, Reboot]);
    let rounds = prop::collection::vec((rebuild, prop::collection::btree_map(0u64..300, fault, 0..3)), 2..4);

    // kubeadm in memory knows only the first CA, so its rotation comes last.
    rounds.prop_map(|mut rounds| {
        rounds.sort_by_key(|(rebuild, _)| matches!(rebuild, Rebuild::RotateCa));
        rounds.dedup_by(|(one, _), (next, _)| matches!((one, next), (Rebuild::RotateCa, Rebuild::RotateCa)));
        rounds
    })
}

pub async fn play(rounds: &[Round]) -> Result<(), String> {
    let dir = encryption::directory();
    let fake = rotation::running_cluster(&encryption::inventory(dir.path())).await;
    token_key::add_old_keys(&fake);
    add_keys(&fake);
    fake.world().may_go.extend(PLANES.map(str::to_owned));

    for (number, (rebuild, faults)) in rounds.iter().enumerate() {
        let failed = |why: String| format!("round {number}, {rebuild:?}: {why}");
        let command = prepare(&fake, dir.path(), rebuild).await;
        complete(&fake, dir.path(), &command, faults).await.map_err(failed)?;
        share_keys(&fake, rebuild);

        let inv = encryption::inventory(dir.path());
        let pending = plan_ids(&fake, &inv, &bundle(&inv)).await.map_err(|error| failed(error.report()))?;
        let violations = fake.world().violations.clone();
        if !pending.is_empty() || !violations.is_empty() || !fake.world().cluster_up() {
            return Err(failed(format!("pending: {pending:?}, violations: {violations:?}")));
        }
    }
    Ok(())
}

async fn prepare(fake: &FakeCluster, dir: &Path, rebuild: &Rebuild) -> Command {
    let (inv, until, workloads) = (encryption::inventory(dir), RotationPhase::Drop, Workloads::Restart);
    match rebuild {
        Rebuild::RotateCa => {
            rotation::add_certificates(fake, &inv);
            Command::RotateCa(Wish { cluster_ca: ClusterCa::Kubernetes, until, workloads, concurrency: 3 })
        }
        Rebuild::RotateEncryptionKey => Command::RotateKey(RotateKey::Encryption),
        Rebuild::RotateTokenKey => Command::RotateKey(RotateKey::ServiceAccounts { until, workloads }),
        Rebuild::Restore => {
            let file = dir.join("backup.tar");
            write_backup(fake, &inv, &file).await;
            Command::Restore(file, true, bundle(&inv))
        }
        Rebuild::Recover(lost) => {
            let new = fresh(&inv, &bundle(&inv));
            for name in *lost {
                let mut world = fake.world();
                world.machines.insert((*name).to_owned(), new.world().machines[*name].clone());
                world.needed_images.remove(*name);
            }
            Command::Recover(lost, bundle(&inv))
        }
    }
}

/// Copies the keys to the control planes that have joined. kubeadm does that, and the machines in memory do not.
fn share_keys(fake: &FakeCluster, rebuild: &Rebuild) {
    let joined = match rebuild {
        Rebuild::Restore => &PLANES[1..],
        Rebuild::Recover(lost) => lost,
        _ => return,
    };

    let mut world = fake.world();
    let source = world.machines[*PLANES.iter().find(|name| !joined.contains(name)).unwrap()].clone();
    for name in joined {
        let files = &mut world.machines.get_mut(*name).unwrap().files;
        files.extend(PKI_FILES.map(|path| (path.to_owned(), source.files[path].clone())));
        world.load_token_keys(name);
    }
}

async fn write_backup(fake: &FakeCluster, inv: &Inventory, file: &Path) {
    let (ctx, options) = (rotation::context(fake, inv).await, Options::new("backup".into(), "etcd snapshot", 1));
    let mut writer = Writer::new(std::fs::File::create(file).unwrap(), &[]).unwrap();

    etcd::snapshot(&ctx, "cp1", chrono::Utc::now(), &mut writer, &options, &Cancel::new()).await.unwrap();
    writer.finish().unwrap();
}

/// Runs the command with its faults, and then without them until it succeeds.
async fn complete(
    fake: &FakeCluster,
    dir: &Path,
    command: &Command,
    faults: &BTreeMap<u64, Fault>,
) -> Result<(), String> {
    let start = fake.world().calls;
    fake.world().faults = faults.iter().map(|(at, fault)| (start + at, *fault)).collect();

    let mut last = String::new();
    for _ in 0..RUNS {
        // A rotation rewrites the file of the key.
        let inv = encryption::inventory(dir);
        let result = run(fake, &inv, command).await;
        fake.world().faults.clear();
        let Err(error) = result else { return Ok(()) };

        last = error.report();
        // A recovery that has restored the quorum leaves the rest to `apply`, as its hint says.
        if last.contains("`provision apply` joins the others") {
            // A first control plane that has joined gets the files of the manifests in the next run.
            return converge(fake, &inv, &bundle(&inv), 2).await.map(drop);
        }
        // The lease of a killed run expires.
        fake.world().seconds += 400;
    }
    Err(last)
}
