//! The key of service accounts is rotated, and every API server accepts the tokens of every other one all the time.
//! After any failure, running the rotation again completes it.

use provision::cluster::rotation::RotationPhase::{self, Drop, Switch, Trust};
use provision::cluster::rotation::Workloads::{self, Leave, Restart, Wait};
use provision::cluster::token_key::{NEW_PRIVATE, REACHED, path};
use provision::core::error::{Kind, Result};
use provision::core::node_paths::{TOKEN_KEY, TOKEN_KEY_ROTATION, TOKEN_PUBLIC_KEYS};
use provision::fake::{FakeCluster, Watch, World};
use provision::inventory::Inventory;
use provision::ops::certificates::RotateKey;
use rsa::pkcs8::{DecodePrivateKey as _, EncodePublicKey as _, LineEnding};

use crate::support::objects::token_pod;
use crate::support::operator::{last_shown, operate};
use crate::support::sweep::{Faulted, Sweep, USUAL};
use crate::support::world::{assert_sound, bundle, copy, inventory, plan_ids, undisturbed};

const PLANES: [&str; 3] = ["cp1", "cp2", "cp3"];
const OLD_KEY: &str = "the old private key";
const OLD_PUBLIC: &str = "-----BEGIN PUBLIC KEY-----\nT0xE\n-----END PUBLIC KEY-----\n";

fn public(key: &str) -> String {
    if key == OLD_KEY {
        return OLD_PUBLIC.into();
    }
    rsa::PrivateKey::from_pkcs8_pem(key).unwrap().to_public_key().to_public_key_pem(LineEnding::LF).unwrap()
}

/// An API server uses the keys that it has read, and after a reboot those on its disk.
fn refused_tokens(world: &World) -> Vec<String> {
    let on_disk =
        PLANES.map(|name| (world.machines[name].text(TOKEN_KEY), world.machines[name].text(TOKEN_PUBLIC_KEYS)));
    let all = || on_disk.iter().chain(world.account_tokens.loaded.values());
    let mut signers: std::collections::BTreeSet<&str> = all().map(|(key, _)| key.as_str()).collect();
    signers.extend(world.account_tokens.old_secrets.contains("kube-system").then_some(OLD_KEY));
    let refused = signers.into_iter().map(public).any(|key| all().any(|(_, accepted)| !accepted.contains(&key)));
    refused.then(|| "an API server refuses tokens that are in use".to_owned()).into_iter().collect()
}

/// Gives the control planes the keys of service accounts that they have before a rotation.
pub fn add_old_keys(fake: &FakeCluster) {
    let mut world = fake.world();
    for name in PLANES {
        let machine = world.machines.get_mut(name).unwrap();
        machine.write(TOKEN_KEY, OLD_KEY.as_bytes(), 0o600, 1);
        machine.write(TOKEN_PUBLIC_KEYS, OLD_PUBLIC.as_bytes(), 0o600, 1);
        world.load_token_keys(name);
    }
    world.account_tokens.old_secrets.insert("kube-system".into());
}

pub async fn running(inv: &Inventory) -> FakeCluster {
    let fake = undisturbed(inv, &bundle(inv)).await;
    add_old_keys(&fake);
    fake.world().watch = Watch::new(|world, _| refused_tokens(world));
    fake
}

/// Runs the command once.
async fn rotate(fake: &FakeCluster, inv: &Inventory, until: RotationPhase, workloads: Workloads) -> Result<()> {
    let result = operate(fake, inv, RotateKey::ServiceAccounts { until, workloads }).await.map(drop);
    let shown = last_shown(&result);
    let key = fake.world().machines["cp1"].files[TOKEN_KEY].clone();
    assert!(!shown.contains("PRIVATE KEY") && !shown.contains(key.digest.hex()), "a key was shown");
    result
}

fn has_state(fake: &FakeCluster) -> bool {
    fake.world().machines.values().any(|m| m.files.keys().any(|path| path.starts_with(TOKEN_KEY_ROTATION)))
}

/// Whether all API servers use one new key and no other, and nothing is left of the rotation.
fn has_ended(fake: &FakeCluster) -> bool {
    let key = fake.world().machines["cp1"].text(TOKEN_KEY);
    let wanted = (key.clone(), public(&key));
    let is_loaded = fake.world().account_tokens.loaded.values().all(|loaded| *loaded == wanted);
    key != OLD_KEY && is_loaded && !has_state(fake)
}

#[tokio::test(start_paused = true)]
async fn token_key_is_rotated_phase_by_phase_and_apply_is_refused_in_between() {
    let inv = inventory();
    let fake = running(&inv).await;
    for (until, is_new) in [(Trust, false), (Switch, true), (Trust, true)] {
        rotate(&fake, &inv, until, Wait).await.unwrap_or_else(|e| panic!("{}", e.report()));
        for (key, accepted) in fake.world().account_tokens.loaded.values() {
            assert_eq!((key != OLD_KEY, accepted.matches("BEGIN").count()), (is_new, 2), "{until:?}");
        }
        let refused = plan_ids(&fake, &inv, &bundle(&inv)).await.unwrap_err().report();
        assert!(refused.contains("provision certs rotate-service-account-key"), "{refused}");
    }
    rotate(&fake, &inv, Drop, Wait).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert!(has_ended(&fake));
    assert_sound(&fake, "undisturbed");
    assert_eq!(plan_ids(&fake, &inv, &bundle(&inv)).await.unwrap(), Vec::<String>::new());
    // The check of the other tests can fail.
    fake.world().machines.get_mut("cp2").unwrap().write(TOKEN_PUBLIC_KEYS, OLD_PUBLIC.as_bytes(), 0o600, 1);
    assert_eq!(refused_tokens(&fake.world()).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn token_key_rotation_is_completed_after_any_fault() {
    let inv = inventory();
    let start = running(&inv).await;
    let command = async |fake: &FakeCluster| rotate(fake, &inv, Drop, Wait).await;
    let mut sweep = Sweep::new("rotation of the key of service accounts", &start, &USUAL, command).await;
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        if !has_ended(&fake) {
            rotate(&fake, &inv, Drop, Wait).await.unwrap_or_else(|e| panic!("{what}: {}", e.report()));
        }
        assert!(has_ended(&fake), "{what}");
        assert_sound(&fake, &what);
    }
}

#[tokio::test(start_paused = true)]
async fn old_token_key_is_accepted_while_workloads_may_use_its_tokens() {
    let inv = inventory();
    let start = running(&inv).await;
    rotate(&start, &inv, Switch, Wait).await.unwrap();
    {
        let mut world = start.world();
        // The switch ended at 2026-01-01T00:00:05Z.
        let reached = world.machines.get_mut("cp3").unwrap().files.get_mut(&path(REACHED)).unwrap();
        reached.mtime = 1_767_225_605_000_000;
        let before = token_pod("shop/StatefulSet/before", "2026-01-01T00:00:05Z");
        world.objects.insert("pods", vec![before, token_pod("shop/StatefulSet/after", "2026-01-01T00:00:06Z")]);
        world.account_tokens.old_secrets.insert("ci".into());
    }
    let error = rotate(&start, &inv, Drop, Wait).await.unwrap_err();
    let report = error.report();
    assert!(error.kind() == Kind::Refused && !report.contains("statefulset/after"), "{report}");
    assert!(report.contains("shop/statefulset/before") && report.contains("ci/secret/token"), "{report}");
    assert!(start.world().account_tokens.loaded.values().all(|(_, accepted)| accepted.contains(OLD_PUBLIC)));
    for (workloads, is_kept) in [(Restart, false), (Leave, true)] {
        let fake = copy(&start);
        rotate(&fake, &inv, Drop, workloads).await.unwrap();
        assert!(has_ended(&fake));
        let world = fake.world();
        let kept = (
            world.objects["pods"][0].to_string().contains("00:00:05Z"),
            world.account_tokens.old_secrets.contains("ci"),
        );
        assert_eq!(kept, (is_kept, is_kept), "{workloads:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn token_key_rotation_is_refused_for_keys_that_it_cannot_replace() {
    type Change = fn(&mut World, &mut Inventory);
    fn accepts(world: &mut World, text: &str) {
        world.machines.get_mut("cp2").unwrap().write(TOKEN_PUBLIC_KEYS, text.as_bytes(), 0o600, 1);
    }
    let start = running(&inventory()).await;
    let cases: [(Change, &str); 5] = [
        (|world, _| accepts(world, &OLD_PUBLIC.repeat(2)), "contains 2 keys"),
        (|world, _| accepts(world, &OLD_PUBLIC.replace("T0xE", "TkVX")), "differs from that of the other"),
        (|_, inv| inv.hosts.retain(|host| host.name != "cp3"), "not in the inventory: cp3"),
        (|_, inv| drop(inv.apiserver.extra_args.insert("service-account-key-file".into(), "/a".into())), "not that of"),
        (
            |world, _| world.machines.get_mut("cp1").unwrap().remove_below("/etc/kubernetes/manifests/kube-scheduler"),
            "cp1: the control plane is not healthy",
        ),
    ];
    for (change, why) in cases {
        let (fake, mut inv) = (copy(&start), inventory());
        change(&mut fake.world(), &mut inv);
        let error = rotate(&fake, &inv, Drop, Wait).await.unwrap_err();
        assert!(error.kind() == Kind::Refused && error.report().contains(why), "{why}: {}", error.report());
        assert!(!has_state(&fake), "{why}");
    }
}

#[tokio::test(start_paused = true)]
async fn damaged_new_token_key_is_not_installed() {
    let inv = inventory();
    let fake = running(&inv).await;
    rotate(&fake, &inv, Trust, Wait).await.unwrap();
    fake.world().machines.get_mut("cp2").unwrap().write(&path(NEW_PRIVATE), b"", 0o600, 1);
    let report = rotate(&fake, &inv, Drop, Wait).await.unwrap_err().report();
    assert!(report.contains("is not the new key of the rotation"), "{report}");
    assert_eq!(fake.world().machines["cp2"].text(TOKEN_KEY), OLD_KEY);
    assert_sound(&fake, "damaged");
}
