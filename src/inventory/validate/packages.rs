//! Validates package repositories and the names of packages.

use super::syntax::{is_base_url, is_dns_label};
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::model::Inventory;
use crate::inventory::system::packages::{PackageKind, PackageRepository, Signed};

/// The suites of Debian and of Ubuntu's long-term releases.
const CODENAMES: [(&str, &str); 8] = [
    ("bullseye", "debian-11"),
    ("bookworm", "debian-12"),
    ("trixie", "debian-13"),
    ("forky", "debian-14"),
    ("focal", "ubuntu-20.04"),
    ("jammy", "ubuntu-22.04"),
    ("noble", "ubuntu-24.04"),
    ("resolute", "ubuntu-26.04"),
];

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let all = &inventory.packages.repository;
    for (index, repository) in all.iter().enumerate() {
        let path = under(&at(["packages", "repository"]), index);
        one(&path, repository, found);
        if all[..index].iter().any(|other| other.name == repository.name) {
            found.push(Finding::error(
                under(&path, "name"),
                format!("two package repositories are named \"{}\"", shown(&repository.name)),
                "give each a name of its own",
            ));
        }
    }
    mixed_releases(inventory, found);
    if !all.is_empty() && all.iter().all(|r| r.names.is_empty() && r.updates.is_none()) {
        found.push(Finding::warning(
            at(["packages", "repository"]),
            "no package is named: the repositories have no effect",
            "add names = [\"...\"] to one of them",
        ));
    }
}

/// Warns of a set with the suites of two releases. Each host would get the packages of the newer one.
fn mixed_releases(inventory: &Inventory, found: &mut Vec<Finding>) {
    for set in inventory.packages.sets() {
        let release_of = |(index, repository): (usize, &PackageRepository)| {
            let codename = repository.suite.as_deref()?.split(['-', '/']).next()?;
            Some((index, CODENAMES.into_iter().find(|(known, _)| *known == codename)?.1))
        };
        let mut releases = inventory.packages.repositories(&set).filter_map(release_of);
        let Some((_, first)) = releases.next() else { continue };

        if let Some((index, other)) = releases.find(|(_, release)| *release != first) {
            found.push(Finding::warning(
                under(&under(&at(["packages", "repository"]), index), "suite"),
                format!("the repositories for {first} and {other} are searched together, and the highest version wins"),
                format!("set os = \"{first}\" and os = \"{other}\" in the repositories of these releases"),
            ));
        }
    }
}

fn one(path: &Path, repository: &PackageRepository, found: &mut Vec<Finding>) {
    if let Some(os) = repository.os.as_ref().filter(|os| !is_release(os)) {
        found.push(Finding::error(
            under(path, "os"),
            format!("\"{}\" is not a release of a distribution", shown(os)),
            "write ID and VERSION_ID of /etc/os-release, like \"debian-13\", \"ubuntu-24.04\" or \"rocky-9\"",
        ));
    }
    if !is_dns_label(&repository.name) {
        found.push(Finding::error(
            under(path, "name"),
            format!("\"{}\" is not a name for a repository", shown(&repository.name)),
            "use lower case letters, digits and dashes, like \"debian\"",
        ));
    }
    if !is_base_url(&repository.url.replace("{arch}", "arch")) {
        found.push(Finding::error(
            under(path, "url"),
            format!("\"{}\" is not a base URL", shown(&repository.url)),
            "write it like \"https://mirror.example/debian\", without a query",
        ));
    }
    signed(path, repository, found);
    let flat = repository.suite.as_deref().is_some_and(|s| s.ends_with('/'));
    match (repository.kind, &repository.suite) {
        (PackageKind::Deb, None) => found.push(Finding::error(
            path.clone(),
            "a deb repository needs a suite",
            "add suite = \"bookworm\", or suite = \"./\" for a flat repository",
        )),
        (PackageKind::Deb, Some(suite)) if !is_path(suite) => found.push(Finding::error(
            under(path, "suite"),
            format!("\"{}\" is not a suite", shown(suite)),
            "write it like \"bookworm\" or \"bookworm-security\"",
        )),
        (PackageKind::Deb, Some(_)) if flat != repository.components.is_empty() => found.push(Finding::error(
            under(path, "components"),
            if flat { "a flat repository has no components" } else { "a suite without components has no packages" },
            "write components = [\"main\"], or end the suite with `/` when the repository is flat",
        )),
        (PackageKind::Rpm, Some(_)) => {
            found.push(of_deb(under(path, "suite")));
        }
        _ => {}
    }
    if repository.kind == PackageKind::Rpm && !repository.components.is_empty() {
        found.push(of_deb(under(path, "components")));
    }
    for (index, component) in repository.components.iter().enumerate().filter(|(_, c)| !is_path(c)) {
        found.push(Finding::error(
            under(&under(path, "components"), index),
            format!("\"{}\" is not a component", shown(component)),
            "write it like \"main\"",
        ));
    }
    for (index, name) in repository.names.iter().enumerate().filter(|(_, n)| !is_package_name(n)) {
        found.push(Finding::error(
            under(&under(path, "names"), index),
            format!("\"{}\" is not the name of a package", shown(name)),
            "write it like \"conntrack\" for the newest version, or like \"conntrack=1:1.4.7-1\"",
        ));
    }
}

fn signed(path: &Path, repository: &PackageRepository, found: &mut Vec<Finding>) {
    if repository.signed == Signed::Metadata {
        return;
    }
    if repository.kind == PackageKind::Deb {
        found.push(Finding::error(
            under(path, "signed"),
            "the metadata of deb repositories are signed, their packages are not",
            "remove it",
        ));
    } else if repository.url.starts_with("http://") {
        found.push(Finding::warning(
            under(path, "url"),
            "the metadata of this repository are not signed, and come without encryption",
            "use https://: otherwise an attacker on the network can withhold updates, but not change packages",
        ));
    }
}

fn of_deb(path: Path) -> Finding {
    let mut finding = Finding::error(path, "only deb repositories have this", "remove it");
    finding.on_key = true;
    finding
}

fn is_release(text: &str) -> bool {
    let Some((id, version)) = text.rsplit_once('-') else { return false };
    // Kylin has the version V10.
    let is_version = version.contains(|c: char| c.is_ascii_digit()) || version == "rolling";

    id.starts_with(|c: char| c.is_ascii_lowercase())
        && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b"-.".contains(&b))
        && is_version
        && !version.split('.').any(str::is_empty)
        && text.len() <= 40
}

// Whether the text is a relative path that stays below its base URL.
fn is_path(text: &str) -> bool {
    !text.is_empty()
        && !text.starts_with('/')
        && text.split('/').all(|part| part != "..")
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b'_' | b'/' | b'+' | b'~'))
}

// Whether both dpkg and rpm accept the name. It is an argument of apt-get and dnf, so it must not begin with a dash.
fn is_package_name(text: &str) -> bool {
    let (text, version) = text.split_once('=').unwrap_or((text, "1"));
    version.starts_with(|c: char| c.is_ascii_digit())
        && version.bytes().all(|b| b.is_ascii_alphanumeric() || b"+-._~:^".contains(&b))
        && text.len() >= 2
        && text.bytes().next().is_some_and(|b| b.is_ascii_alphanumeric())
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'+' | b'-' | b'.' | b'_'))
        // apt-get reads `name+` and `name-` as "install" and "remove".
        && !text.ends_with('-')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn package_names_and_repository_paths_are_validated() {
        assert!(is_package_name("libstdc++6") && is_package_name("python3.11") && is_package_name("NetworkManager"));
        for bad in ["", "a", "-y", "a b", "ab=", "ab=-y", "ab=1 2", "nano-", "a/b", "a;b"] {
            assert!(!is_package_name(bad), "{bad}");
        }
        assert!(is_path("bookworm") && is_path("./") && is_path("stable/updates"));
        for bad in ["", "/a", "../a", "a b", "a?b"] {
            assert!(!is_path(bad), "{bad}");
        }
    }
}
