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

proptest! {
    #![proptest_config(config(12))]
    #[test]
    fn random_restores_recoveries_and_rotations_are_completed_after_their_faults(rounds in rebuilds::rounds()) {
        let checked = in_simulated_time(rebuilds::play(&rounds));
        prop_assert!(checked.is_ok(), "{}", checked.unwrap_err());
    }
}
