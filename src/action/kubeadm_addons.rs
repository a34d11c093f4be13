//! The repair of kube-proxy and CoreDNS, and the wait until they serve.

use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::{Context, cluster};
use super::{Notes, Spec, settings};
use crate::cluster::state::addons::kubeadm_addons::{AddonObjects, DNS_REPLICAS, KubeadmAddon};
use crate::core::error::{Error, Result};
use crate::host::{Answer, Probe, Script};

const REPAIR_TIMEOUT: Duration = Duration::from_secs(180);

/// Create the objects of an addon of kubeadm that are missing, and scale up a CoreDNS without replicas. The step runs on a
/// control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RepairAddon {
    pub addon: KubeadmAddon,
    /// The configuration documents of kubeadm, with the version that the cluster runs.
    pub config: String,
    /// Whether the objects that exist are written too, because this kubeadm cannot print them.
    pub writes_all: bool,
}

#[async_trait]
impl Spec for RepairAddon {
    fn title(&self) -> String {
        format!("restore {} objects of {}", if self.writes_all { "all" } else { "the missing" }, self.addon.name())
    }
    fn probes(&self) -> Vec<Probe> {
        vec![AddonObjects::probe()]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        AddonObjects::read(first).is_ok_and(|objects| objects.defects(self.addon).is_none())
    }
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        AddonObjects::read(answers.first()?).ok()?.defects(self.addon)
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        let (addon, attempted) = (self.addon, self.title());
        let objects = read(ctx, host).await?;
        let kinds: Vec<&str> = objects.missing(addon).iter().map(|object| object.kind).collect();
        let replicas = if objects.is_scaled_to_zero(addon) { DNS_REPLICAS.to_string() } else { String::new() };
        let config = settings::execute::stage(ctx, host, &self.config).await?;
        let writes = if self.writes_all { "all" } else { "missing" };
        let args = [config.as_str(), addon.name(), &addon.workload().argument(), &kinds.join(" "), writes, &replicas];
        ctx.script(host, Script::RepairAddon, &args, REPAIR_TIMEOUT, &attempted).await.map(drop).map_err(|error| {
            error.hint(format!("if the site has replaced it, add \"addon/{}\" to kubeadm.skip_phases", addon.name()))
        })
    }
}

/// The objects of the addons, as this control plane reads them.
pub(super) async fn read(ctx: &Context, host: &str) -> Result<AddonObjects> {
    AddonObjects::read(&ctx.probe(host, AddonObjects::probe()).await?).map_err(|cause| {
        Error::failed("failed to read the objects of kube-proxy and CoreDNS")
            .on(host)
            .source(cause)
            .hint("`provision status` shows whether the API answers")
    })
}

/// Wait until kube-proxy and the cluster's DNS each have a pod that serves. The step runs on a control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WaitAddons {
    /// The addons of kubeadm.
    pub addons: Vec<KubeadmAddon>,
    /// Whether to wait for a DNS of the site, if the cluster has one.
    pub site_dns: bool,
    /// The timeout in seconds.
    pub timeout_s: u64,
}

impl WaitAddons {
    fn outages(&self, objects: &AddonObjects) -> Vec<String> {
        let of_site = objects.dns_outage().filter(|_| self.site_dns);
        self.addons.iter().filter_map(|addon| objects.outage(*addon)).chain(of_site).collect()
    }
}

#[async_trait]
impl Spec for WaitAddons {
    fn title(&self) -> String {
        let names = self.addons.iter().map(|addon| addon.name()).chain(self.site_dns.then_some("the site's DNS"));
        format!("wait for {}", names.collect::<Vec<_>>().join(" and "))
    }
    fn probes(&self) -> Vec<Probe> {
        vec![AddonObjects::probe()]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        AddonObjects::read(first).is_ok_and(|objects| self.outages(&objects).is_empty())
    }
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        let outages = self.outages(&AddonObjects::read(answers.first()?).ok()?);
        (!outages.is_empty()).then(|| outages.join(", "))
    }
    fn last_seen(&self, answers: &[Answer]) -> Option<String> {
        self.difference(answers)
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        let waited = cluster::wait(ctx, host, self, "DNS or Services do not work", self.timeout_s, notes).await;
        waited.map_err(|error| {
            error
                .hint("`kubectl -n kube-system get pods -o wide` shows the pods that do not run")
                .hint("apply keeps edits of the objects of kube-proxy and CoreDNS: delete such an object, and apply restores it")
        })
    }
}
