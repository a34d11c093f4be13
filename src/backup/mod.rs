//! Backups of a cluster: their content, names, format and signatures. Pure, except for the reader or writer that the
//! caller passes.

mod archive;
mod configured;
mod drill;
mod manifest;
mod name;
mod signature;

pub use archive::{Backup, Encrypting, Writer, identities, new_identity, new_identity_file, read};
pub use configured::{Configured, release};
pub use drill::{DrillRecord, Drilled};
pub use manifest::{
    BACKUP_FORMAT, BackupManifest, ENCRYPTION_CONFIG, KUBEADM_CONFIG, Kept, PKI_FILES, SNAPSHOT, Snapshot,
    backup_format, entry_name, is_key, pki_files, pki_files_of_host,
};
pub use name::{ca_id, ca_of, file_name, surplus, time_of};
pub use signature::{Signed, verify_signature};
