//! Matches each machine with its node object, its member of etcd and the CA of the cluster. Pure.
//!
//! Steps change a machine by its address, and the cluster by the machine's name. So both must mean the same host.

use std::collections::HashMap;
use std::net::IpAddr;

use super::adoption::Adoption;
use super::finding::{Finding, Severity};
use super::model::{Facts, HostFacts};
use super::split::Split;
use crate::cluster::kubeadm::{Member, NodeObject};
use crate::core::node_paths::{KUBELET_CLIENT, KUBELET_CONF};
use crate::core::{Digest, Reading};
use crate::inventory::{Check, Inventory, Node};

/// The files that may have the client certificate of a kubelet. The last one is for external CAs.
const KUBELET_CERTIFICATES: [&str; 3] = [KUBELET_CLIENT, KUBELET_CONF, "/etc/kubernetes/pki/kubelet.crt"];
/// The longest name of a node.
const MAX_NAME: usize = 253;

/// How a machine differs from its host in the inventory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mismatch {
    /// Another machine serves under its name.
    Elsewhere,
    /// It is a node of another cluster with the same name.
    Ca,
    /// It is another member of the cluster.
    Name,
    /// It has the files of a node, and is not in the cluster: a clone, or a node that left without a reset.
    Leftover,
    /// It has another role in the cluster.
    Role,
    /// It is a control plane or a member of etcd, and the cluster has another address for it.
    Address,
    /// Its member of etcd is in another cluster than other members.
    Etcd,
}

/// A host about which the inventory and the cluster disagree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contradiction {
    pub kind: Mismatch,
    /// Whether the host is only a worker in the inventory.
    pub is_worker: bool,
    /// Both views, and the way out.
    pub finding: Finding,
}

/// The first contradiction of each host that has facts.
#[must_use]
pub fn contradictions(inv: &Inventory, facts: &Facts) -> Vec<Contradiction> {
    let cluster = Cluster::of(inv, facts);
    let of_node = |node: &Node| {
        let machine = Machine { inv, cluster: &cluster, node, facts: facts.hosts.get(&node.name)? };
        machine.contradiction()
    };
    let mut all = facts.split(inv).map(|split| of_split(&split)).unwrap_or_default();
    let mut machines = inv.machines();
    machines.retain(|node| all.iter().all(|one| one.finding.host != node.name));
    all.extend(machines.iter().filter_map(of_node));
    all
}

fn of_split(split: &Split) -> Vec<Contradiction> {
    let of_host = |host: String| {
        let (message, remedy) = (split.cause(), split.remedy());
        let finding = Finding { check: Check::Membership, host, severity: Severity::Error, message, remedy };
        Contradiction { kind: Mismatch::Etcd, is_worker: false, finding }
    };
    split.others.concat().into_iter().map(of_host).collect()
}

impl Facts {
    /// The CAs of the cluster: those that most of its control planes trust. There are two during a rotation, and none
    /// before the installation.
    #[must_use]
    pub fn cluster_cas(&self, inv: &Inventory) -> &[Digest] {
        let planes = inv.hosts.iter().filter(|host| host.role.is_control_plane());
        let planes = planes.filter_map(|host| self.hosts.get(host.name.as_str()));
        let joined: Vec<&HostFacts> = planes.filter(|host| host.has_joined(inv)).collect();

        let votes = |host: &&&HostFacts| joined.iter().filter(|other| other.trusts(&host.state.ca)).count();
        joined.iter().rev().max_by_key(votes).map_or(&[], |host| &host.state.ca)
    }
}

impl HostFacts {
    /// Whether the host has, or is about to get, the name of the inventory's cluster.
    #[must_use]
    pub fn has_name_of(&self, inv: &Inventory) -> bool {
        self.state.claim.as_ref() == Some(&inv.cluster.name) || self.adoption == Adoption::Reviewed
    }

    /// Whether the host has been a complete node of a cluster with the name of the inventory.
    #[must_use]
    pub fn has_joined(&self, inv: &Inventory) -> bool {
        self.has_name_of(inv) && (self.state.joined || self.adoption == Adoption::Reviewed)
    }

    /// Whether the host trusts one of these CAs.
    #[must_use]
    pub fn trusts(&self, cas: &[Digest]) -> bool {
        self.state.ca.iter().any(|ca| cas.contains(ca))
    }

    /// Whether the host has a CA, and it is none of these. Nothing differs from no CAs.
    #[must_use]
    pub fn has_other_ca(&self, cas: &[Digest]) -> bool {
        !cas.is_empty() && !self.state.ca.is_empty() && !self.trusts(cas)
    }

    /// The name in the certificate of its kubelet. A hint may have it in a command, so it has only the characters of a name.
    fn kubelet_name(&self) -> Option<String> {
        let of_path = |path: &&str| self.certificates.all.iter().find(|certificate| certificate.path == *path);
        let (_, name) = KUBELET_CERTIFICATES.iter().find_map(of_path)?.subject.split_once("CN=system:node:")?;
        Some(name.chars().take_while(|c| c.is_ascii_alphanumeric() || "-.".contains(*c)).take(MAX_NAME).collect())
    }
}

/// What the cluster reports of its members. Without the API, the certificates of the machines are the only evidence.
struct Cluster<'a> {
    answers: bool,
    by_name: HashMap<&'a str, &'a NodeObject>,
    by_address: HashMap<&'a str, &'a NodeObject>,
    members: &'a [Member],
    cas: &'a [Digest],
}

impl<'a> Cluster<'a> {
    fn of(inv: &Inventory, facts: &'a Facts) -> Self {
        let objects: &[NodeObject] = match &facts.nodes {
            Reading::Known(objects) => objects,
            Reading::Unknown(_) => &[],
        };
        let members: &[Member] = match &facts.members {
            Reading::Known(members) if inv.etcd.is_ours() => &members.0,
            _ => &[],
        };

        Self {
            answers: facts.api_host.is_some(),
            by_name: objects.iter().map(|object| (object.name.as_str(), object)).collect(),
            by_address: objects.iter().filter_map(|object| Some((object.address.as_deref()?, object))).collect(),
            members,
            cas: facts.cluster_cas(inv),
        }
    }

    fn member(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.name == name)
    }

    /// The address of the node object of this name, or else that of its member of etcd.
    fn address(&self, name: &str) -> Option<IpAddr> {
        let of_object = self.by_name.get(name).and_then(|object| object.address.as_ref());
        of_object.or_else(|| Some(&self.member(name)?.host))?.parse().ok()
    }

    fn serves(&self, name: &str) -> bool {
        self.by_name.get(name).is_some_and(|object| object.ready)
            || self.member(name).is_some_and(|member| member.healthy)
    }
}

/// The machine that answers for a host of the inventory.
struct Machine<'a> {
    inv: &'a Inventory,
    cluster: &'a Cluster<'a>,
    node: &'a Node,
    facts: &'a HostFacts,
}

impl Machine<'_> {
    fn contradiction(&self) -> Option<Contradiction> {
        let is_ours = self.facts.has_name_of(self.inv) || self.facts.trusts(self.cluster.cas);
        if !is_ours || self.facts.has_other_ca(self.cluster.cas) {
            return self.elsewhere().or_else(|| self.other_ca());
        }

        let is_installed = self.facts.state.kubelet_conf || self.facts.etcd.as_ref().is_some_and(|etcd| etcd.data);
        if !is_installed {
            return self.other_name().or_else(|| self.elsewhere());
        }
        self.other_name().or_else(|| self.other_role()).or_else(|| self.other_address())
    }

    fn has(&self, address: IpAddr) -> bool {
        self.facts.addresses.contains(&address.to_string())
    }

    /// Whether the cluster has this name at an address of the machine.
    fn is_at_address_of(&self, name: &str) -> bool {
        self.cluster.address(name).is_some_and(|address| self.has(address))
    }

    fn elsewhere(&self) -> Option<Contradiction> {
        let name = &self.node.name;
        let address = self.cluster.address(name).filter(|address| self.cluster.serves(name) && !self.has(*address))?;
        let view = format!("{name} serves on another machine, at {address}");
        let remedy = format!(
            "correct the address; to move {name}, list the new machine under a name of its own, and run `provision node replace {name} NEW`"
        );
        Some(self.report(Mismatch::Elsewhere, &view, remedy))
    }

    fn other_ca(&self) -> Option<Contradiction> {
        // A worker that missed a whole rotation has the previous CA, and no API accepts it.
        let missed_rotation = self.is_at_address_of(&self.node.name) && self.facts.state.node.is_none();
        if !self.facts.has_joined(self.inv) || missed_rotation {
            return None;
        }

        let (own, ours) = (self.facts.state.ca.first()?.short(), self.cluster.cas.first()?.short());
        let view =
            format!("its cluster CA is not that of this cluster: it has {own}, and the control planes have {ours}");
        let remedy = "correct the address, which is in another cluster with this name; \
                      if nothing on that machine is needed, run `provision reset --host NAME --allow-other-ca`";
        Some(self.report(Mismatch::Ca, &view, remedy.into()))
    }

    /// The name that the cluster has for the machine. The certificate counts most, because a worker may have a new address.
    fn name_in_cluster(&self) -> Option<String> {
        if !self.facts.state.kubelet_conf {
            // Kubespray gives other names to the members of its control planes.
            let is_here = |member: &&Member| member.healthy && self.facts.addresses.contains(&member.host);
            let member = self.cluster.members.iter().find(is_here).filter(|_| !self.facts.adoption.is_pending());
            return member.map(|member| member.name.clone());
        }

        self.facts.kubelet_name().or_else(|| {
            let object = self.cluster.by_address.get(self.node.address.to_string().as_str())?;
            (!self.is_at_address_of(&self.node.name)).then(|| object.name.clone())
        })
    }

    fn other_name(&self) -> Option<Contradiction> {
        let name = &self.node.name;
        let other = self.name_in_cluster().filter(|other| !other.is_empty() && other != name)?;

        if self.cluster.answers && !self.is_at_address_of(&other) && self.cluster.address(name).is_none() {
            let view = format!("this machine has the credentials of {other}");
            let remedy = format!(
                "list it as {other}; if it is a clone or has left the cluster, run `provision reset --host {name}`"
            );
            return Some(self.report(Mismatch::Leftover, &view, remedy));
        }

        let view = format!("the cluster has this machine as {other}");
        let remedy = "correct the names and addresses in the inventory; to rename a node, run `provision node remove` with its present name first";
        Some(self.report(Mismatch::Name, &view, remedy.into()))
    }

    fn other_role(&self) -> Option<Contradiction> {
        let (name, state) = (&self.node.name, &self.facts.state);
        let object = self.cluster.by_name.get(name.as_str());
        let has_pods = state.manifests.iter().any(|pod| pod != "etcd");
        let has_label = state.control_plane_label || object.is_some_and(|object| object.is_control_plane());
        let is_listed = object.is_some() || state.node == Some(true);
        // Without the API, the files show a control plane that has lost its static pods.
        let has_credentials =
            state.admin_conf || self.facts.certificates.all.iter().any(|file| file.path.contains("/apiserver"));
        let is_worker = !has_pods && state.kubelet_conf && if is_listed { !has_label } else { !has_credentials };

        let (is, wanted) = match self.node.role.is_control_plane() {
            _ if !self.facts.has_joined(self.inv) => return None,
            true if is_worker => ("worker", "control plane"),
            false if has_pods => ("control plane", "worker"),
            _ => return None,
        };
        let view = format!("it is a {is} of the cluster, and a {wanted} in the inventory");
        let remedy = format!(
            "correct the role; or run `provision node remove {name}`, then `provision apply`: the host joins as a {wanted}"
        );
        Some(self.report(Mismatch::Role, &view, remedy))
    }

    fn other_address(&self) -> Option<Contradiction> {
        let name = &self.node.name;
        if self.inv.may_skip(name) {
            return None;
        }

        let peer = self.cluster.member(name).and_then(|member| member.host.parse().ok());
        let is_unlisted = |address: &IpAddr| self.node.addresses().all(|listed| listed != *address);
        let former = peer.filter(|peer| !self.has(*peer)).or(self.cluster.address(name).filter(is_unlisted))?;

        let view = format!("the cluster has it at {former}, which is in its certificates");
        let remedy = format!(
            "correct the address; to move the host, run `provision reset --host {name}`, then `provision apply`"
        );
        Some(self.report(Mismatch::Address, &view, remedy))
    }

    fn report(&self, kind: Mismatch, view: &str, remedy: String) -> Contradiction {
        let Node { name, address, .. } = self.node;
        let message = match kind {
            Mismatch::Ca | Mismatch::Role => view.to_owned(),
            _ => format!("the inventory has {name} at {address}, and {view}"),
        };
        let check = if kind == Mismatch::Ca { Check::Ca } else { Check::Membership };
        Contradiction {
            kind,
            is_worker: self.inv.may_skip(name),
            finding: Finding { check, host: name.clone(), severity: Severity::Error, message, remedy },
        }
    }
}
