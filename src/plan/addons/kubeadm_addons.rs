//! The steps that keep kube-proxy and CoreDNS working in a running cluster. Pure.

use super::checks::pods_run;
use crate::action::{Action, RepairAddon, WaitAddons};
use crate::cluster::kubeadm::settings_documents;
use crate::cluster::state::addons::kubeadm_addons::{AddonObjects, KubeadmAddon};
use crate::cluster::state::{Membership, plain_version};
use crate::core::PhaseId;
use crate::core::error::{Error, Result};
use crate::core::version::{KubeVersion, SKIPS_ADDONS_SINCE};
use crate::host::Answer;
use crate::inventory::{Inventory, NodeCheck};
use crate::plan::adoption::adopts;
use crate::plan::desired::{Desired, HostSteps};
use crate::plan::input::Input;
use crate::plan::model::{Step, StepId};

/// The first minor version whose kubeadm has `--print-manifest`.
const PRINTS_SINCE: u32 = 25;

/// The repairs of the addons, after `previous`. They come before upgrades and drains, because pods that move need both.
pub(in crate::plan) fn repair_steps(input: &Input<'_>, previous: &[StepId]) -> Result<Vec<Desired>> {
    let (inv, facts) = (input.inv, input.facts);
    let api_host = input.planes.iter().find(|node| facts.api_host.as_ref() == Some(&node.name));
    // An adoption changes no object of the cluster.
    let Some(node) = api_host.filter(|node| facts.membership(inv, node) == Membership::Member && !adopts(facts, node))
    else {
        return Ok(Vec::new());
    };
    // kube-proxy must not be newer than the API servers, whose upgrade comes later.
    let state = facts.hosts.get(&node.name).map(|host| &host.upgrade);
    let running = state.and_then(|state| state.configured.as_ref().or(state.components.get("kube-apiserver")));
    let running = running.and_then(|text| plain_version(text).trim_start_matches('v').parse::<KubeVersion>().ok());
    let mut now = inv.clone();
    if let Some(running) = running {
        now.cluster.version = running.to_string().into();
    }
    let config = settings_documents(&now, node, &input.images)?;
    let writes_all = now.cluster.version.parsed()?.minor < PRINTS_SINCE;
    let mut steps = HostSteps::new(&node.name);
    for addon in KubeadmAddon::installed(inv) {
        let repair = Action::RepairAddon(RepairAddon { addon, config: config.clone(), writes_all });
        let why = format!("kubeadm.skip_phases does not have \"addon/{}\"", addon.name());
        steps.add(PhaseId::Dns, addon.name(), repair, why);
        steps.first_after(previous);
    }
    Ok(steps.into_steps())
}

/// The ids that [`repair_steps`] may have.
pub(in crate::plan) fn repair_ids(inv: &Inventory, api_host: &str) -> Vec<StepId> {
    KubeadmAddon::installed(inv).map(|addon| StepId::new(PhaseId::Dns, api_host, addon.name())).collect()
}

/// The wait until DNS and Services work. `None` when no pod runs after `apply`, or the inventory turns both checks off.
pub(in crate::plan) fn wait_for_addons(inv: &Inventory) -> Option<Action> {
    let is_checked = |addon: &KubeadmAddon| {
        !inv.verify.skip.contains(if *addon == KubeadmAddon::Coredns { &NodeCheck::Dns } else { &NodeCheck::Services })
    };
    let addons: Vec<KubeadmAddon> = KubeadmAddon::installed(inv).filter(is_checked).collect();
    let site_dns = inv.kubeadm.skips_coredns() && is_checked(&KubeadmAddon::Coredns);
    let is_needed = pods_run(inv) && (site_dns || !addons.is_empty());
    is_needed.then(|| Action::WaitAddons(WaitAddons { addons, site_dns, timeout_s: inv.verify.timeout_s }))
}

/// Refuses an upgrade in which kubeadm would replace an addon that the inventory skips. Older versions have no option
/// against that, and install every addon whose ConfigMap exists. `answer` is that to [`AddonObjects::probe`].
pub fn refuse_replaced_addons(inv: &Inventory, steps: &[Step], answer: &Answer) -> Result<()> {
    let upgrades =
        steps.iter().any(|step| matches!(&step.action, Action::KubeadmUpgrade(upgrade) if upgrade.control_plane));
    if !upgrades || inv.cluster.version.parsed()?.minor >= SKIPS_ADDONS_SINCE {
        return Ok(());
    }
    for addon in KubeadmAddon::ALL.into_iter().filter(|addon| addon.is_skipped(inv)) {
        let (name, version) = (addon.name(), inv.version_name());
        let objects = AddonObjects::read(answer).map_err(|cause| {
            Error::refused(format!("failed to read whether the upgrade would replace {name}; nothing was changed"))
                .source(cause)
                .hint("`provision status` shows whether the API answers")
        })?;
        if objects.has(addon.config_map()) {
            return Err(Error::refused(format!(
                "kubeadm {version} would install its own {name}, which kubeadm.skip_phases skips, because the ConfigMap \
                 kube-system/{name} exists; nothing was changed"
            ))
            .hint("delete that ConfigMap if nothing uses it; otherwise give it another name, also in its workload")
            .hint(format!("or remove \"addon/{name}\" from kubeadm.skip_phases, and let kubeadm replace it")));
        }
    }
    Ok(())
}
