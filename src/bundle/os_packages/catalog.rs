//! All packages of the repositories of one type, with what they provide. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::pool_file::PoolFile;
use super::relation::{Relation, Requirement, compare, parse_deb};
use super::rpm_relation::{parse_rpm, parse_rpm_conflict};
use super::stanza::Stanza;
use crate::core::error::{Error, Result};
use crate::inventory::PackageKind;

/// The largest number of packages. No real set of repositories has as many.
const MAX_PACKAGES: usize = 1_000_000;

/// When a version is used, the most preferred first. These are apt's priorities 500, 100 and 1: see apt_preferences(5).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Preference {
    /// Whenever it is the newest version.
    Automatic,
    /// On request, and to update a version that is newer than all automatic ones: backports.
    ForUpdates,
    /// Only on request: an experimental suite, or an update that is not yet released for all machines.
    OnRequest,
}

/// A package of a repository.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// Its name.
    pub name: String,
    /// Its version, with an epoch when it has one.
    pub version: String,
    /// The index of its repository in the inventory's list.
    pub repository: usize,
    /// Whether every host has it: Debian's Essential or Priority required.
    pub base: bool,
    /// The preference among several packages that provide the same name: the lowest first. Packages of the
    /// distribution's core have the lowest values.
    pub rank: u8,
    /// When this version is preferred over the others.
    pub preference: Preference,
    /// Whether it is an update that is not yet released for all machines.
    pub is_phased: bool,
    /// Its file, or what is wrong with its entry in the index. That is an error only when the package is needed.
    pub file: std::result::Result<PoolFile, String>,
    /// What it provides in addition to its name, with the version when there is one.
    pub provides: Vec<(String, Option<String>)>,
    /// The fields for the package manager, as a stanza. Relations are parsed only when they are needed: a resolution
    /// reads a few dozen of tens of thousands of packages.
    pub fields: String,
}

impl Candidate {
    /// The fields by name.
    #[must_use]
    pub fn control(&self) -> BTreeMap<String, String> {
        Stanza(&self.fields).fields().map(|(name, value)| (name.to_owned(), value)).collect()
    }
}

/// The packages by name and by what they provide.
pub struct PackageIndex {
    kind: PackageKind,
    arch: &'static str,
    all: Vec<Candidate>,
    named: BTreeMap<String, Vec<usize>>,
    provided: BTreeMap<String, Vec<(usize, Option<String>)>>,
    /// Packages of modules, by their names and what they provide. Each has its name with version, and its module.
    aside: BTreeMap<String, BTreeSet<(String, String)>>,
    set_aside: usize,
}

impl PackageIndex {
    /// An empty catalog for packages of this type and architecture (with Debian's name).
    #[must_use]
    pub fn new(kind: PackageKind, arch: &'static str) -> Self {
        Self {
            kind,
            arch,
            all: Vec::new(),
            named: BTreeMap::new(),
            provided: BTreeMap::new(),
            aside: BTreeMap::new(),
            set_aside: 0,
        }
    }

    /// The type of its packages.
    #[must_use]
    pub fn kind(&self) -> PackageKind {
        self.kind
    }

    /// Its architecture, with Debian's name.
    #[must_use]
    pub fn arch(&self) -> &'static str {
        self.arch
    }

    /// Adds a package.
    ///
    /// Errors (`Invalid`): the catalog has too many packages.
    pub fn add(&mut self, mut candidate: Candidate) -> Result<()> {
        self.refuse_more()?;
        let index = self.all.len();
        self.named.entry(candidate.name.clone()).or_default().push(index);
        for (name, version) in std::mem::take(&mut candidate.provides) {
            self.provided.entry(name).or_default().push((index, version));
        }
        self.all.push(candidate);
        Ok(())
    }

    fn refuse_more(&self) -> Result<()> {
        if self.all.len() + self.set_aside < MAX_PACKAGES {
            return Ok(());
        }
        Err(Error::invalid(format!("the repositories have more than {MAX_PACKAGES} packages")))
    }

    /// Adds a package of a module. Such packages are never chosen; [`modular`](Self::modular) lists them in a hint.
    pub fn set_aside(&mut self, candidate: Candidate, module: String) -> Result<()> {
        self.refuse_more()?;
        self.set_aside += 1;
        let shown = format!("{} {}", candidate.name, candidate.version);
        let provided = candidate.provides.into_iter().map(|(name, _)| name);
        for name in provided.chain([candidate.name]) {
            self.aside.entry(name).or_default().insert((shown.clone(), module.clone()));
        }
        Ok(())
    }

    /// A hint for a missing name that only packages of modules provide.
    #[must_use]
    pub fn modular(&self, name: &str) -> Option<String> {
        let all: Vec<String> = self
            .aside
            .get(name)?
            .iter()
            .rev()
            .take(4)
            .map(|(package, module)| format!("{package} ({module})"))
            .collect();
        Some(format!(
            "only modules have it: {}; packages of modules are not used: name another repository that has it",
            all.join(", ")
        ))
    }

    /// The package with this index.
    #[must_use]
    pub fn get(&self, index: usize) -> &Candidate {
        &self.all[index]
    }

    /// The indices of all packages.
    pub fn places(&self) -> std::ops::Range<usize> {
        0..self.all.len()
    }

    /// The packages with this exact name, by their [`Preference`] and then the newest version first. For equal versions
    /// the first repository comes first.
    #[must_use]
    pub fn named(&self, name: &str) -> Vec<usize> {
        let mut found = self.named.get(name).cloned().unwrap_or_default();
        found.sort_by(|a, b| {
            let (a, b) = (self.get(*a), self.get(*b));
            let by_version = || compare(self.kind, &b.version, &a.version);
            a.preference.cmp(&b.preference).then_with(by_version).then(a.repository.cmp(&b.repository))
        });
        found
    }

    /// Sorts versions of one package as [`named`](Self::named) does, but as if the suite of this repository were automatic.
    pub fn prefer(&self, repository: usize, versions: &mut [usize]) {
        let preference = |own: &Candidate| {
            if own.repository == repository && !own.is_phased { Preference::Automatic } else { own.preference }
        };
        versions.sort_by(|a, b| {
            let (a, b) = (self.get(*a), self.get(*b));
            preference(a).cmp(&preference(b)).then_with(|| compare(self.kind, &b.version, &a.version))
        });
    }

    /// Whether the package satisfies the relation, by its name or by what it provides.
    #[must_use]
    pub fn is(&self, index: usize, relation: &Relation) -> bool {
        let own = self.get(index);
        let has_name = (own.name == relation.name && relation.accepts(self.kind, &own.version))
            || self.provided.get(&relation.name).is_some_and(|p| {
                p.iter().any(|(i, v)| *i == index && relation.accepts_provided(self.kind, v.as_deref()))
            });
        has_name && self.fits_others(index, relation)
    }

    /// Whether the package satisfies `with` and `without` of the relation.
    fn fits_others(&self, index: usize, relation: &Relation) -> bool {
        relation.with.iter().all(|other| self.is(index, other))
            && !relation.without.iter().any(|other| self.is(index, other))
    }

    /// The packages that satisfy a relation, the preferred one first: packages with the name itself, then those that
    /// provide it, sorted by preference, rank and name. The order is deterministic.
    #[must_use]
    pub fn matching(&self, relation: &Relation) -> Vec<usize> {
        let mut found = self.named(&relation.name);
        found.retain(|i| relation.accepts(self.kind, &self.get(*i).version));
        let mut others: Vec<usize> = self
            .provided
            .get(&relation.name)
            .into_iter()
            .flatten()
            .filter(|(i, v)| relation.accepts_provided(self.kind, v.as_deref()) && !found.contains(i))
            .map(|(i, _)| *i)
            .collect();
        others.sort_by(|a, b| {
            let (a, b) = (self.get(*a), self.get(*b));
            (a.preference, a.rank, &a.name)
                .cmp(&(b.preference, b.rank, &b.name))
                .then_with(|| compare(self.kind, &b.version, &a.version))
                .then(a.repository.cmp(&b.repository))
        });
        others.dedup();
        found.extend(others);
        found.retain(|index| self.fits_others(*index, relation));
        found
    }

    /// The dependencies of the package, and those of its conflicts that concern several packages.
    pub fn requirements(&self, index: usize) -> Result<Vec<Requirement>> {
        if self.kind == PackageKind::Deb {
            return self.relations(index, &["Pre-Depends", "Depends"], &|field| parse_deb(field, self.arch));
        }
        let mut all = self.relations(index, &["Requires"], &|field| by_line(field, parse_rpm))?;
        all.extend(self.rpm_conflicts(index)?.into_iter().filter(|own| excluded(own).is_none()));
        Ok(all)
    }

    /// The packages that must not be installed together with it.
    pub fn conflicts(&self, index: usize) -> Result<Vec<Relation>> {
        if self.kind == PackageKind::Deb {
            let all = self.relations(index, &["Conflicts", "Breaks"], &|field| parse_deb(field, self.arch))?;
            return Ok(all.into_iter().flat_map(|own| own.any).collect());
        }
        Ok(self.rpm_conflicts(index)?.iter().filter_map(excluded).cloned().collect())
    }

    fn rpm_conflicts(&self, index: usize) -> Result<Vec<Requirement>> {
        self.relations(index, &["Conflicts", "Obsoletes"], &|field| by_line(field, parse_rpm_conflict))
    }

    fn relations(
        &self,
        index: usize,
        fields: &[&str],
        parse: &dyn Fn(&str) -> Result<Vec<Requirement>>,
    ) -> Result<Vec<Requirement>> {
        let own = self.get(index);
        let of = || format!("failed to read the dependencies of {} {}", own.name, own.version);
        let mut all = Vec::new();
        for field in fields.iter().filter_map(|name| Stanza(&own.fields).get(name)) {
            all.extend(parse(&field).map_err(|e| wrapped(of(), e))?);
        }
        Ok(all)
    }
}

fn by_line(field: &str, parse: fn(&str) -> Result<Vec<Requirement>>) -> Result<Vec<Requirement>> {
    Ok(field.lines().map(parse).collect::<Result<Vec<_>>>()?.concat())
}

/// The one package that a requirement excludes.
fn excluded(requirement: &Requirement) -> Option<&Relation> {
    requirement.when.first().filter(|_| requirement.when.len() == 1 && requirement.any.is_empty())
}

/// Checks a path from the metadata of a repository, and removes a leading `./`.
///
/// Errors (`Invalid`): as a part of a URL, the path leaves the repository. In a URL `%2e` is a dot and `\` is a slash.
pub(super) fn inside(what: &str, path: &str) -> Result<String> {
    let read = path.to_ascii_lowercase().replace("%2e", ".");
    let odd = |c: char| c == '\\' || c.is_control();
    let leads_out = read.starts_with('/') || read.contains("://") || read.split('/').any(|part| part == "..");
    if read.is_empty() || read.contains(odd) || leads_out {
        return Err(Error::invalid(format!("{what} names `{path}`, which is outside of the repository")));
    }
    Ok(path.trim_start_matches("./").to_owned())
}

fn wrapped(attempted: String, cause: Error) -> Error {
    Error::invalid(attempted).source(cause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn package_path_that_leaves_the_repository_url_is_refused() {
        for (path, fine) in [("./pool/a_1%3a2.deb", "pool/a_1%3a2.deb"), ("a..b/c", "a..b/c")] {
            assert_eq!(inside("x", path).ok().as_deref(), Some(fine));
        }
        let bad =
            ["", "/a", "../a", "a/../../b", "a/%2e%2E/b", "a/.%2e/b", "a\\..\\b", "a/.\t./b", "https://b.example/a"];
        for path in bad {
            assert!(inside("x", path).is_err_and(|e| e.to_string().contains("outside of the repository")), "{path:?}");
        }
    }
}
