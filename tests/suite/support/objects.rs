//! Objects for the API in memory.

use serde_json::{Value, json};

/// A pod on w1 that mounts the token of its service account. `application` is like `shop/Deployment/web` or `shop/Pod/a`.
pub fn token_pod(application: &str, created: &str) -> Value {
    let [namespace, kind, name] = application.split('/').collect::<Vec<_>>()[..] else { panic!("{application}") };
    let owners = match kind {
        "Pod" => json!([]),
        "Deployment" => {
            json!([{ "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": format!("{name}-h"), "controller": true }])
        }
        _ => json!([{ "apiVersion": "apps/v1", "kind": kind, "name": name, "controller": true }]),
    };
    let mount = json!({ "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount" });

    json!({
        "metadata": {
            "namespace": namespace, "name": name, "creationTimestamp": created, "ownerReferences": owners,
            "labels": { "pod-template-hash": "h" },
        },
        "spec": { "nodeName": "w1", "containers": [{ "volumeMounts": [mount] }] },
    })
}
