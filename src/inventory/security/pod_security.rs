//! The Pod Security Standards.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A Pod Security Standard of Kubernetes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PodSecurity {
    /// Pods run without root, without additional rights, and with a seccomp profile.
    #[default]
    Restricted,
    /// Pods have no access to their host.
    Baseline,
    /// Pods are not restricted.
    Privileged,
}

impl PodSecurity {
    /// The name as in Kubernetes.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Restricted => "restricted",
            Self::Baseline => "baseline",
            Self::Privileged => "privileged",
        }
    }
}
