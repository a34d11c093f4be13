//! The hosts of the inventory: role, address, SSH login and root privileges.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};

use crate::inventory::settings::kubelet::Kubelet;
use crate::inventory::system::runtimes::ContainerRuntime;
use crate::inventory::system::tuning::Tuning;
use crate::inventory::upgrade::Share;

/// The label with the zone of a node.
pub const ZONE_LABEL: &str = "topology.kubernetes.io/zone";
/// The label with the rack of a node.
pub const RACK_LABEL: &str = "topology.kubernetes.io/rack";

/// A host's role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Runs the control plane and nothing else.
    ControlPlane,
    /// Runs workloads.
    Worker,
    /// Runs the control plane and workloads (no control-plane taint).
    Both,
    /// Runs a member of the external etcd and nothing of Kubernetes; `[etcd] hosts` lists the host.
    Etcd,
}

impl Role {
    /// Whether the host is a control plane.
    #[must_use]
    pub fn is_control_plane(self) -> bool {
        matches!(self, Self::ControlPlane | Self::Both)
    }

    /// Whether the host is a node of the cluster, but not a control plane.
    #[must_use]
    pub fn is_worker(self) -> bool {
        self == Self::Worker
    }

    /// Whether pods of applications run on the host.
    #[must_use]
    pub fn runs_workloads(self) -> bool {
        matches!(self, Self::Worker | Self::Both)
    }
}

/// A host.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Host {
    /// The node's name in the cluster: a DNS subdomain like "worker-1" or "worker-1.example.internal", at most 63
    /// characters (253 on a host of role "etcd"). A range like "worker-[01-40]" is several hosts.
    pub name: String,
    /// The address at which nodes and `provision` reach the host, or a DNS name that has it. A range of names needs a
    /// range here, like "192.0.2.[11-50]" or "192.0.2.11-192.0.2.50".
    #[schemars(with = "crate::inventory::formats::HostAddress")]
    pub address: IpAddr,
    /// The host's second address, for dual stack: IPv6 when `address` is IPv4, or IPv4 when it is IPv6.
    #[serde(default)]
    #[schemars(with = "Option<crate::inventory::formats::HostAddress>")]
    pub second_address: Option<IpAddr>,
    /// The host's role.
    pub role: Role,
    /// The pool whose settings apply to the host.
    #[serde(default)]
    pub pool: Option<String>,
    /// Why no command may contact or change this worker, like "new disk, ticket 4711".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<String>,
    /// Whether this worker joins only when its pool needs it to reach its `size`. Spare hosts are used in the order of
    /// the inventory. No command connects to the unused ones.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub spare: bool,
    /// The zone, like a datacenter or a fire compartment. It becomes the label `topology.kubernetes.io/zone`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The rack within the zone. It becomes the label `topology.kubernetes.io/rack`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<String>,
    /// The interface of this control plane that carries the virtual address. Default: `endpoint.interface`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint_interface: Option<String>,
    /// Where SSH listens, when it is not `address` (a NAT or a management network).
    #[serde(default)]
    pub ssh_address: Option<String>,
    /// The pinned SSH host key, as in `ssh-ed25519 AAAA...`. Default: the keys in known_hosts.
    #[serde(default)]
    pub host_key: Option<String>,
    /// Node labels. They are merged by key over the labels of `[defaults]` and of the pool.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Node taints, `key=value:Effect` or `key:Effect`, in addition to the taints of `[defaults]` and of the pool.
    #[serde(default)]
    pub taints: Vec<String>,
    /// SSH port.
    #[serde(default)]
    pub port: Option<u16>,
    /// SSH user.
    #[serde(default)]
    pub user: Option<String>,
    /// The SSH private key file. With neither a key file nor a password, the SSH agent is used.
    #[serde(default)]
    pub key_file: Option<PathBuf>,
    /// The environment variable with the password of the SSH login.
    #[serde(default)]
    pub password_env: Option<String>,
    /// The file with the password of the SSH login.
    #[serde(default)]
    pub password_file: Option<PathBuf>,
    /// Whether to prompt for the password of the SSH login, once, on the terminal.
    #[serde(default)]
    pub password_prompt: Option<bool>,
    /// How `provision` gets root privileges.
    #[serde(default)]
    pub sudo: Option<Sudo>,
    /// The jump host, or a list of several in the order of the connection. `[]` sets none.
    #[serde(default)]
    pub jump: Option<Jumps>,
    /// OpenSSH's client configuration, like "~/.ssh/config", that supplies what the inventory does not set.
    #[serde(default)]
    pub ssh_config: Option<PathBuf>,
}

/// Settings of hosts that `[defaults]` and `[pools.NAME]` may contain.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct HostSettings {
    /// SSH port.
    pub port: Option<u16>,
    /// SSH user.
    pub user: Option<String>,
    /// The SSH private key file. With neither a key file nor a password, the SSH agent is used.
    pub key_file: Option<PathBuf>,
    /// The environment variable with the passphrase of the key file.
    pub key_passphrase_env: Option<String>,
    /// The environment variable with the password of the SSH login.
    pub password_env: Option<String>,
    /// The file with the password of the SSH login.
    pub password_file: Option<PathBuf>,
    /// Whether to prompt for the password of the SSH login, once, on the terminal.
    pub password_prompt: Option<bool>,
    /// How `provision` gets root privileges.
    pub sudo: Option<Sudo>,
    /// The jump host, or a list of several in the order of the connection. `[]` sets none.
    pub jump: Option<Jumps>,
    /// OpenSSH's client configuration, like "~/.ssh/config", that supplies what the inventory does not set: HostName,
    /// User, Port, IdentityFile, CertificateFile, ProxyJump, ProxyCommand, HostKeyAlias and UserKnownHostsFile of the
    /// `Host` and `Match` blocks for `ssh_address`, or for the name of the host when it has no `ssh_address`.
    pub ssh_config: Option<PathBuf>,
    /// Node labels.
    pub labels: BTreeMap<String, String>,
    /// Node taints.
    pub taints: Vec<String>,
    /// The zone, like a datacenter or a fire compartment. It becomes the label `topology.kubernetes.io/zone`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The rack within the zone. It becomes the label `topology.kubernetes.io/rack`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<String>,
    /// The number of hosts of a pool that are nodes: all that are not `spare`, and as many spare ones as it takes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<usize>,
    /// Settings of the kernel, and how the kubelet assigns CPUs and memory. Those of a pool override those of
    /// `[defaults]` by key.
    #[serde(skip_serializing_if = "Tuning::is_empty")]
    pub tuning: Tuning,
    /// The NTP servers for chrony or systemd-timesyncd. Those of a pool replace those of `[defaults]`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_servers: Option<Vec<String>>,
    /// PEM files, relative to the inventory, with CAs for the trust store of the hosts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ca_files: Vec<PathBuf>,
    /// Further kernel modules of the nodes. A removed one stays loaded until the host reboots.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub kernel_modules: Vec<String>,
    /// Further runtimes of containerd, by the name of their RuntimeClass.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub runtimes: BTreeMap<String, ContainerRuntime>,
    /// The settings of the kubelets of a pool, over those of `[kubelet]`.
    #[serde(skip_serializing_if = "Kubelet::is_empty")]
    pub kubelet: Kubelet,
    /// Replaces `upgrade.max_unavailable`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<crate::inventory::formats::ShareText>")]
    pub max_unavailable: Option<Share>,
}

/// How `provision` gets root privileges on a host. The password itself is never in the inventory.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Sudo {
    /// The method to get root privileges.
    pub method: SudoMethod,
    /// The environment variable with the password (method `env`).
    #[serde(default)]
    pub env: Option<String>,
    /// The file with the password (method `file`).
    #[serde(default)]
    pub file: Option<PathBuf>,
}

/// How `provision` gets root privileges.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum SudoMethod {
    /// The SSH user is root.
    None,
    /// sudo needs no password.
    Passwordless,
    /// The password is in an environment variable.
    Env,
    /// The password is in a file.
    File,
    /// `provision` prompts for the password once, on the terminal.
    Prompt,
}

/// Jump hosts, in the order of the connection. An inventory may contain a single jump host without a list.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(from = "OneOrMore")]
pub struct Jumps(pub Vec<Jump>);

#[derive(Deserialize)]
#[serde(untagged)]
enum OneOrMore {
    One(Box<Jump>),
    More(Vec<Jump>),
}

impl From<OneOrMore> for Jumps {
    fn from(read: OneOrMore) -> Self {
        match read {
            OneOrMore::One(jump) => Self(vec![*jump]),
            OneOrMore::More(jumps) => Self(jumps),
        }
    }
}

impl JsonSchema for Jumps {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        "Jumps".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        crate::inventory::formats::one_or_more(generator.subschema_for::<Jump>())
    }
}

/// The source of the password for an SSH login.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum LoginPassword {
    /// An environment variable.
    Env(String),
    /// A file.
    File(PathBuf),
    /// A prompt, once, on the terminal.
    Prompt,
}

impl LoginPassword {
    /// The source that the three keys of an inventory specify. Validation refuses more than one of them.
    pub(in crate::inventory) fn of(env: Option<&String>, file: Option<&PathBuf>, prompt: Option<bool>) -> Option<Self> {
        let prompt = (prompt == Some(true)).then_some(Self::Prompt);
        env.cloned().map(Self::Env).or_else(|| file.cloned().map(Self::File)).or(prompt)
    }
}

/// An SSH jump host.
#[derive(Debug, Clone, PartialEq, Eq, Default, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Jump {
    /// The address or name of the jump host.
    pub address: String,
    /// The SSH port of the jump host.
    #[serde(default)]
    pub port: Option<u16>,
    /// The SSH user on the jump host.
    #[serde(default)]
    pub user: Option<String>,
    /// The SSH private key file for the jump host.
    #[serde(default)]
    pub key_file: Option<PathBuf>,
    /// The environment variable with the password of the SSH login on the jump host.
    #[serde(default)]
    pub password_env: Option<String>,
    /// The file with the password of the SSH login on the jump host.
    #[serde(default)]
    pub password_file: Option<PathBuf>,
    /// Whether to prompt for the password of the SSH login on the jump host, on the terminal.
    #[serde(default)]
    pub password_prompt: Option<bool>,
    /// The pinned SSH host key of the jump host.
    #[serde(default)]
    pub host_key: Option<String>,
    #[serde(skip)]
    #[schemars(skip)]
    pub client: SshClient,
}

/// The settings of a host or a jump host that only `ssh_config` supplies.
#[derive(Debug, Clone, PartialEq, Eq, Default, PartialOrd, Ord)]
pub struct SshClient {
    /// The name that was looked up in the configuration.
    pub name: String,
    /// The user's certificates (CertificateFile).
    pub certificates: Vec<PathBuf>,
    /// More files with host keys and their authorities (UserKnownHostsFile).
    pub known_hosts: Vec<PathBuf>,
    /// The name of the host in known_hosts and in its certificate (HostKeyAlias).
    pub host_key_alias: Option<String>,
    /// The command whose input and output are the connection (ProxyCommand), with its tokens like `%h`.
    pub proxy_command: Option<String>,
}

impl Jump {
    /// The source of the password for the login on the jump host.
    #[must_use]
    pub fn password(&self) -> Option<LoginPassword> {
        LoginPassword::of(self.password_env.as_ref(), self.password_file.as_ref(), self.password_prompt)
    }
}

/// The SSH settings that an inventory contains for a host. `None` where it sets nothing.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct Written {
    pub(in crate::inventory) address: Option<String>,
    pub(in crate::inventory) port: Option<u16>,
    pub(in crate::inventory) user: Option<String>,
    pub(in crate::inventory) key_file: Option<PathBuf>,
    pub(in crate::inventory) password: Option<LoginPassword>,
    pub(in crate::inventory) jumps: Option<Vec<Jump>>,
    /// The OpenSSH client configuration that supplies the other settings.
    pub(in crate::inventory) config: Option<PathBuf>,
    /// Why `config` cannot be used on this machine.
    pub(in crate::inventory) unusable: Option<String>,
    pub(in crate::inventory) client: SshClient,
}
