//! A lab from the inventory and the signed bundle of a site. Another lab is the site.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::harness::{Lab, stderr};
use super::load::kubectl;
use super::release;
use crate::support::site::{Site, text};

/// The settings of the site. `service` is its webhook and its gate, and its hook would fail each installation.
fn site_settings(service: &TcpListener) -> String {
    let url = format!("https://{}/site", service.local_addr().unwrap());
    format!(
        "[kubelet.config]\nmaxPods = 57\n\
         [apiserver]\ncert_sans = [\"api.site.example\"]\nextra_args = {{ event-ttl = \"47m\" }}\n\
         [notify]\nwebhook = \"{url}\"\n\
         [[upgrade.gates]]\nname = \"shop\"\nurl = \"{url}\"\n\
         [[hooks]]\nname = \"balancer\"\nwhen = \"before-join\"\ncommand = \"false\"\n"
    )
}

/// The arguments of `lab up` for an inventory and a bundle.
fn arguments<'a>(name: &'a str, inventory: &'a str, bundle: &'a str) -> [&'a str; 10] {
    ["--name", name, "--control-planes", "1", "--workers", "1", "-i", inventory, "-b", bundle]
}

fn assert_refused(lab: &Lab, arguments: &[&str], code: i32, words: &str) {
    let out = lab.provision(&[&["lab", "up"][..], arguments].concat());
    assert!(out.status.code() == Some(code) && stderr(&out).contains(words), "{words}: {}", text(&out));
}

fn read(path: &str) -> String {
    std::fs::read_to_string(path).unwrap()
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn lab_is_built_from_the_signed_bundle_of_a_site() {
    let [from, to] = release::upgrade();
    let service = TcpListener::bind("127.0.0.1:0").unwrap();
    let settings = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&settings, site_settings(&service)).unwrap();

    let more = [release::upgrade_args(), vec!["--with".into(), settings.path().display().to_string()]].concat();
    let site = Lab::prepare_from("origin", 1, 0, &more.iter().map(String::as_str).collect::<Vec<_>>());
    site.is_cut_off();
    ordinary_lab_is_not_replaced(&site);
    // Its network remains, so the other lab gets other addresses.
    site.destroy("cp1");

    let lab = Lab::temporary("rehearsal", provision::lab::Os::default());
    lab.done(&["lab", "down", "--name", lab.name()]);
    untrusted_bundles_are_refused(&lab, &site);

    let signed = read(&site.file("bundle/bundle.json"));
    let report = lab.json("lab up", &arguments(lab.name(), &site.inventory(), &site.bundle()), &[0]);
    assert_eq!((&report["bundle"], read(&site.file("bundle/bundle.json"))), (&Value::from(site.bundle()), signed));
    has_version_and_settings(&lab, &from);
    lists_its_changes(&lab, &report);
    has_nothing_of_the_site(&lab, &site);

    next_bundle_gives_the_plan_of_an_upgrade(&lab, &site, &to);
    has_version_and_settings(&lab, &from);
    service.set_nonblocking(true).unwrap();
    assert_eq!(service.accept().err().map(|e| e.kind()), Some(ErrorKind::WouldBlock), "the lab contacted the site");
}

fn ordinary_lab_is_not_replaced(site: &Lab) {
    let inventory = read(&site.inventory());
    let renamed = site.edited("renamed.toml", |text| text.replace("name = \"origin\"", "name = \"production\""));

    assert_refused(site, &arguments(site.name(), &renamed, &site.bundle()), 5, "the lab `origin` already exists");
    assert_eq!(read(&site.inventory()), inventory);
}

fn untrusted_bundles_are_refused(lab: &Lab, site: &Lab) {
    let (inventory, bundle) = (site.inventory(), site.bundle());
    let arguments = arguments(lab.name(), &inventory, &bundle);

    let (signatures, aside) = (site.file("bundle/signatures"), site.file("signatures"));
    std::fs::rename(&signatures, &aside).unwrap();
    assert_refused(lab, &arguments, 3, "0 of 1 required signatures");
    std::fs::rename(&aside, &signatures).unwrap();

    let flipped = site.flip_a_blob();
    assert_refused(lab, &arguments, 3, &format!("{} hashes to", flipped.digest));
    flipped.repair();

    assert!(!lab.done(&["lab", "list"]).contains("provision-rehearsal-"));
    assert!(!Path::new(&lab.file("")).exists());
}

fn has_version_and_settings(lab: &Lab, version: &str) {
    let fields = "{range .items[*]}{.metadata.name} {.status.nodeInfo.kubeletVersion} {.status.capacity.pods},{end}";
    assert_eq!(
        kubectl(lab, &format!("get nodes -o 'jsonpath={fields}'")),
        format!("cp1 v{version} 57,w1 v{version} 57,")
    );
    lab.must("cp1", "grep -e --event-ttl=47m /etc/kubernetes/manifests/kube-apiserver.yaml");
}

fn lists_its_changes(lab: &Lab, report: &Value) {
    let (changes, inventory) = (report["changes"].as_array().unwrap(), read(&lab.inventory()));
    let change_of = |key: &str| changes.iter().find(|own| own["key"] == key).and_then(|own| own["change"].as_str());
    for (change, key) in [
        ("omitted", "apiserver.cert_sans"),
        ("omitted", "hooks"),
        ("omitted", "notify"),
        ("omitted", "sources"),
        ("omitted", "upgrade.gates"),
        ("replaced", "defaults.key_file"),
        ("replaced", "hosts"),
        ("replaced", "security.encryption"),
    ] {
        let line = format!("{change:8} {key}: ");
        assert_eq!(change_of(key), Some(change), "{key}: {report:#}");
        assert!(report["messages"].to_string().contains(&line) && inventory.contains(&line), "{line}\n{inventory}");
    }
    assert_eq!([change_of("cluster.version"), change_of("kubelet.config.maxPods")], [None, None]);
}

fn has_nothing_of_the_site(lab: &Lab, site: &Lab) {
    let settings = |lab: &Lab| read(&lab.inventory()).parse::<toml::Table>().unwrap();
    let (of_site, of_lab) = (settings(site), settings(lab));
    let host_key = of_site["hosts"][0]["host_key"].as_str().unwrap();
    for foreign in [&site.address("cp1"), host_key, &site.file(""), "127.0.0.1", "site.example"] {
        assert!(!of_lab.to_string().contains(foreign), "{foreign}:\n{of_lab}");
    }
    assert_eq!(of_lab["trust"], of_site["trust"]);

    for name in ["encryption.yaml", "id_ed25519"] {
        assert!(read(&lab.file(name)) != read(&site.file(name)), "{name} is that of the site");
    }
    assert!(!Path::new(&lab.file("signer.key")).exists());
}

fn next_bundle_gives_the_plan_of_an_upgrade(lab: &Lab, site: &Lab, to: &str) {
    let (inventory, bundle) = (site.file(&format!("{to}/inventory.toml")), site.file(&format!("{to}/bundle")));
    let files = || [lab.inventory(), lab.file("encryption.yaml")].map(|path| read(&path));
    let before = files();
    assert_refused(
        lab,
        &arguments(lab.name(), &inventory, &site.bundle()),
        3,
        &format!("Kubernetes {to} (the bundle is"),
    );
    assert_refused(lab, &["--name", lab.name(), "--workers", "2", "-i", &inventory], 5, "exists with other nodes");
    assert!(files() == before, "a refused command changed the lab");

    let report = lab.json("lab up", &arguments(lab.name(), &inventory, &bundle), &[0]);
    assert!(files()[1] == before[1], "the lab has another key");
    let mut messages = report["messages"].as_array().unwrap().iter().filter_map(Value::as_str);
    let (_, printed) = messages.find_map(|line| line.split_once(" plan -i ")).unwrap();
    assert_eq!(printed, format!("{} -b {bundle}", lab.inventory()));

    let plan = lab.json("plan", &["-i", &lab.inventory(), "-b", &bundle], &[0]);
    let steps = lab.changes(plan["steps"].as_array().unwrap());
    assert!(steps.iter().any(|id| id == "upgrade-control-plane/cp1/kubeadm-upgrade"), "{steps:#?}");
    assert!(plan["kubernetes"]["wanted"].as_str().unwrap().ends_with(to), "{}", plan["kubernetes"]);
}

/// The program has no PATH here, so it could not start a container engine.
#[test]
fn wrong_inputs_are_refused_before_the_lab_needs_a_container_engine() {
    let site = Site::new();
    site.ok("cache", &["lock"]);
    site.ok("cache", &["build"]);
    let assert_refused = |arguments: &str, code: i32, words: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_provision"));
        command.args(["lab", "up"]).args(arguments.split(' ')).current_dir(site.path(""));
        command.env("PATH", site.path("none")).env("PROVISION_LAB_DIR", site.path("labs"));
        let out =
            command.env("PROVISION_INVENTORY", "inventory.toml").env("PROVISION_BUNDLE", "bundle").output().unwrap();
        assert!(out.status.code() == Some(code) && text(&out).contains(words), "{arguments}: {}", text(&out));
        assert!(!site.path("labs").exists());
    };

    // The variables do not turn an ordinary lab into that of a site.
    assert_refused("--source none", 64, "`none` is not a source");
    assert_refused("-b bundle", 64, "--inventory");
    assert_refused("-i inventory.toml --also 1.36.3", 64, "cannot be used with");
    assert_refused("-i inventory.toml --name t", 5, "give the lab another name");

    site.edit("version = \"1.36.2\"", "version = \"1.36.3\"");
    assert_refused("-i inventory.toml", 3, "Kubernetes 1.36.3 (the bundle is for 1.36.2)");
    site.edit("[trust]\nallow_unsigned_bundle = \"I accept unsigned bundles\"\n", "");
    assert_refused("-i inventory.toml", 3, "is not trusted");
}
