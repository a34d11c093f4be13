//! Scheduled backups on machines in memory.

use provision::bundle::ArtifactKind;
use provision::core::node_paths::{EXPORT_SCRIPT, SNAPSHOT_SERVICE_FILE, SNAPSHOT_SETTINGS};
use provision::fake::FakeCluster;
use provision::ops::etcd::back_up;

use super::external;
use crate::support::operator::Operator;
use crate::support::running_cluster::add_keys;
use crate::support::sweep::{KILLS, second_apply_converges};
use crate::support::world::{INVENTORY, artifact, assert_sound, bundle, inventory, plan_ids, read, undisturbed};

const BACKUPS: &str = r#"
[backup]
recipients = ["age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"]
schedule = "02:30"
"#;

#[tokio::test(start_paused = true)]
async fn backup_timer_and_drill_programs_are_installed_after_a_kill_at_any_call() {
    let inv = read(&(INVENTORY.to_owned() + BACKUPS));
    let mut bundle = bundle(&inv);
    bundle.artifacts.retain(|a| a.name != "etcd");
    let programs = ["etcd-v3/etcd", "etcd-v3/etcdctl", "etcd-v3/etcdutl"];
    bundle.artifacts.push(artifact(ArtifactKind::Archive, "etcd", "3.6.8", &programs));
    bundle.artifacts.push(artifact(ArtifactKind::Binary, "provision", "0.1.0", &[]));
    let lacks = provision::bundle::closure(&inv, &bundle);
    assert!(!lacks.iter().any(|part| part.starts_with("provision")), "a bundle of an earlier release: {lacks:?}");
    let start = undisturbed(&inventory(), &bundle).await;
    let has = |fake: &FakeCluster, path: &str| {
        let world = fake.world();
        world.machines.iter().filter(|(_, m)| m.has(path)).map(|(name, _)| name.clone()).collect::<Vec<_>>()
    };
    assert!(has(&start, "/usr/local/bin/etcd").is_empty() && plan_ids(&start, &inv, &bundle).await.unwrap().len() > 3);
    let check = |fake: &FakeCluster, what: &str| {
        assert_sound(fake, what);
        for path in ["/usr/local/bin/etcd", "/etc/systemd/system/provision-etcd-snapshot.timer"] {
            assert_eq!(has(fake, path), ["cp1", "cp2", "cp3"], "{what}: {path}");
        }
        let settings = fake.world().machines["cp2"].text("/etc/provision/etcd-snapshot.toml");
        assert!(settings.contains("drill = true\n"), "{what}: {settings}");
    };
    second_apply_converges(&start, &inv, &bundle, &KILLS, check).await;
}

#[tokio::test(start_paused = true)]
async fn control_plane_creates_scheduled_backups_of_an_etcd_on_its_own_hosts() {
    let inv = read(&format!("{}{BACKUPS}", external::INVENTORY));
    let mut parts = external::parts(&inv);
    parts.artifacts.push(artifact(ArtifactKind::Binary, "provision", "0.1.0", &[]));
    let fake = external::installed_cluster(&inv, &parts).await;
    add_keys(&fake);

    let plane = fake.world().machines[&inv.control_planes()[0].name].clone();
    let unit = plane.text(SNAPSHOT_SERVICE_FILE);
    let condition = unit.lines().find_map(|line| line.strip_prefix("ConditionPathExists=")).unwrap();
    assert!(plane.has(condition) && plane.has("/usr/local/bin/etcd"), "{unit}");

    // The timer runs the command with the inventory on the host.
    let (settings, operator) = (read(&plane.text(SNAPSHOT_SETTINGS)), Operator::default());
    let written =
        back_up((&operator.env(&fake), &settings), operator.dir.path(), None, async { Ok(None) }, false).await;
    written.unwrap_or_else(|error| panic!("{}", error.report())).unwrap().manifest.has_pki_of(&inv).unwrap();
    assert!(!operator.text().contains("refuses this one"), "{}", operator.text());
}

#[tokio::test(start_paused = true)]
async fn export_omits_a_backup_with_a_time_in_the_future() {
    let inv = read(&format!("{INVENTORY}{BACKUPS}export = 'echo \"${{PROVISION_BACKUP##*/}}\"'\n"));
    let mut parts = bundle(&inv);
    parts.artifacts.push(artifact(ArtifactKind::Binary, "provision", "0.1.0", &[]));
    let script = undisturbed(&inv, &parts).await.world().machines["cp1"].text(EXPORT_SCRIPT);

    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("provision")).unwrap();
    std::fs::create_dir(dir.path().join("provision-backups")).unwrap();
    for year in [2024, 2025, 2999] {
        std::fs::write(dir.path().join(format!("provision-backups/lab-{year}0101T000000Z.5f3a9c01.tar")), "").unwrap();
    }

    let script = script.replace("/var/lib", &dir.path().display().to_string());
    let printed = std::process::Command::new("sh").args(["-c", &script]).output().unwrap().stdout;
    assert_eq!(String::from_utf8(printed).unwrap(), "lab-20250101T000000Z.5f3a9c01.tar\n");
}
