//! The feature gates of each minor version: `bundles/gates.toml`, and the removed ones of `bundles/removals.toml`, both
//! embedded. Pure.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

use super::component::Component;
use super::removals::table;
use crate::core::error::{Error, Result};
use crate::core::nearest::nearest;

/// Gates that switch all gates of a stage: component-base/featuregate.
const OF_ALL: [&str; 2] = ["AllAlpha", "AllBeta"];

/// Gates that one component does not have although the others do. Source: the `--help` of the five components of
/// 1.36.3.
const NOT_IN: [(Component, &str); 1] = [(Component::KubeScheduler, "ControllerManagerReleaseLeaderElectionLockOnExit")];

/// The gates of kubeadm itself, each with the first minor version without it, and the first one in which it is locked
/// to true: `InitFeatureGates` in cmd/kubeadm/app/features/features.go of 1.35 to 1.37.
const KUBEADM: [(&str, Option<u32>, Option<u32>); 4] = [
    ("ControlPlaneKubeletLocalMode", Some(36), Some(35)),
    ("NodeLocalCRISocket", Some(37), Some(36)),
    ("PublicKeysECDSA", Some(37), None),
    ("RootlessControlPlane", None, None),
];

/// Why a component does not start with a feature gate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GateFault {
    /// No table has this gate.
    Unknown {
        /// A gate of this minor version with a similar name.
        near: Option<String>,
        /// Whether the table has every gate of this minor version. If not, the gate may exist.
        certain: bool,
    },
    /// Only later versions have the gate.
    NotYet {
        /// The first minor version with the gate.
        from: u32,
        /// Whether the table has every gate of this minor version.
        certain: bool,
    },
    /// The gate was removed.
    Gone {
        /// The first minor version without the gate.
        since: u32,
        /// The source of this information.
        source: String,
    },
    /// The gate is locked to one value.
    Locked {
        /// The only value.
        to: bool,
        /// The first minor version with the lock.
        since: u32,
    },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Raw {
    complete: Vec<u32>,
    gates: BTreeMap<String, String>,
}

/// The state of a gate since a minor version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Spec {
    minor: u32,
    on: bool,
    locked: bool,
}

struct Gates {
    complete: Vec<u32>,
    gates: BTreeMap<String, Vec<Spec>>,
}

static GATES: LazyLock<std::result::Result<Gates, String>> =
    LazyLock::new(|| read(include_str!("../../../bundles/gates.toml")));

fn read(text: &str) -> std::result::Result<Gates, String> {
    let raw: Raw = toml::from_str(text).map_err(|e| e.to_string())?;
    let gates = raw.gates.into_iter().map(|(name, history)| {
        let specs: Option<Vec<Spec>> = history.split("; ").map(spec).collect();
        specs.map(|s| (name.clone(), s)).ok_or_else(|| format!("{name}: {history}"))
    });
    Ok(Gates { complete: raw.complete, gates: gates.collect::<std::result::Result<_, _>>()? })
}

/// Reads text such as `36 ga on locked`.
fn spec(text: &str) -> Option<Spec> {
    let words: Vec<&str> = text.split(' ').collect();
    let (minor, stage, value, locked) = match words[..] {
        [minor, stage, value] => (minor, stage, value, false),
        [minor, stage, value, "locked"] => (minor, stage, value, true),
        _ => return None,
    };
    let on = match value {
        "on" => true,
        "off" => false,
        _ => return None,
    };
    matches!(stage, "alpha" | "beta" | "ga" | "deprecated").then_some(())?;
    Some(Spec { minor: minor.parse().ok()?, on, locked })
}

fn gates() -> Result<&'static Gates> {
    GATES.as_ref().map_err(|e| Error::failed(format!("failed to read bundles/gates.toml: {e}")))
}

/// Why the component of version 1.`minor` does not start with this gate set to `on`. `None` when it does.
///
/// # Errors
/// A table in the program is invalid. A test excludes that.
pub fn gate_fault(component: Component, minor: u32, gate: &str, on: bool) -> Result<Option<GateFault>> {
    if OF_ALL.contains(&gate) {
        return Ok(None);
    }
    let (known, removed) = (gates()?, &table()?.gate);
    let certain = known.complete.contains(&minor);
    if NOT_IN.contains(&(component, gate)) {
        return Ok(Some(GateFault::Unknown { near: None, certain }));
    }
    let gone_at = |name: &str| removed.iter().find(|g| g.names.iter().any(|n| n == name));
    if let Some(gone) = gone_at(gate) {
        if gone.minor <= minor {
            return Ok(Some(GateFault::Gone { since: gone.minor, source: gone.source.clone() }));
        }
        if !known.gates.contains_key(gate) {
            // No table says since when this gate exists, or whether it is locked.
            return Ok(None);
        }
    }
    let Some(history) = known.gates.get(gate) else {
        let names: Vec<&str> = known
            .gates
            .iter()
            .filter(|(name, h)| h.iter().any(|s| s.minor <= minor) && gone_at(name).is_none_or(|g| g.minor > minor))
            .map(|(name, _)| name.as_str())
            .collect();
        return Ok(Some(GateFault::Unknown { near: nearest(gate, &names).map(str::to_owned), certain }));
    };
    let now = history.iter().rev().find(|s| s.minor <= minor);
    Ok(match (now, history.first()) {
        (None, Some(first)) => Some(GateFault::NotYet { from: first.minor, certain }),
        (Some(spec), _) if spec.locked && spec.on != on => {
            let since = history.iter().find(|s| s.locked).map_or(minor, |s| s.minor);
            Some(GateFault::Locked { to: spec.on, since })
        }
        _ => None,
    })
}

/// The minor version after `from`, and not after `to`, that locks the gate, and the only value since then.
///
/// # Errors
/// The table in the program is invalid.
pub fn locked_between(from: u32, to: u32, gate: &str) -> Result<Option<(u32, bool)>> {
    let history = gates()?.gates.get(gate);
    let locked = history.into_iter().flatten().find(|s| s.locked);
    Ok(locked.filter(|s| from < s.minor && s.minor <= to).map(|s| (s.minor, s.on)))
}

/// The same as [`gate_fault`] for a gate of kubeadm itself. `None` also for minor versions that the table does not
/// have.
///
/// # Errors
/// The table in the program is invalid.
pub fn kubeadm_gate_fault(minor: u32, gate: &str, on: bool) -> Result<Option<GateFault>> {
    if !gates()?.complete.contains(&minor) {
        return Ok(None);
    }
    let source = "https://github.com/kubernetes/kubernetes/blob/master/cmd/kubeadm/app/features/features.go";
    let Some((_, gone, locked)) = KUBEADM.iter().find(|(name, ..)| *name == gate) else {
        let names: Vec<&str> =
            KUBEADM.iter().filter(|k| k.1.is_none_or(|g| g > minor)).map(|(name, ..)| *name).collect();
        return Ok(Some(GateFault::Unknown { near: nearest(gate, &names).map(str::to_owned), certain: true }));
    };
    Ok(match (*gone, *locked) {
        (Some(since), _) if since <= minor => Some(GateFault::Gone { since, source: source.into() }),
        (_, Some(since)) if since <= minor && !on => Some(GateFault::Locked { to: true, since }),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault(minor: u32, gate: &str, on: bool) -> Option<GateFault> {
        gate_fault(Component::KubeApiserver, minor, gate, on).unwrap_or_else(|e| panic!("{e}"))
    }

    #[test]
    fn feature_gate_table_is_consistent() {
        let known = gates().unwrap_or_else(|e| panic!("{e}"));
        assert!(known.gates.len() > 240, "{}", known.gates.len());
        for (name, history) in &known.gates {
            assert!(!history.is_empty() && history.windows(2).all(|w| w[0].minor < w[1].minor), "{name}");
            // A lock remains until the gate is removed, always with the same value.
            let locked = history.iter().position(|s| s.locked);
            assert!(locked.is_none_or(|at| history[at..].iter().all(|s| s.locked && s.on == history[at].on)), "{name}");
        }
        for gone in &table().unwrap_or_else(|e| panic!("{e}")).gate {
            for name in &gone.names {
                // The table has a removed gate exactly when it has a complete minor version before the removal.
                let has = known.gates.contains_key(name);
                assert_eq!(has, known.complete.iter().any(|c| *c < gone.minor), "{name} {}", gone.minor);
            }
        }
    }

    /// A kube-apiserver 1.36.3 did not start with any of these settings.
    #[test]
    fn locked_gates_of_kube_apiserver_1_36_cannot_be_changed() {
        let locked = [
            "DRAAdminAccess",
            "DeclarativeValidation",
            "DisableNodeKubeProxyVersion",
            "ExternalServiceAccountTokenSigner",
            "ImageVolume",
            "KubeletPSI",
            "KubeletPodResourcesDynamicResources",
            "KubeletPodResourcesGet",
            "MutableCSINodeAllocatableCount",
            "NodeLogQuery",
            "ProcMountType",
            "SELinuxChangePolicy",
            "SELinuxMountReadWriteOncePod",
            "UserNamespacesSupport",
            "TopologyManagerPolicyOptions",
        ];
        for (gates, to) in [(&locked[..], true), (&["GitRepoVolumeDriver", "SeparateCacheWatchRPC"][..], false)] {
            for gate in gates {
                assert_eq!(fault(36, gate, !to), Some(GateFault::Locked { to, since: 36 }), "{gate}");
                assert_eq!((fault(36, gate, to), fault(35, gate, !to)), (None, None), "{gate}");
            }
        }
    }

    /// Both values of every gate, as tested with a kube-scheduler 1.36.3.
    #[test]
    fn gate_table_matches_recorded_results_of_kube_scheduler_1_36() {
        let recorded = include_str!("../../../tests/data/recorded/gates-kube-scheduler-1.36.3.txt");
        let mut lines = 0;
        for line in recorded.lines().filter(|l| !l.starts_with('#')) {
            let words: Vec<&str> = line.split(' ').collect();
            let [gate, on, off] = words[..] else { panic!("{line}") };
            lines += 1;
            for (value, said) in [(true, on), (false, off)] {
                let found = gate_fault(Component::KubeScheduler, 36, gate, value).unwrap_or_else(|e| panic!("{e}"));
                let expected = match found {
                    None => ["starts", "depends"],
                    Some(GateFault::Locked { .. }) => ["locked", ""],
                    Some(_) => ["unknown", ""],
                };
                assert!(expected.contains(&said), "{gate}={value}: {said}, {found:?}");
            }
        }
        assert!(lines > 250, "{lines}");
    }

    #[test]
    fn unknown_future_and_removed_feature_gates_are_refused() {
        let near = |text: &str| Some(text.to_owned());
        assert_eq!(fault(36, "NodeSwapp", true), Some(GateFault::Unknown { near: near("NodeSwap"), certain: true }));
        assert_eq!(fault(36, "Zyx", true), Some(GateFault::Unknown { near: None, certain: true }));
        assert_eq!(fault(33, "Zyx", true), Some(GateFault::Unknown { near: None, certain: false }));
        assert_eq!(fault(35, "PodsAPI", true), Some(GateFault::NotYet { from: 36, certain: true }));
        assert_eq!(fault(30, "PodsAPI", true), Some(GateFault::NotYet { from: 36, certain: false }));
        assert!(matches!(fault(36, "MemoryManager", true), Some(GateFault::Gone { since: 36, .. })));
        assert!(matches!(fault(36, "KMSv2", true), Some(GateFault::Gone { since: 32, .. })));
        assert_eq!((fault(31, "KMSv2", true), fault(36, "AllAlpha", true)), (None, None));
        // This gate is locked in 1.35 and removed in 1.36.
        assert_eq!(fault(35, "MemoryManager", false), Some(GateFault::Locked { to: true, since: 32 }));
    }

    #[test]
    fn gate_that_becomes_locked_between_two_minors_is_reported() {
        let between = |from, to, gate| locked_between(from, to, gate).unwrap_or_else(|e| panic!("{e}"));
        assert_eq!(between(35, 36, "ProcMountType"), Some((36, true)));
        assert_eq!((between(36, 37, "ProcMountType"), between(34, 35, "ProcMountType")), (None, None));
    }

    #[test]
    fn kubeadm_gates_are_checked_against_a_separate_table() {
        let fault = |minor, gate, on| kubeadm_gate_fault(minor, gate, on).unwrap_or_else(|e| panic!("{e}"));
        assert_eq!((fault(36, "PublicKeysECDSA", true), fault(20, "IPv6DualStack", true)), (None, None));
        assert!(matches!(fault(36, "ControlPlaneKubeletLocalMode", true), Some(GateFault::Gone { since: 36, .. })));
        assert_eq!(fault(35, "ControlPlaneKubeletLocalMode", true), None);
        assert_eq!(fault(36, "NodeLocalCRISocket", false), Some(GateFault::Locked { to: true, since: 36 }));
        assert!(matches!(fault(36, "NodeSwap", true), Some(GateFault::Unknown { certain: true, .. })));
    }
}
