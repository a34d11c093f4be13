//! Parses the relations between packages, like `libc6 (>= 2.36) | libc6.1`, in the syntax of Debian. Pure.

use std::cmp::Ordering;
use std::fmt;

use crate::core::error::{Error, Result};
use crate::inventory::PackageKind;

/// The comparison in a version constraint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Op {
    /// Older than the version.
    Less,
    /// Older than the version, or equal.
    LessEqual,
    /// Equal to the version.
    Equal,
    /// Newer than the version, or equal.
    GreaterEqual,
    /// Newer than the version.
    Greater,
}

impl Op {
    pub(super) fn parse(text: &str) -> Option<Self> {
        Some(match text {
            "<<" | "<" => Self::Less,
            "<=" => Self::LessEqual,
            "=" => Self::Equal,
            ">=" => Self::GreaterEqual,
            ">>" | ">" => Self::Greater,
            _ => return None,
        })
    }

    fn as_str(self) -> &'static str {
        match self {
            Self::Less => "<",
            Self::LessEqual => "<=",
            Self::Equal => "=",
            Self::GreaterEqual => ">=",
            Self::Greater => ">",
        }
    }

    fn holds(self, order: Ordering) -> bool {
        match self {
            Self::Less => order.is_lt(),
            Self::LessEqual => order.is_le(),
            Self::Equal => order.is_eq(),
            Self::GreaterEqual => order.is_ge(),
            Self::Greater => order.is_gt(),
        }
    }
}

/// Compares two versions by the rules of this package type.
#[must_use]
pub fn compare(kind: PackageKind, a: &str, b: &str) -> Ordering {
    match kind {
        PackageKind::Deb => super::deb_version::compare(a, b),
        PackageKind::Rpm => super::rpm_version::compare(a, b),
    }
}

/// The name of a package, or of something that packages provide, with an optional version constraint.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Relation {
    /// The name.
    pub name: String,
    /// The version constraint; `None` accepts all versions.
    pub constraint: Option<(Op, String)>,
    /// What the same package must satisfy too (RPM's `with`).
    pub with: Vec<Relation>,
    /// What that package must not satisfy (RPM's `without`).
    pub without: Vec<Relation>,
}

impl Relation {
    /// A relation that accepts all versions of this name.
    #[must_use]
    pub fn any(name: &str) -> Self {
        Self::new(name, None)
    }

    #[must_use]
    pub fn new(name: &str, constraint: Option<(Op, String)>) -> Self {
        Self { name: name.to_owned(), constraint, with: Vec::new(), without: Vec::new() }
    }

    /// Whether a package with this version satisfies the constraint.
    #[must_use]
    pub fn accepts(&self, kind: PackageKind, version: &str) -> bool {
        self.constraint.as_ref().is_none_or(|(op, wanted)| op.holds(compare(kind, version, wanted)))
    }

    /// Whether a package that provides the name satisfies the relation. When it provides the name without a version,
    /// that satisfies only a relation without a constraint.
    #[must_use]
    pub fn accepts_provided(&self, kind: PackageKind, version: Option<&str>) -> bool {
        version.map_or(self.constraint.is_none(), |v| self.accepts(kind, v))
    }
}

impl fmt::Display for Relation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.constraint {
            None => f.write_str(&self.name)?,
            Some((op, version)) => write!(f, "{} ({} {version})", self.name, op.as_str())?,
        }
        self.with.iter().try_for_each(|other| write!(f, " with {other}"))?;
        self.without.iter().try_for_each(|other| write!(f, " without {other}"))
    }
}

/// A dependency of a package.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Requirement {
    /// The alternatives, of which one is sufficient. Without any, the packages of `when` exclude each other.
    pub any: Vec<Relation>,
    /// The dependency applies only when all these are installed (RPM's `if`).
    pub when: Vec<Relation>,
}

impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all: Vec<String> = self.any.iter().map(ToString::to_string).collect();
        f.write_str(&all.join(" | "))
    }
}

/// Parses a field like Depends. Relations for other architectures than `arch` (with Debian's name) are skipped.
pub fn parse_deb(field: &str, arch: &str) -> Result<Vec<Requirement>> {
    let mut all = Vec::new();
    for group in field.split(',').map(str::trim).filter(|g| !g.is_empty()) {
        let mut any = Vec::new();
        for one in group.split('|').map(str::trim) {
            let bad = || Error::invalid(format!("the dependency `{one}` cannot be read"));
            let (rest, arches) = match one.split_once('[') {
                Some((rest, list)) => (rest.trim(), Some(list.split_once(']').ok_or_else(bad)?.0)),
                None => (one, None),
            };
            if arches.is_some_and(|list| !for_arch(list, arch)) {
                continue;
            }
            let (name, constraint) = match rest.split_once('(') {
                Some((name, inner)) => {
                    let inner = inner.split_once(')').ok_or_else(bad)?.0.trim();
                    let at = inner.find(|c: char| !matches!(c, '<' | '>' | '=')).ok_or_else(bad)?;
                    let (op, version) = inner.split_at(at);
                    // In old control files a single `<` or `>` means `<=` or `>=`, and no operator means `=`.
                    let op = match op {
                        "" if version.starts_with(|c: char| c.is_ascii_digit()) => "=",
                        "<" => "<=",
                        ">" => ">=",
                        other => other,
                    };
                    (name.trim(), Some((Op::parse(op).ok_or_else(bad)?, version.trim().to_owned())))
                }
                None => (rest, None),
            };
            // The architecture in `name:any` or `name:amd64` is ignored, because a set of packages has only one.
            let name = name.split(':').next().unwrap_or_default().trim();
            if name.is_empty() || name.contains(char::is_whitespace) {
                return Err(bad());
            }
            any.push(Relation::new(name, constraint));
        }
        if !any.is_empty() {
            all.push(Requirement { any, when: Vec::new() });
        }
    }
    Ok(all)
}

fn for_arch(list: &str, arch: &str) -> bool {
    let mut words = list.split_whitespace().peekable();
    let is = |w: &str| w == arch || w == "any" || w == format!("linux-{arch}") || w == "linux-any";
    if words.peek().is_some_and(|w| w.starts_with('!')) {
        !words.any(|w| is(w.trim_start_matches('!')))
    } else {
        words.any(is)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn deb(field: &str) -> String {
        let all = parse_deb(field, "amd64").unwrap_or_default();
        all.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
    }

    #[test]
    fn deb_relations_are_parsed_and_invalid_ones_are_refused() {
        assert_eq!(
            deb("libc6 (>= 2.36), a:any | b (<< 1:2~), c [i386], d [!i386] | e"),
            "libc6 (>= 2.36); a | b (< 1:2~); d | e"
        );
        for bad in ["a (>= 1", "a (~ 1)", "a b", "a [i386"] {
            assert!(parse_deb(bad, "amd64").is_err(), "{bad}");
        }
    }

    proptest! {
        #[test]
        fn relation_parsers_do_not_panic_on_arbitrary_text(
            text in "\\PC{0,60}", near in "[a(|)<>=, \\[\\]!]{0,30}",
        ) {
            for text in [&text, &near] {
                let _ = parse_deb(text, "amd64");
            }
        }
    }
}
