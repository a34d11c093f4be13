//! Refuses objects in versions of the API that Kubernetes has removed. Pure.
//!
//! Source: <https://kubernetes.io/docs/reference/using-api/deprecation-guide/>.

use super::objects::objects_in;
use super::split::split;
use super::yaml::{Node, budget, documents};
use crate::core::error::{Error, Result};

/// Checks the objects of a file for this minor version of Kubernetes. Errors of syntax are left to other checks.
///
/// Errors (`Invalid`), with the line: the API server would refuse an object.
pub(super) fn refuse_removed(text: &str, minor: u32) -> Result<()> {
    let left = budget(text, 1);
    for document in split(text).iter().filter(|document| document.text.contains("beta")) {
        let parsed: Vec<Node> = documents(&document.text, &left).map_while(Result::ok).collect();

        for object in parsed.iter().flat_map(objects_in) {
            let field = |key: &str| object.get(key).and_then(Node::text).unwrap_or_default();
            let (api, kind) = (field("apiVersion"), field("kind"));
            if let Some(hint) = remedy(api, kind, minor) {
                let what = format!("line {}: Kubernetes 1.{minor} no longer serves {kind} in {api}", document.line);
                return Err(Error::invalid(what).hint(hint));
            }
        }
    }
    Ok(())
}

/// What to do with an object; `None` when this minor version has not removed its API.
fn remedy(api: &str, kind: &str, minor: u32) -> Option<String> {
    if kind == "PodSecurityPolicy" && minor >= 25 && ["extensions/v1beta1", "policy/v1beta1"].contains(&api) {
        return Some("remove the object: Pod Security Admission has replaced it".into());
    }

    let (removed_in, successor) = match (api, kind) {
        ("extensions/v1beta1" | "networking.k8s.io/v1beta1", "Ingress" | "IngressClass") => {
            (22, "networking.k8s.io/v1")
        }
        ("extensions/v1beta1", "NetworkPolicy") => (16, "networking.k8s.io/v1"),
        ("extensions/v1beta1", "PodSecurityPolicy") => (16, "policy/v1beta1"),
        ("extensions/v1beta1" | "apps/v1beta1" | "apps/v1beta2", _) => (16, "apps/v1"),
        ("admissionregistration.k8s.io/v1beta1", "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration") => {
            (22, "admissionregistration.k8s.io/v1")
        }
        ("apiextensions.k8s.io/v1beta1", _) => (22, "apiextensions.k8s.io/v1"),
        ("apiregistration.k8s.io/v1beta1", _) => (22, "apiregistration.k8s.io/v1"),
        ("certificates.k8s.io/v1beta1", "CertificateSigningRequest") => (22, "certificates.k8s.io/v1"),
        ("coordination.k8s.io/v1beta1", "Lease") => (22, "coordination.k8s.io/v1"),
        ("rbac.authorization.k8s.io/v1beta1", _) => (22, "rbac.authorization.k8s.io/v1"),
        ("scheduling.k8s.io/v1beta1", "PriorityClass") => (22, "scheduling.k8s.io/v1"),
        ("storage.k8s.io/v1beta1", "CSIDriver" | "CSINode" | "StorageClass" | "VolumeAttachment") => {
            (22, "storage.k8s.io/v1")
        }
        ("autoscaling/v2beta1", _) => (25, "autoscaling/v2"),
        ("batch/v1beta1", "CronJob") => (25, "batch/v1"),
        ("discovery.k8s.io/v1beta1", "EndpointSlice") => (25, "discovery.k8s.io/v1"),
        ("node.k8s.io/v1beta1", "RuntimeClass") => (25, "node.k8s.io/v1"),
        ("policy/v1beta1", "PodDisruptionBudget") => (25, "policy/v1"),
        ("autoscaling/v2beta2", _) => (26, "autoscaling/v2"),
        ("storage.k8s.io/v1beta1", "CSIStorageCapacity") => (27, "storage.k8s.io/v1"),
        ("flowcontrol.apiserver.k8s.io/v1beta1", _) if minor < 29 => (26, "flowcontrol.apiserver.k8s.io/v1beta3"),
        ("flowcontrol.apiserver.k8s.io/v1beta1" | "flowcontrol.apiserver.k8s.io/v1beta2", _) => {
            (29, "flowcontrol.apiserver.k8s.io/v1")
        }
        ("flowcontrol.apiserver.k8s.io/v1beta3", _) => (32, "flowcontrol.apiserver.k8s.io/v1"),
        _ => return None,
    };

    (minor >= removed_in).then(|| {
        format!(
            "change its apiVersion to {successor}, and its fields as Kubernetes' Deprecated API Migration Guide says"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn api_is_refused_from_the_minor_version_that_removed_it() {
        for (api, kind, removed_in) in [
            ("extensions/v1beta1", "Ingress", 22),
            ("policy/v1beta1", "PodSecurityPolicy", 25),
            ("batch/v1beta1", "CronJob", 25),
            ("flowcontrol.apiserver.k8s.io/v1beta1", "FlowSchema", 26),
        ] {
            let object = format!("apiVersion: {api}\nkind: {kind}\n");
            assert!(refuse_removed(&object, removed_in - 1).is_ok(), "{api}");
            assert!(refuse_removed(&object, removed_in).is_err(), "{api}");
        }

        // A later kind has the version that an earlier one has left.
        assert!(refuse_removed("apiVersion: networking.k8s.io/v1beta1\nkind: ServiceCIDR\n", 33).is_ok());
    }
}
