//! The serving certificates of kubelets, when the CA of the cluster signs them. Pure.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

use crate::cluster::kubeadm::{Request, approval, serving_request};
use crate::core::escape::comment;
use crate::host::{Answer, Probe, Query};
use crate::inventory::{Inventory, KubeletCertificates, Node};

/// A kubelet whose serving certificate the CA of the cluster signs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Kubelet {
    /// The name of the node.
    pub node: String,
    /// The address at which API servers connect to the kubelet.
    pub address: String,
    /// The certificate that the kubelet may have.
    pub request: Request,
}

impl Kubelet {
    /// Returns the kubelet of a node. `None` when kubelets sign their own certificates.
    #[must_use]
    pub fn of(inv: &Inventory, node: &Node) -> Option<Self> {
        (inv.security.kubelet_certificates == KubeletCertificates::Cluster).then(|| Self {
            node: node.name.clone(),
            address: node.address.to_string(),
            request: serving_request(inv, node),
        })
    }

    /// Returns the kubelets of all nodes; none when kubelets sign their own certificates.
    #[must_use]
    pub fn all(inv: &Inventory) -> Vec<Self> {
        inv.nodes().iter().filter_map(|node| Self::of(inv, node)).collect()
    }
}

/// How many kubelets one probe reads. Each costs up to two starts of kubectl, and a probe has a time limit.
pub(crate) const KUBELETS_IN_A_PROBE: usize = 48;

/// The probes for what these kubelets serve with, and for their requests, on a control plane.
#[must_use]
pub fn serving_probes(kubelets: &[Kubelet]) -> Vec<Probe> {
    let words: Vec<String> = kubelets.iter().map(|k| format!("{}={}", k.node, k.address)).collect();
    words.chunks(KUBELETS_IN_A_PROBE).map(|part| Probe::Shell(Query::Serving, part.to_vec())).collect()
}

/// What is left to do until kubelets serve with certificates of the cluster's CA.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Serving {
    /// The pending requests that match the inventory.
    pub approvals: Vec<Approval>,
    /// By node, why its pending request is not approved.
    pub refused: BTreeMap<String, String>,
    /// By node, why a client that trusts only the CA of the cluster cannot connect to its kubelet.
    pub unserved: BTreeMap<String, String>,
    /// The users that are none of these kubelets and have pending requests, with their number.
    pub others: Vec<(String, u64)>,
}

/// A request that may be approved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Approval {
    /// The node that created the request.
    pub node: String,
    /// The name of the CertificateSigningRequest.
    pub name: String,
    /// The object to send to the API.
    pub object: String,
}

impl Serving {
    /// Reads the answers to [`serving_probes`] for the same kubelets. `None` when the control plane did not answer.
    #[must_use]
    pub fn read(answers: &[Answer], kubelets: &[Kubelet]) -> Option<Self> {
        let outputs: Vec<&str> = answers.iter().map(|answer| answer.output().ok()).collect::<Option<_>>()?;
        let mut found = Self::default();
        let mut served = BTreeSet::new();
        for line in outputs.into_iter().flat_map(str::lines) {
            let words: Vec<&str> = line.splitn(3, ' ').collect();
            match words[..] {
                ["served", node] => _ = served.insert(node),
                ["unserved", node, why] => _ = found.unserved.insert(node.to_owned(), comment(why)),
                ["pending", node, rest] => {
                    if let (Some(kubelet), Some((name, data))) =
                        (kubelets.iter().find(|k| k.node == node), rest.split_once(' '))
                    {
                        found.decide(kubelet, name, data);
                    }
                }
                ["waiting", count, user] if kubelets.iter().all(|k| k.request.common_name != user) => {
                    // Each probe reports them.
                    found.others.retain(|(other, _)| *other != comment(user));
                    found.others.push((comment(user), count.parse().unwrap_or(0)));
                }
                _ => {}
            }
        }
        found.unserved.retain(|node, _| kubelets.iter().any(|k| k.node == *node));
        for kubelet in kubelets.iter().filter(|k| !served.contains(k.node.as_str())) {
            found.unserved.entry(kubelet.node.clone()).or_insert_with(|| "its kubelet was not probed".into());
        }
        Some(found)
    }

    fn decide(&mut self, kubelet: &Kubelet, name: &str, data: &str) {
        let is_name = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '-' | '.');
        let node = kubelet.node.clone();
        let text = STANDARD.decode(data).ok().and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or_default();
        // The name becomes part of a path of the API.
        let approved = if !name.is_empty() && name.chars().all(is_name) && !name.contains("..") {
            approval(&kubelet.request, name, &text)
        } else {
            Err("its name is not valid".into())
        };
        match approved {
            Ok(object) => self.approvals.push(Approval { node, name: name.to_owned(), object }),
            Err(why) => _ = self.refused.insert(node, format!("request {}: {why}", comment(name))),
        }
    }

    /// Whether every kubelet serves with a certificate of the cluster's CA, and none waits for another one.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.unserved.is_empty() && self.approvals.is_empty()
    }

    /// What is wrong, by node. A refused request explains why a kubelet does not serve.
    #[must_use]
    pub fn problems(&self) -> BTreeMap<String, String> {
        let mut all: BTreeMap<String, String> = self
            .unserved
            .iter()
            .map(|(node, why)| (node.clone(), format!("its kubelet has no certificate of the cluster's CA: {why}")))
            .collect();
        for approval in &self.approvals {
            all.insert(approval.node.clone(), "the request of its kubelet for a certificate waits for approval".into());
        }
        all.extend(self.refused.iter().map(|(node, why)| (node.clone(), format!("refused the {why}"))));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory::parse;

    fn kubelets() -> Vec<Kubelet> {
        let text = "[cluster]\nname = \"t\"\nversion = \"1.36.3\"\n[endpoint]\nmode = \"haproxy\"\n\
                    [security]\nkubelet_certificates = \"cluster\"\n\
                    [[hosts]]\nname = \"cp1\"\naddress = \"10.0.0.1\"\nrole = \"control-plane\"\n\
                    [[hosts]]\nname = \"w1\"\naddress = \"10.0.0.2\"\nrole = \"worker\"\n";
        Kubelet::all(&parse(text).unwrap_or_else(|e| panic!("{e:?}")).inventory)
    }

    fn read(stdout: &str) -> Option<Serving> {
        Serving::read(&[Answer::printed(stdout)], &kubelets())
    }

    #[test]
    fn kubelets_without_valid_serving_certificate_are_reported() {
        assert!(read("served cp1\nserved w1\n").is_some_and(|s| s.is_complete() && s.problems().is_empty()));
        let found =
            read("served cp1\nunserved w9 x\nwaiting 3 system:node:w1\nwaiting 9 a b\u{1b}\n").unwrap_or_default();
        assert!(!found.is_complete());
        assert_eq!(found.unserved.keys().collect::<Vec<_>>(), ["w1"], "a missing line is no success");
        assert_eq!(found.others, [("a b\\u{1b}".to_owned(), 9)]);
        assert_eq!(Serving::read(&[Answer::Absent], &kubelets()), None);
        let failed = Answer::Shell { code: 1, stdout: "served cp1\nserved w1\n".into(), stderr: String::new() };
        assert_eq!(Serving::read(&[failed], &kubelets()), None);
    }

    #[test]
    fn many_kubelets_are_read_in_several_probes_of_which_none_may_fail() {
        assert_eq!(serving_probes(&vec![kubelets().remove(0); 500]).len(), 11);

        let first = Answer::printed("served cp1\nwaiting 2 x\n");
        let both = Serving::read(&[first.clone(), Answer::printed("served w1\nwaiting 2 x\n")], &kubelets());
        assert!(both.is_some_and(|serving| serving.is_complete() && serving.others.len() == 1));
        assert_eq!(Serving::read(&[first, Answer::timed_out(String::new())], &kubelets()), None);
    }

    #[test]
    fn invalid_serving_csr_is_refused_and_working_kubelet_stays_complete() {
        for request in ["csr-1 e30=", "csr-1 *", "../x e30=", "a/b e30="] {
            let found = read(&format!("served cp1\nserved w1\npending w1 {request}\npending w9 csr-2 e30=\n"));
            let found = found.unwrap_or_default();
            assert!(found.is_complete() && found.approvals.is_empty(), "{request}");
            assert_eq!(found.refused.keys().collect::<Vec<_>>(), ["w1"], "{request}");
            assert!(found.problems()["w1"].starts_with("refused the request "), "{request}");
        }
    }
}
