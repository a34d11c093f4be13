//! The probes of an adoption, and their answers.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::tree::text as text_of;
use crate::cluster::facts::{fingerprint, fingerprint_probes};
use crate::cluster::kubeadm::{self, ClusterImages, Directory, NodeObject, settings_documents};
use crate::cluster::state::SiteBalancer;
use crate::cluster::state::network::dns::CoreDns;
use crate::core::error::{Error, Result};
use crate::core::limits::yaml;
use crate::core::node_paths::{ETCD_DATA_DIR, PKI_DIR};
use crate::core::secret::SecretText;
use crate::host::{Answer, Fields, Probe, Query};
use crate::inventory::{EtcdMode, Inventory, Node};

/// The nodes by name.
pub type Nodes = BTreeMap<String, FoundNode>;
/// The static pods of kubeadm, by component.
pub type Manifests = BTreeMap<String, Value>;

fn decoded(fields: &Fields<'_>, key: &str) -> Result<String> {
    let text = STANDARD.decode(fields.text(key)?).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    text.map(|text| text.trim_end().to_owned()).ok_or_else(|| unreadable(key))
}

fn lines(fields: &Fields<'_>, key: &str) -> Result<Vec<String>> {
    Ok(decoded(fields, key)?.lines().map(str::to_owned).collect())
}

/// The error of the parser is omitted, because it may quote a secret.
fn unreadable(key: &str) -> Error {
    Error::failed(format!("failed to parse `{key}` of the answer"))
}

fn document(fields: &Fields<'_>, key: &str) -> Result<Value> {
    let text = decoded(fields, key)?;
    if text.is_empty() { Ok(Value::Null) } else { yaml::from_str(&text).map_err(|_| unreadable(key)) }
}

/// What one control plane reports of the cluster.
#[derive(Debug, Clone, Default)]
pub struct FoundCluster {
    /// The ClusterConfiguration.
    pub config: Value,
    /// The node objects, each also as the API has it.
    pub nodes: Vec<(NodeObject, Value)>,
    /// The KubeProxyConfiguration. Null without kube-proxy.
    pub proxy: Value,
    /// The URL at which kube-proxy reaches the API.
    pub proxy_server: String,
    pub coredns: CoreDns,
    /// The DaemonSets and Deployments of kube-system.
    pub workloads: Vec<String>,
    /// The image of kube-proxy. Empty without it.
    pub proxy_image: String,
    /// The image of CoreDNS. Empty without it.
    pub coredns_image: String,
    /// For each Service a line: its name, and the node of each ready pod.
    pub endpoints: Vec<String>,
    /// kubeadm's default KubeletConfiguration.
    pub default_kubelet: Value,
    /// kubeadm's default KubeProxyConfiguration.
    pub default_proxy: Value,
    /// kubeadm's default images.
    pub default_images: Vec<String>,
}

/// The probe for [`FoundCluster::read`].
#[must_use]
pub fn cluster_probe() -> Probe {
    Query::AdoptCluster.probe(&[])
}

impl FoundCluster {
    /// Reads the answer to [`cluster_probe`].
    pub fn read(answer: &Answer) -> Result<Self> {
        let fields = &answer.fields()?;
        let defaults = decoded(fields, "defaults")?;
        let default = |kind: &str| {
            let mut all = defaults.split("\n---\n").filter_map(|text| yaml::from_str::<Value>(text).ok());
            all.find(|document| document["kind"] == kind).ok_or_else(|| unreadable("defaults"))
        };
        let text = decoded(fields, "nodes")?;
        let list: Value = serde_json::from_str(&text).map_err(|_| unreadable("nodes"))?;
        let items = list["items"].as_array().into_iter().flatten();
        let items: BTreeMap<&str, &Value> = items.filter_map(|i| Some((i["metadata"]["name"].as_str()?, i))).collect();
        let with_item = |object: NodeObject| {
            let item = items.get(object.name.as_str()).map_or(Value::Null, |item| (*item).clone());
            (object, item)
        };
        Ok(Self {
            config: document(fields, "cluster")?,
            nodes: kubeadm::nodes(&text)?.into_iter().map(with_item).collect(),
            proxy: document(fields, "proxy")?,
            proxy_server: text_of(&document(fields, "proxy_kubeconfig")?["clusters"][0]["cluster"]["server"])
                .to_owned(),
            coredns: CoreDns::parse(&decoded(fields, "coredns")?),
            workloads: lines(fields, "workloads")?
                .iter()
                .filter_map(|name| Some(name.split_once('/')?.1.to_owned()))
                .collect(),
            proxy_image: decoded(fields, "proxy_image")?,
            coredns_image: decoded(fields, "coredns_image")?,
            endpoints: lines(fields, "endpoints")?,
            default_kubelet: default("KubeletConfiguration")?,
            default_proxy: default("KubeProxyConfiguration")?,
            default_images: lines(fields, "images")?,
        })
    }

    /// The directories of the certificates and of the data of etcd in kubeadm's configuration, each with that of provision.
    pub(super) fn directories(&self) -> [(&str, &'static str); 2] {
        [(&self.config["certificatesDir"], PKI_DIR), (&self.config["etcd"]["local"]["dataDir"], ETCD_DATA_DIR)]
            .map(|(theirs, ours)| (theirs.as_str().map_or(ours, |dir| dir.trim_end_matches('/')), ours))
    }

    /// The tag that kubeadm has for an image like `etcd`.
    pub(super) fn default_tag(&self, name: &str) -> Option<&str> {
        self.default_images.iter().find_map(|image| Some(image.split_once(&format!("/{name}:"))?.1))
    }
}

/// What a node reports of itself.
#[derive(Debug, Clone, Default)]
pub struct FoundNode {
    /// Its value in `[adopt]`.
    pub fingerprint: String,
    pub hostname: String,
    /// The cluster of provision to which it belongs.
    pub claim: Option<String>,
    /// The installer that has left its files.
    pub tool: Option<String>,
    /// The URL at which its kubelet reaches the API.
    pub server: String,
    /// The version of kubeadm.
    pub kubeadm: String,
    /// The version of runc.
    pub runc: String,
    pub has_ca_key: bool,
    /// The paths of the running kubelet and containerd.
    pub programs: [String; 2],
    /// The drop-ins that set how one of the two starts or stops.
    pub overrides: Vec<String>,
    /// The units whose HTTP proxy is not from a drop-in that stays.
    pub loses_proxy: Vec<String>,
    pub kubelet_command: Vec<String>,
    pub kubelet_config: Value,
    /// The content of kubeadm-flags.env.
    pub kubelet_flags: String,
    pub containerd_command: Vec<String>,
    /// All settings of containerd, without those of conf.d.
    pub containerd_config: Value,
    pub containerd_default: Value,
    /// The files in /etc/containerd/conf.d.
    pub containerd_imports: Vec<String>,
    /// The files in /etc/cni/net.d.
    pub networks: Vec<String>,
    /// The certificate of its API server, in PEM.
    pub certificate: String,
    pub pods: Manifests,
    /// The files of all static pods.
    pub manifests: Vec<String>,
    /// Whether /etc/hosts resolves the name in `server` to the node itself.
    pub server_is_local: bool,
    pub balancer: Option<SiteBalancer>,
    /// The number of sockets that listen on port 6443.
    pub api_listeners: usize,
    /// For each of [`FoundCluster::directories`], whether both paths lead to the same directory.
    pub has_directories: [bool; 2],
    /// The CA file of the kubelet's configuration, when it does not exist.
    pub lost_ca: Option<String>,
    /// The units of the kubelet and of containerd, without their drop-ins.
    pub units: [String; 2],
    /// The text files that the static pods, the units and containerd read, by path.
    pub files: BTreeMap<String, FoundFile>,
    /// The number of entries in each directory that a static pod mounts, by path.
    pub entries: BTreeMap<String, usize>,
    pub etcd: Option<FoundMember>,
}

/// A text file of a node. It may contain a secret.
#[derive(Debug, Clone)]
pub struct FoundFile {
    pub mode: u32,
    pub content: SecretText,
}

/// A member of etcd that Kubespray or KubeKey installed as a unit.
#[derive(Debug, Clone, Default)]
pub struct FoundMember {
    /// Its settings under the names of the arguments, like `data-dir`.
    pub settings: BTreeMap<String, String>,
    pub version: String,
    pub has_ca_key: bool,
    /// Whether its data can be renamed to the directory of provision.
    pub can_move: bool,
}

fn files(fields: &Fields<'_>) -> BTreeMap<String, FoundFile> {
    let file = |(path, line): (String, String)| {
        let (mode, content) = line.split_once(' ').unwrap_or((&line, ""));
        let content = String::from_utf8(STANDARD.decode(content).ok()?).ok()?.into();
        Some((path, FoundFile { mode: u32::from_str_radix(mode, 8).ok()?, content }))
    };
    fields.prefixed("file.").into_iter().filter_map(file).collect()
}

fn member(fields: &Fields<'_>, version: String) -> Result<FoundMember> {
    let setting = |line: &String| {
        let (name, value) = line.strip_prefix("ETCD_")?.split_once('=')?;
        Some((name.to_lowercase().replace('_', "-"), value.to_owned()))
    };
    Ok(FoundMember {
        settings: lines(fields, "etcd_variables")?.iter().filter_map(setting).collect(),
        version,
        has_ca_key: fields.has("etcd_ca_key", "yes"),
        can_move: fields.has("etcd_can_move", "yes"),
    })
}

/// The probes for [`FoundNode::read`]. The fingerprint comes first, so that it does not cover a later edit.
#[must_use]
pub fn node_probes(cluster: &FoundCluster) -> Vec<Probe> {
    [fingerprint_probes(), vec![Query::AdoptNode.probe(&cluster.directories().map(|(theirs, _)| theirs))]].concat()
}

impl FoundNode {
    /// Reads the answers to [`node_probes`].
    pub fn read(answers: &[Answer]) -> Result<Self> {
        let (answer, reviewed) = answers.split_last().unwrap_or((&Answer::Absent, &[]));
        let fields = &answer.fields()?;
        let text = |key: &str| fields.text(key).map(str::to_owned);
        let settings = |key: &str| toml::from_str::<Value>(&decoded(fields, key)?).map_err(|_| unreadable(key));
        Ok(Self {
            fingerprint: fingerprint(reviewed),
            hostname: text("hostname")?,
            claim: fields.optional("claim"),
            tool: fields.optional("tool"),
            server: text("server")?,
            kubeadm: text("kubeadm")?,
            runc: text("runc")?,
            has_ca_key: fields.has("ca_key", "yes"),
            programs: [text("kubelet_program")?, text("containerd_program")?],
            overrides: fields.list("overrides")?,
            loses_proxy: fields.prefixed("loses_proxy.").into_keys().collect(),
            kubelet_command: lines(fields, "kubelet_command")?,
            kubelet_config: document(fields, "kubelet_config")?,
            kubelet_flags: decoded(fields, "kubelet_flags")?,
            containerd_command: lines(fields, "containerd_command")?,
            containerd_config: settings("containerd_config")?,
            containerd_default: settings("containerd_default")?,
            containerd_imports: lines(fields, "containerd_imports")?,
            networks: lines(fields, "networks")?,
            certificate: decoded(fields, "certificate")?,
            pods: manifests(answer)?,
            manifests: lines(fields, "manifests")?,
            server_is_local: fields.has("server_is_local", "yes"),
            balancer: fields.optional("balancer").as_deref().and_then(SiteBalancer::read),
            api_listeners: fields.parsed("api_listeners")?,
            has_directories: ["has_pki", "has_etcd_dir"].map(|key| fields.has(key, "yes")),
            lost_ca: fields.optional("lost_ca"),
            units: [decoded(fields, "kubelet_unit")?, decoded(fields, "containerd_unit")?],
            files: files(fields),
            entries: fields
                .prefixed("entries.")
                .into_iter()
                .filter_map(|(dir, count)| Some((dir, count.trim().parse().ok()?)))
                .collect(),
            etcd: fields.optional("etcd_version").map(|version| member(fields, version)).transpose()?,
        })
    }
}

/// The probe for the static pods that the kubeadm of a control plane creates from this inventory.
pub fn manifests_probe(inv: &Inventory, node: &Node) -> Result<Probe> {
    let repository = inv.kubeadm.image_repository.clone().unwrap_or_else(|| "registry.k8s.io".into());
    let images =
        ClusterImages { repository, etcd_tag: inv.etcd.image_tag.clone(), coredns_tag: None, pause: String::new() };
    let (mut config, patches) = (settings_documents(inv, node, &images)?, Directory::patches(inv));
    if let Some(patches) = &patches {
        config = config.replace(&patches.path, "/etc/kubernetes/manifests/patches");
    }
    let mut words = vec![config.as_str(), if inv.etcd.mode == EtcdMode::Stacked { "yes" } else { "no" }];
    words.extend(patches.iter().flat_map(|dir| &dir.files).flat_map(|(name, text)| [name.as_str(), text]));
    Ok(Query::AdoptManifests.probe(&words))
}

/// Reads the answer to [`manifests_probe`].
pub fn manifests(answer: &Answer) -> Result<Manifests> {
    let fields = answer.fields()?;
    let pod = |name: String| Ok((name.clone(), document(&fields, &format!("pod.{name}"))?));
    fields.prefixed("pod.").into_keys().map(pod).collect()
}
