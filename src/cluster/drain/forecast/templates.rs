//! The pods that controllers would create. A running pod is no substitute, because webhooks have changed it.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::scope::Disturbed;
use crate::cluster::api::{Api, Metadata, Owner, Page, Resource};
use crate::core::error::Result;

const CONTROLLERS: [(&str, Resource<'_>); 4] = [
    ("ReplicaSet", Resource::REPLICA_SETS),
    ("StatefulSet", Resource::STATEFUL_SETS),
    ("DaemonSet", Resource::DAEMON_SETS),
    ("ReplicationController", Resource::REPLICATION_CONTROLLERS),
];
/// For more namespaces than these, one list of the cluster needs fewer requests.
const FEW_NAMESPACES: usize = 2;

#[derive(Deserialize)]
struct Controller {
    metadata: Metadata,
    spec: Spec,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Spec {
    template: Template,
    volume_claim_templates: Vec<ClaimTemplate>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Template {
    metadata: Map<String, Value>,
    spec: Map<String, Value>,
}

#[derive(Deserialize)]
struct ClaimTemplate {
    metadata: Metadata,
}

/// The next pod of an application.
pub(super) struct NewPod<'a> {
    pub disturbed: &'a Disturbed<'a>,
    /// Unique among the pods of one rehearsal.
    pub name: String,
    /// It may contain secrets.
    pub json: String,
}

/// The next pod of each application whose controller is part of Kubernetes.
pub(super) async fn new_pods<'a>(api: Api<'_>, all: &'a [Disturbed<'a>]) -> Result<Vec<NewPod<'a>>> {
    let mut pods = Vec::new();
    for (kind, resource) in CONTROLLERS {
        let mut by_controller = BTreeMap::new();
        for disturbed in all {
            let is_of_kind = |owner: &&Owner| owner.kind == kind && owner.api_version == resource.api_version;
            if let Some(owner) = disturbed.newest.controller.as_ref().filter(is_of_kind) {
                by_controller.insert((disturbed.newest.namespace.clone(), owner.name.clone()), disturbed);
            }
        }

        let namespaces: BTreeSet<&String> = by_controller.keys().map(|(namespace, _)| namespace).collect();
        let paths = match namespaces.len() {
            ..=FEW_NAMESPACES => namespaces.iter().map(|namespace| resource.within(namespace)).collect(),
            _ => vec![resource.all()],
        };

        let mut keep = |page: Page<Controller>| {
            for controller in page.items {
                let Metadata { namespace, name, .. } = &controller.metadata;
                if let Some(&disturbed) = by_controller.get(&(namespace.clone(), name.clone())) {
                    let name =
                        format!("{}-dry{}", name.chars().take(50).collect::<String>().replace('.', "-"), pods.len());
                    let json = controller.pod(&name, kind, resource).to_string();
                    pods.push(NewPod { disturbed, name, json });
                }
            }
        };
        for path in paths {
            api.pages(&path, &mut keep).await?;
        }
    }
    Ok(pods)
}

impl Controller {
    fn pod(self, name: &str, kind: &str, resource: Resource<'_>) -> Value {
        let Template { mut metadata, mut spec } = self.spec.template;
        let owner = json!({
            "apiVersion": resource.api_version, "kind": kind, "name": self.metadata.name, "uid": self.metadata.uid,
            "controller": true,
        });
        metadata.retain(|key, _| matches!(key.as_str(), "labels" | "annotations"));
        metadata.insert("name".into(), name.into());
        metadata.insert("namespace".into(), self.metadata.namespace.into());
        metadata.insert("ownerReferences".into(), json!([owner]));

        let mut volumes = spec.get("volumes").and_then(Value::as_array).cloned().unwrap_or_default();
        for volume in self.spec.volume_claim_templates.into_iter().map(|claim| claim.metadata.name) {
            let claim = format!("{volume}-{}-0", self.metadata.name);
            volumes.retain(|other| other["name"] != volume);
            volumes.push(json!({ "name": volume, "persistentVolumeClaim": { "claimName": claim } }));
        }
        spec.insert("volumes".into(), volumes.into());

        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec })
    }
}
