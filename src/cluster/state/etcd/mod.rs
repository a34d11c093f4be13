//! The members of etcd, their health and their data.

pub(crate) mod external;
pub mod space;
pub mod survivor;
