//! Properties and a golden plan of the planner.

use crate::action::{self, Action};
use crate::cluster::facts::NodeList;
use crate::core::PhaseId;
use crate::core::Reading;
use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::*;
use crate::bundle::{Addon, Artifact, ArtifactKind, BUNDLE_FORMAT, BlobRef, BundleManifest, Member, Verified};
use crate::cluster::facts::{Facts, HostFacts};
use crate::cluster::state::NodeState;
use crate::core::Digest;
use crate::core::error::Result;
use crate::host::{Answer, Probe};
use crate::inventory::{Arch, Inventory, RegistryMode, parse};

pub(super) fn artifact(kind: ArtifactKind, name: &str, member: Option<&str>) -> Artifact {
    let digest = Digest::of(name.as_bytes());
    let blob = BlobRef { digest: digest.clone(), size: 10, media_type: "t".into() };
    Artifact {
        kind,
        name: name.into(),
        version: "2.0.0".into(),
        arch: Some(Arch::Amd64),
        digest: digest.clone(),
        size: 10,
        source: String::new(),
        verified: Verified::LockOnly,
        manifest: digest.clone(),
        blobs: vec![blob],
        members: member
            .map(|m| Member { path: m.into(), digest: Digest::of(m.as_bytes()), size: 1, mode: 0o755 })
            .into_iter()
            .collect(),
    }
}

pub(super) fn bundle() -> BundleManifest {
    let binaries = ["kubeadm", "kubelet", "kubectl", "runc"].map(|n| artifact(ArtifactKind::Binary, n, None));
    let archives = [("containerd", "bin/containerd"), ("cni-plugins", "./bridge"), ("etcd", "e/etcdctl")]
        .map(|(n, m)| artifact(ArtifactKind::Archive, n, Some(m)));
    let images = [
        "registry.k8s.io/kube-apiserver:v1.36.2",
        "registry.k8s.io/kube-proxy:v1.36.2",
        "registry.k8s.io/etcd:3.6.8-0",
        "registry.k8s.io/pause:3.10.2",
        "docker.io/library/haproxy:3.2",
        "docker.io/library/busybox:1.36",
    ]
    .map(|n| artifact(ArtifactKind::Image, n, None));
    BundleManifest {
        format_version: BUNDLE_FORMAT,
        kubernetes: "1.36.2".into(),
        lock: Digest::of(b""),
        serial: 0,
        git: Vec::new(),
        chain: Vec::new(),
        artifacts: binaries.into_iter().chain(archives).chain(images).collect(),
        addons: Vec::new(),
    }
}

pub(super) fn inventory(control_planes: usize, workers: usize) -> Inventory {
    let mut text = String::from("[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"haproxy\"\n");
    for n in 0..control_planes {
        text += &format!("[[hosts]]\nname = \"cp{n}\"\naddress = \"10.0.0.{}\"\nrole = \"control-plane\"\n", n + 1);
    }
    for n in 0..workers {
        text += &format!(
            "[[hosts]]\nname = \"w{n}\"\naddress = \"10.0.1.{}\"\nrole = \"worker\"\nlabels = {{ a = \"b\" }}\n",
            n + 1
        );
    }
    match parse(&text) {
        Ok(loaded) => loaded.inventory,
        Err(all) => panic!("{all:?}"),
    }
}

pub(super) fn bare(inv: &Inventory) -> Facts {
    let host = || HostFacts {
        machine: "x86_64".into(),
        bridge_nf: true,
        modules: [("overlay", "present"), ("br_netfilter", "loadable")].map(|(k, v)| (k.into(), v.into())).into(),
        ..HostFacts::default()
    };
    Facts::without_cluster(inv.hosts.iter().map(|h| (h.name.to_string(), host())).collect())
}

/// Sets the state that the node-state probe returns on a member of cluster `t`.
pub(super) fn member(host: &mut HostFacts, control_plane: bool) {
    let manifests = ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"];
    host.state = NodeState {
        kubelet_conf: true,
        claim: Some("t".into()),
        joined: true,
        node: Some(true),
        control_plane_label: control_plane,
        manifests: if control_plane { manifests.map(String::from).into() } else { Vec::new() },
        ..NodeState::default()
    };
}

pub(super) fn steps(inv: &Inventory, facts: &Facts) -> Result<Vec<Step>> {
    Ok(assemble(&desired(inv, &bundle(), facts)?, &Observations::new()))
}

#[test]
fn new_cluster_is_planned_in_order() -> Result<()> {
    let inv = inventory(3, 2);
    let plan: String = steps(&inv, &bare(&inv))?
        .iter()
        .filter(|s| !matches!(s.phase, PhaseId::Distribute | PhaseId::Runtime | PhaseId::Prepare))
        .map(|s| format!("{}  <- {}\n", s.id, s.needs.join(", ")))
        .collect();
    insta::assert_snapshot!(plan);
    Ok(())
}

/// A release of etcd that does not fit is refused for a new cluster, and also when the version of Kubernetes does not
/// change.
#[test]
fn etcd_version_incompatible_with_kubeadm_or_existing_data_is_refused() -> Result<()> {
    let inv = inventory(3, 0);
    let with_etcd = |tag: &str| {
        let mut bundle = bundle();
        for image in bundle.artifacts.iter_mut().filter(|a| a.name.starts_with("registry.k8s.io/etcd")) {
            image.name = format!("registry.k8s.io/etcd:{tag}");
        }
        bundle
    };
    let refused = |tag: &str, facts: &Facts| desired(&inv, &with_etcd(tag), facts).err().map(|e| e.report());
    let said = refused("3.5.30-0", &bare(&inv)).unwrap_or_default();
    assert!(said.contains("kubeadm 1.36.2 starts etcd with flags that etcd 3.5.30 does not have"), "{said}");
    assert_eq!(refused("3.6.8-0", &bare(&inv)), None);
    let mut facts = running(&inv, "v1.36.2")?;
    for (tag, part) in
        [("3.6.8-0", None), ("3.6.11-0", None), ("3.5.21-0", Some("cannot be upgraded directly to 3.6.8"))]
    {
        for host in facts.hosts.values_mut() {
            host.upgrade.etcd = Some(tag.into());
        }
        let said = refused(if part.is_none() { "3.6.11-0" } else { "3.6.8-0" }, &facts);
        assert_eq!(said.is_some(), part.is_some(), "{tag}: {said:?}");
        assert!(part.is_none_or(|p| said.as_ref().is_some_and(|s| s.contains(p))), "{said:?}");
    }
    Ok(())
}

/// A complete cluster whose kubelets have this version.
fn running(inv: &Inventory, version: &str) -> Result<Facts> {
    let mut facts = bare(inv);
    for host in &inv.hosts {
        if let Some(found) = facts.hosts.get_mut(host.name.as_str()) {
            member(found, host.role.is_control_plane());
        }
    }
    let items: Vec<serde_json::Value> = inv
        .hosts
        .iter()
        .map(|h| {
            serde_json::json!({
                "metadata": {"name": h.name},
                "status": {"nodeInfo": {"kubeletVersion": version}, "conditions": [{"type": "Ready", "status": "True"}]},
            })
        })
        .collect();
    facts.nodes =
        Reading::Known(NodeList(crate::cluster::kubeadm::nodes(&serde_json::json!({ "items": items }).to_string())?));
    facts.api_host = inv.hosts.first().map(|h| h.name.to_string());
    facts.etcd = Reading::Known(Vec::new());
    Ok(facts)
}

#[test]
fn older_cluster_is_planned_as_a_rolling_upgrade() -> Result<()> {
    let mut inv = inventory(3, 3);
    inv.upgrade.max_unavailable = crate::inventory::Share::Count(2);
    let plan: String = steps(&inv, &running(&inv, "v1.35.4")?)?
        .iter()
        .filter(|s| s.phase >= PhaseId::Snapshot && s.phase < PhaseId::Init)
        .map(|s| format!("{} [{:?}]  <- {}\n", s.id, s.disruption, s.needs.join(", ")))
        .collect();
    insta::assert_snapshot!(plan);
    Ok(())
}

/// kubeadm does not accept `all` together with other names.
#[test]
fn ignoring_all_preflight_errors_passes_only_the_name_all_to_kubeadm() -> Result<()> {
    let mut inv = inventory(2, 0);
    inv.kubeadm.ignore_preflight_errors = ["SystemVerification", "All"].map(str::to_owned).into();
    inv.kubeadm.skip_phases = vec!["addon/coredns".into()];
    let init = of_host(steps(&inv, &bare(&inv))?, "cp0", |phase| phase == PhaseId::Init);
    let upgrade = steps(&inv, &running(&inv, "v1.35.4")?)?;
    let ignored: Vec<&Vec<String>> = init
        .iter()
        .chain(&upgrade)
        .filter_map(|s| match &s.action {
            Action::KubeadmInit(action::KubeadmInit { ignore_preflight_errors, .. })
            | Action::KubeadmUpgrade(action::KubeadmUpgrade { ignore_preflight_errors, .. }) => {
                Some(ignore_preflight_errors)
            }
            _ => None,
        })
        .collect();
    assert_eq!(ignored, [&["all".to_owned()]; 3]);
    Ok(())
}

#[test]
fn downgrade_and_skipped_minor_version_are_refused() -> Result<()> {
    let inv = inventory(1, 1);
    for version in ["v1.32.9", "v1.36.3", "v1.37.0"] {
        let refused = desired(&inv, &bundle(), &running(&inv, version)?).map_err(|e| e.kind());
        assert_eq!(refused.map(|_| ()), Err(crate::core::error::Kind::Refused), "{version}");
    }
    Ok(())
}

/// Without this check, kubeadm would stop after it was upgraded on the first control plane.
#[test]
fn coredns_that_kubeadm_cannot_migrate_is_refused_before_upgrade_starts() -> Result<()> {
    let inv = inventory(1, 1);
    let mut facts = running(&inv, "v1.35.4")?;
    let mut refused = |coredns: &str, configured: &str| {
        if let Some(host) = facts.hosts.get_mut("cp0") {
            host.upgrade.coredns = Some(coredns.into());
            host.upgrade.configured = Some(configured.into());
        }
        desired(&inv, &bundle(), &facts).err().map(|e| e.report())
    };
    assert_eq!(refused("v1.13.1", "v1.35.4"), None);
    assert!(refused("v1.13.1-site", "v1.35.4").is_some_and(|said| said.contains("CoreDNS 1.13.1-site")));
    // The first control plane is already upgraded.
    assert_eq!(refused("v1.13.1-site", "v1.36.2"), None);
    Ok(())
}

/// The order of the registry's hosts is that of `[registry] hosts`, not that of the inventory.
#[test]
fn plan_with_builtin_registry_passes_lint() -> Result<()> {
    let mut bundle = bundle();
    bundle.artifacts.push(artifact(ArtifactKind::Binary, "provision", None));
    for hosts in [&["w0", "w1"][..], &["w1", "w0"], &["w1"], &["w1", "cp1", "w0"]] {
        let mut inv = inventory(2, 3);
        inv.registry.mode = RegistryMode::Builtin;
        inv.registry.hosts = hosts.iter().map(|h| (*h).to_owned()).collect();
        let facts = bare(&inv);
        let steps = assemble(&desired(&inv, &bundle, &facts)?, &Observations::new());
        assert_eq!(lint(&inv, &facts, &steps), [], "{hosts:?}");
    }
    Ok(())
}

#[test]
fn only_hosts_of_builtin_registry_store_images_of_addons() -> Result<()> {
    let mut inv = inventory(1, 2);
    inv.registry.mode = RegistryMode::Builtin;
    inv.registry.hosts = ["w0", "w1"].map(str::to_owned).into();
    let chart = "docker.io/library/page:1";
    let mut bundle = bundle();
    bundle.artifacts.push(artifact(ArtifactKind::Binary, "provision", None));
    bundle.artifacts.push(artifact(ArtifactKind::Image, chart, None));
    bundle.addons.push(Addon {
        kind: ArtifactKind::Manifest,
        namespace: String::new(),
        name: "page".into(),
        version: String::new(),
        digest: Digest::of(b"page"),
        inputs: Digest::of(b""),
        images: vec![chart.into(), "docker.io/library/busybox:1.36".into()],
        apis: Vec::new(),
        needs: Vec::new(),
        named: Vec::new(),
    });
    let mut facts = bare(&inv);
    let plan = |facts: &Facts| {
        Ok::<_, crate::core::error::Error>(assemble(&desired(&inv, &bundle, facts)?, &Observations::new()))
    };
    let steps = plan(&facts)?;
    let at = |id: &str| position(&steps, id);
    // The image of the chart is not imported. Only the hosts of the registry have its blobs. The cluster's own images
    // are imported on all hosts.
    assert!(
        steps
            .iter()
            .all(|s| !matches!(&s.action, Action::ImportImage(action::ImportImage { name, .. }) if name == chart))
    );
    assert!(at("images/cp0/docker.io/library/busybox:1.36").is_some());
    let blob = |host: &str| at(&format!("distribute/{host}/{}", Digest::of(chart.as_bytes()).short()));
    assert!(blob("cp0").is_none() && blob("w0").is_some() && blob("w1").is_some());
    assert!(at("runtime/cp0/provision").is_none() && at("runtime/w1/provision").is_some());
    // The first host creates the CA, the second waits for it, and all hosts trust it after both have it.
    assert!(reaches(&steps, "registry/w1/identity", "registry/w0/identity"));
    for host in ["cp0", "w0", "w1"] {
        let trust = format!("registry/{host}/trust");
        assert!(reaches(&steps, &trust, "registry/w0/identity") && reaches(&steps, &trust, "registry/w1/identity"));
    }
    // The content that the registry serves can be read as a bundle that has only images.
    let served = steps.iter().find_map(|s| match &s.action {
        Action::WriteFile(action::WriteFile { path, content, .. }) if s.id == "registry/w0/content" => {
            Some((path, content))
        }
        _ => None,
    });
    let Some((path, content)) = served else { panic!("nothing is served") };
    let served = BundleManifest::from_json(content, path)?;
    assert!(served.artifacts.iter().all(|a| a.kind == ArtifactKind::Image) && served.artifacts.len() == 7);
    // The digest of an existing CA is part of the plan.
    let known = Digest::of(b"ca");
    if let Some(host) = facts.hosts.get_mut("w1") {
        host.registry_ca = Some(known.clone());
    }
    let trusts = plan(&facts)?.into_iter().filter_map(|s| match s.action {
        Action::RegistryTrust(action::RegistryTrust { ca, .. }) => Some(ca),
        _ => None,
    });
    assert_eq!(trusts.collect::<Vec<_>>(), vec![Some(known); 3]);
    Ok(())
}

pub(super) fn position(steps: &[Step], id: &str) -> Option<usize> {
    steps.iter().position(|s| s.id == id)
}

proptest! {
    #[test]
    fn every_step_follows_its_dependencies(
        planes in 1usize..6, workers in 0usize..8, joined in proptest::collection::vec(any::<bool>(), 14),
    ) {
        let inv = inventory(planes, workers);
        let mut facts = bare(&inv);
        for (n, host) in inv.hosts.iter().enumerate() {
            if let (true, Some(found)) = (joined[n], facts.hosts.get_mut(host.name.as_str())) {
                member(found, host.role.is_control_plane());
            }
        }
        let steps = steps(&inv, &facts).map_err(|e| TestCaseError::fail(e.report()))?;
        let mut seen: BTreeSet<&str> = BTreeSet::new();
        for step in &steps {
            for need in &step.needs {
                prop_assert!(seen.contains(need.as_str()), "{} needs {need}, which does not stand before it", step.id);
            }
            prop_assert!(seen.insert(&step.id), "{} stands twice", step.id);
        }
        // The engine accepts the steps.
        prop_assert!(crate::engine::Schedule::new(&steps, 4).is_ok());
        // Exactly one init, and only when no control plane is a member.
        let inits = steps.iter().filter(|s| matches!(s.action, Action::KubeadmInit(_))).count();
        let any_plane = joined[..planes].iter().any(|j| *j);
        // The list also has the actions of members, because without answers no action counts as satisfied.
        prop_assert_eq!(inits, usize::from(!any_plane));
        // Control planes join one after the other: each one waits until the previous one has recorded its join.
        let mut joins: Vec<&Step> = steps.iter().filter(|s| matches!(s.action, Action::KubeadmJoin(action::KubeadmJoin { control_plane: true, .. }))).collect();
        joins.sort_by_key(|s| position(&steps, &s.id));
        for pair in joins.windows(2) {
            let mark = format!("join-control-plane/{}/joined", pair[0].host);
            prop_assert!(reaches(&steps, &pair[1].id, &mark), "{} does not wait for {mark}", pair[1].id);
        }
        // No host runs kubeadm before it has its images, and in a running cluster not before all hosts have theirs.
        let images: Vec<&Step> = steps.iter().filter(|s| s.phase == PhaseId::Images).collect();
        for kubeadm in steps.iter().filter(|s| matches!(s.action, Action::KubeadmInit(_) | Action::KubeadmJoin(_))) {
            let before = needed(&steps, &kubeadm.id);
            for image in images.iter().filter(|image| any_plane || image.host == kubeadm.host) {
                prop_assert!(before.contains(image.id.as_str()), "{} does not wait for {}", kubeadm.id, image.id);
            }
        }
    }

    #[test]
    fn pod_subnet_is_unique_and_kept_when_another_host_is_removed(
        hosts in 1usize..30, kept in proptest::collection::vec(proptest::option::of(0u8..60), 30), removed in 0usize..30,
    ) {
        let mut inv = inventory(1, hosts);
        let mut facts = bare(&inv);
        for (n, host) in inv.hosts.iter().enumerate() {
            if let (Some(third), Some(found)) = (kept[n % 30], facts.hosts.get_mut(host.name.as_str())) {
                found.pod_cidrs = vec![format!("10.244.{third}.0/24")];
            }
        }
        let first = allot(&inv, &facts).map_err(|e| TestCaseError::fail(e.report()))?;
        let all: BTreeSet<_> = first.values().flatten().collect();
        prop_assert_eq!(all.len(), inv.hosts.len());
        // Hosts keep their subnets when another host is removed.
        for (name, cidrs) in &first {
            if let Some(found) = facts.hosts.get_mut(name) {
                found.pod_cidrs = cidrs.iter().map(ToString::to_string).collect();
            }
        }
        let gone = removed % inv.hosts.len();
        inv.hosts.remove(gone);
        inv.hosts.reverse();
        let second: BTreeMap<_, _> = allot(&inv, &facts).map_err(|e| TestCaseError::fail(e.report()))?;
        for (name, cidrs) in &second {
            prop_assert_eq!(Some(cidrs), first.get(name));
        }
    }
}

/// The subnet comes from a file on the node. With the subnet of another node in it, the node would get the traffic to
/// that node's pods.
#[test]
fn pod_subnet_used_by_two_nodes_is_refused() -> Result<()> {
    let inv = inventory(1, 2);
    let mut facts = running(&inv, "v1.36.2")?;
    for (host, cidr) in [("cp0", "10.244.0.0/24"), ("w0", "10.244.1.7/24"), ("w1", "10.244.1.0/24")] {
        if let Some(found) = facts.hosts.get_mut(host) {
            found.pod_cidrs = vec![cidr.into()];
        }
    }
    let error = allot(&inv, &facts).err().map(|e| (e.kind(), e.report()));
    let (kind, said) = error.unwrap_or_else(|| panic!("w0 took the subnet of w1"));
    assert_eq!(kind, crate::core::error::Kind::Refused);
    for part in ["w0 and w1 ", "10.244.1.0/24", "/etc/cni/net.d/10-provision.conflist", "node remove"] {
        assert!(said.contains(part), "{part}: {said}");
    }
    // A host without a node object has no pods. It gets another subnet, wherever the inventory lists it.
    let Reading::Known(nodes) = &mut facts.nodes else { panic!("the nodes are unknown") };
    nodes.0.retain(|o| o.name != "w0");
    let found = allot(&inv, &facts)?;
    let of = |host: &str| found[host].iter().map(ToString::to_string).collect::<Vec<_>>();
    assert_eq!((of("w0"), of("w1")), (vec!["10.244.2.0/24".to_owned()], vec!["10.244.1.0/24".to_owned()]));
    Ok(())
}

/// Whether the step `from` depends on the step `to`, directly or through other steps.
pub(super) fn reaches(steps: &[Step], from: &str, to: &str) -> bool {
    needed(steps, from).contains(to)
}

/// The step `from` and all steps that it depends on, directly or through other steps.
pub(super) fn needed<'a>(steps: &'a [Step], from: &'a str) -> BTreeSet<&'a str> {
    let by_id: BTreeMap<&str, &Step> = steps.iter().map(|s| (s.id.as_str(), s)).collect();
    let (mut open, mut seen) = (vec![from], BTreeSet::new());
    while let Some(id) = open.pop() {
        if let (true, Some(step)) = (seen.insert(id), by_id.get(id)) {
            open.extend(step.needs.iter().map(|need| need.as_str()));
        }
    }
    seen
}

#[test]
fn host_with_all_files_in_place_has_no_file_steps() -> Result<()> {
    // Each answer is created from the action itself, as if the action had succeeded.
    let inv = inventory(1, 0);
    let mut facts = bare(&inv);
    if let Some(host) = facts.hosts.get_mut("cp0") {
        member(host, true);
    }
    let wanted = desired(&inv, &bundle(), &facts)?;
    let file = |content: &str, mode: u32| {
        Answer::File(crate::host::FileState {
            kind: crate::host::FileKind::File,
            mode,
            uid: 0,
            gid: 0,
            size: content.len() as u64,
            mtime_us: 1,
            digest: Some(Digest::of(content.as_bytes())),
            content: Some(content.into()),
            target: None,
        })
    };
    let mut seen: BTreeMap<Probe, Answer> = BTreeMap::new();
    for d in &wanted {
        if let Action::WriteFile(action::WriteFile { path, content, mode }) = &d.action {
            seen.insert(Probe::Content(path.clone()), file(content, *mode));
        }
    }
    let left: Vec<String> = assemble(&wanted, &[("cp0".to_owned(), seen)].into())
        .into_iter()
        .filter(|s| matches!(s.action, Action::WriteFile(_)))
        .map(|s| s.id.to_string())
        .collect();
    assert_eq!(left, Vec::<String>::new());
    Ok(())
}
