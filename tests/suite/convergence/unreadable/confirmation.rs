//! A probe that gets no answer after a change that has succeeded.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use provision::core::error::Result;
use provision::host::{Probe, Query};
use tokio::time::Instant;

use super::Incomplete;
use crate::support::world::{bundle, connect, execute, fresh, inventory, plan};

/// Installs a cluster while the answer of one host is incomplete, for these seconds or for ever.
async fn install(host: &str, query: Query, start: Option<&'static str>, seconds: Option<u64>) -> Result<()> {
    let inv = inventory();
    let bundle = bundle(&inv);
    let mut hosts = connect(&fresh(&inv, &bundle), &inv).await.unwrap();
    let steps = plan(&inv, &bundle, &hosts).await.unwrap();
    let end = seconds.map(|seconds| Instant::now() + Duration::from_secs(seconds));
    hosts.insert(host.into(), Arc::new(Incomplete(Arc::clone(&hosts[host]), query, start, end)));
    execute(&inv, hosts, steps).await
}

#[tokio::test(start_paused = true)]
async fn init_and_join_wait_for_a_slow_api_and_name_a_silent_one() {
    for host in ["cp1", "w1"] {
        install(host, Query::NodeState, Some("node="), Some(50)).await.unwrap();
        let error = install(host, Query::NodeState, Some("node="), None).await.unwrap_err();
        assert!(error.host() == Some(host) && error.report().contains("the API did not answer"), "{}", error.report());
    }
}

#[tokio::test(start_paused = true)]
async fn probe_that_times_out_is_not_reported_as_a_reverted_change() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let steps = plan(&inv, &bundle, &connect(&fresh(&inv, &bundle), &inv).await.unwrap()).await.unwrap();
    let changes = steps.iter().filter(|step| step.host == "cp1" && step.action.is_change());
    let queries: BTreeSet<Query> = changes
        .filter_map(|step| match step.action.spec().probes().first() {
            Some(Probe::Shell(query, _)) => Some(*query),
            _ => None,
        })
        .collect();
    let mut unconfirmed = 0;
    for query in queries {
        let report = install("cp1", query, None, None).await.unwrap_err().report();
        assert!(!report.contains("not converged"), "{query:?}: {report}");
        unconfirmed += usize::from(report.contains("failed to confirm the change") && report.contains("timed out"));
    }
    assert!(unconfirmed > 1, "{unconfirmed}");
}
