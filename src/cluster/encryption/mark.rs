//! The progress of a key rotation, as the cluster records it.

/// What the whole cluster has completed, in the file `cluster` of the first control plane.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    /// Every object is encrypted with the new key.
    Encrypted,
    /// The inventory's directory has the new key.
    Saved,
}

impl Mark {
    /// The content of the file.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Encrypted => "encrypted",
            Self::Saved => "saved",
        }
    }

    pub(super) fn read(text: &str) -> Option<Self> {
        [Self::Encrypted, Self::Saved].into_iter().find(|mark| mark.word() == text.trim())
    }
}
