//! The applications that the turn of a node disturbs. Their record is an annotation of the node, so that it survives a
//! kill and reaches the next operator. Pure.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::cluster::api::{Application, Pod};
use crate::cluster::kubeadm::{DISTURBED, MARK_PREFIX, NodeObject};
use crate::core::error::{Error, Result};
use crate::core::escape::shell_quote;

/// The kind of an entry that counts an extended resource of the node, and no pods.
const DEVICE: &str = "Device";

/// The applications and the devices of one node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record(pub Vec<Entry>);

/// How ready an application was before the turn.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub application: Application,
    /// Its ready pods on all nodes. Of a DaemonSet, only the pod of this node counts.
    pub ready: usize,
    /// Those of them on this node.
    pub here: usize,
    /// The `minReadySeconds` of its workload.
    #[serde(default, skip_serializing_if = "is_default")]
    pub min_ready_s: u64,
    /// Whether its pods are never restarted and had a budget. Its operator may delete that budget after the cordon.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_guarded: bool,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Entry {
    /// Whether it stays on the node, as the pod of a DaemonSet and a device do.
    #[must_use]
    pub fn is_daemon(&self) -> bool {
        self.application.is("DaemonSet") || self.is_device()
    }

    /// Whether it is for the extended resource or the driver with the name of its application.
    #[must_use]
    pub fn is_device(&self) -> bool {
        self.application.kind == DEVICE && self.application.namespace.is_empty()
    }

    /// Whether the pod counts for this entry of the record of `node`.
    #[must_use]
    pub fn has(&self, pod: &Pod, node: &str) -> bool {
        (!self.is_daemon() || pod.node == node) && pod.application() == self.application
    }
}

impl Record {
    /// The record of a node, which is empty outside its turn.
    pub fn of(node: &NodeObject) -> Result<Self> {
        let Some(text) = node.marks.get(DISTURBED) else { return Ok(Self::default()) };
        serde_json::from_str(text).map_err(|_| {
            let message = format!("the record of the applications of {} is unreadable", node.name);
            Error::failed(message).hint(how_to_forget(&node.name))
        })
    }

    /// The devices that a node offers now: its extended resources, or with `api_version` those of the drivers of DRA.
    #[must_use]
    pub fn of_devices(devices: &BTreeMap<String, usize>, api_version: &str) -> Self {
        let entry = |(name, &count): (&String, &usize)| {
            let (namespace, api_version) = (String::new(), api_version.to_owned());
            let application = Application { namespace, kind: DEVICE.to_owned(), name: name.clone(), api_version };
            Entry { application, ready: count, here: count, min_ready_s: 0, is_guarded: false }
        };
        Self(devices.iter().map(entry).collect())
    }

    /// The value of the annotation.
    #[must_use]
    pub fn text(&self) -> String {
        serde_json::json!(self).to_string()
    }

    #[must_use]
    pub fn entry(&self, application: &Application) -> Option<&Entry> {
        self.0.iter().find(|entry| entry.application == *application)
    }

    /// Takes the higher numbers of an earlier record, because the pods that its turn evicted may still be missing. A record
    /// of the same node also adds the applications that have left it.
    pub fn include(&mut self, earlier: Self, is_of_same_node: bool) {
        for old in earlier.0.into_iter().filter(|old| is_of_same_node || !old.is_daemon()) {
            match self.0.iter_mut().find(|entry| entry.application == old.application) {
                Some(entry) if is_of_same_node => {
                    entry.ready = entry.ready.max(old.ready);
                    entry.here = entry.here.max(old.here);
                    entry.is_guarded |= old.is_guarded;
                }
                Some(entry) => entry.ready = entry.ready.max(old.ready),
                None if is_of_same_node => self.0.push(old),
                None => {}
            }
        }
    }
}

/// The way out that leaves an approved plan valid.
#[must_use]
pub fn how_to_forget(node: &str) -> String {
    let node = shell_quote(node);
    format!("to continue without waiting, run `kubectl annotate node {node} {MARK_PREFIX}{DISTURBED}-`")
}
