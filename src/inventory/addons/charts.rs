//! `[tools]`, `[[charts]]` and `[[manifests]]`: Helm releases and files of Kubernetes objects that `apply` installs.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::alternatives::{last_value, without_replaced};
use super::declared::{NeededApi, SecretFiles};
use crate::core::image::full_name;
use crate::inventory::security::pod_security::PodSecurity;

/// `[tools]`: programs that only some inventories need.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Tools {
    /// helm's version, like "4.2.3" (3.13 or later). The bundle contains helm when the inventory has charts.
    pub helm_version: Option<String>,
}

/// `[[charts]]`: a Helm release.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Chart {
    /// The name of the release.
    pub name: String,
    /// The namespace of the release. It is created when it does not exist.
    #[serde(default = "default_namespace")]
    pub namespace: String,
    /// Where the chart comes from: `{ repo = "https://...", chart = "NAME" }`, `{ oci = "oci://REGISTRY/PATH/NAME" }`
    /// or `{ path = "charts/NAME" }`, a directory or a packaged chart, relative to the inventory.
    pub source: ChartSource,
    /// The chart's exact version. Required unless the source is a path.
    #[serde(default)]
    pub version: Option<String>,
    /// Files with values, relative to the inventory. Later files override earlier ones. Put secrets into such a file
    /// and keep it out of git: only helm on the node receives its content. The bundle, the plan and the journal do not
    /// contain it.
    #[serde(default)]
    pub values_files: Vec<PathBuf>,
    /// Values that override those of `values_files`.
    #[serde(default)]
    pub values: BTreeMap<String, serde_json::Value>,
    /// Images that the chart's pods use and that its rendered manifests do not show: images that an operator starts,
    /// and images that a ConfigMap or a custom resource names.
    #[serde(default)]
    pub images: Vec<String>,
    /// Images that the chart's objects name but no pod runs, written as in the objects or with their full names. They
    /// are not locked. Each item is a string, or `{ image = "...", reason = "..." }`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignore_images: Vec<IgnoredImage>,
    /// API versions that the chart detects in the cluster, in addition to those of Kubernetes and of the manifests and
    /// charts before it: `group/version` or `group/version/Kind`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub api_versions: Vec<String>,
    /// Whether helm skips the validation of the values against the chart's `values.schema.json`, both when the bundle
    /// is locked and on the node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_schema_validation: bool,
    /// The Pod Security Standard that the pods of the namespace need. provision sets it as a label of the namespace.
    /// Without this key the labels stay as they are, and namespaces without labels have the cluster's standard.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_security: Option<PodSecurity>,
    /// How long helm waits for the release to become ready, in seconds.
    #[serde(default = "default_timeout")]
    pub timeout_s: u64,
    /// Whether a failed installation is removed and a failed upgrade is rolled back.
    #[serde(default = "default_atomic")]
    pub atomic: bool,
    /// Whether the definitions in the chart's directory `crds` are applied before each change of the release. helm
    /// only installs them once. Leave it off when another chart has newer versions of the same definitions.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub upgrade_definitions: bool,
    /// The APIs that the settings of its component need.
    #[serde(skip)]
    #[schemars(skip)]
    pub(crate) needs: Vec<NeededApi>,
    /// The Secrets of a release of objects.
    #[serde(skip)]
    #[schemars(skip)]
    pub(crate) secrets: Vec<SecretFiles>,
    /// A file of `secrets` that does not exist.
    #[serde(skip)]
    #[schemars(skip)]
    pub(crate) missing_file: Option<PathBuf>,
    /// The values of the catalogue, which all others override.
    #[serde(default, skip_deserializing, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(skip)]
    pub(crate) defaults: BTreeMap<String, serde_json::Value>,
    /// The tables of `defaults` that other values replace as a whole.
    #[serde(skip)]
    #[schemars(skip)]
    pub(crate) replaced: Vec<String>,
    /// The content of `values_files`.
    #[serde(skip)]
    #[schemars(skip)]
    pub(crate) file_texts: Texts,
}

/// An image to omit from the bundle.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, deny_unknown_fields)]
pub enum IgnoredImage {
    /// The image's name.
    Name(String),
    /// The image's name and a reason, which the lock and `bundle inspect --why` show.
    Because {
        /// The image's name.
        image: String,
        /// Why nothing needs the image.
        reason: String,
    },
}

impl IgnoredImage {
    /// The image's name as written in the inventory.
    #[must_use]
    pub fn name(&self) -> &str {
        let (Self::Name(image) | Self::Because { image, .. }) = self;
        image
    }

    /// The reason why nothing needs the image, if the inventory gives one.
    #[must_use]
    pub fn reason(&self) -> Option<&str> {
        if let Self::Because { reason, .. } = self { Some(reason) } else { None }
    }

    /// Whether this entry names `image`, as written or by its full name.
    #[must_use]
    pub fn is(&self, image: &str) -> bool {
        self.name() == image || full_name(image).is_some_and(|full| full_name(self.name()) == Some(full))
    }
}

fn default_namespace() -> String {
    "default".into()
}
fn default_timeout() -> u64 {
    300
}
fn default_atomic() -> bool {
    true
}

/// Texts that may contain secrets. `Debug` prints only their number.
#[derive(Clone, PartialEq, Default)]
pub(crate) struct Texts(pub(crate) Vec<String>);

impl fmt::Debug for Texts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} texts", self.0.len())
    }
}

impl Chart {
    /// A release without settings.
    pub(in crate::inventory) fn new(name: &str, namespace: &str, source: ChartSource) -> Self {
        Self {
            name: name.to_owned(),
            namespace: namespace.to_owned(),
            source,
            version: None,
            values_files: Vec::new(),
            values: BTreeMap::new(),
            images: Vec::new(),
            ignore_images: Vec::new(),
            api_versions: Vec::new(),
            skip_schema_validation: false,
            pod_security: None,
            timeout_s: default_timeout(),
            atomic: default_atomic(),
            upgrade_definitions: false,
            needs: Vec::new(),
            secrets: Vec::new(),
            missing_file: None,
            defaults: BTreeMap::new(),
            replaced: Vec::new(),
            file_texts: Texts::default(),
        }
    }

    /// All values for helm, each text one YAML document. Later documents override earlier ones. They may contain
    /// secrets.
    #[must_use]
    pub fn values_texts(&self) -> Vec<String> {
        // JSON is valid YAML.
        let values = (!self.values.is_empty()).then(|| serde_json::json!(self.values).to_string());
        let own: Vec<String> = self.file_texts.0.iter().cloned().chain(values).collect();
        let defaults = (!self.defaults.is_empty()).then(|| without_replaced(&self.defaults, &self.replaced, &own));
        defaults.map(|defaults| defaults.to_string()).into_iter().chain(own).collect()
    }

    /// The value at a path like "image.repository", if the catalogue or the site sets it.
    pub(in crate::inventory) fn value(&self, path: &str) -> Option<serde_json::Value> {
        last_value(&self.values_texts(), path)
    }

    /// The name in messages of each of [`values_texts`](Self::values_texts).
    #[must_use]
    pub fn values_origins(&self) -> Vec<String> {
        let catalogue = (!self.defaults.is_empty()).then(|| "the values of the catalogue".to_owned());
        let files = self.values_files.iter().map(|file| file.display().to_string());
        catalogue.into_iter().chain(files).chain(["the values in the inventory".to_owned()]).collect()
    }
}

/// Whether `text` is an API version as in helm's `--api-versions`: `v1`, `group/version` or `group/version/Kind`.
pub(crate) fn is_api_version(text: &str) -> bool {
    let part = |p: &str| {
        p.starts_with(|c: char| c.is_ascii_alphanumeric())
            && p.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-'))
    };
    text.len() <= 512 && text.split('/').count() <= 3 && text.split('/').all(part)
}

/// Where a chart comes from.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ChartSource {
    /// The base URL of a chart repository: `index.yaml` is below it.
    pub repo: Option<String>,
    /// The chart's name in that repository.
    pub chart: Option<String>,
    /// An OCI reference without tag: `oci://registry.example/charts/NAME`.
    pub oci: Option<String>,
    /// A directory or a `.tgz`, relative to the inventory.
    pub path: Option<PathBuf>,
}

/// [`ChartSource`] as one of its forms.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChartFrom<'a> {
    /// A chart repository.
    Repo {
        /// Its base URL.
        url: &'a str,
        /// The chart's name there.
        chart: &'a str,
    },
    /// An OCI registry: `registry/path/name`.
    Oci(&'a str),
    /// A directory or a packaged chart, relative to the inventory.
    Path(&'a std::path::Path),
}

impl ChartSource {
    /// The source of another chart in the same repository, registry path or directory.
    pub(in crate::inventory) fn beside(&self, chart: &str) -> Self {
        let oci =
            |url: &String| url.rsplit_once('/').map_or_else(|| url.clone(), |(base, _)| format!("{base}/{chart}"));
        Self {
            repo: self.repo.clone(),
            chart: self.chart.is_some().then(|| chart.to_owned()),
            oci: self.oci.as_ref().map(oci),
            path: self.path.as_ref().map(|path| path.with_file_name(chart)),
        }
    }

    /// The form of this source. `None` when it has no form or several, which validation refuses.
    #[must_use]
    pub fn form(&self) -> Option<ChartFrom<'_>> {
        match (&self.repo, &self.chart, &self.oci, &self.path) {
            (Some(url), Some(chart), None, None) => Some(ChartFrom::Repo { url, chart }),
            (None, None, Some(oci), None) => oci.strip_prefix("oci://").map(ChartFrom::Oci),
            (None, None, None, Some(path)) => Some(ChartFrom::Path(path)),
            _ => None,
        }
    }
}

/// `[[manifests]]`: a file of Kubernetes objects, applied as it is.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RawManifest {
    /// The manifest's name in plans and messages.
    pub name: String,
    /// The file, or a directory of files, relative to the inventory.
    #[serde(default)]
    pub path: Option<PathBuf>,
    /// The URL of the file.
    #[serde(default)]
    pub url: Option<String>,
    /// The namespace of objects that name none, as with `kubectl apply -n`. It is created if it does not exist. Default:
    /// `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The digest that the file must have. Default: `bundle lock` pins the digest of the file that it reads.
    #[serde(default)]
    pub sha256: Option<String>,
    /// Images that the file's objects use and do not show, as for charts.
    #[serde(default)]
    pub images: Vec<String>,
    /// Images that the file's objects name but no pod runs, as for charts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignore_images: Vec<IgnoredImage>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sibling_chart_has_the_same_repository_registry_or_directory() {
        let repo =
            ChartSource { repo: Some("https://c.example".into()), chart: Some("a".into()), ..Default::default() };
        assert_eq!(repo.beside("b"), ChartSource { chart: Some("b".into()), ..repo.clone() });
        let oci = ChartSource { oci: Some("oci://r.example/charts/a".into()), ..Default::default() };
        assert_eq!(oci.beside("b").oci.as_deref(), Some("oci://r.example/charts/b"));
        let path = ChartSource { path: Some("charts/a".into()), ..Default::default() };
        assert_eq!(path.beside("b").path, Some("charts/b".into()));
    }
}
