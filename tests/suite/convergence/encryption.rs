//! The key that encrypts Secrets in etcd is rotated while clients write Secrets through every API server and read all of
//! them. After any failure, running the rotation again completes it.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use proptest::prelude::*;
use provision::core::Digest;
use provision::core::error::{Kind, Result};
use provision::fake::{FakeCluster, Fault};
use provision::inventory::Inventory;
use provision::ops::certificates::RotateKey;
use provision::ops::encryption_configuration;

use crate::support::operator::{last_shown, operate};
use crate::support::sweep::{Faulted, Sweep, USUAL};
use crate::support::world::{
    INVENTORY, apply_once, assert_sound, bundle, copy, machines, need, plan_ids, read, undisturbed,
};

const DIR: &str = "/etc/kubernetes/pki/rotation-encryption-key";
const FILE: &str = "encryption.yaml";
const PLANES: [&str; 3] = ["cp1", "cp2", "cp3"];

/// The inventory in this directory, with the current content of its file with the key.
pub fn inventory(dir: &Path) -> Inventory {
    let mut inv = read(&format!("{INVENTORY}[security]\nencryption = \"{FILE}\"\n[upgrade]\ngate_timeout_s = 1\n"));
    inv.dir = dir.to_owned();
    inv.with_encryption(&std::fs::read_to_string(dir.join(FILE)).unwrap().into())
}

/// A directory with a new key.
pub fn directory() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join(FILE), encryption_configuration().unwrap().expose()).unwrap();
    dir
}

/// A directory with the same key as another one.
pub fn same(dir: &Path) -> tempfile::TempDir {
    let other = tempfile::tempdir().unwrap();
    std::fs::copy(dir.join(FILE), other.path().join(FILE)).unwrap();
    other
}

pub async fn running(dir: &Path) -> FakeCluster {
    let inv = inventory(dir);
    let fake = undisturbed(&inv, &bundle(&inv)).await;
    {
        let mut world = fake.world();
        world.calls = 0;
        world.values.checked = true;
    }
    fake
}

/// Runs the command once.
async fn rotate(fake: &FakeCluster, dir: &Path) -> Result<()> {
    rotate_with(fake, &inventory(dir)).await
}

async fn rotate_with(fake: &FakeCluster, inv: &Inventory) -> Result<()> {
    let result = operate(fake, inv, RotateKey::Encryption).await.map(drop);
    let shown = last_shown(&result);
    for (_, secret) in PLANES.iter().flat_map(|name| fake.world().keys_of(name)) {
        assert!(!secret.is_empty() && !shown.contains(&secret), "a key was shown");
    }
    result
}

/// Whether the rotation has ended: its state is removed, and the old key too.
fn has_ended(fake: &FakeCluster) -> bool {
    let world = fake.world();
    PLANES.iter().all(|name| {
        let keys = world.keys_of(name);
        keys.len() == 1 && keys[0].0 != "first" && !world.machines[*name].files.keys().any(|path| path.starts_with(DIR))
    })
}

/// All files, with the same text for every new key.
fn shape(fake: &FakeCluster, dir: &Path) -> BTreeMap<(String, String), Digest> {
    let world = fake.world();
    let (name, secret) = world.keys_of("cp1").remove(0);
    let inv = inventory(dir);
    let id = inv.encryption_file().unwrap().id();
    let plain = |text: &str| text.replace(&id, "ID").replace(&name, "NAME").replace(&secret, "SECRET");
    let mut all = BTreeMap::new();
    for (host, machine) in &world.machines {
        for (path, file) in machine.files.iter().filter(|(path, _)| !path.starts_with("/run/")) {
            let content = plain(&String::from_utf8_lossy(&file.content));
            all.insert((host.clone(), plain(path)), Digest::of(content.as_bytes()));
        }
    }
    for (kind, text) in &world.settings {
        all.insert(("cluster".into(), kind.clone()), Digest::of(plain(text).as_bytes()));
    }
    let here = plain(&std::fs::read_to_string(dir.join(FILE)).unwrap());
    all.insert(("here".into(), FILE.into()), Digest::of(here.as_bytes()));
    all
}

async fn assert_ended(fake: &FakeCluster, dir: &Path, what: &str) {
    assert!(has_ended(fake), "{what}");
    assert_sound(fake, what);
    // The file beside the inventory is the one that the API servers read, so nothing is left to apply.
    let inv = inventory(dir);
    assert_eq!(plan_ids(fake, &inv, &bundle(&inv)).await.unwrap(), Vec::<String>::new(), "{what}");
}

#[tokio::test(start_paused = true)]
async fn encryption_key_is_rotated_and_the_next_plan_is_empty() {
    let dir = directory();
    let fake = running(dir.path()).await;
    let old = fake.world().keys_of("cp1");
    let file = std::fs::read_to_string(dir.path().join(FILE)).unwrap();
    rotate(&fake, dir.path()).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_ended(&fake, dir.path(), "undisturbed").await;
    let others = std::fs::read_dir(dir.path()).unwrap().map(|file| file.unwrap().path());
    let copies: Vec<_> = others.filter(|path| !path.ends_with(FILE)).collect();
    assert!(copies.len() == 1 && copies[0].to_string_lossy().contains("/encryption.yaml.until-2"), "{copies:?}");
    assert_eq!(std::fs::read_to_string(&copies[0]).unwrap(), file);
    let world = fake.world();
    let new = world.keys_of("cp1");
    assert!(new != old && PLANES.iter().all(|name| world.keys_of(name) == new));
    // No host has the old key.
    for (host, machine) in &world.machines {
        for (path, file) in &machine.files {
            assert!(!String::from_utf8_lossy(&file.content).contains(&old[0].1), "{host}: {path}");
        }
    }
    assert_eq!(world.values.keys.iter().collect::<Vec<_>>(), [&new[0]]);
}

#[tokio::test(start_paused = true)]
async fn key_rotation_is_completed_after_any_fault() {
    let dir = directory();
    let start = running(dir.path()).await;
    let own = same(dir.path());
    let command = async |fake: &FakeCluster| {
        std::fs::read_dir(own.path()).unwrap().for_each(|file| std::fs::remove_file(file.unwrap().path()).unwrap());
        std::fs::copy(dir.path().join(FILE), own.path().join(FILE)).unwrap();
        rotate(fake, own.path()).await
    };
    let mut sweep = Sweep::new("rotation of the encryption key", &start, &USUAL, command).await.thinned(2);
    let wanted = shape(&sweep.reference, own.path());
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        assert_sound(&fake, &what);
        if !has_ended(&fake) {
            let begun = PLANES.iter().any(|n| fake.world().machines[*n].files.keys().any(|p| p.starts_with(DIR)));
            let inv = inventory(own.path());
            let refused = plan_ids(&fake, &inv, &bundle(&inv)).await;
            assert_eq!(refused.is_err_and(|e| e.to_string().contains("rotation of the key")), begun, "{what}");
            rotate(&fake, own.path()).await.unwrap_or_else(|e| panic!("{what}: {}", e.report()));
        }
        assert_ended(&fake, own.path(), &what).await;
        assert_eq!(shape(&fake, own.path()), wanted, "{what}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn key_rotation_with_random_faults_keeps_every_secret_readable(
        faults in prop::collection::btree_map(0u64..200, prop::sample::select(vec![
            Fault::Refuse, Fault::DropBefore, Fault::DropAfterEffect, Fault::Kill, Fault::KillAfterEffect, Fault::Reboot,
        ]), 1..7),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
        runtime.block_on(async {
            let dir = directory();
            let fake = running(dir.path()).await;
            fake.world().faults = faults;
            let mut last = String::new();
            for _ in 0..12 {
                if has_ended(&fake) {
                    break;
                }
                last = rotate(&fake, dir.path()).await.err().map(|e| e.report()).unwrap_or_default();
            }
            prop_assert!(has_ended(&fake), "{}", last);
            prop_assert_eq!(&fake.world().violations, &Vec::<String>::new());
            Ok(())
        })?;
    }
}

#[tokio::test(start_paused = true)]
async fn old_encryption_key_is_kept_while_a_secret_is_encrypted_with_it() {
    let dir = directory();
    let fake = running(dir.path()).await;
    fake.world().values.refused = true;
    let error = rotate(&fake, dir.path()).await.unwrap_err().report();
    assert!(error.contains("1 secrets are not encrypted with the new key") && error.contains("shop/first"), "{error}");
    for name in PLANES {
        let names: Vec<String> = fake.world().keys_of(name).into_iter().map(|(name, _)| name).collect();
        assert!(names.len() == 2 && names[1] == "first", "{name}: {names:?}");
    }
    assert_sound(&fake, "refused");
    fake.world().values.refused = false;
    rotate(&fake, dir.path()).await.unwrap();
    assert_ended(&fake, dir.path(), "accepted").await;
}

#[tokio::test(start_paused = true)]
async fn key_rotation_waits_for_a_control_plane_that_restarts() {
    const SCHEDULER: &str = "/etc/kubernetes/manifests/kube-scheduler.yaml";
    let dir = directory();
    let fake = running(dir.path()).await;
    let manifest = fake.world().machines.get_mut("cp2").unwrap().files.remove(SCHEDULER).unwrap();

    let restart = async {
        tokio::time::sleep(Duration::from_secs(30)).await;
        fake.world().machines.get_mut("cp2").unwrap().files.insert(SCHEDULER.into(), manifest);
    };
    let (rotated, ()) = tokio::join!(rotate(&fake, dir.path()), restart);

    rotated.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_ended(&fake, dir.path(), "after a restart").await;
}

#[tokio::test(start_paused = true)]
async fn key_rotation_is_refused_while_a_control_plane_differs_from_the_inventory() {
    type Change = fn(&FakeCluster, &mut Inventory);
    let dir = directory();
    let start = running(dir.path()).await;
    let cases: [(Change, &str); 7] = [
        (
            |fake, _| {
                fake.world()
                    .machines
                    .get_mut("cp2")
                    .unwrap()
                    .remove_below("/etc/kubernetes/manifests/kube-scheduler.yaml");
            },
            "cp2: the control plane is not healthy",
        ),
        (
            |fake, inv| {
                let path = inv.encryption_file().unwrap().host_path();
                fake.world().machines.get_mut("cp2").unwrap().write(&path, b"edited", 0o600, 1);
            },
            "cp2: its API server does not read the encryption configuration of the inventory",
        ),
        (
            |_, inv| *inv = inv.with_encryption(&encryption_configuration().unwrap()),
            "its API server does not read the encryption configuration of the inventory",
        ),
        (
            |_, inv| drop(inv.scheduler.extra_args.insert("v".into(), "4".into())),
            "the settings of the control plane are not those of the inventory",
        ),
        (|_, inv| inv.hosts.retain(|h| h.name != "cp3"), "not in the inventory: cp3"),
        (|_, inv| inv.cluster.version = "1.36.3".into(), "does not run Kubernetes v1.36.3"),
        (
            |_, inv| {
                inv.apiserver.extra_args.remove("encryption-provider-config");
            },
            "the inventory has no file with a key",
        ),
    ];
    for (change, why) in cases {
        let (fake, mut inv) = (copy(&start), inventory(dir.path()));
        change(&fake, &mut inv);
        let before = machines(&fake);
        let error = rotate_with(&fake, &inv).await.unwrap_err();
        assert!(error.kind() == Kind::Refused && !error.hints().is_empty(), "{why}: {}", error.report());
        assert!(error.report().contains(why), "{why}: {}", error.report());
        assert_eq!(machines(&fake), before, "{why}");
    }
}

/// A colleague applies another copy of the inventory, with the file from before the rotation.
#[tokio::test(start_paused = true)]
async fn apply_with_the_key_file_from_before_the_rotation_is_refused() {
    let dir = directory();
    let earlier = same(dir.path());
    let fake = running(dir.path()).await;
    rotate(&fake, dir.path()).await.unwrap();
    let keys = fake.world().keys_of("cp1");
    let inv = inventory(earlier.path());
    let error = apply_once(&fake, &inv, &bundle(&inv)).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Refused, "{}", error.report());
    assert!(
        error.report().contains("encrypts Secrets in etcd, and") && error.report().contains(FILE),
        "{}",
        error.report()
    );
    assert!(PLANES.iter().all(|name| fake.world().keys_of(name) == keys));
    assert_sound(&fake, "earlier file");
}

#[tokio::test(start_paused = true)]
async fn control_plane_that_joins_after_the_rotation_has_the_new_key() {
    let dir = directory();
    let all = inventory(dir.path());
    let mut two = all.clone();
    two.hosts.retain(|host| host.name != "cp3");
    let bundle = bundle(&all);
    let fake = FakeCluster::new(&all.machines(), &all.cluster.version);
    need(&fake, &two, &bundle);
    apply_once(&fake, &two, &bundle).await.unwrap();
    fake.world().values.checked = true;
    rotate_with(&fake, &two).await.unwrap_or_else(|e| panic!("{}", e.report()));
    let all = inventory(dir.path());
    need(&fake, &all, &bundle);
    apply_once(&fake, &all, &bundle).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_ended(&fake, dir.path(), "joined").await;
}

/// Applies the inventory with a configuration that has these keys for these resources.
async fn apply_keys(fake: &FakeCluster, dir: &Path, resources: &str, keys: &[&str]) -> Result<()> {
    write_keys(dir, resources, keys);
    let inv = inventory(dir);
    apply_once(fake, &inv, &bundle(&inv)).await.map(drop)
}

fn write_keys(dir: &Path, resources: &str, keys: &[&str]) {
    let keys: Vec<String> = keys.iter().map(|key| format!("{{name: {key}, secret: {key}}}")).collect();
    let text = format!(
        "resources:\n- resources: [{resources}]\n  providers: [{{secretbox: {{keys: [{}]}}}}]\n",
        keys.join(", ")
    );
    std::fs::write(dir.join(FILE), text).unwrap();
}

#[tokio::test(start_paused = true)]
async fn key_in_the_second_place_is_removed_only_when_no_object_needs_it() {
    for resources in ["secrets", "'*.*'"] {
        let dir = directory();
        write_keys(dir.path(), resources, &["a", "b"]);
        let fake = running(dir.path()).await;
        apply_keys(&fake, dir.path(), resources, &["b", "a"]).await.unwrap();
        let error = apply_keys(&fake, dir.path(), resources, &["b"]).await.unwrap_err().report();
        assert!(error.contains("can be read only with `a`") && error.contains("shop/a"), "{error}");
        assert_sound(&fake, "refused");
        // The command of the hint writes all objects again.
        fake.world().values.keys.retain(|(name, _)| name == "b");
        apply_keys(&fake, dir.path(), resources, &["b"]).await.unwrap();
        assert_eq!(fake.world().keys_of("cp3").len(), 1);
        assert_sound(&fake, "removed");
    }
}

#[tokio::test(start_paused = true)]
async fn key_is_not_removed_from_one_of_its_resources_or_while_the_current_file_is_unreadable() {
    let dir = directory();
    write_keys(dir.path(), "secrets, configmaps", &["a"]);
    let fake = running(dir.path()).await;
    let path = inventory(dir.path()).encryption_file().unwrap().host_path();
    let error = apply_keys(&fake, dir.path(), "secrets", &["a"]).await.unwrap_err().report();
    assert!(error.contains("the key `a` encrypts configmaps"), "{error}");
    fake.world().values.checked = false;
    fake.world().machines.get_mut("cp1").unwrap().write(&path, b"", 0o600, 1);
    let error = apply_keys(&fake, dir.path(), "secrets, configmaps", &["b"]).await.unwrap_err().report();
    assert!(error.contains(&format!("copy {path} from another control plane")), "{error}");
    let whole = fake.world().machines["cp2"].text(&path);
    fake.world().machines.get_mut("cp1").unwrap().write(&path, whole.as_bytes(), 0o600, 1);
    apply_keys(&fake, dir.path(), "secrets, configmaps", &["a", "b"]).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn recorded_proof_does_not_remove_a_key_that_an_object_needs() {
    let dir = directory();
    let fake = running(dir.path()).await;
    fake.world().values.refused = true;
    rotate(&fake, dir.path()).await.unwrap_err();
    fake.world().values.refused = false;
    fake.world().machines.get_mut("cp1").unwrap().write(&format!("{DIR}/cluster"), b"encrypted\n", 0o600, 1);
    let error = rotate(&fake, dir.path()).await.unwrap_err().report();
    assert!(error.contains("the old key was not removed"), "{error}");
    rotate(&fake, dir.path()).await.unwrap();
    assert_ended(&fake, dir.path(), "continued").await;
}
