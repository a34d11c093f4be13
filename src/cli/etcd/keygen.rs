//! `provision etcd keygen`

use std::io::ErrorKind;
use std::path::Path;

use crate::core::error::{Error, Result};
use crate::core::output::write_new;
use crate::report::streams::{field, path_field};

/// Writes a file as `age-keygen` does, and returns its public key.
pub(in crate::cli) fn write_identity(out: &Path) -> Result<String> {
    let (text, recipient) = crate::backup::new_identity_file();

    write_new(out, text.expose().as_bytes(), 0o600).map_err(|e| match e.kind() {
        ErrorKind::AlreadyExists => {
            Error::refused(format!("{} already exists, and backups may need it", out.display()))
                .hint("move it, or name another file")
        }
        _ => Error::failed(format!("failed to write {}", out.display())).source(e),
    })?;
    Ok(recipient)
}

pub(super) fn keygen(out: &Path) -> Result<()> {
    let recipient = write_identity(out)?;

    eprintln!("wrote {}: no backup can be restored without it. Its public key, for backup.recipients:", out.display());
    println!("{recipient}");
    path_field("identity", out);
    field("recipient", recipient);
    Ok(())
}
