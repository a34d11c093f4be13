//! The real queries answer completely in every state of a host, and the hosts in memory answer the same.

use std::sync::Arc;

use async_trait::async_trait;
use provision::cluster::facts::{HostFacts, gather};
use provision::core::error::{Error, Result};
use provision::core::{Blob, Digest};
use provision::host::{Answer, Command, FileSpec, Host, Output, Probe, Query, script};
use provision::inventory::Inventory;

use super::scratch_host::on_scratch_host;
use crate::support::world::{INVENTORY, bundle, connect, fresh, inventory, read};

/// A scratch host after these commands.
struct Scratch(String);

#[async_trait]
impl Host for Scratch {
    fn name(&self) -> &str {
        "cp1"
    }
    async fn probe(&self, probes: &[Probe]) -> Result<Vec<Answer>> {
        let test = format!("{}\nrun \"$PROBES\"", self.0);
        script::parse(probes, &on_scratch_host(&[("PROBES", &script::render(probes))], &test))
    }
    async fn run(&self, _: &Command) -> Result<Output> {
        Err(Error::failed("not here"))
    }
    async fn write_file(&self, _: &FileSpec) -> Result<()> {
        Err(Error::failed("not here"))
    }
    async fn put_blob(&self, _: &Blob, _: &Digest, _: u64, _: &(dyn Fn(u64) + Send + Sync)) -> Result<()> {
        Err(Error::failed("not here"))
    }
    fn round_trips(&self) -> u64 {
        0
    }
}

async fn facts(inv: &Inventory, commands: String) -> HostFacts {
    // The scratch host has an empty /var/lib, and a host whose package manager lists nothing is reported.
    let status = "Package: dpkg\nStatus: install ok installed\nVersion: 1.21\nArchitecture: all\n";
    let host: Arc<dyn Host> = Arc::new(Scratch(format!("write /var/lib/dpkg/status '{status}'\n{commands}")));
    let all = gather(inv, &[("cp1".to_owned(), host)].into(), 1).await;
    all.unwrap_or_else(|e| panic!("{}", e.report())).hosts.remove("cp1").unwrap()
}

const CLAIMED: &str = "/etc/provision/cluster /etc/kubernetes/pki/ca.crt /etc/kubernetes/bootstrap-kubelet.conf";
const JOINED: &str = "/etc/provision/cluster /etc/provision/joined /etc/kubernetes/kubelet.conf \
                      /etc/kubernetes/admin.conf /usr/local/bin/kubectl";
const COPIES: &str = "/var/lib/provision/recovery/pending /var/lib/provision/recovery/pki/ca.crt";
const INTERRUPTED: &str = "/etc/provision/renewing /etc/provision/restoring /etc/provision/firewall-added \
                           /etc/kubernetes/pki/rotation-ca/old.crt /var/lib/provision/upgrade/kubeadm";

#[tokio::test]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn real_scripts_and_hosts_in_memory_report_the_same_state() {
    let inv = inventory();
    for (files, units) in [
        (String::new(), ""),
        (CLAIMED.to_owned(), "provision-kubeadm-join"),
        (CLAIMED.to_owned(), "provision-kubeadm-init NetworkManager"),
        (format!("{CLAIMED} {COPIES}"), ""),
        (format!("{JOINED} {COPIES}"), ""),
        (format!("{JOINED} {INTERRUPTED}"), "provision-kubeadm-upgrade systemd-networkd"),
    ] {
        // As a program, each file is a kubectl whose API is down.
        let commands = format!(
            "for f in {files}; do write $f false; chmod +x $f; done; for u in {units}; do systemctl start $u; done"
        );
        let real = facts(&inv, commands).await;
        let fake = fresh(&inv, &bundle(&inv));
        if let Some(machine) = fake.world().machines.get_mut("cp1") {
            files.split_whitespace().for_each(|path| machine.write(path, b"false\n", 0o755, 1));
            units.split_whitespace().for_each(|unit| machine.start(&format!("{unit}.service"), 1));
        }
        let modelled =
            gather(&inv, &connect(&fake, &inv).await.unwrap(), 5).await.unwrap().hosts.remove("cp1").unwrap();
        let typed = |host: HostFacts| (host.state, host.upgrade, host.network, host.unmanaged, host.unreadable);
        assert_eq!(typed(real), typed(modelled), "{files} {units}");
    }
}

#[tokio::test]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn facts_are_complete_on_a_minimal_host_and_with_half_written_certificates() {
    let more = "[etcd]\nmode = \"external\"\nhosts = [\"cp1\", \"cp2\", \"cp3\"]\n";
    let inv = read(&format!("{INVENTORY}{more}"));
    for commands in [
        "minimal_busybox; rm -f /etc/os-release",
        "rm /usr/local/bin/systemctl; rm -f /usr/bin/systemctl /usr/bin/ip /usr/sbin/ip /usr/bin/ss /usr/bin/nproc",
        "write /etc/provision/etcd/ca.crt; write /etc/provision/etcd/ca.key",
    ] {
        let found = facts(&inv, commands.to_owned()).await;
        assert!(found.unreadable.is_empty() && found.certificates.unreadable.is_none(), "{commands}: {found:?}");
        assert!(found.etcd.is_some() && found.resolver.is_some() && found.now_s > 0, "{commands}: {found:?}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn audit_script_fails_when_it_cannot_read_and_prints_no_key() {
    let said = on_scratch_host(
        &[("AUDIT", Query::Audit.text())],
        r#"audit() { run "$AUDIT" "$@" 2>/dev/null || echo unknown; }
        pem() { printf -- '-----BEGIN CERTIFICATE-----\n%s\n-----END CERTIFICATE-----\n' "$@"; }
        audit etcd-ca; audit feature-gate AllAlpha; audit not-owned-by root /opt/none
        write /etc/kubernetes/manifests/kube-apiserver.yaml "- --client-ca-file=/opt/a
        - '--etcd-cafile=/opt/b'
        - --encryption-provider-config=/opt/keys"
        pem YQ== Yg== >/opt/a; audit etcd-ca
        pem Yg== >/opt/b; audit etcd-ca
        pem Yw== >/opt/b; audit etcd-ca
        write /opt/real/a.key; chmod 644 /opt/real/a.key; ln -s real /opt/link; audit more-open-than 600 /opt/link '*'
        write /opt/keys "secret: $(head -c 16 /dev/urandom | base64)"
        printf kube-apiserver >/proc/$$/comm; audit encryption
        write /usr/local/bin/systemctl false; audit sshd active"#,
    );
    let wanted =
        "unknown\nunknown\nabsent\nunknown\nthe same CA\ndiffers\n644 /opt/link/a.key\nsecret: masked\nunknown\n";
    assert_eq!(said, wanted);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn api_that_does_not_list_the_nodes_is_not_waited_for_again() {
    let probes = [Query::Nodes.probe(&[]), Query::Corefile.probe(&[]), Query::Upgrade.probe(&[])];
    let said = on_scratch_host(
        &[("PROBES", &script::render(&probes))],
        r#"write /etc/kubernetes/admin.conf; write /usr/local/bin/kubectl '#!/bin/sh
        echo call >>/run/calls; exit 1'; chmod +x /usr/local/bin/kubectl
        run "$PROBES" | cut -d' ' -f1-3; cat /run/calls"#,
    );
    assert_eq!(said, "0 shell 1\n1 shell 1\n2 shell 0\nend\ncall\n");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn systemd_that_does_not_answer_is_not_taken_for_stopped_units() {
    for query in [Query::NodeState, Query::Upgrade, Query::EtcdHost] {
        let said = on_scratch_host(
            &[("QUERY", query.text())],
            r#"ask() { if run "$QUERY" cp1 2>&1 >/dev/null; then echo known; fi; }
            mkdir -p /run/systemd/system; ask
            write /usr/local/bin/systemctl 'echo Connection timed out >&2; exit 1'; ask
            rmdir /run/systemd/system; ask"#,
        );
        // Without systemd no unit runs, and preflight reports that host.
        assert_eq!(said, "known\nsystemd does not answer: Connection timed out\nknown\n", "{query:?}");
    }
}

#[test]
fn failed_listing_of_addresses_or_tables_is_not_taken_for_an_empty_one() {
    let succeeds =
        |text: String| std::process::Command::new("sh").args(["-c", &text]).output().unwrap().status.success();
    let release = include_str!("../../../src/action/virtual_address/release.sh");
    let tables = include_str!("../../../src/action/reset/iptables.sh");

    for works in [true, false] {
        assert_eq!(succeeds(format!("ip() {{ {works}; }}; set -- 192.0.2.1\n{release}")), works);
        assert_eq!(succeeds(format!("nft() {{ {works}; }}\n{tables}\nnft_tables_named kube-proxy")), works);
        assert_eq!(succeeds(format!("nft() {{ {works}; }}\n{tables}\nremove_nft_tables kube-proxy")), works);

        let dir = tempfile::tempdir().unwrap();
        for variant in ["iptables", "iptables-legacy", "ip6tables", "ip6tables-legacy"] {
            std::os::unix::fs::symlink(format!("/bin/{works}"), dir.path().join(format!("{variant}-save"))).unwrap();
        }
        let path = format!("PATH={}:$PATH", dir.path().display());
        assert_eq!(succeeds(format!("{path}\n{tables}\nremove_commented_rules own:")), works);
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn only_a_label_gives_a_node_the_role_of_a_control_plane() {
    let role = r#"{"node-role.kubernetes.io/control-plane":""}"#;
    let other = r#"{"a":"b"}"#;

    for (labels, annotations, has_role) in [(role, other, true), (other, role, false)] {
        let node = format!(r#"{{"metadata":{{"labels":{labels},"annotations":{annotations}}}}}"#);
        let said = on_scratch_host(
            &[("QUERY", Query::NodeState.text()), ("NODE", &node)],
            r#"write /etc/kubernetes/kubelet.conf text; write /run/node "$NODE"
            write /usr/local/bin/kubectl 'cat /run/node'; chmod +x /usr/local/bin/kubectl
            run "$QUERY" w1"#,
        );

        assert!(said.contains("node=yes"), "{said}");
        assert_eq!(said.contains("role=control-plane"), has_role, "{node}");
    }
}

#[test]
fn rules_of_firewalld_are_read_from_the_bus_and_else_with_its_command() {
    let functions = include_str!("../../../src/cluster/state/network/site_firewall_common.sh");
    let bus = r#"case $* in
        *' getDefaultZone') echo 's "public"' ;;
        *' getZoneByName s trusted') echo 'o "/org/fedoraproject/FirewallD1/config/zone/8"' ;;
        *' getZoneByName s public') echo 'o "/org/fedoraproject/FirewallD1/config/zone/7"' ;;
        */zone/8*' getSources') echo 'as 0' ;;
        */zone/7*' getPorts') echo 'a(ss) 1 "22" "tcp"' ;;
        *' getSources s trusted') echo 'as 2 "10.244.0.0/16" "192.0.2.1"' ;;
        *' getPorts s ') echo 'aas 2 2 "6443" "tcp" 2 "30000-32767" "udp"' ;;
        *) return 1 ;;
    esac"#;

    for (busctl, option, rules) in [
        (bus, "", "source=10.244.0.0/16\nsource=192.0.2.1\nport=6443/tcp\nport=30000-32767/udp\n"),
        (bus, "--permanent", "port=22/tcp\n"),
        ("false", "", "source=command\nport=command\n"),
    ] {
        let programs = format!("busctl() {{ {busctl}; }}; firewall-cmd() {{ echo command; }}");
        let text = format!("{programs}\n{functions}rules_of firewalld {option}");
        let output = std::process::Command::new("bash").args(["-c", &text]).output().unwrap();

        assert_eq!(String::from_utf8_lossy(&output.stdout), rules);
    }
}
