//! The packages of a machine.

use super::effect::{broken, done, stored};
use super::machine::Machine;
use crate::core::node_paths::{PACKAGE_UPDATE, REBOOT_DUE};
use crate::host::Output;

/// The output of the probe for these packages, or for all.
pub(super) fn list(m: &Machine, names: &[&str]) -> String {
    // A package manager without a version is broken.
    if m.packages.get("dpkg").is_some_and(String::is_empty) {
        return String::new();
    }
    let all = m.packages.iter().map(|(name, version)| (name.as_str(), version.as_str())).chain([("dpkg", "1.21")]);
    let line = |(name, version): (&str, &str)| {
        format!("{name} {version}{}\n", if m.held_packages.contains(name) { " held" } else { "" })
    };
    all.filter(|(name, _)| names.is_empty() || names.contains(name)).map(line).collect()
}

/// The simulation for these packages. It fails as [`install`] does.
pub(super) fn simulate(m: &Machine, names: &[String]) -> String {
    let line = |name: &String| match m.unwanted_packages.contains(name) {
        true => format!("refuses {name} : Depends: missing\n"),
        false => format!("gets {name}\n"),
    };
    names.iter().map(line).chain(["end\n".to_owned()]).collect()
}

/// Installs packages from the repository of the machine. The names of libraries begin with `lib`: every package needs
/// them, and their update needs a reboot.
pub(super) fn install(m: &mut Machine, names: &str, mode: &str, now: u64) -> Output {
    if !m.has("/etc/apt/sources.list.d/provision.sources") || !m.has("/var/lib/provision/repo/deb/Packages") {
        return broken(100, "there is no repository");
    }
    let mut needs_reboot = false;
    for line in m.text("/var/lib/provision/repo/deb/list").lines() {
        let [_, hex, name, version] = line.split(' ').collect::<Vec<_>>()[..] else { return broken(1, "bad list") };
        if !stored(m, hex) {
            return broken(65, "blob is damaged or missing");
        }

        let is_library = name.starts_with("lib");
        let is_installed = m.packages.contains_key(name);
        let is_updated = is_installed && mode != "missing";
        let is_added = !is_installed && (is_library || names.split(' ').any(|wanted| wanted == name));
        if !is_updated && !is_added {
            continue;
        }

        if m.held_packages.contains(name) || m.unwanted_packages.contains(name) {
            return broken(100, "Unable to correct problems, you have held broken packages");
        }
        let before = m.packages.insert(name.to_owned(), version.to_owned());
        needs_reboot |= is_library && before.is_some_and(|before| before != version);
    }

    if mode == "always" || mode == "needed" && needs_reboot {
        m.write(REBOOT_DUE, b"packages\n", 0o644, now);
    }
    if !matches!(mode, "missing" | "all") {
        m.write(PACKAGE_UPDATE, b".\n", 0o644, now);
    }
    done("")
}
