//! The findings for real mounts, interfaces, routes and files of a site, and the trust file of fapolicyd.

use provision::cluster::facts::{Facts, Finding, HostFacts, Severity, Site, preflight};
use provision::host::{Query, Script};
use provision::plan::sysctl_findings;

use super::scratch_host::{on_scratch_host, text};

const LINK: &str = "ip link add eth0 type veth peer name eth1; ip link set eth0 up; ip link set eth1 up
    ip addr add 192.0.2.1/24 dev eth0; rm -rf /etc/sysctl.* /usr/lib/sysctl.d /etc/cloud /etc/resolv.conf";
const DIRS: &str = "/usr/local/bin\n/opt/cni/bin\n/var/lib/containerd\n/var/lib/kubelet\n/var/lib/etcd";

fn site(prepare: &str) -> Site {
    let test = format!("{LINK}\n{prepare}\nrun \"$FACTS\" '' '' localhost '' '' '' '{DIRS}'");
    Site::read(&on_scratch_host(&[("FACTS", Query::Facts.text())], &test))
}

/// The findings of a check when the hosts cp and w, at the address `worker`, have these facts.
fn findings(sites: Vec<Site>, worker: &str, check: &str) -> Vec<Finding> {
    let text = format!(
        "[cluster]\nname = \"t\"\nversion = \"1.36.3\"\n[endpoint]\nmode = \"first-node\"\n[preflight]\nfree_disk_mib = 300\n\
         [network]\npods = [\"10.244.0.0/16\"]\nservices = [\"10.96.0.0/16\"]\n\
         [[hosts]]\nname = \"cp\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n\
         [[hosts]]\nname = \"w\"\naddress = \"{worker}\"\nrole = \"worker\"\n"
    );
    let inv = provision::inventory::parse(&text).unwrap().inventory;
    let hosts = ["cp", "w"]
        .into_iter()
        .zip(sites)
        .map(|(name, site)| (name.into(), HostFacts { site, ..HostFacts::default() }));
    let facts = Facts::without_cluster(hosts.collect());
    preflight(&inv, &facts)
        .into_iter()
        .chain(sysctl_findings(&inv, &facts))
        .filter(|f| f.check.name() == check)
        .collect()
}

fn said(prepare: &str, check: &str) -> Vec<String> {
    let found = findings(vec![site(prepare)], "192.0.2.2", check);
    found.iter().map(|f| format!("{:?}: {}", f.severity, f.message)).collect()
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn addresses_routes_and_servers_inside_the_networks_of_the_cluster_are_reported() {
    let found = said(
        "ip addr add 10.244.7.1/24 dev eth1; ip route add default via 192.0.2.254
        ip route add 10.96.5.0/24 via 192.0.2.254; ip route add 10.0.0.0/8 via 192.0.2.254
        write /etc/resolv.conf 'nameserver 10.96.0.53'; rm /etc/hosts; write /etc/hosts '10.244.9.9 ldap'
        ip link add cni0 type bridge; ip addr add 10.244.0.1/24 dev cni0; ip route add 10.244.1.0/24 via 192.0.2.2",
        "network",
    );
    let (pods, services) = ("network.pods 10.244.0.0/16 overlaps", "network.services 10.96.0.0/16 overlaps");
    assert_eq!(
        found,
        [
            format!("Error: {pods} the address 10.244.7.1/24 of eth1"),
            format!("Error: {pods} ldap of /etc/hosts at 10.244.9.9"),
            format!("Warning: {pods} the route to 10.0.0.0/8 via 192.0.2.254 on eth0"),
            format!("Error: {services} the name server 10.96.0.53"),
            format!("Warning: {services} the route to 10.0.0.0/8 via 192.0.2.254 on eth0"),
            format!("Error: {services} the route to 10.96.5.0/24 via 192.0.2.254 on eth0"),
        ]
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn bridge_is_refused_exactly_when_the_kernel_refuses_the_other_node_as_a_next_hop() {
    let hop = "ip route add 10.244.1.0/24 via 198.51.100.2";
    let routed = site(&format!("ip route add default via 192.0.2.254; if {hop}; then exit 1; fi"));
    let found = findings(vec![routed], "198.51.100.2", "network");
    assert!(found.len() == 1 && found[0].message.starts_with("w (198.51.100.2) is in another subnet"), "{found:?}");
    let on_link = site(&format!("ip route add 198.51.100.0/24 dev eth0; {hop}"));
    assert_eq!(findings(vec![on_link], "198.51.100.2", "network"), []);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn only_the_interface_with_the_address_of_the_node_needs_its_own_mac() {
    let host = |address: &str, mac: &str| {
        site(&format!(
            "ip addr flush dev eth0; ip addr add {address}/24 dev eth0; ip link set eth0 address {mac}
            ip addr add 10.0.2.15/24 dev eth1; ip link set eth1 address ee:ee:ee:ee:ee:ee; mount -t sysfs none /sys"
        ))
    };
    let first = host("192.0.2.1", "02:00:00:00:00:01");
    for (mac, count) in [("02:00:00:00:00:02", 0), ("02:00:00:00:00:01", 1)] {
        assert_eq!(findings(vec![first.clone(), host("192.0.2.2", mac)], "192.0.2.2", "mac").len(), count, "{mac}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn free_space_is_measured_on_the_file_system_of_each_directory() {
    let disks = |containerd: &str, etcd: &str| {
        let prepare = format!(
            "mount -o remount,size=50m /var/lib; mkdir '/opt/a disk' /var/lib/etcd; ln -s '/opt/a disk' /var/lib/containerd
            mount -t tmpfs -o size={containerd} none '/opt/a disk'; mount -t tmpfs -o size={etcd} none /var/lib/etcd
            mkdir /var/lib/etcd/lost+found; minimal_busybox"
        );
        said(&prepare, "disk")
    };
    assert_eq!(disks("400m", "200m"), [""; 0]);
    assert_eq!(
        disks("200m", "100m"),
        [
            "Error: 200 MiB free for /var/lib/containerd, 300 MiB required",
            "Error: 100 MiB free on /var/lib/etcd, 160 MiB required for /var/lib/etcd"
        ]
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn file_system_without_d_type_is_found_in_its_superblock() {
    let on_ext4 = |features: &str, tools: &str| {
        let prepare = format!(
            "truncate -s 1G /opt/disk; mkfs.ext4 -q -O ^has_journal,{features} /opt/disk
            mount -o loop,noinit_itable /opt/disk /var/lib; {tools}"
        );
        said(&prepare, "disk")
    };
    let refusal = "Error: the overlayfs snapshotter of containerd does not work in /var/lib/containerd: /var/lib is ext4 \
                   without d_type";

    for tools in [":", "minimal_busybox"] {
        assert_eq!(on_ext4("^filetype", tools), [refusal], "{tools}");
        assert_eq!(on_ext4("filetype", tools), [""; 0], "{tools}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn multipathd_counts_until_it_cannot_start_or_its_blacklist_has_the_volumes() {
    let claims = |state: &str, configuration: &str| {
        let without_program = "write /usr/local/bin/multipath 'exit 1'; chmod +x /usr/local/bin/multipath";
        site(&format!("{without_program}; {state}; write /etc/multipath.conf '{configuration}'")).multipath
    };
    let of_vendor = |name: &str| format!("blacklist {{\n device {{\n vendor \"{name}\"\n product \".*\"\n }}\n}}");
    let all_disks = "blacklist {\n devnode \"^sd[a-z0-9]+\"\n}";

    assert!(!claims(":", "#"));
    assert!(claims("systemctl start multipathd.socket", "#"));
    assert!(claims("systemctl enable multipathd.socket", "#"));
    for (configuration, is_claimed) in [
        ("blacklist {\n}".to_owned(), true),
        ("blacklist {\n devnode \"^sda\"\n}".to_owned(), true),
        (format!("{all_disks}\nblacklist_exceptions {{\n devnode \"^sd\"\n}}"), true),
        (of_vendor("NETAPP"), true),
        (of_vendor("IET"), false),
        (all_disks.to_owned(), false),
    ] {
        assert_eq!(claims("write /run/multipathd.pid", &configuration), is_claimed, "{configuration}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn noexec_is_reported_until_the_printed_remedy_has_run() {
    let hardened = "mount -o remount,noexec /opt; mount -o remount,noexec /var/lib";
    let found = findings(vec![site(hardened)], "192.0.2.2", "noexec");
    let severities: Vec<Severity> = found.iter().map(|f| f.severity).collect();
    assert_eq!(severities, [Severity::Error, Severity::Warning, Severity::Warning], "{found:?}");
    assert!(found[0].message.starts_with("/opt is mounted noexec"), "{found:?}");
    let quoted = |n: usize| found.iter().map(move |f| f.remedy.split('`').nth(n).unwrap());
    let runs = "cp /bin/true /opt/cni/bin; /opt/cni/bin/true";
    let now = quoted(1).collect::<Vec<_>>().join("\n");
    assert_eq!(said(&format!("{hardened}\n{now}\n{runs}"), "noexec"), [""; 0]);
    let fstab = quoted(3).collect::<Vec<_>>().join("\n");
    let boot = format!("mkdir -p $(echo '{fstab}' | cut -d' ' -f1); write /etc/fstab '{fstab}'; mount -a");
    assert_eq!(said(&format!("{hardened}\n{boot}\n{runs}"), "noexec"), [""; 0]);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn files_and_units_that_undo_settings_at_boot_are_named() {
    let prepare = "write /etc/sysctl.d/10-early.conf 'net.bridge.bridge-nf-call-ip6tables = 0'
        write /usr/lib/sysctl.d/95-hidden.conf 'net.bridge.bridge-nf-call-ip6tables = 0'; write /etc/sysctl.d/95-hidden.conf '#'
        write /etc/sysctl.d/99-site.conf '-net/ipv4/ip_forward=0'; write /run/sysctl.d/92-on.conf 'net.ipv4.ip_forward = 1'
        write /etc/sysctl.conf 'net.bridge.bridge-nf-call-iptables = 1'
        write /etc/systemd/zram-generator.conf; write /etc/systemd/system/big.swap; systemctl enable nm-cloud-setup.timer
        write /etc/cloud/cloud.cfg 'manage_etc_hosts: false'; write /etc/cloud/cloud.cfg.d/50.cfg 'manage_etc_hosts: True'";
    let undoing = site(prepare);
    for (check, message) in [
        ("sysctl", "/etc/sysctl.d/99-site.conf sets net.ipv4.ip_forward to 0, and the node needs 1"),
        ("swap", "zram, /etc/systemd/system/big.swap turns swap on at every boot"),
        ("cloud-init", "(manage_etc_hosts in /etc/cloud/cloud.cfg.d/50.cfg)"),
        ("network", "nm-cloud-setup is enabled"),
    ] {
        let found = findings(vec![undoing.clone()], "192.0.2.2", check);
        assert!(
            found.len() == 1 && found[0].severity == Severity::Warning && found[0].message.contains(message),
            "{found:?}"
        );
    }
    let repaired = site(&format!(
        "{prepare}; : >/etc/sysctl.d/99-site.conf; write /etc/cloud/cloud.cfg.d/50.cfg 'manage_etc_hosts: localhost'"
    ));
    for check in ["sysctl", "cloud-init"] {
        assert_eq!(findings(vec![repaired.clone()], "192.0.2.2", check), []);
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn trust_file_follows_installation_upgrade_and_rollback() {
    let [trust, install, keep, rollback] =
        [Script::TrustPrograms, Script::Install, Script::Keep, Script::Rollback].map(text);
    let said = on_scratch_host(
        &[("TRUST", &trust), ("INSTALL", &install), ("KEEP", &keep), ("ROLLBACK", &rollback)],
        r#"minimal_busybox; systemctl start fapolicyd; k=/usr/local/bin/kubelet file=/etc/fapolicyd/trust.d/provision
        write /usr/local/bin/fapolicyd-cli "if [ \$1 = --update ]; then sed 's/^/filedb /' $file >/run/db; else cat /run/db; fi"
        write /opt/old 'echo Kubernetes v1'; write /opt/new 'echo Kubernetes v22'; write /usr/local/bin/ctr changed
        chmod +x /usr/local/bin/fapolicyd-cli /usr/local/bin/ctr
        sum() { sha256sum "$1" | cut -c1-64; }
        loaded() { sed "1d; s/$(sum /opt/old)/OLD/; s/$(sum /opt/new)/NEW/" /run/db; }
        run "$INSTALL" /opt/old "$(sum /opt/old)" $k 0755; test ! -e $file
        run "$TRUST" $k "$(sum /opt/old)" /usr/local/bin/ctr "$(sum /opt/new)" /usr/local/bin/absent 0; loaded
        run "$KEEP" /var/lib/store /var/lib/list; run "$INSTALL" /opt/new "$(sum /opt/new)" $k 0755; loaded
        run "$ROLLBACK" /var/lib/store /var/lib/list; loaded
        write /usr/local/bin/fapolicyd-cli 'exit 1'
        run "$INSTALL" /opt/new "$(sum /opt/new)" $k 0755 2>/dev/null || cat $file"#,
    );
    let entry = |rest: &str| format!("filedb /usr/local/bin/kubelet {rest}\n");
    assert_eq!(said, entry("19 OLD") + &entry("20 NEW") + "v1\n" + &entry("19 OLD") + "# Written by provision\n");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn lease_and_rules_that_reject_forwarding_are_reported_on_a_new_host() {
    let has = |prepare: &str, check: &str, words: &str| said(prepare, check).iter().any(|line| line.contains(words));
    let nftables =
        "nft add table inet site; nft add chain inet site out '{ type filter hook forward priority 0; policy drop; }'";

    assert!(has("ip addr change 192.0.2.1/24 dev eth0 valid_lft 3600 preferred_lft 3600", "address", "is a lease"));
    assert!(has("iptables -A FORWARD -j REJECT", "firewall", "iptables reject forwarded packets"));
    assert!(has(nftables, "firewall", "nftables reject forwarded packets"));

    assert!(!has("", "address", "is a lease"));
    assert!(!has("iptables -A FORWARD -s 198.51.100.0/24 -j REJECT", "firewall", "forwarded"));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn forbidden_module_and_the_last_limit_of_a_shutdown_are_read() {
    let found = site(
        "rm -rf /etc/modprobe.d /usr/lib/modprobe.d /usr/lib/systemd/logind.conf.d
        write /etc/modprobe.d/cis.conf 'install example /bin/false\nblacklist other'
        write /etc/systemd/logind.conf.d/10-early.conf InhibitDelayMaxSec=5
        write /usr/lib/systemd/logind.conf.d/unattended.conf ' InhibitDelayMaxSec = 30s'",
    );

    assert_eq!(found.forbidden_modules, [("example".into(), "/etc/modprobe.d/cis.conf".into())].into());
    assert_eq!(found.shutdown_delay, Some(("/usr/lib/systemd/logind.conf.d/unattended.conf".into(), 30)));
}
