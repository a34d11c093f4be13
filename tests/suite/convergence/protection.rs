//! What an inventory without `[security]` and `[backup]` gets, when it is loaded from a file as every command does it.

use std::path::{Path, PathBuf};

use provision::core::error::{Kind, Result};
use provision::core::node_paths::{BACKUP_DIR, PROVISION_PROGRAM};
use provision::fake::FakeCluster;
use provision::inventory::{self, Inventory};
use provision::ops::etcd::{Opening, Restore, RestoreOptions, back_up};
use provision::ops::{Apply, Request, encryption_configuration};

use super::upgrade::has_bundle;
use crate::support::operator::{self, Command, Operator, content, dry_run, last_shown};
use crate::support::running_cluster::add_keys;
use crate::support::sweep::{Faulted, KILLS, Sweep};
use crate::support::world::{INVENTORY, apply_once, assert_sound, bundle, fresh, inventory, undisturbed};

const PLANES: [&str; 3] = ["cp1", "cp2", "cp3"];

/// The directory of an operator.
struct Site(tempfile::TempDir);

impl Site {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn keys(&self) -> PathBuf {
        self.0.path().join("lab.keys")
    }

    fn with(&self, text: &str) -> Inventory {
        let path = self.0.path().join("inventory.toml");
        std::fs::write(&path, text).unwrap();
        inventory::load(&path).unwrap_or_else(|error| panic!("{}", error.report())).inventory
    }

    fn inventory(&self) -> Inventory {
        self.with(INVENTORY)
    }

    async fn apply(&self, fake: &FakeCluster) -> Result<()> {
        let inv = self.inventory();
        apply_once(fake, &inv, &bundle(&inv)).await.map(drop)
    }

    async fn installed(&self) -> FakeCluster {
        let fake = fresh(&inventory(), &bundle(&inventory()));
        self.apply(&fake).await.unwrap_or_else(|error| panic!("{}", error.report()));
        add_keys(&fake);
        fake
    }

    async fn backup(&self, fake: &FakeCluster, inv: &Inventory) -> PathBuf {
        let (operator, out) = (Operator::default(), self.0.path().join("backups"));
        let written = back_up((&operator.env(fake), inv), &out, None, async { Ok(None) }, false).await;
        written.unwrap_or_else(|error| panic!("{}", error.report())).unwrap().file
    }
}

/// A cluster with Secrets in plain text, whose clients write and read them all the time.
async fn unprotected() -> FakeCluster {
    let fake = undisturbed(&inventory(), &bundle(&inventory())).await;
    add_keys(&fake);
    let mut world = fake.world();
    (world.values.checked, world.values.has_plain, world.calls) = (true, true, 0);
    drop(world);
    fake
}

async fn assert_protected(fake: &FakeCluster, inv: &Inventory, what: &str) {
    assert_sound(fake, what);
    let plan = dry_run(fake, inv, &Command::Apply(bundle(inv))).await.unwrap();
    assert_eq!(Vec::from_iter(plan.steps.iter().map(|step| step.id.as_str())), [""; 0], "{what}");

    let world = fake.world();
    assert!(!world.values.has_plain && world.values.is_recorded, "{what}");
    for name in PLANES {
        let machine = &world.machines[name];
        assert_eq!(world.keys_of(name).len(), 1, "{what}");
        assert!(machine.text("/etc/kubernetes/manifests/kube-apiserver.yaml").contains("--audit-log-path"), "{what}");
        assert!(machine.has(PROVISION_PROGRAM) && machine.runs("provision-etcd-snapshot.timer"), "{what}");
        assert!(machine.files.keys().any(|path| path.starts_with(BACKUP_DIR)), "{what}");
    }
}

fn assert_refused<T>(result: Result<T>, words: &str) {
    let error = result.err().unwrap_or_else(|| panic!("not refused: {words}"));
    assert!(error.kind() == Kind::Refused && error.report().contains(words), "{words}: {}", error.report());
}

fn restore(fake: &FakeCluster, inv: &Inventory, file: &Path) -> Result<Restore> {
    let opening = Opening::new(None, false, inv);
    let options = RestoreOptions { file, opening: &opening, on: None, force_data_loss: true };
    Restore::new(&Operator::default().env(fake), inv, &options, || Ok(content(bundle(inv))))
}

#[tokio::test(start_paused = true)]
async fn new_cluster_is_encrypted_logged_and_backed_up_and_only_apply_writes_its_keys() {
    let site = Site::new();
    let (inv, fake) = (site.inventory(), fresh(&inventory(), &bundle(&inventory())));
    dry_run(&fake, &inv, &Command::Apply(bundle(&inv))).await.unwrap();
    assert!(!site.keys().exists());

    let shown = last_shown(&site.apply(&fake).await);
    assert_protected(&fake, &site.inventory(), &shown).await;
    assert!(shown.contains(&format!("Keep a secret copy of the directory {}", site.keys().display())), "{shown}");
    assert!(!shown.contains(&fake.world().keys_of("cp1")[0].1) && !shown.contains("AGE-SECRET-KEY"), "{shown}");
    assert_eq!(std::fs::read_to_string(site.keys().join(".gitignore")).unwrap(), "*\n");
}

#[tokio::test(start_paused = true)]
async fn running_cluster_gets_its_key_in_two_stages_also_after_a_kill() {
    let (site, start) = (Site::new(), unprotected().await);
    let inv = site.inventory();
    let plan = dry_run(&start, &inv, &Command::Apply(bundle(&inv))).await.unwrap();
    assert!(plan.later.iter().any(|step| step.title() == "encrypt existing Secrets"), "{:?}", plan.later);

    let sweep =
        Sweep::new("encryption of a cluster", &start, &KILLS, async |fake: &FakeCluster| site.apply(fake).await);
    let mut sweep = sweep.await.thinned(2);
    assert_protected(&sweep.reference, &site.inventory(), "undisturbed").await;
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        site.apply(&fake).await.unwrap_or_else(|error| panic!("{what}: {}", error.report()));
        assert_protected(&fake, &site.inventory(), &what).await;
    }
}

#[tokio::test(start_paused = true)]
async fn saved_plan_of_an_upgrade_has_a_backup_and_both_stages_of_the_encryption() {
    let (site, fake, operator) = (Site::new(), unprotected().await, Operator::default());
    let newer = INVENTORY.replace("1.36.2", "1.37.0");
    let (inv, file) = (site.with(&newer), site.0.path().join("plan.json"));
    let apply = Command::Apply(bundle(&inv));
    has_bundle(&fake, &inv, &bundle(&inv));

    let save = Request { dry_run: true, save: Some(file.clone()), ..Request::default() };
    operator.request(&fake, &inv, &apply, &save).await.unwrap_or_else(|error| panic!("{}", error.report()));
    let saved = Request { saved: Some(file), ..Request::default() };
    assert_refused(operator.request(&fake, &Site::new().with(&newer), &apply, &saved).await, "lab.keys");
    let result = operator.request(&fake, &site.with(&newer), &apply, &saved).await;

    result.unwrap_or_else(|error| panic!("{}", error.report()));
    assert_protected(&fake, &site.with(&newer), &operator.text()).await;
    assert!(operator.text().contains(".tar.age --allow-unsigned"), "{}", operator.text());
}

#[tokio::test(start_paused = true)]
async fn upgrade_without_a_key_for_its_backup_needs_the_option() {
    let (fake, inv) = (unprotected().await, crate::support::world::read(&INVENTORY.replace("1.36.2", "1.37.0")));
    let (env, request) = (Operator::default().env(&fake), Request { dry_run: true, ..Request::default() });

    assert_refused(provision::ops::run(&env, &inv, &request, Apply(content(bundle(&inv)))).await, "--no-backup");
}

#[tokio::test(start_paused = true)]
async fn operator_without_the_keys_gets_no_others() {
    let (site, other) = (Site::new(), Site::new());
    let fake = site.installed().await;

    assert_refused(other.apply(&fake).await, "encrypts its Secrets");
    assert!(!other.keys().exists());

    std::fs::create_dir(other.keys()).unwrap();
    std::fs::copy(site.keys().join("encryption.yaml"), other.keys().join("encryption.yaml")).unwrap();
    assert_refused(other.apply(&fake).await, "creates backups");

    std::fs::copy(site.keys().join("backup.pub"), other.keys().join("backup.pub")).unwrap();
    assert_protected(&fake, &other.inventory(), "with the keys").await;
}

#[tokio::test(start_paused = true)]
async fn new_key_in_the_first_place_is_refused_until_all_api_servers_have_it() {
    let site = Site::new();
    let fake = site.installed().await;
    fake.world().values.checked = true;
    let file = site.keys().join("encryption.yaml");
    let old = std::fs::read_to_string(&file).unwrap();
    let new = encryption_configuration().unwrap().expose().replace("first", "second");
    let key = |text: &str| text[text.find("      - name").unwrap()..text.find("  - identity").unwrap()].to_owned();

    std::fs::write(&file, old.replace(&key(&old), &(key(&new) + &key(&old)))).unwrap();
    assert_refused(site.apply(&fake).await, "into the second place");

    for keys in [key(&old) + &key(&new), key(&new) + &key(&old)] {
        std::fs::write(&file, old.replace(&key(&old), &keys)).unwrap();
        site.apply(&fake).await.unwrap_or_else(|error| panic!("{}", error.report()));
    }
    assert_sound(&fake, "as the hint says");
}

#[tokio::test(start_paused = true)]
async fn own_backup_is_restored_without_options_and_one_of_another_cluster_is_not() {
    let (site, forger) = (Site::new(), Site::new());
    let (fake, of_forger) = (site.installed().await, forger.installed().await);
    let inv = site.inventory();

    // The public key is no secret.
    std::fs::copy(site.keys().join("backup.pub"), forger.keys().join("backup.pub")).unwrap();
    let forged = forger.backup(&of_forger, &forger.inventory()).await;
    assert_refused(restore(&fake, &inv, &forged), "--allow-unsigned");

    let plain =
        site.with(&format!("{INVENTORY}[backup]\nallow_unencrypted = \"I accept backups that anybody can read\""));
    assert_refused(restore(&fake, &inv, &site.backup(&fake, &plain).await), "--allow-unsigned");

    let own = restore(&fake, &inv, &site.backup(&fake, &inv).await).unwrap_or_else(|e| panic!("{}", e.report()));
    fake.world().may_go.extend(PLANES.map(str::to_owned));
    operator::operate(&fake, &inv, own).await.unwrap_or_else(|error| panic!("{}", error.report()));
    assert_protected(&fake, &inv, "restored").await;
}

#[tokio::test(start_paused = true)]
async fn declined_defaults_change_nothing_and_create_only_the_key_for_upgrades() {
    let (site, fake) = (Site::new(), unprotected().await);
    let inv = site.with(&format!(
        "{INVENTORY}[security]\nencryption = \"none\"\naudit_log = false\n[backup]\nschedule = \"never\"\n"
    ));

    assert!(dry_run(&fake, &inv, &Command::Apply(bundle(&inv))).await.unwrap().steps.is_empty());
    assert!(inv.protection.lacks_backup_key && !inv.protection.lacks_encryption_key);
}

#[tokio::test(start_paused = true)]
async fn node_leaves_a_cluster_that_has_not_got_the_defaults_yet() {
    let (site, fake) = (Site::new(), unprotected().await);
    let inv = site.inventory();

    let result = operator::leave(&fake, &inv, &bundle(&inv), &["w2"], None).await;
    result.unwrap_or_else(|error| panic!("{}", error.report()));
    assert!(!site.keys().exists() && !fake.world().nodes.contains_key("w2"));
}

#[tokio::test(start_paused = true)]
async fn deleted_object_of_a_release_is_created_again_without_helm() {
    let (inv, fake) = (inventory(), unprotected().await);
    *fake.world().release_records.get_mut("provision-release-shop.hello").unwrap() = false;

    let plan = dry_run(&fake, &inv, &Command::Apply(bundle(&inv))).await.unwrap();
    let [step] = &plan.steps[..] else { panic!("{:?}", plan.steps) };
    assert!(step.reason.contains("Service shop/hello is missing"), "{step:?}");
    apply_once(&fake, &inv, &bundle(&inv)).await.unwrap();
    assert!(fake.world().release_records.values().all(|exists| *exists));
}

#[tokio::test(start_paused = true)]
async fn reset_drains_a_node_that_serves_before_any_host_is_reset() {
    let (inv, fake) = (inventory(), unprotected().await);
    let ids = async |names: Option<Vec<String>>| {
        let plan = dry_run(&fake, &inv, &Command::Reset(names)).await.unwrap();
        Vec::from_iter(plan.steps.iter().map(|step| step.id.to_string()))
    };

    let wanted = ["reset/cp2/evacuate-cp1", "reset/cp2/evacuate-w1", "reset/cp1/uninstall", "reset/w1/uninstall"];
    assert_eq!(ids(Some(vec!["cp1".into(), "w1".into()])).await, wanted);
    assert!(ids(None).await.iter().all(|id| id.ends_with("/uninstall")));
}
