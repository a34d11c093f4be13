//! The specification of a pod as the API writes it. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde::de::IgnoredAny;

use super::{ImageSource, PodImage, Reference, Requests, Spread};
use crate::bundle::thousandths;
use crate::cluster::api::meta::{Labels, Selector};
use crate::cluster::api::placement::{NodeSelector, Placement};
use crate::core::kubernetes::Toleration;

const TOKEN_MOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct PodSpec {
    pub node_name: String,
    pub restart_policy: String,
    pub priority: i64,
    pub termination_grace_period_seconds: i64,
    pub active_deadline_seconds: Option<u64>,
    pub containers: Vec<Container>,
    node_selector: Labels,
    affinity: Affinity,
    tolerations: Vec<Toleration>,
    topology_spread_constraints: Vec<Constraint>,
    host_network: bool,
    init_containers: Vec<Container>,
    volumes: Vec<Volume>,
    resources: Resources,
    overhead: Quantities,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Container {
    pub name: String,
    pub image: String,
    pub image_pull_policy: String,
    restart_policy: String,
    resources: Resources,
    volume_mounts: Vec<Mount>,
    ports: Vec<Port>,
    env: Vec<Variable>,
    env_from: Vec<Source>,
    startup_probe: Probe,
    readiness_probe: Probe,
    liveness_probe: Probe,
}

type Quantities = BTreeMap<String, String>;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Resources {
    requests: Quantities,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Mount {
    name: String,
    mount_path: String,
    read_only: bool,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Port {
    host_port: u16,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Variable {
    value_from: Source,
}

/// Where a variable or a projected file comes from.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Source {
    #[serde(alias = "secretRef", alias = "secretKeyRef")]
    secret: Option<Named>,
    #[serde(alias = "configMapRef", alias = "configMapKeyRef")]
    config_map: Option<Named>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Named {
    #[serde(alias = "secretName", alias = "claimName")]
    name: String,
    optional: bool,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Probe {
    initial_delay_seconds: u64,
    period_seconds: u64,
    failure_threshold: u64,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Volume {
    name: String,
    empty_dir: Option<EmptyDir>,
    ephemeral: Option<IgnoredAny>,
    host_path: Option<HostPath>,
    persistent_volume_claim: Option<Named>,
    secret: Option<Named>,
    config_map: Option<Named>,
    projected: Projected,
    image: Option<MountedImage>,
}

/// An image or an artifact as a volume.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct MountedImage {
    pub reference: String,
    pull_policy: String,
}

impl From<&MountedImage> for PodImage {
    fn from(image: &MountedImage) -> Self {
        let source = match image.pull_policy.as_str() {
            "Never" => ImageSource::NeverPulled,
            "Always" => ImageSource::Pulled,
            _ => ImageSource::Mounted,
        };
        Self { reference: image.reference.clone(), source }
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct EmptyDir {
    medium: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct HostPath {
    path: String,
    #[serde(rename = "type")]
    kind: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Projected {
    sources: Option<Vec<Source>>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Affinity {
    node_affinity: NodeAffinity,
    pod_affinity: Option<IgnoredAny>,
    pod_anti_affinity: PodAntiAffinity,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct NodeAffinity {
    required_during_scheduling_ignored_during_execution: Option<NodeSelector>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct PodAntiAffinity {
    required_during_scheduling_ignored_during_execution: Vec<PodTerm>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct PodTerm {
    label_selector: Option<Selector>,
    topology_key: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Constraint {
    max_skew: usize,
    topology_key: String,
    when_unsatisfiable: String,
    label_selector: Option<Selector>,
    node_taints_policy: String,
}

impl PodSpec {
    pub(crate) fn into_placement(self) -> Placement {
        let affinity = self.affinity.node_affinity.required_during_scheduling_ignored_during_execution;
        Placement { node_selector: self.node_selector, affinity, tolerations: self.tolerations }
    }

    /// Whether an affinity to nodes or to other pods decides where it runs.
    pub(crate) fn has_affinity(&self) -> bool {
        let Affinity { node_affinity, pod_affinity, .. } = &self.affinity;
        pod_affinity.is_some() || node_affinity.required_during_scheduling_ignored_during_execution.is_some()
    }

    pub(crate) fn all_containers(&self) -> impl Iterator<Item = &Container> {
        self.init_containers.iter().chain(&self.containers)
    }

    pub(crate) fn mounted_images(&self) -> impl Iterator<Item = &MountedImage> {
        self.volumes.iter().filter_map(|volume| volume.image.as_ref())
    }

    /// The sum of the containers and the sidecars, or the request of an init container where that is larger. A request of
    /// the pod replaces that, and the overhead of its runtime is added.
    pub(super) fn requests(&self) -> Requests {
        let (sidecars, first): (Vec<_>, Vec<_>) =
            self.init_containers.iter().partition(|container| container.restart_policy == "Always");

        let mut all = Requests::from([("pods".to_owned(), 1000)]);
        for container in self.containers.iter().chain(sidecars) {
            add(&mut all, &container.resources.requests);
        }
        for (name, amount) in first.into_iter().flat_map(|container| amounts(&container.resources.requests)) {
            let most = all.entry(name).or_default();
            *most = amount.max(*most);
        }

        all.extend(amounts(&self.resources.requests));
        add(&mut all, &self.overhead);
        all
    }

    /// Sidecars start one after the other, and the other containers together.
    pub(super) fn start_s(&self) -> u64 {
        let slowest = self.containers.iter().map(Container::start_s).max().unwrap_or(0);
        self.init_containers.iter().map(Container::start_s).fold(slowest, u64::saturating_add)
    }

    /// The longest delay before a probe on which the readiness depends.
    pub(super) fn delay_s(&self) -> u64 {
        let probes = self.all_containers().flat_map(|container| [&container.startup_probe, &container.readiness_probe]);
        probes.map(|probe| probe.initial_delay_seconds).max().unwrap_or(0)
    }

    /// The hard constraints that count pods with these labels.
    pub(super) fn spreads(&self, labels: &Labels) -> Vec<Spread> {
        let hard = self.topology_spread_constraints.iter().filter(|one| one.when_unsatisfiable == "DoNotSchedule");
        let own = hard.filter(|one| one.label_selector.as_ref().is_some_and(|selector| selector.matches(labels)));

        own.map(|one| Spread {
            key: one.topology_key.clone(),
            max_skew: one.max_skew,
            honors_taints: one.node_taints_policy == "Honor",
        })
        .collect()
    }

    /// A directory in memory has no data that would survive a reboot. Meshes add one to each pod.
    pub(super) fn has_local_data(&self) -> bool {
        let is_on_disk = |directory: &EmptyDir| directory.medium.is_empty();
        self.volumes
            .iter()
            .any(|volume| volume.empty_dir.as_ref().is_some_and(is_on_disk) || volume.ephemeral.is_some())
    }

    pub(super) fn writable_host_paths(&self) -> Vec<String> {
        let mounts = || self.all_containers().flat_map(|container| &container.volume_mounts);
        let writable = self.volumes.iter().filter(|volume| {
            volume.host_path.is_some() && mounts().any(|mount| mount.name == volume.name && !mount.read_only)
        });

        let paths = writable.filter_map(|volume| volume.host_path.as_ref());
        let files = paths.filter(|path| !matches!(path.kind.as_str(), "Socket" | "CharDevice" | "BlockDevice"));
        files.map(|file| file.path.clone()).collect()
    }

    pub(super) fn has_host_ports(&self) -> bool {
        self.host_network || self.all_containers().flat_map(Container::host_ports).next().is_some()
    }

    pub(super) fn has_token(&self) -> bool {
        let mut mounts = self.containers.iter().flat_map(|container| &container.volume_mounts);
        mounts.any(|mount| mount.mount_path.contains(TOKEN_MOUNT))
    }

    /// Whether the pod must not share its node with a pod that has these labels.
    pub(super) fn avoids(&self, labels: &Labels) -> bool {
        let terms = &self.affinity.pod_anti_affinity.required_during_scheduling_ignored_during_execution;
        let mut of_nodes = terms.iter().filter(|term| term.topology_key == "kubernetes.io/hostname");
        of_nodes.any(|term| term.label_selector.as_ref().is_some_and(|selector| selector.matches(labels)))
    }

    pub(super) fn claims(&self) -> Vec<String> {
        let claims = self.volumes.iter().filter_map(|volume| volume.persistent_volume_claim.as_ref());
        claims.map(|claim| claim.name.clone()).collect()
    }

    pub(super) fn references(&self) -> Vec<Reference> {
        let mut references = BTreeSet::new();
        let mut require = |secret: &Option<Named>, config_map: &Option<Named>| {
            for (resource, object) in [("secrets", secret), ("configmaps", config_map)] {
                let required = object.iter().filter(|object| !object.optional);
                references.extend(required.map(|object| Reference { resource, name: object.name.clone() }));
            }
        };

        for volume in &self.volumes {
            require(&volume.secret, &volume.config_map);
            for source in volume.projected.sources.iter().flatten() {
                require(&source.secret, &source.config_map);
            }
        }
        for container in self.all_containers() {
            for source in container.sources_of_variables() {
                require(&source.secret, &source.config_map);
            }
        }
        references.into_iter().collect()
    }
}

impl Container {
    pub(crate) fn host_ports(&self) -> impl Iterator<Item = u16> {
        self.ports.iter().map(|port| port.host_port).filter(|port| *port > 0)
    }

    pub(crate) fn has_secret_in_environment(&self) -> bool {
        self.sources_of_variables().any(|source| source.secret.is_some())
    }

    fn sources_of_variables(&self) -> impl Iterator<Item = &Source> {
        self.env.iter().map(|variable| &variable.value_from).chain(&self.env_from)
    }

    /// Without a startup probe, the delay of another probe declares a slow start.
    fn start_s(&self) -> u64 {
        let Probe { initial_delay_seconds, period_seconds, failure_threshold } = self.startup_probe;
        let startup_s = initial_delay_seconds.saturating_add(period_seconds.saturating_mul(failure_threshold));
        startup_s.max(self.readiness_probe.initial_delay_seconds).max(self.liveness_probe.initial_delay_seconds)
    }
}

fn amounts(quantities: &Quantities) -> impl Iterator<Item = (String, u64)> {
    quantities.iter().filter_map(|(name, amount)| Some((name.clone(), thousandths(amount)?)))
}

fn add(sums: &mut Requests, quantities: &Quantities) {
    for (name, amount) in amounts(quantities) {
        let sum = sums.entry(name).or_default();
        *sum = sum.saturating_add(amount);
    }
}
