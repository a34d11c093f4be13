//! The kernel settings that Kubernetes needs.

/// The kernel settings that a kubelet with `protectKernelDefaults` requires. Any other kubelet sets them itself.
pub const KERNEL_DEFAULTS: [(&str, &str); 6] = [
    ("vm.overcommit_memory", "1"),
    ("vm.panic_on_oom", "0"),
    ("kernel.panic", "10"),
    ("kernel.panic_on_oops", "1"),
    ("kernel.keys.root_maxkeys", "1000000"),
    ("kernel.keys.root_maxbytes", "25000000"),
];

/// The setting that lets a node forward the IPv4 packets of pods.
pub const FORWARD_IPV4: &str = "net.ipv4.ip_forward";
/// The same for IPv6.
pub const FORWARD_IPV6: &str = "net.ipv6.conf.all.forwarding";
/// The settings that pass bridged packets to iptables.
pub const FILTER_BRIDGES: [&str; 2] = ["net.bridge.bridge-nf-call-iptables", "net.bridge.bridge-nf-call-ip6tables"];

/// Whether a node does not work with another value of this setting, or the kubelet would replace that value.
#[must_use]
pub fn is_required_sysctl(key: &str) -> bool {
    let mut all = KERNEL_DEFAULTS.iter().map(|(key, _)| *key).chain(FILTER_BRIDGES).chain([FORWARD_IPV4, FORWARD_IPV6]);
    all.any(|required| required == key)
}

/// Converts the name of a sysctl to its path below /proc/sys, and back. As in sysctl.d(5), a name has a slash where the
/// path has a dot: `net.ipv4.conf.bond0/100.rp_filter`.
#[must_use]
pub fn other_sysctl_form(name: &str) -> String {
    let swapped = |c: char| match c {
        '.' => '/',
        '/' => '.',
        other => other,
    };
    name.chars().map(swapped).collect()
}
