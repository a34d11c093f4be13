//! The arguments of a running cluster that must not change with its other settings. Pure.

use std::collections::BTreeMap;

use serde_json::Value;

use super::config::{MASK, NodePrefixes};
use super::settings::arguments;
use crate::core::limits::yaml;

/// The arguments of etcd that name a directory with its data.
pub const ETCD_DIRECTORIES: [&str; 2] = ["data-dir", "wal-dir"];

/// These arguments in a ClusterConfiguration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptArguments {
    /// Those of [`ETCD_DIRECTORIES`] that are set.
    pub etcd_directories: BTreeMap<String, String>,
    /// The endpoints of an external etcd.
    pub etcd_endpoints: Vec<String>,
    /// `None` when the controller manager assigns no subnets.
    pub node_prefixes: Option<NodePrefixes>,
}

impl KeptArguments {
    /// `None` when the text is not a ClusterConfiguration.
    #[must_use]
    pub fn read(configuration: &str) -> Option<Self> {
        let all: Value = yaml::from_str(configuration).ok().filter(Value::is_object)?;
        let mut etcd_directories = arguments(&all["etcd"]["local"]["extraArgs"]);
        etcd_directories.retain(|name, _| ETCD_DIRECTORIES.contains(&name.as_str()));
        let manager = arguments(&all["controllerManager"]["extraArgs"]);
        let mask = |name: &str| manager.get(name).and_then(|length| length.parse::<u8>().ok());
        let is_v6 = all["networking"]["podSubnet"].as_str().is_some_and(|pods| pods.contains(':'));
        let prefixes = NodePrefixes {
            v4: mask(&format!("{MASK}-ipv4")).or(mask(MASK).filter(|_| !is_v6)).unwrap_or(NodePrefixes::DEFAULT.v4),
            v6: mask(&format!("{MASK}-ipv6")).or(mask(MASK).filter(|_| is_v6)).unwrap_or(NodePrefixes::DEFAULT.v6),
        };
        let assigns = manager.get("allocate-node-cidrs").is_none_or(|assigns| assigns != "false");
        let endpoints = all["etcd"]["external"]["endpoints"].as_array().into_iter().flatten();
        let etcd_endpoints = endpoints.filter_map(|url| Some(url.as_str()?.to_owned())).collect();
        Some(Self { etcd_directories, etcd_endpoints, node_prefixes: assigns.then_some(prefixes) })
    }
}
