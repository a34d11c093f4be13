//! How the site has set up a host: file systems, networks, and programs that change the host at boot.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::core::kubernetes::other_sysctl_form;
use crate::core::node_paths::STATE_DIR;
use crate::inventory::{CpuLevel, EtcdMode, Inventory, Node, Role};

pub(super) const BIN_DIR: &str = "/usr/local/bin";
pub(super) const SBIN_DIR: &str = "/usr/local/sbin";
pub(super) const CNI_DIR: &str = "/opt/cni/bin";
pub(super) const KUBELET_DIR: &str = "/var/lib/kubelet";

/// What a name server is called in [`Site::peers`].
pub(super) const NAME_SERVER: &str = "the name server";

/// The facts that `site.sh` prints.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Site {
    /// By directory that the cluster writes to, its file system.
    pub places: BTreeMap<String, Place>,
    /// The directories whose file system did not report its size.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unmeasured: Vec<String>,
    /// The addresses with global scope.
    pub addresses: Vec<Address>,
    /// The MTU of each interface that has such an address.
    pub mtus: BTreeMap<String, u32>,
    /// The interfaces on which the kernel takes routes from IPv6 router advertisements.
    pub advertised: BTreeSet<String>,
    /// The routes of the main table. On a host that provision has changed, only those without a gateway.
    pub routes: Vec<Route>,
    /// The addresses that the host needs, each with what it is, like a name server.
    pub peers: BTreeMap<IpAddr, String>,
    /// The sources of trust of fapolicyd. Empty when it neither runs nor starts at boot.
    pub fapolicyd: Vec<String>,
    /// By key, the file and the value of the last setting that is read after those of provision.
    pub later_sysctls: BTreeMap<String, (String, String)>,
    /// What turns swap on at boot, except /etc/fstab.
    pub swap: Vec<String>,
    /// The file that makes cloud-init write /etc/hosts at every boot.
    pub cloud_init_hosts: Option<String>,
    /// Whether nm-cloud-setup runs or starts at boot.
    pub cloud_setup: bool,
    /// By directory, the size of its file system in MiB.
    pub sizes: BTreeMap<String, u64>,
    /// By directory, the type of its file system, like "xfs".
    pub file_systems: BTreeMap<String, String>,
    /// The device numbers of the file systems whose directories have no file types. Unknown on a node that has joined.
    pub without_d_type: BTreeSet<String>,
    /// The flags of the levels of x86-64 that the processor lacks. Empty for another architecture.
    pub missing_cpu_flags: Vec<String>,
    /// The interface of the first default route. Unknown on a host that provision has changed.
    pub default_link: Option<String>,
    /// The configurations of pod networks. containerd uses the first.
    pub cni_files: BTreeSet<String>,
    /// Whether commands run as another user than root.
    pub unprivileged: bool,
    /// Whether containers get the AppArmor profile that is built into containerd.
    pub default_apparmor: bool,
    /// Whether multipathd runs or can start, and its blacklist lacks the iSCSI disks of a storage.
    pub multipath: bool,
    /// Whether the kernel has no IPv6.
    pub no_ipv6: bool,
    /// By module, the file that keeps modprobe from loading it.
    pub forbidden_modules: BTreeMap<String, String>,
    /// The file that overrides how long the kubelet may delay a shutdown, with its seconds.
    pub shutdown_delay: Option<(String, u64)>,
    /// The addresses with a limited lifetime. Unknown on a node that has joined.
    pub leased: BTreeSet<IpAddr>,
    /// The program whose rules reject all forwarded packets. Unknown on a node that has joined.
    pub rejects_forwarding: Option<String>,
}

/// A file system.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Place {
    /// Its device number. Bind mounts of one file system have the same.
    pub device: String,
    pub free_mib: u64,
    pub noexec: bool,
    pub read_only: bool,
    /// The mount point.
    pub mount: String,
}

/// An address of a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Address {
    /// The address with the length of its subnet.
    pub net: IpNet,
    pub interface: String,
    /// Empty when the interface has none.
    pub mac: String,
}

/// A route of a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    pub to: IpNet,
    /// The gateway. `None` for a network on the link.
    pub via: Option<IpAddr>,
    pub interface: String,
}

/// The directory of containerd's images and containers.
#[must_use]
pub fn containerd_dir(inv: &Inventory) -> &str {
    inv.runtime.containerd_root().unwrap_or("/var/lib/containerd")
}

/// The directory of the data of etcd, on a host that runs it.
pub(super) fn etcd_dir(inv: &Inventory, node: &Node) -> Option<&'static str> {
    let stacked = inv.etcd.mode == EtcdMode::Stacked && node.role.is_control_plane();
    stacked.then_some("/var/lib/etcd").or(inv.etcd.runs_on(&node.name).then_some("/var/lib/private/provision-etcd"))
}

/// The directories that provision and the cluster write to on a host.
pub(super) fn directories<'a>(inv: &'a Inventory, node: &Node) -> Vec<&'a str> {
    let mut all = vec!["/etc", BIN_DIR, STATE_DIR];
    all.extend(etcd_dir(inv, node));
    if node.role != Role::Etcd {
        all.extend([SBIN_DIR, CNI_DIR, containerd_dir(inv), KUBELET_DIR, "/var/log/pods"]);
    }
    all
}

fn network(text: &str) -> Option<IpNet> {
    text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
}

fn place(line: &str) -> Option<(String, Place)> {
    let (dir, rest) = line.split_once('\t')?;
    let [device, free, options, mount] = rest.splitn(4, ' ').collect::<Vec<_>>()[..] else { return None };
    let has = |option: &str| options.split(',').any(|o| o == option);
    let (device, mount, free_mib) = (device.into(), mount.into(), free.parse().ok()?);
    Some((dir.into(), Place { device, free_mib, noexec: has("noexec"), read_only: has("ro"), mount }))
}

fn missing_cpu_flags(line: &str) -> Vec<String> {
    let is_missing = |flag: &&str| line.split_whitespace().all(|own| own != *flag);
    CpuLevel::V3.flags().filter(is_missing).map(str::to_owned).collect()
}

fn address(line: &str) -> Option<Address> {
    let mut words = line.split_whitespace();
    let (net, interface) = (network(words.next()?)?, words.next()?.into());
    let mac = words.next().filter(|mac| mac.len() >= 17 && mac.contains(|c| c != '0' && c != ':'));
    Some(Address { net, interface, mac: mac.unwrap_or_default().into() })
}

/// Whether a name from a host can be a part of the name of a sysctl.
fn is_interface(name: &str) -> bool {
    let is_word =
        |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-".contains(&b));
    name.len() < 16 && name.split('.').all(is_word)
}

fn sysctl(line: &str) -> Option<(String, (String, String))> {
    let (file, setting) = line.split_once('\t')?;
    let (key, value) = setting.split_once('=')?;
    let key = key.trim().trim_start_matches('-');
    let is_path = key.chars().find(|c| "./".contains(*c)) == Some('/');
    let key = if is_path { other_sysctl_form(key) } else { key.to_owned() };
    // Two names of one setting.
    let key = if key == "net.ipv4.conf.all.forwarding" { "net.ipv4.ip_forward".into() } else { key };
    Some((key, (file.into(), value.split_whitespace().collect::<Vec<_>>().join(" "))))
}

impl Site {
    /// Reads the output of the script for the facts. Lines that cannot be read are omitted.
    #[must_use]
    pub fn read(stdout: &str) -> Self {
        let mut site = Self::default();
        for (key, value) in stdout.lines().filter_map(|line| line.strip_prefix("site.")?.split_once('=')) {
            match key {
                "place" => match place(value) {
                    Some((dir, place)) => drop(site.places.insert(dir, place)),
                    None => site.unmeasured.extend(value.split('\t').next().map(str::to_owned)),
                },
                "unmeasured" => site.unmeasured.push(value.into()),
                "address" => site.addresses.extend(address(value)),
                "mtu" => site
                    .mtus
                    .extend(value.split_once(' ').and_then(|(link, mtu)| Some((link.into(), mtu.parse().ok()?)))),
                "advertised" => site.advertised.extend(is_interface(value).then(|| value.into())),
                "route" => site.route(value),
                "name_server" => site.peers.extend(value.parse().ok().map(|ip| (ip, NAME_SERVER.into()))),
                "host" => {
                    let entry = value.split_once(' ').and_then(|(ip, name)| Some((ip.parse().ok()?, name)));
                    if let Some((ip, name)) = entry {
                        site.peers.entry(ip).or_insert_with(|| format!("{name} of /etc/hosts at"));
                    }
                }
                "fapolicyd" => site.fapolicyd = value.split(',').map(|source| source.trim().into()).collect(),
                "sysctl" => site.later_sysctls.extend(sysctl(value)),
                "swap" => site.swap.push(value.into()),
                "cloud_init_hosts" => site.cloud_init_hosts = Some(value.into()),
                "cloud_setup" => site.cloud_setup = true,
                "size" => site
                    .sizes
                    .extend(value.split_once('\t').and_then(|(dir, mib)| Some((dir.into(), mib.parse().ok()?)))),
                "file_system" => {
                    site.file_systems.extend(value.split_once('\t').map(|(dir, kind)| (dir.into(), kind.into())));
                }
                "without_d_type" => _ = site.without_d_type.insert(value.into()),
                "cpu_flags" => site.missing_cpu_flags = missing_cpu_flags(value),
                "cni" => _ = site.cni_files.insert(value.into()),
                "unprivileged" => site.unprivileged = true,
                "default_apparmor" => site.default_apparmor = true,
                "multipath" => site.multipath = true,
                "no_ipv6" => site.no_ipv6 = true,
                "forbidden_module" => {
                    site.forbidden_modules
                        .extend(value.split_once(' ').map(|(module, file)| (module.into(), file.into())));
                }
                "shutdown_delay" => {
                    let setting = value.split_once(":InhibitDelayMaxSec=");
                    site.shutdown_delay =
                        setting.and_then(|(file, s)| Some((file.into(), s.trim().trim_end_matches('s').parse().ok()?)));
                }
                "leased" => site.leased.extend(value.parse::<IpAddr>()),
                "rejects_forwarding" => site.rejects_forwarding = Some(value.into()),
                _ => {}
            }
        }
        site
    }

    /// Adds a line of `ip route`. Of a default route, only the gateway matters.
    fn route(&mut self, line: &str) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let after = |name: &str| words.iter().position(|word| *word == name).and_then(|at| words.get(at + 1).copied());
        let via = after("via").and_then(|via| via.parse().ok());
        let Some((to, interface)) = words.first().zip(after("dev")) else { return };
        if *to == "default" {
            self.default_link.get_or_insert_with(|| interface.into());
        }
        match network(to) {
            Some(to) if via.is_some() || !words.contains(&"via") => {
                self.routes.push(Route { to, via, interface: interface.into() });
            }
            _ if *to == "default" => self.peers.extend(via.map(|via| (via, "the gateway".into()))),
            _ => {}
        }
    }

    /// The interface with this address, and its MTU. `None` when that is the loopback interface, or has no usable MTU.
    #[must_use]
    pub fn link_of(&self, address: IpAddr) -> Option<(&str, u32)> {
        let own = self.addresses.iter().find(|own| own.net.addr() == address && own.interface != "lo")?;
        self.mtus.get(&own.interface).filter(|mtu| **mtu >= 576).map(|mtu| (own.interface.as_str(), *mtu))
    }

    /// Whether fapolicyd is in use and reads the files of /etc/fapolicyd/trust.d.
    #[must_use]
    pub fn reads_trust_files(&self) -> bool {
        self.fapolicyd.iter().any(|source| source == "file")
    }
}
