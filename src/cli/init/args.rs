//! The arguments of `provision init`, and the inventory that they describe.

use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args, ValueEnum};

use crate::cli::bundle::verify::read_key;
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::version::DEFAULT_VERSION;
use crate::core::{ranges, text};
use crate::inventory::starter::{NewHost, Starter, hosts_of_ansible};
use crate::inventory::{SAMPLE, production_platform, production_sample};

/// The content of a new inventory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum InitProfile {
    /// Kubernetes alone
    Cluster,
    /// Kubernetes with the platform of a production cluster
    Production,
}

/// `provision init`
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("planes").multiple(true)))]
pub struct Init {
    /// The directory of the new inventory
    #[arg(default_value = ".")]
    pub dir: PathBuf,
    /// With "production", the inventory also has a pod network, storage, monitoring and the other components of
    /// `provision catalog`
    #[arg(long, value_enum, default_value = "cluster")]
    profile: InitProfile,
    /// Control planes that also run applications: ADDRESS, NAME=ADDRESS or a range like 192.0.2.[11-13], with commas
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', group = "planes")]
    hosts: Vec<String>,
    /// Control planes without applications
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', group = "planes")]
    control_planes: Vec<String>,
    /// Workers
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', requires = "planes")]
    workers: Vec<String>,
    /// Read the hosts and their logins from an inventory of Kubespray, in INI or YAML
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
    /// The .pub file of `provision bundle keygen` whose signature a bundle needs
    #[arg(long, value_name = "FILE", requires = "planes")]
    signer: Vec<PathBuf>,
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

impl Init {
    pub(super) fn is_sample(&self) -> bool {
        self.hosts.is_empty() && self.control_planes.is_empty() && self.from_ansible.is_none()
    }

    /// The text of the inventory.
    pub(super) fn text(&self) -> Result<String> {
        Ok(match (self.is_sample(), self.profile) {
            (true, InitProfile::Cluster) => SAMPLE.to_owned(),
            (true, InitProfile::Production) => production_sample(),
            (false, InitProfile::Cluster) => self.starter()?.text(),
            (false, InitProfile::Production) => format!("{}\n{}", self.starter()?.text(), production_platform()),
        })
    }

    fn starter(&self) -> Result<Starter> {
        let mut login = toml::Table::new();
        login.extend(self.user.as_deref().map(|user| ("user".to_owned(), user.into())));
        if let Some(file) = &self.key_file {
            let path = std::path::absolute(file).context(|| format!("failed to find {}", file.display()))?;
            login.insert("key_file".into(), path.display().to_string().into());
        }

        Ok(Starter {
            name: self.name.clone(),
            version: self.version.clone(),
            includes: self.include.clone(),
            image_archives: self.image_archive.clone(),
            signers: self.signer.iter().map(|file| signer(file)).collect::<Result<_>>()?,
            backup_recipients: self.backup_recipient.clone(),
            login,
            hosts: self.from_ansible.as_deref().map_or_else(|| self.listed_hosts(), read_ansible)?,
        })
    }

    fn listed_hosts(&self) -> Result<Vec<NewHost>> {
        let mut planes = Vec::new();
        add_hosts(&mut planes, &self.control_planes, "control-plane")?;
        add_hosts(&mut planes, &self.hosts, "both")?;

        let mut workers = Vec::new();
        add_hosts(&mut workers, &self.workers, "worker")?;
        Ok([planes, workers].concat())
    }
}

/// A host without a name is numbered, like `cp2` or `w1`.
fn add_hosts(hosts: &mut Vec<NewHost>, words: &[String], role: &'static str) -> Result<()> {
    let prefix = if role == "worker" { "w" } else { "cp" };
    for word in words {
        if let Some((name, address)) = word.split_once('=') {
            hosts.push(NewHost { name: name.into(), address: address.into(), role, ..NewHost::default() });
            continue;
        }

        let range = ranges::expand(word).map_err(|why| Error::new(Kind::Usage, format!("{word}: {why}")))?;
        for address in range.unwrap_or_else(|| vec![word.clone()]) {
            hosts.push(NewHost { name: format!("{prefix}{}", hosts.len() + 1), address, role, ..NewHost::default() });
        }
    }
    Ok(())
}

fn read_ansible(file: &Path) -> Result<Vec<NewHost>> {
    let failed = || Error::invalid(format!("failed to read the Ansible inventory {}", file.display()));
    let text = text::read(file).map_err(|cause| failed().source(cause))?;
    hosts_of_ansible(&text).map_err(|cause| failed().source(cause))
}

fn signer(file: &Path) -> Result<(String, String)> {
    let name = file.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    Ok((name, read_key(&file.to_string_lossy())?.to_string()))
}
