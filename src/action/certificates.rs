//! Certificates of external CAs.

pub(super) mod execute;
pub(super) mod keys;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::{Context, place, share_service_accounts};
use super::{Notes, Spec};
use crate::cluster::kubeadm::{Placed, Request, checked_csr};
use crate::cluster::state::certificates::external::{is_placed, placed_probe};
use crate::cluster::state::{NodeKeys, node_keys, node_keys_probe};
use crate::core::error::Result;
use crate::host::{Answer, Probe};

/// Create the missing keys of a node, and a certificate signing request for each key. The keys stay on the node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CreateKeys {
    /// One key is created for each of these requests.
    pub requests: Vec<Request>,
    /// Whether to create the key for service account tokens too.
    pub service_accounts: bool,
}

impl CreateKeys {
    /// The number of keys that a node with these files lacks.
    #[must_use]
    pub fn missing(&self, found: &NodeKeys) -> usize {
        self.requests.iter().filter(|r| !found.keys.contains(&r.name)).count()
            + usize::from(self.service_accounts && !found.has_service_accounts())
    }
}

#[async_trait]
impl Spec for CreateKeys {
    fn title(&self) -> String {
        "create keys and certificate signing requests".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![node_keys_probe()]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        let Ok(found) = node_keys(first) else { return false };
        let is_current = |r: &Request| found.requests.get(&r.name).is_some_and(|csr| checked_csr(r, csr).is_ok());
        self.missing(&found) == 0 && self.requests.iter().all(is_current)
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        keys::create(ctx, host, self).await
    }
}

/// Install the keys and the externally signed certificates of a node where Kubernetes reads them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlaceCertificates {
    /// The files to install.
    pub placed: Vec<Placed>,
}

#[async_trait]
impl Spec for PlaceCertificates {
    fn title(&self) -> String {
        "put the certificates into place".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![placed_probe(&self.placed)]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        is_placed(first)
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        place(ctx, host, &self.placed).await
    }
}

/// Copy the key for service account tokens from another control plane, through the memory of this program. It is not the
/// key of a CA, but anyone who has it can act as any pod.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ShareServiceAccounts {
    /// The control plane that has the key.
    pub from: String,
}

#[async_trait]
impl Spec for ShareServiceAccounts {
    fn title(&self) -> String {
        format!("copy the key for service account tokens from {}", self.from)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![node_keys_probe()]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        node_keys(first).is_ok_and(|found| found.has_service_accounts())
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        share_service_accounts(ctx, host, &self.from).await
    }
}

#[cfg(test)]
mod tests {
    use super::super::execute::{KeyOrder, make_keys};
    use super::*;
    use crate::cluster::kubeadm::requests;
    use crate::inventory::parse;

    #[test]
    fn create_keys_is_satisfied_only_when_keys_exist_and_requests_match()
    -> std::result::Result<(), Box<dyn std::error::Error>> {
        let text = "[cluster]\nname = \"t\"\nversion = \"1.34.3\"\n[endpoint]\nmode = \"first-node\"\n\
                    [[hosts]]\nname = \"cp1\"\naddress = \"10.0.0.1\"\nrole = \"control-plane\"\n";
        let inv = parse(text).map_err(|e| format!("{e:?}"))?.inventory;
        let requests = requests(&inv, &inv.nodes()[0])?;
        let dir = tempfile::tempdir()?;
        let made = make_keys(&KeyOrder {
            dir: dir.path().into(),
            service_accounts: false,
            requests: requests.clone(),
            algorithm: None,
        })?;
        let mut stdout: String = made.made.iter().map(|name| format!("key {name}\n")).collect();
        stdout.extend(made.requests.iter().map(|(name, csr)| format!("file {name}.csr\n{csr}")));
        let answer = Answer::Shell { code: 0, stdout, stderr: String::new() };
        let mut action = CreateKeys { requests, service_accounts: false };
        assert!(action.satisfied(std::slice::from_ref(&answer)));
        assert!(!action.satisfied(&[Answer::Absent]));
        action.service_accounts = true;
        assert_eq!(action.missing(&node_keys(&answer)?), 1);
        assert!(!action.satisfied(std::slice::from_ref(&answer)));
        action.service_accounts = false;
        action.requests[0].sans.push("another.example.internal".into());
        assert_eq!(action.missing(&node_keys(&answer)?), 0);
        assert!(!action.satisfied(&[answer]));
        Ok(())
    }
}
