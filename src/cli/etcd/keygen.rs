//! `provision etcd keygen`

use std::io::ErrorKind;
use std::path::Path;

use secrecy::ExposeSecret as _;
use secrecy::zeroize::Zeroizing;

use crate::core::error::{Error, Result};
use crate::core::output::write_new;
use crate::report::streams::{field, path_field};

/// Writes a file as `age-keygen` does, and returns its public key.
pub(in crate::cli) fn write_identity(out: &Path) -> Result<String> {
    let identity = crate::backup::new_identity();
    let recipient = identity.to_public().to_string();

    let text = Zeroizing::new(format!("# public key: {recipient}\n{}\n", identity.to_string().expose_secret()));
    write_new(out, text.as_bytes(), 0o600).map_err(|e| match e.kind() {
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
