//! The operating system of a host, with its kernel, packages, units and runtimes.

pub(crate) mod kernel;
pub(crate) mod packages;
pub(crate) mod runtimes;
pub mod transaction;
pub(crate) mod unit;
