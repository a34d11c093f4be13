#![expect(clippy::unwrap_used, reason = "tests")]

use super::weak_settings;
use crate::inventory::{Loaded, parse};

const HARDENED: &str = "profile = \"hardened\"";
const ACCEPTED: &str =
    "profile = \"hardened\"\nallow_weak_arguments = \"I accept arguments that disable a protection\"";

fn loaded(security: &str, more: &str) -> Loaded {
    let text = format!(
        "[cluster]\nname = \"t\"\nversion = \"1.36.3\"\n[endpoint]\nmode = \"first-node\"\n[security]\n{security}\n{more}\n\
         [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n"
    );
    parse(&text).unwrap_or_else(|d| panic!("{more}: {d:?}"))
}

#[test]
fn setting_that_disables_a_protection_is_refused_from_any_key_until_accepted() {
    for (table, line, does) in [
        ("kubelet.config", "authentication.anonymous.enabled = true", "run commands in pods"),
        ("kubelet.config", "authorization = { mode = \"AlwaysAllow\" }", "run commands in pods"),
        ("kubelet.config", "readOnlyPort = 10255", "shows all pods"),
        ("kubelet.config", "protectKernelDefaults = false", "kernel's settings"),
        ("kubelet.config", "tlsMinVersion = \"VersionTLS10\"", "broken TLS"),
        ("kubelet.config", "tlsCipherSuites = [\"TLS_RSA_WITH_RC4_128_SHA\"]", "weak cipher"),
        ("kubelet.config", "seccompDefault = false", "seccomp"),
        ("kubelet.config", "podPidsLimit = -1", "process IDs"),
        ("kubelet.config", "streamingConnectionIdleTimeout = \"0s\"", "idle sessions"),
        ("kubelet.extra_args", "anonymous_auth = \"true\"", "run commands in pods"),
        ("scheduler.extra_args", "tls-min-version = \"VersionTLS11\"", "broken TLS"),
        ("apiserver.extra_args", "audit-log-path = \"\"", "audit log"),
        ("apiserver.extra_args", "audit-log-path = \"/dev/null\"", "audit log"),
        ("apiserver.extra_args", "anonymous-auth = \"true\"", "without a login"),
        ("apiserver.extra_args", "enable-admission-plugins = \"PodNodeSelector\"", "NodeRestriction, EventRateLimit"),
    ] {
        let more = format!("[{table}]\n{line}");
        let errors = loaded(HARDENED, &more).strict().err().unwrap_or_default();
        assert!(errors.iter().any(|e| e.message.contains(does) && e.line == 9), "{line}: {errors:?}");
        let warnings = loaded(ACCEPTED, &more).strict().unwrap().warnings;
        assert!(warnings.iter().any(|w| w.message.contains(does)), "{line}: {warnings:?}");
    }
}

#[test]
fn open_kubelet_is_a_warning_without_the_hardened_profile() {
    let warnings = loaded("", "[kubelet.config]\nauthorization.mode = \"AlwaysAllow\"").strict().unwrap().warnings;
    assert_eq!(warnings.len(), 1, "{warnings:?}");
}

#[test]
fn settings_that_keep_the_protections_cause_no_finding() {
    for more in [
        "[kubelet.config]\nreadOnlyPort = 0\npodPidsLimit = 100\nstreamingConnectionIdleTimeout = \"10m\"",
        "[kubelet.config]\nreadOnlyPort = 10255\n[kubelet.extra_args]\nread-only-port = \"0\"",
        "[kubelet.config]\ntlsCipherSuites = [\"TLS_AES_128_GCM_SHA256\", \"TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305\"]",
        "[apiserver.extra_args]\naudit-log-path = \"-\"",
    ] {
        assert_eq!(loaded(HARDENED, more).warnings, [], "{more}");
    }
}

#[test]
fn list_of_plugins_in_the_hint_is_accepted() {
    let with = |list: &str| format!("[apiserver.extra_args]\nenable-admission-plugins = \"{list}\"");
    for security in ["", HARDENED] {
        let help = loaded(security, &with("PodNodeSelector")).warnings.remove(0).help;
        let list = help.split('"').nth(1).unwrap();
        assert!(list.starts_with("NodeRestriction,") && list.ends_with(",PodNodeSelector"), "{help}");
        assert_eq!(loaded(security, &with(list)).warnings, []);
    }
}

/// The API server does not start with a plugin in both lists.
#[test]
fn profile_does_not_enable_a_plugin_that_the_inventory_disables() {
    let more = "[apiserver.extra_args]\ndisable-admission-plugins = \"DenyServiceExternalIPs\"";
    let found = loaded(HARDENED, more).strict().unwrap();
    assert_eq!(found.inventory.apiserver.extra_args["enable-admission-plugins"], "NodeRestriction,EventRateLimit");
    assert_eq!(found.warnings.len(), 1);
}

#[test]
fn file_of_an_argument_is_checked_by_its_content() {
    let pods =
        |level: &str| format!("plugins: [{{name: PodSecurity, configuration: {{defaults: {{enforce: {level}}}}}}}]");
    for (argument, weak, strong) in [
        ("authorization-config", "authorizers: [{type: AlwaysAllow}]", "authorizers: [{type: Node}, {type: RBAC}]"),
        ("admission-control-config-file", &*pods("privileged"), &*pods("baseline")),
        ("admission-control-config-file", "plugins: []", "plugins: [{name: PodSecurity, path: /b}]"),
        ("authentication-config", "anonymous: {enabled: true}", "anonymous: {enabled: true, conditions: [{path: /a}]}"),
        ("audit-policy-file", "rules: [{level: None}, {level: Metadata}]", "rules: [{level: Metadata}]"),
    ] {
        let more = format!(
            "[apiserver]\nextra_args = {{ {argument} = \"/etc/a.yaml\" }}\nfiles = [{{ path = \"/etc/a.yaml\", source = \"a\" }}]"
        );
        let mut inv = loaded("", &more).inventory;
        inv.security.profile = crate::inventory::Profile::Hardened;
        let refused = |text: &str| weak_settings(&inv, &|_| Some(Ok(text.to_owned()))).iter().any(|found| found.1);
        assert_eq!((refused(weak), refused(strong)), (true, false), "{argument}");
    }
}
