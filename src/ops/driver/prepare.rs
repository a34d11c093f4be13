//! `--prepare`: the steps of a plan that run before its window, because no running program notices them.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use super::content::Content;
use super::recorder::Recorder;
use super::site::Site;
use crate::action::Action;
use crate::cluster::facts::observe;
use crate::core::error::Result;
use crate::core::ranges::compress;
use crate::host::{Answer, Probe};
use crate::ops::approval::Permit;
use crate::plan::{Plan, Step};

/// The command in the journal.
const COMMAND: &str = "prepare";

/// Sends the blobs and imports the images of all stages of the plan, and records that in a journal.
pub(super) async fn prepare(
    site: &Site<'_>,
    permit: &Permit<'_>,
    bundle: Option<Arc<dyn Content>>,
    plan: &Plan,
) -> Result<()> {
    let Site { env, inv, hosts, .. } = *site;
    let steps = preparations(site, plan);
    let images = images_of_hosts(site, &steps).await?;
    let (mut steps, postponed): (Vec<Step>, Vec<Step>) = steps.into_iter().partition(|step| is_harmless(step, &images));

    // The steps of a host run in their order, so the blobs of all stages come before the images.
    steps.sort_by_key(|step| step.phase);
    let blobs = steps.iter().filter(|step| step.action.is_upload()).count();
    let summary = format!("prepared: {blobs} blobs sent and {} images imported", steps.len() - blobs);

    if !steps.is_empty() {
        let recorder = Recorder::begin(env, inv, COMMAND, None)?;
        permit.notes().into_iter().for_each(|note| recorder.note(note));
        recorder.skips(&plan.skipped);

        let result = recorder.execute(recorder.context(inv, hosts, bundle), &Plan::of(&plan.cluster, steps)).await;
        recorder.end(result).await?;
    }

    env.console.message(&format!("{summary}; all checks passed, and nothing was disturbed"));
    if !postponed.is_empty() {
        let names = compress(postponed.iter().map(|step| step.host.as_str()).collect::<BTreeSet<_>>());
        env.console.message(&format!(
            "the change itself imports {} images on {names}: containerd does not run there yet, or has another image of that name",
            postponed.len()
        ));
    }
    Ok(())
}

/// The steps that store parts of the bundle on connected hosts. They depend on no other step.
fn preparations(site: &Site<'_>, plan: &Plan) -> Vec<Step> {
    let mut ids = HashSet::new();
    let steps = plan.steps.iter().chain(&plan.later);

    steps
        .filter(|step| step.action.is_preparation() && site.hosts.contains_key(&step.host) && ids.insert(&step.id))
        .map(|step| Step { needs: Vec::new(), ..step.clone() })
        .collect()
}

/// The names of the images on each member that imports some, and whose containerd lists them.
async fn images_of_hosts(site: &Site<'_>, steps: &[Step]) -> Result<BTreeMap<String, BTreeSet<String>>> {
    let is_member =
        |name: &String| site.facts.hosts.get(name).is_some_and(|host| host.state.joined && host.runs_containers);
    let importing = steps.iter().filter(|step| !step.action.is_upload() && is_member(&step.host));
    let asked = importing.map(|step| (step.host.clone(), vec![Probe::Images])).collect();

    let mut all = BTreeMap::new();
    for (host, answers) in observe(site.hosts, &asked, site.env.probing.concurrency).await? {
        if let Some(Answer::Images(images)) = answers.get(&Probe::Images) {
            all.insert(host, images.keys().cloned().collect());
        }
    }
    Ok(all)
}

/// An image that replaces another one of its name would reach the next pod that starts.
fn is_harmless(step: &Step, images: &BTreeMap<String, BTreeSet<String>>) -> bool {
    match &step.action {
        Action::ImportImage(image) => images.get(&step.host).is_some_and(|names| !names.contains(&image.name)),
        _ => true,
    }
}
