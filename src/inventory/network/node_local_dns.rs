//! The objects of NodeLocal DNSCache: <https://kubernetes.io/docs/tasks/administer-cluster/nodelocaldns/>.
//!
//! The cache takes over the address of the Service kube-dns on its node. So the kubelets and the running pods stay as they
//! are, also when it is removed.

use std::net::{IpAddr, Ipv4Addr};

use serde_json::{Value, json};

use crate::inventory::addons::charts::Chart;
use crate::inventory::addons::objects_chart::{KUBE_SYSTEM, objects_chart};
use crate::inventory::model::Inventory;

/// The name of the release in kube-system, and of its objects.
pub const NODE_LOCAL_DNS: &str = "node-local-dns";
const IMAGE: &str = "registry.k8s.io/dns/k8s-dns-node-cache:1.26.4";
/// The address that the cache has on every node.
const LOCAL: &str = "169.254.20.10";
/// The Service through which the cache reaches CoreDNS.
const UPSTREAM: &str = "kube-dns-upstream";
/// The port of the health check. The usual 8080 would conflict with pods that listen on all addresses of their host.
const HEALTH: u16 = 9254;

/// kubeadm gives kube-dns the tenth address of the first network of Services. `None` when that is not IPv4.
pub(in crate::inventory) fn cluster_dns(inv: &Inventory) -> Option<Ipv4Addr> {
    let IpAddr::V4(first) = inv.network.services.first()?.network() else { return None };
    first.to_bits().checked_add(10).map(Ipv4Addr::from_bits)
}

/// The release, when the inventory enables the cache. It forwards all names to CoreDNS, so that `[dns]` still applies.
pub(in crate::inventory) fn node_local_dns(inv: &Inventory) -> Option<Chart> {
    let address = cluster_dns(inv).filter(|_| inv.dns.node_local)?;
    let corefile = format!(
        ".:53 {{\n    errors\n    cache 30 {{\n        denial 9984 5\n    }}\n    reload\n    bind {LOCAL} {address}\n    \
         forward . __PILLAR__CLUSTER__DNS__ {{\n        force_tcp\n    }}\n    prometheus :9253\n    health {LOCAL}:{HEALTH}\n}}\n"
    );
    let named = |name: &str| json!({ "name": name, "namespace": KUBE_SYSTEM });
    let ports =
        ["UDP", "TCP"].map(|protocol| json!({ "name": protocol.to_lowercase(), "port": 53, "protocol": protocol }));
    let labels = json!({ "k8s-app": NODE_LOCAL_DNS });
    let image = inv.dns.node_local_image.as_deref().unwrap_or(IMAGE);
    let objects = vec![
        json!({ "apiVersion": "v1", "kind": "Service", "metadata": named(UPSTREAM),
            "spec": { "selector": { "k8s-app": "kube-dns" }, "ports": ports } }),
        json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": named(NODE_LOCAL_DNS),
            "data": { "Corefile.base": corefile } }),
        json!({ "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": named(NODE_LOCAL_DNS), "spec": {
            "selector": { "matchLabels": labels },
            "updateStrategy": { "rollingUpdate": { "maxUnavailable": "10%" } },
            "template": { "metadata": { "labels": labels }, "spec": pod(image, address) },
        } }),
    ];
    Some(objects_chart(NODE_LOCAL_DNS, KUBE_SYSTEM, objects))
}

fn pod(image: &str, address: Ipv4Addr) -> Value {
    let health = json!({ "host": LOCAL, "port": HEALTH, "path": "/health" });
    json!({
        "hostNetwork": true, "dnsPolicy": "Default", "priorityClassName": "system-node-critical",
        "automountServiceAccountToken": false, "tolerations": [{ "operator": "Exists" }],
        "containers": [{
            "name": "node-cache", "image": image,
            "args": [
                "-localip", format!("{LOCAL},{address}"), "-conf", "/etc/Corefile", "-upstreamsvc", UPSTREAM,
                "-health-port", HEALTH.to_string(),
            ],
            "securityContext": { "capabilities": { "add": ["NET_ADMIN"] } },
            "resources": { "requests": { "cpu": "25m", "memory": "16Mi" } },
            "readinessProbe": { "httpGet": health, "periodSeconds": 5 },
            "livenessProbe": { "httpGet": health, "initialDelaySeconds": 60, "timeoutSeconds": 5 },
            "volumeMounts": [
                { "name": "config", "mountPath": "/etc/coredns" }, { "name": "lock", "mountPath": "/run/xtables.lock" },
            ],
        }],
        "volumes": [
            { "name": "config", "configMap": { "name": NODE_LOCAL_DNS } },
            { "name": "lock", "hostPath": { "path": "/run/xtables.lock", "type": "FileOrCreate" } },
        ],
    })
}
