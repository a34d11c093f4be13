//! `[apiserver]`, `[controller_manager]` and `[scheduler]`: extra settings of the components of the control plane.

use std::collections::BTreeMap;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use crate::core::Digest;
use crate::core::node_paths::COMPONENT_FILES;
use crate::core::secret::SecretText;

/// Separates the values of a repeated argument in [`Component::extra_args`]. No value of an inventory contains it.
pub const REPEATED: &str = "\n(repeated)\n";

fn joined<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Values {
        One(String),
        Several(Vec<String>),
    }
    let text = |values| match values {
        Values::One(one) => one,
        Values::Several(all) => all.join(REPEATED),
    };
    Ok(BTreeMap::<String, Values>::deserialize(from)?.into_iter().map(|(name, values)| (name, text(values))).collect())
}

/// Extra settings of a control-plane component.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Component {
    /// Extra command line arguments, without the leading dashes. A list repeats an argument, like
    /// `service-account-issuer`.
    #[serde(deserialize_with = "joined")]
    #[schemars(schema_with = "crate::inventory::formats::arguments")]
    pub extra_args: BTreeMap<String, String>,
    /// Extra subject alternative names (API server only).
    pub cert_sans: Vec<String>,
    /// Files that the component reads, like an audit policy. `apply` copies them to every control plane, and restarts
    /// the component there when the content changes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<ComponentFile>,
    /// Directories of the control planes that the component uses, like that of its audit log. They are created when they
    /// do not exist.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub directories: Vec<String>,
}

/// A file that a component reads.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ComponentFile {
    /// The path at which the component finds the file, like "/etc/kubernetes/audit-policy.yaml".
    pub path: String,
    /// The file to copy, relative to the inventory. It may contain secrets: the bundle, the plan and the journal do not
    /// contain it.
    pub source: PathBuf,
    /// The content of `source`. `None` when the file is not beside the inventory, as on a host that only builds bundles.
    #[serde(skip)]
    #[schemars(skip)]
    pub(crate) content: Option<SecretText>,
}

impl ComponentFile {
    /// The name of the file on control planes. It depends on the content: other content changes the manifest of the static
    /// pod, which restarts the component, and a rollback to the previous manifest finds the previous content.
    #[must_use]
    pub fn id(&self) -> String {
        let content = self.content.as_ref().map_or("", SecretText::expose);
        Digest::of(format!("{}\0{content}", self.path).as_bytes()).short().to_owned()
    }

    /// The path of the file on control planes.
    #[must_use]
    pub fn host_path(&self) -> String {
        format!("{COMPONENT_FILES}/{}", self.id())
    }
}
