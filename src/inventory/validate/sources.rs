//! Validates the base URLs of downloads, and the logins for their hosts.

use std::path::Path as FilePath;

use super::syntax::{is_base_url, is_env_name, is_registry};
use crate::inventory::bundle::sources::RegistryAuth;
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::model::Inventory;

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let sources = &inventory.sources;
    for (key, base) in [
        ("kubernetes", &sources.kubernetes),
        ("containerd", &sources.containerd),
        ("runc", &sources.runc),
        ("cni_plugins", &sources.cni_plugins),
        ("crictl", &sources.crictl),
        ("etcd", &sources.etcd),
        ("helm", &sources.helm),
    ] {
        url(at(["sources", key]), base, found);
    }
    if let Some(base) = &sources.provision {
        url(at(["sources", "provision"]), base, found);
    }
    for (name, base) in &sources.registries {
        let path = at(["sources", "registries", name]);
        registry(&path, name, found);
        url(path, base, found);
    }
    for (name, login) in &sources.auth {
        let path = at(["sources", "auth", name]);
        registry(&path, name, found);
        auth(&path, login, found);
    }
    for name in sources.client_certificates.keys() {
        registry(&at(["sources", "client_certificates", name]), name, found);
    }
    for (name, mirrors) in &inventory.runtime.mirrors {
        let path = at(["runtime", "mirrors", name]);
        registry(&path, name, found);
        for (index, mirror) in mirrors.iter().enumerate() {
            url(under(&path, index), mirror, found);
        }
    }
}

/// Returns a warning when the CA file does not exist. `there` returns whether a file, relative to the inventory,
/// exists. A missing file is not an error, because only the creation of a bundle needs it.
pub(crate) fn missing_ca(inventory: &Inventory, there: &dyn Fn(&FilePath) -> bool) -> Vec<Finding> {
    let file = inventory.sources.ca_file.as_deref().filter(|file| !there(file));
    let warning = |file: &FilePath| {
        Finding::warning(
            at(["sources", "ca_file"]),
            format!("there is no {} beside the inventory", shown(&file.display().to_string())),
            "`bundle lock` and `bundle build` need it: put it there, or remove the key",
        )
    };
    file.map(warning).into_iter().collect()
}

fn url(path: Path, base: &str, found: &mut Vec<Finding>) {
    if !is_base_url(base) {
        found.push(Finding::error(
            path,
            format!("\"{}\" is not a base URL", shown(base)),
            "write it like \"https://mirror.example.internal/path\", without a query",
        ));
    }
}

// The name becomes part of a path on every node and of URLs.
fn registry(path: &Path, name: &str, found: &mut Vec<Finding>) {
    if !is_registry(name) {
        let mut finding = Finding::error(
            path.clone(),
            format!("\"{}\" is not the name of a registry", shown(name)),
            "write its host, and its port when it has one, like \"registry.k8s.io\" or \"registry.example:5000\"",
        );
        finding.on_key = true;
        found.push(finding);
    }
}

pub(super) fn auth(path: &Path, login: &RegistryAuth, found: &mut Vec<Finding>) {
    match (&login.password_env, &login.password_file) {
        (None, None) => found.push(Finding::error(
            path.clone(),
            "the password for this host is not set",
            "add password_env = \"NAME\" or password_file = \"/path\": where the password is, not the password",
        )),
        (Some(_), Some(_)) => found.push(Finding::warning(
            under(path, "password_file"),
            "`password_file` has no effect beside `password_env`",
            "remove one of the two",
        )),
        _ => {}
    }
    // HTTP basic authentication separates the user and the password with a colon.
    if login.user.is_empty() || login.user.contains(':') {
        found.push(Finding::error(
            under(path, "user"),
            format!("\"{}\" is not the name of a user", shown(&login.user)),
            "write the name alone; a user name contains no colon",
        ));
    }
    if login.password_env.as_deref().is_some_and(|name| !is_env_name(name)) {
        // The text may be the password itself, so the message does not repeat it, and it is printed as asterisks.
        let mut finding = Finding::error(
            under(path, "password_env"),
            "this is not a name of an environment variable",
            "name the variable, like \"REGISTRY_PASSWORD\"; its value stays out of the inventory",
        );
        finding.secret = true;
        finding.on_key = true;
        found.push(finding);
    }
}
