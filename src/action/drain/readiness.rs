//! Measures how ready the applications of a node are, before and after its turn.

use std::collections::{BTreeMap, BTreeSet};

use chrono::Utc;
use serde::Deserialize;
use serde_json::Value;

use crate::action::execute::context::Context;
use crate::cluster::api::{Api, ApiPath, Application, Pod, Resource, excerpt, pods_of_namespace, pods_of_node};
use crate::cluster::drain::budgets::Budgets;
use crate::cluster::drain::disturbed::{Entry, Record};
use crate::cluster::drain::rules::Rules;
use crate::cluster::drain::workloads::workloads;
use crate::cluster::kubeadm::CORDONED_BY;
use crate::cluster::state::{node_objects, nodes_probe};
use crate::core::error::Result;
use crate::core::escape::shell_quote;
use crate::inventory::Inventory;

/// Any change of a workload ends the back-off of its controller.
const RETRY: &str = "annotate --overwrite deployments,statefulsets --all retried=$(date +%s)";
/// A node can write its own record, so it must not be able to prolong a wait without limit.
const LONGEST_MIN_READY_S: u64 = 3600;

fn serves(pod: &Pod) -> bool {
    pod.is_available(0, Utc::now())
}

/// The applications that serve on the node. It also has the DaemonSets that do not, so that they block nothing later.
pub(super) async fn measure(api: Api<'_>, inv: &Inventory, node: &str) -> Result<Record> {
    let pods: Vec<Pod> = api.list(&pods_of_node(node)).await?;
    let mut serving: BTreeMap<Application, usize> = BTreeMap::new();
    for pod in pods.iter().filter(|pod| pod.controller.is_some() && !pod.is_static) {
        if serves(pod) || pod.belongs_to_node() {
            *serving.entry(pod.application()).or_default() += usize::from(serves(pod));
        }
    }

    let serving_pods: Vec<&Pod> = pods.iter().filter(|pod| serves(pod)).collect();
    let workloads = workloads(api, &serving_pods).await?;
    let entry = |(application, here): (Application, usize)| {
        let min_ready_s = workloads.get(&application).map_or(0, |workload| workload.min_ready_s);
        Entry { application, ready: here, here, min_ready_s, is_guarded: false }
    };
    let mut entries: Vec<Entry> = serving.into_iter().map(entry).collect();

    let mut by_namespace: BTreeMap<String, Vec<&mut Entry>> = BTreeMap::new();
    for entry in entries.iter_mut().filter(|entry| !entry.is_daemon()) {
        by_namespace.entry(entry.application.namespace.clone()).or_default().push(entry);
    }
    for (namespace, entries) in by_namespace {
        let pods: Vec<Pod> = api.list(&pods_of_namespace(&namespace)).await?;
        for entry in entries {
            // A released pod and its successor are one replica.
            let counts = |pod: &&Pod| serves(pod) && entry.has(pod, node) && !pod.is_released;
            entry.ready = pods.iter().filter(counts).count().max(1);
        }
    }

    let mut record = Record(entries);
    record.include(guarded(api, inv, &pods).await?, true);
    Ok(record)
}

/// The applications of operators whose pods are never restarted, and have a budget.
async fn guarded(api: Api<'_>, inv: &Inventory, pods: &[Pod]) -> Result<Record> {
    let own: Vec<&Pod> =
        pods.iter().filter(|pod| pod.is_evicted() && pod.has_operator() && !pod.is_permanent).collect();
    let namespaces: BTreeSet<&str> = own.iter().map(|pod| pod.namespace.as_str()).collect();
    let budgets = Budgets::read(api, &Rules::of(inv), &namespaces, pods).await?;

    let entry =
        |pod: &&Pod| Entry { application: pod.application(), ready: 0, here: 0, min_ready_s: 0, is_guarded: true };
    Ok(Record(own.iter().filter(|pod| budgets.of(pod).is_some()).map(entry).collect()))
}

/// The longest period that one of these pods declares for what it does now: it terminates, starts, or has just become
/// ready. A pod that fails or has no node gets no further time.
pub(crate) fn declared_s(pods: &[&Pod], min_ready_s: u64) -> u64 {
    let period = |pod: &&Pod| {
        if pod.is_deleted {
            pod.grace_s
        } else if pod.node.is_empty() || pod.is_failing || pod.is_available(min_ready_s, Utc::now()) {
            0
        } else {
            pod.start_s.saturating_add(min_ready_s)
        }
    };
    pods.iter().map(period).max().unwrap_or(0)
}

/// An application that is less ready than before a turn.
pub(crate) struct Shortfall {
    pub(super) application: Application,
    pub(super) ready: usize,
    pub(super) needed: usize,
    /// Its pods that exist and do not serve.
    pub(super) waiting: Vec<Pod>,
    /// How long they declare that they may need.
    pub(super) declared_s: u64,
}

impl Shortfall {
    /// Whether there is evidence against these nodes: the missing pods are only there, and crash or do not start. A pod
    /// that runs and is not ready may only be slow.
    pub(crate) fn is_caused_by(&self, nodes: &[&str]) -> bool {
        let placed: Vec<&Pod> = self.waiting.iter().filter(|pod| !pod.node.is_empty()).collect();
        placed.iter().all(|pod| nodes.contains(&pod.node.as_str()))
            && placed.iter().any(|pod| pod.is_failing || !pod.has_started)
    }

    pub(super) fn summary(&self) -> String {
        format!("{} has {} of {} pods ready", self.application, self.ready, self.needed)
    }

    /// The hint for a controller whose new pods were refused.
    pub(super) fn how_to_retry(&self) -> String {
        let namespace = shell_quote(&self.application.namespace);
        format!(
            "controllers retry a refused pod after up to 17 minutes, or at once after `kubectl -n {namespace} {RETRY}`"
        )
    }
}

/// The first of these applications of one namespace that is not back.
pub(super) async fn shortfall(
    ctx: &Context,
    api: Api<'_>,
    node: &str,
    namespace: &str,
    entries: &[&Entry],
) -> Result<Option<Shortfall>> {
    let mut pods: Vec<Pod> = api.list(&pods_of_namespace(namespace)).await?;
    for entry in entries.iter().filter(|entry| !entry.is_daemon()) {
        let own: Vec<&Pod> = pods.iter().filter(|pod| entry.has(pod, node)).collect();
        ctx.turns().outages.observe(&entry.application, &own);
    }

    for entry in entries {
        let min_ready_s = entry.min_ready_s.min(LONGEST_MIN_READY_S);
        let own = pods.extract_if(.., |pod| entry.has(pod, node) && !pod.is_deleted);
        let (serving, waiting): (Vec<Pod>, Vec<Pod>) = own.partition(|pod| pod.is_available(min_ready_s, Utc::now()));
        if serving.len() >= entry.ready {
            continue;
        }

        let needed = match entry.is_daemon() {
            true => usize::from(!waiting.is_empty() || lacks_daemons(api, &entry.application).await?),
            false => {
                let wanted = replicas(api, &entry.application).await?.unwrap_or(entry.ready);
                if wanted == 0 {
                    ctx.turns().outages.forget(&entry.application);
                }
                entry.ready.min(wanted).saturating_sub(in_other_turns(ctx, api, node, &entry.application).await?)
            }
        };
        if serving.len() < needed {
            let declared_s = declared_s(&Vec::from_iter(&waiting), min_ready_s);
            let application = entry.application.clone();
            return Ok(Some(Shortfall { application, ready: serving.len(), needed, waiting, declared_s }));
        }
    }
    Ok(None)
}

/// The pods of the other nodes of a wave, as long as these are away. The last turn that ends waits for all.
/// A node can write its own annotations, so only the records of this run count.
async fn in_other_turns(ctx: &Context, api: Api<'_>, node: &str, application: &Application) -> Result<usize> {
    let nodes = node_objects(&api.probe(nodes_probe()).await?)?;
    let away = nodes.iter().filter(|other| other.name != node && other.marks.contains_key(CORDONED_BY));

    let turns = ctx.turns();
    let entries = away.filter_map(|other| turns.records.get(&other.name)?.entry(application));
    Ok(entries.fold(0, |sum, entry| sum.saturating_add(entry.here)))
}

/// Whether a DaemonSet fails to create a pod. Otherwise it was deleted, or no longer selects the node.
async fn lacks_daemons(api: Api<'_>, application: &Application) -> Result<bool> {
    let object: Option<Value> =
        api.get(&Resource::DAEMON_SETS.within(&application.namespace).join(&application.name)).await?;
    let status = &object.unwrap_or_default()["status"];
    Ok(status["currentNumberScheduled"].as_u64() < status["desiredNumberScheduled"].as_u64())
}

#[derive(Deserialize)]
struct Discovery {
    resources: Vec<Discovered>,
}

#[derive(Deserialize)]
struct Discovered {
    name: String,
    kind: String,
}

#[derive(Deserialize)]
struct Scale {
    spec: ScaleSpec,
}

#[derive(Deserialize)]
struct ScaleSpec {
    #[serde(default)]
    replicas: usize,
}

/// The number of pods that its owner wants now: 0 when it is deleted, and `None` when its kind has no such number.
pub(super) async fn replicas(api: Api<'_>, application: &Application) -> Result<Option<usize>> {
    let Application { namespace, kind, name, api_version } = application;
    let plural = if api_version == "apps/v1" {
        format!("{}s", kind.to_lowercase())
    } else {
        let group: Option<Discovery> = api.get(&ApiPath::of_group(api_version)).await?;
        let mut resources = group.into_iter().flat_map(|group| group.resources);
        let Some(resource) = resources.find(|one| one.kind == *kind && !one.name.contains('/')) else {
            return Ok(None);
        };
        resource.name
    };

    let collection = Resource { api_version, plural: &plural };
    if let Some(Scale { spec }) = api.get(&collection.within(namespace).join(name).join("scale")).await? {
        return Ok(Some(spec.replicas));
    }

    // The owner of a pod may be any object, also a Secret, which must not be read.
    if api_version == "v1" {
        return Ok((kind == "ReplicationController").then_some(0));
    }
    for path in [collection.within(namespace), collection.all()] {
        if api.get::<Value>(&path.join(name)).await?.is_some() {
            return Ok(None);
        }
    }
    Ok(Some(0))
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Event {
    involved_object: Involved,
    reason: String,
    message: String,
    last_timestamp: Option<String>,
    event_time: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Involved {
    name: String,
}

/// The last warning about the waiting pods of an application, or about its controllers.
pub(super) async fn last_event(api: Api<'_>, shortfall: &Shortfall) -> Result<Option<String>> {
    let Application { namespace, name, .. } = &shortfall.application;
    let events: Vec<Event> = api.list(&Resource::EVENTS.within(namespace).fields("type=Warning")).await?;

    let concerns = |event: &&Event| {
        let object = &event.involved_object.name;
        let is_controller = object == name || object.rsplit_once('-').is_some_and(|(owner, _)| owner == name);
        is_controller || shortfall.waiting.iter().any(|pod| pod.name == *object)
    };
    let last =
        events.iter().filter(concerns).max_by_key(|event| event.last_timestamp.as_ref().or(event.event_time.as_ref()));
    Ok(last.map(|event| excerpt(&format!("{}: {}", event.reason, event.message))))
}
