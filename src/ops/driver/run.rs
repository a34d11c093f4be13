//! The one sequence of every command that changes a cluster: saved plan and approvals, connect, lease, gather, match,
//! plan, lint, compare with the saved plan, forecast, estimate, show, save or prepare, confirm, journal, execute.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::Path;

use super::content::Content;
use super::cordoned::{in_turn, left_cordoned};
use super::downtime::end_outages;
use super::env::{Env, FACTS};
use super::fleet::{Need, skip_absent};
use super::identity::{protect_unlisted, unmatched};
use super::operation::Operation;
use super::prepare::prepare;
use super::quorum::repair_warning;
use super::recorder::Recorder;
use super::request::Request;
use super::site::Site;
use super::stages::Run;
use super::window;
use crate::action::Action;
use crate::cluster::facts::{Facts, HostFacts};
use crate::core::Digest;
use crate::core::Reading;
use crate::core::error::{Kind, Result};
use crate::engine::{Lease, Pace};
use crate::inventory::{Inventory, OUTSIDE_LIMIT, skipped_lines};
use crate::ops::apply::package_simulation::simulate_packages;
use crate::ops::apply::registry_check::check_registry;
use crate::ops::approval::{Permit, bundle_signers, save};
use crate::ops::drain::forecast::Forecaster;
use crate::ops::site_keys::{keep_new_keys, name_new_keys, with_missing_keys, with_new_keys};
use crate::ops::survey::{Hosts, refuse_broken};
use crate::plan::{Change, Loss, Plan, PlannedHost, Subject, absence_warnings, hold_absent};

/// How a command ended without an error.
#[derive(Debug)]
pub enum Outcome<T> {
    /// The plan was only shown, saved or prepared. `round_trips` are those to each host.
    Planned { plan: Box<Plan>, round_trips: Vec<(String, u64)> },
    /// There was nothing to do.
    Unchanged,
    /// The plan was executed.
    Done(T),
}

/// Runs a command.
///
/// Errors (`Refused`): approvals or the confirmation are missing, the saved plan is stale or used up, or another operation
/// has the lease. No host was changed then.
pub async fn run<O: Operation>(
    env: &Env,
    inv: &Inventory,
    request: &Request,
    operation: O,
) -> Result<Outcome<O::Done>> {
    window::refuse_hold(request, &operation)?;
    let inv = &*if operation.creates_keys() { with_new_keys(inv, request)? } else { Cow::Borrowed(inv) };
    let frame = plan_without_steps(env, inv, request, &operation).await?;
    let mut selected = inv.clone();
    if !request.limit.is_empty() {
        selected.limit(&request.limit)?;
    }

    let permit = Permit::before_hosts(env, inv, request, &frame);
    let permit = permit.map_err(|error| if request.saved.is_some() { with_missing_keys(error, inv) } else { error })?;
    let mut lease = lock_locally(env, inv, request, &operation)?;
    skip_as_saved(&mut selected, &permit);

    let mut hosts = operation.connect(env, &selected).await.map_err(|error| permit.closed_window().unwrap_or(error))?;
    if let Some(lease) = &mut lease {
        lock_hosts(env, inv, &operation, lease, &mut hosts).await?;
    }
    skip_absent(&mut selected, &hosts, |worker| operation.need(worker));

    let result = on_hosts(env, selected, hosts, request, operation, frame, permit).await;
    if let Some(lease) = &mut lease {
        lease.leave().await;
    }
    result
}

/// The part of [`run`] that holds the lease, if the command changes the cluster.
async fn on_hosts<O: Operation>(
    env: &Env,
    mut inv: Inventory,
    mut hosts: Hosts,
    request: &Request,
    operation: O,
    mut frame: Plan,
    mut permit: Permit<'_>,
) -> Result<Outcome<O::Done>> {
    let mut facts = env.announced(FACTS, operation.gather(env, &inv, &hosts)).await?;
    match_hosts(&operation, &mut inv, &mut hosts, &mut facts)?;
    frame.subject = frame.subject.map(|subject| with_hosts(subject, &inv, &facts));
    permit.on_hosts(&hosts, &facts, &frame).await?;

    let site =
        &Site { env, inv: &inv, hosts: &hosts, facts: &facts, saved: permit.saved(), progress: permit.progress() };
    let (mut plan, planned) =
        env.announced("the answers of the hosts that the plan depends on", operation.plan(site)).await?;
    lint(site, &operation, &mut plan).await?;

    let plan = with_frame(plan, frame, &inv, &operation);
    let loss = tolerated_loss(site, &operation, &plan);
    let plan = permit.compare(plan, loss)?;
    let with_later = operation.has_stages() || !operation.leaving().is_empty() || keeps_running_pods(&plan);
    let mut plan = with_forecast(site, request, plan, with_later).await?;

    let estimator = window::estimator(site, &plan);
    plan.estimate = estimator.estimate(&plan);
    window::warn_of_short_window(site, &plan);

    if request.prepare && request.changes() {
        let shown = show(env, &hosts, plan.clone(), None)?;
        return Box::pin(prepare(site, &permit, operation.bundle(), &plan)).await.map(|()| shown);
    }
    if !request.changes() {
        if request.save.is_some() {
            keep_new_keys(env, &inv)?;
            name_new_keys(env, &inv);
        }
        return show(env, &hosts, plan, request.save.as_deref());
    }
    let Some(planned) = planned else {
        permit.complete(&hosts, false).await?;
        remind(env, &plan.skipped);
        return Ok(Outcome::Unchanged);
    };

    confirm(site, request, &operation, &plan, &planned)?;
    let pace = window::pace(site, request, &operation, &plan, estimator)?;
    keep_new_keys(env, &inv)?;
    let result = execute(site, &permit, operation, &plan, planned, pace).await;
    name_new_keys(env, &inv);
    result
}

/// The frame of the plan: the command and its inputs, which an approval covers.
async fn plan_without_steps(env: &Env, inv: &Inventory, request: &Request, operation: &impl Operation) -> Result<Plan> {
    let mut frame = Plan::of(&inv.cluster.name, Vec::new());
    frame.inputs.inventory = operation.inventory_digest(inv)?;
    if let Some(bundle) = operation.bundle() {
        frame.inputs.bundle = bundle.manifest().digest();
    }

    let has_file = request.save.is_some() || request.saved.is_some();
    let build = if has_file { Some(env.build().await?) } else { None };

    let command = operation.command().into();
    let mut arguments = operation.arguments();
    arguments.extend(request.limit.iter().map(|hosts| format!("--limit {hosts}")));
    arguments.extend(env.skip_unreachable.then(|| "--skip-unreachable".into()));
    arguments.extend(env.skips_backup.then(|| "--no-backup".into()));

    let bundle_signers = operation.bundle().map(|bundle| bundle_signers(env, inv, &*bundle)).transpose()?;
    frame.subject = Some(Subject { command, arguments, build, bundle_signers, ..Subject::default() });
    frame.change = Some(request.change.clone()).filter(|change| *change != Change::default());
    Ok(frame)
}

/// Acquires the lease on this machine. `None` for a command that only plans.
fn lock_locally(env: &Env, inv: &Inventory, request: &Request, operation: &impl Operation) -> Result<Option<Lease>> {
    if !request.changes() {
        return Ok(None);
    }

    env.operator_key(inv)?;
    let consent = operation.consent(inv);
    if consent.always && request.saved.is_none() && !request.prepare {
        consent.get(operation.command(), &request.given, &*env.console, None)?;
    }

    env.lock(inv, operation.command()).map(Some)
}

/// Skips the hosts that the saved plan skips. The approvers saw no step for them, also when they answer by now.
fn skip_as_saved(inv: &mut Inventory, permit: &Permit<'_>) {
    for (name, why) in permit.saved().iter().flat_map(|plan| &plan.skipped).filter(|(_, why)| *why != OUTSIDE_LIMIT) {
        inv.skip([name], why);
    }
}

/// Acquires the lease on the hosts. An optional worker on which that fails is removed from `hosts`.
async fn lock_hosts(
    env: &Env,
    inv: &Inventory,
    operation: &impl Operation,
    lease: &mut Lease,
    hosts: &mut Hosts,
) -> Result<()> {
    while let Err(error) = env.enter(lease, inv, hosts).await {
        if error.kind() == Kind::Refused {
            return Err(error);
        }

        let optional = error.host().filter(|host| inv.may_skip(host) && operation.need(host) == Need::Optional);
        if optional.and_then(|host| hosts.remove(host)).is_none() {
            return Err(error);
        }
        env.warn(error.in_short());
    }
    Ok(())
}

/// Refuses a cluster on which the command cannot run, and skips the workers that do not match it or the inventory.
fn match_hosts(operation: &impl Operation, inv: &mut Inventory, hosts: &mut Hosts, facts: &mut Facts) -> Result<()> {
    if !operation.runs_while_stopped() {
        facts.refuse_stopped(inv)?;
    }
    if !operation.runs_during_takeover() {
        facts.refuse_takeover(inv)?;
    }

    for (name, why) in [operation.unfit(inv, facts), unmatched(operation, inv, facts)?].concat() {
        inv.skip([&name], &why);
        hosts.remove(&name);
        facts.hosts.remove(&name);
    }
    Ok(())
}

/// Checks the plan against the cluster, the rules for every plan, the bundle, the package managers and the registry. Adds
/// what the skipped hosts and the package managers require.
async fn lint(site: &Site<'_>, operation: &impl Operation, plan: &mut Plan) -> Result<()> {
    let Site { env, inv, facts, .. } = *site;
    protect_unlisted(site, plan, operation.leaving()).await?;
    hold_absent(inv, facts, &mut plan.steps);
    refuse_broken(inv, facts, &plan.steps)?;
    plan.warnings.extend(repair_warning(site, &plan.steps));

    if let Some(bundle) = operation.bundle() {
        refuse_missing_blobs(&*bundle, plan)?;
        env.announced("the package managers of the hosts", simulate_packages(site, &*bundle, plan)).await?;
        env.announced("the registry", check_registry(site, &*bundle, plan)).await?;
    }
    Ok(())
}

/// Refuses a plan that uploads a blob which the bundle has lost. The run would fail after it has changed hosts.
fn refuse_missing_blobs(bundle: &dyn Content, plan: &Plan) -> Result<()> {
    for step in plan.steps.iter().chain(&plan.later) {
        if let Action::PutBlob(upload) = &step.action {
            bundle.blob(&upload.digest)?;
        }
    }
    Ok(())
}

/// Adds the frame, and the hosts that the command skips.
fn with_frame(mut plan: Plan, mut frame: Plan, inv: &Inventory, operation: &impl Operation) -> Plan {
    frame.inputs.hosts = std::mem::take(&mut plan.inputs.hosts);

    let outside =
        inv.hosts.iter().filter(|h| inv.is_outside(&h.name)).map(|h| (h.name.to_string(), OUTSIDE_LIMIT.into()));
    let skipped = outside
        .chain(inv.selection.skipped().clone())
        .filter(|(name, _)| operation.need(name) != Need::Untouched)
        .collect();

    Plan { subject: frame.subject, inputs: frame.inputs, change: frame.change, skipped, ..plan }
}

/// The hosts whose absence does not make a saved plan stale, and the warnings about them.
fn tolerated_loss(site: &Site<'_>, operation: &impl Operation, plan: &Plan) -> Loss {
    let Site { env, inv, facts, .. } = *site;
    let tolerated = inv.selection.skipped().keys().filter(|name| env.tolerates(operation.need(name))).cloned();
    let warnings = match &facts.nodes {
        Reading::Known(nodes) => absence_warnings(inv, nodes, &plan.steps),
        // The plan has no such warning either, so the comparison excuses none.
        Reading::Unknown(_) => Vec::new(),
    };

    Loss { hosts: tolerated.collect(), warnings }
}

/// Shows the plan, and gets the confirmation unless the plan is a saved one.
fn confirm<O: Operation>(
    site: &Site<'_>,
    request: &Request,
    operation: &O,
    plan: &Plan,
    planned: &O::Planned,
) -> Result<()> {
    let Site { env, inv, .. } = *site;
    env.console.plan(plan, false)?;

    if let Some(question) = operation.question(site, plan, planned).filter(|_| request.saved.is_none()) {
        operation.consent(inv).get(operation.command(), &request.given, &*env.console, Some(&question))?;
    }
    Ok(())
}

/// Executes the plan, and records the run in a journal.
async fn execute<O: Operation>(
    site: &Site<'_>,
    permit: &Permit<'_>,
    operation: O,
    plan: &Plan,
    planned: O::Planned,
    pace: Pace,
) -> Result<Outcome<O::Done>> {
    let Site { env, inv, hosts, facts, .. } = *site;
    let mut recorder = Recorder::begin(env, inv, operation.command(), permit.approval())?;
    recorder.pace = pace;
    recorder.turns().cordoned = in_turn(facts);
    permit.notes().into_iter().for_each(|note| recorder.note(note));
    recorder.skips(&plan.skipped);
    recorder.announces(plan);

    let run = Run {
        site,
        recorder: &recorder,
        permit,
        bundle: operation.bundle(),
        has_stages: operation.has_stages(),
        deferred: Default::default(),
    };
    let work = async {
        permit.begin(hosts, false).await?;
        let done = operation.execute(&run, plan, planned).await?;
        permit.complete(hosts, true).await.map(|()| Outcome::Done(done))
    };
    let result = work.await;
    Box::pin(end_outages(site, &recorder)).await;

    let cordoned = match &result {
        Ok(_) => None,
        Err(error) => Box::pin(note_cordoned(site, &recorder, error.kind())).await,
    };
    let skipped = recorder.skipped();
    let result = recorder.end(result).await;

    cordoned.iter().for_each(|line| env.console.message(line));
    result.inspect(|_| remind(env, &skipped))
}

/// Records the nodes that a run leaves cordoned which has ended with this kind of error, and returns the line for the user.
async fn note_cordoned(site: &Site<'_>, recorder: &Recorder<'_>, kind: Kind) -> Option<String> {
    let candidates = recorder.turns().cordoned.clone();
    let is_planned_stop = matches!(kind, Kind::Paused | Kind::Interrupted);

    let line = match left_cordoned(site, &candidates).await {
        Some(line) => line,
        None if is_planned_stop && site.facts.nodes.is_known() => "no node is left cordoned by provision".to_owned(),
        None => return None,
    };
    recorder.note(line.clone());
    Some(line)
}

/// Whether the plan restores a cluster with the pods that run now.
fn keeps_running_pods(plan: &Plan) -> bool {
    plan.steps.iter().any(|step| matches!(&step.action, Action::StageSnapshot(stage) if stage.keeps_pods))
}

/// Adds the forecast. `with_later`: the later steps run on the cluster as it is, and not on a restored one.
///
/// Errors (`Refused`): an application would not return. A command that only plans shows its plan first.
async fn with_forecast(site: &Site<'_>, request: &Request, mut plan: Plan, with_later: bool) -> Result<Plan> {
    let Site { env, inv, hosts, facts, .. } = *site;
    let later = plan.later.iter().filter(|_| with_later && facts.api_host.is_some());
    let steps: Vec<_> = plan.steps.iter().chain(later).collect();

    let forecaster = Forecaster { inv, hosts, facts, probing: env.probing };
    plan.forecast = env.announced("the forecast for the applications", forecaster.forecast(&steps)).await?;

    let heading = "the plan would harm applications; nothing was changed";
    let Some(refusal) = plan.forecast.as_ref().and_then(|forecast| forecast.refusal(heading)) else { return Ok(plan) };
    if !request.changes() {
        env.console.plan(&plan, true)?;
    }
    Err(refusal)
}

fn remind(env: &Env, skipped: &BTreeMap<String, String>) {
    for line in skipped_lines(skipped) {
        env.console.message(&format!("skipped: {line}"));
    }
}

/// Adds what identifies the cluster and its machines.
fn with_hosts(subject: Subject, inv: &Inventory, facts: &Facts) -> Subject {
    let machine = |name: &String| facts.hosts.get(name).map(identity);
    let hosts =
        inv.hosts.iter().map(|h| (h.name.to_string(), PlannedHost { address: h.address, machine: machine(&h.name) }));
    let mut nodes = inv.control_planes().into_iter().chain(inv.workers());
    let ca = nodes.find_map(|node| facts.hosts.get(&node.name)?.state.ca.first().cloned());
    Subject { ca, hosts: hosts.collect(), ..subject }
}

/// A host without a machine ID is the same only until it reboots. Without a boot ID too, its identity is empty.
fn identity(host: &HostFacts) -> Digest {
    let text = match (host.machine_id.as_str(), host.boot_id.as_str()) {
        // systemd writes this word during the first boot.
        ("" | "uninitialized", "") => String::new(),
        ("" | "uninitialized", boot) => format!("boot {boot} {} {}", host.product_uuid, host.macs.join(",")),
        (id, _) => id.to_owned(),
    };
    Digest::of(text.as_bytes())
}

fn show<T>(env: &Env, hosts: &Hosts, plan: Plan, file: Option<&Path>) -> Result<Outcome<T>> {
    let plan = match file {
        Some(file) => save(plan, file, env.now())?,
        None => plan,
    };
    env.console.plan(&plan, true)?;
    if let Some(file) = file {
        env.console.message(&format!("{}: written; nothing was changed", file.display()));
    }
    let round_trips = hosts.iter().map(|(name, host)| (name.clone(), host.round_trips())).collect();
    Ok(Outcome::Planned { plan: Box::new(plan), round_trips })
}
