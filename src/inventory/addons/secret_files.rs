//! The Secrets that a component makes from files of the operator.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::charts::Chart;
use super::declared::SecretFiles;
use crate::core::error::{Error, Result};
use crate::core::limits::Sum;
use crate::inventory::file::outside::expand_home;

impl Chart {
    /// Adds Secrets to a release of objects. Their content must not be in `values`, which commands print. So it becomes
    /// the text of a file of values, which overrides the defaults.
    pub(super) fn with_secrets(mut self, secrets: Vec<SecretFiles>) -> Self {
        if !secrets.is_empty() {
            self.defaults = std::mem::take(&mut self.values);
        }
        Self { secrets, ..self }
    }

    /// Reads the files of its Secrets, whose paths start at `dir`. A host that only builds bundles need not have them.
    pub(in crate::inventory) fn read_secrets(&mut self, dir: &Path, named: &Sum) -> Result<()> {
        let mut objects = Vec::new();
        for SecretFiles { name, kind, files } in &self.secrets {
            let mut data = BTreeMap::new();
            for (key, file) in files {
                let path = dir.join(expand_home(file));
                match named.text(|| crate::core::text::read(&path)) {
                    Ok(text) if text.trim().is_empty() => {
                        return Err(Error::invalid(format!("{} is empty", path.display())));
                    }
                    Ok(text) => _ = data.insert(key, STANDARD.encode(text)),
                    Err(e) if e.kind() == ErrorKind::NotFound => self.missing_file = Some(file.clone()),
                    Err(e) => return Err(Error::invalid(format!("failed to read {}", path.display())).source(e)),
                }
            }
            let metadata = json!({ "name": name, "namespace": self.namespace });
            objects.push(
                json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": kind, "data": data }),
            );
        }
        if !objects.is_empty() && self.missing_file.is_none() {
            objects.extend(self.defaults.get("objects").and_then(Value::as_array).into_iter().flatten().cloned());
            self.file_texts.0.push(json!({ "objects": objects }).to_string());
        }
        Ok(())
    }
}
