//! The content of the files that provision writes to nodes. Pure; each template has golden files.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::IpNet;
use serde_json::json;

use super::render::render;
use crate::cluster::kubeadm::merge;
use crate::core::Digest;
use crate::core::error::{Context as _, Result};
use crate::core::escape::environment_line;
use crate::core::secret::SecretText;
use crate::inventory::{CgroupDriver, Inventory, Node, Renewal};

/// `/etc/containerd/config.toml` for this version of containerd, merged with `runtime.containerd_config`.
pub fn containerd_config(inv: &Inventory, containerd_version: &str, pause: &str) -> Result<String> {
    containerd_config_of(inv, None, containerd_version, pause)
}

/// As [`containerd_config`], with the further runtimes of a pool.
pub fn containerd_config_of(
    inv: &Inventory,
    pool: Option<&str>,
    containerd_version: &str,
    pause: &str,
) -> Result<String> {
    let name = if containerd_version.starts_with("1.") { "containerd-v2.toml" } else { "containerd-v3.toml" };
    let rendered = render(
        name,
        json!({
            "version": inv.runtime.config_version(containerd_version),
            "pause": pause,
            "systemd_cgroup": inv.runtime.cgroup_driver == CgroupDriver::Systemd,
            "restrict_oom_score_adj": inv.runtime.restrict_oom_score_adj,
        }),
    )?;
    let runtimes = inv.runtimes(pool);
    if inv.runtime.containerd_config.is_empty() && runtimes.is_empty() {
        return Ok(rendered);
    }
    let ours: toml::Value = toml::from_str(&rendered).context(|| "failed to read containerd's settings".into())?;
    let mut merged = serde_json::to_value(ours).context(|| "failed to merge containerd's settings".into())?;
    let plugin =
        if containerd_version.starts_with("1.") { "io.containerd.grpc.v1.cri" } else { "io.containerd.cri.v1.runtime" };
    let all = &mut merged["plugins"][plugin]["containerd"]["runtimes"];
    for (name, runtime) in runtimes {
        // Only the shim of runc has the options of runc.
        let mut own = runtime.shim.as_ref().map_or_else(|| all["runc"].clone(), |shim| json!({ "runtime_type": shim }));
        let binary = runtime.binary.iter().map(|binary| ("BinaryName".to_owned(), json!(binary)));
        binary.chain(runtime.options.clone()).for_each(|(key, value)| own["options"][key] = value);
        all[name] = own;
    }
    merge(&mut merged, inv.runtime.containerd_config.clone().into_iter().collect());
    toml::to_string(&merged).context(|| "failed to write containerd's settings (runtime.containerd_config)".into())
}

/// A registry that containerd uses in place of an upstream registry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mirror {
    /// The base URL.
    pub url: String,
    /// The path on the node of the CA that signed the registry's certificate. `None` uses the CAs of the system.
    pub ca: Option<String>,
    /// Whether `url` is the complete path before the name of a repository, including `/v2`.
    pub whole_path: bool,
    /// The value of the header with which nodes log in.
    pub auth: Option<SecretText>,
    /// Whether other nodes provide its content. They may not resolve tags, and may be missing.
    pub of_nodes: bool,
}

impl Mirror {
    /// A mirror with this URL, without a CA or a login.
    #[must_use]
    pub fn plain(url: &str) -> Self {
        Self { url: url.to_owned(), ca: None, whole_path: false, auth: None, of_nodes: false }
    }
}

/// The directory in `certs.d` for all registries without their own.
pub const OTHER_REGISTRIES: &str = "_default";

/// `/etc/containerd/certs.d/<registry>/hosts.toml`. containerd tries the mirrors in order. With `upstream` it tries the
/// upstream registry last.
pub fn hosts_toml(registry: &str, mirrors: &[Mirror], upstream: bool) -> Result<String> {
    let auth = |m: &Mirror| m.auth.as_ref().map(|a| a.expose().to_owned());
    let mirrors: Vec<_> = mirrors
        .iter()
        .map(|m| json!({ "url": m.url, "ca": m.ca, "whole_path": m.whole_path, "auth": auth(m), "of_nodes": m.of_nodes }))
        .collect();
    // containerd tries `server` last, and uses the upstream registry if there is no `server`. So the last mirror
    // becomes `server`.
    let (hosts, last) = match mirrors.split_last() {
        // containerd refuses a file without any host (`invalid host tree`), so a single mirror is both a host and
        // `server`.
        Some((last, [])) if !upstream => (vec![last.clone()], last.clone()),
        Some((last, hosts)) if !upstream => (hosts.to_vec(), last.clone()),
        _ => (mirrors, serde_json::Value::Null),
    };
    let own = json!((registry != OTHER_REGISTRIES).then(|| format!("https://{registry}")));
    let server = last.get("url").unwrap_or(&own);
    render("hosts.toml", json!({ "registry": registry, "server": server, "hosts": hosts, "last": last }))
}

/// `containerd.service`
pub fn containerd_unit() -> Result<String> {
    render("containerd.service", json!({}))
}

/// The drop-in with containerd's limits. A change of its unit would restart containerd on every node of a cluster.
pub fn containerd_limits() -> Result<String> {
    render("00-provision.conf", json!({}))
}

/// `kubelet.service`
pub fn kubelet_unit() -> Result<String> {
    render("kubelet.service", json!({}))
}

/// The kubelet's drop-in, as in the packages of kubeadm. With `private`, only root can read the kubelet's configuration,
/// which kubeadm creates for everyone.
pub fn kubelet_dropin(private: bool) -> Result<String> {
    render("10-kubeadm.conf", json!({ "private": private }))
}

/// The configuration of the load balancer. On a control plane it listens on every address, because joining hosts use
/// it, and elsewhere only on loopback. `planes` are the control planes of the inventory.
pub fn haproxy_cfg(inv: &Inventory, planes: &[Node], node: &Node) -> Result<String> {
    let port = inv.api_endpoint().port;
    // In haproxy, `*` means all IPv4 addresses, and `::` all IPv6 addresses. `v4v6` adds the IPv4 addresses, because
    // the host itself connects to 127.0.0.1 (configuration manual, `bind`).
    let v4v6 = node.role.is_control_plane() && node.address.is_ipv6();
    let bind = match (node.role.is_control_plane(), v4v6) {
        (_, true) => format!(":::{port}"),
        (true, _) => format!("*:{port}"),
        _ => format!("127.0.0.1:{port}"),
    };
    let backends: Vec<_> =
        planes.iter().map(|n| json!({ "name": n.name, "address": authority(n.address, 6443) })).collect();
    render("haproxy.cfg", json!({ "bind": bind, "v4v6": v4v6, "backends": backends }))
}

/// The static pod of the load balancer. An annotation has the digest of its configuration `cfg`, so that the kubelet
/// restarts the pod when the configuration changes.
pub fn haproxy_pod(_: &Inventory, cfg: &str, image: &str) -> Result<String> {
    haproxy_manifest("haproxy", cfg, image)
}

/// The static pod that accepts connections while that of [`haproxy_pod`] is replaced. It requests no resources, so that
/// the kubelet evicts no pod for it.
pub fn haproxy_standby(cfg: &str, image: &str) -> Result<String> {
    haproxy_manifest("haproxy-next", cfg, image)
}

/// Both pods run as root, not as the user of the image: Linux shares a port only between processes of one user, and the
/// port may be below 1024.
fn haproxy_manifest(name: &str, cfg: &str, image: &str) -> Result<String> {
    let (digest, config) = (Digest::of(cfg.as_bytes()), format!("/etc/provision/{name}.cfg"));
    render("haproxy.yaml", json!({ "name": name, "config": config, "image": image, "digest": digest.hex() }))
}

/// The configuration of keepalived on a control plane.
pub fn keepalived_conf(inv: &Inventory, node: &Node) -> Result<String> {
    let planes = inv.control_planes();
    let place = planes.iter().position(|n| n.name == node.name).unwrap_or(0);
    let peers: Vec<String> = planes.iter().filter(|n| n.name != node.name).map(|n| n.address.to_string()).collect();
    render(
        "keepalived.conf",
        json!({
            "state": if place == 0 { "MASTER" } else { "BACKUP" },
            "interface": inv.endpoint.interface,
            "router_id": inv.endpoint.virtual_router_id.unwrap_or(51),
            // A failed check subtracts more than the distance between the first and the last control plane.
            "priority": 150_usize.saturating_sub(place * 10),
            "weight": planes.len() * 10,
            "address": node.address.to_string(),
            "peers": peers,
            // keepalived 2.3 drops a script whose path has a link, as /bin is in many images, but not in the default one.
            "has_default_image": inv.endpoint.keepalived_image.is_none(),
            "vip": inv.api_endpoint().host,
            "port": inv.api_endpoint().port,
        }),
    )
}

/// The static pod of keepalived.
pub fn keepalived_pod(inv: &Inventory, node: &Node, image: &str) -> Result<String> {
    let digest = Digest::of(keepalived_conf(inv, node)?.as_bytes());
    render("keepalived.yaml", json!({ "image": image, "digest": digest.hex() }))
}

/// The static pod of kube-vip. Since Kubernetes 1.29 admin.conf has no rights until kubeadm has bound them. Therefore
/// kube-vip uses super-admin.conf while init runs on the first control plane (`first`).
pub fn kube_vip_pod(inv: &Inventory, node: &Node, image: &str, first: bool) -> Result<String> {
    let version = inv.cluster.version.parsed()?;
    let super_admin = first && version.minor >= 29;
    let conf = if super_admin { "/etc/kubernetes/super-admin.conf" } else { "/etc/kubernetes/admin.conf" };
    let endpoint = inv.api_endpoint();
    render(
        "kube-vip.yaml",
        json!({ "image": image, "node": node.name, "interface": inv.endpoint.interface, "vip": endpoint.host, "port": endpoint.port, "conf": conf }),
    )
}

/// The configuration of the CNI plugin `bridge` with the node's subnet of each pod network.
///
/// `ipMasq` is off because it would also masquerade packets to the pods of other nodes. The node masquerades only what
/// leaves the cluster: see [`crate::cluster::state::network::Network`].
pub fn cni_conflist(inv: &Inventory, shares: &[IpNet], link_mtu: Option<u32>) -> Result<String> {
    let ranges: Vec<_> = shares.iter().map(|s| json!([{ "subnet": s.to_string() }])).collect();
    let routes: Vec<_> =
        shares.iter().map(|s| json!({ "dst": if matches!(s, IpNet::V4(_)) { "0.0.0.0/0" } else { "::/0" } })).collect();
    let mut bridge = json!({
        "type": "bridge", "bridge": "cni0", "isGateway": true, "isDefaultGateway": false, "ipMasq": false,
        "hairpinMode": true, "ipam": { "type": "host-local", "ranges": ranges, "routes": routes },
    });
    // Jumbo frames may end at the next router, so a larger MTU than the plugin's own is the site's decision.
    if let Some(mtu) = inv.cni.mtu.or(link_mtu.filter(|mtu| *mtu < 1500)) {
        bridge["mtu"] = json!(mtu);
    }
    let list = json!({
        "cniVersion": "0.4.0", "name": "provision",
        "plugins": [bridge, { "type": "portmap", "capabilities": { "portMappings": true } }],
    });
    let mut text = serde_json::to_string_pretty(&list).context(|| "failed to write the CNI configuration".into())?;
    text.push('\n');
    Ok(text)
}

/// The unit of the built-in registry.
pub fn registry_unit(listen: std::net::SocketAddr) -> Result<String> {
    render("provision-registry.service", json!({ "listen": listen.to_string() }))
}

/// The unit of a member of the external etcd that provision builds.
pub fn etcd_unit(inv: &Inventory, node: &Node) -> Result<String> {
    const CERTS: &str = "/run/provision-etcd";
    let (client, peer) = (authority(node.address, 2379), authority(node.address, 2380));
    let mut arguments: BTreeMap<String, String> = [
        ("name", node.name.clone()),
        ("data-dir", "/var/lib/provision-etcd".into()),
        ("listen-client-urls", format!("https://127.0.0.1:2379,https://{client}")),
        ("advertise-client-urls", format!("https://{client}")),
        ("listen-peer-urls", format!("https://{peer}")),
        ("initial-advertise-peer-urls", format!("https://{peer}")),
        ("listen-metrics-urls", "http://127.0.0.1:2381".into()),
        ("client-cert-auth", "true".into()),
        ("trusted-ca-file", format!("{CERTS}/ca.crt")),
        ("cert-file", format!("{CERTS}/server.crt")),
        ("key-file", format!("{CERTS}/server.key")),
        ("peer-client-cert-auth", "true".into()),
        ("peer-trusted-ca-file", format!("{CERTS}/ca.crt")),
        ("peer-cert-file", format!("{CERTS}/peer.crt")),
        ("peer-key-file", format!("{CERTS}/peer.key")),
        // The value that kubeadm uses.
        ("snapshot-count", "10000".into()),
    ]
    .into_iter()
    .map(|(name, value)| (name.to_owned(), value))
    .collect();
    arguments.extend(inv.etcd.extra_args.clone());
    let arguments: Vec<String> = arguments.iter().map(|(name, value)| format!("--{name}={value}")).collect();
    render("provision-etcd.service", json!({ "arguments": arguments }))
}

/// The environment file for a member of etcd that starts without data. All members of a new etcd start with the same
/// list, and etcd forms when more than half of them run. `state` is `new` or `existing`.
#[must_use]
pub fn etcd_initial(cluster: &str, members: &[(String, String)], state: &str) -> String {
    let members: Vec<String> = members.iter().map(|(name, url)| format!("{name}={url}")).collect();
    let variables = [("CLUSTER", members.join(",").as_str()), ("CLUSTER_STATE", state), ("CLUSTER_TOKEN", cluster)]
        .map(|(name, value)| environment_line(&format!("ETCD_INITIAL_{name}"), value));
    format!("# Written by provision\n{}", variables.concat())
}

/// The unit that creates a backup on the control plane of this name.
pub fn snapshot_service(node: &str, export: Option<&str>, is_stacked: bool) -> Result<String> {
    let pod = if is_stacked { "etcd" } else { "kube-apiserver" };
    render("provision-etcd-snapshot.service", json!({ "node": node, "export": export, "pod": pod }))
}

/// The timer of the scheduled backups. `schedule` is a value for `OnCalendar=`.
pub fn snapshot_timer(schedule: &str) -> Result<String> {
    render("provision-etcd-snapshot.timer", json!({ "schedule": schedule }))
}

/// The unit that renews the certificates of a control plane after a delay, and restarts these components.
pub fn renewal_service(program: &str, renewal: Renewal<'_>, delay_s: usize, components: &[&str]) -> Result<String> {
    let days = match renewal {
        Renewal::BeforeExpiry { days } => days.to_string(),
        Renewal::Scheduled(_) => String::new(),
    };
    let values = json!({ "program": program, "days": days, "delay_s": delay_s.to_string(), "components": components });
    render("provision-renew-certificates.service", values)
}

/// The timer of that unit.
pub fn renewal_timer(renewal: Renewal<'_>) -> Result<String> {
    let schedule = match renewal {
        Renewal::BeforeExpiry { .. } => "",
        Renewal::Scheduled(schedule) => schedule,
    };
    render("provision-renew-certificates.timer", json!({ "schedule": schedule }))
}

/// `/etc/sysctl.d/90-provision.conf`
pub fn sysctl_conf(settings: &[(&str, &str)]) -> Result<String> {
    let settings: Vec<_> = settings.iter().map(|(k, v)| json!({ "key": k, "value": v })).collect();
    render("sysctl.conf", json!({ "settings": settings }))
}

/// `/etc/modules-load.d/provision.conf`
pub fn modules_conf(modules: &[&str]) -> Result<String> {
    render("modules.conf", json!({ "modules": modules }))
}

fn authority(address: IpAddr, port: u16) -> String {
    std::net::SocketAddr::new(address, port).to_string()
}
