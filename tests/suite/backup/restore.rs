//! A restore and a renewal, step by step, on machines in memory, and the refusals of the commands.

use std::process::Command;
use std::sync::Mutex;

use provision::action::execute::{Context, RestoreSource, older_workloads};
use provision::action::{Action, ForgetLostNodes, Spec as _};
use provision::backup::{BackupManifest, Writer, read};
use provision::cluster::kubeadm::Quorum;
use provision::core::error::{Kind, Result};
use provision::core::{Digest, PhaseId, StepNote};
use provision::engine::Cancel;
use provision::fake::{FakeCluster, Fault, NodeRecord};
use provision::ops::etcd;
use provision::plan::{Restore, Step, restore_steps};

use crate::support::objects::token_pod;
use crate::support::operator::restore;
use crate::support::running_cluster::{INVENTORY, KEY, running_cluster};
use crate::support::sweep::{Faulted, Sweep, USUAL};
use crate::support::world;

const ASIDE: &str = "/var/lib/provision/before-restore-x";

/// A backup of the cluster and its snapshot.
async fn backup(ctx: &Context) -> RestoreSource {
    let mut writer = Writer::new(Vec::new(), &[]).unwrap();
    let at = chrono::DateTime::from_timestamp(1_800_000_000, 0).unwrap();
    etcd::snapshot(ctx, "cp1", at, &mut writer, &super::options(), &Cancel::new()).await.unwrap();
    let mut snapshot = tempfile::tempfile().unwrap();
    RestoreSource { backup: read(writer.finish().unwrap().as_slice(), &[], &mut snapshot).unwrap(), snapshot }
}

/// The steps of a restore without those of an installation.
fn steps(ctx: &Context, chosen: usize, backup: &BackupManifest, remaining: &[&str]) -> Vec<Step> {
    let remaining: Vec<String> = remaining.iter().map(|name| (*name).to_owned()).collect();
    let chosen = &ctx.inventory.control_planes()[chosen];
    let restore = Restore {
        inv: &ctx.inventory,
        chosen,
        taken_at: &backup.taken_at,
        snapshot: Some(&backup.snapshot.digest),
        aside: ASIDE,
        bare: &[],
        remaining: &remaining,
        newer: &Default::default(),
        is_exact: false,
        bumps_revision: true,
    };
    restore_steps(&restore, Vec::new(), Vec::new())
}

/// Executes steps in their order.
async fn carry_out(ctx: &Context, steps: &[Step]) -> Result<()> {
    for step in steps {
        step.action.spec().execute(ctx, &step.host, &|_| {}).await?;
    }
    Ok(())
}

fn text(cluster: &FakeCluster, host: &str, path: &str) -> String {
    cluster.world().machines[host].text(path)
}

#[tokio::test(start_paused = true)]
async fn restore_writes_the_snapshot_to_one_member_and_keeps_the_old_data() {
    let (cluster, mut ctx, recorded) = running_cluster().await;
    let kept = backup(&ctx).await;
    let manifest = kept.backup.manifest.clone();
    ctx.restore = Some(kept);
    for host in ["cp1", "cp2", "cp3"] {
        let mut world = cluster.world();
        let m = world.machines.get_mut(host).unwrap();
        m.write("/var/lib/etcd/member", format!("old {host}").as_bytes(), 0o600, 1);
        m.write("/etc/kubernetes/pki/apiserver.key", b"old", 0o600, 1);
    }
    // A snapshot that does not match the backup is found before anything is changed.
    let mut wrong = manifest.clone();
    wrong.snapshot.digest = Digest::of(b"another");
    let error = carry_out(&ctx, &steps(&ctx, 1, &wrong, &[])).await.unwrap_err();
    assert!(error.report().contains("changed during the transfer"), "{}", error.report());
    assert_eq!(text(&cluster, "cp2", "/var/lib/etcd/member"), "old cp2");

    let steps = steps(&ctx, 1, &manifest, &[]);
    let (restore, mut rest): (Vec<Step>, Vec<Step>) = steps.into_iter().partition(|s| s.phase == PhaseId::Restore);
    carry_out(&ctx, &restore[..1]).await.unwrap();
    assert_eq!(text(&cluster, "cp2", "/var/lib/etcd/member"), "old cp2", "what runs goes on until all is ready");
    carry_out(&ctx, &restore[1..]).await.unwrap();
    assert!(cluster.world().machines["cp2"].has("/etc/provision/restoring"));
    rest.retain(|s| matches!(s.action, Action::RemoveFile(_)));
    carry_out(&ctx, &rest).await.unwrap();
    assert!(!cluster.world().machines["cp2"].has("/etc/provision/restoring"));
    assert!(text(&cluster, "cp2", "/var/lib/etcd/member").starts_with("cp2\ncp1 cp2 cp3"));
    assert!(text(&cluster, "cp2", "/etc/kubernetes/pki/etcd/ca.key").contains(KEY));
    {
        let world = cluster.world();
        let m = &world.machines["cp2"];
        assert_eq!(m.files["/etc/kubernetes/pki/ca.key"].mode, 0o600);
        assert_eq!(m.files["/etc/kubernetes/pki/ca.crt"].mode, 0o644);
        assert!(!m.has("/etc/kubernetes/pki/apiserver.key"), "kubeadm creates the leaf certificates again");
        for host in ["cp1", "cp3"] {
            assert!(!world.machines[host].has("/var/lib/etcd/member"), "{host}");
        }
    }
    for host in ["cp1", "cp2", "cp3"] {
        assert_eq!(text(&cluster, host, &format!("{ASIDE}/etcd/member")), format!("old {host}"));
        assert!(text(&cluster, host, &format!("{ASIDE}/pki/ca.key")).contains(KEY));
    }
    assert!(!recorded.text().contains("VEhJU0lT") && recorded.text().contains("etcd-stage"));
}

/// A probe without an answer does not prove that the quorum is lost.
#[tokio::test(start_paused = true)]
async fn etcd_quorum_is_lost_only_when_two_of_three_members_are_down() {
    let (cluster, ctx, _) = running_cluster().await;
    let nodes = ctx.inventory.control_planes();
    let poll = async || etcd::probe_quorum(&ctx, &nodes).await.unwrap();
    assert!(matches!(poll().await, Quorum::There(_)));
    // One of three members stops, and the other two still have a quorum.
    cluster.world().machines.get_mut("cp1").unwrap().remove_below("/etc/kubernetes/manifests/etcd.yaml");
    assert!(matches!(poll().await, Quorum::There(_)));
    cluster.world().machines.get_mut("cp2").unwrap().remove_below("/etc/kubernetes/manifests/etcd.yaml");
    assert_eq!(poll().await, Quorum::Lost);
}

/// When another control plane cannot be cleaned up, the chosen one must still be unchanged.
#[tokio::test(start_paused = true)]
async fn restore_changes_the_chosen_control_plane_last() {
    let (cluster, mut ctx, _) = running_cluster().await;
    let kept = backup(&ctx).await;
    let steps = steps(&ctx, 0, &kept.backup.manifest, &[]);
    ctx.restore = Some(kept);
    carry_out(&ctx, &steps[..1]).await.unwrap();
    cluster.world().machines.get_mut("cp1").unwrap().write("/var/lib/etcd/member", b"old", 0o600, 1);
    cluster.world().host_faults.insert(("cp3".into(), 0), Fault::Refuse);
    let error = carry_out(&ctx, &steps[1..]).await.unwrap_err();
    assert_eq!((error.kind(), error.host()), (Kind::Unreachable, Some("cp3")));
    assert_eq!(text(&cluster, "cp1", "/var/lib/etcd/member"), "old");
}

#[tokio::test(start_paused = true)]
async fn restore_deletes_node_objects_of_lost_hosts_and_keeps_running_workers() {
    let (cluster, ctx, _) = running_cluster().await;
    {
        let mut world = cluster.world();
        let plane = || NodeRecord {
            labels: [("node-role.kubernetes.io/master".to_owned(), String::new())].into(),
            ..NodeRecord::default()
        };
        world.nodes = [
            ("cp1", plane()),
            ("old1", plane()),
            ("cp3", plane()),
            ("w1", NodeRecord::default()),
            ("w2", NodeRecord::default()),
        ]
        .map(|(name, node)| (name.to_owned(), node))
        .into();
    }
    let said = Mutex::new(Vec::new());
    let note = |note| {
        if let StepNote::Text(text) = note {
            said.lock().unwrap().push(text);
        }
    };
    let forget = ForgetLostNodes { bare: vec!["w2".into(), "cp1".into()], missed: Vec::new() };
    forget.execute(&ctx, "cp1", &note).await.unwrap();
    assert_eq!(*said.lock().unwrap(), ["deleting cp3", "deleting old1", "deleting w2"]);
    assert_eq!(cluster.world().nodes.keys().collect::<Vec<_>>(), ["cp1", "w1"]);
}

/// Components that ran during the restore have later revisions than etcd. The kubelets and the pods of kube-system
/// restart, and the pods of users are reported.
#[tokio::test(start_paused = true)]
async fn kubelets_and_system_pods_that_ran_during_a_restore_are_restarted() {
    let (cluster, ctx, _) = running_cluster().await;
    let (old, new) = ("2025-12-31T00:00:00Z", "2026-01-01T00:00:05Z");
    let mut pods = vec![
        token_pod("kube-system/DaemonSet/kube-proxy", old),
        token_pod("kube-system/Deployment/coredns", new),
        token_pod("shop/Deployment/operator", old),
        token_pod("shop/Deployment/web", old),
    ];
    pods[3]["spec"]["containers"][0]["volumeMounts"][0]["mountPath"] = "/data".into();
    {
        let mut world = cluster.world();
        world.objects.insert("pods", pods);
        for host in ["cp2", "cp3"] {
            world.machines.get_mut(host).unwrap().write("/etc/systemd/system/kubelet.service", b"", 0o644, 1);
        }
    }
    let mut manifest = backup(&ctx).await.backup.manifest.clone();
    manifest.taken_at = "2026-01-01T00:00:00Z".into();
    let steps = steps(&ctx, 0, &manifest, &["cp2", "cp3"]);
    let restarts = |s: &&Step| matches!(s.action, Action::RenewKubelet(_) | Action::RestartOlderPods(_));
    let restarts: Vec<Step> = steps.iter().filter(restarts).cloned().collect();
    assert_eq!(restarts.len(), 3);
    carry_out(&ctx, &restarts).await.unwrap();
    assert_eq!(older_workloads(&ctx, "cp1", &manifest.taken_at).await.unwrap(), ["shop/deployment/operator"]);
    let world = cluster.world();
    for host in ["cp2", "cp3"] {
        assert!(world.log.contains(&format!("{host}: systemctl kubelet.service yes run")), "{:?}", world.log);
    }
    let made = |at: usize| world.objects["pods"][at]["metadata"]["creationTimestamp"].as_str().unwrap();
    assert_eq!([made(0), made(1)], ["2026-01-01T00:00:10Z", new]);
}

/// The file of a backup.
async fn backup_file() -> tempfile::NamedTempFile {
    let (_, ctx, _) = running_cluster().await;
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut writer = Writer::new(file.reopen().unwrap(), &[]).unwrap();
    let at = chrono::DateTime::from_timestamp(1_800_000_000, 0).unwrap();
    etcd::snapshot(&ctx, "cp1", at, &mut writer, &super::options(), &Cancel::new()).await.unwrap();
    writer.finish().unwrap();
    file
}

/// No host of the new inventory was part of the cluster: the CAs and all data come from the backup.
#[tokio::test(start_paused = true)]
async fn backup_is_restored_on_hosts_that_were_not_in_the_cluster() {
    let file = backup_file().await;
    let changed = world::INVENTORY.replace("name = \"cp", "name = \"new").replace("192.168.10.1", "192.168.20.1");
    let inv = world::read(&changed);
    let bundle = world::bundle(&inv);
    let fake = world::fresh(&inv, &bundle);
    // The other hosts get their images after the chosen control plane is restored.
    fake.world().needed_images.clear();
    // The nodes in the snapshot.
    for name in ["cp1", "cp2", "cp3", "w1"] {
        let mut node = NodeRecord::default();
        if name.starts_with("cp") {
            node.labels.insert("node-role.kubernetes.io/control-plane".into(), String::new());
        }
        fake.world().nodes.insert(name.into(), node);
    }
    let restored = restore(&fake, &inv, &bundle, file.path(), Some("new2")).await;
    assert_eq!(restored.unwrap_or_else(|e| panic!("{}", e.report())).unwrap().replaced, ["cp1", "cp2", "cp3"]);
    assert!(text(&fake, "new2", "/var/lib/etcd/member").starts_with("new2\ncp1 cp2 cp3"));
    assert_eq!(world::plan_ids(&fake, &inv, &bundle).await.unwrap(), [""; 0]);
    world::assert_sound(&fake, "restored");
    assert!(text(&fake, "new2", "/etc/kubernetes/pki/ca.key").contains(KEY));
    let world = fake.world();
    assert_eq!(world.etcd.keys().collect::<Vec<_>>(), ["new1", "new2", "new3"]);
    assert_eq!(world.nodes.keys().collect::<Vec<_>>(), ["new1", "new2", "new3", "w1", "w2"]);
    for (host, machine) in &world.machines {
        let is_aside = |path: &String| path.starts_with("/var/lib/provision/before-restore-") && path.contains("/pki");
        assert!(!machine.files.keys().any(is_aside), "there was nothing to set aside on {host}");
    }
}

#[tokio::test(start_paused = true)]
async fn restore_is_completed_after_any_fault() {
    let file = backup_file().await;
    let inv = world::inventory();
    let bundle = world::bundle(&inv);
    let start = world::fresh(&inv, &bundle);
    // The other hosts get their images after the first control plane is restored.
    start.world().needed_images.clear();
    // An interrupted restore starts again, also after kubeadm has run.
    start.world().may_go.extend(inv.control_planes().into_iter().map(|node| node.name));
    let command = async |fake: &FakeCluster| restore(fake, &inv, &bundle, file.path(), None).await.map(drop);
    let mut sweep = Sweep::new("restore of etcd", &start, &USUAL, &command).await.thinned(8);
    let mut wanted = world::snapshot(&sweep.reference);
    wanted.forget_kept();
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        // When the first control plane is restored, the command refers to `apply` for the others.
        if let Err(error) = command(&fake).await {
            let report = error.report();
            assert!(error.kind() == Kind::Refused && report.contains("etcd has a quorum"), "{what}: {report}");
        }
        world::converge(&fake, &inv, &bundle, 3).await.unwrap_or_else(|e| panic!("{what}: {e}"));
        world::assert_sound(&fake, &what);
        let mut found = world::snapshot(&fake);
        found.forget_kept();
        assert_eq!(found, wanted, "{what}");
    }
}

fn run(dir: &std::path::Path, args: &[&str]) -> std::process::Output {
    let path = dir.join("inventory.toml");
    std::fs::write(&path, INVENTORY.replace("user = \"root\"", "")).unwrap();
    Command::new(env!("CARGO_BIN_EXE_provision"))
        .args(args)
        .args(["-i", path.to_str().unwrap()])
        .env("PROVISION_STATE", dir)
        .stdin(std::process::Stdio::null())
        .output()
        .unwrap()
}

#[test]
fn etcd_restore_checks_its_arguments_before_the_bundle() {
    let dir = tempfile::tempdir().unwrap();
    let code = |args: &[&str]| run(dir.path(), args).status.code();
    let restore = ["etcd", "restore", "-b", "/nonexistent"];
    assert_eq!(code(&restore), Some(64), "no backup is named");
    assert_eq!(code(&[&restore[..], &["backup", "--on", "w7"]].concat()), Some(64));
    assert_eq!(code(&[&restore[..], &["backup"]].concat()), Some(3), "there is no bundle");
}
