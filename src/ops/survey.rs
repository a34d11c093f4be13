//! Probes the hosts and creates the plan that makes them match the inventory.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::action::Prune;
use crate::bundle::BundleManifest;
use crate::cluster::facts::{
    Between, Facts, Finding, Patience, Severity, by_cause, gather_settled, glibc_findings, observe, observe_answered,
    package_findings, preflight, reach,
};
use crate::cluster::state::addons::kubeadm_addons::AddonObjects;
use crate::cluster::state::addons::releases::releases_of_other_charts;
use crate::cluster::state::addons::removal::ReleaseName;
use crate::cluster::state::{Membership, left_over_releases, plain_version, releases_probe};
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::core::wait::Wait;
use crate::host::{Answer, Host, Probe};
use crate::inventory::Inventory;
use crate::plan::{
    Desired, Observations, Plan, Step, Unanswered, Versions, absence_warnings, assemble, depends_on_preparation,
    desired, drift, hold_absent, image_findings, kept_prefix_warning, limited, lint, missing_sysctls, network_probes,
    own_removal, prune_steps, questions, refuse_other_network, refuse_replaced_addons, space_findings, sysctl_findings,
    unanswered, unused_image_patterns,
};

/// Connected hosts by name.
pub type Hosts = BTreeMap<String, Arc<dyn Host>>;

/// How the hosts are probed.
#[derive(Debug, Clone, Copy)]
pub struct Probing {
    /// How many hosts are probed at the same time.
    pub concurrency: usize,
    /// How long to wait for an API server that does not answer.
    pub patience: Patience,
}

/// Refuses to install a cluster with settings that break it, or that disable a protection of its profile.
fn refuse_new_cluster(inv: &Inventory, facts: &Facts) -> Result<()> {
    let runs = inv.nodes().iter().any(|node| facts.membership(inv, node) == Membership::Member);
    let weakened = inv.weakened.first().map(|first| (first, "the profile \"hardened\" refuses"));
    let unfit = inv.unfit_for_new_cluster.first().map(|first| (first, "no new cluster is installed with"));
    let Some((first, verdict)) = weakened.or(unfit).filter(|_| !runs) else { return Ok(()) };
    let file = first.file.as_ref().map_or("the inventory", |file| &file.name);
    let message = format!("{verdict} line {} of {file}: {first}", first.line);
    Err(Error::refused(format!("{message}; no host was changed")).hint(first.help.clone()))
}

/// Probes all hosts and creates a plan. Each host needs two round trips: one for the facts, and one for the answers
/// that the plan depends on. `waits` is called with the reason when an API server has to be waited for.
///
/// Errors: a preflight check fails, or the inventory forbids a change that the plan needs (`Refused`); the bundle lacks
/// a part (`Invalid`).
pub async fn survey(
    inv: &Inventory,
    bundle: &BundleManifest,
    hosts: &Hosts,
    probing: Probing,
    waits: impl FnOnce(&str),
) -> Result<Plan> {
    let facts = gather_settled(inv, hosts, probing.concurrency, probing.patience, waits).await?;
    let plan = plan_for(inv, bundle, hosts, &facts, probing).await?;
    refuse_broken(inv, &facts, &plan.steps).map(|()| plan)
}

/// As [`survey`], with the facts of the hosts.
pub(super) async fn plan_for(
    inv: &Inventory,
    bundle: &BundleManifest,
    hosts: &Hosts,
    facts: &Facts,
    probing: Probing,
) -> Result<Plan> {
    let bundle = &*bundle.at(&inv.cluster.version);
    refuse_new_cluster(inv, facts)?;
    let mut findings = preflight(inv, facts);
    findings.extend(glibc_findings(inv, bundle, facts).into_iter().chain(package_findings(inv, bundle, facts)));
    refuse(&findings)?;
    findings.extend(reach(inv, facts, Between::Joining, hosts, probing.concurrency).await?);
    refuse(&findings)?;
    let (steps, answers) = planned(inv, bundle, hosts, facts, probing).await?;
    findings.extend(space_findings(inv, bundle, facts, &steps).into_iter().chain(sysctl_findings(inv, facts)));
    findings
        .extend(missing_sysctls(inv, facts, &steps, &answers).into_iter().chain(image_findings(inv, bundle, facts)));
    refuse(&findings)?;
    let mut warnings: Vec<String> = findings.iter().map(Finding::to_string).collect();
    for left in left_over(inv, facts, &answers).kept {
        // The name comes from a host, and the operator may copy the command into a shell.
        let how = left.parse::<ReleaseName>().map(|name| format!(", and `provision chart remove {name}` removes it"));
        let how = how.unwrap_or_default();
        warnings.push(format!("release {left} of provision is not in the inventory any more; it is not changed{how}"));
    }
    let nodes = facts.nodes.require()?;
    warnings.extend(unused_image_patterns(inv, bundle));
    warnings.extend(absence_warnings(inv, nodes, &steps).into_iter().chain(kept_prefix_warning(inv, facts)));
    let hosts = host_digests(facts, &steps, &answers)?;
    let mut running = BTreeMap::new();
    nodes
        .present(inv)
        .for_each(|node| *running.entry(plain_version(&node.kubelet_version).to_owned()).or_default() += 1);
    let kubernetes = Some(Versions { running, wanted: inv.version_name() });
    let mut plan = Plan { warnings, kubernetes, drift: drift(inv, facts), ..Plan::of(&inv.cluster.name, steps) };
    plan.inputs.hosts = hosts;
    Ok(plan)
}

/// The releases of provision that the inventory no longer has.
#[derive(Default)]
struct LeftOver {
    /// The steps that remove those which only a key has installed.
    removals: Vec<Step>,
    /// The others, as `namespace/name`.
    kept: Vec<String>,
}

fn left_over(inv: &Inventory, facts: &Facts, answers: &Observations) -> LeftOver {
    let mut left = LeftOver::default();
    let Some(host) = &facts.api_host else { return left };
    let Some(answer) = answers.get(host).and_then(|own| own.get(&releases_probe())) else { return left };

    let of_others = releases_of_other_charts(answer);
    for release in left_over_releases(answer, inv) {
        match own_removal(host, &release).filter(|_| !of_others.contains(&release)) {
            Some(step) => left.removals.push(step),
            None => left.kept.push(release),
        }
    }
    left
}

/// By host, the digest of its state and of its steps. Only the result of each comparison is part of the digest. The
/// answers also contain clocks, counters and logs, which always change. What `--prepare` changes is no part of it.
fn host_digests(facts: &Facts, steps: &[Step], answers: &Observations) -> Result<BTreeMap<String, Digest>> {
    let digest = |(host, seen): (&String, &BTreeMap<_, _>)| {
        let own = steps.iter().filter(|s| s.host == *host && !depends_on_preparation(s));
        let own: Vec<_> = own.map(|s| (s.id.as_str(), &s.action)).collect();
        let state = facts.hosts.get(host).map(|h| &h.state);
        let text =
            serde_json::to_vec(&(state, own, seen.len())).context(|| "failed to fingerprint the hosts".into())?;
        Ok((host.clone(), Digest::of(&text)))
    };
    answers.iter().map(digest).collect()
}

/// The steps that make the hosts match the inventory, and the answers that they are based on.
///
/// Errors: as [`survey`].
pub async fn planned(
    inv: &Inventory,
    bundle: &BundleManifest,
    hosts: &Hosts,
    facts: &Facts,
    probing: Probing,
) -> Result<(Vec<Step>, Observations)> {
    let wanted = desired(inv, &bundle.at(&inv.cluster.version), facts)?;
    let (mut asked, addons) = (questions(&wanted), AddonObjects::probe());
    asked.values_mut().for_each(|probes| probes.push(Prune::store_probe()));
    if let Some(api_host) = &facts.api_host {
        let probes = asked.entry(api_host.clone()).or_default();
        probes.extend(network_probes().into_iter().chain([releases_probe()]));
        if !probes.contains(&addons) {
            probes.push(addons.clone());
        }
    }
    let (mut steps, answers) = assembled(&wanted, &asked, hosts, facts, probing).await?;
    if let Some(of_cluster) = facts.api_host.as_ref().and_then(|host| answers.get(host)) {
        refuse_other_network(inv, of_cluster)?;
        refuse_replaced_addons(inv, &steps, of_cluster.get(&addons).unwrap_or(&Answer::Absent))?;
    }
    steps.extend(left_over(inv, facts, &answers).removals);
    steps.extend(prune_steps((inv, bundle, facts), &wanted, &answers, &steps)?);
    let mut steps = limited(inv, facts.nodes.require()?, steps)?;
    hold_absent(inv, facts, &mut steps);
    Ok((steps, answers))
}

/// Sends the probes `asked`, and selects the steps of `wanted` by their answers.
///
/// Errors (`Refused`): a step would disrupt something only because its probe gets no answer, also when it is repeated.
pub(super) async fn assembled(
    wanted: &[Desired],
    asked: &BTreeMap<String, Vec<Probe>>,
    hosts: &Hosts,
    facts: &Facts,
    probing: Probing,
) -> Result<(Vec<Step>, Observations)> {
    // Without a control plane that answers, a repeated probe of the API cannot succeed.
    let limit = if facts.api_host.is_some() { probing.patience.answer } else { Duration::ZERO };
    let wait = Wait::up_to(limit).every(limit / 20);
    let mut answers = observe_answered(hosts, asked, probing.concurrency, limit).await?;
    let mut steps = assemble(wanted, &answers);
    // A cluster that does not exist yet answers nothing, and has nothing to disrupt.
    while facts.api_host.is_some() {
        let mut open = unanswered(&steps, &answers);
        if open.is_empty() {
            break;
        }
        if wait.is_over() {
            return Err(open.swap_remove(0).refusal);
        }
        wait.rest().await;
        ask_again(hosts, open, &mut answers, probing.concurrency).await?;
        steps = assemble(wanted, &answers);
    }
    Ok((steps, answers))
}

/// Replaces the answers to these probes by new ones.
async fn ask_again(hosts: &Hosts, open: Vec<Unanswered>, answers: &mut Observations, concurrency: usize) -> Result<()> {
    let mut asked: BTreeMap<String, Vec<Probe>> = BTreeMap::new();
    for Unanswered { host, probe, .. } in open {
        let probes = asked.entry(host).or_default();
        if !probes.contains(&probe) {
            probes.push(probe);
        }
    }
    for (host, again) in observe(hosts, &asked, concurrency).await? {
        answers.entry(host).or_default().extend(again);
    }
    Ok(())
}

/// Refuses steps that break a rule of [`lint`], which is an internal error.
pub(super) fn refuse_broken(inv: &Inventory, facts: &Facts, steps: &[Step]) -> Result<()> {
    let broken = lint(inv, facts, steps);
    if broken.is_empty() {
        return Ok(());
    }
    let lines: String = broken.iter().map(|v| format!("\n  {}: {}", v.rule, v.text)).collect();
    Err(Error::failed(format!("internal error: the plan breaks its own rules; nothing was changed:{lines}"))
        .hint("report this with the inventory and the output of `provision preflight --format json`"))
}

/// Returns an error with all findings of the severity `Error`, if there are any.
pub fn refuse(findings: &[Finding]) -> Result<()> {
    let bad: Vec<&Finding> = findings.iter().filter(|f| f.severity == Severity::Error).collect();
    let Some(first) = bad.first() else {
        return Ok(());
    };
    // The remedy of the first one is the hint.
    let line = |cause: &Finding| {
        if cause.remedy == first.remedy { format!("\n  {cause}") } else { format!("\n  {cause} ({})", cause.remedy) }
    };
    let lines: String = by_cause(bad.iter().copied()).iter().map(line).collect();
    Err(Error::refused(format!("{} preflight checks failed; nothing was changed:{lines}", bad.len()))
        .hint(first.remedy.clone()))
}
