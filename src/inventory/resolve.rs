//! The inventory as the planner reads it: defaults, pools and hosts merged into one [`Node`] for each host.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;

use super::endpoint::EndpointMode;
use super::model::Inventory;
use super::network::pod_network::Network;
use super::nodes::host::{
    Host, HostSettings, Jump, LoginPassword, RACK_LABEL, Role, SshClient, Sudo, SudoMethod, Written, ZONE_LABEL,
};
use super::system::runtimes::RUNTIME_LABEL;
use super::system::tuning::Tuning;
use crate::core::node_paths::ETCD_CLIENT_DIR;

/// One host with all settings resolved. A setting of the host overrides that of its pool, which overrides that of
/// `[defaults]`, which overrides the built-in default. Labels are merged by key in the same order. Taints are added up.
#[derive(Debug, Clone, PartialEq)]
pub struct Node {
    /// The node's name.
    pub name: String,
    /// The node's address in the cluster.
    pub address: IpAddr,
    /// The node's address of the other IP family, for dual stack.
    pub second_address: Option<IpAddr>,
    /// Its role.
    pub role: Role,
    /// Its pool.
    pub pool: Option<String>,
    /// How to connect to the node.
    pub ssh: SshTarget,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Its taints.
    pub taints: Vec<String>,
}

/// How to reach a host by SSH.
#[derive(Debug, Clone, PartialEq)]
pub struct SshTarget {
    /// The address or name that SSH connects to.
    pub address: String,
    /// TCP port.
    pub port: u16,
    /// Login name.
    pub user: String,
    /// Private key file.
    pub key_file: Option<PathBuf>,
    /// Environment variable with the passphrase of `key_file`.
    pub key_passphrase_env: Option<String>,
    /// The source of the password for the login.
    pub password: Option<LoginPassword>,
    /// Pinned host key.
    pub host_key: Option<String>,
    /// How `provision` gets root privileges.
    pub sudo: Sudo,
    /// Jump hosts, in the order of the connection.
    pub jumps: Vec<Jump>,
    /// Why the host's `ssh_config` cannot be used on this machine. The other fields may then differ from the values
    /// that the host needs, and a connection must not use them.
    pub unusable: Option<String>,
    /// A name of the inventory without an address on this machine. No host may be contacted then.
    pub unresolved: Option<String>,
    /// The settings that only `ssh_config` supplies.
    pub client: SshClient,
}

/// How the control planes reach an external etcd.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EtcdAccess {
    /// Client URLs.
    pub endpoints: Vec<String>,
    /// Path on every control plane of etcd's CA.
    pub ca_file: String,
    /// Path on every control plane of the client certificate.
    pub cert_file: String,
    /// Path on every control plane of the client key.
    pub key_file: String,
}

/// The API endpoint with its defaults applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiEndpoint {
    /// Name or address.
    pub host: String,
    /// Port.
    pub port: u16,
}

impl ApiEndpoint {
    /// `host:port`, with brackets around an IPv6 address.
    #[must_use]
    pub fn authority(&self) -> String {
        if self.host.contains(':') {
            format!("[{}]:{}", self.host, self.port)
        } else {
            format!("{}:{}", self.host, self.port)
        }
    }
}

impl Network {
    /// Whether pods get addresses of both families.
    #[must_use]
    pub fn is_dual_stack(&self) -> bool {
        self.pods.iter().any(|n| n.addr().is_ipv4()) && self.pods.iter().any(|n| n.addr().is_ipv6())
    }
}

impl Node {
    /// The addresses at which the other nodes reach this node: one, or one of each IP family in a dual-stack cluster.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        std::iter::once(self.address).chain(self.second_address)
    }
}

impl Inventory {
    /// The Kubernetes version of the inventory with a leading `v`, as nodes report it and image tags contain it.
    #[must_use]
    pub fn version_name(&self) -> String {
        format!("v{}", self.cluster.version.trim_start_matches('v'))
    }

    /// The nodes of the cluster that the operation does not skip, with resolved settings, in the order of the inventory.
    #[must_use]
    pub fn nodes(&self) -> Vec<Node> {
        self.present().filter(|h| h.role != Role::Etcd).map(|host| self.node(host)).collect()
    }

    /// As [`Self::nodes`], with the hosts that run only etcd.
    #[must_use]
    pub fn machines(&self) -> Vec<Node> {
        self.present().map(|host| self.node(host)).collect()
    }

    /// As [`Self::nodes`], with the skipped ones. Routes, rules and budgets are for all of them.
    #[must_use]
    pub fn all_nodes(&self) -> Vec<Node> {
        self.hosts.iter().filter(|h| h.role != Role::Etcd).map(|host| self.node(host)).collect()
    }

    /// As [`Self::machines`], with the skipped ones.
    #[must_use]
    pub fn all_machines(&self) -> Vec<Node> {
        self.hosts.iter().map(|host| self.node(host)).collect()
    }

    fn present(&self) -> impl Iterator<Item = &Host> {
        self.hosts.iter().filter(|host| !self.skips(&host.name))
    }

    /// The hosts of the external etcd that `provision` builds, in the order of `[etcd] hosts`. Empty with any other
    /// etcd.
    #[must_use]
    pub fn etcd_nodes(&self) -> Vec<Node> {
        let named = |name: &String| self.hosts.iter().find(|h| h.name == *name && self.etcd.runs_on(name));
        self.etcd.hosts.iter().filter_map(named).map(|host| self.node(host)).collect()
    }

    /// The control planes, in the order of the inventory. The first one runs `kubeadm init`.
    #[must_use]
    pub fn control_planes(&self) -> Vec<Node> {
        self.hosts.iter().filter(|h| h.role.is_control_plane()).map(|host| self.node(host)).collect()
    }

    /// Those of [`Self::nodes`] that are not control planes.
    #[must_use]
    pub fn workers(&self) -> Vec<Node> {
        self.present().filter(|h| h.role.is_worker()).map(|host| self.node(host)).collect()
    }

    /// How the control planes reach an external etcd: the values of the inventory, or those of the etcd that
    /// `provision` built.
    #[must_use]
    pub fn etcd_access(&self) -> EtcdAccess {
        let etcd = &self.etcd;
        if etcd.hosts.is_empty() {
            let path = |file: &Option<String>| file.clone().unwrap_or_default();
            return EtcdAccess {
                endpoints: etcd.endpoints.clone(),
                ca_file: path(&etcd.ca_file),
                cert_file: path(&etcd.cert_file),
                key_file: path(&etcd.key_file),
            };
        }
        let url = |node: &Node| format!("https://{}", std::net::SocketAddr::new(node.address, 2379));
        EtcdAccess {
            endpoints: self.etcd_nodes().iter().map(url).collect(),
            ca_file: format!("{ETCD_CLIENT_DIR}/ca.crt"),
            // The file name that kubeadm uses.
            cert_file: format!("{ETCD_CLIENT_DIR}/apiserver-etcd-client.crt"),
            key_file: format!("{ETCD_CLIENT_DIR}/apiserver-etcd-client.key"),
        }
    }

    /// The tuning of the nodes of a pool, or of those without a pool.
    #[must_use]
    pub fn tuning(&self, pool: Option<&str>) -> Tuning {
        let own = pool.and_then(|name| self.pools.get(name)).map(|pool| pool.tuning.clone());
        own.unwrap_or_default().over(self.defaults.tuning.clone())
    }

    /// The address of the Service `kubernetes`, which is the first one of the network.
    #[must_use]
    pub fn api_service(&self) -> Option<IpAddr> {
        Some(match self.network.services.first()?.network() {
            IpAddr::V4(first) => Ipv4Addr::from_bits(first.to_bits().checked_add(1)?).into(),
            IpAddr::V6(first) => Ipv6Addr::from_bits(first.to_bits().checked_add(1)?).into(),
        })
    }

    /// The API endpoint with its defaults applied.
    #[must_use]
    pub fn api_endpoint(&self) -> ApiEndpoint {
        let first = || {
            let host = self.hosts.iter().find(|h| h.role.is_control_plane());
            host.map_or_else(String::new, |h| h.address.to_string())
        };
        let (host, port) = match self.endpoint.mode {
            EndpointMode::FirstNode => (first(), 6443),
            EndpointMode::Haproxy => (format!("api.{}.internal", self.cluster.name), 8443),
            EndpointMode::Local => (format!("api.{}.internal", self.cluster.name), 6443),
            EndpointMode::KeepalivedHaproxy => (first(), 8443),
            EndpointMode::External | EndpointMode::KubeVip => (first(), 6443),
        };
        ApiEndpoint { host: self.endpoint.host.clone().unwrap_or(host), port: self.endpoint.port.unwrap_or(port) }
    }

    fn node(&self, host: &Host) -> Node {
        let empty = HostSettings::default();
        let pool = host.pool.as_ref().and_then(|p| self.pools.get(p)).unwrap_or(&empty);
        let defaults = &self.defaults;
        let mut labels = BTreeMap::new();
        for (own, zone, rack) in [
            (&defaults.labels, &defaults.zone, &defaults.rack),
            (&pool.labels, &pool.zone, &pool.rack),
            (&host.labels, &host.zone, &host.rack),
        ] {
            labels.extend(own.clone());
            labels.extend(zone.clone().map(|zone| (ZONE_LABEL.to_owned(), zone)));
            labels.extend(rack.clone().map(|rack| (RACK_LABEL.to_owned(), rack)));
        }
        let runtimes = defaults.runtimes.keys().chain(pool.runtimes.keys());
        labels.extend(runtimes.map(|name| (format!("{RUNTIME_LABEL}{name}"), "true".to_owned())));
        let mut taints: Vec<String> = Vec::new();
        for taint in defaults.taints.iter().chain(&pool.taints).chain(&host.taints) {
            if !taints.contains(taint) {
                taints.push(taint.clone());
            }
        }
        let mut ssh = self.written(host);
        if let Some(found) = self.ssh.get(host.name.as_str()) {
            found.fill(&mut ssh);
        }
        let user = ssh.user.unwrap_or_else(|| "root".into());
        let mut sudo = host.sudo.clone().or(pool.sudo.clone()).or(defaults.sudo.clone()).unwrap_or_else(|| Sudo {
            method: if user == "root" { SudoMethod::None } else { SudoMethod::Passwordless },
            env: None,
            file: None,
        });
        sudo.file = sudo.file.map(|file| self.anchored(&file));
        Node {
            name: host.name.to_string(),
            address: host.address,
            second_address: host.second_address,
            role: host.role,
            pool: host.pool.clone(),
            ssh: SshTarget {
                address: ssh.address.unwrap_or_else(|| host.address.to_string()),
                port: ssh.port.unwrap_or(22),
                user,
                key_file: ssh.key_file,
                key_passphrase_env: pool.key_passphrase_env.clone().or(defaults.key_passphrase_env.clone()),
                password: ssh.password,
                host_key: host.host_key.clone(),
                sudo,
                jumps: ssh.jumps.unwrap_or_default(),
                unusable: ssh.unusable,
                unresolved: self.unresolved.clone(),
                client: ssh.client,
            },
            labels,
            taints,
        }
    }

    /// The SSH settings that the inventory itself contains for a host. A key file or a password of the host replaces
    /// both the key file and the password of its pool and of `[defaults]`, and one of the pool replaces both of
    /// `[defaults]`.
    pub(super) fn written(&self, host: &Host) -> Written {
        let empty = HostSettings::default();
        let pool = host.pool.as_ref().and_then(|p| self.pools.get(p)).unwrap_or(&empty);
        let defaults = &self.defaults;
        let own = |s: &HostSettings| {
            let prompt = s.password_prompt;
            (s.key_file.clone(), LoginPassword::of(s.password_env.as_ref(), s.password_file.as_ref(), prompt))
        };
        let of_host = LoginPassword::of(host.password_env.as_ref(), host.password_file.as_ref(), host.password_prompt);
        let levels = [(host.key_file.clone(), of_host), own(pool), own(defaults)];
        let (key_file, password) =
            levels.into_iter().find(|(key, password)| key.is_some() || password.is_some()).unwrap_or_default();
        let anchored = |path: Option<PathBuf>| path.map(|path| self.anchored(&path));
        let password = match password {
            Some(LoginPassword::File(path)) => Some(LoginPassword::File(self.anchored(&path))),
            other => other,
        };
        let mut jumps = host.jump.clone().or(pool.jump.clone()).or(defaults.jump.clone()).map(|j| j.0);
        for jump in jumps.iter_mut().flatten() {
            (jump.key_file, jump.password_file) = (anchored(jump.key_file.take()), anchored(jump.password_file.take()));
        }
        Written {
            address: host.ssh_address.clone(),
            port: host.port.or(pool.port).or(defaults.port),
            user: host.user.clone().or(pool.user.clone()).or(defaults.user.clone()),
            key_file: anchored(key_file),
            password,
            jumps,
            config: anchored(host.ssh_config.clone().or(pool.ssh_config.clone()).or(defaults.ssh_config.clone())),
            unusable: None,
            client: SshClient::default(),
        }
    }
}
