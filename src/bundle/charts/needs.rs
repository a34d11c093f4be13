//! What objects need from a cluster that the inventory does not give them. The remedy may need a new bundle, so the lock
//! warns before the gap. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::objects::custom_api;
use super::yaml::Node;
use crate::core::refusal::listed_up_to;
use crate::inventory::{Inventory, PodSecurity, Profile};

/// What one object needs or provides.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    Volume,
    ProvidesVolumes,
    /// The definition of a custom resource, as `group/version/kind`.
    Api(String),
    /// A namespace that has its own Pod Security Standard.
    OwnStandard(String),
    /// A pod that `restricted` refuses, and with `of_host` also `baseline`. Only the common causes are detected.
    Rights {
        object: String,
        namespace: Option<String>,
        of_host: bool,
    },
}

fn at<'a>(node: &'a Node, path: &str) -> Option<&'a Node> {
    path.split('.').try_fold(node, Node::get)
}

fn items<'a>(node: &'a Node, path: &str) -> &'a [Node] {
    if let Some(Node::List(items)) = at(node, path) { items } else { &[] }
}

fn flag(node: &Node, path: &str) -> Option<bool> {
    if let Some(Node::Flag(flag)) = at(node, path) { Some(*flag) } else { None }
}

pub(super) fn needs_of(object: &Node) -> Vec<Need> {
    let text = |path: &str| at(object, path).and_then(Node::text);
    let (Some(kind), Some(name)) = (text("kind"), text("metadata.name")) else { return Vec::new() };
    let of_metadata = |map: &str, key: &str| at(object, map)?.get(key)?.text();
    // `apply` does not run `helm test`.
    if of_metadata("metadata.annotations", "helm.sh/hook").is_some_and(|hook| hook.starts_with("test")) {
        return Vec::new();
    }

    let pod = match kind {
        "PersistentVolumeClaim" => return vec![Need::Volume],
        "PersistentVolume" | "StorageClass" => return vec![Need::ProvidesVolumes],
        "Namespace" if of_metadata("metadata.labels", "pod-security.kubernetes.io/enforce").is_some() => {
            return vec![Need::OwnStandard(name.to_owned())];
        }
        "Pod" => at(object, "spec"),
        "CronJob" => at(object, "spec.jobTemplate.spec.template.spec"),
        "Deployment" | "StatefulSet" | "DaemonSet" | "Job" => at(object, "spec.template.spec"),
        _ => None,
    };

    let mut all = Vec::from_iter(items(object, "spec.volumeClaimTemplates").first().map(|_| Need::Volume));
    all.extend(custom_api(object).map(Need::Api));
    if let Some(pod) = pod.filter(|pod| uses_host(pod) || !is_restricted(pod)) {
        let namespace = text("metadata.namespace").map(str::to_owned);
        all.push(Need::Rights { object: format!("{kind}/{name}"), namespace, of_host: uses_host(pod) });
    }
    all
}

fn containers(pod: &Node) -> impl Iterator<Item = &Node> {
    items(pod, "containers").iter().chain(items(pod, "initContainers"))
}

fn uses_host(pod: &Node) -> bool {
    ["hostNetwork", "hostPID", "hostIPC"].iter().any(|key| flag(pod, key) == Some(true))
        || items(pod, "volumes").iter().any(|volume| volume.get("hostPath").is_some())
        || containers(pod).any(|container| flag(container, "securityContext.privileged") == Some(true))
}

fn is_restricted(pod: &Node) -> bool {
    containers(pod).all(|container| {
        let inherited = |path: &str| at(container, path).or_else(|| at(pod, path));
        matches!(inherited("securityContext.runAsNonRoot"), Some(Node::Flag(true)))
            && inherited("securityContext.seccompProfile.type").is_some_and(|kind| !kind.is(&["Unconfined"]))
            && flag(container, "securityContext.allowPrivilegeEscalation") == Some(false)
            && items(container, "securityContext.capabilities.drop").iter().any(|name| name.is(&["ALL"]))
    })
}

/// The standard that the inventory enforces in a namespace.
fn standard(inv: &Inventory, namespace: &str) -> PodSecurity {
    let security = &inv.security;
    if namespace == "kube-system" || security.exempt_namespaces.iter().any(|name| name == namespace) {
        return PodSecurity::Privileged;
    }
    let of_chart = inv.charts.iter().filter(|chart| chart.namespace == namespace).find_map(|chart| chart.pod_security);
    of_chart.unwrap_or(if security.profile == Profile::Hardened {
        security.pod_security
    } else {
        PodSecurity::Privileged
    })
}

/// Whether `api_versions` of a chart says that the cluster has this API, with or without its kind.
fn is_declared(inv: &Inventory, api: &str) -> bool {
    let version = api.rsplit_once('/').map_or(api, |(version, _)| version);
    inv.charts.iter().flat_map(|chart| &chart.api_versions).any(|declared| declared == api || declared == version)
}

/// The needs of all releases and manifests.
#[derive(Default)]
pub(super) struct Needs {
    claimants: Vec<String>,
    has_volumes: bool,
    labelled: BTreeSet<String>,
    /// The custom resources of each release and manifest.
    apis: BTreeMap<String, BTreeSet<String>>,
    refusals: Vec<String>,
}

impl Needs {
    /// Adds those of the release or manifest `owner`, whose objects are in `default` unless they name a namespace.
    pub(super) fn add(&mut self, inv: &Inventory, owner: &str, default: &str, needs: &BTreeSet<Need>) {
        for need in needs {
            match need {
                Need::Volume => self.claimants.push(owner.to_owned()),
                Need::ProvidesVolumes => self.has_volumes = true,
                Need::Api(api) => _ = self.apis.entry(owner.to_owned()).or_default().insert(api.clone()),
                Need::OwnStandard(namespace) => _ = self.labelled.insert(namespace.clone()),
                Need::Rights { object, namespace, of_host } => {
                    let namespace = namespace.as_deref().unwrap_or(default);
                    let needed = if *of_host { PodSecurity::Privileged } else { PodSecurity::Baseline };
                    if ![needed, PodSecurity::Privileged].contains(&standard(inv, namespace))
                        && !self.labelled.contains(namespace)
                    {
                        self.refusals.push(format!(
                            "Pod Security will refuse the pods of {object} in {owner}: restrict their securityContext, or give \
                             the namespace {namespace} the standard \"{}\" with pod_security of its chart", needed.as_str()));
                    }
                }
            }
        }
    }

    /// `defined` are the APIs that the charts and manifests define.
    pub(super) fn warnings(mut self, inv: &Inventory, defined: &BTreeSet<String>) -> Vec<String> {
        if !self.has_volumes && inv.platform.storage.is_none() {
            self.refusals.extend(self.claimants.iter().map(|owner| {
                format!("{owner} claims a volume: set platform.storage, unless the cluster has another storage")
            }));
        }

        for (owner, mut apis) in self.apis {
            apis.retain(|api| !defined.contains(api) && !is_declared(inv, api));
            if !apis.is_empty() {
                self.refusals.push(format!(
                    "{owner} has objects of {}, which no chart or manifest defines: add one with their CRDs, unless an \
                     operator creates those or the cluster has them",
                    listed_up_to(20, apis)
                ));
            }
        }
        self.refusals
    }
}
