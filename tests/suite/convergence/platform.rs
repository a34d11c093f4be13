//! The pod network of the platform, spare hosts, and the tuning of pools.

use provision::bundle::{Addon, BundleManifest};
use provision::inventory::Inventory;

use crate::support::world::{INVENTORY, apply_once, bundle, fresh, inventory, plan_ids, read, undisturbed};

fn with_network(name: &str) -> Inventory {
    read(&format!("{INVENTORY}[platform]\ncni = \"{name}\"\n"))
}

/// A bundle that has one chart for all releases of two pod networks.
fn with_charts() -> BundleManifest {
    let mut bundle = bundle(&inventory());
    let hello = bundle.addons[1].clone();
    for chart in ["cilium", "flannel"].into_iter().flat_map(|name| with_network(name).charts) {
        bundle.addons.push(Addon { name: chart.name, namespace: chart.namespace, ..hello.clone() });
    }
    bundle
}

#[tokio::test(start_paused = true)]
async fn pod_network_of_the_platform_is_tested_after_its_release() {
    let (inv, bundle) = (with_network("cilium"), with_charts());
    let fake = fresh(&inv, &bundle);
    let ids = plan_ids(&fake, &inv, &bundle).await.unwrap();
    let at = |id: &str| ids.iter().position(|other| other == id).unwrap_or_else(|| panic!("{id}: {ids:?}"));
    assert!(at("addons/cp1/release-kube-system.cilium") < at("verify/cp1/ready-w1"));
    assert!(at("verify/cp1/ready-w2") < at("verify/cp1/pod-network"));
    apply_once(&fake, &inv, &bundle).await.unwrap();
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), [""; 0]);

    let other_values = read(&format!("{INVENTORY}[platform]\ncni = {{ name = \"cilium\", encryption = true }}\n"));
    let ids = plan_ids(&fake, &other_values, &bundle).await.unwrap();
    assert_eq!(ids, ["addons/cp1/release-kube-system.cilium", "verify/cp1/pod-network"]);
}

#[tokio::test(start_paused = true)]
async fn another_pod_network_on_a_running_cluster_is_refused() {
    let bundle = with_charts();
    let all = [("bridge", inventory()), ("cilium", with_network("cilium")), ("flannel", with_network("flannel"))];
    for (has, installed) in &all[..2] {
        let fake = undisturbed(installed, &bundle).await;
        for (wanted, inv) in all.iter().filter(|(name, _)| name != has) {
            let said = plan_ids(&fake, inv, &bundle).await.unwrap_err().to_string();
            assert!(said.contains(&format!("it is {has}, and the inventory says {wanted}")), "{said}");
        }
    }
}

/// The inventory with w2 as the spare host of a pool with these settings.
fn with_pool(settings: &str) -> Inventory {
    read(&format!("{INVENTORY}pool = \"db\"\nspare = true\n[pools.db]\n{settings}\n"))
}

#[tokio::test(start_paused = true)]
async fn spare_host_joins_when_its_pool_grows_and_is_never_abandoned() {
    let (small, large) = (with_pool("size = 0"), with_pool("size = 1"));
    let bundle = bundle(&large);
    let fake = fresh(&large, &bundle);
    for (inv, nodes) in [(&small, 4), (&large, 5)] {
        apply_once(&fake, inv, &bundle).await.unwrap();
        assert_eq!(fake.world().nodes.len(), nodes);
    }
    let said = plan_ids(&fake, &small, &bundle).await.unwrap_err().report();
    assert!(said.contains("provision node remove w2"), "{said}");
}

#[tokio::test(start_paused = true)]
async fn huge_pages_are_set_before_the_kubelets_of_only_their_pool_restart() {
    let (plain, tuned) = (with_pool("size = 1"), with_pool("size = 1\ntuning.huge_pages = 512"));
    let bundle = bundle(&plain);
    let fake = undisturbed(&plain, &bundle).await;
    fake.world().machines.get_mut("w2").unwrap().sysctls.insert("vm.nr_hugepages".into(), "0".into());
    let ids = plan_ids(&fake, &tuned, &bundle).await.unwrap();
    let wanted = ["prepare/w2/sysctl-vm.nr_hugepages", "settings-worker/w2/drain", "settings-worker/w2/kubelet"];
    let changes = ids.iter().filter(|id| ["hugepages", "/drain", "/kubelet"].iter().any(|end| id.ends_with(end)));
    assert_eq!(changes.collect::<Vec<_>>(), wanted);
    apply_once(&fake, &tuned, &bundle).await.unwrap();
    assert_eq!(plan_ids(&fake, &tuned, &bundle).await.unwrap(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn nodes_try_spegel_first_for_content_but_not_for_tags() {
    let more = "[platform]\nregistry = 'spegel'\n[registry]\nmode = 'external'\nurls = ['https://site.example']\n";
    let (inv, mut bundle) = (read(&format!("{INVENTORY}{more}")), with_charts());
    bundle.addons.push(Addon { name: "spegel".into(), namespace: "spegel".into(), ..bundle.addons[1].clone() });
    let fake = undisturbed(&inv, &bundle).await;
    let hosts =
        |registry: &str| fake.world().machines["w1"].text(&format!("/etc/containerd/certs.d/{registry}/hosts.toml"));
    let first = "\n[host.\"http://192.168.10.21:30020\"]\ncapabilities = [\"pull\"]\n";
    assert!(hosts("_default").contains(first) && !hosts("_default").contains("server ="), "{}", hosts("_default"));
    let docker = hosts("docker.io");
    assert!(docker.contains(first) && docker.contains("server = \"https://site.example/v2/docker.io\""), "{docker}");
}

#[tokio::test(start_paused = true)]
async fn releases_of_removed_keys_are_uninstalled_and_those_of_removed_charts_stay() {
    let (inv, bundle) = (inventory(), bundle(&inventory()));
    let fake = undisturbed(&inv, &bundle).await;
    let releases = ["kube-system/access", "shop/access", "shop/isolation", "shop/web"];
    fake.world().releases.extend(releases.map(|name| (name.to_owned(), "provision".to_owned())));

    apply_once(&fake, &inv, &bundle).await.unwrap_or_else(|error| panic!("{}", error.report()));

    assert_eq!(releases.map(|name| fake.world().releases.contains_key(name)), [false, false, false, true]);
}
