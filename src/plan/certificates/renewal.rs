//! The steps that put new certificates into use in a running cluster: those that kubeadm renews, or those of external
//! CAs. Pure.

use std::collections::{BTreeMap, BTreeSet};

use crate::action::{self, Action, KubeletCertificate, RenewCertificates};
use crate::cluster::kubeadm::{Certificate, placed};
use crate::cluster::state::Kubelet;
use crate::core::PhaseId;
use crate::core::error::Result;
use crate::core::node_paths::RENEWING;
use crate::inventory::{EndpointMode, EtcdMode, Inventory, Node};
use crate::plan::drain::turn::planned_members;
use crate::plan::model::Step;
use crate::plan::steps::Steps;

/// These components read the client certificate in their kubeconfig only at their start.
pub(in crate::plan) const READ_ONCE: [&str; 2] = ["kube-controller-manager", "kube-scheduler"];

pub(super) const READ_AT_START: &str = "certificates are read only at the start";

/// The control planes, by what their certificates did to them.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Planes {
    /// Those that do not serve because certificates expired, or because an earlier renewal did not end.
    pub broken: Vec<Node>,
    /// The others, which get their certificates one after the other.
    pub healthy: Vec<Node>,
    /// Whether one of these others serves.
    pub serves: bool,
}

/// The input for [`renewal_steps`].
#[derive(Debug)]
pub struct Renewal<'a> {
    /// The inventory.
    pub inv: &'a Inventory,
    /// The control planes to renew.
    pub planes: &'a Planes,
    /// The certificates on each control plane.
    pub certificates: &'a BTreeMap<String, Vec<Certificate>>,
    /// By host, the client certificates to replace of its kubelet. The list is empty where only the restart is left of
    /// an interrupted renewal.
    pub kubelets: &'a BTreeMap<String, Vec<KubeletCertificate>>,
    /// The control plane that signs.
    pub signer: &'a str,
    /// The time on that control plane, in seconds since the epoch.
    pub now_s: i64,
    /// The control plane through which provision reads node objects.
    pub api_host: &'a str,
    /// The kubelets to which the cluster's CA has to give a serving certificate.
    pub serving: Vec<Kubelet>,
}

/// The steps that renew kubeadm's certificates and expired client certificates of kubelets, in this order: control
/// planes that do not serve, workers, the other control planes one after the other.
///
/// Errors: never for a valid inventory.
pub fn renewal_steps(renewal: &Renewal<'_>) -> Result<Vec<Step>> {
    let Renewal { inv, planes, kubelets, .. } = renewal;
    let mut steps = Steps::default();
    let due: Vec<KubeletCertificate> = kubelets.values().flatten().cloned().collect();
    if !due.is_empty() {
        let sign = action::SignKubeletCertificates { certificates: due, now_s: renewal.now_s };
        let why = "a kubelet cannot renew an expired certificate itself";
        steps.add(PhaseId::Recover, renewal.signer, "sign", Action::SignKubeletCertificates(sign), why);
    }
    let certificates = |steps: &mut Steps, phase: PhaseId, node: &Node| {
        if let Some(own) = kubelets.get(&node.name) {
            steps.kubelet(phase, &node.name, own);
        }
        let found = renewal.certificates.get(&node.name).map(Vec::as_slice).unwrap_or_default();
        let renew = Action::RenewCertificates(RenewCertificates::of(found));
        steps.add(phase, &node.name, "certificates", renew, "kubeadm's certificates are valid for one year");
    };
    steps.recover(inv, planes, |steps, node| {
        certificates(steps, PhaseId::Recover, node);
        Ok(())
    })?;
    steps.workers(inv, kubelets, renewal.api_host);
    steps.settle(inv, planes);
    let phase = PhaseId::RenewControlPlane;
    for node in &planes.healthy {
        certificates(&mut steps, phase, node);
        steps.restart(phase, &node.name, "others", &READ_ONCE, false);
        let serve = action::ServeCertificates {
            address: node.address.to_string(),
            members: stacked_members(inv),
            timeout_s: inv.verify.timeout_s,
        };
        let why = "the API server and etcd read them without a restart; one that does not is restarted";
        steps.add(phase, &node.name, "served", Action::ServeCertificates(serve), why);
        steps.kube_vip(inv, phase, &node.name, "kube-vip");
        steps.healthy(inv, phase, node, "healthy");
    }
    for node in planes.broken.iter().chain(&planes.healthy).filter(|n| kubelets.contains_key(&n.name)) {
        steps.ready(inv, phase, &node.name, renewal.api_host);
        steps.ended(phase, &node.name);
    }
    if !renewal.serving.is_empty() {
        let (kubelets, through) = (renewal.serving.clone(), renewal.api_host.to_owned());
        let approve = action::ApproveServing { kubelets, through, timeout_s: inv.verify.timeout_s };
        let why = "a kubelet requests its next serving certificate itself, and waits for the approval";
        steps.add(phase, renewal.api_host, "kubelet-certificates", Action::ApproveServing(approve), why);
    }
    Ok(steps.all)
}

/// The input for [`placement_steps`].
#[derive(Debug)]
pub struct Placement<'a> {
    /// The inventory.
    pub inv: &'a Inventory,
    /// The control planes. They are not changed when only workers have new certificates.
    pub planes: &'a Planes,
    /// The workers with new certificates.
    pub workers: &'a [Node],
    /// The hosts whose kubelet restarts: its certificate expired, or an interrupted run may have replaced it.
    pub restarts: &'a BTreeSet<String>,
    /// The control planes on which an earlier run did not end.
    pub begun: &'a BTreeSet<String>,
    /// The control plane through which provision reads node objects.
    pub api_host: &'a str,
}

/// The steps that put signed certificates of external CAs into use. `before` are steps that must end first.
///
/// Errors: the certificates of a node cannot be named.
pub fn placement_steps(placement: &Placement<'_>, before: Vec<Step>) -> Result<Vec<Step>> {
    let Placement { inv, planes, restarts, .. } = placement;
    let mut steps = Steps::default();
    steps.previous = before.iter().map(|s| s.id.clone()).collect();
    steps.all = before;
    let place = |steps: &mut Steps, phase: PhaseId, node: &Node| -> Result<()> {
        let place = Action::PlaceCertificates(action::PlaceCertificates { placed: placed(inv, node)? });
        steps.add(phase, &node.name, "certificates", place, "the external CAs signed new certificates");
        if restarts.contains(&node.name) {
            let why = "the kubelet stopped working when its certificate expired";
            steps.add(phase, &node.name, "kubelet", Action::RenewKubelet(action::RenewKubelet { paths: vec![] }), why);
        }
        Ok(())
    };
    steps.recover(inv, planes, |steps, node| place(steps, PhaseId::Recover, node))?;
    steps.settle(inv, planes);
    let phase = PhaseId::RenewControlPlane;
    for node in &planes.healthy {
        place(&mut steps, phase, node)?;
        if is_stacked(inv) {
            steps.restart(phase, &node.name, "etcd", &["etcd"], true);
            steps.etcd_members(inv, phase, &node.name, "members");
        }
        steps.restart(phase, &node.name, "api-server", &["kube-apiserver"], true);
        steps.restart(phase, &node.name, "others", &READ_ONCE, true);
        steps.healthy(inv, phase, node, "healthy");
    }
    for node in planes.healthy.iter().filter(|n| placement.begun.contains(&n.name)) {
        steps.ended(phase, &node.name);
    }
    for node in placement.workers {
        place(&mut steps, phase, node)?;
        steps.ready(inv, phase, &node.name, placement.api_host);
    }
    Ok(steps.all)
}

impl Steps {
    /// Gives the control planes that do not serve new certificates by `change` and restarts their static pods: first
    /// etcd on all of them, so that it has a quorum again, then the other components. If another control plane serves,
    /// each etcd member has to be back in the quorum before the next one restarts. The data of etcd is not changed.
    fn recover(
        &mut self,
        inv: &Inventory,
        planes: &Planes,
        mut change: impl FnMut(&mut Self, &Node) -> Result<()>,
    ) -> Result<()> {
        let phase = PhaseId::Recover;
        let stacked = is_stacked(inv);
        for node in &planes.broken {
            self.begun(phase, &node.name);
            change(self, node)?;
            if stacked {
                self.restart(phase, &node.name, "etcd", &["etcd"], true);
            }
            if stacked && planes.serves {
                self.leader(inv, phase, &node.name);
            }
        }
        if let Some(first) = planes.broken.first().filter(|_| stacked && !planes.serves) {
            self.leader(inv, phase, &first.name);
        }
        for node in &planes.broken {
            self.restart(phase, &node.name, "api-server", &["kube-apiserver"], true);
            self.restart(phase, &node.name, "others", &READ_ONCE, true);
            self.kube_vip(inv, phase, &node.name, "kube-vip");
            self.healthy(inv, phase, node, "healthy");
            self.ended(phase, &node.name);
        }
        Ok(())
    }

    /// Waits until the other control planes and all etcd members are healthy, after [`Self::recover`]. An API server
    /// that ended because etcd had no quorum restarts only after a while.
    fn settle(&mut self, inv: &Inventory, planes: &Planes) {
        let phase = PhaseId::RenewControlPlane;
        if planes.broken.is_empty() {
            return;
        }
        for node in &planes.healthy {
            self.healthy(inv, phase, node, "healthy-again");
        }
        if let Some(first) = planes.healthy.first().filter(|_| is_stacked(inv)) {
            self.etcd_members(inv, phase, &first.name, "members-again");
        }
    }

    /// Workers do not wait for one another, nor the control planes for a worker that fails. Control planes that serve
    /// come after the workers: a control plane that is lost prevents the renewal of the others, and it cannot be removed
    /// from the cluster while a worker has an expired certificate.
    fn workers(&mut self, inv: &Inventory, kubelets: &BTreeMap<String, Vec<KubeletCertificate>>, api_host: &str) {
        let phase = PhaseId::RenewWorker;
        let due = inv.workers().into_iter().filter_map(|node| kubelets.get_key_value(&node.name));
        self.side_by_side(due, |steps, (host, own)| {
            steps.kubelet(phase, host, own);
            steps.ready(inv, phase, host, api_host);
            steps.ended(phase, host);
        });
    }

    fn kubelet(&mut self, phase: PhaseId, host: &str, own: &[KubeletCertificate]) {
        if phase != PhaseId::Recover {
            self.begun(phase, host);
        }
        let paths = own.iter().map(|c| c.path.clone()).collect();
        let why = if own.is_empty() { "an earlier renewal did not end" } else { "its client certificate expired" };
        self.add(phase, host, "kubelet", Action::RenewKubelet(action::RenewKubelet { paths }), why);
    }

    fn begun(&mut self, phase: PhaseId, host: &str) {
        let content = "certs renew\n".to_owned();
        let mark = Action::WriteFile(action::WriteFile { path: RENEWING.into(), content, mode: 0o600 });
        self.add(phase, host, "begun", mark, "records that the renewal began, for a run that continues it");
    }

    fn ended(&mut self, phase: PhaseId, host: &str) {
        let mark = Action::RemoveFile(action::RemoveFile { path: RENEWING.into() });
        self.add(phase, host, "ended", mark, "the renewal of this host ended");
    }

    fn leader(&mut self, inv: &Inventory, phase: PhaseId, host: &str) {
        let wait = Action::WaitEtcdLeader(action::WaitEtcdLeader { timeout_s: inv.verify.timeout_s });
        self.add(phase, host, "leader", wait, "the API needs a quorum of etcd");
    }

    fn restart(&mut self, phase: PhaseId, host: &str, what: &str, components: &[&str], recreate: bool) {
        let components = components.iter().map(|c| (*c).to_owned()).collect();
        let restart = Action::RestartStaticPods(action::RestartStaticPods { components, recreate, signer: None });
        self.add(phase, host, what, restart, READ_AT_START);
    }

    fn kube_vip(&mut self, inv: &Inventory, phase: PhaseId, host: &str, what: &str) {
        if let Some(restart) = kube_vip_restart(inv) {
            self.add(phase, host, what, restart, READ_AT_START);
        }
    }

    fn etcd_members(&mut self, inv: &Inventory, phase: PhaseId, host: &str, what: &str) {
        let wait = action::WaitEtcdMembers { members: stacked_members(inv), timeout_s: inv.verify.timeout_s };
        let why = "all etcd members must be healthy before the next one restarts";
        self.add(phase, host, what, Action::WaitEtcdMembers(wait), why);
    }

    fn healthy(&mut self, inv: &Inventory, phase: PhaseId, node: &Node, what: &str) {
        let wait = Action::WaitControlPlane(action::WaitControlPlane::of(node, inv.verify.timeout_s));
        self.add(phase, &node.name, what, wait, "the control plane must be healthy before the next one changes");
    }

    fn ready(&mut self, inv: &Inventory, phase: PhaseId, host: &str, api_host: &str) {
        let wait = Action::WaitNodeReady(action::WaitNodeReady {
            node: host.to_owned(),
            timeout_s: inv.verify.timeout_s,
            through: Some(api_host.to_owned()),
        });
        self.add(phase, host, "ready", wait, "the kubelet must reach the API with its new certificate");
    }
}

/// kube-vip also reads the certificate in its kubeconfig only at its start. It loses its lease when that one expires.
pub(super) fn kube_vip_restart(inv: &Inventory) -> Option<Action> {
    let restart = || Action::RestartPods(action::RestartPods { components: vec!["kube-vip".into()] });
    (inv.endpoint.mode == EndpointMode::KubeVip).then(restart)
}

fn is_stacked(inv: &Inventory) -> bool {
    inv.etcd.mode == EtcdMode::Stacked
}

/// The members of etcd that have certificates of kubeadm.
fn stacked_members(inv: &Inventory) -> Vec<String> {
    if is_stacked(inv) { planned_members(inv) } else { Vec::new() }
}
