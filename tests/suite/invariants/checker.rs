//! The rules that a cluster must obey after every single change. They do not use the planner.

use std::collections::{BTreeMap, BTreeSet};

use provision::fake::{Cause, World};
use provision::inventory::Share;

/// The minor and the patch version. The major version is always 1.
pub type Version = (u32, u32);

/// The state of one node at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Node {
    /// The pool of a worker.
    pub pool: Option<String>,
    /// Whether its node object is Ready.
    pub ready: bool,
    /// Whether it is cordoned.
    pub cordoned: bool,
    /// Whether `provision` cordoned it.
    pub ours: bool,
    /// The version of its kubelet.
    pub kubelet: Version,
}

/// The state of one control plane at one moment: only that of its own static pods.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plane {
    /// Whether its API server and etcd run.
    pub up: bool,
    /// Whether it is down because it is being changed.
    pub restarting: bool,
    /// The versions of its static pods.
    pub components: BTreeMap<String, Version>,
}

/// The state of the cluster at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Observed {
    /// The nodes with a node object, by name.
    pub nodes: BTreeMap<String, Node>,
    /// The members of etcd, by name.
    pub planes: BTreeMap<String, Plane>,
    /// The version in the cluster's own configuration.
    pub configured: Option<Version>,
}

/// How many nodes a pool may lose.
#[derive(Debug, Clone)]
pub struct Policy {
    /// The pool of every worker; "" for workers without a pool.
    pub pools: BTreeMap<String, String>,
    pub max_unavailable: Share,
    /// Nodes that the user removes. They do not count for their pools and for the control planes.
    pub leaving: BTreeSet<String>,
}

impl Policy {
    /// How many of `total` nodes must stay. This repeats the rule without the code of the planner: a share is rounded
    /// down, but one node may always be unavailable.
    pub fn floor(&self, total: usize) -> usize {
        let may_go = match self.max_unavailable {
            Share::Count(n) => n as usize,
            Share::Percent(p) => total * usize::from(p) / 100,
        };
        total.saturating_sub(may_go.max(1))
    }
}

pub fn version(text: &str) -> Option<Version> {
    let mut parts = text.trim().trim_start_matches('v').split('.').skip(1).map(str::parse);
    Some((parts.next()?.ok()?, parts.next()?.ok()?))
}

fn voters(seen: &Observed) -> usize {
    seen.planes.values().filter(|p| p.up || p.restarting).count()
}

/// Reads the state of the world in memory.
pub fn observe(world: &World, policy: &Policy) -> Observed {
    let nodes = world.nodes.iter().map(|(name, record)| {
        let seen = Node {
            pool: policy.pools.get(name).filter(|_| !policy.leaving.contains(name)).cloned(),
            ready: world.ready(name),
            cordoned: record.unschedulable,
            ours: record.marks.contains_key("cordoned-by") || record.marks.get("leaving").is_some_and(|by| by == "us"),
            kubelet: version(&world.kubelet_version(name)).unwrap_or_default(),
        };
        (name.clone(), seen)
    });
    let planes = world.etcd.keys().map(|name| {
        let machine = &world.machines[name];
        let manifests =
            ["etcd", "kube-apiserver"].iter().all(|c| machine.has(&format!("/etc/kubernetes/manifests/{c}.yaml")));
        let components = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"].iter();
        let plane = Plane {
            up: world.is_running(name) && manifests && machine.runs("containerd.service"),
            restarting: world.restarting.contains(name) || world.resyncs_now(name),
            components: components
                .filter_map(|c| Some(((*c).to_owned(), version(&world.component_version(name, c))?)))
                .collect(),
        };
        (name.clone(), plane)
    });
    Observed { nodes: nodes.collect(), planes: planes.collect(), configured: version(&world.configured) }
}

/// Stores the previous state, and reports which rules a change breaks.
#[derive(Debug)]
pub struct Checker {
    pub policy: Policy,
    before: Observed,
    /// All versions that each kubelet had, because a kubelet can be rolled back to them.
    kubelets: BTreeMap<String, BTreeSet<Version>>,
    /// How many healthy voters etcd must keep while a node that serves is replaced.
    pub voters: Option<usize>,
    /// How many changes were checked.
    pub checks: usize,
}

impl Checker {
    pub fn new(policy: Policy) -> Self {
        Self { policy, before: Observed::default(), kubelets: BTreeMap::new(), voters: None, checks: 0 }
    }

    /// From now on, etcd must keep its current number of healthy voters. A member that restarts counts.
    pub fn keep_voters(&mut self) {
        self.voters = Some(voters(&self.before));
    }

    /// Returns the rules that are broken now and were not before. States that a failure causes are only stored.
    pub fn check(&mut self, now: Observed, cause: Cause) -> Vec<String> {
        self.checks += 1;
        let mut wrong = Vec::new();
        if cause == Cause::Call && now != self.before {
            self.etcd(&now, &mut wrong);
            if self.voters.is_some_and(|floor| voters(&now) < floor) {
                wrong.push(format!("etcd has {} healthy voters, and had {:?}", voters(&now), self.voters));
            }
            self.planes(&now, &mut wrong);
            self.floors(&now, &mut wrong);
            self.skew(&now, &mut wrong);
            self.steps(&now, &mut wrong);
            self.cordons(&now, &mut wrong);
        }
        if cause == Cause::Accident {
            self.voters = self.voters.map(|floor| floor.min(voters(&now)));
        }
        for (name, node) in &now.nodes {
            self.kubelets.entry(name.clone()).or_default().insert(node.kubelet);
        }
        self.before = now;
        wrong
    }

    /// etcd has a quorum. Without one, no change makes it worse.
    fn etcd(&self, now: &Observed, wrong: &mut Vec<String>) {
        let up = |seen: &Observed| seen.planes.values().filter(|p| p.up).count();
        let has = |seen: &Observed| up(seen) * 2 > seen.planes.len();
        if now.planes.is_empty() || has(now) {
            return;
        }
        // One or two members cannot restart without losing the quorum, so the member that is being changed is allowed
        // to be down.
        let worked = now.planes.values().filter(|p| p.restarting).count();
        if now.planes.len() <= 2 && worked == 1 && up(now) + worked == now.planes.len() {
            return;
        }
        let worse = up(now) < up(&self.before) || now.planes.len() > self.before.planes.len();
        if has(&self.before) || worse {
            wrong.push(format!("etcd lost its quorum: {} of {} members run", up(now), now.planes.len()));
        }
    }

    /// No control plane is taken down while another one is down. None is drained while another one is down or being
    /// drained, for whatever reason.
    fn planes(&self, now: &Observed, wrong: &mut Vec<String>) {
        let down = |seen: &Observed, name: &str| {
            seen.planes.get(name).is_some_and(|p| !p.up || seen.nodes.get(name).is_some_and(|n| !n.ready))
        };
        let emptied = |seen: &Observed, name: &str| {
            !self.policy.leaving.contains(name) && seen.nodes.get(name).is_some_and(|n| n.cordoned && n.ours)
        };
        let known = |name: &&&String| self.before.planes.contains_key(**name);
        let all_down: Vec<&String> = now.planes.keys().filter(|p| down(now, p)).collect();
        let away: Vec<&String> = now.planes.keys().filter(|p| down(now, p) || emptied(now, p)).collect();
        let taken: Vec<&&String> = all_down.iter().filter(known).filter(|p| !down(&self.before, p)).collect();
        if all_down.len() > 1 && !taken.is_empty() {
            wrong.push(format!("control planes {taken:?} were taken down, and {all_down:?} are down then"));
        }
        let taken: Vec<&&String> =
            away.iter().filter(known).filter(|p| emptied(now, p) && !emptied(&self.before, p)).collect();
        if away.len() > 1 && !taken.is_empty() {
            wrong.push(format!("control planes {taken:?} were cordoned, and {away:?} are away then"));
        }
    }

    /// No worker becomes unavailable when its pool then has too few nodes.
    fn floors(&self, now: &Observed, wrong: &mut Vec<String>) {
        let serves = |seen: &Observed, name: &str| seen.nodes.get(name).is_some_and(|n| n.ready && !n.cordoned);
        let mut pools: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (name, node) in &now.nodes {
            if let Some(pool) = &node.pool {
                pools.entry(pool).or_default().push(name);
            }
        }
        for (pool, nodes) in pools {
            let taken: Vec<&&str> = nodes.iter().filter(|n| serves(&self.before, n) && !serves(now, n)).collect();
            let left = nodes.iter().filter(|n| serves(now, n)).count();
            let floor = self.policy.floor(nodes.len());
            if !taken.is_empty() && left < floor {
                wrong.push(format!(
                    "{taken:?} left pool `{pool}` with {left} of {} nodes, its floor is {floor}",
                    nodes.len()
                ));
            }
        }
    }

    /// No kubelet is newer than an API server.
    fn skew(&self, now: &Observed, wrong: &mut Vec<String>) {
        let ahead = |seen: &Observed| -> BTreeSet<(String, String)> {
            let servers =
                seen.planes.iter().filter_map(|(p, plane)| Some((p, *plane.components.get("kube-apiserver")?)));
            servers
                .flat_map(|(p, server)| {
                    let newer = seen.nodes.iter().filter(move |(_, n)| n.kubelet > server);
                    newer.map(move |(name, _)| (name.clone(), p.clone()))
                })
                .collect()
        };
        let before = ahead(&self.before);
        for (node, plane) in ahead(now).difference(&before) {
            wrong.push(format!("the kubelet of {node} became newer than the API server of {plane}"));
        }
    }

    /// Every component is upgraded by one minor version at a time, and is rolled back only to a version that it had.
    fn steps(&self, now: &Observed, wrong: &mut Vec<String>) {
        let mut moves: Vec<(String, Version, Version, bool)> = Vec::new();
        for (name, plane) in &now.planes {
            let Some(old) = self.before.planes.get(name) else { continue };
            for (component, to) in &plane.components {
                moves.extend(
                    old.components.get(component).map(|from| (format!("{component} of {name}"), *from, *to, false)),
                );
            }
        }
        for (name, node) in &now.nodes {
            let Some(old) = self.before.nodes.get(name) else { continue };
            let had =
                !now.planes.contains_key(name) && self.kubelets.get(name).is_some_and(|k| k.contains(&node.kubelet));
            moves.push((format!("kubelet of {name}"), old.kubelet, node.kubelet, had));
        }
        if let (Some(from), Some(to)) = (self.before.configured, now.configured) {
            moves.push(("the cluster's configuration".into(), from, to, false));
        }
        for (what, from, to, had) in moves {
            if to.0 > from.0 + 1 {
                wrong.push(format!("{what} skipped a minor: {from:?} to {to:?}"));
            }
            if to < from && !had {
                wrong.push(format!("{what} went back: {from:?} to {to:?}"));
            }
        }
    }

    /// Only the user uncordons a node that the user cordoned.
    fn cordons(&self, now: &Observed, wrong: &mut Vec<String>) {
        for (name, node) in &now.nodes {
            if self.before.nodes.get(name).is_some_and(|b| b.cordoned && !b.ours) && !node.cordoned {
                wrong.push(format!("{name} was uncordoned, and we had not cordoned it"));
            }
        }
    }
}
