//! Adds to a plan what each upgrade of a release changes.

use std::sync::Arc;

use super::content::Content;
use super::survey::Hosts;
use crate::action::Action;
use crate::bundle::ByRelease;
use crate::cluster::release::ReleaseName;
use crate::core::error::{Context as _, Result};
use crate::host::Answer;
use crate::inventory::Inventory;
use crate::plan::{Plan, Step};

fn release_of(step: &Step) -> Option<(String, String)> {
    let Action::HelmRelease(action) = &step.action else { return None };
    Some((action.namespace.clone(), action.release.clone()))
}

/// Sets the `diff` of the steps that upgrade a release. A failure is a warning of the plan: the steps do not depend on it.
pub(super) async fn describe_upgrades(inv: &Inventory, bundle: &Arc<dyn Content>, hosts: &Hosts, plan: &mut Plan) {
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

async fn changes(inv: &Inventory, bundle: &Arc<dyn Content>, hosts: &Hosts, steps: &[Step]) -> Result<ByRelease> {
    let mut installed = ByRelease::new();
    // A new cluster has no releases.
    if steps.iter().any(|step| matches!(step.action, Action::KubeadmInit(_))) {
        return Ok(installed);
    }
    for (step, (namespace, name)) in steps.iter().filter_map(|step| Some((step, release_of(step)?))) {
        let Some(host) = hosts.get(&step.host) else { continue };
        let probe = ReleaseName { namespace: namespace.clone(), name: name.clone() }.probe(true);
        let answer = host.probe(&[probe]).await?.pop().unwrap_or(Answer::Absent);
        let said = answer.output().context(|| format!("failed to read release {namespace}/{name}"))?;
        if let Some(objects) = said.strip_prefix("ours\n") {
            installed.insert((namespace, name), objects.to_owned());
        }
    }
    if installed.is_empty() {
        return Ok(installed);
    }
    let (inv, bundle) = (inv.clone(), Arc::clone(bundle));
    let compared = tokio::task::spawn_blocking(move || bundle.release_changes(&inv, &installed));
    compared.await.context(|| "failed to render the charts".into())?
}
