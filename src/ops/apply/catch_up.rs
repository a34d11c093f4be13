//! The steps for workers that missed a renewal of certificates, or phases of the rotation of a CA, and for kubelets
//! without a certificate.

use super::chain::{joined, stages};
use crate::action::rotation::execute::{nodes_of, read_state};
use crate::bundle::BundleManifest;
use crate::cluster::facts::{HostCertificates, HostFacts};
use crate::cluster::kubeadm::Expired;
use crate::cluster::rotation::{ClusterCa, RotationPhase, Workloads, continue_with, unfinished};
use crate::core::Reading;
use crate::core::error::Result;
use crate::ops::Site;
use crate::ops::certificates::renewal::of_workers;
use crate::plan::{Plan, Rotation, bootstrap_steps, rotation_steps};

/// The plan of `apply` when workers need new certificates before anything else. Its later steps are the usual ones.
pub(in crate::ops) async fn catch_up(site: &Site<'_>, bundle: &BundleManifest) -> Result<Option<Plan>> {
    let Site { inv, facts, .. } = *site;
    let Some(first) = facts.api_host.as_ref().and_then(|name| facts.hosts.get(name)) else { return Ok(None) };
    if first.state.rotation.as_deref() == Some(ClusterCa::Kubernetes.name()) {
        return rotation(site).await;
    }
    let is_due = |name: &String, host: &HostFacts| {
        let is_ours = inv.may_skip(name) && !inv.is_outside(name) && host.state.claim == first.state.claim;
        is_ours
            && !inv.certificates.is_external()
            && (host.state.renewing || host.expired().iter().any(Expired::is_of_kubelet))
    };
    let due: Vec<&String> =
        facts.hosts.iter().filter(|(name, host)| is_due(name, host)).map(|(name, _)| name).collect();
    let mut steps = bootstrap_steps(inv, facts);
    let repaired: Vec<&String> = due.iter().copied().chain(steps.iter().map(|step| &step.host)).collect();
    if repaired.is_empty() {
        return Ok(None);
    }
    let mut renewed = facts.clone();
    for (_, host) in renewed.hosts.iter_mut().filter(|(name, _)| repaired.contains(name)) {
        (host.certificates, host.state.node) = (HostCertificates::default(), Some(true));
    }
    let mut nodes = facts.nodes.require()?.clone();
    nodes.iter_mut().filter(|object| repaired.contains(&&object.name)).for_each(|object| object.ready = true);
    renewed.nodes = Reading::Known(nodes);
    let then = joined(stages(inv, bundle, site.hosts, &renewed, site.env.probing).await?);
    if !due.is_empty() {
        steps.extend(of_workers(&site.probes(), facts, &due).await?);
    }
    Ok((!steps.is_empty()).then(|| Plan { later: [then.steps.clone(), then.later.clone()].concat(), steps, ..then }))
}

/// The steps of the workers up to the last phase that the cluster has completed.
async fn rotation(site: &Site<'_>) -> Result<Option<Plan>> {
    let (inv, cluster_ca) = (site.inv, ClusterCa::Kubernetes);
    if inv.nodes().iter().any(|node| !site.facts.hosts.get(&node.name).is_some_and(|host| host.state.joined)) {
        return Ok(None);
    }
    let seen = &read_state(&site.probes(), cluster_ca, site.env.probing.concurrency).await?;
    let nodes = &nodes_of(inv, cluster_ca).0;
    let reached = nodes.first().and_then(|first| seen.get(&first.name)?.cluster);
    let Some(until) = reached.filter(|phase| *phase < RotationPhase::Drop) else { return Ok(None) };
    let steps = rotation_steps(&Rotation {
        inv,
        facts: site.facts,
        cluster_ca,
        until,
        workloads: Workloads::Wait,
        nodes,
        seen,
    })?;
    let mut plan =
        Plan::of(&inv.cluster.name, steps).only(|step| inv.may_skip(&step.host) && !inv.is_outside(&step.host));
    let name = cluster_ca.name();
    plan.warnings.push(format!("{}, so nothing else changes; `{}` ends it", unfinished(name), continue_with(name)));
    Ok((!plan.steps.is_empty()).then_some(plan))
}
