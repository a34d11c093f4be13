//! Replaces a key that all API servers have.

use async_trait::async_trait;

use crate::cluster::rotation::{RotationPhase, Workloads};
use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;
use crate::ops::certificates::keys::encryption::encryption_rotation;
use crate::ops::certificates::keys::token_key::token_key_rotation;
use crate::ops::driver::operation::option;
use crate::ops::{Consent, Env, Hosts, Operation, Run, Site};
use crate::plan::Plan;

/// The key to replace.
#[derive(Debug, Clone, Copy)]
pub enum RotateKey {
    /// `provision certs rotate-encryption-key`
    Encryption,
    /// `provision certs rotate-service-account-key`
    ServiceAccounts { until: RotationPhase, workloads: Workloads },
}

#[async_trait(?Send)]
impl Operation for RotateKey {
    /// Whether the plan continues a rotation.
    type Planned = bool;
    type Done = ();

    fn command(&self) -> &'static str {
        match self {
            Self::Encryption => "certs rotate-encryption-key",
            Self::ServiceAccounts { .. } => "certs rotate-service-account-key",
        }
    }

    fn arguments(&self) -> Vec<String> {
        match self {
            Self::Encryption => Vec::new(),
            Self::ServiceAccounts { until, workloads } => vec![option("until", until), option("workloads", workloads)],
        }
    }

    fn inventory_digest(&self, inv: &Inventory) -> Result<Digest> {
        match self {
            // The rotation itself rewrites this file, and compares it with the keys of the control planes.
            Self::Encryption => inv.with_encryption(&String::new().into()).digest(),
            Self::ServiceAccounts { .. } => inv.digest(),
        }
    }

    fn consent(&self, inv: &Inventory) -> Consent {
        Consent::typed(&inv.cluster.name)
    }

    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts> {
        env.connect(&inv.control_planes()).await
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<bool>)> {
        let (ctx, facts) = (&site.probes(), site.facts);
        let planned = match *self {
            _ if site.has_rotated() => return Ok(site.unchanged()),
            Self::Encryption => encryption_rotation(ctx, facts).await?,
            Self::ServiceAccounts { until, workloads } => token_key_rotation(ctx, facts, until, workloads).await?,
        };
        Ok((planned.plan, Some(planned.begun)))
    }

    fn question(&self, _: &Site<'_>, plan: &Plan, begun: &bool) -> Option<String> {
        let does = if *begun { "continues to replace" } else { "starts to replace" };
        let key = match self {
            Self::Encryption => "encrypts Secrets in etcd",
            Self::ServiceAccounts { .. } => "signs the tokens of service accounts",
        };
        let cluster = &plan.cluster;
        Some(format!(
            "This {does} the key that {key} of cluster {cluster}: the API servers restart one after the other, three times."
        ))
    }

    fn may_pause(&self) -> bool {
        true
    }

    async fn execute(self, run: &Run<'_>, plan: &Plan, _: bool) -> Result<()> {
        run.execute_marked(run.context(run.site.inv), plan, 1).await.map_err(Error::refusal_or_self)
    }
}
