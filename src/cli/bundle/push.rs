//! `provision bundle push` and `provision bundle push-git`

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;

use crate::cli::shared::{Global, TrustArgs, bundle_path, open_to_publish, sink};
use crate::core::error::{Error, Kind, Result};
use crate::oci::http::read_password;
use crate::registry;
use crate::registry::PushOptions;

/// `provision bundle push`
#[derive(Debug, Clone, Args)]
pub struct Push {
    /// The registry's host and port, and a prefix for the names of the repositories
    #[arg(value_name = "REGISTRY[/PREFIX]")]
    pub target: String,
    /// The bundle: a directory, a tar, or a volume of a split tar [default: `bundle` next to the inventory]
    #[arg(short, long, value_name = "PATH", env = "PROVISION_BUNDLE")]
    pub bundle: Option<PathBuf>,
    /// The signers
    #[command(flatten)]
    pub trust: TrustArgs,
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
    #[arg(long, value_name = "VAR", requires = "user", conflicts_with = "password_file")]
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
    /// Push only images, to a registry that accepts no charts, programs or other artifacts
    #[arg(long, conflicts_with = "manifests")]
    pub images_only: bool,
}

/// `provision bundle push-git`
#[derive(Debug, Clone, Args)]
pub struct PushGit {
    /// The name of the repository in the bundle
    pub name: String,
    /// The URL of the repository on the server; git logs in with its own configuration
    pub url: String,
    /// The bundle: a directory, a tar, or a volume of a split tar [default: `bundle` next to the inventory]
    #[arg(short, long, value_name = "PATH", env = "PROVISION_BUNDLE")]
    pub bundle: Option<PathBuf>,
    /// The signers
    #[command(flatten)]
    pub trust: TrustArgs,
    /// Replace tags and branches that have other commits on the server
    #[arg(long)]
    pub force: bool,
}

pub(super) async fn push(args: &Push, global: &Global) -> Result<ExitCode> {
    let login = match &args.user {
        None => None,
        Some(user) if args.password_env.is_none() && args.password_file.is_none() => {
            return Err(Error::new(Kind::Usage, format!("no option names the password of {user}"))
                .hint("pass --password-env VARIABLE or --password-file FILE, not the password itself"));
        }
        Some(user) => {
            let password = read_password(&args.target, args.password_env.as_deref(), args.password_file.as_deref())?;
            Some((user.clone(), password))
        }
    };
    let bundle =
        open_to_publish(&bundle_path(args.bundle.as_deref(), args.trust.inventory().as_deref())?, &args.trust)?;
    let options = PushOptions {
        target: args.target.clone(),
        plain_http: args.plain_http,
        ca: args.ca.clone(),
        login,
        overwrite_tags: args.overwrite_tags,
        manifests: args.manifests,
        images_only: args.images_only,
        concurrency: global.transfers_at_once(),
    };
    let done = registry::push(&bundle, &options, sink(global)).await?;
    println!(
        "{}: {} blobs sent ({} MB), {} mounted, {} present; {} manifests and tags set",
        args.target,
        done.sent,
        done.bytes.div_ceil(1_000_000),
        done.mounted,
        done.present,
        done.manifests
    );
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn push_git(args: &PushGit) -> Result<()> {
    let bundle =
        open_to_publish(&bundle_path(args.bundle.as_deref(), args.trust.inventory().as_deref())?, &args.trust)?;
    for (name, id) in crate::bundle::push_git(&bundle, &args.name, &args.url, args.force).await? {
        println!("{name} is {id}");
    }
    Ok(())
}
