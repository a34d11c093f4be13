//! The arguments of the command line.

use std::path::PathBuf;

use clap::{Parser, Subcommand};

use super::adopt::Adopt;
use super::apply::Apply;
use super::bundle::args::BundleCommand;
use super::catalog::CatalogCommand;
use super::certs::CertsCommand;
use super::chart::ChartCommand;
use super::cluster::ClusterCommand;
use super::etcd::EtcdCommand;
use super::host_keys::HostKeys;
use super::init::Init;
use super::journal::JournalCommand;
use super::kubeconfig::Kubeconfig;
use super::lab::args::LabCommand;
use super::lock::LockCommand;
use super::node::NodeCommand;
use super::plan::Plan;
use super::relay::RelayCommand;
use super::reset::Reset;
use super::serve::Serve;
use super::shared::{Global, Inputs, InventoryArg, Paths};
use super::support_bundle::SupportBundle;
use super::usage;
use super::verify::Verify;
use crate::core::version::PROGRAM_VERSION;

/// Build offline bundles, and install highly available kubeadm clusters on Linux hosts over SSH.
#[derive(Debug, Parser)]
#[command(name = "provision", version = PROGRAM_VERSION, disable_help_subcommand = true, max_term_width = 110)]
#[command(
    after_help = "Exit codes: 0 done or nothing to do; 1 failed; 2 changes pending; 3 bad inventory, lock or bundle; \
4 host unreachable or not trusted; 5 refused by a safeguard; 6 paused at a hold or at the end of a window; 64 wrong usage; 130 interrupted."
)]
pub struct Cli {
    /// Settings of every command.
    #[command(flatten)]
    pub global: Global,
    /// The command.
    #[command(subcommand)]
    pub command: Command,
    /// The files that the arguments name.
    #[arg(skip)]
    pub(super) paths: Paths,
}

impl Cli {
    /// Parses the arguments of the process.
    ///
    /// # Errors
    /// The arguments are wrong, or request the help or the version.
    pub fn from_arguments() -> Result<Self, clap::Error> {
        let arguments = usage::with_help_last(std::env::args_os().collect());
        let matches =
            Self::parser().try_get_matches_from(&arguments).map_err(|error| usage::with_tip(error, &arguments))?;
        Ok(Self { paths: Paths::of(&matches), ..clap::FromArgMatches::from_arg_matches(&matches)? })
    }

    /// The parser of the program, with its help. A leading `~` of every path is the home directory, because a shell does
    /// not expand it in `--flag=~/file`.
    #[must_use]
    pub fn parser() -> clap::Command {
        use clap::builder::{PathBufValueParser, TypedValueParser as _, ValueParser};
        fn expanding(command: clap::Command) -> clap::Command {
            let parser = PathBufValueParser::new().map(|path| crate::inventory::expand_home(&path));
            let is_path = |arg: &clap::Arg| arg.get_value_parser().type_id() == ValueParser::path_buf().type_id();
            command
                .mut_args(|arg| if is_path(&arg) { arg.value_parser(parser.clone()) } else { arg })
                .mut_subcommands(expanding)
        }
        usage::with_help(expanding(<Self as clap::CommandFactory>::command()))
    }
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Write an inventory for your hosts, or a commented sample
    Init(Init),
    /// Show the unknown SSH host keys, and record them after a confirmation
    ///
    /// Includes the jump hosts. A key that differs from a recorded one is never recorded, and the command exits with 4.
    HostKeys(HostKeys),
    /// Write the inventory of a kubeadm cluster that another tool installed
    ///
    /// Reads the cluster and changes nothing. Reports every difference to a cluster of provision: kept, changed by the first
    /// `apply`, or a reason to refuse. Exits with 5 when the cluster cannot be adopted.
    Adopt(Adopt),
    /// Show the components that `[platform]` of the inventory can install
    #[command(subcommand)]
    Catalog(CatalogCommand),
    /// Check an inventory and list every problem
    Validate(InventoryArg),
    /// Show the inventory with its included files and its ranges, and the origin of each value
    Inventory {
        /// The inventory
        #[command(flatten)]
        inventory: InventoryArg,
        /// Print the JSON Schema of inventories instead, for editors
        #[arg(long)]
        schema: bool,
    },
    /// Create, verify and inspect bundles
    #[command(subcommand)]
    Bundle(BundleCommand),
    /// Check the hosts without changing them, with a remedy for each finding
    ///
    /// With a bundle, also list the pods that the next `apply` would lose when it drains nodes.
    Preflight(Inputs),
    /// Show what apply would change; save and approve plans
    #[command(args_conflicts_with_subcommands = true)]
    Plan(Plan),
    /// Change the hosts to match the inventory
    Apply(Apply),
    /// Serve a bundle as a read-only OCI registry
    Serve(Serve),
    /// On a host: pass blobs between the hosts
    #[command(subcommand, hide = true)]
    Relay(RelayCommand),
    /// Show the state of the cluster and of its hosts
    ///
    /// With several inventories, show one row for each cluster.
    Status {
        /// The inventory; name several for a table of their clusters
        #[arg(short, long, value_name = "FILE", num_args = 1.., default_value = "inventory.toml", env = "PROVISION_INVENTORY")]
        inventory: Vec<PathBuf>,
        /// Also write an HTML page with a picture of the cluster
        #[arg(long, value_name = "FILE")]
        html: Option<PathBuf>,
        /// Also write metrics for Prometheus, like those that the textfile collector of node_exporter reads
        #[arg(long, value_name = "FILE")]
        metrics: Option<PathBuf>,
    },
    /// Check that the pod network and the components of the platform do their jobs
    ///
    /// Creates test pods, Services and volumes in the namespace provision-verify, and removes them. Exits with 1 when a
    /// check failed.
    Verify(Verify),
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
    /// Collect facts, logs, events and journals into one archive without secrets
    ///
    /// Changes nothing, and also works while the API is down. Exits with 2 when a host or the API did not answer; the
    /// archive is written, and lists what is missing.
    SupportBundle(SupportBundle),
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
    /// Remove, replace and reboot nodes
    #[command(subcommand)]
    Node(NodeCommand),
    /// Remove a chart or a component of the platform
    #[command(subcommand)]
    Chart(ChartCommand),
    /// Stop and start the whole cluster
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Back up, restore and defragment the cluster's state
    #[command(subcommand)]
    Etcd(EtcdCommand),
    /// Check, renew and rotate the cluster's certificates
    #[command(subcommand)]
    Certs(CertsCommand),
    /// Show and end the lock that a running operation has on the cluster (not `bundle lock`)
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
