//! The text and the page of a small, a large and a hostile cluster.

mod unknown_tests;

use std::collections::BTreeMap;

use proptest::prelude::*;

use self::unknown_tests::working_addons;
use super::*;
use crate::backup::{DrillRecord, Drilled};
use crate::cluster::facts::{Facts, HostFacts, NodeList};
use crate::cluster::kubeadm::{Certificate, EtcdMember, NodeObject};
use crate::cluster::state::addons::kubeadm_addons::AddonObjects;
use crate::cluster::state::etcd::space::{EtcdSpace, client_url, member_hosts};
use crate::cluster::state::{EtcdHost, NodeState, cluster_status_probe, control_plane_probe};
use crate::core::Reading;
use crate::host::{Answer, FileKind, FileState};
use crate::inventory::{Inventory, Role, parse};
use crate::plan::Observations;

/// Three control planes, and these numbers of workers in pools.
fn inventory(pools: &[(&str, usize)]) -> Inventory {
    let mut text = "[cluster]\nname = \"prod\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"haproxy\"\n".to_owned();
    for (pool, _) in pools {
        text += &format!("[pools.{pool}]\n");
    }
    for n in 1..=3 {
        text +=
            &format!("[[hosts]]\nname = \"cp{n}\"\naddress = \"192.168.10.{}\"\nrole = \"control-plane\"\n", n + 10);
    }
    for (at, (pool, count)) in pools.iter().enumerate() {
        for n in 1..=*count {
            text += &format!(
                "[[hosts]]\nname = \"{pool}{n}\"\naddress = \"192.168.{}.{n}\"\nrole = \"worker\"\npool = \"{pool}\"\n",
                at + 20
            );
        }
    }
    match parse(&text) {
        Ok(loaded) => loaded.inventory,
        Err(all) => panic!("{all:?}"),
    }
}

struct Cluster {
    inv: Inventory,
    facts: Facts,
    answers: Observations,
    errors: Vec<String>,
    last: Option<LastOperation>,
}

fn shell(stdout: String) -> Answer {
    Answer::Shell { code: 0, stdout, stderr: String::new() }
}

/// A healthy cluster.
fn healthy(inv: Inventory) -> Cluster {
    const NOW: i64 = 1_767_225_600;
    let mut facts = Facts { api_host: Some("cp1".into()), ..Facts::without_api(Default::default()) };
    let mut answers = Observations::new();
    let (mut objects, mut members) = (Vec::new(), Vec::new());
    for (node, id) in inv.nodes().into_iter().zip(1..) {
        let plane = node.role.is_control_plane();
        let manifests = ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"].map(String::from);
        let certificate = Certificate {
            path: "/etc/kubernetes/pki/apiserver.crt".into(),
            subject: String::new(),
            issuer: String::new(),
            ca: false,
            not_before: 0,
            not_after: NOW + (360 + i64::try_from(id).unwrap_or(0)) * 86_400,
        };
        let mut host = HostFacts {
            state: NodeState {
                kubelet_conf: true,
                claim: Some("prod".into()),
                joined: true,
                node: Some(true),
                control_plane_label: plane,
                manifests: if plane { manifests.into() } else { Vec::new() },
                ..NodeState::default()
            },
            now_s: NOW,
            ..HostFacts::default()
        };
        host.certificates.all = vec![certificate];
        facts.hosts.insert(node.name.clone(), host);
        let taint = "node-role.kubernetes.io/control-plane:NoSchedule".to_owned();
        objects.push(NodeObject {
            name: node.name.clone(),
            ready: true,
            unschedulable: false,
            kubelet_version: "v1.36.2".into(),
            runtime: "containerd://2.2.1".into(),
            labels: BTreeMap::new(),
            taints: if plane { vec![taint] } else { Vec::new() },
            address: None,
            marks: BTreeMap::new(),
            devices: BTreeMap::new(),
        });
        if plane {
            members.push(EtcdMember { id, name: node.name.clone(), peer_urls: Vec::new(), learner: false });
            let health = "kube-apiserver=ok\nkube-controller-manager=ok\nkube-scheduler=ok\n".to_owned();
            let probe = control_plane_probe(&node.address.to_string());
            answers.entry(node.name.clone()).or_default().insert(probe, shell(health));
        }
    }
    for (node, id) in member_hosts(&inv).into_iter().zip(1..) {
        let url = client_url(&node);
        let status = format!(r#"[{{"Status":{{"header":{{"member_id":{id}}},"dbSize":{id}2345678}}}}]"#);
        let space = shell(format!("status.{url}={status}\nquota.{url}=0\nend=yes\n"));
        answers.entry(node.name.clone()).or_default().insert(EtcdSpace::own_probe(&node), space);
    }
    answers.entry("cp1".into()).or_default().insert(AddonObjects::probe(), working_addons());
    (facts.nodes, facts.etcd) = (Reading::Known(NodeList(objects)), Reading::Known(members));
    let last = LastOperation {
        skipped: Default::default(),
        operation: "20260101T000000Z-1".into(),
        command: "apply".into(),
        user: "release".into(),
        host: "dmz".into(),
        started: "2025-12-31T23:58:00.123Z".into(),
        ok: Some(true),
        error: None,
    };
    let mut cluster = Cluster { inv, facts, answers, errors: Vec::new(), last: Some(last) };
    set_etcd_status(&mut cluster, "ok", &[1, 2, 3]);
    cluster
}

fn set_etcd_status(cluster: &mut Cluster, endpoint: &str, members: &[u64]) {
    let said: Vec<String> = members
        .iter()
        .map(|id| {
            format!(
                r#"{{"Status":{{"header":{{"member_id":{id}}},"leader":2,"version":"3.6.8","dbSize":{id}2345678}}}}"#
            )
        })
        .collect();
    let answer = shell(format!("endpoint={endpoint}\netcd=[{}]\n", said.join(",")));
    cluster.answers.entry("cp1".into()).or_default().insert(cluster_status_probe(), answer);
}

fn objects(cluster: &mut Cluster) -> &mut Vec<NodeObject> {
    let Reading::Known(nodes) = &mut cluster.facts.nodes else { panic!("the nodes are unknown") };
    &mut nodes.0
}

fn object<'a>(cluster: &'a mut Cluster, name: &str) -> &'a mut NodeObject {
    match objects(cluster).iter_mut().find(|n| n.name == name) {
        Some(object) => object,
        None => panic!("no {name}"),
    }
}

/// The cluster with problems on many hosts.
fn with_problems(mut cluster: Cluster) -> Cluster {
    object(&mut cluster, "web1").ready = false;
    object(&mut cluster, "web2").unschedulable = true;
    object(&mut cluster, "db1").kubelet_version = "v1.35.4".into();
    let mut stranger = object(&mut cluster, "db1").clone();
    stranger.name = "old-worker".into();
    objects(&mut cluster).push(stranger);
    cluster.facts.hosts.remove("cp3");
    cluster.errors.push("cp3: failed to connect to 192.168.10.13:22".into());
    if let Some(host) = cluster.facts.hosts.get_mut("cp2") {
        host.unmanaged.pods = vec![("/etc/kubernetes/manifests/miner.yaml".into(), "evil.example/miner:1".into())];
    }
    set_etcd_status(&mut cluster, "ok", &[1, 2]);
    cluster
}

fn status(cluster: &Cluster) -> Status {
    let mut answers = cluster.answers.clone();
    for (name, probes) in member_probes(&cluster.inv, &cluster.facts) {
        for probe in probes {
            let crate::host::Probe::Shell(_, effects) = &probe else { continue };
            let holds = shell(effects.join("\n"));
            answers.entry(name.clone()).or_default().entry(probe).or_insert(holds);
        }
    }
    Status::new(StatusInput {
        inv: &cluster.inv,
        facts: &cluster.facts,
        answers: &answers,
        errors: cluster.errors.clone(),
        inventory: format!("sha256:{}", "0123456789abcdef".repeat(4)),
        last: cluster.last.clone(),
        checked_at: "2026-01-01T00:00:00Z".into(),
    })
}

fn page(cluster: &Cluster) -> String {
    html(&status(cluster)).unwrap_or_else(|e| panic!("{}", e.report()))
}

const SMALL: [(&str, usize); 1] = [("web", 2)];
const LARGE: [(&str, usize); 3] = [("db", 8), ("gpu", 10), ("web", 29)];

#[test]
fn status_of_a_small_cluster_fits_on_one_screen() {
    let screen = text(&status(&healthy(inventory(&SMALL))), false);
    assert!(screen.lines().count() <= 24 && screen.lines().all(|l| l.chars().count() <= 80), "{screen}");
    insta::assert_snapshot!(screen);
}

#[test]
fn hold_is_a_pause_and_no_failure() {
    let mut cluster = healthy(inventory(&SMALL));
    for (error, shown) in [
        ("the change is not complete: the run holds\n  left: verify", "Z: paused: the run holds; left: verify\n"),
        ("w1 is not Ready", "Z: failed: w1 is not Ready\n"),
    ] {
        cluster.last = cluster.last.map(|last| LastOperation { ok: Some(false), error: Some(error.into()), ..last });
        let screen = text(&status(&cluster), false);
        assert!(screen.contains(shown), "{screen}");
    }
}

#[test]
fn status_of_a_large_cluster_fits_on_one_screen() {
    let seen = status(&healthy(inventory(&LARGE)));
    let screen = text(&seen, false);
    assert!(screen.lines().count() <= 24 && screen.lines().all(|l| l.chars().count() <= 80), "{screen}");
    assert_eq!(text(&seen, true).lines().filter(|l| l.contains(" worker ")).count(), 47);
    insta::assert_snapshot!(text(&status(&with_problems(healthy(inventory(&LARGE)))), false));
}

#[test]
fn status_json_keeps_its_existing_fields() {
    let seen = serde_json::to_value(status(&with_problems(healthy(inventory(&LARGE))))).unwrap_or_default();
    assert_eq!((seen["cluster"].as_str(), seen["well"].as_bool()), (Some("prod"), Some(false)));
    assert_eq!((seen["answers"].as_str(), seen["endpoint"].as_str()), (Some("cp1"), Some("api.prod.internal:8443")));
    assert_eq!(seen["not_in_inventory"], serde_json::json!(["old-worker"]));
    assert_eq!(seen["errors"].as_array().map(Vec::len), Some(1));
    let cp1 = &seen["hosts"][0];
    let expected = serde_json::json!({
        "name": "cp1", "address": "192.168.10.11", "role": "control-plane", "state": "member", "ready": true,
        "kubelet": "v1.36.2", "etcd": "member", "cordoned": false,
    });
    for (key, value) in expected.as_object().into_iter().flatten() {
        assert_eq!(cp1[key], *value, "{key}");
    }
    assert_eq!(seen["hosts"][2]["state"], "unreachable");
}

#[test]
fn each_problem_sets_the_health_of_its_host() {
    let mut cluster = with_problems(healthy(inventory(&LARGE)));
    let seen = status(&cluster);
    let health = |name: &str| seen.hosts.iter().find(|h| h.name == name).map(|h| h.health);
    assert_eq!(["cp1", "cp2", "cp3"].map(health), [Health::Healthy, Health::Attention, Health::Bad].map(Some));
    assert_eq!(
        ["web1", "web2", "db1", "db2"].map(health),
        [Health::Bad, Health::Attention, Health::Attention, Health::Healthy].map(Some)
    );
    assert_eq!(
        seen.etcd.as_ref().map(|e| (e.voters, e.answering, e.quorum, e.leader.as_deref())),
        Some((3, 2, 2, Some("cp2")))
    );
    assert_eq!(seen.health(), Health::Bad);
    // When no host answers, the status contains only what is known.
    cluster.facts = Facts::without_api(Default::default());
    cluster.answers.clear();
    let seen = status(&cluster);
    assert!(!seen.healthy && seen.etcd.is_none() && seen.certificate.is_none());
    assert!(text(&seen, true).contains("no control plane answers"));
    assert!(page(&cluster).contains("unreachable"));
}

/// Only a cluster that does not work may cause an alarm. Therefore drift does not change `healthy`, which determines the
/// exit code.
#[test]
fn drift_alone_does_not_change_the_exit_code() {
    let mut cluster = healthy(inventory(&SMALL));
    assert_eq!((status(&cluster).healthy, status(&cluster).health()), (true, Health::Healthy));
    object(&mut cluster, "web2").unschedulable = true;
    assert_eq!((status(&cluster).healthy, status(&cluster).health()), (true, Health::Attention));
}

#[test]
fn unknown_space_of_one_member_needs_attention_and_that_of_all_is_not_healthy() {
    let mut cluster = healthy(inventory(&SMALL));
    let expected = [(Health::Attention, "cp1"), (Health::Attention, "cp1, cp2"), (Health::Bad, "cp1, cp2, cp3")];
    let answers = ["end=yes\n", "", "status.x=[]\nend=yes\n"];
    for ((node, answer), (health, hosts)) in cluster.inv.control_planes().iter().zip(answers).zip(expected) {
        cluster.answers.entry(node.name.clone()).or_default().insert(EtcdSpace::own_probe(node), shell(answer.into()));
        let seen = status(&cluster);
        assert_eq!((seen.health(), seen.healthy), (health, health != Health::Bad), "{hosts}");
        assert!(text(&seen, false).contains(&format!("etcd space  size and alarms unknown on {hosts}\n")));
    }
}

#[test]
fn html_page_of_a_small_cluster_matches_the_snapshot() {
    insta::assert_snapshot!(page(&healthy(inventory(&SMALL))));
}

#[test]
fn html_page_of_a_large_cluster_shows_each_pool_and_the_health_of_hosts() {
    let page = page(&with_problems(healthy(inventory(&LARGE))));
    assert_eq!(page.matches("class=\"frame\"").count(), 5, "control planes, three pools, and the stranger");
    let shapes = |health: &str| page.matches(&format!("<g class=\"{health}\">")).count();
    assert_eq!(["healthy", "attention", "bad", "unknown"].map(shapes), [46, 3, 2, 1], "the endpoint among them");
}

/// A cluster with scheduled backups: each control plane has one that is 5 hours old, and this record of a drill.
fn with_backups(record: impl Fn(&str) -> Option<DrillRecord>) -> Cluster {
    let mut cluster = healthy(inventory(&SMALL));
    cluster.inv.backup.schedule = Some("daily".into());
    let [files, result, export] = backup_probes();
    for plane in ["cp1", "cp2", "cp3"] {
        let answers = cluster.answers.entry(plane.into()).or_default();
        let names = ["prod-20251230T190000Z.tar.age", NEWEST, "prod-20251231T190000Z.tar.age.minisig", "zzz"];
        answers.insert(files.clone(), Answer::Dir(names.map(str::to_owned).into()));
        let content = record(plane).map(|r| serde_json::to_vec(&r).unwrap_or_default());
        let file = content.map(|content| FileState {
            kind: FileKind::File,
            mode: 0o644,
            uid: 0,
            gid: 0,
            size: content.len() as u64,
            mtime_us: 1,
            digest: None,
            content: Some(content),
            target: None,
        });
        answers.insert(result.clone(), file.map_or(Answer::Absent, Answer::File));
        answers.insert(export.clone(), Answer::Absent);
    }
    cluster
}

const NEWEST: &str = "prod-20251231T190000Z.tar.age";

fn drilled(backup: &str, drilled: Drilled) -> DrillRecord {
    DrillRecord::after(None, backup.into(), 1_767_225_600 - 4 * 3600, drilled)
}

#[test]
fn backup_that_was_restored_in_a_drill_is_healthy() {
    let seen = status(&with_backups(|_| Some(drilled(NEWEST, Drilled::Proved { revision: 7, keys: 3 }))));
    assert_eq!((seen.healthy, seen.health()), (true, Health::Healthy), "{}", text(&seen, true));
    let screen = text(&seen, false);
    assert!(screen.lines().count() <= 24 && screen.lines().all(|l| l.chars().count() <= 80), "{screen}");
    let lines: Vec<&str> = screen.lines().skip(6).take(4).collect();
    let expected = [
        "backup      cp1: 5 h old, restored in a drill 4 h ago",
        "            cp2: 5 h old, restored in a drill 4 h ago",
        "            cp3: 5 h old, restored in a drill 4 h ago",
        "inventory   sha256:0123456789ab",
    ];
    assert_eq!(lines, expected);
    let json = serde_json::to_value(&seen).unwrap_or_default();
    let backups = serde_json::json!({
        "newest": NEWEST, "age_s": 18000, "unproved": false, "export_failure": null,
        "drill": { "backup": NEWEST, "age_s": 14400, "result": "proved", "revision": 7, "keys": 3 },
    });
    assert_eq!((&json["hosts"][0]["backups"], &json["hosts"][3]["backups"]), (&backups, &serde_json::Value::Null));
    let metrics = metrics(&seen);
    for (name, value) in [
        ("backup_timestamp_seconds", 1_767_225_600 - 18_000),
        ("etcd_drill_timestamp_seconds", 1_767_225_600 - 14_400),
        ("etcd_drill_success", 1),
    ] {
        let line = format!("provision_{name}{{cluster=\"prod\",host=\"cp2\"}} {value}\n");
        assert!(metrics.contains(&line), "{line}: {metrics}");
    }
}

/// A drill does not test the serving cluster, so it changes the health and not the exit code.
#[test]
fn backup_without_a_successful_drill_needs_attention() {
    let older = "prod-20251230T190000Z.tar.age";
    let skipped = || Drilled::Skipped { reason: "1 KiB of memory are free".into() };
    let cluster = with_backups(|plane| match plane {
        "cp1" => Some(drilled(NEWEST, Drilled::failed("expected sha256"))),
        "cp2" => Some(drilled(NEWEST, skipped())),
        _ => Some(drilled(older, Drilled::Proved { revision: 7, keys: 3 })),
    });
    let seen = status(&cluster);
    assert_eq!((seen.healthy, seen.health()), (true, Health::Attention));
    let screen = text(&seen, false);
    for words in [
        "cp1: 5 h old, not restored in a drill 4 h ago: expected sha256\n",
        "cp2: 5 h old, not tested 4 h ago: 1 KiB of memory are free\n",
        "cp3: 5 h old, an earlier one restored in a drill 4 h ago\n",
    ] {
        assert!(screen.contains(words), "{screen}");
    }
    assert_eq!(screen.matches("member, backup not proved\n").count(), 3, "{screen}");
    assert!(page(&cluster).contains("not restored in a drill") && metrics(&seen).contains("etcd_drill_success{"));
    // Without drills, only the age of the backup is shown.
    let mut without = with_backups(|_| None);
    assert_eq!(status(&without).health(), Health::Attention);
    without.inv.backup.drill = Some(false);
    let seen = status(&without);
    assert!(
        seen.health() == Health::Healthy && text(&seen, false).contains("cp1: 5 h old\n"),
        "{}",
        text(&seen, false)
    );
}

#[test]
fn dedicated_etcd_hosts_affect_health_and_are_not_counted_as_nodes() {
    let text_of = include_str!("../../inventories/own-etcd.toml");
    let inv = parse(text_of).unwrap_or_else(|d| panic!("{d:?}")).inventory;
    let mut cluster = healthy(inv);
    for host in cluster.facts.hosts.values_mut() {
        host.state.manifests.retain(|m| m != "etcd");
        host.state.claim = Some("own-etcd".into());
    }
    cluster.facts.api_host = Some("cp-1".into());
    let said = cluster.answers.remove("cp1").unwrap_or_default();
    cluster.answers.entry("cp-1".into()).or_default().extend(said);
    let members = ["etcd-1", "etcd-2", "etcd-3"];
    let member = |(name, id): (&str, u64)| EtcdMember { id, name: name.into(), peer_urls: Vec::new(), learner: false };
    cluster.facts.etcd = Reading::Known(members.into_iter().zip(1..).map(member).collect());
    for name in members {
        let etcd = Some(EtcdHost { active: true, unit: true, ..EtcdHost::default() });
        cluster.facts.hosts.insert(name.into(), HostFacts { etcd, ..HostFacts::default() });
    }
    let seen = status(&cluster);
    assert_eq!(seen.health(), Health::Healthy, "{}", text(&seen, true));
    let row = |seen: &Status, name: &str| seen.hosts.iter().find(|h| h.name == name).cloned();
    let etcd = row(&seen, "etcd-2").map(|h| (h.state, h.role, h.ready, h.etcd_leader));
    assert_eq!(etcd, Some(("etcd".into(), Role::Etcd, None, true)));
    assert!(text(&seen, false).contains("v1.36.2 on 4 of 4 hosts"), "{}", text(&seen, false));
    let html = page(&cluster);
    assert_eq!(html.matches("class=\"frame\"").count(), 3, "control planes, etcd, and workers");
    if let Some(etcd) = cluster.facts.hosts.get_mut("etcd-2").and_then(|h| h.etcd.as_mut()) {
        etcd.active = false;
    }
    let seen = status(&cluster);
    assert!(!seen.healthy && seen.health() == Health::Bad);
    assert_eq!(row(&seen, "etcd-2").map(|h| h.unhealthy), Some(vec!["provision-etcd.service does not run".to_owned()]));
    // A host that never became a member of etcd, or is no member any more.
    let Reading::Known(members) = &mut cluster.facts.etcd else { panic!("the members are unknown") };
    members.retain(|m| m.name != "etcd-2");
    assert_eq!(row(&status(&cluster), "etcd-2").map(|h| h.state), Some("bare".into()));
}

#[test]
fn html_page_refers_to_no_other_file() {
    let page = page(&with_problems(healthy(inventory(&LARGE))));
    for word in ["src=", "<link", "@import", "url(", "<script", "http://", "https://", "javascript:"] {
        assert!(!page.contains(word), "{word}");
    }
    assert!(page.contains("default-src 'none'"));
}

/// A cluster in which every text is `text`.
fn named(text: &str) -> Cluster {
    let mut cluster = with_problems(healthy(inventory(&LARGE)));
    cluster.inv.cluster.name = text.into();
    cluster.inv.cluster.version = text.into();
    cluster.inv.endpoint.host = Some(text.into());
    for host in &mut cluster.inv.hosts {
        host.pool = host.pool.as_ref().map(|_| text.into());
    }
    cluster.errors = vec![text.into()];
    for object in objects(&mut cluster) {
        object.kubelet_version = text.into();
        object.taints = vec![text.into()];
        if object.name == "old-worker" {
            object.name = text.into();
        }
    }
    for host in cluster.facts.hosts.values_mut() {
        host.state.claim = Some(text.into());
        host.unmanaged.pods = vec![(text.into(), text.into())];
        host.certificates.all.iter_mut().for_each(|c| c.path = text.into());
        host.certificates.unreadable = Some(text.into());
    }
    cluster
        .last
        .iter_mut()
        .for_each(|l| (l.user, l.host, l.ok, l.error) = (text.into(), text.into(), Some(false), Some(text.into())));
    set_etcd_status(&mut cluster, &text.replace('\n', " "), &[1]);
    cluster
}

#[test]
fn html_in_names_is_escaped_on_the_page() {
    let page = page(&named("</text><script>alert(1)</script>\"' onload=\"alert(2)<img src=x>&amp;"));
    assert!(!page.contains("<script") && !page.contains("<img") && !page.contains("\" onload"));
    assert!(page.contains("&lt;script&gt;alert(1)"));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]
    #[test]
    fn arbitrary_names_add_no_element_to_the_html_page(name in "[<>\"'&/a-z=]{1,40}|\\PC{1,40}") {
        let tags = |page: &str| page.matches('<').count();
        prop_assert_eq!(tags(&page(&named(&name))), tags(&page(&named("a"))));
    }
}

#[test]
fn metrics_have_the_text_format_of_prometheus() {
    let mut status = status(&healthy(inventory(&[("db", 2)])));
    status.hosts[0].name = "a\"}b\nc".into();
    let text = metrics(&status);
    assert!(text.contains("provision_healthy{cluster=\"prod\"} 1\n"), "{text}");
    assert!(text.contains("provision_etcd_voters{cluster=\"prod\"} 3\n"), "{text}");
    assert_eq!(text.matches("provision_host_healthy{").count(), 5, "{text}");
    for line in text.lines() {
        let sample = line.strip_prefix("provision_").and_then(|l| l.rsplit_once("} "));
        let valid = line.starts_with("# ") || sample.is_some_and(|(_, value)| value.parse::<f64>().is_ok());
        assert!(valid, "{line}");
    }
}
