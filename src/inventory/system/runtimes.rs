//! Further runtimes of containerd.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// How the label begins that a node has for each of its runtimes.
pub const RUNTIME_LABEL: &str = "runtime.provision.dev/";
/// The release in kube-system with the RuntimeClasses.
pub const RUNTIME_CLASSES: &str = "runtime-classes";

/// A further runtime of containerd. Its RuntimeClass has the same name, and selects the nodes that have it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ContainerRuntime {
    /// The shim, like "io.containerd.kata.v2". Default: "io.containerd.runc.v2".
    #[serde(rename = "type")]
    pub shim: Option<String>,
    /// The program that the default shim runs in place of runc, like "/usr/bin/nvidia-container-runtime".
    pub binary: Option<String>,
    /// More options of the shim, like `{ ConfigPath = "/etc/kata.toml" }`.
    pub options: BTreeMap<String, Value>,
}
