//! The objects that the checks of components create. Pure, except for a new key.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::action::network::test_pods::pod;
use crate::core::error::{Context as _, Result};

/// The host name of the certificate, and the path of the Ingress.
pub(super) const SERVER_NAME: &str = "provision-verify.invalid";

pub(super) fn list(items: &[Value]) -> Value {
    json!({ "apiVersion": "v1", "kind": "List", "items": items })
}

/// A pod whose page `hostname` is `web`, also below [`SERVER_NAME`], and its Service.
pub(super) fn web(image: &str, service_type: &str) -> Vec<Value> {
    let mut server = pod("web", "web", image, &json!({}));
    let page = ["hostname".to_owned(), format!("{SERVER_NAME}/hostname")]
        .map(|path| json!({ "path": path, "fieldRef": { "fieldPath": "metadata.name" } }));
    server["spec"]["volumes"] = json!([{ "name": "page", "downwardAPI": { "items": page } }]);
    server["spec"]["containers"][0]["volumeMounts"] = json!([{ "name": "page", "mountPath": "/www" }]);
    server["spec"]["containers"][0]["command"] = json!(["/bin/sh", "-c", "exec busybox httpd -f -p 8080 -h /www"]);
    let spec =
        json!({ "type": service_type, "selector": { "app": "web" }, "ports": [{ "port": 80, "targetPort": 8080 }] });
    vec![server, json!({ "apiVersion": "v1", "kind": "Service", "metadata": { "name": "web" }, "spec": spec })]
}

/// [`web`] behind an Ingress, and its new certificate in base64.
pub(super) fn ingress(image: &str, class: &str) -> Result<(Value, String)> {
    let made = rcgen::generate_simple_self_signed([SERVER_NAME.to_owned()])
        .context(|| "failed to create the certificate of the test".into())?;
    let [certificate, key] = [made.cert.pem(), made.signing_key.serialize_pem()].map(|pem| STANDARD.encode(pem));
    let backend = json!({ "service": { "name": "web", "port": { "number": 80 } } });
    let mut all = web(image, "ClusterIP");
    all.push(json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "web" }, "type": "kubernetes.io/tls",
        "data": { "tls.crt": certificate, "tls.key": key },
    }));
    all.push(json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": { "name": "web" },
        "spec": {
            "ingressClassName": class,
            "tls": [{ "hosts": [SERVER_NAME], "secretName": "web" }],
            "rules": [{ "http": { "paths": [{ "path": format!("/{SERVER_NAME}"), "pathType": "Prefix", "backend": backend }] } }],
        },
    }));
    Ok((list(&all), certificate))
}

/// A claim with the pod that writes, the pod that reads, and that pod for another node than `@node@`.
pub(super) fn volume(image: &str, class: &str) -> Vec<Value> {
    let with_volume = |name: &str| {
        let mut all = pod(name, name, image, &json!({}));
        // A node with a taint may have no driver.
        all["spec"]["tolerations"] = json!([]);
        all["spec"]["securityContext"]["fsGroup"] = json!(65534);
        all["spec"]["volumes"] = json!([{ "name": "data", "persistentVolumeClaim": { "claimName": "data" } }]);
        all["spec"]["containers"][0]["volumeMounts"] = json!([{ "name": "data", "mountPath": "/data" }]);
        all
    };
    let claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": { "name": "data" },
        "spec": { "storageClassName": class, "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "512Mi" } } },
    });
    let mut moved = with_volume("reader");
    let other = json!({ "matchFields": [{ "key": "metadata.name", "operator": "NotIn", "values": ["@node@"] }] });
    moved["spec"]["affinity"] = json!({ "nodeAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": { "nodeSelectorTerms": [other] } } });
    vec![list(&[claim, with_volume("writer")]), with_volume("reader"), moved]
}

/// A policy, a pod that breaks it, and one that does not.
pub(super) fn refused(image: &str, policy: &[Value]) -> Vec<Value> {
    let good = pod("policy", "policy", image, &json!({}));
    let mut bad = good.clone();
    bad["metadata"]["labels"]["provision-verify"] = json!("refused");
    vec![list(policy), bad, good]
}
