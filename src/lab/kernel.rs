//! The kernel of this machine, which all nodes in containers share.

use std::path::Path;

use super::engine::Engine;
use super::process::run;
use crate::core::error::Result;

/// The modules that a node needs. It cannot load them itself, because its image has none.
const MODULES: [&str; 3] = ["overlay", "br_netfilter", "nf_conntrack"];

/// What the inventory of a lab depends on.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Kernel {
    pub(super) has_cgroup_v2: bool,
    pub(super) has_swap: bool,
}

impl Kernel {
    pub(super) fn read() -> Self {
        Self {
            has_cgroup_v2: Path::new("/sys/fs/cgroup/cgroup.controllers").exists(),
            has_swap: std::fs::read_to_string("/proc/swaps").is_ok_and(|swaps| swaps.lines().count() > 1),
        }
    }
}

/// Loads the modules of the nodes. modprobe may also fail for one that is built in, so `preflight` reports those that
/// are missing afterwards.
pub(super) async fn load_modules() {
    for module in MODULES {
        let _ = run(&["modprobe", module], "", "load a kernel module").await;
    }
}

/// The command that checks (`-C`), inserts (`-I`) or deletes (`-D`) the rule for packets between the nodes on a bridge.
fn between_nodes<'a>(verb: &'a str, bridge: &'a str) -> [&'a str; 10] {
    let chain = if Engine::of_machine() == Engine::Docker { "DOCKER-USER" } else { "FORWARD" };
    ["iptables", "-w", verb, chain, "-i", bridge, "-o", bridge, "-j", "ACCEPT"]
}

/// Lets the nodes on a bridge reach each other. With br_netfilter their packets pass the chain FORWARD of this machine,
/// whose policy Docker and ufw set to DROP.
pub(super) async fn allow_forwarding(bridge: &str) -> Result<()> {
    let chain = run(&["iptables", "-w", "-S", "FORWARD"], "", "read the firewall of this machine").await?;
    // In an internal network, Docker drops the addresses of pods.
    let is_isolated = Engine::of_machine() == Engine::Docker && chain.contains("DOCKER-USER");
    if (is_isolated || chain.contains("-P FORWARD DROP"))
        && run(&between_nodes("-C", bridge), "", "find a rule").await.is_err()
    {
        run(&between_nodes("-I", bridge), "", "allow packets between the nodes").await?;
    }
    Ok(())
}

/// Deletes the rule of [`allow_forwarding`], if it exists.
pub(super) async fn end_forwarding(bridge: &str) -> Result<()> {
    if run(&between_nodes("-C", bridge), "", "find a rule").await.is_ok() {
        run(&between_nodes("-D", bridge), "", "delete the rule for packets between the nodes").await?;
    }
    Ok(())
}
