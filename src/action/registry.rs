//! Certificates of the built-in registry.

pub(super) mod execute;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::cluster::state::files::file::is_file;
use crate::cluster::state::registry::{is_whole, registry_probe};
use crate::core::Digest;
use crate::core::error::Result;
use crate::core::node_paths::REGISTRY_CA;
use crate::host::{Answer, Probe};

/// Create the certificate of a host of the built-in registry. Its key is created when the step runs, and no plan
/// contains it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RegistryIdentity {
    /// The names and addresses of the host.
    pub names: Vec<String>,
    /// The hosts of the registry. provision searches them for the CA in this order.
    pub peers: Vec<String>,
    /// The digest of the CA's certificate. `None` when there is no CA yet.
    pub ca: Option<Digest>,
}

#[async_trait]
impl Spec for RegistryIdentity {
    fn title(&self) -> String {
        "create the registry's certificate".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![registry_probe()]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        is_whole(first, &self.names, self.ca.as_ref())
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::identity(ctx, host, &self.names, &self.peers, self.ca.as_ref()).await
    }
}

/// Make containerd on the host trust the CA of the built-in registry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RegistryTrust {
    /// The hosts of the registry. provision searches them for the CA in this order.
    pub peers: Vec<String>,
    /// The digest of the CA's certificate. `None` when the same run creates the CA.
    pub ca: Option<Digest>,
}

#[async_trait]
impl Spec for RegistryTrust {
    fn title(&self) -> String {
        "trust the registry's CA".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Probe::File(REGISTRY_CA.into())]
    }
    // Without a digest the CA does not exist yet.
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        self.ca.as_ref().is_some_and(|ca| is_file(first, ca, 0o644))
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    // The host has verified the CA that did not exist when the plan was created.
    fn is_confirmed(&self) -> bool {
        self.ca.is_some()
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::trust(ctx, host, &self.peers, self.ca.as_ref()).await
    }
}
