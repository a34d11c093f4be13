//! The members of etcd, their health and their data.

pub mod cluster_id;
pub(crate) mod external;
mod protobuf;
pub mod space;
pub mod survivor;
