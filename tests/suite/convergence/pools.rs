//! A fleet that is not uniform: packages by release, images by pool, and devices.

use std::time::Duration;

use provision::bundle::{ArtifactKind, BundleManifest};
use provision::core::error::Kind;
use provision::fake::FakeCluster;
use provision::inventory::{Inventory, PackageRepository, PoolImages};
use serde_json::json;

use super::forecast::with_web;
use super::upgrade::{before, with_two_workers};
use crate::support::operator::{Command, Operator, run};
use crate::support::world::{apply_once, artifact, bundle, connect, fresh, plan, plan_ids, undisturbed};

const MODEL: &str = "nvcr.io/nvidia/model:1";
const GPU: &str = "nvidia.com/gpu";

fn set_release(fake: &FakeCluster, host: &str, version: &str) {
    fake.world().machines.get_mut(host).unwrap().os_version = Some(version.into());
}

/// The inventory with its repository once for each of these releases of Debian, and a bundle with their packages.
fn for_releases(versions: &[&str]) -> (Inventory, BundleManifest) {
    let mut inv = with_two_workers("1.36.2");
    let (mut all, general) = (bundle(&inv), inv.packages.repository.remove(0));
    all.artifacts.retain(|artifact| artifact.kind != ArtifactKind::Package);

    for version in versions {
        let os = format!("debian-{version}");
        let parts = [("-index", "0"), ("/socat", version)];
        all.artifacts
            .extend(parts.map(|(name, own)| artifact(ArtifactKind::Package, &format!("deb-{os}{name}"), own, &[])));
        inv.packages.repository.push(PackageRepository { name: os.clone(), os: Some(os), ..general.clone() });
    }
    (inv, all)
}

#[tokio::test(start_paused = true)]
async fn each_host_gets_the_packages_of_its_release() {
    let (inv, all) = for_releases(&["12", "13"]);
    let fake = fresh(&inv, &all);
    set_release(&fake, "w1", "12");

    apply_once(&fake, &inv, &all).await.unwrap_or_else(|error| panic!("{}", error.report()));

    let socat = |host: &str| fake.world().machines[host].packages["socat"].clone();
    assert_eq!([socat("w1"), socat("w2")], ["12", "13"]);
    assert_eq!(plan_ids(&fake, &inv, &all).await.unwrap(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn host_without_a_version_gets_the_packages_of_the_release_that_the_error_names() {
    let (inv, all) = for_releases(&["13"]);
    let fake = fresh(&inv, &all);
    set_release(&fake, "w1", "");
    let report = apply_once(&fake, &inv, &all).await.unwrap_err().report();
    assert!(report.contains("os = \"debian-rolling\""), "{report}");

    let (inv, all) = for_releases(&["13", "rolling"]);
    apply_once(&fake, &inv, &all).await.unwrap_or_else(|error| panic!("{}", error.report()));
    assert_eq!(fake.world().machines["w1"].packages["socat"], "rolling");
}

#[tokio::test(start_paused = true)]
async fn host_that_no_repository_fits_is_refused_before_any_change() {
    let (inv, all) = for_releases(&["13"]);
    let fake = fresh(&inv, &all);
    set_release(&fake, "w2", "130");

    let error = apply_once(&fake, &inv, &all).await.unwrap_err();

    let is_named = error.report().contains("w2: the host runs debian-130, and [packages] has only debian-13");
    assert!(error.kind() == Kind::Refused && is_named, "{}", error.report());
    assert!(fake.world().machines.values().all(|machine| !machine.has(provision::core::node_paths::CLAIM_FILE)));
}

#[tokio::test(start_paused = true)]
async fn host_that_no_repository_fits_stops_nothing_after_a_hint_is_followed() {
    for (versions, is_in_maintenance) in [(&["13", "14"][..], false), (&["13"], true)] {
        let (mut inv, all) = for_releases(versions);
        let fake = fresh(&inv, &all);
        set_release(&fake, "w2", "14");
        if is_in_maintenance {
            inv.skip(&["w2".to_owned()], "maintenance: its release");
        }

        apply_once(&fake, &inv, &all).await.unwrap_or_else(|error| panic!("{}", error.report()));

        assert_eq!(fake.world().nodes.contains_key("w2"), !is_in_maintenance);
    }
}

#[tokio::test(start_paused = true)]
async fn releases_that_share_a_repository_get_a_warning_and_their_packages() {
    let (inv, operator) = (with_two_workers("1.36.2"), Operator::default());
    let fake = fresh(&inv, &bundle(&inv));
    set_release(&fake, "w1", "12");

    operator.run(&fake, &inv, &Command::Apply(bundle(&inv))).await.unwrap();

    assert!(operator.text().contains("hosts with debian-12, debian-13 get the same packages"), "{}", operator.text());
    assert!(fake.world().machines["w1"].packages.contains_key("socat"));
}

/// A running cluster whose w2 is in the pool `gpu`, and a bundle with a further image.
async fn with_model() -> (FakeCluster, Inventory, BundleManifest) {
    let mut inv = with_two_workers("1.36.2");
    inv.pools.insert("gpu".into(), Default::default());
    inv.hosts.iter_mut().find(|host| host.name == "w2").unwrap().pool = Some("gpu".into());
    let mut all = bundle(&inv);
    let fake = undisturbed(&inv, &all).await;

    inv.images.names.push(MODEL.into());
    all.artifacts.push(artifact(ArtifactKind::Image, MODEL, "1", &[]));
    (fake, inv, all)
}

fn only_for_gpus(inv: &mut Inventory, names: &[&str]) {
    inv.images
        .only
        .push(PoolImages { pools: vec!["gpu".into()], names: names.iter().map(|name| (*name).into()).collect() });
}

fn hosts_with_model(fake: &FakeCluster) -> Vec<String> {
    let world = fake.world();
    world
        .machines
        .iter()
        .filter(|(_, machine)| machine.images.contains_key(MODEL))
        .map(|(name, _)| name.clone())
        .collect()
}

#[tokio::test(start_paused = true)]
async fn image_of_a_pool_is_sent_only_to_its_nodes_and_the_images_of_the_cluster_stay_everywhere() {
    let ((fake, mut inv, all), operator) = (with_model().await, Operator::default());
    only_for_gpus(&mut inv, &["nvcr.io/nvidia/*", "registry.k8s.io/*"]);

    operator.run(&fake, &inv, &Command::Apply(all.clone())).await.unwrap();

    let changed: Vec<String> = operator.shown.steps().into_iter().map(|step| step.host).collect();
    assert!(changed.contains(&"w2".into()) && !changed.contains(&"w1".into()), "{}", operator.text());
    assert_eq!(hosts_with_model(&fake), ["w2"]);
    assert!(
        operator.text().contains("\"registry.k8s.io/*\" in [[images.only]] selects no image"),
        "{}",
        operator.text()
    );
    assert!(!operator.text().contains("\"nvcr.io/nvidia/*\" in"), "{}", operator.text());
}

#[tokio::test(start_paused = true)]
async fn other_nodes_lose_an_image_that_becomes_that_of_a_pool() {
    let (fake, mut inv, all) = with_model().await;
    apply_once(&fake, &inv, &all).await.unwrap();
    assert_eq!(hosts_with_model(&fake).len(), 5);

    only_for_gpus(&mut inv, &[MODEL]);
    let steps = plan(&inv, &all, &connect(&fake, &inv).await.unwrap()).await.unwrap();
    assert!(steps.iter().any(|step| step.host == "w1" && step.reason.contains("for other pools")), "{steps:?}");
    apply_once(&fake, &inv, &all).await.unwrap();

    assert_eq!(hosts_with_model(&fake), ["w2"]);
    assert_eq!(plan_ids(&fake, &inv, &all).await.unwrap(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn image_of_a_pool_stays_on_a_node_to_which_its_pod_may_move() {
    let cases = [(json!({}), true), (json!({ "gpu": "yes" }), false)];
    for ((selector, expected), is_by_digest) in
        cases.iter().flat_map(|case| [(case.clone(), false), (case.clone(), true)])
    {
        let (fake, mut inv, all) = with_model().await;
        let digest = &all.artifacts.iter().find(|artifact| artifact.name == MODEL).unwrap().digest;
        let image = if is_by_digest { format!("nvcr.io/nvidia/model@{digest}") } else { MODEL.to_owned() };
        apply_once(&fake, &inv, &all).await.unwrap();
        {
            let mut world = fake.world();
            world.pods.insert("model-1".into(), "w2".into());
            let spec = json!({ "nodeSelector": selector, "containers": [{ "name": "model", "image": image }] });
            world.applications.specs.insert("model-1".into(), spec);
        }

        only_for_gpus(&mut inv, &[MODEL]);
        apply_once(&fake, &inv, &all).await.unwrap();

        assert_eq!(hosts_with_model(&fake).contains(&"w1".into()), expected, "{selector} {image}");
        assert_eq!(plan_ids(&fake, &inv, &all).await.unwrap(), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn image_of_a_pool_stays_on_a_node_where_a_controller_without_pods_may_start_one() {
    for (selector, expected) in [(json!({}), true), (json!({ "gpu": "yes" }), false)] {
        let (fake, mut inv, all) = with_model().await;
        apply_once(&fake, &inv, &all).await.unwrap();
        let pod = json!({ "spec": { "nodeSelector": selector, "containers": [{ "name": "model", "image": MODEL }] } });
        let job = json!({ "spec": { "activeDeadlineSeconds": 60, "template": pod } });
        fake.world().objects.insert("cronjobs", vec![json!({ "spec": { "jobTemplate": job } })]);

        only_for_gpus(&mut inv, &[MODEL]);
        apply_once(&fake, &inv, &all).await.unwrap();

        assert_eq!(hosts_with_model(&fake).contains(&"w1".into()), expected, "{selector}");
    }
}

#[tokio::test(start_paused = true)]
async fn artifact_reaches_no_node() {
    let (fake, mut inv, mut all) = with_model().await;
    inv.images.artifacts = std::mem::take(&mut inv.images.names);
    let model = all.artifacts.last_mut().unwrap();
    (model.kind, model.arch) = (ArtifactKind::Oci, None);

    assert_eq!(plan_ids(&fake, &inv, &all).await.unwrap(), [""; 0]);
}

fn offer(fake: &FakeCluster, node: &str, count: &str) {
    fake.world().nodes.get_mut(node).unwrap().devices.insert(GPU.into(), count.into());
}

fn lose_a_device_in_the_turn_of_w1(fake: &FakeCluster) {
    offer(fake, "w1", "2");
    fake.world().nodes.get_mut("w1").unwrap().devices_after_turn.insert(GPU.into(), "1".into());
}

#[tokio::test(start_paused = true)]
async fn device_that_does_not_return_stops_a_change_after_the_first_node_until_a_hint_is_followed() {
    type Remedy = fn(&FakeCluster);
    let repair: Remedy = |fake| offer(fake, "w1", "2");
    let forget: Remedy = |fake| _ = fake.world().nodes.get_mut("w1").unwrap().marks.remove("disturbed");

    for (is_upgrade, remedy) in [(false, repair), (false, forget), (true, repair), (true, forget)] {
        let (fake, inv, command) = if is_upgrade {
            let (fake, inv, newer) = before().await;
            (fake, inv, Command::Apply(newer))
        } else {
            let (fake, inv) = with_web().await;
            (fake, inv, Command::Reboot("worker"))
        };

        lose_a_device_in_the_turn_of_w1(&fake);
        let report = run(&fake, &inv, &command).await.unwrap_err().report();
        assert!(report.contains("w1 offers 1 of 2 nvidia.com/gpu after its turn"), "{report}");
        assert!(run(&fake, &inv, &command).await.is_err(), "the second run has not waited");
        assert!(!fake.world().log.iter().any(|line| line.contains("cordon w2")));

        remedy(&fake);
        run(&fake, &inv, &command).await.unwrap_or_else(|error| panic!("{}", error.report()));
        assert!(fake.world().log.iter().any(|line| line.contains("cordon w2")));
    }
}

#[tokio::test(start_paused = true)]
async fn device_that_returns_late_only_delays_the_next_node() {
    let (fake, mut inv) = with_web().await;
    inv.upgrade.gate_timeout_s = 600;

    lose_a_device_in_the_turn_of_w1(&fake);
    let driver = async {
        tokio::time::sleep(Duration::from_secs(500)).await;
        offer(&fake, "w1", "2");
        fake.world().log.iter().any(|line| line.contains("cordon w2"))
    };

    let (result, had_continued) = tokio::join!(run(&fake, &inv, &Command::Reboot("worker")), driver);

    assert!(result.is_ok() && !had_continued, "{result:?}");
}

#[tokio::test(start_paused = true)]
async fn next_node_waits_until_the_driver_of_dra_offers_its_devices_again() {
    let (fake, mut inv) = with_web().await;
    inv.upgrade.gate_timeout_s = 600;
    fake.world().applications.start_s = 20;
    let slice = |generation: u8, count: usize| {
        let (pool, devices) = (json!({ "name": "w1", "generation": generation }), vec![json!({}); count]);
        json!({ "spec": { "nodeName": "w1", "driver": "gpu.nvidia.com", "pool": pool, "devices": devices } })
    };
    let publish = |slices| _ = fake.world().objects.insert("resourceslices", slices);
    let is_cordoned = |node: &str| fake.world().log.iter().any(|line| line.contains(&format!("cordon {node}")));

    publish(vec![slice(1, 2)]);
    let driver = async {
        while !is_cordoned("w1") {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        // The slice of an older generation does not count.
        publish(vec![slice(1, 2), slice(2, 1)]);
        tokio::time::sleep(Duration::from_secs(500)).await;
        publish(vec![slice(3, 1), slice(3, 1)]);
        is_cordoned("w2")
    };

    let (result, had_continued) = tokio::join!(run(&fake, &inv, &Command::Reboot("worker")), driver);

    assert!(result.is_ok() && !had_continued && is_cordoned("w2"), "{result:?}");
}
