//! The checks with which a component shows that it does its job. Their texts may have placeholders.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::declared::Ready;

/// A check of a component. `what` says what holds when it passes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
pub enum ComponentCheck {
    /// A Service of the type LoadBalancer gets an address, which answers from outside the cluster.
    LoadBalancer {},
    /// An Ingress serves a page with its own certificate.
    Ingress {
        /// The IngressClass.
        class: String,
        /// The Service of the controller, in the namespace of the component. It has the port 443.
        service: String,
    },
    /// A volume keeps a file when its pod is replaced.
    Volume {
        /// The StorageClass.
        class: String,
        /// Whether the second pod runs on another node, where the cluster has one.
        #[serde(default)]
        moves: bool,
    },
    /// A path of the API answers, for example through the proxy of a Service.
    Answer {
        what: String,
        path: String,
        /// The parameters of the request.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        query: BTreeMap<String, String>,
        /// A text that the answer must have.
        contains: String,
    },
    /// The API accepts a pod, and refuses the same pod with the label `provision-verify=refused`.
    Refused {
        /// The policy, which exists during the check. It must affect only the namespace of the test pods.
        objects: Vec<Value>,
        /// A text that the refusal must have.
        says: String,
    },
    /// An operator acts on objects in the namespace of the test pods.
    Reconciled {
        what: String,
        /// The objects, which exist during the check.
        objects: Vec<Value>,
        /// The state that they, or objects that the operator creates, must reach.
        ready: Ready,
    },
}

impl ComponentCheck {
    /// What holds when the check passes.
    #[must_use]
    pub fn what(&self) -> &str {
        match self {
            Self::LoadBalancer {} => "the address of a LoadBalancer answers",
            Self::Ingress { .. } => "an Ingress serves TLS",
            Self::Volume { moves: true, .. } => "a volume keeps a file when its pod moves",
            Self::Volume { .. } => "a volume keeps a file when its pod is replaced",
            Self::Refused { .. } => "a pod that breaks a policy is refused",
            Self::Answer { what, .. } | Self::Reconciled { what, .. } => what,
        }
    }
}
