//! The objects that kubeadm creates for kube-proxy and CoreDNS, and whether their pods serve. `status`, `plan` and the repair
//! all read the lists in this file.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::core::error::{Error, Result};
use crate::host::{Answer, Probe, Query};
use crate::inventory::Inventory;

/// How long the probe waits for the first pod of a workload to be ready, in seconds.
const PATIENCE_S: &str = "25";
/// The names that kubeadm and Kubespray give to the Service of the cluster's DNS.
const DNS_SERVICES: [&str; 2] = ["kube-dns", "coredns"];
/// The ConfigMap from which kubeadm configures joining and upgraded nodes.
pub const KUBEADM_CONFIG: ObjectName = object("ConfigMap", "kubeadm-config");
/// The ConfigMap from which kubeadm configures their kubelets. It has this name since 1.24.
pub const KUBELET_CONFIG: ObjectName = object("ConfigMap", "kubelet-config");

/// An object of the cluster, or of the namespace kube-system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectName {
    pub kind: &'static str,
    pub name: &'static str,
}

const fn object(kind: &'static str, name: &'static str) -> ObjectName {
    ObjectName { kind, name }
}

impl ObjectName {
    /// The argument for kubectl.
    #[must_use]
    pub fn argument(self) -> String {
        format!("{}/{}", self.kind.to_lowercase(), self.name)
    }
}

impl std::fmt::Display for ObjectName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.kind, self.name)
    }
}

/// An addon of kubeadm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum KubeadmAddon {
    KubeProxy,
    Coredns,
}

impl KubeadmAddon {
    /// kube-proxy comes first, because CoreDNS reaches the API through it.
    pub const ALL: [Self; 2] = [Self::KubeProxy, Self::Coredns];

    /// The addons that the inventory does not skip.
    pub fn installed(inv: &Inventory) -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().filter(|addon| !addon.is_skipped(inv))
    }

    #[must_use]
    pub fn is_skipped(self, inv: &Inventory) -> bool {
        match self {
            Self::KubeProxy => inv.kubeadm.skips_kube_proxy(),
            Self::Coredns => inv.kubeadm.skips_coredns(),
        }
    }

    /// The name of its phase of kubeadm, of its workload, of its ConfigMap and of its ServiceAccount.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::KubeProxy => "kube-proxy",
            Self::Coredns => "coredns",
        }
    }

    #[must_use]
    pub const fn workload(self) -> ObjectName {
        match self {
            Self::KubeProxy => object("DaemonSet", self.name()),
            Self::Coredns => object("Deployment", self.name()),
        }
    }

    #[must_use]
    pub const fn config_map(self) -> ObjectName {
        object("ConfigMap", self.name())
    }

    /// The binding that gives its ServiceAccount access to the API.
    const fn binding(self) -> ObjectName {
        match self {
            Self::KubeProxy => object("ClusterRoleBinding", "kubeadm:node-proxier"),
            Self::Coredns => object("ClusterRoleBinding", "system:coredns"),
        }
    }

    /// All objects of `kubeadm init phase addon`. No two of them have the same kind.
    #[must_use]
    pub fn objects(self) -> Vec<ObjectName> {
        let own = match self {
            Self::KubeProxy => [object("Role", "kube-proxy"), object("RoleBinding", "kube-proxy")],
            Self::Coredns => [object("ClusterRole", "system:coredns"), object("Service", "kube-dns")],
        };
        [&[self.workload(), self.config_map(), object("ServiceAccount", self.name()), self.binding()][..], &own]
            .concat()
    }
}

/// The objects of the addons that exist, by kind and name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddonObjects(BTreeMap<String, ObjectState>);

/// The numbers are those of pods, or of the addresses of Endpoints.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ObjectState {
    wanted: u64,
    ready: u64,
    subjects: Vec<String>,
}

fn parse(line: &str) -> Option<(String, ObjectState)> {
    let [kind, name, wanted, ready, subjects] = line.split('|').collect::<Vec<_>>()[..] else { return None };
    let number = |text: &str| match kind {
        "Endpoints" => Some(text.split_whitespace().count() as u64),
        // The API omits a zero.
        _ if text.is_empty() => Some(0),
        _ => text.parse().ok(),
    };
    let subjects = subjects.split_whitespace().map(str::to_owned).collect();
    Some((format!("{kind} {name}"), ObjectState { wanted: number(wanted)?, ready: number(ready)?, subjects }))
}

impl AddonObjects {
    /// The probe of a control plane. It is one call of kubectl.
    #[must_use]
    pub fn probe() -> Probe {
        let objects = KubeadmAddon::ALL.into_iter().flat_map(KubeadmAddon::objects);
        let others =
            DNS_SERVICES.map(|name| object("Endpoints", name)).into_iter().chain([KUBEADM_CONFIG, KUBELET_CONFIG]);
        let arguments = [PATIENCE_S.to_owned()].into_iter().chain(objects.chain(others).map(ObjectName::argument));
        Probe::Shell(Query::KubeadmAddons, arguments.collect())
    }

    /// Reads the answer to [`probe`](Self::probe).
    ///
    /// Errors: the script failed, or its output is incomplete.
    pub fn read(answer: &Answer) -> Result<Self> {
        let mut lines = answer.output()?.lines();
        let objects = lines.next_back().filter(|last| *last == "end").and_then(|_| lines.map(parse).collect());
        objects
            .map(Self)
            .ok_or_else(|| Error::failed("the list of the objects of kube-proxy and CoreDNS is incomplete"))
    }

    fn get(&self, object: ObjectName) -> Option<&ObjectState> {
        self.0.get(&object.to_string())
    }

    #[must_use]
    pub fn has(&self, object: ObjectName) -> bool {
        self.get(object).is_some()
    }

    #[must_use]
    pub fn missing(&self, addon: KubeadmAddon) -> Vec<ObjectName> {
        addon.objects().into_iter().filter(|object| !self.has(*object)).collect()
    }

    #[must_use]
    pub fn is_scaled_to_zero(&self, addon: KubeadmAddon) -> bool {
        addon == KubeadmAddon::Coredns && self.get(addon.workload()).is_some_and(|state| state.wanted == 0)
    }

    /// What `apply` repairs, as a sentence.
    #[must_use]
    pub fn defects(&self, addon: KubeadmAddon) -> Option<String> {
        let missing = self.missing(addon).into_iter().map(|object| format!("{object} is missing"));
        let scaled = self.is_scaled_to_zero(addon).then(|| format!("{} is scaled to 0", addon.workload()));
        Some(missing.chain(scaled).collect::<Vec<_>>().join(", ")).filter(|all| !all.is_empty())
    }

    /// Why no pod of the addon serves, as a sentence.
    #[must_use]
    pub fn outage(&self, addon: KubeadmAddon) -> Option<String> {
        let workload = addon.workload();
        match self.get(workload) {
            None => Some(format!("{workload} is missing")),
            Some(state) if state.ready == 0 => Some(format!("{workload} has 0 of {} pods ready", state.wanted)),
            Some(_) if addon == KubeadmAddon::Coredns => self.dns_outage(),
            Some(_) => None,
        }
    }

    fn dns_endpoints(&self) -> impl Iterator<Item = (&str, &ObjectState)> {
        DNS_SERVICES.into_iter().filter_map(|name| Some((name, self.get(object("Endpoints", name))?)))
    }

    /// Whether the cluster has a Service for DNS, kubeadm's or that of the site.
    #[must_use]
    pub fn has_dns(&self) -> bool {
        self.dns_endpoints().next().is_some()
    }

    /// A sentence when the cluster has a Service for DNS, and no pod serves it.
    #[must_use]
    pub fn dns_outage(&self) -> Option<String> {
        let (name, _) = self.dns_endpoints().next()?;
        self.dns_endpoints().all(|(_, state)| state.ready == 0).then(|| format!("Service {name} has no ready pod"))
    }

    /// What needs attention although the addon serves, as sentences. `apply` changes none of it.
    #[must_use]
    pub fn warnings(&self, addon: KubeadmAddon) -> Vec<String> {
        let (workload, binding, account) = (addon.workload(), addon.binding(), addon.name());
        let short = self.get(workload).filter(|state| (1..state.wanted).contains(&state.ready));
        let short = short.map(|state| format!("{workload} has {} of {} pods ready", state.ready, state.wanted));
        let edited = self.get(binding).filter(|state| !state.subjects.iter().any(|subject| subject == account));
        let edited = edited.map(|_| format!("{binding} was edited, and does not name the ServiceAccount {account}"));
        short.into_iter().chain(edited).collect()
    }

    /// The number of replicas of CoreDNS, when the site has set another one than kubeadm.
    #[must_use]
    pub fn scaled_dns(&self) -> Option<u64> {
        let replicas = self.get(KubeadmAddon::Coredns.workload())?.wanted;
        (replicas != 0 && replicas != DNS_REPLICAS).then_some(replicas)
    }
}

/// The number of replicas of CoreDNS that kubeadm creates.
pub const DNS_REPLICAS: u64 = 2;
