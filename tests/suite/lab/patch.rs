//! An update of packages with a reboot of every node, under load.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::harness::{Lab, patience, stderr, stdout};
use super::load::{Reader, deploy, kubectl};
use crate::packages::repository::{Debs, Key};
use crate::support::server::Server;

const LISTED: &str = "deb linux-image-pt 1 all\n";

/// The process of each node, and whether the hooks have taken the node out of the site's load balancer.
#[derive(Clone)]
struct Balancer(Arc<Mutex<BTreeMap<IpAddr, (String, bool)>>>);

impl Balancer {
    /// A host that is off keeps the state that it has reported last.
    fn serves(&self, address: IpAddr) -> bool {
        let mut all = self.0.lock().unwrap();
        let (pid, serves) = all.get_mut(&address).unwrap();
        if let Ok(state) = std::fs::read_to_string(format!("/proc/{pid}/root/root/balancer")) {
            *serves = state == "in\n";
        }
        *serves
    }
}

/// The part of the inventory for a repository with an update of the kernel.
fn site(dir: &Path, server: &Server) -> String {
    let (key, debs) = (Key::new("Archive"), Debs::new());
    // Its script takes some seconds, like that of a kernel.
    debs.add("linux-image-pt", "2", "Depends: linux-image-pt-2\n", "sleep 5").add("linux-image-pt-2", "1", "", "");
    debs.publish(server, &key, "");
    key.export(&dir.join("keys.gpg"), false);
    std::fs::write(dir.join("installed.txt"), LISTED).unwrap();
    let (base, at, timeout_s) = (&server.base, dir.display(), patience(180).as_secs());
    let text = format!(
        "[[packages.repository]]\nname = \"security\"\ntype = \"deb\"\nurl = \"{base}/deb\"\nsuite = \"stable\"\n\
         components = [\"main\"]\nkeyring = \"{at}/keys.gpg\"\nupdates = \"{at}/installed.txt\"\n\
         [upgrade]\nsoak_s = 5\ngate_timeout_s = {timeout_s}\n\
         [[hooks]]\nname = \"out\"\nwhen = \"before-reboot\"\ncommand = \"echo out >/root/balancer; sleep 2\"\n\
         [[hooks]]\nname = \"in\"\nwhen = \"after-reboot\"\ncommand = \"echo in >/root/balancer\"\n"
    );
    std::fs::write(dir.join("site.toml"), text).unwrap();
    format!("{at}/site.toml")
}

/// Writes to the API through a control plane that is in service, and retries each failed write once. Returns how many
/// writes succeeded, and how many were lost.
fn write(lab: &Lab, balancer: &Balancer, ended: &AtomicBool) -> (usize, usize) {
    let (mut succeeded, mut lost) = (0, 0);
    while !ended.load(Ordering::Relaxed) {
        let once = || {
            std::thread::sleep(Duration::from_secs(1));
            let plane = ["cp1", "cp2", "cp3"].into_iter().find(|n| balancer.serves(lab.address(n).parse().unwrap()));
            let kubectl = "kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=8s";
            let (ok, said) =
                lab.exec(plane.unwrap(), &format!("{kubectl} label --overwrite service web n={succeeded}"));
            if !ok {
                println!("   a write failed: {}", said.trim());
            }
            ok
        };
        let ok = once() || once();
        *(if ok { &mut succeeded } else { &mut lost }) += 1;
    }
    (succeeded, lost)
}

/// Starts each node that has stopped, because a container that reboots only stops. Returns their names in order.
fn power(lab: &Lab, balancer: &Balancer, ended: &AtomicBool) -> Vec<String> {
    let mut rebooted = Vec::new();
    while !ended.load(Ordering::Relaxed) {
        for node in lab.nodes() {
            let address: IpAddr = lab.address(&node).parse().unwrap();
            let pid = balancer.0.lock().unwrap()[&address].0.clone();
            if !Path::new(&format!("/proc/{pid}")).exists() && !lab.runs(&node) {
                lab.power_on(&node);
                let pid = lab.pid(&node);
                balancer.0.lock().unwrap().get_mut(&address).unwrap().0 = pid;
                rebooted.push(node);
            }
        }
        std::thread::sleep(Duration::from_millis(500));
    }
    rebooted
}

/// Ends the threads also when the test fails.
struct End<'a>(&'a AtomicBool);

impl Drop for End<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

pub fn reboots_every_node_once() {
    let (dir, server) = (tempfile::tempdir().unwrap(), Server::start());
    let lab = &Lab::prepare_from("patch", 3, 2, &["--with", &site(dir.path(), &server)]);
    let control =
        "Package: linux-image-pt\\nVersion: 1\\nArchitecture: all\\nMaintainer: none\\nDescription: a test\\n";
    lab.applied();
    for node in lab.nodes() {
        lab.must(&node, "! dpkg -s linux-image-pt-2 && echo in >/root/balancer && mkdir -p -m 755 /run/pt/DEBIAN");
        lab.must(
            &node,
            &format!("printf '{control}' >/run/pt/DEBIAN/control && dpkg-deb -b /run/pt && dpkg -i /run/pt.deb"),
        );
    }
    let list = lab.done(&["node", "packages", "-i", &lab.inventory()]);
    assert!(list.contains(LISTED) && list.contains("\ndeb dpkg "), "{list}");

    let state = |node: &String| (lab.address(node).parse().unwrap(), (lab.pid(node), true));
    let balancer = Balancer(Arc::new(Mutex::new(lab.nodes().iter().map(state).collect())));
    let (own, ended) = (balancer.clone(), AtomicBool::new(false));
    let reader = Reader::through(deploy(lab, 1), move |door| own.serves(door.ip()));
    let (rebooted, (written, lost)) = std::thread::scope(|scope| {
        let end = End(&ended);
        let (power, writer) =
            (scope.spawn(|| power(lab, &balancer, &ended)), scope.spawn(|| write(lab, &balancer, &ended)));
        lab.apply_disturbed("upgrade-control-plane/cp2/packages", 0, |child| {
            lab.until("cp2", "the update", 60, "systemctl is-active provision-packages");
            child.kill().unwrap();
        });
        lab.applied();
        drop(end);
        (power.join().unwrap(), writer.join().unwrap())
    });
    let (asked, failed) = (reader.succeeded.load(Ordering::Relaxed), reader.failed.load(Ordering::Relaxed));
    println!("   asked {asked} times, {failed} failed; {written} writes, {lost} lost");
    assert_eq!(rebooted, lab.nodes());
    // The bound of the upgrade's test.
    assert!(asked > 200 && failed * 1000 <= asked && written > 20 && lost == 0);
    for node in lab.nodes() {
        lab.must(
            &node,
            "grep -x 2 /usr/share/pt/linux-image-pt && dpkg -s linux-image-pt-2 && grep -x in /root/balancer",
        );
    }
    drain_waits_for_a_controller_manager(lab);
    lab.settled();
}

/// After the reboot of its leader, a cluster has no controller manager for up to half a minute. Whether that meets a
/// drain above is chance, so this stops all of them for that long.
fn drain_waits_for_a_controller_manager(lab: &Lab) {
    let inventory = lab.inventory();
    let reader = Reader::start(deploy(lab, 1));
    let node = kubectl(lab, "get pods -l app=web -o jsonpath='{.items[0].spec.nodeName}'");
    let node = node.trim();

    let signal = |name: &str| {
        for plane in ["cp1", "cp2", "cp3"] {
            lab.must(plane, &format!("pkill -{name} -x kube-controller"));
        }
    };
    signal("STOP");
    let drained = std::thread::scope(|scope| {
        let drain =
            scope.spawn(|| lab.provision(&["node", "drain", node, "--reason", "a test", "-y", "-i", &inventory]));
        std::thread::sleep(patience(30));
        signal("CONT");
        drain.join().unwrap()
    });

    let said = stdout(&drained) + &stderr(&drained);
    assert!(drained.status.success() && said.contains("no controller manager renews"), "{said}");
    reader.had_no_failure();
    lab.done(&["node", "uncordon", node, "-y", "-i", &inventory]);
}
