//! A Helm release that is to be removed: whether it exists, and the data that its removal deletes or keeps. Pure.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use yaml_serde::Value;

use crate::cluster::state::RELEASE_LABEL;
use crate::core::error::{Error, Result};
use crate::core::limits::yaml;
use crate::host::{Probe, Query};
use crate::inventory::{is_dns_label, is_dns_name};

/// The namespace and the name of a release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReleaseName {
    /// The namespace.
    pub namespace: String,
    /// The name.
    pub name: String,
}

impl FromStr for ReleaseName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.split_once('/') {
            Some((namespace, name)) if is_dns_label(namespace) && is_dns_name(name) => {
                Ok(Self { namespace: namespace.into(), name: name.into() })
            }
            _ => Err("write the namespace and the name as `provision plan` shows them, like shop/web"),
        }
    }
}

impl fmt::Display for ReleaseName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

impl ReleaseName {
    /// The probe whose first line is `absent`, `ours` or `other`. With `objects`, the objects of our release follow. They
    /// may contain secrets.
    #[must_use]
    pub fn probe(&self, objects: bool) -> Probe {
        Query::ReleaseObjects.probe(&[&self.name, &self.namespace, RELEASE_LABEL, if objects { "objects" } else { "" }])
    }
}

/// The groups with a dot in their name that Kubernetes itself has. Other groups below `k8s.io`, like those of volume
/// snapshots and gateways, are custom.
const BUILT_IN: [&str; 15] = [
    "admissionregistration",
    "apiextensions",
    "apiregistration",
    "authentication",
    "authorization",
    "certificates",
    "coordination",
    "discovery",
    "events",
    "flowcontrol.apiserver",
    "networking",
    "node",
    "rbac.authorization",
    "scheduling",
    "storage",
];

/// An object of a release.
struct Object {
    kind: String,
    value: Value,
    /// Whether helm keeps the object when it removes the release.
    is_kept: bool,
}

/// The objects of a release.
pub struct Objects(Vec<Object>);

impl Objects {
    /// `manifest` is the output of `helm get manifest`.
    ///
    /// Errors: the manifest is not YAML, or an object has no kind. The error does not quote the manifest.
    pub fn read(manifest: &str, release: &ReleaseName) -> Result<Self> {
        let failed = |why: &str| Error::failed(format!("failed to read the objects of release {release}: {why}"));
        let mut all = Vec::new();
        for document in yaml::documents(manifest).map_err(|e| failed(&e.to_string()))? {
            let document = Value::deserialize(document).map_err(|_| failed("they are not YAML"))?;
            // helm reads the policy of a document, and not that of the items of a list: `filterManifestsToKeep` in
            // pkg/action/resource_policy.go.
            let policy = document["metadata"]["annotations"]["helm.sh/resource-policy"].as_str();
            let is_kept = policy.is_some_and(|policy| policy.trim().eq_ignore_ascii_case("keep"));
            let mut left = Vec::from_iter((!document.is_null()).then(|| (document, String::new())));
            while let Some((value, of_list)) = left.pop() {
                // The items of a list like `SecretList` need no kind.
                let kind = value["kind"].as_str().map_or(of_list, str::to_owned);
                if kind.is_empty() {
                    return Err(failed("one of them has no kind"));
                }
                let (items, of_items) = (value["items"].as_sequence(), kind.strip_suffix("List"));
                left.extend(
                    items.into_iter().flatten().map(|item| (item.clone(), of_items.unwrap_or_default().to_owned())),
                );
                if items.is_none() || of_items.is_none() {
                    all.push(Object { kind, value, is_kept });
                }
            }
        }
        Ok(Self(all))
    }

    /// The objects in JSON, each with its kind and a namespace. kubectl ignores that of an object which cannot have one.
    #[must_use]
    pub fn complete(&self, release: &ReleaseName) -> Vec<serde_json::Value> {
        let complete = |Object { kind, value, .. }: &Object| {
            let mut object =
                serde_json::to_value(value).ok().filter(|object| object["metadata"]["name"].is_string())?;
            object["kind"] = kind.as_str().into();
            if object["metadata"]["namespace"].as_str().is_none_or(str::is_empty) {
                object["metadata"]["namespace"] = release.namespace.as_str().into();
            }
            Some(object).filter(|object| object["apiVersion"].is_string())
        };
        self.0.iter().filter_map(complete).collect()
    }

    /// What the removal does to data, a line for each object. It has only kinds and names.
    #[must_use]
    pub fn data(&self, release: &ReleaseName) -> BTreeSet<String> {
        self.0.iter().flat_map(|object| data_in(object, &release.namespace)).collect()
    }

    /// Whether a pod uses the network of its host or a directory of CNI. A pod network and its operator do, because they
    /// start before other pods have a network.
    #[must_use]
    pub fn may_be_pod_network(&self) -> bool {
        let is_of_cni = |volume: &Value| volume["hostPath"]["path"].as_str().is_some_and(|path| path.contains("/cni"));
        let mut specs = self.0.iter().flat_map(|o| [&o.value["spec"], &o.value["spec"]["template"]["spec"]]);
        specs.any(|pod| pod["hostNetwork"] == true || pod["volumes"].as_sequence().into_iter().flatten().any(is_of_cni))
    }
}

fn data_in(Object { kind, value: object, is_kept }: &Object, namespace: &str) -> Vec<String> {
    let text = |value: &Value| value.as_str().unwrap_or_default().chars().take(253).collect::<String>();
    let (metadata, spec) = (&object["metadata"], &object["spec"]);
    let (kind, name, is_kept) = (kind.chars().take(63).collect::<String>(), text(&metadata["name"]), *is_kept);
    let namespace =
        Some(text(&metadata["namespace"])).filter(|own| !own.is_empty()).unwrap_or_else(|| namespace.into());
    let line = |is_kept: bool, what: String| format!("{}: {what}", if is_kept { "keeps" } else { "DELETES" });
    let what = match kind.as_str() {
        "PersistentVolumeClaim" => format!("the volume claim {namespace}/{name}, with its data"),
        "PersistentVolume" => format!("the volume {name}"),
        "VolumeSnapshot" | "VolumeGroupSnapshot" => format!("the volume snapshot {namespace}/{name}, with its data"),
        "VolumeSnapshotContent" => format!("the content {name} of a volume snapshot, with its data"),
        "Namespace" => format!("the namespace {name}, with everything in it"),
        "CustomResourceDefinition" => format!("the definition {name}, with its objects in all namespaces"),
        "Secret" => format!("the Secret {namespace}/{name}"),
        "CSIDriver" => format!("the driver {name}, without which no pod can mount its volumes"),
        "StatefulSet" => {
            let is_kept = is_kept || spec["persistentVolumeClaimRetentionPolicy"]["whenDeleted"] != "Delete";
            let claims = spec["volumeClaimTemplates"].as_sequence().into_iter().flatten();
            let what = |claim: &Value| {
                format!("the volume claims {namespace}/{}-{name}-*, with their data", text(&claim["metadata"]["name"]))
            };
            return claims.map(|claim| line(is_kept, what(claim))).collect();
        }
        // The operator of a custom resource may delete the volumes that it created for it.
        _ if is_custom(&text(&object["apiVersion"])) => {
            format!("the {kind} {name}, with what its operator manages for it")
        }
        _ => return Vec::new(),
    };
    vec![line(is_kept, what)]
}

/// Whether an API version belongs to a group that Kubernetes itself does not have.
fn is_custom(api_version: &str) -> bool {
    let is_built_in = |group: &str| group.strip_suffix(".k8s.io").is_some_and(|name| BUILT_IN.contains(&name));
    api_version.split_once('/').is_some_and(|(group, _)| group.contains('.') && !is_built_in(group))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    fn data_of(manifest: &str, release: &ReleaseName) -> Result<BTreeSet<String>> {
        Objects::read(manifest, release).map(|objects| objects.data(release))
    }

    #[test]
    fn items_of_lists_have_the_policy_of_their_document_and_snapshots_are_data() {
        let keep = "annotations: { helm.sh/resource-policy: keep }";
        let claim = format!("{{ kind: PersistentVolumeClaim, metadata: {{ name: a, {keep} }} }}");
        let snapshot = "{ apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshot, metadata: { name: a } }";
        let gateway = "{ apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: { name: a } }";
        let release = "shop/web".parse().unwrap();
        for (manifest, wanted) in [
            (claim.clone(), "keeps: the volume claim shop/a"),
            (format!("{{ kind: List, items: [{claim}] }}"), "DELETES: the volume claim shop/a"),
            (format!("{{ kind: List, items: [{{ kind: List, items: [{claim}] }}] }}"), "DELETES: the volume claim"),
            (format!("{{ kind: List, metadata: {{ {keep} }}, items: [{snapshot}] }}"), "keeps: the volume snapshot"),
            ("{ kind: SecretList, items: [{ metadata: { name: a } }] }".into(), "DELETES: the Secret shop/a"),
            (snapshot.into(), "DELETES: the volume snapshot shop/a"),
            (gateway.into(), "DELETES: the Gateway a"),
        ] {
            let found = Vec::from_iter(data_of(&manifest, &release).unwrap());
            assert!(found.len() == 1 && found[0].starts_with(wanted), "{manifest}: {found:?}");
        }
        assert!(data_of("metadata: { name: a }", &release).is_err());
    }

    #[test]
    fn data_of_a_release_is_named_without_the_content_of_secrets() {
        let manifest = "---\n# empty\n---
{ apiVersion: v1, kind: Secret, metadata: { name: login }, data: { password: hunter2 } }\n---
{ apiVersion: v1, kind: List, items: [{ kind: PersistentVolumeClaim, metadata: { name: files, namespace: other } }] }\n---
{ kind: CustomResourceDefinition, metadata: { name: a.example, annotations: { helm.sh/resource-policy: keep } } }\n---
{ kind: StatefulSet, metadata: { name: db }, spec: { volumeClaimTemplates: [{ metadata: { name: data } }] } }\n---
{ kind: StatefulSet, metadata: { name: cache }, spec: { volumeClaimTemplates: [{ metadata: { name: data } }],
    persistentVolumeClaimRetentionPolicy: { whenDeleted: Delete } } }\n---
{ apiVersion: ceph.rook.io/v1, kind: CephCluster, metadata: { name: ceph } }\n---
{ apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: { name: web } }\n";
        let release = "shop/web".parse().unwrap();
        assert_eq!(
            Vec::from_iter(data_of(manifest, &release).unwrap()),
            [
                "DELETES: the CephCluster ceph, with what its operator manages for it",
                "DELETES: the Secret shop/login",
                "DELETES: the volume claim other/files, with its data",
                "DELETES: the volume claims shop/data-cache-*, with their data",
                "keeps: the definition a.example, with its objects in all namespaces",
                "keeps: the volume claims shop/data-db-*, with their data",
            ]
        );
        assert!(!data_of("a: [hunter2", &release).unwrap_err().report().contains("hunter2"));
    }

    #[test]
    fn release_name_cannot_be_an_option_or_a_selector() {
        for text in ["web", "shop/", "/web", "shop/--all", "shop/a,b=c", "a/b/c"] {
            assert!(text.parse::<ReleaseName>().is_err(), "{text}");
        }
    }
}
