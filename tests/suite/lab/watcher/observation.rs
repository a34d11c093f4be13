//! What the watcher records.

use std::fmt;

use chrono::{DateTime, Utc};

#[derive(Debug, Clone, PartialEq)]
pub struct Observed {
    pub at: DateTime<Utc>,
    pub what: Observation,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Observation {
    /// `node` is the one whose port got the request.
    RequestFailed {
        target: &'static str,
        node: String,
        error: String,
    },
    SlowAnswer {
        target: &'static str,
    },
    /// The first try of a write failed. `node` is the one whose endpoint the client used.
    WriteRetried {
        node: String,
        error: String,
    },
    /// The second try failed too.
    WriteFailed {
        node: String,
        error: String,
    },
    /// The API has confirmed a write at this time, and does not have it now.
    WriteLost,
    /// The API has the write, and no watch has shown it.
    WriteNotWatched,
    NoQuorum,
    NotReady {
        node: String,
        reason: String,
    },
    Ready {
        node: String,
    },
    Cordoned {
        node: String,
    },
    Uncordoned {
        node: String,
    },
    Restarted {
        node: String,
        namespace: String,
        container: String,
    },
    /// The test has broken the node, or cut its power.
    Fault {
        node: String,
    },
    /// A plan has warned that the pods of this control plane end without a drain.
    Undrained {
        node: String,
    },
    /// From now on, all pods of this target are on one node. Without `node`, they are not.
    Confined {
        target: String,
        node: Option<String>,
    },
    /// The drain of `node` still ran long after the cluster had noticed the loss of another node.
    DrainContinued {
        node: String,
        lost: String,
    },
}

impl fmt::Display for Observation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RequestFailed { target, node, error } => {
                write!(f, "a request to {target} through {node} failed: {error}")
            }
            Self::SlowAnswer { target } => write!(f, "{target} answered slowly"),
            Self::WriteRetried { node, error } => write!(f, "a write from {node} was repeated: {error}"),
            Self::WriteFailed { node, error } => write!(f, "a write from {node} failed twice: {error}"),
            Self::WriteLost => write!(f, "a confirmed write is lost"),
            Self::WriteNotWatched => write!(f, "no watch has shown a write"),
            Self::NoQuorum => write!(f, "etcd has no quorum"),
            Self::NotReady { node, reason } => write!(f, "{node} is NotReady: {reason}"),
            Self::Ready { node } => write!(f, "{node} is Ready"),
            Self::Cordoned { node } => write!(f, "{node} is cordoned"),
            Self::Uncordoned { node } => write!(f, "{node} is uncordoned"),
            Self::Restarted { node, namespace, container } => write!(f, "{namespace}/{container} restarted on {node}"),
            Self::Fault { node } => write!(f, "the test has broken {node}"),
            Self::Undrained { node } => write!(f, "the pods on {node} end without a drain"),
            Self::Confined { target, node: Some(node) } => write!(f, "all pods of {target} are on {node}"),
            Self::Confined { target, node: None } => write!(f, "the pods of {target} are not on one node"),
            Self::DrainContinued { node, lost } => write!(f, "the drain of {node} continued although {lost} is lost"),
        }
    }
}
