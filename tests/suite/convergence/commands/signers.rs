//! The signers of bundles, in plans and in the record of the cluster.

use std::sync::Arc;

use provision::bundle::{BundleManifest, ByRelease, SigningKey};
use provision::core::error::Result;
use provision::core::{Blob, Digest};
use provision::inventory::{Inventory, Signer};
use provision::ops::{Apply, Content, Request};
use provision::registry::Presence;

use super::Case;
use crate::support::operator::{Operator, content};
use crate::support::world::bundle;

/// A bundle in memory with its signature files.
struct Signed(Arc<dyn Content>, Vec<(String, Vec<u8>)>);

#[async_trait::async_trait(?Send)]
impl Content for Signed {
    fn manifest(&self) -> &BundleManifest {
        self.0.manifest()
    }

    fn blob(&self, digest: &Digest) -> Result<Blob> {
        self.0.blob(digest)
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
        let signed = Signed(content(manifest), names.iter().map(sign).collect());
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
