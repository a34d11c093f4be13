//! The table of the preflight checks: what runs, and what `preflight.ignore` changes.

use provision::cluster::facts::{
    Facts, HostFacts, Report, Severity, Site, SyncLatency, check_facts, fsync_findings, measure_fsync,
};
use provision::inventory::{Check, Inventory, parse};
use serde_json::json;

use crate::support::world;

fn inventory(more: &str) -> Inventory {
    let base = "cluster = { name = 't', version = '1.36.2' }\nendpoint.mode = 'first-node'\n\
                hosts = [{ name = 'a', address = '192.0.2.1', role = 'both' }]\n";
    parse(&format!("{base}{more}")).unwrap().inventory
}

fn facts(host: HostFacts) -> Facts {
    Facts::without_cluster([("a".into(), host)].into())
}

fn member() -> HostFacts {
    let mut member = HostFacts::default();
    member.state.claim = Some("t".into());
    member.state.kubelet_conf = true;
    member.state.joined = true;
    member.state.node = Some(true);
    member
}

/// The severities of the findings with these words, for a new host and for a member with these lines of the facts.
fn severities(more: &str, site: &str, words: &str) -> [Option<Severity>; 2] {
    [HostFacts::default(), member()].map(|host| {
        let host = HostFacts { site: Site::read(site), ..host };
        let findings = check_facts(&inventory(more), &facts(host)).findings;
        findings.iter().find(|finding| finding.message.contains(words)).map(|finding| finding.severity)
    })
}

const ONLY_NEW_HOSTS_ARE_REFUSED: [Option<Severity>; 2] = [Some(Severity::Error), Some(Severity::Warning)];

#[test]
fn ignored_check_only_warns_unless_it_protects_the_cluster() {
    for name in Check::names() {
        let check: Check = serde_json::from_value(json!(name)).unwrap();
        let severity = |ignored: &str| {
            let mut report = Report::new(&inventory(&format!("preflight.ignore = [{ignored}]")), check);
            report.error("a problem", "a remedy");
            report.into_findings()[0].severity
        };
        let is_kept = ["membership", "ca", "rotation", "restore", "runtime"].contains(&name);

        assert_eq!(severity(""), Severity::Error, "{name}");
        assert_eq!(severity(&format!("'{name}'")) == Severity::Error, is_kept, "{name}");
    }
    assert!(!Check::names().contains(&"probe") && !Check::names().contains(&"drain"));
}

#[test]
fn every_check_of_the_facts_runs_on_a_new_host() {
    let checks = check_facts(&inventory(""), &facts(HostFacts::default())).checks;
    let mut others = Check::names();
    others.retain(|name| checks.iter().all(|check| check.name() != *name));

    assert_eq!(others, ["packages", "images", "sysctl", "reach", "capacity", "glibc", "fsync"]);
}

#[test]
fn check_for_joining_hosts_does_not_count_on_a_member() {
    let checks = check_facts(&inventory(""), &facts(member())).checks;

    assert!(checks.contains(&Check::Memory), "{checks:?}");
    assert!(!checks.contains(&Check::EtcdData), "{checks:?}");
}

#[test]
fn cpu_below_the_level_of_a_component_is_refused_on_a_new_host() {
    let kvm64 = "site.cpu_flags=fpu sse sse2 pni cx16 lahf_lm";
    let nehalem = format!("{kvm64} ssse3 sse4_1 sse4_2 popcnt");
    let lack = "calico needs a CPU with x86-64-v2, and the host's lacks popcnt, sse4_1, sse4_2, ssse3";

    assert_eq!(severities("platform.cni = 'calico'", kvm64, lack), ONLY_NEW_HOSTS_ARE_REFUSED);
    // A processor of ARM has no such line.
    for (more, site) in [("platform.cni = 'calico'", nehalem.as_str()), ("platform.cni = 'calico'", ""), ("", kvm64)] {
        assert_eq!(severities(more, site, "x86-64"), [None; 2], "{more}: {site}");
    }
}

#[test]
fn file_system_that_overlayfs_refuses_is_an_error_on_a_new_host() {
    let native = "runtime.containerd_config.plugins.'io.containerd.cri.v1.images'.snapshotter = 'native'";

    for (more, kind, device_without_d_type, is_refused) in [
        ("", "xfs", "7", true),
        ("", "xfs", "8", false),
        ("", "nfs4", "8", true),
        ("", "overlay", "8", true),
        ("", "btrfs", "8", false),
        (native, "nfs4", "8", false),
    ] {
        let site = format!(
            "site.place=/var/lib/containerd\t7 90000 rw /var\nsite.file_system=/var/lib/containerd\t{kind}\n\
             site.without_d_type={device_without_d_type}"
        );
        assert_eq!(severities(more, &site, "snapshotter"), [is_refused.then_some(Severity::Error), None], "{site}");
    }
}

#[test]
fn file_system_that_a_storage_does_not_support_is_a_warning() {
    for (kind, severity) in [("zfs", Some(Severity::Warning)), ("xfs", None)] {
        let site = format!("site.file_system=/var/lib/longhorn\t{kind}");
        assert_eq!(severities("platform.storage = 'longhorn'", &site, "supports only ext4 or xfs"), [severity; 2]);
    }
}

#[test]
fn multipathd_beside_longhorn_is_refused_on_a_new_host() {
    let longhorn = "platform.storage = 'longhorn'";

    assert_eq!(severities(longhorn, "site.multipath=yes", "multipathd"), ONLY_NEW_HOSTS_ARE_REFUSED);
    assert_eq!(severities(longhorn, "", "multipathd"), [None; 2]);
}

#[test]
fn latency_is_the_99th_percentile_of_valid_times() {
    let output =
        |slow: usize| format!("directory=/\n{}{}", "seconds=0.5\n".repeat(slow), "seconds=9e-05\n".repeat(200 - slow));

    assert_eq!(SyncLatency::read(&output(2)).unwrap().p99_us, 90);
    assert_eq!(SyncLatency::read(&output(3)).unwrap().p99_us, 500_000);
    for wrong in ["", "directory=/", "seconds=1", "directory=/\nseconds=-1", "directory=/\nseconds=1\nseconds=NaN"] {
        assert!(SyncLatency::read(wrong).is_err(), "{wrong}");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_or_unmeasured_disk_of_etcd_is_a_warning_and_apply_does_not_measure() {
    let inv = world::inventory();
    let fake = world::undisturbed(&inv, &world::bundle(&inv)).await;
    assert!(fake.world().log.iter().all(|line| !line.contains(": fsync ")));

    let hosts = world::connect(&fake, &inv).await.unwrap();
    for (output, warning) in [
        ("directory=/var/lib/etcd\nseconds=0.0099", None),
        ("directory=/var/lib/etcd\nseconds=0.025", Some("/var/lib/etcd takes 25.0 ms (99th percentile of 1)")),
        ("", Some("was not measured")),
    ] {
        fake.world().evidence.insert("fsync".into(), output.into());
        let latencies = measure_fsync(&inv, &hosts).await;
        let findings = fsync_findings(&inv, &latencies);

        assert_eq!(Vec::from_iter(latencies.keys()), ["cp1", "cp2", "cp3"]);
        assert_eq!(findings.len(), if warning.is_some() { 3 } else { 0 }, "{output}");
        for finding in findings {
            assert!(finding.severity == Severity::Warning && finding.message.contains(warning.unwrap()), "{finding}");
        }
    }
}

#[test]
fn short_delay_of_a_shutdown_and_a_kernel_without_ipv6_are_warnings_where_they_matter() {
    const LIMIT: &str = "site.shutdown_delay=/etc/systemd/logind.conf.d/z.conf:InhibitDelayMaxSec=30";
    let period = |period: &str| {
        severities(&format!("kubelet.config.shutdownGracePeriod = '{period}'"), LIMIT, "limits the delay")
    };
    assert_eq!([period("1m"), period("30s")], [[Some(Severity::Warning); 2], [None; 2]]);

    let mut inv = inventory("pools.db.kubelet.config.shutdownGracePeriod = '2m'");
    let is_reported = |inv: &Inventory| {
        let findings = check_facts(inv, &facts(HostFacts { site: Site::read(LIMIT), ..member() })).findings;
        findings.iter().any(|finding| finding.message.contains("limits the delay"))
    };
    assert!(!is_reported(&inv));
    inv.hosts[0].pool = Some("db".into());
    assert!(is_reported(&inv));

    let with = |more: &str| severities(more, "site.no_ipv6=yes", "has no IPv6");
    assert_eq!([with("platform.ingress = 'haproxy'"), with("")], [[Some(Severity::Warning); 2], [None; 2]]);
}

#[test]
fn forbidden_module_refuses_a_new_host_and_is_a_warning_while_it_is_loaded() {
    for (state, severity) in [("loadable", Severity::Error), ("present", Severity::Warning)] {
        let site = Site::read("site.forbidden_module=overlay /etc/modprobe.d/cis.conf");
        let host = HostFacts { site, modules: [("overlay".into(), state.into())].into(), ..HostFacts::default() };

        let findings = check_facts(&inventory(""), &facts(host)).findings;
        let finding = findings.iter().find(|finding| finding.message.contains("cis.conf forbids")).unwrap();
        assert_eq!(finding.severity, severity);
    }
}
