//! Changed settings on machines in memory.

use provision::bundle::BundleManifest;
use provision::core::error::Kind;
use provision::fake::{FakeCluster, Read, Spoil, SpoiledRead};
use provision::host::Query;
use provision::inventory::Inventory;

use crate::support::sweep::{Faulted, KILLS, Sweep, apply, second_apply_converges};
use crate::support::world::{
    INVENTORY, apply_once, assert_sound, bundle, converge, fresh, plan_ids, read, snapshot, undisturbed,
};

const BEFORE: &str = r#"
[[hosts]]
name = "w3"
role = "worker"
address = "192.168.10.23"
[upgrade]
canary = 1
max_unavailable = 1
soak_s = 0
gate_timeout_s = 1
[apiserver]
extra_args = { v = "2", profiling = "false" }
cert_sans = ["api.old.example"]
files = [{ path = "/etc/kubernetes/old.yaml", source = "old.yaml" }]
[kubelet.config]
maxPods = 90
syncFrequency = "60s"
[kube_proxy.config]
mode = "iptables"
"#;

const AFTER: &str = r#"
[apiserver]
extra_args = { v = "3" }
cert_sans = ["api.example", "10.9.8.7"]
files = [{ path = "/etc/kubernetes/audit-policy.yaml", source = "audit-policy.yaml" }]
directories = ["/var/log/kubernetes"]
[scheduler]
extra_args = { v = "4" }
[etcd]
extra_args = { snapshot-count = "5000" }
[kubelet]
extra_args = { max-open-files = "2000000" }
[kubelet.config]
maxPods = 120
[kube_proxy.config]
mode = "ipvs"
"#;

fn before() -> Inventory {
    read(&(INVENTORY.to_owned() + BEFORE))
}

pub fn after() -> Inventory {
    let (hosts, _) = BEFORE.split_once("[apiserver]").unwrap();
    read(&(INVENTORY.to_owned() + hosts + AFTER))
}

/// A cluster that was created with the previous settings.
pub async fn start() -> (FakeCluster, BundleManifest) {
    let old = before();
    let bundle = bundle(&old);
    let fake = undisturbed(&old, &bundle).await;
    assert_eq!(plan_ids(&fake, &old, &bundle).await.unwrap(), Vec::<String>::new());
    {
        let mut world = fake.world();
        world.calls = 0;
        world.log.clear();
    }
    (fake, bundle)
}

fn assert_changed(fake: &FakeCluster, what: &str) {
    assert_sound(fake, what);
    let world = fake.world();
    for name in world.etcd.keys() {
        let text = |file: &str| world.machines[name].text(&format!("/etc/kubernetes/manifests/{file}.yaml"));
        let api = text("kube-apiserver");
        assert!(api.contains("--v=3\n") && !api.contains("profiling"), "{what}: {name}: {api}");
        let mounts = ["/etc/kubernetes/audit-policy.yaml", "/var/log/kubernetes"].map(|p| format!("mountPath: {p}\n"));
        assert!(mounts.iter().all(|m| api.contains(m)) && !api.contains("old.yaml"), "{what}: {name}: {api}");
        assert!(text("kube-scheduler").contains("--v=4\n"), "{what}: {name}");
        assert!(text("etcd").contains("--snapshot-count=5000\n"), "{what}: {name}");
    }
    for (name, machine) in &world.machines {
        let (config, flags) =
            (machine.text("/var/lib/kubelet/config.yaml"), machine.text("/var/lib/kubelet/kubeadm-flags.env"));
        assert!(config.contains("maxPods: 120") && !config.contains("syncFrequency"), "{what}: {name}: {config}");
        assert!(flags.contains("--max-open-files=2000000") && flags.contains("--node-ip="), "{what}: {name}: {flags}");
    }
    assert!(world.proxy.contains("ipvs"), "{what}: {}", world.proxy);
}

#[tokio::test(start_paused = true)]
async fn changed_settings_are_applied_and_the_next_plan_is_empty() {
    let (fake, bundle) = start().await;
    let inv = after();
    apply_once(&fake, &inv, &bundle).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_changed(&fake, "undisturbed");
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), Vec::<String>::new());
    let world = fake.world();
    let of = |script: &str| -> Vec<String> {
        let hosts = world.log.iter().filter_map(|l| l.split_once(": ")).filter(|(_, rest)| rest.starts_with(script));
        hosts.map(|(host, _)| host.to_owned()).collect()
    };
    assert_eq!(of("upload-settings"), ["cp1"]);
    assert_eq!(of("control-plane-settings"), ["cp1", "cp2", "cp3"]);
    assert_eq!(of("kubelet-settings"), ["cp1", "cp2", "cp3", "w1", "w2", "w3"]);
    assert_eq!(of("proxy-settings"), ["cp1"]);
    assert_eq!(of("cordon").len(), 6, "a kubelet that starts takes all its pods for not ready");
    assert!(world.nodes.values().all(|n| !n.unschedulable && n.marks.is_empty()), "{:?}", world.nodes);
}

#[tokio::test(start_paused = true)]
async fn changed_scheduler_argument_changes_only_the_scheduler() {
    let (fake, bundle) = start().await;
    let mut inv = before();
    inv.scheduler.extra_args.insert("v".into(), "4".into());
    let ids = plan_ids(&fake, &inv, &bundle).await.unwrap();
    let wanted = [
        "settings-control-plane/cp1/upload",
        "settings-control-plane/cp1/control-plane",
        "settings-control-plane/cp1/etcd",
        "settings-control-plane/cp2/control-plane",
        "settings-control-plane/cp2/etcd",
        "settings-control-plane/cp3/control-plane",
        "settings-control-plane/cp3/etcd",
    ];
    assert_eq!(ids, wanted);
    apply_once(&fake, &inv, &bundle).await.unwrap();
    let world = fake.world();
    let lines: Vec<&String> = world.log.iter().filter(|l| l.contains(": control-plane-settings ")).collect();
    assert!(lines.iter().all(|l| l.contains(" no kube-scheduler ")), "{lines:?}");
}

#[tokio::test(start_paused = true)]
async fn manually_changed_kubelet_configuration_is_restored_on_that_node_only() {
    let (fake, bundle) = start().await;
    let inv = before();
    let now = fake.world().tick();
    fake.world().machines.get_mut("w2").unwrap().write("/var/lib/kubelet/config.yaml", b"maxPods: 5\n", 0o644, now);
    let ids = plan_ids(&fake, &inv, &bundle).await.unwrap();
    let of = |what: &str| format!("settings-worker/w2/{what}");
    let mut wanted: Vec<String> = ["cordon", "drain", "kubelet", "uncordon"].map(of).into();
    wanted.extend(["settings-worker/cp1/wave-2", "verify/cp1/coredns"].map(str::to_owned));
    assert_eq!(ids, wanted);
    converge(&fake, &inv, &bundle, 1).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn change_of_settings_killed_after_any_change_converges_in_the_second_run() {
    let (start, bundle) = start().await;
    second_apply_converges(&start, &after(), &bundle, &KILLS, assert_changed).await;
}

/// The systemd unit of a killed run changed the settings for that run, or failed. provision reads its result, and then
/// makes the changes of this run.
#[tokio::test(start_paused = true)]
async fn unread_result_of_a_killed_run_does_not_replace_a_change_of_settings() {
    let (fake, bundle) = start().await;
    for (host, unit, status) in [
        ("cp1", "provision-control-plane-settings", "0\n"),
        ("cp1", "provision-proxy-settings", "0\n"),
        ("w1", "provision-kubelet-settings", "1\n"),
    ] {
        let path = format!("/run/provision/{unit}.exit");
        fake.world().machines.get_mut(host).unwrap().write(&path, status.as_bytes(), 0o600, 1);
    }
    converge(&fake, &after(), &bundle, 1).await.unwrap_or_else(|e| panic!("{e}"));
    assert_changed(&fake, "after a killed run");
}

/// The user reverts the settings after the run was killed. Nothing of the reverted settings remains.
#[tokio::test(start_paused = true)]
async fn reverting_settings_after_a_kill_at_any_call_restores_the_previous_state() {
    let (start, bundle) = start().await;
    let (wanted, inv) = (snapshot(&start), after());
    let mut sweep = Sweep::new("reverted settings", &start, &KILLS, apply(&inv, &bundle)).await;
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        converge(&fake, &before(), &bundle, 1).await.unwrap_or_else(|e| panic!("{what}: {e}"));
        assert_sound(&fake, &what);
        assert_eq!(snapshot(&fake), wanted, "{what}");
    }
}

#[tokio::test(start_paused = true)]
async fn invalid_api_server_argument_is_rolled_back_on_the_first_control_plane() {
    let (fake, bundle) = start().await;
    let inv = after();
    fake.world().broken_arguments.insert("v=3".into());
    let error = apply_once(&fake, &inv, &bundle).await.unwrap_err();
    assert!(error.report().contains("cp1 was rolled back to the previous settings"), "{}", error.report());
    {
        let world = fake.world();
        for name in ["cp1", "cp2", "cp3"] {
            let api = world.machines[name].text("/etc/kubernetes/manifests/kube-apiserver.yaml");
            assert!(api.contains("--v=2\n") && world.api_up(name), "{name}: {api}");
        }
        let kubelet = world.machines["w1"].text("/var/lib/kubelet/config.yaml");
        assert!(kubelet.contains("maxPods: 90"), "{kubelet}");
    }
    assert_sound(&fake, "broken argument");
    fake.world().broken_arguments.clear();
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_changed(&fake, "repaired argument");
}

#[tokio::test(start_paused = true)]
async fn invalid_kubelet_configuration_is_rolled_back_and_reaches_no_other_node() {
    let (fake, bundle) = start().await;
    let inv = after();
    fake.world().broken_config = Some("maxPods: 120".into());
    let error = apply_once(&fake, &inv, &bundle).await.unwrap_err();
    assert!(error.report().contains("did not start with the new settings and was rolled back"), "{}", error.report());
    for name in ["cp1", "cp2", "w1"] {
        let config = fake.world().machines[name].text("/var/lib/kubelet/config.yaml");
        assert!(config.contains("maxPods: 90"), "{name}: {config}");
    }
    fake.world().broken_config = None;
    assert!(fake.world().nodes["cp1"].unschedulable);
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_changed(&fake, "repaired configuration");
    assert!(fake.world().nodes.values().all(|n| !n.unschedulable && n.marks.is_empty()));
}

#[tokio::test(start_paused = true)]
async fn settings_are_not_changed_while_another_control_plane_is_unhealthy() {
    let (fake, bundle) = start().await;
    fake.world().broken_arguments.insert("other=1".into());
    let now = fake.world().tick();
    let path = "/etc/kubernetes/manifests/kube-apiserver.yaml";
    let text = fake.world().machines["cp2"].text(path).replace("--v=2\n", "--v=2\n    - --other=1\n");
    fake.world().machines.get_mut("cp2").unwrap().write(path, text.as_bytes(), 0o600, now);
    let error = apply_once(&fake, &after(), &bundle).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Refused);
    assert!(error.report().contains("on cp2 is not healthy"), "{}", error.report());
    assert!(fake.world().machines["cp1"].text(path).contains("--v=2\n"));
    assert_sound(&fake, "not well");
}

#[tokio::test(start_paused = true)]
async fn change_waits_for_another_control_plane_that_restarts_a_component() {
    let (fake, bundle) = start().await;
    let (inv, read) = (after(), Read::Query(Query::ControlPlane));
    fake.world().reads.spoiled = Some(SpoiledRead { read, host: Some("cp2".into()), how: Spoil::Garbage });
    let said = apply_once(&fake, &inv, &bundle).await.unwrap_err().report();
    assert!(said.contains("on cp2 is not healthy; cp1 was not changed"), "{said}");
    let restart = async {
        tokio::time::sleep(std::time::Duration::from_secs(20)).await;
        fake.world().reads.spoiled = None;
    };
    tokio::join!(apply_once(&fake, &inv, &bundle), restart).0.unwrap_or_else(|error| panic!("{}", error.report()));
    assert_changed(&fake, "after the restart");
}

/// Settings that no rolling change supports are refused before anything else is done, even together with other changes.
#[tokio::test(start_paused = true)]
async fn changed_networks_domain_endpoint_or_etcd_mode_is_refused_before_any_change() {
    type Change = fn(&mut Inventory);
    let (fake, bundle) = start().await;
    let calm = snapshot(&fake);
    let changes: [(Change, &str); 6] = [
        (|i| i.network.pods = vec!["10.1.0.0/16".parse().unwrap()], "pod network is 10.244.0.0/16"),
        (|i| i.network.services = vec!["10.2.0.0/16".parse().unwrap()], "service network is 10.96.0.0/16"),
        (|i| i.network.domain = "site.local".into(), "DNS domain is cluster.local"),
        (|i| i.endpoint.host = Some("api.site".into()), "API endpoint is api.lab.internal:8443"),
        (|i| i.endpoint.port = Some(9443), "the inventory says api.lab.internal:9443"),
        (|i| i.etcd.mode = provision::inventory::EtcdMode::External, "etcd is stacked on the control planes"),
    ];
    for (change, reason) in changes {
        let mut inv = before();
        inv.scheduler.extra_args.insert("v".into(), "4".into());
        change(&mut inv);
        let error = apply_once(&fake, &inv, &bundle).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Refused, "{}", error.report());
        assert!(error.report().contains(reason) && error.report().contains("Hint:"), "{}", error.report());
        assert!(snapshot(&fake) == calm, "{reason}");
    }
    assert_eq!(plan_ids(&fake, &before(), &bundle).await.unwrap(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn open_kubelet_refuses_a_new_hardened_cluster_and_not_a_running_one() {
    let text = |accept: &str| {
        format!(
            "{INVENTORY}[kubelet.config]\nauthorization.mode = \"AlwaysAllow\"\n[security]\nprofile = \"hardened\"\n{accept}"
        )
    };
    let open = read(&text(""));
    let bundle = bundle(&open);
    let error = apply_once(&fresh(&open, &bundle), &open, &bundle).await.unwrap_err();
    let accept = "allow_weak_arguments = \"I accept arguments that disable a protection\"";
    assert!(error.kind() == Kind::Refused && error.report().contains(accept), "{}", error.report());
    let fake = undisturbed(&read(&text(accept)), &bundle).await;
    assert_eq!(plan_ids(&fake, &open, &bundle).await.unwrap(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn repeated_argument_reaches_every_api_server_in_its_order() {
    let with =
        |issuers: &str| read(&format!("{INVENTORY}[apiserver.extra_args]\nservice-account-issuer = {issuers}\n"));
    let bundle = bundle(&with("\"a\""));
    let fake = undisturbed(&with("\"a\""), &bundle).await;
    for issuers in [&["a", "b"][..], &["b", "a"], &["b"]] {
        let inv = with(&format!("{issuers:?}"));
        apply_once(&fake, &inv, &bundle).await.unwrap();
        assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), [""; 0]);
        for name in ["cp1", "cp2", "cp3"] {
            let pod = fake.world().machines[name].text("/etc/kubernetes/manifests/kube-apiserver.yaml");
            let found: Vec<&str> =
                pod.lines().filter_map(|l| Some(l.split_once("--service-account-issuer=")?.1)).collect();
            assert_eq!(found, issuers, "{name}");
        }
    }
}
