use super::*;
use crate::cluster::facts::HostFacts;
use crate::host::Query;
use crate::inventory::parse;

const HOSTS: &str = "[[hosts]]\nname = \"cp1\"\naddress = \"10.0.0.1\"\nrole = \"control-plane\"\n\
                     [[hosts]]\nname = \"cp2\"\naddress = \"10.0.0.2\"\nrole = \"control-plane\"\n\
                     [[hosts]]\nname = \"w1\"\naddress = \"10.0.0.3\"\nrole = \"worker\"\n";

fn inventory(endpoint: &str, more: &str) -> Inventory {
    let text = format!("[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\n{endpoint}\n{more}\n{HOSTS}");
    parse(&text).unwrap_or_else(|d| panic!("{d:?}")).inventory
}

fn bare(inv: &Inventory) -> Facts {
    let hosts = inv.hosts.iter().map(|h| (h.name.to_string(), HostFacts::default()));
    Facts::without_cluster(hosts.collect())
}

fn probe_line(inv: &Inventory, host: &str) -> String {
    match reach_questions(inv, &bare(inv), Between::Joining).get(host).and_then(|p| p.get(1)) {
        Some(Probe::Shell(Query::Reach, args)) => crate::core::escape::shell_line(args),
        _ => String::new(),
    }
}

/// Returns the findings for these answers: host, output of the probe, and firewall.
fn found(inv: &Inventory, said: &[(&str, &str, &str)]) -> Vec<Finding> {
    let questions = reach_questions(inv, &bare(inv), Between::All);
    let shell = |stdout: &str| Answer::Shell { code: 0, stdout: stdout.into(), stderr: String::new() };
    let answers = said.iter().map(|(host, reached, firewall)| {
        let probes = &questions[*host];
        (
            (*host).to_owned(),
            probes.iter().cloned().zip([shell(firewall), shell(reached)]).collect::<BTreeMap<Probe, Answer>>(),
        )
    });
    reach_findings(inv, &answers.collect())
}

#[test]
fn host_probes_only_ports_that_its_role_connects_to() {
    let inv = inventory("mode = \"haproxy\"", "");
    assert_eq!(
        probe_line(&inv, "cp1"),
        "'10.0.0.2 2379' '10.0.0.2 2380' '10.0.0.2 6443' '10.0.0.2 10250' '10.0.0.3 10250'"
    );
    assert_eq!(probe_line(&inv, "w1"), "'10.0.0.1 6443' '10.0.0.2 6443'");
    let inv = inventory(
        "mode = \"external\"\nhost = \"api.example\"\nport = 443",
        "[registry]\nmode = \"external\"\nurls = [\"https://harbor.example:5000\"]\n[etcd]\nmode = \"external\"\n\
         endpoints = [\"https://10.9.0.1:2379\"]\nca_file = \"/a\"\ncert_file = \"/b\"\nkey_file = \"/c\"",
    );
    assert_eq!(probe_line(&inv, "w1"), "'10.0.0.1 6443' '10.0.0.2 6443' 'api.example 443' 'harbor.example 5000'");
    assert!(probe_line(&inv, "cp1").contains("'10.9.0.1 2379'") && !probe_line(&inv, "cp1").contains("2380"));
    let inv = inventory("mode = \"haproxy\"", "[registry]\nmode = \"builtin\"\nhosts = [\"w1\", \"cp1\"]");
    assert!(probe_line(&inv, "cp2").contains("'10.0.0.3 5443'") && probe_line(&inv, "w1").contains("'10.0.0.1 5443'"));
}

#[test]
fn reachability_is_not_probed_without_joining_hosts() {
    let inv = inventory("mode = \"haproxy\"", "");
    assert_eq!(reach_questions(&inv, &Facts::without_cluster(Default::default()), Between::All), BTreeMap::new());
    assert_eq!(reach_questions(&inv, &bare(&inv), Between::Joining).len(), 3);
}

#[test]
fn filtered_port_is_reported_with_firewall_and_closed_port_is_accepted() {
    let inv = inventory("mode = \"haproxy\"", "");
    let all = "closed 10.0.0.2 6443\nopen 10.0.0.2 10250\nclosed 10.0.0.3 10250\n";
    assert_eq!(found(&inv, &[("cp1", all, "firewalld\n"), ("w1", "closed 10.0.0.1 6443", "")]), []);
    let blocked = [
        ("cp1", "silent 10.0.0.2 2379\nsilent 10.0.0.2 6443\nclosed 10.0.0.3 10250\n", ""),
        ("cp2", "rejected 10.0.0.1 6443", "nftables inet filter input\n"),
        ("w1", "silent 10.0.0.2 6443\n", ""),
    ];
    let found = found(&inv, &blocked);
    let [first, second] = &found[..] else { panic!("{found:?}") };
    assert_eq!((first.host.as_str(), first.severity), ("cp1", Severity::Error));
    assert_eq!(first.message, "rejected by a firewall or a router at TCP port 6443 from cp2");
    assert!(
        first.remedy.contains("no firewall was found on the host: open TCP 2379, 2380, 6443, 10250 to it"),
        "{first:?}"
    );
    assert_eq!(second.message, "no answer at TCP port 2379, 6443 from cp1, w1");
    let rule = "nft insert rule inet filter input tcp dport '{ 2379, 2380, 6443, 10250 }' accept";
    assert!(second.remedy.contains("nftables is active on the host") && second.remedy.contains(rule), "{second:?}");
}

#[test]
fn remedy_has_the_command_of_the_firewall_on_the_host() {
    let ports = BTreeSet::from([6443, 10250]);
    let opens = |said: &str, endpoint: &str| {
        let inv = inventory(endpoint, "");
        Firewall::read(said).unwrap_or_else(|| panic!("{said}")).opens(&inv, &inv.nodes()[0], &ports)
    };
    for (said, command) in [
        ("firewalld", "firewall-cmd --zone=trusted --add-source=10.244.0.0/16 --add-source=10.0.0.2"),
        ("ufw", "ufw allow from 10.0.0.3 && ufw route allow from 10.244.0.0/16"),
        ("iptables", "iptables -I INPUT -p tcp -m multiport --dports 6443,10250 -j ACCEPT"),
    ] {
        let remedy = opens(said, "mode = \"haproxy\"");
        assert!(remedy.contains(command) && !remedy.contains("vrrp"), "{remedy}");
    }
    let keepalived = "mode = \"keepalived-haproxy\"\nhost = \"10.0.0.9\"\ninterface = \"eth0\"";
    assert!(opens("iptables", keepalived).contains("vrrp"));
    // The output of a host becomes part of a command only if it is a plain name.
    for said in
        ["", "none", "nftables inet filter", "nftables inet $(id) input", "nftables inet filter a\u{1b}", "firewalld x"]
    {
        assert_eq!(Firewall::read(said), None, "{said}");
    }
}

#[test]
fn results_for_addresses_that_were_not_probed_are_ignored() {
    let inv = inventory("mode = \"haproxy\"", "");
    let lies = "silent 10.0.0.9 6443\nsilent 10.0.0.1 22\nsilent x\nsilent 10.0.0.1 99999999\nsilent\n\u{1b}[2J\n";
    assert_eq!(found(&inv, &[("w1", lies, "")]), []);
}

#[test]
fn filtered_external_registry_is_an_error_and_closed_one_is_a_warning() {
    let mut inv =
        inventory("mode = \"haproxy\"", "[registry]\nmode = \"external\"\nurls = [\"https://harbor.example\"]");
    let of = |inv: &Inventory, word: &str| {
        let said = format!("{word} harbor.example 443\n");
        let found = found(inv, &[("cp1", &said, ""), ("w1", &said, "")]);
        let [one] = &found[..] else { panic!("{found:?}") };
        (one.severity, one.message.clone())
    };
    let (severity, message) = of(&inv, "silent");
    assert_eq!((severity, message.as_str()), (Severity::Error, "no answer at harbor.example port 443 from cp1, w1"));
    assert_eq!(of(&inv, "closed").0, Severity::Warning);
    assert!(of(&inv, "unresolved").1.contains("does not resolve"));
    inv.preflight.ignore.push("reach".into());
    assert_eq!(of(&inv, "silent").0, Severity::Warning);
}

#[test]
fn host_of_large_cluster_probes_limited_number_of_addresses() {
    let mut text = "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"haproxy\"\n[network]\npods = [\"10.128.0.0/14\"]\n"
        .to_owned();
    for n in 0..900 {
        let role = if n < 3 { "control-plane" } else { "worker" };
        text +=
            &format!("[[hosts]]\nname = \"n{n}\"\naddress = \"10.0.{}.{}\"\nrole = \"{role}\"\n", n / 200, n % 200 + 1);
    }
    let inv = parse(&text).unwrap_or_else(|d| panic!("{d:?}")).inventory;
    let most = reach_questions(&inv, &bare(&inv), Between::All).into_values().flatten().map(|probe| match probe {
        Probe::Shell(_, args) => args.iter().filter(|target| target.starts_with("10.")).count(),
        _ => 0,
    });
    assert_eq!(most.max(), Some(181), "905 connections of a control plane, every fifth");
}
