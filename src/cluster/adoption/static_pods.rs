//! Compares running static pods with those that kubeadm creates from the inventory. Arguments come first, because kubeadm
//! derives probes and mounts from them. The rest becomes patches, and what still differs then prevents the adoption.

use serde_json::{Value, json};

use super::answers::Manifests;
use super::draft::Draft;
use super::tree::{Settings, added, arguments, differences, keys, take, text};
use crate::core::node_paths::MANIFEST_DIR;
use crate::inventory::is_secret_key;

/// The components, each with its table in the inventory.
pub(super) const TABLES: [(&str, &str); 4] = [
    ("etcd", "etcd"),
    ("kube-apiserver", "apiserver"),
    ("kube-controller-manager", "controller_manager"),
    ("kube-scheduler", "scheduler"),
];
/// The lists of a pod that a strategic merge patch merges, each with the key of its items.
const MERGED: [(&str, &str); 7] = [
    ("containers", "name"),
    ("env", "name"),
    ("hostAliases", "ip"),
    ("initContainers", "name"),
    ("ports", "containerPort"),
    ("volumeMounts", "mountPath"),
    ("volumes", "name"),
];
/// The arguments for which provision relies on kubeadm's value.
const FIXED: [&str; 7] = [
    "advertise-address",
    "advertise-client-urls",
    "data-dir",
    "initial-advertise-peer-urls",
    "listen-peer-urls",
    "name",
    "secure-port",
];
/// The directories of CAs that kubeadm mounts when the host has them, as they begin in paths and in names of volumes.
const OF_CAS: [&str; 8] = [
    "/etc/ca-certificates",
    "/etc/pki",
    "/usr/local/share/ca-certificates",
    "/usr/share/ca-certificates",
    "etc-ca-certificates",
    "etc-pki",
    "usr-local-share-ca-certificates",
    "usr-share-ca-certificates",
];
/// The arguments that provision adds to the API server.
const ADDED: [&str; 2] = ["shutdown-send-retry-after", "shutdown-delay-duration"];

fn merge_key(list: &str) -> Option<&'static str> {
    MERGED.iter().find(|(name, _)| *name == list).map(|(_, key)| *key)
}

/// Turns the lists of [`MERGED`] into objects, so that their order does not count.
fn keyed(value: &Value) -> Value {
    let Some(all) = value.as_object() else { return value.clone() };
    let entry = |(name, value): (&String, &Value)| match merge_key(name).zip(value.as_array()) {
        Some((key, items)) => {
            let id = |item: &Value| item[key].as_str().map_or_else(|| item[key].to_string(), str::to_owned);
            (name.clone(), items.iter().map(|item| (id(item), keyed(item))).collect::<Value>())
        }
        None => (name.clone(), keyed(value)),
    };
    all.iter().map(entry).collect()
}

/// The reverse of [`keyed`] for a part of `whole`. The container of the component stays the first one.
fn listed(part: &Value, whole: &Value, component: &str) -> Value {
    let Some(all) = part.as_object() else { return part.clone() };
    let entry = |(name, value): (&String, &Value)| match merge_key(name).zip(value.as_object()) {
        Some((key, items)) => {
            let mut items = items.clone();
            let first =
                (name == "containers").then(|| (component.to_owned(), items.remove(component).unwrap_or(json!({}))));
            let item = |(id, item): (String, Value)| {
                let mut own = listed(&item, &whole[name][&id], component).as_object().cloned().unwrap_or_default();
                own.insert(key.into(), whole[name][&id][key].clone());
                Value::Object(own)
            };
            (name.clone(), first.into_iter().chain(items).map(item).collect::<Value>())
        }
        None => (name.clone(), listed(value, &whole[name], component)),
    };
    all.iter().map(entry).collect()
}

/// The arguments of a component, and the rest of its pod.
fn parts(pods: &Manifests, component: &str) -> (Value, Value) {
    let mut pod = pods.get(component).map(keyed).and_then(|pod| pod.as_object().cloned()).unwrap_or_default();
    let command = take(&mut pod, &["spec", "containers", component, "command"]).unwrap_or_default();
    let mut args = arguments(command.as_array().into_iter().flatten().skip(1).map(text));
    // etcd reads these only when it has no data.
    args.retain(|name, _| !["initial-cluster", "initial-cluster-state"].contains(&name.as_str()));
    (args.into(), pod.into())
}

/// Adds the arguments in which the `running` pods of a control plane differ from the `created` ones.
pub fn take_arguments(draft: &mut Draft, running: &Manifests, created: &Manifests) {
    for (component, table) in TABLES.into_iter().filter(|(component, _)| created.contains_key(*component)) {
        let mut own = added(&parts(created, component).0, &parts(running, component).0);
        own.retain(|name, _| !FIXED.contains(&name.as_str()));
        if !own.is_empty() {
            draft.kept("", format!("arguments of {component}: {}", keys(&own)), format!("in [{table}.extra_args]"));
        }
        let prefix = |family: &str| text(own.get(&format!("node-cidr-mask-size{family}"))?).parse::<u8>().ok();
        draft.set(&["network", "node_prefix"], prefix("-ipv4").or(prefix("")).filter(|length| *length <= 32));
        draft.set(&["network", "node_prefix_v6"], prefix("-ipv6"));
        draft.set(&[table, "extra_args"], own);
    }
    let what = format!(
        "kube-apiserver restarts with --{}, and with the names of all control planes in its certificate",
        ADDED.join(" and --")
    );
    draft.changed("", what, "one API server at a time is unavailable; with one control plane, so is the API");
}

/// Adds all other differences as patches. `created` must have the arguments.
pub fn take_patches(draft: &mut Draft, running: &Manifests, created: &Manifests) {
    let mut patches = Vec::new();
    for component in created.keys() {
        let pod = parts(running, component).1;
        let mut own = added(&parts(created, component).1, &pod);
        take(&mut own, &["spec", "containers", component, "image"]);
        // Kubespray declares one of these volumes again, and kubeadm adds it only where the host has the directory.
        OF_CAS.iter().for_each(|name| _ = take(&mut own, &["spec", "volumes", name, "hostPath", "type"]));
        without_secrets(draft, component, &mut own);
        let own = Value::Object(own);
        for volume in own["spec"]["volumes"].as_object().into_iter().flat_map(Settings::values) {
            if let Some(path) = volume["hostPath"]["path"].as_str() {
                let detail =
                    "provision does not copy it: put it on new control planes, or move it to `files` of the component";
                draft.kept("", format!("{component} mounts {path}"), detail);
            }
        }
        let short = |path: &str| {
            let path = path.replace(&format!("spec.containers.{component}."), "");
            path.split('.').take(if path.starts_with("volumeMounts") { 1 } else { 2 }).collect::<Vec<_>>().join(".")
        };
        let fields: Settings =
            differences("", &own, &Value::Null).iter().map(|(path, ..)| (short(path), Value::Null)).collect();
        if !fields.is_empty() {
            draft.kept("", format!("the pod of {component} has its own {}", keys(&fields)), "in [[kubeadm.patches]]");
            let what = format!("kubeadm writes the pod of {component} again, with the patch");
            draft.changed("", what, "the component may restart, on one control plane at a time");
            patches.push(json!({ "target": component, "patch": listed(&own, &pod, component) }));
        }
    }
    draft.set(&["kubeadm", "patches"], patches);
}

fn without_secrets(draft: &mut Draft, component: &str, patch: &mut Settings) {
    let lists = patch.get_mut("spec").and_then(Value::as_object_mut).into_iter().flat_map(Settings::values_mut);
    let containers = lists.filter_map(Value::as_object_mut).flat_map(Settings::values_mut);
    for variables in containers.filter_map(|container| container.get_mut("env")?.as_object_mut()) {
        variables.retain(|name, _| {
            let is_secret = is_secret_key(name) || name.to_ascii_uppercase().ends_with("_KEY");
            if is_secret {
                let what =
                    format!("the variable {name} of {component} may be a secret, which an inventory must not contain");
                draft.refuse("", what, "let the component read it from a file");
            }
            !is_secret
        });
    }
}

/// Refuses every setting of a control plane that the pods `created` from the final inventory do not have, and the reverse.
pub fn compare_pods(draft: &mut Draft, host: &str, running: &Manifests, created: &Manifests) {
    for (component, _) in TABLES {
        let remedy = &format!(
            "make this change in {MANIFEST_DIR}/{component}.yaml on these hosts, and wait until the pod is ready"
        );
        if running.contains_key(component) != created.contains_key(component) {
            draft.refuse(
                host,
                format!("{component}.yaml does not fit kubeadm's configuration: only one has this pod"),
                "correct the ConfigMap kube-system/kubeadm-config, or restore the manifest",
            );
            continue;
        }
        let (has, gets) = (parts(running, component), parts(created, component));
        for (name, has, gets) in differences("", &has.0, &gets.0) {
            let shown = |value: &Value| match value {
                Value::Null => "not set".to_owned(),
                _ if is_secret_key(&name) || value.to_string().contains('@') => "set".to_owned(),
                _ => value.to_string(),
            };
            if !ADDED.contains(&name.as_str()) || !has.is_null() {
                draft.refuse(
                    host,
                    format!("--{name} of {component} is {}, and would be {}", shown(has), shown(gets)),
                    remedy,
                );
            }
        }
        for (path, has, gets) in differences("", &has.1, &gets.1) {
            let of_cas = OF_CAS
                .iter()
                .any(|name| ["volumes", "volumeMounts"].iter().any(|list| path.contains(&format!(".{list}.{name}"))));
            let effect = match (has, gets) {
                _ if of_cas && (has.is_null() || path.ends_with(".hostPath.type")) => continue,
                (Value::Null, _) => "would be added",
                (_, Value::Null) => "would be lost",
                _ => "would change",
            };
            draft.refuse(host, format!("{path} of {component} {effect}"), remedy);
        }
    }
}
