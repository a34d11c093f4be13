//! The versions that a host and its cluster run, and how far an upgrade has come.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

use super::control_plane::cluster::{COMPONENTS, node_object, node_objects};
use crate::cluster::api::{Pod, items, pods_of_node};
use crate::cluster::kubeadm::{CORDONED_BY, ImmutableSettings, KeptArguments, NodeObject, UPGRADING_TO};
use crate::core::error::Result;
use crate::core::version::KubeVersion;
use crate::host::{Answer, Probe, Query};

/// The answer of the upgrade probe.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct UpgradeState {
    /// The version of the last successful `kubeadm upgrade` on this host.
    pub mark: Option<String>,
    /// Whether `kubeadm upgrade` runs now.
    pub running: bool,
    /// The image tags of the control plane's static pods, by component.
    pub components: BTreeMap<String, String>,
    /// The image tag of etcd's static pod.
    pub etcd: Option<String>,
    /// Whether its API server has an encryption configuration.
    #[serde(skip)]
    pub has_encryption: bool,
    /// Whether its API server writes an audit log.
    #[serde(skip)]
    pub has_audit_log: bool,
    /// The version in the cluster's own configuration. `None` when this host could not read it.
    pub configured: Option<String>,
    /// The settings that a running cluster keeps. `None` when this host could not read them.
    #[serde(default)]
    pub immutable: Option<ImmutableSettings>,
    /// The arguments that it keeps too.
    #[serde(skip)]
    pub kept_arguments: Option<KeptArguments>,
    /// Whether this host could read the configuration of the cluster, and the versions of kube-proxy and CoreDNS.
    #[serde(default)]
    pub addons_read: bool,
    /// The image tag of kube-proxy. `None` when the cluster has no kube-proxy.
    pub proxy: Option<String>,
    /// The image tag of CoreDNS. `None` when the cluster has no CoreDNS with the name that kubeadm uses.
    #[serde(default)]
    pub coredns: Option<String>,
}

impl UpgradeState {
    /// Whether the host has the static pod of an API server.
    #[must_use]
    pub fn has_api_server(&self) -> bool {
        self.components.contains_key("kube-apiserver")
    }

    /// Whether all static pods of a control plane have this version.
    #[must_use]
    pub fn components_are(&self, version: &str) -> bool {
        COMPONENTS.iter().all(|c| self.components.get(*c).is_some_and(|v| v == version))
    }

    /// Whether the addons of the cluster have these versions. `None` accepts any version, and so does an addon that the
    /// cluster does not have.
    #[must_use]
    pub fn addons_are(&self, proxy: Option<&str>, coredns: Option<&str>) -> bool {
        let same = |have: &Option<String>, wanted: Option<&str>| {
            have.as_deref().zip(wanted).is_none_or(|(have, wanted)| have == wanted)
        };
        self.addons_read && same(&self.proxy, proxy) && same(&self.coredns, coredns)
    }
}

/// The probe for the versions that a host runs.
#[must_use]
pub fn upgrade_probe() -> Probe {
    Query::Upgrade.probe(&[])
}

/// Reads the answer to [`upgrade_probe`].
pub fn upgrade_state(answer: &Answer) -> Result<UpgradeState> {
    let fields = answer.fields()?;
    let configuration = fields.optional("cluster").and_then(|text| String::from_utf8(STANDARD.decode(text).ok()?).ok());
    Ok(UpgradeState {
        mark: Some(fields.text("mark")?.to_owned()).filter(|mark| !mark.is_empty()),
        running: fields.has("running", "yes"),
        etcd: fields.optional("etcd"),
        components: COMPONENTS.iter().filter_map(|c| Some(((*c).to_owned(), fields.optional(c)?))).collect(),
        has_encryption: fields.has("encryption", "yes"),
        has_audit_log: fields.has("audit", "yes"),
        configured: fields.optional("configured"),
        immutable: configuration.as_deref().and_then(ImmutableSettings::read),
        kept_arguments: configuration.as_deref().and_then(KeptArguments::read),
        addons_read: fields.has("addons", "read"),
        proxy: fields.optional("proxy"),
        coredns: fields.optional("coredns"),
    })
}

/// Since this minor version, kubeadm upgrades kube-proxy and CoreDNS with the last control plane and not with the
/// first: `UnupgradedControlPlaneInstances` in cmd/kubeadm/app/phases/upgrade/postupgrade.go of kubernetes/kubernetes.
const ADDONS_LAST_SINCE: u32 = 28;

/// Whether kubeadm of `version` upgrades kube-proxy and CoreDNS with the first control plane. A version that cannot be
/// read counts as a current one.
fn addons_come_first(version: &str) -> bool {
    plain_version(version).trim_start_matches('v').parse::<KubeVersion>().is_ok_and(|v| v.minor < ADDONS_LAST_SINCE)
}

/// Whether `kubeadm upgrade` has nothing left to do on the host. The addons count only where kubeadm upgrades them with
/// the first control plane. Otherwise [`UpgradeState::addons_are`] checks them after the last one.
pub(crate) fn is_upgraded(answer: &Answer, version: &str, first: bool, control_plane: bool) -> bool {
    let Ok(state) = upgrade_state(answer) else { return false };
    !state.running
        && state.mark.as_deref() == Some(version)
        && (!control_plane || state.components_are(version))
        && (!first
            || (state.configured.as_deref() == Some(version)
                && (!addons_come_first(version) || state.addons_are(Some(version), None))))
}

/// The version without its build metadata: `v1.36.2` for `v1.36.2+vendor`.
#[must_use]
pub fn plain_version(version: &str) -> &str {
    version.split('+').next().unwrap_or(version)
}

/// Whether provision has started to upgrade the node and not finished.
#[must_use]
pub fn is_marked(node: &NodeObject) -> bool {
    node.marks.contains_key(UPGRADING_TO) || node.marks.contains_key(CORDONED_BY)
}

/// The probe for the pods of a node, on a control plane.
pub(crate) fn pods_probe(node: &str) -> Probe {
    pods_of_node(node).probe()
}

/// The pods that a drain evicts, as `namespace/name`.
pub(crate) fn movable_pods(answer: &Answer) -> Result<Vec<String>> {
    Ok(items::<Pod>(answer)?.iter().filter(|pod| pod.is_evicted()).map(Pod::full_name).collect())
}

/// The probe whether a complete snapshot exists that was created within the last hour.
pub(crate) fn snapshot_probe(path: &str) -> Probe {
    Query::Snapshot.probe(&[path])
}

pub(crate) fn is_cordoned(answer: &Answer, name: &str, version: &str) -> bool {
    node_object(answer, name)
        .is_some_and(|n| n.unschedulable && n.marks.get(UPGRADING_TO).is_some_and(|v| v == version))
}

pub(crate) fn is_at_version(answer: &Answer, name: &str, version: &str) -> bool {
    node_object(answer, name).is_some_and(|n| n.ready && plain_version(&n.kubelet_version) == version)
}

/// Whether the node is not cordoned by provision. With `ends`, its upgrade must have ended too.
pub(crate) fn is_released(answer: &Answer, name: &str, ends: bool) -> bool {
    let under_way = |n: &NodeObject| ends && n.marks.contains_key(UPGRADING_TO);
    node_object(answer, name).is_some_and(|n| !n.marks.contains_key(CORDONED_BY) && !under_way(&n))
}

/// Whether the upgrade of each of these nodes has ended.
pub(crate) fn are_through(answer: &Answer, names: &[String]) -> bool {
    let Ok(nodes) = node_objects(answer) else { return false };
    names.iter().all(|name| nodes.iter().any(|node| node.name == *name && !node.marks.contains_key(UPGRADING_TO)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell_answer(stdout: &str) -> Answer {
        Answer::Shell { code: 0, stdout: stdout.into(), stderr: String::new() }
    }

    fn state(text: &str) -> UpgradeState {
        upgrade_state(&shell_answer(&format!("mark=v2\n{text}"))).unwrap_or_else(|e| panic!("{e}"))
    }

    #[test]
    fn upgrade_is_complete_only_when_all_components_have_the_new_version() {
        for version in ["v1.20.5", "v1.27.16", "v1.28.0", "v1.36.3"] {
            let late = matches!(version, "v1.28.0" | "v1.36.3");
            let all = format!(
                "mark={version}\nkube-apiserver={version}\nkube-controller-manager={version}\n\
                 kube-scheduler={version}\nconfigured={version}\naddons=read\nproxy={version}\n"
            );
            assert!(is_upgraded(&shell_answer(&all), version, true, true));
            for line in all.lines() {
                let old = all.replace(line, &line.replace(version, "v1.19.0").replace("=read", "="));
                // Since 1.28 kubeadm does not upgrade the addons before the last control plane.
                let addon = line.starts_with("proxy") || line.starts_with("addons");
                assert_eq!(is_upgraded(&shell_answer(&old), version, true, true), addon && late, "{version} {line}");
                let gone = all.replace(&format!("{line}\n"), "");
                // A cluster may have no kube-proxy.
                let may_lack = line.starts_with("proxy") || line.starts_with("addons") && late;
                assert_eq!(is_upgraded(&shell_answer(&gone), version, true, true), may_lack, "{version} {line}");
            }
            assert!(!is_upgraded(&shell_answer(&format!("{all}running=yes\n")), version, true, true));
        }
        assert!(is_upgraded(&shell_answer("mark=v2\n"), "v2", false, false));
        assert!(!is_upgraded(&shell_answer("mark=v2\n"), "v2", false, true));
        assert!(!is_upgraded(&Answer::Absent, "v2", false, false));
    }

    #[test]
    fn addons_match_wanted_versions_only_when_their_state_was_read() {
        let are = |text: &str| state(text).addons_are(Some("v1.36.3"), Some("v1.13.1"));
        assert!(are("addons=read\nproxy=v1.36.3\ncoredns=v1.13.1\n"));
        assert!(are("addons=read\n"), "a cluster may have neither");
        for not in [
            "",
            "proxy=v1.36.3\ncoredns=v1.13.1\n",
            "addons=read\nproxy=v1.35.6\ncoredns=v1.13.1\n",
            "addons=read\nproxy=v1.36.3\ncoredns=v1.12.4\n",
        ] {
            assert!(!are(not), "{not}");
        }
        assert!(state("addons=read\nproxy=v1\ncoredns=v2\n").addons_are(None, None));
    }

    #[test]
    fn cluster_configuration_is_read_from_upgrade_probe() {
        let kept = STANDARD.encode("networking:\n  dnsDomain: site.local\n");
        let found = state(&format!("cluster={kept}\n")).immutable;
        assert_eq!(found.and_then(|f| f.domain).as_deref(), Some("site.local"));
        for nothing in ["", "cluster=\n", "cluster=###\n"] {
            assert_eq!(state(nothing).immutable, None, "{nothing}");
        }
    }

    #[test]
    fn node_is_cordoned_or_released_according_to_upgrade_annotations() {
        let item = |unschedulable: bool, marks: &str| {
            shell_answer(&format!(
                r#"{{"items":[{{"metadata":{{"name":"w1","annotations":{{"other/x":"1"{marks}}}}},
                "spec":{{"unschedulable":{unschedulable}}},
                "status":{{"conditions":[{{"type":"Ready","status":"True"}}],"nodeInfo":{{"kubeletVersion":"v2+x"}}}}}}]}}"#
            ))
        };
        let (to, by) = (r#","provision.dev/upgrading-to":"v2""#, r#","provision.dev/cordoned-by":"upgrade""#);
        assert!(is_cordoned(&item(true, to), "w1", "v2") && !is_cordoned(&item(true, to), "w1", "v3"));
        assert!(!is_cordoned(&item(true, ""), "w1", "v2") && !is_cordoned(&item(false, to), "w1", "v2"));
        assert!(is_released(&item(true, ""), "w1", true), "a node that others cordoned is theirs");
        assert!(is_released(&item(false, to), "w1", false) && !is_released(&item(false, to), "w1", true));
        assert!(!is_released(&item(true, by), "w1", false));
        assert!(is_at_version(&item(false, ""), "w1", "v2") && !is_at_version(&item(false, ""), "w2", "v2"));
        assert!(are_through(&item(false, ""), &["w1".into()]) && !are_through(&item(false, to), &["w1".into()]));
        assert!(!are_through(&Answer::Absent, &["w1".into()]));
    }
}
