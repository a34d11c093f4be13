//! The scripts that change the most state, killed at each of their commands. Actions, scripts and probes are real;
//! `kills/programs` imitates systemctl, ctr, etcdctl, kubeadm, kubectl and swapon.

mod node;
mod sweep;

use provision::action::{
    Action, ControlPlaneSettings, KeepVersion, KubeadmUpgrade, KubeletSettings, PlaceCertificates, ResetHost,
    ResetPartial, RuntimeSettings, TakeOverEtcd, WaitNodeVersion,
};
use provision::cluster::kubeadm::Placed;

use self::node::{Node, State, inventory};
use self::sweep::Sweep;

const VERSION: &str = "v1.36.2";

/// The files of a state below these paths.
fn below(state: &State, paths: &[&str]) -> State {
    state.clone().into_iter().filter(|(path, _)| paths.iter().any(|p| path.starts_with(p))).collect()
}

/// The record of a control plane whose etcd and scheduler have the argument `--v=VALUE`.
fn plane_record(names: &str, value: &str) -> String {
    format!(
        "{{certSans: [{names}], etcdTag: null, extraArgs: {{etcd: {{v: \"{value}\"}}, kube-apiserver: {{v: \"1\"}}, \
         kube-controller-manager: {{v: \"1\"}}, kube-scheduler: {{v: \"{value}\"}}}}}}"
    )
}

/// Changes two components, and removes a name from the certificate.
fn change_control_plane(sweep: &Sweep<'_>, value: &str, more: &str) -> (State, State) {
    let record = plane_record("old.example", "1");
    let node =
        Node::new(&format!("control_plane; write /var/lib/provision/settings/control-plane.yaml '{record}'\n{more}"));
    let action = ControlPlaneSettings {
        node: "cp1".into(),
        address: "192.0.2.1".into(),
        others: Default::default(),
        config: format!(
            "etcd --v={value}\nkube-apiserver --v=1\nkube-controller-manager --v=1\nkube-scheduler --v={value}\n"
        ),
        wanted: plane_record("", value),
        timeout_s: 0,
    };
    sweep.run(&node, &action)
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn control_plane_runs_with_new_settings_after_any_kill() {
    let (_, end) = change_control_plane(&Sweep::of("settings of a control plane"), "2", "");
    for (pod, text) in [("etcd", "--v=2"), ("kube-scheduler", "--v=2"), ("kube-apiserver", "key etcd --v=2")] {
        assert!(end[&format!("/run/node/pods/{pod}")].1.contains(text), "{pod}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn control_plane_with_broken_settings_is_rolled_back_after_any_kill() {
    let sweep = Sweep { rolls_back: true, ..Sweep::of("settings of a control plane, rolled back") };
    // A killed change of the kubelet leaves this file.
    let (start, end) = change_control_plane(&sweep, "broken", "files /var/lib/provision/settings/before/config.yaml");
    let paths = ["/etc/", "/run/node/", "/var/lib/provision/settings/before/"];
    assert_eq!(below(&end, &paths), below(&start, &paths));
}

/// Changes the arguments and the policy of the CPU manager, and lets the cluster sign the serving certificate.
fn change_kubelet(sweep: &Sweep<'_>, value: &str) -> (State, State) {
    let config = format!("cpuManagerPolicy: static\nserverTLSBootstrap: true\nproviderID: {value}");
    let node = Node::new(&format!(
        "worker; write /data/cluster '{config}'; cd /var/lib/kubelet
        files $PWD/cpu_manager_state $PWD/pki/kubelet.crt $PWD/pki/kubelet.key"
    ));
    let wanted = format!("{{args: {{v: {value}}}, config: {{{}}}}}", config.replace('\n', ", "));
    sweep.run(
        &node,
        &KubeletSettings { node: "cp1".into(), through: "cp1".into(), wanted, timeout_s: 0, units: Vec::new() },
    )
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn kubelet_runs_with_new_settings_after_any_kill() {
    // One of the two copies alone would roll back to a mix of two settings.
    let copied_or_removed_together = |now: &State| {
        let copy = |name: &str| now.contains_key(&format!("/var/lib/provision/settings/before/{name}"));
        copy("config.yaml") || !copy("kubeadm-flags.env")
    };
    let sweep = Sweep { invariant: &copied_or_removed_together, ..Sweep::of("settings of a kubelet") };
    let (_, end) = change_kubelet(&sweep, "new");
    let running = &end["/run/node/active/kubelet"].1;
    assert!(running.contains("providerID: new") && running.contains("--v=new"), "{running}");
    assert!(!end.contains_key("/var/lib/kubelet/cpu_manager_state"));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn kubelet_with_broken_settings_is_rolled_back_after_any_kill() {
    let sweep = Sweep { rolls_back: true, ..Sweep::of("settings of a kubelet, rolled back") };
    let (start, end) = change_kubelet(&sweep, "broken");
    let paths = ["/run/node/", "/var/lib/kubelet/config.yaml", "/var/lib/kubelet/kubeadm-flags.env"];
    assert_eq!(below(&end, &paths), below(&start, &paths));
}

/// Changes the settings of the kubelet together with its unit, and adds a drop-in.
fn adopt_kubelet(sweep: &Sweep<'_>, value: &str) -> (State, State) {
    let node = Node::new(&format!(
        "worker; write /data/cluster 'cpuManagerPolicy: static' '# {value}'; files /var/lib/kubelet/cpu_manager_state
        mkdir -p /etc/systemd/system/kubelet.service.d"
    ));
    let units = ["kubelet.service", "kubelet.service.d/10-kubeadm.conf"].map(|name| provision::action::WriteFile {
        path: format!("/etc/systemd/system/{name}"),
        content: format!("ours, {value}\n"),
        mode: 0o644,
    });
    let (wanted, units) = (format!("{{args: {{v: {value}}}, config: {{}}}}"), units.into());
    sweep.run(&node, &KubeletSettings { node: "cp1".into(), through: "cp1".into(), wanted, timeout_s: 0, units })
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn adopted_kubelet_gets_its_unit_and_keeps_its_checkpoints_after_any_kill() {
    let (_, end) = adopt_kubelet(&Sweep::of("adoption of a kubelet"), "new");
    assert!(end["/run/node/units"].1.contains("ours") && end["/run/node/active/kubelet"].1.contains("--v=new"));
    assert!(end.contains_key("/var/lib/kubelet/cpu_manager_state"));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn adopted_kubelet_that_does_not_start_gets_its_previous_unit_after_any_kill() {
    let sweep = Sweep { rolls_back: true, ..Sweep::of("adoption of a kubelet, rolled back") };
    let (start, end) = adopt_kubelet(&sweep, "broken");
    assert_eq!(below(&end, &["/run/node/", "/etc/"]), below(&start, &["/run/node/", "/etc/"]));
}

/// Moves the etcd member of Kubespray to a unit with this text.
fn take_over_etcd(sweep: Sweep<'_>, unit: &str) -> (State, State) {
    let node = Node::new(&format!(
        "worker; cd /etc/systemd/system; mkdir -p multi-user.target.wants /etc/provision/etcd
        files $PWD/etcd.service /var/lib/etcd/member/db /usr/local/bin/etcd; write $PWD/provision-etcd.service {unit}
        write /etc/etcd.env ETCD_NAME=etcd1 ETCD_DATA_DIR=/var/lib/etcd; systemctl enable --now etcd"
    ));
    // A unit that starts without the data would begin as an empty member.
    let only_the_unit_with_the_data_starts = |now: &State| {
        let units =
            [("etcd", "/var/lib/etcd/member/db"), ("provision-etcd", "/var/lib/private/provision-etcd/member/db")];
        let starts = |unit| ["enabled", "active"].iter().any(|is| now.contains_key(&format!("/run/node/{is}/{unit}")));
        units.iter().filter(|(_, data)| now.contains_key(*data)).count() == 1
            && units.iter().all(|(unit, data)| now.contains_key(*data) || !starts(unit))
    };
    // systemd forgets a unit that is neither enabled nor active, also without a reload.
    let (invariant, ignored) = (&only_the_unit_with_the_data_starts, &["/run/node/units"]);
    let unguarded = &["/var/lib/etcd/member/db"];
    Sweep { invariant, ignored, unguarded, ..sweep }.run(&node, &TakeOverEtcd { member: "etcd1".into(), timeout_s: 0 })
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn etcd_member_is_taken_over_with_its_data_after_any_kill() {
    let (_, end) = take_over_etcd(Sweep::of("takeover of an etcd member"), "ours");
    assert!(end["/run/node/active/provision-etcd"].1.starts_with("old /var/lib/etcd/member/db\nours"));
    assert!(!end.contains_key("/etc/systemd/system/etcd.service"));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn etcd_member_that_does_not_start_gets_its_previous_unit_after_any_kill() {
    let sweep = Sweep { rolls_back: true, ..Sweep::of("takeover of an etcd member, rolled back") };
    let (start, end) = take_over_etcd(sweep, "broken");
    let paths = ["/run/node/active/", "/run/node/enabled/", "/etc/", "/var/lib/etcd/", "/var/lib/private/"];
    assert_eq!(below(&end, &paths), below(&start, &paths));
}

fn change_runtime(sweep: Sweep<'_>, text: &str) -> (State, State) {
    let (config, unit) = (format!("{text} configuration\n"), format!("{text} unit\n"));
    let action = RuntimeSettings { node: "cp1".into(), through: "cp1".into(), config, unit, timeout_s: 0 };
    // The copy for the rollback has this name while it is removed. Nothing reads it, and the next change removes it.
    let sweep = Sweep { ignored: &["/var/lib/provision/settings/containerd-before.provision-"], ..sweep };
    sweep.run(&Node::new("worker"), &action)
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn containerd_runs_with_new_settings_after_any_kill() {
    let (_, end) = change_runtime(Sweep::of("settings of containerd"), "new");
    assert!(end["/run/node/active/containerd"].1.starts_with("new configuration"));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn containerd_with_which_the_node_is_not_ready_is_rolled_back_after_any_kill() {
    let sweep = Sweep { rolls_back: true, ..Sweep::of("settings of containerd, rolled back") };
    let (start, end) = change_runtime(sweep, "unready");
    assert_eq!(below(&end, &["/etc/", "/run/node/", "/var/"]), below(&start, &["/etc/", "/run/node/", "/var/"]));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn backup_for_a_rollback_is_complete_after_any_kill() {
    let keep = KeepVersion { version: VERSION.into(), runtime: false };
    let (_, end) = Sweep::of("backup before an upgrade").run(&Node::new("worker"), &keep);
    assert_eq!(end["/var/lib/provision/upgrade/before-v1.36.2"].1.lines().count(), 4);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn upgrade_is_rolled_back_after_any_kill() {
    let node = Node::new("worker");
    let keep = KeepVersion { version: VERSION.into(), runtime: true };
    node.execute(&keep, 0).unwrap();
    let before = node.state();
    node.sh("upgraded");
    let kubeadm = KubeadmUpgrade {
        version: VERSION.into(),
        first: false,
        control_plane: false,
        ignore_preflight_errors: Vec::new(),
        images: None,
        static_pods: None,
    };
    assert!(node.is_done(&kubeadm));
    // The next run keeps the backup, and runs kubeadm again.
    let upgrade_repeats = |_: &State| node.is_done(&keep) && !node.is_done(&kubeadm);
    let wait = WaitNodeVersion {
        node: "cp1".into(),
        version: VERSION.into(),
        through: "cp1".into(),
        timeout_s: 0,
        rollback: true,
    };
    let sweep = Sweep { rolls_back: true, invariant: &upgrade_repeats, ..Sweep::of("rollback of an upgrade") };
    assert_eq!(sweep.run(&node, &wait).1, before);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn certificates_are_placed_with_their_keys_after_any_kill() {
    let keys = provision::core::node_paths::NODE_KEYS;
    let node =
        Node::new(&format!("control_plane; for f in ca.crt a.crt a.key sa.key sa.pub; do files {keys}/$f; done"));
    let pki = |name: &str| format!("/etc/kubernetes/pki/{name}");
    let placed = vec![
        Placed::Certificate { name: "ca".into(), path: pki("ca.crt") },
        Placed::Pair { name: "a".into(), path: pki("apiserver") },
        Placed::Pair { name: "a".into(), path: pki("etcd/server") },
        Placed::ServiceAccounts { path: pki("sa") },
        Placed::Config {
            name: "a".into(),
            path: "/etc/kubernetes/admin.conf".into(),
            server: "https://192.0.2.1:6443".into(),
            user: "admin".into(),
            cluster: "t".into(),
            pair: None,
        },
    ];
    let (_, end) = Sweep::of("placing certificates").run(&node, &PlaceCertificates { placed });
    for part in ["crt", "key"] {
        assert_eq!(end[&pki(&format!("apiserver.{part}"))], end[&format!("{keys}/a.{part}")]);
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn failed_init_is_cleaned_up_and_its_data_is_kept_after_any_kill() {
    let node = Node::new("control_plane; files /var/lib/etcd/member/db");
    let kept = |now: &State| {
        let complete = |name: &str| now.iter().any(|(path, file)| path.ends_with(name) && file.1.starts_with("old "));
        complete("/member/db") && complete("/pki/ca.key")
    };
    let aside = ["/var/lib/provision/before-clear-"];
    let sweep = Sweep { ignored: &aside, invariant: &kept, ..Sweep::of("clean-up after a failed init") };
    let (_, end) = sweep.run(&node, &ResetPartial { node: "cp1".into(), control_plane: true, keeps: Vec::new() });
    assert!(kept(&below(&end, &aside)));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn failed_join_leaves_no_key_after_any_kill() {
    let node = Node::new("worker; files /etc/kubernetes/pki/sa.key /etc/provision/joined");
    let sweep = Sweep { ignored: &["/var/lib/provision/before-clear-"], ..Sweep::of("clean-up after a failed join") };
    let (_, end) = sweep.run(&node, &ResetPartial { node: "cp1".into(), control_plane: true, keeps: Vec::new() });
    assert_eq!(below(&end, &["/etc/kubernetes/", "/var/lib/kubelet/"]), State::new());
}

fn reset() -> ResetHost {
    let plan = provision::plan::reset_plan(&inventory(), &["cp1".into()], None);
    let Action::ResetHost(reset) = &plan.steps[0].action else { panic!("{plan:?}") };
    reset.clone()
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn reset_removes_only_our_files_after_any_kill() {
    let node = Node::new("worker; site");
    // The volume of the pod is unmounted, so its file disappears at this path.
    let sweep = Sweep { ignored: &["/var/lib/kubelet/pods/1/volume/"], ..Sweep::of("reset") };
    let (_, end) = sweep.run(&node, &reset());
    let left: Vec<&str> = end.keys().map(String::as_str).collect();
    let site = "/data/volume/file /etc/alternatives/awk /etc/cni/net.d/site.conf /etc/fstab /etc/hosts \
                /etc/systemd/system/site.service /run/node/swap /run/node/units /usr/local/bin/site";
    assert_eq!(left.join(" "), site);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn etcd_of_the_site_survives_a_reset_and_the_cleanup_of_a_failed_join() {
    let mut inv = inventory();
    inv.etcd.mode = provision::inventory::EtcdMode::External;
    inv.etcd.ca_file = Some("/etc/kubernetes/pki/etcd/ca.crt".into());
    inv.etcd.key_file = Some("/etc/provision/site/client.key".into());
    let plan = provision::plan::reset_plan(&inv, &["cp1".into()], None);
    let Action::ResetHost(reset) = &plan.steps[0].action else { panic!("{plan:?}") };
    let site = "/etc/kubernetes/pki/apiserver-etcd-client.key /etc/kubernetes/pki/etcd/ca.crt \
                /etc/provision/site/client.key /usr/local/bin/etcd /usr/local/bin/etcdctl /var/lib/etcd/member/db";
    let node = Node::new(&format!("worker; files {site}"));
    let partial = ResetPartial { node: "cp1".into(), control_plane: true, keeps: inv.etcd.site_paths(true) };
    for action in [&partial as &dyn provision::action::Spec, reset] {
        assert!(!node.is_done(action));
        node.execute(action, 0).unwrap();
        assert!(node.is_done(action));
    }
    let left = below(&node.state(), &["/etc/kubernetes/", "/etc/provision/", "/usr/", "/var/"]);
    assert_eq!(left.into_keys().collect::<Vec<_>>().join(" "), site);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn reset_stops_and_keeps_the_copy_when_a_file_of_the_site_cannot_be_restored() {
    let record = "/var/lib/provision/site/%data%motd";
    let node = Node::new(&format!(
        "worker; write /data/motd ours; write {record} 0:0 root '' false; write {record},before own
        mount --bind /data/motd /data/motd"
    ));
    let error = node.execute(&reset(), 0).unwrap_err().report();
    assert!(error.contains("failed to remove or restore /data/motd") && error.contains(",before"), "{error}");
    assert_eq!(node.state()[&format!("{record},before")].1, "own\n");
    // The command of the file fails, which does not stop a reset.
    node.sh("umount /data/motd");
    node.execute(&reset(), 0).unwrap();
    assert_eq!(node.state()["/data/motd"].1, "own\n");
    assert!(node.is_done(&reset()));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn reset_restores_the_containerd_of_the_site_after_any_kill() {
    let node = Node::new(
        "worker; rm -r /var/lib/kubelet /etc/kubernetes; d=/var/lib/provision-runtime
        files $d/containerd $d/active $d/enabled $d/files/etc/containerd/config.toml /var/lib/containerd/data",
    );
    // The file of provision is removed before that of the site is copied.
    let sweep = Sweep { unguarded: &["/etc/containerd/config.toml"], ..Sweep::of("reset beside another runtime") };
    let (_, end) = sweep.run(&node, &reset());
    assert!(end["/run/node/active/containerd"].1.contains("provision-runtime/files"));
    assert!(end.contains_key("/var/lib/containerd/data"));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn reset_beside_a_later_docker_leaves_no_key_after_any_kill() {
    let node = Node::new("files /etc/provision/cluster /etc/provision/pki/a.key /var/lib/docker/data /run/node/units");
    let (_, end) = Sweep::of("reset beside another runtime").run(&node, &reset());
    assert_eq!(below(&end, &["/etc/provision/", "/var/"]).into_keys().collect::<Vec<_>>(), ["/var/lib/docker/data"]);
}
