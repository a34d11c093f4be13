//! The lists that grow with a cluster. kubectl holds a whole list in the memory of the control plane to print its table, so
//! a long one is read in pages and formatted here. Pure.

use serde_json::Value;

use crate::cluster::api::{ApiPath, Resource};
use crate::core::escape::comment;

/// The most objects that kubectl formats, and the size of a page.
pub(super) const PAGE: u64 = 500;

/// One list of the API.
pub(super) struct Listing {
    pub path: ApiPath,
    /// The fields of a row, like `spec.nodeName`, separated by spaces. Without any, a row is the whole object in JSON.
    pub fields: &'static str,
}

const REPLICAS: &str = "metadata.namespace metadata.name spec.replicas status.readyReplicas status.updatedReplicas";

impl Listing {
    /// The list of a resource that kubectl knows by this name. `None` for those that stay short.
    pub(super) fn of(plural: &str) -> Option<Self> {
        let (api_version, fields) = match plural {
            "certificatesigningrequests" => {
                ("certificates.k8s.io/v1", "metadata.name spec.signerName spec.username status.conditions.type")
            }
            "daemonsets" => {
                ("apps/v1", "metadata.namespace metadata.name status.desiredNumberScheduled status.numberReady")
            }
            "deployments" | "statefulsets" => ("apps/v1", REPLICAS),
            "endpointslices" => {
                ("discovery.k8s.io/v1", "metadata.namespace metadata.name ports.port endpoints.addresses")
            }
            "events" => (
                "v1",
                "metadata.creationTimestamp lastTimestamp metadata.namespace type reason involvedObject.name message",
            ),
            "jobs" => ("batch/v1", "metadata.namespace metadata.name status.active status.succeeded status.failed"),
            "leases" => {
                ("coordination.k8s.io/v1", "metadata.namespace metadata.name spec.holderIdentity spec.renewTime")
            }
            "nodes" => {
                ("v1", "metadata.name status.conditions.reason spec.unschedulable status.nodeInfo.kubeletVersion")
            }
            "persistentvolumeclaims" => ("v1", "metadata.namespace metadata.name status.phase spec.volumeName"),
            "persistentvolumes" => ("v1", "metadata.name status.phase spec.capacity.storage spec.storageClassName"),
            "poddisruptionbudgets" => {
                ("policy/v1", "metadata.namespace metadata.name status.currentHealthy status.disruptionsAllowed")
            }
            "pods" => (
                "v1",
                "metadata.namespace metadata.name status.phase status.containerStatuses.ready \
                 status.containerStatuses.restartCount status.containerStatuses.state.waiting.reason spec.nodeName",
            ),
            "services" => ("v1", "metadata.namespace metadata.name spec.type spec.clusterIP spec.ports.port"),
            "storageclasses" => ("storage.k8s.io/v1", "metadata.name provisioner reclaimPolicy"),
            _ => return None,
        };
        Some(Self { path: Resource { api_version, plural }.all(), fields })
    }

    pub(super) fn heading(&self) -> Option<String> {
        (!self.fields.is_empty()).then(|| format!("# {} has {}\n", self.path, self.fields))
    }

    pub(super) fn row(&self, object: &Value) -> String {
        if self.fields.is_empty() {
            return format!("{object}\n");
        }
        let cells: Vec<String> = self.fields.split(' ').map(|field| cell(object, field)).collect();
        cells.join("  ") + "\n"
    }
}

/// The field of an object, or that of each entry of an array.
fn cell(value: &Value, field: &str) -> String {
    let (key, rest) = field.split_once('.').unwrap_or((field, ""));
    match value {
        Value::Array(entries) => entries.iter().map(|entry| cell(entry, field)).collect::<Vec<_>>().join(","),
        Value::Object(_) => cell(&value[key], rest),
        Value::Null => "-".to_owned(),
        Value::String(text) => comment(text),
        other => other.to_string(),
    }
}
