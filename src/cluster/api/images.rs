//! The images that pods and controllers name.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::client::Api;
use super::node::Node;
use super::path::Resource;
use super::pod::PodSpec;
use super::response::Page;
use crate::core::error::Result;
use crate::core::image::ImageName;

/// ReplicaSets are omitted, because one without pods is an earlier revision of a Deployment.
const WITH_IMAGES: [Resource<'_>; 7] = [
    Resource::PODS,
    Resource::DEPLOYMENTS,
    Resource::DAEMON_SETS,
    Resource::STATEFUL_SETS,
    Resource::JOBS,
    Resource::CRON_JOBS,
    Resource::REPLICATION_CONTROLLERS,
];

/// A pod, or an object with a template.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Object {
    spec: Spec,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Spec {
    #[serde(alias = "jobTemplate")]
    template: Option<Box<Object>>,
    #[serde(flatten)]
    pod: PodSpec,
}

impl Object {
    fn into_pod_spec(self) -> PodSpec {
        match self.spec.template {
            Some(template) => template.into_pod_spec(),
            None => self.spec.pod,
        }
    }
}

/// The images of the cluster's pods and controllers, each with its [`full_name`].
#[derive(Default)]
pub struct NamedImages {
    pub all: BTreeSet<String>,
    /// Those of the selected images that a pod may need on a node, also one that a controller creates later.
    pub by_node: BTreeMap<String, BTreeSet<String>>,
}

impl NamedImages {
    fn add(&mut self, spec: PodSpec, nodes: &[Node], is_selected: impl Fn(&str) -> bool) {
        let of_containers = spec.all_containers().map(|container| &container.image);
        let images: Vec<String> = of_containers
            .chain(spec.mounted_images().map(|image| &image.reference))
            .map(|name| full_name(name))
            .collect();
        let selected: Vec<String> = images.iter().filter(|image| is_selected(image)).cloned().collect();
        self.all.extend(images);
        if selected.is_empty() {
            return;
        }

        let placement = spec.into_placement();
        for node in nodes.iter().filter(|node| placement.allows_when_healthy(&node.metadata, &node.spec.taints)) {
            self.by_node.entry(node.metadata.name.clone()).or_default().extend(selected.iter().cloned());
        }
    }
}

/// Reads the specification of each pod, and that in the template of each controller.
pub async fn named_images(
    api: Api<'_>,
    nodes: &[Node],
    is_selected: impl Fn(&str) -> bool + Sync,
) -> Result<NamedImages> {
    let mut named = NamedImages::default();
    for resource in WITH_IMAGES {
        let keep = |page: Page<Object>| {
            page.items.into_iter().for_each(|object| named.add(object.into_pod_spec(), nodes, &is_selected));
        };
        api.pages(&resource.all(), keep).await?;
    }
    Ok(named)
}

/// The name that containerd has for the reference in a pod, or the digest when the reference has one.
#[must_use]
pub fn full_name(reference: &str) -> String {
    let image = ImageName::of(reference);
    image.digest.map_or_else(|| image.completed(), str::to_owned)
}
