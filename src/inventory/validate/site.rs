//! Validates the site's settings for all hosts or for a pool.

use super::site_files::{is_word, known_pools};
use super::syntax::{is_argument_name, is_dns_label, is_node_path, is_registry, is_ssh_host};
use crate::core::image::full_name;
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::network::node_local_dns::cluster_dns;
use crate::inventory::{EtcdMode, HostSettings, Inventory, Patch, PatchTarget};
use crate::inventory::{Kubelet, Renewal};

/// From this minor version on, the kubelet reads a directory of configuration files by default.
const CONFIG_DIR_SINCE: u32 = 30;
/// From this minor version on, the configuration of kubeadm names a directory of patches.
const PATCHES_SINCE: u32 = 22;
/// How the keys and arguments of the kubelet begin that protect the cluster, or that provision sets up hosts for, in lower
/// case and without dashes. They are the same on all nodes, so that the checks of `[kubelet]` cover every node.
const OF_ALL_NODES: [&str; 25] = [
    "anonymousauth",
    "apiversion",
    "authentication",
    "authorization",
    "cgroupdriver",
    "clientcafile",
    "clusterdns",
    "clusterdomain",
    "config",
    "containerruntime",
    "fail",
    "hostnameoverride",
    "kind",
    "makeiptablesutilchains",
    "nodeip",
    "podmanifestpath",
    "protectkerneldefaults",
    "readonlyport",
    "resolvconf",
    "rootdir",
    "rotate",
    "seccompdefault",
    "servertls",
    "staticpod",
    "tls",
];

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let minor = inventory.cluster.version.parsed().map_or(u32::MAX, |version| version.minor);
    for (name, pool) in &inventory.pools {
        level(pool, &at(["pools", name]), found);
        kubelet(inventory, pool, &at(["pools", name, "kubelet"]), minor, found);
    }
    level(&inventory.defaults, &at(["defaults"]), found);
    if !inventory.defaults.kubelet.is_empty() {
        found.push(Finding::error(at(["defaults", "kubelet"]), "only a pool has this table", "move it to [kubelet]"));
    }
    for (index, host) in inventory.hosts.iter().enumerate() {
        let (message, help) = match &host.maintenance {
            Some(_) if !inventory.may_skip(&host.name) => {
                ("only a worker without etcd can be in maintenance", "repair the host, or run `provision node replace`")
            }
            Some(reason) if reason.trim().is_empty() => {
                ("the reason is empty", "write why, like \"disk, ticket 4711\"")
            }
            _ => continue,
        };
        found.push(Finding::error(under(&under(&at(["hosts"]), index), "maintenance"), message, help));
    }
    for (index, repository) in inventory.packages.repository.iter().enumerate() {
        known_pools(
            inventory,
            repository.pools.as_deref().unwrap_or_default(),
            &under(&at(["packages", "repository"]), index),
            found,
        );
    }
    for (name, registry) in &inventory.runtime.registries {
        let path = at(["runtime", "registries", name]);
        if !is_registry(name) {
            let message = format!("\"{}\" is not a registry", shown(name));
            found.push(Finding {
                on_key: true,
                ..Finding::error(path, message, "write it like \"harbor.example:8443\"")
            });
        } else if registry.auth.as_ref().is_some_and(|auth| auth.password_env.is_some() == auth.password_file.is_some())
        {
            let message = "a login needs either `password_env` or `password_file`";
            found.push(Finding::error(under(&path, "auth"), message, "add or remove one"));
        }
    }
    of_control_planes(inventory, minor, found);
    node_local(inventory, found);
}

fn level(settings: &HostSettings, path: &Path, found: &mut Vec<Finding>) {
    let mut each = |key: &str, items: &[String], fits: &dyn Fn(&str) -> bool, like: &str| {
        for (index, item) in items.iter().enumerate().filter(|(_, item)| !fits(item)) {
            let message = format!("\"{}\" is not valid here", shown(item));
            found.push(Finding::error(under(&under(path, key), index), message, format!("write it like {like}")));
        }
    };
    let is_server = |name: &str| is_ssh_host(name) && is_word(name, "_.-:");
    each(
        "time_servers",
        settings.time_servers.as_deref().unwrap_or_default(),
        &is_server,
        "\"ntp1.example\", without options",
    );
    each("kernel_modules", &settings.kernel_modules, &|name| is_word(name, "_-"), "\"vfio_pci\"");
    for (name, runtime) in &settings.runtimes {
        let path = under(&under(path, "runtimes"), name);
        if !is_dns_label(name) || name == "runc" {
            let message = format!("\"{}\" is not a name for a further runtime", shown(name));
            found
                .push(Finding { on_key: true, ..Finding::error(path, message, "use a DNS label other than \"runc\"") });
        } else if runtime.binary.as_deref().is_some_and(|binary| !is_node_path(binary)) {
            found.push(Finding::error(
                under(&path, "binary"),
                "this is not an absolute path",
                "write it like \"/usr/bin/crun\"",
            ));
        }
    }
}

/// `[kubelet]` and the table of each pool, with their places. A check of a key that a pool may set reads them all.
pub(super) fn kubelet_tables(inventory: &Inventory) -> impl Iterator<Item = (Path, &Kubelet)> {
    let of_pools = inventory.pools.iter().map(|(name, pool)| (at(["pools", name, "kubelet"]), &pool.kubelet));
    std::iter::once((at(["kubelet"]), &inventory.kubelet)).chain(of_pools)
}

fn kubelet(inventory: &Inventory, pool: &HostSettings, path: &Path, minor: u32, found: &mut Vec<Finding>) {
    let (config, args) = (under(path, "config"), under(path, "extra_args"));
    if !pool.kubelet.config.is_empty() && minor < CONFIG_DIR_SINCE {
        let message = format!("the configuration of a pool needs Kubernetes 1.{CONFIG_DIR_SINCE} or later");
        found.push(Finding::error(config.clone(), message, "use `extra_args` of the pool"));
    }
    let keys = pool.kubelet.config.keys().map(|key| (&config, key));
    for (table, key) in keys.chain(pool.kubelet.extra_args.keys().map(|key| (&args, key))) {
        let plain = key.replace('-', "").to_ascii_lowercase();
        let (message, help) = if OF_ALL_NODES.iter().any(|start| plain.starts_with(start)) {
            let instead = super::owned::conflict(inventory, "kubelet", key, "");
            (format!("`{}` is the same on all nodes", shown(key)), instead.unwrap_or("move it to [kubelet]"))
        } else if *table == args && !is_argument_name(key) {
            (format!("\"{}\" is not the name of an argument", shown(key)), "write it without the leading dashes")
        } else {
            continue;
        };
        found.push(Finding { on_key: true, ..Finding::error(under(table, key), message, help) });
    }
}

fn of_control_planes(inventory: &Inventory, minor: u32, found: &mut Vec<Finding>) {
    for (index, patch) in inventory.kubeadm.patches.iter().enumerate() {
        let (message, help) = if minor < PATCHES_SINCE {
            (format!("patches need Kubernetes 1.{PATCHES_SINCE} or later"), "use `extra_args` of the component")
        } else if patch.target == PatchTarget::Etcd && inventory.etcd.mode != EtcdMode::Stacked {
            ("this etcd is not a static pod".to_owned(), "use etcd.extra_args")
        } else if let Some(wrong) = wrong_container(patch) {
            wrong
        } else {
            continue;
        };
        found.push(Finding::error(under(&under(&at(["kubeadm", "patches"]), index), "target"), message, help));
    }
    let Some(Renewal::Scheduled(schedule)) = inventory.certificates.renewal() else { return };
    let path = at(["certificates", "renew_schedule"]);
    if inventory.certificates.is_external() {
        found.push(Finding::error(path, "the nodes do not have the keys of external CAs", "remove it"));
    } else if let Some(why) = super::calendar::wrong(schedule) {
        found.push(Finding::error(path, format!("this is not a schedule: {why}"), "write it like \"monthly\""));
    }
}

/// A patch must not pin the image that upgrades change, and a container without an image must exist already.
fn wrong_container(patch: &Patch) -> Option<(String, &'static str)> {
    let own = patch.target.as_str();
    let mut containers = patch.patch.get("spec")?["containers"].as_array()?.iter();
    containers.find_map(|container| match (container["name"] == own, container.get("image").is_some()) {
        (true, true) => Some((format!("the patch sets the image of {own}"), "remove it: the bundle decides the image")),
        (false, false) => {
            Some((format!("the only container of this pod is {own}"), "correct `name`, or add an `image`"))
        }
        _ => None,
    })
}

fn node_local(inventory: &Inventory, found: &mut Vec<Finding>) {
    if inventory.dns.node_local_image.as_deref().is_some_and(|image| full_name(image).is_none()) {
        found.push(Finding::error(at(["dns", "node_local_image"]), "this is not an image", "write it with its tag"));
    }
    let is_ipvs = inventory.kube_proxy.config.get("mode").is_some_and(|mode| mode == "ipvs");
    let needs = match inventory {
        _ if !inventory.dns.node_local => return,
        _ if cluster_dns(inventory).is_none() => "IPv4 as the first network of Services",
        _ if inventory.kubeadm.skips_coredns() => "the CoreDNS of kubeadm",
        _ if inventory.kubeadm.skips_kube_proxy() || is_ipvs => "kube-proxy with iptables or nftables",
        _ if !inventory.platform.isolated_namespaces.is_empty() => {
            "pods that may reach their node, and isolated ones may not"
        }
        _ => return,
    };
    found.push(Finding::error(at(["dns", "node_local"]), format!("the cache on each node needs {needs}"), "remove it"));
}
