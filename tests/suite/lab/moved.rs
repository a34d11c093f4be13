//! A site moves, and all its hosts get new addresses. The test follows the runbook of the manual.

use super::harness::{Lab, stdout};
use super::load::{deploy, kubectl};
use super::tutorial::ROOT;

/// The commands of the runbook, without the name of the program.
fn commands_of_the_runbook() -> Vec<String> {
    let page = std::fs::read_to_string(format!("{ROOT}/docs/src/day-two/outage.md")).unwrap();
    let section = page.split_once("## When all hosts have new addresses").unwrap().1.split("\n## ").next().unwrap();

    section.lines().filter_map(|line| line.trim().strip_prefix("$ provision ")).map(str::to_owned).collect()
}

fn move_hosts(lab: &Lab) {
    let mut inventory = std::fs::read_to_string(lab.inventory()).unwrap();
    for node in lab.nodes() {
        let former = lab.address(&node);
        let (network, last) = former.rsplit_once('.').unwrap();
        let address = format!("{network}.{}", last.parse::<u8>().unwrap() + 40);

        lab.power_off(&node);
        lab.rewire(&node, &address);
        inventory = inventory.replace(&format!("\"{former}\""), &format!("\"{address}\""));
    }

    std::fs::write(lab.inventory(), inventory).unwrap();
    lab.nodes().iter().for_each(|node| lab.power_on(node));
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn cluster_with_new_addresses_is_recovered_as_printed() {
    let lab = Lab::prepare("shop", 3, 2);
    lab.applied();
    deploy(&lab, 1);
    kubectl(&lab, "create configmap before-the-move");
    move_hosts(&lab);

    let commands = commands_of_the_runbook();
    let status = stdout(&lab.provision(&["status", "-i", &lab.inventory()]));
    assert!(status.contains("new addresses") && status.contains(&format!("`provision {}`", commands[0])), "{status}");

    for command in commands {
        println!("-- {command}");
        let consent: &[&str] = if command == "apply" { &["--yes"] } else { &["--confirm", lab.name()] };
        lab.done(&[&command.split(' ').collect::<Vec<_>>(), consent, &["-i", &lab.inventory()]].concat());
    }

    lab.settled();
    kubectl(&lab, "get configmap before-the-move");
    kubectl(&lab, "rollout status deployment/web --timeout 3m");
    let addresses = kubectl(&lab, "get nodes -o 'jsonpath={.items[*].status.addresses[0].address}'");
    assert_eq!(addresses.trim(), lab.nodes().iter().map(|node| lab.address(node)).collect::<Vec<_>>().join(" "));
}
