//! Random clusters, changes and failures with the real planner and engine, on machines in memory. At every point of
//! every plan, etcd has its quorum, at most one control plane is unavailable, every pool has its minimum of nodes, and
//! no minor version is skipped.
mod checker;
mod checker_tests;
mod operation;
mod play;
mod scenario;

use proptest::prelude::*;
use proptest::test_runner::{FileFailurePersistence, RngSeed};

fn of_environment(name: &str) -> Option<u32> {
    std::env::var(name).ok()?.parse().ok()
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: of_environment("PROPTEST_CASES").unwrap_or(64),
        max_shrink_iters: 200,
        // The cases are the same in every run. Another PROPTEST_RNG_SEED creates other cases. A failure prints and
        // stores its seed, and the next run begins with it.
        rng_seed: RngSeed::Fixed(of_environment("PROPTEST_RNG_SEED").unwrap_or(4).into()),
        failure_persistence: Some(Box::new(FileFailurePersistence::Direct("tests/suite/invariants/regressions.txt"))),
        ..ProptestConfig::default()
    })]
    #[test]
    fn random_changes_and_faults_keep_the_invariants_and_converge(scenario in scenario::scenario()) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
        let checked = runtime.block_on(play::play(&scenario));
        prop_assert!(checked.is_ok(), "{}", checked.unwrap_err());
    }
}
