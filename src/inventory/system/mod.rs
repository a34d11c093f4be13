//! The packages, the runtimes and the kernel of the hosts.

pub(super) mod containerd;
pub(super) mod packages;
pub(super) mod runtimes;
pub(super) mod tuning;
