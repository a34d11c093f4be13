//! The registries from which containerd pulls images in place of the upstream registries. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use crate::cluster::state::files::template::{Mirror, OTHER_REGISTRIES, hosts_toml};
use crate::core::error::{Error, Result};
use crate::core::node_paths::REGISTRY_CA;
use crate::core::secret::SecretText;
use crate::inventory::{Inventory, RegistryMode};
use crate::plan::registry;
use crate::registry::image_path;

/// The content of a `hosts.toml`.
#[derive(Debug, Clone, PartialEq)]
pub(in crate::plan) enum HostsFile {
    /// Text without secrets.
    Plain(String),
    /// Text with a login.
    Secret(SecretText),
}

/// The `hosts.toml` of each upstream registry on this node. With a registry of the cluster, each registry in the image
/// names of the bundle has one. `runtime.mirrors` of the inventory overrides it.
pub(in crate::plan) fn hosts_files(
    inv: &Inventory,
    registries: &BTreeSet<String>,
    node: &str,
) -> Result<BTreeMap<String, HostsFile>> {
    let mut files = BTreeMap::new();
    let of_nodes = of_nodes(inv, node);
    if let Some(mirror) = &of_nodes {
        let text = hosts_toml(OTHER_REGISTRIES, std::slice::from_ref(mirror), true)?;
        files.insert(OTHER_REGISTRIES.into(), HostsFile::Plain(text));
    }
    if inv.registry.mode != RegistryMode::Preload {
        let builtin = inv.registry.mode == RegistryMode::Builtin;
        let urls = if builtin { registry::urls(inv)? } else { inv.registry.urls.clone() };
        let trusts = builtin || inv.registry.ca.is_some();
        // With tokens, containerd would send a second Authorization header, which nginx refuses.
        let login = if builtin || inv.registry.tokens { None } else { login(inv)? };
        for registry in registries {
            let mut mirrors: Vec<Mirror> =
                urls.iter().map(|url| Mirror { auth: login.clone(), ..ours(inv, url, registry, trusts) }).collect();
            // The first mirror differs between the nodes. This spreads the load, and the loss of one mirror does not
            // affect all nodes.
            let index = inv.hosts.iter().position(|h| h.name == node).unwrap_or(0);
            let turn = index % mirrors.len().max(1);
            mirrors.rotate_left(turn);
            mirrors.splice(..0, of_nodes.clone());
            let text = hosts_toml(registry, &mirrors, false)?;
            let file = if login.is_some() { HostsFile::Secret(text.into()) } else { HostsFile::Plain(text) };
            files.insert(registry.clone(), file);
        }
    }
    for (registry, mirrors) in &inv.runtime.mirrors {
        files.insert(registry.clone(), site_file(inv, registry, mirrors, of_nodes.as_ref())?);
    }
    Ok(files)
}

/// The mirror on this node of a component that passes images between nodes.
pub(in crate::plan) fn of_nodes(inv: &Inventory, node: &str) -> Option<Mirror> {
    let port = inv.platform.entries().find_map(|entry| entry.mirror_port)?;
    let address = SocketAddr::new(inv.hosts.iter().find(|host| host.name == node)?.address, port);
    Some(Mirror { of_nodes: true, ..Mirror::plain(&format!("http://{address}")) })
}

/// The `hosts.toml` of a registry with these mirrors, with the CAs and logins of `runtime.registries`. `first`
/// comes before them.
pub(in crate::plan) fn site_file(
    inv: &Inventory,
    registry: &str,
    urls: &[String],
    first: Option<&Mirror>,
) -> Result<HostsFile> {
    let is_listed = inv.runtime.registries.contains_key(registry);
    let server = format!("https://{}", if registry == "docker.io" { "registry-1.docker.io" } else { registry });
    let named = urls.iter().map(|url| (url, url.split('/').nth(2).unwrap_or_default()));
    let mut mirrors: Vec<Mirror> = first.cloned().into_iter().collect();
    for (url, name) in named.chain(is_listed.then_some((&server, registry))) {
        let Some(own) = inv.runtime.registries.get(name) else {
            mirrors.push(of_the_site(url));
            continue;
        };
        let auth = own.login.clone().transpose().map_err(|why| {
            Error::failed(format!("failed to read the password for the registry {name}: {why}"))
                .hint("set the password that its `auth` names (password_env or password_file) before the run")
        })?;
        let is_of_kubelet = inv.registry.tokens && !inv.runtime.mirrors.contains_key(registry);
        let auth = auth.filter(|_| !is_of_kubelet);
        mirrors.push(Mirror { ca: own.ca_file.as_ref().map(|_| site_ca(name)), auth, ..of_the_site(url) });
    }
    let text = hosts_toml(registry, &mirrors, !is_listed)?;
    Ok(if mirrors.iter().any(|m| m.auth.is_some()) { HostsFile::Secret(text.into()) } else { HostsFile::Plain(text) })
}

/// The path of the CA of a registry of `runtime.registries`.
pub(in crate::plan) fn site_ca(registry: &str) -> String {
    format!("/etc/containerd/certs.d/{registry}/provision-ca.pem")
}

/// A mirror of `runtime.mirrors`. containerd appends `/v2` to a path that does not end with it, which is wrong for a
/// path that continues after `/v2`, like that of a project in Harbor.
fn of_the_site(url: &str) -> Mirror {
    let parts = url.trim_end_matches('/').split('/').skip(3);
    Mirror { whole_path: parts.skip_while(|part| *part != "v2").nth(1).is_some(), ..Mirror::plain(url) }
}

/// The value of the header with which the nodes log in to the registry.
///
/// Errors: the password that the inventory names could not be read.
fn login(inv: &Inventory) -> Result<Option<SecretText>> {
    match &inv.registry.login {
        None => Ok(None),
        Some(Ok(header)) => Ok(Some(header.clone())),
        Some(Err(why)) => {
            Err(Error::failed(format!("failed to read the password for the registry of the nodes: {why}"))
                .hint("set the password that registry.auth names (password_env or password_file) before the run"))
        }
    }
}

/// The mirror for an upstream registry. Its path is the one that `bundle push` uses: the prefix, then the upstream
/// registry.
fn ours(inv: &Inventory, url: &str, registry: &str, trusts: bool) -> Mirror {
    let prefix = match &inv.registry.prefix {
        Some(prefix) if inv.registry.mode == RegistryMode::External => format!("{prefix}/"),
        _ => String::new(),
    };
    let trusts = trusts && url.starts_with("https://");
    Mirror {
        url: format!("{}/v2/{prefix}{}", url.trim_end_matches('/'), image_path(registry)),
        ca: trusts.then(|| REGISTRY_CA.to_owned()),
        whole_path: true,
        auth: None,
        of_nodes: false,
    }
}

/// The logins of the kubelet, by the registry in the name of an image. containerd offers such a login to each server
/// that it tries for the image, so a registry with `runtime.mirrors` gets none.
pub(in crate::plan) fn kubelet_logins(inv: &Inventory, of_bundle: &BTreeSet<String>) -> Result<SecretText> {
    let own = inv.runtime.registries.iter().filter_map(|(name, registry)| Some((name, registry.login.clone()?.ok()?)));
    let mut logins: BTreeMap<&String, SecretText> = own.collect();
    logins.retain(|name, _| inv.registry.mode == RegistryMode::Preload || !of_bundle.contains(*name));
    if let Some(header) = login(inv)?.filter(|_| inv.registry.mode == RegistryMode::External) {
        logins.extend(of_bundle.iter().map(|name| (name, header.clone())));
    }

    let mut auths = BTreeMap::new();
    for (name, header) in logins.iter().filter(|(name, _)| !inv.runtime.mirrors.contains_key(**name)) {
        let entry = serde_json::json!({ "auth": header.expose().trim_start_matches("Basic ") });
        // The kubelet uses this name for images without a registry.
        if *name == "docker.io" {
            auths.insert("index.docker.io", entry.clone());
        }
        auths.insert(name.as_str(), entry);
    }
    Ok(serde_json::json!({ "auths": auths }).to_string().into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory::{SAMPLE, parse};

    fn texts(inv: &Inventory, registries: &BTreeSet<String>, node: &str) -> BTreeMap<String, String> {
        let text = |file| match file {
            HostsFile::Plain(text) => text,
            HostsFile::Secret(secret) => format!("secret: {secret:?}"),
        };
        hosts_files(inv, registries, node).unwrap_or_default().into_iter().map(|(r, f)| (r, text(f))).collect()
    }

    #[test]
    fn kubelet_gets_the_login_for_each_registry_without_another_mirror() {
        let more = "[runtime.mirrors]\n'quay.io' = ['https://other.example']";
        let mut inv = parse(&format!("{SAMPLE}\n{more}")).unwrap_or_else(|e| panic!("{e:?}")).inventory;
        inv.registry.mode = RegistryMode::External;
        inv.registry.login = Some(Ok(SecretText::from("Basic YTpi".to_owned())));

        let logins = kubelet_logins(&inv, &["docker.io", "quay.io"].map(str::to_owned).into())
            .unwrap_or_else(|e| panic!("{e:?}"));
        assert_eq!(logins.expose(), r#"{"auths":{"docker.io":{"auth":"YTpi"},"index.docker.io":{"auth":"YTpi"}}}"#);

        inv.registry.tokens = true;
        inv.registry.urls = vec!["https://a.example".into()];
        let file = &texts(&inv, &["docker.io".to_owned()].into(), &inv.hosts[0].name)["docker.io"];
        assert!(file.contains("a.example") && !file.contains("YTpi"), "{file}");
    }

    #[test]
    fn registry_credentials_are_written_to_hosts_file_and_never_shown() {
        let mut inv = parse(SAMPLE).unwrap_or_else(|d| panic!("{d:?}")).inventory;
        inv.registry.mode = RegistryMode::External;
        inv.registry.urls = ["https://a.example", "https://b.example"].map(str::to_owned).into();
        inv.registry.login = Some(Ok(SecretText::from("Basic aHVudGVyMg==".to_owned())));
        let registries: BTreeSet<String> = ["docker.io".to_owned()].into();
        let first = inv.hosts[0].name.to_string();
        let files = hosts_files(&inv, &registries, &first).unwrap_or_default();
        assert!(!format!("{files:?} {inv:?}").contains("aHVudGVyMg"), "{files:?}");
        let Some(HostsFile::Secret(file)) = files.get("docker.io") else { panic!("{files:?}") };
        let toml: toml::Value = toml::from_str(file.expose()).unwrap_or_else(|e| panic!("{e}: {}", file.expose()));
        let value = "Basic aHVudGVyMg==";
        assert_eq!(toml["header"]["authorization"].as_str(), Some(value), "of the last one: {}", file.expose());
        let host = &toml["host"]["https://a.example/v2/docker.io"];
        assert_eq!(host["header"]["authorization"].as_str(), Some(value));
        // A mirror of `runtime.mirrors` gets no login.
        inv.runtime.mirrors.insert("docker.io".into(), vec!["https://own.example".into()]);
        assert!(!texts(&inv, &registries, &first)["docker.io"].contains("uthorization"));
        inv.registry.login = Some(Err("the environment variable PW is not set".into()));
        let error = hosts_files(&inv, &registries, &first).err().map(|e| e.report()).unwrap_or_default();
        assert!(error.contains("PW is not set") && error.contains("Hint: "), "{error}");
    }

    #[test]
    fn each_bundled_registry_is_pulled_only_from_external_registry_or_mirror() {
        let mut inv = parse(SAMPLE).unwrap_or_else(|d| panic!("{d:?}")).inventory;
        let first = inv.hosts[0].name.to_string();
        let registries: BTreeSet<String> = ["registry.k8s.io", "docker.io"].map(str::to_owned).into();
        assert_eq!(texts(&inv, &registries, &first), BTreeMap::new());
        inv.registry.mode = RegistryMode::External;
        inv.registry.urls = vec!["https://harbor.example/".into()];
        inv.registry.prefix = Some("k8s".into());
        inv.registry.ca = Some("PEM".into());
        inv.runtime.mirrors.insert("docker.io".into(), vec!["https://own.example".into()]);
        let files = texts(&inv, &registries, &first);
        assert_eq!(
            files["registry.k8s.io"],
            "# Written by provision: where registry.k8s.io is pulled from\n\
             server = \"https://harbor.example/v2/k8s/registry.k8s.io\"\ncapabilities = [\"pull\", \"resolve\"]\n\
             override_path = true\nca = \"/etc/provision/registry-ca.crt\"\n\n\
             [host.\"https://harbor.example/v2/k8s/registry.k8s.io\"]\ncapabilities = [\"pull\", \"resolve\"]\n\
             override_path = true\nca = \"/etc/provision/registry-ca.crt\"\n"
        );
        assert!(files["docker.io"].contains("[host.\"https://own.example\"]"));
    }

    #[test]
    fn path_of_a_mirror_is_complete_when_it_continues_after_v2() {
        let mut inv = parse(SAMPLE).unwrap_or_else(|d| panic!("{d:?}")).inventory;
        for (url, whole) in [
            ("https://r.example/v2/hub", true),
            ("https://r.example/artifactory/api/docker/hub/v2/remote/", true),
            ("https://r.example/repository/hub", false),
            ("https://r.example/v2/", false),
            ("https://v2/hub", false),
        ] {
            inv.runtime.mirrors.insert("docker.io".into(), vec![url.into()]);
            let file = texts(&inv, &BTreeSet::new(), "").remove("docker.io").unwrap_or_default();
            assert_eq!((file.contains(url), file.contains("override_path = true")), (true, whole), "{file}");
        }
    }

    #[test]
    fn hosts_of_builtin_registry_are_configured_as_mirrors() {
        let mut inv = parse(SAMPLE).unwrap_or_else(|d| panic!("{d:?}")).inventory;
        inv.registry.mode = RegistryMode::Builtin;
        inv.registry.hosts = inv.hosts.iter().skip(1).take(2).map(|h| h.name.to_string()).collect();
        let registries: BTreeSet<String> = ["docker.io".to_owned()].into();
        let first = inv.hosts[0].name.to_string();
        let file = texts(&inv, &registries, &first).remove("docker.io").unwrap_or_default();
        for host in &inv.hosts[1..3] {
            let url = format!("\"https://{}:5443/v2/docker.io\"", host.address);
            assert!(file.contains(&url) && file.contains("ca = \"/etc/provision/registry-ca.crt\""), "{file}");
        }
    }

    #[test]
    fn nodes_try_registry_urls_in_different_order() {
        let mut inv = parse(SAMPLE).unwrap_or_else(|d| panic!("{d:?}")).inventory;
        inv.registry.mode = RegistryMode::External;
        inv.registry.urls = ["https://a:5443", "https://b:5443"].map(str::to_owned).into();
        let registries: BTreeSet<String> = ["docker.io".to_owned()].into();
        let mut firsts = BTreeSet::new();
        for host in &inv.hosts {
            let file = texts(&inv, &registries, &host.name).remove("docker.io").unwrap_or_default();
            assert!(file.contains("//a:5443/v2/docker.io\"") && file.contains("//b:5443/v2/docker.io\""), "{file}");
            firsts.extend(file.lines().find(|l| l.starts_with("[host.")).map(str::to_owned));
        }
        assert_eq!(firsts.len(), inv.hosts.len().min(2));
    }
}
