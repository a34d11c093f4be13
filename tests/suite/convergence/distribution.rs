//! Hosts pass large blobs to each other, and every failure of that ends in SSH.

use provision::bundle::{Addon, ArtifactKind, BundleManifest};
use provision::core::{Digest, Event};
use provision::fake::{Call, FakeCluster, Fault};
use provision::inventory::{Inventory, RegistryMode};
use provision::registry::repositories;

use super::scale::fleet;
use crate::support::operator::{Command, Operator};
use crate::support::world::{assert_sound, bundle, converge, fresh, plan_ids};

const SIZE: u64 = 20 << 20;

pub fn large(inv: &Inventory) -> BundleManifest {
    let mut parts = bundle(inv);
    let like = parts.addons[1].clone();
    parts.addons.extend(inv.charts.iter().map(|c| Addon {
        name: c.name.clone(),
        namespace: c.namespace.clone(),
        ..like.clone()
    }));
    for artifact in &mut parts.artifacts {
        // As in a real bundle, a file is a layer below its own manifest, and manifests are small.
        if artifact.kind != ArtifactKind::Image {
            (artifact.size, artifact.manifest) = (SIZE, Digest::of(artifact.digest.hex().as_bytes()));
        }
        artifact.blobs.iter_mut().filter(|blob| blob.digest != artifact.manifest).for_each(|blob| blob.size = SIZE);
    }
    parts
}

/// Installs, and returns the notes of the distribution.
async fn install(operator: Operator, fake: &FakeCluster, inv: &Inventory) -> String {
    operator.run(fake, inv, &Command::Apply(large(inv))).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_sound(fake, "installation");
    let world = fake.world();
    assert!(world.machines.values().all(|m| !m.relay.runs || world.dead.contains(&m.name)), "a relay still runs");
    let events = operator.shown.events.0.lock().unwrap();
    let notes = events.iter().filter_map(|event| match event {
        Event::Note { step, text } if step.starts_with("distribute") => Some(format!("{text}\n")),
        _ => None,
    });
    notes.collect()
}

/// How many copies of the blobs on the hosts the operator has sent, in percent.
fn sent(fake: &FakeCluster) -> u64 {
    let world = fake.world();
    let blobs: std::collections::BTreeMap<_, _> = world.machines.values().flat_map(|m| &m.blobs).collect();
    100 * world.machines.values().map(|m| m.relay.uploaded).sum::<u64>() / blobs.into_values().sum::<u64>()
}

#[tokio::test(start_paused = true)]
async fn operator_sends_each_blob_once_and_racks_serve_themselves() {
    let inv = fleet(12, "1.36.2");
    let fake = fresh(&inv, &large(&inv));
    install(Operator::default(), &fake, &inv).await;
    assert_eq!(sent(&fake), 100);
    assert_eq!(plan_ids(&fake, &inv, &large(&inv)).await.unwrap(), [""; 0]);
    let rack = |name: &str| inv.nodes().into_iter().find(|n| n.name == name).unwrap().labels;
    let last = fake.world().machines["w11"].relay.sources.clone();
    assert!(!last.is_empty() && last.iter().all(|source| rack(source) == rack("w11")), "{last:?}");
}

#[tokio::test(start_paused = true)]
async fn program_that_an_interrupted_run_has_sent_is_removed() {
    let (inv, program) = (fleet(5, "1.36.2"), include_bytes!("../../../Cargo.toml"));
    let fake = fresh(&inv, &large(&inv));
    fake.world().machines.get_mut("cp0").unwrap().blobs.insert(Digest::of(program), program.len() as u64);
    install(Operator::default(), &fake, &inv).await;
    assert_eq!(plan_ids(&fake, &inv, &large(&inv)).await.unwrap(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn registry_of_the_site_replaces_the_operator_when_it_has_the_bundle() {
    let mut inv = fleet(12, "1.36.2");
    (inv.registry.mode, inv.registry.prefix) = (RegistryMode::External, Some("k8s".into()));
    inv.registry.urls = vec!["https://site.example/".into()];
    let pushed = repositories(&large(&inv)).into_iter();
    let pushed = pushed.map(|(digest, name)| format!("https://site.example/v2/k8s/{name}/blobs/{digest}"));
    for (blobs, most) in [(pushed.collect(), 5), (Default::default(), 100)] {
        let fake = fresh(&inv, &large(&inv));
        fake.world().site_blobs = blobs;
        install(Operator::default(), &fake, &inv).await;
        assert!(sent(&fake) <= most, "{}", sent(&fake));
    }
}

#[tokio::test(start_paused = true)]
async fn every_host_gets_all_blobs_over_ssh_without_relays() {
    let mut inv = fleet(12, "1.36.2");
    inv.distribution.relay = false;
    let fake = fresh(&inv, &large(&inv));
    assert_eq!(install(Operator::default(), &fake, &inv).await, "");
    assert!(sent(&fake) > 600 && fake.world().machines.values().all(|m| m.relay.sources.is_empty()));
}

#[tokio::test(start_paused = true)]
async fn closed_ports_end_in_ssh_with_a_note() {
    let inv = fleet(12, "1.36.2");
    let fake = fresh(&inv, &large(&inv));
    fake.world().machines.values_mut().for_each(|m| m.relay.fails = true);
    let notes = install(Operator::default(), &fake, &inv).await;
    assert!(notes.contains("over SSH to ") && notes.contains(" 0 MB from hosts"), "{notes}");
}

#[tokio::test(start_paused = true)]
async fn transfers_between_hosts_that_never_end_are_replaced_by_uploads() {
    let inv = fleet(12, "1.36.2");
    let fake = fresh(&inv, &large(&inv));
    fake.world().endless = Some("relay-fetch");

    let notes = install(Operator::default(), &fake, &inv).await;

    assert!(notes.contains("another source follows: timed out after "), "{notes}");
    assert_eq!(plan_ids(&fake, &inv, &large(&inv)).await.unwrap(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn host_whose_earlier_relay_never_ends_gets_uploads_and_a_note_with_that_cause() {
    let inv = fleet(12, "1.36.2");
    let fake = fresh(&inv, &large(&inv));
    fake.world().endless = Some("relay-end");

    let notes = install(Operator::default(), &fake, &inv).await;

    assert!(notes.contains("failed to end an earlier relay: timed out after 60 s"), "{notes}");
}

#[tokio::test(start_paused = true)]
async fn first_server_that_fails_costs_few_uploads() {
    let inv = fleet(12, "1.36.2");
    let fake = fresh(&inv, &large(&inv));
    fake.world().machines.get_mut("cp0").unwrap().relay.fails = true;
    install(Operator::default(), &fake, &inv).await;
    assert!(sent(&fake) <= 200, "{}", sent(&fake));
}

#[tokio::test(start_paused = true)]
async fn installation_completes_when_a_serving_worker_dies() {
    let inv = fleet(7, "1.36.2");
    let (worker, calls) = calls_of_fetches(&inv).await;
    for call in calls {
        let fake = fresh(&inv, &large(&inv));
        fake.world().host_faults.insert((worker.clone(), call), Fault::Die);
        install(Operator { skip_unreachable: true, ..Operator::default() }, &fake, &inv).await;
        assert_eq!(fake.world().nodes.len(), 6);
        assert!(!fake.world().machines[&worker].relay.sources.is_empty(), "it died before the distribution");
        assert!(sent(&fake) <= 200, "{call}: {}", sent(&fake));
    }
}

/// The worker that fetches the most blobs, and the numbers of some calls at which it does so, after its first ones. Another
/// one may be the first to need each blob, and get it from the operator.
async fn calls_of_fetches(inv: &Inventory) -> (String, Vec<u64>) {
    let fake = fresh(inv, &large(inv));
    fake.world().trace = Some(Vec::new());
    install(Operator::default(), &fake, inv).await;
    let world = fake.world();
    let of = |name: String| {
        let fetch = format!("{name}: relay-fetch");
        let fetches =
            |call: &&Call| call.changed && world.log.get(call.logged).is_some_and(|line| line.starts_with(&fetch));
        let calls = world.trace.iter().flatten().filter(fetches).map(|call| call.number);
        (name, calls.skip(3).step_by(5).collect::<Vec<u64>>())
    };
    let all: Vec<_> = inv.workers().into_iter().map(|node| of(node.name)).collect();
    let most = all.iter().max_by_key(|(_, calls)| calls.len()).unwrap();
    // Only the first host to need a blob may get it from the operator.
    assert!(all.iter().filter(|(_, calls)| calls.len() < 2).count() <= 1, "{all:?}");
    most.clone()
}

#[tokio::test(start_paused = true)]
async fn killed_distribution_is_completed_by_the_next_run() {
    let inv = fleet(6, "1.36.2");
    let (worker, calls) = calls_of_fetches(&inv).await;
    for call in calls {
        let fake = fresh(&inv, &large(&inv));
        fake.world().host_faults.insert((worker.clone(), call), Fault::KillAfterEffect);
        assert_eq!(converge(&fake, &inv, &large(&inv), 2).await, Ok(2), "{call}");
    }
}
