//! Follows the dependencies of packages. Pure and deterministic: each dependency gets its first alternative. When a later
//! package excludes the chosen version of another, or an alternative cannot be installed, the walk starts again with
//! that knowledge.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::catalog::PackageIndex;
use super::relation::{Op, Relation, Requirement};
use crate::core::error::{Error, Result};
use crate::inventory::PackageKind;

/// The largest number of restarts. Each one adds a constraint for one package.
const MAX_ROUNDS: usize = 200;

/// The indices of the chosen packages, by name.
pub(super) type Chosen = BTreeMap<String, usize>;

/// A package that must be chosen.
pub(super) struct Root {
    pub(super) name: String,
    /// The versions that may be chosen, the preferred one first.
    pub(super) versions: Vec<usize>,
}

/// What the hosts have.
#[derive(Clone, Copy)]
pub(super) enum Hosts<'a> {
    /// Nothing. The result estimates the packages of a host, so a dependency that no repository has is ignored.
    Empty,
    /// These packages, perhaps in older versions. Each host gets all roots.
    Minimal(&'a BTreeSet<usize>),
    /// These packages, in these versions or in newer ones. Each host gets only the roots that it has.
    Listed(&'a BTreeSet<usize>),
}

/// What earlier rounds have shown.
#[derive(Default)]
struct Learned {
    /// The version constraints by package. Each has the package that requires it.
    pins: BTreeMap<String, Vec<(Relation, String)>>,
    /// The alternatives that cannot be installed.
    avoided: BTreeSet<String>,
}

/// Why a walk ends early.
enum Stop {
    /// A package needs another version of the chosen one `name`.
    Pin { name: String, relation: Box<Relation>, by: String },
    /// The chosen packages cannot be installed. `alternative` names one of the causes that another package may replace.
    Failed { error: Error, alternative: Option<String> },
}

/// The roots with all their dependencies.
pub(super) fn closed(catalog: &PackageIndex, roots: &[Root], hosts: Hosts<'_>) -> Result<Chosen> {
    let (mut learned, mut first_error) = (Learned::default(), None);
    for _ in 0..MAX_ROUNDS {
        match Walk::new(catalog, hosts, &learned).run(roots) {
            Ok(chosen) => return Ok(chosen),
            Err(Stop::Pin { name, relation, by }) => learned.pins.entry(name).or_default().push((*relation, by)),
            Err(Stop::Failed { error, alternative: None }) => return Err(first_error.unwrap_or(error)),
            Err(Stop::Failed { error, alternative: Some(name) }) => {
                first_error = first_error.or(Some(error));
                learned.avoided.insert(name);
                // They may be the constraints of that alternative.
                learned.pins.clear();
            }
        }
    }
    Err(Error::invalid("the dependencies of the packages do not resolve")
        .hint("remove names from [packages] until they resolve, and report the last one as a bug of provision"))
}

fn no_version(name: &str, pins: &[(Relation, String)]) -> Error {
    let all: Vec<String> = pins.iter().map(|(r, by)| format!("{by} needs {r}")).collect();
    Error::invalid(format!("no version of {name} satisfies all packages that need it: {}", all.join("; ")))
        .hint("the repositories do not belong together, or one of them is half updated")
}

#[derive(Clone)]
struct Walk<'a> {
    catalog: &'a PackageIndex,
    hosts: Hosts<'a>,
    learned: &'a Learned,
    chosen: Chosen,
    /// The package that caused the choice of another one. Roots have no entry.
    because: BTreeMap<usize, usize>,
    /// The chosen packages whose dependency another package would satisfy too.
    replaceable: BTreeSet<usize>,
    open: VecDeque<usize>,
    /// Dependencies that apply only when another package is chosen.
    conditional: Vec<(usize, Requirement)>,
}

impl<'a> Walk<'a> {
    fn new(catalog: &'a PackageIndex, hosts: Hosts<'a>, learned: &'a Learned) -> Self {
        let (chosen, because, replaceable, open, conditional) = Default::default();
        Self { catalog, hosts, learned, chosen, because, replaceable, open, conditional }
    }

    fn run(mut self, roots: &[Root]) -> Result<Chosen, Stop> {
        for Root { name, versions } in roots {
            let Some(index) = versions.iter().find(|i| self.fits_pins(**i)) else {
                let pins = self.learned.pins.get(name).map(Vec::as_slice).unwrap_or_default();
                return Err(self.failed(no_version(name, pins), &[]));
            };
            self.choose(*index, None);
        }
        self.close()?;

        // A host may have any package, and dnf then needs what depends on it. That is optional for the other hosts.
        while let Some((index, requirement)) = self.conditional.pop().filter(|_| !matches!(self.hosts, Hosts::Empty)) {
            let mut trial = self.clone();
            if trial.meet(index, &requirement).and_then(|()| trial.close()).is_ok() {
                self = trial;
            }
        }
        Ok(self.chosen)
    }

    /// Chooses what the chosen packages need on every host.
    fn close(&mut self) -> Result<(), Stop> {
        loop {
            while let Some(index) = self.open.pop_front() {
                for requirement in self.requirements(index).map_err(|error| self.failed(error, &[index]))? {
                    if requirement.when.is_empty() {
                        self.meet(index, &requirement)?;
                    } else {
                        self.conditional.push((index, requirement));
                    }
                }
            }

            let is_installed = |condition: &Relation| {
                self.catalog
                    .matching(condition)
                    .into_iter()
                    .any(|index| self.is_chosen(index) || self.is_on_hosts(index))
            };
            let is_due = |(_, own): &(usize, Requirement)| own.when.iter().all(is_installed);
            let Some(at) = self.conditional.iter().position(is_due) else { break };
            let (index, requirement) = self.conditional.remove(at);
            self.meet(index, &requirement)?;
        }

        if let Hosts::Minimal(base) = self.hosts {
            self.refuse_conflicts(base)?;
        }
        Ok(())
    }

    /// The dependencies of a package. To break all older versions of a base package is to need the current one.
    fn requirements(&self, index: usize) -> Result<Vec<Requirement>> {
        let own = self.catalog.get(index);
        if matches!(self.hosts, Hosts::Empty) {
            return Ok(self.catalog.requirements(index).unwrap_or_default());
        }
        if let Err(flaw) = &own.file {
            return Err(Error::invalid(format!(
                "the entry of {} in its repository is broken: {flaw}",
                self.shown(index)
            ))
            .hint("ask the repository's owner to correct it, or name another version as NAME=VERSION"));
        }
        let mut all = self.catalog.requirements(index)?;
        for Relation { name, constraint, .. } in self.catalog.conflicts(index)? {
            let Some((Op::Less, version)) = constraint else { continue };
            let is_current = |other: &usize| self.is_on_hosts(*other) && self.catalog.get(*other).version == version;
            if self.catalog.named(&name).iter().any(is_current) {
                let any = vec![Relation::new(&name, Some((Op::GreaterEqual, version)))];
                all.push(Requirement { any, when: Vec::new() });
            }
        }
        Ok(all)
    }

    fn choose(&mut self, index: usize, because: Option<usize>) {
        if !self.chosen.contains_key(&self.catalog.get(index).name) {
            self.chosen.insert(self.catalog.get(index).name.clone(), index);
            self.because.extend(because.map(|because| (index, because)));
            self.open.push_back(index);
        }
    }

    fn is_chosen(&self, index: usize) -> bool {
        self.chosen.get(&self.catalog.get(index).name) == Some(&index)
    }

    /// Whether the hosts have this package, and no other version replaces it.
    fn is_on_hosts(&self, index: usize) -> bool {
        let (Hosts::Minimal(present) | Hosts::Listed(present)) = self.hosts else { return false };
        present.contains(&index) && !self.chosen.contains_key(&self.catalog.get(index).name)
    }

    fn is_met(&self, relation: &Relation) -> bool {
        // A host that was installed from the medium of an earlier point release has an older version.
        let may_be_older = |index: usize| match (&relation.constraint, self.hosts) {
            (Some((Op::Equal, _)), Hosts::Minimal(_)) => true,
            (Some((Op::GreaterEqual, version)), Hosts::Minimal(_)) => *version == self.catalog.get(index).version,
            _ => false,
        };
        let mut matching = self.catalog.matching(relation).into_iter();
        matching.any(|index| self.is_chosen(index) || self.is_on_hosts(index) && !may_be_older(index))
    }

    fn fits_pins(&self, index: usize) -> bool {
        let pins = self.learned.pins.get(&self.catalog.get(index).name);
        pins.is_none_or(|all| all.iter().all(|(relation, _)| self.catalog.is(index, relation)))
    }

    /// Chooses a package for a dependency, unless one is present.
    fn meet(&mut self, by: usize, requirement: &Requirement) -> Result<(), Stop> {
        if requirement.any.iter().any(|r| self.is_met(r) || is_of_rpm(r, self.catalog.kind())) {
            return Ok(());
        }
        // A dependency of an rpm usually names what a package provides.
        let is_rpm = self.catalog.kind() == PackageKind::Rpm;
        let (mut usable, mut narrower, mut blockers) = (Vec::new(), None, vec![by]);
        for relation in &requirement.any {
            for index in self.catalog.matching(relation) {
                let name = &self.catalog.get(index).name;
                let is_pinned =
                    || self.learned.pins.get(name).is_some_and(|all| all.iter().any(|(r, _)| r == relation));
                match self.chosen.get(name) {
                    // Another version was chosen before this constraint was found.
                    Some(_) if (*name == relation.name || is_rpm) && self.fits_pins(index) && !is_pinned() => {
                        narrower = narrower.or(Some((name, relation)));
                    }
                    Some(other) => blockers.push(*other),
                    None if self.fits_pins(index) && !self.learned.avoided.contains(name) => usable.push(index),
                    None => {}
                }
            }
        }
        match (usable.first(), narrower) {
            (Some(&first), _) => {
                if usable.iter().any(|other| self.catalog.get(*other).name != self.catalog.get(first).name) {
                    self.replaceable.insert(first);
                }
                self.choose(first, Some(by));
                Ok(())
            }
            (None, Some((name, relation))) => {
                Err(Stop::Pin { name: name.clone(), relation: Box::new(relation.clone()), by: self.shown(by) })
            }
            (None, None) if matches!(self.hosts, Hosts::Empty) => Ok(()),
            // The hosts have a version of this package, and with it what the index does not list, like most files.
            (None, None) if blockers.len() == 1 && matches!(self.hosts, Hosts::Minimal(base) if base.contains(&by)) => {
                Ok(())
            }
            (None, None) => Err(self.failed(self.unmet(by, requirement), &blockers)),
        }
    }

    /// A conflict with a package of the base is no error, because a host may have an alternative to that package.
    fn refuse_conflicts(&self, base: &BTreeSet<usize>) -> Result<(), Stop> {
        let installed = self.chosen.values().chain(base.iter().filter(|index| self.is_on_hosts(**index)));
        for &index in installed {
            for relation in self.catalog.conflicts(index).unwrap_or_default() {
                let is_installed =
                    |other: &usize| *other != index && (self.is_chosen(*other) || self.is_on_hosts(*other));
                for other in self.catalog.matching(&relation).into_iter().filter(is_installed) {
                    let (a, b, name) = (self.shown(index), self.shown(other), &self.catalog.get(index).name);
                    let error = Error::invalid(format!(
                        "{a} and {b} exclude each other: {name} is in conflict with {relation}"
                    ))
                    .hint("remove one of the names that need them from [packages]");
                    match self.failed(error, &[index, other]) {
                        Stop::Failed { alternative: None, .. } if !self.is_chosen(index) || !self.is_chosen(other) => {}
                        stop => return Err(stop),
                    }
                }
            }
        }
        Ok(())
    }

    fn failed(&self, error: Error, causes: &[usize]) -> Stop {
        let alternative = causes.iter().flat_map(|cause| self.chain(*cause)).find(|i| self.replaceable.contains(i));
        Stop::Failed { error, alternative: alternative.map(|index| self.catalog.get(index).name.clone()) }
    }

    /// A package, the package that caused its choice, and so on.
    fn chain(&self, from: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(Some(from), |index| self.because.get(index).copied())
    }

    fn shown(&self, index: usize) -> String {
        let own = self.catalog.get(index);
        format!("{} {}", own.name, own.version)
    }

    fn unmet(&self, by: usize, requirement: &Requirement) -> Error {
        if requirement.any.is_empty() {
            let others: Vec<String> = requirement.when.iter().map(Relation::to_string).collect();
            return Error::invalid(format!("{} is in conflict with {}", self.shown(by), others.join(" and ")))
                .hint("remove one of the names that need them from [packages]");
        }

        let chain: Vec<String> = self.chain(by).take(50).map(|index| self.shown(index)).collect();
        for relation in &requirement.any {
            if let Some(pins) = self.learned.pins.get(&relation.name) {
                let own = (relation.clone(), self.shown(by));
                return no_version(&relation.name, &[&[own], pins.as_slice()].concat());
            }
        }
        let there = requirement.any.iter().flat_map(|r| self.catalog.named(&r.name));
        let there: Vec<String> = there.map(|index| self.shown(index)).collect();
        let error = Error::invalid(format!(
            "no {} repository has {requirement}, which {} needs",
            self.catalog.kind().as_str(),
            chain.join(", which is needed by ")
        ));
        if let Some(modular) =
            requirement.any.iter().find_map(|r| self.catalog.modular(&r.name)).filter(|_| there.is_empty())
        {
            error.hint(modular)
        } else if self.catalog.kind() == PackageKind::Rpm && requirement.any.iter().any(|r| r.name.starts_with('/')) {
            error.hint("also name the package that has this file: provision reads only the primary index, which lists files in bin directories and /etc")
        } else if there.is_empty() {
            error.hint("add the repository or component that has it to [packages]")
        } else {
            error.hint(format!("there is only {}: the repositories do not belong together", there.join(", ")))
        }
    }
}

/// Whether rpm itself provides the relation, as one of its features.
fn is_of_rpm(relation: &Relation, kind: PackageKind) -> bool {
    kind == PackageKind::Rpm && relation.name.starts_with("rpmlib(")
}
