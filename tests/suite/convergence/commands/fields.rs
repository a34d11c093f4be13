//! What is shown is what is signed is what runs: each field of each action of real plans is changed in turn.

use std::collections::BTreeSet;

use provision::action::{Action, Disruption};
use provision::core::Digest;
use provision::core::secret::REDACTED;
use provision::ops::{Request, SavedPlan};
use provision::plan::{Coverage, Description, Loss, Occasion, Plan, Step, VARYING, html, other_content, render};
use serde_json::{Value, json};

use super::Case;
use super::list::all_cases;
use crate::support::operator::Operator;

/// The worker that stops after the approval.
const LOST: &str = "w2";
/// The commands that continue without it, under the plan that was saved with it.
const TOLERATE_A_LOSS: [&str; 9] =
    ["installation", "upgrade", "upgrade with settings", "settings", "site", "reboot", "stop", "start", "restore"];

fn kind(step: &Step) -> String {
    Description::of(&step.action).kind().to_owned()
}

/// The JSON pointers of all plain values. Of a list, only one item is used.
fn pointers(value: &Value, at: &str) -> Vec<String> {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            let below = |name: &str| format!("{at}/{}", name.replace('~', "~0").replace('/', "~1"));
            fields.iter().flat_map(|(name, field)| pointers(field, &below(name))).collect()
        }
        Value::Array(items) if !items.is_empty() => pointers(&items[0], &format!("{at}/0")),
        _ => vec![at.to_owned()],
    }
}

/// The action with another value at the pointer. `None` for a secret, which no plan has, and for an absent value that is
/// no text.
fn edited(action: &Action, pointer: &str) -> Option<Action> {
    let all = json!(action);
    let with = |value: &Value| {
        let mut all = all.clone();
        *all.pointer_mut(pointer).unwrap() = value.clone();
        serde_json::from_value::<Action>(all)
    };
    let old = all.pointer(pointer).unwrap();
    let mut others = match old {
        Value::Bool(old) => vec![json!(!old)],
        Value::Number(old) => vec![json!(old.as_i64().unwrap() + 1)],
        Value::String(old) => vec![json!(format!("edited-{old}"))],
        _ => vec![json!("edited"), json!(["edited"]), json!({ "edited": "edited" }), json!(7), json!(true)],
    };
    others.extend([json!(Digest::of(b"edited")), json!("192.0.2.99"), json!("192.0.2.0/24")]);
    // The error names the variants of an enum.
    let variants = with(&json!("edited")).err().map(|error| error.to_string()).unwrap_or_default();
    others.extend(variants.split('`').skip(1).step_by(2).map(|variant| json!(variant)));
    let other = others.iter().filter_map(|value| with(value).ok()).find(|other| other != action);
    let may_stay = old == REDACTED || !(old.is_string() || old.is_number() || old.is_boolean());
    assert!(other.is_some() || may_stay, "no other value for {pointer} of {all}");
    other
}

/// The plan with only the steps of one action.
fn of_kind(plan: &Plan, wanted: &str) -> Plan {
    let steps = plan.steps.iter().chain(&plan.later).filter(|step| kind(step) == wanted).cloned().collect();
    Plan { steps, later: Vec::new(), ..plan.clone() }
}

/// The plans of one command: when it is saved, and after [`LOST`] has stopped.
struct Plans {
    saved: Plan,
    after_loss: Option<Plan>,
}

impl Plans {
    async fn of(name: &str) -> Self {
        let case = Case::new(name).await;
        let operator = Operator { skip_unreachable: true, ..Operator::default() };
        let run = async |request: Request| {
            let plan = operator.request(&case.fake, &case.inv, &case.command, &request).await;
            plan.unwrap_or_else(|e| panic!("{name}: {}", e.report())).unwrap()
        };
        run(Request { save: Some(case.file()), ..Request::default() }).await;
        let mut after_loss = None;
        if TOLERATE_A_LOSS.contains(&name) {
            case.fake.world().die(LOST);
            case.fake.world().machines.get_mut(LOST).unwrap().dead = true;
            after_loss = Some(run(Request { saved: Some(case.file()), dry_run: true, ..Request::default() }).await);
        }
        Self { saved: SavedPlan::read(&case.file()).unwrap().plan, after_loss }
    }

    /// Changes each field of the last step of this action that is not in `seen`. Returns what went unnoticed.
    fn unnoticed_edits(&self, action: &str, seen: &mut BTreeSet<String>) -> Vec<String> {
        let own = of_kind(&self.saved, action);
        let Some(at) = own.steps.iter().rposition(|step| step.nodes() != [LOST]) else { return Vec::new() };
        let step = &own.steps[at];
        let mut pointers = pointers(&json!(step.action), "");
        pointers.retain(|pointer| pointer != "/do" && seen.insert(format!("{action}{pointer}")));
        if pointers.is_empty() {
            return Vec::new();
        }
        let page = |plan: &Plan| html(plan, &Digest::of(b""), &[]).unwrap();
        let (old_page, old_text, others) = (page(&own), render(&own, true), self.others(step));
        let after_loss = self.after_loss.as_ref().map(|plan| of_kind(plan, action)).filter(|p| !p.steps.is_empty());
        let changes_members = self
            .saved
            .steps
            .iter()
            .chain(&self.saved.later)
            .any(|step| step.action.disruption() == Disruption::Membership);
        let mut unnoticed = Vec::new();
        for pointer in pointers {
            let Some(other) = edited(&step.action, &pointer) else { continue };
            let mut plan = own.clone();
            plan.steps[at].action = other;
            let field = pointer.split('/').nth(1).unwrap();
            let varies = |when: Occasion| VARYING.iter().any(|v| v.when == when && v.has(action, field));
            let [commands, new_commands] = [&own, &plan].map(|of| Description::of(&of.steps[at].action).commands());
            let is_command = commands.iter().any(|command| !new_commands.contains(command));
            let only_waits = !step.action.is_change() || action == "gate";
            let may_differ_after_loss = varies(Occasion::Always) || varies(Occasion::Loss);
            let may_differ_later = may_differ_after_loss
                || varies(Occasion::Continuation)
                || changes_members && varies(Occasion::Members)
                || only_waits;
            let begun = Plan::of("lab", others.iter().cloned().chain([plan.steps[at].clone()]).collect());
            let is_stale_after_loss = |now: &Plan| {
                let loss = Loss { hosts: [LOST.to_owned()].into(), warnings: now.warnings.clone() };
                assert_eq!(other_content(&own, now, &loss), [""; 0], "{action}");
                !other_content(&plan, now, &loss).is_empty()
            };
            let noticed = [
                ("the page", page(&plan) != old_page),
                ("the whole text", render(&plan, true) != old_text),
                ("the short text", !is_command || render(&plan, false) != render(&own, false)),
                ("the first run", varies(Occasion::Always) || !other_content(&plan, &own, &Loss::default()).is_empty()),
                ("a run after a loss", may_differ_after_loss || after_loss.as_ref().is_none_or(is_stale_after_loss)),
                ("a continuation", may_differ_later && !is_command || !Coverage::of(&begun).allows(step)),
            ];
            let missed = noticed.into_iter().filter(|(_, noticed)| !noticed);
            unnoticed.extend(missed.map(|(by, _)| format!("{action}{pointer} of {} in {by}", step.id)));
        }
        unnoticed
    }

    /// A step of each other action on the host of this step. Another step with its commands would rightly allow them.
    fn others(&self, step: &Step) -> Vec<Step> {
        let (commands, mut kinds) = (Description::of(&step.action).commands(), BTreeSet::from([kind(step)]));
        let is_other = |other: &&Step| {
            (other.host == step.host || other.action.disruption() > Disruption::Quiet)
                && !Description::of(&other.action).commands().iter().any(|command| commands.contains(command))
                && kinds.insert(kind(other))
        };
        self.saved.steps.iter().chain(&self.saved.later).filter(is_other).cloned().collect()
    }
}

/// Walks the cases whose position is `part` modulo 4, so that each test stays short.
async fn every_edit_is_noticed(part: usize) {
    let (mut seen, mut unnoticed) = (BTreeSet::new(), Vec::new());
    for name in all_cases().skip(part).step_by(4) {
        let plans = Plans::of(name).await;
        let steps = || plans.saved.steps.iter().chain(&plans.saved.later);
        let coverage = Coverage::of(&plans.saved);
        assert!(steps().all(|step| coverage.allows(step)), "{name}");
        for action in steps().map(kind).collect::<BTreeSet<_>>() {
            unnoticed.extend(plans.unnoticed_edits(&action, &mut seen).into_iter().map(|at| format!("{name}: {at}")));
        }
    }
    assert!(seen.len() > 40, "{seen:?}");
    assert_eq!(unnoticed, [""; 0]);
}

macro_rules! parts {
    ($($test:ident: $part:literal;)*) => {$(
        #[tokio::test(start_paused = true)]
        async fn $test() {
            every_edit_is_noticed($part).await;
        }
    )*};
}

parts! {
    edited_field_changes_the_page_and_ends_the_approval_1: 0;
    edited_field_changes_the_page_and_ends_the_approval_2: 1;
    edited_field_changes_the_page_and_ends_the_approval_3: 2;
    edited_field_changes_the_page_and_ends_the_approval_4: 3;
}

#[test]
fn exempt_fields_exist_have_a_reason_and_are_no_commands() {
    for varying in VARYING {
        assert!(!varying.reason.is_empty());
        for (action, field) in varying.fields.iter().map(|entry| entry.split_once('.').unwrap()) {
            assert!(
                !["command", "run", "gates", "path"].contains(&field) && action != "place-file",
                "{action}.{field}"
            );
            let read = serde_json::from_value::<Action>(json!({ "do": action, field: null }));
            let said = read.err().map(|error| error.to_string()).unwrap_or_default();
            assert!(action == "*" || !said.starts_with("unknown"), "{action}.{field}: {said}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn another_control_plane_may_run_a_step_for_the_cluster_with_its_own_address() {
    let saved = Plans::of("settings").await.saved;
    let mut step = of_kind(&saved, "upload-settings").steps.remove(0);
    step.action = edited(&step.action, "/config").unwrap();
    assert!(!Coverage::of(&saved).allows(&step));
    step.host = "cp2".into();
    assert!(Coverage::of(&saved).allows(&step));
}
