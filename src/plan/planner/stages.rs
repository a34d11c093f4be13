//! The stages of a plan, in the order of their phases. Each names what it needs, and adds its steps. Pure.

use super::builder::{Builder, Need, NodeSteps, Stage};
use super::join_order::join_all;
use crate::core::PhaseId;
use crate::core::error::Result;
use crate::inventory::Role;
use crate::plan::addons::addon_steps;
use crate::plan::addons::checks::component_checks;
use crate::plan::addons::kubeadm_addons::repair_steps;
use crate::plan::etcd::external::etcd_steps;
use crate::plan::etcd::takeover::takeover_steps;
use crate::plan::network::cni;
use crate::plan::network::dns::{corefile_step, resolv_conf};
use crate::plan::network::endpoint::in_waves;
use crate::plan::nodes::absent::after_restore;
use crate::plan::nodes::cluster_steps;
use crate::plan::protection::protection_steps;
use crate::plan::registry::registry;
use crate::plan::settings::{component_files, keep_settings, settings_steps};
use crate::plan::system::{before_join, etcd_alone, images};
use crate::plan::upgrade::steps::{upgrade_steps, worker_waves};

/// No host runs kubeadm before all hosts have their images and the external etcd of the inventory is ready.
const EARLIER_STAGES: &[Need<'_>] = &[Need::Nodes, Need::EtcdHosts, Need::Services, Need::UpdatedMembers];

/// The phases from `prepare` to `images`.
pub(super) fn prepare_nodes(plan: &mut Builder<'_>) -> Result<()> {
    let input = plan.input;
    let routed = input.inv.all_nodes();

    for NodeSteps { node, steps } in &mut plan.nodes {
        before_join(input, node, steps)?;
        component_files(input.inv, node, steps)?;
        resolv_conf(input, node, steps);
        keep_settings(input, node, steps)?;
        after_restore(input, node, steps);
        cni(input, &routed, node, steps)?;
        registry(input, node, steps)?;
        images(input, node, steps)?;
    }
    Ok(())
}

/// Prepares the hosts that run etcd and no part of Kubernetes.
pub(super) fn prepare_etcd_hosts(plan: &mut Builder<'_>) -> Result<()> {
    for host in plan.input.inv.etcd_nodes().iter().filter(|host| host.role == Role::Etcd) {
        plan.add(Stage::EtcdHosts, etcd_alone(plan.input, host)?.into_steps());
    }
    Ok(())
}

/// Replaces the pods of the API endpoint, in the waves of an upgrade.
pub(super) fn endpoint(plan: &mut Builder<'_>) -> Result<()> {
    let input = plan.input;
    let waves: Vec<Vec<String>> = worker_waves(input.inv, input.nodes).into_iter().map(|wave| wave.nodes).collect();

    let after = plan.after(EARLIER_STAGES);
    plan.add(Stage::Endpoint, in_waves(input, &waves, &after)?);
    Ok(())
}

/// Builds an external etcd, or takes over that of another tool.
pub(super) fn etcd(plan: &mut Builder<'_>) -> Result<()> {
    let after = plan.after(EARLIER_STAGES);
    let steps = match takeover_steps(plan.input, &after)? {
        Some(takeover) => takeover,
        None => etcd_steps(plan.input, &after)?,
    };

    plan.add(Stage::Etcd, steps);
    Ok(())
}

/// Restores kube-proxy and CoreDNS, and then changes the Corefile.
pub(super) fn dns(plan: &mut Builder<'_>) -> Result<()> {
    let after = plan.after(EARLIER_STAGES);
    plan.add(Stage::KubeadmAddons, repair_steps(plan.input, &after)?);

    let after_repairs = plan.after(EARLIER_STAGES);
    plan.add(Stage::Corefile, corefile_step(plan.input, &after_repairs).into_iter().collect());
    Ok(())
}

/// Upgrades the control planes one at a time, and then the workers in waves.
pub(super) fn upgrade(plan: &mut Builder<'_>) -> Result<()> {
    let after = plan.after(EARLIER_STAGES);
    let is_pending = plan.input.inv.selection.is_pending(PhaseId::UpgradeWorker);
    let steps = if is_pending { Vec::new() } else { upgrade_steps(plan.input, plan.api_host()?, &after)? };

    plan.add(Stage::Upgrade, steps);
    Ok(())
}

/// Changes the settings of the members, in the order of an upgrade.
pub(super) fn settings(plan: &mut Builder<'_>) -> Result<()> {
    let after = plan.after(EARLIER_STAGES);
    plan.add(Stage::Settings, settings_steps(plan.input, plan.api_host()?, &after)?);
    Ok(())
}

/// A joining host gets the new version, so it must join after all members are upgraded.
pub(super) fn init_and_join(plan: &mut Builder<'_>) -> Result<()> {
    if plan.cluster_exists() {
        join_all(plan, EARLIER_STAGES)
    } else {
        // A new cluster serves nothing, so a host that joins it does not wait until the others are prepared.
        join_all(plan, &[Need::Services, Need::UpdatedMembers])
    }
}

/// The tests of the cluster do not wait for addons, which may fail for other reasons.
pub(super) fn label_and_verify_cluster(plan: &mut Builder<'_>) -> Result<()> {
    let first = plan.first_control_plane()?;
    let changes = plan.changes_by_host();

    let after = plan.after(&[Need::Nodes, Need::UpdatedMembers]);
    let steps = cluster_steps(plan.input, plan.api_host()?, &first.name, &plan.joined, &after, &changes);
    plan.add(Stage::Cluster, steps);
    Ok(())
}

/// Applies manifests and installs charts. Their pods may require the labels.
pub(super) fn addons(plan: &mut Builder<'_>) -> Result<()> {
    let after = plan.after(&[Need::Nodes, Need::UpdatedMembers, Need::Labels]);
    plan.add(Stage::Addons, addon_steps(plan.input, plan.api_host()?, &after)?);
    Ok(())
}

/// The checks of the components follow the tests of the cluster, because all test pods have one namespace.
pub(super) fn verify_components(plan: &mut Builder<'_>) -> Result<()> {
    let api_host = plan.api_host()?;

    let after = plan.after(&[Need::TestsAndAddonsOn(api_host)]);
    plan.add(Stage::ComponentChecks, component_checks(plan.input.inv, api_host, &after));
    Ok(())
}

/// Encrypts old Secrets and creates the first backups, when the cluster has all its objects.
pub(super) fn protect(plan: &mut Builder<'_>) -> Result<()> {
    let api_host = plan.api_host()?;

    let after = plan.after(&[Need::Nodes, Need::UpdatedMembers, Need::TestsAndAddonsOn(api_host)]);
    plan.add(Stage::Protection, protection_steps(plan.input, api_host, &after));
    Ok(())
}
