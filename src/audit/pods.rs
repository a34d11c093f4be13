//! The evidence about the containers of all pods. They are read once, in pages.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::api::{Api, Page, Resource, WrittenPod};
use crate::core::image::ImageName;
use crate::core::refusal::listed_up_to;
use crate::host::{Answer, Probe, Query};

/// The names of these checks in the catalogues.
const CHECKS: [&str; 3] = ["privileged-host-ports", "secrets-in-environment", "images-in-several-versions"];
const SYSTEM_NAMESPACES: [&str; 3] = ["kube-system", "kube-public", "kube-node-lease"];
/// How many names the evidence lists.
const LISTED: usize = 20;

#[derive(Default)]
struct Evidence {
    low_ports: BTreeSet<String>,
    with_secrets: BTreeSet<String>,
    /// The references, by repository.
    images: BTreeMap<String, BTreeSet<String>>,
}

impl Evidence {
    fn add(&mut self, WrittenPod { metadata, spec, .. }: WrittenPod) {
        let name = format!("{}/{}", metadata.namespace, metadata.name);
        for container in spec.all_containers() {
            if !SYSTEM_NAMESPACES.contains(&metadata.namespace.as_str()) {
                let low = container.host_ports().filter(|port| *port < 1024);
                self.low_ports.extend(low.map(|port| format!("{name}:{port}")));
            }

            if container.has_secret_in_environment() {
                self.with_secrets.insert(name.clone());
            }

            let repository = ImageName::of(&container.image).name;
            self.images.entry(repository.to_owned()).or_default().insert(container.image.clone());
        }
    }
}

/// Takes the checks of all pods out of the probes of a control plane, and answers them. When the API fails they have no
/// answer, and so count as unknown.
pub async fn answer_pod_checks(api: Api<'_>, probes: &mut Vec<Probe>) -> BTreeMap<Probe, Answer> {
    let checks = CHECKS.map(|name| Query::Audit.probe(&[name]));
    let is_requested = probes.extract_if(.., |probe| checks.contains(probe)).count() > 0;

    let mut evidence = Evidence::default();
    let keep = |page: Page<WrittenPod>| page.items.into_iter().for_each(|pod| evidence.add(pod));
    if !is_requested || api.pages(&Resource::PODS.all(), keep).await.is_err() {
        return BTreeMap::new();
    }

    evidence.images.retain(|_, references| references.len() > 1);
    let lists = [evidence.low_ports, evidence.with_secrets, evidence.images.into_keys().collect()];
    let answers =
        lists.map(|names| Answer::printed(if names.is_empty() { "none".into() } else { listed_up_to(LISTED, names) }));
    checks.into_iter().zip(answers).collect()
}
