//! Adds to a plan what each upgrade of a release changes.

use super::survey::Hosts;
use crate::action::Action;
use crate::bundle::{Bundle, ByRelease, release_changes};
use crate::cluster::release::ReleaseName;
use crate::core::error::{Context as _, Result};
use crate::inventory::Inventory;
use crate::plan::{Plan, Step};

fn release_of(step: &Step) -> Option<(String, String)> {
    let Action::HelmRelease(action) = &step.action else { return None };
    Some((action.namespace.clone(), action.release.clone()))
}

/// Sets the `diff` of the steps that upgrade a release. A failure is a warning of the plan: the steps do not depend on it.
pub async fn describe_upgrades(inv: &Inventory, bundle: &Bundle, hosts: &Hosts, plan: &mut Plan) {
    match changes(inv, bundle, hosts, &plan.steps).await {
        Ok(mut all) => {
            for step in &mut plan.steps {
                if let Some(release) = release_of(step) {
                    step.diff = all.remove(&release);
                }
            }
        }
        Err(error) => plan.warnings.push(format!("the changes of releases are not listed: {error}")),
    }
}

/// The steps without what [`describe_upgrades`] added, which a saved plan has only for its readers.
#[must_use]
pub fn undescribed(steps: &[Step]) -> Vec<Step> {
    let plain = |step: &Step| Step { diff: step.diff.clone().filter(|_| release_of(step).is_none()), ..step.clone() };
    steps.iter().map(plain).collect()
}

async fn changes(inv: &Inventory, bundle: &Bundle, hosts: &Hosts, steps: &[Step]) -> Result<ByRelease> {
    let mut installed = ByRelease::new();
    // A new cluster has no releases.
    if steps.iter().any(|step| matches!(step.action, Action::KubeadmInit(_))) {
        return Ok(installed);
    }
    for (step, (namespace, name)) in steps.iter().filter_map(|step| Some((step, release_of(step)?))) {
        let Some(host) = hosts.get(&step.host) else { continue };
        let probe = ReleaseName { namespace: namespace.clone(), name: name.clone() }.probe(true);
        if let Some(answer) = host.probe(&[probe]).await?.pop()
            && let Some(objects) = answer.output().ok().and_then(|said| said.strip_prefix("ours\n"))
        {
            installed.insert((namespace, name), objects.to_owned());
        }
    }
    if installed.is_empty() {
        return Ok(installed);
    }
    let (inv, bundle) = (inv.clone(), bundle.clone());
    let compared = tokio::task::spawn_blocking(move || release_changes(&inv, &bundle, &installed));
    compared.await.context(|| "failed to render the charts".into())?
}
