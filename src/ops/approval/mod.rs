//! Saved plans, their approvals, and what the hosts record about them.

mod permit;
mod record;
mod saved;

pub(super) use permit::Permit;
pub use record::Progress;
pub use saved::SavedPlan;
pub(super) use saved::save;
