//! What a cluster does although its inventory does not ask for it.

use super::harness::{Lab, stderr, stdout};
use super::{chart, release};

const TIMER: &str = "provision-renew-certificates";
const ACCESS: &str = "[[security.access]]\ngroup = \"shop\"\nrole = \"developer\"\nnamespaces = [\"shop\"]\n\
                      [[security.access]]\ngroup = \"ops\"\nrole = \"cluster-admin\"\n";

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn certificates_are_renewed_and_access_is_revoked() {
    let upstream = chart::Upstream::start();
    let lab = &Lab::prepare_with("defaults", 1, 1, Some(&upstream.inventory_and(ACCESS)));
    drop(upstream);

    assert_plan_has(lab, &lab.inventory(), &["creates RoleBinding shop/provision:shop:edit"]);
    lab.applied();

    timer_renews_only_near_the_end(lab);
    lab.settled();
    removed_access_is_revoked(lab);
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
