//! Plans and guards on a cluster in which one query does not answer completely.

mod confirmation;
mod listings;

use std::sync::Arc;

use async_trait::async_trait;
use provision::action::execute::Context;
use provision::action::{Action, Cordon, ResetPartial};
use provision::cluster::facts::gather;
use provision::core::error::{Kind, Result};
use provision::core::node_paths::POD_NETWORK_FILE;
use provision::core::{Blob, Digest, PhaseId};
use provision::host::{Answer, Command, FileSpec, Host, Output, Probe, Query};
use provision::ops::release_removal;
use provision::plan::{Step, release_removal_plan};
use tokio::time::Instant;

use crate::support::world::{Hosts, apply_once, bundle, connect, execute, inventory, plan, undisturbed};

/// A host whose answer to one query lacks the lines with this start. `None`: the script times out after all its output.
/// From the given time on, the answer is complete.
struct Incomplete(Arc<dyn Host>, Query, Option<&'static str>, Option<Instant>);

#[async_trait]
impl Host for Incomplete {
    fn name(&self) -> &str {
        self.0.name()
    }
    async fn probe(&self, probes: &[Probe]) -> Result<Vec<Answer>> {
        let spoiled = |(probe, answer): (&Probe, Answer)| {
            let stdout = answer.transcript().0;
            match self.2 {
                _ if !matches!(probe, Probe::Shell(query, _) if *query == self.1) => answer,
                _ if self.3.is_some_and(|end| Instant::now() >= end) => answer,
                Some(start) => {
                    Answer::printed(stdout.split_inclusive('\n').filter(|l| !l.starts_with(start)).collect::<String>())
                }
                None => Answer::Shell { code: 124, stdout: stdout.into(), stderr: String::new() },
            }
        };
        Ok(probes.iter().zip(self.0.probe(probes).await?).map(spoiled).collect())
    }
    async fn run(&self, command: &Command) -> Result<Output> {
        self.0.run(command).await
    }
    async fn write_file(&self, file: &FileSpec) -> Result<()> {
        self.0.write_file(file).await
    }
    async fn put_blob(
        &self,
        blob: &Blob,
        digest: &Digest,
        size: u64,
        sent: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<()> {
        self.0.put_blob(blob, digest, size, sent).await
    }
    fn round_trips(&self) -> u64 {
        self.0.round_trips()
    }
}

fn spoiled(hosts: &Hosts, query: Query, start: Option<&'static str>) -> Hosts {
    let mut hosts = hosts.clone();
    hosts.insert("cp1".into(), Arc::new(Incomplete(Arc::clone(&hosts["cp1"]), query, start, None)));
    hosts
}

#[tokio::test(start_paused = true)]
async fn incomplete_answer_stops_the_plan_and_only_that_of_the_hosts_state_stops_repairs() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    let hosts = connect(&fake, &inv).await.unwrap();
    for (query, field, stops_repairs) in [
        (Query::Facts, "missing_commands=", true),
        (Query::Facts, "read_only=", true),
        (Query::NodeState, "joined=", true),
        (Query::Upgrade, "mark=", true),
        (Query::NetworkPrograms, "firewall=", false),
        (Query::Resolver, "file=", false),
    ] {
        for start in [None, Some(""), Some(field)] {
            let hosts = spoiled(&hosts, query, start);
            let said = plan(&inv, &bundle, &hosts).await.unwrap_err().report();
            assert!(said.contains("cp1") && said.contains(&format!("`{}`", query.name())), "{start:?}: {said}");
            assert_eq!(gather(&inv, &hosts, 5).await.is_err(), stops_repairs, "{query:?} {start:?}");
        }
    }
    let said = plan(&inv, &bundle, &spoiled(&hosts, Query::Upgrade, Some("addons="))).await.unwrap_err().report();
    assert!(said.contains("failed to read the configuration of the cluster"), "{said}");
    let facts = gather(&inv, &spoiled(&hosts, Query::Certs, None), 5).await.unwrap();
    assert!(facts.hosts["cp1"].certificates.unreadable.is_some());
}

#[tokio::test(start_paused = true)]
async fn fact_that_is_not_a_number_stops_the_plan_and_no_repair() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    let hosts = connect(&fake, &inv).await.unwrap();
    let says = |line: &str| fake.world().machines.get_mut("w1").unwrap().site = format!("{line}\n");
    for line in ["swap=", "swap=-1", "swap=one", "memory_mib=8G", "disk_free_mib=", "cpus=x", "clock_step_ms=x"] {
        says(line);
        let said = plan(&inv, &bundle, &hosts).await.unwrap_err().report();
        let key = line.split_once('=').unwrap().0;
        assert!(said.contains("w1") && said.contains(&format!("invalid `{key}`")), "{line}: {said}");
        gather(&inv, &hosts, 5).await.unwrap();
    }
    for line in ["cpus=", "swap=      0"] {
        says(line);
        plan(&inv, &bundle, &hosts).await.unwrap();
    }
}

#[test]
fn removal_of_a_release_knows_lists_snapshots_and_a_pod_network_without_a_record() {
    let (inv, release) = (inventory(), "shop/old".parse().unwrap());
    let removal = |objects: &str| release_removal_plan(&inv, "cp1", &release, &format!("ours\n{objects}"), &[]);
    let claim =
        "{ kind: PersistentVolumeClaim, metadata: { name: a, annotations: { helm.sh/resource-policy: keep } } }";
    let snapshot = "{ apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshot, metadata: { name: a } }";
    let list = format!("{{ kind: List, items: [{claim}] }}");
    for (objects, wanted) in [
        (claim, "keeps: the volume claim shop/a"),
        (list.as_str(), "DELETES: the volume claim shop/a"),
        (snapshot, "DELETES: the volume snapshot shop/a"),
    ] {
        let said = removal(objects).unwrap().unwrap().steps.remove(0).diff.unwrap();
        assert!(said.starts_with(wanted), "{objects}: {said}");
    }
    let error = removal("{ kind: DaemonSet, spec: { template: { spec: { hostNetwork: true } } } }").unwrap_err();
    assert!(error.kind() == Kind::Refused && error.to_string().contains("which release is the pod network"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn release_is_not_removed_while_a_record_of_the_pod_network_is_unreadable() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    fake.world().releases.insert("shop/old".into(), String::new());
    let hosts = connect(&fake, &inv).await.unwrap();
    let (ctx, facts) = (Context::for_probes(&hosts, &inv), gather(&inv, &hosts, 5).await.unwrap());
    let release = "shop/old".parse().unwrap();
    for host in ["cp3", "cp1"] {
        for record in [&b""[..], b"\xff\n", b"own\nshop/\n"] {
            fake.world().machines.get_mut(host).unwrap().write(POD_NETWORK_FILE, record, 0o644, 1);
            let error = release_removal(&ctx, &facts, &release).await.unwrap_err();
            assert_eq!((error.kind(), error.host()), (Kind::Refused, Some(host)), "{}", error.report());
        }
    }
    assert!(plan(&inv, &bundle, &hosts).await.unwrap_err().to_string().contains("record of the pod network"));
    // The remedy of the error.
    fake.world().machines.values_mut().for_each(|machine| drop(machine.files.remove(POD_NETWORK_FILE)));
    apply_once(&fake, &inv, &bundle).await.unwrap();
    assert!(release_removal(&ctx, &facts, &release).await.unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn node_is_neither_cordoned_nor_cleared_when_the_check_before_it_cannot_read() {
    let inv = inventory();
    let fake = undisturbed(&inv, &bundle(&inv)).await;
    let hosts = connect(&fake, &inv).await.unwrap();
    let cordon = Cordon { node: "w1".into(), through: "cp1".into(), version: "v1.36.3".into() };
    let clear = ResetPartial { node: "cp1".into(), control_plane: true, keeps: Vec::new() };
    for (query, action, why) in [
        (Query::Nodes, Action::Cordon(cordon), "w1 is not cordoned"),
        (Query::NodeState, Action::ResetPartial(clear), "nothing was removed"),
    ] {
        let step = Step::new(PhaseId::Addons, "cp1", "step", action, "a test");
        let said = execute(&inv, spoiled(&hosts, query, None), vec![step]).await.unwrap_err().report();
        assert!(said.contains(why), "{said}");
    }
    let world = fake.world();
    assert!(!world.nodes["w1"].unschedulable && world.machines["cp1"].has("/etc/kubernetes/admin.conf"));
}
