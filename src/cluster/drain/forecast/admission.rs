//! Whether the API would admit new pods: dry runs pass its webhooks, its policies, Pod Security and quotas.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::model::{Cause, Forecast, Outcome};
use super::scope::Disturbed;
use super::templates::{NewPod, new_pods};
use crate::bundle::thousandths;
use crate::cluster::api::{Api, Application, Failure, Resource, excerpt};
use crate::core::error::{Error, Result};
use crate::core::refusal::listed;
use crate::host::{Query, timed};

/// Policies often exempt administrators, so the requests are those of a controller.
const CONTROLLER: &str = "system:serviceaccount:kube-system:replicaset-controller";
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

    let Failure { code, message } = Failure::read(answer.transcript().1);
    match code {
        Some(400) if message.contains("does not support dry run") => Ok(Verdict::Unknown),
        Some(403) if is_freed_by_old_pod(&message) => Ok(Verdict::Admitted),
        Some(400 | 403 | 422) => Ok(Verdict::Refused(excerpt(&message))),
        Some(_) if message.contains("webhook") => Ok(Verdict::Refused(excerpt(&message))),
        _ => Err(Error::failed(format!("failed to try a new pod in the namespace {namespace}: {}", excerpt(&message)))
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

/// Adds the applications whose new pods the API refuses.
pub(super) async fn evaluate(api: Api<'_>, all: &[Disturbed<'_>], forecast: &mut Forecast) -> Result<()> {
    let pods = new_pods(api, all).await?;
    let mut unknown: BTreeSet<&Application> = all.iter().map(|disturbed| &disturbed.application).collect();
    let mut refusals = 0;
    let mut spent = Duration::ZERO;

    'batches: for batch in pods.chunks(BATCH) {
        let admitted = admitted(api, batch).await?;
        for NewPod { disturbed, name, json } in batch {
            if refusals == MOST_REFUSALS || spent > TIME_FOR_SINGLES {
                break 'batches;
            }

            if !admitted.contains(name) {
                let (verdict, took) = timed(dry_run(api, &disturbed.application.namespace, json, CONTROLLER)).await;
                spent += took;

                match verdict? {
                    Verdict::Admitted => {}
                    Verdict::Unknown => continue,
                    Verdict::Refused(why) => {
                        let reason = format!("the API refuses its new pods: {why}");
                        forecast.risks.push(disturbed.risk(Outcome::StaysDown, Cause::Admission, reason, REMEDY));
                        refusals += 1;
                    }
                }
            }
            unknown.remove(&disturbed.application);
        }
    }

    let names: Vec<String> = unknown.iter().map(ToString::to_string).collect();
    if !names.is_empty() {
        let names = listed(names.iter().map(String::as_str));
        forecast.unevaluated.push(format!("whether the API admits the new pods of {names}"));
    }
    Ok(())
}

/// The names of the pods that the API admits. kubectl does not name the pod of an error, so the others are sent again.
async fn admitted(api: Api<'_>, pods: &[NewPod<'_>]) -> Result<BTreeSet<String>> {
    let input: String = pods.iter().flat_map(|pod| [&pod.json, "\n"]).collect();
    let answer = api.probe(Query::DryRun.probe(&[&input, CONTROLLER, ""])).await?;
    let output =
        answer.output().map_err(|cause| Error::failed("failed to try the new pods").on(api.0.name()).source(cause))?;
    Ok(output.lines().filter_map(|line| line.strip_prefix("pod/")).map(str::to_owned).collect())
}
