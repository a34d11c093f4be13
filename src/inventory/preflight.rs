//! The names of the preflight checks. `cluster::facts::preflight` has their rules.

use serde::{Deserialize, Serialize};

macro_rules! checks {
    ($($variant:ident $name:literal,)*) => {
        /// A preflight check. The findings of a host are shown in this order.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Check {
            $(#[serde(rename = $name)] $variant,)*
        }

        impl Check {
            const ALL: &[Self] = &[$(Self::$variant,)*];

            /// The name in findings and in `preflight.ignore`.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }
        }
    };
}

checks! {
    Probe "probe",
    Os "os",
    Arch "arch",
    Systemd "systemd",
    Commands "commands",
    Packages "packages",
    Images "images",
    Runtime "runtime",
    Cgroup "cgroup",
    Modules "modules",
    Kernel "kernel",
    Selinux "selinux",
    Fapolicyd "fapolicyd",
    Noexec "noexec",
    Inotify "inotify",
    Sysctl "sysctl",
    CloudInit "cloud-init",
    Swap "swap",
    Ports "ports",
    Firewall "firewall",
    Reach "reach",
    Disk "disk",
    Memory "memory",
    Cpus "cpus",
    Clock "clock",
    Dns "dns",
    MachineId "machine-id",
    ProductUuid "product-uuid",
    Mac "mac",
    Hostname "hostname",
    Address "address",
    Interface "interface",
    Network "network",
    Mtu "mtu",
    Paths "paths",
    EtcdData "etcd-data",
    Etcd "etcd",
    Certificates "certificates",
    Membership "membership",
    Ca "ca",
    Rotation "rotation",
    Restore "restore",
    Capacity "capacity",
    Glibc "glibc",
    Fsync "fsync",
    Drain "drain",
}

impl Check {
    /// The names that `preflight.ignore` accepts.
    #[must_use]
    pub fn names() -> Vec<&'static str> {
        Self::ALL.iter().filter(|check| !matches!(check, Self::Probe | Self::Drain)).map(|check| check.name()).collect()
    }

    /// The inventory cannot override a host of another cluster, a CA that only a part of the nodes trusts, or an
    /// interrupted restore. `runtime` has a key of its own.
    pub(super) fn can_be_ignored(self) -> bool {
        !matches!(self, Self::Membership | Self::Ca | Self::Rotation | Self::Restore | Self::Runtime)
    }
}
