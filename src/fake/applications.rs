//! The objects of [`World::pods`], their controllers and their scheduler. The pod `web-1` is a replica of the Deployment
//! `default/web`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::world::World;

/// How the applications differ from ones that run anywhere.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Applications {
    /// Fields of the specification of pods, by Deployment. The scheduler reads only the host name in `nodeSelector`, and
    /// whether such a pod tolerates everything.
    pub specs: BTreeMap<String, Value>,
    /// How often each pod was evicted.
    pub evictions: BTreeMap<String, u32>,
    /// The pods that are not ready.
    pub unready: BTreeSet<String>,
    /// No pod is ready under a kubelet of this version.
    pub failing_kubelet: Option<String>,
    /// The error of kubectl with which the API refuses new pods.
    pub refusal: Option<String>,
    /// Dry runs pass in spite of the refusal.
    pub passes_dry_runs: bool,
    /// The metrics of the deprecated APIs that they use.
    pub deprecated_apis: String,
}

fn deployment_of(pod: &str) -> &str {
    pod.rsplit_once('-').map_or(pod, |(deployment, _)| deployment)
}

impl World {
    fn pod_spec(&self, deployment: &str) -> Value {
        let mut spec = json!({ "containers": [], "tolerations": [{ "key": "dedicated", "operator": "Exists" }] });
        for (key, value) in self.applications.specs.get(deployment).and_then(Value::as_object).into_iter().flatten() {
            spec[key] = value.clone();
        }
        spec
    }

    pub(super) fn pod_items(&self) -> Vec<Value> {
        let created = self.pods.iter().filter(|(_, node)| !node.is_empty() || self.applications.refusal.is_none());
        created.map(|(name, node)| self.pod_item(name, node)).collect()
    }

    fn pod_item(&self, name: &str, node: &str) -> Value {
        let mut spec = self.pod_spec(deployment_of(name));
        spec["nodeName"] = node.into();
        if self.local_data.contains(name) {
            spec["volumes"] = json!([{ "emptyDir": {} }]);
        }

        let Applications { unready, failing_kubelet, .. } = &self.applications;
        let fails = failing_kubelet.as_ref().is_some_and(|version| *version == self.kubelet_version(node));
        let ready = if node.is_empty() || unready.contains(name) || fails { "False" } else { "True" };
        let generation = self.applications.evictions.get(name).unwrap_or(&0);
        let owner = json!({
            "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": format!("{}-h", deployment_of(name)),
            "controller": !self.bare.contains(name),
        });
        json!({
            "metadata": {
                "namespace": "default", "name": name, "uid": format!("{name}-{generation}"), "ownerReferences": [owner],
                "labels": { "app": deployment_of(name), "pod-template-hash": "h" },
            },
            "spec": spec,
            "status": { "conditions": [{ "type": "Ready", "status": ready }] },
        })
    }

    pub(super) fn controller_items(&self, plural: &str) -> Vec<Value> {
        let mut replicas: BTreeMap<&str, usize> = BTreeMap::new();
        for pod in self.pods.keys() {
            *replicas.entry(deployment_of(pod)).or_default() += 1;
        }

        let hash = if plural == "replicasets" { "-h" } else { "" };
        let item = |(name, count): (&str, usize)| {
            json!({
                "metadata": { "namespace": "default", "name": format!("{name}{hash}") },
                "spec": { "replicas": count, "template": { "metadata": {}, "spec": self.pod_spec(name) } },
            })
        };
        replicas.into_iter().map(item).collect()
    }

    /// Imitates the query `dry-run`.
    pub(super) fn dry_run(&self, name: &str, args: &[String]) -> Result<String, String> {
        self.through_admin(name)?;
        let [pods, _, path] = args else { return Err("bad arguments".into()) };

        match self.applications.refusal.as_ref().filter(|_| !self.applications.passes_dry_runs) {
            Some(refusal) if !path.is_empty() => Err(refusal.clone()),
            None if path.is_empty() => {
                let pods = pods.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
                let names = pods.filter_map(|pod| Some(format!("pod/{}\n", pod["metadata"]["name"].as_str()?)));
                Ok(names.collect::<String>() + "end\n")
            }
            _ => Ok("end\n".into()),
        }
    }

    /// Binds the pods without a node to the workers that accept pods.
    pub(super) fn schedule_pods(&mut self) {
        if self.applications.refusal.is_some() || !self.pods.values().any(String::is_empty) {
            return;
        }

        let workers =
            self.nodes.iter().filter(|(_, node)| !node.labels.contains_key("node-role.kubernetes.io/control-plane"));
        let open: Vec<&String> =
            workers.filter(|(name, node)| !node.unschedulable && self.ready(name)).map(|(name, _)| name).collect();
        for (number, (pod, node)) in self.pods.iter_mut().filter(|(_, node)| node.is_empty()).enumerate() {
            let spec = self.applications.specs.get(deployment_of(pod));
            let only = spec.and_then(|spec| spec["nodeSelector"]["kubernetes.io/hostname"].as_str());
            if let Some(only) =
                only.filter(|_| spec.is_some_and(|spec| spec["tolerations"] == json!([{ "operator": "Exists" }])))
            {
                only.clone_into(node);
                continue;
            }
            let allowed = open.iter().filter(|name| only.is_none_or(|only| only == **name));
            if let Some(name) = allowed.cycle().nth(number) {
                node.clone_from(name);
            }
        }
    }

    /// Imitates `kubectl rollout restart`: the pods of the owner are created again, later than all others.
    pub(super) fn restart_pods(&mut self, namespace: &str, owner: &str) {
        let name = owner.rsplit('/').next().unwrap_or_default();
        for pod in self.objects.get_mut("pods").into_iter().flatten() {
            let controller = pod["metadata"]["ownerReferences"][0]["name"].as_str().unwrap_or_default();
            if pod["metadata"]["namespace"] == namespace && controller.trim_end_matches("-h") == name {
                pod["metadata"]["creationTimestamp"] = "2026-01-01T00:00:10Z".into();
            }
        }
    }
}
