//! Servers, clusters and helpers that the tests of several topics use.

pub mod encodings;
pub mod manual;
pub mod memory;
pub mod npm;
pub mod objects;
pub mod operator;
pub mod recorded;
pub mod running_cluster;
pub mod server;
pub mod site;
pub mod sshd;
pub mod sweep;
pub mod tls;
pub mod tmpfs;
pub mod trixie;
pub mod world;
