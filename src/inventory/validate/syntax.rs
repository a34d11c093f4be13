//! The syntax of names, labels, taints and versions, as in Kubernetes.

use std::net::{IpAddr, Ipv6Addr};

use crate::core::escape::is_hidden;
use crate::core::image::full_name;

/// Whether the text is a DNS label (RFC 1123), like the name of a cluster.
pub(crate) fn is_dns_label(text: &str) -> bool {
    text.len() <= 63 && is_framed(text, |b| b.is_ascii_lowercase() || b.is_ascii_digit(), |b| b == b'-')
}

/// Whether the text is a DNS subdomain (RFC 1123), like the name of a node: labels with dots between them.
pub(crate) fn is_dns_name(text: &str) -> bool {
    text.len() <= 253 && text.split('.').all(is_dns_label)
}

/// Whether the text is the DNS name of a host. Its last label is never a number (RFC 3696, section 2): `192.0.2.300` is
/// a mistyped address.
pub(super) fn is_host_name(text: &str) -> bool {
    is_dns_name(text) && text.rsplit('.').next().is_some_and(|last| last.bytes().any(|b| !b.is_ascii_digit()))
}

/// A label's or taint's key: `name` or `prefix/name`.
pub(super) fn is_label_key(text: &str) -> bool {
    match text.split_once('/') {
        Some((prefix, name)) => is_dns_name(prefix) && is_label_name(name),
        None => is_label_name(text),
    }
}

/// A label's or taint's value; it may be empty.
pub(super) fn is_label_value(text: &str) -> bool {
    text.is_empty() || is_label_name(text)
}

/// `key=value:Effect` or `key:Effect`.
pub(super) fn is_taint(text: &str) -> bool {
    let Some((what, effect)) = text.rsplit_once(':') else { return false };
    let (key, value) = what.split_once('=').unwrap_or((what, ""));
    matches!(effect, "NoSchedule" | "PreferNoSchedule" | "NoExecute") && is_label_key(key) && is_label_value(value)
}

/// Parses a boolean like Go's `strconv.ParseBool`, which every component uses for its arguments.
pub(super) fn go_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "TRUE" | "true" | "True" => Some(true),
        "0" | "f" | "F" | "FALSE" | "false" | "False" => Some(false),
        _ => None,
    }
}

/// A name of an environment variable.
pub(super) fn is_env_name(text: &str) -> bool {
    !text.starts_with(|c: char| c.is_ascii_digit())
        && !text.is_empty()
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_')
}

/// `major.minor.patch` of digits, with an optional pre-release, as in the URLs of upstream downloads.
pub(super) fn is_release(text: &str) -> bool {
    let (numbers, pre) = text.split_once('-').unwrap_or((text, "0"));
    let plain = |p: &str| !p.is_empty() && p.len() <= 6 && p.bytes().all(|b| b.is_ascii_digit());
    numbers.split('.').count() == 3
        && numbers.split('.').all(plain)
        && !pre.is_empty()
        && pre.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'.')
}

/// An `http` or `https` URL to which paths can be appended. It contains no character that ends a quoted string in a
/// file that is generated from it.
pub(super) fn is_base_url(text: &str) -> bool {
    let plain = text.chars().all(|c| c.is_ascii_graphic() && !matches!(c, '"' | '\'' | '\\' | '?' | '#'));
    plain
        && (text.starts_with("https://") || text.starts_with("http://"))
        && reqwest::Url::parse(text).is_ok_and(|url| url.has_host())
}

/// A registry as in the names of images: `host` or `host:port`.
pub(super) fn is_registry(text: &str) -> bool {
    let (host, port) = match text.rsplit_once(':') {
        // The colons of an IPv6 address are inside the brackets.
        Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
        _ => (text, None),
    };
    let address = host.strip_prefix('[').and_then(|h| h.strip_suffix(']'));
    let named = address.map_or_else(|| is_dns_name(host), |a| a.parse::<Ipv6Addr>().is_ok());
    named && port.is_none_or(|p| p.parse::<u16>().is_ok_and(|p| p != 0))
}

/// A prefix for the names of repositories: path components as in the OCI distribution specification, but without `__`.
pub(super) fn is_path_prefix(text: &str) -> bool {
    text.len() <= 128 && text.split('/').all(|part| part.split(['.', '_']).all(is_dns_label))
}

/// An image tag, as the OCI distribution specification has it.
pub(super) fn is_image_tag(text: &str) -> bool {
    text.len() <= 128
        && text.bytes().next().is_some_and(|b| b.is_ascii_alphanumeric() || b == b'_')
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'.' | b'-'))
}

/// The name of an argument of a Kubernetes or etcd program, without the dashes. Arguments of the logging library
/// contain underscores, like `log_dir`.
pub(super) fn is_argument_name(text: &str) -> bool {
    !text.is_empty()
        && !text.starts_with('-')
        && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || matches!(b, b'-' | b'_'))
}

/// A phase of kubeadm, like `addon/coredns`.
pub(super) fn is_phase_name(text: &str) -> bool {
    text.split('/').all(is_dns_label)
}

/// A preflight check of kubeadm, like `FileContent--proc-sys-net-ipv4-ip_forward`.
pub(super) fn is_check_name(text: &str) -> bool {
    text.bytes().next().is_some_and(|b| b.is_ascii_alphanumeric())
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.'))
}

/// A feature gate, like `NodeSwap`.
pub(super) fn is_gate_name(text: &str) -> bool {
    text.bytes().next().is_some_and(|b| b.is_ascii_alphabetic()) && text.bytes().all(|b| b.is_ascii_alphanumeric())
}

/// The part before the names of images: a registry, with an optional path.
pub(super) fn is_repository(text: &str) -> bool {
    full_name(&format!("{text}/name")).is_some()
}

/// The name of a chart in the index of its repository.
pub(super) fn is_chart_name(text: &str) -> bool {
    text.bytes().next().is_some_and(|b| b.is_ascii_alphanumeric())
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.' | b'+'))
}

/// An IP address.
pub(super) fn is_address(text: &str) -> bool {
    text.parse::<IpAddr>().is_ok()
}

/// An address that the kubelet accepts for its node (`validateNodeIP` in pkg/kubelet/kubelet_node_status.go of
/// Kubernetes).
pub(super) fn is_node_address(address: IpAddr) -> bool {
    let is_link_local = match address {
        IpAddr::V4(a) => a.is_link_local(),
        IpAddr::V6(a) => a.is_unicast_link_local(),
    };
    !(is_link_local || address.is_unspecified() || address.is_loopback() || address.is_multicast())
}

/// The name of a network interface. Of the characters that the kernel allows (IFNAMSIZ, `dev_valid_name`), only those
/// are accepted that have no special meaning in configuration files.
pub(super) fn is_interface(text: &str) -> bool {
    text.len() <= 15
        && text.bytes().next().is_some_and(|b| b.is_ascii_alphanumeric() || b == b'_')
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.' | b'+' | b'@'))
}

/// The target of an SSH connection: an address, with a zone when it is link-local, or a name. The name may be known
/// only to the local resolver.
pub(crate) fn is_ssh_host(text: &str) -> bool {
    let (address, zone) = text.split_once('%').map_or((text, None), |(address, zone)| (address, Some(zone)));
    if is_address(address) {
        return zone.is_none_or(is_interface);
    }
    let part = |p: &str| {
        p.bytes().next().is_some_and(|b| b != b'-')
            && p.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_'))
    };
    let name = text.strip_suffix('.').unwrap_or(text);
    name.len() <= 253 && name.split('.').all(part)
}

/// A login name. Names of a directory service like `EXAMPLE\admin` or `admin@example` are accepted, and names by which
/// an SSH gateway selects the host, like `root@local@server:SSH:alice`.
pub(crate) fn is_login(text: &str) -> bool {
    let special = |c: char| c.is_whitespace() || is_hidden(c) || matches!(c, '"' | '\'' | '/');
    !text.is_empty() && text.len() <= 256 && !text.starts_with('-') && !text.contains(special)
}

/// A pool's name, which is used only in the inventory.
pub(super) fn is_pool_name(text: &str) -> bool {
    !text.is_empty() && text.chars().count() <= 63 && text.trim() == text && !text.contains(is_hidden)
}

/// An absolute path on a node that components accept as an argument.
pub(super) fn is_node_path(text: &str) -> bool {
    let special = |c: char| c.is_whitespace() || is_hidden(c) || matches!(c, '"' | '\'' | '\\');
    text.starts_with('/') && !text.contains(special) && text.split('/').all(|part| part != "..")
}

fn is_label_name(text: &str) -> bool {
    text.len() <= 63 && is_framed(text, |b| b.is_ascii_alphanumeric(), |b| matches!(b, b'-' | b'_' | b'.'))
}

// Whether the text is not empty, consists of `outer` and `inner` bytes, and has `outer` bytes at both ends.
fn is_framed(text: &str, outer: impl Fn(u8) -> bool, inner: impl Fn(u8) -> bool) -> bool {
    let bytes = text.as_bytes();
    bytes.first().is_some_and(|b| outer(*b))
        && bytes.last().is_some_and(|b| outer(*b))
        && bytes.iter().all(|b| outer(*b) || inner(*b))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_names_urls_and_paths_are_accepted_and_invalid_ones_are_refused() {
        for good in ["a", "cp-1", "0a"] {
            assert!(is_dns_label(good), "{good}");
        }
        for bad in ["", "-a", "a-", "A", "a_b", "a.b", "\u{e9}"] {
            assert!(!is_dns_label(bad), "{bad}");
        }
        assert!(is_label_key("topology.kubernetes.io/zone") && !is_label_key("a/b/c") && !is_label_key("/x"));
        assert!(is_taint("dedicated=db:NoSchedule") && is_taint("a.b/c:NoExecute"));
        assert!(!is_taint("dedicated=db") && !is_taint("x:Never") && !is_taint("=v:NoSchedule"));
        assert!(is_host_name("api.example") && is_host_name("10-0-0-1.example") && is_host_name("api"));
        assert!(!is_host_name("192.0.2.300") && !is_host_name("192.0.2") && !is_host_name("Api"));
        assert!(is_release("2.1.4") && is_release("2.0.0-rc.1") && !is_release("v2.1.4") && !is_release("2.1"));
        assert!(is_base_url("https://m.example/a/b") && is_base_url("http://[fd00::1]:5000"));
        for bad in ["", "m.example", "ftp://m.example", "https://", "https://m\"]\nx", "https://m/?a", "https://m /"] {
            assert!(!is_base_url(bad), "{bad}");
        }
        assert!(is_registry("docker.io") && is_registry("localhost:5000") && is_registry("[fd00::1]:5000"));
        for bad in ["", "../../x", "https://docker.io", "docker.io/library", "a:0", "a:", "_default"] {
            assert!(!is_registry(bad), "{bad}");
        }
        for good in ["v", "feature-gates", "log_dir"] {
            assert!(is_argument_name(good), "{good}");
        }
        for bad in ["", "-v", "v=2", "a b", "a\nb", "V"] {
            assert!(!is_argument_name(bad), "{bad}");
        }
        for good in ["bastion", "Bastion_1.example.", "192.0.2.1", "fe80::1%eth0", "fd00::1"] {
            assert!(is_ssh_host(good), "{good}");
        }
        for bad in ["", "-oProxyCommand=x", "a b", "a:22", "user@a", "a..b", "192.0.2.1%a b", "a\n"] {
            assert!(!is_ssh_host(bad), "{bad}");
        }
        assert!(is_login("admin") && is_login("EXAMPLE\\admin") && is_login("admin@example"));
        assert!(is_login("root@local@server:SSH:alice"));
        assert!(!is_login("-l") && !is_login("a b") && !is_login("a\n") && !is_login(""));
        assert!(is_repository("registry.example:5000/k8s") && is_repository("registry.k8s.io"));
        assert!(!is_repository("registry.k8s.io/a:1") && !is_repository("") && !is_repository("a\nb"));
        assert!(
            is_interface("enp3s0f0np0") && is_interface("bond0.100") && !is_interface("a b") && !is_interface("{x}")
        );
        assert!(
            is_node_path("/etc/a/b.crt") && !is_node_path("etc/a") && !is_node_path("/a b") && !is_node_path("/a/../b")
        );
        assert!(is_check_name("Port-6443") && is_check_name("all") && !is_check_name("a,b") && !is_check_name(""));
        assert!(is_image_tag("3.10.1") && !is_image_tag("a:b") && !is_image_tag(""));
    }
}
