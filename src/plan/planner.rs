//! Creates the list of all actions that the hosts may need from the inventory, the bundle and the facts. Pure.

mod builder;
mod join;
mod join_order;
mod stages;

use std::collections::{BTreeMap, BTreeSet};

use builder::Builder;
pub use join::HOSTS_MARKER;

use super::adoption::refuse_adoption;
use super::certificates::external::refuse_certificates;
use super::desired::Desired;
use super::input::Input;
use super::network::dns::refuse_dns;
use super::network::pod_cidr::allot;
use super::nodes::spares::refuse_running_spares;
use super::parts::Parts;
use super::protection::{refuse_missing_keys, with_readable_secrets};
use super::serial::refuse_older;
use super::settings::immutable::refuse_immutable;
use super::settings::kept_arguments::{refuse_new_etcd_directory, refuse_other_etcd, with_kept_prefixes};
use super::settings::pull_policy::with_pull_policy;
use super::site::files::site_files;
use super::site::refuse_conflicts;
use super::system::new_runtime;
use super::system::packages::updates;
use super::upgrade::refusals::refuse_upgrade;
use super::upgrade::steps::upgrading;
use crate::bundle::BundleManifest;
use crate::cluster::facts::Facts;
use crate::core::error::Result;
use crate::inventory::Inventory;

/// Every action that the hosts of the inventory may need. Each action comes after those that it depends on.
///
/// Errors: the bundle does not contain a required part (`Invalid`); the upgrade, a changed network setting or a missing
/// certificate forbids the plan (`Refused`).
pub fn desired(inv: &Inventory, bundle: &BundleManifest, facts: &Facts) -> Result<Vec<Desired>> {
    let inv = &*with_kept_prefixes(inv, facts);
    let inv = &*with_pull_policy(inv, facts)?;
    let inv = &*with_readable_secrets(inv, facts);
    refuse_unsafe_changes(inv, bundle, facts)?;

    let input = input(inv, bundle, facts)?;
    let nodes = inv.nodes();
    let mut plan = Builder::new(&input, &nodes);

    stages::prepare_nodes(&mut plan)?;
    stages::prepare_etcd_hosts(&mut plan)?;
    stages::endpoint(&mut plan)?;
    stages::etcd(&mut plan)?;
    stages::dns(&mut plan)?;
    stages::upgrade(&mut plan)?;
    stages::settings(&mut plan)?;
    stages::init_and_join(&mut plan)?;
    stages::label_and_verify_cluster(&mut plan)?;
    stages::addons(&mut plan)?;
    stages::verify_components(&mut plan)?;
    stages::protect(&mut plan)?;

    let steps = plan.finish()?;
    refuse_conflicts(&input, &steps)?;
    Ok(steps)
}

fn refuse_unsafe_changes(inv: &Inventory, bundle: &BundleManifest, facts: &Facts) -> Result<()> {
    inv.require_recipients_file()?;
    refuse_missing_keys(inv, facts)?;
    refuse_immutable(inv, facts)?;
    refuse_new_etcd_directory(inv, facts)?;
    refuse_other_etcd(inv, facts)?;
    refuse_running_spares(inv, facts)?;
    refuse_older(inv, bundle, facts)?;
    refuse_adoption(inv, bundle, facts)?;
    refuse_upgrade(inv, bundle, facts)?;
    refuse_certificates(inv, facts)?;
    refuse_dns(inv, facts)
}

fn input<'a>(inv: &'a Inventory, bundle: &'a BundleManifest, facts: &'a Facts) -> Result<Input<'a>> {
    let parts = Parts::new(inv, bundle);
    let nodes = facts.nodes.require()?;
    let mut input = Input {
        inv,
        facts,
        nodes,
        images: parts.cluster_images()?,
        pod_cidrs: allot(inv, facts)?,
        planes: inv.control_planes(),
        parts,
        upgrading: upgrading(inv, facts, nodes),
        new_runtime: BTreeSet::new(),
        updates: BTreeMap::new(),
        site_files: BTreeMap::new(),
    };

    input.new_runtime = new_runtime(&input)?;
    input.updates = updates(&input)?;
    let files = inv.machines().into_iter().map(|node| Ok((node.name.clone(), site_files(&input, &node)?)));
    input.site_files = files.collect::<Result<_>>()?;
    Ok(input)
}
