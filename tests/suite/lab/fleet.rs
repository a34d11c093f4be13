//! A cluster with the site's own settings is upgraded and restored while workers are off.

use std::io::Write as _;

use super::chart::Upstream;
use super::etcd::Keys;
use super::harness::{Lab, patience, stderr};
use super::load::kubectl;
use super::release;

const SITE: &str = r#"
[preflight]
max_unreachable = 2
[certificates]
renew_schedule = "*-02-29 04:00 UTC"
[pools.gpu]
runtimes.second = { binary = "/usr/local/sbin/runc" }
[[files]]
path = "/etc/site.conf"
content = "first\n"
owner = "daemon"
mode = "0640"
[[files]]
path = "/etc/systemd/system/site.service"
content = "[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n"
restart = "site.service"
"#;

/// What needs Kubernetes 1.30.
const NEWER: &str = r#"
[pools.gpu.kubelet]
config = { maxPods = 40 }
[[kubeadm.patches]]
target = "kube-scheduler"
patch = { metadata.annotations.site = "north" }
"#;

const HOOKS: [&str; 6] =
    ["before-join", "after-join", "before-upgrade", "after-upgrade", "before-reboot", "after-reboot"];

fn append(path: &str, text: &str) {
    std::fs::OpenOptions::new().append(true).open(path).unwrap().write_all(text.as_bytes()).unwrap();
}

fn nodes(lab: &Lab, field: &str) -> String {
    kubectl(lab, &format!("get nodes -o 'jsonpath={{range .items[*]}}{{{field}}},{{end}}'"))
}

fn is_down(lab: &Lab, node: &str) {
    let line = format!("kubectl --kubeconfig /etc/kubernetes/admin.conf get node {node} | grep NotReady");
    lab.until("cp1", &format!("{node} to be not Ready"), 120, &line);
}

fn returns(lab: &Lab, node: &str) {
    lab.power_on(node);
    lab.until(node, "its kubelet", 120, "systemctl is-active kubelet && pgrep -x haproxy");
}

/// The commands of the version to which the cluster is upgraded.
struct Upgraded<'a> {
    lab: &'a Lab,
    inventory: String,
    bundle: String,
}

impl Upgraded<'_> {
    fn done(&self, args: &[&str]) -> String {
        self.lab.done(&[args, &["-i", &self.inventory, "-b", &self.bundle]].concat())
    }

    /// One `apply` completes the cluster.
    fn completes(&self) {
        self.done(&["apply", "-y"]);
        self.done(&["plan", "--detailed-exitcode"]);
        assert_eq!(nodes(self.lab, ".spec.unschedulable"), ",,,,");
    }
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn absent_workers_catch_up_and_site_settings_hold() {
    let ([from, to], keys) = (release::upgrade(), Keys::make());
    let is_new = from.as_str() >= "1.30";
    let hook =
        |when| format!("[[hooks]]\nname = \"{when}\"\nwhen = \"{when}\"\ncommand = \"echo {when} >>/root/hooks\"\n");
    let [gate, drain] = [120, 30].map(|seconds| patience(seconds).as_secs());
    let upgrade = format!("[upgrade]\nsoak_s = 2\ngate_timeout_s = {gate}\ndrain.timeout_s = {drain}\n");
    let (upstream, backup) = (Upstream::start(), std::fs::read_to_string(keys.inventory()).unwrap());
    let with = [backup.as_str(), SITE, if is_new { NEWER } else { "" }, &HOOKS.map(hook).concat(), &upgrade].concat();
    let more = [release::upgrade_args(), vec!["--with".into(), upstream.helm_and(&with)]].concat();
    let lab = &Lab::prepare_from("fleet", 1, 3, &more.iter().map(String::as_str).collect::<Vec<_>>());
    drop(upstream);
    let new = Upgraded {
        lab,
        inventory: lab.file(&format!("{to}/inventory.toml")),
        bundle: lab.file(&format!("{to}/bundle")),
    };
    for inventory in [&lab.inventory(), &new.inventory] {
        append(inventory, "\n[[hosts]]\nname = \"w3\"\npool = \"gpu\"\n");
    }
    lab.applied();
    lab.settled();
    upgrade_with_absent_workers(&new, &from, &to);
    settings_hold(&new, is_new);
    restore_with_a_worker_off(&new, &keys);
    settings_are_removed(&new, is_new);
}

fn upgrade_with_absent_workers(new: &Upgraded<'_>, from: &str, to: &str) {
    println!("-- w1 is off, and w2 dies in its upgrade");
    let (lab, both) = (new.lab, ["-i", &new.inventory, "-b", &new.bundle]);
    lab.power_off("w1");
    let refused = lab.provision(&[&["plan"][..], &both].concat());
    assert!(
        refused.status.code() == Some(4) && stderr(&refused).contains("--skip-unreachable"),
        "{}",
        stderr(&refused)
    );
    is_down(lab, "w1");
    let skipping = [&both[..], &["--skip-unreachable"]].concat();
    let (code, said) = lab.disturbed(&skipping, "upgrade-worker/w2/cordon", 0, |_| lab.power_off("w2"));
    assert!(code == 0 && said.contains("skipped: w1, w2 (unreachable)"), "{said}");
    assert_eq!(nodes(lab, ".status.nodeInfo.kubeletVersion"), format!("v{to},v{from},v{from},v{to},"));
    let proxy = kubectl(
        lab,
        "-n kube-system get pods -l k8s-app=kube-proxy --field-selector spec.nodeName=w3 -o 'jsonpath={..image}'",
    );
    assert!(proxy.contains(to) && !proxy.contains(from), "the rollout passes nodes that are down: {proxy}");
    let status = lab.provision(&["status", "-i", &new.inventory]);
    assert!(String::from_utf8_lossy(&status.stdout).contains("succeeded; skipped w1, w2 (unreachable)"), "{status:?}");
    ["w1", "w2"].into_iter().for_each(|node| returns(lab, node));
    new.completes();
    assert_eq!(nodes(lab, ".status.nodeInfo.kubeletVersion"), format!("v{to},").repeat(4));
}

fn settings_hold(new: &Upgraded<'_>, is_new: bool) {
    println!("-- the site's settings survive the upgrade and a reboot");
    let lab = new.lab;
    std::thread::scope(|scope| {
        let rebooting = scope.spawn(|| lab.done(&["node", "reboot", "gpu", "-y", "-i", &new.inventory]));
        // A container that reboots only stops.
        while lab.runs("w3") {
            assert!(!rebooting.is_finished(), "w3 did not reboot");
            std::thread::sleep(std::time::Duration::from_secs(1));
        }
        lab.power_on("w3");
    });
    assert_eq!(lab.exec("w3", "cat /root/hooks").1.lines().collect::<Vec<_>>(), HOOKS);
    lab.must("w3", "systemctl is-active site.service && [ \"$(stat -c '%U %a' /etc/site.conf)\" = 'daemon 640' ]");
    if is_new {
        assert_eq!(nodes(lab, ".status.capacity.pods"), "110,110,110,40,");
        lab.must("cp1", "grep 'site: north' /etc/kubernetes/manifests/kube-scheduler.yaml");
    }
    let spec = r#"'{"spec":{"runtimeClassName":"second","terminationGracePeriodSeconds":0}}'"#;
    kubectl(
        lab,
        &format!("run second --image=docker.io/library/busybox:1.36 --overrides={spec} --command -- busybox sleep 600"),
    );
    lab.until(
        "cp1",
        "the pod of the runtime",
        90,
        "kubectl --kubeconfig /etc/kubernetes/admin.conf get pod second -o wide | grep 'Running.* w3 '",
    );
    kubectl(lab, "delete pod second");
    let serial = || lab.exec("cp1", "sha256sum /etc/kubernetes/pki/apiserver.crt; pgrep -x kube-scheduler").1;
    let before = serial();
    lab.must(
        "cp1",
        "systemctl is-active provision-renew-certificates.timer && systemctl start provision-renew-certificates",
    );
    assert!(
        before.lines().count() == 2 && before.lines().zip(serial().lines()).all(|(old, now)| old != now),
        "{before}"
    );
}

fn restore_with_a_worker_off(new: &Upgraded<'_>, keys: &Keys) {
    println!("-- a restore while w1 is off");
    let (lab, dir) = (new.lab, new.lab.file("backups"));
    lab.done(&["etcd", "snapshot", "-i", &new.inventory, "-o", &dir]);
    let file = std::fs::read_dir(&dir).unwrap().next().unwrap().unwrap().path();
    kubectl(lab, "create configmap later");
    lab.power_off("w1");
    lab.must("cp1", "rm -rf /var/lib/etcd/member && pkill -KILL -x etcd");
    let restore = ["etcd", "restore", file.to_str().unwrap(), "--identity", &keys.secret(), "--allow-unsigned"];
    new.done(&[&restore[..], &["--force-data-loss", "--confirm", lab.name()]].concat());
    assert_eq!(kubectl(lab, "get configmap later --ignore-not-found"), "");
    returns(lab, "w1");
    assert!(new.done(&["plan"]).contains("it missed a restore"));
    new.completes();
}

fn settings_are_removed(new: &Upgraded<'_>, is_new: bool) {
    println!("-- the keys are removed");
    let lab = new.lab;
    let mut all: toml::Table = std::fs::read_to_string(&new.inventory).unwrap().parse().unwrap();
    all.retain(|key, _| !["files", "certificates"].contains(&key));
    all.get_mut("kubeadm")
        .and_then(toml::Value::as_table_mut)
        .into_iter()
        .for_each(|table| _ = table.remove("patches"));
    all["pools"]["gpu"] = toml::Table::new().into();
    std::fs::write(&new.inventory, all.to_string()).unwrap();
    new.completes();
    for node in ["cp1", "w3"] {
        lab.must(
            node,
            "! systemctl is-active site.service && [ ! -e /etc/site.conf ] && [ -z \"$(ls /var/lib/provision/site)\" ]",
        );
    }
    lab.must(
        "cp1",
        "! grep 'site: north' /etc/kubernetes/manifests/* && grep -x OnCalendar=daily /etc/systemd/system/provision-renew-certificates.timer",
    );
    assert_eq!(kubectl(lab, "get runtimeclass -o name"), "");
    assert!(!is_new || nodes(lab, ".status.capacity.pods") == "110,".repeat(4));
}
