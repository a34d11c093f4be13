//! A backup that was written can be restored, whatever its inventory got wrong, and only into its own cluster.

use std::path::{Path, PathBuf};

use provision::backup::{ENCRYPTION_CONFIG, KUBEADM_CONFIG, SNAPSHOT, Writer, entry_name, read as read_backup};
use provision::cluster::rotation::{ClusterCa, RotationPhase, Workloads};
use provision::fake::FakeCluster;
use provision::inventory::Inventory;
use provision::ops::Request;
use provision::ops::certificates::rotation::Wish;
use provision::ops::etcd::back_up;
use provision::plan::Plan;

use super::identity::assert_refused;
use crate::support::operator::{Command, Operator};
use crate::support::running_cluster::{add_keys, give_another_ca};
use crate::support::world::{INVENTORY, bundle, copy, read, undisturbed};

const NODES: [&str; 5] = ["cp1", "cp2", "cp3", "w1", "w2"];

fn inventory() -> Inventory {
    read(&format!("{INVENTORY}[backup]\nkeep = 1\nallow_unencrypted = \"I accept backups that anybody can read\"\n"))
}

async fn cluster(inv: &Inventory) -> FakeCluster {
    let fake = undisturbed(inv, &bundle(inv)).await;
    add_keys(&fake);
    fake
}

/// Writes a backup on this day of a month.
async fn backup(fake: &FakeCluster, inv: &Inventory, dir: &Path, day: i64) -> PathBuf {
    let operator =
        Operator { now: chrono::DateTime::from_timestamp(1_798_675_200 + day * 86_400, 0), ..Operator::default() };
    let written = back_up((&operator.env(fake), inv), dir, None, async { Ok(None) }, false).await;
    written.unwrap_or_else(|error| panic!("{}", error.report())).unwrap().file
}

async fn plan_of_restore(fake: &FakeCluster, inv: &Inventory, file: &Path) -> Result<Plan, String> {
    let (command, request) =
        (Command::Restore(file.into(), true, bundle(inv)), Request { dry_run: true, ..Request::default() });
    Operator::default().request(fake, inv, &command, &request).await.map(Option::unwrap).map_err(|error| error.report())
}

#[tokio::test(start_paused = true)]
async fn backup_has_the_version_that_runs_and_its_restore_names_the_newer_data() {
    let (inv, dir) = (inventory(), tempfile::tempdir().unwrap());
    let (fake, mut raised) = (cluster(&inv).await, inv.clone());
    raised.cluster.version = "1.37.0".into();
    let file = backup(&fake, &raised, dir.path(), 1).await;

    let warnings = plan_of_restore(&fake, &inv, &file).await.unwrap().warnings.join("\n");
    assert!(warnings.contains("newer than the backup") && warnings.contains("provision etcd recover"), "{warnings}");
    assert!(plan_of_restore(&fake, &raised, &file).await.unwrap_err().contains("is of Kubernetes 1.36.2"));
}

#[tokio::test(start_paused = true)]
async fn backup_of_a_release_with_the_version_of_its_inventory_is_restored() {
    let (inv, dir) = (inventory(), tempfile::tempdir().unwrap());
    let fake = cluster(&inv).await;
    let file = backup(&fake, &inv, dir.path(), 1).await;
    let mut snapshot = Vec::new();
    let mut content = read_backup(std::fs::File::open(&file).unwrap(), &[], &mut snapshot).unwrap();
    content.manifest.kubernetes = "1.37.0".into();

    let mut writer = Writer::new(std::fs::File::create(&file).unwrap(), &[]).unwrap();
    writer.manifest(&content.manifest, 0).unwrap();
    content.files.iter().for_each(|(path, bytes)| writer.whole(&entry_name(path), bytes, 0).unwrap());
    writer.whole(KUBEADM_CONFIG, br#"{"data":{"ClusterConfiguration":"kubernetesVersion: v1.36.2\n"}}"#, 0).unwrap();
    writer.whole(SNAPSHOT, &snapshot, 0).unwrap();
    writer.finish().unwrap();

    plan_of_restore(&fake, &inv, &file).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn backup_has_the_key_that_the_api_server_reads_wherever_it_is() {
    const KEY: &str = "/etc/site/enc.yaml";
    let (mut inv, dir) = (inventory(), tempfile::tempdir().unwrap());
    inv.apiserver.extra_args.insert(ENCRYPTION_CONFIG.into(), KEY.into());
    let fake = cluster(&inv).await;
    fake.world().machines.values_mut().for_each(|machine| machine.write(KEY, b"keys", 0o600, 1));

    // The inventory is from before the encryption.
    let file = backup(&fake, &inventory(), dir.path(), 1).await;
    let content = read_backup(std::fs::File::open(&file).unwrap(), &[], &mut std::io::sink()).unwrap();
    assert!(content.files.contains(&(KEY.into(), b"keys".into())));

    plan_of_restore(&fake, &inv, &file).await.unwrap();
    assert!(plan_of_restore(&fake, &inventory(), &file).await.unwrap_err().contains(KEY));
}

#[tokio::test(start_paused = true)]
async fn backup_of_a_cluster_with_the_same_name_is_neither_deleted_nor_restored() {
    let (inv, dir) = (inventory(), tempfile::tempdir().unwrap());
    let production = cluster(&inv).await;
    let staging = copy(&production);
    give_another_ca(&staging, &NODES);

    let of_staging = backup(&staging, &inv, dir.path(), 1).await;
    let older = backup(&production, &inv, dir.path(), 2).await;
    let newer = backup(&production, &inv, dir.path(), 3).await;
    assert_eq!([&of_staging, &older, &newer].map(|file| file.exists()), [true, false, true]);

    let restore = Command::Restore(of_staging, true, bundle(&inv));
    assert_refused(&production, &inv, &restore, &["another CA", "--allow-other-ca"]).await;
}

#[tokio::test(start_paused = true)]
async fn backup_from_before_a_rotation_counts_for_the_retention() {
    let (inv, dir) = (inventory(), tempfile::tempdir().unwrap());
    let fake = super::rotation::running_cluster(&inv).await;
    add_keys(&fake);
    let before = backup(&fake, &inv, dir.path(), 1).await;

    let wish = Wish {
        cluster_ca: ClusterCa::Kubernetes,
        until: RotationPhase::Drop,
        workloads: Workloads::Restart,
        concurrency: 3,
    };
    Operator::default().run(&fake, &inv, &Command::RotateCa(wish)).await.unwrap();
    assert!(plan_of_restore(&fake, &inv, &before).await.unwrap_err().contains("older than a rotation"));

    assert!(backup(&fake, &inv, dir.path(), 2).await.exists() && !before.exists());
}

#[tokio::test(start_paused = true)]
async fn backups_with_a_later_time_do_not_remove_the_new_one_and_stay() {
    let (inv, dir) = (inventory(), tempfile::tempdir().unwrap());
    let fake = cluster(&inv).await;

    let of_wrong_clock = backup(&fake, &inv, dir.path(), 400).await;
    let older = backup(&fake, &inv, dir.path(), 1).await;
    let newer = backup(&fake, &inv, dir.path(), 2).await;
    assert_eq!([&of_wrong_clock, &older, &newer].map(|file| file.exists()), [true, false, true]);
}
