//! Validates `[security]` and `[notify]`.

use std::io;
use std::path::Path;

use serde_json::Value;

use super::syntax::{is_base_url, is_dns_label, is_env_name};
use super::trust::check_waiver;
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, at, under};
use crate::inventory::model::Inventory;
use crate::inventory::{Access, AccessRole, KubeletCertificates, Profile, RegistryMode};

/// Validates `[notify]`.
pub(super) fn check_notify(inventory: &Inventory, found: &mut Vec<Finding>) {
    let notify = &inventory.notify;
    if notify.webhook.as_ref().is_some_and(|url| !is_base_url(url)) {
        found.push(Finding::error(
            at(["notify", "webhook"]),
            "this is not an http or https URL",
            "write it like \"https://hooks.example.internal/provision\"",
        ));
    }
    if notify.secret_env.as_ref().is_some_and(|name| !is_env_name(name)) {
        found.push(Finding::error(
            at(["notify", "secret_env"]),
            "this is not the name of an environment variable",
            "write the name of the variable, like \"HOOK_SECRET\", and not the secret",
        ));
    }
}

fn check_access(access: &[Access], found: &mut Vec<Finding>) {
    for (index, entry) in access.iter().enumerate() {
        let place = under(&at(["security", "access"]), index);
        let group = under(&place, "group");
        if entry.group.trim().is_empty() {
            found.push(Finding::error(group, "the group has no name", "name the group as the identity provider does"));
        } else if entry.group.starts_with("system:") {
            let message = format!("\"{}\" is a group of Kubernetes itself", shown(&entry.group));
            found.push(Finding::error(group, message, "name a group of people"));
        }
        if entry.role == AccessRole::ClusterAdmin && entry.namespaces.as_ref().is_some_and(|names| !names.is_empty()) {
            found.push(Finding::error(
                under(&place, "role"),
                "\"cluster-admin\" is a role for the whole cluster",
                "use \"namespace-admin\", or remove `namespaces`",
            ));
        }
        for (nth, name) in entry.namespaces.iter().flatten().enumerate().filter(|(_, name)| !is_dns_label(name)) {
            found.push(Finding::error(
                under(&under(&place, "namespaces"), nth),
                format!("\"{}\" is not the name of a namespace", shown(name)),
                "write lower-case letters, digits and dashes, like \"shop\"",
            ));
        }
    }
}

/// Reads the CA of the identity provider. `content` returns the text of a file, or `None` when files are not read.
pub(in crate::inventory) fn read_oidc_ca(
    inventory: &mut Inventory,
    content: &dyn Fn(&Path) -> Option<io::Result<String>>,
) -> Option<Finding> {
    let oidc = inventory.security.oidc.as_mut()?;
    let why = oidc.read_ca(content).err()?;
    let file = oidc.ca_file.as_ref().map(|f| f.display().to_string()).unwrap_or_default();
    Some(Finding::error(
        at(["security", "oidc", "ca_file"]),
        format!("failed to read {}: {why}", shown(&file)),
        "put the certificate of the CA that signed the provider's certificate there, in PEM",
    ))
}

fn check_oidc(inventory: &Inventory, found: &mut Vec<Finding>) {
    let Some(oidc) = &inventory.security.oidc else { return };
    let mut add = |key: &str, message: String, help: &str| {
        found.push(Finding::error(at(["security", "oidc", key]), message, help));
    };
    if !(is_base_url(&oidc.issuer) && oidc.issuer.starts_with("https://")) {
        let message = format!("\"{}\" is not an https URL", shown(&oidc.issuer));
        add("issuer", message, "write it as the provider does in `issuer` of /.well-known/openid-configuration");
    }
    if oidc.client_id.trim().is_empty() {
        add("client_id", "the client has no name".into(), "create a client for this cluster at the provider");
    }
    if oidc.prefix.is_empty() || oidc.prefix.starts_with("system:") {
        let message = "with this prefix the provider could issue a name of Kubernetes itself, such as system:masters";
        add("prefix", message.into(), "write a short name with a colon, like \"oidc:\"");
    }
    let args = &inventory.apiserver.extra_args;
    for name in args.keys().filter(|n| n.starts_with("oidc-") || *n == "authentication-config") {
        found.push(Finding::error(
            at(["apiserver", "extra_args", name]),
            "[security.oidc] sets the identity provider, and so does this argument",
            "remove one of the two",
        ));
    }
}

/// The kubelet must request its certificate, and the cluster must have the key of its CA to sign it.
fn check_kubelets(inventory: &Inventory, found: &mut Vec<Finding>) {
    if inventory.security.kubelet_certificates != KubeletCertificates::Cluster {
        return;
    }
    if inventory.certificates.is_external() {
        found.push(Finding::error(
            at(["security", "kubelet_certificates"]),
            "the cluster cannot sign certificates, because it does not have the keys of its external CAs",
            "remove `kubelet_certificates`",
        ));
    }
    let mut conflict = |place, what: &str| {
        let message = format!("`{what}` conflicts with `kubelet_certificates = \"cluster\"`");
        found.push(Finding::error(place, message, "remove one of the two settings"));
    };
    let config = &inventory.kubelet.config;
    let off = |value: Option<&Value>| value == Some(&Value::Bool(false));
    for name in ["tlsCertFile", "tlsPrivateKeyFile"].into_iter().filter(|name| config.contains_key(*name)) {
        conflict(at(["kubelet", "config", name]), name);
    }
    if off(config.get("serverTLSBootstrap")) {
        conflict(at(["kubelet", "config", "serverTLSBootstrap"]), "serverTLSBootstrap");
    }
    let gate = "RotateKubeletServerCertificate";
    for (place, own) in super::site::kubelet_tables(inventory) {
        if off(own.config.get("featureGates").and_then(|gates| gates.get(gate))) {
            conflict(["config", "featureGates", gate].into_iter().fold(place, |path, key| under(&path, key)), gate);
        }
    }
    for name in ["tls-cert-file", "tls-private-key-file", "rotate-server-certificates"] {
        if inventory.kubelet.extra_args.get(name).is_some_and(|value| value != "true") {
            conflict(at(["kubelet", "extra_args", name]), name);
        }
    }
}

fn check_pulls(inventory: &Inventory, found: &mut Vec<Finding>) {
    if !inventory.security.always_pull_images {
        return;
    }
    let mut add = |message: &str, help: &str| {
        found.push(Finding::error(at(["security", "always_pull_images"]), message, help));
    };
    if inventory.security.profile != Profile::Hardened {
        add("this setting works only with the profile \"hardened\"", "set profile = \"hardened\", or remove it");
    }
    if inventory.registry.mode == RegistryMode::Preload && inventory.runtime.mirrors.is_empty() {
        let help = "set mode = \"builtin\" or \"external\" in [registry], or remove it";
        add("no pod could start, because the nodes have no registry to pull from", help);
    }
}

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    check_pulls(inventory, found);
    check_kubelets(inventory, found);
    let security = &inventory.security;
    check_oidc(inventory, found);
    for (index, name) in security.exempt_namespaces.iter().enumerate().filter(|(_, name)| !is_dns_label(name)) {
        found.push(Finding::error(
            under(&at(["security", "exempt_namespaces"]), index),
            format!("\"{}\" is not the name of a namespace", shown(name)),
            "write lower-case letters, digits and dashes, like \"longhorn-system\"",
        ));
    }
    check_access(&security.access, found);
    for (index, waiver) in security.waivers.iter().enumerate() {
        let place = under(&at(["security", "waivers"]), index);
        check_waiver(&place, &waiver.until, &[("reason", &waiver.reason), ("owner", &waiver.owner)], found);
    }
}

#[cfg(test)]
mod tests {
    use crate::inventory::parse;

    #[test]
    fn cluster_signed_kubelet_certificates_require_tls_bootstrap_and_the_ca_key() {
        let problems = |more: &str| {
            let text = format!(
                "[cluster]\nname = \"t\"\nversion = \"1.36.3\"\n[endpoint]\nmode = \"first-node\"\n\
                 [security]\nkubelet_certificates = \"cluster\"\n{more}\n\
                 [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n"
            );
            let found = parse(&text).err().unwrap_or_default();
            found.into_iter().map(|d| d.message).collect::<Vec<_>>().join("\n")
        };
        assert_eq!(problems(""), "");
        assert_eq!(problems("[kubelet.config]\nserverTLSBootstrap = true"), "");
        for (more, name) in [
            ("[kubelet.config]\nserverTLSBootstrap = false", "serverTLSBootstrap"),
            ("[kubelet.config]\ntlsCertFile = \"/a\"", "tlsCertFile"),
            ("[kubelet.config]\nfeatureGates = { RotateKubeletServerCertificate = false }", "RotateKubelet"),
            ("[kubelet.extra_args]\nrotate-server-certificates = \"false\"", "rotate-server-certificates"),
            (
                "[certificates]\nmode = \"external\"\nca = \"a\"\nfront_proxy_ca = \"b\"\netcd_ca = \"c\"",
                "external CAs",
            ),
        ] {
            assert!(problems(more).contains(name), "{more}: {}", problems(more));
        }
    }

    #[test]
    fn waiver_without_a_reason_or_valid_date_is_refused() {
        let problems = |reason: &str, until: &str| {
            let text = format!(
                "[cluster]\nname = \"t\"\nversion = \"1.36.3\"\n[endpoint]\nmode = \"first-node\"\n\
                 [[security.waivers]]\nitem = \"1.2.5\"\nreason = \"{reason}\"\nowner = \"ann\"\nuntil = \"{until}\"\n\
                 [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n"
            );
            parse(&text).err().map_or(0, |all| all.len())
        };
        assert_eq!(problems("the network is private", "2027-06-30"), 0);
        assert_eq!(problems(" ", "2027-06-30"), 1);
        for until in ["soon", "2027-6-3", "2027-02-30", "30.06.2027"] {
            assert_eq!(problems("the network is private", until), 1, "{until}");
        }
    }
}
