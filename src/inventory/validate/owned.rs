//! Finds arguments that change a path, port, address, network or identity which provision or kubeadm sets too. The
//! component would use the new value, and its probes, certificates, mounts and peers the old one.

use serde_json::Value;

use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::{CgroupDriver, CniPlugin, EtcdMode, Inventory, Kubelet, REPEATED};

/// Arguments of a component, which of their values fit, and what to use in their place.
struct Owned {
    table: &'static str,
    /// The arguments, and the keys of the component's configuration with `/` between their levels.
    names: &'static [&'static str],
    fits: fn(&Inventory, &str) -> bool,
    instead: &'static str,
}

const fn owned(
    table: &'static str,
    names: &'static [&'static str],
    fits: fn(&Inventory, &str) -> bool,
    instead: &'static str,
) -> Owned {
    Owned { table, names, fits, instead }
}

const ADDRESS: &str = "remove it: each node uses `address` and `second_address` of its host";
const NAME: &str = "remove it: each node uses `name` of its host";
const CERTIFICATES: &str =
    "remove it: [certificates] selects who signs the certificates, and `apiserver.cert_sans` adds names";
const FIXED: &str = "remove it: probes, firewall rules and the other components use the default";
const KUBECONFIG: &str = "remove it: kubeadm writes and renews the kubeconfig of this component";
const ALL_ADDRESSES: &str = "remove it, or listen on all addresses with \"0.0.0.0\"";
const PODS: &str = "remove it, and set `network.pods`";
const SERVICES: &str = "remove it, and set `network.services`";
const PREFIX: &str = "remove it, and set `network.node_prefix` or `network.node_prefix_v6`";
const KUBECONFIGS: &[&str] = &["kubeconfig", "authentication-kubeconfig", "authorization-kubeconfig"];
/// Where a member of etcd on a host of its own can write.
const ETCD_STATE: &str = "/var/lib/provision-etcd";

#[rustfmt::skip]
const OWNED: &[Owned] = &[
    owned("apiserver", &["advertise-address"], never, ADDRESS),
    owned("apiserver", &["bind-address"], |_, v| is_any(v), ALL_ADDRESSES),
    owned("apiserver", &["secure-port"], |_, v| v == "6443", "remove it: `endpoint.port` is the port of clients"),
    owned("apiserver", &["service-cluster-ip-range"], |inv, v| are(&inv.network.services, v), SERVICES),
    owned("apiserver", &["etcd-servers", "etcd-cafile", "etcd-certfile", "etcd-keyfile"], never,
        "remove it: `mode`, `endpoints`, `ca_file`, `cert_file` and `key_file` of [etcd] select another etcd"),
    owned("apiserver", &["client-ca-file", "tls-cert-file", "tls-private-key-file", "kubelet-client-certificate",
        "kubelet-client-key", "proxy-client-cert-file", "proxy-client-key-file", "requestheader-client-ca-file",
        "service-account-signing-key-file"], never, CERTIFICATES),
    owned("apiserver", &["service-account-key-file"], |_, v| has(v, "/etc/kubernetes/pki/sa.pub"),
        "write a list that also has \"/etc/kubernetes/pki/sa.pub\", the key of the cluster's own tokens"),
    owned("apiserver", &["requestheader-allowed-names"], |_, v| v.is_empty() || has(v, "front-proxy-client"),
        "add front-proxy-client, the name in the certificate of the API servers"),
    owned("apiserver", &["enable-bootstrap-token-auth"], |_, v| v == "true", "remove it: nodes join with bootstrap tokens"),
    owned("controller_manager", &["cluster-cidr"], |inv, v| are(&inv.network.pods, v), PODS),
    owned("controller_manager", &["service-cluster-ip-range"], |inv, v| are(&inv.network.services, v), SERVICES),
    owned("controller_manager", &["node-cidr-mask-size"], |inv, v| v == only_prefix(inv).to_string(), PREFIX),
    owned("controller_manager", &["node-cidr-mask-size-ipv4"], |inv, v| v == inv.network.node_prefix.to_string(), PREFIX),
    owned("controller_manager", &["node-cidr-mask-size-ipv6"], |inv, v| v == inv.network.node_prefix_v6.to_string(), PREFIX),
    owned("controller_manager", &["allocate-node-cidrs"], |inv, v| v == "false" || inv.cni.plugin != CniPlugin::Bridge || inv.platform.pod_network().is_some(),
        "remove it: with `cni.plugin = \"bridge\"`, provision assigns the subnets of the nodes"),
    owned("controller_manager", &["client-ca-file", "root-ca-file", "requestheader-client-ca-file",
        "service-account-private-key-file"], never, CERTIFICATES),
    owned("controller_manager", &["cluster-signing-cert-file", "cluster-signing-key-file"],
        |inv, v| v.is_empty() && inv.certificates.is_external(), CERTIFICATES),
    owned("controller_manager", KUBECONFIGS, never, KUBECONFIG),
    owned("controller_manager", &["secure-port"], |_, v| v == "10257", FIXED),
    owned("controller_manager", &["bind-address"], |_, v| is_any_or_loopback(v), ALL_ADDRESSES),
    owned("scheduler", KUBECONFIGS, never, KUBECONFIG),
    owned("scheduler", &["secure-port"], |_, v| v == "10259", FIXED),
    owned("scheduler", &["bind-address"], |_, v| is_any_or_loopback(v), ALL_ADDRESSES),
    owned("etcd", &["data-dir", "wal-dir"], |inv, v| v.trim_end_matches('/') == "/var/lib/etcd" && inv.etcd.mode == EtcdMode::Stacked,
        "remove it, and mount the disk at /var/lib/etcd: no other directory is a volume of the pod, and restores use that one"),
    owned("etcd", &["name", "initial-cluster", "initial-cluster-state"], never, NAME),
    owned("etcd", &["advertise-client-urls", "initial-advertise-peer-urls"], never, ADDRESS),
    owned("etcd", &["listen-client-urls"], |_, v| has(v, "https://0.0.0.0:2379"), ADDRESS),
    owned("etcd", &["listen-peer-urls"], |_, v| has(v, "https://0.0.0.0:2380"), ADDRESS),
    owned("etcd", &["listen-metrics-urls"], |_, v| ["0.0.0.0", "127.0.0.1", "[::]"].iter().any(|a| has(v, &format!("http://{a}:2381"))),
        "remove it, or listen on all addresses with \"http://0.0.0.0:2381\""),
    owned("etcd", &["cert-file", "key-file", "trusted-ca-file", "peer-cert-file", "peer-key-file", "peer-trusted-ca-file"],
        never, CERTIFICATES),
    owned("kubelet", &["node-ip"], never, ADDRESS),
    owned("kubelet", &["hostname-override", "provider-id", "providerID"], never, NAME),
    owned("kubelet", &["root-dir"], |_, v| v == "/var/lib/kubelet", "remove it, and mount the disk at /var/lib/kubelet"),
    owned("kubelet", &["cert-dir", "client-ca-file", "authentication/x509/clientCAFile"], never, CERTIFICATES),
    owned("kubelet", &["kubeconfig", "bootstrap-kubeconfig"], never, KUBECONFIG),
    owned("kubelet", &["config"], never, "remove it, and set the keys in [kubelet.config]"),
    owned("kubelet", &["config-dir"], |inv, _| inv.pools.values().all(|pool| pool.kubelet.config.is_empty()),
        "remove it: the `kubelet.config` of pools uses this argument"),
    owned("kubelet", &["pod-manifest-path", "staticPodPath"], |_, v| v == "/etc/kubernetes/manifests",
        "remove it: kubeadm writes the control plane to /etc/kubernetes/manifests"),
    owned("kubelet", &["container-runtime-endpoint", "containerRuntimeEndpoint"], |_, v| v.ends_with("/run/containerd/containerd.sock"),
        "remove it: the images are in containerd; `runtimes` of a pool adds other runtimes to it"),
    owned("kubelet", &["cgroup-driver", "cgroupDriver"], |inv, v| (v == "systemd") == (inv.runtime.cgroup_driver == CgroupDriver::Systemd),
        "remove it, and set `runtime.cgroup_driver`, which containerd uses too"),
    owned("kubelet", &["cluster-domain", "clusterDomain"], |inv, v| v == inv.network.domain, "remove it, and set `network.domain`"),
    owned("kubelet", &["pod-cidr", "podCIDR"], never, PODS),
    owned("kubelet", &["port"], |_, v| v == "10250", FIXED),
    owned("kubelet", &["healthz-port", "healthzPort"], |_, v| v == "10248", FIXED),
    owned("kubelet", &["address"], |_, v| is_any(v), ALL_ADDRESSES),
    owned("kubelet", &["healthz-bind-address", "healthzBindAddress"], |_, v| is_any_or_loopback(v), ALL_ADDRESSES),
    owned("kubelet", &["register-node", "registerNode"], |_, v| v == "true", "remove it: kubeadm waits for the node object"),
    owned("kube_proxy", &["clusterCIDR"], |inv, v| v.is_empty() || are(&inv.network.pods, v), PODS),
    owned("kube_proxy", &["hostnameOverride"], |_, v| v.is_empty(), NAME),
    owned("kube_proxy", &["clientConnection/kubeconfig"], |_, v| v == "/var/lib/kube-proxy/kubeconfig.conf", KUBECONFIG),
    owned("kube_proxy", &["bindAddress", "healthzBindAddress", "metricsBindAddress"], |_, v| v.is_empty() || is_any_or_loopback(v), ALL_ADDRESSES),
];

/// The files below /etc/kubernetes/pki that kubeadm names in arguments. Guides for hardening repeat them.
const OWN_FILES: [(&str, &str); 14] = [
    ("client-ca-file", "ca.crt"),
    ("authentication/x509/clientCAFile", "ca.crt"),
    ("root-ca-file", "ca.crt"),
    ("cluster-signing-cert-file", "ca.crt"),
    ("cluster-signing-key-file", "ca.key"),
    ("tls-cert-file", "apiserver.crt"),
    ("tls-private-key-file", "apiserver.key"),
    ("kubelet-client-certificate", "apiserver-kubelet-client.crt"),
    ("kubelet-client-key", "apiserver-kubelet-client.key"),
    ("proxy-client-cert-file", "front-proxy-client.crt"),
    ("proxy-client-key-file", "front-proxy-client.key"),
    ("requestheader-client-ca-file", "front-proxy-ca.crt"),
    ("service-account-signing-key-file", "sa.key"),
    ("service-account-private-key-file", "sa.key"),
];

fn never(_: &Inventory, _: &str) -> bool {
    false
}

fn has(list: &str, item: &str) -> bool {
    list.split(REPEATED).flat_map(|values| values.split(',')).any(|own| own.trim() == item)
}

fn are(networks: &[ipnet::IpNet], list: &str) -> bool {
    list.split(',').map(|net| net.trim().parse().ok()).eq(networks.iter().map(|net| Some(*net)))
}

fn address(text: &str) -> Option<std::net::IpAddr> {
    text.parse().ok().or_else(|| text.parse::<std::net::SocketAddr>().ok().map(|both| both.ip()))
}

fn is_any(text: &str) -> bool {
    address(text).is_some_and(|ip| ip.is_unspecified())
}

fn is_any_or_loopback(text: &str) -> bool {
    address(text).is_some_and(|ip| ip.is_unspecified() || ip.is_loopback())
}

fn only_prefix(inv: &Inventory) -> u8 {
    let is_v6 = inv.network.pods.first().is_some_and(|pods| pods.addr().is_ipv6());
    if is_v6 { inv.network.node_prefix_v6 } else { inv.network.node_prefix }
}

/// What to do in place of this argument or key of a component; `None` when its value fits.
pub(super) fn conflict(inv: &Inventory, table: &str, name: &str, value: &str) -> Option<&'static str> {
    // The components read `_` in the name of a flag as `-`.
    let name = name.replace('_', "-");
    let owned = OWNED.iter().find(|owned| owned.table == table && owned.names.contains(&name.as_str()))?;
    let is_own = value.strip_prefix("/etc/kubernetes/pki/").is_some_and(|file| OWN_FILES.contains(&(&name, file)));
    (!is_own && !(owned.fits)(inv, value)).then_some(owned.instead)
}

pub(super) fn finding(path: Path, name: &str, instead: &str) -> Finding {
    let message = format!("`{}` overrides a value that provision and kubeadm also use elsewhere", shown(name));
    Finding { on_key: true, ..Finding::warning(path, message, instead) }
}

/// Returns a warning for each such argument. A new cluster is refused with one.
pub(super) fn arguments(inv: &Inventory) -> Vec<Finding> {
    let mut all = Vec::new();
    let components = inv.components().map(|(table, _, component)| (table, &component.extra_args));
    for (table, arguments) in components.into_iter().chain([("etcd", &inv.etcd.extra_args)]) {
        for (name, value) in arguments {
            let instead = conflict(inv, table, name, value);
            all.extend(instead.map(|instead| finding(at([table, "extra_args", name]), name, instead)));
        }
    }
    kubelet(inv, &inv.kubelet, &at(["kubelet"]), &mut all);
    for (name, pool) in &inv.pools {
        kubelet(inv, &pool.kubelet, &at(["pools", name, "kubelet"]), &mut all);
    }
    let proxy = Value::from_iter(inv.kube_proxy.config.clone());
    configuration(inv, "kube_proxy", &proxy, &at(["kube_proxy", "config"]), &mut all);
    all
}

/// Refuses a data directory outside the only one in which etcd as a unit can write. No running cluster has one.
pub(super) fn check(inv: &Inventory, found: &mut Vec<Finding>) {
    for (name, dir) in inv.etcd.extra_args.iter().filter(|(name, _)| ["data-dir", "wal-dir"].contains(&name.as_str())) {
        if !inv.etcd.hosts.is_empty() && !std::path::Path::new(dir).starts_with(ETCD_STATE) {
            let help = "remove it, and mount the disk at /var/lib/private";
            found.push(Finding::error(
                at(["etcd", "extra_args", name]),
                format!("etcd can write only below {ETCD_STATE}"),
                help,
            ));
        }
    }
}

fn kubelet(inv: &Inventory, kubelet: &Kubelet, path: &Path, all: &mut Vec<Finding>) {
    for (name, value) in &kubelet.extra_args {
        let instead = conflict(inv, "kubelet", name, value);
        all.extend(instead.map(|instead| finding(under(&under(path, "extra_args"), name), name, instead)));
    }
    configuration(inv, "kubelet", &Value::from_iter(kubelet.config.clone()), &under(path, "config"), all);
}

fn configuration(inv: &Inventory, table: &str, config: &Value, path: &Path, all: &mut Vec<Finding>) {
    for key in OWNED.iter().filter(|owned| owned.table == table).flat_map(|owned| owned.names) {
        let Some(value) = config.pointer(&format!("/{key}")) else { continue };
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let place = key.split('/').fold(path.clone(), |path, level| under(&path, level));
        all.extend(conflict(inv, table, key, &value).map(|instead| finding(place, &key.replace('/', "."), instead)));
    }
}
