//! A pod as the API writes it. Pure.

use serde::Deserialize;

use super::RELEASED;
use super::spec::PodSpec;
use super::status::Status;
use crate::cluster::api::meta::{Metadata, Owner};

#[derive(Deserialize)]
pub(crate) struct WrittenPod {
    pub metadata: Metadata,
    pub spec: PodSpec,
    #[serde(default)]
    pub status: Status,
}

impl From<WrittenPod> for super::Pod {
    fn from(WrittenPod { metadata, spec, status }: WrittenPod) -> Self {
        let is_released = metadata.labels.contains_key(RELEASED);
        let is_controller = |owner: &Owner| owner.controller || is_released && owner.is("ReplicaSet.apps");

        Self {
            is_released,
            is_static: metadata.annotations.contains_key("kubernetes.io/config.mirror"),
            is_deleted: metadata.deletion_timestamp.is_some(),
            has_ended: status.has_ended(),
            is_pending: status.is_pending(),
            running_since: status.running_since(),
            is_ready: status.is_ready(),
            ready_since: status.ready_since(),
            unready_since: status.unready_since(),
            is_unschedulable: status.is_unschedulable(),
            is_failing: status.is_failing(),
            has_started: status.has_started(),
            restarted: status.restarted(),
            problem: status.problem(),
            images: spec
                .all_containers()
                .map(|container| status.image_of(container))
                .chain(spec.mounted_images().map(Into::into))
                .collect(),
            is_permanent: !matches!(spec.restart_policy.as_str(), "Never" | "OnFailure"),
            start_s: spec.start_s(),
            delay_s: spec.delay_s(),
            grace_s: u64::try_from(spec.termination_grace_period_seconds).unwrap_or(0),
            deadline_s: spec.active_deadline_seconds,
            has_local_data: spec.has_local_data(),
            host_paths: spec.writable_host_paths(),
            has_host_ports: spec.has_host_ports(),
            avoids_replicas: spec.avoids(&metadata.labels),
            spreads: spec.spreads(&metadata.labels),
            references: spec.references(),
            has_token: spec.has_token(),
            claims: spec.claims(),
            requests: spec.requests(),
            has_priority: spec.priority > 0,
            namespace: metadata.namespace,
            name: metadata.name,
            uid: metadata.uid,
            labels: metadata.labels,
            created: metadata.creation_timestamp.unwrap_or_default(),
            controller: metadata.owner_references.into_iter().find(is_controller),
            node: spec.node_name.clone(),
            placement: spec.into_placement(),
        }
    }
}
