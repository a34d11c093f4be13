//! The metrics that both writers produce, and the alert rules and dashboards for them, checked by the real promtool.

mod promql;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

use provision::backup::{DrillRecord, Drilled};
use provision::cluster::state::monitoring::node_metrics::metrics_program;
use provision::core::metrics::METRICS;
use provision::inventory::{DASHBOARDS, RULES, Role};
use provision::status::{Etcd, Health, HostRow, LastOperation, Status, metrics};
use serde_json::{Value, json};

static PROMTOOL: LazyLock<PathBuf> = LazyLock::new(|| {
    let out = Command::new(root().join("tests/tools/promtool.sh")).stderr(Stdio::inherit()).output().unwrap();
    assert!(out.status.success(), "this test needs Debian's package prometheus");
    String::from_utf8(out.stdout).unwrap().trim().into()
});

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Runs promtool, which must succeed, with this input.
fn promtool(args: &[&str], input: &str) {
    let (read, mut write) = std::io::pipe().unwrap();
    write.write_all(input.as_bytes()).unwrap();
    drop(write);
    let out = Command::new(&*PROMTOOL).args(args).current_dir(root()).stdin(read).output().unwrap();
    let said = [out.stdout, out.stderr].concat();
    assert!(out.status.success(), "promtool {args:?}: {}\n{input}", String::from_utf8_lossy(&said));
}

const MEMBERS: &str = r#""ClusterID" : 14257186395069124456
"ID" : 1
"Name" : "cp1"
"IsLearner" : false

"ID" : 2
"Name" : "cp2"
"IsLearner" : false

"ID" : 3
"Name" : "cp3"
"IsLearner" : true
"#;

/// Runs the program of a control plane below `dir` and returns what it wrote. `etcdctl` is the end of a fake one.
fn node_metrics(dir: &Path, etcdctl: &str) -> String {
    let at = |path: &str| dir.join(path);
    for (name, text) in [
        ("kubelet", "echo Kubernetes v1.36.2"),
        (
            "containerd",
            "echo containerd github.com/containerd/containerd/v2 v2.1.9 fcd43222d6b07379a4be9786bda52438f0dd16a1",
        ),
        ("etcdctl", format!("case \"$*\" in\n{etcdctl}\nesac").as_str()),
    ] {
        std::fs::create_dir_all(at("bin")).unwrap();
        std::fs::write(at("bin").join(name), format!("#!/bin/sh\n{text}\n")).unwrap();
        std::fs::set_permissions(at("bin").join(name), std::fs::Permissions::from_mode(0o755)).unwrap();
    }
    let mut program = metrics_program("prod", "cp1", 86_400);
    for path in ["/etc/kubernetes", "/etc/provision", "/etc/systemd", "/var/lib/"] {
        program = program.replace(path, &format!("{}{path}", dir.display()));
    }
    let into = at("var/lib/provision/metrics");
    std::fs::create_dir_all(&into).unwrap();
    let path = format!("{}:/usr/bin:/bin", at("bin").display());
    let out = Command::new("sh").args(["-c", &program, "sh"]).arg(&into).env("PATH", path).output().unwrap();
    assert!(out.status.success() && out.stderr.is_empty(), "{}", String::from_utf8_lossy(&out.stderr));
    let files: Vec<_> = std::fs::read_dir(&into).unwrap().map(|file| file.unwrap().file_name()).collect();
    assert_eq!(files, ["provision_node.prom"]);
    let file = into.join("provision_node.prom");
    assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o644, "node_exporter is not root");
    std::fs::read_to_string(file).unwrap().replace(&dir.display().to_string(), "")
}

fn certificate(year: i32) -> String {
    let mut params = rcgen::CertificateParams::new(Vec::<String>::new()).unwrap();
    params.not_after = rcgen::date_time_ymd(year, 2, 3);
    params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem()
}

/// A control plane with a certificate until 2031, a CA until 2055, and a kubeconfig.
fn control_plane(dir: &Path) {
    use base64::Engine as _;
    let write = |path: &str, text: &str| {
        let path = dir.join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    };
    write("etc/kubernetes/pki/apiserver.crt", &certificate(2031));
    // A CA that is rotated.
    write("etc/kubernetes/pki/ca.crt", &(certificate(2055) + &certificate(2032)));
    let data = base64::engine::general_purpose::STANDARD.encode(certificate(2033));
    write("etc/kubernetes/admin.conf", &format!("users:\n- user:\n    client-certificate-data: {data}\n"));
    write("etc/kubernetes/manifests/etcd.yaml", "");
    write("etc/provision/bundle", "2027013100\n");
    write("etc/systemd/system/provision-etcd-snapshot.timer", "");
    write("var/lib/provision-lease/journals", "20261120T000000Z-7 aa\n20261121T101112Z-9 bb\n");
}

/// The value of the only sample that begins with this.
fn value(text: &str, begins: &str) -> Option<String> {
    let mut found = text.lines().filter_map(|line| line.strip_prefix(begins)?.rsplit_once(' '));
    let value = found.next().map(|(_, value)| value.to_owned());
    assert!(found.next().is_none(), "{begins}: {text}");
    value
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn node_metrics_report_certificates_versions_etcd_and_backups() {
    let dir = tempfile::tempdir().unwrap();
    control_plane(dir.path());
    let answers = format!(
        "*'get health') echo ;;\n*'member list -w fields') cat <<'E'\n{MEMBERS}E\n;;\n*'endpoint status --cluster -w fields') \
         printf '\"DBSize\" : 20480\\n\"IsLearner\" : false\\n'; exit 1 ;;\n*) exit 9 ;;"
    );
    let text = node_metrics(dir.path(), &answers);
    promtool(&["check", "metrics"], &text);
    let of = |begins: &str| value(&text, &format!("provision_{begins}"));
    let is = |begins: &str, expected: &str| assert_eq!(of(begins).as_deref(), Some(expected), "{begins}: {text}");
    let certificate = |path: &str, end: &str| {
        is(
            &format!(
                "certificate_expiry_timestamp_seconds{{cluster=\"prod\",host=\"cp1\",path=\"/etc/kubernetes/{path}\"}}"
            ),
            end,
        );
    };
    certificate("pki/apiserver.crt", "1927843200");
    certificate("pki/ca.crt", "1959379200");
    certificate("admin.conf", "1991001600");
    is("version_info{cluster=\"prod\",host=\"cp1\",component=\"kubelet\",version=\"1.36.2\"}", "1");
    is("version_info{cluster=\"prod\",host=\"cp1\",component=\"containerd\",version=\"2.1.9\"}", "1");
    is("bundle_serial", "2027013100");
    is("last_operation_timestamp_seconds", "1795255872");
    for (name, expected) in
        [("healthy", "1"), ("voters{", "2"), ("voters_answering", "1"), ("quorum", "2"), ("db_bytes", "20480")]
    {
        is(&format!("etcd_{name}"), expected);
    }
    // Without a backup, its age is that of the schedule.
    let scheduled = std::fs::metadata(dir.path().join("etc/systemd/system/provision-etcd-snapshot.timer")).unwrap();
    let scheduled = scheduled.modified().unwrap().duration_since(std::time::UNIX_EPOCH).unwrap().as_secs();
    is("backup_timestamp_seconds", &scheduled.to_string());

    let backups = dir.path().join("var/lib/provision-backups");
    std::fs::create_dir(&backups).unwrap();
    for name in [
        "prod-20261121T163759Z.tar.age",
        "prod-20261121T163759Z.tar.age.minisig",
        "prod-20261120T163759Z.tar",
        "prod-29991120T163759Z.tar",
        "prod-2-20261221T163759Z.tar",
    ] {
        std::fs::write(backups.join(name), "").unwrap();
    }
    let text = node_metrics(dir.path(), "*) exit 1 ;;");
    promtool(&["check", "metrics"], &text);
    assert_eq!(value(&text, "provision_backup_timestamp_seconds").as_deref(), Some("1795279079"));
    assert_eq!(value(&text, "provision_etcd_").as_deref(), Some("0"), "only that etcd does not answer: {text}");
}

fn status() -> Status {
    let host = |name: &str, role, certificates| HostRow {
        faults: Vec::new(),
        lacking: Vec::new(),
        name: name.into(),
        address: "192.0.2.1".into(),
        role,
        pool: None,
        state: "member".into(),
        ready: Some(true),
        kubelet: None,
        skew: false,
        etcd: None,
        etcd_leader: false,
        cordoned: None,
        repair: None,
        upgrading_to: None,
        unhealthy: Vec::new(),
        certificate_days: None,
        certificates,
        backups: None,
        serving: None,
        drift: 0,
        health: Health::Healthy,
    };
    let file = BTreeMap::from([("/etc/kubernetes/pki/apiserver.crt".to_owned(), 1_927_843_200)]);
    Status {
        dead_extensions: Vec::new(),
        outage: None,
        components: Vec::new(),
        unfinished: Vec::new(),
        missing: Vec::new(),
        backups_scheduled: false,
        cluster: "prod".into(),
        healthy: true,
        healthy_again: true,
        checked_at: "2026-01-01T00:00:00Z".into(),
        version: "v1.36.2".into(),
        inventory: String::new(),
        endpoint: String::new(),
        endpoint_health: Some("ok".into()),
        api_host: None,
        answers: None,
        etcd: Some(Etcd {
            voters: 3,
            learners: 0,
            answering: 3,
            quorum: 2,
            leader: None,
            version: None,
            db_bytes: Some(20_480),
        }),
        etcd_space: None,
        etcd_space_unknown: Vec::new(),
        stopped: false,
        certificate: None,
        last_operation: Some(LastOperation {
            skipped: Default::default(),
            operation: String::new(),
            command: "apply".into(),
            user: String::new(),
            host: String::new(),
            started: "2026-11-21T10:11:12.5Z".into(),
            ok: Some(true),
            error: None,
        }),
        hosts: vec![host("cp1", Role::ControlPlane, file), host("w1", Role::Worker, BTreeMap::new())],
        not_in_inventory: Vec::new(),
        drift: Vec::new(),
        errors: Vec::new(),
    }
}

/// The descriptions in a text, by the name of the metric.
fn described(text: &str) -> BTreeMap<&str, &str> {
    text.lines().filter_map(|line| line.strip_prefix("# HELP ")?.split_once(' ')).collect()
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn status_and_node_metrics_use_the_names_and_texts_of_the_metrics_table() {
    let dir = tempfile::tempdir().unwrap();
    control_plane(dir.path());
    let (of_status, of_node) = (metrics(&status()), node_metrics(dir.path(), "*) echo '\"IsLearner\" : false' ;;"));
    let proved = Drilled::Proved { revision: 7, keys: 3 };
    let of_drill = DrillRecord::after(None, "backup.tar".into(), 1_767_225_600, proved).metrics();
    promtool(&["check", "metrics"], &of_status);
    promtool(&["check", "metrics"], &of_drill);
    let known: BTreeMap<&str, String> = METRICS.iter().map(|m| (m.name, format!("{}.", m.help))).collect();
    let texts: Vec<_> = [&of_status, &of_node, &of_drill].into_iter().map(|text| described(text)).collect();
    for (name, help) in texts.iter().flatten() {
        assert_eq!(known.get(name).map(String::as_str), Some(*help), "{name}");
    }
    // The same certificate and operation have the same values.
    for begins in [
        concat!(
            "provision_certificate_expiry_timestamp_seconds",
            "{cluster=\"prod\",host=\"cp1\",path=\"/etc/kubernetes/pki/apiserver.crt\"}"
        ),
        "provision_last_operation_timestamp_seconds",
    ] {
        assert!(
            value(&of_status, begins).is_some() && value(&of_status, begins) == value(&of_node, begins),
            "{begins}"
        );
    }
    let written: BTreeSet<&str> = texts.iter().flat_map(BTreeMap::keys).copied().collect();
    assert_eq!(written, known.keys().copied().collect());
}

fn yaml(text: &str) -> Value {
    yaml_serde::from_str(text).unwrap()
}

fn rules() -> Vec<Value> {
    let groups = RULES.iter().flat_map(|(_, text)| yaml(text)["groups"].as_array().unwrap().clone());
    groups.flat_map(|group| group["rules"].as_array().unwrap().clone()).collect()
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn each_alert_fires_and_stays_silent_in_its_promtool_tests() {
    let (mut fires, mut silent) = (BTreeSet::new(), BTreeSet::new());
    for (name, _) in RULES {
        promtool(&["check", "rules", &format!("bundles/monitoring/rules/{name}.yaml")], "");
        let tests = format!("tests/suite/monitoring/{name}.yaml");
        promtool(&["test", "rules", &tests], "");
        let tests = yaml(&std::fs::read_to_string(root().join(tests)).unwrap());
        for test in tests["tests"].as_array().unwrap().iter().filter_map(|t| t["alert_rule_test"].as_array()).flatten()
        {
            let set = if test["exp_alerts"].is_array() { &mut fires } else { &mut silent };
            set.insert(test["alertname"].as_str().unwrap().to_owned());
        }
    }
    let rules = rules();
    let alerts: Vec<&Value> = rules.iter().filter(|rule| rule["alert"].is_string()).collect();
    let names: BTreeSet<String> = alerts.iter().map(|rule| rule["alert"].as_str().unwrap().to_owned()).collect();
    assert_eq!((&fires, &silent), (&names, &names));
    let page = std::fs::read_to_string(root().join("docs/src/day-two/monitoring.md")).unwrap();
    for name in names.iter().map(String::as_str).chain(METRICS.iter().map(|metric| metric.name)) {
        assert!(page.contains(&format!("| `{name}` |")), "{name} is not in the manual");
    }
    for alert in alerts {
        assert!(["warning", "critical"].contains(&alert["labels"]["severity"].as_str().unwrap()), "{alert}");
        let texts: BTreeSet<&str> = alert["annotations"].as_object().unwrap().keys().map(String::as_str).collect();
        assert_eq!(texts, BTreeSet::from(["action", "description", "summary"]), "{alert}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn rules_and_dashboards_use_only_metrics_that_exist() {
    /// Metrics of Kubernetes and of kube-state-metrics.
    const OTHERS: [&str; 5] = [
        "apiserver_request_total",
        "apiserver_request_sli_duration_seconds_bucket",
        "apiserver_request_sli_duration_seconds_count",
        "kube_node_info",
        "kube_node_role",
    ];
    let rules = rules();
    let recorded = rules.iter().filter_map(|rule| rule["record"].as_str());
    let known: BTreeSet<&str> = METRICS.iter().map(|m| m.name).chain(recorded).chain(OTHERS).collect();
    let mut queries: Vec<String> = rules.iter().map(|rule| rule["expr"].as_str().unwrap().to_owned()).collect();
    for (name, text) in DASHBOARDS {
        let board: Value = serde_json::from_str(text).unwrap();
        let panels = board["panels"].as_array().unwrap();
        let targets = panels.iter().flat_map(|panel| panel["targets"].as_array().unwrap());
        let found: Vec<String> = targets.map(|target| target["expr"].as_str().unwrap().to_owned()).collect();
        assert!(found.len() >= panels.len(), "{name}");
        queries.extend(found);
    }
    let all: Vec<Value> =
        queries.iter().enumerate().map(|(n, q)| json!({ "record": format!("q{n}"), "expr": q })).collect();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, json!({ "groups": [{ "name": "queries", "rules": all }] }).to_string()).unwrap();
    promtool(&["check", "rules", file.path().to_str().unwrap()], "");
    for query in &queries {
        let names = promql::metrics(query);
        assert!(!names.is_empty() || query.starts_with("vector("), "{query}");
        let unknown: Vec<_> = names.iter().filter(|name| !known.contains(name.as_str())).collect();
        assert!(unknown.is_empty(), "{unknown:?} in {query}");
    }
}
