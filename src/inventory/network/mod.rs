//! The pod network, DNS, the firewall, and network policies.

pub(super) mod dns;
pub(super) mod firewall;
pub(super) mod isolation;
mod name_servers;
pub(super) mod node_local_dns;
pub(super) mod pod_network;
