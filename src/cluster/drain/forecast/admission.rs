//! Whether the API would admit new pods: dry runs pass its webhooks, its policies, Pod Security and quotas.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::json;

use super::model::{Cause, Forecast, Outcome};
use super::scope::Disturbed;
use super::templates::{Successor, Successors};
use crate::bundle::thousandths;
use crate::cluster::api::{Api, Application, Failure, Pod, Resource, excerpt};
use crate::core::error::{Error, Result};
use crate::core::refusal::listed;
use crate::host::{Query, timed};

/// How many pods one start of kubectl sends.
const BATCH: usize = 200;
/// A dead webhook may cost each request ten seconds, and the plan is refused anyway.
const MOST_REFUSALS: usize = 10;
/// The time for all pods that are sent alone. A dead webhook that the API ignores delays each of them, and refuses none.
const TIME_FOR_SINGLES: Duration = Duration::from_secs(120);
const REMEDY: &str =
    "repair or delete the webhook, the policy or the quota that refuses the pods, or change the application";

/// The result of a dry run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    Admitted,
    /// A quota admits the pod only after the old one has ended.
    AdmittedAlone,
    Refused(String),
    /// A webhook has side effects, so the API does not call it in a dry run.
    Unknown,
}

/// Sends one pod in a dry run. An empty `user` is the administrator.
///
/// Errors: the API did not decide.
pub async fn dry_run(api: Api<'_>, namespace: &str, pod: &str, user: &str) -> Result<Verdict> {
    let path = Resource::PODS.within(namespace).to_string();
    let answer = api.probe(Query::DryRun.probe(&[pod, user, &path])).await?;
    if answer.output().is_ok_and(|output| output == "end\n") {
        return Ok(Verdict::Admitted);
    }

    let failure = Failure::read(answer.transcript().1);
    let message = &failure.message;
    match failure.code {
        Some(400) if message.contains("does not support dry run") => Ok(Verdict::Unknown),
        // The API finds the running member of this name only after the admission.
        Some(409) if message.contains("already exists") => Ok(Verdict::Admitted),
        Some(403) if is_freed_by_old_pod(message) => Ok(Verdict::AdmittedAlone),
        _ if failure.is_of_admission() => Ok(Verdict::Refused(excerpt(message))),
        _ => Err(Error::failed(format!("failed to try a new pod in the namespace {namespace}: {}", excerpt(message)))
            .on(api.0.name())),
    }
}

/// Whether a quota refuses only one pod more. The message is like `exceeded quota: a, requested: pods=1, used: pods=4,
/// limited: pods=4`. Quotas are the last check, so the pod has passed the others.
fn is_freed_by_old_pod(message: &str) -> bool {
    let amounts = |label: &str| -> Option<BTreeMap<&str, u64>> {
        let list = message.split_once(label)?.1.split(", ").next()?.trim();
        list.split(',')
            .map(|pair| pair.split_once('=').and_then(|(name, amount)| Some((name, thousandths(amount)?))))
            .collect()
    };

    let Some((used, limits)) = amounts(", used: ").zip(amounts(", limited: ")) else { return false };
    message.contains("exceeded quota") && used.iter().all(|(name, amount)| limits.get(name) >= Some(amount))
}

/// An application and its next pod.
struct Trial<'a> {
    disturbed: &'a Disturbed<'a>,
    successor: &'a Successor,
}

/// Adds the applications whose new pods the API refuses. Returns those whose quota has no space for a further pod.
pub(super) async fn evaluate(
    api: Api<'_>,
    all: &[Disturbed<'_>],
    successors: &Successors,
    forecast: &mut Forecast,
) -> Result<BTreeSet<Application>> {
    let mut by_creator: BTreeMap<&str, Vec<Trial<'_>>> = BTreeMap::new();
    for disturbed in all {
        if let Some(successor) = successors.get(&disturbed.application) {
            by_creator.entry(&successor.creator).or_default().push(Trial { disturbed, successor });
        }
    }

    let mut unknown: BTreeSet<&Application> = all.iter().map(|disturbed| &disturbed.application).collect();
    let mut at_quota = BTreeSet::new();
    let mut refusals = 0;
    let mut spent = Duration::ZERO;

    'trials: for (creator, trials) in &by_creator {
        for batch in trials.chunks(BATCH) {
            let admitted = admitted(api, creator, batch).await?;
            for Trial { disturbed, successor } in batch {
                if refusals == MOST_REFUSALS || spent > TIME_FOR_SINGLES {
                    break 'trials;
                }

                let application = &disturbed.application;
                if !admitted.contains(&successor.name) {
                    let (verdict, took) = timed(dry_run(api, &application.namespace, &successor.json, creator)).await;
                    spent += took;

                    match verdict? {
                        Verdict::Admitted => {}
                        Verdict::AdmittedAlone => _ = at_quota.insert(application.clone()),
                        Verdict::Unknown => continue,
                        Verdict::Refused(why) => {
                            let reason = format!("the API refuses its new pods: {why}");
                            forecast.risks.push(disturbed.risk(Outcome::StaysDown, Cause::Admission, reason, REMEDY));
                            refusals += 1;
                        }
                    }
                }
                unknown.remove(application);
            }
        }
    }

    let names: Vec<String> = unknown.iter().map(ToString::to_string).collect();
    if !names.is_empty() {
        let names = listed(names.iter().map(String::as_str));
        forecast.unevaluated.push(format!("whether the API admits the new pods of {names}"));
    }
    Ok(at_quota)
}

/// The applications of these pods that a drain cannot release from their ReplicaSets, because the API refuses a change of
/// their labels. What does not end in time counts as allowed: the drain notices a refusal too.
pub(super) async fn unreleasable(api: Api<'_>, pods: &[&Pod]) -> Result<BTreeSet<Application>> {
    let mut refused = BTreeSet::new();
    for batch in pods.chunks(BATCH) {
        let object = |pod: &&Pod| json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "namespace": pod.namespace, "name": pod.name } });
        let input: String = batch.iter().map(|pod| format!("{}\n", object(pod))).collect();

        let answer = api.probe(Query::DryRun.probe(&[&input, "", "release"])).await?;
        let output = answer
            .output()
            .map_err(|cause| Error::failed("failed to try the release of pods").on(api.0.name()).source(cause))?;
        if output.lines().any(|line| line == "late") {
            break;
        }

        let allowed: BTreeSet<&str> = output.lines().filter_map(|line| line.strip_prefix("pod/")).collect();
        refused.extend(batch.iter().filter(|pod| !allowed.contains(pod.name.as_str())).map(|pod| pod.application()));
    }
    Ok(refused)
}

/// The names whose pods the API admits in all namespaces that have one. kubectl does not name the pod of an error, so the
/// others are sent again.
async fn admitted(api: Api<'_>, creator: &str, trials: &[Trial<'_>]) -> Result<BTreeSet<String>> {
    let input: String = trials.iter().flat_map(|trial| [&trial.successor.json, "\n"]).collect();
    let answer = api.probe(Query::DryRun.probe(&[&input, creator, ""])).await?;
    let output =
        answer.output().map_err(|cause| Error::failed("failed to try the new pods").on(api.0.name()).source(cause))?;

    let mut open: BTreeMap<&str, usize> = BTreeMap::new();
    for trial in trials {
        *open.entry(&trial.successor.name).or_default() += 1;
    }
    for name in output.lines().filter_map(|line| line.strip_prefix("pod/")) {
        open.entry(name).and_modify(|count| *count = count.saturating_sub(1));
    }
    Ok(open.into_iter().filter(|(_, count)| *count == 0).map(|(name, _)| name.to_owned()).collect())
}
