//! The rule for the paths of an inventory: `~` is the home directory, and a relative path starts at the inventory.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::outside::expand_home;
use super::redact::shown;
use super::tree::{Finding, Path as Place};
use crate::inventory::model::Inventory;

/// The tables and the keys whose files are also found in the working directory.
const TABLES: [&str; 6] = ["defaults", "pools", "hosts", "registry", "sources", "packages"];
const KEYS: [&str; 5] = ["key_file", "password_file", "file", "ssh_config", "keyring"];

impl Inventory {
    /// Returns where a file that the inventory names is on this machine.
    #[must_use]
    pub fn locate(&self, path: &Path) -> PathBuf {
        expand_home(&self.anchored(path))
    }

    /// As [`Self::locate`], but a leading `~` stays.
    pub(in crate::inventory) fn anchored(&self, path: &Path) -> PathBuf {
        let stays = path.starts_with("~") || self.in_working_dir.iter().any(|other| other == path);
        if stays { path.to_owned() } else { self.dir.join(path) }
    }

    /// Records the files of [`KEYS`] that are in the working directory only, and returns warnings for them and for those
    /// that are in both places. `json` is the inventory, and `real` returns the canonical path of a file that exists.
    pub(super) fn find_in_working_dir(
        &mut self,
        json: &Value,
        real: &dyn Fn(&Path) -> Option<PathBuf>,
    ) -> Vec<Finding> {
        let (mut paths, mut findings) = (Vec::new(), Vec::new());
        TABLES.iter().for_each(|table| relative_paths(&json[table], vec![(*table).to_owned()], &mut paths));
        for (place, path) in paths {
            let Some(here) = real(path) else { continue };
            let (beside, name) = (real(&self.dir.join(path)), shown(&path.display().to_string()));
            let message = match beside {
                Some(beside) if beside != here => {
                    Some(format!("{name} beside the inventory is used, not the one in the working directory"))
                }
                beside => {
                    self.in_working_dir.push(path.to_owned());
                    beside.is_none().then(|| format!("{name} is used from the working directory"))
                }
            };
            let help = "write the path relative to the inventory, or as an absolute path";
            findings.extend(message.map(|message| Finding::warning(place, message, help)));
        }
        findings
    }
}

fn relative_paths<'a>(value: &'a Value, place: Place, all: &mut Vec<(Place, &'a Path)>) {
    let below = |key: String| [place.as_slice(), &[key]].concat();
    match value {
        Value::Object(table) => {
            let settings = table.iter().filter(|(key, _)| *key != "labels");
            settings.for_each(|(key, value)| relative_paths(value, below(key.clone()), all));
        }
        Value::Array(list) => {
            list.iter().zip(0..).for_each(|(value, n): (_, usize)| relative_paths(value, below(n.to_string()), all))
        }
        Value::String(path)
            if place.last().is_some_and(|key| KEYS.contains(&key.as_str())) && !path.starts_with(['/', '~']) =>
        {
            all.push((place, Path::new(path)));
        }
        _ => {}
    }
}
