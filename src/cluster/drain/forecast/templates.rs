//! The pods that controllers would create. A running pod is no substitute, because webhooks have changed it.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::scope::Disturbed;
use crate::cluster::api::{Api, Application, ImageSource, Metadata, Owner, Page, Pod, PodImage, Reference, Resource};
use crate::core::error::Result;

/// A controller of Kubernetes.
struct Kind {
    name: &'static str,
    resource: Resource<'static>,
    /// Its service account in kube-system. Policies often exempt administrators.
    account: &'static str,
}

const KINDS: [Kind; 4] = [
    Kind { name: "ReplicaSet", resource: Resource::REPLICA_SETS, account: "replicaset-controller" },
    Kind { name: "StatefulSet", resource: Resource::STATEFUL_SETS, account: "statefulset-controller" },
    Kind { name: "DaemonSet", resource: Resource::DAEMON_SETS, account: "daemon-set-controller" },
    Kind {
        name: "ReplicationController",
        resource: Resource::REPLICATION_CONTROLLERS,
        account: "replication-controller",
    },
];
const REVISION: &str = "controller-revision-hash";
/// The labels that a StatefulSet adds to those of its template.
const OF_A_MEMBER: [&str; 3] = [REVISION, "statefulset.kubernetes.io/pod-name", "apps.kubernetes.io/pod-index"];

#[derive(Deserialize)]
struct Controller {
    metadata: Metadata,
    spec: Spec,
    #[serde(default)]
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Spec {
    template: Template,
    service_name: String,
    volume_claim_templates: Vec<ClaimTemplate>,
    update_strategy: Value,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Status {
    update_revision: Option<String>,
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
pub(super) struct Successor {
    /// The user that creates it.
    pub creator: String,
    pub name: String,
    /// It may contain secrets.
    pub json: String,
    /// Whether its template has a `nodeName`.
    pub is_pinned: bool,
    /// What it needs, and its controller does not create.
    pub references: Vec<Reference>,
    /// Its images that the running pod does not have.
    pub new_images: Vec<PodImage>,
}

pub(super) type Successors = BTreeMap<Application, Successor>;

/// The next pod of each application whose controller is part of Kubernetes, and whose template is readable.
pub(super) async fn successors(api: Api<'_>, all: &[Disturbed<'_>]) -> Result<Successors> {
    let mut successors = Successors::new();
    for kind in &KINDS {
        let mut by_controller = BTreeMap::new();
        for disturbed in all {
            let is_of_kind = |owner: &&Owner| owner.kind == kind.name && owner.api_version == kind.resource.api_version;
            if let Some(owner) = disturbed.newest.controller.as_ref().filter(is_of_kind) {
                by_controller.insert((disturbed.newest.namespace.clone(), owner.name.clone()), disturbed);
            }
        }
        let namespaces: BTreeSet<&str> = by_controller.keys().map(|(namespace, _)| namespace.as_str()).collect();

        let keep = |page: Page<Controller>| {
            for controller in page.items {
                let Metadata { namespace, name, .. } = &controller.metadata;
                if let Some(disturbed) = by_controller.get(&(namespace.clone(), name.clone()))
                    && let Some(successor) = controller.successor(kind, disturbed)
                {
                    successors.insert(disturbed.application.clone(), successor);
                }
            }
        };
        api.pages_within(kind.resource, &namespaces, keep).await?;
    }
    Ok(successors)
}

impl Controller {
    fn successor(&self, kind: &Kind, disturbed: &Disturbed<'_>) -> Option<Successor> {
        let is_set = kind.name == "StatefulSet";
        let outdated = disturbed.pods.iter().copied().find(|pod| is_set && self.is_outdated(pod));
        let running = outdated.unwrap_or(disturbed.newest);

        // A member below the partition of an update is created from a template that only the history has.
        if is_set && outdated.is_none() && !self.has_revision_of(running) {
            return None;
        }

        let mut object = self.pod(kind);
        if is_set {
            self.make_member(&mut object, running);
        }
        let pod = Pod::deserialize(&object).ok()?;

        let is_created = |claim: &String| self.claims_of(running).any(|(_, own)| own == *claim);
        let new_claims = pod.claims.into_iter().filter(|claim| !running.claims.contains(claim) && !is_created(claim));
        let mut references = pod.references;
        references.extend(new_claims.map(|name| Reference { resource: "persistentvolumeclaims", name }));

        Some(Successor {
            creator: format!("system:serviceaccount:kube-system:{}", kind.account),
            name: pod.name,
            is_pinned: !pod.node.is_empty(),
            json: object.to_string(),
            references,
            new_images: outdated.map(|running| new_images(pod.images, running)).unwrap_or_default(),
        })
    }

    fn has_revision_of(&self, pod: &Pod) -> bool {
        self.status.update_revision.as_ref() == pod.labels.get(REVISION)
    }

    /// Whether a member gets another template when it is created again.
    fn is_outdated(&self, pod: &Pod) -> bool {
        let partition = self.spec.update_strategy["rollingUpdate"]["partition"].as_u64().unwrap_or(0);
        let ordinal = pod.name.rsplit('-').next().and_then(|ordinal| ordinal.parse::<u64>().ok());
        !self.has_revision_of(pod) && ordinal.is_none_or(|ordinal| ordinal >= partition)
    }

    /// The name has the form of those that the API generates.
    fn pod(&self, kind: &Kind) -> Value {
        let Metadata { name, namespace, uid, .. } = &self.metadata;
        let template = &self.spec.template;
        let owner = json!({
            "apiVersion": kind.resource.api_version, "kind": kind.name, "name": name, "uid": uid, "controller": true,
        });
        let prefix: String = format!("{name}-").chars().take(58).collect();

        let mut metadata = template.metadata.clone();
        metadata.retain(|key, value| matches!(key.as_str(), "labels" | "annotations") && value.is_object());
        metadata.insert("name".into(), format!("{prefix}zzzzz").into());
        metadata.insert("generateName".into(), format!("{name}-").into());
        metadata.insert("namespace".into(), namespace.as_str().into());
        metadata.insert("ownerReferences".into(), json!([owner]));

        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template.spec })
    }

    /// A member keeps its name, its labels and its claims.
    fn make_member(&self, pod: &mut Value, running: &Pod) {
        pod["metadata"]["name"] = running.name.as_str().into();
        for (label, value) in OF_A_MEMBER.into_iter().filter_map(|label| running.labels.get_key_value(label)) {
            pod["metadata"]["labels"][label] = value.as_str().into();
        }
        pod["spec"]["hostname"] = running.name.as_str().into();
        pod["spec"]["subdomain"] = self.spec.service_name.as_str().into();

        let mut volumes = pod["spec"]["volumes"].as_array().cloned().unwrap_or_default();
        for (volume, claim) in self.claims_of(running) {
            volumes.retain(|other| other["name"] != *volume);
            volumes.push(json!({ "name": volume, "persistentVolumeClaim": { "claimName": claim } }));
        }
        pod["spec"]["volumes"] = volumes.into();
    }

    /// The name of each volume with that of the claim which the controller creates for a member.
    fn claims_of<'a>(&'a self, member: &'a Pod) -> impl Iterator<Item = (&'a String, String)> {
        let volumes = self.spec.volume_claim_templates.iter().map(|claim| &claim.metadata.name);
        volumes.map(move |volume| (volume, format!("{volume}-{}", member.name)))
    }
}

/// A pod whose images came from a registry probably gets its new ones from there too.
fn new_images(mut images: Vec<PodImage>, running: &Pod) -> Vec<PodImage> {
    let has_registry = running.images.iter().any(|image| image.source == ImageSource::Pulled);
    images.retain(|image| {
        let is_new = running.images.iter().all(|old| old.reference != image.reference);
        is_new && (image.source == ImageSource::NeverPulled || !has_registry)
    });
    images
}
