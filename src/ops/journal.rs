//! Compares journals with what the inventory and the hosts record about them.

use std::collections::BTreeMap;

use super::Hosts;
use crate::core::error::{Error, Result};
use crate::core::node_paths::JOURNAL_HEADS;
use crate::engine::Verified;
use crate::host::{Answer, Probe};
use crate::inventory::Inventory;

/// The last hashes of journals, by operation and host.
#[derive(Debug, Default)]
pub struct Heads(BTreeMap<String, BTreeMap<String, String>>);

impl Heads {
    /// Reads the copies that these hosts keep.
    pub async fn read(hosts: &Hosts) -> Result<Self> {
        let mut heads = Self::default();
        for (name, host) in hosts {
            if let Some(Answer::File(file)) = host.probe(&[Probe::Content(JOURNAL_HEADS.into())]).await?.first() {
                heads.add(name, &String::from_utf8_lossy(file.content.as_deref().unwrap_or_default()));
            }
        }
        Ok(heads)
    }

    fn add(&mut self, host: &str, file: &str) {
        for (operation, head) in file.lines().filter_map(|line| line.split_once(' ')) {
            self.0.entry(operation.to_owned()).or_default().insert(host.to_owned(), head.to_owned());
        }
    }

    /// The operations that a control plane has recorded. A worker could invent others.
    pub fn operations<'a>(&'a self, inv: &Inventory) -> impl Iterator<Item = &'a str> {
        let planes: Vec<String> = inv.control_planes().into_iter().map(|host| host.name).collect();
        let recorded = self.0.iter().filter(move |(_, hosts)| planes.iter().any(|name| hosts.contains_key(name)));
        recorded.map(|(operation, _)| operation.as_str())
    }

    /// Names the hosts that have the last hash of this journal.
    ///
    /// Errors (`Invalid`): a host has another hash.
    pub fn compare(&self, journal: &Verified) -> Result<String> {
        let Some(copies) = self.0.get(&journal.header.operation) else {
            return Ok("the chain of hashes is valid; no host has a copy of its last hash".into());
        };
        let head = journal.head.to_string();
        let (same, others): (Vec<&str>, Vec<&str>) =
            copies.keys().map(String::as_str).partition(|host| copies.get(*host) == Some(&head));
        if others.is_empty() {
            return Ok(format!("the last hash is that on {}", same.join(", ")));
        }
        let others = others.join(", ");
        Err(Error::invalid(format!("it was changed after its operation: its last hash differs from that on {others}"))
            .hint("search for a copy of the journal in a backup of the machine that ran the operation"))
    }
}

/// Names the signer of a journal. Only an inventory says whose key it is.
///
/// Errors (`Invalid`): the journal is of another cluster; the inventory lists operators, and none of them signed it.
pub fn signer(journal: &Verified, inv: Option<&Inventory>, allow_unsigned: bool) -> Result<String> {
    if inv.is_some_and(|inv| inv.cluster.name != journal.header.cluster) {
        return Err(Error::invalid(format!("it is a journal of cluster {:?}", journal.header.cluster))
            .hint("pass the inventory of that cluster"));
    }
    match (&journal.signer, inv.map(|inv| &inv.trust).filter(|trust| !trust.operators.is_empty())) {
        (None, Some(_)) if !allow_unsigned => Err(Error::invalid("it is not signed")
            .hint("pass --allow-unsigned for journals that are older than [[trust.operators]]")),
        (None, _) => Ok("not signed".into()),
        (Some(key), None) => Ok(format!("signed by the unverified key {key}")),
        (Some(key), Some(trust)) => trust.operator(key).map(|name| format!("signed by {name}")).ok_or_else(|| {
            Error::invalid(format!("it is signed by the key {key}, which is not in [[trust.operators]]"))
                .hint("for a former operator, pass the inventory of that time")
        }),
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;
    use crate::core::{Event, Sink as _};
    use crate::engine::{Journal, verify_journal};

    #[test]
    fn truncated_journal_is_detected_by_the_digest_on_the_hosts() {
        let dir = tempfile::tempdir().unwrap();
        let journal = Journal::create_in(dir.path(), "t", "op-1", "apply", None).unwrap();
        for steps in 0..3 {
            journal.event(&Event::Started { operation: "op-1".into(), command: "apply".into(), steps });
        }
        journal.finish().unwrap();
        let path = journal.path();
        let whole = verify_journal(path).unwrap();
        let mut heads = Heads::default();
        heads.add("cp1", &format!("op-1 {}\n", whole.head));
        assert!(heads.compare(&whole).unwrap().contains("that on cp1"));
        let text = std::fs::read_to_string(path).unwrap();
        std::fs::write(path, text.split_inclusive('\n').take(3).collect::<String>()).unwrap();
        let error = heads.compare(&verify_journal(path).unwrap()).unwrap_err().to_string();
        assert!(error.contains("was changed after its operation") && error.contains("cp1"), "{error}");
    }
}
