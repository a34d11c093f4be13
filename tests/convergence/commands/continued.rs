//! A saved plan holds until its change is complete, for every operator, and is then used up.

use provision::core::error::Kind;
use provision::fake::{Fault, FaultRow};

use super::Case;
use crate::support::operator::Operator;
use crate::support::world::{assert_sound, copy, in_words, sampled, snapshot};

const USED: &str = "is used up";

/// Kills the command at every `step`th call. An operator on another machine completes it with the same plan.
async fn continues(name: &str, step: usize) {
    let mut case = Case::new(name).await;
    case.save().await;
    let (start, key_file) = (copy(&case.fake), case.dir.path().join("encryption.yaml"));
    let (key, first) = (std::fs::read(&key_file).unwrap(), start.world().calls);
    let operator = Operator::default();
    case.carry_out(&operator).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert!(!operator.text().contains("does not show"), "{}", operator.text());
    let last = case.fake.world().calls;
    let mut wanted = snapshot(&case.fake);
    wanted.forget_kept();
    case.assert_refused(USED, case.carry_out(&operator)).await;
    // A host that is reset keeps no record, but it is no longer the host of the plan.
    let said = if name == "reset of all" { "the cluster's CA changed" } else { USED };
    case.assert_refused(said, case.carry_out(&Operator::default())).await;

    let mut row = FaultRow::new(format!("approved {name}"), in_words(Fault::KillAfterEffect));
    for call in sampled(first..last).step_by(step) {
        let what = format!("{name}: call {} of {}", call - first, last - first);
        case.fake = copy(&start);
        case.fake.world().faults.insert(call, Fault::KillAfterEffect);
        for file in std::fs::read_dir(case.dir.path()).unwrap().flatten() {
            if file.file_name().to_string_lossy().starts_with("encryption.yaml.") {
                std::fs::remove_file(file.path()).unwrap();
            }
        }
        std::fs::write(&key_file, &key).unwrap();
        let killed = case.carry_out(&Operator::default()).await;
        assert!(case.fake.world().faults.is_empty(), "{what}: the fault did not fire");
        // The lease expires.
        case.fake.world().seconds += 400;
        match case.carry_out(&Operator::default()).await {
            Ok(()) => row.begin(),
            // The kill came after the record of the end.
            Err(error)
                if error.kind() == Kind::Refused && [said, USED].iter().any(|s| error.to_string().contains(s)) => {}
            Err(error) => panic!("{what}: {}\nafter {killed:?}", error.report()),
        }
        assert_sound(&case.fake, &what);
        // New keys differ in every run.
        if !["ca", "encryption key", "token key", "renewal"].contains(&name) {
            let mut found = snapshot(&case.fake);
            found.forget_kept();
            assert_eq!(found, wanted, "{what}");
        }
        case.assert_refused("nothing was changed", case.carry_out(&Operator::default())).await;
        row.survived = row.tried;
    }
}

macro_rules! tests {
    ($($test:ident: $name:literal, $step:literal;)*) => {$(
        #[tokio::test(start_paused = true)]
        async fn $test() {
            continues($name, $step).await;
        }
    )*};
}

tests! {
    killed_installation_continues_under_its_plan: "installation", 4;
    killed_upgrade_continues_under_its_plan: "upgrade", 2;
    killed_change_of_settings_continues_under_its_plan: "settings", 2;
    killed_reset_continues_under_its_plan: "reset", 1;
    killed_reset_of_all_hosts_continues_under_its_plan: "reset of all", 1;
    killed_removal_continues_under_its_plan: "removal", 2;
    killed_removal_of_two_nodes_continues_under_its_plan: "removal of two", 3;
    killed_replacement_continues_under_its_plan: "replacement", 3;
    killed_replacement_of_a_dead_node_continues_under_its_plan: "replacement of a dead node", 3;
    killed_renewal_continues_under_its_plan: "renewal", 1;
    killed_rotation_of_the_ca_continues_under_its_plan: "ca", 5;
    killed_rotation_of_the_encryption_key_continues_under_its_plan: "encryption key", 3;
    killed_rotation_of_the_token_key_continues_under_its_plan: "token key", 5;
    killed_restore_continues_under_its_plan: "restore", 3;
}
