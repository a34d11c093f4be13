//! The firewall rules of hosts, loaded by the real `nft` in network namespaces, with real connections between them.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use provision::cluster::facts::needed;
use provision::cluster::ports::ports;
use provision::cluster::state::{firewall_rules, firewall_unit};
use provision::inventory::{Inventory, Node, parse};

/// Runs a script as root in a new network namespace, with these arguments.
fn in_namespace(text: &str, args: &[&str]) -> String {
    let path = std::env::var("PATH").unwrap_or_default();
    let out = Command::new("unshare")
        .args(["--net", "sh", "-ec", text, "sh"])
        .args(args)
        .env("PATH", format!("/usr/sbin:/usr/bin:/sbin:/bin:{path}"))
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&out.stderr);
    assert!(out.status.success(), "this test needs root and Debian's packages nftables and python3: {said}");
    String::from_utf8(out.stdout).unwrap()
}

const CLUSTER: &str = r#"
[cluster]
name = "t"
version = "1.36.2"
[network]
pods = ["10.244.0.0/16", "fd00:244::/56"]
services = ["10.96.0.0/16", "fd00:96::/112"]
[[hosts]]
name = "cp1"
address = "192.0.2.1"
second_address = "2001:db8::1"
role = "control-plane"
[[hosts]]
name = "cp2"
address = "192.0.2.2"
second_address = "2001:db8::2"
role = "control-plane"
[[hosts]]
name = "w1"
address = "192.0.2.11"
second_address = "2001:db8::11"
role = "worker"
"#;

/// The sources of the rules have one network inside another one, which a set of nftables cannot hold.
const RULES: &str = r#"
[security.firewall]
mode = "nftables"
ssh_sources = ["10.9.0.0/24", "10.9.0.1/32", "2001:db8:9::/64"]
api_sources = ["10.8.0.0/24", "2001:db8:8::/64"]
node_port_sources = ["10.7.0.0/24", "2001:db8:7::/64"]
[[security.firewall.allow]]
sources = ["10.6.0.0/24"]
[[security.firewall.allow]]
tcp = [443]
"#;

const VIRTUAL: &str = "[endpoint]\nmode = \"keepalived-haproxy\"\nhost = \"192.0.2.100\"\ninterface = \"eth0\"\n";

fn inventory(more: &str) -> Inventory {
    let text = format!("{more}\n{CLUSTER}");
    parse(&text).unwrap_or_else(|d| panic!("{d:?}")).inventory
}

/// On the host with the addresses `$2 $3`, loads the rules `$1`. Another namespace has all other addresses, and connects
/// from them: each argument from the fourth on is `SOURCE TARGET PORT`. Prints those that an answer came for. Port 30080 is
/// a NodePort: the host redirects it to another port.
const CONNECT: &str = r#"
rules=$1 v4=$2 v6=$3; shift 3
unshare --net sleep 60 & other=$!
trap 'kill $other' EXIT
until [ "$(readlink /proc/$other/ns/net)" != "$(readlink /proc/$$/ns/net)" ]; do sleep 0.05; done
ip link add near type veth peer name far netns $other
at() { nsenter -t $other -n "$@"; }
for i in lo near; do ip link set $i up; done
for i in lo far; do at ip link set $i up; done
ip addr add "$v4/32" dev near; ip addr add "$v6/128" dev near nodad
ip route add default dev near; ip -6 route add default dev near
at ip route add "$v4" dev far; at ip -6 route add "$v6" dev far
for a in $(printf '%s\n' "$@" | cut -d' ' -f1 | sort -u); do
    case $a in *:*) at ip addr add "$a/128" dev far nodad ;; *) at ip addr add "$a/32" dev far ;; esac
done
nft 'table inet services { chain pre { type nat hook prerouting priority -100; tcp dport 30080 redirect to :8080; }; }'
printf %s "$rules" | nft -f -
printf %s "$rules" | nft -f -
sleep 0.5
at python3 -c '
import select, socket, sys, time
tries = []
for words in sys.argv[1:]:
    source, target, port = words.split()
    s = socket.socket(socket.AF_INET6 if ":" in source else socket.AF_INET)
    s.setblocking(False)
    s.bind((source, 0))
    s.connect_ex((target, int(port)))
    tries.append((s, words))
end = time.time() + 2.5
while tries and time.time() < end:
    # Nothing listens, so a packet that is accepted is answered with a reset.
    poll = select.poll()
    for s, _ in tries: poll.register(s, select.POLLOUT)
    ready = {fd for fd, _ in poll.poll(200)}
    for s, words in [t for t in tries if t[0].fileno() in ready]:
        error = s.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        print(words if error == 111 else f"{words}: error {error}")
    tries = [t for t in tries if t[0].fileno() not in ready]
' "$@"
"#;

/// A connection: from an address to a port.
type Tried = (String, u16);

/// The connections to `to` that its rules accept.
fn accepted(inv: &Inventory, to: &Node, tried: &BTreeSet<Tried>) -> BTreeSet<Tried> {
    let rules = firewall_rules(inv, inv.own_firewall().unwrap(), to).unwrap();
    let [v4, v6]: [String; 2] = to.addresses().map(|a| a.to_string()).collect::<Vec<_>>().try_into().unwrap();
    let target = |from: &str| if from.contains(':') { &v6 } else { &v4 };
    let words: Vec<String> = tried.iter().map(|(from, port)| format!("{from} {} {port}", target(from))).collect();
    let args: Vec<&str> = [&*rules, &*v4, &*v6].into_iter().chain(words.iter().map(String::as_str)).collect();
    let read = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        assert_eq!(words.len(), 3, "{line}");
        (words[0].to_owned(), words[2].parse().unwrap())
    };
    in_namespace(CONNECT, &args).lines().map(read).collect()
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn firewall_rules_accept_each_source_only_on_its_allowed_ports() {
    let inv = inventory(&format!("{VIRTUAL}{RULES}"));
    let all = [22, 443, 2379, 2380, 6443, 8443, 9100, 10250, 30080];
    // By peer: its addresses, and the ports that it reaches on a control plane and on a worker.
    let peers: [([&str; 2], &[u16], &[u16]); 7] = [
        (
            ["192.0.2.2", "2001:db8::2"],
            &[443, 2379, 2380, 6443, 8443, 9100, 10250, 30080],
            &[443, 6443, 8443, 9100, 10250, 30080, 2379, 2380],
        ),
        (["192.0.2.12", "2001:db8::12"], &[443], &[443]),
        (
            ["10.244.3.4", "fd00:244::304"],
            &[443, 6443, 8443, 9100, 10250, 30080],
            &[443, 6443, 8443, 9100, 10250, 30080, 2379, 2380],
        ),
        (["10.9.0.1", "2001:db8:9::1"], &[22, 443], &[22, 443]),
        (["10.8.0.1", "2001:db8:8::1"], &[443, 6443, 8443], &[443]),
        (["10.7.0.1", "2001:db8:7::1"], &[443, 30080], &[443, 30080]),
        (["198.51.100.1", "2001:db8:5::1"], &[443], &[443]),
    ];
    for (name, worker) in [("cp1", false), ("w1", true)] {
        let to = inv.nodes().into_iter().find(|n| n.name == name).unwrap();
        let (mut tried, mut wanted) = (BTreeSet::new(), BTreeSet::new());
        for (addresses, plane, work) in &peers {
            for address in addresses {
                tried.extend(all.map(|port| ((*address).to_owned(), port)));
                let ports = if worker { work } else { plane };
                wanted.extend(ports.iter().map(|port| ((*address).to_owned(), *port)));
            }
        }
        // This network may use everything, also the ports of etcd.
        tried.extend(all.map(|port| ("10.6.0.1".to_owned(), port)));
        wanted.extend(all.map(|port| ("10.6.0.1".to_owned(), port)));
        let found = accepted(&inv, &to, &tried);
        let (more, less) =
            (found.difference(&wanted).collect::<Vec<_>>(), wanted.difference(&found).collect::<Vec<_>>());
        assert!(more.is_empty() && less.is_empty(), "{name}: accepted {more:?}, dropped {less:?}");
    }
}

/// The connections that `preflight` tests are those that the rules must accept.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn empty_list_of_sources_accepts_nobody_from_outside_the_cluster() {
    let rules = "[security.firewall]\nmode = 'nftables'\napi_sources = []\nnode_port_sources = []\n\
                 allow = [{ sources = [], tcp = [443] }, { sources = [] }]\n";
    let inv = inventory(&format!("{VIRTUAL}{rules}"));
    let to = inv.nodes().into_iter().find(|node| node.name == "cp1").unwrap();
    let from = |address: &str, ports: &[u16]| BTreeSet::from_iter(ports.iter().map(|port| (address.to_owned(), *port)));

    let ports = [22, 443, 6443, 30080];
    assert_eq!(accepted(&inv, &to, &from("198.51.100.1", &ports)), from("198.51.100.1", &[22]));
    assert_eq!(accepted(&inv, &to, &from("192.0.2.2", &ports)), from("192.0.2.2", &ports));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn firewall_rules_accept_all_required_connections_between_hosts() {
    let etcd = "[etcd]\nmode = \"external\"\nhosts = [\"e1\", \"cp1\"]";
    let e1 = "[[hosts]]\nname = \"e1\"\naddress = \"192.0.2.21\"\nsecond_address = \"2001:db8::21\"\nrole = \"etcd\"\n";
    let registry = "[registry]\nmode = \"builtin\"\nhosts = [\"w1\"]";
    let haproxy = "[endpoint]\nmode = \"haproxy\"";
    for (more, own_etcd) in [(registry, false), (etcd, true)] {
        let hosts = if own_etcd { e1 } else { "" };
        let inv = inventory(&format!("{haproxy}\n{more}\n{RULES}\n{hosts}"));
        let mut count = 0;
        for to in inv.machines() {
            let mut by_port: BTreeMap<u16, Vec<String>> = BTreeMap::new();
            for from in inv.machines().into_iter().filter(|n| n.name != to.name) {
                for port in needed(&inv, &from, &to) {
                    by_port.entry(port).or_default().extend(from.addresses().map(|a| a.to_string()));
                }
            }
            let tried: BTreeSet<Tried> =
                by_port.into_iter().flat_map(|(port, all)| all.into_iter().map(move |from| (from, port))).collect();
            count += tried.len();
            assert_eq!(accepted(&inv, &to, &tried), tried, "{}", to.name);
        }
        assert!(count > 15, "only {count} connections were tried");
    }
}

#[test]
fn firewall_rules_and_unit_match_their_snapshots() {
    let inv = inventory(&format!("[endpoint]\nmode = \"haproxy\"\n{RULES}"));
    let rules = |nth: usize| firewall_rules(&inv, inv.own_firewall().unwrap(), &inv.nodes()[nth]).unwrap();
    insta::assert_snapshot!("firewall-control-plane", rules(0));
    insta::assert_snapshot!("firewall-worker", rules(2));
    insta::assert_snapshot!("firewall-service", firewall_unit().unwrap());
}

/// The manual lists the ports for people who write the rules themselves.
#[test]
fn manual_lists_every_port_between_the_hosts() {
    let manual = include_str!("../../docs/src/install.md");
    let inv = inventory(&format!("{VIRTUAL}[registry]\nmode = \"builtin\"\nhosts = [\"w1\"]"));
    let all: BTreeSet<u16> = inv.machines().iter().flat_map(|host| ports(&inv, host)).map(|port| port.number).collect();
    assert_eq!(all.len(), 6, "{all:?}");
    for port in all {
        assert!(manual.contains(&format!("| TCP {port}")), "{port}");
    }
}

/// The rules of provision are not taken for a firewall of the site.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn preflight_does_not_report_the_firewall_rules_of_provision() {
    let inv = inventory(&format!("[endpoint]\nmode = \"haproxy\"\n{RULES}"));
    let rules = firewall_rules(&inv, inv.own_firewall().unwrap(), &inv.nodes()[0]).unwrap();
    let script = |more: &str| {
        let probe = include_str!("../../src/cluster/state/network/firewall.sh");
        format!("printf %s \"$1\" | nft -f -\n{more}\nset +e\n{probe}")
    };
    assert_eq!(in_namespace(&script(""), &[&rules]), "");
    let site = "nft 'table inet site { chain in { type filter hook input priority 0; tcp dport 22 drop; }; }'";
    assert_eq!(in_namespace(&script(site), &[&rules]), "nftables inet site in\n");
}

/// Imitates systemd: a timer is a process that waits, and a unit loads nothing.
const SYSTEMD: &str = r##"
cat >"$d/systemd-run" <<'END'
#!/bin/sh
while [ "$1" != sh ]; do
    case $1 in --on-active=*) after=${1#*=} ;; --unit=*) unit=${1#*=} ;; esac
    shift
done
(sleep "$after"; "$@") >/dev/null 2>&1 &
echo $! >"$d/$unit.timer"
END
cat >"$d/systemctl" <<'END'
#!/bin/sh
case $1 in
list-units) cd "$d" && ls | grep '^provision-firewall-undo-' ;;
stop) cd "$d" && for t in $2; do [ ! -e "$t" ] || { kill "$(cat "$t")"; rm "$t"; }; done ;;
esac
exit 0
END
sed -i "s,\$d,$d,g" "$d/systemctl" "$d/systemd-run"
chmod +x "$d/systemctl" "$d/systemd-run"
export PATH="$d:$PATH"
table() { nft list table inet provision 2>/dev/null | sed -n 's/.*chain \(rules-[a-z]*\).*/\1/p'; }
rules() { printf 'table inet provision\ndelete table inet provision\ntable inet provision { chain rules-%s { }; }\n' "$1" >"$d/new"; }
"##;

/// The scripts that load and keep rules, as shell functions. Their files are in a directory of the test.
fn functions(dir: &str) -> String {
    let previous = include_str!("../../src/action/firewall/firewall_previous.sh");
    let put = include_str!("../../src/host/put.sh");
    let all = [
        ("try", include_str!("../../src/action/firewall/firewall_try.sh")),
        ("confirm", include_str!("../../src/action/firewall/firewall_confirm.sh")),
        ("undo", include_str!("../../src/action/firewall/firewall_undo.sh")),
        ("remove", include_str!("../../src/action/firewall/firewall_remove.sh")),
    ];
    let functions = all.map(|(name, text)| format!("{name}() (\nset +e\n{put}{previous}{text}\n)\n")).concat();
    let functions = functions.replace("/etc/provision", dir).replace("/etc/systemd/system", dir);
    format!("d={dir}\n{SYSTEMD}\n{functions}")
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn unconfirmed_firewall_rules_are_rolled_back_after_the_timeout() {
    let dir = tempfile::tempdir().unwrap();
    let functions = functions(dir.path().to_str().unwrap());
    let said = in_namespace(
        &format!(
            r#"{functions}
            rules one; try "$d/new" 1; echo "loaded $(table)"; sleep 1.5; echo "alone $(table)"
            try "$d/new" 1; confirm "$d/new" rules-one; sleep 1.5; echo "kept $(table)"
            rules two; try "$d/new" 1; echo "loaded $(table)"; sleep 1.5; echo "back to $(table)"
            confirm "$d/new" rules-two 2>/dev/null || echo "too late $(table)"
            rules three; try "$d/new" 60; undo; echo "undone $(table) $(ls "$d" | grep -c undo)"
            rules four; try "$d/new" 1; try "$d/new" 60; sleep 1.5; echo "again $(table)"; confirm "$d/new" rules-four
            echo 'table inet provision {{ nonsense }}' >"$d/new"; try "$d/new" 1 2>/dev/null || echo "refused $(table)"
            remove; echo "removed $(table)"; ls "$d"/*.nft 2>/dev/null || echo none"#
        ),
        &[],
    );
    let expected = [
        "loaded rules-one",
        "alone ",
        "kept rules-one",
        "loaded rules-two",
        "back to rules-one",
        "too late rules-one",
        "undone rules-one 0",
        "again rules-four",
        "refused rules-four",
        "removed ",
        "none",
    ];
    assert_eq!(said.lines().collect::<Vec<_>>(), expected, "{said}");
}
