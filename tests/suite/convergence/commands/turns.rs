//! No command begins the turn of a host while etcd cannot spare it, or while an earlier change still runs on it. The
//! lint refuses each of their plans when a part of a turn is missing.

use std::sync::Arc;

use provision::action::execute::Context;
use provision::action::{Action, Disruption};
use provision::bundle::BundleManifest;
use provision::cluster::facts::gather;
use provision::core::{Blob, Event, Outcome, PhaseId};
use provision::fake::FakeCluster;
use provision::inventory::Inventory;
use provision::ops::Request;
use provision::plan::{Plan, Step, lint};

use super::Case;
use super::list::all_cases;
use crate::convergence::{external, patch};
use crate::support::operator::{Command, Events, Operator};
use crate::support::world::{self, INVENTORY, bundle, connect, copy, read, undisturbed};

/// The cases in which no node has a turn, each with the reason.
const WITHOUT_TURNS: [(&str, &str); 19] = [
    ("drain", "the turn of its one node does not end; `repair` has its tests"),
    ("uncordon", "it ends that turn"),
    ("installation", "nothing serves yet"),
    ("csr", "nothing serves yet"),
    ("chart", "no host changes"),
    ("reset", "the host leaves the cluster"),
    ("reset of a control plane", "the host leaves the cluster"),
    ("reset of a host of etcd", "the host leaves the cluster"),
    ("removal from an adopted cluster", "the host leaves the cluster"),
    ("removal", "the host leaves the cluster"),
    ("removal of two", "the hosts leave the cluster"),
    ("replacement", "one host leaves the cluster, and one joins it"),
    ("replacement of a dead node", "one host leaves the cluster, and one joins it"),
    ("reset of all", "the whole cluster stops"),
    ("stop", "the whole cluster stops"),
    ("start", "nothing serves yet"),
    ("recovery", "the whole control plane stops"),
    ("restore", "the whole control plane stops"),
    ("restore of lost hosts", "the whole control plane stops"),
];

/// What `apply` changes on running nodes, besides the cases of all commands.
const CHANGES: [&str; 8] = [
    "kubelet settings",
    "containerd settings",
    "unit of the kubelet",
    "packages with hooks",
    "file with a command",
    "file with a unit",
    "reboot with etcd as units",
    "file with etcd as units",
];

const HOOK: &str = "[[hooks]]\nname = \"out\"\nwhen = \"before-upgrade\"\ncommand = \"true\"\n";
const FILE: &str = "[[files]]\npath = \"/etc/site.nft\"\ncontent = \"x\"\n";

/// A running cluster, and the plan of a command for it.
struct Planned {
    name: &'static str,
    fake: FakeCluster,
    inv: Inventory,
    plan: Plan,
    _files: Option<tempfile::TempDir>,
}

async fn change(name: &str, running: &FakeCluster) -> (FakeCluster, Inventory, Command) {
    let fake = copy(running);
    let with = |more: &str| read(&format!("{INVENTORY}{more}"));
    let apply = |inv: Inventory| (bundle(&inv), inv);
    let (parts, inv): (BundleManifest, Inventory) = match name {
        "kubelet settings" => apply(with("[kubelet.config]\nmaxPods = 97\n")),
        "containerd settings" | "unit of the kubelet" => {
            let is_kubelet = name.ends_with("kubelet");
            let path = if is_kubelet { "/etc/systemd/system/kubelet.service" } else { "/etc/containerd/config.toml" };
            let now = fake.world().tick();
            fake.world().machines.values_mut().for_each(|machine| machine.write(path, b"edited", 0o644, now));
            apply(with(""))
        }
        "packages with hooks" => (patch::newer(&with(HOOK), "libwrap0"), with(HOOK)),
        "file with a command" => apply(with(&format!("{FILE}run = \"nft -f /etc/site.nft\"\n"))),
        "file with a unit" => apply(with(&format!("{FILE}restart = \"nftables.service\"\n"))),
        _ => {
            let (fake, mut inv, parts) = external::with_units_on_control_planes().await;
            if name.starts_with("reboot") {
                return (fake, inv, Command::Reboot("control-plane"));
            }
            inv.files = with(&format!("{FILE}restart = \"nftables.service\"\n")).files;
            return (fake, inv, Command::Apply(parts));
        }
    };
    (fake, inv, Command::Apply(parts))
}

async fn all_plans() -> Vec<Planned> {
    let planned = async |name: &'static str, (fake, mut inv, command): (FakeCluster, Inventory, Command), files| {
        inv.upgrade.soak_s = 0;
        let dry_run = Request { dry_run: true, ..Request::default() };
        let plan = Operator::default().request(&fake, &inv, &command, &dry_run).await;
        let plan = plan.unwrap_or_else(|e| panic!("{name}: {}", e.report())).unwrap();
        assert!(plan.steps.iter().any(disturbs), "{name} restarts nothing");
        Planned { name, fake, inv, plan, _files: files }
    };
    let mut all = Vec::new();
    for name in all_cases().filter(|name| WITHOUT_TURNS.iter().all(|(other, _)| other != name)) {
        let Case { fake, inv, command, dir } = Case::new(name).await;
        all.push(planned(name, (fake, inv, command), Some(dir)).await);
    }
    let running = undisturbed(&world::inventory(), &bundle(&world::inventory())).await;
    for name in CHANGES {
        all.push(planned(name, change(name, &running).await, None).await);
    }
    all
}

/// Whether a step takes its host out of service, or may. This does not use the product's own answer.
fn disturbs(step: &Step) -> bool {
    match &step.action {
        Action::Cordon(_) | Action::Drain(_) | Action::RunHook(_) => true,
        Action::PlaceFile(file) => file.run.is_some() || file.restart.is_some(),
        // A unit that reads no file of the plan is only started.
        Action::Unit(unit) => !unit.started_after.is_empty(),
        action => matches!(action.disruption(), Disruption::RestartsService | Disruption::Reboots),
    }
}

impl Planned {
    /// Executes the plan after this fault, and returns the steps that disturbed the host.
    async fn disturbances(&self, host: &str, fault: impl Fn(&FakeCluster)) -> Vec<String> {
        let (fake, events) = (copy(&self.fake), Arc::new(Events::default()));
        fault(&fake);
        let blob = Box::new(|_: &_| Ok(Blob { pieces: Vec::new() }));
        let hosts = connect(&fake, &self.inv).await.unwrap();
        let mut context = Context::new(hosts, blob, Arc::new(self.inv.clone()), Arc::clone(&events) as _);
        context.program = Some(concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml").into());
        let _ = world::run(context, &self.plan).await;
        let events = events.0.lock().unwrap();
        let changed = |id: &str| {
            events.iter().any(|e| matches!(e, Event::StepEnded { step, outcome: Outcome::Changed, .. } if step == id))
        };
        let steps = self.plan.steps.iter().filter(|step| step.host == host && disturbs(step) && changed(&step.id));
        steps.map(|step| format!("{}: {}", self.name, step.id)).collect()
    }

    /// The first host of this role that the plan disturbs.
    fn first_disturbed(&self, role: &str) -> Option<&str> {
        self.plan
            .steps
            .iter()
            .filter(|step| disturbs(step))
            .map(|step| step.host.as_str())
            .find(|h| h.starts_with(role))
    }
}

#[tokio::test(start_paused = true)]
async fn no_turn_begins_while_etcd_cannot_spare_its_host() {
    let mut disturbed = Vec::new();
    for case in all_plans().await {
        let host = case.first_disturbed("cp").unwrap();
        assert!(!case.disturbances(host, |_| {}).await.is_empty(), "{}: nothing happens without a fault", case.name);
        let other = case.inv.control_planes().into_iter().rfind(|plane| plane.name != host).unwrap();
        let member_stops = |fake: &FakeCluster| {
            let mut world = fake.world();
            let machine = world.machines.get_mut(&other.name).unwrap();
            machine.remove_below("/etc/kubernetes/manifests/etcd.yaml");
            for name in ["provision-etcd.service", "etcd.service"] {
                machine.units.get_mut(name).into_iter().for_each(|unit| unit.active = false);
            }
        };
        disturbed.extend(case.disturbances(host, member_stops).await);
    }
    assert_eq!(disturbed, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn no_turn_begins_while_an_earlier_change_runs_on_its_host() {
    let mut disturbed = Vec::new();
    for case in all_plans().await {
        for host in ["cp", "w"].into_iter().filter_map(|role| case.first_disturbed(role)) {
            disturbed.extend(case.disturbances(host, |fake| patch::update_runs(fake, host)).await);
        }
    }
    assert_eq!(disturbed, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn lint_refuses_every_plan_whose_turn_is_damaged() {
    for Planned { name, fake, inv, plan, .. } in all_plans().await {
        let facts = gather(&inv, &connect(&fake, &inv).await.unwrap(), 5).await.unwrap();
        let breaks = |steps: &[Step], rule: &str| lint(&inv, &facts, steps).iter().any(|found| found.rule == rule);
        assert_eq!(lint(&inv, &facts, &plan.steps), [], "{name}");
        let is_on_host = |step: &Step| {
            let is_for_the_cluster = ["addons", "kube-proxy", "tokens", "corefile"].contains(&step.id.what())
                || matches!(step.action, Action::PublishCas(_));
            disturbs(step) && !is_for_the_cluster && !matches!(step.action, Action::Cordon(_) | Action::Drain(_))
        };
        for (at, step) in plan.steps.iter().enumerate() {
            let mut moved = plan.steps.clone();
            moved[at].phase = PhaseId::Packages;
            assert!(!is_on_host(step) || breaks(&moved, "inside-a-turn"), "{name}: {}", step.id);
            // A unit that restarts is the same action with and without a drain.
            if matches!(step.action, Action::Drain(_)) && name != "unit of the kubelet" {
                assert!(breaks(&plan.only(|other| other.id != step.id).steps, "drain-first"), "{name}: {}", step.id);
            }
        }
        let without_waits = plan.only(|step| step.action.is_change());
        let mut together = without_waits.steps.clone();
        for step in together.iter_mut().filter(|step| step.phase >= PhaseId::UpgradeControlPlane) {
            (step.phase, step.needs) = (PhaseId::Reboot, Vec::new());
        }
        assert!(breaks(&together, "control-planes-in-turn"), "{name}");
        let unchecked = plan.steps.iter().any(|step| is_on_host(step) && !step.action.checks_its_host());
        assert_eq!(breaks(&without_waits.steps, "turn-ends-healthy"), unchecked, "{name}");
    }
}
