//! The keys and certificates of a node with external CAs. The keys never leave the node. Pure.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::kubeadm::Placed;
use crate::core::error::Result;
use crate::core::node_paths::NODE_KEYS;
use crate::host::{Answer, Probe, Query};

/// The name of the key pair with which all control planes sign service account tokens.
pub const SERVICE_ACCOUNTS: &str = "sa";

/// The content of [`NODE_KEYS`], without the private keys.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeKeys {
    /// The names of the private keys that only root can read.
    pub keys: BTreeSet<String>,
    /// By name, the last request in PEM format.
    pub requests: BTreeMap<String, String>,
    /// By name, the signed certificate in PEM format.
    pub certificates: BTreeMap<String, String>,
    /// The public key for service account tokens in PEM format.
    pub service_accounts: Option<String>,
}

impl NodeKeys {
    /// Whether the node has the key pair for service account tokens.
    #[must_use]
    pub fn has_service_accounts(&self) -> bool {
        self.service_accounts.is_some() && self.keys.contains(SERVICE_ACCOUNTS)
    }
}

/// The probe for the content of [`NODE_KEYS`].
#[must_use]
pub fn node_keys_probe() -> Probe {
    Query::NodeKeys.probe(&[NODE_KEYS])
}

/// Reads the answer to [`node_keys_probe`].
pub fn node_keys(answer: &Answer) -> Result<NodeKeys> {
    let mut found = NodeKeys::default();
    let mut files: BTreeMap<&str, String> = BTreeMap::new();
    let mut at = None;
    for line in answer.output()?.lines() {
        if let Some(name) = line.strip_prefix("key ") {
            found.keys.insert(name.to_owned());
        } else if let Some(name) = line.strip_prefix("file ") {
            at = Some(name);
        } else if let Some(name) = at {
            let text = files.entry(name).or_default();
            text.push_str(line);
            text.push('\n');
        }
    }
    for (file, text) in files {
        match file.rsplit_once('.') {
            Some((name, "csr")) => _ = found.requests.insert(name.to_owned(), text),
            Some((name, "crt")) => _ = found.certificates.insert(name.to_owned(), text),
            Some((SERVICE_ACCOUNTS, "pub")) => found.service_accounts = Some(text),
            _ => {}
        }
    }
    Ok(found)
}

/// The arguments of the script that checks and installs these files.
#[must_use]
pub(crate) fn place_words(placed: &[Placed]) -> Vec<String> {
    let word = |p: &Placed| match p {
        Placed::Certificate { name, path } => format!("crt|{name}|{path}"),
        Placed::Pair { name, path } => format!("pair|{name}|{path}"),
        Placed::ServiceAccounts { path } => format!("sa|{SERVICE_ACCOUNTS}|{path}"),
        Placed::Config { name, path, server, user, cluster, pair } => match pair {
            None => format!("conf|{name}|{path}|{server}|{user}|{cluster}"),
            Some(pair) => format!("link|{name}|{path}|{server}|{user}|{cluster}|{pair}"),
        },
    };
    placed.iter().map(word).collect()
}

/// The probe whether all these files are installed where Kubernetes reads them.
pub(crate) fn placed_probe(placed: &[Placed]) -> Probe {
    let words = place_words(placed);
    let all: Vec<&str> = ["check", NODE_KEYS].into_iter().chain(words.iter().map(String::as_str)).collect();
    Query::PlaceCertificates.probe(&all)
}

/// Reads the answer to [`placed_probe`].
pub(crate) fn is_placed(answer: &Answer) -> bool {
    answer.output().is_ok_and(|differences| differences.trim().is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_certificates_of_node_are_parsed_from_probe_output() -> Result<()> {
        let stdout =
            "key apiserver\nkey sa\nfile apiserver.csr\n-----A\nfile apiserver.crt\n-----B\nC\nfile sa.pub\nD\n";
        let found = node_keys(&Answer::Shell { code: 0, stdout: stdout.into(), stderr: String::new() })?;
        assert_eq!(found.keys, ["apiserver", "sa"].map(str::to_owned).into());
        assert_eq!(found.requests["apiserver"], "-----A\n");
        assert_eq!(found.certificates["apiserver"], "-----B\nC\n");
        assert_eq!(found.service_accounts.as_deref(), Some("D\n"));
        Ok(())
    }
}
