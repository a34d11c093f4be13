//! The rehearsal of drains: will the evicted pods start again elsewhere?

mod admission;
mod budgets;
mod evictions;
mod images;
mod model;
mod nodes;
mod rehearsal;
mod removed_apis;
mod scheduling;
mod scope;
mod templates;

pub use admission::{Verdict, dry_run};
pub use budgets::exhausted_budgets;
pub use model::{Cause, Forecast, Outcome, Risk};
pub use rehearsal::Rehearsal;
pub use removed_apis::{removed_apis, removed_apis_probe};
pub use scope::{Restarts, Scope, is_exempt};
