//! The static pods of the API endpoint on a host that serves.

use std::time::Duration;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec, WriteFile};
use crate::cluster::state::files::file::{is_file_except_comments, text};
use crate::core::Digest;
use crate::core::error::Result;
use crate::core::node_paths::MANIFEST_DIR;
use crate::host::{Answer, Command, Probe, Script};

/// Exists while the replacement of the balancer of another tool may have to be rolled back.
const REPLACING_BALANCER: &str = "/etc/provision/replacing-balancer";

/// Change the manifest and the configuration of haproxy, keepalived or kube-vip, and wait until the new pod serves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplaceEndpointPod {
    /// The name of the pod and of its container.
    pub name: String,
    /// The manifest.
    pub manifest: WriteFile,
    /// The file that the pod reads.
    pub config: Option<WriteFile>,
    /// The pod that accepts connections during the change.
    pub standby: Option<StandbyPod>,
    /// The manifest of the balancer of another tool that has the port now. It is restored when the new pod does not serve.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    /// The timeout of each wait, in seconds.
    pub timeout_s: u64,
}

/// A second pod, `NAME-next`, with the new configuration on the same port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StandbyPod {
    /// The content of its manifest.
    pub manifest: String,
    /// The port on which both pods listen.
    pub port: u16,
}

impl ReplaceEndpointPod {
    /// The files, in the order of the first probes.
    pub fn files(&self) -> impl Iterator<Item = &WriteFile> {
        self.config.iter().chain([&self.manifest])
    }

    /// The command that makes the change on the node `host`.
    #[must_use]
    pub fn command(&self, host: &str) -> Command {
        let port = self.standby.as_ref().map(|standby| standby.port.to_string()).unwrap_or_default();
        let (path, content, mode) = self.config.as_ref().map_or(("", "", 0), |f| (&f.path, &f.content, f.mode));
        let standby = self.standby.as_ref().map_or("", |standby| &standby.manifest);
        let input =
            [self.manifest.content.as_str(), content, standby].map(|text| STANDARD.encode(text) + "\n").concat();
        let (limit, mode) = (self.timeout_s.to_string(), format!("{mode:04o}"));
        let args: Vec<&str> = [self.name.as_str(), host, &limit, &port, path, &mode]
            .into_iter()
            .chain(self.replaces.as_deref())
            .collect();
        // The script waits for the lock, for three pods and for the API.
        let timeout = Duration::from_secs(self.timeout_s.saturating_mul(5).saturating_add(60));
        Command::script(Script::ReplaceEndpointPod, &args).stdin(input).timeout(timeout)
    }
}

#[async_trait]
impl Spec for ReplaceEndpointPod {
    fn title(&self) -> String {
        match &self.replaces {
            Some(_) => format!("replace the balancer of the API by {}", self.name),
            None => format!("replace the static pod {}", self.name),
        }
    }
    fn probes(&self) -> Vec<Probe> {
        let standby = self.standby.iter().map(|_| Probe::File(format!("{MANIFEST_DIR}/{}-next.yaml", self.name)));
        let replaced = self.replaces.clone().filter(|path| *path != self.manifest.path).map(Probe::File);
        let unfinished = self.standby.iter().map(|_| Probe::File(REPLACING_BALANCER.into()));
        self.files().flat_map(Spec::probes).chain(standby).chain(replaced).chain(unfinished).collect()
    }
    fn is_done(&self, _: &Answer, answers: &[Answer]) -> bool {
        let Some((files, others)) = answers.split_at_checked(self.files().count()) else { return false };
        let is = |answer: &Answer, file: &WriteFile| is_file_except_comments(answer, &file.content, file.mode);
        let has_files = match (&self.config, files) {
            (None, [manifest]) => is(manifest, &self.manifest),
            (Some(wanted), [config, manifest]) => {
                // The manifest contains the digest of the configuration with its comments.
                let digests =
                    [wanted.content.clone(), text(config).unwrap_or_default()].map(|t| Digest::of(t.as_bytes()));
                let content = self.manifest.content.replace(digests[0].hex(), digests[1].hex());
                is(config, wanted)
                    && (is(manifest, &self.manifest) || is(manifest, &WriteFile { content, ..self.manifest.clone() }))
            }
            _ => false,
        };
        has_files && others.iter().all(|answer| *answer == Answer::Absent)
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        ctx.must(host, self.command(host), &self.title()).await.map(drop).map_err(|e| {
            e.hint("correct the cause in [endpoint] or on the host, and run the same command again: it continues")
        })
    }
}

/// Point the kubeconfigs of a control plane at its own API server. Kubespray points some at the first control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UseOwnApiServer {
    /// The URL of the API server.
    pub url: String,
}

#[async_trait]
impl Spec for UseOwnApiServer {
    fn title(&self) -> String {
        "point the kubeconfigs at the local API server".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        ctx.script(host, Script::UseOwnApiServer, &[&self.url], Duration::from_secs(60), &self.title()).await.map(drop)
    }
}
