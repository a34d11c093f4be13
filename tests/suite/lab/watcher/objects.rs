//! Follows the nodes and the pods. The times are those in the objects, so a gap between two watches hides nothing.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use serde_json::Value;

use super::Shared;
use super::observation::Observation;

#[derive(Clone)]
pub struct Node {
    pub uid: String,
    pub address: String,
    pub is_control_plane: bool,
    pub is_ready: bool,
    pub is_cordoned: bool,
    /// When the condition Ready has changed last.
    transition: Option<DateTime<Utc>>,
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn time(value: &Value) -> Option<DateTime<Utc>> {
    value.as_str()?.parse().ok()
}

fn of_type<'v>(list: &'v Value, wanted: &str) -> &'v Value {
    list.as_array().into_iter().flatten().find(|one| one["type"] == wanted).unwrap_or(&Value::Null)
}

pub(super) fn follow_nodes(shared: &Shared) {
    shared.follow("/api/v1/nodes", |object, is_deleted| {
        let name = text(&object["metadata"]["name"]);
        if is_deleted {
            shared.state().nodes.remove(&name);
            return;
        }

        let ready = of_type(&object["status"]["conditions"], "Ready");
        let node = Node {
            uid: text(&object["metadata"]["uid"]),
            address: text(&of_type(&object["status"]["addresses"], "InternalIP")["address"]),
            is_control_plane: object["metadata"]["labels"].get("node-role.kubernetes.io/control-plane").is_some(),
            is_ready: ready["status"] == "True",
            is_cordoned: object["spec"]["unschedulable"] == true,
            transition: time(&ready["lastTransitionTime"]),
        };

        let before = shared.state().nodes.insert(name.clone(), node.clone());
        for (at, what) in changes(&name, before.as_ref(), &node, &text(&ready["reason"])) {
            shared.record(at, what);
        }
    });
}

fn changes(name: &str, before: Option<&Node>, now: &Node, reason: &str) -> Vec<(DateTime<Utc>, Observation)> {
    let (node, at) = (|| name.to_owned(), now.transition.unwrap_or_else(Utc::now));
    let not_ready = |reason: &str| (at, Observation::NotReady { node: node(), reason: reason.to_owned() });
    let mut changes = Vec::new();

    match before.filter(|before| before.uid == now.uid) {
        Some(before) if before.is_ready && !now.is_ready => changes.push(not_ready(reason)),
        // A restore brings an older transition back.
        Some(before) if before.is_ready && before.transition < now.transition => {
            changes.push(not_ready("between two watches"))
        }
        _ => {}
    }
    if now.is_ready && before.is_none_or(|before| !before.is_ready || before.transition < now.transition) {
        changes.push((at, Observation::Ready { node: node() }));
    }

    match (before.is_some_and(|before| before.is_cordoned), now.is_cordoned) {
        (false, true) => changes.push((Utc::now(), Observation::Cordoned { node: node() })),
        (true, false) => changes.push((Utc::now(), Observation::Uncordoned { node: node() })),
        _ => {}
    }
    changes
}

/// The target whose requests a pod answers.
fn target_of(metadata: &Value) -> Option<&str> {
    match metadata["namespace"].as_str()? {
        "watched" => metadata["labels"]["app"].as_str(),
        "kube-system" if metadata["labels"]["k8s-app"] == "kube-dns" => Some("DNS"),
        _ => None,
    }
}

/// The node of each pod of a target, by the uid of the pod.
#[derive(Default)]
struct Placement(BTreeMap<String, String>);

impl Placement {
    fn only_node(&self) -> Option<String> {
        let first = self.0.values().next()?;
        self.0.values().all(|node| node == first).then(|| first.clone())
    }

    fn update(&mut self, target: &str, pod: &Value, is_deleted: bool) -> Option<Observation> {
        let (before, uid) = (self.only_node(), text(&pod["metadata"]["uid"]));
        if is_deleted || pod["metadata"].get("deletionTimestamp").is_some() {
            self.0.remove(&uid);
        } else {
            self.0.insert(uid, text(&pod["spec"]["nodeName"]));
        }

        let node = self.only_node();
        (node != before).then(|| Observation::Confined { target: target.to_owned(), node })
    }
}

/// Records each container that starts in a pod in which it has been ready before, and each target that depends on one node.
pub(super) fn follow_pods(shared: &Shared) {
    let mut starts: BTreeMap<String, DateTime<Utc>> = BTreeMap::new();
    let mut placements: BTreeMap<String, Placement> = BTreeMap::new();

    shared.follow("/api/v1/pods?fieldSelector=spec.nodeName!%3D", |pod, is_deleted| {
        let metadata = &pod["metadata"];
        if let Some(target) = target_of(metadata)
            && let Some(change) = placements.entry(target.to_owned()).or_default().update(target, pod, is_deleted)
        {
            shared.record(Utc::now(), change);
        }

        // A static pod with another manifest is another object.
        let is_static = metadata["annotations"].get("kubernetes.io/config.mirror").is_some();
        let identity = text(&metadata[if is_static { "name" } else { "uid" }]);

        for status in pod["status"]["containerStatuses"].as_array().into_iter().flatten() {
            let container = text(&status["name"]);
            let key = format!("{identity}/{container}");
            let state = status["state"].get("running").or(status["state"].get("terminated"));
            let Some(started) = state.and_then(|state| time(&state["startedAt"])) else { continue };

            match starts.get(&key) {
                Some(before) if *before < started => {
                    let (node, namespace) = (text(&pod["spec"]["nodeName"]), text(&metadata["namespace"]));
                    shared.record(started, Observation::Restarted { node, namespace, container });
                }
                None if status["ready"] == true => {}
                _ => continue,
            }
            starts.insert(key, started);
        }
    });
}
