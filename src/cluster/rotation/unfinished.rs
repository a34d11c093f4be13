//! What a rotation that has not ended is called, and the command that continues it.

/// The name of the rotation of the key that encrypts Secrets in etcd.
pub const ENCRYPTION_KEY: &str = "encryption-key";
/// The name of the rotation of the key that signs the tokens of service accounts. The other names are those of CAs.
pub const SERVICE_ACCOUNT_KEY: &str = "service-account-key";

/// The statement that the rotation of this name has not ended.
#[must_use]
pub fn unfinished(name: &str) -> String {
    match name {
        ENCRYPTION_KEY => "the rotation of the key for Secrets in etcd has not ended".into(),
        SERVICE_ACCOUNT_KEY => "the rotation of the key of service accounts has not ended".into(),
        ca => format!("the rotation of the CA {ca} has not ended"),
    }
}

/// The command that continues the rotation of this name.
#[must_use]
pub fn continue_with(name: &str) -> String {
    match name {
        ENCRYPTION_KEY | SERVICE_ACCOUNT_KEY => format!("provision certs rotate-{name}"),
        ca => format!("provision certs rotate-ca --ca {ca}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::node_paths::{KEY_ROTATION, ROTATIONS, TOKEN_KEY_ROTATION};

    #[test]
    fn unfinished_rotation_is_named_after_its_directory() {
        assert_eq!(KEY_ROTATION.strip_prefix(ROTATIONS), Some(ENCRYPTION_KEY));
        assert_eq!(TOKEN_KEY_ROTATION.strip_prefix(ROTATIONS), Some(SERVICE_ACCOUNT_KEY));
        assert!(unfinished("etcd").contains("CA etcd") && continue_with("etcd").ends_with("--ca etcd"));
    }
}
