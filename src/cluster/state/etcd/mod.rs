//! The members of etcd, their health and their data.

pub mod cluster_id;
pub(crate) mod external;
mod protobuf;
pub(crate) mod running_pods;
pub mod space;
pub mod survivor;
