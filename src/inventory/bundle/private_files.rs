//! The files of the operator that no bundle may contain.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde_json::{Value, json};

use crate::inventory::Inventory;

/// The keys of logins that name a key or a password.
const SECRET_KEYS: [&str; 4] = ["key_file", "password_file", "file", "docker_config"];

impl Inventory {
    /// The paths on this machine of the values files of all charts.
    #[must_use]
    pub fn values_files(&self) -> BTreeSet<PathBuf> {
        self.charts.iter().flat_map(|chart| &chart.values_files).map(|path| self.locate(path)).collect()
    }

    /// The paths on this machine of the files that the inventory names.
    #[must_use]
    pub fn named_files(&self) -> BTreeSet<PathBuf> {
        let charts = self.charts.iter().filter_map(|chart| chart.source.path.as_ref());
        let manifests = self.manifests.iter().filter_map(|manifest| manifest.path.as_ref());
        let cas = self.registry.ca_file.iter().chain(&self.sources.ca_file);
        let all = self.files_read.keys().chain(&self.images.archives).chain(charts).chain(manifests).chain(cas);
        all.map(|path| self.locate(path)).chain(self.private_files()).collect()
    }

    /// The paths on this machine of the files that `apply` reads, apart from included inventories and the keys of logins.
    #[must_use]
    pub fn files_for_the_site(&self) -> BTreeSet<PathBuf> {
        let of_components = self.components().into_iter().flat_map(|(.., of)| &of.files).map(|file| &file.source);
        let secrets = self.charts.iter().flat_map(|chart| &chart.secrets).flat_map(|secret| secret.files.values());

        let all = self.files_read.keys().chain(of_components).chain(secrets).chain(&self.registry.ca_file);
        all.map(|path| self.locate(path)).chain(self.values_files()).collect()
    }

    /// The paths on this machine of all files that may have a secret.
    #[must_use]
    pub fn private_files(&self) -> BTreeSet<PathBuf> {
        let mut all = Vec::new();
        files_of_logins(&json!([self.defaults, self.pools, self.hosts, self.registry, self.sources]), &mut all);

        let secrets = self.charts.iter().flat_map(|chart| &chart.secrets);
        all.extend(secrets.flat_map(|secret| secret.files.values().cloned()));
        all.extend(self.components().into_iter().flat_map(|(.., of)| &of.files).map(|file| file.source.clone()));
        let unreadable = self.files.iter().filter(|file| file.mode.ends_with(['0', '1', '2', '3']));
        all.extend(unreadable.filter_map(|file| file.source.clone()));

        all.iter().map(|path| self.locate(path)).chain(self.values_files()).collect()
    }
}

fn files_of_logins(value: &Value, all: &mut Vec<PathBuf>) {
    for item in value.as_array().into_iter().flatten() {
        files_of_logins(item, all);
    }
    for (key, item) in value.as_object().into_iter().flatten().filter(|(key, _)| *key != "labels") {
        match item.as_str() {
            Some(path) if SECRET_KEYS.contains(&key.as_str()) => all.push(path.into()),
            _ => files_of_logins(item, all),
        }
    }
}
