//! `provision certs rotate-ca`

use std::process::ExitCode;

use super::apply::print_text;
use super::args::Global;
use super::args_etcd::RotateCa;
use super::confirm;
use super::operation::{carry_out, enter};
use super::plan_file::Saved;
use super::survey::{connect, load};
use crate::action::execute::Context;
use crate::cluster::facts::{Facts, gather};
use crate::cluster::rotation::{ClusterCa, RotationPhase, continue_with, unfinished};
use crate::core::error::{Error, Result};
use crate::engine::Lease;
use crate::inventory::Inventory;
use crate::ops::rotation::{Done, Wish, rotation};
use crate::plan::render;
use crate::report::Format;

const COMMAND: &str = "certs rotate-ca";

pub(super) async fn rotate_ca(args: &RotateCa, global: &Global) -> Result<ExitCode> {
    let inv = load(&args.inventory.inventory)?;
    if inv.certificates.is_external() {
        return Err(Error::refused("the cluster has external CAs, whose rotation is not supported yet")
            .hint("for new certificates of the same CA run `provision certs csr`, then `provision certs install`"));
    }
    let (saved, global) = &Saved::of(&args.file, &inv, global)?;
    let dry_run = args.dry_run || saved.is_written();
    let mut lease = Lease::acquire(&inv.cluster.name, COMMAND)?;
    let hosts = connect(&inv.nodes(), global).await?;
    if !dry_run {
        enter(&mut lease, &inv, &hosts, global).await?;
    }
    let facts = gather(&inv, &hosts, global.concurrency).await?;
    refuse(&inv, &facts, args.ca)?;
    let wish =
        Wish { cluster_ca: args.ca, until: args.until, workloads: args.workloads, concurrency: global.concurrency };
    let ctx = Context::for_probes(&hosts, &inv);
    let rotation = rotation(&ctx, wish).await?;
    print_text(global, &render(&rotation.plan, global.verbose));
    saved.settle(&rotation.plan)?;
    if dry_run {
        return Ok(ExitCode::SUCCESS);
    }
    let begun = facts.hosts.values().any(|h| h.state.rotation.is_some());
    if !saved.is_given() {
        confirm::typed(&inv.cluster.name, args.confirm.text.as_deref(), &warning(&inv, args, begun))?;
    }
    let executed = carry_out(&rotation.plan, COMMAND, &inv, &hosts, None, global).await;
    let done = rotation.done(&ctx, executed).await?;
    print_result(&inv, args, &done, global.format);
    Ok(ExitCode::SUCCESS)
}

/// Refuses the rotation when a host is not a node of this cluster, or when the rotation of another CA has not ended.
fn refuse(inv: &Inventory, facts: &Facts, cluster_ca: ClusterCa) -> Result<()> {
    for node in inv.nodes() {
        let state = facts.hosts.get(&node.name).map(|h| &h.state);
        if state.and_then(|s| s.claim.as_ref()) != Some(&inv.cluster.name) || !state.is_some_and(|s| s.kubelet_conf) {
            return Err(Error::refused(format!("the host is not a node of cluster {}", inv.cluster.name))
                .on(node.name)
                .hint("every node must trust the new CA: run `provision apply`, or remove it from the inventory"));
        }
        if let Some(other) = state.and_then(|s| s.rotation.as_deref()).filter(|r| *r != cluster_ca.name()) {
            return Err(Error::refused(unfinished(other))
                .on(node.name)
                .hint(format!("continue it with `{}`", continue_with(other))));
        }
    }
    // A node that the inventory does not list would trust only the old CA.
    let objects = facts.nodes.iter().flatten();
    let unknown: Vec<&str> =
        objects.map(|n| n.name.as_str()).filter(|name| !inv.nodes().iter().any(|n| n.name == *name)).collect();
    if !unknown.is_empty() {
        return Err(Error::refused(format!(
            "nodes of the cluster that are not in the inventory: {}",
            unknown.join(", ")
        ))
        .hint("every node must trust the new CA: add it to the inventory, or run `provision node remove NAME`"));
    }
    Ok(())
}

/// The description of the changes for the confirmation.
fn warning(inv: &Inventory, args: &RotateCa, begun: bool) -> String {
    let does = if begun { "continues to rotate" } else { "starts to rotate" };
    format!(
        "This {does} the {} CA of cluster {}: control planes and kubelets restart one after the other, three times. \
         Run `provision etcd snapshot` first. Existing kubeconfigs stop working at the switch: `--until trust` stops \
         before it.",
        args.ca.name(),
        inv.cluster.name
    )
}

fn print_result(inv: &Inventory, args: &RotateCa, done: &Done, format: Format) {
    for (host, paths) in &done.foreign {
        for path in paths {
            eprintln!("Warning: {host}: {path}: the inventory names no such certificate; the new CA did not sign it");
        }
    }
    let (old, new) = (done.pair.old.hex(), done.pair.new.hex());
    let reached = if done.whole { RotationPhase::Drop } else { args.until };
    if format == Format::Json {
        let report = serde_json::json!({
            "cluster": inv.cluster.name, "ca": args.ca.name(), "reached": reached.word(), "old": old, "new": new,
            "foreign": done.foreign,
        });
        println!("{report:#}");
        return;
    }
    let name = args.ca.name();
    match reached {
        RotationPhase::Trust => println!("every node trusts the new {name} CA and the old one, which still signs"),
        RotationPhase::Switch => {
            println!("the new {name} CA signs, and signed all certificates in use; the old one is still trusted")
        }
        RotationPhase::Drop => println!("the old {name} CA is removed"),
    }
    println!("  old: sha256 {old}\n  new: sha256 {new}");
    if args.ca == ClusterCa::Kubernetes {
        eprintln!("Earlier kubeconfigs are outdated: `provision kubeconfig` fetches a new one.");
        if reached == RotationPhase::Drop {
            eprintln!("Earlier pods trust the old CA too, until they are recreated.");
        }
    }
    if reached == RotationPhase::Drop {
        eprintln!("Earlier backups contain the old CA: run `provision etcd snapshot` now.");
    } else {
        eprintln!("`apply` and `plan` are refused until the same command without --until has completed.");
    }
}
