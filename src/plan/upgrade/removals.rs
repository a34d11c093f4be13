//! Flags, feature gates, admission plugins and APIs that a later version of Kubernetes does not have any more. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::core::error::Result;
use crate::core::kubernetes::{Component, locked_between, table};
use crate::core::refusal::{Refusal, listed};
use crate::core::version::KubeVersion;
use crate::inventory::Inventory;

/// The documentation of feature gates and their stages.
const GATES: &str = "https://kubernetes.io/docs/reference/command-line-tools-reference/feature-gates/";

/// A flag that the inventory sets for a component.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct FlagInUse {
    /// The component.
    pub component: Component,
    /// The flag, without its leading dashes.
    pub flag: String,
}

/// A feature gate that the inventory sets for a component.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct GateInUse {
    /// The component.
    pub component: Component,
    /// The name of the gate.
    pub gate: String,
    /// Its value.
    pub on: bool,
}

/// What a cluster uses and a later version of Kubernetes may not have any more.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct InUse {
    /// The flags.
    pub flags: BTreeSet<FlagInUse>,
    /// The feature gates.
    pub gates: BTreeSet<GateInUse>,
    /// The admission plugins that the API server enables or disables.
    pub admission_plugins: BTreeSet<String>,
}

impl InUse {
    /// What the inventory sets.
    #[must_use]
    pub fn of(inv: &Inventory) -> Self {
        let mut used = Self::default();
        let kubelets = || std::iter::once(&inv.kubelet).chain(inv.pools.values().map(|pool| &pool.kubelet));
        let of_control_planes = [
            (Component::KubeApiserver, &inv.apiserver.extra_args),
            (Component::KubeControllerManager, &inv.controller_manager.extra_args),
            (Component::KubeScheduler, &inv.scheduler.extra_args),
        ];
        for (component, args) in
            of_control_planes.into_iter().chain(kubelets().map(|own| (Component::Kubelet, &own.extra_args)))
        {
            for (flag, value) in args {
                used.flags.insert(FlagInUse { component, flag: flag.clone() });
                match flag.as_str() {
                    "feature-gates" => used.gates.extend(gates(component, value)),
                    "enable-admission-plugins" | "disable-admission-plugins" => {
                        used.admission_plugins.extend(value.split(',').map(|p| p.trim().to_owned()));
                    }
                    _ => {}
                }
            }
        }
        let configs = kubelets().map(|own| (Component::Kubelet, &own.config));
        for (component, config) in configs.chain([(Component::KubeProxy, &inv.kube_proxy.config)]) {
            let set = config.get("featureGates").and_then(Value::as_object).into_iter().flatten();
            let set = set.filter_map(|(gate, on)| Some(GateInUse { component, gate: gate.clone(), on: on.as_bool()? }));
            used.gates.extend(set);
        }
        used
    }
}

/// Reads text such as `A=true,B=false`.
fn gates(component: Component, text: &str) -> impl Iterator<Item = GateInUse> {
    text.split(',').filter_map(move |one| {
        let (gate, on) = one.split_once('=')?;
        Some(GateInUse { component, gate: gate.trim().to_owned(), on: on.trim().eq_ignore_ascii_case("true") })
    })
}

/// The parts of `in_use` that version `from` of Kubernetes has and version `to` does not have, or has with a locked
/// value.
///
/// # Errors
/// The table in the program is invalid. A test excludes that.
pub fn dropped(from: KubeVersion, to: KubeVersion, in_use: &InUse) -> Result<Vec<Refusal>> {
    let table = table()?;
    let between = |minor: u32| from.minor < minor && minor <= to.minor;
    let mut found = Vec::new();
    for gone in table.flag.iter().filter(|g| between(g.minor)) {
        let used =
            in_use.flags.iter().filter(|f| gone.components.contains(&f.component) && gone.names.contains(&f.flag));
        for (component, flags) in by_component(used.map(|f| (f.component, format!("--{}", f.flag)))) {
            found.push(Refusal::new(
                format!("{component} 1.{} has no {flags} any more", gone.minor),
                format!("remove it from {}.extra_args; see {}", component.table(), gone.source),
            ));
        }
    }
    for gone in table.gate.iter().filter(|g| between(g.minor)) {
        let used = in_use.gates.iter().filter(|g| gone.names.contains(&g.gate));
        for (component, gates) in by_component(used.map(|g| (g.component, g.gate.clone()))) {
            found.push(Refusal::new(
                format!("{component} 1.{} does not have the feature gate {gates} any more", gone.minor),
                format!("remove it from [{}]; see {}", component.table(), gone.source),
            ));
        }
    }
    let mut locked: BTreeMap<(u32, bool), Vec<&GateInUse>> = BTreeMap::new();
    for used in &in_use.gates {
        if let Some((minor, to)) = locked_between(from.minor, to.minor, &used.gate)?
            && used.on != to
        {
            locked.entry((minor, to)).or_default().push(used);
        }
    }
    for ((minor, to), used) in locked {
        for (component, gates) in by_component(used.into_iter().map(|g| (g.component, g.gate.clone()))) {
            let off = !to;
            found.push(Refusal::new(
                format!("{component} 1.{minor} does not start with the feature gate {gates} set to {off}"),
                format!("remove it from [{}]; see {GATES}", component.table()),
            ));
        }
    }
    for gone in table.admission.iter().filter(|g| between(g.minor)) {
        for plugin in gone.names.iter().filter(|n| in_use.admission_plugins.contains(*n)) {
            found.push(Refusal::new(
                format!("kube-apiserver 1.{} has no admission plugin {plugin} any more", gone.minor),
                format!("remove it from apiserver.extra_args; see {}", gone.source),
            ));
        }
    }
    Ok(found)
}

/// The names of each component, as one text.
fn by_component(used: impl Iterator<Item = (Component, String)>) -> BTreeMap<Component, String> {
    let mut all: BTreeMap<Component, Vec<String>> = BTreeMap::new();
    for (component, name) in used {
        all.entry(component).or_default().push(name);
    }
    all.into_iter().map(|(component, names)| (component, listed(names.iter().map(String::as_str)))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn v(minor: u32) -> KubeVersion {
        KubeVersion { major: 1, minor, patch: 0 }
    }
    fn reasons(from: u32, to: u32, used: &InUse) -> Vec<String> {
        let found = dropped(v(from), v(to), used).unwrap_or_else(|e| panic!("{e}"));
        assert!(found.iter().all(|r| r.way_out.contains("see https://")), "{found:?}");
        found.into_iter().map(|r| r.reason).collect()
    }

    #[test]
    fn settings_removed_by_new_kubernetes_version_are_reported() {
        let text = format!(
            "{}\n{}",
            include_str!("../../../tests/data/inventory/valid/smallest.toml"),
            r#"
                [apiserver.extra_args]
                logtostderr = "true"
                cloud-provider = "external"
                feature-gates = "KMSv2=true, NodeSwap=false,AllAlpha=false"
                enable-admission-plugins = "NodeRestriction,PodSecurityPolicy"
                [kubelet.extra_args]
                pod-infra-container-image = "registry.k8s.io/pause:3.10"
                containerd = "/run/containerd/containerd.sock"
                [kubelet.config.featureGates]
                AppArmor = true
                [kube_proxy.config.featureGates]
                NFTablesProxyMode = false
            "#
        );
        let inv: Inventory = toml::from_str(&text).unwrap_or_else(|e| panic!("{e}"));
        let used = InUse::of(&inv);
        assert_eq!(reasons(24, 25, &used), ["kube-apiserver 1.25 has no admission plugin PodSecurityPolicy any more"]);
        assert_eq!(reasons(25, 26, &used), ["kube-apiserver 1.26 has no --logtostderr any more"]);
        assert_eq!(reasons(31, 32, &used), ["kube-apiserver 1.32 does not have the feature gate KMSv2 any more"]);
        assert_eq!(
            reasons(32, 33, &used),
            [
                "kube-apiserver 1.33 has no --cloud-provider any more",
                "kubelet 1.33 does not have the feature gate AppArmor any more",
                "kube-proxy 1.33 does not start with the feature gate NFTablesProxyMode set to false"
            ]
        );
        assert_eq!(
            reasons(33, 34, &used),
            ["kube-apiserver 1.34 does not start with the feature gate NodeSwap set to false"]
        );
        assert_eq!(reasons(34, 35, &used), ["kubelet 1.35 has no --pod-infra-container-image any more"]);
        assert_eq!(reasons(36, 37, &used), ["kubelet 1.37 has no --containerd any more"]);
        // A new patch release of the same minor version removes nothing.
        assert_eq!(reasons(33, 33, &used), [""; 0]);
    }
}
