//! Checks the configuration that the components run with: the profile, the arguments, `[kubelet.config]` and the files
//! that arguments name, together.
//!
//! The findings are warnings, because a running cluster must stay operable with its inventory. With the profile
//! "hardened", `validate` and a new installation refuse those that disable a protection.

use std::io;
use std::path::Path as FilePath;

use std::collections::BTreeMap;

use serde_json::Value;

use super::site::kubelet_tables;
use super::weak::{ACCEPT, RULES, Rule, names, off, old_tls, on};
use crate::inventory::Kubelet;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::model::Inventory;
use crate::inventory::security::profile::apply_profile;
use crate::inventory::{Profile, STRONG_CIPHERS};

/// Returns the text of a file beside the inventory; `None` when files are not read.
type Content<'a> = &'a dyn Fn(&FilePath) -> Option<io::Result<String>>;

const ENABLED: &str = "enable-admission-plugins";
const DISABLED: &str = "disable-admission-plugins";

/// The arguments of the kubelet that have a rule, and their fields in the KubeletConfiguration.
const KUBELET_FIELDS: [(&str, &str); 10] = [
    ("anonymous-auth", "authentication/anonymous/enabled"),
    ("authorization-mode", "authorization/mode"),
    ("read-only-port", "readOnlyPort"),
    ("protect-kernel-defaults", "protectKernelDefaults"),
    ("tls-min-version", "tlsMinVersion"),
    ("tls-cipher-suites", "tlsCipherSuites"),
    ("seccomp-default", "seccompDefault"),
    ("pod-max-pids", "podPidsLimit"),
    ("streaming-connection-idle-timeout", "streamingConnectionIdleTimeout"),
    ("rotate-certificates", "rotateCertificates"),
];

fn nothing(path: &str) -> bool {
    matches!(path.trim(), "" | "/dev/null")
}
fn weak_ciphers(list: &str) -> bool {
    // Go has two names for the suites with ChaCha20. Those of TLS 1.3 have no `_WITH_`.
    let strong = |name: &str| STRONG_CIPHERS.iter().any(|s| *s == name || s.strip_suffix("_SHA256") == Some(name));
    list.is_empty() || list.split(',').map(str::trim).any(|name| name.contains("_WITH_") && !strong(name))
}
fn zero(duration: &str) -> bool {
    !duration.contains(|c: char| matches!(c, '1'..='9'))
}

/// Values that disable a protection, with every profile.
const OPENING: &[Rule] = &[
    ("controller_manager", "tls-min-version", old_tls, "accepts broken TLS"),
    ("scheduler", "tls-min-version", old_tls, "accepts broken TLS"),
    ("apiserver", "encryption-provider-config", nothing, "stores Secrets without encryption"),
    ("apiserver", "feature-gates", |v| names(v, "PodSecurity=false"), "disables Pod Security"),
];

/// Values that disable a protection of the profile "hardened".
const AGAINST_PROFILE: &[Rule] = &[
    ("apiserver", "audit-log-path", nothing, "disables the audit log"),
    ("apiserver", "audit-policy-file", nothing, "disables the audit log"),
    ("apiserver", "admission-control-config-file", nothing, "disables the cluster's Pod Security Standard"),
    ("apiserver", "anonymous-auth", on, "allows requests without a login for every path"),
    ("apiserver", "tls-cipher-suites", weak_ciphers, "accepts weak cipher suites"),
    ("controller_manager", "tls-cipher-suites", weak_ciphers, "accepts weak cipher suites"),
    ("scheduler", "tls-cipher-suites", weak_ciphers, "accepts weak cipher suites"),
    ("kubelet", "tls-cipher-suites", weak_ciphers, "accepts weak cipher suites"),
    ("kubelet", "seccomp-default", off, "runs containers without a seccomp profile"),
    ("kubelet", "pod-max-pids", |v| v.parse().is_ok_and(|n: i64| n <= 0), "lets one pod use all process IDs"),
    ("kubelet", "streaming-connection-idle-timeout", zero, "never ends idle sessions of `kubectl exec`"),
    ("kubelet", "config", |_| true, "replaces the kubelet's configuration, with the settings of the profile"),
];

/// Values against the profile "hardened" that a site may need, and that give no client more access.
const NOTED: &[Rule] = &[
    ("apiserver", "profiling", on, "serves profiling data"),
    ("controller_manager", "profiling", on, "serves profiling data"),
    ("scheduler", "profiling", on, "serves profiling data"),
    ("apiserver", "service-account-extend-token-expiration", on, "keeps the tokens of pods valid for a year"),
    ("apiserver", DISABLED, |v| names(v, "EventRateLimit"), "lets a flood of events fill etcd"),
    ("apiserver", DISABLED, |v| names(v, "DenyServiceExternalIPs"), "lets a Service claim any address"),
    ("kubelet", "rotate-certificates", off, "lets the kubelet's certificate expire"),
];

/// The value of an argument, and the key of the inventory that sets it.
struct Setting {
    place: Path,
    value: String,
}

/// Returns the warnings, each with whether the profile refuses it.
pub(in crate::inventory) fn weak_settings(inv: &Inventory, content: Content<'_>) -> Vec<(Finding, bool)> {
    let hardened = inv.security.profile == Profile::Hardened;
    let refused = hardened && inv.security.allow_weak_arguments.is_none();
    let mut found = Vec::new();
    let mut add = |place: Path, message: String, remedy: &str, disables: bool| {
        let refused = refused && disables;
        let help = if refused { format!("{remedy}, or {ACCEPT}") } else { remedy.to_owned() };
        found.push((Finding::warning(place, message, help), refused));
    };
    let tables =
        [(RULES, true, true), (OPENING, true, true), (AGAINST_PROFILE, hardened, true), (NOTED, hardened, false)];
    for (rules, _, disables) in tables.into_iter().filter(|table| table.1) {
        for (component, argument, is_weak, does) in rules {
            let of_kubelets = kubelet_tables(inv).filter(|_| *component == "kubelet");
            let of_kubelets = of_kubelets.filter_map(|(place, own)| kubelet_setting(own, &place, argument));
            // `weak::check` reports these.
            let known = RULES.iter().any(|rule| (rule.0, rule.1, rule.3) == (*component, *argument, *does));

            for Setting { place, value } in setting(inv, component, argument).into_iter().chain(of_kubelets) {
                if is_weak(&value) && !(known && place == at([component, "extra_args", argument])) {
                    add(place, format!("this value {does}"), "remove it", disables);
                }
            }
        }
    }
    if let Some((place, missing, all)) = replaced_plugins(inv) {
        let message = format!("this list replaces the default one, and so disables {missing}");
        add(place, message, &format!("write \"{all}\""), true);
    }
    for (argument, effect) in [
        ("authorization-config", authorization as fn(&Value, bool) -> Option<&'static str>),
        ("admission-control-config-file", admission),
        ("authentication-config", authentication),
        ("audit-policy-file", audit),
    ] {
        let Some(Setting { place, value }) = setting(inv, "apiserver", argument) else { continue };
        let file = inv.apiserver.files.iter().find(|file| file.path == value);
        let text = file.and_then(|file| content(&file.source)?.ok());
        let document = text.and_then(|text| crate::core::limits::yaml::from_str(&text).ok());
        if let Some(does) = document.and_then(|document: Value| effect(&document, hardened)) {
            add(place, format!("this file {does}"), "correct the file", true);
        }
    }
    found
}

/// The value that the inventory gives an argument. An argument of the kubelet overrides its configuration.
fn setting(inv: &Inventory, component: &str, argument: &str) -> Option<Setting> {
    let args = match component {
        "apiserver" => &inv.apiserver.extra_args,
        "controller_manager" => &inv.controller_manager.extra_args,
        "scheduler" => &inv.scheduler.extra_args,
        "etcd" => &inv.etcd.extra_args,
        _ => return None,
    };
    flag(args, &at([component]), argument)
}

/// The components read `_` in the name of a flag as `-`, and the later one of two spellings counts.
fn flag(args: &BTreeMap<String, String>, table: &Path, argument: &str) -> Option<Setting> {
    let (key, value) = args.iter().rfind(|(key, _)| key.replace('_', "-") == argument)?;
    Some(Setting { place: under(&under(table, "extra_args"), key), value: value.clone() })
}

/// The argument in one table of the kubelet, or else the field of its configuration that means the same.
fn kubelet_setting(kubelet: &Kubelet, table: &Path, argument: &str) -> Option<Setting> {
    if let Some(setting) = flag(&kubelet.extra_args, table, argument) {
        return Some(setting);
    }
    let (_, field) = KUBELET_FIELDS.iter().find(|(name, _)| *name == argument)?;
    let mut keys = field.split('/');
    let top = kubelet.config.get(keys.next()?)?;
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let value = match keys.try_fold(top, |value, key| value.get(key))? {
        Value::Array(items) => items.iter().map(text).collect::<Vec<_>>().join(","),
        one => text(one),
    };
    Some(Setting { place: field.split('/').fold(under(table, "config"), |path, key| under(&path, key)), value })
}

/// The place of a list of admission plugins, those of kubeadm and the profile that it lacks, and the complete list.
fn replaced_plugins(inv: &Inventory) -> Option<(Path, String, String)> {
    let Setting { place, value } = setting(inv, "apiserver", ENABLED)?;
    let mut plain = inv.clone();
    plain.apiserver.extra_args.remove(ENABLED);
    // The profile adds this plugin to every list.
    plain.security.always_pull_images = false;
    apply_profile(&mut plain);
    let defaults = plain.apiserver.extra_args.get(ENABLED).map_or("NodeRestriction", String::as_str);
    let disabled = setting(inv, "apiserver", DISABLED).map(|s| s.value).unwrap_or_default();
    let lacks = |name: &&str| !name.is_empty() && !names(&value, name) && !names(&disabled, name);
    let missing: Vec<&str> = defaults.split(',').filter(lacks).collect();
    let all: Vec<&str> = missing.iter().copied().chain(value.split(',').filter(|name| !name.is_empty())).collect();
    (!missing.is_empty()).then(|| (place, missing.join(", "), all.join(",")))
}

fn items<'a>(document: &'a Value, key: &str) -> impl Iterator<Item = &'a Value> {
    document[key].as_array().into_iter().flatten()
}

fn authorization(document: &Value, _: bool) -> Option<&'static str> {
    let modes = items(document, "authorizers").filter_map(|a| a["type"].as_str()).collect::<Vec<_>>().join(",");
    RULES.iter().find(|rule| (rule.0, rule.1) == ("apiserver", "authorization-mode") && rule.2(&modes)).map(|r| r.3)
}

fn admission(document: &Value, hardened: bool) -> Option<&'static str> {
    let plugin = items(document, "plugins").find(|plugin| plugin["name"] == "PodSecurity");
    let level = plugin.and_then(|plugin| plugin.pointer("/configuration/defaults/enforce")?.as_str());
    // With `path`, the configuration is in another file.
    let enforces = matches!(level, Some("baseline" | "restricted")) || plugin.is_some_and(|p| p["path"].is_string());
    (hardened && !enforces).then_some("replaces that of the profile, and enforces no Pod Security Standard")
}

fn authentication(document: &Value, hardened: bool) -> Option<&'static str> {
    let anonymous = &document["anonymous"];
    let open = anonymous["enabled"] == true && items(anonymous, "conditions").next().is_none();
    (hardened && open).then_some("allows requests without a login for every path")
}

fn audit(document: &Value, hardened: bool) -> Option<&'static str> {
    // The first rule that matches counts, and a rule with nothing but a level matches every request.
    let all = |rule: &&Value| rule["level"] == "None" && rule.as_object().is_some_and(|keys| keys.len() == 1);
    let records = items(document, "rules").take_while(|rule| !all(rule)).any(|rule| rule["level"] != "None");
    (hardened && !records).then_some("records no request in the audit log")
}

#[cfg(test)]
#[path = "effective_tests.rs"]
mod tests;
