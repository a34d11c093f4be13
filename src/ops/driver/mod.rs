//! The one sequence of every command that changes a cluster, and its parts.

pub(super) mod consent;
pub(super) mod content;
mod cordoned;
mod downtime;
pub(super) mod env;
pub(super) mod exercise;
pub(super) mod failed_workers;
pub(super) mod fleet;
mod history;
mod identity;
pub(super) mod notify;
pub(super) mod operation;
pub(super) mod outage;
mod prepare;
pub(super) mod quorum;
pub(super) mod recorder;
pub(super) mod request;
pub(super) mod run;
pub(super) mod site;
pub(super) mod stages;
mod window;
