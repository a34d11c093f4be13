//! Clusters with external CAs: the requests that the nodes created are collected for the CAs, and signed certificates are
//! compared with them and installed.

mod collect;
pub(super) mod csr;
mod folder;
pub(super) mod install;

pub use collect::{Collected, collect};
pub use folder::{read_certificate, write_requests};
pub use install::plan::{Installed, install};
