//! The recorded answers of real clusters (tests/data/recorded, one directory for each version) are parsed as intended. The
//! answers of the cluster in memory have only fields that a real one of that version has, and all fields that are read.

use std::path::Path;

use provision::bundle::BundleManifest;
use provision::cluster::kubeadm::{self, Members};
use provision::cluster::state::{Membership, control_plane_health, membership, node_state, upgrade_state};
use provision::host::Answer;

use crate::support::recorded::shape::{lost, nearest, recordings, shape_of};
use crate::support::recorded::{RECORDED, file};
use crate::support::world::{INVENTORY, bundle, connect, read, undisturbed};

/// Fields of cordoned nodes, and of taints with a value. No recorded cluster has them.
const OF_OTHER_STATES: [&str; 2] = [".items[].spec.unschedulable: bool", ".items[].spec.taints[].value: text"];

fn answer(dir: &Path, host: &str, probe: &str) -> Answer {
    let stdout = std::fs::read_to_string(dir.join(file(host, probe))).unwrap();
    Answer::Shell { code: 0, stdout, stderr: String::new() }
}

fn text(dir: &Path, host: &str, probe: &str) -> String {
    let Answer::Shell { stdout, .. } = answer(dir, host, probe) else { unreachable!() };
    stdout
}

#[tokio::test(start_paused = true)]
async fn answers_of_the_fake_cluster_have_the_fields_of_recorded_clusters() {
    let all = recordings();
    assert!(!all.is_empty());
    for (version, dir) in all {
        let inv = read(&INVENTORY.replace("1.36.2", version.trim_start_matches('v')));
        // The clusters were recorded with bundles that have no serial number.
        let fake = undisturbed(&inv, &BundleManifest { serial: 0, ..bundle(&inv) }).await;
        let hosts = connect(&fake, &inv).await.unwrap();
        // The lab with Debian's packages has no CoreDNS.
        let has_dns = !text(&dir, "cp1", "dns").contains("\"items\": []");
        for (host, query, args) in RECORDED {
            let probe = query.name();
            let args: Vec<&str> = args.iter().map(|a| if *a == "@cp1" { "192.168.10.11" } else { a }).collect();
            let answers = hosts[host].probe(&[query.probe(&args)]).await.unwrap();
            let [Answer::Shell { code: 0, stdout, .. }] = answers.as_slice() else {
                panic!("{host} {probe}: {answers:?}")
            };
            let recorded = text(&dir, host, probe);
            let lost = lost(probe, &recorded, stdout);
            assert!(lost.is_empty(), "{version}, {host} {probe}: {lost:?} cannot be read of {stdout}");
            if probe == "dns" && !has_dns {
                continue;
            }
            let (here, real) = (shape_of(stdout), shape_of(&recorded));
            let elsewhere = |f: &str| OF_OTHER_STATES.contains(&f) || (f == "coredns" && !has_dns);
            let more: Vec<&String> = here.difference(&real).filter(|f| !elsewhere(f)).collect();
            assert!(more.is_empty(), "{version}, {host} {probe}: no real cluster says {more:?}; it says {real:?}");
        }
    }
}

#[test]
fn recorded_answers_of_real_clusters_are_parsed() {
    for (version, dir) in recordings() {
        let nodes = kubeadm::nodes(&text(&dir, "cp1", "nodes")).unwrap();
        let names: Vec<&str> = nodes.iter().map(|n| n.name.as_str()).collect();
        assert_eq!(names, ["cp1", "cp2", "cp3", "w1", "w2"], "{version}");
        assert!(nodes.iter().all(|n| n.ready && n.kubelet_version == version), "{version}: {nodes:?}");
        let members = Members::read(&text(&dir, "cp1", "etcd")).unwrap();
        let mut healthy: Vec<&str> = members.names(true).collect();
        healthy.sort_unstable();
        assert_eq!(healthy, ["cp1", "cp2", "cp3"], "{version}: {members:?}");
        let health = control_plane_health(&answer(&dir, "cp1", "control-plane")).unwrap();
        assert!(health.len() == 3 && health.iter().all(|(_, state)| state == "ok"), "{version}: {health:?}");
        let state = upgrade_state(&answer(&dir, "cp1", "upgrade")).unwrap();
        assert!(state.components_are(&version) && state.addons_read && !state.running, "{version}: {state:?}");
        assert_eq!((state.configured.as_ref(), state.proxy.as_ref()), (Some(&version), Some(&version)), "{version}");
        assert!(state.immutable.is_some() && state.etcd.is_some(), "{version}: {state:?}");
        for (host, plane) in [("cp1", true), ("w1", false)] {
            let state = node_state(&answer(&dir, host, "node-state")).unwrap();
            let claim = state.claim.clone().unwrap_or_default();
            assert_eq!(membership(&state, &claim, plane, true), Membership::Member, "{version} {host}: {state:?}");
        }
    }
}

#[test]
fn missing_field_is_reported_only_if_provision_reads_it() {
    let (_, dir) = nearest("v1.36.3");
    let recorded = |probe: &str| text(&dir, "cp1", probe);
    for (probe, from, to, wanted) in [
        ("nodes", "\"kubeletVersion\"", "\"version\"", "[].kubelet_version: text"),
        ("nodes", "\"InternalIP\"", "\"NodeIP\"", "[].address: text"),
        ("etcd", "\"ID\"", "\"id\"", "[].id: number"),
        ("cluster-status", "\"dbSize\"", "\"size\"", ".etcd[].db_bytes: number"),
        (
            "static-pods",
            "\"startedAt\"",
            "\"since\"",
            "pods.items[].status.containerStatuses[].state.running.startedAt: text",
        ),
        ("dns", "\"nodeName\"", "\"node\"", ".items[].spec.nodeName: text"),
        ("upgrade", "proxy=", "kube-proxy=", ".proxy: text"),
    ] {
        let lost = lost(probe, &recorded(probe), &recorded(probe).replace(from, to));
        assert!(lost.iter().any(|field| field == wanted), "{probe} without {from}: {lost:?}");
    }
    for (probe, from, to) in [
        ("nodes", "\"lastHeartbeatTime\"", "\"seen\""),
        ("etcd", "\"took\"", "\"duration\""),
        ("upgrade", "mark=v1.36.3", "mark="),
    ] {
        let lost = lost(probe, &recorded(probe), &recorded(probe).replace(from, to));
        assert!(lost.is_empty(), "{probe} without {from}: {lost:?}");
    }
    for (name, said) in [
        ("ctr-images", "REF TYPE DIGEST SIZE\nregistry.k8s.io/pause:3.10 application/json sha256:ab 1.0 KiB\n"),
        ("images-list", "registry.k8s.io/pause:3.10\n"),
        ("snapshot", "{\"hash\":1,\"revision\":7,\"totalKey\":5,\"totalSize\":1}\n4711\nab\n"),
        ("token", "abcdef.0123456789abcdef\n"),
    ] {
        assert!(!lost(name, said, "").is_empty(), "{name}");
    }
}

#[test]
fn version_without_a_recording_is_compared_with_the_nearest_version() {
    for (version, wanted) in [
        ("v1.20.5", "v1.20.2"),
        ("v1.34.0", "v1.34.3"),
        ("v1.35.0", "v1.35.6"),
        ("v1.36.0+vendor", "v1.36.3"),
        ("v1.99.0", "v1.36.3"),
    ] {
        assert_eq!(nearest(version).0, wanted, "{version}");
    }
    for pair in recordings().windows(2) {
        let [(older, before), (newer, after)] = pair else { unreachable!() };
        for (host, query, _) in RECORDED {
            let probe = query.name();
            let lost = lost(probe, &text(before, host, probe), &text(after, host, probe));
            assert!(lost.is_empty(), "{host} {probe}: {lost:?} is read of {older} and not of {newer}");
        }
    }
}
