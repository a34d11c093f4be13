//! Adds the arguments and files of `[security]` to the components.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::oidc::Oidc;
use super::{ENCRYPTION, Profile, STRONG_CIPHERS, Security, TLS};
use crate::inventory::model::Inventory;
use crate::inventory::settings::control_plane::{Component, ComponentFile};

/// The path at which the API server finds the audit policy.
const AUDIT_POLICY: &str = "/etc/kubernetes/audit-policy.yaml";

/// The path at which the API server finds the configuration of its admission plugins.
const ADMISSION: &str = "/etc/kubernetes/admission.yaml";

/// The path at which the API server finds the configuration of authentication.
const AUTHENTICATION: &str = "/etc/kubernetes/authentication.yaml";

const ENCRYPTION_FILE: &str = "/etc/kubernetes/encryption.yaml";

const AUDIT_LOG_DIR: &str = "/var/log/kubernetes/audit";

/// The first minor version with `pod-security.admission.config.k8s.io/v1`, and one more, because an upgrade changes the
/// settings while API servers of the previous version run.
const POD_SECURITY: u32 = 26;

/// The first minor version whose configuration of authentication limits anonymous requests, and one more.
const ANONYMOUS_PATHS: u32 = 33;

/// The paths that need no login: health checks, and what `kubeadm join` reads before it trusts the API server.
const PUBLIC_PATHS: [&str; 4] =
    ["/livez", "/readyz", "/healthz", "/api/v1/namespaces/kube-public/configmaps/cluster-info"];

/// Fills in the settings of the inventory's profile.
pub(in crate::inventory) fn apply_profile(inv: &mut Inventory) {
    if let Some(source) = &inv.security.encryption
        && !inv.apiserver.extra_args.contains_key(ENCRYPTION)
    {
        add_encryption(&mut inv.apiserver, source);
    }
    let minor = inv.cluster.version.parsed().map_or(0, |v| v.minor);
    inv.secure_kubelets(minor);

    let hardened = inv.security.profile == Profile::Hardened;
    // The API server accepts either the configuration or these arguments.
    let other = |name: &String| name.starts_with("oidc-") || name == "anonymous-auth";
    let configured = hardened && minor >= ANONYMOUS_PATHS && !inv.apiserver.extra_args.keys().any(other);
    if let Some(oidc) = inv.security.oidc.as_ref().filter(|_| !configured) {
        oidc.set_arguments(&mut inv.apiserver);
    }
    if !hardened {
        return;
    }
    for component in inv.components_mut() {
        defaults(&mut component.extra_args, &[("profiling", "false"), ("tls-min-version", TLS)]);
    }
    defaults(&mut inv.controller_manager.extra_args, &[("terminated-pod-gc-threshold", "1000")]);
    defaults(
        &mut inv.apiserver.extra_args,
        &[("tls-cipher-suites", &STRONG_CIPHERS.join(",")), ("service-account-extend-token-expiration", "false")],
    );
    audit_log(&mut inv.apiserver);
    if minor >= POD_SECURITY {
        let text = admission(&inv.security);
        file_argument(&mut inv.apiserver, "admission-control-config-file", ADMISSION, text);
        // The API server does not start with a plugin in both lists.
        let disabled = inv.apiserver.extra_args.get("disable-admission-plugins").cloned().unwrap_or_default();
        let mut plugins = vec!["NodeRestriction", "EventRateLimit", "DenyServiceExternalIPs"];
        plugins.retain(|plugin| disabled.split(',').all(|name| name.trim() != *plugin));
        defaults(&mut inv.apiserver.extra_args, &[("enable-admission-plugins", &plugins.join(","))]);
    }
    if inv.security.always_pull_images {
        let plugins = inv.apiserver.extra_args.entry("enable-admission-plugins".into());
        // The argument replaces that of kubeadm.
        let plugins = plugins.or_insert_with(|| "NodeRestriction".into());
        if plugins.split(',').all(|name| name.trim() != "AlwaysPullImages") {
            plugins.push_str(",AlwaysPullImages");
        }
    }
    if configured {
        let text = authentication(inv.security.oidc.as_ref());
        file_argument(&mut inv.apiserver, "authentication-config", AUTHENTICATION, text);
    }
}

/// The content of `source` is read with that of the other files.
pub(in crate::inventory) fn add_encryption(api_server: &mut Component, source: &Path) {
    api_server.extra_args.insert(ENCRYPTION.into(), ENCRYPTION_FILE.into());
    api_server.files.push(ComponentFile { path: ENCRYPTION_FILE.into(), source: source.into(), content: None });
}

fn defaults(args: &mut BTreeMap<String, String>, all: &[(&str, &str)]) {
    for (name, value) in all {
        args.entry((*name).to_owned()).or_insert_with(|| (*value).to_owned());
    }
}

/// Adds an argument that names a file, with the file. An argument of the inventory stays as it is.
fn file_argument(component: &mut Component, argument: &str, path: &str, text: String) {
    if component.extra_args.contains_key(argument) {
        return;
    }
    component.extra_args.insert(argument.to_owned(), path.to_owned());
    if component.files.iter().all(|file| file.path != path) {
        let source = PathBuf::from(format!("profile/{argument}"));
        component.files.push(ComponentFile { path: path.to_owned(), source, content: Some(text.into()) });
    }
}

pub(in crate::inventory) fn audit_log(api_server: &mut Component) {
    file_argument(
        api_server,
        "audit-policy-file",
        AUDIT_POLICY,
        include_str!("../../../templates/audit-policy.yaml").into(),
    );
    if api_server.extra_args.contains_key("audit-log-path") {
        return;
    }
    let path = format!("{AUDIT_LOG_DIR}/audit.log");
    defaults(
        &mut api_server.extra_args,
        &[
            ("audit-log-path", &path),
            ("audit-log-maxage", "30"),
            ("audit-log-maxbackup", "10"),
            ("audit-log-maxsize", "100"),
        ],
    );
    if !api_server.directories.iter().any(|dir| dir == AUDIT_LOG_DIR) {
        api_server.directories.push(AUDIT_LOG_DIR.into());
    }
}

/// The configuration of the admission plugins.
fn admission(security: &Security) -> String {
    let level = security.pod_security.as_str();
    let mut exempt = vec!["kube-system".to_owned()];
    exempt.extend(security.exempt_namespaces.iter().filter(|name| *name != "kube-system").cloned());
    let configuration = json!({
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "AdmissionConfiguration",
        "plugins": [
            {
                "name": "PodSecurity",
                "configuration": {
                    "apiVersion": "pod-security.admission.config.k8s.io/v1",
                    "kind": "PodSecurityConfiguration",
                    "defaults": {
                        "enforce": level, "enforce-version": "latest",
                        "audit": level, "audit-version": "latest",
                        "warn": level, "warn-version": "latest",
                    },
                    "exemptions": { "namespaces": exempt, "usernames": [], "runtimeClasses": [] },
                },
            },
            {
                "name": "EventRateLimit",
                "configuration": {
                    "apiVersion": "eventratelimit.admission.k8s.io/v1alpha1",
                    "kind": "Configuration",
                    // Protects etcd from a flood of events. Normal clusters stay far below these limits.
                    "limits": [
                        { "type": "Server", "qps": 500, "burst": 5000 },
                        { "type": "Namespace", "qps": 50, "burst": 1000, "cacheSize": 2000 },
                    ],
                },
            },
        ],
    });
    text(&configuration)
}

/// The configuration that allows anonymous requests only for [`PUBLIC_PATHS`], and tokens of the identity provider.
fn authentication(oidc: Option<&Oidc>) -> String {
    let conditions: Vec<Value> = PUBLIC_PATHS.iter().map(|path| json!({ "path": path })).collect();
    let mut configuration = json!({
        "apiVersion": "apiserver.config.k8s.io/v1beta1",
        "kind": "AuthenticationConfiguration",
        "anonymous": { "enabled": true, "conditions": conditions },
    });
    if let Some(oidc) = oidc {
        configuration["jwt"] = json!([oidc.authenticator()]);
    }
    text(&configuration)
}

/// JSON, which is also YAML.
fn text(value: &Value) -> String {
    format!("{value:#}\n")
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use crate::inventory::{Inventory, parse};

    fn hardened(version: &str, more: &str) -> Inventory {
        let text = format!(
            "[cluster]\nname = \"t\"\nversion = \"{version}\"\n[endpoint]\nmode = \"first-node\"\n[security]\nprofile = \"hardened\"\n{more}\n\
             [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n"
        );
        parse(&text).unwrap_or_else(|d| panic!("{d:?}")).inventory
    }

    #[test]
    fn hardened_profile_does_not_override_settings_of_the_inventory() {
        let inv = hardened(
            "1.36.2",
            "[apiserver.extra_args]\nprofiling = \"true\"\naudit-log-path = \"-\"\n[kubelet.config]\npodPidsLimit = 100",
        );
        let args = &inv.apiserver.extra_args;
        assert_eq!((args["profiling"].as_str(), args["audit-log-path"].as_str()), ("true", "-"));
        assert!(!args.contains_key("audit-log-maxage") && inv.apiserver.directories.is_empty());
        assert_eq!(args["audit-policy-file"], "/etc/kubernetes/audit-policy.yaml");
        assert_eq!(inv.kubelet.config["podPidsLimit"], 100);
        assert_eq!(inv.scheduler.extra_args["profiling"], "false");
    }

    #[test]
    fn hardened_profile_sets_only_settings_that_the_kubernetes_version_supports() {
        let files = |version: &str, more: &str| -> Vec<String> {
            hardened(version, more).apiserver.files.into_iter().map(|f| f.path).collect()
        };
        let paths = |names: &[&str]| names.iter().map(|n| format!("/etc/kubernetes/{n}.yaml")).collect::<Vec<_>>();
        assert_eq!(files("1.20.2", ""), paths(&["audit-policy"]));
        assert_eq!(files("1.32.0", ""), paths(&["audit-policy", "admission"]));
        assert_eq!(files("1.33.4", ""), paths(&["audit-policy", "admission", "authentication"]));
        let oidc = "[apiserver.extra_args]\noidc-issuer-url = \"https://login.example\"";
        assert_eq!(files("1.36.2", oidc), paths(&["audit-policy", "admission"]));
        assert!(!hardened("1.20.2", "").kubelet.config.contains_key("seccompDefault"));
    }

    #[test]
    fn always_pull_images_adds_its_plugin_and_needs_a_registry() {
        let with = "always_pull_images = true\n[registry]\nmode = \"builtin\"\nhosts = [\"cp1\"]";
        for version in ["1.20.2", "1.36.2"] {
            let plugins = &hardened(version, with).apiserver.extra_args["enable-admission-plugins"];
            assert!(plugins.starts_with("NodeRestriction,") && plugins.ends_with(",AlwaysPullImages"), "{plugins}");
        }
        let text = "cluster = { name = \"t\", version = \"1.36.2\" }\nendpoint.mode = \"first-node\"\n\
                    security.always_pull_images = true\nhosts = [{ name = \"a\", address = \"192.0.2.1\", role = \"both\" }]";
        let problems = format!("{:?}", parse(text).err());
        assert!(problems.contains("no registry") && problems.contains("only with the profile"), "{problems}");
    }

    /// Written by a user, the arguments of the profile have to be valid too.
    #[test]
    fn arguments_of_the_hardened_profile_are_valid_in_every_version() {
        for minor in 20..=37 {
            let version = format!("1.{minor}.1");
            let inv = hardened(&version, "");
            let mut text =
                format!("[cluster]\nname = \"t\"\nversion = \"{version}\"\n[endpoint]\nmode = \"first-node\"\n");
            for (table, _, component) in inv.components() {
                text += &format!("[{table}.extra_args]\n");
                component.extra_args.iter().for_each(|(name, value)| text += &format!("{name} = {value:?}\n"));
            }
            text += "[[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n";
            let warnings = parse(&text).unwrap_or_else(|d| panic!("{version}: {d:?}")).warnings;
            assert!(warnings.is_empty(), "{version}: {warnings:?}");
        }
    }

    #[test]
    fn files_of_the_hardened_profile_are_yaml_with_the_exempt_namespaces() {
        let inv = hardened("1.36.2", "pod_security = \"baseline\"\nexempt_namespaces = [\"longhorn-system\"]");
        for file in &inv.apiserver.files {
            let text = file.content.as_ref().unwrap().expose();
            let value: serde_json::Value = yaml_serde::from_str(text).unwrap();
            assert!(value["kind"].is_string(), "{text}");
            if file.path.ends_with("admission.yaml") {
                let pods = &value["plugins"][0]["configuration"];
                assert_eq!(pods["defaults"]["enforce"], "baseline");
                assert_eq!(pods["exemptions"]["namespaces"], serde_json::json!(["kube-system", "longhorn-system"]));
            }
        }
    }

    #[test]
    fn argument_that_disables_a_protection_is_refused_unless_accepted_explicitly() {
        let text = |accept: &str| {
            format!(
                "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"first-node\"\n[security]\nprofile = \"hardened\"\n{accept}\n\
                 [apiserver.extra_args]\nauthorization-mode = \"AlwaysAllow\"\n\
                 [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n"
            )
        };
        assert!(parse(&text("")).is_err());
        assert!(parse(&text("allow_weak_arguments = \"I accept arguments that disable a protection\"")).is_ok());
    }
}
