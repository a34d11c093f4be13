//! The releases of etcd that a version of Kubernetes supports, and from which etcd can be upgraded. Pure.

use crate::core::version::{KubeVersion, Release};

/// The oldest external etcd that kubeadm accepts, since which minor version: `MinExternalEtcdVersion` in
/// cmd/kubeadm/app/constants/constants.go of the first releases of that version, compared by `ExternalEtcdVersionCheck`
/// in cmd/kubeadm/app/preflight/checks.go. Later patch releases may require a newer one.
const EXTERNAL_ETCD: [(u32, Release); 3] =
    [(20, Release::new(3, 2, 18)), (31, Release::new(3, 5, 11)), (35, Release::new(3, 5, 24))];

/// The oldest etcd that starts as a static pod of kubeadm, since which minor version. The reason are the flags in
/// `getEtcdCommand`, cmd/kubeadm/app/phases/etcd/local.go. 1.36 always passes `--feature-gates` and
/// `--watch-progress-notify-interval`, and etcd 3.5 exits with an error for both (CHANGELOG-1.36: "etcd < 3.6.0 is no
/// longer supported"). Before 1.36 the flags depend on the tag.
const KUBEADM_ETCD: [(u32, Release); 1] = [(36, Release::new(3, 6, 0))];

fn newest_to(table: &[(u32, Release)], version: KubeVersion) -> Option<Release> {
    table.iter().rev().find(|(from, _)| *from <= version.minor).map(|(_, release)| *release)
}

/// The oldest external etcd that kubeadm of `version` accepts.
#[must_use]
pub fn external_etcd_floor(version: KubeVersion) -> Option<Release> {
    newest_to(&EXTERNAL_ETCD, version)
}

/// The oldest etcd that starts with the flags of kubeadm of `version`. `None` when every release does.
#[must_use]
pub fn stacked_etcd_floor(version: KubeVersion) -> Option<Release> {
    newest_to(&KUBEADM_ETCD, version)
}

/// The oldest etcd that can be upgraded directly to `next`. etcd supports only one minor version at a time. For 3.6 it
/// must be the patch release that removes members which were removed before and would reappear in 3.6
/// (<https://etcd.io/blog/2025/zombie_members_upgrade/>). For 3.7 it is the one in the upgrade guide
/// (<https://etcd.io/docs/v3.7/upgrades/upgrade_3_7/>).
#[must_use]
pub fn floor_before(next: Release) -> Option<Release> {
    match (next.major(), next.minor()) {
        (3, 6) => Some(Release::new(3, 5, 26)),
        (3, 7) => Some(Release::new(3, 6, 11)),
        (3, minor @ 1..) => Some(Release::new(3, minor - 1, 0)),
        _ => None,
    }
}

/// The first release of 3.7 that starts with entries of 3.5 in its log: <https://github.com/etcd-io/etcd/pull/22804>.
pub const REPLAYS_OLD_LOG: Release = Release::new(3, 7, 4);

/// Whether `last` panics after an upgrade from `first` in one run. The release between them takes no snapshot so soon.
#[must_use]
pub fn panics_on_log_of(first: Release, last: Release) -> bool {
    first < Release::new(3, 6, 0) && (Release::new(3, 7, 0)..REPLAYS_OLD_LOG).contains(&last)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn v(minor: u32) -> KubeVersion {
        KubeVersion { major: 1, minor, patch: 0 }
    }

    #[test]
    fn minimum_etcd_version_depends_on_the_kubernetes_version() {
        assert_eq!(external_etcd_floor(v(20)), Some(Release::new(3, 2, 18)));
        assert_eq!(external_etcd_floor(v(34)), Some(Release::new(3, 5, 11)));
        assert_eq!(external_etcd_floor(v(36)), Some(Release::new(3, 5, 24)));
        assert_eq!((stacked_etcd_floor(v(35)), stacked_etcd_floor(v(37))), (None, Some(Release::new(3, 6, 0))));
        for (next, floor) in [((3, 7, 1), (3, 6, 11)), ((3, 6, 0), (3, 5, 26)), ((3, 5, 9), (3, 4, 0))] {
            let release = |(a, b, c)| Release::new(a, b, c);
            assert_eq!(floor_before(release(next)), Some(release(floor)));
        }
    }

    #[test]
    fn etcd_version_table_is_sorted() {
        assert!(EXTERNAL_ETCD.windows(2).all(|w| w[0].0 < w[1].0 && w[0].1 < w[1].1));
    }
}
