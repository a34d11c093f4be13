//! The digest of an inventory, which binds a saved plan to it.

use std::path::PathBuf;

use secrecy::zeroize::Zeroizing;

use super::Inventory;
use crate::core::Digest;
use crate::core::error::{Context as _, Result};

impl Inventory {
    /// The digest of the parsed inventory with its defaults, and of the files that it has read: values, files of components,
    /// CAs, lists of images and components of the catalogue. It is the same in every directory. Passwords and the keys of
    /// logins do not count, because each operator has others.
    pub fn digest(&self) -> Result<Digest> {
        let mut plain = self.clone();
        let name_only = |file: &mut PathBuf| *file = file.file_name().unwrap_or_default().into();
        plain.sources.files_mut().for_each(name_only);
        plain.sources.auth.values_mut().filter_map(|login| login.password_file.as_mut()).for_each(name_only);
        let of_components: Vec<_> = self.components().into_iter().flat_map(|(.., of)| &of.files).collect();
        let contents: Vec<_> = of_components.iter().map(|f| f.content.as_ref().map(|text| text.expose())).collect();
        let values: Vec<_> = self.charts.iter().map(|chart| &chart.file_texts.0).collect();
        let others = self.files_read.iter().filter(|(path, _)| of_components.iter().all(|f| f.source != **path));
        let others: Vec<&Digest> = others.map(|(_, digest)| digest).collect();
        let text = serde_json::to_vec(&(plain, contents, values, others, &self.registry.ca));
        Ok(Digest::of(&Zeroizing::new(text.context(|| "failed to fingerprint the inventory".into())?)))
    }
}
