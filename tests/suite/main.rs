//! The integration tests as one program: it is linked once, and tests that wait run beside tests that compute.
//! `cargo test --test suite bundle::` runs one topic.

#![expect(clippy::unwrap_used, reason = "tests")]

mod adoption;
mod architecture;
mod arguments;
mod backup;
mod bundle;
mod catalog;
mod certs;
mod chain;
mod charts;
mod conflicts;
mod convergence;
mod estate;
mod firewall;
mod first_hour;
mod golden_nodes;
mod hostile_worker;
mod invariants;
mod inventory;
mod journal;
mod lab;
mod limits;
mod monitoring;
mod name_services;
mod node_scripts;
mod packages;
mod preflight;
mod process;
mod quoting;
mod reference;
mod registry;
mod released;
mod report_golden;
mod runner;
mod ssh;
mod support;
mod support_bundle;
mod usage;
