//! Reads the state of a rotation from the answers of the control planes.

use std::collections::BTreeMap;

use yaml_serde::Value;

use super::changes::{KeyState, Keys, Record};
use super::mark::Mark;
use crate::cluster::kubeadm::{ClusterImages, ControlPlaneSettings, StaticPods};
use crate::cluster::state::files::file::{is_file, text};
use crate::core::Digest;
use crate::core::error::{Context as _, Result};
use crate::core::limits::yaml;
use crate::core::node_paths::{CONTROL_PLANE_KEPT, KEY_ROTATION, MANIFEST_DIR};
use crate::core::secret::SecretText;
use crate::host::{Answer, Probe};
use crate::inventory::Inventory;

/// The configurations of a rotation. Without one, there is only that of the inventory as [`Keys::Old`].
pub type Configs = BTreeMap<Keys, SecretText>;

/// The state of one control plane, without the keys.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HostAnswers {
    begun: bool,
    /// The digests of the configurations, if the host has all of them.
    pub staged: Option<Vec<Digest>>,
    mark: Option<Mark>,
    /// The record of the last settings. `None` when the host keeps none.
    record: Option<String>,
    /// The path on the host of the file that its API server reads.
    mounted: Option<String>,
    /// The file at the path of the inventory's configuration has that content.
    is_whole: bool,
}

/// The probes of a control plane, in the order in which [`host_answers`] reads their answers. None of them reads a key.
/// `path` is the path on the host of the inventory's configuration.
#[must_use]
pub fn encryption_probes(path: &str) -> Vec<Probe> {
    let mut all = vec![
        Probe::Dir(KEY_ROTATION.into()),
        Probe::Content(format!("{KEY_ROTATION}/cluster")),
        Probe::Content(CONTROL_PLANE_KEPT.into()),
        Probe::Content(format!("{MANIFEST_DIR}/kube-apiserver.yaml")),
        Probe::File(path.into()),
    ];
    all.extend(Keys::ALL.map(|keys| Probe::File(format!("{KEY_ROTATION}/{}", keys.word()))));
    all
}

/// Reads the answers to [`encryption_probes`]. `path` is the path at which the API server finds its configuration, and
/// `content` that of the inventory.
#[must_use]
pub fn host_answers(path: &str, content: &SecretText, answers: &[Answer]) -> HostAnswers {
    let [dir, mark, record, manifest, file, staged @ ..] = answers else { return HostAnswers::default() };
    let digest = |answer: &Answer| match answer {
        Answer::File(file) => file.digest.clone(),
        _ => None,
    };
    let staged: Option<Vec<Digest>> = staged.iter().map(digest).collect();
    let manifest = text(manifest).unwrap_or_default();
    let pods = StaticPods::read([("kube-apiserver", manifest.as_str())], b"");
    HostAnswers {
        begun: *dir != Answer::Absent,
        staged: staged.filter(|all| all.len() == Keys::ALL.len()),
        mark: text(mark).as_deref().and_then(Mark::read),
        record: text(record),
        mounted: pods.on_host("kube-apiserver", path).map(str::to_owned),
        is_whole: is_file(file, &Digest::of(content.expose().as_bytes()), 0o600),
    }
}

/// Finds out which of the configurations the API server of a control plane reads.
#[must_use]
pub fn classify(inv: &Inventory, configs: &Configs, host: &HostAnswers) -> KeyState {
    let (mut runs, mut record) = (None, Record::Other);
    for (keys, content) in configs {
        let inv = inv.with_encryption(content);
        let path = inv.encryption_file().map(crate::inventory::ComponentFile::host_path);
        if path.is_none() || path != host.mounted {
            continue;
        }
        runs = Some(*keys);
        // The images do not count in this comparison.
        let images =
            ClusterImages { repository: String::new(), etcd_tag: None, coredns_tag: None, pause: String::new() };
        let wanted = ControlPlaneSettings::wanted(&inv, &images);
        record = match &host.record {
            Some(kept) if ControlPlaneSettings::read(kept).is_none() => Record::Unfinished,
            Some(kept) if !wanted.is_kept(kept) => Record::Other,
            _ => Record::Current,
        };
    }
    // Without a rotation, the only configuration is that of the inventory.
    if configs.len() == 1 && !host.is_whole {
        runs = None;
    }
    if runs.is_none() {
        // The reason is the other file, whatever the record is.
        record = Record::Current;
    }
    KeyState { begun: host.begun, staged: host.staged.clone(), runs, record, cluster: host.mark }
}

/// Returns the ClusterConfiguration `configuration` of a running cluster in which the API server finds the file
/// `host_path` of the host at `path`. `None` when it does already, or when there is no volume for `path`, which `apply`
/// adds.
///
/// # Errors
/// The text is not YAML.
pub fn with_host_path(configuration: &str, path: &str, host_path: &str) -> Result<Option<String>> {
    let reading = || "failed to read the cluster's ClusterConfiguration".to_owned();
    let mut document: Value = yaml::from_str(configuration).context(reading)?;
    let volumes = document.get_mut("apiServer").and_then(|api| api.get_mut("extraVolumes"));
    let mut volumes = volumes.and_then(Value::as_sequence_mut).into_iter().flatten();
    let volume = volumes.find(|v| v.get("mountPath").and_then(Value::as_str) == Some(path));
    match volume.and_then(|v| v.get_mut("hostPath")) {
        Some(place) if place.as_str() != Some(host_path) => *place = host_path.into(),
        _ => return Ok(None),
    }
    yaml_serde::to_string(&document).map(Some).context(|| "failed to write the ClusterConfiguration".into())
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    #[test]
    fn only_host_path_of_encryption_volume_is_changed() {
        let volume = |name: &str, file: u8| {
            format!(
                "  - name: {name}\n    hostPath: /etc/provision/files/{file}\n    mountPath: /etc/kubernetes/{name}.yaml\n"
            )
        };
        let text = format!("apiServer:\n  extraVolumes:\n{}{}kind: x\n", volume("audit", 1), volume("encryption", 2));
        let text = text.as_str();
        let with = |text: &str, file: &str| {
            with_host_path(text, "/etc/kubernetes/encryption.yaml", &format!("/etc/provision/files/{file}")).unwrap()
        };
        let changed = with(text, "3").unwrap();
        assert_eq!(changed, text.replace("files/2", "files/3"));
        assert_eq!(with(&changed, "3"), None);
        assert_eq!(with("kind: x\n", "3"), None);
    }
}
