//! Validates arguments of components, names that kubeadm accepts, and alternative names in the API server's
//! certificate.

use super::syntax::{
    is_address, is_argument_name, is_check_name, is_gate_name, is_host_name, is_phase_name, is_repository,
};
use crate::inventory::REPEATED;
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::model::Inventory;

/// The arguments that use all their values when they are repeated. Others take a list with commas, or the last value.
const REPEATABLE: [&str; 4] = [ISSUER, "service-account-key-file", "tls-sni-cert-key", "oidc-required-claim"];
const ISSUER: &str = "service-account-issuer";
/// The first minor version whose kubeadm repeats an argument, and one more, because an upgrade changes the settings with
/// the kubeadm of the previous version.
const REPEATED_FROM: u32 = 32;
/// The first patch release, by minor version, whose kubeadm does not sort the values of an argument
/// (kubernetes/kubernetes pull request 135400 and its backports).
const KEEPS_ORDER: [(u32, u32); 4] = [(32, 12), (33, 8), (34, 4), (35, 1)];

pub(super) fn check_repeated(inventory: &Inventory, json: &serde_json::Value, found: &mut Vec<Finding>) {
    let Ok(version) = inventory.cluster.version.parsed() else { return };
    let sorts = KEEPS_ORDER.iter().find(|(minor, patch)| version.minor == *minor && version.patch < *patch);
    for (table, _, component) in inventory.components() {
        for (name, values) in &component.extra_args {
            // Another rule reports a string with a newline.
            if !values.contains(REPEATED) || !json[table]["extra_args"][name].is_array() {
                continue;
            }
            let reordered = name == ISSUER && values.split(REPEATED).min() != values.split(REPEATED).next();
            let (message, help) = if !REPEATABLE.contains(&name.as_str()) {
                ("this argument cannot be repeated".into(), "write one string, with commas if it takes a list".into())
            } else if version.minor < REPEATED_FROM {
                (format!("an argument can be repeated from Kubernetes 1.{REPEATED_FROM} on"), "write one value".into())
            } else if let Some((minor, patch)) = sorts.filter(|_| reordered) {
                let message =
                    format!("kubeadm {version} sorts the values, so another issuer than the first would sign tokens");
                (message, format!("upgrade to 1.{minor}.{patch} or later first"))
            } else {
                continue;
            };
            found.push(Finding::error(at([table, "extra_args", name]), message, help));
        }
    }
}

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    for (name, args) in [
        ("apiserver", &inventory.apiserver.extra_args),
        ("controller_manager", &inventory.controller_manager.extra_args),
        ("scheduler", &inventory.scheduler.extra_args),
        ("kubelet", &inventory.kubelet.extra_args),
        ("etcd", &inventory.etcd.extra_args),
    ] {
        for key in args.keys().filter(|key| !is_argument_name(key)) {
            let message = if key.is_empty() || key.starts_with('-') {
                format!("the argument \"{}\" is written with dashes", shown(key))
            } else {
                format!("\"{}\" is not the name of an argument", shown(key))
            };
            let help = if key.is_empty() || key.starts_with('-') {
                "remove the leading dashes, like \"v\" = \"2\""
            } else {
                "use lower-case letters, digits and dashes, like \"v\" = \"2\"; the value has a string of its own"
            };
            let mut finding = Finding::error(at([name, "extra_args", key]), message, help);
            finding.on_key = true;
            found.push(finding);
        }
    }
    for (name, component) in [
        ("apiserver", &inventory.apiserver),
        ("controller_manager", &inventory.controller_manager),
        ("scheduler", &inventory.scheduler),
    ] {
        let is_san = |san: &str| is_address(san) || is_host_name(san.strip_prefix("*.").unwrap_or(san));
        let help = "write one name or address each, like \"api.example\", \"*.api.example\" or \"192.0.2.1\"";
        let what = "neither a DNS name nor an address";
        list(&at([name, "cert_sans"]), &component.cert_sans, is_san, what, help, found);
        if name != "apiserver" && !component.cert_sans.is_empty() {
            found.push(Finding::warning(
                at([name, "cert_sans"]),
                "`cert_sans` has no effect here: these are names in the certificate of the API server",
                "move them to [apiserver], or remove them",
            ));
        }
    }
    let kubeadm = &inventory.kubeadm;
    list(
        &at(["kubeadm", "skip_phases"]),
        &kubeadm.skip_phases,
        is_phase_name,
        "not the name of a phase",
        "`kubeadm init --help` lists them, like \"addon/coredns\"",
        found,
    );
    list(
        &at(["kubeadm", "ignore_preflight_errors"]),
        &kubeadm.ignore_preflight_errors,
        is_check_name,
        "not the name of a check",
        "write it as kubeadm prints it in brackets, like \"SystemVerification\"",
        found,
    );
    for gate in kubeadm.feature_gates.keys().filter(|gate| !is_gate_name(gate)) {
        let mut finding = Finding::error(
            at(["kubeadm", "feature_gates", gate]),
            format!("\"{}\" is not the name of a feature gate", shown(gate)),
            "write the name alone, like \"PublicKeysECDSA\" = true",
        );
        finding.on_key = true;
        found.push(finding);
    }
    if let Some(repository) = kubeadm.image_repository.as_deref().filter(|r| !is_repository(r)) {
        found.push(Finding::error(
            at(["kubeadm", "image_repository"]),
            format!("\"{}\" is not a repository of images", shown(repository)),
            "write what comes before the images' names, like \"registry.k8s.io\" or \"registry.example:5000/k8s\"",
        ));
    }
}

fn list(path: &Path, items: &[String], fits: impl Fn(&str) -> bool, what: &str, help: &str, found: &mut Vec<Finding>) {
    for (index, item) in items.iter().enumerate().filter(|(_, item)| !fits(item)) {
        found.push(Finding::error(under(path, index), format!("\"{}\" is {what}", shown(item)), help));
    }
}

#[cfg(test)]
mod tests {
    use crate::inventory::parse;

    #[test]
    fn argument_is_repeated_only_where_all_its_values_have_their_effect() {
        for (version, line, problem) in [
            ("1.36.3", r#"service-account-issuer = ["https://b", "https://a"]"#, None),
            ("1.34.3", r#"service-account-issuer = ["https://a", "https://b"]"#, None),
            ("1.34.3", r#"service-account-issuer = ["https://b", "https://a"]"#, Some("sorts the values")),
            ("1.30.1", r#"service-account-issuer = ["https://a", "https://b"]"#, Some("from Kubernetes 1.32")),
            ("1.36.3", r#"authorization-mode = ["Node,RBAC", "AlwaysAllow"]"#, Some("cannot be repeated")),
            ("1.36.3", r#"service-account-issuer = "a\nb""#, Some("newline")),
            ("1.36.3", "service-account-issuer = []", Some("no value")),
            ("1.36.3", "service-account-issuer = [1]", Some("expected a string")),
        ] {
            let text = format!(
                "[cluster]\nname = \"t\"\nversion = \"{version}\"\n[endpoint]\nmode = \"first-node\"\n[apiserver.extra_args]\n{line}\n\
                 [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n"
            );
            let found = parse(&text).err();
            assert_eq!(found.is_some(), problem.is_some(), "{line}: {found:?}");
            assert!(problem.is_none_or(|problem| format!("{found:?}").contains(problem)), "{line}: {found:?}");
        }
    }
}
