//! Fits a plan into its window: the estimate, and the places at which the run may end.

use std::sync::Arc;

use tokio::time::Instant;

use super::cordoned::in_turn;
use super::history::durations;
use super::operation::Operation;
use super::request::Request;
use super::site::Site;
use crate::core::error::{Error, Kind, Result};
use crate::engine::Pace;
use crate::plan::{Estimator, Plan, segments};

/// Errors (`Usage`): the request holds a command that cannot pause.
pub(super) fn refuse_hold(request: &Request, operation: &impl Operation) -> Result<()> {
    if request.hold.is_none() || operation.may_pause() {
        return Ok(());
    }

    let message = format!("`provision {}` has no waves between which it could hold", operation.command());
    Err(Error::new(Kind::Usage, message).hint("remove --hold-after"))
}

/// The estimator for a plan that has its forecast.
pub(super) fn estimator(site: &Site<'_>, plan: &Plan) -> Arc<Estimator> {
    let mut estimator = Estimator { concurrency: site.env.probing.concurrency, ..Estimator::default() };
    if !plan.steps.is_empty() {
        estimator.durations = durations(site.env, &plan.cluster);
        estimator.durations.expected_s.extend(plan.forecast.iter().flat_map(|forecast| forecast.expected_s.clone()));
    }
    Arc::new(estimator)
}

/// Warns when the plan may take longer than the window that it names.
pub(super) fn warn_of_short_window(site: &Site<'_>, plan: &Plan) {
    let (Some(change), Some(estimate)) = (&plan.change, &plan.estimate) else { return };
    let Some(end) = change.window_end else { return };

    let now = site.env.now();
    let begin = change.not_before.map_or(now, |begin| begin.max(now));
    let window_s = u64::try_from((end - begin).num_seconds()).unwrap_or(0);
    if end < now {
        site.env.warn(format!("the window has ended: {} is in the past", end.format("%F %R UTC")));
    } else if window_s < estimate.total.most_s {
        site.env.warn(format!("the window has {} min, so the change may need another one", window_s / 60));
    }
}

/// The pace of a run that begins now.
///
/// Errors (`Paused`): not even the first turn is expected to end within the window.
pub(super) fn pace(
    site: &Site<'_>,
    request: &Request,
    operation: &impl Operation,
    plan: &Plan,
    estimator: Arc<Estimator>,
) -> Result<Pace> {
    let end = plan.change.as_ref().and_then(|change| change.window_end).filter(|_| !plan.steps.is_empty());
    let left = end.map(|end| (end - site.env.now()).to_std().unwrap_or_default());
    let workers = site.inv.hosts.iter().filter(|host| host.role.is_worker());

    let mut pace = Pace::default();
    pace.estimator = Some(estimator);
    pace.deadline = left.and_then(|left| Instant::now().checked_add(left));
    pace.hold = request.hold;
    pace.workers = workers.map(|host| host.name.to_string()).collect();
    pace.completes(in_turn(site.facts));

    if pace.deadline.is_some() {
        pace.check_start(plan, operation.may_pause())?;
    }
    pace.deadline = pace.deadline.filter(|_| operation.may_pause());

    let mut all = [&plan.steps, &plan.later].into_iter().flat_map(|steps| segments(steps));
    if pace.hold.is_some() && !all.any(|segment| pace.is_wave_of_workers(&segment)) {
        site.env.warn("--hold-after has no effect, because no worker has a turn in this plan");
    }
    Ok(pace)
}
