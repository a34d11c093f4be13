//! The steps of an external etcd that provision builds: all members start together, later changes are made one member
//! at a time. Pure.

use crate::action;
use crate::action::Action;
use crate::cluster::state::files::template;
use crate::cluster::state::{ETCD_UNIT, EtcdHost};
use crate::core::error::{Error, Result};
use crate::core::node_paths::{ETCD_CLIENT_DIR, ETCD_DIR, ETCD_FORMED, ETCD_INITIAL, ETCD_PROGRAM};
use crate::core::{Digest, PhaseId};
use crate::inventory::{Inventory, Node, Role};
use crate::plan::desired::{Desired, When};
use crate::plan::input::Input;
use crate::plan::model::StepId;
use crate::plan::site;
use crate::plan::steps::Steps;

impl Steps {
    /// Adds a step after all previous ones, so that two members never change at the same time.
    pub(in crate::plan) fn etcd(&mut self, host: &str, what: &str, action: Action, reason: &str, when: When) -> StepId {
        let id = self.add(PhaseId::Etcd, host, what, action, reason);
        self.when(when);
        id
    }

    /// Adds the certificates of all members, from the CA with this digest.
    pub(super) fn etcd_identities(&mut self, inv: &Inventory, ca: Option<&Digest>) -> Vec<StepId> {
        let why = "the etcd member needs certificates";
        let add =
            |node: Node| self.etcd(&node.name, "identity", identity(&node, &inv.etcd.hosts, ca), why, When::Drift);
        inv.etcd_nodes().into_iter().map(add).collect()
    }

    pub(super) fn etcd_initial(&mut self, inv: &Inventory, node: &Node, when: When) -> StepId {
        let urls: Vec<(String, String)> = inv.etcd_nodes().iter().map(|n| (n.name.clone(), peer_url(n))).collect();
        let initial = file(ETCD_INITIAL, template::etcd_initial(&inv.cluster.name, &urls, "new"));
        self.etcd(&node.name, "initial", initial, "initial members of etcd", when)
    }

    pub(super) fn etcd_unit(&mut self, inv: &Inventory, node: &Node) -> Result<StepId> {
        let unit = file(&unit_path(), template::etcd_unit(inv, node)?);
        Ok(self.etcd(&node.name, "unit", unit, "the etcd member's unit", When::Drift))
    }

    pub(super) fn etcd_formed(&mut self, inv: &Inventory) {
        for node in inv.etcd_nodes() {
            let mark = file(ETCD_FORMED, format!("{}\n", inv.cluster.name));
            self.etcd(&node.name, "formed", mark, "records that the member was part of a healthy etcd", When::Drift);
        }
    }

    /// Adds the client certificate of each control plane on the condition `when`, and its list of endpoints.
    pub(super) fn etcd_clients(&mut self, inv: &Inventory, ca: Option<&Digest>, when: &When) {
        let endpoints = format!("{}\n", inv.etcd_access().endpoints.join(","));
        for node in inv.control_planes() {
            let client = client(&inv.etcd.hosts, ca);
            self.etcd(&node.name, "client", client, "the API server needs a client certificate for etcd", when.clone());
            let endpoints = file(&format!("{ETCD_CLIENT_DIR}/endpoints"), endpoints.clone());
            self.etcd(&node.name, "endpoints", endpoints, "endpoints of etcd", When::Drift);
        }
    }
}

/// The steps for all hosts of etcd and for its clients. Empty for every other kind of etcd.
///
/// Errors (`Refused`): etcd has a member that the inventory does not name, or lost its CA.
pub(in crate::plan) fn etcd_steps(input: &Input<'_>, barrier: &[StepId]) -> Result<Vec<Desired>> {
    let inv = input.inv;
    let nodes = inv.etcd_nodes();
    if nodes.is_empty() {
        return Ok(Vec::new());
    }
    let state = |n: &Node| input.facts.hosts.get(&n.name).and_then(|h| h.etcd.clone()).unwrap_or_default();
    let peers: Vec<String> = nodes.iter().map(|n| n.name.clone()).collect();
    let formed = nodes.iter().any(|n| state(n).formed);
    let ca = nodes.iter().find_map(|n| state(n).ca);
    refuse(input, &nodes, formed && ca.is_none())?;
    let mut steps = Steps::following(barrier);
    let identities = steps.etcd_identities(inv, ca.as_ref());
    let initially = |steps: &mut Steps, node: &Node| {
        // `Action::EtcdEnter` writes another content to this file.
        let when = When::DriftOrWith(vec![StepId::new(PhaseId::Etcd, &node.name, "enter")]);
        steps.etcd_initial(inv, node, when)
    };
    for node in &nodes {
        if !formed {
            initially(&mut steps, node);
        }
        steps.etcd_unit(inv, node)?;
    }
    if formed {
        change(input, &nodes, state, &mut steps, initially);
    } else {
        let services: Vec<StepId> = nodes
            .iter()
            .map(|n| {
                steps.etcd(
                    &n.name,
                    "service",
                    service(),
                    "the etcd member must run with the installed files",
                    When::Drift,
                )
            })
            .collect();
        let wait = health(peers.clone(), input);
        steps.etcd(&peers[0], "health", wait, "all etcd members must be healthy", When::DriftOrWith(services));
    }
    steps.etcd_formed(inv);
    steps.etcd_clients(inv, ca.as_ref(), &if ca.is_some() { When::Drift } else { When::AlwaysWith(identities) });
    Ok(steps.into_desired())
}

/// The steps for an etcd that has run before. Members that are down start first, and hosts without data join etcd
/// again. Then one member after the other gets its changes, each after all members are healthy.
fn change(
    input: &Input<'_>,
    nodes: &[Node],
    state: impl Fn(&Node) -> EtcdHost,
    steps: &mut Steps,
    initially: impl Fn(&mut Steps, &Node) -> StepId,
) {
    let why = "the etcd member must run with the installed files";
    let (whole, lost): (Vec<&Node>, Vec<&Node>) = nodes.iter().partition(|n| state(n).data);
    let (up, down): (Vec<&Node>, Vec<&Node>) = whole.iter().copied().partition(|n| state(n).active);
    let mut begun: Vec<StepId> =
        down.iter().map(|n| steps.etcd(&n.name, "service", service(), why, When::Drift)).collect();
    let peers: Vec<String> = up.iter().chain(&down).map(|n| n.name.clone()).collect();
    for node in &lost {
        let enter = Action::EtcdEnter(action::EtcdEnter {
            member: node.name.clone(),
            peer_url: peer_url(node),
            peers: peers.clone(),
        });
        steps.etcd(
            &node.name,
            "enter",
            enter,
            "the member has no data, but etcd already runs on other hosts",
            When::Drift,
        );
        begun.push(steps.etcd(&node.name, "service", service(), why, When::Drift));
    }
    // A member restarts only when all others are healthy. The steps of these restarts are added below; here are their
    // ids.
    let files = |node: &Node| match node.role {
        Role::Etcd => site::in_turn(input, node, None),
        _ => Vec::new(),
    };
    let restarts = |node: &Node| -> Vec<StepId> {
        let names = files(node).into_iter().map(|file| file.what).chain(["service".to_owned()]);
        names.map(|what| StepId::new(PhaseId::Etcd, &node.name, &what)).collect()
    };
    begun.extend(up.iter().flat_map(|node| restarts(node)));
    let all = || health(nodes.iter().map(|n| n.name.clone()).collect(), input);
    if let Some(first) = peers.first() {
        steps.etcd(first, "health", all(), "all etcd members must be healthy", When::DriftOrWith(begun));
    }
    for node in &up {
        for file in files(node) {
            steps.etcd(&node.name, &file.what, file.action, file.why, When::Drift);
            steps.disrupts(file.disruption);
        }
        steps.etcd(&node.name, "service", service(), why, When::Drift);
        steps.etcd(
            &node.name,
            "health-after",
            all(),
            "all etcd members must be healthy before the next one restarts",
            When::AlwaysWith(restarts(node)),
        );
    }
    for node in nodes {
        // Only a member without data reads this file. With the state "new", the others do not accept a member that lost
        // its data. The next plan then finds the host without data and adds it again.
        initially(steps, node);
    }
}

fn refuse(input: &Input<'_>, nodes: &[Node], without_ca: bool) -> Result<()> {
    if without_ca {
        return Err(Error::refused(format!("etcd runs, but none of its hosts has a CA in {ETCD_DIR} that can sign"))
            .hint(
                "restore ca.crt and ca.key on one of these hosts; provision cannot replace the CA of a running etcd",
            ));
    }
    let known = |name: &str| name.is_empty() || nodes.iter().any(|n| n.name == name);
    let others: Vec<String> =
        input.facts.etcd_member_names(input.inv).into_iter().filter(|name| !known(name)).collect();
    if others.is_empty() {
        return Ok(());
    }
    Err(Error::refused(format!("etcd has members that [etcd] hosts does not list: {}", others.join(", ")))
        .hint("add them to [etcd] hosts, or remove each with `etcdctl member remove` while the others are healthy"))
}

pub(in crate::plan) fn health(members: Vec<String>, input: &Input<'_>) -> Action {
    Action::WaitEtcdMembers(action::WaitEtcdMembers { members, timeout_s: input.inv.verify.timeout_s })
}

/// The certificates of a member, from the CA with this digest on one of `peers`.
pub(in crate::plan) fn identity(node: &Node, peers: &[String], ca: Option<&Digest>) -> Action {
    let names = vec![node.name.clone(), node.address.to_string(), "localhost".into(), "127.0.0.1".into(), "::1".into()];
    Action::EtcdIdentity(action::EtcdIdentity { names, peers: peers.to_vec(), ca: ca.cloned() })
}

/// The client certificate of a control plane, from the same CA.
pub(in crate::plan) fn client(peers: &[String], ca: Option<&Digest>) -> Action {
    Action::EtcdClient(action::EtcdClient { peers: peers.to_vec(), ca: ca.cloned() })
}

pub(in crate::plan) fn service() -> Action {
    Action::Unit(action::Unit {
        name: ETCD_UNIT.into(),
        enabled: true,
        active: Some(true),
        started_after: vec![
            ETCD_PROGRAM.into(),
            unit_path(),
            format!("{ETCD_DIR}/server.crt"),
            format!("{ETCD_DIR}/peer.crt"),
        ],
    })
}

fn unit_path() -> String {
    format!("/etc/systemd/system/{ETCD_UNIT}")
}

fn file(path: &str, content: String) -> Action {
    Action::WriteFile(action::WriteFile { path: path.into(), content, mode: 0o644 })
}

pub(super) fn peer_url(node: &Node) -> String {
    format!("https://{}", std::net::SocketAddr::new(node.address, 2380))
}
