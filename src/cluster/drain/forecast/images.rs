//! Whether the nodes that get an evicted pod have its images.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use super::model::{Cause, Forecast, Outcome, Risk};
use super::scope::{Disturbed, Scope};
use super::templates::Successors;
use crate::cluster::api::{ImageSource, PodImage, excerpt, full_name};
use crate::cluster::drain::targets::Targets;
use crate::core::image::ImageName;
use crate::core::refusal::listed;
use crate::host::{Answer, Host, Probe};
use crate::inventory::{Inventory, RegistryMode};

/// How many hosts one rehearsal probes for the images that their node objects do not show.
const MOST_PROBES: usize = 32;
const REMEDY: &str = "add the image to [images] of the inventory and to the bundle, or import it on the other nodes";
const FOR_POOLS: &str = "keep the pod in the pools of its image with a nodeSelector, or add the other pools in [[images.only]] and run apply";

/// The images of one node.
struct Stock {
    names: HashSet<String>,
    is_complete: bool,
}

/// The images of the nodes that accept pods.
pub(super) struct Images<'a> {
    inv: &'a Inventory,
    hosts: &'a BTreeMap<String, Arc<dyn Host>>,
    targets: &'a Targets,
    stocks: HashMap<&'a str, Stock>,
    probed: HashSet<&'a str>,
}

impl<'a> Images<'a> {
    pub(super) fn new(
        inv: &'a Inventory,
        hosts: &'a BTreeMap<String, Arc<dyn Host>>,
        scope: &Scope,
        targets: &'a Targets,
    ) -> Self {
        let mut stocks = HashMap::new();
        for node in &targets.nodes {
            let imported = scope.imports.get(&node.metadata.name).into_iter().flatten();
            let names = node.images().chain(imported).map(|name| full_name(name)).collect();
            stocks.insert(node.metadata.name.as_str(), Stock { names, is_complete: node.reports_all_images() });
        }
        Self { inv, hosts, targets, stocks, probed: HashSet::new() }
    }

    /// Adds the applications with an image that other nodes lack, and that no node has pulled.
    pub(super) async fn evaluate(&mut self, all: &[&Disturbed<'_>], successors: &Successors, forecast: &mut Forecast) {
        let mut unknown = Vec::new();
        for disturbed in all {
            for (image, is_new) in local_images(disturbed, successors) {
                if image.source == ImageSource::Mounted && self.is_pulled(&image.reference) {
                    continue;
                }
                let Some(supply) = self.supply(disturbed, &full_name(&image.reference), is_new).await else {
                    unknown.push(disturbed.application.to_string());
                    break;
                };
                if !supply.lacking.is_empty() {
                    forecast.risks.push(self.risk(disturbed, image, &supply));
                    break;
                }
            }
        }

        if !unknown.is_empty() {
            let names = listed(unknown.iter().map(String::as_str));
            forecast.unevaluated.push(format!("whether all other nodes have the images of {names}"));
        }
    }

    /// Whether the inventory lists it for the registry, or a node has pulled from its repository. Only that leaves a name
    /// with a digest, unless the image is used by one.
    fn is_pulled(&self, reference: &str) -> bool {
        let image = ImageName::of(reference);
        let repository = image.full_repository();
        let mut of_nodes = self.targets.nodes.iter().flat_map(|node| node.images()).map(|name| ImageName::of(name));

        self.inv.images.has_artifact(&image.completed())
            || image.digest.is_none() && of_nodes.any(|own| own.digest.is_some() && own.name == repository)
    }

    /// `None` when no node is known to lack the image, and some are not known to have it. `is_new`: the running pod
    /// does not have the image, so its own node may lack it too.
    async fn supply(&mut self, disturbed: &Disturbed<'_>, image: &str, is_new: bool) -> Option<Supply<'a>> {
        let (targets, pod) = (self.targets, disturbed.newest);
        let is_allowed = targets.allowed_for(pod);

        let mut supply = Supply { lacking: Vec::new(), is_elsewhere: false };
        let mut is_known = true;
        for node in &targets.nodes {
            let name = node.metadata.name.as_str();
            if name == pod.node && !is_new || !is_allowed(node) {
                continue;
            }
            match self.has(name, image).await {
                Some(true) => supply.is_elsewhere = true,
                Some(false) => supply.lacking.push(name),
                None => is_known = false,
            }
        }
        (is_known || !supply.lacking.is_empty()).then_some(supply)
    }

    /// A node object shows an imported image up to a minute late, so the host confirms that it lacks one.
    async fn has(&mut self, node: &'a str, image: &str) -> Option<bool> {
        let stock = self.stocks.get_mut(node)?;
        if !stock.names.contains(image)
            && let Some(host) = self.hosts.get(node)
            && self.probed.len() < MOST_PROBES
            && self.probed.insert(node)
            && let Ok([Answer::Images(images)]) = host.probe(&[Probe::Images]).await.as_deref()
        {
            stock.names.extend(images.keys().map(|name| full_name(name)));
            stock.is_complete = true;
        }

        let has = stock.names.contains(image);
        (has || stock.is_complete).then_some(has)
    }

    fn risk(&self, disturbed: &Disturbed<'_>, image: &PodImage, supply: &Supply<'_>) -> Risk {
        let may_pull = image.source != ImageSource::NeverPulled && self.has_registry_for(&image.reference);
        let outcome = if supply.is_elsewhere || may_pull { Outcome::MayStayDown } else { Outcome::StaysDown };

        let pull = match image.source {
            ImageSource::NeverPulled => "its pull policy is Never",
            _ => "no registry is known to serve it",
        };
        let nodes = listed(supply.lacking.iter().copied());
        let reason = format!("the image {} is missing on {nodes}, and {pull}", excerpt(&image.reference));
        let is_of_pools = self.inv.images.is_for_other_pools(&full_name(&image.reference), None);
        disturbed.risk(outcome, Cause::Image, reason, if is_of_pools { FOR_POOLS } else { REMEDY })
    }

    fn has_registry_for(&self, reference: &str) -> bool {
        let repository = ImageName::of(reference).full_repository();
        let registry = ImageName::of(&repository).registry();
        let Inventory { runtime, platform, .. } = self.inv;

        self.inv.registry.mode != RegistryMode::Preload
            || runtime.mirrors.contains_key(registry)
            || runtime.registries.contains_key(registry)
            || platform.entries().any(|entry| entry.mirror_port.is_some())
    }
}

/// The images that no registry is known to serve, each with whether only the successor has it.
fn local_images<'a>(disturbed: &Disturbed<'a>, successors: &'a Successors) -> Vec<(&'a PodImage, bool)> {
    let new = successors.get(&disturbed.application).into_iter().flat_map(|successor| &successor.new_images);
    let running = disturbed.newest.images.iter().map(|image| (image, false));

    new.map(|image| (image, true)).chain(running).filter(|(image, _)| image.source != ImageSource::Pulled).collect()
}

/// Where an image is, among the other nodes on which its pod may run.
struct Supply<'a> {
    lacking: Vec<&'a str>,
    is_elsewhere: bool,
}
