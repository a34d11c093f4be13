//! An upgrade by two minor versions in one command, under load.

use std::path::Path;
use std::process::Command;

use super::harness::{Lab, patience, stderr, stdout};
use super::load::{kubectl, watched};

const VERSIONS: [&str; 3] = ["1.32.3", "1.33.4", "1.34.3"];

/// The source of the lab. It links to the versions of the other tests, so that their parts are built only once.
fn source() -> String {
    let dir = provision::bundle::cache_dir().join("tests/older");
    std::fs::create_dir_all(&dir).unwrap();
    for name in VERSIONS.map(|version| format!("v{version}")) {
        let known = std::env::var_os("PROVISION_LAB_DIST").map(|dist| Path::new(&dist).join(&name));
        if let Some(known) = known.filter(|known| known.exists() && !dir.join(&name).exists()) {
            std::os::unix::fs::symlink(known, dir.join(name)).unwrap();
        }
    }
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/src/lab/conda.sh");
    assert!(Command::new("sh").arg(script).arg(&dir).args(VERSIONS).status().unwrap().success());
    format!("dir:{}", dir.display())
}

pub fn drains_each_worker_once() {
    let ([from, through, to], site) = (VERSIONS, tempfile::NamedTempFile::new().unwrap());
    let hook =
        "name = \"record\"\nwhen = \"before-upgrade\"\ncommand = \"/usr/local/bin/kubelet --version >>/root/drains\"";
    let timeout_s = patience(180).as_secs();
    std::fs::write(&site, format!("[upgrade]\nsoak_s = 5\ngate_timeout_s = {timeout_s}\n[[hooks]]\n{hook}\n")).unwrap();
    let (also, with) = (format!("{through},{to}"), site.path().to_str().unwrap());
    let lab = Lab::prepare_from("chain", 3, 2, &["--source", &source(), "--also", &also, "--with", with]);
    lab.applied();
    let watcher = watched(&lab);
    let (inventory, bundle) = (lab.file(&format!("{to}/inventory.toml")), lab.file(&format!("{to}/bundle")));
    let (both, plan) = (["-i", &inventory, "-b", &bundle], lab.file("chain.json"));
    lab.done(&[&["apply", "--save-plan", &plan][..], &both].concat());
    let saved = [&both[..], &["--plan", &plan]].concat();
    let (code, said) = lab.disturbed(&saved, "upgrade-control-plane/cp3/kubeadm-upgrade", 0, |c| c.kill().unwrap());
    assert_eq!(code, -1, "{said}");
    lab.done(&[&["apply"][..], &saved].concat());
    watcher.end();
    for node in lab.nodes() {
        let drained = if node.starts_with("cp") { &[from, through][..] } else { &[from] };
        let wanted: String = drained.iter().map(|version| format!("Kubernetes v{version}\n")).collect();
        assert_eq!(lab.exec(&node, "cat /root/drains").1, wanted, "{node}");
    }
    let versions = kubectl(&lab, "get nodes -o 'jsonpath={.items[*].status.nodeInfo.kubeletVersion}'");
    assert_eq!(versions, vec![format!("v{to}"); 5].join(" "));
    let out = lab.provision(&[&["plan", "--detailed-exitcode"][..], &both].concat());
    assert!(out.status.success(), "{}{}", stdout(&out), stderr(&out));
}
