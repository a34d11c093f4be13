//! Refuses a restore before its first step for what would stop it later, when the control planes are already cleared.

use crate::bundle::BundleManifest;
use crate::cluster::facts::{Facts, glibc_findings, package_findings};
use crate::core::error::Result;
use crate::inventory::Inventory;
use crate::ops::refuse;
use crate::plan::{Step, image_findings, refuse_missing_files, space_findings};

/// The checks of `apply` that depend on the bundle, and not on the API. `steps` are those of all stages.
pub(super) fn refuse_later_stage(
    inv: &Inventory,
    bundle: &BundleManifest,
    facts: &Facts,
    steps: &[Step],
) -> Result<()> {
    refuse_missing_files(inv)?;

    let findings = [
        glibc_findings(inv, bundle, facts),
        package_findings(inv, bundle, facts),
        image_findings(inv, bundle, facts),
        space_findings(inv, bundle, facts, steps),
    ];
    refuse(&findings.concat())
}
