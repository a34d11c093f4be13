//! What a backup needs to know of the API server that a control plane runs.

use crate::action::execute::{Context, content};
use crate::backup::{ENCRYPTION_CONFIG, release};
use crate::cluster::kubeadm::StaticPods;
use crate::core::error::{Error, Result};
use crate::core::node_paths::MANIFEST_DIR;
use crate::core::version::KubeVersion;

const COMPONENT: &str = "kube-apiserver";

/// The API server of a control plane, as its manifest has it.
pub(crate) struct ApiServer {
    /// `None` for an image whose tag is no version.
    pub(crate) version: Option<KubeVersion>,
    /// The file with the keys of Secrets.
    pub(crate) encryption: Option<Mounted>,
}

/// A file of a control plane.
pub(crate) struct Mounted {
    /// Its path for the API server, and in a backup.
    pub(crate) path: String,
    pub(crate) on_host: String,
}

impl ApiServer {
    /// `None` when the host has no manifest of an API server.
    ///
    /// Errors: the manifest is no pod, so it is unknown whether Secrets are encrypted.
    pub(crate) async fn on(ctx: &Context, host: &str) -> Result<Option<Self>> {
        let path = format!("{MANIFEST_DIR}/{COMPONENT}.yaml");
        let Some(manifest) = content(ctx, host, &path).await? else { return Ok(None) };
        let pods = StaticPods::read([(COMPONENT, manifest.as_str())], b"");
        if pods == StaticPods::default() {
            return Err(Error::failed(format!("failed to parse {path}"))
                .on(host)
                .hint("repair the file, or remove it"));
        }

        let encryption = pods.argument(COMPONENT, ENCRYPTION_CONFIG).map(|path| Mounted {
            path: path.to_owned(),
            on_host: pods.source_of(COMPONENT, path).unwrap_or_else(|| path.to_owned()),
        });
        Ok(Some(Self { version: pods.tag(COMPONENT).and_then(release), encryption }))
    }
}
