//! The inventory of a site, without the files that it names.

use std::path::{Path, PathBuf};

use serde::Deserialize as _;
use serde_json::{Value, json};

use super::decisions::LAYERS;
use crate::core::error::{Error, Result};
use crate::inventory::{Inventory, as_written};

pub(super) struct Site {
    pub(super) path: PathBuf,
    /// The merged values. Each layer of the platform is a list of tables.
    pub(super) written: Value,
    /// The same with defaults. It is not validated: the lab's inventory is.
    pub(super) inventory: Inventory,
}

impl Site {
    /// Errors (`Invalid`): the inventory cannot be read, or does not fit the schema.
    pub(super) fn read(path: &Path) -> Result<Self> {
        let mut written = as_written(path)?;
        let mut inventory = Inventory::deserialize(&written)
            .map_err(|e| Error::invalid(format!("failed to read the inventory {}", path.display())).source(e))?;
        inventory.dir = path.parent().unwrap_or(Path::new("")).to_owned();

        for layer in LAYERS.split_whitespace() {
            let components = written.pointer_mut(&format!("/platform/{layer}")).and_then(Value::as_array_mut);
            for component in components.into_iter().flatten().filter(|component| component.is_string()) {
                *component = json!({ "name": component.take() });
            }
        }
        Ok(Self { path: path.to_owned(), written, inventory })
    }
}
