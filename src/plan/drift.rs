//! Drift: differences to the inventory that no step changes, because provision does not manage them. They are only
//! reported. Pure.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use super::nodes::CONTROL_PLANE_TAINTS;
use crate::action::same_taint;
use crate::cluster::facts::{Facts, HostFacts};
use crate::cluster::kubeadm::{NodeObject, Validity, days_left, validity};
use crate::cluster::state::nodes::repair::Repair;
use crate::cluster::state::{Membership, is_marked};
use crate::core::Reading;
use crate::core::drift::{Drift, DriftKind};
use crate::core::node_paths::{BEFORE_KUBELET, CONTAINERD_LIMITS, MANIFEST_DIR};
use crate::inventory::{EndpointMode, EtcdMode, Inventory, Node, Role};

/// A certificate with fewer days left is reported, because the next change window may be further away than that.
const CERTIFICATE_DAYS: u32 = 30;
/// The drop-ins that provision writes together with `kubelet.service` and `containerd.service`.
const OWN_DROP_INS: [&str; 3] =
    ["/etc/systemd/system/kubelet.service.d/10-kubeadm.conf", BEFORE_KUBELET, CONTAINERD_LIMITS];
/// Prefixes of the taints that Kubernetes and its cloud controllers set and remove.
const SYSTEM_TAINTS: [&str; 2] = ["node.kubernetes.io/", "node.cloudprovider.kubernetes.io/"];

/// All drift of the cluster, sorted by host.
#[must_use]
pub fn drift(inv: &Inventory, facts: &Facts) -> Vec<Drift> {
    let nodes = inv.all_nodes();
    let mut all = Vec::new();
    let known: BTreeSet<&str> = nodes.iter().map(|n| n.name.as_str()).collect();
    // Without the nodes, `status` is not healthy and `plan` is refused. The drift of the hosts is still worth showing.
    let objects: &[NodeObject] = match &facts.nodes {
        Reading::Known(objects) => objects,
        Reading::Unknown(_) => &[],
    };
    for object in objects.iter().filter(|n| !known.contains(n.name.as_str())) {
        all.push(Drift {
            host: object.name.clone(),
            kind: DriftKind::UnknownNode,
            what: "node object".into(),
            expected: "a host of the inventory".into(),
            found: format!("a node that the inventory does not list{}", at(object)),
            hint: "add the host to the inventory, or remove it from the cluster: `provision node remove NAME`".into(),
        });
    }
    // When the inventory sets a label on one host, it manages that label on all hosts.
    let keys: BTreeSet<&String> = nodes.iter().flat_map(|n| n.labels.keys()).collect();
    for node in nodes.iter().filter(|node| !inv.skips(&node.name)) {
        if let Some(host) = facts.hosts.get(&node.name) {
            let membership = facts.membership(inv, node);
            if matches!(membership, Membership::Down(_)) && host.state.node == Some(false) {
                all.push(missing(node));
            }
            if matches!(membership, Membership::Member | Membership::Down(_)) {
                unmanaged(inv, node, host, &mut all);
                certificates(inv, node, host, &mut all);
            }
        }
        if let Some(object) = objects.iter().find(|n| n.name == node.name) {
            labels(node, object, &keys, &mut all);
            taints(inv, node, object, &mut all);
        }
    }
    all.sort_by(|a, b| (&a.host, a.kind, &a.what).cmp(&(&b.host, b.kind, &b.what)));
    all
}

fn at(object: &NodeObject) -> String {
    object.address.as_ref().map(|a| format!(" (at {a})")).unwrap_or_default()
}

fn missing(node: &Node) -> Drift {
    Drift {
        host: node.name.clone(),
        kind: DriftKind::MissingNode,
        what: "node object".into(),
        expected: format!("a node named {}", node.name),
        found: "none, but the host was a member".into(),
        hint: "run `systemctl restart kubelet` on the host to register the node again, or uninstall with `provision \
               reset --host NAME`"
            .into(),
    }
}

/// The static pods that kubeadm and provision create on a host.
fn own_static_pods(inv: &Inventory, node: &Node) -> Vec<&'static str> {
    let control_plane = node.role.is_control_plane();
    let mut own = Vec::new();
    if control_plane {
        own.extend(["kube-apiserver", "kube-controller-manager", "kube-scheduler"]);
        if inv.etcd.mode == EtcdMode::Stacked {
            own.push("etcd");
        }
    }
    match inv.endpoint.mode {
        EndpointMode::Haproxy => own.extend(["haproxy", "haproxy-next"]),
        EndpointMode::Local if !control_plane => own.extend(["haproxy", "haproxy-next"]),
        EndpointMode::KeepalivedHaproxy if control_plane => own.extend(["haproxy", "haproxy-next", "keepalived"]),
        EndpointMode::KubeVip if control_plane => own.push("kube-vip"),
        _ => {}
    }
    own
}

fn unmanaged(inv: &Inventory, node: &Node, host: &HostFacts, all: &mut Vec<Drift>) {
    let mut own: Vec<String> =
        own_static_pods(inv, node).iter().map(|name| format!("{MANIFEST_DIR}/{name}.yaml")).collect();
    own.extend(host.site_balancer(inv, node).map(|balancer| balancer.manifest.clone()));
    for (path, image) in host.unmanaged.pods.iter().filter(|(path, _)| !own.contains(path)) {
        let image = if image.is_empty() { String::new() } else { format!(" of image {image}") };
        all.push(Drift {
            host: node.name.clone(),
            kind: DriftKind::StaticPod,
            what: format!("static pod {path}"),
            expected: "no such file".into(),
            found: format!("a pod{image} that provision did not create"),
            hint: "the kubelet runs this pod with the privileges that the file sets: find out who created it, and \
                   remove the file if the pod is not needed"
                .into(),
        });
    }
    for path in
        host.unmanaged.drop_ins.iter().filter(|p| !OWN_DROP_INS.contains(&p.as_str()) && !host.placed.contains_key(*p))
    {
        all.push(Drift {
            host: node.name.clone(),
            kind: DriftKind::DropIn,
            what: format!("drop-in {path}"),
            expected: "no such file".into(),
            found: "settings that override those of provision's unit".into(),
            hint: format!(
                "`systemctl cat` shows what it changes; if it is not needed, remove {path} and run `systemctl \
                 daemon-reload`"
            ),
        });
    }
}

fn certificates(inv: &Inventory, node: &Node, host: &HostFacts, all: &mut Vec<Drift>) {
    let external = inv.certificates.is_external();
    let signed_by_others = "run `provision certs csr`, have the request signed, then run `provision certs install`";
    let renewal = if external {
        signed_by_others
    } else if node.role.is_control_plane() {
        "`provision certs renew` renews the certificates of the control planes"
    } else {
        "the kubelet renews its certificate while it reaches the API; otherwise run `provision reset --host NAME`, \
         then `provision apply`"
    };
    let mut report = |path: &str, expected: String, found: String, hint: &str| {
        all.push(Drift {
            host: node.name.clone(),
            kind: DriftKind::Certificate,
            what: format!("certificate in {path}"),
            expected,
            found,
            hint: hint.into(),
        });
    };
    let seen = &host.certificates;
    if let Some(why) = &seen.unreadable {
        report(
            "/etc/kubernetes",
            "certificates that can be read".into(),
            why.clone(),
            "check the file that the message names",
        );
    }
    for stranger in &seen.strangers {
        report(
            &stranger.path,
            format!("one signed by {}", stranger.authority),
            format!("one signed by another CA, {:?}", stranger.issuer),
            if external {
                "find out who replaced it; `provision certs install` restores the right one"
            } else {
                "find out who replaced it; `provision certs renew` renews the certificates of the control planes"
            },
        );
    }
    for certificate in seen.all.iter().filter(|_| host.now_s != 0) {
        let left = days_left(certificate.not_after, host.now_s);
        // Where certificates are short-lived by choice, the kubelet renews them before the last tenth of their
        // lifetime.
        let rotates = left >= days_left(certificate.not_after, certificate.not_before) / 10;
        let found = match validity(certificate, host.now_s, CERTIFICATE_DAYS) {
            Validity::Ok => continue,
            Validity::Expiring if rotates => continue,
            Validity::Expired => format!("one that expired {} days ago", -left),
            Validity::Expiring => format!("one that expires in {left} days"),
            Validity::NotYetValid => "one that is not valid yet by the host's clock".into(),
        };
        let ended = certificate.not_after < host.now_s;
        let hint = if certificate.ca && external {
            "request a new CA from its owner: every node must trust the new one before this one expires"
        } else if certificate.ca {
            "`provision certs renew` does not renew a CA; `provision certs rotate-ca` replaces it"
        } else if ended && !external {
            "run `provision certs renew`: it renews expired certificates, also those of kubelets"
        } else {
            renewal
        };
        report(&certificate.path, format!("one that is valid for {CERTIFICATE_DAYS} more days"), found, hint);
    }
}

fn labels(node: &Node, object: &NodeObject, keys: &BTreeSet<&String>, all: &mut Vec<Drift>) {
    // Other labels have other owners. Controllers set labels all the time.
    for (key, value) in object.labels.iter().filter(|(k, _)| keys.contains(k) && !node.labels.contains_key(*k)) {
        all.push(Drift {
            host: node.name.clone(),
            kind: DriftKind::Label,
            what: format!("label {key}"),
            expected: "none: the inventory sets it on other hosts only".into(),
            found: format!("{key}={value}"),
            hint: format!(
                "run `kubectl label node {} {key}-` to remove it, or add it to the host in the inventory",
                node.name
            ),
        });
    }
}

fn taints(inv: &Inventory, node: &Node, object: &NodeObject, all: &mut Vec<Drift>) {
    let of_role = |t: &str| CONTROL_PLANE_TAINTS.iter().any(|own| same_taint(own, t));
    let control_plane = node.role.is_control_plane();
    let ours = |t: &str| {
        SYSTEM_TAINTS.iter().any(|s| t.starts_with(s))
            // kubeadm sets the taints of the role, and a step removes them where the role is `both`.
            || (control_plane && of_role(t))
            || node.taints.iter().any(|own| same_taint(own, t))
            || inv.platform.entries().flat_map(|entry| &entry.taints).any(|key| t.split(['=', ':']).next() == Some(key))
    };
    let mut report = |kind: DriftKind, what: String, expected: &str, found: &str, hint: String| {
        all.push(Drift { host: node.name.clone(), kind, what, expected: expected.into(), found: found.into(), hint });
    };
    for taint in object.taints.iter().filter(|t| !ours(t)) {
        report(
            DriftKind::Taint,
            format!("taint {taint}"),
            "none: the inventory has no such taint",
            "the taint is set",
            format!(
                "run `kubectl taint node {} {taint}-` to remove it, or add it to the host in the inventory",
                node.name
            ),
        );
    }
    let marked = !inv.kubeadm.skip_phases.iter().any(|p| p == "mark-control-plane");
    if node.role == Role::ControlPlane && marked && !object.taints.iter().any(|t| of_role(t)) {
        report(
            DriftKind::Taint,
            format!("taint {}", CONTROL_PLANE_TAINTS[0]),
            "the taint is set: the host's role is control-plane",
            "no such taint, so workloads can run on it",
            format!(
                "run `kubectl taint node {} {}` to set it, or set the host's role to \"both\"",
                node.name, CONTROL_PLANE_TAINTS[0]
            ),
        );
    }
    if let Some(repair) = Repair::of(object) {
        let hint = format!("run `provision node uncordon {}` when the repair has ended", node.name);
        report(DriftKind::Cordon, "scheduling".into(), "a schedulable node", &format!("a node that is {repair}"), hint);
    } else if object.unschedulable && !is_marked(object) {
        report(
            DriftKind::Cordon,
            "scheduling".into(),
            "a schedulable node",
            "a node that is cordoned, but not by provision",
            format!("run `kubectl uncordon {}` when the work on the node has ended", node.name),
        );
    }
}
