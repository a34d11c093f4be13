//! The node objects of a cluster.

use std::ops::{Deref, DerefMut};

use crate::cluster::kubeadm::NodeObject;
use crate::inventory::Inventory;

/// All node objects of a cluster. A function that takes this type cannot run without an answer of the API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeList(pub Vec<NodeObject>);

impl NodeList {
    /// The node object of this name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<&NodeObject> {
        self.iter().find(|object| object.name == name)
    }

    /// The node objects, without those of skipped hosts.
    pub fn present<'a>(&'a self, inv: &'a Inventory) -> impl Iterator<Item = &'a NodeObject> {
        self.iter().filter(|object| !inv.skips(&object.name))
    }

    /// The node objects of skipped hosts.
    pub fn absent<'a>(&'a self, inv: &'a Inventory) -> impl Iterator<Item = &'a NodeObject> {
        self.iter().filter(|object| inv.skips(&object.name))
    }
}

impl Deref for NodeList {
    type Target = [NodeObject];

    fn deref(&self) -> &[NodeObject] {
        &self.0
    }
}

impl DerefMut for NodeList {
    fn deref_mut(&mut self) -> &mut [NodeObject] {
        &mut self.0
    }
}
