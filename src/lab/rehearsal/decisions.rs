//! What a lab does with each key of a site's inventory. A key without a decision does not reach the lab.

use Decision::{Components, EachLike, Keep, Like, Omit, Replace, Settings, Table, Values, WithOwnKernel};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Decision {
    /// The value is copied.
    Keep,
    /// The value is copied for virtual machines. Containers would change the kernel of this machine.
    WithOwnKernel,
    /// The lab does not have the key, for this reason.
    Omit(&'static str),
    /// The value is not copied, for this reason. A later step sets what the lab needs in its place.
    Replace(&'static str),
    /// Settings of another program. Those that name an address, a file or the hardware of a host are omitted.
    Settings,
    /// Values of a chart. The addresses in them are replaced.
    Values,
    /// Components of the platform. A later step decides about each of them.
    Components,
    /// A table, or a list of tables, whose keys have their own decisions.
    Table,
    /// The same, with the decisions of this other table.
    Like(&'static str),
    /// Named tables, each with the decisions of this other table.
    EachLike(&'static str),
}

pub(super) const ADDRESS: &str = "it names an address of the site";
pub(super) const HARDWARE: &str = "it depends on the hardware or the programs of the site's hosts";
pub(super) const KERNEL: &str = "nodes in containers share the kernel of this machine; --vm keeps it";
pub(super) const OWN_HOSTS: &str = "the lab has its own hosts";
pub(super) const OWN_KEY: &str = "the lab has its own key";
pub(super) const OWN_NAME: &str = "journals and locks of the lab must not be those of the site";
pub(super) const OWN_NETWORK: &str = "the lab has its own network, with IPv4 only";
pub(super) const SECRET_FILE: &str = "the files of the site may contain secrets, and are not read";
pub(super) const SERVICE: &str = "it needs a service of the site";
const BUILDS: &str = "the lab builds no bundle";
const COMMAND: &str = "commands and checks of the site do not run";
const LOGIN: &str = "the lab has its own login";
const PEOPLE: &str = "the lab needs no keys of the site's people";

/// The keys of `[platform]` that have components.
pub(super) const LAYERS: &str = "cni certificates secrets snapshots storage load_balancer ingress mesh metrics \
    autoscaling monitoring logging policy runtime_security identity backup registry gitops other";

/// A table, some of its keys, and their decision.
///
/// What `apply` compares with the bundle is kept: versions, architectures, images, and the sources of charts and
/// manifests. Only `bundle lock` and `bundle build` would open those sources.
#[rustfmt::skip]
const DECISIONS: &[(&str, &str, Decision)] = &[
    ("", "apiserver backup certificates charts cluster cni defaults distribution dns endpoint etcd hosts images \
        kube_proxy kubeadm kubelet manifests monitoring network packages platform preflight registry runtime security \
        tools trust upgrade verify", Table),
    ("", "controller_manager scheduler", Like("apiserver")),
    ("", "pools", EachLike("defaults")),
    ("", "include", Omit("the included files are merged")),
    ("", "adopt adopt_files", Omit("the cluster of the lab is new")),
    ("", "files", Omit("files for the site's hosts may contain secrets, addresses and commands")),
    ("", "git sources", Omit(BUILDS)),
    ("", "hooks", Omit(COMMAND)),
    ("", "notify", Omit(SERVICE)),

    ("apiserver", "directories", Keep),
    ("apiserver", "extra_args", Settings),
    ("apiserver", "cert_sans", Omit(ADDRESS)),
    ("apiserver", "files", Omit(SECRET_FILE)),

    ("backup", "allow_unencrypted drill keep schedule", Keep),
    ("backup", "recipients", Replace(OWN_KEY)),
    ("backup", "recipients_file", Omit(OWN_KEY)),
    ("backup", "export", Omit(COMMAND)),
    ("backup", "signers", Omit(PEOPLE)),

    ("certificates", "ca_validity_days key_algorithm renew_schedule validity_days", Keep),
    ("certificates", "mode ca etcd_ca front_proxy_ca", Omit("kubeadm creates the CAs of the lab")),

    ("charts", "api_versions atomic images name namespace pod_security skip_schema_validation timeout_s \
        upgrade_definitions version", Keep),
    ("charts", "ignore_images source", Table),
    ("charts", "values", Values),
    ("charts", "values_files", Omit(SECRET_FILE)),
    ("charts.ignore_images", "image reason", Keep),
    ("charts.source", "chart oci path repo", Keep),

    ("cluster", "allow_untested_version arch version", Keep),
    ("cluster", "name", Replace(OWN_NAME)),

    ("cni", "masquerade mtu plugin", Keep),

    ("defaults", "labels max_unavailable rack taints zone", Keep),
    ("defaults", "kernel_modules", WithOwnKernel),
    ("defaults", "kubelet", Like("kubelet")),
    ("defaults", "tuning", Table),
    ("defaults", "key_file sudo user", Replace(LOGIN)),
    ("defaults", "jump key_passphrase_env password_env password_file password_prompt port ssh_config", Omit(LOGIN)),
    ("defaults", "ca_files time_servers", Omit(SERVICE)),
    ("defaults", "runtimes", Omit(HARDWARE)),
    ("defaults", "size", Omit(OWN_HOSTS)),
    ("defaults.tuning", "sysctls", WithOwnKernel),
    ("defaults.tuning", "cpu_manager huge_pages memory_manager reserved_cpus topology_manager", Omit(HARDWARE)),

    ("distribution", "port relay", Keep),

    ("dns", "node_local node_local_image overwrite", Keep),
    ("dns", "forwarders hosts search stub_zones", Omit(ADDRESS)),

    ("endpoint", "image keepalived_image mode port replace_balancers virtual_router_id", Keep),
    ("endpoint", "host", Replace(OWN_NETWORK)),
    ("endpoint", "interface", Omit(OWN_NETWORK)),

    ("etcd", "image_tag mode version", Keep),
    ("etcd", "extra_args", Settings),
    ("etcd", "hosts", Replace(OWN_HOSTS)),
    ("etcd", "ca_file cert_file endpoints key_file", Omit(SERVICE)),

    ("hosts", "labels pool rack role taints zone", Keep),
    ("hosts", "address host_key name", Replace(OWN_HOSTS)),
    ("hosts", "endpoint_interface maintenance second_address spare", Omit(OWN_HOSTS)),
    ("hosts", "jump key_file password_env password_file password_prompt port ssh_address ssh_config sudo user", Omit(LOGIN)),

    ("images", "archives artifacts names", Keep),
    ("images", "only", Table),
    ("images.only", "names pools", Keep),
    ("images", "files", Replace("the lab has copies of these lists")),

    ("kube_proxy", "config", Settings),

    ("kubeadm", "coredns_tag feature_gates ignore_preflight_errors image_repository pause_tag skip_phases", Keep),
    ("kubeadm", "patches", Table),
    ("kubeadm.patches", "ignore_images patch target", Keep),

    ("kubelet", "config extra_args", Settings),

    ("manifests", "images name namespace path sha256 url", Keep),
    ("manifests", "ignore_images", Like("charts.ignore_images")),

    ("monitoring", "node_metrics", Keep),

    ("network", "domain node_prefix node_prefix_v6 pods services", Keep),

    ("packages", "exclude_installed_base reboot reboot_timeout_s", Keep),
    ("packages", "repository", Table),
    ("packages.repository", "components keyring name names os pools signed suite type updates", Keep),
    ("packages.repository", "url", Replace("the packages come from the bundle")),

    ("platform", "isolated_namespaces", Keep),
    ("platform", "catalog", Replace("the lab has copies of these components")),
    ("platform", LAYERS, Components),

    ("preflight", "clock_skew_ms ignore max_unreachable", Keep),
    ("preflight", "control_plane_memory_mib worker_memory_mib", Omit(HARDWARE)),
    ("preflight", "free_disk_mib", Replace(HARDWARE)),

    ("registry", "mode port", Keep),
    ("registry", "hosts", Replace(OWN_HOSTS)),
    ("registry", "auth ca_file prefix tokens urls", Omit(SERVICE)),

    ("runtime", "allow_other_runtime cgroup_driver cni_plugins_version containerd_version crictl_version \
        restrict_oom_score_adj runc_version", Keep),
    ("runtime", "containerd_config", Settings),
    ("runtime", "mirrors registries", Omit(SERVICE)),

    ("security", "allow_weak_arguments always_pull_images exempt_namespaces kubelet_certificates pod_security profile", Keep),
    ("security", "access firewall waivers", Table),
    ("security", "audit_log", Keep),
    ("security", "encryption", Replace(OWN_KEY)),
    ("security", "oidc", Omit(SERVICE)),
    ("security", "selinux", Omit("the nodes of the lab have no SELinux")),
    ("security.access", "group namespaces role", Keep),
    ("security.firewall", "mode", Keep),
    ("security.firewall", "allow api_sources node_port_sources ssh_sources", Omit(OWN_NETWORK)),
    ("security.waivers", "item owner reason until", Keep),

    ("tools", "helm_version", Keep),

    ("trust", "allow_older_bundle allow_unsigned_bundle threshold", Keep),
    ("trust", "scan signers", Table),
    ("trust", "approvals approvers operators", Omit(PEOPLE)),
    ("trust", "upstream", Omit(BUILDS)),
    ("trust.scan", "max_database_age_days only_fixed refuse unrated", Keep),
    ("trust.scan", "waivers", Table),
    ("trust.scan.waivers", "artifact id owner reason until", Keep),
    ("trust.signers", "key name", Keep),

    ("upgrade", "canary exempt gate_timeout_s max_unavailable soak_s through wave_within", Keep),
    ("upgrade", "conditions drain pods", Table),
    ("upgrade", "gates", Omit(COMMAND)),
    ("upgrade.conditions", "condition field namespace optional resource timeout_s values when", Keep),
    ("upgrade.drain", "bare_pods finish_s grace_s local_data surge timeout_s unfinished", Keep),
    ("upgrade.pods", "application fate labels owner", Keep),

    ("verify", "image labels skip skip_components timeout_s", Keep),
    ("verify", "outside", Omit(ADDRESS)),
];

/// The decision for a key of a table. The top level is the table "".
pub(super) fn decision(table: &str, key: &str) -> Option<Decision> {
    let has_key = |keys: &str| keys.split_whitespace().any(|own| own == key);
    DECISIONS.iter().find(|(own, keys, _)| *own == table && has_key(keys)).map(|(.., decision)| *decision)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::Value;

    use super::super::changes::below;
    use super::*;
    use crate::inventory::schema;

    /// The keys of the tables that a value of this schema may be or contain, with their schemas.
    fn keys_of(value: &'static Value) -> Vec<(&'static String, &'static Value)> {
        let referenced = value["$ref"].as_str().and_then(|name| schema().pointer(name.trim_start_matches('#')));
        let choices = ["anyOf", "oneOf", "allOf"].into_iter().filter_map(|key| value[key].as_array()).flatten();
        let contained = ["items", "additionalProperties"].into_iter().filter_map(|key| value.get(key));
        let inner = referenced.into_iter().chain(choices).chain(contained).flat_map(keys_of);
        value["properties"].as_object().into_iter().flatten().chain(inner).collect()
    }

    /// Checks the keys of a table and of the tables in it, and adds them to `decided`.
    fn check(table: &str, value: &'static Value, decided: &mut BTreeSet<String>) {
        for (key, value) in keys_of(value) {
            let name = below(table, key);
            match decision(table, key).unwrap_or_else(|| panic!("{name} needs a decision")) {
                Table => check(&name, value, decided),
                Like(other) | EachLike(other) => check(other, value, decided),
                Omit(_) | Replace(_) | Components => {}
                Keep | WithOwnKernel | Settings | Values => {
                    assert!(keys_of(value).is_empty(), "each key of {name} needs its own decision");
                }
            }
            decided.insert(name);
        }
    }

    #[test]
    fn every_key_of_the_schema_has_exactly_one_decision() {
        let mut decided = BTreeSet::new();
        check("", schema(), &mut decided);

        let rows = DECISIONS.iter();
        let mut listed: Vec<String> =
            rows.flat_map(|(table, keys, _)| keys.split_whitespace().map(|key| below(table, key))).collect();
        listed.sort();
        assert_eq!(listed, Vec::from_iter(decided));
    }
}
