//! The rules for the turns of nodes. They follow from the [`Impact`] of each action and the [`Turns`] of its phase.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use super::{Step, Violation, violation};
use crate::action::{Action, Disruption, Impact, MISSED_RESTORE};
use crate::cluster::facts::{Facts, HostFacts, RUNTIME_FILES};
use crate::cluster::kubeadm::NodeObject;
use crate::cluster::state::Membership;
use crate::core::Reading;
use crate::core::{Limit, PhaseId, Scope, Turns, spec};
use crate::inventory::{Inventory, Role};
use crate::plan::adoption::adopts;
use crate::plan::assemble::writes;

const KUBELET_PROGRAM: &str = "/usr/local/bin/kubelet";

/// Adds the violations of the rules for turns. The needs of the steps must be valid.
pub(super) fn check(
    inv: &Inventory,
    facts: &Facts,
    steps: &[Step],
    places: &HashMap<&str, usize>,
    found: &mut Vec<Violation>,
) {
    let hosts = Hosts::of(inv, facts, steps);
    let mut scan = Scan::default();
    for (at, step) in steps.iter().enumerate() {
        scan.step(&hosts, at, step, found);
    }
    for open in scan.open.values() {
        let Some(step) = open.unchecked else { continue };
        found.push(violation("turn-ends-healthy", step, "no later step waits until its host works again"));
    }
    one_after_the_other(inv, facts, steps, &scan.absences, &ended_before(steps, places, &scan.absences), found);
}

/// The node objects. Without them only repairs are planned, which take no turns, and each pool has the lowest limit.
fn objects(facts: &Facts) -> &[NodeObject] {
    match &facts.nodes {
        Reading::Known(objects) => objects,
        Reading::Unknown(_) => &[],
    }
}

/// Whether the host can have pods. Before its adoption, a node has them without our record of its join.
fn runs_pods(host: &HostFacts) -> bool {
    (host.state.joined || host.adoption.is_pending()) && host.runs_containers
}

/// Whether an adopted host still runs its etcd member with the unit of Kubespray or KubeKey.
fn awaits_takeover(inv: &Inventory, facts: &Facts, name: &str) -> bool {
    let member = facts.hosts.get(name).and_then(|host| host.etcd.as_ref()?.site.as_ref());
    inv.adopt.contains_key(name) && member.is_some_and(|member| member.active)
}

/// The hosts by what a restart would cost.
struct Hosts {
    planes: HashSet<String>,
    /// The nodes that are Ready in a cluster that answers, and that the plan does not clear.
    nodes: HashSet<String>,
    /// The hosts with a member of etcd as a unit that is healthy or awaits its takeover, which the plan does not clear.
    members: HashSet<String>,
    /// The hosts that run only etcd.
    only_etcd: HashSet<String>,
    /// These keep their programs and settings, and so their pods.
    adopted: HashSet<String>,
}

impl Hosts {
    fn of(inv: &Inventory, facts: &Facts, steps: &[Step]) -> Self {
        let destroys = steps.iter().filter(|step| step.action.disruption() == Disruption::Destructive);
        let cleared: HashSet<&String> = destroys.map(|step| &step.host).collect();
        let mut machines = inv.machines();
        machines.retain(|node| !cleared.contains(&node.name));
        let names = |counts: &dyn Fn(&crate::inventory::Node) -> bool| -> HashSet<String> {
            machines.iter().filter(|node| counts(node)).map(|node| node.name.clone()).collect()
        };
        let members = names(&|node| facts.membership(inv, node) == Membership::Member);
        let answers = facts.api_host.as_ref().is_some_and(|name| members.contains(name));
        let ready =
            objects(facts).iter().filter(|o| !inv.skips(&o.name) && o.ready && !o.labels.contains_key(MISSED_RESTORE));
        let ready: HashSet<&String> = ready.map(|object| &object.name).collect();
        let runs = |name: &String| facts.hosts.get(name).is_some_and(runs_pods);
        Self {
            planes: inv.control_planes().into_iter().map(|node| node.name).collect(),
            nodes: names(&|n| answers && members.contains(&n.name) && ready.contains(&n.name) && runs(&n.name)),
            members: names(&|node| facts.serves_etcd(&node.name) || awaits_takeover(inv, facts, &node.name)),
            only_etcd: names(&|node| node.role == Role::Etcd),
            adopted: names(&|node| adopts(facts, node)),
        }
    }

    /// Whether the step concerns something that serves. Every other step installs or repairs.
    fn serves(&self, step: &Step) -> bool {
        match step.phase == PhaseId::Etcd || self.only_etcd.contains(&step.host) {
            true => self.members.contains(&step.host),
            false => self.nodes.contains(&step.host) || step.phase == PhaseId::Defragment,
        }
    }

    /// Whether this step shows that the host works again.
    fn is_check(&self, step: &Step, host: &str) -> bool {
        match &step.action {
            Action::WaitEtcdMembers(_) | Action::WaitEtcdQuorum(_) => spec(step.phase).scope == Scope::EtcdHosts,
            Action::WaitControlPlane(wait) => wait.node == host,
            Action::WaitNodeReady(_) | Action::WaitNodeVersion(_) | Action::Gate(_) | Action::WaitGates(_) => {
                !self.planes.contains(host) && step.nodes().contains(&host)
            }
            _ => false,
        }
    }
}

/// A host that may be out of service: from its cordon or its first change, until it is checked and uncordoned.
struct Absence<'a> {
    host: &'a str,
    begins: usize,
    ends: usize,
}

/// An absence that has not ended.
struct Open<'a> {
    number: usize,
    is_cordoned: bool,
    /// The last change that no wait has followed.
    unchecked: Option<&'a Step>,
}

/// Follows the steps in the order of the plan.
#[derive(Default)]
struct Scan<'a> {
    absences: Vec<Absence<'a>>,
    open: BTreeMap<&'a str, Open<'a>>,
    drained: HashSet<&'a str>,
}

impl<'a> Scan<'a> {
    fn step(&mut self, hosts: &Hosts, at: usize, step: &'a Step, found: &mut Vec<Violation>) {
        match &step.action {
            Action::Cordon(cordon) => self.begin(&cordon.node, at).is_cordoned = true,
            Action::Drain(drain) => _ = self.drained.insert(&drain.node),
            Action::Uncordon(uncordon) => {
                self.drained.remove(uncordon.node.as_str());
                self.open.get_mut(uncordon.node.as_str()).into_iter().for_each(|open| open.is_cordoned = false);
            }
            _ => self.change(hosts, at, step, found),
        }
        let absences = &mut self.absences;
        self.open.retain(|host, open| {
            open.unchecked = open.unchecked.filter(|_| !hosts.is_check(step, host));
            let has_ended = !open.is_cordoned && open.unchecked.is_none();
            if has_ended {
                absences[open.number].ends = at;
            }
            !has_ended
        });
    }

    fn change(&mut self, hosts: &Hosts, at: usize, step: &'a Step, found: &mut Vec<Violation>) {
        let impact = if replaces_service(step) { Impact::Drained } else { step.action.impact() };
        if impact < Impact::Host {
            return;
        }
        match step.phase.turns() {
            Turns::Impossible => return,
            Turns::None | Turns::OwnChecks if !hosts.serves(step) => return,
            Turns::None => {
                let text = "it may take a host out of service, and its phase changes all hosts at once";
                return found.push(violation("inside-a-turn", step, text));
            }
            Turns::OwnChecks | Turns::Checked => {}
        }
        let is_empty = self.drained.contains(step.host.as_str()) || hosts.adopted.contains(&step.host);
        if impact == Impact::Drained && !is_empty {
            found.push(violation("drain-first", step, "its node is not drained"));
        }
        if step.action.impact() >= Impact::Host {
            let open = self.begin(&step.host, at);
            open.unchecked = if step.action.checks_its_host() { open.unchecked } else { Some(step) };
        }
    }

    fn begin(&mut self, host: &'a str, at: usize) -> &mut Open<'a> {
        self.open.entry(host).or_insert_with(|| {
            self.absences.push(Absence { host, begins: at, ends: usize::MAX });
            Open { number: self.absences.len() - 1, is_cordoned: false, unchecked: None }
        })
    }
}

/// Whether the step gives the kubelet or the container runtime another version.
fn replaces_service(step: &Step) -> bool {
    matches!(step.phase, PhaseId::UpgradeControlPlane | PhaseId::UpgradeWorker)
        && writes(&step.action).any(|path| path == KUBELET_PROGRAM || RUNTIME_FILES.contains(&&*path))
}

/// The hosts of which only some may be out of service at the same time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Group<'a> {
    /// With the hosts of etcd.
    ControlPlanes,
    Pool(Option<&'a str>),
}

/// `over` has, for each step, the absences that certainly end before it.
fn one_after_the_other(
    inv: &Inventory,
    facts: &Facts,
    steps: &[Step],
    absences: &[Absence<'_>],
    over: &[Numbers],
    found: &mut Vec<Violation>,
) {
    let workers = inv.hosts.iter().filter(|host| host.role.is_worker());
    let pools: HashMap<&str, Group<'_>> = workers.map(|w| (w.name.as_str(), Group::Pool(w.pool.as_deref()))).collect();
    let group_of = |host: &str| pools.get(host).copied().unwrap_or(Group::ControlPlanes);
    let mut sizes: BTreeMap<Group<'_>, usize> = BTreeMap::new();
    for object in objects(facts) {
        *sizes.entry(group_of(&object.name)).or_default() += 1;
    }
    let groups: Vec<Group<'_>> = absences.iter().map(|absence| group_of(absence.host)).collect();
    for (number, absence) in absences.iter().enumerate() {
        let mut together = absences.iter().enumerate().filter(|(other, with)| {
            !over[absence.begins].has(*other) && !over[with.begins].has(number) && groups[*other] == groups[number]
        });
        let step = &steps[absence.begins];
        let Group::Pool(pool) = groups[number] else {
            if let Some((_, with)) = together.find(|(other, with)| *other < number && with.host != absence.host) {
                let text = format_args!("{} is still being changed", with.host);
                found.push(violation("control-planes-in-turn", step, text));
            }
            continue;
        };
        let together: BTreeSet<&str> = together.map(|(_, with)| with.host).collect();
        let most = inv.max_unavailable(pool).of(sizes.get(&groups[number]).copied().unwrap_or(0)).max(1);
        if together.len() > most {
            let text = format_args!("{} workers of one pool have their turn together, {most} may", together.len());
            found.push(violation("pool-floor", step, text));
        }
    }
}

/// A set of small numbers.
#[derive(Clone)]
struct Numbers(Vec<u64>);

impl Numbers {
    fn insert(&mut self, number: usize) {
        self.0[number / 64] |= 1 << (number % 64);
    }
    fn has(&self, number: usize) -> bool {
        self.0[number / 64] & (1 << (number % 64)) != 0
    }
}

/// For each step, the numbers of the absences that certainly end before it starts.
fn ended_before(steps: &[Step], places: &HashMap<&str, usize>, absences: &[Absence<'_>]) -> Vec<Numbers> {
    let mut ends: HashMap<usize, Vec<usize>> = HashMap::new();
    for (number, absence) in absences.iter().enumerate() {
        ends.entry(absence.ends).or_default().push(number);
    }
    let none = Numbers(vec![0; absences.len().div_ceil(64)]);
    let mut all: Vec<Numbers> = Vec::with_capacity(steps.len());
    let mut last_of_host: HashMap<&str, usize> = HashMap::new();
    let mut last_of_phase: HashMap<PhaseId, usize> = HashMap::new();
    for (at, step) in steps.iter().enumerate() {
        let mut ended = none.clone();
        // The steps of a host run one after the other, and so do all steps of some phases.
        let in_phase = last_of_phase.insert(step.phase, at).filter(|_| spec(step.phase).concurrency == Limit::InOrder);
        let before = last_of_host.insert(&step.host, at).into_iter().chain(in_phase);
        for earlier in step.needs.iter().filter_map(|need| places.get(need.as_str()).copied()).chain(before) {
            for (word, more) in ended.0.iter_mut().zip(&all[earlier].0) {
                *word |= more;
            }
            ends.get(&earlier).into_iter().flatten().for_each(|number| ended.insert(*number));
        }
        all.push(ended);
    }
    all
}
