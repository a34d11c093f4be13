//! Single parts of a plan: addons, restarts and scheduled backups.

use super::planner_tests::{artifact, bare, bundle, inventory, member, position, reaches, steps};
use super::*;
use crate::action::{self, Action, Disruption};
use crate::bundle::{Addon, ArtifactKind, BundleManifest};
use crate::cluster::facts::Facts;
use crate::core::error::Result;
use crate::core::{Digest, PhaseId};
use crate::host::{Answer, FileKind, FileState, Probe, UnitState};
use crate::inventory::{Inventory, parse};

/// An inventory with two charts and a manifest, and a bundle that contains them.
fn with_addons() -> (Inventory, BundleManifest) {
    let (mut inv, mut bundle) = (inventory(1, 1), bundle());
    let text = "
[[manifests]]
name = \"limits\"
path = \"limits.yaml\"
[[charts]]
name = \"zero\"
namespace = \"shop\"
source = { path = \"charts/zero\" }
values = { greeting = \"hunter2\" }
[[charts]]
name = \"alpha\"
source = { path = \"charts/zero\" }
timeout_s = 60
atomic = false
skip_schema_validation = true
";
    #[derive(serde::Deserialize)]
    struct Part {
        charts: Vec<crate::inventory::Chart>,
        manifests: Vec<crate::inventory::RawManifest>,
    }
    let part: Part = toml::from_str(text).unwrap_or_else(|e| panic!("{e}"));
    (inv.charts, inv.manifests) = (part.charts, part.manifests);
    bundle.artifacts.push(artifact(ArtifactKind::Archive, "helm", Some("linux-amd64/helm")));
    let addon = |kind, namespace: &str, name: &str, from: &str| Addon {
        kind,
        namespace: namespace.into(),
        name: name.into(),
        version: "0.1.0".into(),
        digest: Digest::of(from.as_bytes()),
        inputs: Digest::of(b""),
        images: Vec::new(),
        apis: Vec::new(),
        needs: Vec::new(),
        named: Vec::new(),
    };
    bundle.addons = vec![
        addon(ArtifactKind::Chart, "default", "alpha", "zero"),
        addon(ArtifactKind::Chart, "shop", "zero", "zero"),
        addon(ArtifactKind::Manifest, "", "limits", "limits"),
    ];
    (inv, bundle)
}

#[test]
fn addon_steps_follow_inventory_order_and_contain_no_chart_values() -> Result<()> {
    let (inv, bundle) = with_addons();
    let steps = assemble(&desired(&inv, &bundle, &bare(&inv))?, &Observations::new());
    assert!(!serde_json::to_string(&steps).unwrap_or_default().contains("hunter2"));
    let skipping =
        steps.iter().filter(|s| matches!(s.action, Action::HelmRelease(action::HelmRelease { skip_schema: true, .. })));
    let skipping: Vec<&str> = skipping.map(|s| s.id.as_str()).collect();
    assert_eq!(skipping, ["addons/cp0/release-default.alpha"]);
    let plan: String = steps
        .iter()
        .filter(|s| matches!(s.phase, PhaseId::Label | PhaseId::Addons | PhaseId::Verify) || s.id.ends_with("/helm"))
        .map(|s| format!("{}  {}  <- {}\n", s.id, s.title(), s.needs.join(", ")))
        .collect();
    insta::assert_snapshot!(plan);
    Ok(())
}

#[test]
fn bundle_without_addon_of_inventory_is_refused() {
    let (inv, bundle) = with_addons();
    for at in 0..3 {
        let mut less = bundle.clone();
        less.addons.remove(at);
        let error = desired(&inv, &less, &bare(&inv)).err().map(|e| e.kind());
        assert_eq!(error, Some(crate::core::error::Kind::Invalid));
    }
}

#[test]
fn pods_that_watch_the_api_are_restarted_when_etcd_grows_without_learners() -> Result<()> {
    let id = "verify/cp0/watches";
    let planned = |planes: usize, version: &str, members: usize| {
        let mut inv = inventory(planes, 1);
        inv.cluster.version = version.into();
        let mut facts = bare(&inv);
        for host in inv.hosts.iter().take(members) {
            if let Some(found) = facts.hosts.get_mut(host.name.as_str()) {
                member(found, true);
            }
        }
        steps(&inv, &facts)
    };
    let grown = planned(3, "1.28.4", 0)?;
    assert!(reaches(&grown, id, "join-control-plane/cp2/joined") && reaches(&grown, "verify/cp0/pod-network", id));
    assert!(position(&planned(3, "1.28.4", 1)?, id).is_some(), "from one to three");
    assert!(position(&planned(3, "1.29.0", 0)?, id).is_none(), "etcd grows by learners");
    assert!(position(&planned(3, "1.28.4", 2)?, id).is_none(), "two keep their leader");
    assert!(position(&planned(1, "1.28.4", 0)?, id).is_none(), "nothing grows");
    Ok(())
}

#[test]
fn unit_is_restarted_in_the_same_run_that_changes_its_files() {
    let path = "/etc/x.conf".to_owned();
    let desired = |content: &str| {
        let one = |what: &str, action: Action| Desired {
            id: StepId::new(PhaseId::Runtime, "a", what),
            phase: PhaseId::Runtime,
            host: "a".into(),
            action,
            reason: String::new(),
            disruption: Disruption::Quiet,
            after: Vec::new(),
            when: When::Drift,
        };
        let unit = Action::Unit(action::Unit {
            name: "x.service".into(),
            enabled: true,
            active: Some(true),
            started_after: vec![path.clone()],
        });
        let file = Action::WriteFile(action::WriteFile { path: path.clone(), content: content.into(), mode: 0o644 });
        vec![one("file", file), one("service", unit)]
    };
    let file = Answer::File(FileState {
        kind: FileKind::File,
        mode: 0o644,
        uid: 0,
        gid: 0,
        size: 3,
        mtime_us: 1,
        digest: Some(Digest::of(b"old")),
        content: None,
        target: None,
    });
    let unit = Answer::Unit(UnitState {
        active: "active".into(),
        enabled: "enabled".into(),
        needs_reload: false,
        started_us: 2,
    });
    let answers = [
        (Probe::Content(path.clone()), file.clone()),
        (Probe::File(path.clone()), file),
        (Probe::Unit("x.service".into()), unit),
    ];
    let seen: Observations = [("a".to_owned(), answers.into())].into();
    let ids = |desired: &[Desired]| assemble(desired, &seen).into_iter().map(|s| s.id).collect::<Vec<_>>();
    assert_eq!(ids(&desired("old")), Vec::<String>::new());
    assert_eq!(ids(&desired("new")), ["runtime/a/file", "runtime/a/service"]);
}

#[test]
fn backup_timer_is_installed_on_control_planes_and_removed_when_disabled() -> Result<()> {
    let mut inv = inventory(2, 1);
    inv.backup.schedule = Some("02:30".into());
    inv.backup.recipients = vec!["age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p".into()];
    let mut with = bundle();
    with.artifacts.push(artifact(ArtifactKind::Binary, "provision", None));
    with.artifacts.retain(|a| a.name != "etcd");
    with.artifacts.push(artifact(ArtifactKind::Archive, "etcd", Some("e/etcd")));
    let mut facts = bare(&inv);
    let plan = |inv: &Inventory, facts: &Facts| {
        Ok::<_, crate::core::error::Error>(assemble(&desired(inv, &with, facts)?, &Observations::new()))
    };
    let all = plan(&inv, &facts)?;
    for (host, phase) in [("cp0", "init"), ("cp1", "join-control-plane")] {
        assert!(position(&all, &format!("runtime/{host}/provision")).is_some());
        // The backups are scheduled after the join, and no other join waits for them.
        assert!(reaches(&all, &format!("{phase}/{host}/backup-schedule"), &format!("{phase}/{host}/joined")));
    }
    assert!(!reaches(&all, "join-control-plane/cp1/kubeadm", "init/cp0/backup-settings"));
    assert!(!all.iter().any(|s| s.host == "w0" && (s.id.contains("backup") || s.id.ends_with("/provision"))));
    // The settings of the unit are an inventory with only this host.
    let delivered = all.iter().find_map(|s| match &s.action {
        Action::WriteFile(action::WriteFile { content, .. }) if s.id == "join-control-plane/cp1/backup-settings" => {
            parse(content).ok()
        }
        _ => None,
    });
    let delivered = delivered.map(|l| l.inventory);
    let hosts = delivered.iter().flat_map(|i| &i.hosts).map(|h| (h.name.as_str(), h.address)).collect::<Vec<_>>();
    assert_eq!(hosts, [("cp1", "10.0.0.2".parse().unwrap_or(inv.hosts[0].address))]);
    assert_eq!(
        delivered.map(|i| (i.backup.recipients, i.backup.drill)),
        Some((inv.backup.recipients.clone(), Some(true)))
    );

    // Control planes that prove their backups have the program etcd.
    let with_etcd = |inv: &Inventory| {
        let all = plan(inv, &facts)?;
        let unpacks = |s: &&Step| match &s.action {
            Action::UnpackBlob(unpack) => unpack.members.iter().any(|m| m.path == "/usr/local/bin/etcd"),
            _ => false,
        };
        Ok::<_, crate::core::error::Error>(all.iter().filter(unpacks).map(|s| s.host.clone()).collect::<Vec<_>>())
    };
    assert_eq!(with_etcd(&inv)?, ["cp0", "cp1"]);
    inv.backup.drill = Some(false);
    assert_eq!(with_etcd(&inv)?, Vec::<String>::new());

    // Without a schedule, only a host that has the timer gets steps that remove it.
    inv.backup = crate::inventory::Backup::default();
    for host in facts.hosts.values_mut() {
        member(host, true);
    }
    if let Some(host) = facts.hosts.get_mut("cp1") {
        host.snapshot_timer = true;
    }
    let found: Vec<String> = desired(&inv, &with, &facts)?
        .into_iter()
        .map(|d| d.id.to_string())
        .filter(|id| id.contains("backup"))
        .collect();
    let ids = ["schedule", "settings", "service", "timer"].map(|what| format!("join-control-plane/cp1/backup-{what}"));
    assert_eq!(found, ids);
    Ok(())
}
