//! When the site's files change and its hooks run. A host that serves gets a file with a command or a unit in its
//! turn. Pure.

pub(super) mod files;

use std::collections::{BTreeMap, HashSet};

use super::assemble::writes;
use super::desired::{Desired, HostSteps, When};
use super::drain::turn::{Part, hook_actions};
use super::input::{Input, Wanted, has_runtime_turn};
use super::model::StepId;
use crate::action::{self, Action, Disruption, FileContent, Impact};
use crate::core::error::{Error, Result};
use crate::core::node_paths::TIMESYNCD_DROP_IN;
use crate::core::{Digest, PhaseId};
use crate::inventory::{HookTime, Inventory, Node, Role};

/// A change of one file.
pub(super) struct FileChange {
    pub what: String,
    pub action: Action,
    pub why: &'static str,
    pub disruption: Disruption,
    /// Whether the node is drained for it.
    pub restarts_kubelet: bool,
}

impl FileChange {
    pub(super) fn into_part(self) -> Part {
        Part::new(self.what, self.action, self.why).disrupts(self.disruption).drained(self.restarts_kubelet)
    }
}

fn wanted<'a>(input: &'a Input<'_>, node: &Node) -> &'a [Wanted] {
    input.site_files.get(&node.name).map(Vec::as_slice).unwrap_or_default()
}

fn what(path: &str) -> String {
    format!("site{}", path.replace('/', "%"))
}

/// The changes in the turn of a host. With `through`, that control plane confirms that the node is ready again.
pub(super) fn in_turn(input: &Input<'_>, node: &Node, through: Option<&str>) -> Vec<FileChange> {
    changes(input, node, Time::InTurn { through })
}

/// When a file changes.
#[derive(Clone, Copy)]
enum Time<'a> {
    AtOnce,
    InTurn { through: Option<&'a str> },
}

fn changes(input: &Input<'_>, node: &Node, time: Time<'_>) -> Vec<FileChange> {
    let (is_in_turn, through) = match time {
        Time::AtOnce => (false, None),
        Time::InTurn { through } => (true, through),
    };
    let (has_turn, wanted) = (has_runtime_turn(input, node) || serves_only_etcd(input, node), wanted(input, node));
    let is_meant = |is_late: bool| (has_turn && is_late) == is_in_turn;
    let change = |path: &str, restarts: bool, action, why, restarts_kubelet| {
        let disruption = if restarts { Disruption::RestartsService } else { Disruption::Quiet };
        FileChange { what: what(path), action, why, disruption, restarts_kubelet }
    };
    let through = || through.map(str::to_owned);
    let mut all = Vec::new();
    for Wanted { file, why, .. } in wanted.iter().filter(|w| !w.is_unknown) {
        let place = Action::PlaceFile(action::PlaceFile { through: through(), ..file.clone() });
        let impact = place.impact();
        if is_meant(impact >= Impact::Host) {
            all.push(change(&file.path, impact >= Impact::Host, place, *why, impact == Impact::Drained));
        }
    }
    let placed = input.facts.hosts.get(&node.name).into_iter().flat_map(|host| host.placed.iter().rev());
    for (path, restarts) in placed.filter(|(path, _)| wanted.iter().all(|w| w.file.path != **path)) {
        // The record of an earlier release does not show whether a file of the site has a command.
        let is_ours = ["/etc/provision/", "/etc/containerd/certs.d/"].iter().any(|dir| path.starts_with(dir));
        let disturbs = restarts.unit || !restarts.is_quiet && !is_ours;
        // The kubelet and a rollback read the directories of provision until the node has had its turn.
        if is_meant(disturbs || path.starts_with("/etc/provision/")) {
            let remove = action::RemovePlacedFile { path: path.clone(), through: through().filter(|_| disturbs) };
            let (why, of_kubelet) = ("the inventory no longer has it", restarts.kubelet);
            all.push(change(path, disturbs, Action::RemovePlacedFile(remove), why, of_kubelet));
        }
    }
    all
}

/// Whether the host is no node, and has a healthy member of etcd. Its turn is in the phase `etcd`.
fn serves_only_etcd(input: &Input<'_>, node: &Node) -> bool {
    node.role == Role::Etcd && input.facts.serves_etcd(&node.name)
}

/// Adds the steps that send the files of the bundle.
pub(super) fn blobs(input: &Input<'_>, node: &Node, steps: &mut HostSteps<'_>) {
    let mut users: BTreeMap<&Digest, (&String, Vec<StepId>)> = BTreeMap::new();
    for Wanted { file, .. } in wanted(input, node) {
        if let FileContent::Blob(digest) = &file.content {
            let phases = [PhaseId::Packages, PhaseId::Etcd, PhaseId::SettingsControlPlane, PhaseId::SettingsWorker];
            let ids = phases.map(|phase| StepId::new(phase, &node.name, &what(&file.path)));
            users.entry(digest).or_insert((&file.path, Vec::new())).1.extend(ids);
        }
    }
    for (digest, (path, ids)) in users {
        let put =
            action::PutBlob { digest: digest.clone(), size: input.parts.blob_size(digest), artifact: path.clone() };
        steps.add(
            PhaseId::Distribute,
            &format!("site-{}", digest.short()),
            Action::PutBlob(put),
            "the host lacks the file",
        );
        steps.when(When::OnlyWith(ids));
    }
}

/// Adds the changes that wait for no turn, after the packages. Hosts that run only etcd restart one after the other,
/// because a member may serve although no control plane reports that.
pub(super) fn at_once(input: &Input<'_>, node: &Node, steps: &mut HostSteps<'_>) {
    let (inv, phase) = (input.inv, PhaseId::Packages);
    let earlier = inv.etcd.hosts.iter().take_while(|name| **name != node.name).filter(|_| node.role == Role::Etcd);
    for FileChange { what, action, why, disruption, .. } in changes(input, node, Time::AtOnce) {
        steps.add(phase, &what, action, why);
        steps.disrupts(disruption);
        if disruption > Disruption::Quiet {
            let alone =
                earlier.clone().filter(|name| inv.hosts.iter().any(|h| h.name == **name && h.role == Role::Etcd));
            steps.after(alone.map(|name| StepId::new(phase, name, &what)));
        }
    }
    // kubeadm signs and checks certificates with this clock.
    let is_off = |host: &&crate::cluster::facts::HostFacts| {
        let apart = host.clock_offset_ms.unsigned_abs().saturating_sub(host.clock_uncertainty_ms);
        host.is_new() && apart > inv.preflight.clock_skew_ms / 2
    };
    if input.facts.hosts.get(&node.name).filter(is_off).is_some() && !inv.time_servers(node.pool.as_deref()).is_empty()
    {
        let command = match wanted(input, node).iter().any(|w| w.file.path == TIMESYNCD_DROP_IN) {
            true => "until [ -e /run/systemd/timesync/synchronized ]; do sleep 1; done",
            false => "chronyc waitsync 0 0.5 0 1",
        };
        let wait =
            action::RunHook { name: "wait-for-time".into(), command: command.into(), timeout_s: 120, kubernetes: None };
        steps.add(
            phase,
            "clock",
            Action::RunHook(wait),
            "the clock must follow the time servers before the host joins",
        );
    }
}

/// Adds the hooks of a node at this time. They run with one of the steps `with`, and after the steps `after`.
pub(super) fn hooks(
    (inv, node, phase): (&Inventory, &Node, PhaseId),
    when: HookTime,
    (with, after): (&[StepId], &[StepId]),
    steps: &mut HostSteps<'_>,
) {
    for (what, action, why) in hook_actions(inv, node, when) {
        steps.add(phase, &what, action, why);
        steps.when(When::AlwaysWith(with.to_vec()));
        steps.after(after.iter().cloned());
    }
}

/// Errors (`Invalid`): a file of the site has the path of another file that provision writes on its host.
pub(super) fn refuse_conflicts(input: &Input<'_>, all: &[Desired]) -> Result<()> {
    let with_files = all.iter().filter(|d| input.site_files.get(&d.host).is_some_and(|files| !files.is_empty()));
    let mut taken: HashSet<(&String, String)> =
        with_files.flat_map(|d| writes(&d.action).map(|path| (&d.host, path.into_owned()))).collect();
    for (host, files) in &input.site_files {
        if let Some(Wanted { file, .. }) = files.iter().find(|w| !taken.insert((host, w.file.path.clone()))) {
            let message = format!("{} of [[files]] would replace a file of provision; nothing was changed", file.path);
            return Err(Error::invalid(message)
                .on(host)
                .hint("use the key of the inventory that sets it, or another path"));
        }
    }
    Ok(())
}
