//! The files that new nodes need too. Each becomes a copy beside the inventory when all nodes have the same content, so a
//! single node cannot choose what the others get.

use serde_json::{Value, json};

use super::answers::{FoundFile, FoundNode, Nodes};
use super::draft::Draft;
use super::static_pods::TABLES;
use super::tree::{command_of, text};
use super::units::unit_settings;
use crate::core::Digest;
use crate::core::node_paths::{KUBERNETES_DIR, PKI_DIR, UNIT_DIR};
use crate::inventory::{Inventory, RegistryMode};

/// The arguments that name a file which the component writes.
const OUTPUTS: [&str; 2] = ["--audit-log-path", "--log-file"];
const MIRRORS: &str = "/etc/containerd/certs.d/";

/// Whether a path is safe below a directory of the operator.
fn is_plain(path: &str) -> bool {
    let is_name = |name: &str| {
        !name.is_empty()
            && !name.starts_with('.')
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-:@".contains(c))
    };
    path.len() <= 200 && path.strip_prefix('/').is_some_and(|rest| rest.split('/').all(is_name))
}

/// The file at this path, if all these nodes have the same.
fn shared<'a>(mut nodes: impl Iterator<Item = &'a FoundNode>, path: &str) -> Option<&'a FoundFile> {
    let first = nodes.next()?.files.get(path).filter(|_| is_plain(path))?;
    nodes
        .all(|node| node.files.get(path).is_some_and(|file| file.content.expose() == first.content.expose()))
        .then_some(first)
}

/// Sets `[[files]]`: the drop-ins, the settings of the units, and the files of containerd.
pub(super) fn describe_files(draft: &mut Draft, inv: &Inventory, nodes: &Nodes) {
    let mut files = unit_settings(draft, nodes);
    let runtime = draft.get(&["runtime", "containerd_config"]).to_string();
    // provision writes the mirrors of the registries that the inventory names.
    let is_free = |registry: &str| {
        inv.registry.mode == RegistryMode::Preload
            && !inv.runtime.mirrors.contains_key(registry)
            && !inv.runtime.registries.contains_key(registry)
    };
    let is_meant = |path: &str| match path.strip_prefix(MIRRORS).and_then(|rest| rest.split_once('/')) {
        Some((registry, _)) => is_free(registry),
        None => path.starts_with(UNIT_DIR) || runtime.contains(&format!("\"base_runtime_spec\":\"{path}\"")),
    };
    for (name, node) in nodes {
        for path in node.files.keys().filter(|path| is_meant(path)) {
            let Some(file) = shared(nodes.values(), path) else {
                let drift = if path.starts_with(UNIT_DIR) { ", and `provision plan` reports it as drift" } else { "" };
                let detail = format!("new nodes do not get it{drift}, unless you add it to [[files]] for a pool");
                draft.kept(name, format!("{path}, which not all nodes have with this content"), detail);
                continue;
            };
            if files.iter().all(|entry| entry["path"] != *path) {
                // Plans show the content of a file that all may read, and nothing proves that this one has no secret.
                let mode = file.mode & 0o770;
                let source = draft.copy(path, &file.content);
                draft.kept("", path, format!("in [[files]], from {source}, with mode {mode:04o}"));
                files.push(json!({ "path": path, "source": source, "mode": format!("{mode:04o}") }));
            }
        }
    }
    draft.set(&["files"], files);
    record_copies(draft, nodes);
}

/// A mount of a static pod.
struct Mount {
    volume: String,
    in_pod: String,
    on_host: String,
}

fn mounts(pod: &Value) -> Vec<Mount> {
    let mount = |mount: &Value| {
        let volume = pod["spec"]["volumes"].as_array()?.iter().find(|volume| volume["name"] == mount["name"])?;
        let on_host = volume["hostPath"]["path"].as_str().filter(|_| mount["subPath"].is_null())?.to_owned();
        Some(Mount { volume: text(&mount["name"]).into(), in_pod: text(&mount["mountPath"]).into(), on_host })
    };
    pod["spec"]["containers"][0]["volumeMounts"].as_array().into_iter().flatten().filter_map(mount).collect()
}

/// The files that replace a mount, as their paths in the pod and on the host. A directory counts when it has a file that an
/// argument names, because the component may write to any other one.
fn files_of(mount: &Mount, first: &FoundNode, values: &[&str]) -> Vec<(String, String)> {
    let Mount { in_pod, on_host, .. } = mount;
    if first.files.contains_key(on_host) {
        // A file like /etc/hosts or /etc/timezone belongs to the host.
        let is_of_host = on_host.rsplit_once('/').is_some_and(|(dir, _)| dir == "/etc");
        return if is_of_host { Vec::new() } else { vec![(in_pod.clone(), on_host.clone())] };
    }
    let names = first.files.keys().filter_map(|path| path.strip_prefix(&format!("{on_host}/")));
    let all: Vec<(String, String)> =
        names.map(|name| (format!("{in_pod}/{name}"), format!("{on_host}/{name}"))).collect();
    let is_read = on_host != PKI_DIR && all.iter().any(|(path, _)| values.contains(&path.as_str()));
    if is_read { all } else { Vec::new() }
}

/// Whether these files of [`files_of`] are all that the component uses of the mount on this node.
fn is_whole(mount: &Mount, files: &[(String, String)], node: &FoundNode, arguments: &[(&str, &str)]) -> bool {
    if node.files.contains_key(&mount.on_host) {
        return !arguments.iter().any(|(name, path)| OUTPUTS.contains(name) && *path == mount.in_pod);
    }

    // The certificates have a mount of their own, which may be inside this one.
    let prefix = format!("{}/", mount.in_pod);
    let mut inside = arguments.iter().filter(|(_, path)| path.starts_with(&prefix) && !path.starts_with(PKI_DIR));
    node.entries.get(&mount.on_host) == Some(&files.len())
        && inside.all(|(name, path)| !OUTPUTS.contains(name) && files.iter().any(|(in_pod, _)| in_pod == path))
}

/// Replaces the mounts of the static pods by `files` of their components, where all control planes have the same files.
pub fn take_component_files(draft: &mut Draft, nodes: &mut Nodes) {
    for (component, table) in TABLES.into_iter().filter(|(component, _)| *component != "etcd") {
        let planes = || nodes.values().filter(|node| node.pods.contains_key(component));
        let Some((first, pod)) = planes().find_map(|node| Some((node, node.pods.get(component)?))) else { continue };
        let command = pod["spec"]["containers"][0]["command"].as_array().into_iter().flatten();
        let arguments: Vec<(&str, &str)> = command.filter_map(|word| text(word).split_once('=')).collect();
        let values: Vec<&str> = arguments.iter().map(|(_, value)| *value).collect();

        let mut whole = Vec::new();
        for mount in mounts(pod) {
            let files = files_of(&mount, first, &values);
            if planes().all(|node| is_whole(&mount, &files, node, &arguments)) {
                whole.push(mount);
            } else if !files.is_empty() {
                let what = format!("the mount of {} in {component}, which has more than its settings", mount.on_host);
                draft.kept("", what, "copy it to a new control plane before that one joins");
            }
        }

        let (mut files, mut volumes, mut moved) = (Vec::new(), Vec::new(), Vec::new());
        let mut take = |paths: &[(String, String)]| {
            let copies: Option<Vec<&FoundFile>> =
                paths.iter().map(|(in_pod, on_host)| shared(planes(), on_host).filter(|_| is_plain(in_pod))).collect();
            for ((in_pod, on_host), file) in paths.iter().zip(copies.iter().flatten()) {
                let source = draft.copy(on_host, &file.content);
                let disruption = format!("the component restarts; from then on, edit the copy {source} and run apply");
                draft.changed("", format!("{component} mounts {on_host} from `files` of [{table}]"), disruption);
                files.push(json!({ "path": in_pod, "source": source }));
            }
            copies.is_some_and(|all| !all.is_empty())
        };
        volumes
            .extend(whole.into_iter().filter(|mount| take(&files_of(mount, first, &values))).map(|mount| mount.volume));
        // Nothing can be mounted inside the directory of the certificates.
        for on_host in values.iter().filter(|path| first.files.contains_key(**path)) {
            let in_pod = on_host.strip_prefix(PKI_DIR).map(|name| format!("{KUBERNETES_DIR}{name}"));
            moved.extend(
                in_pod.map(|in_pod| (in_pod, (*on_host).to_owned())).filter(|paths| take(std::slice::from_ref(paths))),
            );
        }
        draft.set_later(&[table, "files"], files);
        for pod in nodes.values_mut().filter_map(|node| node.pods.get_mut(component)) {
            for list in ["/spec/volumes", "/spec/containers/0/volumeMounts"] {
                let items = pod.pointer_mut(list).and_then(Value::as_array_mut);
                items
                    .into_iter()
                    .for_each(|items| items.retain(|item| !volumes.iter().any(|name| item["name"] == *name)));
            }
            for word in command_of(pod) {
                let renamed = moved
                    .iter()
                    .find_map(|(to, from)| Some(format!("{}={to}", text(word).strip_suffix(&format!("={from}"))?)));
                *word = renamed.map_or_else(|| word.take(), Value::from);
            }
        }
    }
}

/// Sets `[adopt_files]`, so that `apply` notices an edit of a file that it would replace by its copy.
fn record_copies(draft: &mut Draft, nodes: &Nodes) {
    for (name, node) in nodes {
        for (path, file) in &node.files {
            if draft.copies.contains_key(&format!("{}{path}", draft.directory)) {
                draft.set(&["adopt_files", name, path], Digest::of(file.content.expose().as_bytes()).to_string());
            }
        }
    }
}
