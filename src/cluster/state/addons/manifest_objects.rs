//! The objects of a manifest or a release of the inventory. `apply` records them in the cluster, because `status` has no bundle.

use crate::core::error::{Error, Result};
use crate::host::{Answer, Probe, Query};

/// The longest word of a sentence that is kept, in characters.
const WORD: usize = 320;

/// The name of the ConfigMap in kube-system that lists the objects of a manifest.
#[must_use]
pub fn manifest_record(manifest: &str) -> String {
    format!("provision-manifest-{manifest}")
}

/// The same for a release. The scripts that install and uninstall it remove this record.
#[must_use]
pub fn release_record(namespace: &str, release: &str) -> String {
    format!("provision-release-{namespace}.{release}")
}

/// How the cluster differs from the record of a manifest or a release.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ManifestObjects {
    /// The manifest was not applied, or by a version of provision that made no record.
    Unrecorded,
    /// A sentence for each object that does not exist, and for each workload that lacks pods.
    Recorded { missing: Vec<String>, unready: Vec<String> },
}

/// The sentence for a missing object. `name` has the namespace, if the object has one.
#[must_use]
pub fn is_missing(kind: &str, name: &str) -> String {
    format!("{kind:.WORD$} {name:.WORD$} is missing")
}

impl ManifestObjects {
    /// The probe of a control plane for the manifest of this name.
    #[must_use]
    pub fn probe(manifest: &str) -> Probe {
        Query::ManifestObjects.probe(&[&manifest_record(manifest)])
    }

    /// The same for a release.
    #[must_use]
    pub fn release_probe(namespace: &str, release: &str) -> Probe {
        Query::ManifestObjects.probe(&[&release_record(namespace, release)])
    }

    /// Reads the answer to [`probe`](Self::probe).
    ///
    /// Errors: the script failed, or its output is incomplete.
    pub fn read(answer: &Answer) -> Result<Self> {
        let incomplete = || Error::failed("the list of its objects is incomplete");
        let (mut lines, mut missing, mut unready) = (answer.output()?.lines(), Vec::new(), Vec::new());
        if lines.next_back() != Some("end") {
            return Err(incomplete());
        }
        for line in lines {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["unrecorded"] => return Ok(Self::Unrecorded),
                ["missing", kind, name] => missing.push(is_missing(kind, name)),
                ["unready", kind, name, ready, wanted] => {
                    unready
                        .push(format!("{kind:.WORD$} {name:.WORD$} has {ready:.WORD$} of {wanted:.WORD$} pods ready"));
                }
                _ => return Err(incomplete()),
            }
        }
        Ok(Self::Recorded { missing, unready })
    }
}
