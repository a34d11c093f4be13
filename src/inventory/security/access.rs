//! `[[security.access]]`: what groups of people may do on the cluster.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::inventory::addons::charts::Chart;
use crate::inventory::addons::objects_chart::{KUBE_SYSTEM, objects_chart};

/// The name of the releases with the bindings.
pub const ACCESS: &str = "access";

/// `[[security.access]]`: the role of a group. People get the group with `provision kubeconfig --group` or from the
/// identity provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Access {
    /// The name of the group.
    pub group: String,
    /// What its members may do.
    pub role: AccessRole,
    /// The namespaces in which they may do it. They are created when they do not exist. An empty list grants nothing.
    /// Without this key: the whole cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespaces: Option<Vec<String>>,
}

/// A role of Kubernetes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum AccessRole {
    /// Everything.
    ClusterAdmin,
    /// Everything in a namespace, with its roles, but not its quotas.
    NamespaceAdmin,
    /// Read and change workloads, and read Secrets.
    Developer,
    /// Read everything but Secrets.
    Viewer,
}

impl AccessRole {
    /// The name of the ClusterRole that every cluster has.
    fn cluster_role(self) -> &'static str {
        match self {
            Self::ClusterAdmin => "cluster-admin",
            Self::NamespaceAdmin => "admin",
            Self::Developer => "edit",
            Self::Viewer => "view",
        }
    }
}

/// One release with the bindings of each namespace, and one with those of the whole cluster.
pub(in crate::inventory) fn access_charts(access: &[Access]) -> Vec<Chart> {
    let mut bindings: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
    for entry in access {
        if entry.namespaces.is_none() {
            add(bindings.entry(KUBE_SYSTEM).or_default(), binding(entry, "ClusterRoleBinding", None));
        }
        for namespace in entry.namespaces.iter().flatten() {
            add(bindings.entry(namespace).or_default(), binding(entry, "RoleBinding", Some(namespace)));
        }
    }
    bindings.into_iter().map(|(namespace, objects)| objects_chart(ACCESS, namespace, objects)).collect()
}

/// Adds a binding once: helm refuses a release with the same object twice.
fn add(bindings: &mut Vec<Value>, binding: Value) {
    if !bindings.contains(&binding) {
        bindings.push(binding);
    }
}

fn binding(entry: &Access, kind: &str, namespace: Option<&str>) -> Value {
    let role = entry.role.cluster_role();
    // The name of an object must not contain these characters. Identity providers use them in groups.
    let group = entry.group.replace(['/', '%'], "|");
    let mut metadata = json!({ "name": format!("provision:{group}:{role}") });
    if let Some(namespace) = namespace {
        metadata["namespace"] = json!(namespace);
    }
    json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": kind,
        "metadata": metadata,
        "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role },
        "subjects": [{ "apiGroup": "rbac.authorization.k8s.io", "kind": "Group", "name": entry.group }],
    })
}

#[cfg(test)]
mod tests {
    use crate::inventory::parse;

    fn read(access: &str) -> Result<Vec<String>, String> {
        let text = format!(
            "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"haproxy\"\n{access}\n\
             [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.11\"\nrole = \"both\"\n"
        );
        let loaded = parse(&text)
            .map_err(|all| all.iter().map(|d| format!("{}: {}\n", d.message, d.help)).collect::<String>())?;
        let charts = loaded.inventory.charts.iter();
        Ok(charts.map(|c| format!("{}/{}: {}", c.namespace, c.name, c.values_texts().concat())).collect())
    }

    #[test]
    fn access_entries_become_one_release_of_role_bindings_per_namespace() {
        let all = read(
            "[[security.access]]\ngroup = \"sre\"\nrole = \"cluster-admin\"\n\
             [[security.access]]\ngroup = \"shop\"\nrole = \"developer\"\nnamespaces = [\"shop\", \"test\"]\n\
             [[security.access]]\ngroup = \"/idp/audit\"\nrole = \"viewer\"\n\
             [[security.access]]\ngroup = \"/idp/audit\"\nrole = \"viewer\"\n",
        )
        .unwrap_or_else(|e| panic!("{e}"));
        let [whole, shop, test] = all.as_slice() else { panic!("{all:?}") };
        assert!(
            whole.starts_with("kube-system/access: ") && whole.matches("ClusterRoleBinding").count() == 2,
            "{whole}"
        );
        assert!(whole.contains("provision:sre:cluster-admin") && whole.contains("\"name\":\"view\""), "{whole}");
        assert!(whole.contains("provision:|idp|audit:view") && whole.contains("\"name\":\"/idp/audit\""), "{whole}");
        for (release, namespace) in [(shop, "shop"), (test, "test")] {
            assert!(release.starts_with(&format!("{namespace}/access: ")), "{release}");
            assert!(release.contains("\"kind\":\"RoleBinding\"") && release.contains("\"name\":\"edit\""), "{release}");
        }
    }

    #[test]
    fn empty_list_of_namespaces_grants_nothing() {
        for role in ["namespace-admin", "cluster-admin"] {
            assert_eq!(
                read(&format!("[[security.access]]\ngroup = 'a'\nrole = '{role}'\nnamespaces = []")),
                Ok(Vec::new())
            );
        }
    }

    #[test]
    fn access_entry_with_system_group_or_namespaced_cluster_admin_is_refused() {
        for (entry, wanted) in [
            ("group = \"a\"\nrole = \"cluster-admin\"\nnamespaces = [\"shop\"]", "use \"namespace-admin\""),
            ("group = \"system:authenticated\"\nrole = \"viewer\"", "is a group of Kubernetes itself"),
            ("group = \"\"\nrole = \"viewer\"", "the group has no name"),
            ("group = \"a\"\nrole = \"viewer\"\nnamespaces = [\"A_b\"]", "is not the name of a namespace"),
            (
                "group = \"a\"\nrole = \"root\"",
                "one of \"cluster-admin\", \"namespace-admin\", \"developer\", \"viewer\"",
            ),
        ] {
            let said = read(&format!("[[security.access]]\n{entry}\n")).err().unwrap_or_default();
            assert!(said.contains(wanted), "{entry}: {said}");
        }
    }
}
