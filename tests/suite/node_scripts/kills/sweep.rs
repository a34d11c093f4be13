//! Kills an action at each command that changes the node, and checks the node after the kill and after the next run.

use std::collections::BTreeSet;
use std::sync::Arc;

use provision::action::Spec;
use provision::fake::FaultRow;

use super::node::{Node, State};

/// What is expected of an action.
pub struct Sweep<'a> {
    /// The name in the table of faults.
    pub operation: &'a str,
    /// Whether the action fails and rolls its change back.
    pub rolls_back: bool,
    /// The beginnings of paths that are not compared.
    pub ignored: &'a [&'a str],
    /// The files that may be missing or incomplete until the next run.
    pub unguarded: &'a [&'a str],
    /// A further condition for the state after each kill.
    pub invariant: &'a dyn Fn(&State) -> bool,
}

impl<'a> Sweep<'a> {
    pub fn of(operation: &'a str) -> Self {
        Self { operation, rolls_back: false, ignored: &[], unguarded: &[], invariant: &|_| true }
    }

    /// Returns the states before and after a run without a kill.
    pub fn run(&self, node: &Arc<Node>, action: &dyn Spec) -> (State, State) {
        node.sh("save");
        let start = node.state();
        assert!(!node.is_done(action), "there is nothing to do");
        self.complete(node, action).unwrap();
        let (commands, end) = (node.commands(), node.state());
        assert_eq!(node.is_done(action), !self.rolls_back);

        let mut row = FaultRow::new(self.operation, "real script killed");
        let (mut previous, mut failures) = (without_random_names(&start), Vec::new());
        let (first, every) = sample();
        for number in (first..=commands).step_by(every) {
            node.sh("restore");
            let result = node.execute(action, number);
            let command = node.killed_at().unwrap_or_else(|| panic!("kill {number} of {commands} did not fire"));
            assert!(result.is_err(), "the action succeeded after the kill at `{command}`");
            let now = node.state();
            // A kill counts only when it leaves another state than the one before it.
            if std::mem::replace(&mut previous, without_random_names(&now)) == previous {
                continue;
            }
            row.begin();
            match self.is_intact(&start, &now, &end).and_then(|()| self.continues(node, action, &end)) {
                Ok(()) => row.survived(),
                Err(why) => failures.push(format!("kill {number} at `{command}`: {why}")),
            }
        }
        println!("{}: {commands} commands, {} kills left a new state", self.operation, row.tried);
        assert!(failures.is_empty(), "{}", failures.join("\n"));
        assert!(row.tried > 0 || every > 1, "no kill had an effect");
        (start, end)
    }

    fn complete(&self, node: &Arc<Node>, action: &dyn Spec) -> Result<(), String> {
        match node.execute(action, 0).map_err(|error| format!("{error:?}")) {
            Ok(()) if self.rolls_back => Err("the change was not rolled back".into()),
            Err(error) if self.rolls_back && error.contains("was rolled back") && !error.contains("could not") => {
                Ok(())
            }
            result => result,
        }
    }

    /// Each file is complete, in its first or its last version, or in one that is rolled back. A file that the action
    /// does not remove exists, and only root can read a key.
    fn is_intact(&self, start: &State, now: &State, end: &State) -> Result<(), String> {
        let guarded = |path: &&String| !path.starts_with("/run/") && !self.unguarded.contains(&path.as_str());
        for path in start.keys().chain(end.keys()).filter(guarded).filter(|path| self.compares(path)) {
            let [first, found, last] = [start, now, end].map(|state| state.get(path).map(|(_, text)| text.as_str()));
            let passing = |text: &str| {
                text == "unfinished\n" || self.rolls_back && (text.contains("broken") || text.contains("unready"))
            };
            if found != first && found != last && !found.is_some_and(passing) {
                return Err(format!("{path} is {found:?}"));
            }
        }
        if let Some((path, _)) =
            now.iter().find(|(path, (mode, _))| path.contains(".key") && mode & 0o077 != 0 && *mode != 0o777)
        {
            return Err(format!("others can read {path}"));
        }
        if (self.invariant)(now) { Ok(()) } else { Err("the invariant of the test does not hold".into()) }
    }

    /// The next run, which executes the action only when its probes report work, ends in the state `end`.
    fn continues(&self, node: &Arc<Node>, action: &dyn Spec, end: &State) -> Result<(), String> {
        let done = node.is_done(action);
        if !done {
            self.complete(node, action).map_err(|error| format!("the next run: {error}"))?;
        }
        let now = node.state();
        let differs = |path: &&String| self.compares(path) && now.get(*path) != end.get(*path);
        let different: BTreeSet<&String> = now.keys().chain(end.keys()).filter(differs).collect();
        match (different.is_empty(), done) {
            (true, _) => Ok(()),
            (false, true) => Err(format!("the probes report no work, but these differ: {different:?}")),
            (false, false) => Err(format!("these differ after the next run: {different:?}")),
        }
    }

    fn compares(&self, path: &str) -> bool {
        !self.ignored.iter().any(|ignored| path.starts_with(ignored))
    }
}

/// The first command at which a script is killed, and the distance to the next one. The scripts have few commands, so a
/// sample of `PROVISION_TEST_CALLS` has at least one in four.
fn sample() -> (usize, usize) {
    let mut calls = crate::support::world::sampled(0..u64::MAX).map(|call| usize::try_from(call).unwrap());
    let first = calls.next().unwrap();
    let every = (calls.next().unwrap() - first).min(4);
    (1 + first % every, every)
}

/// The files of a state, without the parts of their names that `mktemp` or the clock chose.
fn without_random_names(state: &State) -> Vec<(String, (u32, String))> {
    let plain = |path: &str| {
        let parts = path.split('/').map(|part| part.split(".provision-").next().unwrap_or(part));
        parts.filter(|part| !part.starts_with("before-clear-")).collect::<Vec<_>>().join("/")
    };
    state.iter().map(|(path, file)| (plain(path), file.clone())).collect()
}
