//! Resolves package names to a set of packages with all dependencies. Pure and deterministic.

use std::collections::BTreeSet;

use super::base::{base_of, companions};
use super::catalog::PackageIndex;
use super::relation::{Op, Relation, Requirement};
use super::walk::{Hosts, Root, closed};
use crate::core::error::{Error, Result};

/// A package that the inventory lists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    pub relation: Relation,
    /// The index of the repository that lists it. Its versions count as automatic, whatever its suite says.
    pub repository: Option<usize>,
}

impl Request {
    /// Reads `NAME` or `NAME=VERSION`.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let relation = match text.split_once('=') {
            Some((name, version)) => Relation::new(name, Some((Op::Equal, version.to_owned()))),
            None => Relation::any(text),
        };
        Self { relation, repository: None }
    }
}

/// Resolves `requests` with all their dependencies. Returns indices of `catalog`, sorted by name. With `base`, packages
/// that every minimal host has are treated as installed, unless exactly their version in the repository is needed.
///
/// Errors (`Invalid`): an unknown name; a dependency that no repository has, with the chain that needs it;
/// contradicting version constraints; two chosen packages that conflict with each other.
pub fn resolve(catalog: &PackageIndex, requests: &[Request], base: bool) -> Result<Vec<usize>> {
    let base = if base { base_of(catalog)? } else { BTreeSet::new() };
    let roots: Vec<Root> = requests.iter().map(|request| root(catalog, request)).collect::<Result<_>>()?;
    let mut chosen = closed(catalog, &roots, Hosts::Minimal(&base))?;
    companions(catalog, &base, &mut chosen);
    Ok(chosen.into_values().collect())
}

/// Resolves these updates with the dependencies that are not `present` on every host. They may conflict with each
/// other, because a host gets only the updates of its own packages.
///
/// Errors (`Invalid`): as [`resolve`].
pub(super) fn resolve_updates(
    catalog: &PackageIndex,
    updates: &[Root],
    present: &BTreeSet<usize>,
) -> Result<Vec<usize>> {
    Ok(closed(catalog, updates, Hosts::Listed(present))?.into_values().collect())
}

/// A line for each dependency of the `chosen` packages that applies only on some hosts, and that could not be resolved.
pub(super) fn unmet_conditions(catalog: &PackageIndex, chosen: &[usize]) -> Result<Vec<String>> {
    let mut conditional = Vec::new();
    for index in chosen {
        let own = catalog.requirements(*index).unwrap_or_default().into_iter();
        conditional.extend(own.filter(|own| !own.when.is_empty() && !own.any.is_empty()).map(|own| (index, own)));
    }
    if conditional.is_empty() {
        return Ok(Vec::new());
    }

    let mut present = base_of(catalog)?;
    present.extend(chosen);
    conditional
        .retain(|(_, own)| !own.any.iter().flat_map(|one| catalog.matching(one)).any(|index| present.contains(&index)));

    let line = |(index, own): &(&usize, Requirement)| {
        let when = own.when.iter().map(Relation::to_string).collect::<Vec<_>>().join(" and ");
        format!(
            "{} needs {own} on a host that has {when}, and no package for that can be locked",
            catalog.get(**index).name
        )
    };
    Ok(conditional.iter().map(line).collect())
}

/// The versions that satisfy a request, the preferred one first.
fn root(catalog: &PackageIndex, request: &Request) -> Result<Root> {
    let (Request { relation, repository }, kind) = (request, catalog.kind());
    let all = catalog.named(&relation.name);
    let mut versions = all.clone();
    versions.retain(|index| relation.accepts(kind, &catalog.get(*index).version));
    if let Some(repository) = repository {
        catalog.prefer(*repository, &mut versions);
    }
    if !versions.is_empty() {
        return Ok(Root { name: relation.name.clone(), versions });
    }
    if !all.is_empty() {
        let all: Vec<&str> = all.iter().map(|index| catalog.get(*index).version.as_str()).collect();
        return Err(Error::invalid(format!("no {} repository has {relation}", kind.as_str()))
            .hint(format!("name one of its versions: {}", all.join(", "))));
    }
    let name = &relation.name;
    let error = Error::invalid(format!("no {} repository has the package {name}", kind.as_str()));
    Err(match (catalog.matching(&Relation::any(name)).first(), catalog.modular(name)) {
        (Some(other), _) => error.hint(format!("{} provides it: name that instead", catalog.get(*other).name)),
        (None, Some(modular)) => error.hint(modular),
        (None, None) => error.hint("check the name, and that the repository's components include that of the package"),
    })
}
