//! Plans for a cluster that is created from a snapshot of etcd.

use std::collections::BTreeMap;

use crate::action::{self, Action};
use crate::backup::{BACKUP_FORMAT, BackupManifest, Snapshot};
use crate::cluster::state::Membership;
use crate::core::error::Result;
use crate::core::{Digest, PhaseId};
use crate::host::{Answer, Probe};
use crate::plan::planner_tests::{bare, bundle, inventory, member};
use crate::plan::*;

/// A cluster whose control planes are down. Its worker seems to be down too, because the API does not answer.
fn down() -> (crate::inventory::Inventory, crate::cluster::facts::Facts) {
    let inv = inventory(3, 1);
    let mut facts = bare(&inv);
    for (name, host) in &mut facts.hosts {
        member(host, name.starts_with("cp"));
        host.state.node = None;
    }
    (inv, facts)
}

#[test]
fn restore_runs_kubeadm_init_only_on_the_chosen_control_plane() -> Result<()> {
    let (inv, facts) = down();
    let later = without_control_planes(&inv, &facts);
    for node in inv.control_planes() {
        assert_eq!(later.membership(&inv, &node), Membership::Absent, "{}", node.name);
    }
    assert_eq!(later.hosts["w0"].state, facts.hosts["w0"].state, "a worker is not the restore's business");
    let all = assemble(&desired(&led_by(&inv, "cp1"), &bundle(), &later)?, &Observations::new());
    let init = of_host(all.clone(), "cp1", |p| p == PhaseId::Init);
    let ids: Vec<&str> = init.iter().map(|s| s.id.as_str()).collect();
    assert_eq!(ids, ["init/cp1/endpoint", "init/cp1/kubeadm", "init/cp1/joined"]);
    // There is no reset, which would remove the data and the CAs that init needs.
    assert!(!init.iter().any(|s| matches!(s.action, Action::ResetPartial(_) | Action::ResetHost(_))));
    let ignored = init.iter().find_map(|s| match &s.action {
        Action::KubeadmInit(action::KubeadmInit { node, ignore_preflight_errors, .. }) => {
            Some((node.as_str(), ignore_preflight_errors))
        }
        _ => None,
    });
    assert_eq!(ignored, Some(("cp1", &vec!["DirAvailable--var-lib-etcd".to_owned()])));
    // All dependencies are among these steps, so the engine can order them.
    assert!(init.iter().flat_map(|s| &s.needs).all(|need| ids.contains(&need.as_str())));
    let before = of_host(all, "cp1", |p| p < PhaseId::Init);
    assert!(!before.is_empty() && before.iter().all(|s| s.host == "cp1" && s.phase < PhaseId::Init));
    Ok(())
}

/// The chosen control plane keeps its data until the snapshot is proved and the others are cleared.
#[test]
fn restore_moves_old_data_of_the_chosen_control_plane_last() -> Result<()> {
    let (inv, facts) = down();
    let backup = BackupManifest {
        format_version: BACKUP_FORMAT,
        cluster: "t".into(),
        kubernetes: "1.36.2".into(),
        taken_at: "2026-01-01T00:00:00Z".into(),
        node: "cp0".into(),
        snapshot: Snapshot { digest: Digest::of(b"s"), size: 1, revision: 1, keys: 1 },
        files: Vec::new(),
    };
    let later = without_control_planes(&inv, &facts);
    let all = assemble(&desired(&led_by(&inv, "cp1"), &bundle(), &later)?, &Observations::new());
    let of = |wanted: fn(PhaseId) -> bool| of_host(all.clone(), "cp1", wanted);
    let chosen = &inv.control_planes()[1];
    let remaining = ["w0".to_owned()];
    let restore = Restore {
        inv: &inv,
        chosen,
        taken_at: &backup.taken_at,
        snapshot: Some(&backup.snapshot.digest),
        aside: "/old",
        bare: &[],
        remaining: &remaining,
        newer: &BTreeMap::new(),
        is_exact: false,
        bumps_revision: true,
    };
    let steps = restore_steps(&restore, of(|p| p < PhaseId::Init), of(|p| p == PhaseId::Init));
    assert_eq!(lint(&inv, &facts, &steps), []);
    let ids: Vec<&str> = steps.iter().map(|s| s.id.as_str()).skip_while(|id| !id.starts_with("restore/")).collect();
    let wanted = "restore/cp1/snapshot restore/cp0/begun restore/cp0/old-data restore/cp2/begun restore/cp2/old-data \
                  restore/cp1/begun restore/cp1/old-data restore/cp1/data \
                  init/cp1/endpoint init/cp1/kubeadm init/cp1/joined reconnect/cp1/lost-nodes reconnect/cp1/endpoint \
                  reconnect/w0/kubelet reconnect/w0/registered \
                  reconnect/cp1/older-pods reconnect/cp0/recovered reconnect/cp1/recovered \
                  reconnect/cp2/recovered reconnect/cp0/ended reconnect/cp2/ended reconnect/cp1/ended";
    assert_eq!(ids.join(" "), wanted);
    // Each of these needs the one before it, so none starts after a failure.
    let needs = |step: &Step, id: &str| step.needs.iter().any(|need| need == id);
    let last = steps.iter().skip_while(|s| !s.id.starts_with("restore/")).collect::<Vec<_>>();
    assert!(last.windows(2).all(|pair| needs(pair[1], &pair[0].id)));

    // kubeadm 1.34.3 refuses etcd 3.5.16, with which a cluster that was upgraded to that release runs.
    let mut apart = inv.clone();
    apart.etcd.hosts = vec!["cp1".into()];
    for (inv, is_ignored) in [(&inv, false), (&apart, true)] {
        let steps = restore_steps(&Restore { inv, ..restore }, Vec::new(), of(|p| p == PhaseId::Init));
        let ignores =
            |init: &action::KubeadmInit| init.ignore_preflight_errors.iter().any(|c| c == "ExternalEtcdVersion");
        assert_eq!(steps.iter().any(|s| matches!(&s.action, Action::KubeadmInit(init) if ignores(init))), is_ignored);
    }
    Ok(())
}

#[test]
fn probe_results_that_a_reset_invalidates_are_dropped() {
    let file = |path: &str| Probe::Content(path.into());
    let probes = [
        file("/etc/hosts"),
        file("/etc/kubernetes/admin.conf"),
        file("/etc/provision/joined"),
        file("/var/lib/kubelet/config.yaml"),
        Probe::Unit("kubelet.service".into()),
    ];
    let answers = Observations::from([("cp1".into(), probes.map(|probe| (probe, Answer::Absent)).into())]);
    let left = after_clearing(&answers);
    assert_eq!(left["cp1"].keys().collect::<Vec<_>>(), [&file("/etc/hosts")]);
}

#[test]
fn leading_control_plane_is_moved_to_the_front_of_the_inventory() {
    let inv = inventory(3, 1);
    let led = led_by(&inv, "cp2");
    let names = |inv: &crate::inventory::Inventory| inv.hosts.iter().map(|h| h.name.to_string()).collect::<Vec<_>>();
    assert_eq!(names(&led), ["cp2", "cp0", "cp1", "w0"]);
    assert_eq!(led_by(&led, "cp0").hosts.len(), inv.hosts.len());
    assert_eq!(names(&led_by(&inv, "cp0")), names(&inv));
}
