//! The test pods, which the policies of the site must admit.

use serde_json::{Value, json};

use crate::action::execute::cluster::kubectl;
use crate::action::execute::context::Context;
use crate::cluster::api::Api;
use crate::cluster::drain::forecast::{Verdict, dry_run};
use crate::core::error::Result;
use crate::core::kubernetes::VERIFY_NAMESPACE;
use crate::inventory::Inventory;

/// A dry run needs a namespace that exists. Policies exempt this one less often than kube-system or default.
const SUBSTITUTE_NAMESPACE: &str = "kube-public";

const REFUSED: &str = "if a policy refuses the test pods, set the labels that it requires in verify.labels, or \
                                  exempt the namespace provision-verify from it";

/// A pod that serves its /etc on port 8080.
pub(crate) fn pod(name: &str, app: &str, image: &str, node_selector: &Value) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": name, "namespace": VERIFY_NAMESPACE, "labels": { "app": app } },
        "spec": {
            "nodeSelector": node_selector,
            "tolerations": [{ "operator": "Exists" }],
            "terminationGracePeriodSeconds": 0,
            "automountServiceAccountToken": false,
            // The Pod Security Standard "restricted" allows these pods.
            "securityContext": {
                "runAsNonRoot": true, "runAsUser": 65534, "runAsGroup": 65534,
                "seccompProfile": { "type": "RuntimeDefault" },
            },
            "containers": [{
                "name": "http", "image": image, "imagePullPolicy": "Never",
                "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
                "command": ["/bin/sh", "-c", "exec busybox httpd -f -p 8080 -h /etc"],
            }],
        },
    })
}

/// Creates the objects of a test.
pub(super) async fn create(ctx: &Context, host: &str, mut objects: Value, attempted: &str) -> Result<()> {
    add_labels(&ctx.inventory, &mut objects);
    // To validate or to apply objects, kubectl would first load the schemas of the whole API.
    let command = kubectl(["create", "--validate=false", "-f", "-"]).stdin(objects.to_string());
    ctx.must(host, command, attempted).await.map(drop).map_err(|error| error.hint(REFUSED))
}

/// Adds `verify.labels` to an object, or to each one of a list.
pub(crate) fn add_labels(inv: &Inventory, object: &mut Value) {
    if let Some(items) = object.get_mut("items").and_then(Value::as_array_mut) {
        items.iter_mut().for_each(|item| add_labels(inv, item));
    } else if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut)
        && let Some(labels) = metadata.entry("labels").or_insert(json!({})).as_object_mut()
    {
        labels.extend(inv.verify.labels.iter().map(|(key, value)| (key.clone(), value.as_str().into())));
    }
}

/// The warning of a plan whose test pods the API is likely to refuse. The step itself reports an API that does not answer.
pub async fn test_pod_warning(api: Api<'_>, inv: &Inventory) -> Option<String> {
    let mut pod = pod("verify", "provision-verify", &inv.verify.image, &json!({}));
    pod["metadata"]["namespace"] = SUBSTITUTE_NAMESPACE.into();
    add_labels(inv, &mut pod);

    match dry_run(api, SUBSTITUTE_NAMESPACE, &pod.to_string(), "").await {
        Ok(Verdict::Refused(why)) => Some(format!(
            "the last checks may fail, because a test pod is refused in {SUBSTITUTE_NAMESPACE}: {why}; {REFUSED}"
        )),
        _ => None,
    }
}
