//! `[platform]`: the components of a production cluster, from the catalogue.
//!
//! Each component becomes a chart as in `[[charts]]`, so everything that reads an inventory handles it like one.

use std::collections::BTreeMap;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::catalog::{CatalogEntry, catalog};
use super::declared::Leftovers;
use super::layers::{Components, PlatformComponent};

/// `[platform]`: what runs on the cluster besides Kubernetes. `provision catalog list` shows the components.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Platform {
    /// A directory with your own components, relative to the inventory. Its file `NAME.toml` defines the component
    /// NAME, and replaces a built-in one of that name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub catalog: Option<PathBuf>,
    /// The components of `catalog` that the inventory names. They are read when the inventory is loaded.
    #[serde(skip_deserializing, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(skip)]
    pub(in crate::inventory) own: BTreeMap<String, CatalogEntry>,
    /// The pod network. `[cni] plugin` is then "none".
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cni: Option<Components>,
    /// Issues certificates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificates: Option<Components>,
    /// Copies secrets from an external store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secrets: Option<Components>,
    /// Snapshots of volumes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshots: Option<Components>,
    /// Volumes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage: Option<Components>,
    /// Addresses for Services of the type LoadBalancer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load_balancer: Option<Components>,
    /// Routes HTTP requests to Services.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ingress: Option<Components>,
    /// Encrypts the traffic between pods, and controls who may connect to whom.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mesh: Option<Components>,
    /// The metrics for `kubectl top` and autoscaling.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metrics: Option<Components>,
    /// Scales workloads by events.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub autoscaling: Option<Components>,
    /// Stores metrics, shows them, and sends alerts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub monitoring: Option<Components>,
    /// Sends logs to the site's log system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logging: Option<Components>,
    /// Checks objects against the site's rules.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy: Option<Components>,
    /// Reports suspicious processes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub runtime_security: Option<Components>,
    /// Logs in people with the site's directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub identity: Option<Components>,
    /// Backups of objects and volumes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<Components>,
    /// Stores the images of applications, or passes them between nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub registry: Option<Components>,
    /// Installs applications from git repositories.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gitops: Option<Components>,
    /// Components of your own catalogue that belong to no other layer. They are installed last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub other: Option<Components>,
    /// Namespaces whose pods reach only DNS and the API, until other network policies allow more.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub isolated_namespaces: Vec<String>,
}

impl Platform {
    /// The component of this name in the inventory's own catalogue, or else in the built-in one.
    pub(in crate::inventory) fn entry(&self, name: &str) -> Option<&CatalogEntry> {
        self.own.get(name).or_else(|| catalog().iter().find(|entry| entry.name == name))
    }

    /// What the component of this name declares in one key. A file that replaces a built-in component, and lacks the key,
    /// keeps the built-in declaration.
    pub(in crate::inventory) fn declaration<T>(&self, name: &str, key: fn(&CatalogEntry) -> &T) -> Option<&T>
    where
        T: Default + PartialEq,
    {
        let built_in = catalog().iter().find(|entry| entry.name == name);
        self.own.get(name).into_iter().chain(built_in).map(key).find(|declared| **declared != T::default())
    }

    /// The definitions of the inventory's components, in the order of installation.
    pub fn entries(&self) -> impl Iterator<Item = &CatalogEntry> {
        self.components().filter_map(|placed| self.entry(placed.component.name()))
    }

    /// The component that is the pod network.
    #[must_use]
    pub fn pod_network(&self) -> Option<&CatalogEntry> {
        self.entries().find(|entry| entry.layer == "cni")
    }

    /// What all components leave on a node.
    #[must_use]
    pub fn leftovers(&self) -> Leftovers {
        let mut all = Leftovers::default();
        for own in self.entries().map(|entry| entry.leaves.clone()) {
            all.links.extend(own.links);
            all.chains.extend(own.chains);
            all.rule_comments.extend(own.rule_comments);
            all.nft_tables.extend(own.nft_tables);
            all.route_tables.extend(own.route_tables);
            all.route_protocols.extend(own.route_protocols);
            all.mounts.extend(own.mounts);
            all.paths.extend(own.paths);
        }
        all
    }

    /// The keys with components, in the order of installation.
    pub(in crate::inventory) fn layers(&self) -> [(&'static str, &Option<Components>); 19] {
        [
            ("cni", &self.cni),
            ("certificates", &self.certificates),
            ("snapshots", &self.snapshots),
            ("storage", &self.storage),
            ("secrets", &self.secrets),
            ("load_balancer", &self.load_balancer),
            ("mesh", &self.mesh),
            ("ingress", &self.ingress),
            ("metrics", &self.metrics),
            ("autoscaling", &self.autoscaling),
            ("monitoring", &self.monitoring),
            ("logging", &self.logging),
            ("policy", &self.policy),
            ("runtime_security", &self.runtime_security),
            ("identity", &self.identity),
            ("backup", &self.backup),
            ("registry", &self.registry),
            ("gitops", &self.gitops),
            ("other", &self.other),
        ]
    }

    /// The components in the order of installation.
    pub(in crate::inventory) fn components(&self) -> impl Iterator<Item = Placed<'_>> {
        self.layers().into_iter().flat_map(|(layer, components)| {
            let components: &[PlatformComponent] = components.as_ref().map_or(&[], |all| all.0.as_slice());
            let placed = move |(index, component)| Placed { layer, index, component, components };
            components.iter().enumerate().map(placed)
        })
    }
}

/// A component of the inventory and its place.
#[derive(Clone, Copy)]
pub(in crate::inventory) struct Placed<'a> {
    /// The key of `[platform]`.
    pub layer: &'static str,
    /// The place in the list of its layer.
    pub index: usize,
    pub component: &'a PlatformComponent,
    /// All components of the layer.
    pub components: &'a [PlatformComponent],
}
