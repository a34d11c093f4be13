//! A cluster with the layout of Kubespray is adopted under load, is upgraded, and gets a worker and another control plane.

use std::process::Command;

use super::adopt::{table, write_site};
use super::approver::assert_refused;
use super::harness::{Lab, stderr, stdout};
use super::load::{Reader, answers, kubectl};
use super::release;

/// The inventory that `adopt` wrote, and the bundle for it.
struct Adopted<'a> {
    lab: &'a Lab,
    inventory: String,
    bundle: String,
}

impl Adopted<'_> {
    fn run(&self, command: &[&str]) -> String {
        self.lab.done(&[command, &["-i", &self.inventory, "-b", &self.bundle]].concat())
    }

    fn edit(&self, edit: impl FnOnce(&mut toml::Table)) {
        let mut all = table(&self.inventory);
        edit(&mut all);
        std::fs::write(&self.inventory, all.to_string()).unwrap();
    }

    /// Adds a host of the lab, with the pod network that the site would give it.
    fn add(&self, name: &str) {
        let script = "lab=$1; . \"$2/tests/lab/other_installer.sh\"; { echo mkdir -p /etc/cni/net.d; network \"$3\"; } | run \"$3\"";
        let made = Command::new("bash")
            .args(["-c", script, "sh", &self.lab.file(""), env!("CARGO_MANIFEST_DIR"), name])
            .status();
        assert!(made.unwrap().success());
        let of_lab = table(&self.lab.inventory());
        let mut host = of_lab["hosts"]
            .as_array()
            .unwrap()
            .iter()
            .find(|host| host["name"].as_str() == Some(name))
            .unwrap()
            .clone();
        host.as_table_mut().unwrap().remove("labels");
        self.edit(|all| all["hosts"].as_array_mut().unwrap().push(host));
    }

    /// Checks that a plan has no changes and no drift, and that a pod resolves a name.
    fn is_settled(&self) {
        let plan: serde_json::Value =
            serde_json::from_str(&self.run(&["plan", "--detailed-exitcode", "--format", "json"])).unwrap();
        assert!(plan["drift"].as_array().is_none_or(Vec::is_empty), "{}", plan["drift"]);
        let lookup =
            "exec deploy/web -- busybox nslookup -type=a kubernetes.default.svc.cluster.local. | grep 10.100.0.1";
        self.lab.until("cp2", "a name", 30, &format!("kubectl --kubeconfig /etc/kubernetes/admin.conf {lookup}"));
    }
}

fn adopt(lab: &Lab) -> Adopted<'_> {
    write_site(lab);
    let (site, inventory) = (lab.file("site.toml"), lab.file("adopted.toml"));
    let endpoint = format!("[endpoint]\nmode = \"local\"\nimage = {}\n", table(&lab.inventory())["endpoint"]["image"]);
    std::fs::write(&site, std::fs::read_to_string(&site).unwrap() + &endpoint).unwrap();
    let known = lab.file("known_hosts");
    let out =
        lab.provision(&["adopt", &lab.address("cp2"), "--with", &site, "--known-hosts", &known, "-o", &inventory]);
    assert!(stdout(&out).starts_with("Cluster cluster-local can be adopted"), "{}{}", stdout(&out), stderr(&out));
    let written = table(&inventory);
    assert!(!written.contains_key("pools") && !written.to_string().contains("cp1.pem"), "{written}");
    let adopted = Adopted { lab, inventory, bundle: lab.bundle() };
    // New nodes have no registry from which to pull the CoreDNS of the site.
    let image = kubectl(lab, "-n kube-system get deployment coredns -o 'jsonpath={..image}'");
    adopted.edit(|all| _ = all.insert("images".into(), toml::toml! { names = [image] }.into()));
    adopted
}

/// Builds the layout on three control planes and w1, and writes its inventory. Returns the cluster and its load.
fn serving_layout(lab: &Lab) -> (Adopted<'_>, Reader) {
    println!("-- the layout");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/lab/spray_layout.sh");
    assert!(Command::new(script).args([&lab.file(""), "cp1", "cp2", "cp3", "w1"]).status().unwrap().success());
    lab.must("cp1", &format!("cat >/run/web.yaml <<'EOF'\n{}\nEOF", include_str!("../../lab/web.yaml")));
    kubectl(lab, "apply -f /run/web.yaml");
    let doors = ["cp3", "w1"].map(|node| format!("{}:30080", lab.address(node)).parse().unwrap());
    answers(&doors);
    let cluster = adopt(lab);
    let reader = Reader::start(doors.into());

    (cluster, reader)
}

/// Adopts the layout, and adds w2. Returns the cluster and its load.
fn adopt_and_grow(lab: &Lab) -> (Adopted<'_>, Reader) {
    let (cluster, reader) = serving_layout(lab);
    println!("-- the first apply is killed in the takeover of etcd, and continues under the same plan");
    let saved = lab.file("adoption.json");
    cluster.run(&["plan", "--out", &saved]);
    let approved = ["-i", &cluster.inventory, "-b", &cluster.bundle, "--plan", &saved];
    let (code, said) = lab.disturbed(&approved, "etcd/cp2/take-over\"", 0, |child| child.kill().unwrap());
    assert_eq!(code, -1, "{said}");
    lab.must("cp3", "systemctl is-active etcd && test -d /var/lib/etcd/member");
    cluster.run(&["apply", "--plan", &saved]);
    cluster.is_settled();
    lab.must("cp1", "test -s /var/lib/provision/snapshots/before-takeover.db");
    lab.must("cp3", "systemctl is-active provision-etcd && cmp /etc/ssl/etcd/ssl/ca.pem /etc/provision/etcd/ca.crt");
    lab.must("w1", "test -e /etc/kubernetes/manifests/haproxy.yml");

    println!("-- a new worker");
    cluster.add("w2");
    cluster.run(&["apply", "-y"]);
    for worker in ["w1", "w2"] {
        lab.must(worker, "grep 'open files *19000' /proc/$(pgrep -x containerd)/limits");
    }
    (cluster, reader)
}

pub fn adopted(lab: &Lab) {
    let (cluster, reader) = adopt_and_grow(lab);
    cluster.is_settled();
    reader.had_no_failure();
}

pub fn adopted_and_operated(lab: &Lab) {
    let (mut cluster, reader) = adopt_and_grow(lab);
    println!("-- upgrade");
    let [_, to] = release::upgrade();
    cluster.edit(|all| all["cluster"]["version"] = to.clone().into());
    cluster.bundle = lab.file(&format!("{to}/bundle"));
    cluster.run(&["apply", "-y"]);
    cluster.is_settled();
    assert_eq!(kubectl(lab, "-n kube-system get services -o name").trim(), "service/coredns");
    lab.lacks("w1", "/etc/kubernetes/manifests/haproxy.yml");

    println!("-- the first control plane is lost, and is replaced");
    lab.power_off("cp1");
    cluster.add("cp4");
    cluster.edit(|all| all["etcd"]["hosts"].as_array_mut().unwrap().push("cp4".into()));
    cluster.run(&["node", "replace", "cp1", "cp4", "--confirm", "cp1"]);
    cluster.edit(|all| {
        all["hosts"].as_array_mut().unwrap().retain(|host| host["name"].as_str() != Some("cp1"));
        all["etcd"]["hosts"].as_array_mut().unwrap().remove(0);
    });
    cluster.is_settled();
    reader.had_no_failure();
}

/// A takeover stops between the two units of a member. Later, only a member that still has the unit of Kubespray is left.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn interrupted_takeover_is_continued_and_recovered() {
    let lab = &Lab::prepare_from("spray", 3, 1, &[]);
    let (cluster, reader) = serving_layout(lab);
    let both = ["-i", &cluster.inventory, "-b", &cluster.bundle];
    lab.disturbed(&both, "etcd/cp2/take-over\"", 0, |child| child.kill().unwrap());
    lab.until("cp2", "the end of its takeover", 120, "test -e /etc/provision/etcd/etcd.service.before");

    assert!(stdout(&lab.provision(&["status", "-i", &cluster.inventory])).contains("the adoption has not ended"));
    let reboot = lab.provision(&["node", "reboot", "cp3", "--dry-run", "-i", &cluster.inventory]);
    assert_refused(&reboot, "the takeover of etcd has not ended");
    kubectl(lab, "create configmap newest");
    reader.had_no_failure();

    println!("-- cp2 is as after a power loss between its units, and the member on cp3 is down");
    lab.must("cp2", "systemctl disable --now provision-etcd && mv /etc/provision/etcd/etcd.service.before /etc/systemd/system/etcd.service");
    lab.must("cp3", "systemctl stop etcd");
    let out = lab.provision(&[&["apply", "-y"][..], &both].concat());
    assert!(stderr(&out).contains("the API answers again"), "{}", stderr(&out));

    println!("-- only cp3 is left");
    lab.destroy("cp1");
    lab.destroy("cp2");
    cluster.run(&["etcd", "recover", "--gone", "cp1,cp2", "--confirm", "cluster-local"]);
    lab.must(
        "cp3",
        "systemctl is-active provision-etcd && kubectl --kubeconfig /etc/kubernetes/admin.conf get configmap newest",
    );
    lab.must("w1", "kubectl --kubeconfig /etc/kubernetes/kubelet.conf get node w1 | grep ' Ready '");
    lab.lacks("w1", "/etc/provision/adopting");
}
