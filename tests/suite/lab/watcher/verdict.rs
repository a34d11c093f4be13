//! Which observations the steps of the plans and the faults of the test explain. Pure.

use std::ops::RangeInclusive;

use chrono::{DateTime, TimeDelta, Utc};
use provision::core::PhaseId;

use super::observation::{Observation, Observed};
use super::steps::Step;

/// Objects have their times in whole seconds.
const ROUNDING: TimeDelta = TimeDelta::seconds(1);
/// How long the effects of a step may follow it. A new kubelet restarts the containers of its node within this time.
const SETTLING: TimeDelta = TimeDelta::seconds(60);
/// How long a step may continue on its host when its command is killed.
const UNATTENDED: TimeDelta = TimeDelta::seconds(120);
/// How long a drain may continue after another node has become NotReady.
const REACTION: TimeDelta = TimeDelta::seconds(30);
/// How long after its start a kubelet may report its pods as not ready.
const FIRST_PROBES: TimeDelta = TimeDelta::seconds(10);
/// These exit by design when they lose their Lease.
const ELECTED: [&str; 2] = ["kube-controller-manager", "kube-scheduler"];

type Period = RangeInclusive<DateTime<Utc>>;

pub struct History<'a> {
    pub steps: &'a [Step],
    pub observed: &'a [Observed],
    pub control_planes: Vec<String>,
}

/// What a step or a fault announces.
#[derive(PartialEq)]
enum Effect<'a> {
    /// The system containers of a node restart. While it is cordoned, so may the others and its kubelet.
    Restarts(&'a str),
    /// A node does not serve.
    Absence(&'a str),
    /// Pods have ended without a drain, and clients may still be sent to them.
    LostPods,
    /// A plan has warned that some pods stop answering for a moment. The API is not concerned.
    UnreadyPods,
    /// The pods of a node count as not ready for a moment, so an application without other pods does not answer.
    FirstProbes(&'a str),
    /// The API and etcd do not answer.
    NoApi,
    /// The cluster returns to an earlier state.
    LostWrites,
    /// The cluster is stopped.
    Everything,
}

impl History<'_> {
    pub fn unexplained(&self) -> Vec<Observed> {
        let mut effects: Vec<(Effect<'_>, Period)> = self.steps.iter().flat_map(|step| self.of_step(step)).collect();
        effects.extend(self.observed.iter().flat_map(|one| self.of_fault(one)));

        let is_explained = |one: &&Observed| {
            let is_announced =
                |effect: Effect<'_>| effects.iter().any(|(own, period)| *own == effect && period.contains(&one.at));
            is_announced(Effect::Everything) || self.is_explained(one, &is_announced)
        };
        let mut unexplained: Vec<Observed> = self.observed.iter().filter(|one| !is_explained(one)).cloned().collect();
        unexplained.extend(self.steps.iter().filter_map(|step| self.continued_drain(step)));
        unexplained
    }

    fn is_explained(&self, one: &Observed, is_announced: &dyn Fn(Effect<'_>) -> bool) -> bool {
        let is_absent = |node: &str| is_announced(Effect::Absence(node));
        let restarts = |node: &str| is_announced(Effect::Restarts(node));
        // The gate of a wave runs on a control plane, and rolls its workers back.
        let has_turn = |node: &str| restarts(node) || self.control_planes.iter().any(|plane| restarts(plane));
        let is_in_turn = |node: &str| is_absent(node) || has_turn(node) && self.is_cordoned(node, one.at);

        let disturbed = self.control_planes.iter().filter(|plane| is_absent(plane) || restarts(plane)).count();
        // Only a fault of the test makes two of three control planes unavailable: plans change one at a time.
        let has_fault = is_announced(Effect::LostPods) && self.control_planes.iter().any(|plane| is_absent(plane));
        let has_no_api = is_announced(Effect::NoApi)
            || disturbed * 2 >= self.control_planes.len() && (has_fault || self.control_planes.len() < 3);

        match &one.what {
            Observation::RequestFailed { target, node, .. } => {
                is_absent(node)
                    || is_announced(Effect::LostPods)
                    || is_announced(Effect::UnreadyPods)
                    || self.only_node_of(target, one.at).is_some_and(|only| is_announced(Effect::FirstProbes(only)))
            }
            Observation::WriteFailed { node, .. } => is_in_turn(node) || has_fault || has_no_api,
            Observation::NoQuorum => has_no_api,
            Observation::WriteLost => is_announced(Effect::LostWrites),
            Observation::NotReady { node, .. } => is_in_turn(node),
            Observation::Restarted { container, .. } if ELECTED.contains(&container.as_str()) => {
                disturbed > 0 || has_no_api
            }
            Observation::Restarted { node, namespace, .. } => {
                is_in_turn(node) || namespace == "kube-system" && restarts(node)
            }
            Observation::WriteNotWatched | Observation::DrainContinued { .. } => false,
            Observation::SlowAnswer { .. }
            | Observation::WriteRetried { .. }
            | Observation::Ready { .. }
            | Observation::Cordoned { .. }
            | Observation::Uncordoned { .. }
            | Observation::Undrained { .. }
            | Observation::Confined { .. }
            | Observation::Fault { .. } => true,
        }
    }

    fn of_step<'s>(&'s self, step: &'s Step) -> Vec<(Effect<'s>, Period)> {
        let begin = step.started - ROUNDING;
        let end = step.ended.filter(|_| !step.has_failed).unwrap_or(step.last_sign() + UNATTENDED) + SETTLING;
        let absence = |node: &'s str| (Effect::Absence(node), begin..=end.max(self.return_of(node, step.started)));

        match step.phase {
            PhaseId::Stop => vec![(Effect::Everything, begin..=self.end_of_next(PhaseId::Start, step.started))],
            PhaseId::Restore => {
                let end = end.max(step.end_of_run + SETTLING);
                let mut effects =
                    vec![(Effect::NoApi, begin..=end), (Effect::LostWrites, self.backup_before(step)..=end)];
                // The pods of a control plane end with it, unless its step says that they keep running.
                let ends_pods = step.title.ends_with("clear the old control plane");
                effects.extend(ends_pods.then_some((Effect::LostPods, begin..=step.end_of_run)));
                effects.extend(self.control_planes.iter().map(|plane| (Effect::Absence(plane), begin..=end)));
                // After a kill, a host that was cleared stays away until a later run joins it.
                effects.extend(self.next_join(step).map(|join| (Effect::Absence(&step.node), begin..=join)));
                effects
            }
            PhaseId::Leave | PhaseId::Reset if !step.title.contains("drain") => vec![absence(&step.node)],
            PhaseId::JoinControlPlane | PhaseId::JoinWorker if step.name == "kubeadm" => {
                vec![(Effect::Absence(&step.node), begin..=end)]
            }
            PhaseId::RotateCa if step.name.ends_with("-kubelet") => vec![
                (Effect::Restarts(&step.node), begin..=end),
                (Effect::FirstProbes(&step.node), begin..=step.last_sign() + FIRST_PROBES),
            ],
            _ if step.name == "reboot" => vec![(Effect::Absence(&step.node), begin..=end)],
            _ if step.disrupts() => vec![(Effect::Restarts(&step.node), begin..=end)],
            _ => Vec::new(),
        }
    }

    fn of_fault<'s>(&self, one: &'s Observed) -> Vec<(Effect<'s>, Period)> {
        if matches!(one.what, Observation::Undrained { .. }) {
            return vec![(Effect::UnreadyPods, one.at..=one.at + SETTLING)];
        }
        let Observation::Fault { node } = &one.what else { return Vec::new() };
        // A request that was sent before may still wait for its answer.
        let period = one.at - ROUNDING..=self.return_of(node, one.at);
        vec![(Effect::Absence(node), period.clone()), (Effect::LostPods, period)]
    }

    /// When a node that has left at this time has settled again. Its containers start again even if it was never NotReady.
    fn return_of(&self, node: &str, left: DateTime<Utc>) -> DateTime<Utc> {
        let is_back = |one: &&Observed| match &one.what {
            Observation::Ready { node: own } | Observation::Restarted { node: own, .. } => own == node && one.at > left,
            _ => false,
        };
        let back = self.observed.iter().filter(is_back).map(|one| one.at).min();
        back.map_or(DateTime::<Utc>::MAX_UTC, |back| back + SETTLING)
    }

    fn next_join(&self, step: &Step) -> Option<DateTime<Utc>> {
        let later = self.steps.iter().filter(|other| other.node == step.node && other.started > step.started);
        let starts = |other: &&Step| matches!(other.phase, PhaseId::Init | PhaseId::JoinControlPlane);
        later.filter(starts).map(|join| join.started).min()
    }

    fn end_of_next(&self, phase: PhaseId, after: DateTime<Utc>) -> DateTime<Utc> {
        let later = self.steps.iter().filter(|step| step.started > after);
        let mut own =
            later.skip_while(|step| step.phase != phase).take_while(|step| step.phase != PhaseId::Stop).peekable();
        let is_of_start = |step: &&Step| matches!(step.phase, PhaseId::Start | PhaseId::StartWorker | PhaseId::Resume);

        let Some(first) = own.peek().copied() else { return DateTime::<Utc>::MAX_UTC };
        own.filter(is_of_start).last().unwrap_or(first).end_of_run + SETTLING
    }

    /// The start of the last backup before a restore, or of the recovery, which keeps every confirmed write. The tests
    /// restore their own backups, and not those of an upgrade.
    fn backup_before(&self, restore: &Step) -> DateTime<Utc> {
        let upgrades = self.steps.iter().filter(|step| step.phase == PhaseId::UpgradeControlPlane);
        let is_of_upgrade = |step: &Step| upgrades.clone().any(|upgrade| upgrade.end_of_run == step.end_of_run);

        let backups =
            self.steps.iter().filter(|step| step.phase == PhaseId::Snapshot && step.started < restore.started);
        let Some(last) = backups.clone().filter(|step| !is_of_upgrade(step)).max_by_key(|step| step.started) else {
            return restore.started;
        };
        // The first step of a backup takes the snapshot.
        backups.filter(|step| step.end_of_run == last.end_of_run).map(|step| step.started).fold(last.started, Ord::min)
    }

    fn only_node_of(&self, target: &str, at: DateTime<Utc>) -> Option<&str> {
        let mut earlier = self.observed.iter().rev().filter(|one| one.at <= at);
        earlier.find_map(|one| match &one.what {
            Observation::Confined { target: own, node } if own == target => Some(node.as_deref()),
            _ => None,
        })?
    }

    fn is_cordoned(&self, node: &str, at: DateTime<Utc>) -> bool {
        let state = |one: &Observed| match &one.what {
            Observation::Cordoned { node: own } if own == node => Some(true),
            Observation::Uncordoned { node: own } if own == node => Some(false),
            _ => None,
        };
        self.observed.iter().filter(|one| one.at <= at + ROUNDING).filter_map(state).next_back() == Some(true)
    }

    /// A drain keeps capacity from the cluster, which needs it when another node is lost.
    fn continued_drain(&self, step: &Step) -> Option<Observed> {
        if !matches!(step.name.as_str(), "drain" | "out") {
            return None;
        }
        self.observed.iter().find_map(|one| match &one.what {
            Observation::NotReady { node, .. }
                if *node != step.node
                    && !self.is_cordoned(node, one.at)
                    && (step.started..step.last_sign() - REACTION).contains(&one.at) =>
            {
                let what = Observation::DrainContinued { node: step.node.clone(), lost: node.clone() };
                Some(Observed { at: one.at + REACTION, what })
            }
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> DateTime<Utc> {
        DateTime::from_timestamp(1_800_000_000 + second, 0).unwrap()
    }

    fn step(phase: PhaseId, node: &str, name: &str, [started, ended]: [i64; 2]) -> Step {
        let (node, name, title) = (node.to_owned(), name.to_owned(), name.to_owned());
        Step {
            phase,
            node,
            name,
            title,
            started: at(started),
            ended: Some(at(ended)),
            end_of_run: at(ended),
            has_failed: false,
        }
    }

    fn unexplained(steps: &[Step], observed: Vec<(i64, Observation)>) -> Vec<String> {
        let observed: Vec<Observed> =
            observed.into_iter().map(|(second, what)| Observed { at: at(second), what }).collect();
        let history =
            History { steps, observed: &observed, control_planes: ["cp1", "cp2", "cp3"].map(String::from).into() };
        history.unexplained().iter().map(|one| format!("{} {}", (one.at - at(0)).num_seconds(), one.what)).collect()
    }

    fn not_ready(node: &str) -> Observation {
        Observation::NotReady { node: node.into(), reason: "unknown".into() }
    }

    fn restarted(node: &str, namespace: &str, container: &str) -> Observation {
        Observation::Restarted { node: node.into(), namespace: namespace.into(), container: container.into() }
    }

    fn failed_through(node: &str) -> Observation {
        Observation::RequestFailed { target: "pair", node: node.into(), error: "refused".into() }
    }

    #[test]
    fn restart_of_an_api_server_explains_only_the_system_containers_of_its_host_and_elections() {
        let steps = [step(PhaseId::RotateEncryptionKey, "cp1", "keys", [0, 20])];
        let observed = vec![
            (10, restarted("cp1", "kube-system", "kube-apiserver")),
            (15, restarted("cp2", "kube-system", "kube-scheduler")),
            (16, restarted("cp2", "kube-system", "etcd")),
            (17, restarted("cp1", "shop", "main")),
            (18, Observation::NoQuorum),
            (50, not_ready("w1")),
            (51, failed_through("cp1")),
            (200, restarted("cp1", "kube-system", "kube-apiserver")),
        ];

        let expected = [
            "16 kube-system/etcd restarted on cp2",
            "17 shop/main restarted on cp1",
            "18 etcd has no quorum",
            "50 w1 is NotReady: unknown",
            "51 a request to pair through cp1 failed: refused",
            "200 kube-system/kube-apiserver restarted on cp1",
        ];
        assert_eq!(unexplained(&steps, observed), expected);
    }

    #[test]
    fn rotation_of_a_ca_explains_failed_requests_only_right_after_the_restart_of_the_kubelet_with_all_pods() {
        let steps = [
            step(PhaseId::RotateCa, "cp1", "drop-kube-apiserver", [0, 20]),
            step(PhaseId::RotateCa, "w1", "drop-kubelet", [30, 32]),
            step(PhaseId::RotateCa, "w2", "drop-kubelet", [60, 62]),
        ];
        let on = |node: Option<&str>| Observation::Confined { target: "pair".into(), node: node.map(String::from) };
        let mut observed = vec![(0, on(Some("w1"))), (37, on(None)), (45, on(Some("w1")))];
        observed.extend([10, 35, 39, 50, 65].map(|second| (second, failed_through("w2"))));

        let expected = [10, 39, 50, 65].map(|second| format!("{second} a request to pair through w2 failed: refused"));
        assert_eq!(unexplained(&steps, observed), expected);
    }

    #[test]
    fn reboot_explains_failed_requests_only_through_its_own_node() {
        let steps = [step(PhaseId::Reboot, "w1", "reboot", [0, 20])];
        let observed = vec![(5, not_ready("w1")), (6, failed_through("w1")), (7, failed_through("w2"))];

        assert_eq!(unexplained(&steps, observed), ["7 a request to pair through w2 failed: refused"]);
    }

    #[test]
    fn power_cut_explains_failed_requests_until_the_node_is_back_but_no_drain_that_continues() {
        let observed = || {
            let (cut, back) = (Observation::Fault { node: "w2".into() }, Observation::Ready { node: "w2".into() });
            vec![
                (1, cut),
                (20, failed_through("cp1")),
                (50, not_ready("w2")),
                (300, back),
                (400, failed_through("cp1")),
            ]
        };
        let late = "400 a request to pair through cp1 failed: refused";

        assert_eq!(unexplained(&[step(PhaseId::Repair, "w1", "drain", [0, 60])], observed()), [late]);
        assert_eq!(
            unexplained(&[step(PhaseId::Repair, "w1", "drain", [0, 290])], observed()),
            [late, "80 the drain of w1 continued although w2 is lost"]
        );
    }

    #[test]
    fn restore_explains_only_the_loss_of_writes_after_its_backup() {
        let steps = [
            step(PhaseId::Snapshot, "cp1", "save", [30, 35]),
            Step { end_of_run: at(115), ..step(PhaseId::Snapshot, "cp1", "save", [100, 105]) },
            step(PhaseId::Snapshot, "cp1", "fetch", [105, 115]),
            step(PhaseId::Restore, "cp1", "clear", [200, 220]),
        ];
        let mut observed = Vec::from([50, 103, 150].map(|second| (second, Observation::WriteLost)));
        observed.push((210, Observation::NoQuorum));

        assert_eq!(unexplained(&steps, observed), ["50 a confirmed write is lost"]);
    }

    #[test]
    fn control_plane_that_a_killed_restore_has_cleared_is_absent_until_it_joins() {
        let steps = [
            step(PhaseId::Restore, "cp3", "clear", [0, 10]),
            step(PhaseId::JoinControlPlane, "cp3", "kubeadm", [300, 320]),
        ];
        let observed = vec![(100, not_ready("cp3")), (110, not_ready("cp1")), (500, not_ready("cp3"))];

        assert_eq!(unexplained(&steps, observed), ["110 cp1 is NotReady: unknown", "500 cp3 is NotReady: unknown"]);
    }

    #[test]
    fn stopped_cluster_explains_everything_until_it_has_started() {
        let steps = [step(PhaseId::Stop, "w1", "pods", [0, 10]), step(PhaseId::Start, "cp1", "kubelet", [500, 540])];
        let observed = vec![(300, failed_through("w1")), (700, not_ready("w1"))];

        assert_eq!(unexplained(&steps, observed), ["700 w1 is NotReady: unknown"]);
    }
}
