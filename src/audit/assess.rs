//! What an audit reads, and its judgement.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::arguments::Arguments;
use super::catalogue::{Argument, Catalogue, Item, On, Owner};
use super::report::{Evidence, Finding, Report, Status};
use super::value::passes;
use crate::cluster::encryption::Readers;
use crate::core::node_paths::{CNI_CONF, MANIFEST_DIR};
use crate::host::{Answer, FileState, Probe, Query};
use crate::inventory::{AccessRole, CniPlugin, EtcdMode, Inventory, Node, Waiver};

/// The groups that have the role cluster-admin in every cluster of kubeadm.
const ADMINISTRATORS: [&str; 2] = ["system:masters", "kubeadm:cluster-admins"];

/// What the script `encryption` prints in place of a configuration.
const WITHOUT_ENCRYPTION: [&str; 2] = ["no configuration", "kube-apiserver does not run"];

/// The answers to the probes, by host.
type Answers = BTreeMap<String, BTreeMap<Probe, Answer>>;

fn manifest(component: &str) -> Probe {
    Probe::Content(format!("{MANIFEST_DIR}/{component}.yaml"))
}

fn script(name: &str) -> Probe {
    Query::Audit.probe(&name.split(' ').collect::<Vec<_>>())
}

fn configz(node: &str) -> Probe {
    Query::Configz.probe(&[node])
}

fn applies(item: &Item, inv: &Inventory) -> bool {
    item.before.zip(inv.cluster.version.parsed().ok()).is_none_or(|(before, now)| now.minor < before)
}

/// The item and those whose evidence it includes, each with every host to which it applies.
fn checks<'a>(item: &'a Item, inv: &Inventory, api_host: &str) -> Vec<(&'a Item, Node)> {
    let parts = std::iter::once(item).chain(&item.others).filter(|_| applies(item, inv));
    let hosts = |part: &'a Item| {
        let is_checked = move |node: &Node| match part.on {
            On::ControlPlane => node.role.is_control_plane() || part.kubelet.is_some(),
            On::Node => true,
            On::Worker => !node.role.is_control_plane(),
            On::Api => node.name == api_host,
        };
        inv.nodes().into_iter().filter(is_checked).map(move |node| (part, node))
    };
    parts.flat_map(hosts).collect()
}

/// The probes of every host. The API server of `api_host` is asked for the configuration of the kubelets.
#[must_use]
pub fn questions(catalogue: &Catalogue, inv: &Inventory, api_host: &str) -> BTreeMap<String, Vec<Probe>> {
    let mut asked: BTreeMap<String, Vec<Probe>> = BTreeMap::new();
    let mut ask = |host: &str, probe: Probe| {
        let probes = asked.entry(host.to_owned()).or_default();
        if !probes.contains(&probe) {
            probes.push(probe);
        }
    };
    for item in &catalogue.items {
        for (item, node) in checks(item, inv, api_host) {
            item.files.iter().for_each(|path| ask(&node.name, Probe::File(path.clone())));
            if let Some(Argument { of, .. }) = &item.argument {
                ask(&node.name, manifest(of));
            }
            if let Some(name) = &item.script {
                ask(&node.name, script(name));
            }
            if item.kubelet.is_some() {
                ask(api_host, configz(&node.name));
            }
        }
    }
    asked
}

/// Judges the answers. `today` is a date like 2027-01-31: a waiver counts up to its last day.
#[must_use]
pub fn assess(catalogue: &Catalogue, inv: &Inventory, api_host: &str, answers: &Answers, today: &str) -> Report {
    let findings = catalogue.items.iter().map(|item| {
        let of = |(part, node): (&Item, Node)| evidence(part, inv, &node, api_host, answers);
        let evidence: Vec<Evidence> = checks(item, inv, api_host).into_iter().flat_map(of).collect();
        let waiver = inv.security.waivers.iter().find(|w| w.item == item.id);
        let (status, reason) =
            if applies(item, inv) { status(item, &evidence, waiver, today) } else { (Status::NotApplicable, None) };
        Finding {
            id: item.id.clone(),
            title: item.title.clone(),
            topic: item.topic.clone(),
            status,
            evidence: if item.manual { Vec::new() } else { evidence },
            reason,
            remedy: item.remedy.clone(),
        }
    });
    Report {
        benchmark: catalogue.benchmark.clone(),
        cluster: inv.cluster.name.clone(),
        kubernetes: inv.cluster.version.to_string(),
        findings: findings.collect(),
        skipped: inv.selection.skipped().clone(),
        topics: catalogue.topics.clone(),
    }
}

fn status(item: &Item, evidence: &[Evidence], waiver: Option<&Waiver>, today: &str) -> (Status, Option<String>) {
    if item.manual {
        return (Status::Manual, None);
    }
    if evidence.is_empty() {
        return (Status::NotApplicable, None);
    }
    if evidence.iter().all(|e| e.passes) {
        return (Status::Passed, None);
    }
    match waiver {
        Some(w) if w.until.as_str() >= today => {
            (Status::Waived, Some(format!("{} ({}, until {})", w.reason, w.owner, w.until)))
        }
        Some(w) => (Status::Failed, Some(format!("the waiver of {} expired on {}", w.owner, w.until))),
        None => match &item.explained {
            // The explanation is about a setting, not about a host that did not answer.
            Some(why) if evidence.iter().all(|e| e.passes || e.known && e.found.contains(&item.explained_when)) => {
                (Status::Explained, Some(why.clone()))
            }
            _ => (Status::Failed, None),
        },
    }
}

/// The evidence of a host. It is empty only when the inventory says that the host has no such part.
fn evidence(item: &Item, inv: &Inventory, node: &Node, api_host: &str, answers: &Answers) -> Vec<Evidence> {
    let host = node.name.as_str();
    let answer = |host: &str, probe: &Probe| answers.get(host).and_then(|all| all.get(probe));
    let output = |host: &str, probe: &Probe| Some(answer(host, probe)?.output().ok()?.trim()).filter(|o| !o.is_empty());
    let of_host = |found: String, passes: bool, known: bool| Evidence { host: host.to_owned(), found, passes, known };
    let one = |found: String, value: Option<&str>| vec![of_host(found, passes(item, value), true)];
    let unknown = |what: &str| vec![of_host(format!("{what} could not be read"), false, false)];
    let absent = |path: &str| {
        Vec::from_iter(must_exist(path, inv, node).then(|| of_host(format!("{path} does not exist"), false, false)))
    };
    if let Some(Argument { of, name }) = &item.argument {
        let arguments = match answer(host, &manifest(of)) {
            Some(Answer::Absent) => return absent(&format!("{MANIFEST_DIR}/{of}.yaml")),
            Some(Answer::File(FileState { content: Some(text), .. })) => {
                Arguments::read(&String::from_utf8_lossy(text), of)
            }
            _ => None,
        };
        let Some(arguments) = arguments else { return unknown(&format!("the manifest of {of}")) };
        let value = arguments.value(name);
        let found = value.as_ref().map_or_else(|| format!("--{name} is not set"), |v| format!("--{name}={v}"));
        return one(format!("{of}: {found}"), value.as_deref());
    }
    if let Some(field) = &item.kubelet {
        let all = output(api_host, &configz(host)).and_then(|json| serde_json::from_str::<Value>(json).ok());
        // Every kubelet reports this part, also when all its settings are defaults.
        let Some(all) = all.filter(|all| all["kubeletconfig"]["authentication"].is_object()) else {
            return unknown("the kubelet's configuration");
        };
        let pointer = format!("/kubeletconfig/{}", field.replace('.', "/"));
        let value = all.pointer(&pointer).filter(|value| !value.is_null()).map(words);
        let found = value.as_ref().map_or_else(|| format!("{field} is not set"), |v| format!("{field}: {v}"));
        return one(format!("kubelet: {found}"), value.as_deref());
    }
    if let Some(name) = &item.script {
        let said = match output(host, &script(name)) {
            Some("absent") => return name.split(' ').nth(2).map_or_else(|| unknown(name), absent),
            Some(subjects) if item.only_administrators => return administrators(inv, host, subjects),
            Some("no kube-proxy") if !inv.kubeadm.skips_kube_proxy() => return unknown("the kubeconfig of kube-proxy"),
            // The configuration is never shown, because its keys may have a form that the script does not mask.
            Some(configuration) if name == "encryption" && !WITHOUT_ENCRYPTION.contains(&configuration) => {
                Readers::read(configuration).map(|readers| readers.provider_of("secrets"))
            }
            said => said.map(str::to_owned),
        };
        return said.map_or_else(|| unknown(name), |said| one(format!("{name}: {said}"), Some(&said)));
    }
    let file = |path: &String| match answer(host, &Probe::File(path.clone())) {
        Some(Answer::Absent) => Vec::new(),
        Some(Answer::File(file)) => {
            let found = format!("{path}: mode {:o}, owner {}:{}", file.mode, file.uid, file.gid);
            vec![of_host(found, file_passes(item, file), true)]
        }
        _ => unknown(path),
    };
    // A list has files that only some versions and clusters have, but a host has at least one of them.
    let found: Vec<Evidence> = item.files.iter().flat_map(file).collect();
    if found.is_empty() { item.files.iter().flat_map(|path| absent(path)).collect() } else { found }
}

/// Whether the node must have this file or directory according to the inventory.
fn must_exist(path: &str, inv: &Inventory, node: &Node) -> bool {
    match path {
        CNI_CONF => inv.cni.plugin == CniPlugin::Bridge && inv.platform.pod_network().is_none(),
        MANIFEST_DIR => node.role.is_control_plane(),
        _ => !path.contains("etcd") || inv.etcd.mode == EtcdMode::Stacked,
    }
}

/// Counts the subjects with the role cluster-admin, of which `output` has one on each line.
fn administrators(inv: &Inventory, host: &str, output: &str) -> Vec<Evidence> {
    let named = inv.security.access.iter().filter(|access| access.role == AccessRole::ClusterAdmin);
    let groups: Vec<&str> = named.map(|access| access.group.as_str()).chain(ADMINISTRATORS).collect();
    let one = |found: String, passes: bool| Evidence { host: host.to_owned(), found, passes, known: true };
    let subjects: BTreeSet<&str> = output.lines().collect();
    let is_named = |subject: &str| subject.strip_prefix("Group ").is_some_and(|group| groups.contains(&group));
    let count = one(format!("subjects with the role cluster-admin: {}", subjects.len()), true);
    std::iter::once(count).chain(subjects.iter().map(|subject| one((*subject).to_owned(), is_named(subject)))).collect()
}

fn file_passes(item: &Item, file: &FileState) -> bool {
    let most = item.mode.as_ref().map(|mode| u32::from_str_radix(mode, 8).unwrap_or(0));
    let owned = match item.owner {
        None => true,
        Some(Owner::Root) => (file.uid, file.gid) == (0, 0),
        Some(Owner::Other) => file.uid != 0,
    };
    owned && most.is_none_or(|most| file.mode & 0o7777 & !most == 0)
}

/// A value of a configuration as text: lists with commas.
fn words(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(all) => all.iter().map(words).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}
