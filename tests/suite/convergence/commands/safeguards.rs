//! The safeguards that all commands have.

use chrono::{TimeDelta, Utc};
use provision::core::Digest;
use provision::engine::Lease;
use provision::inventory::CertificatesMode;
use provision::ops::Request;
use provision::plan::Change;

use super::Case;
use super::list::{all_cases, command_of};
use crate::support::operator::{Command, Operator};
use crate::support::world::{connect, snapshot};

/// The checks that come before the plan.
async fn needs_an_approval_and_the_lease(case: &mut Case) {
    let (operator, other) = (Operator::default(), Operator::default());
    let mut reached = case.inv.clone();
    reached.hosts.retain(|host| !case.fake.world().machines[host.name.as_str()].dead);
    let mut lease = Lease::acquire_in(other.dir.path(), "lab", "certs renew").unwrap();
    lease.enter(&case.inv, &connect(&case.fake, &reached).await.unwrap()).await.unwrap();
    case.assert_refused("is locked by `provision certs renew`", operator.run(&case.fake, &case.inv, &case.command))
        .await;
    lease.leave().await;

    let change = Change { not_before: Some(Utc::now() + TimeDelta::hours(1)), ..Change::default() };
    let early = Request { change, ..Request::default() };
    let run = async { operator.request(&case.fake, &case.inv, &case.command, &early).await.map(drop) };
    case.assert_refused("the change window of the plan begins at", run).await;

    case.requires("ann");
    let calls = case.fake.world().calls;
    case.assert_refused("requires 1 approvals", operator.run(&case.fake, &case.inv, &case.command)).await;
    let hint = "run the same command with --save-plan FILE";
    case.assert_refused(hint, operator.run(&case.fake, &case.inv, &case.command)).await;
    assert_eq!(case.fake.world().calls, calls, "a host was contacted");
}

#[tokio::test(start_paused = true)]
async fn every_command_has_a_dry_run_and_refuses_a_missing_approval_a_stale_plan_and_a_held_lease() {
    for name in all_cases() {
        println!("-- {name}");
        let mut case = Case::new(name).await;
        needs_an_approval_and_the_lease(&mut case).await;
        let (key, operator) = (case.requires("ann"), Operator::default());

        let (before, dry_run) = (snapshot(&case.fake), Request { dry_run: true, ..Request::default() });
        let plan = operator.request(&case.fake, &case.inv, &case.command, &dry_run).await;
        let plan = plan.unwrap_or_else(|e| panic!("{}", e.report())).unwrap();
        assert!(plan.steps.iter().any(|step| step.action.is_change()));
        assert_eq!(std::fs::read_dir(operator.dir.path()).unwrap().count(), 0, "a dry run has no lock and no journal");

        let change = Change { ticket: Some("CHG-7".into()), ..Change::default() };
        let text = case.save_with(Request { change, ..Request::default() }).await;
        assert_eq!(snapshot(&case.fake), before);
        let command = format!("Command: provision {}", command_of(name));
        assert!(
            ["Cluster: lab (", &command, "Ticket: CHG-7", " (192.168.10."].iter().all(|part| text.contains(part)),
            "{text}"
        );
        case.assert_refused("has 0 of 1 approvals", case.carry_out(&operator)).await;
        case.approve(&key);

        let other_build = Operator { build: Digest::of(b"another build"), ..Operator::default() };
        case.assert_refused("stale: provision itself changed", case.carry_out(&other_build)).await;
        let inv = case.inv.clone();
        case.inv.hosts[0].address = "192.168.10.99".parse().unwrap();
        case.assert_refused("stale: the inventory or one of its files changed", case.carry_out(&operator)).await;
        case.inv = inv;
    }
}

/// Its plan needs real keys, so the lab tests its dry run and its stale plan.
#[tokio::test(start_paused = true)]
async fn certs_install_needs_an_approval_and_the_lease() {
    let mut case = Case::new("csr").await;
    assert_eq!(case.inv.certificates.mode, CertificatesMode::External);
    std::fs::create_dir(case.dir.path().join("cp1")).unwrap();
    case.command = Command::Install(case.dir.path().into());
    needs_an_approval_and_the_lease(&mut case).await;
}
