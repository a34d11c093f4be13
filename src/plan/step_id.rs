//! The id of a step.

use std::borrow::Borrow;
use std::fmt;
use std::ops::Deref;

use serde::{Deserialize, Serialize};

use crate::core::PhaseId;

/// The id of a step. Plans and journals have it as `<phase>/<host>/<what>`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct StepId(String);

impl StepId {
    /// `what` makes the id unique within the phase and the host.
    #[must_use]
    pub fn new(phase: PhaseId, host: &str, what: &str) -> Self {
        Self(format!("{}/{host}/{what}", phase.as_str()))
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The name of the step within its phase and its host. That of an image contains slashes.
    #[must_use]
    pub fn what(&self) -> &str {
        self.0.splitn(3, '/').nth(2).unwrap_or_default()
    }

    #[must_use]
    pub fn is_in(&self, phase: PhaseId) -> bool {
        self.0.split('/').next() == Some(phase.as_str())
    }
}

impl Deref for StepId {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl Borrow<str> for StepId {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for StepId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl fmt::Debug for StepId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

impl PartialEq<str> for StepId {
    fn eq(&self, other: &str) -> bool {
        self.0 == other
    }
}

impl PartialEq<&str> for StepId {
    fn eq(&self, other: &&str) -> bool {
        self.0 == *other
    }
}

impl PartialEq<String> for StepId {
    fn eq(&self, other: &String) -> bool {
        self.0 == *other
    }
}

/// Only tests name a step freely.
#[cfg(test)]
impl From<&str> for StepId {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_is_written_as_one_string_and_its_name_may_contain_slashes() {
        let id = StepId::new(PhaseId::Images, "w1", "docker.io/library/kubeadm");
        assert_eq!(serde_json::json!(id), "images/w1/docker.io/library/kubeadm");
        assert!(id.what() == "docker.io/library/kubeadm" && id.is_in(PhaseId::Images) && !id.is_in(PhaseId::Init));
    }
}
