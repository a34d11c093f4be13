//! The one watcher of a cluster that is changed. It runs clients, follows the nodes and the pods, and compares what it has
//! observed with the steps in the journals. What no step explains fails the test.

mod api;
pub mod applications;
mod objects;
mod observation;
mod requests;
mod steps;
mod timeline;
mod verdict;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

use self::api::Hosts;
use self::observation::{Observation, Observed};
use self::requests::Target;
use self::steps::Step;
use self::verdict::History;
use super::harness::{Lab, wait_for};

/// How long the watcher runs after a command. A controller manager needs 50 s to declare a node dead.
const AFTERMATH: TimeDelta = TimeDelta::seconds(90);
/// Fewer answers than these show that a client did not run.
const FEWEST_ANSWERS: usize = 50;

pub struct Watcher<'a> {
    lab: &'a Lab,
    begun: DateTime<Utc>,
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
    /// The end of the time that [`Self::findings`] has reported.
    reported: DateTime<Utc>,
}

/// What the threads of a watcher have in common.
struct Shared {
    hosts: Hosts,
    has_ended: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    observed: Vec<Observed>,
    /// What has been reported as a finding.
    findings: Vec<Observed>,
    /// How many observations have their verdict. A later one would lack the control planes that have left since.
    judged: usize,
    nodes: BTreeMap<String, objects::Node>,
    /// By the name of its target, how many requests were answered.
    answers: BTreeMap<&'static str, usize>,
    writes: writes::Writes,
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn runs(&self) -> bool {
        !self.has_ended.load(Ordering::Relaxed)
    }

    fn record(&self, at: DateTime<Utc>, what: Observation) {
        self.state().observed.push(Observed { at, what });
    }
}

impl<'a> Watcher<'a> {
    /// Creates the applications, and returns when all clients have an answer.
    pub fn start(lab: &'a Lab) -> Self {
        let targets = applications::start(lab);
        let shared = Shared { hosts: Hosts::of(lab), has_ended: AtomicBool::new(false), state: Mutex::default() };
        let begun = Utc::now();
        let mut watcher = Self { lab, begun, shared: Arc::new(shared), threads: Vec::new(), reported: begun };

        watcher.spawn(objects::follow_nodes);
        watcher.spawn(objects::follow_pods);
        watcher.spawn(writes::follow);
        watcher.spawn(writes::run);
        targets.into_iter().for_each(|target| watcher.request(target));

        watcher.wait_for("the first write of the watcher", |state| state.writes.is_watched());
        watcher
    }

    /// Also requests the workload of `load::deploy`, which has a budget.
    pub fn with_budgeted_workload(mut self) -> Self {
        self.request(Target::http("web", 30080));
        self
    }

    /// Also requests a DaemonSet with a pod on every node, like an ingress controller.
    pub fn with_daemon_set(mut self) -> Self {
        self.request(applications::start_daemon(self.lab));
        self
    }

    /// The test is about to break a node. That explains its absence, and failed requests until it is Ready again.
    pub fn expect_failure_of(&self, node: &str) {
        self.shared.record(Utc::now(), Observation::Fault { node: node.to_owned() });
    }

    /// A plan has warned that the pods of a control plane end without a drain. That explains failed requests for a minute.
    pub fn expect_end_of_pods_on(&self, node: &str) {
        self.shared.record(Utc::now(), Observation::Undrained { node: node.to_owned() });
    }

    pub fn power_off(&self, node: &str) {
        self.expect_failure_of(node);
        self.lab.power_off(node);
    }

    /// The report of what no step explains since the last call, with the timeline of that time.
    pub fn findings(&mut self) -> Option<String> {
        let (steps, since) = (self.steps(), std::mem::replace(&mut self.reported, Utc::now()));
        let mut state = self.shared.state();

        let control_planes = state.nodes.iter().filter(|(_, node)| node.is_control_plane).map(|(name, _)| name.clone());
        let history = History { steps: &steps, observed: &state.observed, control_planes: control_planes.collect() };
        let is_new = |one: &Observed| !state.findings.contains(one) && !state.observed[..state.judged].contains(one);
        let mut unexplained = history.unexplained();
        unexplained.retain(is_new);

        let timeline = timeline::text(since, &steps, &state.observed, &unexplained);
        self.lab.add_to_transcript(&timeline);
        let report = (!unexplained.is_empty()).then(|| format!("{}\n{timeline}", timeline::summary(&unexplained)));
        let entrance = |one: &Observed| match &one.what {
            Observation::RequestFailed { node, .. } => Some(node.clone()),
            _ => None,
        };
        let entrances = unexplained.iter().filter_map(entrance).collect();
        state.findings.extend(unexplained);
        state.judged = state.observed.len();
        drop(state);

        report.map(|report| report + &self.logs_of_kube_proxy(&entrances))
    }

    /// A kube-proxy that has lost the API sends requests to pods that have ended.
    fn logs_of_kube_proxy(&self, nodes: &BTreeSet<String>) -> String {
        let tail = "tail -qn 15 /var/log/pods/kube-system_kube-proxy-*/*/*.log | cut -c1-300";
        nodes.iter().map(|node| format!("\nkube-proxy of {node}:\n{}", self.lab.exec(node, tail).1)).collect()
    }

    /// Ends the watcher as [`Self::last_findings`] does, and fails the test with them.
    pub fn end(self) {
        if let Some(findings) = self.last_findings() {
            panic!("{findings}");
        }
    }

    /// Watches until the last change is long enough ago, checks the confirmed writes, and removes the applications.
    pub fn last_findings(mut self) -> Option<String> {
        let last_change = self.steps().iter().filter(|step| step.disrupts()).map(Step::last_sign).max();
        let left = last_change.unwrap_or(self.begun) + AFTERMATH - Utc::now();
        std::thread::sleep(left.to_std().unwrap_or_default());

        writes::verify(&self.shared);
        self.shared.has_ended.store(true, Ordering::Relaxed);
        self.threads.drain(..).for_each(|thread| thread.join().unwrap());

        let findings = self.findings();
        self.assert_clients_have_run();
        applications::remove(self.lab);
        findings
    }

    fn assert_clients_have_run(&self) {
        let state = self.shared.state();
        let count =
            |is_counted: fn(&Observation) -> bool| state.observed.iter().filter(|one| is_counted(&one.what)).count();
        let failed = count(|what| matches!(what, Observation::RequestFailed { .. }));
        let slow = count(|what| matches!(what, Observation::SlowAnswer { .. }));
        let retried = count(|what| matches!(what, Observation::WriteRetried { .. }));
        let (answers, written) = (&state.answers, state.writes.count());

        println!(
            "   answers: {answers:?}, {slow} slow, {failed} failed; {written} writes, {retried} at the second try"
        );
        assert!(
            answers.values().all(|count| *count > FEWEST_ANSWERS) && written > FEWEST_ANSWERS,
            "a client did not run"
        );
        assert!(slow * 1000 <= answers.values().sum(), "more than one answer in a thousand was slow");
        assert!(retried * 2 < written, "most writes failed at the first try");
    }

    fn steps(&self) -> Vec<Step> {
        steps::since(self.begun, &self.lab.journals_of_all_operators())
    }

    fn request(&mut self, target: Target) {
        let name = target.name;
        self.spawn(move |shared| requests::run(shared, &target));

        self.wait_for(&format!("an answer of {name} through every node"), |state| state.answers.contains_key(name));
    }

    fn spawn(&mut self, work: impl FnOnce(&Shared) + Send + 'static) {
        let shared = Arc::clone(&self.shared);
        self.threads.push(std::thread::spawn(move || work(&shared)));
    }

    fn wait_for(&self, what: &str, holds: impl Fn(&State) -> bool) {
        wait_for(what, 90, || {
            let state = self.shared.state();
            if holds(&state) { Ok(()) } else { Err(format!("{:?}", state.observed.last())) }
        });
    }
}

impl Drop for Watcher<'_> {
    fn drop(&mut self) {
        self.shared.has_ended.store(true, Ordering::Relaxed);
        // The timeline may explain why the test has failed.
        if std::thread::panicking() && !self.threads.is_empty() && !self.shared.state.is_poisoned() {
            println!("{}", self.findings().unwrap_or_default());
        }
    }
}

fn pause(milliseconds: u64) {
    std::thread::sleep(Duration::from_millis(milliseconds));
}
