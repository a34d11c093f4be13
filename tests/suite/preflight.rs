//! The table of the preflight checks: what runs, and what `preflight.ignore` changes.

use provision::cluster::facts::{Facts, HostFacts, Report, Severity, check_facts};
use provision::inventory::{Check, Inventory, parse};
use serde_json::json;

fn inventory(more: &str) -> Inventory {
    let base = "cluster = { name = 't', version = '1.36.2' }\nendpoint.mode = 'first-node'\n\
                hosts = [{ name = 'a', address = '192.0.2.1', role = 'both' }]\n";
    parse(&format!("{base}{more}")).unwrap().inventory
}

fn facts(host: HostFacts) -> Facts {
    Facts::without_cluster([("a".into(), host)].into())
}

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

    assert_eq!(others, ["packages", "images", "sysctl", "reach", "capacity", "glibc"]);
}

#[test]
fn check_for_joining_hosts_does_not_count_on_a_member() {
    let mut member = HostFacts::default();
    member.state.claim = Some("t".into());
    member.state.kubelet_conf = true;
    member.state.joined = true;
    member.state.node = Some(true);

    let checks = check_facts(&inventory(""), &facts(member)).checks;
    assert!(checks.contains(&Check::Memory), "{checks:?}");
    assert!(!checks.contains(&Check::Cpus) && !checks.contains(&Check::EtcdData), "{checks:?}");
}
