//! Scheduled backups on machines in memory.

use provision::bundle::ArtifactKind;
use provision::fake::FakeCluster;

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
