//! Kubernetes versions and skew rules, and releases of other programs. Pure.
//!
//! Source of the rules: the version skew policy of the Kubernetes documentation,
//! <https://kubernetes.io/releases/version-skew-policy/>.

use std::fmt;
use std::str::FromStr;

use super::error::Error;

/// The version of `provision` with its commit, like `0.9.0+1a2b3c4d`.
pub const PROGRAM_VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), "+", env!("PROVISION_BUILD"));

/// The first minor version in which `kubeadm upgrade` has phases for its addons, which `--skip-phases` can name.
pub const SKIPS_ADDONS_SINCE: u32 = 32;

/// A Kubernetes version, `major.minor.patch`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KubeVersion {
    /// Always 1 so far.
    pub major: u32,
    pub minor: u32,
    pub patch: u32,
}

/// The oldest supported minor version of Kubernetes.
pub const OLDEST_MINOR: u32 = 20;
/// The version of a new inventory. Its minor version is the newest that has run on a cluster of provision.
pub const DEFAULT_VERSION: KubeVersion = KubeVersion { major: 1, minor: 36, patch: 7 };
/// The newest supported minor version of Kubernetes.
pub const NEWEST_MINOR: u32 = 37;

/// A version of kubeadm's configuration API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KubeadmApi {
    /// Up to Kubernetes 1.21.
    V1Beta2,
    /// Kubernetes 1.22 to 1.30.
    V1Beta3,
    /// From Kubernetes 1.31.
    V1Beta4,
}

impl KubeadmApi {
    /// Returns the `apiVersion`, like `kubeadm.k8s.io/v1beta4`.
    #[must_use]
    pub fn group_version(self) -> String {
        let version = match self {
            Self::V1Beta2 => "v1beta2",
            Self::V1Beta3 => "v1beta3",
            Self::V1Beta4 => "v1beta4",
        };
        format!("kubeadm.k8s.io/{version}")
    }
}

impl KubeVersion {
    /// Whether upstream publishes no more fixes for this minor version on a day like `2027-01-31`. The dates are those of
    /// <https://kubernetes.io/releases/patch-releases/>.
    #[must_use]
    pub fn is_past_its_end(self, day: &str) -> bool {
        match self.minor {
            ..=34 => true,
            35 => day > "2027-02-28",
            36 => day > "2027-06-28",
            _ => false,
        }
    }

    /// The configuration API of this version's kubeadm.
    #[must_use]
    pub fn kubeadm_api(self) -> KubeadmApi {
        match self.minor {
            ..=21 => KubeadmApi::V1Beta2,
            22..=30 => KubeadmApi::V1Beta3,
            31.. => KubeadmApi::V1Beta4,
        }
    }

    /// Whether a kubelet of this version is supported with an API server of version `server`: never a newer minor
    /// version, and at most three minor versions older (two before API server 1.28).
    #[must_use]
    pub fn kubelet_may_join(self, server: Self) -> bool {
        let most = if server.minor >= 28 { 3 } else { 2 };
        self.major == server.major && self <= server.max_patch() && server.minor - self.minor.min(server.minor) <= most
    }

    /// Whether a control plane can be upgraded from this version to `next`: no downgrade, and no skipped minor version.
    #[must_use]
    pub fn may_upgrade_to(self, next: Self) -> bool {
        self.major == next.major && next >= self && next.minor - self.minor <= 1
    }

    // Patch versions of the same minor version are compatible with each other.
    fn max_patch(self) -> Self {
        Self { patch: u32::MAX, ..self }
    }
}

impl fmt::Display for KubeVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

impl FromStr for KubeVersion {
    type Err = Error;

    /// Parses `1.36.2` or `v1.36.2`.
    fn from_str(text: &str) -> Result<Self, Error> {
        let bad = || {
            Error::invalid(format!("`{text}` is not a Kubernetes version"))
                .hint("write it as major.minor.patch, like 1.36.2")
        };
        let mut parts = text.strip_prefix('v').unwrap_or(text).split('.').map(|p| {
            let plain = !p.is_empty() && p.len() <= 6 && p.bytes().all(|b| b.is_ascii_digit());
            plain.then(|| p.parse::<u32>().ok()).flatten()
        });
        let mut next = || parts.next().flatten().ok_or_else(bad);
        let version = Self { major: next()?, minor: next()?, patch: next()? };
        if parts.next().is_some() {
            return Err(bad());
        }
        Ok(version)
    }
}

/// The version of a program other than Kubernetes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release {
    major: u32,
    minor: u32,
    patch: u32,
}

impl Release {
    #[must_use]
    pub const fn new(major: u32, minor: u32, patch: u32) -> Self {
        Self { major, minor, patch }
    }

    #[must_use]
    pub const fn major(self) -> u32 {
        self.major
    }

    #[must_use]
    pub const fn minor(self) -> u32 {
        self.minor
    }
}

impl std::fmt::Display for Release {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

impl std::str::FromStr for Release {
    type Err = Error;

    /// Parses `2.1.4`, `v3.5.16-0`, `1.6.20~ds1`, and `containerd://2.1.4` as node objects have it.
    fn from_str(text: &str) -> Result<Self, Error> {
        let version = text.rsplit("//").next().unwrap_or(text);
        let version = version.strip_prefix('v').unwrap_or(version);
        let end = version.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(version.len());
        let mut parts = version.get(..end).unwrap_or_default().split('.').map(str::parse::<u32>);
        match (parts.next(), parts.next(), parts.next(), parts.next()) {
            (Some(Ok(major)), Some(Ok(minor)), Some(Ok(patch)), None) => Ok(Self { major, minor, patch }),
            _ => Err(Error::failed(format!("`{text}` is not a release of the form major.minor.patch"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn version(minor: u32, patch: u32) -> KubeVersion {
        KubeVersion { major: 1, minor, patch }
    }

    proptest! {
        #[test]
        fn kubernetes_version_reads_back_from_text(major in 0u32..3, minor in 0u32..99, patch in 0u32..99) {
            let v = KubeVersion { major, minor, patch };
            prop_assert_eq!(v.to_string().parse::<KubeVersion>().ok(), Some(v));
        }

        #[test]
        fn arbitrary_text_does_not_panic_the_kubernetes_version_parser(text in ".{0,30}") {
            let _ = text.parse::<KubeVersion>().is_ok();
        }

        #[test]
        fn arbitrary_text_does_not_panic_the_release_parser(text in ".{0,20}") {
            let _ = text.parse::<Release>().is_ok();
        }

        #[test]
        fn kubelet_may_be_at_most_three_minors_older_and_never_newer(a in 20u32..38, b in 20u32..38, p in 0u32..20) {
            let (kubelet, server) = (version(a, p), version(b, 0));
            if kubelet.kubelet_may_join(server) {
                prop_assert!(a <= b && b - a <= 3);
            }
            prop_assert!(!version(b + 1, 0).kubelet_may_join(server));
        }

        #[test]
        fn upgrade_may_not_skip_a_minor_or_downgrade(a in 20u32..38, b in 20u32..38, p in 0u32..9, q in 0u32..9) {
            let (from, to) = (version(a, p), version(b, q));
            prop_assert_eq!(from.may_upgrade_to(to), (a == b && q >= p) || b == a + 1);
        }
    }

    #[test]
    fn kubeadm_api_version_depends_on_the_kubernetes_minor() {
        assert_eq!(version(20, 2).kubeadm_api(), KubeadmApi::V1Beta2);
        assert_eq!(version(22, 0).kubeadm_api(), KubeadmApi::V1Beta3);
        assert_eq!(version(36, 2).kubeadm_api(), KubeadmApi::V1Beta4);
    }

    #[test]
    fn release_is_parsed_from_the_formats_that_programs_print() {
        for (text, release) in
            [("v3.5.16-0", (3, 5, 16)), ("containerd://2.1.4", (2, 1, 4)), ("1.6.20~ds1", (1, 6, 20))]
        {
            assert_eq!(text.parse::<Release>().ok(), Some(Release::new(release.0, release.1, release.2)), "{text}");
        }
        for bad in ["", "1.2", "x", "1.2.3.4", "//", "99999999999.0.0"] {
            assert!(bad.parse::<Release>().is_err(), "{bad}");
        }
    }
}
