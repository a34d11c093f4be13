//! The signers of bundles.

use crate::bundle::{Policy, check_signatures, valid_signers};
use crate::core::error::Result;
use crate::inventory::Inventory;
use crate::ops::{Content, Env};

/// The signers of the inventory who have signed the bundle.
pub(in crate::ops) fn bundle_signers(env: &Env, inv: &Inventory, bundle: &dyn Content) -> Result<Vec<String>> {
    let (data, policy) = (bundle.manifest().to_canonical_json(), Policy::of(&inv.trust)?);
    Ok(valid_signers(&check_signatures(data.as_bytes(), &bundle.signatures()?, &policy, env.now().date_naive())))
}
