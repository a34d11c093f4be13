//! An approval covers one change of one cluster, as its approvers saw it.

use chrono::{TimeDelta, Utc};
use provision::core::node_paths::{APPROVALS_FILE, PLANS_FILE};
use provision::core::{Approval, Digest, Event};
use provision::fake::Fault;
use provision::inventory;
use provision::ops::{self, Request, Reset, SavedPlan};
use provision::plan::{Change, Stopping};
use serde_json::{Value, json};

use super::{Case, names};
use crate::support::operator::{Command, Operator};
use crate::support::world::{INVENTORY, bundle, copy, plan_ids, read};

const SYSCTLS: &str = "/etc/sysctl.d/90-provision.conf";

impl Case {
    /// Kills the command with the saved plan after this share of its calls, in percent.
    async fn killed_after(&mut self, operator: &Operator, percent: u64) {
        let start = copy(&self.fake);
        self.carry_out(&Operator { now: operator.now, ..Operator::default() }).await.unwrap();
        let (first, last) = (start.world().calls, self.fake.world().calls);
        self.fake = start;
        self.fake.world().faults.insert(first + (last - first) * percent / 100, Fault::KillAfterEffect);
        assert!(self.carry_out(operator).await.is_err());
        self.fake.world().seconds += 400;
    }

    async fn apply(&self, operator: &Operator) {
        let applied = operator.run(&self.fake, &self.inv, &Command::Apply(bundle(&self.inv))).await;
        applied.unwrap_or_else(|e| panic!("{}", e.report()));
    }

    fn write(&self, host: &str, path: &str, text: &str) {
        self.fake.world().machines.get_mut(host).unwrap().write(path, text.as_bytes(), 0o644, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn continued_plan_refuses_a_step_that_its_approvers_did_not_see() {
    let (mut case, operator) = (Case::new("upgrade").await, Operator::default());
    case.save().await;
    case.killed_after(&operator, 50).await;
    let text = case.fake.world().machines["w2"].text(SYSCTLS);
    case.write("w2", SYSCTLS, "# of another team\n");
    case.assert_refused(&format!("w2: write {SYSCTLS}"), case.carry_out(&operator)).await;
    case.write("w2", SYSCTLS, &text);
    case.carry_out(&operator).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn continued_plan_does_not_replace_content_that_its_approvers_did_not_see() {
    let (mut case, operator) = (Case::new("site").await, Operator::default());
    case.save().await;
    case.killed_after(&operator, 60).await;
    case.write("w2", "/etc/motd", "written after the approval\n");
    case.assert_refused("w2: write /etc/motd", case.carry_out(&operator)).await;
    case.fake.world().machines.get_mut("w2").unwrap().files.remove("/etc/motd");
    case.carry_out(&operator).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn start_uses_up_the_plan_of_an_interrupted_stop_and_a_stop_that_of_a_start() {
    let stop = Command::Stop(Stopping { snapshot: false, grace_s: 300, power_off: false });
    for (name, opposite) in [("stop", Command::Start), ("start", stop)] {
        let (mut case, operator) = (Case::new(name).await, Operator::default());
        case.save().await;
        case.killed_after(&operator, 60).await;
        assert!(case.fake.world().machines["cp1"].text(PLANS_FILE).contains("begun"), "{name}");
        Operator::default().run(&case.fake, &case.inv, &opposite).await.unwrap_or_else(|e| panic!("{}", e.report()));
        case.assert_refused("is used up", case.carry_out(&operator)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn change_begins_only_within_its_window_and_continues_after_it() {
    let (mut case, begin) = (Case::new("upgrade").await, Utc::now() + TimeDelta::days(30));
    let at = |hours| Operator { now: Some(begin + TimeDelta::hours(hours)), ..Operator::default() };
    let change = Change { not_before: Some(begin), not_after: Some(begin + TimeDelta::hours(2)), ..Change::default() };
    case.save_with(Request { change, ..Request::default() }).await;
    // A reason replaces approvals, not the window.
    let with_reason = Operator { without_approval: Some("incident 7".into()), ..at(3) };
    case.assert_refused("begins at", case.carry_out(&at(-1))).await;
    case.assert_refused("ended at", case.carry_out(&with_reason)).await;
    case.killed_after(&at(1), 50).await;
    let late = at(3);
    case.carry_out(&late).await.unwrap();
    let events = format!("{:?}", late.shown.events.0.lock().unwrap());
    assert!(events.contains("continues the saved plan, whose window ended at"), "{events}");
}

#[tokio::test(start_paused = true)]
async fn approved_reset_is_refused_for_another_machine_another_host_and_another_cluster() {
    let (mut case, operator) = (Case::new("reset").await, Operator::default());
    case.save().await;
    let command = std::mem::replace(&mut case.command, Command::Reset(Some(names(&["w2"]))));
    case.assert_refused("the plan is for `provision reset --host w1`", case.carry_out(&operator)).await;
    case.command = command;
    let saved = std::fs::read(case.file()).unwrap();
    for (pointer, said) in
        [("/subject/hosts/w1/machine", "the machine of host w1"), ("/subject/ca", "the cluster's CA")]
    {
        let mut plan: Value = serde_json::from_slice(&saved).unwrap();
        *plan.pointer_mut(pointer).unwrap() = json!(Digest::of(b"another"));
        std::fs::write(case.file(), plan.to_string()).unwrap();
        case.assert_refused(said, case.carry_out(&operator)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn host_without_a_machine_id_is_not_taken_for_another_one_without_it() {
    for id in ["", "uninitialized"] {
        let (case, operator) = (Case::new("reset").await, Operator::default());
        let boots = |boot: &str| {
            case.fake.world().machines.get_mut("w1").unwrap().site = format!("machine_id={id}\nboot_id={boot}\n");
        };
        for (saved, now) in [("", ""), ("one", "another")] {
            boots(saved);
            case.save().await;
            boots(now);
            case.assert_refused("the machine of host w1", case.carry_out(&operator)).await;
        }
        boots("one");
        case.carry_out(&operator).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn hint_names_few_of_the_approvers_that_a_host_records() {
    let mut case = Case::new("reset").await;
    case.requires("ann");
    let mut trust = std::mem::take(&mut case.inv.trust);
    trust.approvers[0].name = "x".repeat(300);
    trust.approvers = vec![trust.approvers[0].clone(); 40];
    case.write("cp1", APPROVALS_FILE, &serde_json::to_string(&trust).unwrap());
    case.save().await;
    let said = case.carry_out(&Operator::default()).await.unwrap_err().report();
    assert!(said.contains("x and 30 more; each runs") && said.len() < 1500, "{said}");
}

#[tokio::test(start_paused = true)]
async fn saved_plan_has_the_digest_of_the_running_program() {
    let (case, operator) = (Case::new("reset").await, Operator::default());
    let mut env = operator.env(&case.fake);
    env.build = None;
    let request = Request { save: Some(case.file()), ..Request::default() };
    ops::run(&env, &case.inv, &request, Reset::new(&case.inv, None).unwrap()).await.unwrap();
    let program = Digest::of(&std::fs::read(std::env::current_exe().unwrap()).unwrap());
    assert_eq!(SavedPlan::read(&case.file()).unwrap().plan.subject.unwrap().build, Some(program));
}

#[tokio::test(start_paused = true)]
async fn interrupted_reset_is_used_up_when_its_host_has_joined_again() {
    let (mut case, operator) = (Case::new("reset").await, Operator::default());
    case.save().await;
    case.killed_after(&operator, 60).await;
    assert!(case.fake.world().machines["cp1"].text(PLANS_FILE).contains("begun"));
    let other = Operator::default();
    other.run(&case.fake, &case.inv, &case.command).await.unwrap();
    case.apply(&other).await;
    case.assert_refused("is used up", case.carry_out(&operator)).await;
    // A worker cannot reopen it, and a record that cannot be read does not count as empty.
    let reopened = case.fake.world().machines["cp1"].text(PLANS_FILE).replace("used", "begun");
    case.write("w1", PLANS_FILE, &reopened);
    case.assert_refused("is used up", case.carry_out(&Operator::default())).await;
    case.write("cp1", PLANS_FILE, "");
    case.assert_refused("is damaged", case.carry_out(&Operator::default())).await;
}

#[tokio::test(start_paused = true)]
async fn plan_that_was_edited_before_its_approval_is_refused() {
    let mut case = Case::new("upgrade").await;
    case.inv.charts[0].values.insert("message".into(), "other".into());
    let key = case.requires("ann");
    case.save().await;
    let saved: Value = serde_json::from_slice(&std::fs::read(case.file()).unwrap()).unwrap();
    let release = saved["steps"].as_array().unwrap().iter().position(|s| s["action"]["do"] == "helm-release").unwrap();
    type Edit<'a> = &'a dyn Fn(&mut Value);
    let edits: [(Edit<'_>, &str); 5] = [
        (&|plan| plan["cluster"] = "test".into(), "the cluster (the plan is for test)"),
        (&|plan| plan["warnings"] = json!(["nothing restarts"]), "the warnings"),
        (&|plan| plan["steps"][release]["diff"] = "changes nothing".into(), "the steps"),
        (&|plan| plan["steps"][0]["reason"] = "a test".into(), "the steps"),
        (&|plan| plan["subject"]["hosts"]["w1"]["address"] = "192.0.2.1".into(), "the machine of host w1"),
    ];
    for (edit, said) in edits {
        let mut plan = saved.clone();
        edit(&mut plan);
        std::fs::write(case.file(), plan.to_string()).unwrap();
        case.approve(&key);
        case.assert_refused(said, case.carry_out(&Operator::default())).await;
    }
}

const SITE: &str = "[[hooks]]\nname = \"prepare\"\nwhen = \"before-upgrade\"\ncommand = \"wipefs -a /dev/sdb\"\n\
                    [[files]]\npath = \"/etc/site.conf\"\ncontent = \"ours\\n\"\n";

/// An upgrade with a hook and a file of the site, whose plan an operator has saved with `--skip-unreachable`.
async fn upgrade_that_may_skip() -> (Case, Operator) {
    let (mut case, site) = (Case::new("upgrade").await, read(&format!("{INVENTORY}{SITE}")));
    (case.inv.hooks, case.inv.files) = (site.hooks, site.files);
    let operator = Operator { skip_unreachable: true, ..Operator::default() };
    let request = Request { save: Some(case.file()), ..Request::default() };
    operator.request(&case.fake, &case.inv, &case.command, &request).await.unwrap();
    (case, operator)
}

#[tokio::test(start_paused = true)]
async fn other_skipped_hosts_do_not_end_the_comparison_with_the_saved_plan() {
    let (case, operator) = upgrade_that_may_skip().await;
    let saved = std::fs::read_to_string(case.file()).unwrap();
    let harmless = saved.replace("wipefs -a /dev/sdb", "logger upgrading");
    let refused = async |text: &str, pointer: &str, value: Value, said: &str| {
        let mut plan: Value = serde_json::from_str(text).unwrap();
        plan[pointer] = value;
        std::fs::write(case.file(), plan.to_string()).unwrap();
        case.assert_refused(said, case.carry_out(&operator)).await;
    };
    let versions = json!({ "running": { "v1.36.2": 7 }, "wanted": "v1.36.2" });
    refused(&harmless, "skipped", json!({ "w9": "maintenance: new disk" }), "the skipped hosts changed").await;
    refused(&saved, "kubernetes", versions.clone(), "the versions of Kubernetes changed").await;
    case.fake.world().die("w2");
    refused(&harmless, "skipped", json!({}), "the steps changed").await;
    refused(&saved, "kubernetes", versions, "the versions of Kubernetes changed").await;

    std::fs::write(case.file(), saved).unwrap();
    case.write("w1", "/etc/site.conf", "written after the approval\n");
    case.assert_refused("the steps changed", case.carry_out(&operator)).await;
    case.fake.world().machines.get_mut("w1").unwrap().files.remove("/etc/site.conf");
    case.carry_out(&operator).await.unwrap_or_else(|e| panic!("{}", e.report()));
}

#[tokio::test(start_paused = true)]
async fn force_data_loss_is_part_of_the_plan_of_a_restore() {
    let mut case = Case::new("restore").await;
    assert!(case.save().await.contains("--on cp1 --force-data-loss"));
    let Command::Restore(file, _, parts) = case.command.clone() else { panic!() };
    case.command = Command::Restore(file, false, parts);
    case.assert_refused("--force-data-loss`) changed", case.carry_out(&Operator::default())).await;
}

#[tokio::test(start_paused = true)]
async fn node_remove_shows_pending_settings_and_leaves_pending_charts() {
    let mut case = Case::new("removal").await;
    case.inv.charts[0].values.insert("message".into(), "other".into());
    case.inv.scheduler.extra_args.insert("v".into(), "4".into());
    let (text, releases) = (case.save().await, case.fake.world().releases.clone());
    assert!(
        text.contains("change settings of the control plane") && text.contains("only `provision apply` changes"),
        "{text}"
    );
    case.carry_out(&Operator::default()).await.unwrap();
    assert_eq!(case.fake.world().releases, releases);
}

#[tokio::test(start_paused = true)]
async fn approved_restore_omits_settings_that_its_plan_does_not_show() {
    let (mut case, operator) = (Case::new("restore").await, Operator::default());
    case.inv.kubelet.extra_args.insert("v".into(), "4".into());
    assert!(!case.save().await.contains("change settings of the kubelet"));
    case.carry_out(&operator).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert!(operator.text().contains("does not show the pending steps of settings-worker"), "{}", operator.text());
    let pending = plan_ids(&case.fake, &case.inv, &bundle(&case.inv)).await.unwrap();
    assert!(pending.contains(&"settings-worker/w1/kubelet".into()), "{pending:?}");
}

#[tokio::test(start_paused = true)]
async fn cluster_requires_its_recorded_approvals_from_an_inventory_without_them() {
    let (mut case, operator) = (Case::new("reset").await, Operator::default());
    let (plain, reset) = (case.inv.clone(), case.command.clone());
    let ann = case.requires("ann");
    case.apply(&Operator { without_approval: Some("first".into()), ..Operator::default() }).await;
    let recorded = format!("{APPROVALS_FILE} on cp1 requires");
    case.assert_refused(&recorded, operator.run(&case.fake, &plain, &reset)).await;
    // Neither does it help to omit the control planes, or to name oneself as the approver.
    let mut alone = plain.clone();
    alone.hosts.retain(|host| host.name == "w1");
    case.assert_refused("on w1 requires", operator.run(&case.fake, &alone, &reset)).await;
    let eve = case.requires("eve");
    case.save().await;
    case.approve(&eve);
    case.assert_refused(&recorded, case.carry_out(&operator)).await;

    // The end of the rule is a change like any other.
    (case.inv, case.command) = (plain.clone(), Command::Apply(bundle(&plain)));
    assert!(case.save().await.contains(&format!("remove {APPROVALS_FILE}")));
    case.approve(&ann);
    case.carry_out(&operator).await.unwrap();
    let approved = |e: &Event| matches!(e, Event::Approved(Approval::Plan { by, reason: None, .. }) if by == &["ann"]);
    assert!(operator.shown.events.0.lock().unwrap().iter().any(approved));
    operator.run(&case.fake, &plain, &reset).await.unwrap();
}

#[test]
fn digest_of_an_inventory_covers_its_files_and_not_its_directory() {
    let text = INVENTORY
        .replace("values = { message = \"hello\" }", "values_files = [\"values.yaml\"]")
        .replace("key_file = \"/k\"", "")
        + "[[apiserver.files]]\npath = \"/etc/kubernetes/policy.yaml\"\nsource = \"policy.yaml\"\n\
           [images]\nfiles = [\"images.txt\"]\n[sources]\nca_file = \"ca.pem\"\n";
    let files = [("values.yaml", "a: 1\n"), ("policy.yaml", "b: 1\n"), ("images.txt", "registry.example/app:1\n")];
    let digest = |changed: &str| {
        let dir = tempfile::tempdir().unwrap();
        for (name, content) in files.into_iter().chain([("inventory.toml", &*text), ("ca.pem", "")]) {
            std::fs::write(
                dir.path().join(name),
                if name == changed { content.replace('1', "2") } else { content.into() },
            )
            .unwrap();
        }
        inventory::load(&dir.path().join("inventory.toml"))
            .unwrap_or_else(|e| panic!("{}", e.report()))
            .inventory
            .digest()
            .unwrap()
    };
    assert_eq!(digest(""), digest(""));
    files.iter().for_each(|(name, _)| assert_ne!(digest(name), digest(""), "{name}"));
}
