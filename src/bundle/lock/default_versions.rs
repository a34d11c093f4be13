//! The default versions for each Kubernetes minor version, from the embedded `bundles/versions.toml`. Pure.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

use crate::core::error::{Error, Result};
use crate::core::version::Release;

/// The default versions of components, which apply when the inventory specifies none.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(in crate::bundle) struct Versions {
    /// The first Kubernetes minor version that these defaults apply to.
    pub(in crate::bundle) minor: u32,
    pub(in crate::bundle) containerd: String,
    pub(in crate::bundle) runc: String,
    pub(in crate::bundle) cni_plugins: String,
    pub(in crate::bundle) crictl: String,
    pub(in crate::bundle) etcd: String,
    /// The oldest tag to use for the image of a stacked etcd. A newer one that kubeadm lists takes precedence.
    pub(in crate::bundle) etcd_image: Option<String>,
    #[serde(default)]
    earlier: BTreeMap<String, Vec<String>>,
}

/// The name of etcd's image for [`Versions::earlier`].
pub(in crate::bundle) const ETCD_IMAGE: &str = "etcd-image";

impl Versions {
    /// The other versions of a file that a lock may have although the inventory names none.
    pub(in crate::bundle) fn earlier(&self, name: &str) -> &[String] {
        self.earlier.get(name).map_or(&[], Vec::as_slice)
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct Table {
    security_fixes: BTreeMap<String, Vec<String>>,
    kubernetes: Vec<Versions>,
}

static TABLE: LazyLock<std::result::Result<Table, toml::de::Error>> =
    LazyLock::new(|| toml::from_str(include_str!("../../../bundles/versions.toml")));

/// Whether the default has security fixes that the locked version lacks.
pub(in crate::bundle) fn has_security_fixes(name: &str, default: &str, locked: &str) -> bool {
    let (Ok(default), Ok(locked)) = (default.parse::<Release>(), locked.parse::<Release>()) else { return false };
    let fixes = TABLE.iter().filter_map(|table| table.security_fixes.get(name)).flatten();

    fixes.filter_map(|fix| fix.parse::<Release>().ok()).any(|fix| locked < fix && fix <= default)
}

/// The release with security fixes that a version lacks: one of its own minor version, or else a later one up to the
/// default, because the table has no fix for a minor version that is no longer maintained.
pub(in crate::bundle) fn missing_fix(name: &str, default: &str, locked: Release) -> Option<Release> {
    let listed = TABLE.iter().filter_map(|table| table.security_fixes.get(name)).flatten();
    let fixes: Vec<Release> = listed.filter_map(|fix| fix.parse().ok()).collect();

    let own = fixes.iter().filter(|fix| (fix.major(), fix.minor()) == (locked.major(), locked.minor())).max();
    if let Some(fix) = own {
        return (locked < *fix).then_some(*fix);
    }
    let default: Release = default.parse().ok()?;
    fixes.into_iter().filter(|fix| locked < *fix && *fix <= default).min()
}

/// The defaults for a minor version. A minor version older than all entries uses the oldest entry.
pub(in crate::bundle) fn versions(minor: u32) -> Result<&'static Versions> {
    // The table is embedded, and a test parses it, so this error does not occur in a release.
    let table = TABLE.as_ref().map_err(|e| Error::failed(format!("failed to read bundles/versions.toml: {e}")))?;
    let table = &table.kubernetes;
    table
        .iter()
        .find(|v| minor >= v.minor)
        .or(table.last())
        .ok_or_else(|| Error::failed("bundles/versions.toml is empty"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::kubernetes::{CONTAINERD_2_DEFAULT_FROM, external_etcd_floor, floor_before, stacked_etcd_floor};
    use crate::core::version::{KubeVersion, NEWEST_MINOR, OLDEST_MINOR};

    #[test]
    fn version_table_is_valid_and_sorted_by_minor_version() {
        let table = &TABLE.as_ref().unwrap_or_else(|e| panic!("{e}")).kubernetes;
        assert_eq!(table.first().map(|v| v.minor), Some(NEWEST_MINOR));
        assert!(table.windows(2).all(|w| w[0].minor > w[1].minor), "the newest stands first, none twice");
        for v in table {
            for version in [&v.containerd, &v.runc, &v.cni_plugins, &v.crictl, &v.etcd] {
                assert!(version.parse::<KubeVersion>().is_ok() && !version.starts_with('v'), "{version}");
            }
            let names = ["containerd", "runc", "cni-plugins", "crictl", "etcd", "helm", ETCD_IMAGE];
            assert!(v.earlier.keys().all(|name| names.contains(&name.as_str())), "{}", v.minor);
            let [tools, image] = [Some(&v.etcd), v.etcd_image.as_ref()].map(|text| text?.parse::<Release>().ok());
            let fits = |(tools, image): (Release, Release)| image <= tools && image.minor() == tools.minor();
            assert!(v.etcd_image.is_none() || tools.zip(image).is_some_and(fits), "the tools must read its snapshots");
        }
    }

    #[test]
    fn no_default_from_kubernetes_1_26_on_lacks_a_listed_security_fix() -> Result<()> {
        for minor in 26..=NEWEST_MINOR {
            let defaults = versions(minor)?;
            for (name, default) in
                [("containerd", &defaults.containerd), ("etcd", &defaults.etcd), ("runc", &defaults.runc)]
            {
                let release = default.parse().unwrap_or_else(|e| panic!("{e}"));
                assert_eq!(missing_fix(name, default, release), None, "{name} of 1.{minor}");
            }
        }
        Ok(())
    }

    #[test]
    fn default_component_versions_match_each_kubernetes_minor_version() {
        let containerd = |minor| versions(minor).map(|v| v.containerd.clone()).unwrap_or_else(|e| panic!("{e}"));
        assert_eq!(containerd(99), "2.3.9");
        assert_eq!(containerd(CONTAINERD_2_DEFAULT_FROM), "2.3.9");
        assert_eq!(containerd(CONTAINERD_2_DEFAULT_FROM - 1), "1.7.36");
        assert_eq!(containerd(1), "1.6.38");
        // The etcd versions of kubeadm, by minor version.
        let etcd = |minor| versions(minor).map(|v| v.etcd.clone()).unwrap_or_else(|e| panic!("{e}"));
        for (minor, line) in
            [(21, "3.4."), (22, "3.5.26"), (33, "3.5.26"), (34, "3.6.18"), (35, "3.6.18"), (36, "3.6.18"), (37, "3.7.")]
        {
            assert!(etcd(minor).starts_with(line), "{minor}: {}", etcd(minor));
        }
        // kubeadm must support the etcd of its minor version, and etcd must support the upgrade from the previous one.
        for minor in OLDEST_MINOR..=NEWEST_MINOR {
            let release = |minor| etcd(minor).parse::<Release>().unwrap_or_else(|e| panic!("{e}"));
            let (now, version) = (release(minor), KubeVersion { major: 1, minor, patch: 0 });
            assert!(stacked_etcd_floor(version).is_none_or(|f| now >= f), "{minor}");
            assert!(external_etcd_floor(version).is_none_or(|f| now >= f), "{minor}");
            if minor > OLDEST_MINOR {
                let before = release(minor - 1);
                let same = (before.major(), before.minor()) == (now.major(), now.minor());
                assert!(same && before <= now || floor_before(now).is_some_and(|f| before >= f), "{minor}");
            }
        }
    }
}
