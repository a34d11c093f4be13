//! What an inventory needs before it can be parsed: its included files, and the addresses of names.

use std::io::{Error, ErrorKind, Result};
use std::net::{IpAddr, ToSocketAddrs as _};
use std::path::{Path, PathBuf};

use crate::core::{limits, text};

/// Replaces a leading `~` with the home directory, as a shell does.
#[must_use]
pub fn expand_home(path: &Path) -> PathBuf {
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) => home.join(rest),
        _ => path.to_owned(),
    }
}

/// The files and the name servers of a machine.
pub(in crate::inventory) trait Outside {
    /// The canonical path of the inventory.
    fn own_path(&self) -> Option<PathBuf>;
    /// The canonical path of a file that is relative to the inventory, its path for messages, and its text.
    fn included(&self, path: &Path) -> Result<(PathBuf, String, String)>;
    /// The addresses of a name.
    fn resolve(&self, name: &str) -> Result<Vec<IpAddr>>;
}

/// Neither files nor name servers.
pub(in crate::inventory) struct Nothing;

impl Outside for Nothing {
    fn own_path(&self) -> Option<PathBuf> {
        None
    }
    fn included(&self, _: &Path) -> Result<(PathBuf, String, String)> {
        Err(ErrorKind::NotFound.into())
    }
    fn resolve(&self, _: &str) -> Result<Vec<IpAddr>> {
        Err(ErrorKind::NotFound.into())
    }
}

/// This machine, for the inventory at this path.
pub(in crate::inventory) struct Machine<'a>(pub &'a Path);

impl Outside for Machine<'_> {
    fn own_path(&self) -> Option<PathBuf> {
        self.0.canonicalize().ok()
    }
    fn included(&self, path: &Path) -> Result<(PathBuf, String, String)> {
        let path = self.0.parent().unwrap_or(Path::new("")).join(expand_home(path));
        let text = text::decode(limits::read(&path, limits::INVENTORY)?).map_err(Error::other)?;
        Ok((path.canonicalize()?, path.display().to_string(), text))
    }
    fn resolve(&self, name: &str) -> Result<Vec<IpAddr>> {
        Ok((name, 0).to_socket_addrs()?.map(|address| address.ip()).collect())
    }
}
