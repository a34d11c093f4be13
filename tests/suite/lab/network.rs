//! The core of a platform: a component of the user's own catalogue is the pod network and enforces policies. One
//! cluster has a KMS. The pool of another grows by a spare host, whose tuning then changes, and its operators fail.

use std::process::{Command, Stdio};

use serde_json::json;
use toml::Table;

use super::chart::Upstream;
use super::harness::{Ends, Lab, stderr, stdout, wait_for};
use super::platform::kubectl;
use super::{component, site};

/// The first minor version with a stable KMS v2. It has Pod Security Admission too.
const KMS_FROM: u32 = 29;
const ENCRYPTION: &str = "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources:\n\
    - resources: [secrets]\n  providers:\n  - kms: { apiVersion: v2, name: lab, endpoint: \"unix:///run/kms/socket\" }\n";

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn pod_network_from_a_chart_enforces_policies() {
    let lab = prepare("network", "");
    site::printed_firewall_commands_are_run(&lab);
    let kms = start_kms(&lab);
    assert!(lab.applied().contains("test pod network and policies on 2 nodes"));
    namespace_is_isolated(&lab);
    if kms.is_some() {
        let (ok, text) = kubectl(&lab, "run root --image=docker.io/library/busybox:1.36 --dry-run=server");
        assert!(!ok && text.contains("violates PodSecurity \"restricted"), "{text}");
        secret_is_encrypted_by_the_kms(&lab);
    }
    lab.settled();
    pod_network_is_not_removed(&lab);
    component::reset_removes_what_the_pod_network_left(&lab);
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn spare_host_joins_and_operators_recover_from_faults() {
    let lab = prepare("operators", "other = \"store\"\nstorage = \"replicas\"\n");
    site::printed_firewall_commands_are_run(&lab);
    change(&lab, |all| {
        all["hosts"][1].as_table_mut().unwrap().extend(table("pool = \"db\"\nspare = true\nzone = \"b\""));
        all.extend(table("pools.db.size = 0"));
        all["platform"].as_table_mut().unwrap().retain(|layer, _| !["other", "storage"].contains(&layer));
    });
    assert!(lab.applied().contains("test pod network and policies on 1 nodes"));
    lab.must("w1", "test ! -e /etc/provision");

    println!("-- a spare host joins");
    change(&lab, |all| {
        all["pools"]["db"]["size"] = 1.into();
        all["platform"].as_table_mut().unwrap().extend(table("storage = \"replicas\""));
    });
    let said = lab.applied();
    assert!(
        said.contains("test pod network and policies on 2 nodes") && said.contains("check that replicas works"),
        "{said}"
    );
    assert_eq!(must(&lab, "get nodes -o name -l topology.kubernetes.io/zone=b").trim(), "node/w1");
    running_worker_is_tuned(&lab);
    lab.settled();
    let said = refused(&lab, |all| all["pools"]["db"]["size"] = 0.into());
    assert!(said.contains("provision node remove w1"), "{said}");
    component::component_recovers_from_its_faults(&lab);
    network_without_policies_fails_the_test(&lab);
}

/// Two site hosts, and a bundle with the pod network and the components of these lines of `[platform]`.
fn prepare(name: &'static str, components: &str) -> Lab {
    let upstream = Upstream::start();
    let more = format!(
        "[security]\npod_security = \"restricted\"\n[platform]\ncatalog = \"{}/tests/lab/platform/catalog\"\n\
         cni = \"network\"\nisolated_namespaces = [\"shop\"]\n{components}",
        env!("CARGO_MANIFEST_DIR")
    );
    let lab = Lab::prepare_from(name, 1, 1, &[&["--with", &upstream.helm_and(&more)], &site::HOSTS[..]].concat());
    drop(upstream);
    lab.is_cut_off();
    lab
}

pub(super) fn table(text: &str) -> Table {
    text.parse().unwrap()
}

/// Writes the lab's inventory with a change to the file `name`.
pub(super) fn changed(lab: &Lab, name: &str, edit: impl Fn(&mut Table)) -> String {
    lab.edited(name, |text| {
        let mut all = table(text);
        edit(&mut all);
        all.to_string()
    })
}

pub(super) fn change(lab: &Lab, edit: impl Fn(&mut Table)) {
    changed(lab, "inventory.toml", edit);
}

pub(super) fn must(lab: &Lab, line: &str) -> String {
    let (ok, text) = kubectl(lab, line);
    assert!(ok, "{line}: {text}");
    text
}

/// Starts the plugin with its socket on cp1, and adds it to the inventory. `None` for a version without KMS v2.
fn start_kms(lab: &Lab) -> Option<Ends> {
    let minor = super::release::minor(lab);
    if minor < KMS_FROM {
        println!("   1.{minor} has neither KMS v2 nor Pod Security Admission");
        return None;
    }
    lab.must("cp1", "mkdir /run/kms");
    let (program, socket) = (concat!(env!("CARGO_MANIFEST_DIR"), "/tests/lab/kms.mjs"), "run/kms/socket");
    let socket = format!("/proc/{}/root/{socket}", lab.pid("cp1"));
    let plugin = Ends(Command::new("node").args([program, &socket]).stdin(Stdio::piped()).spawn().unwrap());
    lab.until("cp1", "the socket of the KMS", 30, "test -S /run/kms/socket");
    std::fs::write(lab.file("kms.yaml"), ENCRYPTION).unwrap();
    change(lab, |all| {
        all["security"]["encryption"] = "kms.yaml".into();
        all.extend(table("apiserver.directories = [\"/run/kms\"]"));
    });
    Some(plugin)
}

fn secret_is_encrypted_by_the_kms(lab: &Lab) {
    println!("-- KMS");
    must(lab, "create secret generic kms --from-literal=key=canary-of-a-secret");
    must(lab, "create configmap kms --from-literal=key=canary-of-a-map");
    let is_in_etcd = |text: &str| lab.exec("cp1", &format!("grep -qa {text} /var/lib/etcd/member/wal/*.wal")).0;
    assert_eq!(["k8s:enc:kms:v2:lab:", "canary-of-a-map", "canary-of-a-secret"].map(is_in_etcd), [true, true, false]);
    assert_eq!(must(lab, "get secret kms -o 'go-template={{.data.key | base64decode}}'").trim(), "canary-of-a-secret");
}

/// Starts a web server on w1, and returns its address.
fn web_server(lab: &Lab, namespace: &str, name: &str) -> String {
    let spec = json!({ "spec": {
        "nodeName": "w1", "terminationGracePeriodSeconds": 0,
        "securityContext": { "runAsNonRoot": true, "runAsUser": 65534, "seccompProfile": { "type": "RuntimeDefault" } },
        "containers": [{
            "name": "web", "image": "docker.io/library/busybox:1.36",
            "command": ["/bin/sh", "-c", "exec busybox httpd -f -p 8080 -h /etc"],
            "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
        }],
    }});
    must(lab, &format!("-n {namespace} run {name} --image=unused --overrides='{spec}'"));
    must(lab, &format!("-n {namespace} wait pod/{name} --for=condition=Ready --timeout=180s"));
    must(lab, &format!("-n {namespace} get pod {name} -o 'jsonpath={{.status.podIP}}'")).trim().to_owned()
}

/// A pod of the isolated namespace reaches the API, and no other pod in either direction.
fn namespace_is_isolated(lab: &Lab) {
    println!("-- isolated namespace");
    let (inside, outside) = (web_server(lab, "shop", "inside"), web_server(lab, "default", "outside"));
    web_server(lab, "default", "client");
    let cases = [
        ("-n shop exec inside", format!("{outside}:8080"), false),
        ("exec client", format!("{inside}:8080"), false),
        ("exec client", format!("{outside}:8080"), true),
        ("-n shop exec inside", format!("{}:10250", lab.address("cp1")), false),
        ("exec client", format!("{}:10250", lab.address("cp1")), true),
        ("-n shop exec inside", "10.96.0.1:443".to_owned(), true),
    ];
    for (from, to, answers) in cases {
        wait_for(&format!("the answer of {to} to `{from}` to be {answers}"), 30, || {
            // A server with TLS answers with an error.
            let request =
                format!("busybox timeout 3 busybox wget -S -O /dev/null http://{to}/hostname 2>&1; echo ended");
            let (_, text) = kubectl(lab, &format!("{from} -- /bin/sh -c '{request}'"));
            if text.contains("ended") && text.contains("HTTP/1.") == answers { Ok(()) } else { Err(text) }
        });
    }
    must(lab, "delete pod outside client");
    must(lab, "-n shop delete pod inside");
}

/// The kubelet has the checkpoint of the policy "none", with which it does not start as "static". The budget of the
/// worker allows no eviction until its operator sees the cordon.
fn running_worker_is_tuned(lab: &Lab) {
    println!("-- tuning");
    let allowed = "-n replicas get poddisruptionbudget instance-w1 -o jsonpath={.status.expectedPods},{.status.disruptionsAllowed}";
    assert_eq!(must(lab, allowed).trim(), "1,0");
    let tuning = "[tuning]\ncpu_manager = \"static\"\nreserved_cpus = \"0\"\ntopology_manager = \"best-effort\"\n\
                  sysctls = { \"net.ipv4.ip_local_port_range\" = \"33000 60000\" }";
    change(lab, |all| all["pools"]["db"].as_table_mut().unwrap().extend(table(tuning)));
    let said = lab.applied();
    assert!(said.contains("drain w1") && !said.contains("drain cp1"), "{said}");
    must(lab, "-n replicas delete daemonset operator --wait=false");
    for (node, policy, is_tuned) in [("w1", "static", true), ("cp1", "none", false)] {
        lab.must(node, &format!("grep -q 'policyName\":\"{policy}' /var/lib/kubelet/cpu_manager_state"));
        assert_eq!(lab.exec(node, "grep -q ^33000 /proc/sys/net/ipv4/ip_local_port_range").0, is_tuned, "{node}");
    }
}

/// Applies a changed inventory, and returns the error.
fn refused(lab: &Lab, edit: impl Fn(&mut Table)) -> String {
    let out = lab.provision(&["apply", "-y", "-i", &changed(lab, "wrong.toml", edit), "-b", &lab.bundle()]);
    assert_eq!(out.status.code(), Some(5), "{}{}", stdout(&out), stderr(&out));
    stderr(&out)
}

fn pod_network_is_not_removed(lab: &Lab) {
    println!("-- refusals");
    let said = refused(lab, |all| drop(all.remove("platform")));
    assert!(said.contains("it is network, and the inventory says bridge"), "{said}");
    let without = changed(lab, "wrong.toml", |all| drop(all.remove("platform")));
    let out = lab.provision(&["chart", "remove", "network/network", "--dry-run", "-i", &without]);
    assert!(stderr(&out).contains("it is the pod network"), "{}{}", stdout(&out), stderr(&out));
}

fn network_without_policies_fails_the_test(lab: &Lab) {
    println!("-- a pod network that does not enforce policies");
    let edit = |all: &mut Table| {
        all["platform"]["cni"] = table("name = \"network\"\nenforce = false").into();
        all.extend(table(&format!("verify.timeout_s = {}", super::harness::patience(45).as_secs())));
    };
    let both = ["-i", &changed(lab, "wrong.toml", edit), "-b", &lab.bundle(), &lab.file("plan.json")];
    let plan = lab.done(&[&["plan"], &both[..4], &["--out", both[4]]].concat());
    let changes: Vec<&str> = plan.lines().map(str::trim).filter(|line| line.starts_with("changes ")).collect();
    assert_eq!(changes, ["changes DaemonSet agent: spec.template.spec.containers[0].env[2].value"], "{plan}");
    let out = lab.provision(&[&["apply", "-y"], &both[..4], &["--plan", both[4]]].concat());
    let said = stderr(&out);
    assert_eq!(out.status.code(), Some(1), "{}{said}", stdout(&out));
    assert!(said.contains("does not enforce a policy that denies all connections"), "{said}");
}
