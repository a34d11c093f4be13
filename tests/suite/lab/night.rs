//! The commands of `docs/src/day-two/window.md`, as parts of the upgrade of the kept lab.

use std::process::Command;
use std::time::Instant;

use chrono::{DateTime, SecondsFormat, TimeDelta, Utc};
use serde_json::json;

use super::approver::assert_refused;
use super::harness::{Lab, stderr, stdout};
use super::load::kubectl;
use super::release;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/src/day-two/window.md");

/// An operator with a machine of their own, whose journals have no earlier drain.
pub struct Night<'a> {
    lab: &'a Lab,
    /// The beginning of the first window.
    begin: DateTime<Utc>,
}

impl<'a> Night<'a> {
    /// Runs the section "Before". w2 gets a build that may take three hours, so its turn fits only into the second
    /// window.
    pub fn prepared(lab: &'a Lab) -> Self {
        start_build(lab);
        let night = Self { lab, begin: Utc::now() + TimeDelta::seconds(90) };
        let [save, approve, prepare] = night.printed("Before");

        let plan = night.run(&save, 0);
        assert!(plan.contains("from defaults and the periods that pods declare"), "{plan}");
        assert!(plan.contains("upgrade-worker of w2: ") && plan.contains("may need another one"), "{plan}");
        assert_refused(&night.command(&prepare).output().unwrap(), "has 0 of 1 approvals");
        night.run(&approve, 0);

        // The shop has a CronJob and a pod that crashes. On a busy machine, the two components lose their lease and restart.
        let pods = "get pods -A --field-selector metadata.namespace!=shop,metadata.namespace!=idle \
                    -l 'component notin (kube-controller-manager,kube-scheduler)' \
                    -o 'jsonpath={.items[*].status.containerStatuses[*].containerID}'";
        let containers = kubectl(lab, pods);
        assert!(containers.split(' ').count() > 20, "{containers}");
        let prepared = night.run(&prepare, 0);
        assert!(!prepared.contains("prepared: 0 blobs") && !prepared.contains("itself imports"), "{prepared}");
        assert_eq!(kubectl(lab, pods), containers);

        std::thread::sleep((night.begin - Utc::now()).to_std().unwrap_or_default());
        night
    }

    /// The path of the saved plan.
    pub fn plan(&self) -> String {
        self.file("plan.json")
    }

    pub fn second_window_end(&self) -> String {
        self.time(TimeDelta::hours(12))
    }

    pub fn holds_after_the_control_planes(&self) {
        let [hold, ..] = self.printed::<3>("During");
        let text = self.run(&hold, 6);

        assert!(text.contains("holds after the control planes") && text.contains("; time left: "), "{text}");
        assert!(!text.contains("distribute"), "a blob is sent in the window: {text}");
    }

    pub fn stops_before_the_window_ends(&self) {
        let [_, apply, _] = self.printed("During");
        let text = self.run(&apply, 6);

        assert!(text.contains("the turn of w2 may take") && text.contains("no node is left cordoned"), "{text}");
    }

    /// The commands after a Ctrl-C. Two versions need attention, and are no failure.
    pub fn shows_what_is_left(&self) {
        let [status, dry_run] = self.printed("Abort");
        let status = self.command(&status).output().unwrap();
        assert!(stdout(&status).contains("other version") && !stdout(&status).contains("cordoned"), "{status:?}");

        let plan = self.run(&dry_run, 0);
        assert!(
            plan.contains("drain w2") && !plan.contains("drain w1") && plan.contains("from the journals"),
            "{plan}"
        );
    }

    /// Runs the command of the second window, and returns its output.
    pub fn continues_in_the_next_window(&self) -> String {
        let [.., apply] = self.printed::<3>("During");
        self.run(&apply, 0)
    }

    pub fn has_evidence(&self) {
        let [_, journals, _] = self.printed("Evidence").map(|line| self.run(&line, 0));
        assert_eq!(journals.matches("the last hash is that on ").count(), 4, "{journals}");

        let page = std::fs::read_to_string(self.file("plan.html")).unwrap();
        assert!(page.contains("CHG-1042") && page.contains("approved by ann"), "{page}");
    }

    /// The path of a file of the new version. The commands of the page run in its directory.
    fn file(&self, name: &str) -> String {
        self.lab.file(&format!("{}/{name}", release::upgrade()[1]))
    }

    fn time(&self, after_begin: TimeDelta) -> String {
        (self.begin + after_begin).to_rfc3339_opts(SecondsFormat::Secs, true)
    }

    /// All commands of a section, with the times and the key of this lab.
    fn printed<const N: usize>(&self, title: &str) -> [String; N] {
        let page = std::fs::read_to_string(PAGE).unwrap();
        let section = page.split("\n## ").find(|section| section.starts_with(title)).unwrap();

        let commands = section.lines().filter_map(|line| line.strip_prefix("$ provision ")).map(|line| {
            line.replace("2027-01-31T02:00:00Z", &self.time(TimeDelta::zero()))
                .replace("2027-01-31T04:00:00Z", &self.time(TimeDelta::hours(2)))
                .replace("2027-02-07T04:00:00Z", &self.second_window_end())
                .replace("operations.key", &self.lab.file("ann.key"))
        });
        commands.collect::<Vec<_>>().try_into().unwrap()
    }

    fn command(&self, line: &str) -> Command {
        let mut command = self.lab.command(&line.split_whitespace().collect::<Vec<_>>());
        command.current_dir(self.file("")).env("PROVISION_STATE", self.lab.file("night"));
        command
    }

    /// Runs a command that must end with this exit code, and returns all its output.
    fn run(&self, line: &str, code: i32) -> String {
        let begun = Instant::now();
        let out = self.command(line).output().unwrap();
        self.lab.write_down(&[line], &out, begun.elapsed());

        let text = stdout(&out) + &stderr(&out);
        assert_eq!(out.status.code(), Some(code), "provision {line}: {text}");
        text
    }
}

/// A drain waits for this pod, which never ends by itself.
fn start_build(lab: &Lab) {
    let container = json!({
        "name": "build", "image": "docker.io/library/busybox:1.36", "imagePullPolicy": "Never",
        "command": ["/bin/sleep", "99999"],
    });
    let spec = json!({ "nodeName": "w2", "restartPolicy": "Never", "terminationGracePeriodSeconds": 1, "containers": [container] });
    let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "build" }, "spec": spec });

    end_build(lab);
    kubectl(lab, &format!("create -f - <<'EOF'\n{pod}\nEOF"));
    kubectl(lab, "wait pod/build --for=condition=Ready --timeout=300s");
}

pub fn end_build(lab: &Lab) {
    kubectl(lab, "delete pod build --ignore-not-found");
}
