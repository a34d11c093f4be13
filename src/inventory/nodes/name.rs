//! The name of a host in an inventory.

use std::fmt;
use std::ops::Deref;

use serde::{Deserialize, Serialize};

/// The `name` of a host or a spare, which is also the name of its node. It is neither its address nor its name for SSH.
///
/// Any text is accepted, so that the validation can report a wrong one together with the other problems of the file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct HostName(String);

impl HostName {
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<String> for HostName {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl From<&str> for HostName {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

/// Facts, plans and node objects have the name as a `String`.
impl Deref for HostName {
    type Target = String;

    fn deref(&self) -> &String {
        &self.0
    }
}

impl PartialEq<str> for HostName {
    fn eq(&self, other: &str) -> bool {
        self.0 == other
    }
}

impl PartialEq<&str> for HostName {
    fn eq(&self, other: &&str) -> bool {
        self.0 == *other
    }
}

impl PartialEq<String> for HostName {
    fn eq(&self, other: &String) -> bool {
        self.0 == *other
    }
}

impl PartialEq<HostName> for String {
    fn eq(&self, other: &HostName) -> bool {
        *self == other.0
    }
}

impl fmt::Display for HostName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}
