//! Upgrades do not fill the disks of nodes.

use provision::core::Digest;

use super::upgrade::{at, before, has_bundle};
use crate::support::operator::{Command, Operator};
use crate::support::world::{apply_once, assert_sound, bundle, plan_ids, undisturbed};

#[tokio::test(start_paused = true)]
async fn upgrades_leave_the_bundle_one_older_image_used_named_and_foreign_images_and_three_snapshots() {
    let image = |patch: u32| format!("registry.k8s.io/kube-proxy:v1.36.{patch}");
    let fake = undisturbed(&at("1.36.2"), &bundle(&at("1.36.2"))).await;
    fake.world().most_away = 2;
    let blobs = fake.world().machines["cp1"].blobs.len();
    {
        let mut world = fake.world();
        let spec = serde_json::json!({ "containers": [{ "image": image(3) }], "volumes": [{ "image": { "reference": image(4) } }] });
        let template = serde_json::json!({ "spec": spec });
        world.objects.insert("deployments", vec![serde_json::json!({ "spec": { "template": template } })]);
        let m = world.machines.get_mut("cp1").unwrap();
        m.containers.used.insert(image(2));
        m.containers.pulled.insert(image(0));
        m.images.insert(image(0), Digest::of(b"pulled").to_string());
    }
    for patch in 3..=7 {
        let inv = at(&format!("1.36.{patch}"));
        let parts = bundle(&inv);
        has_bundle(&fake, &inv, &parts);
        apply_once(&fake, &inv, &parts).await.unwrap_or_else(|e| panic!("{}", e.report()));
        assert_eq!(plan_ids(&fake, &inv, &parts).await.unwrap(), [""; 0]);
    }
    assert_sound(&fake, "upgraded");
    let world = fake.world();
    let proxies = |host: &str| {
        world.machines[host].images.keys().filter(|n| n.contains("kube-proxy")).cloned().collect::<Vec<_>>()
    };
    assert_eq!((proxies("cp1"), proxies("w1")), ([0, 2, 3, 4, 6, 7].map(image).into(), [3, 4, 6, 7].map(image).into()));
    assert_eq!(world.machines["cp1"].blobs.len(), blobs);
    let snapshots = world.machines["cp1"].files.keys().filter_map(|p| p.strip_prefix("/var/lib/provision/snapshots/"));
    assert_eq!(snapshots.collect::<Vec<_>>(), ["before-v1.36.5.db", "before-v1.36.6.db", "before-v1.36.7.db"]);
}

#[tokio::test(start_paused = true)]
async fn nothing_is_removed_while_a_worker_misses_the_upgrade() {
    let (fake, inv, parts) = before().await;
    let old = Digest::of(b"kubelet 1.36.2");
    let (mut absent, operator) = (inv.clone(), Operator::default());
    fake.world().die("w4");
    absent.skip([&"w4".to_owned()], "maintenance: a disk");
    operator.run(&fake, &absent, &Command::Apply(parts.clone())).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_eq!(plan_ids(&fake, &absent, &parts).await.unwrap(), [""; 0]);
    assert!(fake.world().machines.values().all(|m| m.blobs.contains_key(&old)));
    fake.world().revive("w4");
    fake.world().returned.insert("w4".into());
    operator.run(&fake, &inv, &Command::Apply(parts)).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert!(!fake.world().machines.values().any(|m| m.blobs.contains_key(&old)));
}
