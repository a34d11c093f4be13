//! What keeps pods from starting although the nodes are Ready.

use super::input::StatusInput;
use crate::cluster::api::{Api, dead_api_services, dead_webhooks, excerpt, full_name};
use crate::core::node_paths::CONTAINERD_CONFIG;
use crate::host::{Answer, Probe};

/// The taints with which Kubernetes marks a condition of a node, and the name of that condition.
const CONDITIONS: [(&str, &str); 4] = [
    ("node.kubernetes.io/disk-pressure:", "DiskPressure"),
    ("node.kubernetes.io/memory-pressure:", "MemoryPressure"),
    ("node.kubernetes.io/pid-pressure:", "PIDPressure"),
    ("node.kubernetes.io/network-unavailable:", "NetworkUnavailable"),
];

/// The probes of a node for [`obstacles`].
pub(super) fn sandbox_probes() -> [Probe; 2] {
    [Probe::Content(CONTAINERD_CONFIG.into()), Probe::Images]
}

/// Why the node refuses new pods.
pub(super) fn obstacles(seen: &StatusInput<'_>, node: &str) -> Vec<String> {
    let taints = seen.node_objects().iter().find(|object| object.name == node).map_or(&[][..], |object| &object.taints);
    let present = CONDITIONS.iter().filter(|(key, _)| taints.iter().any(|taint| taint.starts_with(key)));

    present.map(|(_, name)| format!("refuses new pods: {name}")).chain(missing_sandbox(seen, node)).collect()
}

fn missing_sandbox(seen: &StatusInput<'_>, node: &str) -> Option<String> {
    let answers = seen.answers.get(node)?;
    let [Some(Answer::File(config)), Some(images)] = sandbox_probes().map(|probe| answers.get(&probe)) else {
        return None;
    };
    let Answer::Images(images) = images else { return Some("its images are unknown".to_owned()) };

    let config = String::from_utf8_lossy(config.content.as_ref()?);
    let mut settings = config.lines().filter_map(|line| line.split_once('='));
    let (_, value) = settings.find(|(key, _)| matches!(key.trim(), "sandbox" | "sandbox_image"))?;
    let image = value.trim().trim_matches(['"', '\'']);

    let wanted = full_name(image);
    let is_present = images.iter().any(|(name, digest)| *name == wanted || *digest == wanted);
    (!is_present).then(|| format!("cannot start pods without the image {}: run `provision apply`", excerpt(image)))
}

/// The webhooks and API services that do not answer, as sentences.
pub async fn dead_extensions(api: Api<'_>) -> Vec<String> {
    let (webhooks, services) = futures::join!(dead_webhooks(api), dead_api_services(api));
    let sentences =
        [webhooks, services].map(|read| read.unwrap_or_else(|error| vec![format!("unknown: {}", error.in_short())]));
    sentences.concat()
}
