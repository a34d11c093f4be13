//! How the static pods of a control plane end, and that their rollback never starts an older etcd on data that a newer one
//! may have changed.

use provision::host::Script;

use super::scratch_host::{on_scratch_host, text};

/// `change VERSION` gives a control plane with etcd 3.5.21 this version, and the API server another one. `back` rolls
/// that back. `$starts` is what the new etcd does.
const CONTROL_PLANE: &str = r##"
manifests=/etc/kubernetes/manifests kept=/var/lib/provision/settings
program() { write "/usr/local/bin/$1" "#!/bin/sh
$2"; chmod +x "/usr/local/bin/$1"; }
program kubeadm 'for config; do :; done
case $* in
*etcd*) printf "    - --data-dir=/var/lib/etcd\n    image: r:5000/etcd:%s\n" "$(cat "$config")" >/etc/kubernetes/manifests/etcd.yaml ;;
*) echo new >/etc/kubernetes/manifests/kube-apiserver.yaml ;;
esac'
program ctr 'case $* in
*"containers ls"*) cat /run/id ;;
*"tasks ls"*) [ -e /run/ended ] || echo "$(cat /run/id) 1 RUNNING" ;;
*"tasks kill"*) : >/run/ended ;;
esac'
program systemctl '[ "$1" = start ] && [ -e /run/ended ] || exit 0
echo $$ >/run/id; rm /run/ended; sleep 0.1; [ -z "${starts:-}" ] || sh -c "$starts"'
write /run/id 1; write /var/lib/etcd/member/snap/db; write /etc/kubernetes/kubelet.conf
write $manifests/kube-apiserver.yaml old
write /run/config 3.5.21-0; kubeadm etcd /run/config
change() { write /run/config "$1"; run "$CHANGE" /run/config no 'etcd kube-apiserver' $kept upgrade; }
back() { run "$BACK" $kept/before; sed -n 's/.*etcd://p' $manifests/etcd.yaml; cat $manifests/kube-apiserver.yaml; }
"##;

fn on_control_plane(test: &str) -> String {
    let scripts = [Script::ControlPlaneSettings, Script::SettingsBack, Script::Systemctl, Script::StaticPodRecreate];
    let [change, back, systemctl, recreate] = scripts.map(text);
    let scripts = [("CHANGE", &*change), ("BACK", &back), ("SYSTEMCTL", &systemctl), ("RECREATE", &recreate)];
    on_scratch_host(&scripts, &format!("{CONTROL_PLANE}{test}"))
}

/// A containerd with a container for each component, which lists those that it kills in /run/killed.
const RECORDS_KILLS: &str = r##"
program ctr 'for last; do :; done
case $* in
*"containers ls"*) name=${last#*==}; echo "${name%%,*}-$(cat /run/id)" ;;
*"tasks ls"*) for c in etcd kube-apiserver kube-controller-manager kube-scheduler; do
    grep -qsx "$c-$(cat /run/id)" /run/killed || echo "$c-$(cat /run/id) 1 RUNNING"; done ;;
*"tasks kill"*) echo "$last" >>/run/killed ;;
esac'
"##;

const WRITES: &str = "export starts='echo migrated >/var/lib/etcd/member/snap/db'";

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn newer_etcd_that_has_written_its_data_stays() {
    let stays = "etcd stays\n3.6.4-0\nold\n";
    assert_eq!(on_control_plane(&format!("{WRITES}; change 3.6.4-0; back")), stays);
    // A second attempt proves nothing about the first one.
    assert_eq!(on_control_plane(&format!("{WRITES}; change 3.6.4-0; unset starts; change 3.6.4-0; back")), stays);
    assert_eq!(on_control_plane("change 3.6.4-0; rm -f $kept/before/etcd.stopped; back"), stays);
    assert_eq!(on_control_plane("change 3.6.4-0; mv /var/lib/etcd /var/lib/other; back 2>/dev/null"), stays);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn etcd_is_rolled_back_within_its_minor_version_and_when_the_newer_one_wrote_nothing() {
    for prepare in ["", "minimal_busybox; "] {
        assert_eq!(on_control_plane(&format!("{prepare}{WRITES}; change 3.5.24-0; back")), "3.5.21-0\nold\n");
        assert_eq!(on_control_plane(&format!("{prepare}change 3.6.4-0; back")), "3.5.21-0\nold\n");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn container_does_not_count_as_ended_when_containerd_does_not_answer() {
    for unanswered in ["containers ls", "tasks ls"] {
        let said = on_control_plane(&format!(
            r#"change 3.6.4-0; program ctr 'case $* in *"{unanswered}"*) exit 1 ;; esac; echo 1'
            run "$BACK" $kept/before 2>&1 || sed -n 's/.*etcd://p' $manifests/etcd.yaml"#
        ));
        assert_eq!(said, "containerd does not say whether a container of etcd runs\n3.6.4-0\n");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn drop_in_that_the_previous_containerd_would_refuse_is_set_aside() {
    let test = r##"
program() { write "/usr/local/bin/$1" "#!/bin/sh
$2"; chmod +x "/usr/local/bin/$1"; }
program systemctl :; program ctr 'echo "io.containerd.grpc.v1 cri linux/amd64 ok"'
write /run/kept/config.toml 'version = 3'; write /etc/containerd/config.toml 'version = 4'
write /etc/containerd/conf.d/gpu.toml 'version = 4'; write /etc/containerd/conf.d/site.toml 'version = 3'
run "$SETTINGS" back /run/kept 2>/dev/null; ls /etc/containerd/conf.d; cat /etc/containerd/config.toml
"##;
    let said = on_scratch_host(&[("SETTINGS", &text(Script::RuntimeSettings))], test);
    assert_eq!(said, "gpu.toml.newer\nsite.toml\nversion = 3\n");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn controllers_restart_with_their_api_server_in_a_change_and_in_its_rollback() {
    let test = r##"
program systemctl '[ "$1" != start ] || echo $(($(cat /run/id) + 1)) >/run/id'
run "$CHANGE" /run/config no kube-apiserver $kept ''; run "$BACK" $kept/before; sed 's/-[0-9]*$//' /run/killed
"##;
    assert_eq!(
        on_control_plane(&format!("{RECORDS_KILLS}{test}")),
        "kube-controller-manager\nkube-scheduler\nkube-apiserver\n".repeat(2)
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn static_pods_end_in_order_only_before_a_kubelet_of_another_minor_version() {
    let test = format!(
        r##"{RECORDS_KILLS}
program kubelet 'echo "Kubernetes $(cat /run/version)"'
program systemctl '[ "$1" != show ] || echo ../run/kubelet'
write /run/kubelet/exe '#!/bin/sh
echo Kubernetes v1.33.4'; chmod +x /run/kubelet/exe
for version in v1.33.9 v1.34.3; do
    write /run/version $version; : >/run/killed; run "$SYSTEMCTL" kubelet.service yes run; echo $version; sed 's/-[0-9]*$//' /run/killed
done
"##
    );
    let ended = "kube-controller-manager\nkube-scheduler\nkube-apiserver\netcd\n";
    assert_eq!(on_control_plane(&test), format!("v1.33.9\nv1.34.3\n{ended}"));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn etcd_that_serves_is_created_again_while_the_kubelet_and_the_api_server_are_stopped() {
    let test = r##"
program kubectl :
program systemctl 'echo "$*" >>/run/killed; [ "$1" != start ] || echo 2 >/run/id'
write $manifests/etcd.yaml metadata:
(sleep 3; echo 2 >/run/id) >/dev/null &
run "$RECREATE" etcd; wait; sed 's/-[0-9]*$//' /run/killed | uniq
"##;
    let ended = "kube-controller-manager\nkube-scheduler\nkube-apiserver\netcd\n";
    assert_eq!(on_control_plane(&format!("{RECORDS_KILLS}{test}")), format!("stop kubelet\n{ended}start kubelet\n"));
}
