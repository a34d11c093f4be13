//! Files of others in directories where provision writes too. Pure.

use serde::{Deserialize, Serialize};

use crate::core::error::{Error, Result};
use crate::host::{Answer, Probe, Query};

/// The static pods and drop-ins on a host, including those of provision.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Unmanaged {
    /// The file of each static pod, and the image of its first container. The image is empty when it cannot be read.
    pub pods: Vec<(String, String)>,
    /// The drop-ins of the units of containerd and the kubelet.
    pub drop_ins: Vec<String>,
}

/// The probe for the static pods and drop-ins on a host.
#[must_use]
pub fn unmanaged_probe() -> Probe {
    Query::Unmanaged.probe(&[])
}

/// Reads the answer to [`unmanaged_probe`].
pub fn unmanaged(answer: &Answer) -> Result<Unmanaged> {
    let mut found = Unmanaged::default();
    for line in answer.output()?.lines() {
        if let Some((path, image)) = line.strip_prefix("pod ").and_then(|rest| rest.rsplit_once(' ')) {
            found.pods.push((path.to_owned(), image.to_owned()));
        } else if let Some(path) = line.strip_prefix("dropin ") {
            found.drop_ins.push(path.to_owned());
        } else if !line.is_empty() {
            return Err(Error::failed("the answer has a line that is neither a static pod nor a drop-in"));
        }
    }
    Ok(found)
}
