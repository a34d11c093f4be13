//! Read-only probes of a host. One round trip answers many of them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::node_scripts::Query;
use crate::core::Digest;
use crate::core::escape::shell_line;

/// One read-only probe.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Probe {
    /// Type, mode, owner, size and digest of a path.
    File(String),
    /// As `File`, with at most 1 MiB of the content. For files whose diff is shown.
    Content(String),
    /// The state of a systemd unit, named with its suffix (`containerd.service`).
    Unit(String),
    /// The value of a sysctl key with dots, as `/proc/sys` has it.
    Sysctl(String),
    /// The names in a directory.
    Dir(String),
    /// The size of a blob in the node's content store. The content is not hashed here but before every use, because
    /// hashing gigabytes would slow down every plan. Files in the store have mode 0444 and are renamed into place.
    Blob(Digest),
    /// The images in containerd's namespace `k8s.io`: name to digest.
    Images,
    /// The result of a read-only script with these arguments. It runs as root for at most 60 seconds.
    Shell(Query, Vec<String>),
}

impl Query {
    /// The probe that runs this script with these arguments.
    #[must_use]
    pub fn probe(self, arguments: &[&str]) -> Probe {
        Probe::Shell(self, arguments.iter().map(|&word| word.to_owned()).collect())
    }

    /// Whether the script finds its first argument in the file `$INPUT`, because it may be too long for a command line
    /// or contain secrets.
    #[must_use]
    pub fn has_input(self) -> bool {
        matches!(self, Self::DryRun | Self::SimulateDeb | Self::SimulateRpm)
    }

    /// The text for `sh -c`, after a line that sets the arguments.
    #[must_use]
    pub fn text_with(self, arguments: &[impl AsRef<str>]) -> String {
        format!("set -- {}\n{}", shell_line(arguments), self.text())
    }
}

/// The answer to a [`Probe`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    /// The file, unit, key, directory or blob does not exist.
    Absent,
    /// Answers `File` and `Content`.
    File(FileState),
    /// Answers `Unit`.
    Unit(UnitState),
    /// Answers `Sysctl`: the value, with each run of white space replaced by one space.
    Sysctl(String),
    /// Answers `Dir`: the names, sorted.
    Dir(Vec<String>),
    /// Answers `Blob`: its size in bytes.
    Blob(u64),
    /// Answers `Images`: name to `sha256:...`. When containerd does not answer, the answer is `Absent`.
    Images(BTreeMap<String, String>),
    /// Answers `Shell`. [`Answer::output`] and [`Answer::fields`] read it.
    Shell {
        /// The exit status.
        code: u32,
        stdout: String,
        /// The last 4096 bytes of standard error.
        stderr: String,
    },
}

/// The properties of a file.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileState {
    pub kind: FileKind,
    /// Permission bits, like 0o644.
    pub mode: u32,
    /// User id of the owner.
    pub uid: u32,
    /// Group id.
    pub gid: u32,
    /// Size in bytes.
    pub size: u64,
    /// When the content was last modified, in microseconds since the epoch, by the node's clock.
    pub mtime_us: u64,
    /// Digest of the content of a regular file.
    pub digest: Option<Digest>,
    /// The content, when the probe was `Content`.
    pub content: Option<Vec<u8>>,
    /// The target of a symbolic link.
    pub target: Option<String>,
}

impl std::fmt::Debug for FileState {
    /// Shows only the length of the content, because it may be a private key.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FileState")
            .field("kind", &self.kind)
            .field("mode", &format_args!("{:04o}", self.mode))
            .field("size", &self.size)
            .field("digest", &self.digest)
            .field("content_bytes", &self.content.as_ref().map(Vec::len))
            .finish_non_exhaustive()
    }
}

/// The type of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileKind {
    /// A regular file.
    File,
    /// A directory.
    Dir,
    /// A symbolic link (not followed).
    Link,
    /// Anything else.
    Other,
}

/// The state of a systemd unit, as `systemctl show` prints it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnitState {
    /// `active`, `inactive`, `failed`, `activating` ...
    pub active: String,
    /// `enabled`, `disabled`, `static`, `masked` ... or empty
    pub enabled: String,
    /// Whether the unit file on disk is newer than what systemd has loaded.
    pub needs_reload: bool,
    /// When the main process started, in microseconds since the epoch, by the node's clock; 0 when it does not run.
    pub started_us: u64,
}
