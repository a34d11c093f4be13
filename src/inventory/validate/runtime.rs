//! Finds settings of `[runtime]` that containerd ignores, or reads in another way than expected.

use serde_json::Value;

use crate::core::kubernetes::CONTAINERD_2_DEFAULT_FROM;
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::model::Inventory;
use crate::inventory::system::containerd::Runtime;

/// The table of containerd 1 with all settings of CRI. In containerd 2 it has only [`SERVER_KEYS`].
const CRI: &str = "io.containerd.grpc.v1.cri";
const RUNTIME: &str = "io.containerd.cri.v1.runtime";
const IMAGES: &str = "io.containerd.cri.v1.images";

// Where containerd 2 has the keys of containerd 1: `configMigration` in plugins/cri of containerd/containerd.
const SERVER_KEYS: [&str; 6] = [
    "disable_tcp_service",
    "stream_server_address",
    "stream_server_port",
    "stream_idle_timeout",
    "enable_tls_streaming",
    "x509_key_pair_streaming",
];
const IMAGE_KEYS: [&str; 6] = [
    "registry",
    "image_decryption",
    "max_concurrent_downloads",
    "image_pull_progress_timeout",
    "image_pull_with_sync_fs",
    "stats_collect_period",
];
/// The keys of the table `containerd` that moved to [`IMAGES`].
const SNAPSHOT_KEYS: [&str; 3] = ["snapshotter", "disable_snapshot_annotations", "discard_unpacked_layers"];

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    mirrors(inventory, found);
    let runtime = &inventory.runtime;
    let Ok(version) = inventory.cluster.version.parsed() else { return };
    let first = match &runtime.containerd_version {
        Some(own) => own.starts_with("1."),
        None => version.minor < CONTAINERD_2_DEFAULT_FROM,
    };
    // containerd 2 converts a file that has the format of containerd 1.
    let converted = runtime.containerd_config.get("version").and_then(Value::as_u64).is_some_and(|v| v < 3);
    let mut warn = |path: Path, message: String, help: String| {
        found.push(Finding { on_key: true, ..Finding::warning(path, message, help) });
    };
    let default = if first { "1.7.0" } else { "2.3.0" };
    let has_version_4 =
        Runtime::default().config_version(runtime.containerd_version.as_deref().unwrap_or(default)) == 4;
    if let Some(table) = runtime.table_of_version_3().filter(|_| has_version_4) {
        warn(
            at(["runtime", "containerd_config", table]),
            "this table keeps config.toml at version 3, so containerd does not start with a drop-in of version 4"
                .into(),
            format!("move its settings to plugins.\"io.containerd.server.v1.{table}\""),
        );
    }
    for (plugin, table) in entries(runtime.containerd_config.get("plugins")) {
        let path = at(["runtime", "containerd_config", "plugins", plugin]);
        match plugin.as_str() {
            RUNTIME | IMAGES if first => warn(
                path,
                "containerd 1 ignores this table of containerd 2".into(),
                format!("move its settings to plugins.\"{CRI}\", or set containerd_version to a release of 2"),
            ),
            CRI if !first && !converted => {
                for (keys, to) in moved(table) {
                    let message =
                        format!("`{}` is a key of containerd 1: containerd 2 may ignore it here", keys.join("."));
                    warn(
                        keys.iter().fold(path.clone(), |path, key| under(&path, key)),
                        message,
                        format!("move it to plugins.{to}"),
                    );
                }
            }
            name if name.split('.').count() < 4 => warn(
                path,
                format!("containerd does not start with \"{}\": it is not the full name of a plugin", shown(name)),
                format!("write the name in quotes, like plugins.\"{}\"", if first { CRI } else { RUNTIME }),
            ),
            _ => {}
        }
    }
}

fn entries(table: Option<&Value>) -> impl Iterator<Item = (&String, &Value)> {
    table.and_then(Value::as_object).into_iter().flatten()
}

/// The keys in [`CRI`] that containerd 2 has in another place, each with that place.
fn moved(cri: &Value) -> Vec<(Vec<&str>, String)> {
    let mut all = Vec::new();
    for (key, value) in entries(Some(cri)) {
        let to = |plugin: &str, key: &str| format!("\"{plugin}\".{}", shown(key));
        match key.as_str() {
            key if SERVER_KEYS.contains(&key) => {}
            "sandbox_image" => all.push((vec!["sandbox_image"], to(IMAGES, "pinned_images.sandbox"))),
            "containerd" => all.extend(entries(Some(value)).map(|(inner, _)| {
                let of_images = SNAPSHOT_KEYS.contains(&inner.as_str());
                let place = if of_images { to(IMAGES, inner) } else { to(RUNTIME, &format!("containerd.{inner}")) };
                (vec!["containerd", inner.as_str()], place)
            })),
            key => all.push((vec![key], to(if IMAGE_KEYS.contains(&key) { IMAGES } else { RUNTIME }, key))),
        }
    }
    all
}

/// A path without `v2` may come before the API, as with Nexus, or after it, as with a project of Harbor.
fn mirrors(inventory: &Inventory, found: &mut Vec<Finding>) {
    for (name, mirrors) in &inventory.runtime.mirrors {
        for (index, mirror) in mirrors.iter().enumerate() {
            let Some((scheme, rest)) = mirror.trim_end_matches('/').split_once("://") else { continue };
            let Some((host, path)) = rest.split_once('/').filter(|(host, _)| !host.contains('@')) else { continue };
            if !path.split('/').any(|part| part == "v2") {
                let (before, after) = (format!("{scheme}://{host}/{path}/v2"), format!("{scheme}://{host}/v2/{path}"));
                found.push(Finding::warning(
                    under(&at(["runtime", "mirrors", name]), index),
                    "containerd appends /v2 to this path, where a project of Harbor or a similar registry has no images",
                    format!("write \"{}\" for a project, or \"{}\" if that is right", shown(&after), shown(&before)),
                ));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::inventory::parse;

    fn helps(version: &str, more: &str) -> Vec<String> {
        let text = format!(
            "[cluster]\nname = \"t\"\nversion = \"{version}\"\n[endpoint]\nmode = \"first-node\"\n{more}\n\
             [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n"
        );
        parse(&text).unwrap_or_else(|d| panic!("{d:?}")).warnings.into_iter().map(|w| w.help).collect()
    }

    #[test]
    fn key_of_the_other_major_version_of_containerd_is_reported_with_its_place() {
        let with = |key: &str| format!("[runtime.containerd_config]\nplugins.{key} = {{}}");
        for (old, new) in [
            ("containerd.runtimes", "\"io.containerd.cri.v1.runtime\".containerd.runtimes"),
            ("enable_selinux", "\"io.containerd.cri.v1.runtime\".enable_selinux"),
            ("containerd.snapshotter", "\"io.containerd.cri.v1.images\".snapshotter"),
            ("registry", "\"io.containerd.cri.v1.images\".registry"),
            ("sandbox_image", "\"io.containerd.cri.v1.images\".pinned_images.sandbox"),
        ] {
            let old = with(&format!("\"io.containerd.grpc.v1.cri\".{old}"));
            assert_eq!(helps("1.34.1", &old), [format!("move it to plugins.{new}")]);
            assert_eq!(helps("1.34.1", &with(new)), [""; 0]);
            assert_eq!(helps("1.33.4", &old), [""; 0]);
            assert_eq!(helps("1.34.1", &format!("[runtime]\ncontainerd_version = \"1.7.28\"\n{old}")), [""; 0]);
            assert_eq!(helps("1.33.4", &with(new)).len(), 1, "{new}");
        }
        assert_eq!(helps("1.36.3", &with("\"io.containerd.grpc.v1.cri\".x509_key_pair_streaming")), [""; 0]);
        assert_eq!(helps("1.36.3", &with("io.containerd.grpc.v1.cri")).len(), 1);
    }

    #[test]
    fn mirror_with_a_path_that_does_not_show_the_api_is_reported() {
        let with = |url: &str| helps("1.36.3", &format!("[runtime.mirrors]\n\"docker.io\" = [\"{url}\"]"));
        let help = with("https://r.example/hub").concat();
        let urls: Vec<&str> = help.split('"').skip(1).step_by(2).collect();
        assert_eq!(urls, ["https://r.example/v2/hub", "https://r.example/hub/v2"]);
        for url in urls.into_iter().chain(["https://r.example/"]) {
            assert_eq!(with(url), [""; 0], "{url}");
        }
    }
}
