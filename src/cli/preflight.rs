//! `provision preflight`

use std::collections::BTreeMap;
use std::process::ExitCode;

use super::shared::{Global, Inputs, bundle_of, load, open_bundle, reached};
use crate::bundle::{Bundle, requests};
use crate::cluster::facts::{
    Between, Checked, Facts, Finding, Report, by_cause, capacity, check_facts, fsync_findings, glibc_findings,
    measure_fsync, reach,
};
use crate::core::error::{Error, Result};
use crate::inventory::Check;
use crate::ops::{Forecaster, planned, refuse};
use crate::plan::{Step, pull_policy_findings, space_findings, sysctl_findings};
use crate::report::Format;

pub(super) async fn preflight(inputs: &Inputs, global: &Global) -> Result<ExitCode> {
    let mut inv = load(&inputs.inventory.inventory)?;
    let bundle = match bundle_of(inputs).and_then(|path| open_bundle(&path, &inv)) {
        Err(error) if inputs.bundle.is_some() => return Err(error),
        found => found,
    };
    let machines = inv.machines();
    let hosts = reached(&mut inv, &machines, global).await?;
    let env = global.env(&inv);
    let facts = env.gather(&inv, &hosts).await?;

    let mut checked = check_facts(&inv, &facts);
    if let Ok(bundle) = &bundle {
        checked.add(Check::Glibc, glibc_findings(&inv, bundle.manifest(), &facts));
    }
    let ports = reach(&inv, &facts, Between::All, &hosts, global.hosts_at_once(&inv));
    checked.add(Check::Reach, env.announced("the test of the ports between the hosts", ports).await?);
    checked.add(Check::Sysctl, sysctl_findings(&inv, &facts));
    checked.add(Check::Images, pull_policy_findings(&inv, &facts));

    let mut fit = None;
    match bundle.as_ref().ok().map(|bundle| requests(&inv, bundle)) {
        Some(Ok(pods)) => {
            let (found, missing) = capacity(&inv, &facts, &pods);
            checked.add(Check::Capacity, missing);
            fit = Some(found);
        }
        Some(Err(error)) => eprintln!("the nodes are not checked for the resources of charts: {error}"),
        None => {}
    }

    let forecaster = Forecaster { inv: &inv, hosts: &hosts, facts: &facts, probing: env.probing };
    let of_plan = match bundle {
        Ok(_) if refuse(&checked.findings).is_err() => Err(Error::refused("other checks failed")),
        Ok(bundle) => env.announced("the list of pods to evict", check_plan(forecaster, &bundle, &mut checked)).await,
        Err(error) => Err(error),
    };
    if let Err(error) = of_plan {
        eprintln!("the space for the bundle, and drains that would lose pods, are not checked: {error}");
    }

    let latencies = env.announced("the measurement of the disks of etcd", measure_fsync(&inv, &hosts)).await;
    if !latencies.is_empty() {
        checked.add(Check::Fsync, fsync_findings(&inv, &latencies));
    }
    let latencies: BTreeMap<_, _> =
        latencies.into_iter().filter_map(|(host, latency)| Some((host, latency.ok()?))).collect();

    let Checked { checks, findings } = checked;
    if global.format == Format::Json {
        let report = serde_json::json!({
            "checks": Check::names(), "checks_run": checks, "findings": findings, "facts": facts_json(&facts),
            "capacity": fit, "fsync": latencies, "skipped": inv.selection.skipped(),
        });
        println!("{report:#}");
    } else {
        for Finding { check, host, severity, message, remedy } in by_cause(&findings) {
            let severity = format!("{severity:?}").to_lowercase();
            println!("{severity:<8} {host:<12} {:<13} {message}\n         remedy: {remedy}", check.name());
        }
        if let Some(fit) = fit.filter(|_| !inv.charts.is_empty()) {
            println!("{fit}");
        }
        if let Some((host, slowest)) = latencies.iter().max_by_key(|(_, latency)| latency.p99_us) {
            println!("the slowest disk of etcd is that of {host}: {slowest}");
        }
        println!("{} checks on {} hosts, {} findings", checks.len(), facts.hosts.len(), findings.len());
    }
    refuse(&findings)?;
    Ok(ExitCode::SUCCESS)
}

/// Checks for space that the next `apply` would lack, and for pods that it would lose when it drains nodes.
async fn check_plan(forecaster: Forecaster<'_>, bundle: &Bundle, checked: &mut Checked) -> Result<()> {
    let Forecaster { inv, hosts, facts, probing } = forecaster;
    let (steps, _) = planned(inv, bundle.manifest(), hosts, facts, probing).await?;
    let lost = lost_pods(forecaster, &steps).await?;

    checked.add(Check::Disk, space_findings(inv, bundle.manifest(), facts, &steps));
    checked.add(Check::Drain, lost);
    Ok(())
}

async fn lost_pods(forecaster: Forecaster<'_>, steps: &[Step]) -> Result<Vec<Finding>> {
    let mut report = Report::new(forecaster.inv, Check::Drain);
    let forecast = forecaster.forecast(&Vec::from_iter(steps)).await?.unwrap_or_default();

    for risk in forecast.risks.iter().filter(|risk| risk.refused) {
        for node in &risk.nodes {
            report.on(node).error(format!("the next apply drains this node, and {risk}"), &risk.remedy);
        }
    }
    Ok(report.into_findings())
}

/// The facts of each host, with the first names of two fields beside the current ones.
#[must_use]
fn facts_json(facts: &Facts) -> serde_json::Value {
    let mut all = serde_json::json!(facts.hosts);
    for host in all.as_object_mut().into_iter().flat_map(|hosts| hosts.values_mut()) {
        host["strays"] = host["unmanaged"].clone();
        host["upgrade"]["foundation"] = host["upgrade"]["immutable"].clone();
    }
    all
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use clap::Parser as _;

    use super::super::args::Cli;
    use super::*;
    use crate::action::{self, Action, Disruption};
    use crate::core::PhaseId;
    use crate::fake::{FakeCluster, FakeConnector};
    use crate::host::Connector as _;
    use crate::inventory::{Unfinished, parse};
    use crate::ops::Hosts;

    #[test]
    fn preflight_accepts_a_command_line_without_a_bundle() {
        for more in [&["-b", "bundle"][..], &[]] {
            assert!(Cli::try_parse_from([&["provision", "preflight"], more].concat()).is_ok(), "{more:?}");
        }
    }

    #[tokio::test]
    async fn pod_without_a_controller_is_a_preflight_finding_of_its_node() {
        let text = "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"first-node\"\n\
                    [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n\
                    [[hosts]]\nname = \"w1\"\naddress = \"192.0.2.2\"\nrole = \"worker\"\n";
        let inv = parse(text).unwrap().inventory;
        let cluster = FakeCluster::new(&inv.nodes(), &inv.cluster.version);
        let mut hosts = Hosts::new();
        for node in inv.nodes() {
            hosts.insert(node.name.clone(), FakeConnector(cluster.clone()).connect(&node).await.unwrap());
        }
        {
            let mut world = cluster.world();
            world.etcd.insert("cp1".into(), 1);
            world.pods.insert("web".into(), "w1".into());
            world.bare.insert("web".into());
            let cp1 = world.machines.get_mut("cp1").unwrap();
            for path in ["/usr/local/bin/kubectl", "/etc/kubernetes/admin.conf"] {
                cp1.write(path, b"", 0o700, 1);
            }
            for pod in ["etcd", "kube-apiserver"] {
                cp1.write(&format!("/etc/kubernetes/manifests/{pod}.yaml"), b"", 0o600, 1);
            }
            cp1.start("containerd.service", 1);
        }
        let drain = Action::Drain(action::Drain {
            node: "w1".into(),
            through: "cp1".into(),
            timeout_s: 1,
            grace_s: None,
            unfinished: Unfinished::Pause,
        });
        let steps = [Step {
            id: crate::plan::StepId::new(PhaseId::UpgradeWorker, "w1", "drain"),
            phase: PhaseId::UpgradeWorker,
            host: "w1".into(),
            action: drain,
            reason: String::new(),
            diff: None,
            disruption: Disruption::MovesPods,
            needs: Vec::new(),
        }];
        let facts = Facts { api_host: Some("cp1".into()), ..Facts::without_cluster(Default::default()) };
        let probing = Cli::parse_from(["provision", "preflight"]).global.env(&inv).probing;
        let found = lost_pods(Forecaster { inv: &inv, hosts: &hosts, facts: &facts, probing }, &steps).await.unwrap();
        assert!(found.len() == 1 && found[0].host == "w1", "{found:?}");
        assert!(found[0].message.ends_with("default/pod/web on w1 would stay down: it has no controller"), "{found:?}");
        assert!(refuse(&found).is_err_and(|e| e.report().contains("upgrade.drain.bare_pods = \"delete\"")));
    }
}
