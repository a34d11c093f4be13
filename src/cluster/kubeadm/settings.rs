//! The settings of the control plane, the kubelets and kube-proxy that the inventory specifies in addition to kubeadm's
//! defaults, and whether a running cluster has them. Pure.
//!
//! kubeadm writes defaults that depend on its version, so only the settings of the inventory are compared. Each host
//! keeps a copy of the settings that were applied last. It shows which settings the inventory does not specify any
//! more.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use x509_parser::extensions::GeneralName;
use x509_parser::pem::Pem;

use super::config::{
    ClusterImages, api_server_args, controller_manager_args, kubelet_args, mounts, proxy_configuration, shared_sans,
};
use super::site::patch_digests;
use super::wire::HostPathMount;
use crate::core::error::{Context as _, Result};
use crate::core::escape::{environment_quoted, environment_value, environment_word, environment_words};
use crate::core::image::ImageName;
use crate::core::limits::yaml;
use crate::core::pem::address;
use crate::inventory::{EtcdAccess, EtcdMode, Inventory, Node, REPEATED};

const API_SERVER: &str = "kube-apiserver";
const CONTROLLER_MANAGER: &str = "kube-controller-manager";
const SCHEDULER: &str = "kube-scheduler";
const ETCD: &str = "etcd";

/// The settings of the static pods of a control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ControlPlaneSettings {
    /// Names and addresses that the certificate of every API server has.
    pub cert_sans: BTreeSet<String>,
    /// Extra arguments by component, without the leading dashes.
    pub extra_args: BTreeMap<String, BTreeMap<String, String>>,
    /// Files and directories by component. Components without any are omitted.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub mounts: BTreeMap<String, Vec<HostPathMount>>,
    /// The tag of etcd's image, where etcd is a static pod.
    pub etcd_tag: Option<String>,
    /// The digest of the patches, by component.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub patches: BTreeMap<String, String>,
    /// The arguments with which the API server reaches the etcd of `[etcd] hosts`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub etcd_access: BTreeMap<String, String>,
    /// The settings of kubeadm for new certificates and keys. No pod depends on them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub certificates: BTreeMap<String, String>,
}

impl ControlPlaneSettings {
    /// Returns the settings of the inventory.
    #[must_use]
    pub fn wanted(inv: &Inventory, images: &ClusterImages) -> Self {
        let mut extra_args: BTreeMap<String, BTreeMap<String, String>> = [
            (API_SERVER, api_server_args(inv)),
            (CONTROLLER_MANAGER, controller_manager_args(inv)),
            (SCHEDULER, inv.scheduler.extra_args.clone()),
        ]
        .map(|(name, args)| (name.to_owned(), args))
        .into();
        let stacked = inv.etcd.mode == EtcdMode::Stacked;
        if stacked {
            extra_args.insert(ETCD.into(), inv.etcd.extra_args.clone());
        }
        let etcd_tag = images.etcd_tag.clone().filter(|_| stacked);
        let mounts = [
            (API_SERVER, mounts(&inv.apiserver)),
            (CONTROLLER_MANAGER, mounts(&inv.controller_manager)),
            (SCHEDULER, mounts(&inv.scheduler)),
        ];
        let mounts = mounts.into_iter().filter(|(_, all)| !all.is_empty()).map(|(name, all)| (name.to_owned(), all));
        Self {
            cert_sans: shared_sans(inv),
            extra_args,
            mounts: mounts.collect(),
            etcd_tag,
            patches: patch_digests(inv),
            etcd_access: etcd_access(inv),
            certificates: inv.certificates.kubeadm_settings(),
        }
    }

    /// Returns the copy that is kept on a host.
    pub fn text(&self) -> Result<String> {
        written(self)
    }

    /// Reads [`text`](Self::text); `None` for anything else.
    #[must_use]
    pub fn read(text: &str) -> Option<Self> {
        yaml::from_str(text).ok()
    }

    /// Returns the settings without etcd's tag, for changes in which `kubeadm upgrade` sets the image of etcd.
    #[must_use]
    pub fn without_etcd_tag(self) -> Self {
        Self { etcd_tag: None, ..self }
    }

    /// Whether these settings were the last ones that were applied to a host that keeps the copy `kept`. The tag of
    /// etcd and the access to it do not count: earlier values leave nothing behind, and the manifests show the present ones.
    #[must_use]
    pub fn is_kept(&self, kept: &str) -> bool {
        let lasting = |settings: Self| Self {
            etcd_access: BTreeMap::new(),
            certificates: BTreeMap::new(),
            ..settings.without_etcd_tag()
        };
        Self::read(kept).is_some_and(|kept| lasting(kept) == lasting(self.clone()))
    }

    /// Returns the components in the order in which they are restarted.
    pub fn components(&self) -> impl Iterator<Item = &str> {
        let rank = |name: &str| (name != ETCD, name != API_SERVER);
        let mut all: Vec<&str> = self.extra_args.keys().map(String::as_str).collect();
        all.sort_by_key(|name| rank(name));
        all.into_iter()
    }

    /// Returns the components that do not have these settings. `before` is the host's copy of the settings that were
    /// applied last. Settings that only this copy has are still there, so their components are included. Without a
    /// copy, no setting counts as left over.
    #[must_use]
    pub fn behind(&self, before: Option<&str>, found: &StaticPods) -> Vec<String> {
        let kept = before.map(Self::read);
        let same = |name: &str| match &kept {
            None => !self.patches.contains_key(name),
            Some(None) => false,
            Some(Some(kept)) => {
                kept.extra_args.get(name) == self.extra_args.get(name)
                    && kept.mounts.get(name) == self.mounts.get(name)
                    && kept.patches.get(name) == self.patches.get(name)
            }
        };
        let has = |name: &str| {
            let pod = found.pods.get(name);
            let of_etcd = self.etcd_access.iter().filter(|_| name == API_SERVER);
            let args = self.extra_args.get(name).into_iter().flatten().chain(of_etcd);
            let mut mounts = self.mounts.get(name).into_iter().flatten();
            pod.is_some_and(|pod| {
                args.into_iter()
                    .all(|(k, all)| all.split(REPEATED).all(|v| pod.command.contains(&format!("--{k}={v}"))))
                    && mounts.all(|m| pod.mounts.contains(&(m.host_path.clone(), m.mount_path.clone())))
                    && (name != ETCD
                        || self.etcd_tag.as_ref().is_none_or(|tag| pod.image.ends_with(&format!(":{tag}"))))
            })
        };
        self.components().filter(|name| !same(name) || !has(name)).map(str::to_owned).collect()
    }

    /// Whether the API server needs a new certificate.
    #[must_use]
    pub fn wants_certificate(&self, before: Option<&str>, found: &StaticPods) -> bool {
        let same = before.is_none_or(|text| Self::read(text).is_some_and(|kept| kept.cert_sans == self.cert_sans));
        !same || !self.cert_sans.iter().all(|name| found.sans.contains(&plain(name)))
    }

    /// Whether the cluster's own configuration has all settings. kubeadm uses it for control planes that join or are
    /// upgraded.
    #[must_use]
    pub fn is_in(&self, cluster: &ClusterSettings) -> bool {
        let Some(all) = &cluster.cluster else { return false };
        let part = |name: &str| match name {
            API_SERVER => &all["apiServer"],
            CONTROLLER_MANAGER => &all["controllerManager"],
            SCHEDULER => &all["scheduler"],
            _ => &all["etcd"]["local"],
        };
        let mounted = |name: &str, wanted: &[HostPathMount]| {
            let found = Vec::<HostPathMount>::deserialize(&part(name)["extraVolumes"]).unwrap_or_default();
            wanted.iter().all(|m| found.contains(m))
        };
        // kubeadm also writes some of its defaults there.
        let has = |have: &BTreeMap<String, String>, wanted: &BTreeMap<String, String>| {
            wanted.iter().all(|(k, v)| have.get(k) == Some(v))
        };
        let sans: BTreeSet<&str> =
            all["apiServer"]["certSANs"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        self.extra_args.iter().all(|(name, wanted)| has(&arguments(&part(name)["extraArgs"]), wanted))
            && self.mounts.iter().all(|(name, wanted)| mounted(name, wanted))
            && has(&etcd_arguments(&all["etcd"]["external"]), &self.etcd_access)
            && self.certificates.iter().all(|(key, value)| all[key] == **value)
            && self.cert_sans.iter().all(|s| sans.contains(s.as_str()))
            && self.etcd_tag.as_deref().is_none_or(|tag| all["etcd"]["local"]["imageTag"].as_str() == Some(tag))
    }
}

fn etcd_access(inv: &Inventory) -> BTreeMap<String, String> {
    let EtcdAccess { endpoints, ca_file, cert_file, key_file } = inv.etcd_access();
    let external = json!({ "endpoints": endpoints, "caFile": ca_file, "certFile": cert_file, "keyFile": key_file });
    let mut all = etcd_arguments(&external);
    all.retain(|name, _| !inv.etcd_nodes().is_empty() && !inv.apiserver.extra_args.contains_key(name));
    all
}

/// The arguments of the API server that kubeadm creates from `etcd.external` of its configuration.
pub(crate) fn etcd_arguments(external: &Value) -> BTreeMap<String, String> {
    let urls: Vec<&str> = external["endpoints"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let files = [("etcd-cafile", "caFile"), ("etcd-certfile", "certFile"), ("etcd-keyfile", "keyFile")];
    let files = files.into_iter().filter_map(|(name, key)| Some((name.to_owned(), external[key].as_str()?.to_owned())));
    files.chain((!urls.is_empty()).then(|| ("etcd-servers".to_owned(), urls.join(",")))).collect()
}

/// Reads extra arguments in both formats: a map, or a list of names and values.
pub(super) fn arguments(value: &Value) -> BTreeMap<String, String> {
    let text = |v: &Value| v.as_str().map_or_else(|| v.to_string(), str::to_owned);
    match value {
        Value::Object(map) => map.iter().map(|(k, v)| (k.clone(), text(v))).collect(),
        Value::Array(list) => {
            let mut all: BTreeMap<String, Vec<String>> = BTreeMap::new();
            for (name, value) in list.iter().filter_map(|a| Some((a["name"].as_str()?, text(&a["value"])))) {
                all.entry(name.to_owned()).or_default().push(value);
            }
            all.into_iter().map(|(name, values)| (name, values.join(REPEATED))).collect()
        }
        _ => BTreeMap::new(),
    }
}

/// Returns a name in lower case, or an address in its normal form, so that they can be compared.
pub(super) fn plain(name: &str) -> String {
    name.parse::<IpAddr>().map_or_else(|_| name.to_ascii_lowercase(), |ip| ip.to_string())
}

/// The static pods of a host, as defined in their manifests.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StaticPods {
    pods: BTreeMap<String, StaticPod>,
    sans: BTreeSet<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct StaticPod {
    command: BTreeSet<String>,
    image: String,
    /// The path on the host and the path in the container of every mount.
    mounts: BTreeSet<(String, String)>,
}

impl StaticPods {
    /// Reads manifests by component, and the API server's certificate.
    #[must_use]
    pub fn read<'a>(manifests: impl IntoIterator<Item = (&'a str, &'a str)>, certificate: &[u8]) -> Self {
        let pod = |text: &str| {
            let all: Value = yaml::from_str(text).ok()?;
            let container = &all["spec"]["containers"][0];
            let words = container["command"].as_array()?.iter().filter_map(Value::as_str);
            let image = container["image"].as_str()?.to_owned();
            let volumes = all["spec"]["volumes"].as_array().into_iter().flatten();
            let paths: BTreeMap<&str, &str> =
                volumes.filter_map(|v| Some((v["name"].as_str()?, v["hostPath"]["path"].as_str()?))).collect();
            let mounts = container["volumeMounts"].as_array().into_iter().flatten().filter_map(|m| {
                Some(((*paths.get(m["name"].as_str()?)?).to_owned(), m["mountPath"].as_str()?.to_owned()))
            });
            let mounts = mounts.collect();
            Some(StaticPod { command: words.map(str::to_owned).collect(), image, mounts })
        };
        let pods = manifests.into_iter().filter_map(|(name, text)| Some((name.to_owned(), pod(text)?)));
        Self { pods: pods.collect(), sans: sans(certificate).unwrap_or_default() }
    }

    /// The value of an argument of a component.
    #[must_use]
    pub fn argument(&self, component: &str, name: &str) -> Option<&str> {
        self.pods.get(component)?.command.iter().find_map(|word| word.strip_prefix(&format!("--{name}=")))
    }

    /// The tag of the image of a component.
    #[must_use]
    pub fn tag(&self, component: &str) -> Option<&str> {
        ImageName::of(&self.pods.get(component)?.image).tag
    }

    /// As [`Self::on_host`], also for a file in a mounted directory.
    #[must_use]
    pub fn source_of(&self, component: &str, path: &str) -> Option<String> {
        let with_rest = self.pods.get(component)?.mounts.iter().filter_map(|(on_host, mounted)| {
            let rest = path.strip_prefix(mounted.trim_end_matches('/'))?;
            (rest.is_empty() || rest.starts_with('/')).then_some((on_host.trim_end_matches('/'), rest))
        });
        with_rest.min_by_key(|(_, rest)| rest.len()).map(|(on_host, rest)| format!("{on_host}{rest}"))
    }

    /// Returns the path on the host of the file that a component finds at `path`. `None` when its pod mounts no such file.
    #[must_use]
    pub fn on_host(&self, component: &str, path: &str) -> Option<&str> {
        let mounts = &self.pods.get(component)?.mounts;
        mounts.iter().find(|(_, mounted)| mounted == path).map(|(host_path, _)| host_path.as_str())
    }
}

/// The names and addresses in a certificate.
pub(crate) fn sans(pem: &[u8]) -> Option<BTreeSet<String>> {
    let block = Pem::iter_from_buffer(pem).next()?.ok()?;
    let certificate = block.parse_x509().ok()?;
    let names = &certificate.subject_alternative_name().ok()??.value.general_names;
    let name = |name: &GeneralName<'_>| match name {
        GeneralName::DNSName(name) => Some(plain(name)),
        GeneralName::IPAddress(bytes) => address(bytes).map(|a| a.to_string()),
        _ => None,
    };
    Some(names.iter().filter_map(name).collect())
}

/// The settings of a node's kubelet.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct KubeletSettings {
    /// Arguments, without the leading dashes.
    pub args: BTreeMap<String, String>,
    /// The part of the KubeletConfiguration that is specified.
    pub config: Value,
    /// The number of huge pages. The kubelet reads it from the kernel when it starts, so it restarts for another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub huge_pages: Option<u32>,
}

/// The variable of kubeadm-flags.env that the kubelet's unit names.
const FLAGS_VARIABLE: &str = "KUBELET_KUBEADM_ARGS";

/// The arguments that kubeadm itself writes into kubeadm-flags.env, from 1.20 on.
pub(crate) const KUBEADM_FLAGS: [&str; 9] = [
    "cgroup-driver",
    "cni-bin-dir",
    "container-runtime",
    "container-runtime-endpoint",
    "hostname-override",
    "network-plugin",
    "pod-infra-container-image",
    "register-with-taints",
    "resolv-conf",
];

impl KubeletSettings {
    /// Returns the settings of the inventory.
    pub fn wanted(inv: &Inventory, node: &Node) -> Result<Self> {
        let huge_pages = inv.tuning(node.pool.as_deref()).huge_pages;
        Ok(Self { args: kubelet_args(inv, node)?, config: inv.kubelet_configuration(), huge_pages })
    }

    /// Returns the copy that is kept on a host.
    pub fn text(&self) -> Result<String> {
        written(self)
    }

    /// Reads [`text`](Self::text); `None` for anything else.
    #[must_use]
    pub fn read(text: &str) -> Option<Self> {
        yaml::from_str(text).ok()
    }

    /// Whether a node has all settings in its config.yaml and its kubeadm-flags.env.
    #[must_use]
    pub fn is_on(&self, config: &str, flags: &str) -> bool {
        let have: Value = yaml::from_str(config).unwrap_or_default();
        let words = words(flags);
        has_all(&self.config, &have) && self.args.iter().all(|(k, v)| words.contains(&format!("--{k}={v}")))
    }

    /// Returns kubeadm-flags.env with these arguments. Arguments that kubeadm wrote stay. Others are from earlier
    /// settings and are removed.
    #[must_use]
    pub fn flags(&self, before: &str) -> String {
        let name = |word: &str| word.trim_start_matches('-').split('=').next().unwrap_or_default().to_owned();
        let stays = |word: &String| {
            let name = name(word);
            KUBEADM_FLAGS.contains(&name.as_str()) && !self.args.contains_key(&name)
        };
        let kept = words(before).into_iter().filter(stays);
        let all = kept.chain(self.args.iter().map(|(k, v)| format!("--{k}={v}")));
        let all: Vec<String> = all.map(|word| environment_word(&word)).collect();
        environment_quoted(FLAGS_VARIABLE, &all.join(" "))
    }
}

/// The arguments in a kubeadm-flags.env.
pub(crate) fn words(flags: &str) -> Vec<String> {
    environment_words(&environment_value(flags, FLAGS_VARIABLE).unwrap_or_default())
}

/// The settings that the cluster itself stores, as a control plane reports them.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ClusterSettings {
    /// The ClusterConfiguration.
    pub cluster: Option<Value>,
    /// The KubeletConfiguration that nodes use.
    pub kubelet: Option<Value>,
    /// The KubeProxyConfiguration.
    pub proxy: Option<Value>,
}

impl ClusterSettings {
    /// Reads lines of `key=BASE64`.
    #[must_use]
    pub fn read(text: &str) -> Self {
        let map: BTreeMap<&str, &str> = text.lines().filter_map(|l| l.split_once('=')).collect();
        let document = |key: &str| -> Option<Value> {
            let bytes = STANDARD.decode(map.get(key)?.trim()).ok()?;
            yaml::from_str::<Value>(std::str::from_utf8(&bytes).ok()?).ok().filter(Value::is_object)
        };
        Self { cluster: document("cluster"), kubelet: document("kubelet"), proxy: document("proxy") }
    }

    /// Returns the settings of the inventory for kube-proxy, as the copy that is kept on a host.
    pub fn proxy_text(inv: &Inventory) -> Result<String> {
        written(&proxy_configuration(inv))
    }
}

fn written(value: &impl Serialize) -> Result<String> {
    yaml_serde::to_string(value).context(|| "failed to write settings as YAML".into())
}

/// Whether `have` contains all of `wanted`. Objects are compared key by key, lists as a whole. Empty values may be
/// missing, and a duration may be written in more than one way.
#[must_use]
pub fn has_all(wanted: &Value, have: &Value) -> bool {
    match (wanted, have) {
        (Value::Object(wanted), _) => wanted
            .iter()
            .filter(|(key, _)| !matches!(key.as_str(), "apiVersion" | "kind"))
            .all(|(key, value)| has_all(value, have.get(key).unwrap_or(&Value::Null))),
        (Value::Array(wanted), Value::Array(have)) => {
            wanted.len() == have.len() && wanted.iter().zip(have).all(|(w, h)| has_all(w, h))
        }
        (Value::String(wanted), Value::String(have)) => {
            wanted == have || duration(wanted).is_some_and(|w| Some(w) == duration(have))
        }
        (Value::Number(wanted), Value::Number(have)) => wanted.as_f64() == have.as_f64(),
        (wanted, Value::Null) => match wanted {
            Value::Bool(on) => !on,
            Value::Number(n) => n.as_f64() == Some(0.0),
            Value::String(text) => text.is_empty() || duration(text) == Some(0),
            Value::Array(list) => list.is_empty(),
            _ => true,
        },
        _ => wanted == have,
    }
}

/// Parses a duration as Go writes it, like `1m30s` or `1.5s`. Returns nanoseconds.
pub(crate) fn duration(text: &str) -> Option<u128> {
    const UNITS: [(&str, u128); 7] = [
        ("ns", 1),
        ("us", 1_000),
        ("µs", 1_000),
        ("ms", 1_000_000),
        ("s", 1_000_000_000),
        ("m", 60_000_000_000),
        ("h", 3_600_000_000_000),
    ];
    if text == "0" {
        return Some(0);
    }
    let (mut rest, mut sum) = (text, 0u128);
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.').filter(|n| *n > 0)?;
        let (number, more) = rest.split_at(digits);
        let letters = more.find(|c: char| c.is_ascii_digit()).unwrap_or(more.len());
        let (unit, more) = more.split_at(letters);
        let (_, size) = UNITS.iter().find(|(name, _)| *name == unit)?;
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let scale = 10u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
        let scaled: u128 = format!("{whole}{fraction}").parse().ok()?;
        sum = sum.checked_add(scaled.checked_mul(*size)? / scale)?;
        rest = more;
    }
    (!text.is_empty()).then_some(sum)
}

#[cfg(test)]
#[path = "settings_tests.rs"]
mod tests;
