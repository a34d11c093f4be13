//! Packages of the operating system.

pub(super) mod execute;

use std::collections::BTreeMap;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::bundle::os_packages::compare;
use crate::core::Digest;
use crate::core::error::Result;
use crate::host::{Answer, Probe, Query};
use crate::inventory::PackageKind;

/// Install packages of the operating system from the local repository of the node, and from no other source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InstallPackages {
    /// apt or dnf.
    pub manager: PackageKind,
    /// The packages that must be installed.
    pub names: Vec<String>,
    /// All packages of the bundle for this host: `names` and their dependencies. An installed package must not be
    /// older than its version here.
    pub set: Vec<LocalFile>,
}

/// A package in the local repository of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LocalFile {
    /// The name of the package.
    pub name: String,
    /// The version, with its epoch if it has one.
    pub version: String,
    /// The digest of the package in the content store.
    pub digest: Digest,
    /// The path below the directory of the repository.
    pub path: String,
}

#[async_trait]
impl Spec for InstallPackages {
    fn title(&self) -> String {
        format!("install packages {}", self.names.join(", "))
    }
    fn probes(&self) -> Vec<Probe> {
        let names: Vec<&str> = self.set.iter().map(|p| p.name.as_str()).collect();
        vec![match self.manager {
            PackageKind::Deb => Query::PackagesDeb.probe(&names),
            PackageKind::Rpm => Query::PackagesRpm.probe(&names),
        }]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        packages_are_there(first, self.manager, &self.names, &self.set)
    }
    fn reads_one_host(&self) -> bool {
        true
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::install(ctx, host, self).await
    }
}

/// Whether all of `names` are installed, and no installed package is older than in `set`.
pub(crate) fn packages_are_there(answer: &Answer, manager: PackageKind, names: &[String], set: &[LocalFile]) -> bool {
    let Ok(stdout) = answer.output() else {
        return false;
    };
    let mut installed: BTreeMap<&str, &str> = BTreeMap::new();
    for (name, version) in stdout.lines().filter_map(|l| l.split_once(' ')) {
        // A package may be installed for two architectures or in two versions. The newest one counts.
        let newest = installed.entry(name).or_insert(version);
        if compare(manager, version, newest).is_gt() {
            *newest = version;
        }
    }
    names.iter().all(|n| installed.contains_key(n.as_str()))
        && set.iter().all(|p| installed.get(p.name.as_str()).is_none_or(|v| compare(manager, v, &p.version).is_ge()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packages_are_satisfied_when_all_are_installed_and_none_is_too_old() {
        let file = |name: &str, version: &str| LocalFile {
            name: name.into(),
            version: version.into(),
            digest: Digest::of(b""),
            path: String::new(),
        };
        let set = [file("app", "1:2.0-1"), file("lib", "1.0")];
        let evaluate = |stdout: &str| {
            let answer = Answer::Shell { code: 0, stdout: stdout.into(), stderr: String::new() };
            packages_are_there(&answer, PackageKind::Deb, &["app".into()], &set)
        };
        assert!(
            evaluate("app 1:2.0-1\n") && evaluate("app 1:2.1\nlib 1.0\n") && evaluate("lib 0.9\nlib 1.1\napp 2:0\n")
        );
        assert!(
            !evaluate("") && !evaluate("lib 1.0\n") && !evaluate("app 2.0-1\n") && !evaluate("app 1:2.0-1\nlib 0.9\n")
        );
        assert!(!packages_are_there(&Answer::Absent, PackageKind::Deb, &[], &set));
    }
}
