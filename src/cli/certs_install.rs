//! `provision certs install`

use std::path::Path;
use std::process::ExitCode;

use chrono::Utc;
use serde_json::json;

use super::apply::print_text;
use super::args::Global;
use super::certs_csr::{refuse_others, refuse_ours};
use super::confirm::{self, Consent};
use super::operation::{carry_out, enter};
use super::survey::{connect, load};
use crate::action::execute::Context;
use crate::cluster::facts::{Facts, HostFacts, gather};
use crate::cluster::kubeadm::{Expired, days_left};
use crate::cluster::state::Membership;
use crate::core::error::{Error, Result};
use crate::engine::Lease;
use crate::inventory::{Inventory, Node};
use crate::ops::pki::{Installed, install};
use crate::ops::renewal::placement;
use crate::plan::{Plan, render};
use crate::report::Format;

const COMMAND: &str = "certs install";

pub(super) async fn run(path: &Path, from: &Path, consent: Consent, global: &Global) -> Result<ExitCode> {
    let inv = load(path)?;
    refuse_ours(&inv)?;
    let chosen: Vec<Node> = inv.nodes().into_iter().filter(|n| from.join(&n.name).is_dir()).collect();
    if chosen.is_empty() {
        return Err(Error::invalid(format!("there is no directory of a node in {}", from.display()))
            .hint("create it with `provision certs csr --out DIR`, and put the certificates next to the requests"));
    }
    let mut lease = Lease::acquire(&inv.cluster.name, COMMAND)?;
    let mut asked = chosen.clone();
    asked.extend(inv.control_planes().into_iter().filter(|n| chosen.iter().all(|c| c.name != n.name)));
    let hosts = connect(&asked, global).await?;
    if consent != Consent::DryRun {
        enter(&mut lease, &inv, &hosts, global).await?;
    }
    let facts = gather(&inv, &hosts, global.concurrency).await?;
    refuse_others(&inv, &facts)?;
    let living = living(&inv, &facts, &chosen)?;
    let (ctx, now) = (Context::for_probes(&hosts, &inv), Utc::now().timestamp());
    let (mut steps, done) = install(&ctx, &chosen, from, now).await?;
    if living {
        let given: Vec<Node> = chosen.iter().filter(|n| is_member(&inv, &facts, n)).cloned().collect();
        steps = placement(&ctx, &given, now, steps).await?;
    }
    let plan = Plan::of(&inv.cluster.name, steps);
    if living || consent == Consent::DryRun {
        print_text(global, &render(&plan, global.verbose));
    }
    match consent {
        Consent::DryRun => return Ok(ExitCode::SUCCESS),
        Consent::Confirmation if living => {
            let question = format!("\nInstall the certificates of cluster {} in these steps?", inv.cluster.name);
            confirm::yes(COMMAND, "restarts control planes", "the steps above", &question)?;
        }
        _ => {}
    }
    carry_out(&plan, COMMAND, &inv, &hosts, None, global).await?;
    print_result(&inv, &done, living, global);
    Ok(ExitCode::SUCCESS)
}

/// Whether the node is in the cluster. This is also true when the API does not answer because certificates expired,
/// even if an interrupted run has already installed new ones.
fn is_member(inv: &Inventory, facts: &Facts, node: &Node) -> bool {
    let is_why = |h: &HostFacts| h.state.renewing || h.expired().iter().any(Expired::stops_the_node);
    match facts.membership(inv, node) {
        Membership::Member => true,
        Membership::Down(_) => inv.control_planes().iter().any(|n| facts.hosts.get(&n.name).is_some_and(is_why)),
        _ => false,
    }
}

/// Whether some of the chosen nodes are members of a running cluster, which then gets the certificates node by node.
///
/// Errors (`Refused`): a control plane is not a member of the cluster.
fn living(inv: &Inventory, facts: &Facts, chosen: &[Node]) -> Result<bool> {
    let member = |n: &Node| is_member(inv, facts, n);
    // All chosen nodes are new. `apply` joins them, and the cluster does not change now.
    if !chosen.iter().any(member) {
        return Ok(false);
    }
    let planes = inv.control_planes();
    match planes.iter().find(|n| !member(n)) {
        None => Ok(true),
        Some(out) => Err(Error::refused("the host is not a member of the cluster, and a running cluster gets new certificates only when all control planes are healthy")
            .on(&out.name)
            .hint("to install certificates on new nodes only, remove the directories of the others from DIR; `provision status` shows more")),
    }
}

fn print_result(inv: &Inventory, done: &[Installed], living: bool, global: &Global) {
    let now = Utc::now().timestamp();
    if global.format == Format::Json {
        let hosts: Vec<_> = done
            .iter()
            .map(|i| json!({ "host": i.host, "certificates": i.certificates, "days_left": days_left(i.first_ends, now) }))
            .collect();
        println!("{:#}", json!({ "cluster": inv.cluster.name, "hosts": hosts, "in_use": living }));
        return;
    }
    for one in done {
        let days = days_left(one.first_ends, now);
        println!(
            "{}: {} certificates match their requests, the first expires in {days} days",
            one.host, one.certificates
        );
    }
    if living {
        println!("the certificates are in use; a kubelet reads its own within 5 minutes");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::state::NodeState;
    use crate::inventory::parse;

    #[test]
    fn control_planes_with_an_interrupted_renewal_are_members_without_an_api() -> Result<()> {
        let text = "[cluster]\nname = \"t\"\nversion = \"1.34.2\"\n[endpoint]\nmode = \"first-node\"\n\
                    [[hosts]]\nname = \"cp1\"\naddress = \"10.0.0.1\"\nrole = \"control-plane\"\n";
        let inv = parse(text).unwrap_or_else(|d| panic!("{d:?}")).inventory;
        let facts = |renewing: bool| {
            let state = NodeState {
                kubelet_conf: true,
                claim: Some("t".into()),
                joined: true,
                renewing,
                ..NodeState::default()
            };
            let host = HostFacts { state, ..HostFacts::default() };
            Facts { hosts: [("cp1".to_owned(), host)].into(), ..Facts::default() }
        };
        assert!(living(&inv, &facts(true), &inv.nodes())?);
        assert!(!living(&inv, &facts(false), &inv.nodes())?, "the API does not answer for another reason");
        Ok(())
    }
}
