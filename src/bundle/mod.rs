//! Bundles: locks, builds, verifies and signs them, and reads them in all their forms.

mod archive;
mod build;
mod cache;
mod chain;
mod charts;
mod checksum;
mod chosen;
mod delta;
mod delta_file;
mod diff;
mod documents;
mod earlier;
mod extract;
mod fetch;
mod form;
mod full;
mod git;
mod image_archive;
mod inspect;
mod kept;
mod known;
mod layout;
mod licences;
mod lock;
mod lockfile;
mod manifest;
mod manifest_cache;
pub mod os_packages;
pub mod outdated;
mod pack;
mod pins;
mod place;
mod platform;
mod program;
mod progress;
mod proven;
mod provenance;
mod prune;
mod reach;
mod relock;
mod remote_digest;
#[cfg(test)]
mod sample;
mod sbom;
pub mod scan;
mod semver;
mod sign;
mod signature_files;
mod site_key;
mod store;
mod trust;
mod upstream;
mod verify;
mod versions;
mod wanted;

pub use archive::archive_members;
pub use build::build;
pub use cache::cache_dir;
pub use chain::missing_steps;
pub use charts::{
    ByRelease, Copies, Naming, Outside, Pods, Resources, Toleration, Why, addon_gaps, addon_inputs, changed_sources,
    chart_warnings, differences_of, egress, failing_pulls, ignored_files, keep_local, known_addons, naming, quantity,
    release_changes, requests, thousandths, unused_files, why,
};
pub use checksum::find_checksum;
pub use delta::{delta, merge};
pub use delta_file::{Base, DELTA_FORMAT, Delta};
pub use diff::{Change, Diff, Entry as DiffEntry, diff};
pub use documents::{Maker, image_labels, write_documents};
pub use earlier::{fill_cache, suggest_earlier};
pub use extract::extract;
pub use form::{Form, Output, Written, parse_size};
pub(crate) use full::Writing;
pub use git::push_git;
pub use image_archive::keep_archives;
pub(crate) use inspect::human;
pub use inspect::{
    Contents, DeltaBlob, DeltaContents, Entry, Group, INSPECT_FORMAT, Totals, contents, delta_contents, delta_text,
    html, text,
};
pub use kept::{containerd_glibc, unfixed_versions, version_warnings};
pub use known::Known;
pub use layout::index_digests;
pub(crate) use layout::{OCI_MANIFEST, is_of_image, listed};
pub use licences::{Labels, Licence, LicenceBasis, NO_ASSERTION, licence};
pub use lock::{lock, lock_after, lock_keeping};
pub use lockfile::{LOCK_FORMAT, Lock, LockedChart, LockedFile, LockedImage, LockedManifest, LockedSignature};
pub use manifest::{
    Addon, Artifact, ArtifactKind, BUNDLE_FORMAT, BlobRef, BundleManifest, ChainStep, LockedGit, Member, NamedBy,
    NamedImage, Verified,
};
pub use pack::pack;
pub use program::{ProgramCopy, keep_program};
pub(crate) use progress::reported;
pub(crate) use proven::Hashed;
pub use provenance::{Provenance, provenance, provenance_problems};
pub use prune::prune;
pub use relock::relock;
pub use sbom::{cyclonedx, spdx};
pub(crate) use sign::write_new;
pub use sign::{SigningKey, keygen, write_public_key};
pub use signature_files::SIGNATURES;
pub(crate) use signature_files::{MAX_SIGNATURE, SIGNATURE_SUFFIX};
pub use site_key::import_key;
pub use store::Bundle;
pub use trust::{
    CheckedSignature, Policy, SignatureStatus, Verdict, absent, check_signatures, count, date, decide, valid_signers,
};
pub(crate) use trust::{parse_minisig, verify_minisig};
pub use upstream::{
    CosignForm, CosignKey, CosignSignature, CosignWorth, UpstreamChecks, check_upstream, cosign_keys, cosign_payload,
    cosign_signatures, cosign_worth, lock_signatures,
};
pub use verify::{closure, missing_patch_images};
pub use wanted::{FileWant, Wanted, own_images, wanted};
