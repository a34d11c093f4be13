//! What is known about hosts and the cluster: facts, the configuration of kubeadm, and the state of every part.

pub mod adoption;
pub mod api;
pub mod drain;
pub mod encryption;
pub mod facts;
pub mod kubeadm;
pub mod ports;
pub mod rotation;
pub mod state;
pub mod token_key;
