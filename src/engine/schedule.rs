//! Decides which step starts next. This module does no I/O and reads no clock.

use std::collections::{BTreeSet, HashMap, VecDeque};

use super::batch::is_batched;
use crate::action::Action;
use crate::core::error::{Error, Result};
use crate::core::{Limit, PhaseId, spec};
use crate::plan::{Step, StepId};

/// How many uploads to one host run at the same time: while the node hashes one blob, the second one uses the link.
const UPLOADS_PER_HOST: usize = 2;

/// How a step ended, as far as the other steps depend on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// The host has the planned state.
    Succeeded,
    /// The step failed.
    Failed,
    /// The step failed, but only its host is excluded from the rest of the phase. The steps that wait for it may start.
    Left,
}

/// A step that will not run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Skip {
    /// The index of the step in the plan.
    pub index: usize,
    /// The reason.
    pub why: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Waiting,
    Running,
    /// The step runs in the batch of an earlier one.
    Follows,
    Ended,
}

#[derive(Debug)]
struct Node {
    id: StepId,
    phase: PhaseId,
    host: usize,
    /// Of the steps that may start, those of a lower rank start first.
    rank: usize,
    upload: bool,
    batched: bool,
    state: State,
    /// The number of unfinished steps that this step waits for.
    blockers: usize,
    /// The steps that wait for this step.
    followers: Vec<usize>,
    /// Whether the step waits for the images of all hosts. All these images together count as one blocker.
    gated: bool,
}

/// The order of a plan's steps during the execution.
///
/// - A step starts after all steps in its `needs`, and after the earlier steps of its host. Of consecutive uploads to a
///   host, two run at the same time.
/// - In a phase with [`Limit::InOrder`] every step waits for the previous step of the phase, on whichever host.
/// - In a phase with `after_images` no step starts before every step of the phase `images` succeeded, even
///   if the plan does not say so. In a new cluster, which serves nothing, a host joins when it has its own images.
/// - The control planes of a new cluster are prepared first when more steps may start than the concurrency allows.
/// - When a step excludes its host ([`End::Left`]), only the remaining steps of the phase on that host are skipped.
/// - When a step fails, the steps that wait for it, the remaining steps of its host and all later phases are skipped.
///   Other hosts continue to the end of the phase in which the step failed.
#[derive(Debug)]
pub struct Schedule {
    nodes: Vec<Node>,
    /// The rank and the index of each step that waits for no other one.
    ready: BTreeSet<(usize, usize)>,
    running: usize,
    running_on: Vec<usize>,
    concurrency: usize,
    /// The number of steps in the phase `images` that have not succeeded yet.
    images_left: usize,
}

impl Schedule {
    /// Orders `steps`. At most `concurrency` of them (at least one) run at the same time.
    ///
    /// Errors (`Invalid`): two steps have the same id, a step needs one that is not in the plan,
    /// or steps wait for each other.
    pub fn new(steps: &[Step], concurrency: usize) -> Result<Self> {
        let mut by_id = HashMap::new();
        let mut hosts = HashMap::new();
        let mut nodes = Vec::with_capacity(steps.len());
        let is_new = is_new_cluster(steps);
        let joins_first = |step: &&Step| matches!(step.phase, PhaseId::Init | PhaseId::JoinControlPlane);
        let control_planes: BTreeSet<&str> = steps.iter().filter(joins_first).map(|step| step.host.as_str()).collect();
        let joins = |phase| matches!(phase, PhaseId::Init | PhaseId::JoinControlPlane | PhaseId::JoinWorker);
        for (index, step) in steps.iter().enumerate() {
            if by_id.insert(step.id.as_str(), index).is_some() {
                return Err(Error::invalid(format!("the plan has two steps named `{}`", step.id)));
            }
            let next = hosts.len();
            nodes.push(Node {
                id: step.id.clone(),
                phase: step.phase,
                host: *hosts.entry(step.host.as_str()).or_insert(next),
                rank: usize::from(is_new && !control_planes.contains(step.host.as_str())),
                upload: step.action.is_upload(),
                batched: is_batched(step),
                state: State::Waiting,
                blockers: 0,
                followers: Vec::new(),
                gated: spec(step.phase).after_images && !(is_new && joins(step.phase)),
            });
        }
        let images_left = nodes.iter().filter(|n| n.phase == PhaseId::Images).count();
        let mut before = rules(&nodes);
        for (index, step) in steps.iter().enumerate() {
            for need in &step.needs {
                let Some(&needed) = by_id.get(need.as_str()) else {
                    return Err(Error::invalid(format!("step `{}` needs `{need}`, which is not in the plan", step.id)));
                };
                before[index].insert(needed);
            }
        }
        for (index, earlier) in before.iter().enumerate() {
            nodes[index].blockers = earlier.len() + usize::from(nodes[index].gated && images_left > 0);
            for &e in earlier {
                nodes[e].followers.push(index);
            }
        }
        refuse_cycles(&nodes, images_left)?;
        let ready = (0..nodes.len()).filter(|&i| nodes[i].blockers == 0).map(|i| (nodes[i].rank, i)).collect();
        let running_on = vec![0; hosts.len()];
        Ok(Self { nodes, ready, running: 0, running_on, concurrency: concurrency.max(1), images_left })
    }

    /// The index of a step that may start now. The step counts as running from then on. `None`: no step may
    /// start before a running step ends.
    pub fn start_next(&mut self) -> Option<usize> {
        let index = self.next_to_start()?;
        self.ready.remove(&(self.nodes[index].rank, index));
        self.nodes[index].state = State::Running;
        self.running += 1;
        self.running_on[self.nodes[index].host] += 1;
        Some(index)
    }

    /// The step that [`Self::start_next`] would start.
    #[must_use]
    pub fn next_to_start(&self) -> Option<usize> {
        if self.running >= self.concurrency {
            return None;
        }
        // Any step except an upload becomes ready only when its host is idle, so it is enough to
        // count the steps of the host.
        self.ready.iter().map(|&(_, index)| index).find(|&index| {
            let node = &self.nodes[index];
            self.running_on[node.host] < if node.upload { UPLOADS_PER_HOST } else { 1 }
        })
    }

    /// The next step of the batch whose last step is `last`, if there is one. It needs no place among the running steps.
    pub fn start_in_batch(&mut self, last: usize) -> Option<usize> {
        let before = &self.nodes[last];
        let index = before.followers.iter().copied().find(|&index| {
            let next = &self.nodes[index];
            before.batched
                && next.batched
                && (next.host, next.phase, next.state, next.blockers) == (before.host, before.phase, State::Waiting, 1)
        })?;
        self.nodes[index].state = State::Follows;
        Some(index)
    }

    /// Records that a step of a batch did not run. The failure of the step before it must be recorded next.
    pub fn leave_batch(&mut self, index: usize) {
        self.nodes[index].state = State::Waiting;
    }

    /// Records that a running step ended. Returns the steps that will not run for that reason.
    pub fn end(&mut self, index: usize, end: End) -> Vec<Skip> {
        if std::mem::replace(&mut self.nodes[index].state, State::Ended) == State::Running {
            self.running -= 1;
            self.running_on[self.nodes[index].host] -= 1;
        }
        match end {
            End::Succeeded => {
                self.release(index);
                Vec::new()
            }
            End::Left => self.leave_out(index),
            End::Failed => self.skip_after(index),
        }
    }

    /// Skips all steps that have not started, and returns them.
    pub fn stop(&mut self, why: &str) -> Vec<Skip> {
        self.stop_only(|_| true, why)
    }

    /// Skips these steps, as far as they have not started. The steps that wait for them never start.
    pub fn stop_only(&mut self, stops: impl Fn(usize) -> bool, why: &str) -> Vec<Skip> {
        (0..self.nodes.len()).filter(|&i| stops(i)).filter_map(|i| self.skip(i, || why.to_owned())).collect()
    }

    /// Whether every step ended or was skipped.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.nodes.iter().all(|n| n.state == State::Ended)
    }

    fn release(&mut self, index: usize) {
        let mut followers = self.nodes[index].followers.clone();
        if self.nodes[index].phase == PhaseId::Images {
            self.images_left -= 1;
            if self.images_left == 0 {
                followers.extend(self.gated());
            }
        }
        for follower in followers {
            self.nodes[follower].blockers -= 1;
            if self.nodes[follower].blockers == 0 && self.nodes[follower].state == State::Waiting {
                self.ready.insert((self.nodes[follower].rank, follower));
            }
        }
    }

    fn leave_out(&mut self, left: usize) -> Vec<Skip> {
        let cause = self.nodes[left].id.clone();
        let (host, phase) = (self.nodes[left].host, self.nodes[left].phase);
        let of_it = |n: &Node| n.host == host && n.phase == phase;
        let skips: Vec<Skip> = (0..self.nodes.len())
            .filter(|&i| of_it(&self.nodes[i]))
            .collect::<Vec<_>>()
            .into_iter()
            .filter_map(|i| self.skip(i, || format!("{cause} excluded this host")))
            .collect();
        self.release(left);
        for skip in &skips {
            self.release(skip.index);
        }
        skips
    }

    fn skip_after(&mut self, failed: usize) -> Vec<Skip> {
        let mut skips = Vec::new();
        let cause = self.nodes[failed].id.clone();
        let (host, phase) = (self.nodes[failed].host, self.nodes[failed].phase);
        let mut queue = VecDeque::from([failed]);
        let mut images = true;
        while let Some(index) = queue.pop_front() {
            for follower in self.after(index, &mut images) {
                if let Some(skip) = self.skip(follower, || format!("it comes after {cause}, which failed")) {
                    skips.push(skip);
                    queue.push_back(follower);
                }
            }
        }
        for index in 0..self.nodes.len() {
            let why = if self.nodes[index].host == host {
                format!("{cause} failed on this host")
            } else if self.nodes[index].phase > phase {
                format!("no later phase starts after {cause} failed")
            } else {
                continue;
            };
            skips.extend(self.skip(index, || why));
        }
        // A step of an earlier phase may wait for a skipped step. It can never start either.
        let mut queue: VecDeque<usize> = skips.iter().map(|s| s.index).collect();
        while let Some(index) = queue.pop_front() {
            for follower in self.after(index, &mut images) {
                let after = self.nodes[index].id.clone();
                if let Some(skip) = self.skip(follower, || format!("it comes after {after}, which did not run")) {
                    skips.push(skip);
                    queue.push_back(follower);
                }
            }
        }
        skips
    }

    /// The steps that wait for a step. Those that wait for all images are included only while `once` is true.
    fn after(&self, index: usize, once: &mut bool) -> Vec<usize> {
        let mut all = self.nodes[index].followers.clone();
        if self.nodes[index].phase == PhaseId::Images && std::mem::take(once) {
            all.extend(self.gated());
        }
        all
    }

    fn gated(&self) -> impl Iterator<Item = usize> {
        (0..self.nodes.len()).filter(|&i| self.nodes[i].gated)
    }

    fn skip(&mut self, index: usize, why: impl FnOnce() -> String) -> Option<Skip> {
        if self.nodes[index].state != State::Waiting {
            return None;
        }
        self.nodes[index].state = State::Ended;
        self.ready.remove(&(self.nodes[index].rank, index));
        Some(Skip { index, why: why() })
    }
}

/// Whether the steps create a cluster. A restore also runs `kubeadm init`, but for nodes that serve.
fn is_new_cluster(steps: &[Step]) -> bool {
    steps.iter().any(|step| matches!(step.action, Action::KubeadmInit(_)))
        && steps.iter().all(|step| step.phase != PhaseId::Restore)
}

/// The steps that each step waits for by the rules of [`Schedule`], without its `needs` and the images of all hosts.
fn rules(nodes: &[Node]) -> Vec<BTreeSet<usize>> {
    /// The end of a host's queue: the last step that all later steps wait for, and the uploads after it.
    #[derive(Default)]
    struct Tail {
        last: Option<usize>,
        uploads: Vec<usize>,
    }
    let mut before = vec![BTreeSet::new(); nodes.len()];
    let mut tails: HashMap<usize, Tail> = HashMap::new();
    let mut last_in_order: HashMap<PhaseId, usize> = HashMap::new();
    for (index, node) in nodes.iter().enumerate() {
        let tail = tails.entry(node.host).or_default();
        before[index].extend(tail.last);
        if node.upload {
            tail.uploads.push(index);
        } else {
            before[index].extend(tail.uploads.drain(..));
            tail.last = Some(index);
        }
        if spec(node.phase).concurrency == Limit::InOrder {
            before[index].extend(last_in_order.insert(node.phase, index));
        }
    }
    before
}

fn refuse_cycles(nodes: &[Node], mut images_left: usize) -> Result<()> {
    let mut blockers: Vec<usize> = nodes.iter().map(|n| n.blockers).collect();
    let mut free: Vec<usize> = (0..nodes.len()).filter(|&i| blockers[i] == 0).collect();
    let mut seen = 0;
    while let Some(index) = free.pop() {
        seen += 1;
        let mut followers = nodes[index].followers.clone();
        if nodes[index].phase == PhaseId::Images {
            images_left -= 1;
            if images_left == 0 {
                followers.extend((0..nodes.len()).filter(|&i| nodes[i].gated));
            }
        }
        for follower in followers {
            blockers[follower] -= 1;
            if blockers[follower] == 0 {
                free.push(follower);
            }
        }
    }
    if seen == nodes.len() {
        return Ok(());
    }
    let stuck: Vec<&str> =
        (0..nodes.len()).filter(|&i| blockers[i] > 0).map(|i| nodes[i].id.as_str()).take(5).collect();
    Err(Error::invalid(format!("the plan can never end: these steps wait for one another: {}", stuck.join(", "))))
}

#[cfg(test)]
#[path = "schedule_tests.rs"]
mod tests;
