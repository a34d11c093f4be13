//! `provision certs renew`

use std::path::Path;
use std::process::ExitCode;

use super::apply::print_text;
use super::args::Global;
use super::args_plan::PlanFile;
use super::confirm::{self, Consent};
use super::operation::{carry_out, enter};
use super::plan_file::Saved;
use super::survey::{connect, connect_some, load};
use crate::action::execute::Context;
use crate::cluster::facts::{Facts, gather};
use crate::cluster::rotation::{continue_with, unfinished};
use crate::core::error::{Error, Result};
use crate::engine::Lease;
use crate::inventory::Inventory;
use crate::ops::renewal::renewal;
use crate::plan::{render, with_how_to_sign};

const COMMAND: &str = "certs renew";
const RESTARTS: &str = "restarts control planes";

pub(super) async fn renew(path: &Path, consent: Consent, file: &PlanFile, global: &Global) -> Result<ExitCode> {
    let inv = load(path)?;
    let (saved, global) = &Saved::of(file, &inv, global)?;
    let consent = match saved {
        Saved::Write(_) => Consent::DryRun,
        Saved::Given(_) => Consent::Given,
        Saved::No => consent,
    };
    if inv.certificates.is_external() {
        return Err(with_how_to_sign(Error::refused(
            "the cluster has external CAs, so provision cannot renew its certificates; nothing was changed",
        )));
    }
    if consent == Consent::Confirmation {
        confirm::possible(COMMAND, RESTARTS)?;
    }
    let mut lease = Lease::acquire(&inv.cluster.name, COMMAND)?;
    let mut hosts = connect(&inv.control_planes(), global).await.map_err(|e| {
        e.hint(
            "remove a control plane that is lost for good from the inventory: workers then get their certificates, and `provision node remove NAME` removes it from the cluster",
        )
    })?;
    let (workers, unreached) = connect_some(&inv.workers(), global).await;
    // The warnings come before the renewal, because it may fail.
    for error in unreached {
        eprintln!("Warning: {}; its kubelet's certificate is not checked", error.in_short());
    }
    hosts.extend(workers);
    if consent != Consent::DryRun {
        enter(&mut lease, &inv, &hosts, global).await?;
    }
    let facts = gather(&inv, &hosts, global.concurrency).await?;
    refuse(&inv, &facts)?;
    let renewal = renewal(&Context::for_probes(&hosts, &inv), &facts).await?;
    print_text(global, &render(&renewal.plan, global.verbose));
    saved.settle(&renewal.plan)?;
    match consent {
        Consent::DryRun => return Ok(ExitCode::SUCCESS),
        Consent::Confirmation => {
            let question = format!("\nRenew the certificates of cluster {} in these steps?", inv.cluster.name);
            confirm::yes(COMMAND, RESTARTS, "the steps above", &question)?;
        }
        Consent::Given => {}
    }
    let executed = carry_out(&renewal.plan, COMMAND, &inv, &hosts, None, global).await;
    let done = renewal.done(executed)?;
    println!("the certificates of {} control planes are renewed and in use", inv.control_planes().len());
    if !done.kubelets.is_empty() {
        println!("kubelets with a new client certificate: {}", done.kubelets.join(", "));
    }
    eprintln!("Earlier admin kubeconfigs contain the old certificate: `provision kubeconfig` fetches a new one.");
    Ok(ExitCode::SUCCESS)
}

/// Refuses hosts that are not control planes of this cluster, and a cluster with an unfinished rotation of a CA.
fn refuse(inv: &Inventory, facts: &Facts) -> Result<()> {
    for node in inv.control_planes() {
        if facts.hosts.get(&node.name).and_then(|h| h.state.claim.as_ref()) != Some(&inv.cluster.name) {
            return Err(Error::refused(format!("the host is not a control plane of cluster {}", inv.cluster.name))
                .on(node.name)
                .hint("`provision status` shows its state"));
        }
    }
    match facts.hosts.values().find_map(|h| h.state.rotation.as_deref()) {
        None => Ok(()),
        Some(name) => {
            Err(Error::refused(unfinished(name))
                .hint(format!("continue it with `{}`, then renew", continue_with(name))))
        }
    }
}
