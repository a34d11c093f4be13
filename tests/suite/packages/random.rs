//! Seeded random distributions, with the relations that real ones have.

use provision::core::Digest;
use provision::inventory::PackageKind;

/// The version of the installation medium, of the repository, and of backports.
pub const OLD: u8 = 1;
pub const CURRENT: u8 = 2;
pub const BACKPORT: u8 = 3;
const PACKAGES: usize = 14;
/// The packages before this one are on every host.
const FIRST_OPTIONAL: usize = 3;

pub struct Random(Digest);

impl Random {
    pub fn new(seed: u64) -> Self {
        Self(Digest::of(&seed.to_le_bytes()))
    }

    pub fn below(&mut self, end: usize) -> usize {
        self.0 = Digest::of(self.0.hex().as_bytes());
        usize::from_str_radix(&self.0.hex()[..8], 16).unwrap() % end
    }

    pub fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    /// Up to this many packages that not every host has.
    pub fn names(&mut self, most: usize) -> Vec<String> {
        let mut all: Vec<String> =
            (0..=self.below(most)).map(|_| name(FIRST_OPTIONAL + self.below(PACKAGES - FIRST_OPTIONAL))).collect();
        all.sort();
        all.dedup();
        all
    }
}

/// systemd and what it needs are the base, for deb and for rpm.
fn name(number: usize) -> String {
    ["pt-libc", "pt-shared", "systemd"].get(number).map_or_else(|| format!("pt-{number}"), |name| (*name).to_owned())
}

#[derive(Debug, Clone)]
enum Relation {
    Any(String),
    /// The same version as the package that has the relation, or a newer one.
    AtLeast(String),
    Same(String),
    Either(String, String),
}

#[derive(Debug, Clone)]
pub struct Package {
    pub name: String,
    pub has_backport: bool,
    /// Whether the repository still has it.
    pub is_current: bool,
    needs: Vec<Relation>,
    provides: Option<String>,
    conflicts: Option<String>,
    /// A package whose older versions it breaks.
    breaks: Option<String>,
}

pub fn distribution(random: &mut Random) -> Vec<Package> {
    let mut all: Vec<Package> = Vec::new();
    for number in 0..PACKAGES {
        let is_base = number < FIRST_OPTIONAL;
        let mut needs = match number {
            1 => vec![Relation::Any(name(0))],
            2 => vec![Relation::Same(name(1))],
            _ => Vec::new(),
        };
        for _ in (0..random.below(3)).filter(|_| !is_base) {
            let (first, second) = (name(random.below(number)), name(random.below(number)));
            let provided = all.iter().filter_map(|other| other.provides.clone()).next_back();
            needs.push(match (random.below(7), provided) {
                (0, _) => Relation::Same(first),
                (1, _) => Relation::AtLeast(first),
                (2 | 3, _) if first != second => Relation::Either(first, second),
                (4, Some(provided)) => Relation::Any(provided),
                _ => Relation::Any(first),
            });
        }
        let provides = (!is_base && random.one_in(3)).then(|| format!("pt-virtual-{}", random.below(2)));
        let other = (!is_base && random.one_in(6)).then(|| name(random.below(number)));
        all.push(Package {
            name: name(number),
            has_backport: random.one_in(3),
            is_current: is_base || !random.one_in(14),
            needs,
            conflicts: provides.clone().filter(|_| random.one_in(2)).or(other),
            breaks: (!is_base && random.one_in(8)).then(|| name(random.below(number))),
            provides,
        });
    }
    all
}

impl Package {
    /// Its relations in this version, as lines of a control file or of a spec file.
    pub fn relations(&self, kind: PackageKind, version: u8) -> String {
        let is_deb = kind == PackageKind::Deb;
        let bound = |name: &str, op: &str| {
            if is_deb { format!("{name} ({op} {version}-1)") } else { format!("{name} {op} {version}-1") }
        };
        let needs = self.needs.iter().map(|need| match need {
            Relation::Any(name) => name.clone(),
            Relation::AtLeast(name) => bound(name, ">="),
            Relation::Same(name) => bound(name, "="),
            Relation::Either(first, second) if is_deb => format!("{first} | {second}"),
            Relation::Either(first, second) => format!("({first} or {second})"),
        });
        let breaks = self.breaks.as_ref().map(|name| bound(name, if is_deb { "<<" } else { "<" }));
        let fields = [
            (
                if is_deb { "Depends" } else { "Requires" },
                Some(needs.collect::<Vec<_>>().join(", ")).filter(|all| !all.is_empty()),
            ),
            ("Provides", self.provides.clone()),
            ("Conflicts", self.conflicts.clone()),
            (if is_deb { "Breaks" } else { "Conflicts" }, breaks),
        ];
        fields.into_iter().filter_map(|(field, value)| Some(format!("{field}: {}\n", value?))).collect()
    }
}
