//! Pods that a drain must not lose, pods that it has to wait for, and storage that must be healthy before it.

use std::time::Duration;

use serde_json::{Value, json};

use super::{KUBECTL, POLICIES_SINCE};
use crate::lab::harness::{Lab, concurrently, patience, stderr, stdout};
use crate::lab::load::kubectl;
use crate::lab::network::{changed, table};
use crate::lab::release;

const DEFINITIONS: &str = include_str!("definitions.yaml");
const IMAGE: &str = "docker.io/library/busybox:1.36";
const KINDS: &str = "deployments,statefulsets,jobs,machines,pods,poddisruptionbudgets,secrets,persistentvolumeclaims";

/// All pods begin on w1, and each part reboots that worker or tries to.
pub fn are_kept(lab: &Lab) {
    assert!(release::minor(lab) >= POLICIES_SINCE, "this scenario needs ValidatingAdmissionPolicy");
    apply(lab, DEFINITIONS);
    kubectl(lab, "wait --for=condition=Established crd/machines.lab.example.org");
    clear(lab);

    losses_and_broken_successors_refuse_the_plan(lab);
    broken_set_and_job_stop_the_drain(lab);
    unhealthy_storage_holds_the_turn(lab);
    clear(lab);

    operators_builds_and_slow_starts_pass(lab);
    clear(lab);
    kubectl(lab, "delete validatingadmissionpolicybinding,validatingadmissionpolicy fates");
}

fn apply(lab: &Lab, objects: &str) {
    kubectl(lab, &format!("-n fates apply --server-side --validate=false -f - <<'EOF'\n{objects}\nEOF"));
}

fn clear(lab: &Lab) {
    kubectl(lab, &format!("-n fates delete {KINDS} --all"));
    kubectl(lab, "delete persistentvolume fates --ignore-not-found");
    lab.must("w1", "rm -f /run/build-done");
}

/// Creates the objects while only w1 accepts pods, and waits until this many pods are ready.
fn start_on_w1(lab: &Lab, objects: &[Value], pods: usize) {
    kubectl(lab, "cordon w2");
    apply(lab, &objects.iter().map(|object| format!("{object}\n")).collect::<String>());
    let ready = format!("[ $({KUBECTL} -n fates get pods | grep -c ' 1/1 ') = {pods} ]");
    lab.until("cp1", "the pods of the tenant", 240, &ready);
    kubectl(lab, "uncordon w2");
}

fn merged(mut object: Value, fields: Value) -> Value {
    object.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    object
}

fn pod_spec(container: Value, more: Value) -> Value {
    let main =
        json!({ "name": "main", "image": IMAGE, "imagePullPolicy": "Never", "command": ["/bin/sleep", "99999"] });
    merged(json!({ "terminationGracePeriodSeconds": 1, "containers": [merged(main, container)] }), more)
}

fn object(api_version: &str, kind: &str, name: &str, spec: Value) -> Value {
    let metadata = json!({ "name": name, "labels": { "app": name, "owner": "shop" } });
    json!({ "apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec })
}

fn workload(kind: &str, name: &str, pod: Value, more: Value) -> Value {
    let labels = json!({ "app": name, "owner": "shop" });
    let spec =
        json!({ "selector": { "matchLabels": labels }, "template": { "metadata": { "labels": labels }, "spec": pod } });
    object("apps/v1", kind, name, merged(spec, more))
}

fn plain_pod() -> Value {
    pod_spec(json!({}), json!({}))
}

fn run_once() -> Value {
    pod_spec(json!({}), json!({ "restartPolicy": "Never" }))
}

/// A pod that is never restarted, with its custom resource.
fn machine(lab: &Lab, name: &str) -> Value {
    apply(lab, &object("lab.example.org/v1", "Machine", name, json!({})).to_string());
    let uid = kubectl(lab, &format!("-n fates get machine {name} -o 'jsonpath={{.metadata.uid}}'"));

    let mut pod = object("v1", "Pod", name, run_once());
    let owner = merged(
        json!({ "apiVersion": "lab.example.org/v1", "kind": "Machine", "name": name, "uid": uid }),
        json!({ "controller": true, "blockOwnerDeletion": true }),
    );
    pod["metadata"]["ownerReferences"] = json!([owner]);
    pod
}

fn budget(name: &str, limit: Value) -> Value {
    object(
        "policy/v1",
        "PodDisruptionBudget",
        name,
        merged(json!({ "selector": { "matchLabels": { "app": name } } }), limit),
    )
}

/// Reboots w1 with this table `[upgrade]`. The command must end with this exit code, and print these texts.
fn reboot(lab: &Lab, upgrade: &str, option: &str, code: i32, texts: &[&str]) -> String {
    let inventory = changed(lab, "fates.toml", |all| all.extend(table(&format!("[upgrade]\nsoak_s = 2\n{upgrade}"))));
    let out = lab.provision(&["node", "reboot", "w1", option, "-i", &inventory]);

    let printed = stdout(&out) + &stderr(&out);
    println!("{printed}");
    assert_eq!(out.status.code(), Some(code));
    for text in texts {
        assert!(printed.contains(text), "the output lacks: {text}");
    }
    printed
}

fn losses_and_broken_successors_refuse_the_plan(lab: &Lab) {
    println!("-- a machine, data, and successors that cannot start");
    let mount = json!({ "volumeMounts": [{ "name": "data", "mountPath": "/data" }] });
    let directory = json!({ "path": "/var/tmp/fates", "type": "DirectoryOrCreate" });
    let files = pod_spec(mount.clone(), json!({ "volumes": [{ "name": "data", "hostPath": directory }] }));
    let claimed =
        pod_spec(mount, json!({ "volumes": [{ "name": "data", "persistentVolumeClaim": { "claimName": "data" } }] }));
    let storage = json!({ "storageClassName": "fates", "accessModes": ["ReadWriteOnce"] });
    let volume = merged(storage.clone(), json!({ "capacity": { "storage": "1Mi" }, "hostPath": directory }));
    let claim = merged(storage, json!({ "resources": { "requests": { "storage": "1Mi" } } }));
    let with_secret = pod_spec(json!({ "envFrom": [{ "secretRef": { "name": "settings" } }] }), json!({}));
    let job =
        json!({ "backoffLimit": 0, "template": { "metadata": { "labels": { "owner": "shop" } }, "spec": run_once() } });

    let objects = [
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "settings" } }),
        object("v1", "PersistentVolume", "fates", volume),
        object("v1", "PersistentVolumeClaim", "data", claim),
        machine(lab, "erp"),
        object("batch/v1", "Job", "migration", job),
        workload("Deployment", "files", files, json!({})),
        workload("StatefulSet", "ledger", claimed, json!({})),
        workload("Deployment", "api", with_secret, json!({})),
        workload("StatefulSet", "vault", plain_pod(), json!({ "updateStrategy": { "type": "OnDelete" } })),
        workload("StatefulSet", "db", plain_pod(), json!({ "replicas": 3, "podManagementPolicy": "Parallel" })),
    ];
    start_on_w1(lab, &objects, 9);
    kubectl(lab, "-n fates delete secret/settings pvc/data --wait=false");
    kubectl(lab, "-n fates set image statefulset/vault pod/db-0 main=docker.io/library/busybox:not-carried-in");
    kubectl(lab, "-n fates wait --for=condition=Ready=false pod/db-0 --timeout=120s");

    let refused = [
        "x fates/machine/erp on w1 would stay down: it is never restarted",
        "x fates/deployment/files on w1 loses data: it writes to /var/tmp/fates",
        "x fates/statefulset/ledger on w1 loses data: its claim data is deleted",
        "x fates/deployment/api on w1 would stay down: its new pods need secrets/settings",
        "x fates/statefulset/vault on w1 would stay down: the image docker.io/library/busybox:not-carried-in",
        "! fates/job/migration on w1 is awaited",
        "it has 2 of 3 pods ready, so no further one may leave",
    ];
    reboot(lab, "", "--dry-run", 5, &refused);
    kubectl(lab, "-n fates delete machine/erp deploy/files deploy/api sts/ledger sts/vault --cascade=foreground");
}

fn broken_set_and_job_stop_the_drain(lab: &Lab) {
    println!("-- a set with a broken member, and a Job without retries");
    // The successor of the broken member finds no node, so the member stays away.
    kubectl(lab, r#"-n fates patch sts/db -p '{"spec":{"updateStrategy":{"type":"OnDelete","rollingUpdate":null}}}'"#);
    kubectl(lab, r#"-n fates patch sts/db -p '{"spec":{"template":{"spec":{"schedulerName":"none"}}}}'"#);
    let kept = || {
        kubectl(lab, "-n fates get pods --field-selector metadata.name!=db-0 -o 'jsonpath={.items[*].metadata.uid}'")
    };
    let before = kept();

    let texts = ["w1 is not empty", "fates/statefulset/db needs 2 other ready pods, and has 1", "has not finished"];
    reboot(lab, "drain = { timeout_s = 15, finish_s = 15 }", "--yes", 1, &texts);
    assert_eq!(kept(), before);
    assert_eq!(kubectl(lab, "get node w1 -o 'jsonpath={.spec.unschedulable}'"), "");
    kubectl(lab, "-n fates delete sts/db job/migration --cascade=foreground");
}

fn unhealthy_storage_holds_the_turn(lab: &Lab) {
    println!("-- storage that is not healthy");
    apply(lab, &object("lab.example.org/v1", "Machine", "disks", json!({ "health": "degraded" })).to_string());
    let upgrade = "drain.unfinished = 'force'\n[[upgrade.conditions]]\nresource = 'machines.lab.example.org'\n\
                   field = 'spec.health'\nvalues = ['healthy']\ntimeout_s = 3";
    reboot(
        lab,
        upgrade,
        "--yes",
        5,
        &["w1 is not cordoned: spec.health of machines.lab.example.org/disks is degraded"],
    );
}

fn operators_builds_and_slow_starts_pass(lab: &Lab) {
    println!("-- operators, a build, slow starts, and a policy for names");
    let [gate_s, drain_s] = [60, 30].map(|seconds| patience(seconds).as_secs());
    let starts_after = |seconds: u64| {
        let probe =
            json!({ "exec": { "command": ["/bin/sleep", "0"] }, "initialDelaySeconds": seconds, "timeoutSeconds": 10 });
        json!({ "startupProbe": merged(probe, json!({ "periodSeconds": 2, "failureThreshold": 30 })) })
    };
    let slow = pod_spec(starts_after(gate_s + 15), json!({ "nodeSelector": { "kubernetes.io/hostname": "w1" } }));
    let script = json!({
        "command": ["/bin/sh", "-c", "until [ -e /host/build-done ]; do /bin/sleep 1; done"],
        "volumeMounts": [{ "name": "host", "mountPath": "/host", "readOnly": true }],
    });
    let build = json!({ "restartPolicy": "Never", "volumes": [{ "name": "host", "hostPath": { "path": "/run" } }] });

    let objects = [
        workload("StatefulSet", "slow", slow, json!({})),
        workload("Deployment", "java", pod_spec(starts_after(12), json!({})), json!({ "replicas": 4 })),
        budget("java", json!({ "maxUnavailable": 1 })),
        machine(lab, "manager"),
        budget("manager", json!({ "minAvailable": 1 })),
        object("v1", "Pod", "build", pod_spec(script, build)),
        workload("StatefulSet", "kafka", plain_pod(), json!({})),
        workload("StatefulSet", "model", plain_pod(), json!({ "replicas": 2 })),
        workload("Deployment", "one", plain_pod(), json!({})),
        budget("one", json!({ "minAvailable": 1 })),
    ];
    start_on_w1(lab, &objects, 11);

    let texts = [
        "fates/poddisruptionbudget/manager on w1 may block the drain",
        "fates/pod/build on w1 is awaited",
        "fates/statefulset/slow on w1 pauses",
        "and all are back; without a ready pod: fates/statefulset/slow for ",
    ];
    let upgrade = format!("gate_timeout_s = {gate_s}\ndrain.timeout_s = {drain_s}");
    concurrently(&[&|| operate(lab), &|| {
        let printed = reboot(lab, &upgrade, "--yes", 0, &texts);
        assert!(!printed.contains("fates/deployment/one for") && !printed.contains("the new pods of fates/"));
    }]);
    assert_eq!(kubectl(lab, "-n fates get pod build -o 'jsonpath={.status.phase}'"), "Succeeded");
}

/// What the operators and the build do some time after the cordon, which must stay until then.
fn operate(lab: &Lab) {
    let is_cordoned = format!("{KUBECTL} get node w1 -o 'jsonpath={{.spec.unschedulable}}' | grep true");
    lab.until("cp1", "the cordon of w1", 120, &is_cordoned);
    std::thread::sleep(Duration::from_secs(20));
    lab.must("cp1", &is_cordoned);

    let nodes = "-n fates get pod manager build kafka-0 slow-0 -o 'jsonpath={.items[*].spec.nodeName}'";
    assert_eq!(kubectl(lab, nodes), "w1 w1 w1 w1");
    kubectl(lab, "-n fates delete poddisruptionbudget/manager pod/kafka-0 --wait=false");
    lab.must("w1", "touch /run/build-done");
}
