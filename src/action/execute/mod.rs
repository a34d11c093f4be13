//! What several actions and the operations use to change hosts.

pub(crate) mod api;
pub(crate) mod backup_data;
pub(super) mod ca;
pub(super) mod cluster;
pub(super) mod context;
pub(super) mod controllers;
pub(super) mod daemon_set;
pub(super) mod etcd_util;
pub(super) mod left_over;
pub(super) mod older_pods;
pub(crate) mod private_key;
pub(super) mod program;
pub(super) mod sign;
pub(super) mod transfer;
pub(crate) mod turn;
pub(super) mod why;

pub(crate) use super::certificates::execute::{place, share_service_accounts};
pub(crate) use super::certificates::keys::expected_csr;
pub use super::certificates::keys::{KeyOrder, KeysMade, make_keys};
pub(crate) use super::drain::availability::{becomes_healthy, is_healthy};
pub(crate) use super::files::execute::write;
pub(crate) use super::renewal::execute::{give_to_kubelet, write_kubeconfig};
pub use super::restore::execute::older_workloads;
pub(crate) use super::settings::execute::restart_kubelet;
pub(crate) use ca::{Ca, content};
pub(crate) use cluster::kubectl;
pub(crate) use context::Turns;
pub use context::{Context, RestoreSource};
pub(crate) use etcd_util::snapshot_script;
pub use program::Program;
pub use sign::{Leaf, SignOrder, Signatures, sign, sign_with};
pub(crate) use transfer::{fetch, fetch_to_file, send};
