//! The arguments of the command line.

use std::path::PathBuf;

use chrono::NaiveDate;
use clap::{Args, Parser, Subcommand, ValueEnum};

use super::args_access::{Export, Kubeconfig, LockCommand, VerifyJournal};
use super::args_catalog::{CatalogCommand, InitProfile};
use super::args_common::{Inputs, InventoryArg, PasswordArg};
use super::args_etcd::{CertsCommand, EtcdCommand};
use super::args_lab::LabCommand;
use super::args_node::{NodeCommand, Reset};
use super::args_plan::{PlanCommand, Request};
use crate::core::Approval;
use crate::report::Format;

pub use super::args_registry::{Push, PushGit, Serve};

/// Build offline bundles, and install highly available kubeadm clusters on Linux hosts over SSH.
#[derive(Debug, Parser)]
#[command(name = "provision", version, disable_help_subcommand = true, max_term_width = 110)]
#[command(
    after_help = "Exit codes: 0 done or nothing to do; 1 failed; 2 changes pending; 3 bad inventory, lock or bundle; \
4 host unreachable or not trusted; 5 refused by a safeguard; 64 wrong usage; 130 interrupted."
)]
pub struct Cli {
    /// Settings of every command.
    #[command(flatten)]
    pub global: Global,
    /// The command.
    #[command(subcommand)]
    pub command: Command,
}

impl Cli {
    /// Parses the arguments of the process. A leading `~` of every path is the home directory, because a shell does not
    /// expand it in `--flag=~/file`.
    ///
    /// # Errors
    /// The arguments are wrong, or request the help or the version.
    pub fn from_arguments() -> Result<Self, clap::Error> {
        use clap::builder::{PathBufValueParser, TypedValueParser as _, ValueParser};
        fn expanding(command: clap::Command) -> clap::Command {
            let parser = PathBufValueParser::new().map(|path| crate::inventory::expand_home(&path));
            let is_path = |arg: &clap::Arg| arg.get_value_parser().type_id() == ValueParser::path_buf().type_id();
            command
                .mut_args(|arg| if is_path(&arg) { arg.value_parser(parser.clone()) } else { arg })
                .mut_subcommands(expanding)
        }
        let matches = expanding(<Self as clap::CommandFactory>::command()).try_get_matches()?;
        clap::FromArgMatches::from_arg_matches(&matches)
    }
}

/// Settings of every command.
#[derive(Debug, Clone, Args)]
pub struct Global {
    /// text for people, json for programs: data on stdout, progress on stderr
    #[arg(long, global = true, value_enum, default_value = "text")]
    pub format: Format,
    /// The number of hosts or downloads to process at the same time
    #[arg(long, global = true, default_value_t = 10, value_name = "N")]
    pub concurrency: usize,
    /// Show more details
    #[arg(short, long, global = true)]
    pub verbose: bool,
    /// The file with the host keys that the inventory does not pin
    #[arg(long, global = true, value_name = "FILE")]
    pub known_hosts: Option<PathBuf>,
    /// Change a cluster without the approvals that its inventory requires; the journal records this reason
    #[arg(long, global = true, value_name = "REASON", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub without_approval: Option<String>,
    /// Sign the journal with this secret key; PROVISION_OPERATOR_PASSWORD replaces the prompt for its password
    #[arg(long, global = true, value_name = "FILE", env = "PROVISION_OPERATOR_KEY")]
    pub operator_key: Option<PathBuf>,
    /// The permission of a saved plan.
    #[arg(skip)]
    pub approval: Option<Approval>,
}

/// Where a bundle is written to.
#[derive(Debug, Clone, Args)]
pub struct OutArg {
    /// The path to write the bundle to
    #[arg(short, long, value_name = "PATH", default_value = "bundle")]
    pub out: PathBuf,
    /// The form of the bundle; by default a tar when PATH ends in .tar, and a directory otherwise
    #[arg(long, value_enum)]
    pub form: Option<FormArg>,
    /// Write volumes of this size, like 4GiB or 650MB: PATH.001, PATH.002 ... and their list PATH.volumes
    #[arg(long, value_name = "SIZE", value_parser = crate::bundle::parse_size)]
    pub split: Option<u64>,
}

/// The form of a bundle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum FormArg {
    /// A directory
    Dir,
    /// One tar
    Tar,
}

fn date(text: &str) -> Result<NaiveDate, String> {
    crate::bundle::date(text).map_err(|e| e.hints().iter().fold(e.to_string(), |all, hint| format!("{all}: {hint}")))
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Write a commented sample inventory
    Init {
        /// The directory of the new inventory
        #[arg(default_value = ".")]
        dir: PathBuf,
        /// With "production", the inventory also has a pod network, storage, monitoring and the other components of
        /// `provision catalog`
        #[arg(long, value_enum, default_value = "cluster")]
        profile: InitProfile,
    },
    /// Show the components that `[platform]` of the inventory can install
    #[command(subcommand)]
    Catalog(CatalogCommand),
    /// Check an inventory and list every problem
    Validate(InventoryArg),
    /// Create, verify and inspect bundles
    #[command(subcommand)]
    Bundle(BundleCommand),
    /// Run read-only checks on the hosts, each with a remedy
    ///
    /// With a bundle, also list the pods that the next `apply` would lose when it drains nodes.
    Preflight(Inputs),
    /// Show what apply would change; save and approve plans
    #[command(args_conflicts_with_subcommands = true)]
    Plan {
        /// What to do with a saved plan
        #[command(subcommand)]
        command: Option<PlanCommand>,
        /// Inventory and bundle
        #[command(flatten)]
        inputs: Inputs,
        /// Save the plan as JSON
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
        /// The change request that the saved plan belongs to
        #[command(flatten)]
        request: Request,
        /// Exit with 2 when changes are pending
        #[arg(long)]
        detailed_exitcode: bool,
    },
    /// Change the hosts to match the inventory
    Apply {
        /// Inventory and bundle
        #[command(flatten)]
        inputs: Inputs,
        /// Apply this saved plan; refuse it when inventory, bundle, hosts or provision changed since
        #[arg(long, value_name = "FILE")]
        plan: Option<PathBuf>,
        /// Skip the confirmation
        #[arg(short, long)]
        yes: bool,
    },
    /// Serve a bundle as a read-only OCI registry
    Serve(Serve),
    /// Show the state of the cluster and of its hosts
    Status {
        /// The inventory
        #[command(flatten)]
        inventory: InventoryArg,
        /// Also write an HTML page with a picture of the cluster
        #[arg(long, value_name = "FILE")]
        html: Option<PathBuf>,
        /// Also write metrics for Prometheus, like those that the textfile collector of node_exporter reads
        #[arg(long, value_name = "FILE")]
        metrics: Option<PathBuf>,
    },
    /// Compare the running cluster with the CIS Kubernetes Benchmark or the STIG of DISA
    ///
    /// Reads files, arguments and settings on the nodes and changes nothing. Exits with 2 when an item failed.
    Audit {
        /// The inventory, whose [[security.waivers]] accept failures
        #[command(flatten)]
        inventory: InventoryArg,
        /// The list of items
        #[arg(long, value_enum, default_value_t)]
        benchmark: crate::audit::Benchmark,
        /// Also write an HTML page, with the evidence of every item
        #[arg(long, value_name = "FILE")]
        html: Option<PathBuf>,
        /// Also write JUnit XML, for build servers
        #[arg(long, value_name = "FILE")]
        junit: Option<PathBuf>,
        /// Also write assessment results of OSCAL 1.1.2, in JSON
        #[arg(long, value_name = "FILE")]
        oscal: Option<PathBuf>,
    },
    /// Fetch an administrator's kubeconfig
    ///
    /// The kubeconfig uses the cluster's endpoint. With endpoint.mode "haproxy" this endpoint answers on the nodes
    /// only: then the current context uses the first control plane whose API server is ready, and every control plane
    /// has a context NAME-admin@NAME-NODE.
    ///
    /// With --user, the kubeconfig has a new client certificate of that person instead, which ends after --ttl. The roles
    /// of the person are those of the user and the group in the cluster.
    Kubeconfig(Kubeconfig),
    /// Uninstall Kubernetes from hosts
    Reset(Reset),
    /// Remove and replace nodes
    #[command(subcommand)]
    Node(NodeCommand),
    /// Remove a chart or a component of the platform
    #[command(subcommand)]
    Chart(super::args_chart::ChartCommand),
    /// Back up and restore the cluster's state
    #[command(subcommand)]
    Etcd(EtcdCommand),
    /// Check, renew and rotate the cluster's certificates
    #[command(subcommand)]
    Certs(CertsCommand),
    /// Show and end the lock that one operation has on the cluster
    #[command(subcommand)]
    Lock(LockCommand),
    /// Show and check journals
    #[command(subcommand)]
    Journal(JournalCommand),
    /// Run a real cluster on this machine, in containers or virtual machines
    #[command(subcommand)]
    Lab(LabCommand),
    /// Print the script that completes commands and options in a shell
    Completion {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write a man page for each command
    Man {
        /// The directory, like /usr/local/share/man/man1
        dir: PathBuf,
    },
}

/// `provision bundle`
#[derive(Debug, Subcommand)]
pub enum BundleCommand {
    /// Query upstream and pin every digest
    Lock {
        /// The inventory
        #[command(flatten)]
        inventory: InventoryArg,
        /// The lock
        #[arg(short, long, value_name = "FILE", default_value = "bundle.lock.toml")]
        lock: PathBuf,
        /// Add or update only this file, image, chart, manifest, git repository or set of packages (deb, rpm), or all
        /// `files`, `images`, `charts`, `manifests`, `git` or `packages`, and keep every other pin; repeat it for several
        #[arg(long, value_name = "NAME")]
        update: Vec<String>,
        /// Accept expired metadata and keys of package repositories
        #[arg(long)]
        allow_expired: bool,
    },
    /// Fetch what is locked and write the bundle
    Build {
        /// The inventory (its `[sources]`)
        #[command(flatten)]
        inventory: InventoryArg,
        /// The lock
        #[arg(short, long, value_name = "FILE", default_value = "bundle.lock.toml")]
        lock: PathBuf,
        /// The bundle
        #[command(flatten)]
        out: OutArg,
        /// The builder for the provenance, preferably a URI, like that of the job
        #[arg(long, value_name = "ID", default_value = "unknown")]
        builder: String,
    },
    /// Write a bundle as one tar, or as volumes of a tar
    Pack {
        /// The bundle or delta, in any form
        #[arg(value_name = "BUNDLE")]
        bundle: PathBuf,
        /// The tar, or the prefix of its volumes
        #[arg(short, long, value_name = "FILE")]
        out: PathBuf,
        /// Write volumes of this size: FILE.001, FILE.002 ... and their list FILE.volumes
        #[arg(long, value_name = "SIZE", value_parser = crate::bundle::parse_size)]
        split: Option<u64>,
    },
    /// Write a bundle as a directory
    Unpack {
        /// The bundle or delta, in any form
        #[arg(value_name = "BUNDLE")]
        bundle: PathBuf,
        /// The directory
        #[arg(short, long, value_name = "DIR")]
        out: PathBuf,
    },
    /// Write a bundle of only the blobs that the isolated network lacks
    Delta {
        /// What the isolated network has: a bundle, its bundle.json, or its lock; repeat it for several
        #[arg(long, value_name = "BUNDLE|MANIFEST|LOCK", required = true)]
        have: Vec<PathBuf>,
        /// The complete bundle
        #[arg(value_name = "BUNDLE")]
        bundle: PathBuf,
        /// The delta
        #[command(flatten)]
        out: OutArg,
    },
    /// Merge a delta with the bundles that it is based on, and verify the result
    Merge {
        /// Deltas and their bases, in any order
        #[arg(value_name = "BUNDLE", required = true)]
        bundles: Vec<PathBuf>,
        /// The complete bundle
        #[command(flatten)]
        out: OutArg,
    },
    /// Remove unreferenced blobs from a bundle's directory
    Prune {
        /// The bundle's directory
        #[arg(value_name = "DIR")]
        dir: PathBuf,
    },
    /// Show what differs between two locks or bundles
    Diff {
        /// A bundle in any form, its bundle.json, or a lock
        old: PathBuf,
        /// The bundle or lock to compare it with
        new: PathBuf,
        /// Exit with 2 when they differ
        #[arg(long)]
        detailed_exitcode: bool,
    },
    /// Create a key pair that signs bundles
    Keygen {
        /// Write the secret key to NAME.key and the public key to NAME.pub
        #[arg(short, long, value_name = "NAME")]
        out: PathBuf,
        /// The new key's password
        #[command(flatten)]
        password: PasswordArg,
    },
    /// Verify the digests of a bundle and sign it
    Sign {
        /// The bundle
        #[arg(value_name = "BUNDLE")]
        bundle: PathBuf,
        /// The secret key, of `provision bundle keygen` or of minisign
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// The key's password
        #[command(flatten)]
        password: PasswordArg,
        /// The last day (UTC) on which the signature is valid, like 2027-01-31
        #[arg(long, value_name = "DATE", value_parser = date)]
        expires: Option<NaiveDate>,
    },
    /// Verify digests and signatures, and that a bundle contains everything that an inventory specifies
    Verify {
        /// The bundle
        #[arg(value_name = "BUNDLE")]
        bundle: PathBuf,
        /// The inventory, whose `[trust]` names the signers
        #[arg(short, long, value_name = "FILE")]
        inventory: Option<PathBuf>,
        /// Refuse artifacts that only the lock pins, and upstream signatures whose key is not available
        #[arg(long)]
        strict: bool,
        /// Also refuse charts and manifests that name addresses outside the site: with the values of the inventory, and
        /// besides the addresses that the inventory names itself
        #[arg(long, requires = "inventory")]
        egress: bool,
        /// A public key, or its file, whose signature is required; repeat it for several
        #[arg(long = "key", value_name = "PUBKEY", conflicts_with = "inventory")]
        keys: Vec<String>,
    },
    /// Push the content of a bundle to a registry
    Push(Push),
    /// Push a git repository of a bundle to a git server
    PushGit(PushGit),
    /// List every artifact with size, source, licence, and how it was verified
    Inspect {
        /// The bundle; with --why also a lock
        #[arg(value_name = "BUNDLE")]
        bundle: PathBuf,
        /// Show which release, object and field names this image
        #[arg(long, value_name = "IMAGE", conflicts_with = "html")]
        why: Option<String>,
        /// Write one HTML page that works offline, instead of the table
        #[arg(long, value_name = "FILE")]
        html: Option<PathBuf>,
    },
    /// Write the SBOM of a bundle, generated from bundle.json
    Sbom {
        /// The bundle
        #[arg(value_name = "BUNDLE")]
        bundle: PathBuf,
        /// The format of the SBOM
        #[arg(long = "as", value_enum, value_name = "FORM", default_value = "cyclonedx")]
        form: SbomForm,
        /// The file to write; stdout by default
        #[arg(short, long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
}

/// The form of a bill of materials.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum SbomForm {
    /// CycloneDX 1.5, JSON
    Cyclonedx,
    /// SPDX 2.3, JSON
    Spdx,
}

/// `provision journal`
#[derive(Debug, Subcommand)]
pub enum JournalCommand {
    /// Show a journal, by default the newest
    Show {
        /// The cluster
        cluster: String,
        /// The journal's file
        #[arg(long, value_name = "FILE")]
        file: Option<PathBuf>,
    },
    /// Print a journal for a log server, or send it there
    Export(Export),
    /// Check a journal's chain of hashes and its signatures
    ///
    /// With an inventory, also check that one of its operators signed, and compare the last hash with the copies that the
    /// hosts keep. This detects a journal that was written again, or that lost its end.
    Verify(VerifyJournal),
}
