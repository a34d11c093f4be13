//! The versions of Kubernetes in a lab, and the differences between them.

use std::path::{Path, PathBuf};

use provision::core::version::KubeVersion;

use super::harness::Lab;

/// The version of Debian's source, and another version number for the same program.
const DEBIAN: [&str; 2] = ["1.20.2", "1.20.5"];

/// The versions before and after an upgrade: the oldest and the newest one in `PROVISION_LAB_DIST`. A lab starts with
/// the first, and `--also` names the second. Without that directory, they are those of Debian's source.
pub fn upgrade() -> [String; 2] {
    let Some(dir) = std::env::var_os("PROVISION_LAB_DIST").map(PathBuf::from) else {
        return DEBIAN.map(str::to_owned);
    };
    let found = versions(&dir);
    let [oldest, .., newest] = found.as_slice() else {
        panic!("{} needs two directories like v1.35.6 and v1.36.3 for an upgrade, and has {found:?}", dir.display());
    };
    [oldest, newest].map(ToString::to_string)
}

/// The arguments of `lab up` for an upgrade.
pub fn upgrade_args() -> Vec<String> {
    let [_, to] = upgrade();
    let source = std::env::var_os("PROVISION_LAB_DIST").is_none().then_some(["--source", "debian"]);
    source.into_iter().flatten().chain(["--also", &to]).map(str::to_owned).collect()
}

/// The arguments of `lab up` for a test without an upgrade. `tests/run --newest` selects the newest version for it.
pub fn source_args() -> Vec<String> {
    let debian = std::env::var_os("PROVISION_LAB_DIST").is_none().then(|| "debian".to_owned());
    let source = std::env::var("PROVISION_TEST_SOURCE").ok().or(debian).into_iter();
    source.flat_map(|source| ["--source".into(), source]).collect()
}

/// The arguments of `lab up` for `PROVISION_LAB_IMAGES`, an OCI layout. Its images replace the lab's own of the same name.
pub fn image_args() -> Vec<String> {
    std::env::var("PROVISION_LAB_IMAGES").map_or(Vec::new(), |layout| vec!["--images".into(), layout])
}

/// The versions whose subdirectory of `dir` contains kubeadm, the oldest first.
fn versions(dir: &Path) -> Vec<KubeVersion> {
    let names = std::fs::read_dir(dir).unwrap().map(|e| e.unwrap());
    let whole = names.filter(|e| e.path().join("kubeadm").exists()).map(|e| e.file_name());
    let mut all: Vec<KubeVersion> = whole.filter_map(|n| n.to_str()?.strip_prefix('v')?.parse().ok()).collect();
    all.sort();
    all
}

/// The minor version of a lab's cluster.
pub fn minor(lab: &Lab) -> u32 {
    let text = std::fs::read_to_string(lab.inventory()).unwrap();
    let table: toml::Table = text.parse().unwrap();
    table["cluster"]["version"].as_str().unwrap().parse::<KubeVersion>().unwrap().minor
}

/// From 1.29 on, `kubeadm init` creates the kubeconfig of a second administrator, super-admin.conf, on its host.
pub fn has_super_admin(minor: u32) -> bool {
    minor >= 29
}

/// Up to 1.21, kubeadm keeps a list of the API servers, ClusterStatus, in its ConfigMap.
pub fn keeps_cluster_status(minor: u32) -> bool {
    minor < 22
}

/// The objects of a file for a cluster of this minor version. Disruption budgets are `policy/v1` from 1.21 on, and 1.25
/// supports no other version.
pub fn objects(text: &str, minor: u32) -> String {
    if minor < 21 {
        text.replace("apiVersion: policy/v1\n", "apiVersion: policy/v1beta1\n")
            .replace("batch/v1\nkind: CronJob", "batch/v1beta1\nkind: CronJob")
    } else {
        text.to_owned()
    }
}
