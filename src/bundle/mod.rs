//! Bundles: locks, builds, verifies and signs them, and reads them in all their forms.

mod build;
mod charts;
mod documents;
mod download;
mod form;
mod git;
mod image_archive;
mod inspect;
mod lock;
pub mod os_packages;
mod progress;
#[cfg(test)]
mod sample;
mod sbom;
pub mod scan;
mod signing;
mod site_key;
mod store;
mod upstream;

pub use build::assembly::build;
pub use build::program::{ProgramCopy, keep_program};
pub use build::tar_members::archive_members;
pub(crate) use build::write_error::Writing;
pub use charts::{
    ByRelease, Copies, Naming, Outside, Pods, Resources, Why, addon_gaps, addon_inputs, changed_sources,
    chart_warnings, differences_of, egress, failing_pulls, keep_local, known_addons, naming, quantity,
    refuse_ignored_files, release_changes, requests, thousandths, unused_files, values_for_helm, why,
};
pub use documents::diff::{Change, Diff, Entry as DiffEntry, diff};
pub use documents::files::{Maker, image_labels, write_documents};
pub use documents::licences::{Labels, Licence, LicenceBasis, NO_ASSERTION, licence};
pub use documents::provenance::{Provenance, provenance, provenance_problems};
pub use download::cache::cache_dir;
pub use download::checksum::find_checksum;
pub use download::earlier_bundles::{fill_cache, suggest_earlier};
pub use form::{Form, Output, Written, parse_size};
pub use git::push_git;
pub use image_archive::keep_archives;
pub(crate) use inspect::human;
pub use inspect::{
    Contents, DeltaBlob, DeltaContents, Entry, Group, INSPECT_FORMAT, Totals, contents, delta_contents, delta_text,
    html, text,
};
pub use lock::creation::{lock, lock_after, lock_keeping};
pub use lock::file::{LOCK_FORMAT, Lock, LockedChart, LockedFile, LockedImage, LockedManifest, LockedSignature};
pub use lock::kept_versions::{containerd_glibc, unfixed_versions, version_warnings};
pub use lock::outdated;
pub use lock::requirements::{FileWant, Wanted, own_images, wanted};
pub use lock::update::relock;
pub use lock::upgrade_path::missing_steps;
pub(crate) use progress::reported;
pub use sbom::{cyclonedx, spdx};
pub use signing::files::SIGNATURES;
pub(crate) use signing::files::{MAX_SIGNATURE, SIGNATURE_SUFFIX};
pub use signing::keys::{SigningKey, keygen, write_public_key};
pub use signing::trust::{
    CheckedSignature, Policy, SignatureStatus, Verdict, absent, check_signatures, count, date, decide, valid_signers,
};
pub(crate) use signing::trust::{parse_minisig, verify_minisig};
pub use site_key::import_key;
pub use store::conversion::pack;
pub use store::delta::{delta, merge};
pub use store::delta_file::{Base, DELTA_FORMAT, Delta};
pub use store::extraction::extract;
pub use store::layout::index_digests;
pub(crate) use store::layout::{OCI_MANIFEST, is_of_image, listed};
pub use store::listing::Known;
pub use store::manifest::{
    Addon, Artifact, ArtifactKind, BUNDLE_FORMAT, BlobRef, BundleManifest, ChainStep, LockedGit, Member, NamedBy,
    NamedImage, Verified,
};
pub use store::pruning::prune;
pub use store::reader::Bundle;
pub use store::verification::{closure, missing_patch_images};
pub(crate) use store::verified_copy::Hashed;
pub use upstream::{
    CosignForm, CosignKey, CosignSignature, CosignWorth, UpstreamChecks, check_upstream, cosign_keys, cosign_payload,
    cosign_signatures, cosign_worth, lock_signatures,
};
