//! What a cluster does although its inventory does not ask for it.

use std::process::Command;

use serde_json::json;

use super::harness::{Lab, stderr, stdout};
use super::load::kubectl;
use super::network::change;
use super::{chart, release};

const ETCDCTL: &str = "cd /etc/kubernetes/pki/etcd && etcdctl --cacert ca.crt --cert server.crt --key server.key";
const TIMER: &str = "provision-renew-certificates";
const ACCESS: &str = "[[security.access]]\ngroup = \"shop\"\nrole = \"developer\"\nnamespaces = [\"shop\"]\n\
                      [[security.access]]\ngroup = \"ops\"\nrole = \"cluster-admin\"\n";

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn minimal_inventory_gives_a_cluster_that_looks_after_itself() {
    let upstream = chart::Upstream::start();
    let lab = &Lab::prepare_with("defaults", 1, 1, Some(&upstream.inventory_and(ACCESS)));
    drop(upstream);
    use_defaults(lab);

    assert_plan_has(lab, &lab.inventory(), &["creates RoleBinding shop/provision:shop:edit"]);
    let printed = lab.apply();
    assert!(
        stderr(&printed).contains("Keep a secret copy of the directory"),
        "{}{}",
        stdout(&printed),
        stderr(&printed)
    );
    is_protected(lab, &["cp1"]);

    deleted_objects_of_a_chart_return(lab);
    timer_renews_only_near_the_end(lab);
    lab.settled();
    removed_access_is_revoked(lab);
    first_backup_is_restored_from_another_machine(lab);
}

/// Removes what the inventory of a lab says about its profile and its encryption.
pub(super) fn use_defaults(lab: &Lab) {
    change(lab, |all| all["security"].as_table_mut().unwrap().retain(|key, _| key == "access"));
}

/// etcd has no Secret in plain text, and each control plane has an audit log and a backup that it has proved.
pub(super) fn is_protected(lab: &Lab, planes: &[&str]) {
    kubectl(lab, "create secret generic new --from-literal=word=visible");
    let values =
        format!("{ETCDCTL} get /registry/secrets/ --prefix -w fields | grep -a '^\"Value\"' | cut -c1-28 | sort -u");
    assert_eq!(lab.exec("cp1", &values).1.trim(), "\"Value\" : \"k8s:enc:secretbox");

    for node in planes {
        lab.must(
            node,
            "test -s /var/log/kubernetes/audit/audit.log && systemctl is-active provision-etcd-snapshot.timer",
        );
        lab.must(node, "ls /var/lib/provision-backups/*.age && grep -q proved /var/lib/provision/etcd-drill.json");
    }
    assert_eq!(lab.json("status", &["-i", &lab.inventory()], &[0])["missing"], json!([]));
}

fn deleted_objects_of_a_chart_return(lab: &Lab) {
    println!("-- objects of a chart are deleted");
    let status = || stdout(&lab.provision(&["status", "-i", &lab.inventory()]));
    kubectl(lab, "-n hello delete deployment/hello service/hello");
    kubectl(lab, "delete clusterrolebinding provision:ops:cluster-admin");
    assert!(status().contains("hello/hello is missing"), "{}", status());

    assert_plan_has(lab, &lab.inventory(), &["Deployment hello/hello is missing", "provision:ops:cluster-admin is"]);
    lab.applied();
    kubectl(lab, "-n hello rollout status deployment/hello --timeout 60s");
    assert!(chart::page(lab).contains("good morning") && status().contains("hello/hello: healthy"), "{}", status());
    assert_eq!(kubectl(lab, "-n hello get secrets -l owner=helm -o name").lines().count(), 1, "helm has run again");
}

fn first_backup_is_restored_from_another_machine(lab: &Lab) {
    println!("-- the first backup is restored");
    let backup = lab.copy_from("cp1", lab.exec("cp1", "ls /var/lib/provision-backups/*.age").1.trim());
    lab.destroy("cp1");
    lab.rebuild("cp1");

    let machine = tempfile::tempdir().unwrap();
    let at = |name: &str| machine.path().join(name).to_string_lossy().into_owned();
    std::fs::copy(lab.inventory(), at("inventory.toml")).unwrap();
    let restore = || {
        let args =
            ["etcd", "restore", &backup, "-i", &at("inventory.toml"), "-b", &lab.bundle(), "--confirm", lab.name()];
        lab.provision_env(&args, &[("PROVISION_STATE", &at("state"))])
    };
    assert!(stderr(&restore()).contains("defaults.keys"), "{}", stderr(&restore()));

    assert!(Command::new("cp").args(["-r", &lab.file("defaults.keys"), &at("")]).status().unwrap().success());
    let out = restore();
    assert!(out.status.success(), "{}{}", stdout(&out), stderr(&out));
    is_protected(lab, &["cp1"]);
    lab.settled();
}

fn assert_plan_has(lab: &Lab, inventory: &str, lines: &[&str]) {
    let out = lab.provision(&["plan", "-i", inventory, "-b", &lab.bundle()]);
    assert!(lines.iter().all(|line| stdout(&out).contains(line)), "{}{}", stdout(&out), stderr(&out));
}

fn timer_renews_only_near_the_end(lab: &Lab) {
    println!("-- the timer renews certificates");
    let files = || lab.exec("cp1", "cd /etc/kubernetes && sha256sum scheduler.conf pki/apiserver.crt").1;
    let scheduler = || lab.exec("cp1", "pgrep -x kube-scheduler").1;
    // The timer elapses now, and not at its time of the day.
    let elapse = format!(
        "d=/run/systemd/system/{TIMER}.timer.d; mkdir -p $d
         printf '[Timer]\\nOnActiveSec=1\\nAccuracySec=1\\nRandomizedDelaySec=0\\n' >$d/now.conf
         ended() {{ systemctl show -p ExecMainExitTimestampMonotonic --value {TIMER}.service; }}
         systemctl is-active {TIMER}.timer && systemctl daemon-reload && before=$(ended) && systemctl restart {TIMER}.timer &&
         for _ in $(seq 300); do [ \"$(ended)\" = \"$before\" ] || [ \"$(ended)\" = 0 ] || break; sleep 1; done &&
         [ \"$(ended)\" != \"$before\" ] && rm -r $d && systemctl daemon-reload && ! systemctl is-failed {TIMER}.service"
    );

    // kubeadm can set the lifetime from 1.31 on.
    let lifetimes = if release::minor(lab) < 31 { &[][..] } else { &[(125, false), (120, true)] };
    for (days, is_renewed) in lifetimes {
        let config = format!(
            "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\ncertificateValidityPeriod: {}h\n\
             kubernetesVersion: $(kubeadm version -o short)",
            days * 24
        );
        lab.must(
            "cp1",
            &format!(
                "echo \"{config}\" >/run/short.yaml && kubeadm certs renew scheduler.conf --config /run/short.yaml"
            ),
        );
        let before = (files(), scheduler());
        lab.must("cp1", &elapse);

        assert_eq!([files() != before.0, scheduler() != before.1], [*is_renewed; 2], "{days} days");
    }
    lab.must("cp1", "kubeadm certs check-expiration | grep -E '^scheduler.conf .* 364d '");
}

fn removed_access_is_revoked(lab: &Lab) {
    println!("-- access follows the inventory");
    let may = |group: &str, namespace: &str| {
        let kubectl = "kubectl --kubeconfig /etc/kubernetes/admin.conf";
        lab.exec("cp1", &format!("{kubectl} auth can-i get secrets -n {namespace} --as ann --as-group {group}"))
            .1
            .trim()
            .to_owned()
    };
    assert_eq!([may("shop", "shop"), may("shop", "kube-system"), may("ops", "kube-system")], ["yes", "no", "yes"]);

    let without = lab.edited("without.toml", |text| {
        let text = text.replace("namespaces = [\"shop\"]", "namespaces = []");
        text.replace("role = \"cluster-admin\"", "role = \"viewer\"")
    });
    let changes = [
        "DELETES RoleBinding shop/provision:shop:edit",
        "DELETES ClusterRoleBinding provision:ops:cluster-admin",
        "creates ClusterRoleBinding provision:ops:view",
    ];
    assert_plan_has(lab, &without, &changes);
    lab.done(&["apply", "-y", "-i", &without, "-b", &lab.bundle()]);

    assert_eq!([may("shop", "shop"), may("shop", "kube-system"), may("ops", "kube-system")], ["no"; 3]);
    assert_plan_has(lab, &without, &["No changes"]);
}
