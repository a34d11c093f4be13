//! The versions and the settings of containerd.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::answers::{FoundCluster, FoundNode};
use super::draft::Draft;
use super::tree::{Settings, added, arguments, differences, minor, release, take, text};
use crate::core::version::Release;

/// The plugins with the settings of CRI: one in containerd 1, and two in containerd 2.
const CRI: &str = "io.containerd.grpc.v1.cri";
const RUNTIME: &str = "io.containerd.cri.v1.runtime";
const IMAGES: &str = "io.containerd.cri.v1.images";

pub(super) fn describe_containerd(draft: &mut Draft, cluster: &FoundCluster, nodes: &BTreeMap<String, FoundNode>) {
    let running = cluster
        .nodes
        .iter()
        .filter_map(|(object, _)| Some((&object.name, object.runtime.strip_prefix("containerd://")?)));
    let containerd = newest(running.clone().map(|(_, version)| version));
    for (name, version) in running.filter(|(_, version)| minor(version) != containerd.map(minor).unwrap_or_default()) {
        let what = format!("containerd is {version}, and {} on other nodes", containerd.unwrap_or_default());
        draft.refuse(name, what, "upgrade containerd on these nodes to the same minor version");
    }
    draft.set(&["runtime", "containerd_version"], containerd);
    draft.set(&["runtime", "runc_version"], newest(nodes.values().map(|node| node.runc.as_str())));
    let mut first: Option<(&str, Value)> = None;
    for (name, node) in nodes {
        let own = Value::Object(own_settings(draft, cluster, name, node));
        let (other, settings) = first.get_or_insert_with(|| (name, own.clone()));
        for (path, ..) in differences("", settings, &own) {
            let what = format!("containerd has another {path} than on {other}");
            draft.refuse(name, what, "use the same value on all nodes, or move it to a file in /etc/containerd/conf.d");
        }
    }
    let Some((_, settings)) = first else { return };
    let paths: Vec<String> = differences("", &settings, &Value::Null).into_iter().map(|(path, ..)| path).collect();
    if !paths.is_empty() {
        draft.kept("", format!("settings of containerd: {}", paths.join(", ")), "in [runtime.containerd_config]");
    }
    draft.set(&["runtime", "containerd_config"], settings);
}

fn newest<'a>(versions: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    versions.map(release).filter_map(|text| Some((text.parse::<Release>().ok()?, text))).max().map(|(_, text)| text)
}

/// The settings that differ from containerd's defaults, without those that other keys of the inventory make.
fn own_settings(draft: &mut Draft, cluster: &FoundCluster, name: &str, node: &FoundNode) -> Settings {
    let mut passed = arguments(node.containerd_command.iter().skip(1).map(String::as_str));
    passed.retain(|key, value| !["config", "c"].contains(&key.as_str()) || value != "/etc/containerd/config.toml");
    for key in passed.keys() {
        draft.refuse(name, format!("containerd runs with --{key}"), "move the setting to /etc/containerd/config.toml");
    }
    for file in &node.containerd_imports {
        draft.kept(name, format!("/etc/containerd/conf.d/{file}"), "containerd imports it if its name ends in .toml");
    }
    let all = &node.containerd_config["plugins"];
    let (runtime, images) = if all[RUNTIME].is_object() { (RUNTIME, IMAGES) } else { (CRI, CRI) };
    let mut own = added(&node.containerd_default, &node.containerd_config);
    for key in ["imports", "version"] {
        own.remove(key);
    }
    if take(&mut own, &["plugins", runtime, "restrict_oom_score_adj"]) == Some(true.into()) {
        draft.set(&["runtime", "restrict_oom_score_adj"], true);
    }
    let option = |key| ["plugins", runtime, "containerd", "runtimes", "runc", "options", key];
    let is_systemd = take(&mut own, &option("SystemdCgroup")) == Some(true.into());
    if is_systemd != draft.get(&["runtime", "cgroup_driver"]).is_null() {
        let what = "SystemdCgroup of containerd does not fit the cgroupDriver of the kubelets";
        draft.refuse(name, what, "use one driver for both on all nodes; drain each node for the change");
    }
    if text(&all[runtime]["containerd"]["runtimes"]["runc"]["options"]["BinaryName"]).ends_with("/runc") {
        take(&mut own, &option("BinaryName"));
    }
    let pause = [
        take(&mut own, &["plugins", CRI, "sandbox_image"]),
        take(&mut own, &["plugins", IMAGES, "pinned_images", "sandbox"]),
    ];
    let repository = text(&cluster.config["imageRepository"]);
    let ours = format!("{repository}/pause:{}", cluster.default_tag("pause").unwrap_or_default());
    if let Some(theirs) = pause.into_iter().flatten().find(|image| *image != ours) {
        draft.changed(name, format!("new pods get the sandbox image {ours} in place of {}", text(&theirs)), "none");
    }
    with_overridden(own, all, (runtime, images))
}

/// Adds the settings that the configuration of provision would change although they are defaults of this containerd.
fn with_overridden(mut own: Settings, plugins: &Value, (runtime, images): (&str, &str)) -> Settings {
    let mut more = Vec::new();
    // The containerd of Debian has the plugins in /usr/lib/cni.
    for (key, ours) in [
        ("bin_dir", json!("/opt/cni/bin")),
        ("bin_dirs", json!(["/opt/cni/bin"])),
        ("conf_dir", json!("/etc/cni/net.d")),
    ] {
        take(&mut own, &["plugins", runtime, "cni", key]);
        let has = &plugins[runtime]["cni"][key];
        if ![ours, Value::Null, json!(""), json!([])].contains(has) {
            more.push(json!({ runtime: { "cni": { key: has } } }));
            // containerd 2 refuses both keys together.
            more.extend(
                (key == "bin_dir" && runtime == RUNTIME).then(|| json!({ runtime: { "cni": { "bin_dirs": [] } } })),
            );
        }
    }
    // containerd refuses these tables together with the directory that provision sets.
    let registry = &plugins[images]["registry"];
    if ["mirrors", "configs"].iter().any(|key| registry[key].as_object().is_some_and(|table| !table.is_empty())) {
        more.push(json!({ images: { "registry": { "config_path": "" } } }));
    }
    let mut own = Value::Object(own);
    for plugins in more {
        crate::cluster::kubeadm::merge(&mut own, Settings::from_iter([("plugins".into(), plugins)]));
    }
    own.as_object().cloned().unwrap_or_default()
}
