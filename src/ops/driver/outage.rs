//! Notices an outage of the API early, so that a command does not wait for the time limit of each probe and connection.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use tokio::time::{Instant, timeout_at};

use super::env::Env;
use crate::cluster::facts::{Facts, gather_some, gather_without_api, observe};
use crate::cluster::state::control_plane::vitals::{Proof, Vitals};
use crate::core::error::{Error, Result};
use crate::host::{Answer, Host, Probe};
use crate::inventory::{Inventory, Node};
use crate::ops::survey::Hosts;
use crate::plan::Observations;

/// How long `status` waits for a host when etcd has no quorum.
const PATIENCE: Duration = Duration::from_secs(10);

/// The hosts of a cluster that may be down.
#[derive(Default)]
pub struct Triage {
    pub hosts: Hosts,
    /// An error for each host that is not connected.
    pub errors: Vec<Error>,
    /// The answers of the control planes and the hosts of etcd to [`Vitals::probe`].
    pub vitals: BTreeMap<String, Answer>,
}

impl Triage {
    /// Probes hosts that are connected already.
    pub async fn of(inv: &Inventory, hosts: &Hosts) -> Self {
        let probing = hosts.iter().map(|(name, host)| async move { Some((name.clone(), vitals(inv, &**host).await?)) });
        let vitals = futures::future::join_all(probing).await.into_iter().flatten().collect();
        Self { hosts: hosts.clone(), errors: Vec::new(), vitals }
    }

    /// Connects to all hosts, and probes them. Without a quorum, a host that is silent for some seconds is unreachable.
    pub async fn connect(env: &Env, inv: &Inventory) -> Self {
        let mut nodes = inv.machines();
        nodes.sort_by_cached_key(|node| inv.may_skip(&node.name));
        let connecting = nodes.iter().map(|node| async move { (node, connect(env, inv, node).await) });
        let mut pending = futures::stream::iter(connecting).buffer_unordered(env.probing.concurrency.max(1));

        let deadline = Instant::now() + PATIENCE;
        let (mut triage, mut late) = (Self::default(), Vec::from_iter(&nodes));
        loop {
            let next = if Proof::of(triage.vitals.values()) == Proof::NoQuorum {
                timeout_at(deadline, pending.next()).await.unwrap_or(None)
            } else {
                pending.next().await
            };
            let Some((node, result)) = next else { break };

            late.retain(|other| other.name != node.name);
            match result {
                Ok((host, vitals)) => {
                    triage.hosts.insert(node.name.clone(), host);
                    triage.vitals.extend(vitals.map(|answer| (node.name.clone(), answer)));
                }
                Err(error) => {
                    // Its member may run, so an unreadable answer keeps the others from proving a lost quorum.
                    if error.is_refused_login() && !inv.may_skip(&node.name) {
                        triage.vitals.insert(node.name.clone(), Answer::Absent);
                    }
                    triage.errors.push(error);
                }
            }
        }

        let message = format!("no answer within {} s", PATIENCE.as_secs());
        triage.errors.extend(late.iter().map(|node| Error::unreachable(&message).on(&node.name)));
        triage
    }

    /// Whether the API answers no control plane.
    #[must_use]
    pub fn is_outage(&self) -> bool {
        Proof::of(self.vitals.values()) != Proof::Nothing
    }

    /// The answers to these probes, and the vitals. In an outage no script runs, because most would wait for the API.
    pub async fn observe(&self, mut probes: BTreeMap<String, Vec<Probe>>, concurrency: usize) -> Result<Observations> {
        if self.is_outage() {
            probes.values_mut().for_each(|of_host| of_host.retain(|probe| !matches!(probe, Probe::Shell(..))));
        }

        let mut answers = observe(&self.hosts, &probes, concurrency).await?;
        for (name, answer) in &self.vitals {
            answers.entry(name.clone()).or_default().insert(Vitals::probe(), answer.clone());
        }
        Ok(answers)
    }

    /// The facts of the hosts that answer, and an error for each of the others.
    pub async fn gather(&self, inv: &Inventory, concurrency: usize) -> (Facts, Vec<Error>) {
        if self.is_outage() {
            gather_without_api(inv, &self.hosts, concurrency).await
        } else {
            gather_some(inv, &self.hosts, concurrency).await
        }
    }
}

async fn connect(env: &Env, inv: &Inventory, node: &Node) -> Result<(Arc<dyn Host>, Option<Answer>)> {
    let host = env.connector.connect(node).await?;
    let answer = vitals(inv, &*host).await;
    Ok((host, answer))
}

/// `None` for a worker. A failed probe has an unreadable answer, and the facts of the host show the cause.
async fn vitals(inv: &Inventory, host: &dyn Host) -> Option<Answer> {
    if inv.may_skip(host.name()) {
        return None;
    }
    Some(host.probe(&[Vitals::probe()]).await.ok().and_then(|mut answers| answers.pop()).unwrap_or(Answer::Absent))
}
