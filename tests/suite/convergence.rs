//! The real planner and engine with machines in memory: after any failure, the next runs of apply converge.
mod absent;
mod adoption;
mod api;
mod applications;
mod backups;
mod care;
mod chain;
pub mod commands;
mod components;
mod corefile;
mod distribution;
mod dns;
mod drift;
pub mod encryption;
mod endpoint;
mod expired;
mod external;
mod fates;
mod faults;
mod file_commands;
mod firewall;
mod fleet;
mod floor;
mod forecast;
mod going_back;
mod held;
mod identity;
mod installed;
mod kubeconfig;
mod kubelet_repair;
mod kubespray;
mod lease;
mod monitoring;
mod names;
mod nodes;
mod ordinary;
mod other_runtime;
mod patch;
mod platform;
mod pools;
mod protection;
mod prune;
mod pull_policy;
mod reboot;
mod recorded;
mod recovery;
mod restorable;
pub mod rotation;
mod runtime;
mod scale;
mod second_failure;
mod secrets;
mod selinux;
mod serving;
mod settings;
mod site;
mod site_files;
mod sites;
pub mod token_key;
mod unfinished_adoption;
mod units;
mod unreadable;
mod upgrade;
mod upgrade_drains;
mod watches;

use proptest::prelude::*;
use provision::action::{self, Action};
use provision::core::Digest;
use provision::core::error::Kind;
use provision::fake::Fault;
use tokio::sync::OnceCell;

use crate::support::sweep::{KILLS, second_apply_converges};
use crate::support::world::{
    Snapshot, apply_once, assert_sound, bundle, connect, converge, execute, fresh, inventory, machines, plan, plan_ids,
    snapshot, undisturbed,
};

#[tokio::test(start_paused = true)]
async fn plan_after_a_successful_apply_is_empty() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    assert_sound(&fake, "happy path");
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), Vec::<String>::new());
    assert_eq!(fake.world().etcd.len(), 3);
    assert_eq!(fake.world().nodes.len(), 5);
}

#[tokio::test(start_paused = true)]
async fn install_killed_after_any_change_converges_in_the_second_run() {
    let inv = inventory();
    let bundle = bundle(&inv);
    second_apply_converges(&fresh(&inv, &bundle), &inv, &bundle, &KILLS, assert_sound).await;
}

fn fault() -> impl Strategy<Value = Fault> {
    prop::sample::select(vec![
        Fault::Refuse,
        Fault::DropBefore,
        Fault::DropAfterEffect,
        Fault::DiskFull,
        Fault::Kill,
        Fault::KillAfterEffect,
        Fault::Reboot,
    ])
}

/// The result of an undisturbed run, for all schedules of faults.
static WANTED: OnceCell<Snapshot> = OnceCell::const_new();

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn install_with_random_faults_converges_to_the_same_state(
        faults in prop::collection::btree_map(0u64..700, fault(), 0..10),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
        runtime.block_on(async {
            let inv = inventory();
            let bundle = bundle(&inv);
            let wanted = WANTED.get_or_init(|| async { snapshot(&undisturbed(&inv, &bundle).await) }).await;
            let fake = fresh(&inv, &bundle);
            let reboots = faults.values().any(|fault| matches!(fault, Fault::Reboot));
            fake.world().faults = faults;
            // Each fault can break one run and the probes after it.
            let times = converge(&fake, &inv, &bundle, 16).await;
            prop_assert!(times.is_ok(), "{}", times.unwrap_err());
            prop_assert_eq!(&fake.world().violations, &Vec::<String>::new());
            let mut found = snapshot(&fake);
            // Only a reboot ends kubeadm in the middle. The data of that init or join is kept on purpose.
            if reboots {
                found.forget_kept();
            }
            prop_assert_eq!(&found, wanted);
            Ok(())
        })?;
    }
}

#[tokio::test(start_paused = true)]
async fn stopped_kubelet_is_started_and_nothing_else_is_changed() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    fake.world().machines.get_mut("w1").unwrap().units.get_mut("kubelet.service").unwrap().active = false;
    let ids = plan_ids(&fake, &inv, &bundle).await.unwrap();
    assert_eq!(ids, ["runtime/w1/kubelet-service", "verify/cp1/ready-w1"]);
    converge(&fake, &inv, &bundle, 1).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn edited_containerd_configuration_is_restored_and_nothing_else_is_changed() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    let before = snapshot(&fake);
    let now = fake.world().tick();
    fake.world().machines.get_mut("w2").unwrap().write("/etc/containerd/config.toml", b"edited", 0o644, now);
    let ids = plan_ids(&fake, &inv, &bundle).await.unwrap();
    assert_eq!(ids, ["settings-worker/w2/containerd", "settings-worker/cp1/wave-2"]);
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_eq!(snapshot(&fake), before);
}

#[tokio::test(start_paused = true)]
async fn chart_release_with_changed_values_is_upgraded_and_nothing_else_is_changed() {
    let mut inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    assert_eq!(fake.world().releases.len(), 1);
    inv.charts[0].values.insert("message".into(), "good night".into());
    let ids = plan_ids(&fake, &inv, &bundle).await.unwrap();
    assert_eq!(ids, ["addons/cp1/release-shop.hello"]);
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    // A user rolled back the release, and the objects of the manifest were changed.
    fake.world().releases.insert("shop/hello".into(), "Rollback to 1".into());
    fake.world().manifests.clear();
    let ids = plan_ids(&fake, &inv, &bundle).await.unwrap();
    assert_eq!(ids, ["addons/cp1/manifest-limits", "addons/cp1/release-shop.hello"]);
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    // Another control plane runs the commands now. It needs the file before it can compare.
    fake.world().machines.get_mut("cp1").unwrap().units.get_mut("containerd.service").unwrap().active = false;
    converge(&fake, &inv, &bundle, 2).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn newer_package_of_the_bundle_is_installed_only_where_it_is_older_or_missing() {
    let inv = inventory();
    let mut bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    assert_eq!(fake.world().machines["w1"].packages.len(), 2);
    let newer = bundle.artifacts.iter_mut().find(|a| a.name == "deb/libwrap0").unwrap();
    newer.version = "7-10".into();
    newer.digest = Digest::of(b"newer");
    newer.blobs[0].digest = newer.digest.clone();
    fake.world().machines.get_mut("w2").unwrap().packages.insert("libwrap0".into(), "8".into());
    fake.world().machines.get_mut("cp3").unwrap().packages.remove("socat");
    let ids = plan_ids(&fake, &inv, &bundle).await.unwrap();
    let blob = Digest::of(b"newer");
    let wanted: Vec<String> = ["cp1", "cp2", "cp3", "w1"]
        .iter()
        .map(|h| format!("distribute/{h}/{}", blob.short()))
        .chain(["packages/cp3/install".into()])
        .chain(["cp1", "cp2", "cp3"].map(|h| format!("upgrade-control-plane/{h}/packages")))
        .chain(["upgrade-worker/w1/packages".into()])
        .chain(["cp1", "cp2", "cp3", "w1", "w2"].map(|h| format!("prune/{h}/old")))
        .collect();
    assert!(ids.iter().all(|i| !i.starts_with("upgrade-worker/w2/")), "{ids:?}");
    let is_of_turn = |id: &String| id.starts_with("upgrade-") && !id.ends_with("/packages");
    let changes: Vec<String> = ids.into_iter().filter(|i| !i.starts_with("verify/") && !is_of_turn(i)).collect();
    assert_eq!(changes, wanted);
    converge(&fake, &inv, &bundle, 1).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn host_of_another_cluster_is_refused_and_no_host_is_changed() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = fresh(&inv, &bundle);
    fake.world().machines.get_mut("w2").unwrap().write("/etc/provision/cluster", b"other\n", 0o644, 1);
    let before = machines(&fake);
    let error = apply_once(&fake, &inv, &bundle).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Refused);
    assert!(error.to_string().contains("w2"), "{error}");
    assert_eq!(machines(&fake), before);
}

#[tokio::test(start_paused = true)]
async fn full_disk_is_reported_and_the_other_hosts_complete_the_phase() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let wanted = snapshot(&undisturbed(&inv, &bundle).await);
    let fake = fresh(&inv, &bundle);
    fake.world().machines.get_mut("cp3").unwrap().disk_full = true;
    let error = apply_once(&fake, &inv, &bundle).await.unwrap_err();
    assert_eq!(error.host(), Some("cp3"));
    assert!(error.hints().iter().any(|h| h.contains("space")), "{:?}", error.hints());
    {
        let world = fake.world();
        let other = &world.machines["w2"];
        // After a failure the other hosts finish the phase, but no later phase starts.
        assert!(other.has("/etc/sysctl.d/90-provision.conf") && !other.swap);
        assert!(world.nodes.is_empty(), "nobody joins before every host is ready");
    }
    fake.world().machines.get_mut("cp3").unwrap().disk_full = false;
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_sound(&fake, "full disk");
    assert_eq!(snapshot(&fake), wanted);
}

/// The run was killed after `kubeadm init` and before the host was marked as joined, and then the API went down. The
/// host looks like one with a failed init. Its data is kept, because it may be all that is left of a cluster.
#[tokio::test(start_paused = true)]
async fn etcd_data_and_ca_key_of_a_failed_init_are_kept() {
    let mut inv = inventory();
    inv.hosts.retain(|h| h.name == "cp1");
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    {
        let mut world = fake.world();
        let m = world.machines.get_mut("cp1").unwrap();
        m.remove_below("/etc/provision/joined");
        m.remove_below("/etc/kubernetes/manifests/kube-apiserver.yaml");
        m.write("/var/lib/etcd/member", b"all there is", 0o600, 1);
        m.write("/etc/kubernetes/pki/ca.key", b"its key", 0o600, 1);
    }
    apply_once(&fake, &inv, &bundle).await.unwrap();
    let world = fake.world();
    let kept = |path: &str| {
        let files = &world.machines["cp1"].files;
        let found = files.iter().find(|(p, _)| p.starts_with("/var/lib/provision/before-clear-") && p.ends_with(path));
        found.map(|(_, file)| String::from_utf8_lossy(&file.content).into_owned())
    };
    assert_eq!(kept("/etcd/member").as_deref(), Some("all there is"));
    assert_eq!(kept("/pki/ca.key").as_deref(), Some("its key"));
}

/// etcd may still count the member of a failed join. Without the data of that member, a cluster of two would lose its
/// quorum for good.
#[tokio::test(start_paused = true)]
async fn failed_join_is_not_reset_while_no_api_server_answers() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    {
        let mut world = fake.world();
        world.nodes.get_mut("cp2").unwrap().labels.remove("node-role.kubernetes.io/control-plane");
        let m = world.machines.get_mut("cp2").unwrap();
        m.remove_below("/etc/provision/joined");
        m.write("/etc/kubernetes/bootstrap-kubelet.conf", b"half", 0o600, 1);
    }
    let hosts = connect(&fake, &inv).await.unwrap();
    let steps = plan(&inv, &bundle, &hosts).await.unwrap();
    assert!(
        steps
            .iter()
            .any(|s| matches!(&s.action, Action::ResetPartial(action::ResetPartial { node, .. }) if node == "cp2")),
        "{steps:?}"
    );
    for name in ["cp1", "cp2", "cp3"] {
        fake.world().machines.get_mut(name).unwrap().units.get_mut("containerd.service").unwrap().active = false;
    }
    let error = execute(&inv, hosts, steps).await.unwrap_err().report();
    assert!(error.contains("the failed join of cp2 was not cleaned up"), "{error}");
    assert!(fake.world().machines["cp2"].has("/var/lib/etcd/member"), "etcd still counts it");
}

/// An interrupted restore leaves a control plane that `apply` must not treat like a failed init.
#[tokio::test(start_paused = true)]
async fn apply_is_refused_after_an_interrupted_restore() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    fake.world().machines.get_mut("cp2").unwrap().write("/etc/provision/restoring", b"x\n", 0o644, 1);
    let error = apply_once(&fake, &inv, &bundle).await.unwrap_err().report();
    assert!(error.contains("cp2") && error.contains("restore"), "{error}");
}
