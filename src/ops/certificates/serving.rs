//! The serving certificates of kubelets, as a control plane reports them.

use crate::cluster::state::{Kubelet, Serving, serving_probes};
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;
use crate::ops::survey::Hosts;

/// Returns what is left to do until kubelets serve with certificates of the cluster's CA; nothing when they sign their own
/// certificates.
///
/// Errors: no control plane could report it.
pub async fn serving(inv: &Inventory, hosts: &Hosts) -> Result<Serving> {
    let kubelets = Kubelet::all(inv);
    if kubelets.is_empty() {
        return Ok(Serving::default());
    }
    let mut last = Error::failed("no control plane is connected");
    for host in inv.control_planes().iter().filter_map(|node| hosts.get(&node.name)) {
        match host.probe(&serving_probes(&kubelets)).await {
            Ok(answers) => {
                if let Some(found) = Serving::read(&answers, &kubelets) {
                    return Ok(found);
                }
                last = Error::failed("failed to read the certificate signing requests of kubelets").on(host.name());
            }
            Err(error) => last = error,
        }
    }
    Err(last.hint("`provision status` shows which control planes answer"))
}
