//! The arguments and configurations of Kubernetes, etcd and containerd that also work on the nodes of a lab.

use serde_json::{Map, Value};

use super::changes::below;
use super::decisions::{ADDRESS, HARDWARE, OWN_NETWORK, SERVICE};
use super::draft::{Draft, at};
use crate::core::error::{Context as _, Result};
use crate::inventory::Profile;
use crate::lab::inventory::inventory;

const FILE: &str = "it needs a file of the site";
const NEEDED: &str = "the nodes of a lab need it";

/// The beginnings of the names of omitted settings, in lower case and without punctuation, and the reason.
const OMITTED: [(&str, &str); 4] = [
    (
        "cgroupdriver cpumanager enforcenodeallocatable eviction imagegc kubereserved memorymanager reservedcpus \
         reservedmemory reservedsystemcpus systemdcgroup systemreserved topologymanager",
        HARDWARE,
    ),
    ("cloudprovider oidc providerid", SERVICE),
    ("clustersigningcertfile clustersigningkeyfile", FILE),
    ("nodecidrmasksize nodeportaddresses", OWN_NETWORK),
];

/// The only file that settings of a site name and that every node has.
const CLUSTER_CA: &str = "/etc/kubernetes/pki/ca.crt";

/// The keys that get the value of an ordinary lab's inventory, where that has one.
const OF_EVERY_LAB: [&str; 15] = [
    "defaults.key_file",
    "defaults.sudo",
    "defaults.user",
    "kube_proxy.config.conntrack.maxPerCore",
    "kube_proxy.config.conntrack.min",
    "kubelet.config.evictionHard",
    "kubelet.config.failCgroupV1",
    "kubelet.config.failSwapOn",
    "kubelet.config.featureGates.LocalStorageCapacityIsolation",
    "kubelet.config.imageGCHighThresholdPercent",
    "preflight.free_disk_mib",
    "runtime.cgroup_driver",
    "runtime.restrict_oom_score_adj",
    "security.firewall.mode",
    "verify.timeout_s",
];

/// The settings in the table at `key` that do not depend on the site. `None` when all of them do.
pub(super) fn portable_settings(draft: &mut Draft<'_>, key: &str, table: &Value) -> Option<Value> {
    let settings = table.as_object()?;
    let mut kept = Map::new();
    for (name, value) in settings {
        let key = below(key, name);
        if let Some(reason) = reason_to_omit(draft, name, value) {
            draft.explain(&key, reason);
        } else if value.is_object() && name != "featureGates" {
            kept.extend(portable_settings(draft, &key, value).map(|inner| (name.clone(), inner)));
        } else {
            kept.insert(name.clone(), value.clone());
        }
    }
    // An empty table may enable a feature with its defaults.
    (settings.is_empty() || !kept.is_empty()).then_some(Value::Object(kept))
}

fn reason_to_omit(draft: &Draft<'_>, name: &str, value: &Value) -> Option<&'static str> {
    let letters = name.replace(['-', '_'], "").to_ascii_lowercase();
    let by_name = OMITTED.iter().find(|(starts, _)| starts.split_whitespace().any(|start| letters.starts_with(start)));
    match by_name {
        Some((_, reason)) => Some(reason),
        // The mirrors and logins of containerd.
        None if letters == "registry" => Some(SERVICE),
        // The component writes its log, and needs no file for that.
        None if value.is_object() || letters == "auditlogpath" => None,
        None if names_file(value) => Some(FILE),
        None => draft.addresses.are_in(name, value).then_some(ADDRESS),
    }
}

fn names_file(value: &Value) -> bool {
    match value {
        Value::String(text) => text != CLUSTER_CA && (text.starts_with('/') || text.starts_with("unix:")),
        Value::Array(items) => items.iter().any(names_file),
        _ => false,
    }
}

/// The API server does not start with a mode or a plugin whose file is omitted.
pub(super) fn omit_plugins_without_files(draft: &mut Draft<'_>) {
    // The profile has its own configuration of EventRateLimit.
    let is_hardened = draft.site.inventory.security.profile == Profile::Hardened;
    let plugins: &[&str] =
        if is_hardened { &["ImagePolicyWebhook"] } else { &["ImagePolicyWebhook", "EventRateLimit"] };

    for (argument, omitted) in [("authorization-mode", &["ABAC", "Webhook"][..]), ("enable-admission-plugins", plugins)]
    {
        let key = below("apiserver.extra_args", argument);
        let Some(list) = draft.get(&key).as_str() else { continue };
        let kept = list.split(',').filter(|name| !omitted.contains(&name.trim())).collect::<Vec<_>>().join(",");
        if kept.is_empty() { draft.omit(&key, FILE) } else { draft.set(&key, kept, FILE) }
    }
}

/// Omits each patch that mounts a path of the host, pulls from a registry of the site, or names an address.
pub(super) fn omit_patches_for_the_site(draft: &mut Draft<'_>) {
    let is_for_the_site = |patch: &Value| {
        let pulls = patch["ignore_images"].as_array().is_some_and(|images| !images.is_empty());
        pulls || patch["patch"].to_string().contains("\"hostPath\"") || draft.addresses.are_in("patch", &patch["patch"])
    };
    let omitted: Vec<Value> = draft.items("kubeadm.patches").into_iter().filter(is_for_the_site).collect();
    let reason = "a patch needs a file, an image or an address of the site";
    draft.retain("kubeadm.patches", |patch| !omitted.contains(patch), reason);
}

/// Adds the login of the lab, and the settings without which Kubernetes does not run on its nodes.
pub(super) fn add_settings_of_every_lab(draft: &mut Draft<'_>) -> Result<()> {
    let target = draft.target;
    let text = inventory(target.options, &draft.site.inventory.cluster.version, target.made, None, target.kernel);
    let ordinary: Value = toml::from_str(&text).context(|| "failed to read the lab's inventory back".into())?;
    for key in OF_EVERY_LAB {
        let value = at(&ordinary, key);
        if !value.is_null() {
            draft.set(key, value.clone(), NEEDED);
        }
    }

    let key = "kubeadm.ignore_preflight_errors";
    for check in at(&ordinary, key).as_array().into_iter().flatten() {
        let mut ignored = draft.items(key);
        if !ignored.contains(check) {
            ignored.push(check.clone());
            draft.set(key, ignored, NEEDED);
        }
    }
    Ok(())
}
