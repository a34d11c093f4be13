//! `provision bundle` as a user runs it, against an upstream on loopback that fails on demand.

mod architectures;
mod archives;
mod delta;
mod directories;
mod formats;
mod full;
mod git;
mod keyless;
mod media;
mod once;
mod publishing;
mod sbom;
mod scan;
mod sign;
mod site_key;
mod sources;
mod trust;
mod upstream;
mod versions;
mod web;
mod weekly;

use std::process::Stdio;

use provision::core::Digest;

use crate::support::memory::peak_mib;
use crate::support::server::Fault;
use crate::support::site::{Site, text, tree};

const KUBELET: &str = "/k8s/v1.36.2/bin/linux/amd64/kubelet";

#[test]
fn lock_and_build_are_reproducible_and_reuse_cached_files() {
    let site = Site::new();
    site.ok("c1", &["lock"]);
    site.ok("c1", &["build"]);
    site.ok("c1", &["verify", "bundle", "-i", "inventory.toml"]);
    let first = std::fs::read(site.path("bundle.lock.toml")).unwrap();
    // The result does not depend on the cache, the directory or the time.
    site.ok("c2", &["lock"]);
    assert_eq!(std::fs::read(site.path("bundle.lock.toml")).unwrap(), first);
    site.ok("c2", &["build", "--out", "deep/other"]);
    assert_eq!(tree(&site.path("bundle")), tree(&site.path("deep/other")));
    assert!(!site.path(".bundle.provision-partial").exists());
    // Cached files are not fetched again.
    let before = site.upstream.log().len();
    site.ok("c2", &["build"]);
    let again: Vec<String> =
        site.upstream.log().split_off(before).into_iter().filter(|l| !l.contains("/manifests/")).collect();
    assert_eq!(again, Vec::<String>::new());
}

/// The blocks of a lock. The first one ends before the serial number.
fn pins(lock: &str) -> Vec<&str> {
    lock.split("\n\n[[").map(|block| block.split("\nserial = ").next().unwrap()).collect()
}

/// The blocks that differ between two locks.
fn changed<'a>(old: &'a str, new: &'a str) -> Vec<(&'a str, &'a str)> {
    let (old, new) = (pins(old), pins(new));
    assert_eq!(old.len(), new.len());
    old.into_iter().zip(new).filter(|(o, n)| o != n).collect()
}

#[test]
fn lock_update_changes_only_the_named_artifacts() {
    let site = Site::new();
    let base = &site.upstream.base;
    let remote = format!("\n[[manifests]]\nname = \"remote\"\nurl = \"{base}/remote.yaml\"\n");
    let inventory = std::fs::read_to_string(site.path("inventory.toml")).unwrap() + &remote;
    std::fs::write(site.path("inventory.toml"), &inventory).unwrap();
    site.upstream.put("/remote.yaml", "text/yaml", "apiVersion: v1\nmetadata: {name: a}\nkind: ConfigMap\n");
    site.ok("c", &["lock"]);
    let read = || std::fs::read_to_string(site.path("bundle.lock.toml")).unwrap();
    let before = read();
    // Upstream publishes other content under four existing names.
    site.archive("/containerd/v2.0.0/containerd-2.0.0-linux-amd64.tar.gz", ".sha256sum", &[("bin/containerd", b"new")]);
    site.archive("/cni/v1.0.0/cni-plugins-linux-amd64-v1.0.0.tgz", ".sha256", &[("./bridge", b"new")]);
    site.upstream.put("/remote.yaml", "text/yaml", "apiVersion: v1\nmetadata: {name: a}\nkind: Secret\n");
    let pause = |lock: &str| pins(lock).into_iter().find(|b| b.contains("/pause:3.10.2")).unwrap().to_owned();
    site.image_with("pause:3.10.2", b"published again");

    let asked = site.upstream.log().len();
    let said = text(&site.bundle("c", &["lock", "--update", "containerd", "--accept-changed", "containerd"]));
    let (first, after) = (changed(&before, &read()).len(), read());
    let [(old, new)] = changed(&before, &after)[..] else { panic!("{first} pins changed: {said}") };
    assert!(old.contains("containerd-2.0.0-linux-amd64") && new.contains("containerd-2.0.0-linux-amd64"), "{new}");
    let digest = |block: &str| block.split("sha256:").nth(1).unwrap()[..12].to_owned();
    let line = format!("~ archive  amd64  containerd 2.0.0  {} -> {}\n", digest(old), digest(new));
    assert!(said.contains(&line) && said.contains("0 added, 0 removed, 1 changed"), "{said}");
    // Nothing else was requested.
    let log = site.upstream.log().split_off(asked);
    assert!(!log.is_empty() && log.iter().all(|l| l.starts_with("GET /containerd/")), "{log:?}");
    // A second run changes nothing.
    let said = text(&site.bundle("c", &["lock", "--update", "containerd"]));
    assert!(said.contains("bundle.lock.toml: unchanged") && read() == after, "{said}");

    // Several names, one of them an image without its tag. All other entries stay as they were.
    let out =
        site.bundle("c", &["--format", "json", "lock", "--update", "remote", "--update", "registry.k8s.io/pause"]);
    let json: serde_json::Value = serde_json::from_slice(&out.stdout).unwrap();
    let names: Vec<&str> = json["changed"].as_array().unwrap().iter().map(|c| c["name"].as_str().unwrap()).collect();
    assert_eq!(names, ["registry.k8s.io/pause", "remote"], "{json}");
    let both = read();
    assert_eq!(changed(&after, &both).len(), 2);
    assert_ne!(pause(&after), pause(&both));
    // After the last update, the lock equals a new one, and a bundle can be built from it.
    site.ok("c", &["lock", "--update", "cni-plugins", "--accept-changed", "cni-plugins"]);
    let all = read();
    site.ok("c", &["lock"]);
    assert_eq!(read(), all);
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    // The inventory pins another version.
    site.archive("/containerd/v2.0.1/containerd-2.0.1-linux-amd64.tar.gz", ".sha256sum", &[("bin/containerd", b"n")]);
    let newer = inventory.replace("containerd_version = \"2.0.0\"", "containerd_version = \"2.0.1\"");
    std::fs::write(site.path("inventory.toml"), &newer).unwrap();
    let said = text(&site.bundle("c", &["lock", "--update", "containerd"]));
    assert!(said.contains("~ archive  amd64  containerd 2.0.0 -> 2.0.1  "), "{said}");
    assert_eq!(changed(&all, &read()).len(), 1);
}

/// Entries that are new in the inventory are added by their names. Every other pin is kept, even when upstream has
/// published other content since.
#[test]
fn lock_update_adds_new_entries_and_keeps_all_other_pins() {
    let site = Site::new();
    site.ok("c", &["lock"]);
    let read = || std::fs::read_to_string(site.path("bundle.lock.toml")).unwrap();
    let before = read();
    let base = &site.upstream.base;
    let inventory = std::fs::read_to_string(site.path("inventory.toml")).unwrap();
    let remote = format!("\n[[manifests]]\nname = \"remote\"\nurl = \"{base}/remote.yaml\"\n");
    let pod =
        "apiVersion: v1\nmetadata: {name: a}\nkind: Pod\nspec: {containers: [{image: 'registry.k8s.io/more:v1'}]}\n";
    site.upstream.put("/remote.yaml", "text/yaml", pod);
    site.image("more:v1");
    site.archive("/containerd/v2.0.0/containerd-2.0.0-linux-amd64.tar.gz", ".sha256sum", &[("bin/containerd", b"new")]);
    site.image_with("pause:3.10.2", b"published again");
    // kubeadm lists this version of CoreDNS when the inventory sets it.
    site.image("coredns/coredns:v9.9.9");
    let own = "[kubeadm]\ncoredns_tag = \"v9.9.9\"\n";
    let new = if inventory.contains("[kubeadm]\n") {
        inventory.replace("[kubeadm]\n", own)
    } else {
        format!("{own}{inventory}")
    };
    std::fs::write(site.path("inventory.toml"), new + &remote).unwrap();
    let said = text(&site.bundle("c", &["lock", "--update", "remote"]));
    assert!(said.contains("remote") && said.contains("2 added, 0 removed, 0 changed"), "{said}");
    let after = read();
    assert!(pins(&before).iter().all(|p| after.contains(p.trim_end())), "{after}");
    assert!(after.contains("registry.k8s.io/more:v1"), "{after}");
    let said = text(&site.bundle("c", &["lock", "--update", "registry.k8s.io/coredns/coredns:v9.9.9"]));
    assert!(said.contains("1 added, 0 removed, 0 changed"), "{said}");
    // A second run changes nothing.
    assert!(text(&site.bundle("c", &["lock", "--update", "remote"])).contains("unchanged"));
    let said = site.fails(3, "c", &["lock", "--update", "charts"]);
    assert!(said.contains("there are no charts in the lock or the inventory"), "{said}");
}

#[test]
fn failed_lock_update_leaves_the_lock_unchanged() {
    let site = Site::new();
    let remote = format!("\n[[manifests]]\nname = \"remote\"\nurl = \"{}/remote.yaml\"\n", site.upstream.base);
    let inventory = std::fs::read_to_string(site.path("inventory.toml")).unwrap() + &remote;
    std::fs::write(site.path("inventory.toml"), &inventory).unwrap();
    site.upstream.put("/remote.yaml", "text/yaml", "apiVersion: v1\nmetadata: {name: a}\nkind: ConfigMap\n");
    site.ok("c", &["lock"]);
    let before = std::fs::read(site.path("bundle.lock.toml")).unwrap();
    let same = || assert_eq!(std::fs::read(site.path("bundle.lock.toml")).unwrap(), before);
    site.archive("/cni/v1.0.0/cni-plugins-linux-amd64-v1.0.0.tgz", ".sha256", &[("./bridge", b"new")]);
    let said = site.fails(3, "c", &["lock", "--update", "cni-plugins", "--update", "contanerd"]);
    assert!(
        said.contains("no `contanerd`") && said.contains("\n  cni-plugins\n") && said.contains("/pause:3.10.2"),
        "{said}"
    );
    assert!(said.contains("Hint: did you mean `containerd`?"), "{said}");
    same();
    assert!(site.fails(3, "c", &["lock", "--lock", "none.toml", "--update", "runc"]).contains("Hint:"));
    for (from, to, what) in [
        ("version = \"1.36.2\"", "version = \"1.36.3\"", "the lock is for Kubernetes 1.36.2"),
        (remote.as_str(), "", "remote is in the lock, and the inventory no longer specifies it"),
    ] {
        std::fs::write(site.path("inventory.toml"), inventory.replace(from, to)).unwrap();
        let said = site.fails(3, "c", &["lock", "--update", "remote", "--update", "cni-plugins"]);
        assert!(said.contains(what) && said.contains("Hint:"), "{said}");
        same();
    }
}

/// A new kubeadm may list more images. They must be locked too, or a bundle with that kubeadm would be incomplete.
#[test]
fn lock_update_of_kubeadm_also_locks_its_new_images() {
    let site = Site::new();
    site.ok("c", &["lock"]);
    let before = std::fs::read_to_string(site.path("bundle.lock.toml")).unwrap();
    let kubeadm = b"#!/bin/sh\necho registry.k8s.io/kube-apiserver:v1.36.2\necho registry.k8s.io/more:v1\n";
    let path = "/k8s/v1.36.2/bin/linux/amd64/kubeadm";
    site.upstream.put(&format!("{path}.sha256"), "text/plain", Digest::of(kubeadm).hex());
    site.upstream.put(path, "application/octet-stream", *kubeadm);
    site.image("more:v1");
    site.image_with("kube-apiserver:v1.36.2", b"published again");
    let said = text(&site.bundle("c", &["lock", "--update", "kubeadm", "--accept-changed", "kubeadm"]));
    assert!(
        said.contains("~ binary   amd64  kubeadm 1.36.2") && said.contains("1 added, 0 removed, 1 changed"),
        "{said}"
    );
    assert!(said.contains("+ image    amd64  registry.k8s.io/more v1"), "{said}");
    let after = std::fs::read_to_string(site.path("bundle.lock.toml")).unwrap();
    let kept = pins(&before).iter().filter(|p| pins(&after).contains(p)).count();
    assert_eq!(kept, pins(&before).len() - 1, "{after}");
}

#[test]
fn interrupted_download_is_resumed() {
    let site = Site::new();
    site.ok("c", &["lock"]);
    site.upstream.fail(KUBELET, &[Fault::Truncate, Fault::Status(500), Fault::Status(429)]);
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle"]);
    let log = site.upstream.log();
    let kubelet: Vec<&String> = log.iter().filter(|l| l.starts_with(&format!("GET {KUBELET} "))).collect();
    assert_eq!(kubelet.len(), 4, "{kubelet:?}");
    let resumed = kubelet[3].rsplit("bytes=").next().unwrap().trim_end_matches('-').parse::<u64>().unwrap();
    assert!((1_000_000..8_000_000).contains(&resumed), "{kubelet:?}");
}

#[test]
fn download_that_differs_from_its_checksum_is_refused_and_not_cached() {
    let site = Site::new();
    site.ok("c", &["lock"]);
    site.upstream.put(KUBELET, "application/octet-stream", "not the kubelet");
    let said = site.fails(3, "c", &["build"]);
    assert!(said.contains("kubelet hashes to") && said.contains("Hint:"), "{said}");
    assert!(!site.path("bundle").exists(), "a half bundle stands in its place");
    assert_eq!(std::fs::read_dir(site.path("c/partial")).unwrap().count(), 0);
    // A checksum file that names another file.
    site.upstream.put(
        "/cni/v1.0.0/cni-plugins-linux-amd64-v1.0.0.tgz.sha256",
        "text/plain",
        format!("{}  other.tgz\n", "0".repeat(64)),
    );
    let said = site.fails(3, "c", &["lock"]);
    assert!(said.contains("does not name cni-plugins-linux-amd64-v1.0.0.tgz"), "{said}");
}

#[test]
fn concurrent_builds_with_one_cache_fetch_each_file_once() {
    let site = Site::new();
    site.ok("c", &["lock"]);
    // The last byte arrives one second later, so that the other build starts in the meantime.
    site.upstream.fail(KUBELET, &[Fault::Slow]);
    let build = |out: &str| site.command("c", &["build", "--out", out]).stderr(Stdio::piped()).spawn().unwrap();
    for child in [build("one"), build("two")] {
        let out = child.wait_with_output().unwrap();
        assert!(out.status.success(), "{}", text(&out));
    }
    let log = site.upstream.log();
    assert_eq!(log.iter().filter(|l| l.starts_with(&format!("GET {KUBELET} "))).count(), 1, "{log:?}");
    assert_eq!(tree(&site.path("one")), tree(&site.path("two")));
}

/// An image's manifest contains the size of each blob, so a registry that sends more cannot fill the disk.
#[test]
fn blob_larger_than_specified_by_its_manifest_is_refused() {
    let site = Site::new();
    site.ok("c", &["lock"]);
    let log = site.upstream.log().len();
    site.ok("c", &["build"]);
    let fetched = site.upstream.log().split_off(log);
    let layer = fetched.iter().find_map(|l| l.strip_prefix("GET ").filter(|l| l.contains("/v2/pause/blobs/"))).unwrap();
    site.upstream.put(layer.trim(), "application/octet-stream", vec![0; 1 << 20]);
    let said = site.fails(3, "fresh", &["build", "--out", "other"]);
    assert!(said.contains("is larger than the allowed") && said.contains("Hint:"), "{said}");
}

#[test]
fn archive_with_a_path_outside_its_directory_is_refused() {
    for name in ["../out", "/etc/out", "a/../../out"] {
        let site = Site::new();
        site.archive("/containerd/v2.0.0/containerd-2.0.0-linux-amd64.tar.gz", ".sha256sum", &[(name, b"x")]);
        site.ok("c", &["lock"]);
        let said = site.fails(3, "c", &["build"]);
        assert!(said.contains("points outside of it"), "{said}");
    }
}

#[test]
fn registry_login_is_sent_and_never_printed_or_stored() {
    let basic = "bWU6czNjcmV0IHdvcmRz";
    for bearer in [None, Some("a.token")] {
        let site = Site::new();
        site.upstream.want_login(basic, bearer);
        site.ok("c", &["lock"]);
        site.ok("c", &["build"]);
        let out = site.bundle("c", &["inspect", "bundle"]);
        let all = text(&out) + &std::fs::read_to_string(site.path("bundle.lock.toml")).unwrap();
        assert!(!all.contains("s3cret") && !all.contains(basic), "a secret was written");
        site.upstream.want_login("b3RoZXI6cHc=", bearer);
        let said = site.fails(1, "c", &["lock"]);
        assert!(said.contains("401") && !said.contains("s3cret"), "{said}");
    }
}

/// A kubelet of 1 GiB needs no more memory than one of 8 MB: less than 25 MiB beside the program in both cases.
#[test]
fn build_and_verify_use_constant_memory_for_a_large_bundle() {
    if crate::support::memory::passed_in_own_process() {
        return;
    }
    let site = Site::new();
    let big = vec![3_u8; 1 << 30];
    site.upstream.put(&format!("{KUBELET}.sha256"), "text/plain", Digest::of(&big).hex());
    site.upstream.put(KUBELET, "application/octet-stream", big);
    site.ok("cache", &["lock", "-i", "inventory.toml"]);
    let build = peak_mib(&site, &["build", "-o", "bundle"]);
    let verify = peak_mib(&site, &["verify", "bundle", "-i", "inventory.toml"]);
    println!("peak memory with a bundle of 1 GiB: build {build} MiB, verify {verify} MiB");
    assert!(build < 25 && verify < 25, "build {build} MiB, verify {verify} MiB");
}

#[test]
fn verify_names_damaged_and_missing_artifacts() {
    let site = Site::new();
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    let manifest = std::fs::read_to_string(site.path("bundle/bundle.json")).unwrap();
    let manifest: serde_json::Value = serde_json::from_str(&manifest).unwrap();
    for artifact in manifest["artifacts"].as_array().unwrap() {
        let digest = artifact["blobs"][0]["digest"].as_str().unwrap();
        let blob = site.path("bundle/blobs/sha256").join(digest.trim_start_matches("sha256:"));
        let good = std::fs::read(&blob).unwrap();
        let mut bad = good.clone();
        let middle = bad.len() / 2;
        bad[middle] ^= 1;
        // The blob is a hard link to the file in the cache. Write a new file, or the cache is damaged too.
        std::fs::remove_file(&blob).unwrap();
        std::fs::write(&blob, bad).unwrap();
        assert!(site.fails(3, "c", &["verify", "bundle"]).contains(digest));
        std::fs::remove_file(&blob).unwrap();
        assert!(site.fails(3, "c", &["verify", "bundle"]).contains("is missing"));
        std::fs::write(&blob, good).unwrap();
    }
    site.ok("c", &["verify", "bundle"]);
    // The inventory needs an image that the bundle does not contain.
    let more = std::fs::read_to_string(site.path("inventory.toml")).unwrap()
        + "\n[verify]\nimage = \"docker.io/library/other:1\"\n";
    std::fs::write(site.path("more.toml"), more).unwrap();
    let said = site.fails(3, "c", &["verify", "bundle", "-i", "more.toml"]);
    assert!(said.contains("image docker.io/library/other:1 for amd64"), "{said}");
    // An edited manifest.
    let path = site.path("bundle/bundle.json");
    let edited = std::fs::read_to_string(&path).unwrap().replace("\"1.36.2\"", "\"1.36.2\" ");
    std::fs::write(&path, edited).unwrap();
    assert!(site.fails(3, "c", &["verify", "bundle"]).contains("canonical"));
    assert!(site.fails(3, "c", &["verify", "nowhere"]).contains("Hint:"));
}

/// A program in the cache has run before. Another file in its place must not run.
#[test]
fn replaced_program_in_the_cache_is_removed_and_not_executed() {
    let site = Site::new();
    site.ok("c", &["lock"]);
    let lock = provision::bundle::Lock::load(&site.path("bundle.lock.toml")).unwrap();
    let kubeadm = lock.files.iter().find(|f| f.name == "kubeadm").unwrap();
    let cached = site.path("c/blobs/sha256").join(kubeadm.sha256.hex());
    assert!(cached.exists());
    let ran = site.path("ran");
    std::fs::write(&cached, format!("#!/bin/sh\ntouch {}\n", ran.display())).unwrap();
    let said = site.fails(3, "c", &["lock"]);
    assert!(said.contains("the cached blob") && said.contains("it was removed"), "{said}");
    assert!(!ran.exists(), "the swapped program ran");
    site.ok("c", &["lock"]);
}
