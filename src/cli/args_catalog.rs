//! The arguments of `provision init` and `provision catalog`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

/// The content of a new inventory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum InitProfile {
    /// Kubernetes alone
    Cluster,
    /// Kubernetes with the platform of a production cluster
    Production,
}

/// `provision catalog`
#[derive(Debug, Subcommand)]
pub enum CatalogCommand {
    /// List the components
    List(OwnCatalog),
    /// Show a component: its settings, its chart, and what to know
    Show {
        /// The name of the component
        name: String,
        /// Your own components
        #[command(flatten)]
        own: OwnCatalog,
    },
    /// Check the files of your own components and list every problem
    Check {
        /// The directory with one file NAME.toml for each component
        dir: PathBuf,
    },
    /// Write the alert rules and dashboards to files, for a Prometheus and Grafana of your own
    ///
    /// `[platform] monitoring` installs the same rules and dashboards.
    Rules {
        /// The directory to write them to
        dir: PathBuf,
    },
}

/// The components that are added to the built-in ones.
#[derive(Debug, Clone, Args)]
pub struct OwnCatalog {
    /// Include your own components in this directory
    #[arg(long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
}
