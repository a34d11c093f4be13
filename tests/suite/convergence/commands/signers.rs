//! The signers of bundles, in plans and in the record of the cluster.

use std::sync::Arc;

use provision::bundle::{BundleManifest, ByRelease, SigningKey};
use provision::core::error::{Error, Result};
use provision::core::node_paths::SIGNERS_FILE;
use provision::core::{Blob, Digest};
use provision::inventory::{Inventory, Signer, Trust};
use provision::ops::{Apply, Content, Request};
use provision::registry::Presence;

use super::Case;
use crate::support::operator::{Command, Operator, content};
use crate::support::world::{bundle, fresh, inventory, snapshot};

/// A bundle in memory with its signature files, and the blob that it has lost.
struct Signed(Arc<dyn Content>, Vec<(String, Vec<u8>)>, Option<Digest>);

#[async_trait::async_trait(?Send)]
impl Content for Signed {
    fn manifest(&self) -> &BundleManifest {
        self.0.manifest()
    }

    fn blob(&self, digest: &Digest) -> Result<Blob> {
        if self.2.as_ref() == Some(digest) { Err(Error::invalid("the blob is lost")) } else { self.0.blob(digest) }
    }

    fn bytes(&self, digest: &Digest) -> Result<Vec<u8>> {
        self.0.bytes(digest)
    }

    fn signatures(&self) -> Result<Vec<(String, Vec<u8>)>> {
        Ok(self.1.clone())
    }

    async fn missing_in_registry(&self, inv: &Inventory) -> Result<Presence> {
        self.0.missing_in_registry(inv).await
    }

    fn release_changes(&self, inv: &Inventory, installed: &ByRelease) -> Result<ByRelease> {
        self.0.release_changes(inv, installed)
    }
}

impl Case {
    fn key(&self, name: &str) -> SigningKey {
        SigningKey::of_machine(&self.dir.path().join(format!("{name}.key"))).unwrap()
    }

    /// Makes the inventory require the signatures of some of these signers.
    fn trusts(&mut self, threshold: u32, names: &[&str]) {
        let signer = |name: &&str| Signer { name: (*name).into(), key: self.key(name).public().to_string() };
        self.inv.trust.signers = names.iter().map(signer).collect();
        (self.inv.trust.threshold, self.inv.trust.allow_unsigned_bundle) = (threshold, None);
    }

    /// Runs `apply` with a bundle that these signers have signed.
    async fn apply_signed(&self, operator: &Operator, request: &Request, names: &[&str]) -> Result<()> {
        let manifest = bundle(&self.inv);
        let text = manifest.to_canonical_json();
        let sign = |name: &&str| (String::new(), self.key(name).sign_reader(text.as_bytes(), "c", "c").unwrap());
        let signed = Signed(content(manifest), names.iter().map(sign).collect(), None);
        Box::pin(operator.operate(&self.fake, &self.inv, request, Apply(Arc::new(signed)))).await.map(drop)
    }
}

#[tokio::test(start_paused = true)]
async fn plan_shows_the_digest_and_the_signers_of_its_bundle_and_needs_their_signatures() {
    let (mut case, operator) = (Case::new("settings").await, Operator::default());
    case.trusts(1, &["build", "release", "security"]);
    let digest = bundle(&case.inv).digest();
    let save = Request { save: Some(case.file()), ..Request::default() };

    case.apply_signed(&operator, &save, &["stranger"]).await.unwrap();
    assert!(operator.text().contains(&format!("Bundle: {digest}, NOT SIGNED")), "{}", operator.text());
    case.apply_signed(&operator, &save, &["security", "release"]).await.unwrap();
    assert!(
        operator.text().contains(&format!("Bundle: {digest}, signed by release, security\n")),
        "{}",
        operator.text()
    );

    let saved = Request { saved: Some(case.file()), ..Request::default() };
    case.assert_refused("the signers of the bundle changed", case.apply_signed(&operator, &saved, &["release"])).await;
    case.apply_signed(&operator, &saved, &["build", "release", "security"]).await.unwrap();
}

fn replacing() -> Operator {
    Operator { replace_signers: Some("CHG-9".into()), ..Operator::default() }
}

impl Case {
    async fn apply_by(&self, operator: &Operator) -> Result<()> {
        operator.run(&self.fake, &self.inv, &Command::Apply(bundle(&self.inv))).await
    }

    fn record(&self, host: &str) -> String {
        self.fake.world().machines[host].text(SIGNERS_FILE)
    }

    fn set_record(&self, host: &str, text: &str) {
        self.fake.world().machines.get_mut(host).unwrap().write(SIGNERS_FILE, text.as_bytes(), 0o644, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn cluster_refuses_an_inventory_that_accepts_more_bundles_than_its_record() {
    let (mut case, operator) = (Case::new("reset").await, Operator::default());
    // A cluster without a record, like that of an earlier version, accepts its first signers.
    case.trusts(2, &["build", "release", "security"]);
    case.apply_by(&operator).await.unwrap();
    assert!(case.record("w1").contains("security") && case.record("w1") == case.record("cp1"));

    case.trusts(2, &["release", "security", "stranger"]);
    case.assert_refused("it adds the signer stranger with the key RW", case.apply_by(&operator)).await;
    let dry_run = Request { dry_run: true, ..Request::default() };
    case.assert_refused("--replace-signers REASON", case.apply_signed(&operator, &dry_run, &[])).await;
    case.inv.trust.signers[2].name = "build".into();
    case.assert_refused("it adds the signer build", case.apply_by(&operator)).await;

    case.trusts(1, &["release", "security"]);
    let without_approval = Operator { without_approval: Some("incident 7".into()), ..Operator::default() };
    case.assert_refused("it lowers the threshold from 2 to 1", case.apply_by(&without_approval)).await;

    case.trusts(2, &["release", "security"]);
    let unsigned: Trust = toml::from_str("allow_unsigned_bundle = 'I accept unsigned bundles'").unwrap();
    case.inv.trust.allow_unsigned_bundle = unsigned.allow_unsigned_bundle;
    case.assert_refused("it allows unsigned bundles", case.apply_by(&operator)).await;

    // The removal of a stolen key needs no option, and an old inventory cannot undo it.
    case.trusts(2, &["release", "security"]);
    case.apply_by(&operator).await.unwrap();
    case.trusts(2, &["build", "release", "security"]);
    case.assert_refused("it adds the signer build", case.apply_by(&operator)).await;
}

#[tokio::test(start_paused = true)]
async fn reason_replaces_the_signers_and_is_in_the_journal() {
    let (mut case, operator) = (Case::new("reset").await, replacing());
    case.trusts(1, &["lost"]);
    case.apply_by(&Operator::default()).await.unwrap();

    case.trusts(1, &["new"]);
    case.apply_by(&operator).await.unwrap();
    let events = format!("{:?}", operator.shown.events.0.lock().unwrap());
    assert!(events.contains("CHG-9") && events.contains("it adds the signer new"), "{events}");
    case.apply_by(&Operator::default()).await.unwrap();

    case.inv.trust = toml::from_str("allow_unsigned_bundle = 'I accept unsigned bundles'").unwrap();
    case.apply_by(&operator).await.unwrap();
    assert!(case.fake.world().machines.values().all(|machine| !machine.has(SIGNERS_FILE)));
}

#[tokio::test(start_paused = true)]
async fn damaged_record_of_signers_counts_on_a_control_plane_and_not_on_a_worker() {
    let (mut case, operator) = (Case::new("reset").await, Operator::default());
    case.trusts(1, &["release"]);
    case.apply_by(&operator).await.unwrap();
    let record = case.record("cp1");

    for damaged in ["", "{}"] {
        case.set_record("w1", damaged);
        case.apply_by(&operator).await.unwrap();
        case.set_record("cp2", damaged);
        case.assert_refused("signers.json on cp2 refuses", case.apply_by(&operator)).await;
        case.apply_by(&replacing()).await.unwrap();
        assert!(case.record("w1") == record && case.record("cp2") == record);
    }
}

#[tokio::test(start_paused = true)]
async fn each_command_with_a_bundle_is_compared_with_the_recorded_signers_and_no_other_one() {
    for (name, has_bundle) in [("upgrade", true), ("restore", true), ("recovery", true), ("reset", false)] {
        let mut case = Case::new(name).await;
        case.trusts(1, &["release"]);
        let record = serde_json::to_string(&case.inv.trust).unwrap();
        let hosts: Vec<String> = case.fake.world().machines.keys().cloned().collect();
        hosts.iter().for_each(|host| case.set_record(host, &record));

        case.trusts(1, &["stranger"]);
        let run = async |operator: Operator| operator.run(&case.fake, &case.inv, &case.command).await;
        if has_bundle {
            case.assert_refused("it adds the signer stranger", run(Operator::default())).await;
        }
        let operator = if has_bundle { replacing() } else { Operator::default() };
        run(operator).await.unwrap_or_else(|error| panic!("{name}: {}", error.report()));
    }
}

#[tokio::test(start_paused = true)]
async fn bundle_that_has_lost_a_blob_of_the_plan_is_refused_before_any_change() {
    let (inv, manifest) = (inventory(), bundle(&inventory()));
    let fake = fresh(&inv, &manifest);
    let before = snapshot(&fake);

    for (name, dry_run) in [("runc", true), ("kubelet", false)] {
        let lost = manifest.artifacts.iter().find(|artifact| artifact.name == name).unwrap().digest.clone();
        let apply = Apply(Arc::new(Signed(content(manifest.clone()), Vec::new(), Some(lost))));
        let request = Request { dry_run, ..Request::default() };
        let result = Box::pin(Operator::default().operate(&fake, &inv, &request, apply)).await;

        assert!(result.is_err_and(|error| error.report().contains("the blob is lost")), "{name}");
        assert_eq!(snapshot(&fake), before);
    }
}
