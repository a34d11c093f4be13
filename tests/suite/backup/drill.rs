//! Drills of backups on control planes in memory, and the refusals of `provision etcd drill`.

use std::fs::File;
use std::io::{Seek as _, Write as _};
use std::process::Command;

use provision::action::execute::Context;
use provision::backup::{BackupManifest, Drilled, Writer, read};
use provision::core::error::Kind;
use provision::engine::Cancel;
use provision::fake::FakeCluster;
use provision::ops::etcd;

use super::{at, written};
use crate::support::running_cluster::{INVENTORY, running_cluster};

const ETCD: &str = "/usr/local/bin/etcd";

/// A backup of the cluster: the archive, its manifest, and the snapshot in a file.
async fn backup(ctx: &Context) -> (Vec<u8>, BackupManifest, File) {
    let mut writer = Writer::new(Vec::new(), &[]).unwrap();
    let manifest = etcd::snapshot(ctx, "cp1", at(), &mut writer, &super::options(), &Cancel::new()).await.unwrap();
    let archive = writer.finish().unwrap();
    let mut snapshot = tempfile::tempfile().unwrap();
    read(archive.as_slice(), &[], &mut snapshot).unwrap();
    snapshot.rewind().unwrap();
    (archive, manifest, snapshot)
}

fn leftover_files(cluster: &FakeCluster) -> Vec<String> {
    let world = cluster.world();
    let files = world.machines.values().flat_map(|m| m.files.keys());
    files.filter(|path| path.contains("etcd-drill") || path.contains("etcd-snapshot")).cloned().collect()
}

#[tokio::test]
async fn drill_fails_for_a_changed_snapshot_and_leaves_no_file_on_the_host() {
    let (cluster, ctx, recorded) = running_cluster().await;
    let (_, manifest, mut file) = backup(&ctx).await;
    let cancel = Cancel::new();
    let drilled = etcd::drill_with(&ctx, "cp2", (&file, &manifest.snapshot), &super::options(), &cancel).await.unwrap();
    assert!(matches!(&drilled, Drilled::Skipped { reason } if reason.contains("not installed")), "{drilled:?}");
    cluster.world().machines.get_mut("cp2").unwrap().write(ETCD, b"", 0o755, 1);
    let drilled = etcd::drill_with(&ctx, "cp2", (&file, &manifest.snapshot), &super::options(), &cancel).await.unwrap();
    assert_eq!(drilled, Drilled::Proved { revision: 7, keys: 3 });
    assert!(recorded.text().contains("restore the snapshot and read it"), "{}", recorded.text());
    file.seek(std::io::SeekFrom::Start(5)).unwrap();
    file.write_all(b"x").unwrap();
    let error =
        etcd::drill_with(&ctx, "cp2", (&file, &manifest.snapshot), &super::options(), &cancel).await.unwrap_err();
    assert!(error.kind() == Kind::Failed && error.report().contains("not the one of the backup"), "{}", error.report());
    cancel.request();
    let error =
        etcd::drill_with(&ctx, "cp2", (&file, &manifest.snapshot), &super::options(), &cancel).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Interrupted);
    assert_eq!(leftover_files(&cluster), Vec::<String>::new());
}

/// A snapshot that stays for a drill goes when the backup fails, and otherwise when the drill has ended.
#[tokio::test]
async fn snapshot_stays_for_a_drill_only_after_a_successful_backup() {
    let (cluster, ctx, _) = running_cluster().await;
    let mut writer = Writer::new(Vec::new(), &[]).unwrap();
    let manifest =
        etcd::snapshot_and_keep(&ctx, "cp1", at(), &mut writer, &super::options(), &Cancel::new()).await.unwrap();
    assert_eq!(leftover_files(&cluster), ["/var/lib/provision/etcd-snapshot/snapshot.db"]);
    cluster.world().machines.get_mut("cp1").unwrap().write(ETCD, b"", 0o755, 1);
    let drilled = etcd::drill(
        &ctx,
        "cp1",
        &leftover_files(&cluster)[0],
        &manifest.snapshot.digest,
        &super::options(),
        &Cancel::new(),
    )
    .await
    .unwrap();
    assert!(drilled.is_proved());
    etcd::remove_snapshot(&ctx, "cp1").await.unwrap();
    assert_eq!(leftover_files(&cluster), Vec::<String>::new());
    cluster.world().machines.get_mut("cp1").unwrap().remove_below("/etc/kubernetes/pki/ca.key");
    let mut writer = Writer::new(Vec::new(), &[]).unwrap();
    etcd::snapshot_and_keep(&ctx, "cp1", at(), &mut writer, &super::options(), &Cancel::new()).await.unwrap_err();
    assert_eq!(leftover_files(&cluster), Vec::<String>::new());
}

#[tokio::test]
async fn newest_scheduled_backup_of_all_control_planes_is_fetched_with_its_signature() {
    let (cluster, ctx, _) = running_cluster().await;
    let dir = tempfile::tempdir().unwrap();
    let error = etcd::fetch_newest(&ctx, dir.path(), true).await.unwrap_err();
    assert!(error.kind() == Kind::Refused && error.to_string().contains("no control plane has"), "{error}");
    let newest = vec![7; 17 << 20];
    let put = |host: &str, name: &str, content: &[u8]| {
        let path = format!("/var/lib/provision-backups/{name}");
        cluster.world().machines.get_mut(host).unwrap().write(&path, content, 0o600, 1);
    };
    put("cp1", "lab-20260101T000000Z.tar.age", b"old");
    put("cp2", "lab-20260103T000000Z.tar.age", &newest);
    put("cp2", "lab-20260103T000000Z.tar.age.minisig", b"signature");
    put("cp3", "lab-20260102T000000Z.tar", b"older");
    put("cp3", "other-20260109T000000Z.tar", b"of another cluster");
    let error = etcd::fetch_newest(&ctx, dir.path(), false).await.unwrap_err();
    assert!(error.kind() == Kind::Usage && error.hints()[0].contains("--identity"), "{error}");
    let path = etcd::fetch_newest(&ctx, dir.path(), true).await.unwrap();
    assert_eq!(path, dir.path().join("lab-20260103T000000Z.tar.age"));
    assert!(std::fs::read(&path).unwrap() == newest, "the backup differs");
    assert_eq!(std::fs::read(dir.path().join("lab-20260103T000000Z.tar.age.minisig")).unwrap(), b"signature");
}

#[test]
fn disabled_drill_and_unsigned_backup_are_refused_before_any_host_is_contacted() {
    let dir = tempfile::tempdir().unwrap();
    let (inventory, backup) = (dir.path().join("inventory.toml"), dir.path().join("lab.tar"));
    std::fs::write(&backup, written(b"snapshot", &[])).unwrap();
    let plain = INVENTORY.replace("user = \"root\"", "");
    for (settings, said) in [("", "Hint: set `drill = true` in [backup]"), ("drill = true\n", "lab.tar is not signed")]
    {
        std::fs::write(&inventory, plain.replace("[endpoint]", &format!("[backup]\n{settings}[endpoint]"))).unwrap();
        let out = Command::new(env!("CARGO_BIN_EXE_provision"))
            .args(["etcd", "drill", "-i"])
            .args([&inventory, &backup])
            .env("PROVISION_STATE", dir.path())
            .output()
            .unwrap();
        let stderr = String::from_utf8_lossy(&out.stderr);
        assert!(out.status.code() == Some(5) && stderr.contains(said), "{stderr}");
    }
}
