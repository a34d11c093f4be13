//! Saved plans, their approvals, and what the hosts record about them.

mod permit;
mod record;
mod saved;
mod signers;

pub(super) use permit::Permit;
pub use record::Progress;
pub(super) use saved::save;
pub use saved::{SavedPlan, Tally};
pub(super) use signers::bundle_signers;
