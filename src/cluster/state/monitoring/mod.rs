//! The metrics that hosts write for Prometheus.

pub mod node_metrics;
