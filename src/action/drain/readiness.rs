//! Measures how ready the applications of a node are, before and after its turn.

use std::collections::BTreeMap;

use chrono::{TimeDelta, Utc};
use serde::Deserialize;
use serde_json::Value;

use crate::action::execute::context::Context;
use crate::cluster::api::{Api, ApiPath, Application, Pod, Resource, excerpt, pods_of_node};
use crate::cluster::drain::disturbed::{Entry, Record};
use crate::cluster::kubeadm::CORDONED_BY;
use crate::cluster::state::{node_objects, nodes_probe};
use crate::core::error::Result;

/// A container in a crash loop is ready for a moment after each start. It serves only when it has run for this time.
const STABLE: TimeDelta = TimeDelta::seconds(30);

fn serves(pod: &Pod) -> bool {
    pod.serves() && pod.restarted.is_none_or(|at| Utc::now().signed_duration_since(at) >= STABLE)
}

async fn pods_of_namespace(api: Api<'_>, namespace: &str) -> Result<Vec<Pod>> {
    api.list(&Resource::PODS.within(namespace).fields("status.phase!=Succeeded,status.phase!=Failed")).await
}

/// The applications that serve on the node. It also has the DaemonSets that do not, so that they block nothing later.
pub(super) async fn measure(api: Api<'_>, node: &str) -> Result<Record> {
    let pods: Vec<Pod> = api.list(&pods_of_node(node)).await?;
    let mut serving: BTreeMap<Application, usize> = BTreeMap::new();
    for pod in pods.iter().filter(|pod| pod.controller.is_some() && !pod.is_static) {
        if serves(pod) || pod.belongs_to_node() {
            *serving.entry(pod.application()).or_default() += usize::from(serves(pod));
        }
    }
    let mut entries: Vec<Entry> =
        serving.into_iter().map(|(application, here)| Entry { application, ready: here, here }).collect();

    let mut by_namespace: BTreeMap<String, Vec<&mut Entry>> = BTreeMap::new();
    for entry in entries.iter_mut().filter(|entry| !entry.is_daemon()) {
        by_namespace.entry(entry.application.namespace.clone()).or_default().push(entry);
    }
    for (namespace, entries) in by_namespace {
        let pods = pods_of_namespace(api, &namespace).await?;
        for entry in entries {
            entry.ready = pods.iter().filter(|pod| serves(pod) && entry.has(pod, node)).count();
        }
    }
    Ok(Record(entries))
}

/// An application that is less ready than before a turn.
pub(crate) struct Shortfall {
    pub(super) application: Application,
    pub(super) ready: usize,
    pub(super) needed: usize,
    /// Its pods that exist and do not serve.
    pub(super) waiting: Vec<Pod>,
}

impl Shortfall {
    /// Whether these nodes are the cause: the missing pods exist, and fail only there.
    pub(crate) fn is_caused_by(&self, nodes: &[&str]) -> bool {
        let mut placed = self.waiting.iter().filter(|pod| !pod.node.is_empty()).peekable();
        placed.peek().is_some() && placed.all(|pod| nodes.contains(&pod.node.as_str()))
    }

    pub(super) fn summary(&self) -> String {
        format!("{} has {} of {} pods ready", self.application, self.ready, self.needed)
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
    let mut pods = pods_of_namespace(api, namespace).await?;
    for entry in entries {
        let own = pods.extract_if(.., |pod| entry.has(pod, node) && !pod.is_deleted);
        let (serving, waiting): (Vec<Pod>, Vec<Pod>) = own.partition(serves);
        if serving.len() >= entry.ready {
            continue;
        }

        let needed = match entry.is_daemon() {
            true => usize::from(!waiting.is_empty() || lacks_daemons(api, &entry.application).await?),
            false => {
                let wanted = replicas(api, &entry.application).await?.unwrap_or(entry.ready);
                entry.ready.min(wanted).saturating_sub(in_other_turns(ctx, api, node, &entry.application).await?)
            }
        };
        if serving.len() < needed {
            return Ok(Some(Shortfall {
                application: entry.application.clone(),
                ready: serving.len(),
                needed,
                waiting,
            }));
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
async fn replicas(api: Api<'_>, application: &Application) -> Result<Option<usize>> {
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
