//! The packages that a lab needs on the operator's machine.

use super::engine::Engine;
use super::part::run_local;
use super::process::run;
use super::source::Source;
use crate::core::Sink;
use crate::core::error::{Error, Result};
use crate::core::programs::is_installed;

/// For a machine without Docker.
const PODMAN: &[&str] = &["podman", "runc", "netavark", "aardvark-dns"];
/// For every lab.
const NODES: &[&str] = &["iptables", "iproute2", "debian-archive-keyring", "mmdebstrap", "openssh-client"];
/// For nodes that are virtual machines.
const MACHINES: &[&str] = &["qemu-system-x86", "e2fsprogs"];
/// For a local upstream and its images.
const UPSTREAM: &[&str] = &["skopeo", "docker-registry", "nginx-light", "gcc", "libc6-dev", "libcap2-bin"];
/// To build Kubernetes from Debian's source package.
const BUILD: &[&str] =
    &["golang-go", "golang-github-modern-go-reflect2-dev", "rsync", "jq", "make", "binutils", "dpkg-dev"];

/// Succeeds when the package `$1` need not be installed. Docker's own packages contain runc, and conflict with Debian's.
const IS_PRESENT: &str = r#"{ [ "$1" = runc ] && runc --version; } ||
    dpkg-query -W -f '${Status}' "$1" | grep -q 'install ok installed'"#;

/// The shell line that installs packages. It fails when they conflict with an installed one.
fn install_command(packages: &[&str]) -> String {
    format!("apt-get update && apt-get install -y --no-install-recommends --no-remove {}", packages.join(" "))
}

/// On other distributions, the user installs the programs.
fn require_programs(source: Option<&Source>, vm: bool, is_installed: &dyn Fn(&str) -> bool) -> Result<()> {
    if let Some(source) = source.filter(|source| !matches!(source, Source::Upstream(_))) {
        return Err(Error::refused(format!("a lab from {source} needs Debian's packages; nothing was changed"))
            .hint("use --source upstream, or run the lab in a virtual machine with Debian 12"));
    }

    let mut programs = vec!["mmdebstrap", "apt-get", "iptables", "ip", "ssh-keygen"];
    programs.extend(if Engine::of_machine() == Engine::Podman { &["podman", "runc"][..] } else { &["docker"] });
    programs.extend(if vm { &["qemu-system-x86_64", "mke2fs"][..] } else { &[] });
    programs.retain(|program| !is_installed(program));
    if programs.is_empty() {
        return Ok(());
    }
    Err(Error::refused(format!("the lab needs programs that are not installed: {}; nothing was changed", programs.join(", ")))
.hint("install them and the keyring of Debian's archive with your package manager: mmdebstrap and apt build the nodes"))
}

/// Installs the missing packages if run as root. Otherwise the error contains the command that installs them. A lab
/// from a bundle has no source.
pub(super) async fn ensure(source: Option<&Source>, vm: bool, sink: &dyn Sink) -> Result<()> {
    if !std::path::Path::new("/etc/debian_version").exists() {
        return require_programs(source, vm, &is_installed);
    }

    let groups: &[&[&str]] = match source {
        None | Some(Source::Upstream(_)) => &[NODES],
        Some(Source::Conda(_) | Source::Dir(_)) => &[NODES, UPSTREAM],
        Some(Source::Debian) => &[NODES, UPSTREAM, BUILD],
    };
    let mut wanted = groups.concat();
    wanted.extend(if Engine::of_machine() == Engine::Podman { PODMAN } else { &[] });
    wanted.extend(if vm { MACHINES } else { &[] });
    let mut missing = Vec::new();
    for package in &wanted {
        if run(&["sh", "-c", IS_PRESENT, "sh", package], "", "query dpkg for packages").await.is_err() {
            missing.push(*package);
        }
    }
    if missing.is_empty() {
        return Ok(());
    }
    let install = install_command(&missing);
    if !rustix::process::geteuid().is_root() {
        return Err(Error::refused(format!("the lab needs packages that are not installed: {}", missing.join(", ")))
            .hint(format!("run as root: {install}")));
    }
    // The services of the packages would use ports of this machine. policy-rc.d prevents their start.
    let script = format!(
        "set -e; export DEBIAN_FRONTEND=noninteractive; exec >&2\n\
         echo 'lab: install the packages {packages}'\n\
         if [ ! -e /usr/sbin/policy-rc.d ]; then printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d; chmod 755 /usr/sbin/policy-rc.d; trap 'rm -f /usr/sbin/policy-rc.d' EXIT; fi\n\
         {install}",
        packages = missing.join(" "),
    );
    let installed = run_local(sink, &["sh", "-c", &script], &install, "install the lab's packages").await;
    let hint = format!("no package was removed; see the cause with `apt-get --simulate install {}`", missing.join(" "));
    installed.map(drop).map_err(|error| error.hint(hint))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use std::process::{Command, Output};

    use super::*;

    /// The real apt and dpkg with a database of their own, in which Docker's containerd is installed. apt only simulates.
    const WITH_DOCKER: &str = r#"
mkdir -p repository bin etc/apt var/lib/dpkg var/lib/apt/lists/partial var/cache/apt/archives/partial
package() { printf '%s\n' "Package: $1" 'Version: 1' 'Architecture: all' 'Maintainer: none' 'Description: none'; shift; printf '%s\n' "$@" ''; }
package containerd.io 'Status: install ok installed' 'Provides: runc' 'Conflicts: runc' 'Replaces: runc' >var/lib/dpkg/status
for name in runc podman; do package $name "Filename: $name.deb" 'Size: 1'; done >repository/Packages
echo "deb [trusted=yes] file:$PWD/repository ./" >etc/apt/sources.list
echo "Dir \"$PWD\"; Dir::State::status \"$PWD/var/lib/dpkg/status\"; APT::Get::Simulate true; APT::Sandbox::User root;" >apt.conf
ln -s /bin/true bin/runc
export APT_CONFIG=$PWD/apt.conf DPKG_ADMINDIR=$PWD/var/lib/dpkg PATH=$PWD/bin:$PATH LC_ALL=C
"#;

    #[test]
    fn other_distribution_gets_the_names_of_the_missing_programs() {
        let source = Source::Upstream(crate::core::version::DEFAULT_VERSION);
        let report = require_programs(Some(&source), false, &|program| program != "mmdebstrap").unwrap_err().report();
        assert!(report.contains("not installed: mmdebstrap;"), "{report}");
        assert!(require_programs(Some(&source), false, &|_| true).is_ok());
        assert!(require_programs(None, false, &|_| true).is_ok());
        assert!(require_programs(Some(&Source::Debian), false, &|_| true).is_err());
    }

    fn with_docker(line: &str) -> Output {
        let dir = tempfile::tempdir().unwrap();
        Command::new("sh").args(["-ec", &format!("{WITH_DOCKER}{line}")]).current_dir(&dir).output().unwrap()
    }

    #[test]
    #[ignore = "needs root or packages: tests/run --cluster"]
    fn runc_of_docker_is_used_and_no_package_is_removed() {
        let is_present = |package: &str| with_docker(&format!("set -- {package}; {IS_PRESENT}")).status.success();
        assert_eq!(["runc", "containerd.io", "podman"].map(is_present), [true, true, false]);

        let without_conflict = with_docker(&install_command(&["podman"]));
        assert!(String::from_utf8_lossy(&without_conflict.stdout).contains("Inst podman"), "{without_conflict:?}");

        let with_conflict = with_docker(&install_command(&["podman", "runc"]));
        assert!(String::from_utf8_lossy(&with_conflict.stderr).contains("remove is disabled"), "{with_conflict:?}");
    }
}
