//! Machines: the [`Host`] interface, and its implementations over SSH and on this machine.

mod api;
mod command;
mod lease;
mod local;
mod node_scripts;
mod output;
mod probe;
pub mod script;
pub mod ssh;
mod timed;

pub use api::{Connector, FileSpec, Host, Identity};
pub use command::{Command, DEFAULT_TIMEOUT, DiskFault, ExitState, Output};
pub use lease::{Fence, LeaseReply, LeaseRequest, LeaseState};
pub use local::LocalHost;
pub use node_scripts::{Query, Script};
pub use output::Fields;
pub use probe::{Answer, FileKind, FileState, Probe, UnitState};
pub use timed::timed;
