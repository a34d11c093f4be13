//! Checks whether one more node may be unavailable: a worker of its pool, or a control plane.

use std::collections::HashSet;
use std::time::Duration;

use tokio::time::Instant;

use super::applications::NodeTurn;
use super::lost_nodes::{SHARED_FOR, remember_serving};
use super::marks::{self, Marks};
use crate::action::execute::context::Context;
use crate::action::{Spec as _, WaitControlPlane};
use crate::cluster::api::{DRA, devices_of_drivers};
use crate::cluster::drain::disturbed::Record;
use crate::cluster::kubeadm::{DISTURBED, NodeObject};
use crate::cluster::state::etcd::space::member_hosts;
use crate::cluster::state::{etcd_probe, health_of_etcd, node_objects, nodes_probe};
use crate::core::error::{Error, Kind, Result};
use crate::core::wait::Wait;
use crate::inventory::{CniPlugin, Inventory, Node};

/// How long a control plane may need to restart a component by itself.
const RECOVERY: Duration = Duration::from_secs(60);

/// Cordons a node for its upgrade, unless its pool would have too few workers then. This is checked again here, because
/// workers may have failed since the plan was created.
pub(crate) async fn cordon(turn: NodeTurn<'_>, version: &str) -> Result<()> {
    let NodeTurn { ctx, through, node, .. } = turn;
    let arrived = Instant::now();
    let mut record = turn.measure().await?;
    let api = ctx.api(through)?;
    let of_drivers = ctx.patiently().until(|| devices_of_drivers(api, node)).await?;

    let mut last_list = ctx.cordoning.lock().await;
    // The nodes of a wave arrive together, and share a list that was requested after their arrival.
    let shared = last_list.take().filter(|(requested, _)| *requested > arrived && requested.elapsed() < SHARED_FOR);
    let (requested, mut objects) = match shared {
        Some(shared) => shared,
        None => (Instant::now(), list(ctx, through, node).await?),
    };
    may_go(ctx, &objects, node)?;
    remember_serving(ctx, &objects);

    // A node that is not Ready serves nothing, and its turn may be the repair.
    if objects.iter().any(|object| object.name == node && object.ready) {
        turn.wait_for_earlier_turns(&objects).await?;
    }
    // The pods of a skipped node may not return in this run.
    for object in objects.iter().filter(|object| !ctx.inventory.skips(&object.name)) {
        record.include(Record::of(object)?, object.name == node);
    }

    // A node that is not Ready reports the devices that it once had.
    for own in objects.iter().filter(|object| object.name == node && object.ready) {
        record.include(Record::of_devices(&own.devices, ""), true);
        record.include(Record::of_devices(&of_drivers, DRA), true);
    }

    let change = |marks: &mut Marks| {
        marks.cordon(version);
        marks.record_applications(&record);
    };
    marks::edit(ctx, through, node, &format!("cordon {node} for {version}"), &change).await?;

    for object in objects.iter_mut().filter(|object| object.name == node) {
        object.unschedulable = true;
        object.marks.insert(DISTURBED.to_owned(), record.text());
    }
    ctx.turns().records.insert(node.to_owned(), record);
    *last_list = Some((requested, objects));
    Ok(())
}

pub(super) async fn list(ctx: &Context, through: &str, node: &str) -> Result<Vec<NodeObject>> {
    let read = || async move { node_objects(&ctx.probe(through, nodes_probe()).await?) };
    ctx.patiently().until(read).await.map_err(|cause| match cause.kind() {
        Kind::Failed => Error::failed(format!("{node} is not cordoned: failed to list the other nodes"))
            .on(through)
            .source(cause)
            .hint("run the same command again when `provision status` shows that the API answers: it continues here"),
        _ => cause,
    })
}

fn may_go(ctx: &Context, objects: &[NodeObject], node: &str) -> Result<()> {
    if let Some(other) = other_plane_away(&ctx.inventory, objects, node) {
        return Err(Error::refused(format!("{node} is not drained: the control plane {other} is not Ready"))
            .on(node)
            .hint(format!("repair {other} first, then run the same command again: it continues here")));
    }
    if let Some(away) = missing(&ctx.inventory, objects, node) {
        return Err(Error::failed(format!("{node} is not cordoned: its pool lacks {away} already"))
            .hint("repair or uncordon these nodes, then run the same command again; upgrade.max_unavailable allows no more, so the change pauses here")
            .hint("to continue without a worker, set `maintenance` for its host, or pass --skip-unreachable"));
    }
    Ok(())
}

/// Another control plane that is not Ready. Without a CNI plugin of `provision` nodes may not
/// be Ready yet, so it is `None`.
fn other_plane_away(inv: &Inventory, objects: &[NodeObject], node: &str) -> Option<String> {
    let planes: HashSet<String> = inv.control_planes().into_iter().map(|n| n.name).collect();
    if !planes.contains(node) || inv.cni.plugin == CniPlugin::None {
        return None;
    }
    objects.iter().find(|o| !o.ready && o.name != node && planes.contains(&o.name)).map(|o| o.name.clone())
}

/// The unavailable workers of the node's pool, if no further one may be unavailable. A node that is
/// unavailable itself is always allowed.
fn missing(inv: &Inventory, objects: &[NodeObject], node: &str) -> Option<String> {
    let host = inv.hosts.iter().find(|h| h.name == node && !h.role.is_control_plane())?;
    let mates = inv.hosts.iter().filter(|h| h.pool == host.pool && !h.role.is_control_plane());
    let mates: HashSet<&str> = mates.map(|h| h.name.as_str()).collect();
    let pool: Vec<&NodeObject> = objects.iter().filter(|o| mates.contains(o.name.as_str())).collect();
    let away = pool.iter().filter(|o| !o.ready || o.unschedulable).map(|o| o.name.as_str());
    let (skipped, away): (Vec<&str>, Vec<&str>) = away.partition(|name| inv.skips(name) || inv.is_outside(name));
    let most = inv.max_unavailable(host.pool.as_deref()).of(pool.len()).saturating_sub(skipped.len()).max(1);
    let full = away.len() >= most && !away.contains(&node);
    full.then(|| away.join(", "))
}

/// Checks that the other control planes and the other members of etcd are healthy before `host` restarts. The state of
/// `host` itself does not count: the change may repair it.
///
/// Errors: `Refused` when one of them is not healthy.
pub(crate) async fn others_are_healthy(ctx: &Context, host: &str) -> Result<()> {
    let planes = ctx.inventory.control_planes();
    if planes.len() > 1 && planes.iter().any(|n| n.name == host) {
        let objects = node_list(ctx).await?;
        for plane in planes.iter().filter(|n| n.name != host && objects.iter().any(|o| o.name == n.name)) {
            if !becomes_healthy(ctx, &WaitControlPlane::of(plane, 0)).await? {
                return Err(not_restarted(host, &format!("the control plane on {} is not healthy", plane.name)));
            }
        }
    }
    why_etcd_needs(ctx, host).await?.map_or(Ok(()), |why| Err(not_restarted(host, &why)))
}

pub(crate) fn not_restarted(host: &str, why: &str) -> Error {
    Error::refused(format!("nothing was restarted on {host}: {why}"))
        .on(host)
        .hint("repair it first (see `provision status`), then run the same command again: it continues here")
}

/// Why etcd cannot spare the member on `host`, which is a static pod or a unit. `None` when all other members are
/// healthy, and for a host that has no member or the only one.
pub(crate) async fn why_etcd_needs(ctx: &Context, host: &str) -> Result<Option<String>> {
    let members = member_hosts(&ctx.inventory);
    let Some(own) = members.iter().find(|n| n.name == host).filter(|_| members.len() > 1) else { return Ok(None) };
    let own = std::net::SocketAddr::new(own.address, 2379).to_string();
    let mut planes = ctx.inventory.control_planes();
    planes.retain(|plane| ctx.hosts.contains_key(&plane.name));
    planes.sort_by_key(|plane| plane.name == host);
    for plane in planes {
        if let Ok(all) = health_of_etcd(&ctx.probe(&plane.name, etcd_probe()).await?) {
            let unhealthy = all.iter().find(|member| !member.healthy && !member.endpoint.ends_with(&own));
            return Ok(unhealthy.map(|member| format!("etcd's member {} is not healthy", member.endpoint)));
        }
    }
    Ok(Some("etcd does not answer on any control plane".into()))
}

/// The nodes, from the first control plane that lists them.
///
/// Errors (`Unreachable`): none does.
pub(crate) async fn node_list(ctx: &Context) -> Result<Vec<NodeObject>> {
    for plane in ctx.inventory.control_planes() {
        if let Ok(objects) = node_objects(&ctx.probe(&plane.name, nodes_probe()).await?) {
            return Ok(objects);
        }
    }
    Err(Error::unreachable("the API does not answer on any control plane"))
}

/// Whether the API server, the controller manager and the scheduler of a control plane are healthy now.
pub(crate) async fn is_healthy(ctx: &Context, plane: &Node) -> Result<bool> {
    let health = WaitControlPlane::of(plane, 0);
    Ok(health.satisfied(&ctx.host(&plane.name)?.probe(&health.probes()).await?))
}

/// Whether another control plane is healthy now or soon. Some seconds after its API server has restarted, its scheduler or
/// controller manager may lose its lease and restart too.
pub(crate) async fn becomes_healthy(ctx: &Context, health: &WaitControlPlane) -> Result<bool> {
    let mut wait = Wait::up_to(RECOVERY).every(RECOVERY / 20);
    while !health.satisfied(&ctx.host(&health.node)?.probe(&health.probes()).await?) {
        if !wait.continues(format!("{} is not healthy", health.node)).await {
            return Ok(false);
        }
    }
    Ok(true)
}
