//! The state of CoreDNS: its Deployment, its pods and their nodes.

use std::collections::BTreeMap;

use super::effect::{broken, done};
use super::world::World;
use crate::cluster::state::addons::kubeadm_addons::KubeadmAddon;
use crate::core::node_paths::RESOLV_CONF;
use crate::host::Output;

/// The Corefile of kubeadm 1.34.
const DEFAULT: &str = ".:53 { errors health { lameduck 5s } ready kubernetes cluster.local in-addr.arpa ip6.arpa { \
    pods insecure fallthrough in-addr.arpa ip6.arpa ttl 30 } prometheus :9153\nforward . /etc/resolv.conf { \
    max_concurrent 1000 } cache 30 { disable success cluster.local disable denial cluster.local } loop reload loadbalance }\n";

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Dns {
    /// The node of each pod; empty while the pod is pending.
    pub pods: BTreeMap<String, String>,
    /// The node selector of the Deployment.
    pub selector: BTreeMap<String, String>,
    /// When set, the scheduler places all pods on this node.
    pub sticks_to: Option<String>,
    /// The annotation that provision sets on the Deployment.
    pub mark: String,
    /// The data of the ConfigMap.
    pub data: BTreeMap<String, String>,
    /// The annotations of the ConfigMap.
    pub annotations: BTreeMap<String, String>,
    /// The Corefile with which the pods were started.
    pub running: String,
    /// A name server that forwards queries back to the cluster, so that new pods exit.
    pub looping: Option<String>,
    /// Whether the newest pods exit.
    stuck: bool,
    made: u64,
}

impl Dns {
    /// Imitates kubeadm's addon phase for CoreDNS.
    pub(super) fn install(&mut self) {
        self.write_default();
        self.running = DEFAULT.into();
        self.scale(self.pods.len().max(2));
    }

    pub(super) fn write_default(&mut self) {
        self.data = BTreeMap::from([("Corefile".into(), DEFAULT.into())]);
    }

    /// Imitates `kubectl scale`.
    pub fn scale(&mut self, replicas: usize) {
        while self.pods.len() > replicas {
            self.pods.pop_last();
        }
        while self.pods.len() < replicas {
            self.another();
        }
    }

    fn another(&mut self) {
        self.made += 1;
        self.pods.insert(format!("coredns-{:03}", self.made), String::new());
    }

    /// Deletes a pod, which the Deployment replaces.
    pub(super) fn delete(&mut self, pod: &str) {
        if self.pods.remove(pod).is_some() {
            self.another();
        }
    }

    /// Deletes the pods on a node, which the Deployment replaces.
    pub(super) fn leave(&mut self, node: &str) {
        let there: Vec<String> = self.pods.iter().filter(|(_, on)| *on == node).map(|(pod, _)| pod.clone()).collect();
        there.iter().for_each(|pod| self.delete(pod));
    }

    /// The number of nodes that run a pod of CoreDNS.
    #[must_use]
    pub fn nodes(&self) -> usize {
        self.pods.values().filter(|on| !on.is_empty()).collect::<std::collections::BTreeSet<_>>().len()
    }
}

impl World {
    /// Imitates the scheduler: each pending pod is placed on the suitable node with the fewest pods of CoreDNS.
    pub(super) fn schedule_dns(&mut self) {
        if !self.dns.pods.values().any(String::is_empty) || !self.cluster_up() {
            return;
        }
        let planes = ["control-plane", "master"].map(|role| format!("node-role.kubernetes.io/{role}:NoSchedule"));
        let free: Vec<String> = self
            .nodes
            .iter()
            .filter(|(name, n)| {
                !n.unschedulable
                    && self.ready(name)
                    && n.taints.iter().all(|t| planes.contains(t))
                    && self.dns.selector.iter().all(|(k, v)| n.labels.get(k) == Some(v))
                    && self.dns.sticks_to.as_ref().is_none_or(|only| only == *name)
            })
            .map(|(name, _)| name.clone())
            .collect();
        let waiting: Vec<String> =
            self.dns.pods.iter().filter(|(_, on)| on.is_empty()).map(|(pod, _)| pod.clone()).collect();
        for pod in waiting {
            let count = |node: &&String| self.dns.pods.values().filter(|on| on == node).count();
            let Some(node) = free.iter().min_by_key(count).cloned() else { return };
            self.dns.pods.insert(pod, node);
        }
    }

    /// Returns the output of the probe `resolver`.
    pub(super) fn resolver(&self, name: &str, named: &str) -> String {
        let Some(m) = self.machines.get(name) else { return String::new() };
        let own = ["config.yaml", "kubeadm-flags.env"].map(|f| m.text(&format!("/var/lib/kubelet/{f}")));
        let own = named.is_empty() && own.iter().any(|text| text.contains(RESOLV_CONF));
        let file = if matches!(named, "" | "host") { "/etc/resolv.conf" } else { named };
        let mut lines = vec![format!("file={file}")];
        lines.extend(own.then(|| "own=yes".into()));
        lines.extend(m.has(file).then(|| "exists=yes".into()));
        lines.extend(m.text(file).lines().map(|line| format!("line={line}")));
        lines.join("\n")
    }

    /// The number of pods of CoreDNS that run. One exits when it forwards to a file without a name server.
    #[must_use]
    pub fn ready_dns_pods(&self) -> usize {
        let has_server = |node: &String| {
            let text = self.machines.get(node).map(|m| m.text("/etc/resolv.conf")).unwrap_or_default();
            text.contains("nameserver ") && !text.contains("nameserver 127.")
        };
        let runs = |node: &&String| !node.is_empty() && (!self.dns.running.contains("resolv.conf") || has_server(node));
        self.dns.pods.values().filter(runs).count()
    }

    /// Returns the output of the probe `corefile`.
    pub(super) fn corefile_json(&self) -> String {
        let items = serde_json::json!([
            {"kind": "ConfigMap", "metadata": {"annotations": self.dns.annotations}, "data": self.dns.data},
            {"kind": "Deployment", "spec": {"replicas": self.dns.pods.len()}, "status": {"readyReplicas": self.ready_dns_pods()}},
        ]);
        let addon = KubeadmAddon::Coredns;
        let exists = self.has_object(addon, addon.workload()) && self.has_object(addon, addon.config_map());
        let items = if exists { items } else { serde_json::json!([]) };
        serde_json::json!({ "items": items }).to_string()
    }

    /// Imitates `kubectl replace` of the ConfigMap.
    pub(super) fn replace_corefile(&mut self, name: &str, object: &[u8]) -> Output {
        if let Err(e) = self.through_admin(name) {
            return broken(1, e);
        }
        let object: serde_json::Value = serde_json::from_slice(object).unwrap_or_default();
        self.dns.data = serde_json::from_value(object["data"].clone()).unwrap_or_default();
        self.dns.annotations = serde_json::from_value(object["metadata"]["annotations"].clone()).unwrap_or_default();
        done("")
    }

    /// Imitates a rollout. The old pods continue to run when the new ones exit.
    pub(super) fn restart_dns(&mut self) -> Output {
        let dns = &mut self.dns;
        let corefile = dns.data.get("Corefile").cloned().unwrap_or_default();
        dns.stuck = dns.looping.as_ref().is_some_and(|server| corefile.contains(server));
        if !dns.stuck {
            dns.running = corefile;
        }
        done("")
    }

    /// Imitates `kubectl rollout status`.
    pub(super) fn dns_status(&self) -> Output {
        let exits = self.ready_dns_pods() < self.dns.pods.values().filter(|node| !node.is_empty()).count();
        if self.dns.stuck || exits { broken(1, "timed out waiting for the condition") } else { done("") }
    }

    /// Returns the Deployment and its pods as `kubectl get -o json` lists them.
    pub(super) fn dns_json(&self) -> String {
        let mut items: Vec<serde_json::Value> = Vec::new();
        if !self.dns.pods.is_empty() {
            items.push(serde_json::json!({
                "kind": "Deployment",
                "metadata": {"name": "coredns", "annotations": {"provision.dev/dns-spread": self.dns.mark}},
                "spec": {"replicas": 2, "template": {"spec": {
                    "nodeSelector": self.dns.selector,
                    "tolerations": [
                        {"key": "CriticalAddonsOnly", "operator": "Exists"},
                        {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"},
                        {"key": "node-role.kubernetes.io/master", "effect": "NoSchedule"},
                    ],
                }}},
            }));
        }
        items.extend(self.dns.pods.iter().map(|(pod, node)| {
            serde_json::json!({
                "kind": "Pod",
                "metadata": {"name": pod, "creationTimestamp": "2026-01-01T00:00:00Z"},
                "spec": {"nodeName": node},
            })
        }));
        serde_json::json!({ "items": items }).to_string()
    }
}
