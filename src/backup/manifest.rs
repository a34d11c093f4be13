//! The first entry of a backup, which describes the other entries.

use serde::{Deserialize, Serialize};

use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::core::node_paths::ETCD_MANIFEST;
use crate::inventory::{EtcdMode, Inventory};

/// The version of the format of a backup with all [`PKI_FILES`].
pub const BACKUP_FORMAT: u32 = 1;
/// The version of the format of a backup with a part of them: see [`pki_files`]. Nothing else differs.
const PARTIAL_PKI_FORMAT: u32 = 2;
/// The entry of the snapshot.
pub const SNAPSHOT: &str = "etcd/snapshot.db";
/// The entry of the ConfigMap kubeadm-config.
pub const KUBEADM_CONFIG: &str = "kubeadm/kubeadm-config.json";

/// The argument of the API server that names the file with the keys for the encryption of secrets. Without that file,
/// the restored secrets could not be read.
pub const ENCRYPTION_CONFIG: &str = "encryption-provider-config";

/// The files from which the same cluster can be created on other hosts: its CAs, and the keys that sign the tokens of
/// service accounts. All other certificates are created with these.
pub const PKI_FILES: [&str; 8] = [
    "/etc/kubernetes/pki/ca.crt",
    "/etc/kubernetes/pki/ca.key",
    "/etc/kubernetes/pki/sa.pub",
    "/etc/kubernetes/pki/sa.key",
    "/etc/kubernetes/pki/front-proxy-ca.crt",
    "/etc/kubernetes/pki/front-proxy-ca.key",
    "/etc/kubernetes/pki/etcd/ca.crt",
    "/etc/kubernetes/pki/etcd/ca.key",
];

/// Those of [`PKI_FILES`] that the control planes of this cluster have. They have no key of an external CA. An etcd on
/// its own hosts has its CA there, and a restore creates another one when all these hosts are lost.
#[must_use]
pub fn pki_files(inv: &Inventory) -> Vec<&'static str> {
    let has = |path: &&str| {
        !(inv.certificates.is_external() && is_ca_key(path) || inv.etcd.mode == EtcdMode::External && is_of_etcd(path))
    };
    PKI_FILES.into_iter().filter(has).collect()
}

/// The [`PKI_FILES`] of a backup from a control plane that `has` some of them. They are more than [`pki_files`] when the
/// inventory is wrong about its CAs or its etcd.
pub fn pki_files_of_host(inv: &Inventory, has: impl Fn(&str) -> bool) -> Vec<&'static str> {
    let wanted = pki_files(inv);
    let is_stacked = inv.etcd.mode == EtcdMode::Stacked || has(ETCD_MANIFEST);
    let all: Vec<&str> = PKI_FILES.into_iter().filter(|path| is_stacked || !is_of_etcd(path)).collect();
    if all.iter().all(|path| has(path)) { all } else { wanted }
}

fn is_ca_key(path: &str) -> bool {
    path.ends_with("ca.key")
}

fn is_of_etcd(path: &str) -> bool {
    path.contains("/etcd/")
}

/// The version of the format of a backup with these files. It is the oldest possible one, which earlier releases read.
#[must_use]
pub fn backup_format(files: &[Kept]) -> u32 {
    let has_all = PKI_FILES.iter().all(|path| files.iter().any(|file| file.path == *path));
    if has_all { BACKUP_FORMAT } else { PARTIAL_PKI_FORMAT }
}

/// The description of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackupManifest {
    /// The version of the format: see [`backup_format`].
    pub format_version: u32,
    /// The cluster's name.
    pub cluster: String,
    /// The Kubernetes version of the cluster, like "1.36.2".
    pub kubernetes: String,
    /// When the backup was created, RFC 3339 in UTC.
    pub taken_at: String,
    /// The control plane on which the backup was created.
    pub node: String,
    pub snapshot: Snapshot,
    /// The files that a restore writes to their previous paths.
    pub files: Vec<Kept>,
}

/// The snapshot of etcd, as `snapshot status` on the node reported it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Snapshot {
    /// The digest of the file.
    pub digest: Digest,
    /// The size in bytes.
    pub size: u64,
    /// etcd's revision.
    pub revision: u64,
    /// The number of keys.
    pub keys: u64,
}

/// A file of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Kept {
    /// The path on the node.
    pub path: String,
    /// The digest of the content.
    pub digest: Digest,
}

impl BackupManifest {
    /// Parses a manifest.
    ///
    /// Errors: the format is another one, a file of [`PKI_FILES`] is missing, or a path is not plain and absolute.
    /// [`Self::holds_only_known_files`] decides which files a restore writes.
    pub fn parse(text: &[u8]) -> Result<Self> {
        crate::core::limits::check_json(text).map_err(|e| Error::beyond("the backup's manifest", e))?;
        let manifest: Self =
            serde_json::from_slice(text).map_err(|e| Error::invalid("the backup's manifest is broken").source(e))?;
        if ![BACKUP_FORMAT, PARTIAL_PKI_FORMAT].contains(&manifest.format_version) {
            return Err(Error::invalid(format!("the backup has format {}", manifest.format_version))
                .hint("restore it with the version of provision that created it"));
        }
        let is_required =
            |path: &str| manifest.format_version == BACKUP_FORMAT || !is_ca_key(path) && !is_of_etcd(path);
        if let Some(missing) = PKI_FILES.iter().find(|path| is_required(path) && !manifest.has(path)) {
            return Err(Error::invalid(format!("the backup has no {missing}")));
        }
        let strange = |p: &str| !p.starts_with('/') || p.split('/').any(|part| part == ".." || part == ".");
        if let Some(file) = manifest.files.iter().find(|f| strange(&f.path)) {
            return Err(Error::invalid(format!("the backup would write {:?}", file.path)));
        }
        Ok(manifest)
    }

    fn has(&self, path: &str) -> bool {
        self.files.iter().any(|file| file.path == path)
    }

    /// Refuses the backup of a cluster that had its CAs or its etcd in another place than this one.
    ///
    /// Errors: `Refused`, with a file that shows it.
    pub fn has_pki_of(&self, inv: &Inventory) -> Result<()> {
        let wanted = pki_files(inv);
        PKI_FILES.iter().find(|path| self.has(path) != wanted.contains(path)).map_or(Ok(()), |path| {
            let has = if self.has(path) { "has" } else { "lacks" };
            Err(Error::refused(format!("the backup {has} {path}, unlike the inventory's cluster; nothing was changed"))
                .hint("set `mode` in [etcd] and in [certificates] as it was when the backup was taken"))
        })
    }

    /// Refuses a backup with files other than [`PKI_FILES`] and the API server's `encryption_config`, if the inventory
    /// has one. A static pod among them would run as root.
    ///
    /// Errors: `Refused`, with the names of these files.
    pub fn holds_only_known_files(&self, encryption_config: Option<&str>) -> Result<()> {
        let known = |path: &str| PKI_FILES.contains(&path) || encryption_config == Some(path);
        let others: Vec<String> =
            self.files.iter().filter(|f| !known(&f.path)).map(|f| format!("{:?}", f.path)).collect();
        if others.is_empty() {
            return Ok(());
        }
        Err(Error::refused(format!("the backup would write {}; nothing was changed", others.join(", "))).hint(format!(
            "a backup contains only the CAs and the file that {ENCRYPTION_CONFIG} of the API server names in the inventory"
        )))
    }
}

/// Returns the name of the entry for a file of the node.
#[must_use]
pub fn entry_name(path: &str) -> String {
    format!("root{path}")
}

/// Whether only root may read this file on a node.
#[must_use]
pub fn is_key(path: &str) -> bool {
    !(path.ends_with(".crt") || path.ends_with(".pub"))
}
