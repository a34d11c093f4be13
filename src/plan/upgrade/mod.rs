//! Rolling upgrades: what forbids them, and the order of the workers. Pure: no I/O and no clock.

mod between;
pub mod chain;
mod dns;
mod node;
mod patch;
pub mod refusals;
mod removals;
mod skew;
pub mod steps;
mod waves;

pub use dns::dns_refusal;
pub use removals::{FlagInUse, GateInUse, InUse, dropped};
pub use skew::{Running, etcd_refusals, refusals};
pub use waves::{Location, Presence, Wave, Worker, over_budget, waves};
