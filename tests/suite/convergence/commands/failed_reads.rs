//! Every command while a read begins to fail after its plan was shown. No error may then deny the changes in the journal.

use std::collections::BTreeSet;
use std::sync::Arc;

use provision::core::error::Error;
use provision::fake::{FakeCluster, Read, Spoil, SpoiledRead};
use provision::host::Query;

use super::Case;
use super::harm::{serving, wiped_voters};
use super::list::all_cases;
use crate::support::operator::{Operator, Shown};
use crate::support::world::copy;

/// The reads from which steps learn who is a member, and what they may take away.
const READS: [Read; 6] = [
    Read::Kubectl,
    Read::Query(Query::Nodes),
    Read::Query(Query::NodeState),
    Read::Query(Query::Etcd),
    Read::Query(Query::EtcdHost),
    Read::Resource("pods"),
];

/// Runs the command on a copy of its cluster. Returns the copy, and whether the command succeeded.
async fn run(case: &Case, read: Option<Read>) -> (FakeCluster, bool) {
    let fake = copy(&case.fake);
    let same = fake.clone();
    let shown = Shown::after_plan(move || {
        let reads = &mut same.world().reads;
        reads.done = Some(BTreeSet::new());
        reads.spoiled = read.map(|read| SpoiledRead { read, host: None, how: Spoil::Fail });
    });

    let operator = Operator { shown: Arc::new(shown), ..Operator::default() };
    let result = case.run_on(&operator, &fake, &case.inv, &case.command).await;
    let report = result.as_ref().err().map(Error::report).unwrap_or_default();
    if claims_no_change(&report) && changes_in_journal(&operator) > 0 {
        fake.world().violations.push(format!("the journal has changes, and the error says: {report}"));
    }
    (fake, result.is_ok())
}

fn claims_no_change(report: &str) -> bool {
    ["nothing was changed", "no host was changed"].iter().any(|claim| report.contains(claim))
}

/// The number of steps that the journals of this operator record as changes.
fn changes_in_journal(operator: &Operator) -> usize {
    let journals = std::fs::read_dir(operator.dir.path().join("journal/lab")).into_iter().flatten();
    journals
        .map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap().matches(r#""is":"changed""#).count())
        .sum()
}

#[tokio::test(start_paused = true)]
async fn refusal_of_a_later_stage_counts_the_changes_of_the_journal() {
    let case = Case::new("restore").await;
    let fake = case.fake.clone();
    let spoiled = SpoiledRead { read: Read::Query(Query::Nodes), host: None, how: Spoil::Fail };
    let shown = Shown::after_plan(move || fake.world().reads.spoiled = Some(spoiled.clone()));
    let operator = Operator { shown: Arc::new(shown), ..Operator::default() };

    let report = operator.run(&case.fake, &case.inv, &case.command).await.unwrap_err().report();
    let truth = format!("; {} earlier steps have changed hosts", changes_in_journal(&operator));
    assert!(report.contains(&truth) && !claims_no_change(&report), "{truth}: {report}");
}

#[tokio::test(start_paused = true)]
async fn read_that_fails_inside_a_step_breaks_no_invariant_and_is_no_false_success() {
    let mut problems = Vec::new();
    for name in all_cases() {
        let case = Case::new(name).await;
        let (intended, _) = run(&case, None).await;
        let done = intended.world().reads.done.take().unwrap();

        for read in READS.into_iter().filter(|read| done.iter().any(|(other, _)| other == read)) {
            let (fake, succeeded) = run(&case, Some(read)).await;
            let mut harm = fake.world().violations.clone();
            if succeeded {
                harm.extend(wiped_voters(&fake));
                harm.extend((&serving(&intended) - &serving(&fake)).iter().map(|what| format!("no longer: {what}")));
            }
            problems.extend(harm.first().map(|first| format!("{name}, {read:?}: {first}")));
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
