//! `[distribution]`: how the files of the bundle reach the hosts.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `[distribution]`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Distribution {
    /// Whether hosts fetch large files from each other, and from the registry of `registry.urls`, when three or more hosts
    /// need them. With `false`, each host gets every file over SSH.
    pub relay: bool,
    /// The TCP port at which hosts serve these files to each other while they are distributed, from 1024 on.
    pub port: u16,
}

impl Default for Distribution {
    fn default() -> Self {
        Self { relay: true, port: 5444 }
    }
}

impl Distribution {
    pub(in crate::inventory) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}
