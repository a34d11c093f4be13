//! How a saved plan differs from the plan that the same command creates now. Each function names the differences. Pure.

use std::collections::BTreeSet;

use super::model::{Plan, Step};
use crate::action::Action;
use crate::core::Digest;

/// The differences that are known before a host is contacted.
#[must_use]
pub fn other_inputs(saved: &Plan, now: &Plan) -> Vec<String> {
    let (Some(then), Some(subject)) = (&saved.subject, &now.subject) else { return vec!["provision itself".into()] };
    let program = |plan: &Plan| (plan.format_version, plan.inputs.tool.clone());
    let all = [
        (saved.cluster != now.cluster, format!("the cluster (the plan is for {})", saved.cluster)),
        (
            (&then.command, &then.arguments) != (&subject.command, &subject.arguments),
            format!("the command (the plan is for `{}`)", then.command_line()),
        ),
        (program(saved) != program(now) || then.build != subject.build, "provision itself".into()),
        (saved.inputs.inventory != now.inputs.inventory, "the inventory or one of its files".into()),
        (saved.inputs.bundle != now.inputs.bundle, "the bundle".into()),
    ];
    all.into_iter().filter_map(|(differs, what)| differs.then_some(what)).collect()
}

/// The hosts that are other machines now. With `same_ca`, another CA counts too: a change that has begun may create or
/// replace it.
#[must_use]
pub fn other_hosts(saved: &Plan, now: &Plan, same_ca: bool) -> Vec<String> {
    let (Some(then), Some(now)) = (&saved.subject, &now.subject) else { return vec!["the hosts".into()] };
    let unknown = Digest::of(b"");
    let is_other = |name: &&String| match (then.hosts.get(*name), now.hosts.get(*name)) {
        (Some(a), Some(b)) => {
            a.address != b.address
                || a.machine.as_ref().zip(b.machine.as_ref()).is_some_and(|(a, b)| a != b || *a == unknown)
        }
        _ => true,
    };
    let names: BTreeSet<&String> = then.hosts.keys().chain(now.hosts.keys()).collect();
    let hosts = names.into_iter().filter(is_other).map(|name| format!("the machine of host {name}"));
    hosts.chain((same_ca && then.ca != now.ca).then(|| "the cluster's CA".into())).collect()
}

/// The differences in the state of the hosts, and in all that approvers read.
#[must_use]
pub fn other_content(saved: &Plan, now: &Plan) -> Vec<String> {
    let (a, b) = (&saved.inputs.hosts, &now.inputs.hosts);
    let names: BTreeSet<&String> = a.keys().chain(b.keys()).collect();
    let hosts: Vec<String> =
        names.into_iter().filter(|n| a.get(*n) != b.get(*n)).map(|n| format!("host {n}")).collect();
    if !hosts.is_empty() {
        return hosts;
    }
    let steps = |plan: &Plan| [&plan.steps, &plan.later].map(|all| all.iter().map(timeless).collect::<Vec<_>>());
    let all = [
        (steps(saved) != steps(now), "the steps"),
        (warnings(saved) != warnings(now), "the warnings"),
        (saved.drift != now.drift, "the differences that no step changes"),
    ];
    all.into_iter().filter(|(differs, _)| *differs).map(|(_, what)| what.into()).collect()
}

fn timeless(step: &Step) -> Step {
    let mut step = step.clone();
    if let Action::SignKubeletCertificates(sign) = &mut step.action {
        sign.now_s = 0;
    }
    step
}

/// The warnings, with those about a host in the form `HOST: TEXT` without their numbers: these are measured, like the
/// offset of a clock or the free space, and differ in every run.
fn warnings(plan: &Plan) -> Vec<String> {
    let is_host = |name: &str| plan.subject.as_ref().is_some_and(|subject| subject.hosts.contains_key(name));
    let stable = |warning: &String| match warning.split_once(": ") {
        Some((host, text)) if is_host(host) => format!("{host}: {}", text.replace(|c: char| c.is_ascii_digit(), "")),
        _ => warning.clone(),
    };
    plan.warnings.iter().map(stable).collect()
}
