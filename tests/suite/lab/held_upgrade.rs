//! An upgrade of the kept lab that is held: it is rolled back, and later a worker is removed and the quorum is recovered.

use super::approver::assert_refused;
use super::harness::{Lab, stderr, stdout};
use super::load::kubectl;
use super::network::{change, table};
use super::watcher::Watcher;
use super::{etcd, kept, release, way_back};

/// The worker that the backup lacks. It is the canary.
const LATER: &str = "w0";
const LOST: [&str; 2] = ["cp2", "cp3"];

/// It leaves the lab upgraded.
pub fn is_rolled_back_and_survives_repairs(lab: &Lab) {
    way_back::return_to_installation(lab);
    // The backup must have the applications of the watcher.
    let mut watcher = Watcher::start(lab);
    let backup = etcd::backup_in(lab, &lab.file("backups"));
    add_worker(lab);

    rollback_keeps_the_later_worker_and_ends_the_approval(lab, &backup);
    let of_rollback = watcher.findings().inspect(|findings| println!("{findings}"));

    println!("-- the upgrade holds again, and a worker is removed");
    let [first, next] = release::upgrade();
    kept::update_next_inventory(lab);
    lab.continue_with(&next);
    hold(lab, &["-y", "--hold-after", "control-planes"]);
    lab.done(&["node", "remove", LATER, "--confirm", LATER, "-i", &lab.inventory(), "-b", &lab.bundle()]);
    change(lab, |all| all["hosts"].as_array_mut().unwrap().retain(|host| host["name"].as_str() != Some(LATER)));
    lab.destroy(LATER);
    assert_workers(lab, &[&first, &first]);

    recover(lab, &watcher);
    assert_workers(lab, &[&first, &first]);

    println!("-- the upgrade continues");
    LOST.iter().for_each(|node| lab.power_on(node));
    LOST.iter().for_each(|node| lab.answers(node));
    lab.done(&["reset", "--host", "cp2", "--host", "cp3", "--confirm", "cp2,cp3", "-i", &lab.inventory()]);
    lab.applied();
    assert_workers(lab, &[&next, &next]);
    watcher.end();
    assert!(of_rollback.is_none(), "the watcher has findings in the rollback: see above");
}

fn add_worker(lab: &Lab) {
    println!("-- a worker joins after the backup");
    let address = format!("{}.120", lab.address("cp1").rsplit_once('.').unwrap().0);
    let host_key = lab.start(LATER, &address, provision::lab::Os::Site);

    change(lab, |all| {
        let hosts = all["hosts"].as_array_mut().unwrap();
        let at = hosts.iter().position(|host| host["name"].as_str() == Some("w1")).unwrap();
        let mut host = hosts[at].clone();
        host.as_table_mut()
            .unwrap()
            .extend(table(&format!("name = '{LATER}'\naddress = '{address}'\nhost_key = '{host_key}'")));
        hosts.insert(at, host);
    });
    lab.answers(LATER);
    lab.applied();
}

fn rollback_keeps_the_later_worker_and_ends_the_approval(lab: &Lab, backup: &str) {
    let ([first, next], plan) = (release::upgrade(), lab.file("upgrade.json"));

    println!("-- the upgrade holds after its canary");
    kept::update_next_inventory(lab);
    lab.continue_with(&next);
    lab.done(&["apply", "-i", &lab.inventory(), "-b", &lab.bundle(), "--save-plan", &plan]);
    let printed = hold(lab, &["--plan", &plan, "--hold-after", "canary"]);
    assert_workers(lab, &[&next, &first, &first]);

    let command = printed.lines().find_map(|line| line.split_once("provision etcd restore ")).unwrap().1;
    let own_backup = command.split(' ').next().unwrap();
    let (key, old) = (kept::keys().secret(), |name: &str| lab.file(&format!("{first}/{name}")));
    let (inventory, bundle) = (old("inventory.toml"), old("bundle"));
    let options = ["--identity", &key, "--allow-unsigned", "--force-data-loss", "-i", &inventory, "-b", &bundle];
    lab.done(&[&["etcd", "restore", own_backup, "--dry-run"][..], &options].concat());

    println!("-- the rollback");
    kept::continue_with_first_version(lab);
    let printed = way_back::restore(lab, backup);
    assert!(printed.contains("and the running pods") && !printed.contains("skipped"), "{printed}");
    assert_workers(lab, &[&first, &first, &first]);
    lab.settled();

    lab.continue_with(&next);
    let again = ["apply", "-i", &lab.inventory(), "-b", &lab.bundle(), "--plan", &plan];
    assert_refused(&lab.provision(&again), "is used up");
    lab.continue_with(&first);
}

fn recover(lab: &Lab, watcher: &Watcher<'_>) {
    println!("-- etcd recover");
    LOST.iter().for_each(|node| watcher.power_off(node));
    lab.until("cp1", "the end of the API", 60, "! timeout 8 kubectl --kubeconfig /etc/kubernetes/admin.conf get ns");

    let (inventory, bundle) = (lab.inventory(), lab.bundle());
    let command = ["etcd", "recover", "--gone", "cp2,cp3", "--confirm", lab.name(), "-i", &inventory, "-b", &bundle];
    let out = lab.provision(&command);
    let printed = stdout(&out) + &stderr(&out);
    assert!(out.status.success() && printed.contains("stays pending") && !printed.contains("drain w"), "{printed}");
}

/// Runs an `apply` that holds, and returns its log.
fn hold(lab: &Lab, options: &[&str]) -> String {
    let out = lab.provision(&[&["apply", "-i", &lab.inventory(), "-b", &lab.bundle()], options].concat());
    assert_eq!(out.status.code(), Some(6), "{}{}", stdout(&out), stderr(&out));
    stderr(&out)
}

/// Checks the versions of the workers, in the order of their names.
fn assert_workers(lab: &Lab, versions: &[&str]) {
    let workers = "get nodes -l '!node-role.kubernetes.io/control-plane'";
    let kubelets = kubectl(lab, &format!("{workers} -o 'jsonpath={{.items[*].status.nodeInfo.kubeletVersion}}'"));

    assert_eq!(kubelets.replace('v', "").split_whitespace().collect::<Vec<_>>(), versions);
}
