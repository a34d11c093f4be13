//! Adds to a plan what each upgrade of a release changes.

use std::sync::Arc;
use std::time::Duration;

use crate::action::Action;
use crate::bundle::{ByRelease, differences_of};
use crate::cluster::state::addons::releases::render_command;
use crate::cluster::state::addons::removal::ReleaseName;
use crate::core::error::{Context as _, Result};
use crate::core::limits;
use crate::host::{Answer, Host, Script};
use crate::inventory::{ACCESS, Chart, Inventory};
use crate::ops::driver::content::Content;
use crate::ops::survey::Hosts;
use crate::plan::{Plan, Step};

fn release_of(step: &Step) -> Option<(String, String)> {
    match &step.action {
        Action::HelmRelease(action) => Some((action.namespace.clone(), action.release.clone())),
        Action::UninstallRelease(action) => Some((action.release.namespace.clone(), action.release.name.clone())),
        _ => None,
    }
}

/// The bindings that a release of `[[security.access]]` has, as YAML. Their names say the group and the role.
fn bindings(inv: &Inventory, namespace: &str, name: &str) -> Option<String> {
    let is_wanted = |chart: &&Chart| chart.is_objects() && chart.namespace == namespace && chart.name == name;
    let objects = inv.charts.iter().find(is_wanted).filter(|_| name == ACCESS)?.values.get("objects")?.as_array()?;
    Some(objects.iter().map(|object| format!("---\n{object}\n")).collect())
}

/// Sets the `diff` of the steps that upgrade or remove a release, or grant access. A failure is a warning of the plan: the
/// steps do not depend on it.
pub(in crate::ops) async fn describe_upgrades(
    inv: &Inventory,
    bundle: &Arc<dyn Content>,
    hosts: &Hosts,
    plan: &mut Plan,
) {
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
    let (mut installed, mut all) = (ByRelease::new(), ByRelease::new());
    let is_new_cluster = steps.iter().any(|step| matches!(step.action, Action::KubeadmInit(_)));
    for (step, (namespace, name)) in steps.iter().filter_map(|step| Some((step, release_of(step)?))) {
        let Some(host) = hosts.get(&step.host) else { continue };
        let old = if is_new_cluster { None } else { installed_objects(host.as_ref(), &namespace, &name).await? };

        let new = match (&step.action, bindings(inv, &namespace, &name)) {
            (Action::UninstallRelease(_), _) => Some(String::new()),
            (_, Some(bindings)) => Some(bindings),
            _ if old.is_none() => continue,
            _ => dry_run(inv, bundle.as_ref(), host.as_ref(), step).await,
        };
        match new {
            Some(new) => all.insert((namespace, name), differences_of(&old.unwrap_or_default(), &new)?),
            None => installed.insert((namespace, name), old.unwrap_or_default()),
        };
    }
    if installed.is_empty() {
        return Ok(all);
    }
    let (inv, bundle) = (inv.clone(), Arc::clone(bundle));
    let compared = tokio::task::spawn_blocking(move || bundle.release_changes(&inv, &installed));
    let here = compared.await.context(|| "failed to render the charts".into())??;
    let remark = "rendered without the cluster: fields that the chart reads from it may stay as they are\n";
    all.extend(here.into_iter().map(|(release, lines)| (release, lines + remark)));
    Ok(all)
}

/// `None` when provision has not installed the release.
async fn installed_objects(host: &dyn Host, namespace: &str, name: &str) -> Result<Option<String>> {
    let probe = ReleaseName { namespace: namespace.to_owned(), name: name.to_owned() }.probe(true);
    let answer = host.probe(&[probe]).await?.pop().unwrap_or(Answer::Absent);
    let said = answer.output().context(|| format!("failed to read release {namespace}/{name}"))?;
    Ok(said.strip_prefix("ours\n").map(str::to_owned))
}

/// The objects of the release after the step, with what its chart reads from the cluster. `None` when the control plane
/// cannot render it yet, for example without the definitions of an earlier step.
async fn dry_run(inv: &Inventory, bundle: &dyn Content, host: &dyn Host, step: &Step) -> Option<String> {
    let Action::HelmRelease(action) = &step.action else { return None };
    let chart = inv.charts.iter().find(|c| c.name == action.release && c.namespace == action.namespace)?;
    let mut command =
        render_command(Script::DryRun, chart, &action.digest, "").timeout(Duration::from_secs(120)).secret();
    command.stdin.extend(limits::read_from(bundle.blob(&action.digest).ok()?.reader(), 0, limits::CHART).ok()?);
    host.run(&command).await.ok().filter(|output| output.ok()).map(|output| output.text())
}
