//! Checks a drain: what happens to each pod, when it may be evicted, and the forecast for a whole plan.

pub(crate) mod budgets;
pub(crate) mod conditions;
pub(crate) mod disturbed;
pub(crate) mod fate;
pub(crate) mod floor;
pub mod forecast;
pub(crate) mod related;
pub(crate) mod rules;
pub(crate) mod targets;
pub(crate) mod workloads;
