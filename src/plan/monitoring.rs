//! The metrics that every control plane writes for Prometheus. Pure.

use super::desired::HostSteps;
use super::input::Input;
use crate::action;
use crate::action::Action;
use crate::cluster::state::monitoring::node_metrics::{metrics_program, metrics_service, metrics_timer};
use crate::core::PhaseId;
use crate::core::error::Result;
use crate::core::node_paths::{METRICS_FILE, METRICS_PROGRAM, METRICS_SERVICE_FILE, METRICS_TIMER_FILE};
use crate::inventory::Node;

/// The timer that writes the metrics.
pub(super) const METRICS_TIMER: &str = "provision-node-metrics.timer";
/// The unit that writes the metrics.
const SERVICE: &str = "provision-node-metrics.service";

/// The steps of one host, in the phase of its join. When the inventory turns the metrics off, they remove the timer.
pub(super) fn node_metrics(input: &Input<'_>, node: &Node, phase: PhaseId, steps: &mut HostSteps<'_>) -> Result<()> {
    if !input.inv.has_node_metrics() || !node.role.is_control_plane() {
        if input.facts.hosts.get(&node.name).is_some_and(|h| h.metrics_timer) {
            turned_off(phase, steps);
        }
        return Ok(());
    }
    let file = |path: &str, content, mode| Action::WriteFile(action::WriteFile { path: path.into(), content, mode });
    let unit = |name: &str, active| {
        Action::Unit(action::Unit { name: name.into(), enabled: true, active, started_after: Vec::new() })
    };
    let interval_s = input.inv.backup.longest_interval_s();
    let program = metrics_program(&input.inv.cluster.name, &node.name, interval_s);
    steps.add(phase, "metrics-program", file(METRICS_PROGRAM, program, 0o755), "program that writes the metrics");
    let service = file(METRICS_SERVICE_FILE, metrics_service()?, 0o644);
    steps.add(phase, "metrics-service", service, "unit that writes the metrics");
    steps.add(phase, "metrics-timer", file(METRICS_TIMER_FILE, metrics_timer()?, 0o644), "schedule of the metrics");
    // The timer starts this unit. systemd only has to load its current file.
    steps.add(phase, "metrics-service-read", unit(SERVICE, None), "systemd must load the unit for metrics");
    steps.add(phase, "metrics-schedule", unit(METRICS_TIMER, Some(true)), "Prometheus reads the metrics of this host");
    Ok(())
}

/// Removes the timer. Its file is removed last, because these steps are planned as long as it exists.
fn turned_off(phase: PhaseId, steps: &mut HostSteps<'_>) {
    let why = "the inventory turns the metrics of control planes off";
    let stop =
        action::Unit { name: METRICS_TIMER.into(), enabled: false, active: Some(false), started_after: Vec::new() };
    steps.add(phase, "metrics-schedule", Action::Unit(stop), why);
    for (what, path) in [
        ("metrics-program", METRICS_PROGRAM),
        ("metrics-service", METRICS_SERVICE_FILE),
        // Prometheus would report old values for ever.
        ("metrics-values", METRICS_FILE),
        ("metrics-timer", METRICS_TIMER_FILE),
    ] {
        steps.add(phase, what, Action::RemoveFile(action::RemoveFile { path: path.into() }), why);
    }
}

#[cfg(test)]
mod tests {
    use super::super::planner_tests::{bare, bundle, inventory};
    use super::*;
    use crate::plan::desired;

    fn ids(inv: &crate::inventory::Inventory, facts: &crate::cluster::facts::Facts) -> Result<Vec<String>> {
        let all = desired(inv, &bundle(), facts)?;
        Ok(all.into_iter().map(|step| step.id.to_string()).filter(|id| id.contains("/metrics-")).collect())
    }

    #[test]
    fn metrics_timer_is_installed_on_control_planes_and_removed_when_disabled() -> Result<()> {
        let mut inv = inventory(2, 1);
        let mut facts = bare(&inv);
        assert_eq!(ids(&inv, &facts)?, Vec::<String>::new(), "there is no monitoring");
        inv.monitoring.node_metrics = Some(true);
        let what = ["program", "service", "timer", "service-read", "schedule"];
        let of = |phase: &str| what.map(|what| format!("{phase}/metrics-{what}"));
        assert_eq!(ids(&inv, &facts)?, [of("init/cp0"), of("join-control-plane/cp1")].concat());

        // Only a host that has the timer gets steps that remove it, also when it is a worker now.
        inv.monitoring.node_metrics = None;
        for name in ["cp1", "w0"] {
            facts.hosts.entry(name.into()).or_default().metrics_timer = true;
        }
        let what = ["schedule", "program", "service", "values", "timer"];
        let of = |phase: &str| what.map(|what| format!("{phase}/metrics-{what}"));
        assert_eq!(ids(&inv, &facts)?, [of("join-control-plane/cp1"), of("join-worker/w0")].concat());
        Ok(())
    }
}
