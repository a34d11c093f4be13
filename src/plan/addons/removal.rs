//! The plan that removes a Helm release. Pure.

use crate::action::{self, Action};
use crate::cluster::state::addons::removal::{Objects, ReleaseName};
use crate::core::PhaseId;
use crate::core::error::{Error, Result};
use crate::inventory::{ACCESS, ISOLATION, Inventory, NODE_LOCAL_DNS, RUNTIME_CLASSES, catalog};
use crate::plan::model::{Plan, Step};
use crate::plan::network::pod_network::PodNetwork;

/// How long helm waits until the objects are deleted, in seconds.
const TIMEOUT_S: u64 = 600;

/// Plans the removal of a release through the control plane `host`. `found` is the output of the release's probe with its
/// objects, and `networks` are the records of the control planes that have one.
/// `None` when the cluster has no such release.
///
/// Errors (`Refused`): the inventory lists the release, it is or may be the pod network, or provision did not install it.
pub fn release_removal_plan(
    inv: &Inventory,
    host: &str,
    release: &ReleaseName,
    found: &str,
    networks: &[PodNetwork],
) -> Result<Option<Plan>> {
    let refused =
        |why: &str, hint: &str| Err(Error::refused(format!("release {release} is not removed: {why}")).hint(hint));
    if inv.charts.iter().any(|chart| chart.namespace == release.namespace && chart.name == release.name) {
        let hint =
            "remove its entry from [[charts]], [platform] or [[security.access]] first: `apply` would install it again";
        return refused("the inventory lists it", hint);
    }
    let manifest = match found.split_once('\n') {
        Some(("absent", _)) => return Ok(None),
        Some(("ours", manifest)) => manifest,
        Some(("other", _)) => return refused("provision did not install it", "remove it with `helm uninstall`"),
        _ => return refused("the answer of the control plane cannot be read", "run the command again"),
    };
    if is_pod_network(release, networks) {
        return refused(
            "it is the pod network, which every pod needs",
            "install a new cluster for another pod network",
        );
    }
    let objects = Objects::read(manifest, release)?;
    let is_recorded = networks.iter().any(|network| network.releases.is_some());
    if !is_recorded && objects.may_be_pod_network() {
        return refused(
            "its pods use the network of their hosts, and no control plane records which release is the pod network",
            "if `platform.cni` names the pod network, run `provision apply`, which records it; otherwise check that this \
             release is not the pod network, and remove it with `helm uninstall`",
        );
    }
    let data: String = objects.data(release).into_iter().map(|line| line + "\n").collect();
    let uninstall =
        Action::UninstallRelease(action::UninstallRelease { release: release.clone(), timeout_s: TIMEOUT_S });
    let what = format!("uninstall-{}.{}", release.namespace, release.name);
    let mut step = Step::new(PhaseId::Addons, host, &what, uninstall, "the inventory no longer lists it");
    step.diff = Some(if data.is_empty() {
        "it has no volumes, Secrets, namespaces or custom resources\n".into()
    } else {
        data
    });
    Ok(Some(Plan::of(&inv.cluster.name, vec![step])))
}

/// The step that removes a release, as `namespace/name`, which only a key of the inventory installs and which has no data.
#[must_use]
pub fn own_removal(host: &str, release: &str) -> Option<Step> {
    let release: ReleaseName = release.parse().ok()?;
    let is_own = match release.name.as_str() {
        ACCESS | ISOLATION => true,
        RUNTIME_CLASSES | NODE_LOCAL_DNS => release.namespace == "kube-system",
        _ => false,
    };
    let what = format!("uninstall-{}.{}", release.namespace, release.name);
    let uninstall = Action::UninstallRelease(action::UninstallRelease { release, timeout_s: TIMEOUT_S });
    is_own.then(|| Step::new(PhaseId::Addons, host, &what, uninstall, "the inventory no longer has its key"))
}

/// Only the record names a component of the user's own catalogue that the inventory no longer lists.
fn is_pod_network(release: &ReleaseName, records: &[PodNetwork]) -> bool {
    let mut networks = catalog().iter().filter(|entry| entry.layer == "cni" && entry.namespace == release.namespace);
    records.iter().flat_map(|record| record.releases.iter().flatten()).any(|recorded| recorded == release)
        || networks.any(|entry| entry.releases().any(|name| name == release.name))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    #[test]
    fn only_a_release_of_provision_that_the_inventory_does_not_list_is_removed() {
        let inv = crate::inventory::parse(include_str!("../../../inventories/charts.toml")).unwrap().inventory;
        let releases = Some(vec!["net/own-operator".parse().unwrap()]);
        let network = &[PodNetwork { name: "own".into(), releases }];
        let plan =
            |release: &str, found: &str| release_removal_plan(&inv, "cp1", &release.parse().unwrap(), found, network);
        for (release, found, why) in [
            ("hello/hello", "ours\n", "the inventory lists it"),
            ("shop/web", "other\n", "did not install it"),
            ("shop/web", "", "cannot be read"),
            ("kube-system/cilium", "ours\n", "the pod network"),
            ("net/own-operator", "ours\n", "the pod network"),
        ] {
            assert!(plan(release, found).unwrap_err().to_string().contains(why), "{release}");
        }
        assert_eq!(plan("shop/web", "absent\n").unwrap(), None);
        let removal =
            plan("shop/web", "ours\nkind: PersistentVolumeClaim\nmetadata: { name: files }\n").unwrap().unwrap();
        let text = crate::plan::render(&removal, false);
        assert!(text.contains("DELETES: the volume claim shop/files") && text.contains("REMOVES a release"), "{text}");
    }

    #[test]
    fn without_a_record_only_a_release_that_cannot_be_the_pod_network_is_removed() {
        let inv = crate::inventory::parse(include_str!("../../../inventories/charts.toml")).unwrap().inventory;
        let record = |releases| vec![PodNetwork { name: "own".into(), releases }];
        for (pod, is_ordinary) in
            [("hostNetwork: true", false), ("volumes: [{ hostPath: { path: /opt/cni/bin } }]", false), ("", true)]
        {
            let found = format!("ours\n{{ kind: DaemonSet, spec: {{ template: {{ spec: {{ {pod} }} }} }} }}");
            for (networks, knows) in [(Vec::new(), false), (record(None), false), (record(Some(Vec::new())), true)] {
                let plan = release_removal_plan(&inv, "cp1", &"net/a".parse().unwrap(), &found, &networks);
                assert_eq!(plan.is_ok(), knows || is_ordinary, "{pod} {networks:?}");
            }
        }
    }
}
