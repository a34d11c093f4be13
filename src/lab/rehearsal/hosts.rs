//! The hosts of a lab. Each has the role, the pool, the labels and the taints of one host of the site.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::decisions::OWN_HOSTS;
use super::draft::Draft;
use crate::inventory::{Host, Inventory, Role};

/// A drain needs a second worker for the pods.
const UNTAINTED_WORKERS: usize = 2;

/// The indices of the site's control planes.
pub(super) fn control_planes(site: &Inventory) -> Vec<usize> {
    site.hosts.iter().enumerate().filter(|(_, host)| host.role.is_control_plane()).map(|(index, _)| index).collect()
}

/// The indices of the site's workers in the order in which the lab copies them: two without taints, then one of each
/// further pool, then the others.
pub(super) fn workers(site: &Inventory) -> Vec<usize> {
    let mut counts: BTreeMap<&Option<String>, usize> = BTreeMap::new();
    let mut ranked = Vec::new();
    for (index, host) in site.hosts.iter().enumerate().filter(|(_, host)| host.role.is_worker()) {
        let rank_in_pool = counts.entry(&host.pool).or_default();
        ranked.push((*rank_in_pool, index));
        *rank_in_pool += 1;
    }
    ranked.sort_unstable();

    let all = ranked.into_iter().map(|(_, index)| index);
    let untainted = all.clone().filter(|index| !has_taints(site, &site.hosts[*index]));
    let first: Vec<usize> = untainted.take(UNTAINTED_WORKERS).collect();
    first.iter().copied().chain(all.filter(|index| !first.contains(index))).collect()
}

fn has_taints(site: &Inventory, host: &Host) -> bool {
    let pool = host.pool.as_ref().and_then(|pool| site.pools.get(pool));
    !host.taints.is_empty() || pool.is_some_and(|pool| !pool.taints.is_empty())
}

/// Replaces the hosts of the site by the nodes of the lab.
pub(super) fn replace_hosts(draft: &mut Draft<'_>) {
    let (site, target) = (&draft.site.inventory, draft.target);
    let allowed = draft.items("hosts");
    let mut control_planes = control_planes(site).into_iter().cycle();
    let mut workers = workers(site).into_iter().cycle();

    let mut hosts = Vec::new();
    for node in &target.made.nodes {
        let model = if node.role == "worker" { workers.next() } else { control_planes.next() };
        let mut host = model.and_then(|index| allowed.get(index)?.as_object().cloned()).unwrap_or_default();
        host.entry("role").or_insert_with(|| json!(node.role));
        if target.options.workers == 0 {
            host.insert("role".into(), json!(Role::Both));
        }

        host.insert("name".into(), json!(node.name));
        host.insert("address".into(), json!(node.address));
        if !node.host_key.is_empty() {
            host.insert("host_key".into(), json!(node.host_key));
        }
        hosts.push(Value::Object(host));
    }

    let mut reason = format!("{OWN_HOSTS}, {} in place of {}", hosts.len(), site.hosts.len());
    if target.options.workers == 0 {
        reason += ", and its control planes run the workloads";
    }
    let is_used = |pool: &&str| hosts.iter().any(|host| host["pool"] == *pool);
    let unused: Vec<&str> = site.pools.keys().map(String::as_str).filter(|pool| !is_used(pool)).collect();
    if !unused.is_empty() {
        reason += &format!("; these pools have none: {}", unused.join(", "));
    }
    draft.set("hosts", hosts, &reason);
}
