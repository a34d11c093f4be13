//! A plan reads in the order in which it runs, and a log says what has happened.

use provision::core::Digest;
use provision::ops::SavedPlan;
use provision::plan::{Plan, Step, html, phase_name, render};
use regex::Regex;

use super::Case;
use super::list::all_cases;
use crate::support::operator::Operator;

async fn plan_of(case: &Case) -> Plan {
    case.save().await;
    SavedPlan::read(&case.file()).unwrap().plan
}

/// The phase and the rest of each line for a step.
fn step_lines(text: &str) -> Vec<(&str, &str)> {
    let lines = text.lines().filter_map(|line| line.strip_prefix("  ~ ").or(line.strip_prefix("  ? ")));
    lines.map(|line| line.split_once(' ').unwrap()).collect()
}

fn in_a_row<'a>(phases: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut phases: Vec<&str> = phases.collect();
    phases.dedup();
    phases
}

/// Walks the cases whose position is `part` modulo 2, so that each test stays short.
async fn plans_read_in_order(part: usize) {
    let cell = Regex::new(r#"<tr><td class="dim">([a-z-]+)</td>"#).unwrap();
    let named_by_digest = Regex::new(r"^  ~ .*/[0-9a-f]{12}\b").unwrap();

    for name in all_cases().skip(part).step_by(2) {
        let plan = plan_of(&Case::new(name).await).await;
        let (short, whole) = (render(&plan, false), render(&plan, true));
        let page = html(&plan, &Digest::of(b""), &[]).unwrap();

        let steps: Vec<&Step> = plan.stages().into_iter().flat_map(|(steps, _)| steps).collect();
        let lines = step_lines(&whole);
        assert_eq!(lines.len(), steps.len(), "{name}");
        assert!(
            lines.iter().zip(steps).all(|((_, line), step)| line.trim().starts_with(&step.title())),
            "{name}: {whole}"
        );

        let parts = plan.stages().into_iter().map(|(steps, _)| steps);
        let phases = in_a_row(parts.flat_map(|all| all.iter().map(|step| phase_name(all, step.phase))));
        assert_eq!(in_a_row(step_lines(&short).into_iter().map(|(phase, _)| phase)), phases, "{name}");
        assert_eq!(in_a_row(cell.captures_iter(&page).map(|row| row.get(1).unwrap().as_str())), phases, "{name}");

        for (line, next) in short.lines().zip(short.lines().skip(1)) {
            assert!(!named_by_digest.is_match(line) || next.starts_with("      "), "{name}: {line}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn plans_of_half_of_the_commands_read_in_order() {
    plans_read_in_order(0).await;
}

#[tokio::test(start_paused = true)]
async fn plans_of_the_other_commands_read_in_order() {
    plans_read_in_order(1).await;
}

#[tokio::test(start_paused = true)]
async fn upgrade_shows_each_turn_once_and_logs_one_line_for_the_images_of_a_host() {
    let case = Case::new("upgrade").await;
    let text = render(&plan_of(&case).await, false);

    let mut rest = text.as_str();
    for part in
        ["upgrade apply", ", one at a time\n", "upgrade node", ", one at a time\n", "drain HOST", " waves\n", "verify"]
    {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("{part}: {text}")).1;
    }
    assert_eq!(text.matches(" drain HOST (").count(), 2, "{text}");

    let operator = Operator::default();
    case.carry_out(&operator).await.unwrap();
    let (log, verbose) = (operator.shown.events.log(false), operator.shown.events.log(true));
    assert!(verbose.contains("  send ") && verbose.contains("  import "), "{verbose}");
    assert!(!log.contains("  send ") && !log.contains("  import ") && log.contains("  drain w1  changed"), "{log}");
    assert!(log.contains(" imported)") && log.contains(" of the bundle ("), "{log}");
}

#[tokio::test(start_paused = true)]
async fn new_host_gets_no_file_with_a_digest_for_a_name_without_its_purpose() {
    let mut case = Case::new("installation").await;
    case.inv.apiserver = crate::convergence::settings::after().apiserver;

    let text = render(&plan_of(&case).await, false);
    let (_, rest) = text.split_once("write /etc/provision/files/").unwrap();
    assert!(rest.lines().nth(1).unwrap().contains("the API server reads it at /etc/kubernetes/"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn table_of_a_recovery_has_each_phase_once() {
    let (case, operator) = (Case::new("recovery").await, Operator::default());
    operator.run(&case.fake, &case.inv, &case.command).await.unwrap();

    let log = operator.shown.events.log(false);
    let table = log.lines().skip_while(|line| !line.starts_with("phase "));
    let phases: Vec<&str> = table.filter_map(|line| line.split(' ').next()).collect();
    assert!(phases.contains(&"reconnect"), "{log}");
    assert!(phases.iter().all(|phase| phases.iter().filter(|own| *own == phase).count() == 1), "{log}");
}

#[tokio::test(start_paused = true)]
async fn continued_change_of_settings_is_not_shown_as_an_upgrade() {
    let case = Case::new("settings").await;
    case.fake.world().broken_config = Some("maxPods: 120".into());
    Operator::default().run(&case.fake, &case.inv, &case.command).await.unwrap_err();
    case.fake.world().broken_config = None;

    let plan = plan_of(&case).await;
    assert!(plan.steps.iter().any(|step| step.id.starts_with("upgrade-control-plane/")));

    let operator = Operator::default();
    case.carry_out(&operator).await.unwrap();
    let page = html(&plan, &Digest::of(b""), &[]).unwrap();
    for text in [render(&plan, false), page, operator.shown.events.log(true)] {
        assert!(text.contains("finish-control-plane") && !text.contains("upgrade-control-plane"), "{text}");
    }
}
