//! Plans the renewal of all certificates of a cluster, those of components that do not work first.

use std::collections::BTreeMap;

use chrono::Utc;

use super::kubelets::due;
use super::node_state::{NodeState, read_node};
use super::planes::sorted;
use crate::action::execute::Context;
use crate::cluster::facts::Facts;
use crate::cluster::state::{Kubelet, Serving, serving_probes};
use crate::core::error::{Error, Result};
use crate::inventory::Node;
use crate::ops::certificates::health::all_are_healthy;
use crate::plan::{self, Plan, renewal_steps};

/// A renewal that is planned.
#[derive(Debug)]
pub struct PlannedRenewal {
    /// The steps. The plan has no step when nothing can be renewed: `done` has the reason.
    pub plan: Plan,
    done: Renewed,
    /// The errors of workers that get no certificate.
    refused: Vec<Error>,
    /// Why the control planes that serve are not renewed.
    blocked: Option<Error>,
}

/// The result of a renewal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Renewed {
    /// The control planes that did not serve because certificates had expired.
    pub revived: Vec<String>,
    /// The nodes whose kubelet got a new client certificate.
    pub kubelets: Vec<String>,
}

/// Plans the renewal of the certificates that kubeadm created on each control plane (not the CAs), and of expired client
/// certificates of kubelets on all connected nodes, in this order:
///
/// 1. control planes that do not serve because certificates expired;
/// 2. kubelets of workers;
/// 3. the other control planes, one after the other, while all are healthy.
///
/// Errors: `Refused` when a CA expired, or a control plane is not healthy for another reason.
pub(crate) async fn renewal(ctx: &Context, facts: &Facts) -> Result<PlannedRenewal> {
    let (states, mut refused) = read_nodes(ctx, facts).await?;
    let all = ctx.inventory.control_planes();
    refuse_ended_ca(&all, &states)?;
    let Some(first) = all.first().map(|n| n.name.as_str()) else {
        return Err(Error::invalid("the inventory has no control plane"));
    };
    let mut planes = sorted(ctx, &states).await?;
    let (mut kubelets, more) = due(ctx, facts, &states, first).await?;
    refused.extend(more);
    let mut blocked = None;
    if planes.broken.is_empty()
        && let Err(error) = all_are_healthy(ctx).await
    {
        // Workers do not wait for the control planes, but without an API they cannot be renewed.
        kubelets.retain(|host, _| all.iter().all(|n| n.name != *host));
        if !planes.serves || kubelets.is_empty() {
            return Err(error);
        }
        planes.healthy.clear();
        blocked = Some(error);
    }
    let api_host = planes.broken.first().map(|n| n.name.as_str()).or(facts.api_host.as_deref()).unwrap_or(first);
    let steps = renewal_steps(&plan::Renewal {
        inv: &ctx.inventory,
        planes: &planes,
        certificates: &states.iter().map(|(host, state)| (host.clone(), state.all.clone())).collect(),
        kubelets: &kubelets,
        signer: first,
        now_s: clock(facts, first),
        api_host,
        serving: unserved(ctx, api_host).await?,
    })?;
    let mut plan = Plan::of(&ctx.inventory.cluster.name, steps);
    plan.warnings = refused.iter().chain(&blocked).map(Error::in_short).collect();
    let done = Renewed {
        revived: planes.broken.iter().map(|n| n.name.clone()).collect(),
        kubelets: kubelets.into_iter().filter(|(_, due)| !due.is_empty()).map(|(host, _)| host).collect(),
    };
    Ok(PlannedRenewal { plan, done, refused, blocked })
}

/// The steps that renew only the client certificates of these workers, in a cluster whose API answers.
///
/// Errors (`Refused`): one of them has a certificate that the cluster did not sign for it.
pub(crate) async fn of_workers(ctx: &Context, facts: &Facts, workers: &[&String]) -> Result<Vec<plan::Step>> {
    let Some(signer) = facts.api_host.as_deref() else { return Ok(Vec::new()) };
    let mut states = BTreeMap::new();
    for name in workers {
        states.insert((*name).clone(), read_node(ctx, name, clock(facts, name)).await?);
    }
    let (kubelets, refused) = due(ctx, facts, &states, signer).await?;
    refused.into_iter().next().map_or(Ok(()), Err)?;
    renewal_steps(&plan::Renewal {
        inv: &ctx.inventory,
        planes: &plan::Planes::default(),
        certificates: &BTreeMap::new(),
        kubelets: &kubelets,
        signer,
        now_s: clock(facts, signer),
        api_host: signer,
        serving: Vec::new(),
    })
}

impl PlannedRenewal {
    /// The result, after the plan was executed.
    ///
    /// Errors: the plan failed, or something was not renewed and is not part of the plan.
    pub(crate) fn done<T>(self, executed: Result<T>) -> Result<Renewed> {
        if let Err(error) = executed {
            let other = error.host().filter(|host| !self.done.revived.iter().any(|r| r == host)).map(str::to_owned);
            return Err(match other {
                Some(host) if !self.done.revived.is_empty() => {
                    error.hint(format!("if {host} is lost for good, remove it with `provision node remove {host}`"))
                }
                _ => error,
            });
        }
        if let Some(error) = self.blocked {
            return Err(error);
        }
        if self.refused.is_empty() { Ok(self.done) } else { Err(together(self.refused)) }
    }
}

/// Combines the errors of several workers into one, with the cause of each.
fn together(mut failed: Vec<Error>) -> Error {
    if failed.len() == 1 {
        return failed.remove(0);
    }
    let lines: String = failed.iter().map(|e| format!("\n  {}", e.in_short())).collect();
    let error = Error::failed(format!("the control planes are renewed; {} kubelets are not:{lines}", failed.len()));
    let hints = failed.first().map(|e| e.hints().to_vec()).unwrap_or_default();
    hints.into_iter().fold(error, Error::hint)
}

/// The connected kubelets that have no serving certificate of the cluster's CA, or wait for another one. While the API
/// does not answer, these are all of them.
async fn unserved(ctx: &Context, api_host: &str) -> Result<Vec<Kubelet>> {
    let mut kubelets = Kubelet::all(&ctx.inventory);
    kubelets.retain(|k| ctx.hosts.contains_key(&k.node));
    if kubelets.is_empty() {
        return Ok(kubelets);
    }
    if let Some(found) = Serving::read(&ctx.host(api_host)?.probe(&serving_probes(&kubelets)).await?, &kubelets) {
        let waits =
            |k: &Kubelet| found.unserved.contains_key(&k.node) || found.approvals.iter().any(|a| a.node == k.node);
        kubelets.retain(waits);
    }
    Ok(kubelets)
}

/// The time of the clock of a host in seconds since the epoch. Without facts it is that of this machine.
fn clock(facts: &Facts, host: &str) -> i64 {
    let found = facts.hosts.get(host).map(|h| h.now_s).filter(|now| *now != 0);
    found.unwrap_or_else(|| Utc::now().timestamp())
}

/// Probes every connected node. A worker that cannot be probed does not prevent the renewal of the control planes.
async fn read_nodes(ctx: &Context, facts: &Facts) -> Result<(BTreeMap<String, NodeState>, Vec<Error>)> {
    let (mut states, mut failed) = (BTreeMap::new(), Vec::new());
    for node in ctx.inventory.nodes().into_iter().filter(|n| ctx.hosts.contains_key(&n.name)) {
        match read_node(ctx, &node.name, clock(facts, &node.name)).await {
            Ok(state) => _ = states.insert(node.name, state),
            Err(error) if node.role.is_control_plane() => return Err(error),
            Err(error) => failed.push(error),
        }
    }
    Ok((states, failed))
}

/// Refuses the renewal when a CA expired, because not even new certificates of such a CA are accepted. Only files on
/// control planes count: the file of a worker does not show which CA the cluster uses.
fn refuse_ended_ca(planes: &[Node], states: &BTreeMap<String, NodeState>) -> Result<()> {
    let mut ended = planes.iter().filter_map(|node| {
        let ca = states.get(&node.name)?.expired.iter().find(|e| e.ca)?;
        Some((&node.name, ca))
    });
    ended.next().map_or(Ok(()), |(host, ca)| {
        Err(Error::refused(format!("a CA expired: {ca}; no certificate was renewed"))
            .on(host)
            .hint("check the clock of the host first; no new certificate of an expired CA is accepted, and provision cannot replace the CA"))
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use crate::core::node_paths::{CNI_CONF, RENEWING};
    use std::sync::Arc;

    use super::*;
    use crate::core::error::{FailedCommand, Kind};
    use crate::core::{Digest, NullSink};
    use crate::engine::{Cancel, Options, RetryPolicy, execute};
    use crate::fake::{FakeCluster, FakeConnector, NodeRecord};
    use crate::host::Connector as _;

    #[tokio::test]
    async fn worker_certificate_is_renewed_while_a_control_plane_is_unhealthy() {
        let host = |name: &str, role: &str, n: u8| {
            format!("[[hosts]]\nname = \"{name}\"\naddress = \"192.0.2.{n}\"\nrole = \"{role}\"\n")
        };
        let hosts = [("cp1", 1), ("cp2", 2), ("cp3", 3)].map(|(name, n)| host(name, "control-plane", n)).concat();
        let text = format!("[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"haproxy\"\n{hosts}");
        let mut inv = crate::inventory::parse(&(text + &host("w1", "worker", 4))).unwrap().inventory;
        inv.verify.timeout_s = 0;
        let cluster = FakeCluster::new(&inv.nodes(), &inv.cluster.version);
        let mut hosts = BTreeMap::new();
        for (id, node) in (1..).zip(inv.nodes()) {
            {
                let mut world = cluster.world();
                world.nodes.insert(node.name.clone(), NodeRecord::default());
                if node.role.is_control_plane() {
                    world.etcd.insert(node.name.clone(), id);
                }
                let m = world.machines.get_mut(&node.name).unwrap();
                let mut files = vec!["/etc/systemd/system/kubelet.service", "/etc/kubernetes/kubelet.conf", CNI_CONF];
                if node.role.is_control_plane() {
                    files.extend(["/usr/local/bin/kubectl", "/usr/local/bin/etcdctl", "/etc/kubernetes/admin.conf"]);
                    let pods = ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"];
                    for pod in pods.into_iter().filter(|pod| node.name != "cp3" || *pod != "kube-scheduler") {
                        m.write(&format!("/etc/kubernetes/manifests/{pod}.yaml"), b"", 0o600, 1);
                    }
                } else {
                    files.push(RENEWING);
                }
                files.into_iter().for_each(|path| m.write(path, b"", 0o600, 1));
                m.start("containerd.service", 1);
            }
            hosts.insert(node.name.clone(), FakeConnector(cluster.clone()).connect(&node).await.unwrap());
        }
        let blob = Box::new(|_: &Digest| Err(Error::failed("no blobs here")));
        let ctx = Context::new(hosts, blob, Arc::new(inv), Arc::new(NullSink));
        let renewal = renewal(&ctx, &Facts::without_cluster(Default::default())).await.unwrap();
        let options =
            Options { retry: RetryPolicy { pauses: Vec::new() }, ..Options::new("t".into(), "certs renew", 8) };
        let executed = execute(ctx, &renewal.plan, &options, Cancel::new()).await;
        let error = renewal.done(executed).unwrap_err();
        assert!(error.kind() == Kind::Refused && error.host() == Some("cp3"), "{}", error.report());
        assert!(!cluster.world().machines["w1"].has(RENEWING), "its kubelet did not get its certificate");
    }

    #[test]
    fn error_of_several_workers_contains_the_cause_of_each_worker() {
        let failed = |host: &str, said: &str| {
            let command = FailedCommand::new("systemctl restart kubelet", "exit 1", said);
            Error::failed("failed to bring kubelet.service up").on(host).command(command).hint("journalctl -u kubelet")
        };
        let report = together(vec![failed("w1", "disk full\n"), failed("w2", "no such file\n")]).report();
        for part in ["w1: ", "disk full", "w2: ", "no such file", "Hint: journalctl -u kubelet"] {
            assert!(report.contains(part), "{part}: {report}");
        }
    }
}
