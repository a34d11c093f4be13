//! All that a support bundle reads on hosts. Every command only reads, and no other file is opened.

use super::item::Form::{self, Log, Objects, Text};
use super::listings::Listing;
use crate::cluster::api::{ApiPath, Resource};
use crate::cluster::state::etcd::space::member_hosts;
use crate::core::node_paths::POD_LOG_DIR;
use crate::inventory::{Inventory, Node};

/// The path of an item below its folder, its form, and the command that prints it.
pub(super) struct Source {
    pub(super) path: String,
    pub(super) form: Form,
    pub(super) command: Vec<String>,
    /// The lists of the API that the command prints.
    pub(super) listings: Vec<Listing>,
}

impl Source {
    /// `line` has no quotes: a space separates its words.
    pub(super) fn new(path: impl Into<String>, form: Form, line: &str) -> Self {
        Self { path: path.into(), form, command: line.split(' ').map(str::to_owned).collect(), listings: Vec::new() }
    }

    pub(super) fn with(mut self, words: &[impl AsRef<str>]) -> Self {
        self.command.extend(words.iter().map(|word| word.as_ref().to_owned()));
        self
    }
}

/// Processes are listed without their arguments, and containers without their environment.
const HOST: [(&str, &str); 14] = [
    ("hostname.txt", "uname -n"),
    ("kernel.txt", "cat /proc/version /proc/uptime /proc/loadavg /proc/meminfo"),
    ("disks.txt", "df -Pk"),
    ("inodes.txt", "df -Pi"),
    ("processes.txt", "ps -eo pid,ppid,user,stat,rss,time,etime,comm"),
    ("units.txt", "systemctl list-units --all --no-pager --plain --type=service,timer"),
    ("addresses.txt", "ip address"),
    ("routes.txt", "ip route show table all"),
    ("listeners.txt", "ss -lntup"),
    ("iptables.txt", "iptables-save"),
    ("nftables.txt", "nft list ruleset"),
    ("containers.txt", "ctr -n k8s.io containers ls"),
    ("tasks.txt", "ctr -n k8s.io tasks ls"),
    ("images.txt", "ctr -n k8s.io images ls"),
];

const JOURNALS: [(&str, &str); 5] = [
    ("kubelet.log", "-u kubelet"),
    ("containerd.log", "-u containerd"),
    ("provision.log", "-u provision-*"),
    ("kernel.log", "_TRANSPORT=kernel"),
    ("warnings.log", "-p warning"),
];

/// The files of settings. A `*` matches a part of a name.
const FILES: [&str; 13] = [
    "/etc/os-release",
    "/etc/hosts",
    "/etc/resolv.conf",
    "/etc/containerd/config.toml",
    "/etc/cni/net.d/*.conf",
    "/etc/cni/net.d/*.conflist",
    "/etc/kubernetes/manifests/*",
    "/etc/provision/network.conf",
    "/etc/systemd/system/containerd.service.d/*.conf",
    "/etc/systemd/system/kubelet.service.d/*.conf",
    "/etc/systemd/system/provision-etcd.service",
    "/var/lib/kubelet/config.yaml",
    "/var/lib/kubelet/kubeadm-flags.env",
];

const EACH_ON_A_LINE: &str = r#"-ojsonpath={range .items[*]}{@}{"\n"}{end}"#;

const TABLES: [(&str, &str); 8] = [
    ("nodes.txt", "nodes -o wide"),
    ("pods.txt", "pods -A -o wide"),
    ("workloads.txt", "deployments,daemonsets,statefulsets,jobs,poddisruptionbudgets -A"),
    ("services.txt", "services,endpointslices -A"),
    ("volumes.txt", "storageclasses,persistentvolumes,persistentvolumeclaims -A"),
    ("extensions.txt", "apiservices,validatingwebhookconfigurations,mutatingwebhookconfigurations"),
    ("leases.txt", "leases -A"),
    ("certificate-requests.txt", "certificatesigningrequests"),
];

/// The arguments of kubectl for the API server of this control plane instead of the endpoint.
pub(super) fn own_server(node: &Node) -> String {
    format!("--server=https://{}", std::net::SocketAddr::new(node.address, 6443))
}

/// The state of a host.
pub(super) fn of_host(inv: &Inventory, node: &Node) -> Vec<Source> {
    let mut all: Vec<Source> = HOST.iter().map(|(path, line)| Source::new(*path, Text, line)).collect();
    if inv.control_planes().iter().any(|plane| plane.name == node.name) {
        all.push(Source::new("readyz.txt", Text, "kubectl get --raw /readyz?verbose").with(&[own_server(node)]));
    }
    if member_hosts(inv).iter().any(|member| member.name == node.name) {
        all.push(Source::new("etcd-status.txt", Text, "etcdctl endpoint status -w table"));
        all.push(Source::new("etcd-members.txt", Text, "etcdctl member list -w table"));
        all.push(Source::new("etcd-alarms.txt", Text, "etcdctl alarm list"));
    }
    all
}

/// The journals of systemd. A line has more than 32 bytes, so `most` bytes are reached before the number of lines.
pub(super) fn journals(hours: u32, most: usize) -> Vec<Source> {
    let read = format!("journalctl --no-pager --all --utc -o short-iso-precise --since=-{hours}h -n {}", most / 32 + 1);
    JOURNALS.iter().map(|(path, of)| Source::new(format!("journal/{path}"), Log, &format!("{read} {of}"))).collect()
}

/// The patterns of the files that are copied: settings, and the logs of the containers of these namespaces.
pub(super) fn patterns(namespaces: &[String]) -> Vec<String> {
    let logs = namespaces.iter().map(|namespace| format!("{POD_LOG_DIR}/{namespace}_*/*/*.log"));
    FILES.iter().map(|&pattern| pattern.to_owned()).chain(logs).collect()
}

/// The source of a file that a host has listed. `None` for a path that no pattern allows.
pub(super) fn file(path: &str, patterns: &[String]) -> Option<Source> {
    let is_plain = path.len() <= 512 && path.bytes().all(|b| b.is_ascii_alphanumeric() || b"/._-".contains(&b));
    let part_matches = |(pattern, part): (&str, &str)| match pattern.split_once('*') {
        Some((start, end)) => {
            !part.is_empty() && !part.starts_with('.') && part.starts_with(start) && part.ends_with(end)
        }
        None => pattern == part,
    };
    let matches = |pattern: &String| {
        pattern.split('/').count() == path.split('/').count()
            && pattern.split('/').zip(path.split('/')).all(part_matches)
    };
    let form = match path {
        _ if path.starts_with(POD_LOG_DIR) => Log,
        _ if path.starts_with("/etc/kubernetes/manifests/") => Form::Manifest,
        _ => Text,
    };
    (is_plain && patterns.iter().any(matches)).then(|| Source::new(format!("files{path}"), form, "cat").with(&[path]))
}

/// The objects and events of the cluster.
pub(super) fn of_api(namespaces: &[String]) -> Vec<Source> {
    let mut all: Vec<Source> = TABLES.iter().map(|(path, what)| table(path, Text, what)).collect();
    all.push(table("events.txt", Log, "events -A -o wide --sort-by=.lastTimestamp"));

    all.push(objects("nodes.yaml", &["nodes"], Resource::NODES.all()));
    for name in namespaces {
        all.push(objects(&format!("pods/{name}.yaml"), &["pods", "-n", name], Resource::PODS.within(name)));
    }
    all
}

fn table(path: &str, form: Form, arguments: &str) -> Source {
    let listings = arguments.split([' ', ',']).filter_map(Listing::of).collect();
    Source { listings, ..Source::new(path, form, &format!("kubectl get {arguments}")) }
}

fn objects(path: &str, arguments: &[&str], list: ApiPath) -> Source {
    let source = Source::new(path, Objects, "kubectl get").with(arguments).with(&[EACH_ON_A_LINE]);
    Source { listings: vec![Listing { path: list, fields: "" }], ..source }
}

/// The lines with secrets in the files that provision writes. They are searched for, and never stored.
pub(super) fn secrets_of_host() -> Source {
    let line = "grep -rhsiE secret|token|password|authorization /etc/provision/files /etc/containerd";
    Source::new("known-secrets", Text, line)
}

/// The data of the Secrets of a namespace. It is searched for, and never stored.
pub(super) fn secrets_of(namespace: &str) -> Source {
    let line = "kubectl get secrets --field-selector=type!=helm.sh/release.v1 -n";
    let data = r#"-ojsonpath={range .items[*]}{.data}{"\n"}{end}"#;
    Source::new(format!("known-secrets/{namespace}"), Text, line).with(&[namespace, data])
}
