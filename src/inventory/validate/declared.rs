//! Validates what a component declares. Its names reach scripts that run as root on every node.

use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, at};
use crate::inventory::{CatalogEntry, ComponentCheck};

/// The protocols of the routes that the kernel and the host's own programs create.
const HOST_PROTOCOLS: [&str; 15] =
    ["all", "unspec", "redirect", "kernel", "boot", "static", "ra", "dhcp", "0", "1", "2", "3", "4", "9", "16"];
/// How the names of the host's own interfaces begin.
const HOST_LINKS: [&str; 13] =
    ["eth", "eno", "ens", "enp", "enx", "bond", "team", "vlan", "ibp", "wlan", "wlp", "virbr", "docker"];
/// The same for names in which a digit follows, like `br0`. Components have names like `br-int`.
const NUMBERED_HOST_LINKS: [&str; 4] = ["br", "em", "ib", "p"];
/// The built-in chains of iptables, and how the chains of the host's own programs begin.
const HOST_CHAINS: [&str; 9] =
    ["INPUT", "OUTPUT", "FORWARD", "PREROUTING", "POSTROUTING", "DOCKER", "LIBVIRT_", "f2b-", "ufw"];
/// The tables of iptables and of the host's firewalls in nftables.
const HOST_NFT_TABLES: [&str; 7] = ["filter", "mangle", "nat", "raw", "security", "firewalld", "provision"];
/// Directories that a component may have files in, and that are not its own.
const SHARED: &[&str] = &[
    "/etc/cni/net.d",
    "/etc/systemd/system",
    "/opt/cni/bin",
    "/run/containerd",
    "/run/systemd",
    "/sys/fs/bpf",
    "/sys/fs/cgroup",
    "/usr/local/bin",
    "/usr/local/sbin",
    "/usr/lib/modules",
    "/usr/lib/systemd/system",
    "/var/lib/containerd",
    "/var/lib/dpkg",
    "/var/lib/kubelet",
    "/var/lib/rpm",
];
/// Directories in which a component has nothing.
const FOREIGN: &[&str] = &[
    "/boot/",
    "/dev/",
    "/etc/kubernetes/",
    "/etc/provision/",
    "/etc/ssh/",
    "/home/",
    "/proc/",
    "/root/",
    "/run/provision/",
    "/usr/lib/aarch64-linux-gnu/",
    "/usr/lib/x86_64-linux-gnu/",
    "/var/lib/containers/",
    "/var/lib/docker/",
    "/var/lib/etcd/",
    "/var/lib/longhorn/",
    "/var/lib/mysql/",
    "/var/lib/pgsql/",
    "/var/lib/postgresql/",
    "/var/lib/private/",
    "/var/lib/provision/",
    "/var/lib/provision-backups/",
    "/var/lib/provision-etcd/",
    "/var/lib/provision-lease/",
    "/var/lib/provision-runtime/",
    "/var/lib/rook/",
    "/var/lib/systemd/",
    "/var/log/audit/",
    "/var/log/journal/",
    "/var/log/kubernetes/",
];

/// Whether the text starts with a letter or a digit, and has only these and `more`.
fn is_word(text: &str, more: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || more.contains(c))
}

fn is_own_nft_table(name: &str) -> bool {
    is_word(name, "-_") && !HOST_NFT_TABLES.contains(&name)
}

fn is_rule_comment(prefix: &str) -> bool {
    prefix.strip_suffix(':').is_some_and(|word| is_word(word, "-_"))
}

/// A shorter prefix would match what belongs to others.
fn is_name_or_prefix(text: &str) -> bool {
    let name = text.strip_suffix('*').unwrap_or(text);
    name.len() >= 3 && is_word(name, "._-")
}

/// Whether the name, or the prefix before a `*`, cannot match the usual name of a host's interface.
fn is_own_link(link: &str) -> bool {
    let overlaps =
        |host: &str| link.starts_with(host) || link.strip_suffix('*').is_some_and(|stem| host.starts_with(stem));
    let is_numbered =
        |host: &str| link.strip_prefix(host).is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    is_name_or_prefix(link)
        && !HOST_LINKS.into_iter().any(overlaps)
        && !NUMBERED_HOST_LINKS.into_iter().any(is_numbered)
}

fn is_own_chain(prefix: &str) -> bool {
    let overlaps = |host: &str| prefix.starts_with(host) || host.starts_with(prefix);
    prefix.len() >= 3 && is_word(prefix, "_-") && !HOST_CHAINS.into_iter().any(overlaps)
}

/// Whether the path is absolute, and no directory of the system or of Kubernetes.
fn is_own_path(path: &str) -> bool {
    let parts: Vec<&str> = path.split('/').collect();
    let ["", first, between @ .., last] = &parts[..] else { return false };
    let is_deep = !between.is_empty() || *first == "run";
    let stem = path.strip_suffix('*');
    let covers = |dir: &str| {
        stem.map_or_else(|| format!("{dir}/").starts_with(&format!("{path}/")), |stem| dir.starts_with(stem))
    };
    if SHARED.iter().chain(FOREIGN).copied().any(covers) || FOREIGN.iter().any(|dir| path.starts_with(dir)) {
        return false;
    }
    is_deep && between.iter().chain([first]).all(|part| is_word(part, "._-")) && is_name_or_prefix(last)
}

pub(super) fn check(entry: &CatalogEntry, found: &mut Vec<Finding>) {
    let mut each = |path: [&str; 2], names: &[String], is_valid: &dyn Fn(&str) -> bool, help: &str| {
        for name in names.iter().filter(|name| !is_valid(name)) {
            found.push(Finding::error(at(path), format!("\"{}\" is not valid here", shown(name)), help));
        }
    };
    let (hosts, leaves) = (&entry.hosts, &entry.leaves);
    let (is_plain, plain) = (|name: &str| is_word(name, "._+-"), "use letters, digits and . _ + -");
    let packages: Vec<String> = hosts.packages.iter().flat_map(|p| [&p.program, &p.deb, &p.rpm]).cloned().collect();
    each(["hosts", "packages"], &packages, &is_plain, plain);
    each(["hosts", "units"], &hosts.units, &is_plain, plain);
    each(["hosts", "modules"], &hosts.modules, &is_plain, plain);
    each(
        ["leaves", "links"],
        &leaves.links,
        &is_own_link,
        "use a name of at least three characters that no interface of the host has; `*` may follow",
    );
    let help = "use a prefix of at least three letters, digits, _ and - that no chain of the host has";
    each(["leaves", "chains"], &leaves.chains, &is_own_chain, help);
    let tables: Vec<String> = leaves.route_tables.iter().map(u32::to_string).collect();
    let own = "name only what the component creates";
    each(["leaves", "route_tables"], &tables, &|table| !["0", "253", "254", "255"].contains(&table), own);
    let is_protocol = |name: &str| is_word(name, "-") && !name.starts_with('0') && !HOST_PROTOCOLS.contains(&name);
    each(["leaves", "route_protocols"], &leaves.route_protocols, &is_protocol, own);
    each(["leaves", "nft_tables"], &leaves.nft_tables, &is_own_nft_table, own);
    each(["leaves", "rule_comments"], &leaves.rule_comments, &is_rule_comment, "use a word and a colon");
    let deep =
        "use an absolute path of the component's own, of at least three parts or two below /run, without white space";
    each(["leaves", "mounts"], &leaves.mounts, &|path| is_own_path(path) && !path.ends_with('*'), deep);
    each(["leaves", "paths"], &leaves.paths, &is_own_path, deep);
    for check in &entry.checks {
        let is_valid = match check {
            ComponentCheck::Answer { path, contains, .. } => path.starts_with('/') && !contains.is_empty(),
            ComponentCheck::Refused { objects, says } => !objects.is_empty() && !says.is_empty(),
            ComponentCheck::Reconciled { objects, .. } => !objects.is_empty(),
            ComponentCheck::Ingress { class, service } => !class.is_empty() && !service.is_empty(),
            ComponentCheck::Volume { class, .. } => !class.is_empty(),
            ComponentCheck::LoadBalancer {} => true,
        };
        if !is_valid {
            let message = format!("the check \"{}\" is not valid", shown(check.what()));
            found.push(Finding::error(
                at(["checks"]),
                message,
                "leave none of its keys empty, and begin a `path` with /",
            ));
        }
    }
    let of_checks = entry.checks.iter().filter_map(|check| match check {
        ComponentCheck::Reconciled { ready, .. } => Some(ready),
        _ => None,
    });
    if of_checks.clone().any(|ready| ready.only_with.is_some()) {
        let help = "remove it: a check is omitted when one of its placeholders has no value";
        found.push(Finding::error(at(["checks"]), "`only_with` has no effect in a check", help));
    }
    for ready in entry.ready.iter().chain(of_checks) {
        let is_valid = match (&ready.condition, &ready.field) {
            (Some(condition), None) => is_word(condition, "./-") && ready.values.is_empty(),
            (None, Some(field)) => is_word(field, "._") && !ready.values.is_empty(),
            _ => false,
        };
        if !is_valid || !is_word(&ready.resource, ".-") {
            let message = format!("the state of \"{}\" is not valid", shown(&ready.resource));
            found.push(Finding::error(at(["ready"]), message, "set `condition`, or `field` with `values`"));
        }
        if let Some(name) = ready.only_with.as_ref().filter(|name| !entry.settings.contains_key(*name)) {
            let message = format!("\"{}\" in `only_with` is not a setting", shown(name));
            found.push(Finding::error(at(["ready"]), message, "name a table of [settings], or remove the key"));
        }
    }
}
