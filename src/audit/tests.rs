//! Assessment of a cluster in memory, and the formats of the report.

#![expect(clippy::unwrap_used, reason = "a test")]

use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::core::Digest;
use crate::host::{Answer, FileKind, FileState, Probe, Query};
use crate::inventory::{Inventory, parse};

fn inventory(more: &str) -> Inventory {
    let text = format!(
        "[cluster]\nname = \"t\"\nversion = \"1.34.3\"\n[endpoint]\nmode = \"first-node\"\n[security]\nprofile = \"hardened\"\n{more}\n\
         [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n\
         [[hosts]]\nname = \"w1\"\naddress = \"192.0.2.2\"\nrole = \"worker\"\n"
    );
    parse(&text).unwrap_or_else(|d| panic!("{d:?}")).inventory
}

fn file(mode: u32, uid: u32, content: &str) -> Answer {
    let content = content.as_bytes().to_vec();
    Answer::File(FileState {
        kind: FileKind::File,
        mode,
        uid,
        gid: uid,
        size: 1,
        mtime_us: 0,
        digest: Some(Digest::of(&content)),
        content: Some(content),
        target: None,
    })
}

/// The probe results of a hardened cluster, as far as these tests need them.
fn answer(inv: &Inventory, probe: &Probe) -> Answer {
    let shell = |stdout: &str| Answer::Shell { code: 0, stdout: stdout.into(), stderr: String::new() };
    match probe {
        Probe::Content(path) => {
            let args = match path.rsplit('/').next().unwrap() {
                "kube-apiserver.yaml" => inv.apiserver.extra_args.clone(),
                "kube-scheduler.yaml" => inv.scheduler.extra_args.clone(),
                "kube-controller-manager.yaml" => inv.controller_manager.extra_args.clone(),
                _ => BTreeMap::new(),
            };
            let command: Vec<String> = args.iter().map(|(k, v)| format!("--{k}={v}")).collect();
            file(0o600, 0, &serde_json::json!({ "spec": { "containers": [{ "command": command }] } }).to_string())
        }
        Probe::File(path) if path.ends_with(".key") => Answer::Absent,
        Probe::File(_) => file(0o600, 0, ""),
        Probe::Shell(Query::Configz, _) => {
            let mut all = serde_json::json!({ "kubeletconfig": inv.kubelet.config });
            all["kubeletconfig"]["authentication"]["webhook"]["enabled"] = true.into();
            shell(&all.to_string())
        }
        _ => shell("Unauthorized\n"),
    }
}

fn report(inv: &Inventory, change: impl Fn(&str, &Probe) -> Option<Answer>) -> Report {
    report_of(Benchmark::Cis, inv, change)
}

fn report_of(benchmark: Benchmark, inv: &Inventory, change: impl Fn(&str, &Probe) -> Option<Answer>) -> Report {
    let catalogue = catalogue(benchmark).unwrap();
    let answers = questions(&catalogue, inv, "cp1").into_iter().map(|(host, probes)| {
        let all = probes.into_iter().map(|p| {
            let answer = change(&host, &p).unwrap_or_else(|| answer(inv, &p));
            (p, answer)
        });
        (host.clone(), all.collect())
    });
    assess(&catalogue, inv, "cp1", &answers.collect(), "2027-01-31")
}

fn status(report: &Report, id: &str) -> Status {
    report.findings.iter().find(|f| f.id == id).unwrap().status
}

#[test]
fn every_catalogue_item_has_a_unique_id_a_topic_and_one_evidence_source() {
    let [cis, stig] = [Benchmark::Cis, Benchmark::Stig].map(|benchmark| catalogue(benchmark).unwrap());
    let mut ids = BTreeSet::new();
    for item in cis.items.iter().chain(&stig.items) {
        let sources = [
            !item.files.is_empty(),
            item.argument.is_some(),
            item.kubelet.is_some(),
            item.script.is_some(),
            item.manual,
        ];
        let own = sources.iter().filter(|s| **s).count();
        assert!(own == 1 || own == 0 && !item.others.is_empty(), "{}", item.id);
        let expects = item.set.is_some()
            || !item.is.is_empty()
            || !item.not.is_empty()
            || item.has.is_some()
            || item.lacks.is_some()
            || item.at_least.is_some()
            || item.strong_ciphers
            || item.mode.is_some()
            || item.owner.is_some()
            || item.only_administrators
            || item.manual;
        assert!(expects || own == 0, "{} would pass with any value", item.id);
        assert!(
            stig.topics.contains_key(&item.topic) && !item.title.is_empty() && !item.remedy.is_empty(),
            "{}",
            item.id
        );
        assert!(ids.insert(item.id.clone()), "{} is there twice", item.id);
    }
    assert_eq!((cis.items.len(), stig.items.len()), (96, 94));
}

#[test]
fn hardened_profile_passes_audit_items_that_the_baseline_profile_fails() {
    let ids = [
        "1.2.3", "1.2.9", "1.2.15", "1.2.16", "1.2.17", "1.2.29", "1.2.30", "1.3.2", "1.4.1", "3.2.1", "4.2.12",
        "4.2.14",
    ];
    let hardened = report(&inventory(""), |_, _| None);
    let mut baseline = inventory("");
    baseline.apiserver.extra_args.clear();
    baseline.scheduler.extra_args.clear();
    baseline.controller_manager.extra_args.clear();
    baseline.kubelet.config.clear();
    let baseline = report(&baseline, |_, _| None);
    for id in ids {
        assert_eq!((status(&hardened, id), status(&baseline, id)), (Status::Passed, Status::Failed), "{id}");
    }
}

#[test]
fn audit_item_fails_when_one_host_differs_and_the_report_names_the_host() {
    let inv = inventory("");
    let open = |host: &str, probe: &Probe| {
        let config = matches!(probe, Probe::File(path) if path == "/var/lib/kubelet/config.yaml");
        (host == "w1" && config).then(|| file(0o644, 1000, ""))
    };
    let report = report(&inv, open);
    assert_eq!((status(&report, "4.1.9"), status(&report, "4.1.10")), (Status::Failed, Status::Failed));
    let text = text(&report, false);
    assert!(text.contains("w1: /var/lib/kubelet/config.yaml: mode 644, owner 1000:1000"), "{text}");
    assert!(!text.contains("cp1: /var/lib/kubelet/config.yaml"), "{text}");
}

#[test]
fn no_item_passes_is_explained_or_is_not_applicable_without_evidence() {
    let inv = inventory("");
    let texts = ["", "\n", "{}", "null", "a: [", "spec: { containers: [{}] }", "{\"kubeletconfig\": {}}"];
    let wrapped = "spec: { containers: [{ command: [sh, -c, 'exec kube-apiserver --token-auth-file=/a'] }] }";
    let mut cases = vec![(Answer::exited(1, "x"), Answer::exited(1, "x")), (Answer::Absent, Answer::Absent)];
    for text in texts.into_iter().chain([wrapped]) {
        cases.push((file(0o600, 0, text), Answer::printed(text)));
    }
    let timed_out = Answer::Shell { code: 124, stdout: "none\n".into(), stderr: String::new() };
    for benchmark in [Benchmark::Cis, Benchmark::Stig] {
        let items = catalogue(benchmark).unwrap().items;
        for (manifest, configz) in &cases {
            for script in [timed_out.clone(), Answer::printed(""), Answer::printed("absent\n")] {
                let report = report_of(benchmark, &inv, |_, probe| {
                    Some(match probe {
                        Probe::Content(_) => manifest.clone(),
                        Probe::Shell(Query::Configz, _) => configz.clone(),
                        Probe::Shell(..) => script.clone(),
                        _ => Answer::Absent,
                    })
                });
                for (item, found) in items.iter().zip(&report.findings).filter(|(i, _)| !i.manual && i.before.is_none())
                {
                    assert_eq!(found.status, Status::Failed, "{}: {:?}", item.id, found.evidence);
                    assert!(found.evidence.iter().all(|e| !e.passes), "{}: {:?}", item.id, found.evidence);
                }
            }
        }
    }
}

#[test]
fn items_of_parts_that_the_inventory_omits_are_not_applicable() {
    let mut inv = inventory("");
    (inv.etcd.mode, inv.cni.plugin) = (crate::inventory::EtcdMode::External, crate::inventory::CniPlugin::None);
    let report = report(&inv, |_, _| Some(Answer::Absent));
    let omitted = report.findings.iter().filter(|f| f.status == Status::NotApplicable).map(|f| f.id.as_str());
    assert_eq!(omitted.collect::<Vec<_>>().join(" "), "1.1.7 1.1.8 1.1.9 1.1.10 1.1.11 1.1.12 2.1 2.2 2.3 2.4 2.5 2.6");
}

#[test]
fn argument_is_found_in_every_form_that_its_program_accepts() {
    for (id, container) in [
        ("1.2.2", "command: [kube-apiserver], args: [--token-auth-file=/a]"),
        ("1.2.2", "args: [--token-auth-file, /a]"),
        ("1.2.2", "command: [/usr/local/bin/kube-apiserver, --token_auth_file=/a]"),
        ("1.2.6", "command: [kube-apiserver, --authorization-mode=AlwaysAllow, --authorization-mode=RBAC]"),
        ("2.3", "command: [etcd, -auto-tls]"),
        ("2.3", "command: [etcd], env: [{ name: ETCD_AUTO_TLS, value: 'true' }]"),
    ] {
        let manifest = format!("spec: {{ containers: [{{ {container} }}] }}");
        let report = report(&inventory(""), |_, _| Some(file(0o600, 0, &manifest)));
        let found = report.findings.iter().find(|f| f.id == id).unwrap();
        assert!(found.status == Status::Failed && found.evidence[0].known, "{container}: {found:?}");
    }
}

#[test]
fn cipher_of_secrets_is_that_of_their_own_group_and_no_key_is_shown() {
    let (key, plain) = ("{ aescbc: { keys: [{ name: a, secret: hunter2 }] } }", "{ identity: {} }");
    for (first, resource, second, wanted) in [
        (key, "secrets", plain, Status::Failed),
        (key, "pods", key, Status::Failed),
        (key, "secrets", "[", Status::Failed),
        (plain, "secrets", key, Status::Passed),
        (plain, "'*.*'", key, Status::Passed),
    ] {
        let groups = format!(
            "{{ resources: [configmaps], providers: [{first}] }}, {{ resources: [{resource}], providers: [{second}] }}"
        );
        let report = report(&inventory(""), |_, probe| {
            printed(&format!("resources: [{groups}]")).filter(|_| *probe == Query::Audit.probe(&["encryption"]))
        });
        assert_eq!(status(&report, "1.2.28"), wanted, "{groups}");
        assert!(!text(&report, true).contains("hunter2"));
    }
}

fn printed(stdout: &str) -> Option<Answer> {
    Some(Answer::Shell { code: 0, stdout: stdout.into(), stderr: String::new() })
}

#[test]
fn stig_item_needs_its_own_evidence_and_that_of_the_cis_items_that_it_names() {
    let of = |argument: &str, config: &str| {
        let report = report_of(Benchmark::Stig, &inventory(""), |_, probe| match probe {
            Probe::Shell(Query::Configz, _) => {
                printed(&format!("{{\"kubeletconfig\": {{\"authentication\": {{}}{config}}}}}"))
            }
            _ => printed(argument),
        });
        status(&report, "V-242387")
    };
    assert_eq!(of("none", ""), Status::Passed);
    assert_eq!((of("--read-only-port=0", ""), of("none", ", \"readOnlyPort\": 1")), (Status::Failed, Status::Failed));
}

#[test]
fn explanation_covers_a_missing_argument_but_not_a_weak_value() {
    let of = |command: &str| {
        let manifest = format!("spec: {{ containers: [{{ command: [{command}] }}] }}");
        let report = report_of(Benchmark::Stig, &inventory(""), |_, _| Some(file(0o600, 0, &manifest)));
        // The second item applies only to versions before 1.25.
        assert_eq!(status(&report, "V-242437"), Status::NotApplicable);
        status(&report, "V-242379")
    };
    let all = ["etcd", "--auto-tls=false", "--auto-tls=true"].map(of);
    assert_eq!(all, [Status::Explained, Status::Passed, Status::Failed]);
}

#[test]
fn administrator_that_neither_kubeadm_nor_the_inventory_names_fails_the_audit() {
    let inv = inventory("[[security.access]]\ngroup = \"ops\"\nrole = \"cluster-admin\"");
    let of = |more: &str| report(&inv, |_, _| printed(&format!("Group system:masters\nGroup ops\n{more}")));
    assert_eq!(status(&of(""), "5.1.1"), Status::Passed);
    assert!(text(&of(""), true).contains("subjects with the role cluster-admin: 2"));
    for other in ["User ops", "Group shop", "ServiceAccount ci/runner"] {
        assert_eq!(status(&of(other), "5.1.1"), Status::Failed, "{other}");
    }
}

#[test]
fn waiver_applies_through_its_expiry_date() {
    let waiver = |until: &str| {
        let more = format!(
            "[[security.waivers]]\nitem = \"1.2.27\"\nreason = \"encrypted disks\"\nowner = \"ann\"\nuntil = \"{until}\""
        );
        let report = report(&inventory(&more), |_, _| None);
        let finding = report.findings.into_iter().find(|f| f.id == "1.2.27").unwrap();
        (finding.status, finding.reason.unwrap_or_default())
    };
    assert_eq!(waiver("2027-01-31"), (Status::Waived, "encrypted disks (ann, until 2027-01-31)".into()));
    assert_eq!(waiver("2027-01-30"), (Status::Failed, "the waiver of ann expired on 2027-01-30".into()));
}

#[test]
fn html_junit_and_oscal_reports_agree_with_the_counts_and_escape_node_output() {
    let hostile = "<script>alert(1)</script>";
    let inv = inventory("");
    let evil = |_: &str, probe: &Probe| {
        matches!(probe, Probe::Shell(Query::Audit, _)).then(|| Answer::Shell {
            code: 0,
            stdout: hostile.into(),
            stderr: String::new(),
        })
    };
    let report = report(&inv, evil);
    let counts = report.counts();
    let page = html(&report, "2027-01-31T00:00:00Z").unwrap();
    assert!(!page.contains("<script") && page.contains(&counts.words()), "{page}");
    let xml = junit(&report);
    assert_eq!(xml.matches("<failure ").count(), counts.failed);
    assert!(!xml.contains("<script"), "{xml}");
    let results = oscal(&report, "2027-01-31T00:00:00Z");
    let findings = results["assessment-results"]["results"][0]["findings"].as_array().unwrap();
    let satisfied = findings.iter().filter(|f| f["target"]["status"]["state"] == "satisfied").count();
    assert_eq!(
        (satisfied, findings.len()),
        (counts.passed, report.findings.len() - counts.manual - counts.not_applicable)
    );
    let id = results["assessment-results"]["uuid"].as_str().unwrap();
    assert!(id.len() == 36 && id.as_bytes()[14] == b'5' && id.as_bytes()[19] == b'a', "{id}");
}
