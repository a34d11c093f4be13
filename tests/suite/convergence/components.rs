//! What the components of the catalogue declare: needs of hosts, readiness, budgets, taints and leftovers.

use std::collections::BTreeMap;

use provision::action::Action;
use provision::bundle::{Addon, BundleManifest};
use provision::core::error::Kind;
use provision::core::node_paths::CNI_CONF;
use provision::fake::FakeCluster;
use provision::inventory::{Inventory, parse, production_sample, read_component};
use provision::status::{Health, html, text};
use serde_json::{Value, json};

use super::drift::status;
use crate::support::operator::Operator;
use crate::support::world::{INVENTORY, apply_once, bundle, fresh, plan_ids, read};

const MONITORING: &str = "monitoring = \"kube-prometheus-stack\"";
const LONGHORN: &str = "storage = \"longhorn\"";

/// An inventory with these lines of `[platform]`, and a bundle with one chart for all its releases.
fn with(text: &str, platform: &str) -> (Inventory, BundleManifest) {
    let inv = read(&format!("{text}[platform]\n{platform}\n"));
    let mut bundle = bundle(&inv);
    let hello = bundle.addons[1].clone();
    let addons =
        inv.charts.iter().map(|c| Addon { name: c.name.clone(), namespace: c.namespace.clone(), ..hello.clone() });
    bundle.addons.extend(addons);
    (inv, bundle)
}

/// Empty hosts whose distribution has iscsid.
fn hosts(inv: &Inventory, bundle: &BundleManifest) -> FakeCluster {
    let fake = fresh(inv, bundle);
    for machine in fake.world().machines.values_mut() {
        machine.write("/etc/systemd/system/iscsid.service", b"", 0o644, 1);
    }
    fake
}

async fn installed(text: &str, platform: &str) -> (FakeCluster, Inventory, BundleManifest) {
    let (inv, bundle) = with(text, platform);
    let fake = hosts(&inv, &bundle);
    apply_once(&fake, &inv, &bundle).await.unwrap();
    (fake, inv, bundle)
}

#[tokio::test(start_paused = true)]
async fn worker_without_a_package_of_a_component_is_refused_until_the_inventory_lists_it() {
    let (inv, bundle) = with(INVENTORY, LONGHORN);
    let fake = hosts(&inv, &bundle);
    fake.world().lacking.insert("iscsiadm".into());
    let said = apply_once(&fake, &inv, &bundle).await.unwrap_err().report();
    assert!(said.contains("longhorn needs packages that are not installed: open-iscsi"), "{said}");
    assert!(said.contains("w1") && !said.contains("cp1"), "{said}");
    let (inv, bundle) = with(&INVENTORY.replace("[\"socat\"]", "[\"socat\", \"open-iscsi\"]"), LONGHORN);
    let ids = plan_ids(&fake, &inv, &bundle).await.unwrap();
    let at = |id: &str| ids.iter().position(|other| other == id);
    assert!(
        at("packages/w1/install").is_some() && at("packages/w1/install") < at("packages/w1/unit-iscsid.service"),
        "{ids:?}"
    );
    assert_eq!(at("packages/cp1/unit-iscsid.service"), None);
}

#[tokio::test(start_paused = true)]
async fn volume_that_the_disks_of_the_storage_cannot_hold_is_refused() {
    let platform =
        |size| format!("{LONGHORN}\nmonitoring = {{ name = \"kube-prometheus-stack\", storage = \"{size}\" }}");
    // The hosts have 97 GiB, of which Longhorn reserves 30 %.
    let (inv, bundle) = with(INVENTORY, &platform("70Gi"));
    let fake = hosts(&inv, &bundle);
    let said = apply_once(&fake, &inv, &bundle).await.unwrap_err().report();
    assert!(said.contains("on 2 hosts for the volume of 70Gi of kube-prometheus-stack"), "{said}");
    let (inv, bundle) = with(INVENTORY, &platform("60Gi"));
    apply_once(&fake, &inv, &bundle).await.unwrap();
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn plugin_that_the_pod_network_replaces_is_no_drift() {
    let (fake, inv, bundle) = installed(INVENTORY, "cni = \"calico\"").await;

    for (plugin, is_drift) in [("/opt/cni/bin/portmap", false), ("/opt/cni/bin/bridge", true)] {
        fake.world().machines.get_mut("w1").unwrap().write(plugin, b"another build", 0o755, 1);
        let ids = plan_ids(&fake, &inv, &bundle).await.unwrap();
        assert_eq!(ids.iter().any(|id| id.ends_with("cni-plugins")), is_drift, "{plugin}: {ids:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn nodes_keep_a_route_to_the_gateway_that_the_pod_network_declares() {
    for (platform, has_route) in [("cni = \"calico\"", true), ("cni = \"cilium\"", false)] {
        let (fake, ..) = installed(INVENTORY, platform).await;

        let kept = fake.world().machines["w1"].text("/etc/provision/network.conf");
        assert_eq!(kept.contains("\nroute 169.254.1.1 from "), has_route, "{kept}");
    }
}

#[test]
fn volumes_have_a_copy_on_each_of_up_to_three_workers_and_are_never_rolled_back() {
    for (inv, copies) in [(with(INVENTORY, LONGHORN).0, 2), (parse(&production_sample()).unwrap().inventory, 3)] {
        let chart = inv.charts.iter().find(|chart| chart.name == "longhorn").unwrap();
        let values = chart.values_texts().concat();
        assert!(values.contains(&format!("\"defaultClassReplicaCount\":{copies}")) && !chart.atomic, "{values}");
    }
}

#[tokio::test(start_paused = true)]
async fn apply_fails_until_the_custom_resources_of_a_component_are_ready() {
    let (inv, bundle) = with(INVENTORY, "monitoring = { name = \"kube-prometheus-stack\", timeout_s = 30 }");
    let fake = hosts(&inv, &bundle);
    fake.world().workloads.insert("monitoring".into(), "unready prometheuses/main is not ready: False\n".into());
    for _ in 0..2 {
        let said = apply_once(&fake, &inv, &bundle).await.unwrap_err().report();
        assert!(said.contains("kube-prometheus-stack is not ready") && said.contains("prometheuses/main"), "{said}");
    }
    fake.world().workloads.clear();
    apply_once(&fake, &inv, &bundle).await.unwrap();
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn status_is_not_healthy_when_a_component_is_broken_or_unknown() {
    let (fake, inv, _) = installed(INVENTORY, &format!("cni = \"cilium\"\n{MONITORING}")).await;
    let crash = "workload cilium DaemonSet cilium 4 5\nfault cilium-x7 CrashLoopBackOff <b>\n";
    for (namespace, lines, healthy, wanted) in [
        (
            "kube-system",
            "workload cilium DaemonSet cilium 5 5\nfault other-1 Error\n",
            true,
            "  kube-system/cilium: healthy",
        ),
        (
            "kube-system",
            crash,
            false,
            "x kube-system/cilium: DaemonSet cilium has 4 of 5 pods ready; cilium-x7: CrashLoopBackOff",
        ),
        (
            "kube-system",
            "workload cilium Deployment operator 1 2\n",
            true,
            "! kube-system/cilium: Deployment operator has 1 of 2",
        ),
        ("kube-system", "workload cilium Deployment operator 0 2\n", false, "x kube-system/cilium: Deployment"),
        (
            "kube-system",
            "release cilium 10 failed\nrelease cilium 9 superseded\n",
            true,
            "! kube-system/cilium: release cilium is failed",
        ),
        ("kube-system", "workload cilium DaemonSet cilium <no value> 5\n", false, "x kube-system/cilium: unknown"),
        (
            "monitoring",
            "unready prometheuses does not exist\n",
            false,
            "x monitoring/kube-prometheus-stack: prometheuses",
        ),
        ("shop", "workload hello Deployment hello 0 1\n", true, "! shop/hello: Deployment hello has 0 of 1"),
    ] {
        fake.world().workloads = BTreeMap::from([(namespace.into(), lines.into())]);
        let status = status(&fake, &inv).await;
        let (said, page) = (text(&status, false), html(&status).unwrap());
        assert!(status.healthy == healthy && said.contains(wanted), "{lines}{said}");
        assert!(page.contains("<td>cilium</td>") && !page.contains("<b>"));
    }
    fake.world().releases.remove("kube-system/cilium");
    let rows = status(&fake, &inv).await.components;
    assert_eq!(rows.iter().find(|row| row.name == "cilium").unwrap().health, Health::Bad);
}

#[tokio::test(start_paused = true)]
async fn preflight_reports_volumes_that_do_not_fit_together_and_a_disk_of_unknown_size() {
    async fn about_disks(size: &str, site: &str) -> Vec<String> {
        let monitoring = format!("monitoring = {{ name = \"kube-prometheus-stack\", storage = \"{size}\" }}");
        let (inv, bundle) = with(
            INVENTORY,
            &format!("{LONGHORN}\n{monitoring}\nlogging = {{ name = \"loki\", storage = \"{size}\" }}"),
        );
        let fake = hosts(&inv, &bundle);
        fake.world().machines.get_mut("w1").unwrap().site = site.into();
        let connected = crate::support::world::connect(&fake, &inv).await.unwrap();
        let facts = provision::cluster::facts::gather(&inv, &connected, 5).await.unwrap();
        let findings = provision::cluster::facts::preflight(&inv, &facts);
        findings.into_iter().filter(|finding| finding.check.name() == "disk").map(|finding| finding.message).collect()
    }
    assert_eq!(about_disks("10Gi", "").await, [""; 0]);
    assert!(about_disks("50Gi", "").await.concat().contains("for 2 copies of all volumes"));
    assert!(about_disks("90Gi", "").await.concat().contains("on 2 hosts for the volume of 90Gi"));
    for line in ["site.unmeasured=/var/lib/kubelet\n", "site.place=/var/lib/kubelet\t1 many rw /\n"] {
        assert!(about_disks("10Gi", line).await.concat().contains("of /var/lib/kubelet are unknown"), "{line}");
    }
}

#[tokio::test(start_paused = true)]
async fn pod_of_a_daemon_set_is_excused_only_on_a_skipped_node_that_is_down() {
    let (fake, mut inv, _) = installed(INVENTORY, "cni = \"cilium\"").await;
    fake.world().machines.get_mut("w2").unwrap().units.get_mut("kubelet.service").unwrap().active = false;
    inv.skip([&"w2".to_owned()], "maintenance: new disk");
    for (lines, healthy) in [
        ("workload cilium DaemonSet cilium 4 5\nwaits cilium w2\n", true),
        ("workload cilium DaemonSet cilium 3 4\nwaits cilium w1\n", false),
        ("workload cilium DaemonSet cilium 3 4\nwaits cilium w1\nwaits cilium w2\n", false),
        ("workload cilium DaemonSet cilium 3 4\n", false),
    ] {
        fake.world().workloads = BTreeMap::from([("kube-system".into(), lines.into())]);
        let status = status(&fake, &inv).await;
        assert_eq!(status.healthy, healthy, "{lines}{}", text(&status, true));
    }
}

#[tokio::test(start_paused = true)]
async fn taint_of_a_component_is_not_drift() {
    let (fake, inv, _) = installed(INVENTORY, "cni = \"cilium\"").await;
    let taints = ["node.cilium.io/agent-not-ready:NoSchedule", "other:NoSchedule"];
    fake.world().nodes.get_mut("w1").unwrap().taints.extend(taints.map(String::from));
    let drift: Vec<String> = status(&fake, &inv).await.drift.into_iter().map(|drift| drift.what).collect();
    assert_eq!(drift, ["taint other:NoSchedule"]);
}

#[tokio::test(start_paused = true)]
async fn budget_that_an_operator_manages_does_not_refuse_an_upgrade() {
    let (fake, ..) = installed(INVENTORY, LONGHORN).await;
    let (inv, bundle) = with(&INVENTORY.replace("1.36.2", "1.36.3"), LONGHORN);
    for (namespace, name, owners, refused) in [
        ("longhorn-system", "instance-manager-1a", "", false),
        ("longhorn-system", "other", "", true),
        ("shop", "instance-manager-1a", "", true),
        ("shop", "db-primary", r#"{"kind":"Cluster"}"#, false),
    ] {
        let metadata =
            format!(r#""metadata":{{"namespace":"{namespace}","name":"{name}","ownerReferences":[{owners}]}}"#);
        let object = |rest: &str| vec![serde_json::from_str(&format!("{{{metadata},{rest}}}")).unwrap()];
        let pod = crate::support::objects::token_pod(&format!("{namespace}/StatefulSet/db"), "");
        let budget = object(r#""spec":{"minAvailable":1,"selector":{}},"status":{"expectedPods":1}"#);
        fake.world().objects = [("pods", vec![pod]), ("poddisruptionbudgets", budget)].into();
        match crate::support::world::planned(&fake, &inv, &bundle).await {
            Ok(plan) => assert!(!refused && plan.steps.iter().any(|step| step.id.ends_with("w1/drain")), "{name}"),
            Err(e) => assert!(refused && e.kind() == Kind::Refused && e.report().contains(name), "{}", e.report()),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn budget_of_a_component_exempts_no_application_of_the_same_name() {
    let (fake, inv, _) = installed(INVENTORY, LONGHORN).await;
    let mut pod = crate::support::objects::token_pod("longhorn-system/Deployment/instance-manager-1a", "");
    pod["status"] = json!({ "conditions": [{ "type": "Ready", "status": "True" }] });
    fake.world().objects.insert("pods", vec![pod]);

    let forecast = super::forecast::forecast(&fake, &inv, &crate::support::operator::Command::Reboot("w1")).await;
    assert!(forecast.risks[0].application.ends_with("/instance-manager-1a"), "{forecast:?}");
}

#[tokio::test(start_paused = true)]
async fn control_plane_that_runs_workloads_announces_addresses() {
    let label = "node.kubernetes.io/exclude-from-external-load-balancers";
    let (fake, inv, bundle) = installed(&INVENTORY.replacen("control-plane", "both", 1), "").await;
    for node in ["cp1", "cp2"] {
        fake.world().nodes.get_mut(node).unwrap().labels.insert(label.into(), String::new());
    }
    apply_once(&fake, &inv, &bundle).await.unwrap();
    let world = fake.world();
    assert_eq!(["cp1", "cp2"].map(|node| world.nodes[node].labels.contains_key(label)), [false, true]);
}

#[test]
fn reset_plans_the_removal_of_what_the_pod_network_leaves() {
    let plan = provision::plan::reset_plan(&with(INVENTORY, "cni = \"cilium\"").0, &["w1".into()], None);
    let Action::ResetHost(reset) = &plan.steps[0].action else { panic!("{plan:?}") };
    assert!(reset.leftovers.paths.iter().any(|path| path.starts_with("/etc/cni/net.d/05-cilium")), "{reset:?}");
}

#[tokio::test(start_paused = true)]
async fn reset_is_refused_when_a_component_lists_the_interface_of_the_host() {
    let (inv, bundle) = with(INVENTORY, "cni = \"cilium\"");
    let fake = hosts(&inv, &bundle);
    fake.world().machines.get_mut("w1").unwrap().interface = Some("cilium_uplink".into());
    let reset = provision::ops::Reset::new(&inv, Some(&["w1".to_owned()])).unwrap();
    let error = crate::support::operator::operate(&fake, &inv, reset).await.unwrap_err();
    assert!(error.kind() == Kind::Refused && error.report().contains("interface cilium_uplink"), "{}", error.report());
}

#[test]
fn declaration_that_could_remove_what_belongs_to_others_is_refused() {
    let file = include_str!("../../lab/platform/catalog/store.toml");
    assert!(
        read_component("store", &format!("{file}[leaves]\npaths = [\"/run/store\", \"/etc/store/conf*\"]")).is_ok()
    );
    let paths = [
        "/var/lib/etcd",
        "/var/lib/etcd/member",
        "/var/lib/kube*",
        "/usr/local/bin",
        "/etc/cni/net.d",
        "/",
        "/etc",
        "/var/lib",
        "/var/lib/*",
        "/var/lib/../..",
        "/var/*/store",
        "var/lib/store",
        "/run/a /etc",
        "/var/lib/provision-backups",
        "/var/lib/provision-*",
        "/var/lib/longhorn",
        "/var/lib/docker",
        "/usr/lib/x86_64-linux-gnu",
        "/var/log/journal",
    ];
    let others = [
        "links = [\"e*\"]",
        "links = [\"eth*\"]",
        "links = [\"bon*\"]",
        "chains = [\"AAA|.\"]",
        "links = [\"br0\"]",
        "links = [\"em1\"]",
        "chains = [\"INPUT\"]",
        "chains = [\"FOR\"]",
        "rule_comments = [\"\"]",
        "nft_tables = [\"filter\"]",
        "nft_tables = [\".*\"]",
        "route_tables = [254]",
        "route_protocols = [\"kernel\"]",
    ];
    for line in paths.map(|path| format!("paths = [\"{path}\"]")).into_iter().chain(others.map(String::from)) {
        let found = read_component("store", &format!("{file}[leaves]\n{line}")).unwrap_err();
        assert!(found[0].message.contains("is not valid here"), "{line}: {found:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn check_that_failed_is_repeated_until_it_passes_or_is_skipped() {
    let (inv, bundle) = with(INVENTORY, "ingress = \"traefik\"");
    let fake = hosts(&inv, &bundle);
    fake.world().failing_checks.insert("ingress".into());
    let said = apply_once(&fake, &inv, &bundle).await.unwrap_err().report();
    assert!(said.contains("an Ingress serves TLS (traefik)") && said.contains("skip_components"), "{said}");
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), ["verify/cp1/check-traefik"]);
    let mut skipping = inv.clone();
    skipping.verify.skip_components.push("traefik".into());
    assert_eq!(plan_ids(&fake, &skipping, &bundle).await.unwrap(), [""; 0]);
    fake.world().failing_checks.clear();
    apply_once(&fake, &inv, &bundle).await.unwrap();
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), [""; 0]);
    let (inv, bundle) = with(INVENTORY, "ingress = { name = \"traefik\", values.a = 1 }");
    assert!(plan_ids(&fake, &inv, &bundle).await.unwrap().ends_with(&["verify/cp1/check-traefik".into()]));
}

#[tokio::test(start_paused = true)]
async fn pod_without_signals_fails_verify_and_not_the_installation() {
    let (inv, bundle) = with(INVENTORY, "");
    let fake = hosts(&inv, &bundle);
    fake.world().evidence.insert("test-pod-network".into(), "no-signals verify-w1\n".into());

    apply_once(&fake, &inv, &bundle).await.unwrap();
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), [""; 0]);

    let operator = Operator::default();
    let env = operator.env(&fake);
    let mut results = Vec::new();
    provision::ops::verify(&env, &inv, &[], |all| results = all.to_vec()).await.unwrap_err();
    assert!(format!("{results:?}").contains("cannot signal its child in verify-w1"), "{results:?}");
}

#[tokio::test(start_paused = true)]
async fn verify_runs_all_checks_although_one_fails() {
    let platform = "storage = \"local-path\"\nload_balancer = { name = \"metallb\", pools = [\"192.0.2.64/27\"] }";
    let (fake, inv, _) = installed(INVENTORY, platform).await;
    fake.world().failing_checks.insert("volume".into());
    let (operator, mut seen) = (Operator::default(), Vec::new());
    let env = operator.env(&fake);
    let error = provision::ops::verify(&env, &inv, &[], |all| seen = all.to_vec()).await.unwrap_err();
    assert_eq!((error.kind(), error.to_string()), (Kind::Failed, "the checks of local-path failed".into()));
    let seen: Vec<_> = seen.iter().map(|one| (one.name.as_str(), one.passed)).collect();
    assert_eq!(seen, [("pod-network", true), ("local-path", false), ("metallb", true)]);
    provision::ops::verify(&env, &inv, &["metallb".into()], |all| assert_eq!(all.len(), 1)).await.unwrap();
    let error = provision::ops::verify(&env, &inv, &["traefik".into()], |_| ()).await.unwrap_err();
    assert!(error.kind() == Kind::Usage && error.report().contains("pod-network, local-path, metallb"));
}

#[tokio::test(start_paused = true)]
async fn release_keeps_its_replicas_when_a_worker_leaves_and_gets_more_when_one_joins() {
    let (inv, bundle) = with(INVENTORY, "ingress = \"traefik\"");
    let one = INVENTORY.rsplit_once("[[hosts]]").unwrap();
    let one = format!("{}{}", one.0, one.1.find("\n[").map_or("", |at| &one.1[at..]));
    let (smaller, _) = with(&one, "ingress = \"traefik\"");
    assert_ne!(smaller.charts[0].values_texts(), inv.charts[0].values_texts());
    for (before, after, changes) in [(&inv, &smaller, false), (&smaller, &inv, true)] {
        let fake = hosts(&inv, &bundle);
        apply_once(&fake, before, &bundle).await.unwrap();
        let ids = plan_ids(&fake, after, &bundle).await.unwrap();
        assert_eq!(ids.iter().any(|id| id.ends_with("traefik")), changes, "{ids:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn definitions_are_a_step_before_each_change_of_a_component() {
    let (fake, ..) = installed(INVENTORY, "ingress = \"traefik\"").await;
    let (inv, mut bundle) = with(INVENTORY, "ingress = { name = \"traefik\", values.a = 1 }");
    bundle.addons.iter_mut().for_each(|addon| addon.apis = vec!["x.example/v1".into()]);
    let mut ids = plan_ids(&fake, &inv, &bundle).await.unwrap();
    ids.retain(|id| id.starts_with("addons/"));
    assert_eq!(ids, ["addons/cp1/definitions-release-traefik.traefik", "addons/cp1/release-traefik.traefik"]);
}

#[tokio::test(start_paused = true)]
async fn ca_from_files_reaches_only_helm_and_is_needed_only_for_the_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let platform =
        "certificates = { name = \"cert-manager\", ca = \"ca\", ca_cert_file = \"ca.crt\", ca_key_file = \"ca.key\" }";
    let (_, bundle) = with(INVENTORY, platform);
    let load = |platform: &str| {
        let text = "cluster = { name = 't', version = '1.36.2' }\nendpoint.mode = 'haproxy'\n\
                    hosts = [{ name = 'cp1', address = '192.0.2.1', role = 'both' }]\n[platform]\n";
        std::fs::write(dir.path().join("i.toml"), format!("{text}{platform}\n")).unwrap();
        provision::inventory::load(&dir.path().join("i.toml")).map(|loaded| loaded.inventory)
    };
    let said = load(&platform.replace(", ca_key_file = \"ca.key\"", "")).unwrap_err().report();
    assert!(said.contains("set all of `ca`, `ca_cert_file`, `ca_key_file`"), "{said}");
    std::fs::write(dir.path().join("ca.crt"), "certificate").unwrap();
    let mut inv = with(INVENTORY, platform).0;
    inv.charts[1] = load(platform).unwrap().charts.remove(1);
    let said = apply_once(&hosts(&inv, &bundle), &inv, &bundle).await.unwrap_err().report();
    assert!(said.contains("release cert-manager-objects needs the file ca.key"), "{said}");
    std::fs::write(dir.path().join("ca.key"), "hunter").unwrap();
    let inv = load(platform).unwrap();
    let values = inv.charts[1].values_texts().pop().unwrap();
    assert!(values.contains(r#""tls.key":"aHVudGVy""#) && values.contains("ClusterIssuer"), "{values}");
    assert!(!format!("{inv:?}{}", serde_json::json!(inv)).contains("aHVudGVy"));
}

/// The values that a component gives to the release of this name.
fn values(text: &str, platform: &str, release: &str) -> serde_json::Value {
    let inv = with(text, platform).0;
    let chart = inv.charts.iter().find(|chart| chart.name == release).unwrap();
    serde_json::from_str(&chart.values_texts()[0]).unwrap()
}

#[test]
fn prometheus_gets_a_monitor_for_each_component_with_metrics() {
    let platform = format!("cni = \"cilium\"\ningress = \"traefik\"\npolicy = \"kyverno\"\n{LONGHORN}\n{MONITORING}");
    let objects = values(INVENTORY, &platform, "kube-prometheus-stack-objects");
    let monitors = objects["objects"].as_array().unwrap().iter().filter(|object| object["kind"] == "PodMonitor");
    let mut namespaces: Vec<_> = monitors.map(|object| &object["spec"]["namespaceSelector"]["matchNames"][0]).collect();
    namespaces.dedup();
    assert_eq!(namespaces, ["kube-system", "longhorn-system", "traefik", "kyverno"]);
    assert_eq!(values(INVENTORY, &platform, "cilium")["prometheus"]["enabled"], true);
    assert_eq!(values(INVENTORY, "cni = \"cilium\"", "cilium")["prometheus"]["enabled"], false);
}

#[test]
fn policies_of_kyverno_leave_out_the_pods_of_the_platform() {
    let platform = "cni = \"calico\"\npolicy = { name = \"kyverno\", allowed_images = \"r.example/*\" }";
    let objects = values(INVENTORY, platform, "kyverno-objects");
    let excluded = objects["objects"][0]["spec"]["rules"][0]["exclude"]["any"][0]["resources"]["namespaces"].clone();
    assert_eq!(
        excluded,
        serde_json::json!(["calico-system", "kube-system", "kyverno", "provision-verify", "tigera-operator"])
    );
}

#[test]
fn webhooks_of_kyverno_leave_out_only_the_pod_network() {
    for (network, namespaces) in [
        ("cni = \"calico\"", vec!["calico-system", "kube-system", "tigera-operator"]),
        ("cni = \"flannel\"", vec!["kube-flannel", "kube-system"]),
        ("storage = \"local-path\"", vec!["kube-system"]),
    ] {
        let values = values(INVENTORY, &format!("{network}\npolicy = \"kyverno\""), "kyverno");

        let selector = &values["config"]["webhooks"]["namespaceSelector"]["matchExpressions"][0];
        assert_eq!(selector["values"], serde_json::json!(namespaces));
    }
}

#[test]
fn metrics_server_verifies_the_certificates_that_the_cluster_signs() {
    let mut inv = production_sample();
    for (line, insecure) in [("[security]\n", true), ("[security]\nkubelet_certificates = \"cluster\"\n", false)] {
        inv = inv.replace("\n[security]\n", &format!("\n{line}"));
        let charts = parse(&inv).unwrap().inventory.charts;
        let values = charts.iter().find(|chart| chart.name == "metrics-server").unwrap().values_texts().concat();
        assert!(values.contains(&format!("--kubelet-insecure-tls={insecure}")), "{values}");
    }
}

#[tokio::test(start_paused = true)]
async fn plugin_of_a_mesh_in_the_cni_configuration_is_no_drift() {
    let (fake, inv, bundle) = installed(INVENTORY, "").await;
    let own: Value = serde_json::from_str(&fake.world().machines["w1"].text(CNI_CONF)).unwrap();

    for (plugin, bridge, is_drift) in [
        ("istio-cni", "cni0", false),
        ("linkerd-cni", "cni0", false),
        ("other", "cni0", true),
        ("istio-cni", "br9", true),
    ] {
        let mut edited = own.clone();
        edited["plugins"][0]["bridge"] = json!(bridge);
        edited["plugins"].as_array_mut().unwrap().push(json!({ "type": plugin }));
        edited.sort_all_objects();
        fake.world().machines.get_mut("w1").unwrap().write(CNI_CONF, edited.to_string().as_bytes(), 0o600, 1);

        let ids = plan_ids(&fake, &inv, &bundle).await.unwrap();
        assert_eq!(ids.contains(&"cni/w1/conflist".into()), is_drift, "{plugin}, {bridge}: {ids:?}");
        assert_eq!(ids.is_empty(), !is_drift, "{ids:?}");
    }
}
