//! The Lease object `kube-system/provision`. It excludes operators who reach different hosts, so that no host has the
//! leases of both. It also shows the running operation to users of kubectl.

use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, SecondsFormat};
use serde_json::{Value, json};

use crate::action::execute::kubectl;
use crate::host::{Host, Query};

const URL: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/provision";
/// The annotation with the description of the operation.
const OPERATION: &str = "provision.dev/operation";
/// The exit status of the probe on a host that is not a control plane yet.
const NO_KUBECONFIG: u32 = 3;
/// How often a write is tried. It fails when another operator wrote the object since it was read.
const ATTEMPTS: usize = 3;
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum length of a description, in characters.
const MAX_DESCRIPTION: usize = 1000;

/// The object as an API server returned it.
pub struct LeaseObject {
    /// The control plane that read it.
    host: Arc<dyn Host>,
    /// The time on that control plane, in seconds since the epoch. The clocks of operators do not count.
    now_s: i64,
    /// `Null` when the object does not exist.
    object: Value,
}

impl LeaseObject {
    /// Reads the object through the first of these control planes that is installed. `None` when the API does not answer.
    pub async fn read(planes: &[Arc<dyn Host>]) -> Option<Self> {
        for host in planes {
            let answer = host.probe(&[Query::LeaseObject.probe(&[])]).await.ok()?.pop()?;
            if !answer.exited_with(NO_KUBECONFIG) {
                let (now, list) = answer.output().ok()?.split_once('\n')?;
                let object = serde_json::from_str::<Value>(list).ok()?["items"][0].clone();
                return Some(Self { host: Arc::clone(host), now_s: now.parse().ok()?, object });
            }
        }
        None
    }

    fn holder(&self) -> &str {
        self.object["spec"]["holderIdentity"].as_str().unwrap_or_default()
    }

    /// Seconds until the lease expires. 0: no operation holds it.
    #[must_use]
    pub fn left_s(&self) -> u64 {
        let spec = &self.object["spec"];
        let renewed = spec["renewTime"].as_str().and_then(|text| DateTime::parse_from_rfc3339(text).ok());
        let until = renewed.zip(spec["leaseDurationSeconds"].as_i64()).map(|(at, s)| at.timestamp().saturating_add(s));
        let left = until.filter(|_| !self.holder().is_empty()).map(|until| until.saturating_sub(self.now_s));
        left.and_then(|left| u64::try_from(left).ok()).unwrap_or(0)
    }

    /// The description of the operation that holds the lease, or held it last.
    #[must_use]
    pub fn description(&self) -> String {
        let text = self.object["metadata"]["annotations"][OPERATION].as_str().unwrap_or_default();
        text.chars().take(MAX_DESCRIPTION).collect()
    }

    /// Replaces the object unless it changed since it was read, and returns whether it did so.
    async fn write(&self, description: &str, spec: Value) -> bool {
        let metadata = json!({
            "name": "provision", "namespace": "kube-system", "annotations": { OPERATION: description },
            "resourceVersion": self.object["metadata"]["resourceVersion"],
        });
        let object =
            json!({ "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": spec });
        // Without a version, the API server creates a Lease, and refuses to replace one.
        let command = kubectl(["replace", "--raw", URL, "-f", "-", "--validate=false", "--request-timeout=5s"]);
        self.host.run(&command.stdin(object.to_string()).timeout(WRITE_TIMEOUT)).await.is_ok_and(|output| output.ok())
    }

    /// Ends the lease of any operation, and returns whether it did so.
    pub async fn end(&self) -> bool {
        self.write(&self.description(), json!({})).await
    }
}

/// The claim of one operation to the object.
pub(super) struct Claim {
    /// The control planes that the operation reaches.
    pub(super) planes: Vec<Arc<dyn Host>>,
    /// The same for all operations of one operator, so that the next one continues after a kill.
    pub(super) operator: String,
    pub(super) description: String,
    /// How long the lease is valid.
    pub(super) seconds: u64,
}

/// The result of a claim.
pub(super) enum Claimed {
    Taken,
    /// Another operator keeps the object.
    Held(LeaseObject),
    /// The API does not answer or accepts no write. The operation continues, so that it can repair the API.
    Unavailable,
}

impl Claim {
    /// Takes or renews the object. With `overrides`, also when another operator holds it.
    pub(super) async fn take(&self, overrides: bool) -> Claimed {
        for _ in 0..ATTEMPTS {
            let Some(found) = LeaseObject::read(&self.planes).await else { break };
            if !overrides && found.left_s() > 0 && found.holder() != self.operator {
                return Claimed::Held(found);
            }
            let Some(now) = DateTime::from_timestamp(found.now_s, 0) else { break };
            let now = now.to_rfc3339_opts(SecondsFormat::Micros, true);
            let spec =
                json!({ "holderIdentity": self.operator, "leaseDurationSeconds": self.seconds, "renewTime": now });
            if found.write(&self.description, spec).await {
                return Claimed::Taken;
            }
        }
        Claimed::Unavailable
    }

    /// Ends the lease if this operation holds it. After a failure it expires.
    pub(super) async fn release(&self) {
        let found = LeaseObject::read(&self.planes).await;
        if let Some(own) = found.filter(|found| found.holder() == self.operator) {
            own.end().await;
        }
    }
}
