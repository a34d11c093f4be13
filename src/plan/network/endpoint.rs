//! The static pods of the API endpoint: haproxy, keepalived and kube-vip. Pure.

use std::collections::BTreeMap;

use crate::action::{Action, RemoveFile, ReplaceEndpointPod, StandbyPod, WriteFile};
use crate::cluster::state::files::template;
use crate::cluster::state::{Membership, SiteBalancer};
use crate::core::PhaseId;
use crate::core::error::{Error, Result};
use crate::core::node_paths::MANIFEST_DIR;
use crate::inventory::{EndpointMode, Inventory, Node};
use crate::plan::desired::{Desired, HostSteps, When};
use crate::plan::input::Input;
use crate::plan::model::StepId;

/// A pod, with the reasons for its configuration and for its manifest.
type Pod = (ReplaceEndpointPod, &'static str, &'static str);

fn is_member(input: &Input<'_>, node: &Node) -> bool {
    input.facts.membership(input.inv, node) == Membership::Member
}

fn site_balancer<'a>(input: &Input<'a>, node: &Node) -> Option<&'a SiteBalancer> {
    input.facts.hosts.get(&node.name)?.site_balancer(input.inv, node)
}

/// The reason why haproxy replaces the balancer of another tool although that lists the control planes.
///
/// A new kubelet starts the containers of a static pod again before it stops the old ones. A balancer that does not share
/// its port then fails for a while, and kube-proxy misses the pods that the drain of the next node moves.
fn replaced_anyway(input: &Input<'_>, node: &Node) -> Option<&'static str> {
    let upgrade = "the restart of its balancer by a new kubelet would cut the node off from the API";
    let asked = input.inv.endpoint.replace_balancers.then_some("endpoint.replace_balancers is set");
    asked.or(input.upgrading.contains(&node.name).then_some(upgrade))
}

/// Whether the site runs a haproxy beside this balancer, with the manifest that provision would write.
fn has_other_haproxy(input: &Input<'_>, node: &Node, theirs: &SiteBalancer) -> bool {
    let exists = input.facts.hosts.get(&node.name).is_some_and(|host| host.unmanaged.has_site_haproxy);
    exists && !theirs.manifest.ends_with("/haproxy.yaml")
}

/// Whether the balancer of another tool stays. An interrupted replacement has left a second manifest beside it.
fn keeps(input: &Input<'_>, node: &Node, theirs: &SiteBalancer) -> bool {
    let ours = format!("{MANIFEST_DIR}/haproxy.yaml");
    let mut pods = input.facts.hosts.get(&node.name).into_iter().flat_map(|host| &host.unmanaged.pods);
    let has_begun =
        theirs.manifest != ours && pods.any(|(path, _)| *path == ours) && !has_other_haproxy(input, node, theirs);
    is_member(input, node) && !has_begun && replaced_anyway(input, node).is_none() && theirs.serves(&input.planes)
}

/// The inventory with the interface of this control plane for the virtual address: the named one, or that of its address.
fn with_interface(input: &Input<'_>, node: &Node) -> Result<Inventory> {
    let named = input.inv.endpoint_interface(&node.name);
    let found = input.facts.hosts.get(&node.name).and_then(|host| host.interface_of.get(&node.address.to_string()));
    let interface = named.or(found).ok_or_else(|| {
        Error::refused(format!(
            "no interface has the address {}, so none is known for the virtual address",
            node.address
        ))
        .on(&node.name)
        .hint("set endpoint.interface, or endpoint_interface of this host")
    })?;
    let mut inv = input.inv.clone();
    inv.endpoint.interface = Some(interface.clone());
    Ok(inv)
}

/// The pods of a node. With `init`, they are those that run during `kubeadm init`.
fn pods(input: &Input<'_>, node: &Node, init: bool) -> Result<Vec<Pod>> {
    let inv = input.inv;
    let image = |own: &Option<String>, name: &str| {
        own.clone().map_or_else(|| input.parts.image_named(name).map(str::to_owned), Ok)
    };
    let pod = |name: &str, content: String, config: Option<WriteFile>| ReplaceEndpointPod {
        name: name.into(),
        manifest: WriteFile { path: format!("{MANIFEST_DIR}/{name}.yaml"), content, mode: 0o600 },
        config,
        standby: None,
        replaces: None,
        timeout_s: inv.upgrade.gate_timeout_s,
    };
    let haproxy = |why: &'static str| -> Result<Pod> {
        let (content, image) =
            (template::haproxy_cfg(inv, &input.planes, node)?, image(&inv.endpoint.image, "haproxy")?);
        let standby =
            StandbyPod { manifest: template::haproxy_standby(&content, &image)?, port: inv.api_endpoint().port };
        let manifest = template::haproxy_pod(inv, &content, &image)?;
        let config = WriteFile { path: "/etc/provision/haproxy.cfg".into(), content, mode: 0o644 };
        let pod = ReplaceEndpointPod { standby: Some(standby), ..pod("haproxy", manifest, Some(config)) };
        Ok((pod, "backends of the load balancer for the API", why))
    };
    let control_plane = node.role.is_control_plane();
    Ok(match inv.endpoint.mode {
        EndpointMode::Haproxy => vec![haproxy("load balancer for the API on this host")?],
        EndpointMode::Local if !control_plane => match site_balancer(input, node) {
            Some(theirs) if keeps(input, node, theirs) => Vec::new(),
            Some(theirs) if has_other_haproxy(input, node, theirs) => {
                let message =
                    format!("the balancer of the API needs {MANIFEST_DIR}/haproxy.yaml, which is a pod of the site");
                return Err(Error::refused(format!("{message}; nothing was changed"))
                    .on(&node.name)
                    .hint("rename that file and its pod"));
            }
            Some(theirs) => {
                let stale = "the balancer of this host does not list the control planes of the inventory";
                let (pod, of_config, why) = haproxy(replaced_anyway(input, node).unwrap_or(stale))?;
                vec![(ReplaceEndpointPod { replaces: Some(theirs.manifest.clone()), ..pod }, of_config, why)]
            }
            None => vec![haproxy("load balancer for the API on this host")?],
        },
        EndpointMode::KeepalivedHaproxy if control_plane => {
            let own = with_interface(input, node)?;
            let content = template::keepalived_conf(&own, node)?;
            let config = WriteFile { path: "/etc/provision/keepalived.conf".into(), content, mode: 0o600 };
            let manifest = template::keepalived_pod(&own, node, &image(&inv.endpoint.keepalived_image, "keepalived")?)?;
            let keepalived = (
                pod("keepalived", manifest, Some(config)),
                "keepalived assigns the virtual address to one control plane",
                "static pod of keepalived for the virtual address",
            );
            vec![haproxy("load balancer behind the virtual address")?, keepalived]
        }
        EndpointMode::KubeVip if control_plane => {
            let image = image(&inv.endpoint.image, "kube-vip")?;
            let manifest = template::kube_vip_pod(&with_interface(input, node)?, node, &image, init)?;
            vec![(pod("kube-vip", manifest, None), "", "static pod of kube-vip for the virtual address")]
        }
        _ => Vec::new(),
    })
}

/// Writes the files of a host that is no member yet, so that its kubelet starts the pods.
pub(in crate::plan) fn before_start(
    input: &Input<'_>,
    node: &Node,
    add: &mut impl FnMut(&str, Action, &str) -> StepId,
) -> Result<()> {
    if is_member(input, node) {
        return Ok(());
    }
    let first = input.planes.first().is_some_and(|first| first.name == node.name);
    let init = first && !input.planes.iter().any(|plane| is_member(input, plane));
    for (ReplaceEndpointPod { name, manifest, config, replaces, .. }, of_config, why) in pods(input, node, init)? {
        if let Some(path) = replaces.filter(|path| *path != manifest.path) {
            add("site-balancer", Action::RemoveFile(RemoveFile { path }), "haproxy needs its port");
        }
        if let Some(config) = config {
            add(&format!("{name}-config"), Action::WriteFile(config), of_config);
        }
        add(&format!("{name}-pod"), Action::WriteFile(manifest), why);
    }
    Ok(())
}

/// Replaces the pods that had more rights for `kubeadm init`. `init` is the id of that step.
pub(in crate::plan) fn after_init(
    input: &Input<'_>,
    node: &Node,
    init: &StepId,
    steps: &mut HostSteps<'_>,
) -> Result<()> {
    let during = pods(input, node, true)?;
    for (pod, ..) in pods(input, node, false)?.into_iter().filter(|pod| !during.contains(pod)) {
        let (what, why) = (pod.name.clone(), "it needs super-admin.conf only during kubeadm init");
        steps.add(PhaseId::Init, &what, Action::ReplaceEndpointPod(pod), why);
        steps.when(When::DriftOrWith(vec![init.clone()]));
    }
    Ok(())
}

/// The steps of the members, after `previous`: one control plane at a time, then the workers in the waves of an upgrade.
pub(in crate::plan) fn in_waves(input: &Input<'_>, waves: &[Vec<String>], previous: &[StepId]) -> Result<Vec<Desired>> {
    let numbers = waves.iter().enumerate().flat_map(|(at, wave)| wave.iter().map(move |name| (name, at)));
    let numbers: BTreeMap<&String, usize> = numbers.collect();
    let mut turns: BTreeMap<usize, Vec<Node>> = BTreeMap::new();
    for (at, node) in input.planes.iter().cloned().chain(input.inv.workers()).enumerate() {
        let wave = || input.planes.len() + numbers.get(&node.name).copied().unwrap_or(waves.len());
        let turn = if at < input.planes.len() { at } else { wave() };
        turns.entry(turn).or_default().push(node);
    }
    let (mut all, mut previous) = (Vec::new(), previous.to_vec());
    for nodes in turns.values() {
        let mut lasts = Vec::new();
        for node in nodes.iter().filter(|node| is_member(input, node)) {
            let mut steps = HostSteps::new(&node.name);
            for (pod, _, why) in pods(input, node, false)? {
                steps.add(PhaseId::Endpoint, &pod.name.clone(), Action::ReplaceEndpointPod(pod), why);
                steps.first_after(&previous);
            }
            lasts.extend(steps.last_id());
            all.extend(steps.into_steps());
        }
        if !lasts.is_empty() {
            previous = lasts;
        }
    }
    Ok(all)
}
