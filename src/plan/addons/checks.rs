//! The steps that check that the pod network and the components do their jobs. Pure.

use super::component_steps;
use crate::action::{self, Action};
use crate::core::PhaseId;
use crate::core::kubernetes::VERIFY_NAMESPACE;
use crate::inventory::{CatalogEntry, CniPlugin, ComponentCheck, Inventory, NodeCheck};
use crate::plan::desired::{Desired, HostSteps, When};
use crate::plan::model::{Step, StepId};

/// The name of the test of the pod network in the id of its step, and for `provision verify`.
pub(in crate::plan) const POD_NETWORK: &str = "pod-network";
pub(in crate::plan) const PODS_CONNECT: &str =
    "pods on all nodes must reach each other, directly and through a Service";

/// Whether pods run after `apply`. With a pod network that the user installs later, nodes stay NotReady.
pub(in crate::plan) fn pods_run(inv: &Inventory) -> bool {
    inv.cni.plugin != CniPlugin::None || inv.platform.pod_network().is_some()
}

/// The test in `apply`. A cluster serves although its pods lack signals, so they do not fail it.
pub(in crate::plan) fn test_pods(inv: &Inventory) -> Action {
    Action::TestPodNetwork(pod_network_test(inv))
}

fn pod_network_test(inv: &Inventory) -> action::TestPodNetwork {
    let policies = inv.platform.pod_network().is_some_and(|entry| entry.network_policies);
    let isolates = policies && !inv.platform.isolated_namespaces.is_empty();
    action::TestPodNetwork {
        image: inv.verify.image.clone(),
        nodes: inv.nodes().into_iter().map(|n| n.name).collect(),
        policies,
        isolation: isolates.then(|| inv.isolation_policy(VERIFY_NAMESPACE)),
        dns: !inv.kubeadm.skips_coredns() && !inv.verify.skip.contains(&NodeCheck::Dns),
        outside: inv.verify.outside.clone(),
        signals: false,
        timeout_s: inv.verify.timeout_s,
    }
}

/// The components with checks, each with its action and the reason.
fn components(inv: &Inventory) -> impl Iterator<Item = (CatalogEntry, Action, String)> {
    let is_checked =
        |entry: &CatalogEntry| !entry.checks.is_empty() && !inv.verify.skip_components.contains(&entry.name);
    inv.declared_components().into_iter().filter(is_checked).map(|entry| {
        let own = inv.charts.iter().filter(|chart| entry.has_release(&chart.namespace, &chart.name));
        let action = Action::CheckComponent(action::CheckComponent {
            name: entry.name.clone(),
            namespace: entry.namespace.clone(),
            releases: own.map(|chart| chart.name.clone()).collect(),
            checks: entry.checks.clone(),
            image: inv.verify.image.clone(),
            timeout_s: inv.verify.timeout_s,
        });
        let why = entry.checks.iter().map(ComponentCheck::what).collect::<Vec<_>>().join("; ");
        (entry, action, why)
    })
}

/// The checks of `apply`, one after the other and after `after`: all test pods have one namespace.
pub(in crate::plan) fn component_checks(inv: &Inventory, api_host: &str, after: &[StepId]) -> Vec<Desired> {
    let mut steps = HostSteps::new(api_host);
    for (entry, action, why) in components(inv) {
        steps.add(PhaseId::Verify, &format!("check-{}", entry.name), action, why);
        steps.when(When::DriftOrWith(component_steps(&entry, api_host)));
        steps.first_after(after);
    }
    steps.into_steps()
}

/// All checks of `provision verify`, by name. None depends on another.
#[must_use]
pub fn verification(inv: &Inventory, api_host: &str) -> Vec<(String, Step)> {
    let step = |what: &str, action, why: &str| Step::new(PhaseId::Verify, api_host, what, action, why);
    let with_signals = Action::TestPodNetwork(action::TestPodNetwork { signals: true, ..pod_network_test(inv) });
    let network = (POD_NETWORK.to_owned(), step(POD_NETWORK, with_signals, PODS_CONNECT));
    let others = components(inv).map(|(entry, action, why)| {
        let step = step(&format!("check-{}", entry.name), action, &why);
        (entry.name, step)
    });
    [network].into_iter().chain(others).collect()
}
