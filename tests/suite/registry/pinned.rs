//! An image that is pinned by the digest of its index, from the lock to the registry from which a node pulls.

use std::process::Command;

use provision::bundle::{Bundle, BundleManifest, Lock, addon_gaps, closure};
use provision::core::Digest;
use serde_json::json;

use super::faulty::{Fault, Faulty};
use super::running::{docker_registry, serve_dir};
use super::tools::skopeo;
use crate::support::site::{Site, text, tree};

const NAME: &str = "docker.io/library/busybox";

/// A site with a built bundle, and the digests of an index and of the platform's manifest. A manifest of the inventory
/// pins busybox by tag and by that index. The index also lists arm64, which the cluster does not have.
fn pinned() -> (Site, Digest, Digest) {
    let site = Site::new();
    site.ok("c", &["lock"]);
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    let by_tag = lock.images.iter().find(|i| i.name == format!("{NAME}:1.36")).unwrap();
    let (index, manifest) = (by_tag.digest.clone(), by_tag.manifests["amd64"].clone());
    assert!(!std::fs::read_to_string(site.path("bundle.lock.toml")).unwrap().contains("index_size"));
    let pod = format!(
        "apiVersion: v1\nkind: Pod\nmetadata: {{name: p}}\nspec: {{containers: [{{image: 'busybox:1.36@{index}'}}]}}\n"
    );
    std::fs::write(site.path("pod.yaml"), pod).unwrap();
    let more = "\n[[manifests]]\nname = \"pod\"\npath = \"pod.yaml\"\n\
                [registry]\nmode = \"external\"\nurls = [\"https://r.example\"]\n";
    let inventory = std::fs::read_to_string(site.path("inventory.toml")).unwrap() + more;
    std::fs::write(site.path("inventory.toml"), inventory).unwrap();
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    (site, index, manifest)
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn index_pinned_by_an_image_reference_is_bundled_verified_and_served() {
    let (site, index, manifest) = pinned();
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    let locked = lock.images.iter().find(|i| i.name == format!("{NAME}@{index}")).unwrap();
    let kept = std::fs::read(site.path("bundle/blobs/sha256").join(index.hex())).unwrap();
    assert_eq!((locked.index_size, Digest::of(&kept)), (Some(kept.len() as u64), index.clone()));
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    // A real client resolves the digest to the manifest of its platform, as a node does.
    let server = serve_dir(&site.path("bundle"), &["--plain-http"]);
    for (name, reference) in [("index", &index), ("manifest", &manifest)] {
        let to = site.path(name);
        let source = format!("docker://{}/{NAME}@{reference}", server.address);
        skopeo(&source, &to, &["--src-tls-verify=false", "--override-arch=amd64"]);
        assert_eq!(Digest::of(&std::fs::read(to.join("manifest.json")).unwrap()), manifest, "{name}");
    }
    // Every form of the bundle contains the index, and `prune` does not remove it.
    site.ok("c", &["pack", "bundle", "--out", "b.tar"]);
    let before = tree(&site.path("bundle"));
    site.ok("c", &["prune", "bundle"]);
    assert_eq!(tree(&site.path("bundle")), before);
    let server = serve_dir(&site.path("b.tar"), &["--plain-http"]);
    let source = format!("docker://{}/{NAME}@{index}", server.address);
    skopeo(&source, &site.path("from-tar"), &["--src-tls-verify=false", "--override-arch=amd64"]);
    // An old lock does not have the size of the index, but its bundle contains the index too.
    let old = std::fs::read_to_string(site.path("bundle.lock.toml")).unwrap();
    let old: String = old.split_inclusive('\n').filter(|l| !l.starts_with("index_size")).collect();
    std::fs::write(site.path("old.toml"), old).unwrap();
    site.ok("c", &["build", "--lock", "old.toml", "--out", "old"]);
    assert!(site.path("old/blobs/sha256").join(index.hex()).exists());
    let lied =
        std::fs::read_to_string(site.path("bundle.lock.toml")).unwrap().replace("index_size = ", "index_size = 1");
    std::fs::write(site.path("lied.toml"), lied).unwrap();
    let said = site.fails(3, "c", &["build", "--lock", "lied.toml", "--out", "lied"]);
    assert!(said.contains(&format!("the index of {NAME}@{index} has")), "{said}");
}

/// A bundle of an earlier version of provision has only the manifest. A registry does not return it for the digest of
/// the index.
#[test]
fn bundle_without_a_pinned_index_is_incomplete_for_an_external_registry() {
    let (site, index, _) = pinned();
    let made = Bundle::open(&site.path("bundle")).unwrap().manifest().clone();
    let mut old: BundleManifest = made.clone();
    old.artifacts.iter_mut().for_each(|a| a.blobs.retain(|b| b.digest != index));
    let gaps = |manifest: &BundleManifest, inventory: &str| {
        std::fs::write(site.path("other.toml"), inventory).unwrap();
        let inv = provision::inventory::load(&site.path("other.toml")).unwrap().inventory;
        let mut all = closure(&inv, manifest);
        all.extend(addon_gaps(&inv, manifest, &manifest.addons));
        all
    };
    let external = std::fs::read_to_string(site.path("inventory.toml")).unwrap();
    assert_eq!(gaps(&made, &external), Vec::<String>::new());
    let said = gaps(&old, &external);
    assert!(said.len() == 1 && said[0].contains(&format!("the index {index} of image {NAME}@{index}")), "{said:?}");
    // Imported images are found by name, whatever their digest is.
    let preload = external.split("[registry]").next().unwrap();
    assert_eq!(gaps(&old, preload), Vec::<String>::new());
}

/// An image in the inventory itself, with tag and digest, is locked under the name that a node uses.
#[test]
fn tag_of_an_image_reference_with_a_digest_is_omitted_like_containerd() {
    let (site, index, _) = pinned();
    let inventory = std::fs::read_to_string(site.path("inventory.toml")).unwrap();
    let pinned = format!("[verify]\nimage = \"{NAME}:1.36@{index}\"\n[cluster]\n");
    std::fs::write(site.path("inventory.toml"), inventory.replacen("[cluster]\n", &pinned, 1)).unwrap();
    site.ok("c", &["lock"]);
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    let names: Vec<&str> = lock.images.iter().map(|i| i.name.as_str()).filter(|n| n.contains("busybox")).collect();
    assert_eq!(names, [format!("{NAME}@{index}")]);
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
}

fn push(site: &Site, target: &str) -> std::process::Output {
    Command::new(env!("CARGO_BIN_EXE_provision"))
        .args(["bundle", "push", target, "--plain-http", "--allow-unsigned", "-b", "bundle"])
        .current_dir(site.dir.path())
        .output()
        .unwrap()
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn push_stops_when_the_registry_rejects_a_sparse_index() {
    let (site, index, manifest) = pinned();
    let dir = tempfile::tempdir().unwrap();
    let registry = docker_registry(dir.path(), "", "");
    let proxy = Faulty::start(&registry.address);
    let out = push(&site, &proxy.address);
    let said = text(&out);
    assert_eq!(out.status.code(), Some(1), "{said}");
    assert!(said.contains(&format!("rejects the index {index} of {NAME}")) && said.contains("1 of 2"), "{said}");
    assert!(said.contains("MANIFEST") && said.contains("Hint:") && said.contains("builtin"), "{said}");
    let sends = |l: &String| ["POST ", "PUT ", "PATCH "].iter().any(|m| l.starts_with(m));
    let others: Vec<String> = proxy.log().into_iter().filter(|l| sends(l) && !l.contains(NAME)).collect();
    assert_eq!(others, Vec::<String>::new());
    let tagged = |l: &String| l.starts_with("PUT ") && l.contains("/manifests/") && !l.contains("/manifests/sha256:");
    assert!(!proxy.log().iter().any(tagged));
    // A registry that accepts the index gets it after its manifest and before all tags.
    proxy.fail("PUT", &format!("/manifests/{index}"), Fault::Status(201));
    let from = proxy.log().len();
    let out = push(&site, &proxy.address);
    assert!(out.status.success(), "{}", text(&out));
    let log = proxy.log()[from..].to_vec();
    let at = |what: &str| log.iter().position(|l| l.starts_with("PUT ") && l.contains(what)).unwrap();
    assert!(at(&format!("{NAME}/manifests/{index}")) < log.iter().position(tagged).unwrap());
    assert!(log.iter().any(|l| l.contains(&format!("{NAME}/manifests/{manifest}"))));
    let stored = dir.path().join("store/docker/registry/v2/repositories/registry.k8s.io/pause");
    assert!(stored.exists(), "{}", json!(log));
}
