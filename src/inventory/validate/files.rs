//! Checks the files for SSH logins that the inventory names.

use std::path::Path as FilePath;

use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::{Inventory, Jumps};

/// Returns a warning for each private key file and each password file for which `there` returns `false`. A missing file
/// is not an error, because an inventory may be validated on a machine that never connects to the hosts.
pub(crate) fn missing_key_files(inventory: &Inventory, there: &dyn Fn(&FilePath) -> bool) -> Vec<Finding> {
    type Files<'a> = [(&'static str, Option<&'a FilePath>); 2];
    let hosts = inventory.hosts.iter().enumerate().map(|(index, h)| {
        let files = [("key_file", &h.key_file), ("password_file", &h.password_file)];
        (under(&at(["hosts"]), index), files.map(|(key, f)| (key, f.as_deref())), h.jump.as_ref())
    });
    let pools = inventory.pools.iter().map(|(name, p)| (under(&at(["pools"]), name), p));
    let shared = pools.chain([(at(["defaults"]), &inventory.defaults)]).map(|(path, p)| {
        let files = [("key_file", &p.key_file), ("password_file", &p.password_file)];
        (path, files.map(|(key, f)| (key, f.as_deref())), p.jump.as_ref())
    });
    let all: Vec<(Path, Files<'_>, Option<&Jumps>)> = shared.chain(hosts).collect();
    let mut found = Vec::new();
    let mut require = |path: Path, file: Option<&FilePath>| {
        let Some(file) = file.filter(|f| !there(f)) else { return };
        let what = match path.last().map(String::as_str) {
            Some("password_file") => "file with a password",
            _ => "key file",
        };
        found.push(Finding::warning(
            path,
            format!("there is no {what} {}", shown(&file.display().to_string())),
            "hosts that use it cannot be reached from this machine: put it there, or remove the key to use the SSH \
             agent",
        ));
    };
    for (path, files, jumps) in all {
        files.into_iter().for_each(|(key, file)| require(under(&path, key), file));
        for (index, jump) in jumps.into_iter().flat_map(|j| &j.0).enumerate() {
            let path = under(&under(&path, "jump"), index);
            require(under(&path, "key_file"), jump.key_file.as_deref());
            require(under(&path, "password_file"), jump.password_file.as_deref());
        }
    }
    found
}
