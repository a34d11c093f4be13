//! A saved plan holds until its change is complete, for every operator, and is then used up.

use std::cell::RefCell;

use provision::core::error::Kind;
use provision::fake::FakeCluster;
use provision::ops::Request;

use super::Case;
use super::list::all_cases;
use crate::support::operator::Operator;
use crate::support::sweep::{Faulted, KILLS, Sweep};
use crate::support::world::{Snapshot, assert_sound, snapshot};

const USED: &str = "is used up";

/// The state that must not depend on a kill.
fn final_state(fake: &FakeCluster, case: &str) -> Snapshot {
    let mut state = snapshot(fake);
    state.forget_kept();
    // An interrupted change of a control plane is repeated whole, which replaces the certificate of the other installer.
    if case == "removal from an adopted cluster" {
        state.files.retain(|(_, path), _| !path.ends_with("/pki/apiserver.crt"));
    }
    state
}

/// Kills the command after every change. An operator on another machine completes it with the same plan.
async fn continues(name: &str, one_in: usize) {
    let mut case = Case::new(name).await;
    case.save().await;
    let (dir, inv, command) = (case.dir.path().to_owned(), case.inv.clone(), case.command.clone());
    let key_file = dir.join("encryption.yaml");
    let key = std::fs::read(&key_file).unwrap();
    let request = Request { saved: Some(case.file()), ..Request::default() };
    let last = RefCell::new(Operator::default());
    let first_run = async |fake: &FakeCluster| {
        for file in std::fs::read_dir(&dir).unwrap().flatten() {
            if file.file_name().to_string_lossy().starts_with("encryption.yaml.") {
                std::fs::remove_file(file.path()).unwrap();
            }
        }
        std::fs::write(&key_file, &key).unwrap();
        let operator = Operator::default();
        let result = operator.request(fake, &inv, &command, &request).await.map(drop);
        last.replace(operator);
        result
    };
    let mut sweep = Sweep::new(&format!("approved {name}"), &case.fake, &KILLS, first_run).await.thinned(one_in);
    let operator = last.take();
    assert!(!operator.text().contains("does not show"), "{}", operator.text());
    case.fake = sweep.reference.clone();
    let wanted = final_state(&case.fake, name);
    case.assert_refused(USED, case.carry_out(&operator)).await;
    // A host that is reset keeps no record, but it is no longer the host of the plan.
    let said = if name == "reset of all" { "the cluster's CA changed" } else { USED };
    case.assert_refused(said, case.carry_out(&Operator::default())).await;

    while let Some(Faulted { fake, result: killed, what, .. }) = sweep.next_fault().await {
        case.fake = fake;
        // The lease expires.
        case.fake.world().seconds += 400;
        match case.carry_out(&Operator::default()).await {
            Ok(()) => {}
            // The kill came after the record of the end.
            Err(error)
                if error.kind() == Kind::Refused && [said, USED].iter().any(|s| error.to_string().contains(s)) => {}
            Err(error) => panic!("{what}: {}\nafter {killed:?}", error.report()),
        }
        assert_sound(&case.fake, &what);
        // New keys differ in every run.
        if !["ca", "encryption key", "token key", "renewal", "takeover"].contains(&name) {
            assert_eq!(final_state(&case.fake, name), wanted, "{what}");
        }
        case.assert_refused(said, case.carry_out(&Operator::default())).await;
    }
}

macro_rules! tests {
    ($($test:ident: $name:literal, $one_in:literal;)*) => {
        const KILLED: &[&str] = &[$($name),*];

        $(
            #[tokio::test(start_paused = true)]
            async fn $test() {
                continues($name, $one_in).await;
            }
        )*
    };
}

#[test]
fn every_case_that_runs_in_memory_is_killed() {
    let omitted: Vec<&str> = all_cases().filter(|name| !KILLED.contains(name)).collect();

    // The hosts in memory create no keys, so this command is only planned on them.
    assert_eq!(omitted, ["csr"]);
}

tests! {
    killed_installation_continues_under_its_plan: "installation", 2;
    killed_upgrade_continues_under_its_plan: "upgrade", 1;
    killed_change_of_settings_continues_under_its_plan: "settings", 1;
    killed_reset_continues_under_its_plan: "reset", 1;
    killed_reset_of_all_hosts_continues_under_its_plan: "reset of all", 1;
    killed_reset_of_a_control_plane_continues_under_its_plan: "reset of a control plane", 1;
    killed_reset_of_a_host_of_etcd_continues_under_its_plan: "reset of a host of etcd", 1;
    killed_removal_from_an_adopted_cluster_continues_under_its_plan: "removal from an adopted cluster", 2;
    killed_removal_continues_under_its_plan: "removal", 1;
    killed_removal_of_two_nodes_continues_under_its_plan: "removal of two", 2;
    killed_replacement_continues_under_its_plan: "replacement", 2;
    killed_replacement_of_a_dead_node_continues_under_its_plan: "replacement of a dead node", 2;
    killed_defragmentation_continues_under_its_plan: "defrag", 1;
    killed_stop_continues_under_its_plan: "stop", 1;
    killed_start_continues_under_its_plan: "start", 1;
    killed_renewal_continues_under_its_plan: "renewal", 1;
    killed_rotation_of_the_ca_continues_under_its_plan: "ca", 3;
    killed_rotation_of_the_encryption_key_continues_under_its_plan: "encryption key", 2;
    killed_rotation_of_the_token_key_continues_under_its_plan: "token key", 3;
    killed_recovery_continues_under_its_plan: "recovery", 1;
    killed_restore_continues_under_its_plan: "restore", 2;
    killed_restore_of_lost_hosts_continues_under_its_plan: "restore of lost hosts", 2;
    killed_upgrade_with_settings_continues_under_its_plan: "upgrade with settings", 2;
    killed_change_of_files_continues_under_its_plan: "site", 1;
    killed_adoption_continues_under_its_plan: "adoption", 1;
    killed_takeover_of_etcd_continues_under_its_plan: "takeover", 1;
    killed_reboot_continues_under_its_plan: "reboot", 1;
    killed_drain_continues_under_its_plan: "drain", 1;
    killed_uncordon_continues_under_its_plan: "uncordon", 1;
    killed_removal_of_a_chart_continues_under_its_plan: "chart", 1;
}
