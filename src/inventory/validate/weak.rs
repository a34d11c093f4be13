//! Names arguments that disable a protection. With the profile "hardened" they are errors, unless the site accepts them.

use std::collections::BTreeMap;

use super::syntax::go_bool;
use crate::inventory::Profile;
use crate::inventory::file::tree::{Finding, at};
use crate::inventory::model::Inventory;

/// The component, the argument, whether a value is weak, and its effect.
pub(super) type Rule = (&'static str, &'static str, fn(&str) -> bool, &'static str);

pub(super) fn on(value: &str) -> bool {
    go_bool(value) == Some(true)
}
pub(super) fn off(value: &str) -> bool {
    go_bool(value) == Some(false)
}
fn any(_: &str) -> bool {
    true
}
pub(super) fn names(value: &str, what: &str) -> bool {
    value.split(',').any(|v| v.trim() == what)
}
pub(super) fn old_tls(value: &str) -> bool {
    matches!(value, "VersionTLS10" | "VersionTLS11")
}

/// The remedy with which a site accepts weak settings.
pub(super) const ACCEPT: &str =
    "set allow_weak_arguments = \"I accept arguments that disable a protection\" in [security]";

/// Recommendations of the CIS Kubernetes Benchmark 1.10 (sections 1.2, 1.3, 1.4, 2 and 4.2) that the defaults follow.
pub(super) const RULES: &[Rule] = &[
    ("apiserver", "authorization-mode", |v| names(v, "AlwaysAllow"), "gives every user all permissions"),
    ("apiserver", "authorization-mode", |v| !names(v, "RBAC"), "disables the cluster's roles"),
    ("apiserver", "authorization-mode", |v| !names(v, "Node"), "lets every kubelet read the objects of other nodes"),
    ("apiserver", "enable-admission-plugins", |v| names(v, "AlwaysAdmit"), "admits every object"),
    ("apiserver", "disable-admission-plugins", |v| names(v, "NodeRestriction"), "lets a kubelet change other nodes"),
    ("apiserver", "disable-admission-plugins", |v| names(v, "PodSecurity"), "disables Pod Security"),
    ("apiserver", "disable-admission-plugins", |v| names(v, "ServiceAccount"), "runs pods without an account"),
    ("apiserver", "token-auth-file", any, "reads tokens that cannot be revoked from a file"),
    ("apiserver", "basic-auth-file", any, "reads passwords that cannot be revoked from a file"),
    ("apiserver", "insecure-port", |v| v != "0", "serves the API without a login"),
    ("apiserver", "insecure-bind-address", any, "serves the API without a login"),
    ("apiserver", "kubelet-https", off, "connects to kubelets without encryption"),
    ("apiserver", "service-account-lookup", off, "accepts tokens of deleted accounts"),
    ("apiserver", "tls-min-version", old_tls, "accepts broken TLS"),
    ("controller_manager", "use-service-account-credentials", off, "gives all controllers all rights"),
    ("etcd", "client-cert-auth", off, "lets any client read all Secrets"),
    ("etcd", "peer-client-cert-auth", off, "lets any client join etcd"),
    ("etcd", "auto-tls", on, "trusts self-signed certificates of etcd"),
    ("etcd", "peer-auto-tls", on, "trusts self-signed certificates of etcd"),
    ("kubelet", "anonymous-auth", on, "lets any client run commands in pods"),
    ("kubelet", "authorization-mode", |v| v == "AlwaysAllow", "lets any client run commands in pods"),
    ("kubelet", "read-only-port", |v| v != "0", "shows all pods of the node to any client"),
    ("kubelet", "protect-kernel-defaults", off, "lets the kubelet change the kernel's settings"),
    ("kubelet", "tls-min-version", old_tls, "accepts broken TLS"),
];

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let security = &inventory.security;
    let forbidden = security.profile == Profile::Hardened && security.allow_weak_arguments.is_none();
    let components: [(&str, &BTreeMap<String, String>); 4] = [
        ("apiserver", &inventory.apiserver.extra_args),
        ("controller_manager", &inventory.controller_manager.extra_args),
        ("etcd", &inventory.etcd.extra_args),
        ("kubelet", &inventory.kubelet.extra_args),
    ];
    for (component, args) in components {
        for (_, argument, is_weak, does) in RULES.iter().filter(|rule| rule.0 == component) {
            if args.get(*argument).is_some_and(|value| is_weak(value)) {
                let (place, message) = (at([component, "extra_args", argument]), format!("this value {does}"));
                found.push(if forbidden {
                    Finding::error(place, message, format!("remove it, or {ACCEPT}"))
                } else {
                    Finding::warning(place, message, "remove it, unless you know who has to reach it")
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::inventory::parse;

    const HEAD: &str =
        "[cluster]\nname = \"t\"\nversion = \"1.36.3\"\n[endpoint]\nmode = \"external\"\nhost = \"api.example\"\n";
    const HOST: &str = "[[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n";

    fn warnings(table: &str, argument: &str, value: &str) -> Vec<String> {
        let text = format!("{HEAD}[{table}.extra_args]\n\"{argument}\" = \"{value}\"\n{HOST}");
        let all = parse(&text).unwrap_or_else(|e| panic!("{e:?}")).warnings;
        all.into_iter().map(|w| format!("{w:?}")).filter(|w| w.contains("this value")).collect()
    }

    #[test]
    fn argument_that_disables_a_protection_causes_a_warning() {
        for (table, argument, value, does) in [
            ("apiserver", "authorization-mode", "Node,RBAC,AlwaysAllow", "every user all permissions"),
            ("apiserver", "authorization-mode", "Node", "disables the cluster's roles"),
            ("apiserver", "disable-admission-plugins", "X, NodeRestriction", "other nodes"),
            ("etcd", "client-cert-auth", "false", "read all Secrets"),
            ("kubelet", "read-only-port", "10255", "shows all pods"),
            ("kubelet", "anonymous-auth", "True", "run commands in pods"),
            ("etcd", "client-cert-auth", "0", "read all Secrets"),
        ] {
            let found = warnings(table, argument, value);
            assert!(found.iter().any(|w| w.contains(does)), "{table} {argument}={value}: {found:?}");
        }
        for (table, argument, value) in [
            ("apiserver", "authorization-mode", "Node,RBAC"),
            ("apiserver", "enable-admission-plugins", "NodeRestriction"),
            ("kubelet", "read-only-port", "0"),
            ("kubelet", "anonymous-auth", "false"),
        ] {
            assert_eq!(warnings(table, argument, value), Vec::<String>::new());
        }
    }
}
