//! `[packages]`: packages of the operating system to install on the hosts, and their repositories.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `[packages]`
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Packages {
    /// Whether the bundle omits the packages that every minimal host has: for deb the packages that are Essential or of
    /// Priority required, systemd and apt, with all their dependencies; for rpm systemd and dnf with all their
    /// dependencies. One is included when a package needs its newest version. With `false`, the bundle contains them all.
    pub exclude_installed_base: bool,
    /// Whether a node reboots after an update of its packages.
    #[serde(skip_serializing_if = "PackageReboot::is_needed")]
    pub reboot: PackageReboot,
    /// How long a host may take to answer again after that reboot, in seconds. The default is 1200.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reboot_timeout_s: Option<std::num::NonZeroU32>,
    /// The repositories. Those of one type and release are searched together, as apt and dnf do: the highest version is
    /// used. A suite with `NotAutomatic`, like backports, supplies only its own `names` and what they need.
    pub repository: Vec<PackageRepository>,
}

impl Default for Packages {
    fn default() -> Self {
        Self {
            exclude_installed_base: true,
            reboot: PackageReboot::Needed,
            reboot_timeout_s: None,
            repository: Vec::new(),
        }
    }
}

impl Packages {
    /// The sets in which the packages are resolved. When a repository of a type names a release, there is one for each
    /// release that is named. Otherwise the type has one set.
    #[must_use]
    pub fn sets(&self) -> BTreeSet<PackageSet> {
        let has_releases = |kind| self.repository.iter().any(|r| r.kind == kind && r.os.is_some());
        let defining = self.repository.iter().filter(|r| r.os.is_some() || !has_releases(r.kind));
        defining.map(|r| PackageSet { kind: r.kind, os: r.os.clone() }).collect()
    }

    /// The set for a host with this type of packages and a release like `rocky-9.4`. `None` when all sets of that type
    /// are for other releases.
    #[must_use]
    pub fn set_for(&self, kind: PackageKind, release: &str) -> Option<PackageSet> {
        let named = self.repository.iter().filter(|r| r.kind == kind).filter_map(|r| r.os.as_ref());
        if named.clone().next().is_none() {
            return Some(kind.into());
        }

        let most_exact = named.filter(|os| covers(os, release)).max_by_key(|os| os.len())?;
        Some(PackageSet { kind, os: Some(most_exact.clone()) })
    }

    /// The repositories of a set, each with its index in the inventory.
    pub fn repositories<'a>(&'a self, set: &'a PackageSet) -> impl Iterator<Item = (usize, &'a PackageRepository)> {
        self.repository.iter().enumerate().filter(|(_, repository)| set.includes(repository))
    }

    /// The packages of this set for all pools, without duplicates and versions, in the order of the inventory.
    #[must_use]
    pub fn names(&self, set: &PackageSet) -> Vec<&str> {
        self.listed(|repository| set.includes(repository))
    }

    /// Those of [`Self::names`] that the hosts of a pool get.
    #[must_use]
    pub fn of_pool(&self, set: &PackageSet, pool: Option<&String>) -> Vec<&str> {
        self.listed(|r| {
            set.includes(r) && r.pools.as_ref().is_none_or(|pools| pool.is_some_and(|pool| pools.contains(pool)))
        })
    }

    /// Whether a repository of this set has `updates`. All nodes get them, whatever their pool is.
    #[must_use]
    pub fn has_updates(&self, set: &PackageSet) -> bool {
        self.repositories(set).any(|(_, repository)| repository.updates.is_some())
    }

    /// Whether the hosts of a pool get packages or updates from this set.
    #[must_use]
    pub fn supplies(&self, set: &PackageSet, pool: Option<&String>) -> bool {
        !self.of_pool(set, pool).is_empty() || self.has_updates(set)
    }

    fn listed(&self, counts: impl Fn(&PackageRepository) -> bool) -> Vec<&str> {
        let mut all: Vec<&str> = Vec::new();
        for name in self.repository.iter().filter(|r| counts(r)).flat_map(|r| &r.names) {
            let name = name.split_once('=').map_or(name.as_str(), |(name, _)| name);
            if !all.contains(&name) {
                all.push(name);
            }
        }
        all
    }
}

/// The packages that are resolved together, and from which a host installs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PackageSet {
    pub kind: PackageKind,
    /// The release that it is for. `None` for all hosts with this type of packages.
    pub os: Option<String>,
}

impl PackageSet {
    fn includes(&self, repository: &PackageRepository) -> bool {
        let is_for_release = |os: &String| self.os.as_ref().is_some_and(|release| covers(os, release));
        repository.kind == self.kind && repository.os.as_ref().is_none_or(is_for_release)
    }
}

impl From<PackageKind> for PackageSet {
    fn from(kind: PackageKind) -> Self {
        Self { kind, os: None }
    }
}

/// Like `deb` or `deb-debian-13`.
impl fmt::Display for PackageSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind.as_str())?;
        self.os.iter().try_for_each(|os| write!(f, "-{os}"))
    }
}

/// `rocky-9` covers itself and `rocky-9.4`.
fn covers(os: &str, release: &str) -> bool {
    release.strip_prefix(os).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// `[[packages.repository]]`
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PackageRepository {
    /// The repository's name in the lock and in messages.
    pub name: String,
    /// deb or rpm.
    #[serde(rename = "type")]
    pub kind: PackageKind,
    /// The release that the repository is for: `ID` and `VERSION_ID` of /etc/os-release, like "debian-13" or
    /// "ubuntu-24.04". "rocky-9" also covers 9.4. Without a `VERSION_ID`, as in Debian testing, it is like "debian-rolling".
    /// A repository without it is searched for every release. When one
    /// repository of a type has it, a host needs a repository that names its release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub os: Option<String>,
    /// The repository's base URL; for rpm the directory that contains `repodata`. `{arch}` is replaced by the
    /// architecture as the repository names it (amd64 and arm64 for deb, x86_64 and aarch64 for rpm).
    pub url: String,
    /// deb: the suite, like "bookworm"; one that ends in `/` is the path of a flat repository without components.
    #[serde(default)]
    pub suite: Option<String>,
    /// deb: the components, like ["main"].
    #[serde(default)]
    pub components: Vec<String>,
    /// The file with the trusted OpenPGP keys of the repository, armored or binary.
    pub keyring: PathBuf,
    /// rpm: what the repository's owner signs. Unsigned packages are never used.
    #[serde(default)]
    pub signed: Signed,
    /// The packages to install on the hosts, without their dependencies, which are added automatically.
    /// `NAME=VERSION` selects another version than the newest.
    #[serde(default)]
    pub names: Vec<String>,
    /// Install `names` only on the hosts of these pools. Without this key: on all hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pools: Option<Vec<String>>,
    /// A file that `provision node packages` has written. `bundle lock` adds each package of it of which this
    /// repository has a newer version. Only hosts that have such a package get the update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub updates: Option<PathBuf>,
}

/// When a node reboots after an update of its packages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PackageReboot {
    /// After an update of the kernel, of firmware or microcode, when the system asks for it, and when a process still
    /// uses a replaced program or library.
    Needed,
    /// After every update.
    Always,
    /// Never. Processes use the replaced programs and libraries until you restart them.
    Never,
}

impl PackageReboot {
    fn is_needed(&self) -> bool {
        *self == Self::Needed
    }

    /// The name in the inventory.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Needed => "needed",
            Self::Always => "always",
            Self::Never => "never",
        }
    }
}

/// What is signed in a repository.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Signed {
    /// The metadata, which contain the digests of the packages (dnf's `repo_gpgcheck`). All deb repositories sign their
    /// metadata.
    #[default]
    Metadata,
    /// Each package, and not the metadata (dnf's `gpgcheck`): RHEL, EPEL, Fedora. Every package that the bundle needs
    /// must have a signature by a key of the keyring, and must match the metadata: digest, name, version, architecture.
    Packages,
}

impl Signed {
    /// Whether the metadata is signed, and not each package.
    #[must_use]
    pub fn is_metadata(&self) -> bool {
        *self == Self::Metadata
    }
}

/// A type of packages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PackageKind {
    /// Debian packages, installed by apt.
    Deb,
    /// RPM packages, installed by dnf.
    Rpm,
}

impl PackageKind {
    /// All types.
    pub const ALL: [Self; 2] = [Self::Deb, Self::Rpm];

    /// The name in the inventory.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Deb => "deb",
            Self::Rpm => "rpm",
        }
    }

    /// The type of packages of a distribution, by an id of its os-release. `None` when `provision` cannot install
    /// packages there.
    #[must_use]
    pub fn of_os(os_id: &str) -> Option<Self> {
        match os_id {
            "debian" | "ubuntu" | "raspbian" | "linuxmint" | "devuan" | "kali" => Some(Self::Deb),
            "rhel" | "centos" | "rocky" | "almalinux" | "fedora" | "ol" | "amzn" | "openEuler" | "anolis" => {
                Some(Self::Rpm)
            }
            _ => None,
        }
    }
}
