//! Parses the Packages index of a deb repository. Pure.

use std::collections::BTreeMap;
use std::io::BufRead;

use super::catalog::{Candidate, PackageIndex, Preference, inside};
use super::pool_file::{Checksum, PoolFile};
use super::relation::parse_deb;
use super::stanza::{Stanza, each_stanza, render};
use crate::core::error::{Error, Result};

/// The fields that apt needs. Others, like descriptions and tags, are not copied to the lock and the bundle. apt uses
/// these fields to distinguish two packages of the same version, so they are kept unchanged.
const KEPT: &[&str] = &[
    "Package",
    "Version",
    "Architecture",
    "Multi-Arch",
    "Essential",
    "Protected",
    "Important",
    "Priority",
    "Section",
    "Source",
    "Installed-Size",
    "Pre-Depends",
    "Depends",
    "Conflicts",
    "Breaks",
    "Replaces",
    "Provides",
];

const RANKS: [(&str, u8); 4] = [("required", 0), ("important", 1), ("standard", 2), ("optional", 3)];

/// Adds the packages of an index to the catalog. `repository` is the index of the repository in the inventory, and
/// `preference` is that of its suite.
pub fn read_index(
    what: &str,
    reader: &mut dyn BufRead,
    repository: usize,
    preference: Preference,
    catalog: &mut PackageIndex,
) -> Result<()> {
    let arch = catalog.arch();
    each_stanza(what, reader, &mut |stanza| {
        // The index of a flat repository contains all architectures.
        let is_for_arch = stanza.get("Architecture").is_some_and(|own| own == arch || own == "all");
        let Some((name, version)) = stanza.get("Package").zip(stanza.get("Version")).filter(|_| is_for_arch) else {
            return Ok(());
        };
        let kept = stanza.fields().filter(|(name, _)| KEPT.iter().any(|k| k.eq_ignore_ascii_case(name)));
        let kept: BTreeMap<String, String> =
            kept.map(|(name, value)| (name.to_owned(), value.replace('\n', " "))).collect();
        let priority = stanza.get("Priority").unwrap_or_default();
        let is_phased = stanza.get("Phased-Update-Percentage").is_some_and(|share| share != "100");
        let (provides, file) = match parse_deb(&stanza.get("Provides").unwrap_or_default(), arch) {
            Ok(provides) => (provides, file(what, *stanza)),
            Err(error) => (Vec::new(), Err(error)),
        };
        let provides = provides.into_iter().flat_map(|r| r.any);
        catalog.add(Candidate {
            name,
            version,
            repository,
            base: stanza.get("Essential").as_deref() == Some("yes") || priority == "required",
            rank: RANKS.into_iter().find(|(name, _)| *name == priority).map_or(u8::MAX, |(_, rank)| rank),
            preference: if is_phased { Preference::OnRequest } else { preference },
            is_phased,
            file: file.map_err(|error| error.to_string()),
            provides: provides.map(|r| (r.name, r.constraint.map(|(_, version)| version))).collect(),
            fields: render(&kept, &["Package", "Version"]),
        })
    })
}

fn file(what: &str, stanza: Stanza<'_>) -> Result<PoolFile> {
    let size = stanza.must(what, "Size")?;
    let checksum = match stanza.get("SHA512").filter(|_| stanza.get("SHA256").is_none()) {
        Some(hex) => Checksum::Sha512(hex.to_ascii_lowercase()),
        None => Checksum::Sha256(stanza.must(what, "SHA256")?.parse()?),
    };
    Ok(PoolFile {
        path: inside(what, &stanza.must(what, "Filename")?)?,
        size: size.parse().map_err(|_| Error::invalid(format!("{what} has the size `{size}`")))?,
        checksum,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::resolve::{Request, resolve};
    use super::*;
    use crate::inventory::PackageKind;

    fn catalog(stanzas: &[&str]) -> Result<PackageIndex> {
        let text: String = stanzas
            .iter()
            .map(|s| {
                let (first, rest) = s.split_once('\n').unwrap_or((s, ""));
                let (name, version) = first.split_once(' ').unwrap_or((first, "1"));
                let rest = if rest.is_empty() { String::new() } else { format!("{rest}\n") };
                format!("Package: {name}\nVersion: {version}\nArchitecture: amd64\nFilename: pool/{name}.deb\nSize: 1\nSHA256: {}\n{rest}\n", "0".repeat(64))
            })
            .collect();
        let mut catalog = PackageIndex::new(PackageKind::Deb, "amd64");
        read_index("the test", &mut text.as_bytes(), 0, Preference::Automatic, &mut catalog)?;
        Ok(catalog)
    }

    fn set(stanzas: &[&str], names: &[&str]) -> std::result::Result<String, String> {
        let catalog = catalog(stanzas).map_err(|e| e.report())?;
        let names: Vec<Request> = names.iter().map(|name| Request::parse(name)).collect();
        let found = resolve(&catalog, &names, true).map_err(|e| e.report())?;
        let shown: Vec<String> =
            found.iter().map(|i| format!("{} {}", catalog.get(*i).name, catalog.get(*i).version)).collect();
        Ok(shown.join(", "))
    }

    #[test]
    fn resolved_deb_packages_include_dependencies_but_not_required_packages() {
        let repository = [
            "app\nDepends: lib (>= 2), mta | exim\nPre-Depends: early",
            "early\nDepends: core",
            "lib 1",
            "lib 2.1\nDepends: app",
            "postfix\nPriority: optional\nProvides: mta",
            "aaa\nPriority: extra\nProvides: mta",
            "core\nPriority: required\nDepends: libc",
            "libc",
            "unused",
        ];
        assert_eq!(set(&repository, &["app"]).as_deref(), Ok("app 1, early 1, lib 2.1, postfix 1"));
        assert_eq!(set(&repository, &["libc", "unused"]).as_deref(), Ok("libc 1, unused 1"));
    }

    #[test]
    fn older_deb_version_is_selected_when_another_dependency_requires_it() {
        let repository = ["app\nDepends: lib, plugin", "lib 3", "lib 2", "plugin\nDepends: lib (= 2)"];
        assert_eq!(set(&repository, &["app"]).as_deref(), Ok("app 1, lib 2, plugin 1"));
        let torn = ["app\nDepends: lib (>= 3), plugin", "lib 3", "lib 2", "plugin\nDepends: lib (= 2)"];
        let said = set(&torn, &["app"]).err().unwrap_or_default();
        assert!(said.contains("lib (= 2)") && said.contains("plugin 1"), "{said}");
    }

    #[test]
    fn missing_deb_dependency_is_reported_with_dependency_chain() {
        let said = set(&["app\nDepends: mid", "mid\nDepends: lib (>= 2) | other", "lib 1"], &["app"]).err();
        let said = said.unwrap_or_default();
        assert!(
            said.contains("no deb repository has lib (>= 2) | other, which mid 1, which is needed by app 1 needs"),
            "{said}"
        );
        assert!(said.contains("there is only lib 1"), "{said}");
        assert!(set(&["a"], &["b"]).is_err_and(|e| e.contains("no deb repository has the package b")));
        assert!(set(&["a\nProvides: b"], &["b"]).is_err_and(|e| e.contains("a provides it")));
    }

    #[test]
    fn unversioned_provides_does_not_satisfy_versioned_dependency() {
        let repository = ["app\nDepends: virt (>= 2)", "x\nProvides: virt", "y\nProvides: virt (= 3)"];
        assert_eq!(set(&repository, &["app"]).as_deref(), Ok("app 1, y 1"));
    }

    #[test]
    fn conflicting_deb_packages_are_reported() {
        for field in ["Conflicts", "Breaks"] {
            let said = set(&[&format!("a 1\n{field}: b (<< 2)"), "b 1"], &["a", "b"]).err().unwrap_or_default();
            assert!(said.contains("a 1 and b 1 exclude each other"), "{said}");
        }
        // A package that provides what it conflicts with does not conflict with itself.
        assert!(set(&["a 1\nProvides: mta\nConflicts: mta"], &["a"]).is_ok());
    }

    #[test]
    fn next_alternative_is_selected_when_the_first_cannot_be_installed() {
        let lacks = ["app\nDepends: a | b", "a\nDepends: mid", "mid\nDepends: gone", "b"];
        assert_eq!(set(&lacks, &["app"]).as_deref(), Ok("app 1, b 1"));
        let conflicts = ["app\nDepends: a | b, c", "a", "b", "c\nConflicts: a"];
        assert_eq!(set(&conflicts, &["app"]).as_deref(), Ok("app 1, b 1, c 1"));
        let with_base = ["app\nDepends: a | b", "a\nConflicts: core", "b", "core\nPriority: required"];
        assert_eq!(set(&with_base, &["app"]).as_deref(), Ok("app 1, b 1"));
    }

    #[test]
    fn base_package_is_included_when_exactly_its_version_is_needed() {
        let repository = [
            "clock 9\nDepends: shared (= 9), libc (>= 2)",
            "systemd 9\nDepends: shared (= 9), libc",
            "shared 9",
            "libc 2.5",
            "udev 9\nDepends: systemd (= 9), libudev (= 9), kmod",
            "libudev 9",
            "kmod 9",
        ];
        assert_eq!(set(&repository, &["clock"]).as_deref(), Ok("clock 9, libudev 9, shared 9, systemd 9, udev 9"));
    }

    #[test]
    fn phased_update_is_selected_only_on_request() {
        let repository = ["app 1", "app 2\nPhased-Update-Percentage: 0", "app 0.5"];
        assert_eq!(set(&repository, &["app"]).as_deref(), Ok("app 1"));
        assert_eq!(set(&repository, &["app=2"]).as_deref(), Ok("app 2"));
        assert!(set(&repository, &["app=3"]).is_err_and(|e| e.contains("has app (= 3)") && e.contains("1, 0.5, 2")));
    }

    #[test]
    fn broken_entry_is_an_error_only_when_its_package_is_needed() {
        let repository = ["app\nDepends: virt (>= 1)", "old\nProvides: virt (1.0)", "odd\nProvides: a b"];
        assert_eq!(set(&repository, &["app"]).as_deref(), Ok("app 1, old 1"));
        assert!(set(&repository, &["odd"]).is_err_and(|e| e.contains("odd 1") && e.contains("`a b`")));
    }

    proptest! {
        #[test]
        fn deb_index_parser_does_not_panic_on_arbitrary_input(
            bytes in prop::collection::vec(any::<u8>(), 0..300), depends in "\\PC{0,40}",
        ) {
            let mut catalog = PackageIndex::new(PackageKind::Deb, "amd64");
            let _ = read_index("the test", &mut &bytes[..], 0, Preference::Automatic, &mut catalog);
            let _ = set(&[&format!("a 1\nDepends: {depends}")], &["a"]);
        }

        /// For any graph, the result contains all dependencies and is the same each time.
        #[test]
        fn resolved_deb_packages_include_all_dependencies_of_any_graph(
            edges in prop::collection::vec(prop::collection::vec(0usize..12, 0..4), 12),
            roots in prop::collection::btree_set(0usize..12, 1..4),
        ) {
            let stanzas: Vec<String> = edges.iter().enumerate().map(|(n, to)| {
                let list: Vec<String> = to.iter().map(|t| format!("p{t}")).collect();
                format!("p{n} 1\nDepends: {}", list.join(", "))
            }).collect();
            let stanzas: Vec<&str> = stanzas.iter().map(String::as_str).collect();
            let names: Vec<String> = roots.iter().map(|r| format!("p{r}")).collect();
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            let said = set(&stanzas, &names).map_err(TestCaseError::fail)?;
            let (mut wanted, mut open) = (roots.clone(), roots.into_iter().collect::<Vec<_>>());
            while let Some(at) = open.pop() {
                open.extend(edges[at].iter().filter(|t| wanted.insert(**t)));
            }
            let mut wanted: Vec<String> = wanted.into_iter().map(|w| format!("p{w} 1")).collect();
            wanted.sort();
            prop_assert_eq!(said, wanted.join(", "));
        }
    }
}
