//! Scripts for nodes that need a kernel, run with the real programs in a network namespace.

mod answers;
mod api_request;
mod containerd;
mod encryption;
mod endpoint;
mod etcd_drill;
mod kills;
mod lint;
mod node_name;
mod other_runtime;
mod portable;
mod power_loss;
mod prune;
mod recovery;
mod removals;
mod reset;
mod restore;
mod rollback;
mod scratch_host;
mod selinux;
mod site;
mod site_files;
mod upgrade;

use std::process::Command;

const IPTABLES: &str = include_str!("../../src/action/reset/iptables.sh");

/// Runs a script as root in a new network namespace.
fn in_namespace(text: &str) -> String {
    let out = Command::new("unshare")
        .args(["--net", "sh", "-ec", text])
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&out.stderr);
    assert!(out.status.success(), "this test needs root and Debian's package iptables: {said}");
    String::from_utf8(out.stdout).unwrap()
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn iptables_rules_of_kubernetes_are_removed_without_running_their_comments() {
    let dir = tempfile::tempdir().unwrap();
    let ran = dir.path().join("ran");
    let ran = ran.display();
    let kept = in_namespace(&format!(
        "iptables -N KUBE-SERVICES
        iptables -N CNI-FORWARD
        iptables -N OTHERS
        iptables -A INPUT -m comment --comment '$(touch {ran})`touch {ran}`;touch {ran}' -j KUBE-SERVICES
        iptables -A INPUT -p tcp --dport 22 -m comment --comment 'a \\\"quoted\\\" word' -j KUBE-SERVICES
        iptables -A KUBE-SERVICES -m comment --comment '$(touch {ran})' -j CNI-FORWARD
        iptables -A FORWARD -s 10.1.0.0/16 -g CNI-FORWARD
        iptables -A INPUT -m comment --comment 'KUBE-SERVICES $(touch {ran})' -j OTHERS
        iptables -A INPUT -m comment --comment 'x -j KUBE-SERVICES' -j OTHERS
        iptables -t nat -N KUBE-MARK
        iptables -t nat -A POSTROUTING ! -s 10.0.0.0/8 -m comment --comment '$(touch {ran})' -j KUBE-MARK
        {IPTABLES}
        remove_chains 'KUBE-|CNI-'
        iptables-save"
    ));
    assert!(!dir.path().join("ran").exists(), "a comment was run");
    let others = |line: &&str| line.ends_with("-j OTHERS");
    assert!(!kept.lines().filter(|l| !others(l)).any(|l| l.contains("KUBE-") || l.contains("CNI-")), "{kept}");
    assert_eq!(kept.lines().filter(others).count(), 2, "{kept}");
}

const REACH: &str = include_str!("../../src/cluster/state/network/reach.sh");
const FIREWALL: &str = include_str!("../../src/cluster/state/network/firewall.sh");

/// Runs a script on one of two hosts, each of which is a network namespace. This host is 10.77.0.1, and the other one,
/// where `there` runs first, is 10.77.0.2. On the other host, a program listens on port 9001, and nothing listens on
/// 9002. Port 9003 is dropped, 9004 is rejected as firewalld does, and 9005 is rejected with RST.
fn between_two_hosts(there: &str, script: &str) -> String {
    let listen = "use Socket; socket(S, AF_INET, SOCK_STREAM, 0); bind(S, pack_sockaddr_in(9001, INADDR_ANY)); \
                  listen(S, 64); sleep 60";
    in_namespace(&format!(
        r#"ip link set lo up
        unshare --net sleep 60 & other=$!
        trap 'kill $other' EXIT
        until [ "$(readlink /proc/$other/ns/net)" != "$(readlink /proc/$$/ns/net)" ]; do sleep 0.05; done
        ip link add near type veth peer name far netns $other
        ip addr add 10.77.0.1/24 dev near; ip link set near up
        at() {{ nsenter -t $other -n "$@"; }}
        at ip addr add 10.77.0.2/24 dev far; at ip link set far up; at ip link set lo up
        at iptables -A INPUT -p tcp --dport 9003 -j DROP
        at iptables -A INPUT -p tcp --dport 9004 -j REJECT --reject-with icmp-host-prohibited
        at iptables -A INPUT -p tcp --dport 9005 -j REJECT --reject-with tcp-reset
        {there}
        nsenter -t $other -n perl -e '{listen}' & server=$!
        trap 'kill $other $server' EXIT
        until at ss -Hltn | grep -q :9001; do sleep 0.1; done
        {script}"#
    ))
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn port_probe_distinguishes_open_closed_rejected_and_filtered_ports() {
    // Without /dev/tcp in bash, and without perl too, other tools give the same result.
    let no_bash = "timeout() { [ \"$2\" != bash ] || return 127; /usr/bin/timeout \"$@\"; }\n";
    let no_perl = "command() { [ \"$2\" = python3 ] && echo python3; }\n";
    for (what, tools) in
        [("bash", String::new()), ("perl", no_bash.to_owned()), ("python3", format!("{no_bash}{no_perl}"))]
    {
        let targets: Vec<String> = (9001..=9005).map(|port| format!("'10.77.0.2 {port}'")).collect();
        let script = format!(
            "{tools}begun=$(date +%s)\nset -- {}\n( set +e\n{REACH}\n)\n[ $(($(date +%s) - begun)) -lt 20 ] || echo slow",
            targets.join(" ")
        );
        let mut lines: Vec<String> = between_two_hosts("", &script).lines().map(str::to_owned).collect();
        lines.sort();
        let expected = [
            "closed 10.77.0.2 9002",
            "closed 10.77.0.2 9005",
            "open 10.77.0.2 9001",
            "rejected 10.77.0.2 9004",
            "silent 10.77.0.2 9003",
        ];
        assert_eq!(lines, expected, "{what}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn many_filtered_ports_are_probed_in_parallel() {
    let targets: Vec<String> = (0..60).map(|_| "'10.77.0.2 9003'".to_owned()).collect();
    let script = format!(
        "begun=$(date +%s)\nset -- {}\n( set +e\n{REACH}\n)\necho took $(($(date +%s) - begun))",
        targets.join(" ")
    );
    let said = between_two_hosts("", &script);
    assert_eq!(said.lines().filter(|l| *l == "silent 10.77.0.2 9003").count(), 60, "{said}");
    let took = said.lines().find_map(|l| l.strip_prefix("took ")?.parse::<u32>().ok()).unwrap();
    assert!(took < 30, "{took} s: sixty waits of 2 s one after the other are 120");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn firewall_probe_reports_chains_that_drop_or_reject_packets() {
    let firewall = |rules: &str| in_namespace(&format!("{rules}\nset +e\n{FIREWALL}"));
    assert_eq!(firewall("iptables -A INPUT -p tcp --dport 22 -j ACCEPT"), "");
    assert_eq!(firewall("iptables -P INPUT DROP"), "iptables\n");
    assert_eq!(firewall("iptables -A INPUT -p tcp --dport 6443 -j REJECT"), "iptables\n");
    // The chains of Kubernetes are not a firewall.
    assert_eq!(
        firewall("iptables -N KUBE-FIREWALL; iptables -A KUBE-FIREWALL -j DROP; iptables -A INPUT -j KUBE-FIREWALL"),
        ""
    );
    // The output of `nft list ruleset`.
    let ruleset = "table inet filter {\n\tchain output {\n\t\ttype filter hook output priority 0; policy drop;\n\t}\n\tchain input {\n\t\ttype filter hook input priority 0; policy accept;\n\t\ttcp dport 22 accept\n\t\tRULE\n\t}\n\tchain forward {\n\t\tdrop\n\t}\n}";
    for (rule, expected) in [("counter drop", "nftables inet filter input\n"), ("counter accept", "")] {
        let nft =
            format!("iptables() {{ return 1; }}; nft() {{ printf '%s\\n' '{}'; }}", ruleset.replace("RULE", rule));
        let named = "command() { [ \"$2\" = nft ]; }";
        assert_eq!(firewall(&format!("{nft}; {named}")), expected, "{rule}");
    }
}

/// A fake `etcdctl` that changes its list of members and then loses the answer.
const LOSES_ANSWERS: &str = r#"#!/bin/sh
cd "$(dirname "$0")"
while [ "$1" != member ]; do shift; done
echo "$2" >>calls
case $2 in
list) cat members ;;
remove)
    grep -q "^$3," members || { echo 'Error: etcdserver: member not found' >&2; exit 1; }
    grep -v "^$3," members >rest
    mv rest members ;;
add)
    url=${4#--peer-urls=}
    ! grep -qF ", $url," members || { echo 'Error: etcdserver: Peer URLs already exists' >&2; exit 1; }
    echo "cc, unstarted, , $url, , false" >>members ;;
esac
[ "$2" = list ] || { echo 'Error: etcdserver: request timed out' >&2; exit 1; }
"#;

#[test]
fn etcd_member_change_without_an_answer_succeeds_when_the_member_list_shows_it() {
    use std::os::unix::fs::PermissionsExt;
    let dir = tempfile::tempdir().unwrap();
    let tool = dir.path().join("etcdctl");
    std::fs::write(&tool, LOSES_ANSWERS).unwrap();
    std::fs::set_permissions(&tool, std::fs::Permissions::from_mode(0o755)).unwrap();
    let members = dir.path().join("members");
    std::fs::write(&members, "aa, started, w1, https://a:2380, x, false\nbb, started, w2, https://b:2380, y, false\n")
        .unwrap();
    let text = concat!(
        include_str!("../../src/cluster/state/etcd/access.sh"),
        include_str!("../../src/action/etcd/etcd_member.sh")
    );
    for args in [&["remove", "bb"][..], &["add", "w3", "--peer-urls=https://c:2380"]] {
        let out = Command::new("timeout")
            .args(["10", "sh", "-ec", text, "etcd-member", "member"])
            .args(args)
            .env("PATH", format!("{}:/usr/bin:/bin", dir.path().display()))
            .output()
            .unwrap();
        assert!(out.status.success(), "{args:?}: {}", String::from_utf8_lossy(&out.stderr));
    }
    let left = std::fs::read_to_string(&members).unwrap();
    assert_eq!(left, "aa, started, w1, https://a:2380, x, false\ncc, unstarted, , https://c:2380, , false\n");
    assert_eq!(std::fs::read_to_string(dir.path().join("calls")).unwrap(), "remove\nlist\nadd\nlist\n");
}

/// A fake `kubectl` that answers from the files beside it, and keeps what it gets.
const KUBECTL: &str = r#"#!/bin/sh
cd "$(dirname "$0")" || exit 1
case "$*" in
*'https://10.0.0.1:10250 '*) exit 0 ;;
*'https://[fd00::2]:10250 '*) echo 'Error from server (Forbidden): forbidden' >&2; exit 1 ;;
*:10250*) printf 'Unable to connect: x509: certificate is valid for x\nserved w3\nserved w.4, not 10.0.0.3\n' >&2; exit 1 ;;
*'replace --raw'*) echo "$*" >>sent; cat >>sent; [ ! -e conflict ] || { echo 'the object has been modified' >&2; exit 1; } ;;
*--field-selector*) cat requests ;;
*' csr-new -o json') echo '{"new":1}' ;;
*) echo "unexpected: $*" >&2; exit 1 ;;
esac
"#;

fn with_kubectl(text: &str, args: &[&str], dir: &std::path::Path, stdin: &str) -> (bool, String, String) {
    use std::io::Write;
    use std::os::unix::fs::PermissionsExt;
    use std::process::Stdio;
    let tool = dir.join("kubectl");
    std::fs::write(&tool, KUBECTL).unwrap();
    std::fs::set_permissions(&tool, std::fs::Permissions::from_mode(0o755)).unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", text, "sh"]).args(args).env("PATH", format!("{}:/usr/bin:/bin", dir.display()));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(stdin.as_bytes()).unwrap();
    let out = child.wait_with_output().unwrap();
    let [stdout, stderr] = [out.stdout, out.stderr].map(|text| String::from_utf8(text).unwrap());
    (out.status.success(), stdout, stderr)
}

#[test]
fn newest_certificate_request_of_each_kubelet_is_found_among_thousands() {
    let serving = provision::host::Query::Serving.text();
    let dir = tempfile::tempdir().unwrap();
    let line = |second: u32, name: &str, decided: &str, user: &str| {
        format!("2026-12-23T08:00:{second:02}Z|{name}|{decided}|{user}\n")
    };
    let mut requests: String = (0..10_000).map(|n| line(1, &format!("csr-{n}"), "", "system:node:w3")).collect();
    requests += &line(3, "csr-new", "", "system:node:w3");
    requests += &line(5, "csr-other", "", "system:node:wx4");
    requests += &line(2, "csr-old", "", "system:node:w.4");
    requests += &line(4, "csr-signed", "Approved", "system:node:w.4");
    requests += &line(4, "csr-odd", "", "x|system:node:cp1");
    std::fs::write(dir.path().join("requests"), requests).unwrap();
    let nodes = ["cp1=10.0.0.1", "w2=fd00::2", "w3=10.0.0.3", "w.4=10.0.0.4"];
    let (ok, stdout, stderr) = with_kubectl(serving, &nodes, dir.path(), "");
    assert!(ok, "{stderr}");
    let mut lines: Vec<&str> = stdout.lines().collect();
    lines.sort_unstable();
    let why = "Unable to connect: x509: certificate is valid for x served w3 served w.4, not 10.0.0.3";
    let expected = [
        "pending w3 csr-new eyJuZXciOjF9Cg==",
        "served cp1",
        "served w2",
        &format!("unserved w.4 {why}"),
        &format!("unserved w3 {why}"),
        "waiting 1 system:node:w.4",
        "waiting 1 system:node:wx4",
        "waiting 1 x|system:node:cp1",
        "waiting 10001 system:node:w3",
    ];
    assert_eq!(lines, expected);
    std::fs::remove_file(dir.path().join("requests")).unwrap();
    assert!(!with_kubectl(serving, &nodes, dir.path(), "").0, "without the list there is no answer");
}

#[test]
fn approval_sends_the_checked_request_and_reports_refusals_of_the_api_server() {
    let approve = provision::host::Script::ApproveCertificates.text();
    let dir = tempfile::tempdir().unwrap();
    let input = "csr-1 eyJhIjoxfQo=\ncsr-2 eyJhIjoyfQo=\n";
    let (ok, _, stderr) = with_kubectl(approve, &[], dir.path(), input);
    assert!(ok && stderr.is_empty(), "{stderr}");
    let sent = std::fs::read_to_string(dir.path().join("sent")).unwrap();
    let api = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
    for (name, object) in [("csr-1", "{\"a\":1}"), ("csr-2", "{\"a\":2}")] {
        assert!(sent.contains(&format!("replace --raw {api}/{name}/approval -f -\n{object}\n")), "{sent}");
    }
    std::fs::write(dir.path().join("conflict"), "").unwrap();
    let (ok, _, stderr) = with_kubectl(approve, &[], dir.path(), input);
    assert!(!ok);
    assert_eq!(stderr, "csr-1: the object has been modified\ncsr-2: the object has been modified\n");
}

#[test]
fn kubelet_that_requests_a_certificate_keeps_its_current_serving_certificate() {
    const KEEP: &str = include_str!("../../src/action/settings/keep_serving.sh");
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    std::fs::create_dir(at("pki")).unwrap();
    let put = |name: &str, text: &str| std::fs::write(at(name), text).unwrap();
    let stored = || ["crt", "key"].map(|end| std::fs::read_to_string(at(&format!("pki/kubelet-server.{end}"))).ok());
    let both = |text: &str| [Some(text.to_owned()), Some(text.to_owned())];
    let keep = || {
        let up = "up() { echo started; for f in crt key; do echo new >\"$k/pki/kubelet.$f\"; done; }";
        let script = format!("k=$1\n{up}\n{KEEP}\nkeep_serving \"$1\"");
        let out = Command::new("sh").args(["-c", &script, "sh"]).arg(dir.path()).output().unwrap();
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        String::from_utf8(out.stdout).unwrap()
    };
    put("config.yaml", "kind: KubeletConfiguration\n");
    put("pki/kubelet.crt", "own");
    put("pki/kubelet.key", "own");
    put("pki/kubelet-server-current.pem", "of an earlier setting");
    assert_eq!((keep().as_str(), stored()), ("", both("own")));
    assert!(!at("pki/kubelet-server-current.pem").exists());
    // An old certificate may have expired. The kubelet would not serve it from its store.
    let touched = Command::new("touch").args(["-d", "400 days ago"]).arg(at("pki/kubelet.crt")).status().unwrap();
    assert!(touched.success());
    assert_eq!((keep().as_str(), stored()), ("started\n", both("new\n")));
    // A certificate of the cluster stays.
    put("config.yaml", "serverTLSBootstrap: true\n");
    put("pki/kubelet-server-current.pem", "signed");
    assert_eq!(keep(), "");
    assert!(at("pki/kubelet-server-current.pem").exists());
}

#[test]
fn component_restarts_are_counted_from_the_logs_of_its_newest_pod() {
    use std::os::unix::fs::PermissionsExt;
    let dir = tempfile::tempdir().unwrap();
    for (uid, logs, age_s) in [("old", &["0.log", "17.log"][..], 3600), ("new", &["3.log", "11.log", "9.log.1"], 60)] {
        let container = dir.path().join(format!("kube-system_kube-apiserver-cp1_{uid}/kube-apiserver"));
        std::fs::create_dir_all(&container).unwrap();
        logs.iter().for_each(|log| std::fs::write(container.join(log), "").unwrap());
        let written = std::time::SystemTime::now() - std::time::Duration::from_secs(age_s);
        std::fs::File::open(&container).unwrap().set_modified(written).unwrap();
    }
    for (state, expected) in [("STOPPED", "kube-apiserver 11 ended\n"), ("RUNNING", "kube-apiserver 11 runs\n")] {
        let ctr = format!("#!/bin/sh\ncase \"$*\" in *'tasks ls'*) echo 'ab12 7 {state}' ;; *) echo ab12 ;; esac\n");
        std::fs::write(dir.path().join("ctr"), ctr).unwrap();
        std::fs::set_permissions(dir.path().join("ctr"), std::fs::Permissions::from_mode(0o755)).unwrap();
        let out = Command::new("sh")
            .args(["-c", include_str!("../../src/cluster/state/control_plane/starts.sh"), "sh"])
            .arg(dir.path())
            .args(["kube-apiserver", "etcd"])
            .env("PATH", format!("{}:/usr/bin:/bin", dir.path().display()))
            .output()
            .unwrap();
        assert_eq!(String::from_utf8_lossy(&out.stdout), expected);
    }
}
