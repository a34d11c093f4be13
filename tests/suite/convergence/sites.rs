//! Plans for hosts, images and registries as sites have them.

use provision::action::Action;
use provision::bundle::{Addon, ArtifactKind, BundleManifest};
use provision::cluster::facts::{Facts, Finding, HostFacts, Severity, Site, gather, package_findings, preflight};
use provision::cluster::state::files::template::containerd_config;
use provision::core::error::Kind;
use provision::inventory::Inventory;
use provision::ops::Request;
use provision::plan::{Desired, desired, pulled_images};

use crate::support::operator::{Command, Operator};
use crate::support::world::{INVENTORY, apply_once, artifact, bundle, connect, fresh, plan_ids, read, undisturbed};

fn with(tables: &str) -> Inventory {
    read(&format!("{INVENTORY}{tables}\n"))
}

/// The facts of empty hosts, each changed by `change`.
async fn facts(inv: &Inventory, change: impl Fn(&mut HostFacts, String)) -> Facts {
    let mut facts = gather(inv, &connect(&fresh(inv, &bundle(inv)), inv).await.unwrap(), 5).await.unwrap();
    inv.hosts
        .iter()
        .for_each(|host| change(facts.hosts.get_mut(host.name.as_str()).unwrap(), host.address.to_string()));
    facts
}

fn of_check(findings: Vec<Finding>, check: &str) -> Vec<(Severity, String)> {
    findings
        .into_iter()
        .filter(|f| f.check.name() == check)
        .map(|f| (f.severity, format!("{} ({})", f.message, f.remedy)))
        .collect()
}

fn ids(steps: &[Desired], part: &str) -> Vec<String> {
    steps.iter().map(|step| step.id.to_string()).filter(|id| id.contains(part)).collect()
}

fn written(steps: &[Desired], id: &str) -> String {
    let Action::WriteFile(file) = &steps.iter().find(|step| step.id.as_str() == id).unwrap().action else {
        panic!("{id}")
    };
    file.content.clone()
}

#[tokio::test(start_paused = true)]
async fn pods_get_the_mtu_of_a_small_link_and_a_larger_one_is_refused() {
    for (link, wanted) in [(1400, Some("\"mtu\": 1400")), (1500, None), (9000, None)] {
        let site = |host: &mut HostFacts, own: String| {
            host.site = Site::read(&format!("site.address={own}/24 bond0\nsite.mtu=bond0 {link}\n"))
        };
        let (inv, facts) = (with(""), facts(&with(""), site).await);
        let conflist = written(&desired(&inv, &bundle(&inv), &facts).unwrap(), "cni/w1/conflist");
        assert_eq!(
            conflist.lines().map(|line| line.trim().trim_end_matches(',')).find(|line| line.contains("mtu")),
            wanted
        );
        let refusals = of_check(preflight(&with("[cni]\nmtu = 9000"), &facts), "mtu");
        assert_eq!(
            refusals.iter().filter(|(severity, _)| *severity == Severity::Error).count(),
            if link < 9000 { 5 } else { 0 }
        );
    }
}

#[tokio::test(start_paused = true)]
async fn router_advertisements_stay_accepted_and_an_mtu_too_small_for_ipv6_is_refused() {
    let text =
        INVENTORY.replace("\"10.244.0.0/16\"", "\"fd00:1::/56\"").replace("\"10.96.0.0/16\"", "\"fd00:2::/112\"");
    let text = text.replace("192.168.10.", "2001:db8::");
    let inv = read(&text);
    let facts =
        facts(&inv, |host, _| host.site = Site::read("site.advertised=bond0.100\nsite.advertised=../x\n")).await;
    let steps = desired(&inv, &bundle(&inv), &facts).unwrap();
    let wanted = ["bond0/100.accept_ra", "all.forwarding"].map(|key| format!("prepare/w1/sysctl-net.ipv6.conf.{key}"));
    assert_eq!(ids(&steps, "w1/sysctl-net.ipv6"), wanted);
    assert_eq!(read(&format!("{text}[cni]\nmtu = 1200\n")).unfit_for_new_cluster.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn sysctl_of_an_interface_that_the_host_lacks_is_refused_before_any_change() {
    let inv = with("[defaults.tuning.sysctls]\n\"net.ipv4.conf.bond0/100.rp_filter\" = \"2\"");
    let fake = fresh(&inv, &bundle(&inv));
    let error = apply_once(&fake, &inv, &bundle(&inv)).await.unwrap_err();
    assert!(
        error.kind() == Kind::Refused && error.report().contains("no setting net.ipv4.conf.bond0/100.rp_filter"),
        "{}",
        error.report()
    );
}

#[tokio::test(start_paused = true)]
async fn server_with_bonds_infiniband_and_a_link_to_its_controller_passes() {
    let server = |host: &mut HostFacts, own: String| {
        let last = own.rsplit('.').next().unwrap();
        host.macs = vec!["be:3a:f2:b6:05:9f".into(), format!("00:00:5e:00:53:{last}")];
        // The first worker has its address on the loopback interface, and announces it with BGP.
        let link =
            if last == "21" { "lo 00:00:00:00:00:00".into() } else { format!("bond0.100 00:00:5e:00:53:{last}") };
        host.site = Site::read(&format!(
            "site.address={own}/24 {link}\nsite.address=169.254.3.1/24 enxbe3af2b6059f be:3a:f2:b6:05:9f\n\
             site.address=198.51.100.{last}/24 ibp65s0 00:00:10:49:fe:80:00:00:00:00:00:00:00:00:5e:03:00:00:53:{last}\n\
             site.mtu=ibp65s0 2044\nsite.route=default proto bgp metric 20\n\
             site.route=\tnexthop via inet6 fe80::1 dev ens1f0np0 weight 1\n\
             site.route=169.254.3.0/24 dev enxbe3af2b6059f proto kernel scope link src 169.254.3.1 metric 100\n\
             site.route=198.51.100.0/24 dev ibp65s0 proto kernel scope link src 198.51.100.{last} linkdown\n"
        ));
    };
    let findings = preflight(&with(""), &facts(&with(""), server).await);
    assert_eq!(
        findings.iter().filter(|f| f.severity == Severity::Error || f.check.name() == "network").collect::<Vec<_>>(),
        [&findings[0]; 0]
    );
}

#[tokio::test(start_paused = true)]
async fn clocks_that_agree_and_are_all_wrong_are_named() {
    for (offset_s, words) in [(9 * 3600, Some("50 minutes ahead")), (-400 * 86_400, Some("a day behind")), (200, None)]
    {
        let facts = facts(&with(""), |host, _| host.clock_offset_ms = offset_s * 1000).await;
        let all = of_check(preflight(&with(""), &facts), "clock");
        assert_eq!(all.len(), usize::from(words.is_some()), "{all:?}");
        assert!(
            all.iter().all(|(severity, text)| *severity == Severity::Warning && text.contains(words.unwrap())),
            "{all:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn derivative_of_debian_gets_its_packages() {
    let (inv, derivative) = (with(""), |host: &mut HostFacts, _| {
        (host.os_id, host.os_like) = ("examplelinux".into(), vec!["debian".into()])
    });
    let steps = desired(&inv, &bundle(&inv), &facts(&inv, derivative).await).unwrap();
    assert_eq!(ids(&steps, "packages/w1/install").len(), 1);
}

#[tokio::test(start_paused = true)]
async fn modules_of_another_kernel_are_refused_with_the_name_to_list() {
    let debian = INVENTORY.split("[[packages.repository]]").nth(1).unwrap().split("[defaults]").next().unwrap();
    let rocky = "\nname = \"base\"\ntype = \"rpm\"\nurl = \"https://rpm.example\"\nkeyring = \"/k\"\nnames = [\"kernel-modules-extra\"]\n";
    let inv = read(&INVENTORY.replace(debian, rocky));
    let image = |host: &mut HostFacts, _| {
        (host.os_id, host.kernel) = ("rocky".into(), "6.12.0-100.el10.x86_64".into());
        host.modules.insert("br_netfilter".into(), "missing".into());
    };
    let facts = facts(&inv, image).await;
    for (version, count) in [("6.12.0-120.el10", 5), ("6.12.0-100.el10", 0)] {
        let mut bundle = bundle(&inv);
        bundle.artifacts.push(artifact(ArtifactKind::Package, "rpm/kernel-modules-extra", version, &[]));
        let all = of_check(package_findings(&inv, &bundle, &facts), "modules");
        let is_right = |(severity, text): &&(Severity, String)| {
            *severity == Severity::Error && text.contains("\"kernel-modules-extra=6.12.0-100.el10\"")
        };
        assert_eq!((all.len(), all.iter().filter(is_right).count()), (count, count), "{all:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn headers_of_a_kernel_that_the_host_neither_runs_nor_gets_are_refused() {
    let inv = read(&INVENTORY.replace("names = [\"socat\"", "names = [\"dkms\", \"socat\""));
    let facts = facts(&inv, |host, _| host.kernel = "6.1.0-35-amd64".into()).await;

    for (packages, count) in [
        (&["linux-headers-6.1.0-40-amd64"][..], 5),
        (&["linux-headers-6.1.0-40-amd64", "linux-image-6.1.0-40-amd64-unsigned"], 0),
        (&["linux-headers-6.1.0-35-amd64"], 0),
    ] {
        let mut bundle = bundle(&inv);
        let package = |name| artifact(ArtifactKind::Package, &format!("deb/{name}"), "1", &[]);
        bundle.artifacts.extend(packages.iter().map(package));

        let all = of_check(package_findings(&inv, &bundle, &facts), "packages");
        let is_right = |(severity, text): &&(Severity, String)| {
            *severity == Severity::Error && text.contains("list \"linux-headers-6.1.0-35-amd64\"")
        };
        assert_eq!(all.iter().filter(is_right).count(), count, "{packages:?}: {all:?}");
    }
}

/// The bundle with these images for its chart.
fn with_images(inv: &Inventory, images: &[&str]) -> BundleManifest {
    let mut all = bundle(inv);
    all.artifacts.extend(images.iter().map(|image| artifact(ArtifactKind::Image, image, "1", &[])));
    all.addons[1].images = images.iter().map(|image| (*image).to_owned()).collect();
    all
}

#[tokio::test(start_paused = true)]
async fn workers_get_the_etcd_of_a_chart_and_not_the_images_of_the_control_plane() {
    let patch = "[[kubeadm.patches]]\ntarget = \"kube-apiserver\"\npatch = { spec.containers = [{ name = \"kms\", image = \"team/kms:1\" }] }";
    let (inv, of_chart) = (with(patch), ["quay.io/coreos/etcd:v3.5.0", "ghcr.io/kube-vip/kube-vip:v1"]);
    assert!(provision::bundle::wanted(&inv).unwrap().images.contains(&"docker.io/team/kms:1".to_owned()));
    let mut bundle = with_images(&inv, &of_chart);
    let error = plan_ids(&fresh(&inv, &bundle), &inv, &bundle).await.unwrap_err();
    assert!(error.report().contains("lacks the image docker.io/team/kms:1"), "{}", error.report());
    bundle.artifacts.push(artifact(ArtifactKind::Image, "docker.io/team/kms:1", "1", &[]));
    let steps = desired(&inv, &bundle, &facts(&inv, |_, _| {}).await).unwrap();
    let count = |image: &str| ids(&steps, "images/").iter().filter(|id| id.ends_with(image)).count();
    assert_eq!([of_chart[0], of_chart[1], "registry.k8s.io/etcd:3.6.8-0", "team/kms:1"].map(count), [5, 5, 3, 3]);
    let pulling = with("[registry]\nmode = \"external\"\nurls = [\"https://registry.example\"]");
    assert_eq!(pulled_images(&pulling, &bundle), of_chart.into());
}

#[tokio::test(start_paused = true)]
async fn registry_without_the_images_is_named_and_stops_only_a_plan_that_pulls() {
    let inv = with("[registry]\nmode = \"external\"\nurls = [\"https://empty.example\"]\nprefix = \"k8s\"");
    let (dry_run, operator) = (Request { dry_run: true, ..Request::default() }, Operator::default());
    let pulls = with_images(&inv, &["registry.example/shop:1"]);
    let error = operator.request(&fresh(&inv, &pulls), &inv, &Command::Apply(pulls), &dry_run).await.unwrap_err();
    let report = error.report();
    assert!(
        error.kind() == Kind::Refused && report.contains("shop:1") && report.contains("bundle push empty.example/k8s"),
        "{report}"
    );
    operator.request(&fresh(&inv, &bundle(&inv)), &inv, &Command::Apply(bundle(&inv)), &dry_run).await.unwrap();
    assert!(operator.text().contains("lacks images of the bundle"), "{}", operator.text());
}

#[tokio::test(start_paused = true)]
async fn manifest_follows_the_chart_that_defines_its_objects() {
    let inv = read(&INVENTORY.replace("path = \"limits.yaml\"", "path = \"limits.yaml\"\nnamespace = \"shop\""));
    let (facts, mut bundle) = (facts(&inv, |_, _| {}).await, bundle(&inv));
    let order = |bundle: &BundleManifest| {
        let steps = desired(&inv, bundle, &facts).unwrap().into_iter().filter_map(|step| match step.action {
            Action::ApplyManifest(manifest) => Some(format!("{} in {}", manifest.name, manifest.namespace.unwrap())),
            Action::HelmRelease(release) => Some(release.release),
            _ => None,
        });
        steps.collect::<Vec<_>>()
    };
    let issuer = vec!["example.com/v1/Issuer".to_owned()];
    bundle.addons[0] = Addon { needs: issuer.clone(), ..bundle.addons[0].clone() };
    assert_eq!(order(&bundle), ["limits in shop", "hello"]);
    bundle.addons[1].apis = issuer;
    assert_eq!(order(&bundle), ["hello", "limits in shop"]);
}

#[tokio::test(start_paused = true)]
async fn conflicting_argument_stops_an_installation_and_a_new_data_directory_every_plan() {
    let (plain, bundle) = (with(""), bundle(&with("")));
    let port = with("[scheduler.extra_args]\nsecure-port = \"10260\"");
    assert_eq!(plan_ids(&fresh(&port, &bundle), &port, &bundle).await.unwrap_err().kind(), Kind::Refused);
    let fake = undisturbed(&plain, &bundle).await;
    assert!(!plan_ids(&fake, &port, &bundle).await.unwrap().is_empty());
    let error = plan_ids(&fake, &with("[etcd.extra_args]\ndata-dir = \"/data/etcd\""), &bundle).await.unwrap_err();
    assert!(
        error.kind() == Kind::Refused && error.report().contains("without its data in /data/etcd"),
        "{}",
        error.report()
    );
}

#[tokio::test(start_paused = true)]
async fn node_prefix_reaches_the_controller_manager_and_a_running_cluster_keeps_its_own() {
    let with_prefix = |length: u8| {
        read(
            &(INVENTORY.replace("[endpoint]", &format!("node_prefix = {length}\n[endpoint]"))
                + "[cni]\nplugin = \"none\"\n"),
        )
    };
    for (first, later) in [(24, 22), (26, 24)] {
        let (inv, bundle) = (with_prefix(first), bundle(&with("")));
        let fake = undisturbed(&inv, &bundle).await;
        assert_eq!(fake.world().settings["ClusterConfiguration"].contains("node-cidr-mask-size-ipv4"), first != 24);
        let (dry_run, command) = (Request { dry_run: true, ..Request::default() }, Command::Apply(bundle));
        let plan = Operator::default().request(&fake, &with_prefix(later), &command, &dry_run).await.unwrap().unwrap();
        assert!(plan.steps.is_empty(), "{:?}", plan.steps);
        assert!(
            plan.warnings.iter().any(|warning| warning.contains(&format!("node_prefix = {first}"))),
            "{:?}",
            plan.warnings
        );
    }
}

#[test]
fn containerd_from_2_3_on_gets_version_4_unless_a_table_needs_version_3() {
    let metrics = "[runtime.containerd_config]\nmetrics.address = \"127.0.0.1:1338\"";
    for (tables, containerd, version) in [("", "2.2.5", 3), ("", "2.3.6", 4), (metrics, "2.3.6", 3), ("", "1.7.36", 2)]
    {
        let config = containerd_config(&with(tables), containerd, "pause").unwrap();
        assert!(config.lines().any(|line| line == format!("version = {version}")), "{config}");
    }
}

#[test]
fn repository_without_a_registry_is_in_docker_hub() {
    for (written, full) in
        [("kubesphere", "docker.io/kubesphere"), ("registry.example:5000/k8s", "registry.example:5000/k8s")]
    {
        assert_eq!(with(&format!("[kubeadm]\nimage_repository = \"{written}\"")).kubeadm.repository(), full);
    }
}
