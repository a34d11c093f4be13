//! Some workers are down or skipped, and a later `apply` completes them. Plans of many hosts stay short.

use provision::bundle::BundleManifest;
use provision::cluster::kubeadm::Expired;
use provision::cluster::rotation::{ClusterCa, RotationPhase, Workloads};
use provision::core::Event;
use provision::core::error::{Error, Kind};
use provision::core::node_paths::NETWORK_CONF;
use provision::fake::{FakeCluster, Fault};
use provision::inventory::{Inventory, Share};
use provision::ops::Request;
use provision::ops::certificates::rotation::Wish;
use provision::plan::{Plan, render};

use super::{commands, expired, rotation, upgrade};
use crate::support::operator::{Command, Operator};
use crate::support::world::{
    INVENTORY, assert_sound, bundle, copy, fresh, inventory, machines, plan_ids, read, undisturbed,
};

fn skipping() -> Operator {
    Operator { skip_unreachable: true, ..Operator::default() }
}

async fn apply(
    by: &Operator,
    fake: &FakeCluster,
    inv: &Inventory,
    parts: &BundleManifest,
    request: &Request,
) -> Result<Option<Plan>, Error> {
    by.request(fake, inv, &Command::Apply(parts.clone()), request).await
}

async fn done(by: &Operator, fake: &FakeCluster, inv: &Inventory, command: &Command) {
    by.run(fake, inv, command).await.unwrap_or_else(|e| panic!("{}", e.report()));
}

/// Checks that one `apply` completes the cluster.
async fn catches_up(fake: &FakeCluster, inv: &Inventory, parts: &BundleManifest) {
    done(&Operator::default(), fake, inv, &Command::Apply(parts.clone())).await;
    assert_eq!(plan_ids(fake, inv, parts).await.unwrap(), [""; 0]);
    assert!(fake.world().nodes.values().all(|node| !node.unschedulable && node.marks.is_empty()));
    assert_sound(fake, "after the return");
}

fn returns(fake: &FakeCluster, name: &str) {
    fake.world().returned.insert(name.into());
    fake.world().revive(name);
}

fn versions(fake: &FakeCluster) -> Vec<String> {
    ["w1", "w2", "w3", "w4"].map(|name| fake.world().kubelet_version(name)).into()
}

fn limit(hosts: &str) -> Request {
    Request { limit: vec![hosts.into()], ..Request::default() }
}

#[tokio::test(start_paused = true)]
async fn upgrade_continues_without_a_worker_that_is_off_and_one_that_dies_at_any_call() {
    let (start, mut inv, parts) = upgrade::before().await;
    inv.preflight.max_unreachable = Share::Count(2);
    start.world().die("w1");
    let (whole, before) = (copy(&start), start.world().host_calls["w3"]);
    let operator = skipping();
    done(&operator, &whole, &inv, &Command::Apply(parts.clone())).await;
    assert!(operator.text().contains("Skipped: w1 (unreachable)"), "{}", operator.text());
    let skipped = Event::HostSkipped { host: "w1".into(), why: "unreachable".into() };
    assert!(operator.shown.events.0.lock().unwrap().contains(&skipped));
    assert!(whole.world().nodes["w1"].unschedulable, "it lacks the image of kube-proxy");
    assert!(operator.text().contains("replace the old pods of kube-proxy"), "{}", operator.text());
    // The calls before these belong to the lease and the plan.
    let calls = before + 6..whole.world().host_calls["w3"] - 1;
    for call in calls.step_by(3) {
        let fake = copy(&start);
        fake.world().host_faults.insert(("w3".into(), call), Fault::Die);
        done(&skipping(), &fake, &inv, &Command::Apply(parts.clone())).await;
        assert_eq!([&*versions(&fake)[1], &versions(&fake)[3]], ["v1.36.3"; 2], "call {call}");
        ["w1", "w3"].into_iter().for_each(|name| returns(&fake, name));
        catches_up(&fake, &inv, &parts).await;
        assert_eq!(versions(&fake), ["v1.36.3"; 4], "call {call}");
    }
}

#[tokio::test(start_paused = true)]
async fn silent_worker_hides_no_other_failure_and_stops_a_change_of_settings() {
    let (start, mut inv, parts) = upgrade::before().await;
    let (fake, settings) = (copy(&start), copy(&start));
    fake.world().gate_closed = true;
    let calls = start.world().host_calls["w4"];
    fake.world().host_faults.insert(("w4".into(), calls + 7), Fault::Die);
    let error = skipping().run(&fake, &inv, &Command::Apply(parts.clone())).await.unwrap_err();
    assert!(error.report().contains("gate site did not pass"), "{}", error.report());

    done(&Operator::default(), &settings, &inv, &Command::Apply(parts.clone())).await;
    inv.kubelet.config.insert("maxPods".into(), 97.into());
    let trial = copy(&settings);
    trial.world().trace = Some(Vec::new());
    done(&skipping(), &trial, &inv, &Command::Apply(parts.clone())).await;
    let log = trial.world().log.clone();
    let trace = trial.world().trace.clone().unwrap();
    let at = log.iter().position(|line| line.starts_with("w1: kubelet-settings")).unwrap();
    let call = trace.iter().rfind(|call| call.host == "w1" && call.logged == at).unwrap();
    settings.world().host_faults.insert(("w1".into(), call.number), Fault::Die);
    let error = skipping().run(&settings, &inv, &Command::Apply(parts)).await.unwrap_err();
    assert!(error.report().contains("w1 stopped answering after"), "{}", error.report());
    assert!(!settings.world().log.iter().any(|line| line.starts_with("w2: kubelet-settings")));
}

#[tokio::test(start_paused = true)]
async fn workers_are_skipped_only_on_request_and_up_to_the_share() {
    let (fake, inv, parts) = upgrade::before().await;
    let refused = async |by: Operator| {
        let before = machines(&fake);
        let error = apply(&by, &fake, &inv, &parts, &Request::default()).await.unwrap_err();
        assert!(machines(&fake) == before, "{}", error.report());
        (error.kind(), error.report())
    };
    fake.world().machines.get_mut("w1").unwrap().dead = true;
    let (kind, said) = refused(Operator::default()).await;
    assert!(kind == Kind::Unreachable && said.contains("maintenance") && said.contains("--skip-unreachable"), "{said}");
    fake.world().machines.get_mut("w2").unwrap().dead = true;
    let (kind, said) = refused(skipping()).await;
    assert!(kind == Kind::Refused && said.contains("2 of 4 workers do not answer (w1, w2)"), "{said}");
    fake.world().machines.get_mut("cp2").unwrap().dead = true;
    assert_eq!(refused(skipping()).await.0, Kind::Unreachable);
}

#[tokio::test(start_paused = true)]
async fn host_in_maintenance_gets_no_call_and_keeps_its_routes() {
    let (fake, inv, parts) = upgrade::before().await;
    let mut without = inv.clone();
    without.skip(&["w1".to_owned()], "maintenance: disk");
    let error = Operator::default().run(&fake, &without, &Command::Apply(parts.clone())).await.unwrap_err();
    assert!(
        error.report().contains("w1 would serve pods without the image of the new kube-proxy"),
        "{}",
        error.report()
    );
    fake.world().nodes.get_mut("w1").unwrap().unschedulable = true;
    fake.world().needed_images.remove("w1");
    let seen = || {
        let world = fake.world();
        (world.host_calls["w1"], world.machines["w2"].text(NETWORK_CONF))
    };
    let before = seen();
    done(&Operator::default(), &fake, &without, &Command::Apply(parts.clone())).await;
    assert_eq!(seen(), before);
    let operator = Operator::default();
    apply(&operator, &fake, &without, &parts, &Request { dry_run: true, ..Request::default() }).await.unwrap();
    assert!(
        operator.text().contains("Skipped: w1 (maintenance: disk)\nNo changes on the other hosts."),
        "{}",
        operator.text()
    );
    fake.world().nodes.get_mut("w1").unwrap().unschedulable = false;
    catches_up(&fake, &inv, &parts).await;
}

#[tokio::test(start_paused = true)]
async fn worker_misses_two_minor_versions_and_is_refused_only_beyond_the_skew() {
    let mut inv = upgrade::at("1.32.0");
    let fake = undisturbed(&inv, &bundle(&inv)).await;
    fake.world().most_away = 2;
    fake.world().die("w1");
    for version in ["1.33.0", "1.34.0", "1.35.0", "1.36.0"] {
        let next = upgrade::at(version);
        upgrade::has_bundle(&fake, &next, &bundle(&next));
        match skipping().run(&fake, &next, &Command::Apply(bundle(&next))).await {
            Ok(()) => inv = next,
            Err(error) => {
                assert!(error.report().contains("on w1 is too old for an API server of 1.36"), "{}", error.report())
            }
        }
    }
    assert_eq!(inv.cluster.version.as_str(), "1.35.0");
    upgrade::has_bundle(&fake, &inv, &bundle(&inv));
    returns(&fake, "w1");
    catches_up(&fake, &inv, &bundle(&inv)).await;
}

#[tokio::test(start_paused = true)]
async fn limit_upgrades_the_control_plane_and_then_parts_of_the_workers() {
    let (fake, inv, parts) = upgrade::before().await;
    let operator = Operator::default();
    let error = apply(&operator, &fake, &inv, &parts, &limit("w2")).await.unwrap_err();
    assert!(error.kind() == Kind::Refused && error.report().contains("add `control-plane`"), "{}", error.report());
    apply(&operator, &fake, &inv, &parts, &limit("control-plane")).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_eq!(versions(&fake), ["v1.36.2"; 4]);
    let others = |fake: &FakeCluster| {
        machines(fake).into_iter().filter(|m| !["w2", "w3"].contains(&&*m.name)).map(|m| (m.files, m.units))
    };
    let before: Vec<_> = others(&fake).collect();
    apply(&operator, &fake, &inv, &parts, &limit("w[2-3]")).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_eq!(versions(&fake), ["v1.36.2", "v1.36.3", "v1.36.3", "v1.36.2"]);
    assert!(others(&fake).eq(before));
    catches_up(&fake, &inv, &parts).await;
}

#[tokio::test(start_paused = true)]
async fn approved_plan_keeps_its_skipped_hosts_and_survives_another_loss() {
    let (fake, mut inv, parts) = upgrade::before().await;
    inv.preflight.max_unreachable = Share::Count(2);
    let operator = skipping();
    let file = Some(operator.dir.path().join("plan.json"));
    fake.world().die("w1");
    let plan = apply(&operator, &fake, &inv, &parts, &Request { save: file.clone(), ..Request::default() }).await;
    assert_eq!(plan.unwrap().unwrap().skipped.keys().collect::<Vec<_>>(), ["w1"]);
    let request = Request { saved: file, ..Request::default() };
    let error = apply(&Operator::default(), &fake, &inv, &parts, &request).await.unwrap_err();
    assert!(error.report().contains("provision apply --skip-unreachable"), "{}", error.report());
    fake.world().die("w2");
    apply(&operator, &fake, &inv, &parts, &request).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_eq!(versions(&fake), ["v1.36.2", "v1.36.2", "v1.36.3", "v1.36.3"]);
}

#[tokio::test(start_paused = true)]
async fn worker_that_fails_to_install_does_not_stop_the_others() {
    let (inv, parts) = (inventory(), bundle(&inventory()));
    let fake = fresh(&inv, &parts);
    fake.world().machines.get_mut("w2").unwrap().disk_full = true;
    let error = Operator::default().run(&fake, &inv, &Command::Apply(parts.clone())).await.unwrap_err();
    assert!(
        error.host() == Some("w2") && error.report().contains("the other hosts are complete"),
        "{}",
        error.report()
    );
    assert_eq!(fake.world().nodes.keys().collect::<Vec<_>>(), ["cp1", "cp2", "cp3", "w1"]);
    assert!(!fake.world().releases.is_empty());
    fake.world().machines.get_mut("w2").unwrap().disk_full = false;
    catches_up(&fake, &inv, &parts).await;
}

#[tokio::test(start_paused = true)]
async fn restore_needs_no_worker_and_apply_restarts_the_clients_of_those_that_missed_it() {
    let (inv, parts, operator) = (inventory(), bundle(&inventory()), Operator::default());
    let (fake, file) = (undisturbed(&inv, &parts).await, operator.dir.path().join("backup.tar"));
    commands::write_backup(&file, &inv).await;
    fake.world().may_go.extend(["cp1", "cp2", "cp3"].map(str::to_owned));
    fake.world().die("w1");
    fake.world().machines.get_mut("w2").unwrap().read_only = true;
    done(&operator, &fake, &inv, &Command::Restore(file, true, parts.clone())).await;
    assert_eq!(fake.world().etcd.len(), 3);
    returns(&fake, "w1");
    fake.world().machines.get_mut("w2").unwrap().read_only = false;
    let ids = plan_ids(&fake, &inv, &parts).await.unwrap();
    assert!(["w1", "w2"].iter().all(|name| ids.contains(&format!("runtime/{name}/restored-kubelet"))), "{ids:?}");
    catches_up(&fake, &inv, &parts).await;
}

#[tokio::test(start_paused = true)]
async fn apply_renews_the_kubelet_that_missed_the_end_of_its_certificate() {
    let inv = inventory();
    let fake = expired::whole(&inv).await;
    fake.world().end_certificates("w1", Expired::is_of_kubelet);
    assert!(!fake.world().ready("w1"));
    catches_up(&fake, &inv, &bundle(&inv)).await;
}

#[tokio::test(start_paused = true)]
async fn rotation_stops_before_its_last_step_until_a_skipped_worker_has_caught_up() {
    let inv = inventory();
    let fake = rotation::running_cluster(&inv).await;
    let rotate = |until| {
        Command::RotateCa(Wish {
            cluster_ca: ClusterCa::Kubernetes,
            until,
            workloads: Workloads::Restart,
            concurrency: 3,
        })
    };
    fake.world().die("w1");
    let error = skipping().run(&fake, &inv, &rotate(RotationPhase::Drop)).await.unwrap_err();
    assert!(error.kind() == Kind::Refused && error.report().contains("--until switch"), "{}", error.report());
    done(&skipping(), &fake, &inv, &rotate(RotationPhase::Switch)).await;
    returns(&fake, "w1");
    done(&Operator::default(), &fake, &inv, &Command::Apply(bundle(&inv))).await;
    let trusted = |name: &str| fake.world().machines[name].text("/etc/kubernetes/pki/ca.crt");
    assert_eq!(trusted("w1"), trusted("cp1"));
    done(&Operator::default(), &fake, &inv, &rotate(RotationPhase::Drop)).await;
    assert_eq!(plan_ids(&fake, &inv, &bundle(&inv)).await.unwrap(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn plans_that_install_and_upgrade_200_hosts_fit_in_150_lines() {
    let at = |version: &str| {
        let more = "[upgrade]\nmax_unavailable = \"10%\"\n[pools.gpu]\nlabels = { gpu = \"yes\" }\n\
            [[hosts]]\nname = \"n[001-175]\"\naddress = \"192.168.10.[31-205]\"\nrole = \"worker\"\n\
            [[hosts]]\nname = \"gpu[01-20]\"\naddress = \"192.168.10.[211-230]\"\nrole = \"worker\"\npool = \"gpu\"\n";
        read(&(INVENTORY.replace("1.36.2", version) + more))
    };
    let shown = async |fake: &FakeCluster, inv: &Inventory| {
        let request = Request { dry_run: true, ..Request::default() };
        let plan = apply(&Operator::default(), fake, inv, &bundle(inv), &request).await.unwrap().unwrap();
        let text = render(&plan, false);
        assert!(text.lines().count() <= 150 && plan.steps.len() > 2000, "{} lines:\n{text}", text.lines().count());
        println!("{text}");
        (text, plan)
    };
    let (old, new) = (at("1.35.2"), at("1.36.2"));
    let (text, plan) = shown(&fresh(&old, &bundle(&old)), &old).await;
    assert!(
        text.contains("200 hosts: cp[1-3], gpu[01-20], n[001-175], w1, w2 (192.168.10.[11-13,21-22,31-205,211-230])")
            && !text.contains("SystemdCgroup"),
        "{text}"
    );
    assert!(render(&plan.only(|step| step.host == "w1"), true).contains("+SystemdCgroup"));
    // The workers are copies of one, because an installation of all takes a minute.
    let mut few = old.clone();
    few.skip(&old.hosts.iter().skip(6).map(|host| host.name.to_string()).collect::<Vec<_>>(), "later");
    let (fake, _) = upgrade::to_be_upgraded(&few, &few, &[]).await;
    for node in old.nodes().into_iter().skip(6) {
        let mut world = fake.world();
        let (mut machine, mut object) = (world.machines["n001"].clone(), world.nodes["n001"].clone());
        let conflist = plan.steps.iter().find(|step| step.id == format!("cni/{}/conflist", node.name)).unwrap();
        let routes = plan.steps.iter().find(|step| step.id == format!("cni/{}/routes-file", node.name)).unwrap();
        for provision::action::WriteFile { path, content, mode } in [conflist, routes].map(written) {
            machine.write(path, content.as_bytes(), *mode, 1);
        }
        for path in ["/var/lib/kubelet/kubeadm-flags.env", provision::core::node_paths::KUBELET_KEPT] {
            machine.write(
                path,
                machine.text(path).replace(&machine.address, &node.address.to_string()).as_bytes(),
                0o600,
                1,
            );
        }
        (machine.name, machine.address) = (node.name.clone(), node.address.to_string());
        object.labels.extend(node.labels);
        world.nodes.insert(node.name.clone(), object);
        world.machines.insert(node.name, machine);
    }
    upgrade::has_bundle(&fake, &new, &bundle(&new));
    let (text, _) = shown(&fake, &new).await;
    assert!(
        text.contains("Kubernetes: v1.36.2, from v1.35.2 on 200 nodes") && text.contains("waves of at most 17"),
        "{text}"
    );
}

fn written(step: &provision::plan::Step) -> &provision::action::WriteFile {
    let provision::action::Action::WriteFile(file) = &step.action else { panic!("{}", step.id) };
    file
}
