//! `provision` builds offline bundles and turns bare Linux hosts into highly available kubeadm clusters over SSH.
//!
//! ```text
//! inventory ─┐
//! bundle ────┼─> plan (pure) ──> engine (actions over SSH) ──> journal, report
//! facts ─────┘
//! ```
//!
//! This library serves the program and its tests. No release offers it, and any release may change it.
//!
//! Modules use only lower ones: see `docs/architecture.md`.

#![forbid(unsafe_code)]
// Tests may contain long tables.
#![cfg_attr(not(test), warn(clippy::too_many_lines))]

pub mod action;
pub mod audit;
pub mod backup;
pub mod bundle;
pub mod cli;
pub mod cluster;
pub mod core;
pub mod engine;
#[cfg(any(test, feature = "fake"))]
pub mod fake;
pub mod host;
pub mod inventory;
pub mod lab;
pub mod oci;
pub mod ops;
pub mod plan;
pub mod registry;
pub mod report;
pub mod status;
