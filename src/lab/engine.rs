//! The container engine of a lab, and where podman and Docker differ.

use super::process::run;
use crate::core::error::Result;
use crate::core::programs::is_installed;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Engine {
    Podman,
    Docker,
}

impl Engine {
    /// The one that `PROVISION_LAB_ENGINE` names, or else the one that this machine has. A Docker client alone does not
    /// count, because the lab needs the bridge of the nodes on this machine.
    pub(super) fn of_machine() -> Self {
        match std::env::var("PROVISION_LAB_ENGINE").as_deref() {
            Ok("docker") => Self::Docker,
            Err(_) if !is_installed("podman") && is_installed("dockerd") => Self::Docker,
            _ => Self::Podman,
        }
    }

    /// podman runs with runc, because crun does not support hybrid cgroup hierarchies.
    pub(super) async fn run(self, args: &[&str], stdin: &str, attempted: &str) -> Result<String> {
        let program = self.select(&["podman", "--runtime", "runc"], &["docker"]);
        run(&[program, args].concat(), stdin, attempted).await
    }

    fn select(self, podman: &'static [&'static str], docker: &'static [&'static str]) -> &'static [&'static str] {
        if self == Self::Podman { podman } else { docker }
    }

    /// podman's DNS would resolve names on the internet, because it uses the resolver of this machine.
    pub(super) fn network_options(self) -> &'static [&'static str] {
        self.select(&["--disable-dns"], &[])
    }

    /// podman's own systemd mode is off: on cgroup v1 it mounts the systemd hierarchy of this machine into every node,
    /// and the shutdown of one node would remove the cgroups of all others.
    pub(super) fn node_options(self) -> &'static [&'static str] {
        self.select(
            &["--quiet", "--systemd=false", "--env=container=podman", "--no-hosts"],
            &["--env=container=docker"],
        )
    }

    /// For a node that manages its name servers itself.
    pub(super) fn without_dns(self) -> &'static [&'static str] {
        self.select(&["--dns=none"], &[])
    }

    /// Removes containers without a shutdown.
    pub(super) fn removal(self) -> &'static [&'static str] {
        self.select(&["rm", "-f", "-t", "0"], &["rm", "-f"])
    }

    pub(super) fn network_removal(self) -> &'static [&'static str] {
        self.select(&["network", "rm", "-f"], &["network", "rm"])
    }

    /// The template for the interface of a network.
    pub(super) fn bridge_template(self) -> &'static str {
        if self == Self::Podman { "{{.NetworkInterface}}" } else { "br-{{printf \"%.12s\" .Id}}" }
    }

    /// The start of a template for a label in `ps`.
    pub(super) fn label_function(self) -> &'static str {
        if self == Self::Podman { "index .Labels" } else { ".Label" }
    }
}
