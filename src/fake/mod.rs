//! Machines in memory: an implementation of [`crate::host::Host`] for tests of the planner together with the engine.

mod addons;
mod apart;
mod certificates;
mod dns;
mod effect;
mod encryption;
mod endpoint;
mod etcd;
mod etcd_units;
mod faults;
mod firewall;
mod host;
mod kubeadm;
mod kubectl;
mod lease;
mod machine;
mod question;
mod rotation;
mod serving;
mod settings;
mod static_pods;
mod tokens;
mod upgrade;
mod watch;
mod world;

pub use dns::Dns;
pub use encryption::{SecretKey, Values};
pub use faults::FaultRow;
pub use firewall::FakeFirewall;
pub use host::{FakeCluster, FakeConnector, FakeHost};
pub use lease::MachineLease;
pub use machine::{FakeFile, FakeUnit, Machine};
pub use serving::signing_request;
pub use tokens::AccountTokens;
pub use watch::{Cause, Watch};
pub use world::{Fault, NodeRecord, World};
