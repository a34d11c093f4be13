//! `provision node packages`

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;

use crate::bundle::os_packages::SiteList;
use crate::cli::shared::{Global, InventoryArg, load, reached, write_whole};
use crate::cluster::facts::observe;
use crate::cluster::state::system::packages::{installed, packages_probe};
use crate::core::error::{Error, Result};
use crate::inventory::{PackageKind, PackageSet};

/// `provision node packages`
#[derive(Debug, Clone, Args)]
pub struct Packages {
    /// Write the list to this file, and not to standard output
    #[arg(short, long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// The inventory
    #[command(flatten)]
    inventory: InventoryArg,
}

pub(super) async fn packages(args: &Packages, global: &Global) -> Result<ExitCode> {
    let mut inv = load(&args.inventory.inventory)?;
    let nodes = inv.nodes();
    let hosts = reached(&mut inv, &nodes, global).await?;
    let (env, probes) = (global.env(&inv), PackageKind::ALL.map(|kind| packages_probe(kind, &[])));
    let asked = hosts.keys().map(|name| (name.clone(), probes.to_vec())).collect();
    let (facts, answers) = (env.gather(&inv, &hosts).await?, observe(&hosts, &asked, env.probing.concurrency).await?);
    let mut all = Vec::new();
    for (name, host) in &facts.hosts {
        let of = |kind| {
            let own = installed(kind, answers.get(name)?.get(&packages_probe(kind, &[]))?.output().ok()?);
            // A release that has no repository yet is listed under the name that one would get.
            let unserved = || PackageSet { kind, os: Some(host.major_release()) };
            Some((host.package_set(&inv).unwrap_or_else(unserved), own))
        };
        all.push(host.package_kind().and_then(of).filter(|(_, own)| !own.is_empty()).ok_or_else(|| {
            Error::failed("failed to list the installed packages; no list was written")
                .on(name)
                .hint("check that `dpkg-query -W` or `rpm -qa` works there, or set `maintenance` for the worker")
        })?);
    }
    let list = SiteList::of_hosts(&all).to_string();
    match &args.out {
        Some(path) => {
            write_whole(path, &list)?;
            eprintln!("{}: {} packages of {} hosts", path.display(), list.lines().skip(1).count(), all.len());
        }
        None => print!("{list}"),
    }
    Ok(ExitCode::SUCCESS)
}
