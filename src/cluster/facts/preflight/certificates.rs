//! Expired certificates, and the commands that renew them. Pure.

use super::Subject;
use crate::cluster::facts::finding::Report;
use crate::cluster::facts::model::{Facts, HostFacts};
use crate::cluster::kubeadm::{Expired, expired};
use crate::cluster::state::Membership;
use crate::inventory::{Inventory, Node};

const RENEW: &str = "run `provision certs renew`: it works while the API is down";
const SIGN: &str = "run `provision certs csr`, have the requests signed, then run `provision certs install`";
const CA: &str =
    "provision cannot renew an expired CA: no certificate of it is accepted any more; check the hosts' clocks first";

impl HostFacts {
    /// Returns the certificates that have expired by the host's own clock; none when the host did not report its time.
    #[must_use]
    pub fn expired(&self) -> Vec<Expired> {
        if self.now_s == 0 { Vec::new() } else { expired(&self.certificates.all, self.now_s) }
    }
}

pub(super) fn expiry(subject: &Subject<'_>, report: &mut Report) {
    if let Some((message, remedy)) = expired_certificates(subject.inv, subject.facts, subject.node, subject.host) {
        report.error(message, remedy);
    }
}

/// Returns the message and the remedy for expired certificates on a node of this cluster. `None` when the node works
/// without them; the plan reports those as drift.
fn expired_certificates(
    inv: &Inventory,
    facts: &Facts,
    node: &Node,
    host: &HostFacts,
) -> Option<(String, &'static str)> {
    let ended = host.expired();
    let down = matches!(facts.membership(inv, node), Membership::Down(_));
    let counts = ended.iter().any(Expired::stops_the_node) || down && !ended.is_empty();
    if !counts || host.state.claim.as_ref() != Some(&inv.cluster.name) {
        return None;
    }
    let names: Vec<String> = ended.iter().map(ToString::to_string).collect();
    let remedy = match (ended.iter().any(|e| e.ca), inv.certificates.is_external()) {
        (true, _) => CA,
        (_, true) => SIGN,
        _ => RENEW,
    };
    Some((format!("expired: {}", names.join(", ")), remedy))
}

/// Returns the remedy for an API that does not answer, when certificates of this cluster's control planes have expired.
#[must_use]
pub fn remedy_of_silence(inv: &Inventory, facts: &Facts) -> Option<&'static str> {
    inv.control_planes()
        .iter()
        .find_map(|node| expired_certificates(inv, facts, node, facts.hosts.get(&node.name)?))
        .map(|(_, remedy)| remedy)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::facts::{HostCertificates, Severity, preflight};
    use crate::cluster::kubeadm::Certificate;
    use crate::cluster::state::NodeState;
    use crate::core::node_paths::KUBELET_CLIENT;
    use crate::inventory::parse;

    const NOW: i64 = 1_700_000_000;
    const INVENTORY: &str = "[cluster]\nname = \"t\"\nversion = \"1.34.2\"\n[endpoint]\nmode = \"haproxy\"\n\
        [[hosts]]\nname = \"cp1\"\naddress = \"10.0.0.1\"\nrole = \"control-plane\"\n\
        [[hosts]]\nname = \"w1\"\naddress = \"10.0.0.2\"\nrole = \"worker\"\n";

    fn inventory() -> Inventory {
        parse(INVENTORY).unwrap_or_else(|d| panic!("{d:?}")).inventory
    }

    /// Returns the errors for members whose certificates in `ended` expired a day ago. `answers`: whether the API
    /// answers.
    fn found(inv: &Inventory, answers: bool, ended: &[(&str, &str)]) -> Vec<(String, String)> {
        let mut facts = Facts::without_cluster(Default::default());
        for node in inv.nodes() {
            let state = NodeState {
                kubelet_conf: true,
                joined: true,
                claim: Some("t".into()),
                control_plane_label: node.role.is_control_plane(),
                node: answers.then_some(true),
                ..NodeState::default()
            };
            let cert = |path: &str, not_after: i64| Certificate {
                path: path.into(),
                subject: String::new(),
                issuer: String::new(),
                ca: path.ends_with("/ca.crt"),
                not_before: 0,
                not_after,
            };
            let mut all = vec![cert("/etc/kubernetes/pki/front-proxy-ca.crt", NOW + 9)];
            let own = ended.iter().filter(|(host, _)| *host == node.name);
            all.extend(own.map(|(_, path)| cert(path, NOW - 86_400)));
            let certificates = HostCertificates { all, ..HostCertificates::default() };
            let host = HostFacts { now_s: NOW, state, certificates, ..HostFacts::default() };
            facts.hosts.insert(node.name.clone(), host);
        }
        let all = preflight(inv, &facts);
        let checks = ["certificates", "membership"];
        let errors = all.into_iter().filter(|f| f.severity == Severity::Error && checks.contains(&f.check.name()));
        errors.map(|f| (format!("{}: {}: {}", f.host, f.check.name(), f.message), f.remedy)).collect()
    }

    #[test]
    fn expired_certificate_is_reported_with_host_path_time_and_command() {
        let ended = [("cp1", "/etc/kubernetes/pki/apiserver.crt"), ("cp1", "/etc/kubernetes/admin.conf")];
        let all = found(&inventory(), false, &ended);
        assert_eq!(
            all[0].0,
            "cp1: certificates: expired: /etc/kubernetes/pki/apiserver.crt since 2023-11-13T22:13:20Z, \
             /etc/kubernetes/admin.conf since 2023-11-13T22:13:20Z"
        );
        // The API does not answer the worker either, and the remedy is the same.
        assert!(all.iter().any(|(what, _)| what.starts_with("w1: membership")), "{all:?}");
        assert!(all.iter().all(|(_, remedy)| remedy.contains("provision certs renew")), "{all:?}");
    }

    #[test]
    fn expired_kubelet_certificate_is_reported_while_api_server_is_available() {
        let all = found(&inventory(), true, &[("w1", KUBELET_CLIENT)]);
        assert_eq!(all.len(), 1, "{all:?}");
        assert!(all[0].0.starts_with(&format!("w1: certificates: expired: {KUBELET_CLIENT}")), "{all:?}");
        // `kubectl logs` does not work without this certificate, but the cluster serves.
        let spare = [("cp1", "/etc/kubernetes/pki/apiserver-kubelet-client.crt")];
        assert_eq!(found(&inventory(), true, &spare), []);
        assert_eq!(found(&inventory(), true, &[]), []);
    }

    #[test]
    fn certs_renew_is_not_suggested_for_expired_ca_or_external_certificates() {
        let silent = found(&inventory(), false, &[]);
        assert!(silent.iter().all(|(_, remedy)| !remedy.contains("certs renew")), "{silent:?}");
        let ca = found(&inventory(), false, &[("cp1", "/etc/kubernetes/pki/ca.crt")]);
        assert!(ca[0].1.contains("cannot renew an expired CA"), "{ca:?}");
        let mut external = inventory();
        external.certificates.mode = crate::inventory::CertificatesMode::External;
        let signed = found(&external, false, &[("cp1", "/etc/kubernetes/pki/apiserver.crt")]);
        assert!(signed.iter().all(|(_, remedy)| remedy.contains("certs csr")), "{signed:?}");
    }
}
