//! The phases of the rotation of a CA, or of the key of service accounts.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

/// A phase of a rotation. Each phase ends on all nodes before the next one starts on any node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RotationPhase {
    /// Both the old and the new one are trusted, and the old one still signs
    Trust,
    /// The new one signs, and the old one is still trusted
    Switch,
    /// Only the new one is trusted
    Drop,
}

impl RotationPhase {
    /// All phases, in their order.
    pub const ALL: [Self; 3] = [Self::Trust, Self::Switch, Self::Drop];

    /// The name of the phase in the files on the nodes.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Trust => "trust",
            Self::Switch => "switch",
            Self::Drop => "drop",
        }
    }

    /// Reads [`word`](Self::word).
    #[must_use]
    pub fn read(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|p| p.word() == word.trim())
    }
}
