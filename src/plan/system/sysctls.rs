//! The kernel settings of a node. Pure.

use crate::cluster::facts::{HostFacts, INOTIFY};
use crate::core::kubernetes::{FILTER_BRIDGES, FORWARD_IPV4, FORWARD_IPV6, KERNEL_DEFAULTS, other_sysctl_form};
use crate::inventory::{Inventory, Node};

/// A kernel setting of a node.
pub(in crate::plan) struct Sysctl {
    pub(in crate::plan) key: String,
    pub(in crate::plan) value: String,
    pub(in crate::plan) reason: &'static str,
}

/// The settings that let a node forward the packets of pods.
pub(in crate::plan) fn forwarding(inv: &Inventory) -> Vec<&'static str> {
    let v6 = inv.network.pods.iter().any(|n| matches!(n, ipnet::IpNet::V6(_)));
    std::iter::once(FORWARD_IPV4).chain(v6.then_some(FORWARD_IPV6)).collect()
}

/// The kernel settings of a node. An inotify limit that is already higher on the host keeps its value.
pub(in crate::plan) fn sysctls(inv: &Inventory, node: &Node, facts: &HostFacts, bridge_nf: bool) -> Vec<Sysctl> {
    let mut all: Vec<_> = forwarding(inv).into_iter().map(|key| (key, "pods need IP forwarding")).collect();
    if bridge_nf {
        let filtered = "kube-proxy needs bridged traffic to pass iptables";
        all.extend(FILTER_BRIDGES.map(|key| (key, filtered)));
    }
    let mut all: Vec<Sysctl> =
        all.into_iter().map(|(key, reason)| Sysctl { key: key.into(), value: "1".into(), reason }).collect();
    // Before forwarding, which removes these routes at once.
    let advertised =
        facts.site.advertised.iter().filter(|_| forwarding(inv).contains(&FORWARD_IPV6)).map(|link| Sysctl {
            key: other_sysctl_form(&format!("net/ipv6/conf/{link}/accept_ra")),
            value: "2".into(),
            reason: "the host must keep the routes of router advertisements while it forwards",
        });
    all = advertised.chain(all).collect();
    if inv.kubelet.config.get("protectKernelDefaults") == Some(&true.into()) {
        let reason = "the kubelet does not start with other values (protectKernelDefaults)";
        all.extend(KERNEL_DEFAULTS.map(|(key, value)| Sysctl { key: key.into(), value: value.into(), reason }));
    }
    all.extend(INOTIFY.iter().filter_map(|(name, least)| {
        let now = facts.inotify.get(*name)?;
        let (key, value) = (format!("fs.inotify.{name}"), (*now).max(*least).to_string());
        let reason = "kubelet, containerd and pods watch more files than the kernel's default allows";
        (*now >= *least || !facts.inotify_read_only).then_some(Sysctl { key, value, reason })
    }));
    let mut tuning = inv.tuning(node.pool.as_deref());
    tuning.sysctls.extend(tuning.huge_pages.map(|count| ("vm.nr_hugepages".to_owned(), count.to_string())));
    all.retain(|sysctl| match tuning.sysctls.get(&sysctl.key) {
        Some(value) if *value == sysctl.value && sysctl.key.ends_with(".accept_ra") => {
            tuning.sysctls.remove(&sysctl.key).is_some()
        }
        own => own.is_none(),
    });
    all.extend(tuning.sysctls.into_iter().map(|(key, value)| Sysctl {
        key,
        value,
        reason: "`tuning` of the inventory",
    }));
    all
}
