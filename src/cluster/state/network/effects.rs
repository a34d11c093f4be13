//! What the settings of a node must achieve. A unit that is active shows none of it. Pure.

use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::core::refusal::listed_up_to;
use crate::host::{Answer, Probe, Query};

/// The maximum number of pod subnets that a message names.
const MAX_SUBNETS: usize = 3;

/// One thing that holds on a node that works.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// The kernel sends packets for this pod subnet to this node.
    PodRoute(IpNet, IpAddr),
    /// The kernel has a route to this network of Services.
    ServiceRoute(IpNet),
    /// The kernel has a route to this gateway of the pods.
    GatewayRoute(IpAddr),
    /// This kernel setting is 1.
    Sysctl(String),
    /// Packets of this pod subnet leave the cluster with the address of the node.
    Masquerade(IpNet),
    /// This name of the API endpoint resolves to the node itself.
    Endpoint(String),
    /// The node connects to the Service of the API at this address.
    Service(IpAddr),
    /// A pod of the node connects to the Service of the API at this address, if the node has a pod.
    PodService(IpAddr),
    /// The node has the configuration and the programs of the plugin `bridge`.
    Plugin,
    /// The bridge of the pods is up, if it exists.
    Bridge,
    /// containerd answers.
    Runtime,
    /// This directory accepts writes.
    Writable(String),
}

impl Effect {
    /// The argument of the probe, which prints it when the effect holds.
    fn words(&self) -> String {
        match self {
            Self::PodRoute(to, via) => format!("route {} {via}", to.addr()),
            Self::ServiceRoute(to) => format!("reachable {}", to.addr()),
            Self::GatewayRoute(to) => format!("reachable {to}"),
            Self::Sysctl(key) => format!("sysctl {}", key.replace('.', "/")),
            Self::Masquerade(pods) => format!("masquerade {pods}"),
            Self::Endpoint(name) => format!("endpoint {name}"),
            Self::Service(address) => format!("service {address}"),
            Self::PodService(address) => format!("pod {address}"),
            Self::Plugin => "plugin".into(),
            Self::Bridge => "bridge".into(),
            Self::Runtime => "containerd".into(),
            Self::Writable(dir) => format!("writable {dir}"),
        }
    }

    fn fault(&self) -> String {
        match self {
            Self::PodRoute(to, _) => to.to_string(),
            Self::ServiceRoute(to) => format!("no route to the Services in {to}"),
            Self::GatewayRoute(to) => format!("no route to {to}, the gateway of the pods"),
            Self::Sysctl(key) => format!("{key} is not 1"),
            Self::Masquerade(pods) => format!("the pods in {pods} are not masqueraded"),
            Self::Endpoint(name) => format!("{name} does not resolve to 127.0.0.1"),
            Self::Service(address) => format!("the node does not reach the Service {address}"),
            Self::PodService(address) => format!("pods do not reach the Service {address}"),
            Self::Plugin => "a file of the CNI plugin is missing".into(),
            Self::Bridge => "cni0 is down".into(),
            Self::Runtime => "containerd does not answer".into(),
            Self::Writable(dir) => format!("{dir} is read-only"),
        }
    }
}

/// The probe for these effects. [`faults`] reads the answer.
#[must_use]
pub fn effects_probe(effects: &[Effect]) -> Probe {
    Probe::Shell(Query::Effects, effects.iter().map(Effect::words).collect())
}

/// What is wrong on the node. The node only confirms effects, so no text of its answer is shown, and an answer that
/// cannot be read confirms nothing.
#[must_use]
pub fn faults(effects: &[Effect], answer: Option<&Answer>) -> Vec<String> {
    let Some(Ok(stdout)) = answer.map(Answer::output) else {
        return vec!["the state of its network and runtime is unknown".into()];
    };
    let holds: std::collections::HashSet<&str> = stdout.lines().collect();
    let (routes, others): (Vec<&Effect>, Vec<&Effect>) =
        effects.iter().filter(|e| !holds.contains(e.words().as_str())).partition(|e| matches!(e, Effect::PodRoute(..)));
    let subnets: Vec<String> = routes.into_iter().map(Effect::fault).collect();
    let routes = (!subnets.is_empty())
        .then(|| format!("no route to the pods in {}", listed_up_to(MAX_SUBNETS, subnets.iter().map(String::as_str))));
    routes.into_iter().chain(others.into_iter().map(Effect::fault)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn effect_that_the_node_does_not_confirm_is_a_fault() {
        let effects = [Effect::Runtime, Effect::Bridge];
        let said = |code, stdout: &str| {
            faults(&effects, Some(&Answer::Shell { code, stdout: stdout.into(), stderr: String::new() }))
        };
        assert_eq!(said(0, "bridge\ncontainerd\n"), [""; 0]);
        assert_eq!(said(0, "bridge\n\u{1b}[2J\n"), ["containerd does not answer"]);
        assert_eq!(said(0, "").len(), 2);
        assert_eq!(said(124, "bridge\ncontainerd\n"), faults(&effects, None));
        assert_eq!(faults(&effects, None).len(), 1);
    }
}
