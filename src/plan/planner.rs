//! Creates the list of all actions that the hosts may need from the inventory, the bundle and the facts. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::absent::after_restore;
use super::addon_steps::addon_steps;
use super::backup_steps::snapshots;
use super::certificates::{place, refuse_certificates};
use super::cluster_steps::{cluster_steps, joins_as_voter};
use super::desired::{Desired, HostSteps, When};
use super::dns_steps::{corefile_step, first_corefile, refuse_dns, resolv_conf, with_resolv_conf};
use super::endpoint_steps::{after_init, in_waves};
use super::etcd_steps::etcd_steps;
use super::etcd_takeover::takeover_steps;
use super::firewall_steps::in_turn;
use super::host_steps::{before_join, etcd_alone, new_runtime};
use super::immutable::refuse_immutable;
use super::input::{Input, Joined, ignored_checks};
use super::kept_arguments::{refuse_new_etcd_directory, refuse_other_etcd, with_kept_prefixes};
use super::kubeadm_addon_steps::repair_steps;
use super::metrics_steps::node_metrics;
use super::model::StepId;
use super::network_steps::cni;
use super::parts::Parts;
use super::pod_cidr::allot;
use super::registry_steps::registry;
use super::serial::refuse_older;
use super::settings_steps::{component_files, keep_settings, settings_steps};
use super::site_files::site_files;
use super::site_steps::{hooks, refuse_conflicts};
use super::spares::refuse_running_spares;
use super::upgrade::refusals::refuse_upgrade;
use super::upgrade::steps::{upgrade_steps, upgrading, worker_waves};
use crate::action;
use crate::action::Action;
use crate::bundle::BundleManifest;
use crate::cluster::facts::Facts;
use crate::cluster::kubeadm::{init_documents, join_document};
use crate::cluster::state::Membership;
use crate::core::error::{Error, Result};
use crate::core::escape::plain_word;
use crate::core::{JOINED_FILE, PhaseId};
use crate::inventory::{EndpointMode, EtcdMode, HookTime, Inventory, Node, Role};

/// The preflight checks of `kubeadm join` that fail because of the files that [`place`] installs before it.
const PLACED_BEFORE_JOIN: [&str; 2] =
    ["FileAvailable--etc-kubernetes-kubelet.conf", "FileAvailable--etc-kubernetes-pki-ca.crt"];

/// The marker of provision's block in /etc/hosts.
pub const HOSTS_MARKER: &str = "provision api endpoint";

/// Every action that the hosts of the inventory may need. Each action comes after those that it depends on.
///
/// Errors: the bundle does not contain a required part (`Invalid`); the upgrade, a changed network setting or a missing
/// certificate forbids the plan (`Refused`).
pub fn desired(inv: &Inventory, bundle: &BundleManifest, facts: &Facts) -> Result<Vec<Desired>> {
    let inv = &*with_kept_prefixes(inv, facts);
    refuse_immutable(inv, facts)?;
    refuse_new_etcd_directory(inv, facts)?;
    refuse_other_etcd(inv, facts)?;
    refuse_running_spares(inv, facts)?;
    refuse_older(inv, bundle, facts)?;
    super::adoption::refuse_adoption(inv, bundle, facts)?;
    refuse_upgrade(inv, bundle, facts)?;
    refuse_certificates(inv, facts)?;
    refuse_dns(inv, facts)?;
    let input = input(inv, bundle, facts)?;
    let (nodes, routed) = (inv.nodes(), inv.all_nodes());
    let dedicated: Vec<Node> = inv.etcd_nodes().into_iter().filter(|n| n.role == Role::Etcd).collect();
    let mut hosts: Vec<HostSteps<'_>> = Vec::new();
    for node in &nodes {
        let mut steps = HostSteps::new(&node.name);
        before_join(&input, node, &mut steps)?;
        component_files(inv, node, &mut steps)?;
        resolv_conf(&input, node, &mut steps);
        keep_settings(&input, node, &mut steps)?;
        after_restore(&input, node, &mut steps);
        cni(&input, &routed, node, &mut steps)?;
        registry(&input, node, &mut steps)?;
        super::host_steps::images(&input, node, &mut steps)?;
        hosts.push(steps);
    }
    let alone: Vec<HostSteps<'_>> = dedicated.iter().map(|node| etcd_alone(&input, node)).collect::<Result<_>>()?;
    // No host runs kubeadm before all hosts have their images and the external etcd of the inventory is ready.
    let mut barrier: Vec<StepId> = hosts.iter().chain(&alone).filter_map(HostSteps::last_id).collect();
    let prepared = barrier.len();
    let waves: Vec<Vec<String>> = worker_waves(inv, input.nodes).into_iter().map(|wave| wave.nodes).collect();
    let endpoint = in_waves(&input, &waves, &barrier)?;
    barrier.extend(endpoint.iter().map(|d| d.id.clone()));
    let etcd = takeover_steps(&input, &barrier)?.map_or_else(|| etcd_steps(&input, &barrier), Ok)?;
    barrier.extend(etcd.last().map(|d| d.id.clone()));
    let mut dns = repair_steps(&input, &barrier)?;
    barrier.extend(dns.last().map(|d| d.id.clone()));
    if let Some(corefile) = corefile_step(&input, &barrier) {
        barrier.push(corefile.id.clone());
        dns.push(corefile);
    }
    let member = |n: &Node| facts.membership(inv, n) == Membership::Member;
    let control_planes = &input.planes;
    let Some(first) = control_planes.iter().find(|n| member(n)).or(control_planes.first()) else {
        return Err(Error::invalid("the inventory has no control plane"));
    };
    let api_host = facts.api_host.clone().unwrap_or_else(|| first.name.clone());
    let mut upgrades = upgrade_steps(&input, &api_host, &barrier)?;
    let before: Vec<StepId> = barrier.iter().cloned().chain(upgrades.last().map(|d| d.id.clone())).collect();
    upgrades.extend(settings_steps(&input, &api_host, &before)?);
    // A joining host gets the new version, so it must join after all members are upgraded.
    let upgraded = upgrades.last().map(|d| d.id.clone());
    // A new cluster serves nothing, so a host that joins it does not wait until the others are prepared.
    let before_joins = if member(first) { &barrier[..] } else { &barrier[prepared..] };
    let joined = join_all(&input, first, &nodes, &mut hosts, before_joins, upgraded.clone())?;
    let lasts: Vec<StepId> = hosts.iter().filter_map(HostSteps::last_id).chain(upgraded).collect();
    let mut host_ids: BTreeMap<&str, Vec<StepId>> =
        nodes.iter().zip(&hosts).map(|(n, h)| (n.name.as_str(), h.ids())).collect();
    for step in dns.iter().chain(&upgrades) {
        host_ids.entry(&step.host).or_default().push(step.id.clone());
    }
    let cluster = cluster_steps(&input, &api_host, &first.name, &joined, &lasts, &host_ids);
    // Pods may require the labels. The tests of the cluster do not wait for addons, which may fail for other reasons.
    let labels = cluster.iter().filter(|d| d.phase == PhaseId::Label).map(|d| d.id.clone());
    let addons = addon_steps(&input, &api_host, &lasts.iter().cloned().chain(labels).collect::<Vec<_>>())?;
    let mut all: Vec<Desired> = hosts
        .into_iter()
        .chain(alone)
        .flat_map(HostSteps::into_steps)
        .chain(endpoint)
        .chain(etcd)
        .chain(dns)
        .chain(upgrades)
        .chain(super::check_steps::with_checks(inv, &api_host, [cluster, addons].concat()))
        .collect();
    refuse_conflicts(&input, &all)?;
    in_order(&mut all, inv, first, &nodes);
    Ok(all)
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
    input.updates = super::package_steps::updates(&input)?;
    let files = inv.machines().into_iter().map(|node| Ok((node.name.clone(), site_files(&input, &node)?)));
    input.site_files = files.collect::<Result<_>>()?;
    Ok(input)
}

/// Adds the steps with which every host joins: first the control plane that runs init or is already a member, then the
/// other control planes one after the other, then the workers. All of them come after `barrier` and `upgraded`. In a new
/// cluster whose nodes balance only to API servers that are ready, the workers join beside the third control plane.
fn join_all<'a>(
    input: &Input<'_>,
    first: &Node,
    nodes: &'a [Node],
    hosts: &mut [HostSteps<'_>],
    barrier: &[StepId],
    upgraded: Option<StepId>,
) -> Result<BTreeMap<&'a str, Joined>> {
    let member = |n: &Node| input.facts.membership(input.inv, n) == Membership::Member;
    let control_planes = &input.planes;
    let exists = control_planes.iter().any(member);
    let mut joined: BTreeMap<&str, Joined> = BTreeMap::new();
    let mut previous: Vec<StepId> = barrier.iter().cloned().chain(upgraded.clone()).collect();
    let mut before_workers: Option<Vec<StepId>> = None;
    let mut order: Vec<&Node> = vec![first];
    order.extend(control_planes.iter().filter(|n| n.name != first.name));
    let workers = input.inv.workers();
    order.extend(workers.iter());
    let places: BTreeMap<&str, usize> = nodes.iter().enumerate().map(|(at, n)| (n.name.as_str(), at)).collect();
    for node in order {
        let Some(at) = places.get(node.name.as_str()).copied() else { continue };
        let Some(steps) = hosts.get_mut(at) else { continue };
        let join_hosts: Vec<String> = std::iter::once(first)
            .chain(control_planes)
            .filter(|n| n.name != node.name && (member(n) || joined.contains_key(n.name.as_str())))
            .map(|n| n.name.clone())
            .fold(Vec::new(), |mut all, name| {
                if !all.contains(&name) {
                    all.push(name);
                }
                all
            });
        let init = !exists && node.name == first.name;
        let phase = match (init, node.role.is_control_plane()) {
            (true, _) => PhaseId::Init,
            (_, true) => PhaseId::JoinControlPlane,
            _ => PhaseId::JoinWorker,
        };
        let needs = before_workers.as_ref().filter(|_| phase == PhaseId::JoinWorker).unwrap_or(&previous);
        let made = join(input, node, steps, phase, join_hosts, needs)?;
        snapshots(input, node, phase, upgraded.clone(), steps)?;
        node_metrics(input, node, phase, steps)?;
        if node.role.is_control_plane() {
            if init {
                // The others depend on the barrier through the init.
                previous.clear();
                // The rollout of CoreDNS needs the API, which only the join of a voter interrupts.
                previous.extend(first_corefile(input, steps).filter(|_| joins_as_voter(input.inv)));
            }
            previous.push(made.marker.clone());
            // etcd may have no leader while its second member joins.
            if !exists && joined.len() == 1 && input.inv.endpoint.mode == EndpointMode::Haproxy {
                before_workers = Some(previous.clone());
            }
        }
        joined.insert(&nodes[at].name, made);
    }
    Ok(joined)
}

/// Sorts by phase. Three phases have an order of hosts: control planes join in the order of the inventory after `first`,
/// the hosts of the registry get its CA in the order of `[registry] hosts`, before other hosts trust it, and firewall
/// rules change in the order of [`in_turn`].
fn in_order(all: &mut [Desired], inv: &Inventory, first: &Node, nodes: &[Node]) {
    let turn: BTreeMap<String, usize> = std::iter::once(first.name.clone())
        .chain(nodes.iter().map(|n| n.name.clone()))
        .enumerate()
        .fold(BTreeMap::new(), |mut map, (at, name)| {
            map.entry(name).or_insert(at);
            map
        });
    let rules = in_turn(inv);
    let place = |d: &Desired| match d.phase {
        PhaseId::Firewall => rules.iter().position(|host| *host == d.host).or(Some(usize::MAX)),
        PhaseId::JoinControlPlane => turn.get(&d.host).copied(),
        PhaseId::Registry if matches!(d.action, Action::RegistryTrust(_)) => Some(usize::MAX),
        PhaseId::Registry => inv.registry.hosts.iter().position(|host| *host == d.host),
        _ => None,
    };
    all.sort_by_key(|d| (d.phase, place(d)));
}

fn join(
    input: &Input<'_>,
    node: &Node,
    steps: &mut HostSteps<'_>,
    phase: PhaseId,
    join_hosts: Vec<String>,
    previous: &[StepId],
) -> Result<Joined> {
    let inv = input.inv;
    let control_plane = node.role.is_control_plane();
    let init = phase == PhaseId::Init;
    let membership = input.facts.membership(inv, node);
    let local_balancer = inv.endpoint.mode.is_on_every_node();
    let endpoint = inv.api_endpoint();
    let step_id = StepId::new(phase, &node.name, "kubeadm");
    // Only a cluster with a local load balancer writes this name into /etc/hosts, so only there an invalid name is an
    // error.
    let endpoint_name = if local_balancer { plain_word(&endpoint.host)? } else { "" };
    let hosts_block = |to: &[String]| {
        Action::WriteBlock(action::WriteBlock {
            path: "/etc/hosts".into(),
            marker: HOSTS_MARKER.into(),
            lines: to.iter().map(|to| format!("{to} {endpoint_name}")).collect(),
        })
    };
    let mark = |steps: &mut HostSteps<'_>| mark_joined(input, node, phase, steps);
    let own_endpoint =
        (|| hosts_block(&["127.0.0.1".into()]), "the name of the API endpoint must resolve to this host");
    if membership == Membership::Member {
        // kubeadm never runs again on a member, whatever else differs there.
        if local_balancer {
            steps.add(phase, "endpoint", own_endpoint.0(), own_endpoint.1);
        }
        return Ok(Joined { marker: mark(steps), step: step_id });
    }
    let running = input.facts.hosts.get(&node.name).is_some_and(|h| h.state.running.is_some());
    if let Membership::Partial(why) = &membership
        && !running
    {
        let keeps = inv.etcd.site_paths(control_plane);
        let clear = Action::ResetPartial(action::ResetPartial { node: node.name.clone(), control_plane, keeps });
        let reason = format!("an earlier {} did not finish: {why}", if init { "init" } else { "join" });
        steps.add(phase, "clear", clear, reason);
        steps.after(previous.iter().cloned());
    }
    let mut bootstrap = None;
    // The API server of a joining host accepts connections, and answers none until its member of etcd has joined.
    let avoids_own = control_plane && !init && inv.endpoint.mode == EndpointMode::Local;
    if local_balancer && !init {
        let block = |address: String| hosts_block(&["127.0.0.1".into(), address][usize::from(avoids_own)..]);
        bootstrap = through_join_host(inv, phase, &step_id, join_hosts.first(), block, steps);
    } else if local_balancer {
        steps.add(phase, "endpoint", own_endpoint.0(), own_endpoint.1);
    }
    place(inv, node, phase, &StepId::new(phase, &node.name, "clear"), previous, steps)?;
    hooks((inv, node, phase), HookTime::BeforeJoin, (std::slice::from_ref(&step_id), previous), steps);
    let action = kubeadm_action(input, node, init, join_hosts)?;
    let reason = match &membership {
        Membership::Partial(why) if running => format!("{why}; provision waits until it ends"),
        Membership::Partial(_) => "an earlier attempt did not finish".into(),
        _ if init => "the cluster does not exist yet".into(),
        _ => "the host is not in the cluster yet".into(),
    };
    let step = steps.add(phase, "kubeadm", action, reason);
    steps.after(previous.iter().cloned());
    if init {
        after_init(input, node, &step, steps)?;
    }
    if let Some(bootstrap) = bootstrap {
        steps.add(phase, "endpoint", own_endpoint.0(), own_endpoint.1);
        steps.when(When::DriftOrWith(vec![bootstrap]));
    }
    let marker = mark(steps);
    Ok(Joined { step, marker })
}

/// Adds the record of the join. The hooks after the join come first, so that the next run repeats one that failed.
fn mark_joined(input: &Input<'_>, node: &Node, phase: PhaseId, steps: &mut HostSteps<'_>) -> StepId {
    let inv = input.inv;
    let with = ["kubeadm", "joined"].map(|what| StepId::new(phase, &node.name, what));
    let joins_plane = phase == PhaseId::JoinControlPlane && !super::adoption::adopts(input.facts, node);
    if joins_plane && inv.endpoint.mode == EndpointMode::Local && !inv.kubeadm.skips_kube_proxy() {
        let restart = Action::RestartPods(action::RestartPods { components: vec!["kube-proxy".into()] });
        steps.add(
            phase,
            "kube-proxy",
            restart,
            "it keeps the /etc/hosts of its start, which named another control plane",
        );
        steps.when(When::AlwaysWith(with.to_vec()));
    }
    hooks((inv, node, phase), HookTime::AfterJoin, (&with, &[]), steps);
    let content = format!("{}\n", inv.cluster.name);
    let action = Action::WriteFile(action::WriteFile { path: JOINED_FILE.into(), content, mode: 0o644 });
    steps.add(phase, "joined", action, "records that the host has joined the cluster")
}

/// A joining host reaches the API through the load balancer of a control plane until its own kubelet runs one. Returns
/// the id of the step that sets this up. `block` returns the block in /etc/hosts for the address of that control plane.
fn through_join_host(
    inv: &Inventory,
    phase: PhaseId,
    step_id: &StepId,
    join_host: Option<&String>,
    block: impl Fn(String) -> Action,
    steps: &mut HostSteps<'_>,
) -> Option<StepId> {
    let join_host = inv.hosts.iter().find(|h| Some(&h.name) == join_host)?;
    // 127.0.0.1 comes first because kube-proxy keeps the hosts file that it was started with, and would use this control
    // plane as long as it runs. Until the local load balancer runs, 127.0.0.1 refuses connections and clients use the
    // second address.
    let action = block(join_host.address.to_string());
    let why = format!("the host reaches {} through {} while it joins", inv.api_endpoint().host, join_host.name);
    let id = steps.add(phase, "endpoint-bootstrap", action, why);
    steps.when(When::OnlyWith(vec![step_id.clone()]));
    Some(id)
}

/// The `kubeadm init` or `kubeadm join` of a host. It joins through one of `join_hosts`.
fn kubeadm_action(input: &Input<'_>, node: &Node, init: bool, join_hosts: Vec<String>) -> Result<Action> {
    let inv = input.inv;
    let control_plane = node.role.is_control_plane();
    let stacked = inv.etcd.mode == EtcdMode::Stacked;
    let common = (node.name.clone(), inv.cluster.name.clone());
    let placed: &[&str] = if inv.certificates.is_external() && !init { &PLACED_BEFORE_JOIN } else { &[] };
    let ignore_preflight_errors = ignored_checks(&inv.kubeadm.ignore_preflight_errors, placed);
    Ok(if init {
        Action::KubeadmInit(action::KubeadmInit {
            node: common.0,
            cluster: common.1,
            stacked,
            config: init_documents(&with_resolv_conf(input, node), node, &input.images)?,
            skip_phases: inv.kubeadm.skip_phases.clone(),
            ignore_preflight_errors,
        })
    } else {
        Action::KubeadmJoin(action::KubeadmJoin {
            node: common.0,
            cluster: common.1,
            stacked,
            control_plane,
            config: join_document(&with_resolv_conf(input, node), node, control_plane)?,
            ignore_preflight_errors,
            // `preflight` is the only one of these phases that join has. The addon phases belong to init.
            skip_phases: inv.kubeadm.skip_phases.iter().filter(|p| *p == "preflight").cloned().collect(),
            join_hosts,
        })
    })
}
