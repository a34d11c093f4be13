//! The real kube-vip as the endpoint. `PROVISION_LAB_IMAGES` is an OCI layout with its default image.

use super::endpoint::holders;
use super::harness::{Lab, wait_for};
use super::load::kubectl;
use super::release;

/// The longest time without a successful write in a planned change.
const LONGEST_PAUSE_MS: u64 = 3000;

fn prepare() -> (Lab, String) {
    let images = std::env::var("PROVISION_LAB_IMAGES").expect("PROVISION_LAB_IMAGES");
    let versions = release::upgrade_args();
    let mut arguments = vec!["--endpoint", "kube-vip", "--images", &images];
    arguments.extend(versions.iter().map(String::as_str));

    let lab = Lab::prepare_from("kube-vip", 3, 0, &arguments);
    let inventory: toml::Table = std::fs::read_to_string(lab.inventory()).unwrap().parse().unwrap();
    (lab, inventory["endpoint"]["host"].as_str().unwrap().to_owned())
}

fn holder(lab: &Lab, address: &str) -> String {
    wait_for("one holder", 60, || match &holders(lab, address)[..] {
        [one] => Ok(one.clone()),
        all => Err(format!("{all:?}")),
    })
}

/// Runs `change` while this machine writes through the address, and returns the longest pause of the writes.
fn longest_pause_ms(lab: &Lab, name: &str, change: impl FnOnce()) -> u64 {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/lab/steady_writer.py");
    let mut command = std::process::Command::new("python3");
    command.args([script, &lab.file("admin.json"), name]);
    let writer = command.stdin(std::process::Stdio::piped()).stdout(std::process::Stdio::piped()).spawn().unwrap();

    change();

    let out = writer.wait_with_output().unwrap();
    assert!(out.status.success(), "an acknowledged write was lost, or the API stayed away");
    let pause = String::from_utf8(out.stdout).unwrap().trim().parse().unwrap();
    println!("   {name}: the longest pause was {pause} ms");
    pause
}

#[test]
#[ignore = "needs a lab and images: tests/lab/README.md"]
fn address_moves_before_planned_changes_and_after_a_failure() {
    let (lab, address) = prepare();
    lab.applied();
    std::fs::write(lab.file("admin.json"), kubectl(&lab, "config view --raw -o json")).unwrap();

    lab.continue_with(&release::upgrade()[1]);
    let in_upgrade = longest_pause_ms(&lab, "upgrade", || println!("{}", lab.applied()));
    lab.settled();

    let failing = holder(&lab, &address);
    longest_pause_ms(&lab, "failure", || lab.power_off(&failing));
    lab.power_on(&failing);
    wait_for("a healthy cluster", 180, || {
        let out = lab.provision(&["status", "-i", &lab.inventory()]);
        if out.status.success() { Ok(()) } else { Err(super::stdout(&out)) }
    });

    let leaving = holder(&lab, &address);
    assert_ne!(leaving, failing);
    let removal = ["node", "remove", &leaving, "--confirm", &leaving, "-i", &lab.inventory()];
    let in_removal = longest_pause_ms(&lab, "removal", || println!("{}", lab.done(&removal)));
    assert_ne!(holder(&lab, &address), leaving);

    assert!(in_upgrade.max(in_removal) <= LONGEST_PAUSE_MS, "writes paused for {in_upgrade} and {in_removal} ms");
}
