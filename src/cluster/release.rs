//! A Helm release that is to be removed: whether it exists, and the data that its removal deletes or keeps. Pure.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use yaml_serde::Value;

use super::state::RELEASE_LABEL;
use crate::core::error::{Error, Result};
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

/// What the removal of a release does to data, a line for each object. `manifest` is the output of `helm get manifest`.
/// Only kinds and names are taken from it.
///
/// Errors: the manifest is not YAML. The error does not quote it.
pub fn data_of(manifest: &str, release: &ReleaseName) -> Result<BTreeSet<String>> {
    let mut lines = BTreeSet::new();
    for document in yaml_serde::Deserializer::from_str(manifest) {
        let object = Value::deserialize(document).map_err(|_| {
            Error::failed(format!("failed to read the objects of release {release}: they are not YAML"))
        })?;
        let items = object["items"].as_sequence().map_or(std::slice::from_ref(&object), Vec::as_slice);
        lines.extend(items.iter().flat_map(|item| data_in(item, &release.namespace)));
    }
    Ok(lines)
}

fn data_in(object: &Value, namespace: &str) -> Vec<String> {
    let text = |value: &Value| value.as_str().unwrap_or_default().chars().take(253).collect::<String>();
    let (metadata, spec) = (&object["metadata"], &object["spec"]);
    let (kind, name) = (text(&object["kind"]), text(&metadata["name"]));
    let namespace =
        Some(text(&metadata["namespace"])).filter(|own| !own.is_empty()).unwrap_or_else(|| namespace.into());
    // https://helm.sh/docs/howto/charts_tips_and_tricks/#tell-helm-not-to-uninstall-a-resource
    let is_kept = text(&metadata["annotations"]["helm.sh/resource-policy"]).trim().eq_ignore_ascii_case("keep");
    let line = |is_kept: bool, what: String| format!("{}: {what}", if is_kept { "keeps" } else { "DELETES" });
    let what = match kind.as_str() {
        "PersistentVolumeClaim" => format!("the volume claim {namespace}/{name}, with its data"),
        "PersistentVolume" => format!("the volume {name}"),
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
    api_version.split_once('/').is_some_and(|(group, _)| group.contains('.') && !group.ends_with(".k8s.io"))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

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
