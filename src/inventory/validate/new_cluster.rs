//! Settings with which no new cluster is installed. A running cluster may have them, so they are warnings here.

use super::{network, owned, patches};
use crate::inventory::Inventory;
use crate::inventory::file::tree::Finding;

pub(in crate::inventory) fn unfit_for_new_cluster(inv: &Inventory) -> Vec<Finding> {
    let all = owned::arguments(inv).into_iter().chain(patches::patches(inv)).chain(network::mtu_of_ipv6(inv));
    all.map(|finding| Finding { help: format!("{}; `apply` installs no new cluster with it", finding.help), ..finding })
        .collect()
}
