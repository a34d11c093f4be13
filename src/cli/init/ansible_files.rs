//! Finds and reads the files of an Ansible inventory: a file or a directory, and `group_vars` and `host_vars` beside it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::core::error::{Error, Result};
use crate::core::limits::{INVENTORY, Sum};
use crate::core::text;
use crate::inventory::starter::{Ansible, Owner};

const GROUP_VARS: &str = "group_vars";
const HOST_VARS: &str = "host_vars";
/// The extensions of files of variables, in the order in which Ansible tries them after the name alone.
const VARIABLE_EXTENSIONS: [&str; 3] = ["yml", "yaml", "json"];

/// Errors (`Invalid`): a file cannot be read or is malformed.
pub(super) fn read(path: &Path) -> Result<Ansible> {
    let mut reader = Reader { ansible: Ansible::default(), size: Sum::new(INVENTORY) };

    let dir = if path.is_dir() {
        reader.read_directory_of_hosts(path)?;
        path
    } else {
        reader.read_hosts(path)?;
        path.parent().unwrap_or(Path::new(""))
    };

    reader.read_directory_of_variables(&dir.join(GROUP_VARS), |name| Owner::Group(name))?;
    reader.read_directory_of_variables(&dir.join(HOST_VARS), |name| Owner::Host(name))?;
    Ok(reader.ansible)
}

struct Reader {
    ansible: Ansible,
    size: Sum,
}

impl Reader {
    fn text(&self, path: &Path) -> Result<String> {
        self.size.text(|| text::read(path)).map_err(|cause| unreadable(path, cause))
    }

    fn read_hosts(&mut self, path: &Path) -> Result<()> {
        let text = self.text(path)?;
        self.ansible.read_hosts(path.display().to_string(), text)
    }

    /// Ansible tries every file. But Kubespray keeps passwords here too, which would be printed as names of hosts.
    fn read_directory_of_hosts(&mut self, dir: &Path) -> Result<()> {
        for path in entries(dir)? {
            let name = file_name(&path);
            let has_extension = extension(&path).is_some_and(|own| own == "ini" || VARIABLE_EXTENSIONS.contains(&own));

            if path.is_file() && (has_extension || ["hosts", "inventory"].contains(&name)) {
                self.read_hosts(&path)?;
            } else if ![GROUP_VARS, HOST_VARS].contains(&name) {
                self.ansible.skip(&path, "it is not a file named hosts, inventory, *.ini, *.yml, *.yaml or *.json");
            }
        }
        Ok(())
    }

    fn read_directory_of_variables(&mut self, dir: &Path, owner_of: fn(&str) -> Owner<'_>) -> Result<()> {
        if !dir.is_dir() {
            if dir.is_symlink() {
                self.ansible.skip(dir, "it links to no directory");
            }
            return Ok(());
        }

        let mut paths = entries(dir)?;
        paths.sort_by_key(|path| VARIABLE_EXTENSIONS.iter().position(|known| extension(path) == Some(known)));

        let mut owners_read = BTreeSet::new();
        for path in &paths {
            let name = owner_name(path);
            if !self.ansible.has(owner_of(name)) {
                self.ansible.skip(path, "the inventory has no group or host of that name");
            } else if !path.exists() {
                self.ansible.skip(path, "it links to no file");
            } else if owners_read.insert(name) {
                self.read_variables(path, owner_of(name))?;
            } else {
                self.ansible.skip(path, "Ansible reads only one file or directory of that name");
            }
        }
        Ok(())
    }

    fn read_variables(&mut self, path: &Path, owner: Owner<'_>) -> Result<()> {
        if !path.is_dir() {
            let text = self.text(path)?;
            return self.ansible.read_variables(owner, path.display().to_string(), text);
        }

        for inner in entries(path)? {
            let is_yaml = inner.is_file() && extension(&inner).is_none_or(|own| VARIABLE_EXTENSIONS.contains(&own));
            // Links to directories can form a cycle.
            let is_directory = inner.is_dir() && !inner.is_symlink() && inner.extension().is_none();

            if is_yaml || is_directory {
                self.read_variables(&inner, owner)?;
            } else {
                self.ansible.skip(&inner, "it is neither a file of YAML nor a plain directory");
            }
        }
        Ok(())
    }
}

/// The sorted entries of a directory, without the hidden files and the backups that Ansible ignores.
fn entries(dir: &Path) -> Result<Vec<PathBuf>> {
    let listed = std::fs::read_dir(dir).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = listed.map_err(|cause| unreadable(dir, cause))?;

    paths.retain(|path| !file_name(path).starts_with('.') && !file_name(path).ends_with('~'));
    paths.sort();
    Ok(paths)
}

fn file_name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

fn extension(path: &Path) -> Option<&str> {
    path.extension()?.to_str()
}

/// The group or host of an entry of `group_vars` or `host_vars`. The name of a host may have dots.
fn owner_name(path: &Path) -> &str {
    let name = file_name(path);
    name.rsplit_once('.').filter(|(_, own)| VARIABLE_EXTENSIONS.contains(own)).map_or(name, |(stem, _)| stem)
}

fn unreadable(path: &Path, cause: std::io::Error) -> Error {
    Error::invalid(format!("failed to read {}", path.display()))
        .source(cause)
        .hint("check the path, and that the file is text which this user may read")
}
