//! The Debian packages that a lab needs on the operator's machine.

use super::part::run_local;
use super::process::run;
use super::source::Source;
use crate::core::Sink;
use crate::core::error::{Error, Result};

/// For nodes that are containers, and for every lab.
const NODES: &[&str] = &[
    "podman",
    "runc",
    "netavark",
    "aardvark-dns",
    "iptables",
    "iproute2",
    "debian-archive-keyring",
    "mmdebstrap",
    "openssh-client",
];
/// For nodes that are virtual machines.
const MACHINES: &[&str] = &["qemu-system-x86", "e2fsprogs"];
/// For a local upstream and its images.
const UPSTREAM: &[&str] = &["skopeo", "docker-registry", "nginx-light", "gcc", "libc6-dev", "libcap2-bin"];
/// To build Kubernetes from Debian's source package.
const BUILD: &[&str] =
    &["golang-go", "golang-github-modern-go-reflect2-dev", "rsync", "jq", "make", "binutils", "dpkg-dev"];

/// Installs the missing packages if run as root. Otherwise the error contains the command that installs them.
pub(super) async fn ensure(source: &Source, vm: bool, sink: &dyn Sink) -> Result<()> {
    let groups: &[&[&str]] = match source {
        Source::Upstream(_) => &[NODES],
        Source::Conda(_) | Source::Dir(_) => &[NODES, UPSTREAM],
        Source::Debian => &[NODES, UPSTREAM, BUILD],
    };
    let mut wanted = groups.concat();
    wanted.extend(if vm { MACHINES } else { &[] });
    let mut missing = Vec::new();
    for package in &wanted {
        let status = run(&["dpkg-query", "-W", "-f", "${Status}", package], "", "query dpkg for packages").await;
        if !status.is_ok_and(|s| s.contains("install ok installed")) {
            missing.push(*package);
        }
    }
    if missing.is_empty() {
        return Ok(());
    }
    let install = format!("apt-get update && apt-get install -y --no-install-recommends {}", missing.join(" "));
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
    run_local(sink, &["sh", "-c", &script], &install, "install the lab's packages").await.map(drop)
}
