//! Bundles as people carry them, and manifests as their authors publish them.

use std::process::Command;

use provision::bundle::Lock;

use crate::support::site::Site;

#[test]
fn bundle_opens_from_a_tar_of_its_directory_and_from_names_in_upper_case() {
    let site = Site::new();
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    site.ok("c", &["pack", "bundle", "-o", "b.tar", "--split", "64KiB"]);
    let script = r#"tar -cf own.tar bundle && tar -czf own.tgz bundle && for f in b.tar.*; do mv "$f" "$(echo "$f" | tr a-z A-Z)"; done"#;
    assert!(Command::new("sh").args(["-c", script]).current_dir(site.dir.path()).status().unwrap().success());
    for name in ["own.tar", "B.TAR.001", "B.TAR.VOLUMES", "b.tar"] {
        site.ok("c", &["verify", name, "-i", "inventory.toml"]);
    }
    assert!(site.fails(3, "c", &["verify", "own.tgz"]).contains("unpack it with `tar -xf`"));
}

#[test]
fn lock_has_the_images_of_patches_and_of_docker_urls_and_the_kinds_that_a_manifest_needs() {
    let site = Site::new();
    ["team/kms:v1", "disks/linux:v1"].into_iter().for_each(|image| site.image(image));
    let object = "apiVersion: cdi.kubevirt.io/v1beta1\nkind: DataVolume\nmetadata: {name: a, namespace: vm}\n\
                  spec: {source: {registry: {url: 'docker://docker.io/disks/linux:v1'}}}\n";
    std::fs::write(site.path("m.yaml"), object).unwrap();
    let before = std::fs::read_to_string(site.path("inventory.toml")).unwrap();
    let patch = "[[kubeadm.patches]]\ntarget = \"kube-apiserver\"\n\
                 patch = { spec.containers = [{ name = \"kms\", image = \"docker.io/team/kms:v1\" }] }\n";
    let write = |tables: &str| std::fs::write(site.path("inventory.toml"), format!("{before}\n{tables}")).unwrap();
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    write(patch);
    assert!(site.fails(3, "c", &["verify", "bundle", "-i", "inventory.toml"]).contains("team/kms:v1"));
    let manifest = "[[manifests]]\nname = \"m\"\npath = \"m.yaml\"\n";
    write(&format!("{manifest}namespace = \"other\"\n"));
    assert!(site.fails(3, "c", &["lock"]).contains("is in the namespace vm"));
    write(&format!("{patch}{manifest}"));
    site.ok("c", &["lock"]);
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    assert!(lock.images.iter().any(|image| image.name.ends_with("team/kms:v1")));
    assert_eq!(lock.manifests[0].images, ["docker.io/disks/linux:v1"]);
    assert_eq!(lock.manifests[0].needs, ["cdi.kubevirt.io/v1beta1/DataVolume"]);
}
