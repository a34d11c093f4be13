//! The metrics that a control plane writes itself, for the textfile collector of node_exporter: the program and its
//! units. Pure.

use serde_json::json;

use crate::cluster::state::files::render::render;
use crate::core::error::Result;
use crate::core::escape::{prometheus_label, shell_quote};
use crate::core::metrics::METRICS;
use crate::core::node_paths::{METRICS_DIR, METRICS_PROGRAM};

/// The program of the control plane `node`. `backup_interval_s` is the longest time between two scheduled backups; 0
/// without a schedule.
#[must_use]
pub fn metrics_program(cluster: &str, node: &str, backup_interval_s: u64) -> String {
    let help: Vec<String> = METRICS.iter().map(|m| format!("{} {}.", m.name, m.help)).collect();
    format!(
        "#!/bin/sh\n# Written by provision\ncluster={} host={} interval={backup_interval_s}\nhelp='{}'\n\
         {}{}certs() {{\n{}}}\n{}",
        shell_quote(&prometheus_label(cluster)),
        shell_quote(&prometheus_label(node)),
        help.join("\n"),
        include_str!("../etcd/access.sh"),
        include_str!("../certificates/kubeconfigs.sh"),
        include_str!("../certificates/certs.sh"),
        include_str!("node_metrics.sh"),
    )
}

/// The unit that writes the metrics once.
pub fn metrics_service() -> Result<String> {
    render("provision-node-metrics.service", json!({ "program": METRICS_PROGRAM, "dir": METRICS_DIR }))
}

/// The timer of [`metrics_service`].
pub fn metrics_timer() -> Result<String> {
    render("provision-node-metrics.timer", json!({}))
}
