//! The arguments of `provision lab`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

/// `provision lab`
#[derive(Debug, Subcommand)]
pub enum LabCommand {
    /// Create a lab and install its cluster
    ///
    /// With --inventory, the lab has the versions, settings and platform of that site and uses its signed bundle, without
    /// its hosts and secrets. The same command with the site's next inventory and bundle only writes the lab's inventory
    /// again, and prints the commands that rehearse the change.
    Up(LabUp),
    /// Remove a lab completely
    Down {
        /// The name of the lab
        #[arg(long, default_value = "lab")]
        name: String,
    },
    /// List labs
    List,
}

/// `provision lab up`
#[derive(Debug, Clone, Args)]
pub struct LabUp {
    /// The name of the lab
    #[arg(long, default_value = "lab")]
    pub name: String,
    /// Derive the lab from this inventory of a site; PROVISION_INVENTORY is not read
    #[arg(short, long, value_name = "FILE", conflicts_with_all = ["source", "endpoint", "images", "also"])]
    pub inventory: Option<PathBuf>,
    /// The signed bundle of that site: a directory, a tar, or a volume of a split tar [default: `bundle` next to the inventory]
    #[arg(short, long, value_name = "PATH", requires = "inventory")]
    pub bundle: Option<PathBuf>,
    /// Control planes [default: 3, with --vm 1; at most those of --inventory]
    #[arg(long, value_name = "N")]
    pub control_planes: Option<u8>,
    /// Workers [default: 2, with --vm 0; at most those of --inventory]
    #[arg(long, value_name = "N")]
    pub workers: Option<u8>,
    /// Where Kubernetes comes from: upstream[:VERSION], conda-forge[:VERSION] (needs micromamba), debian (1.20 of
    /// 2021, without DNS), or dir:PATH; by default the first that answers
    #[arg(long, value_name = "SOURCE")]
    pub source: Option<String>,
    /// How the API is reached: haproxy, first-node, keepalived-haproxy, or kube-vip with its image in --images
    #[arg(long, default_value = "haproxy", value_name = "MODE")]
    pub endpoint: String,
    /// More inventory, merged over that of the lab: charts, packages, settings to try
    #[arg(long, value_name = "FILE")]
    pub with: Option<PathBuf>,
    /// An OCI layout with more images for the lab's registry, each under its full name
    #[arg(long, value_name = "DIR")]
    pub images: Option<PathBuf>,
    /// The operating system of the nodes
    #[arg(long, value_enum, value_name = "OS", default_value_t)]
    pub os: crate::lab::Os,
    /// A container image of your own Linux for the nodes, with systemd, sshd and sudo
    #[arg(long, value_name = "IMAGE", conflicts_with_all = ["os", "vm"])]
    pub node_image: Option<String>,
    /// Use virtual machines instead of containers, as root, with qemu: for cgroup v2, a kernel per node, reboots
    #[arg(long)]
    pub vm: bool,
    /// Stop before apply: hosts, inventory and bundle are ready
    #[arg(long)]
    pub no_apply: bool,
    /// Also write an inventory and a bundle of this Kubernetes version, to upgrade to, in a directory of its name. With
    /// conda-forge the lab starts with the minor version before it; with
    /// Debian's source this is the same program under another version; with dir:PATH, PATH needs one directory a
    /// version. Of several versions, each upgrades through those before it
    #[arg(long, value_name = "VERSION", value_delimiter = ',')]
    pub also: Vec<String>,
}
