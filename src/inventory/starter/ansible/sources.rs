//! Collects the files of an Ansible inventory.

use std::path::Path;
use std::rc::Rc;

use toml::Table;

use super::convert::{Converted, convert};
use super::groups::{Groups, Owner};
use super::place::{File, Place};
use super::{ini, yaml};
use crate::core::error::Result;

const VAULT_HEADER: &str = "$ANSIBLE_VAULT";

/// An Ansible inventory. Its files of hosts are read before its files of variables.
#[derive(Default)]
pub struct Ansible {
    groups: Groups,
}

impl Ansible {
    /// Adds the hosts of a file in INI, YAML or JSON.
    ///
    /// Errors (`Invalid`): the file is malformed, encrypted or a program.
    pub fn read_hosts(&mut self, name: String, text: String) -> Result<()> {
        let file = Rc::new(File { name, text, has_only_variables: false });
        let start = Place::of_line(&file, 1);

        if file.text.starts_with(VAULT_HEADER) {
            Err(start.error("the file is encrypted").hint("convert the output of `ansible-vault view FILE`"))
        } else if file.text.starts_with("#!") {
            Err(start.error("this program is a dynamic inventory").hint(yaml::DYNAMIC_HINT))
        } else if is_yaml(&file.text) {
            yaml::read_inventory(&mut self.groups, &file)
        } else {
            ini::read(&mut self.groups, &file)
        }
    }

    /// Whether the inventory has this group or host.
    #[must_use]
    pub fn has(&self, owner: Owner<'_>) -> bool {
        self.groups.has(owner)
    }

    /// Adds a file of `group_vars` or `host_vars`.
    ///
    /// Errors (`Invalid`): the file is malformed.
    pub fn read_variables(&mut self, owner: Owner<'_>, name: String, text: String) -> Result<()> {
        if text.starts_with(VAULT_HEADER) {
            self.skip(Path::new(&name), "it is encrypted");
            return Ok(());
        }

        yaml::read_variables(&mut self.groups, owner, &Rc::new(File { name, text, has_only_variables: true }))
    }

    /// Records that a file or a directory is not read.
    pub fn skip(&mut self, path: &Path, reason: &str) {
        self.groups.notes.push(format!("{} is not read: {reason}", path.display()));
    }

    /// Converts the inventory. `options` are keys for SSH that replace the variables of the hosts. Ansible finds a
    /// relative path from `working_dir`.
    ///
    /// Errors (`Invalid`): there is no control plane, or a variable of a login has no plain value.
    pub fn convert(&self, options: &Table, working_dir: &Path) -> Result<Converted> {
        convert(&self.groups, options, working_dir)
    }
}

/// Decides by the first line with content, because the name of an inventory often has no extension.
fn is_yaml(text: &str) -> bool {
    let mut lines = text.lines().map(|line| line.split('#').next().unwrap_or_default().trim());
    let Some(first) = lines.find(|line| !line.is_empty() && !line.starts_with(';')) else { return false };

    let after_name = first.trim_start_matches(|c: char| c != ':' && !c.is_whitespace()).trim_start();
    first.starts_with(['{', '-', '%']) || after_name == ":" || after_name.starts_with(": ")
}
