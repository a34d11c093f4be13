//! `[images]`: images that no chart or manifest of the inventory names.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::core::image::full_name;

/// `[images]`: more images for the bundle, like those of applications that other tools install.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Images {
    /// The images, written as in a pod.
    pub names: Vec<String>,
    /// Files with one image on each line, relative to the inventory. `#` starts a comment.
    pub files: Vec<PathBuf>,
    /// Files of `docker save` and OCI layouts, relative to the inventory. Their images keep the names that they have
    /// there, and replace those of registries. Only `bundle lock` and `bundle build` read them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub archives: Vec<PathBuf>,
    /// The images in `files`.
    #[serde(skip)]
    #[schemars(skip)]
    pub(crate) listed: Vec<String>,
}

impl Images {
    /// The full names of all images.
    pub fn all(&self) -> impl Iterator<Item = String> {
        self.names.iter().chain(&self.listed).filter_map(|image| full_name(image))
    }

    pub(in crate::inventory) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
