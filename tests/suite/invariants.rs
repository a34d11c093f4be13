//! Random clusters, changes and failures with the real planner and engine, on machines in memory. At every point of
//! every plan, etcd has its quorum, at most one control plane is unavailable, every pool has its minimum of nodes, and
//! no minor version is skipped.
mod checker;
mod checker_tests;
mod operation;
mod play;
mod rebuilds;
mod scenario;

use proptest::prelude::*;
use proptest::test_runner::{FileFailurePersistence, RngSeed};
use provision::inventory::Unfinished;

use self::scenario::{Change, Drift, Round, Scenario, Shape, Trouble};

fn of_environment(name: &str) -> Option<u32> {
    std::env::var(name).ok()?.parse().ok()
}

/// `tests/run` sets a new PROPTEST_RNG_SEED outside CI. A failure prints and stores its seed, and the next run begins with it.
fn config(cases: u32) -> ProptestConfig {
    ProptestConfig {
        cases: of_environment("PROPTEST_CASES").unwrap_or(cases),
        max_shrink_iters: 200,
        rng_seed: RngSeed::Fixed(of_environment("PROPTEST_RNG_SEED").unwrap_or(4).into()),
        failure_persistence: Some(Box::new(FileFailurePersistence::Direct("tests/suite/invariants/regressions.txt"))),
        ..ProptestConfig::default()
    }
}

fn in_simulated_time<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap().block_on(work)
}

proptest! {
    #![proptest_config(config(64))]
    #[test]
    fn random_changes_and_faults_keep_the_invariants_and_converge(scenario in scenario::scenario()) {
        let checked = in_simulated_time(play::play(&scenario));
        prop_assert!(checked.is_ok(), "{}", checked.unwrap_err());
    }
}

/// A minor upgrade that stops at the new kubelet of a control plane. The next run begins while that restarts its static pods.
fn stopped_upgrade(planes: usize, broken: usize) -> Scenario {
    let start = Shape {
        version: (33, 1),
        planes: (1..=planes).map(|n| format!("cp{n}")).collect(),
        workers: Vec::new(),
        canary: 0,
        max_unavailable: "1".into(),
        unfinished: Unfinished::Pause,
        networks: "10.244.0.0/16",
        label: 0,
        settings: [0; 4],
        next: 20,
    };
    let round = Round { changes: vec![Change::Minor], trouble: Trouble::BrokenKubelet(broken), ..Round::default() };
    Scenario { start, rounds: vec![round] }
}

#[test]
fn upgrade_of_two_control_planes_continues_after_the_repair_of_a_kubelet() {
    in_simulated_time(play::play(&stopped_upgrade(2, 0))).unwrap();
}

#[test]
fn upgrade_continues_after_a_member_of_etcd_has_failed_while_a_kubelet_restarted_another() {
    for planes in [2, 3] {
        let mut scenario = stopped_upgrade(planes, 1);
        scenario.rounds.push(Round { drifts: vec![Drift::StopContainerd(0)], ..Round::default() });
        in_simulated_time(play::play(&scenario)).unwrap();
    }
}

proptest! {
    #![proptest_config(config(12))]
    #[test]
    fn random_restores_recoveries_and_rotations_are_completed_after_their_faults(rounds in rebuilds::rounds()) {
        let checked = in_simulated_time(rebuilds::play(&rounds));
        prop_assert!(checked.is_ok(), "{}", checked.unwrap_err());
    }
}
