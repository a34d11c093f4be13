//! A cluster that plain kubeadm built is adopted under load, and then upgraded.

use std::process::Command;

use serde_json::Value;
use toml::Table;

use super::harness::{Ends, Lab, patience, same, stderr, stdout, wait_for};
use super::load::{kubectl, watched};
use super::release;

const SCHEDULER: &str = "/etc/kubernetes/manifests/kube-scheduler.yaml";

/// A load balancer of the site, on this machine's address in the lab's network. Returns that with its port.
fn load_balancer(lab: &Lab) -> (Ends, String) {
    let endpoint = format!("{}.1:7443", lab.address("cp1").rsplit_once('.').unwrap().0);
    let server = |name| {
        format!("  server {name} {}:6443 check check-ssl verify none inter 1s fall 2 rise 1\n", lab.address(name))
    };
    let config = format!(
        "defaults\n  mode tcp\n  timeout connect 2s\n  timeout check 10s\n  timeout client 1h\n  timeout server 1h\n  \
         option redispatch 1\nlisten api\n  bind {endpoint}\n  option httpchk GET /readyz\n{}",
        ["cp1", "cp2", "cp3"].map(server).concat()
    );
    std::fs::write(lab.file("haproxy.cfg"), config).unwrap();
    let haproxy = Command::new("haproxy").args(["-db", "-n", "1000", "-f", &lab.file("haproxy.cfg")]).spawn();
    (Ends(haproxy.unwrap()), endpoint)
}

pub fn table(path: &str) -> Table {
    std::fs::read_to_string(path).unwrap().parse().unwrap()
}

/// Writes what no cluster shows: the login, the signers and the sources of the bundle.
pub fn write_site(lab: &Lab) {
    let mut site = table(&lab.inventory());
    let parts = [
        ("runtime", &["cni_plugins_version", "crictl_version"][..]),
        ("etcd", &["version"]),
        ("kubeadm", &["ignore_preflight_errors"]),
    ];
    for (name, keys) in parts {
        site[name].as_table_mut().unwrap().retain(|key, _| keys.contains(&key));
    }
    site.retain(|name, _| ["defaults", "trust", "sources", "preflight", "runtime", "etcd", "kubeadm"].contains(&name));
    let waits = format!("[upgrade]\nsoak_s = 3\ngate_timeout_s = {}\n", patience(120).as_secs());
    let gate = "[[upgrade.gates]]\nname = \"site\"\ncommand = \"echo >>/run/gate-passed\"\n";
    std::fs::write(lab.file("site.toml"), format!("{site}\n{waits}{gate}")).unwrap();
}

/// The exit code and the differences with this verdict.
fn adopt(lab: &Lab, verdict: &str) -> (i32, String) {
    let (site, known, out) = (lab.file("site.toml"), lab.file("known_hosts"), lab.file("adopted.toml"));
    let out = lab.provision(&[
        "adopt",
        &lab.address("cp2"),
        "--with",
        &site,
        "--known-hosts",
        &known,
        "-o",
        &out,
        "--format",
        "json",
    ]);
    let report: Value = serde_json::from_str(&stdout(&out)).unwrap_or_else(|_| panic!("{}", stderr(&out)));
    let all = report["differences"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|d| d["verdict"] == verdict || d["verdict"] == "refused");
    (out.status.code().unwrap(), all.map(|d| format!("{} {}\n", d["hosts"], d["what"].as_str().unwrap())).collect())
}

/// The containers that are no static pods.
fn containers(lab: &Lab) -> String {
    let ids = "'jsonpath={range .items[*]}{.metadata.name} {.status.containerStatuses[*].containerID}{\"\\n\"}{end}'";
    kubectl(lab, &format!("get pods -A -l tier!=control-plane -o {ids}"))
}

/// What the site has set, as the processes have it.
fn has_settings_of_the_site(lab: &Lab) {
    for node in lab.nodes() {
        let runs =
            |program: &str, argument: &str| lab.must(&node, &format!("pgrep -ax {program} | grep -e '{argument}'"));
        runs("kubelet", "/usr/local/bin/kubelet .*--registry-qps=9");
        runs("containerd", "/usr/local/bin/containerd");
        lab.must(&node, "containerd config dump | grep 'max_container_log_line_size = 32768'");
        lab.must(&node, "grep 'memory.available: 50Mi' /var/lib/kubelet/config.yaml");
        lab.must(
            &node,
            "[ \"$(ls /etc/cni/net.d)\" = 20-site.conflist ] && grep -q 'built by the site' /opt/cni/bin/portmap",
        );
        if node.starts_with("cp") {
            runs("etcd", "--quota-backend-bytes=3000000000");
            runs("kube-apiserver", "--audit-policy-file=/etc/site/audit.yaml");
            runs("kube-controller", "--terminated-pod-gc-threshold=100");
            runs("kube-scheduler", "--kube-api-qps=60");
            lab.must(
                &node,
                &format!("grep -a GOGC=80 /proc/$(pgrep -x kube-scheduler)/environ && grep 'cpu: 120m' {SCHEDULER}"),
            );
            lab.must(&node, "cd /proc/$(pgrep -x kube-apiserver)/root && ls etc/site/audit.yaml && [ var/log/site -ef /var/log/site ]");
            lab.must(
                &node,
                "grep -v -e ----- /etc/kubernetes/pki/apiserver.crt | base64 -d | grep -aq api.site.example",
            );
        }
    }
    assert_eq!(kubectl(lab, "get node w1 w2 -o 'jsonpath={.items[*].status.capacity.pods}'"), "77 110");
    assert!(kubectl(lab, "-n kube-system get configmap kube-proxy -o yaml").contains("maxPerCore: 0"));
}

/// The files of three hosts with their times, without those that a cluster changes by itself.
fn files(lab: &Lab) -> String {
    let list = "find /etc /usr/local /opt /root /var/lib -xdev \\( -path /var/lib/containerd -o -path /var/lib/kubelet -o -path /var/lib/etcd \
                -o -path /var/lib/cni -o -path /var/lib/systemd -o -path /var/lib/sudo -o -path /root/.kube \\) -prune -o -type f -printf '%p %T@\\n' -o -print";
    ["cp1", "cp2", "w1"].map(|node| lab.exec(node, list).1).concat()
}

/// The edit restarts a scheduler without a plan, so no watcher may run.
fn edit_on_one_control_plane_is_refused(lab: &Lab) {
    let scheduler_runs_with = |qps: u32| {
        let fields = "'jsonpath={.spec.containers[0].command} ready={.status.containerStatuses[0].ready}'";
        wait_for("the scheduler of cp3", 120, || {
            let pod =
                kubectl(lab, &format!("-n kube-system get pod kube-scheduler-cp3 --ignore-not-found -o {fields}"));
            if pod.contains(&format!("qps={qps}")) && pod.contains("ready=true") { Ok(()) } else { Err(pod) }
        });
    };
    let before = files(lab);
    lab.must(
        "cp3",
        &format!(
            "cp -p {SCHEDULER} /root/kept; sed 's/qps=60/qps=61/' /root/kept >/root/new; mv /root/new {SCHEDULER}"
        ),
    );
    scheduler_runs_with(61);

    let (code, refused) = adopt(lab, "refused");
    assert_eq!(
        (code, refused.as_str()),
        (5, "[\"cp3\"] --kube-api-qps of kube-scheduler is \"61\", and would be \"60\"\n")
    );
    assert!(!std::path::Path::new(&lab.file("adopted.toml")).exists());
    same(&before, &files(lab), "the refused review changed a host");

    lab.must("cp3", &format!("mv /root/kept {SCHEDULER}"));
    scheduler_runs_with(60);
}

/// Returns the arguments for the inventory that `adopt` wrote.
fn review_leaves_no_trace(lab: &Lab) -> [String; 6] {
    let before = files(lab);
    println!("-- adopt");
    let (code, kept) = adopt(lab, "kept");
    assert_eq!(code, 0, "{kept}");
    for what in ["20-site.conflist", "/usr/bin/kubelet stays", "mounts /var/log/site", "env.GOGC", ":7443"] {
        assert!(kept.contains(what), "{what}: {kept}");
    }
    let audit = &table(&lab.file("adopted.toml"))["apiserver"]["files"][0];
    assert_eq!(audit["path"].as_str(), Some("/etc/site/audit.yaml"));
    let copy = std::fs::read_to_string(lab.file(audit["source"].as_str().unwrap())).unwrap();
    assert_eq!(copy.trim(), lab.exec("cp1", "cat /etc/site/audit.yaml").1.trim());
    let all = ["-i", &lab.file("adopted.toml"), "-b", &lab.bundle(), "--known-hosts", &lab.file("known_hosts")]
        .map(str::to_owned);
    let plan = [&["plan"][..], &all.each_ref().map(String::as_str)].concat();
    lab.must("w2", "cp /etc/default/kubelet /root/kept; echo '# later' >>/etc/default/kubelet");
    let out = lab.provision(&plan);
    assert!(
        out.status.code() == Some(5) && stderr(&out).contains("differ from what `provision adopt` read"),
        "{}",
        stderr(&out)
    );
    lab.must("w2", "mv /root/kept /etc/default/kubelet");
    lab.done(&[&plan[..], &["--out", &lab.file("adoption.json")]].concat());
    same(&before, &files(lab), "the review changed a host");
    all
}

pub fn adopted_and_upgraded(lab: &Lab) {
    let (_haproxy, endpoint) = load_balancer(lab);
    println!("-- plain kubeadm");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/lab/plain_kubeadm.sh");
    assert!(Command::new(script).args([&lab.file(""), &endpoint]).status().unwrap().success());
    write_site(lab);
    println!("-- an edit on one control plane is refused");
    edit_on_one_control_plane_is_refused(lab);

    let watcher = watched(lab);
    let all = review_leaves_no_trace(lab);
    let all = all.each_ref().map(String::as_str);

    println!("-- the first apply is killed, and continues under the same plan");
    let (before, saved) = (containers(lab), lab.file("adoption.json"));
    let approved = [&all[..], &["--plan", &saved]].concat();
    let (code, said) = lab.disturbed(&approved, "settings-worker/w1/kubelet\"", 0, |child| child.kill().unwrap());
    assert_eq!(code, -1, "{said}");
    lab.must("w2", "test -e /etc/provision/adopting && pgrep -ax kubelet | grep ' /usr/bin/kubelet'");
    lab.done(&[&["apply"][..], &approved].concat());
    lab.done(&[&["plan", "--detailed-exitcode"][..], &all].concat());
    assert_eq!(containers(lab), before, "a workload was restarted");
    lab.must("cp1", "test -s /var/lib/provision/snapshots/before-adoption.db && test $(wc -l </run/gate-passed) -ge 5");
    has_settings_of_the_site(lab);

    println!("-- upgrade");
    let [_, to] = release::upgrade();
    let (mut next, new) = (table(all[1]), table(&lab.file(&format!("{to}/inventory.toml"))));
    next["cluster"]["version"] = to.clone().into();
    for (name, key) in [("etcd", "image_tag"), ("kubeadm", "coredns_tag")] {
        let own = next[name].as_table_mut().unwrap();
        own.remove(key);
        own.extend(new[name].get(key).map(|tag| (key.to_owned(), tag.clone())));
    }
    std::fs::write(all[1], next.to_string()).unwrap();
    let bundle = lab.file(&format!("{to}/bundle"));
    let all = [all[0], all[1], all[2], &bundle, all[4], all[5]];
    lab.done(&[&["apply", "-y"][..], &all].concat());
    lab.done(&[&["plan", "--detailed-exitcode"][..], &all].concat());
    let versions = kubectl(lab, "get nodes -o 'jsonpath={.items[*].status.nodeInfo.kubeletVersion}'");
    assert_eq!(versions, vec![format!("v{to}"); 5].join(" "));
    has_settings_of_the_site(lab);
    watcher.end();
}
