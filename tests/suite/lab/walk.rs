//! Random commands with random faults on one kept lab, under the watcher. `tests/run --walk` starts it.
//!
//! The seed and the number of a step select its command, its hosts, its fault and the reaction of the operator. The
//! timing of a real cluster differs from run to run.

mod commands;
mod ending;
mod operator;
mod process;
mod site;

use std::path::{Path, PathBuf};
use std::time::Instant;

use provision::core::Digest;

use self::operator::Operator;
use super::shape::Shape;
use super::watcher::Watcher;

/// The random choices of one step.
#[derive(Clone, Copy)]
struct Dice<'a> {
    seed: &'a str,
    step: usize,
}

impl Dice<'_> {
    /// A number below `limit` that depends only on the seed, the step and `what`.
    fn below(self, what: &str, limit: usize) -> usize {
        let digest = Digest::of(format!("{} {} {what}", self.seed, self.step).as_bytes());
        usize::from_str_radix(&digest.hex()[..8], 16).unwrap() % limit
    }

    fn pick<T: Clone>(self, what: &str, choices: &[T]) -> T {
        choices[self.below(what, choices.len())].clone()
    }
}

#[test]
#[ignore = "needs a lab: tests/run --walk"]
fn random_commands_keep_the_cluster_serving() {
    let arguments = std::env::var("PROVISION_WALK").expect("PROVISION_WALK is not set: use tests/run --walk");
    let [seed, steps, shape, first] = arguments.split(' ').collect::<Vec<_>>()[..] else { panic!("{arguments}") };
    let (first, last): (usize, usize) = (first.parse().unwrap(), steps.parse().unwrap());
    let logs = PathBuf::from(format!("lab-evidence/walk-{shape}-{seed}"));

    let lab = &site::open(Shape::named(shape));
    let mut watcher = Watcher::start(lab);
    let mut failed = Vec::new();

    for step in first..=last {
        let (dice, begun) = (Dice { seed, step }, Instant::now());
        let _ = std::fs::remove_file(lab.transcript());
        let command = commands::drawn(dice);
        println!("-- step {step}: {command}");

        let mut operator = Operator::new(lab, &watcher, dice);
        commands::perform(&mut operator, command);
        let is_dead_end = !ending::is_reached(&mut operator);

        let mut findings = operator.findings;
        findings.extend(watcher.findings());
        println!("   {} s, {}", begun.elapsed().as_secs(), if findings.is_empty() { "passed" } else { "FAILED" });
        if !findings.is_empty() {
            keep(lab, &logs.join(step.to_string()), &findings);
            failed.push(step);
        }
        assert!(!is_dead_end, "step {step} of the seed {seed} is a dead end: see {}", logs.display());
    }

    if let Some(findings) = watcher.last_findings() {
        keep(lab, &logs.join("end"), &[findings]);
        failed.push(last);
    }
    assert!(failed.is_empty(), "the steps {failed:?} of the seed {seed} have failed: see {}", logs.display());
}

fn keep(lab: &super::harness::Lab, dir: &Path, findings: &[String]) {
    lab.keep_evidence_in(dir);
    std::fs::write(dir.join("findings"), findings.join("\n")).unwrap();

    for finding in findings {
        println!("{}", finding.split("timeline:").next().unwrap());
    }
}
