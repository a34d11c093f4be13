//! The arguments of `provision serve`, `provision bundle push` and `provision bundle push-git`.

use std::path::PathBuf;

use clap::Args;

/// `provision serve`
#[derive(Debug, Clone, Args)]
pub struct Serve {
    /// The bundle
    #[arg(value_name = "BUNDLE")]
    pub bundle: PathBuf,
    /// Refuse a bundle that lacks signatures or content that this inventory specifies
    #[arg(short, long, value_name = "FILE")]
    pub inventory: Option<PathBuf>,
    /// The address and port to listen on; port 0 selects a free one
    #[arg(long, value_name = "ADDR:PORT")]
    pub listen: std::net::SocketAddr,
    /// The certificate, with its chain: a PEM file
    #[arg(long, value_name = "FILE", requires = "tls_key", required_unless_present = "plain_http")]
    pub tls_cert: Option<PathBuf>,
    /// The certificate's key: a PEM file
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// Serve without encryption
    #[arg(long, conflicts_with = "tls_cert")]
    pub plain_http: bool,
    /// Serve only clients of this network; repeat it for several
    #[arg(long, value_name = "CIDR")]
    pub allow: Vec<ipnet::IpNet>,
    /// Serve raw manifests too, which may contain Secrets
    #[arg(long)]
    pub manifests: bool,
    /// Do not log requests on stderr
    #[arg(short, long)]
    pub quiet: bool,
}

/// `provision bundle push`
#[derive(Debug, Clone, Args)]
pub struct Push {
    /// The registry's host and port, and a prefix for the names of the repositories
    #[arg(value_name = "REGISTRY[/PREFIX]")]
    pub target: String,
    /// The bundle
    #[arg(short, long, value_name = "BUNDLE", env = "PROVISION_BUNDLE")]
    pub bundle: PathBuf,
    /// Refuse a bundle that lacks signatures or content that this inventory specifies
    #[arg(short, long, value_name = "FILE")]
    pub inventory: Option<PathBuf>,
    /// Connect without encryption
    #[arg(long, conflicts_with = "ca")]
    pub plain_http: bool,
    /// Trust this CA too: a PEM file
    #[arg(long, value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// The user to log in as
    #[arg(long, value_name = "NAME")]
    pub user: Option<String>,
    /// The environment variable that contains the password
    #[arg(long, value_name = "VARIABLE", requires = "user", conflicts_with = "password_file")]
    pub password_env: Option<String>,
    /// The file that contains the password
    #[arg(long, value_name = "FILE", requires = "user")]
    pub password_file: Option<PathBuf>,
    /// Replace tags that name something else in the registry; without this option such a tag stops the push
    #[arg(long)]
    pub overwrite_tags: bool,
    /// Push raw manifests too, which may contain Secrets
    #[arg(long)]
    pub manifests: bool,
}

/// `provision bundle push-git`
#[derive(Debug, Clone, Args)]
pub struct PushGit {
    /// The name of the repository in the bundle
    pub name: String,
    /// The URL of the repository on the server; git logs in with its own configuration
    pub url: String,
    /// The bundle
    #[arg(short, long, value_name = "BUNDLE", env = "PROVISION_BUNDLE")]
    pub bundle: PathBuf,
    /// Refuse a bundle that lacks signatures or content that this inventory specifies
    #[arg(short, long, value_name = "FILE")]
    pub inventory: Option<PathBuf>,
    /// Replace tags and branches that have other commits on the server
    #[arg(long)]
    pub force: bool,
}
