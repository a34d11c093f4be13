//! The arguments of `provision init`, and the inventory that they describe.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args, ValueEnum};
use ipnet::IpNet;
use toml::{Table, Value};

use super::{ansible_files, host_list};
use crate::cli::bundle::trust::read_key;
use crate::cli::shared::PasswordArg;
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::escape::{comment, visible};
use crate::core::ranges;
use crate::core::refusal::listed_up_to;
use crate::core::version::DEFAULT_VERSION;
use crate::inventory::starter::{Converted, NewHost, Starter};
use crate::inventory::{EXAMPLE_POOLS, Network, PRODUCTION_NOTES, SAMPLE, production_platform, production_sample};

/// How many hosts of a role are printed.
const LISTED: usize = 30;

/// The content of a new inventory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum InitProfile {
    /// Kubernetes alone
    Cluster,
    /// Kubernetes with the platform of a production cluster
    Production,
}

/// `provision init`
#[derive(Debug, Clone, Args)]
#[command(group(ArgGroup::new("planes").multiple(true)))]
pub struct Init {
    /// The directory of the new inventory
    #[arg(default_value = ".")]
    pub dir: PathBuf,
    /// With "production", the inventory also has a pod network, storage, monitoring and the other components of
    /// `provision catalog`
    #[arg(long, value_enum, default_value = "cluster")]
    profile: InitProfile,
    /// With "production": free addresses for Services of the type LoadBalancer, as networks or FIRST-LAST, with commas
    #[arg(long, value_name = "ADDRESSES", value_delimiter = ',', value_parser = pool)]
    load_balancer_pool: Vec<String>,
    /// Control planes that also run applications: ADDRESS, NAME=ADDRESS, a range like 192.0.2.[11-13], or a list or CSV file, with commas
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', group = "planes")]
    hosts: Vec<String>,
    /// Control planes without applications
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', group = "planes")]
    control_planes: Vec<String>,
    /// Workers
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', requires = "planes")]
    workers: Vec<String>,
    /// Convert an inventory of Kubespray: a file in INI or YAML, or its directory
    #[arg(long, value_name = "FILE", group = "planes", conflicts_with_all = ["hosts", "control_planes", "workers"])]
    pub from_ansible: Option<PathBuf>,
    /// The user for SSH: root, or one who may use sudo without a password [default: root]
    #[arg(long, value_name = "NAME", requires = "planes")]
    user: Option<String>,
    /// The private key for SSH [default: those of the agent and ~/.ssh/id_*]
    #[arg(long, value_name = "FILE", requires = "planes")]
    key_file: Option<PathBuf>,
    /// The version of Kubernetes
    #[arg(long, value_name = "VERSION", default_value_t = DEFAULT_VERSION.to_string(), requires = "planes")]
    version: String,
    /// The name of the cluster
    #[arg(long, default_value = "my-cluster", requires = "planes")]
    name: String,
    /// The network of the pods; two with a comma for dual stack [default: 10.244.0.0/16, or more for over 128 hosts]
    #[arg(long, value_name = "NETWORK", value_delimiter = ',', requires = "planes")]
    pod_network: Vec<IpNet>,
    /// The network of the Services; two with a comma for dual stack [default: 10.96.0.0/16]
    #[arg(long, value_name = "NETWORK", value_delimiter = ',', requires = "planes")]
    service_network: Vec<IpNet>,
    /// Create release.key, which signs bundles, and name the keys of the site that `apply --first-run` creates
    #[arg(long, requires = "planes")]
    pub keygen: bool,
    /// The password of that key
    #[command(flatten)]
    pub password: PasswordArg,
    /// The .pub file of `provision bundle keygen` whose signature a bundle needs
    #[arg(long, value_name = "FILE", requires = "planes")]
    pub signer: Vec<PathBuf>,
    /// The public key of `provision etcd keygen` that encrypts backups
    #[arg(long, value_name = "KEY", requires = "planes")]
    backup_recipient: Vec<String>,
    /// A file of `docker save` whose images go into the bundle, relative to the directory of the inventory
    #[arg(long, value_name = "FILE", requires = "planes")]
    image_archive: Vec<String>,
    /// A file with settings of the site that the inventory includes, relative to its directory
    #[arg(long, value_name = "FILE", requires = "planes")]
    include: Vec<String>,
}

/// A new inventory.
pub(super) struct Draft {
    pub(super) text: String,
    /// A line for each role, with its hosts.
    pub(super) hosts: Vec<String>,
    /// Sentences about what the user has to know or to change.
    pub(super) notes: Vec<String>,
}

impl Init {
    pub(super) fn is_sample(&self) -> bool {
        self.hosts.is_empty() && self.control_planes.is_empty() && self.from_ansible.is_none()
    }

    /// Asks for the hosts, and then for the other options that a cluster needs. Without hosts, the result is the sample.
    pub(super) fn ask(&mut self, answer: impl Fn(&str) -> Result<String>) -> Result<()> {
        let list = |text: String| text.split(',').filter(|part| !part.trim().is_empty()).map(str::to_owned).collect();
        self.hosts = list(answer("Control planes, as addresses with commas or as a file (none for a sample): ")?);
        if self.hosts.is_empty() {
            return Ok(());
        }

        self.workers = list(answer("Workers (none if the control planes run the applications): ")?);
        if !self.workers.is_empty() {
            self.control_planes = std::mem::take(&mut self.hosts);
        }
        self.user = Some(answer("User for SSH [root]: ")?).filter(|user| !user.is_empty());
        let name = answer(&format!("Name of the cluster [{}]: ", self.name))?;
        if !name.is_empty() {
            self.name = name;
        }

        let keygen = answer("Create the key that signs bundles? [Y/n] ")?;
        self.keygen = !keygen.to_lowercase().starts_with('n');
        Ok(())
    }

    pub(super) fn draft(&self) -> Result<Draft> {
        let is_production = self.profile == InitProfile::Production;
        if !is_production && !self.load_balancer_pool.is_empty() {
            return Err(Error::new(
                Kind::Usage,
                "--load-balancer-pool needs a load balancer, and this profile has none",
            )
            .hint("add --profile production"));
        }

        let Converted { hosts, network, version, mut notes, comment: ending } = self.hosts_and_network()?;
        if let Some(version) = version.filter(|version| version.trim_start_matches('v') != self.version) {
            notes.push(format!(
                "kube_version is {}, and the inventory has {}; --version selects another one",
                visible(&version),
                self.version
            ));
        }

        let by_role = by_role(&hosts);
        let text = match (self.is_sample(), self.profile) {
            (true, InitProfile::Cluster) => SAMPLE.to_owned(),
            (true, InitProfile::Production) => self.with_pool(&production_sample()),
            (false, InitProfile::Cluster) => self.starter(hosts, network)?.text(),
            (false, InitProfile::Production) => {
                format!("{}\n{}", self.starter(hosts, network)?.text(), self.with_pool(&production_platform()))
            }
        };

        if is_production {
            notes.extend(PRODUCTION_NOTES.map(str::to_owned));
            if self.load_balancer_pool.is_empty() {
                notes.push(format!(
                    "without --load-balancer-pool, `pools` in [platform] is the example {EXAMPLE_POOLS}; replace it \
                     with free addresses in the network of the hosts"
                ));
            }
        }
        Ok(Draft { text: text + &ending, hosts: by_role, notes })
    }

    fn with_pool(&self, text: &str) -> String {
        if self.load_balancer_pool.is_empty() {
            return text.to_owned();
        }
        text.replace(EXAMPLE_POOLS, &Value::from(self.load_balancer_pool.clone()).to_string())
    }

    fn hosts_and_network(&self) -> Result<Converted> {
        let login = self.login()?;
        if let Some(path) = &self.from_ansible {
            return convert_ansible(path, &login);
        }

        let mut listed = Converted::default();
        for (words, role) in [(&self.control_planes, "control-plane"), (&self.hosts, "both"), (&self.workers, "worker")]
        {
            words.iter().try_for_each(|word| add_argument(&mut listed, word, role))?;
        }
        number(&mut listed.hosts);
        listed.hosts.iter_mut().for_each(|host| host.settings.clone_from(&login));
        Ok(listed)
    }

    /// The keys for SSH that the options set.
    fn login(&self) -> Result<Table> {
        let mut login = Table::new();
        login.extend(self.user.as_deref().map(|user| ("user".to_owned(), user.into())));
        if let Some(file) = &self.key_file {
            // The inventory expands `~` on the machine that uses it.
            let path = if file.starts_with("~") { Ok(file.clone()) } else { std::path::absolute(file) };
            let path = path.context(|| format!("failed to find {}", file.display()))?;
            login.insert("key_file".into(), path.display().to_string().into());
        }
        Ok(login)
    }

    fn starter(&self, hosts: Vec<NewHost>, mut network: Table) -> Result<Starter> {
        // An included file may have its own networks.
        if let Some(pods) = pod_network_for(hosts.len()).filter(|_| self.include.is_empty()) {
            network.entry("pods").or_insert(vec![pods.to_string()].into());
        }
        for (key, given) in [("pods", &self.pod_network), ("services", &self.service_network)] {
            network.extend(
                (!given.is_empty())
                    .then(|| (key.to_owned(), Vec::from_iter(given.iter().map(IpNet::to_string)).into())),
            );
        }

        Ok(Starter {
            name: self.name.clone(),
            version: self.version.clone(),
            includes: self.include.clone(),
            image_archives: self.image_archive.clone(),
            signers: self.signer.iter().map(|file| signer(file)).collect::<Result<_>>()?,
            backup_recipients: self.backup_recipient.clone(),
            names_keys: self.keygen,
            network,
            hosts,
        })
    }
}

/// Adds the hosts of one argument, which have no name yet unless it gives them one. A file may give them other roles.
fn add_argument(all: &mut Converted, argument: &str, role: &'static str) -> Result<()> {
    let argument = argument.trim();
    let is_named = argument.contains('=') && !Path::new(argument).is_file();
    if is_named || !host_list::is_file(argument) {
        return argument.split_whitespace().try_for_each(|word| {
            let (name, address) = word.split_once('=').map_or((None, word), |(name, address)| (Some(name), address));
            add_hosts(&mut all.hosts, name, host_list::without_prefix(address), role)
        });
    }

    let list = host_list::read(argument, role)?;
    all.notes.extend(list.late_header.map(|line| format!("the text above line {line} of {argument} is not used")));
    if !list.unused.is_empty() {
        all.notes.push(format!("these columns of {argument} are not used: {}", comment(&list.unused.join(", "))));
    }
    list.hosts
        .iter()
        .try_for_each(|host| add_hosts(&mut all.hosts, host.name.as_deref(), &host.address, host.role.unwrap_or(role)))
}

/// Adds a host, or those of a range.
fn add_hosts(hosts: &mut Vec<NewHost>, name: Option<&str>, address: &str, role: &'static str) -> Result<()> {
    let range = match name {
        Some(_) => None,
        None => ranges::expand(address).map_err(|why| Error::new(Kind::Usage, format!("{address}: {why}")))?,
    };
    for address in range.unwrap_or_else(|| vec![address.to_owned()]) {
        hosts.push(NewHost { name: name.unwrap_or_default().into(), address, role, ..NewHost::default() });
    }
    Ok(())
}

/// Names the hosts without a name by their place among the control planes or the workers, like `cp2` or `w1`.
fn number(hosts: &mut [NewHost]) {
    for (prefix, are_workers) in [("cp", false), ("w", true)] {
        let own = hosts.iter_mut().filter(|host| (host.role == "worker") == are_workers);
        for (host, number) in own.zip(1_usize..).filter(|(host, _)| host.name.is_empty()) {
            host.name = format!("{prefix}{number}");
        }
    }
}

/// The user must see which hosts become control planes.
fn by_role(hosts: &[NewHost]) -> Vec<String> {
    let line = |role: &str| {
        let own = Vec::from_iter(hosts.iter().filter(|host| host.role == role));
        let names = listed_up_to(LISTED, own.iter().map(|host| format!("{} ({})", host.name, host.address)));
        (!own.is_empty()).then(|| format!("{} with the role {role}: {names}", own.len()))
    };
    ["control-plane", "both", "worker", "etcd"].into_iter().filter_map(line).collect()
}

/// The default pod network, or a larger one around it when that has too few subnets for twice as many hosts.
fn pod_network_for(hosts: usize) -> Option<IpNet> {
    let Network { pods, node_prefix, .. } = Network::default();
    let fits = |net: &IpNet| 1 << (node_prefix - net.prefix_len()) >= hosts * 2;
    std::iter::successors(pods.first().copied(), IpNet::supernet).find(fits).filter(|net| !pods.contains(net))
}

fn convert_ansible(path: &Path, login: &Table) -> Result<Converted> {
    let working_dir = std::env::current_dir().context(|| "failed to find the working directory".into())?;

    let converted = ansible_files::read(path).and_then(|ansible| ansible.convert(login, &working_dir));
    converted.map_err(|cause| {
        Error::invalid(format!("failed to read the Ansible inventory {}", path.display())).source(cause)
    })
}

fn pool(text: &str) -> Result<String, &'static str> {
    let is_network = text.parse::<IpNet>().is_ok();
    let ends =
        text.split_once('-').and_then(|(first, last)| first.parse::<IpAddr>().ok().zip(last.parse::<IpAddr>().ok()));
    let is_range = ends.is_some_and(|(first, last)| first <= last && first.is_ipv4() == last.is_ipv4());

    if is_network || is_range { Ok(text.to_owned()) } else { Err("write it like 10.0.0.64/27 or 10.0.0.64-10.0.0.95") }
}

fn signer(file: &Path) -> Result<(String, String)> {
    let name = file.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    Ok((name, read_key(&file.to_string_lossy())?.to_string()))
}
