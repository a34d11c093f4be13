//! `provision serve`

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use tokio::signal::unix::{SignalKind, signal};

use super::shared::{BundleArg, TrustArgs, open_to_publish};
use crate::core::error::{Context as _, Result};
use crate::registry::{self, Pace, ServeOptions};
use crate::report::streams;

/// `provision serve`
#[derive(Debug, Clone, Args)]
pub struct Serve {
    /// The bundle
    #[command(flatten)]
    pub bundle: BundleArg,
    /// The signers
    #[command(flatten)]
    pub trust: TrustArgs,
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

pub(super) async fn serve(args: &Serve) -> Result<ExitCode> {
    let attempted = || "failed to listen for signals".to_owned();
    let mut interrupt = signal(SignalKind::interrupt()).context(attempted)?;
    let mut terminate = signal(SignalKind::terminate()).context(attempted)?;
    let path = args.bundle.path(args.trust.inventory().as_deref())?;
    let bundle = open_to_publish(&path, &args.trust)?;
    let options = ServeOptions {
        listen: args.listen,
        tls: args.tls_cert.clone().zip(args.tls_key.clone()),
        quiet: args.quiet,
        allow: args.allow.clone(),
        manifests: args.manifests,
        pace: Pace::default(),
    };
    let stop = async {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    };
    let shown = path.display();
    registry::serve(&bundle, &options, stop, |url, catalog| {
        println!("serving {shown} at {url}: {} repositories", catalog.repositories.len());
        // The command runs until it is stopped, and a program waits for its address.
        streams::field("url", url.to_string());
        streams::end(None);
    })
    .await?;
    Ok(ExitCode::SUCCESS)
}
