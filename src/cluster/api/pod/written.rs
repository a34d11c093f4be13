//! A pod as the API writes it. Pure.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::{ImageSource, PodImage, Requests};
use crate::bundle::thousandths;
use crate::cluster::api::meta::{Condition, Labels, Metadata};
use crate::cluster::api::placement::{NodeSelector, Placement, Toleration};
use crate::cluster::api::response::excerpt;

const TOKEN_MOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

#[derive(Deserialize)]
pub(super) struct Pod {
    metadata: Metadata,
    spec: Spec,
    #[serde(default)]
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Spec {
    node_name: String,
    restart_policy: String,
    priority: i64,
    containers: Vec<Container>,
    init_containers: Vec<Container>,
    volumes: Vec<Volume>,
    node_selector: Labels,
    affinity: Affinity,
    tolerations: Vec<Toleration>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Container {
    name: String,
    image: String,
    image_pull_policy: String,
    restart_policy: String,
    resources: Resources,
    volume_mounts: Vec<Mount>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Resources {
    requests: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Mount {
    mount_path: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Volume {
    empty_dir: Option<IgnoredAny>,
    persistent_volume_claim: Option<Claim>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Claim {
    claim_name: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Affinity {
    node_affinity: NodeAffinity,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct NodeAffinity {
    required_during_scheduling_ignored_during_execution: Option<NodeSelector>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Status {
    phase: String,
    conditions: Vec<Condition>,
    container_statuses: Vec<ContainerStatus>,
    init_container_statuses: Vec<ContainerStatus>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ContainerStatus {
    name: String,
    #[serde(rename = "imageID")]
    image_id: String,
    restart_count: u64,
    state: State,
    last_state: State,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct State {
    waiting: Option<Details>,
    running: Option<Details>,
    terminated: Option<Details>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Details {
    reason: String,
    started_at: Option<DateTime<Utc>>,
}

impl From<Pod> for super::Pod {
    fn from(Pod { metadata, spec, status }: Pod) -> Self {
        let containers = spec.init_containers.iter().chain(&spec.containers);
        let claims = spec.volumes.iter().filter_map(|volume| volume.persistent_volume_claim.as_ref());
        let mut mounts = spec.containers.iter().flat_map(|container| &container.volume_mounts);

        Self {
            is_static: metadata.annotations.contains_key("kubernetes.io/config.mirror"),
            is_deleted: metadata.deletion_timestamp.is_some(),
            has_ended: matches!(status.phase.as_str(), "Succeeded" | "Failed"),
            is_ready: status.conditions.iter().any(|condition| condition.is("Ready", "True")),
            is_permanent: !matches!(spec.restart_policy.as_str(), "Never" | "OnFailure"),
            restarted: status.container_statuses.iter().filter_map(ContainerStatus::restarted).max(),
            problem: status.problem(),
            has_local_data: spec.volumes.iter().any(|volume| volume.empty_dir.is_some()),
            has_token: mounts.any(|mount| mount.mount_path.contains(TOKEN_MOUNT)),
            claims: claims.map(|claim| claim.claim_name.clone()).collect(),
            images: containers.map(|container| status.image_of(container)).collect(),
            requests: spec.requests(),
            has_priority: spec.priority > 0,
            namespace: metadata.namespace,
            name: metadata.name,
            uid: metadata.uid,
            labels: metadata.labels,
            created: metadata.creation_timestamp.unwrap_or_default(),
            controller: metadata.owner_references.into_iter().find(|owner| owner.controller),
            node: spec.node_name,
            placement: Placement {
                node_selector: spec.node_selector,
                affinity: spec.affinity.node_affinity.required_during_scheduling_ignored_during_execution,
                tolerations: spec.tolerations,
            },
        }
    }
}

impl Spec {
    /// The sum of the containers and the sidecars, or the request of an init container where that is larger.
    fn requests(&self) -> Requests {
        let (sidecars, first): (Vec<_>, Vec<_>) =
            self.init_containers.iter().partition(|container| container.restart_policy == "Always");

        let mut all = Requests::from([("pods".to_owned(), 1000)]);
        for (name, amount) in self.containers.iter().chain(sidecars).flat_map(Container::requests) {
            let sum = all.entry(name).or_default();
            *sum = sum.saturating_add(amount);
        }
        for (name, amount) in first.into_iter().flat_map(Container::requests) {
            let most = all.entry(name).or_default();
            *most = amount.max(*most);
        }
        all
    }
}

impl Container {
    fn requests(&self) -> impl Iterator<Item = (String, u64)> {
        self.resources.requests.iter().filter_map(|(name, amount)| Some((name.clone(), thousandths(amount)?)))
    }
}

impl Status {
    fn containers(&self) -> impl Iterator<Item = &ContainerStatus> {
        self.init_container_statuses.iter().chain(&self.container_statuses)
    }

    /// The message of a container that ended may be its log, so only reasons are read.
    fn problem(&self) -> Option<String> {
        let unscheduled = self.conditions.iter().find(|condition| condition.is("PodScheduled", "False"));
        let waiting = self.containers().find_map(|container| container.state.waiting.as_ref());
        unscheduled.map(|condition| &condition.message).or(waiting.map(|state| &state.reason)).map(|why| excerpt(why))
    }

    fn image_of(&self, container: &Container) -> PodImage {
        // containerd reports `REPOSITORY@DIGEST` for an image that it pulled. `ctr images import` creates no such name,
        // or one in the repository `import-DATE`.
        let status = self.containers().find(|status| status.name == container.name);
        let was_pulled =
            status.is_some_and(|status| status.image_id.contains('@') && !status.image_id.contains("import-2"));

        let source = match container.image_pull_policy.as_str() {
            "Never" => ImageSource::NeverPulled,
            policy if policy == "Always" || was_pulled => ImageSource::Pulled,
            _ => ImageSource::Imported,
        };
        PodImage { reference: container.image.clone(), source }
    }
}

impl ContainerStatus {
    /// A container that ended with its node has the reason `Unknown`.
    fn restarted(&self) -> Option<DateTime<Utc>> {
        let has_failed = self.last_state.terminated.as_ref().is_some_and(|ended| ended.reason != "Unknown");
        self.state.running.as_ref()?.started_at.filter(|_| has_failed && self.restart_count > 1)
    }
}
