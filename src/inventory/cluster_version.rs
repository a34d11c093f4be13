//! The Kubernetes version of an inventory.

use std::fmt;
use std::ops::Deref;

use serde::{Deserialize, Serialize};

use crate::core::error::Result;
use crate::core::version::KubeVersion;

/// `cluster.version`, parsed when it is read.
///
/// It dereferences to the text as the user wrote it, which digests and messages contain. Any text is accepted, so that
/// the validation can report a wrong one together with the other problems of the file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct ClusterVersion {
    text: String,
    parsed: Option<KubeVersion>,
}

impl ClusterVersion {
    /// The version as numbers.
    ///
    /// Errors (`Invalid`): the text is not a version. The validation refuses such an inventory.
    pub fn parsed(&self) -> Result<KubeVersion> {
        match self.parsed {
            Some(version) => Ok(version),
            // The parser has the message and the hint.
            None => self.text.parse(),
        }
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl From<String> for ClusterVersion {
    fn from(text: String) -> Self {
        Self { parsed: text.parse().ok(), text }
    }
}

impl From<&str> for ClusterVersion {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<ClusterVersion> for String {
    fn from(version: ClusterVersion) -> Self {
        version.text
    }
}

impl Deref for ClusterVersion {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_is_serialized_as_it_was_written() -> serde_json::Result<()> {
        for (text, minor) in [("1.36.2", Some(36)), ("v1.036.2", Some(36)), ("latest", None)] {
            let version: ClusterVersion = serde_json::from_value(text.into())?;

            assert_eq!(version.parsed().ok().map(|version| version.minor), minor);
            assert_eq!(serde_json::to_value(&version)?, text);
        }
        Ok(())
    }
}
