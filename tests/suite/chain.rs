//! The inventory, the lock and the bundle of an upgrade through several minor versions.

use provision::bundle::{ArtifactKind, Bundle, BundleManifest, Lock};
use provision::core::Digest;
use provision::inventory;

use crate::support::site::Site;
use crate::support::world::{INVENTORY, read};

/// A site of 1.36.2 whose upstream also has 1.35.6, with an older etcd and CoreDNS and the same pause image.
fn site() -> Site {
    let site = Site::new();
    let own =
        ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy"].map(|i| format!("{i}:v1.35.6"));
    let images: Vec<&str> = own.iter().map(String::as_str).chain(["coredns/coredns:v1.13.1", "etcd:3.6.6-0"]).collect();
    images.iter().for_each(|image| site.image(image));
    let list: String = images.iter().chain(&["pause:3.10.2"]).map(|i| format!("echo registry.k8s.io/{i}\n")).collect();
    for (name, body) in
        [("kubeadm", format!("#!/bin/sh\n{list}")), ("kubelet", "old".into()), ("kubectl", "older".into())]
    {
        let path = format!("/k8s/v1.35.6/bin/linux/amd64/{name}");
        site.upstream.put(&format!("{path}.sha256"), "text/plain", Digest::of(body.as_bytes()).hex());
        site.upstream.put(&path, "application/octet-stream", body);
    }
    site.edit("[endpoint]", "[upgrade]\nthrough = [\"1.35.6\"]\n[endpoint]");
    site
}

fn of_kubernetes(manifest: &BundleManifest) -> Vec<String> {
    let own = manifest
        .artifacts
        .iter()
        .filter(|a| ["kubelet", "/etcd", "pause", "kube-proxy"].iter().any(|n| a.name.contains(n)));
    own.map(|a| if a.kind == ArtifactKind::Image { a.name.clone() } else { format!("{} {}", a.name, a.version) })
        .collect()
}

#[test]
fn bundle_has_the_parts_of_each_version_and_a_new_lock_keeps_them() {
    let site = site();
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    let bundle = Bundle::open(&site.path("bundle")).unwrap();
    for (version, etcd) in [("1.35.6", "3.6.8-0"), ("1.36.2", "3.6.8-0")] {
        let images = [format!("etcd:{etcd}"), format!("kube-proxy:v{version}"), "pause:3.10.2".into()];
        let wanted =
            [vec![format!("kubelet {version}")], images.map(|i| format!("registry.k8s.io/{i}")).into()].concat();
        assert_eq!(of_kubernetes(&bundle.manifest().at(version)), wanted);
    }
    let lock = || Lock::load(&site.path("bundle.lock.toml")).unwrap();
    let first = lock();
    for again in [&["lock"][..], &["lock", "--update", "kubeadm"], &["lock", "--update", "images"]] {
        site.ok("c", again);
        assert_eq!(lock(), first, "{again:?}");
    }
    site.edit("1.35.6", "1.35.7");
    let said = site.fails(3, "c", &["verify", "bundle", "-i", "inventory.toml"]);
    assert!(said.contains("Kubernetes 1.35.7 of upgrade.through"), "{said}");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn rule_for_upstream_signatures_of_a_program_covers_every_version() {
    let site = site();
    let key = crate::packages::repository::Key::new("Upstream");
    key.export(&site.path("upstream.gpg"), false);
    site.upstream.put("/k8s/v1.36.2/bin/linux/amd64/kubectl.asc", "text/plain", key.detach(b"kubectl"));
    site.edit("[[hosts]]", "[[trust.upstream]]\nmatch = \"kubectl\"\ngpg_key = \"upstream.gpg\"\n[[hosts]]");
    let said = site.fails(3, "c", &["lock"]);
    assert!(said.contains("kubectl-v1.35.6 1.35.6 for amd64 is not signed"), "{said}");
    site.upstream.put("/k8s/v1.35.6/bin/linux/amd64/kubectl.asc", "text/plain", key.detach(b"older"));
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
}

#[test]
fn list_with_a_gap_and_a_setting_that_a_step_lacks_are_errors() {
    let dir = tempfile::tempdir().unwrap();
    let gate = "[apiserver]\nextra_args = { feature-gates = \"MutatingAdmissionPolicy=true\" }\n";
    for (through, more, wanted) in [
        (r#"["1.34.3"]"#, "", "minor version before 1.36.2"),
        (r#"["1.35.6", "1.34.3"]"#, "", "minor version before 1.36.2"),
        (r#"["soon", "1.35.6"]"#, "", "minor version before 1.35.6"),
        (r#"["1.31.4", "1.32.3", "1.33.4", "1.34.3", "1.35.6"]"#, gate, "in the upgrade through 1.31.4"),
    ] {
        let path = dir.path().join("inventory.toml");
        let hosts = "[[hosts]]\nname = \"a\"\naddress = \"10.0.0.1\"\nrole = \"both\"\n";
        let head = "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"haproxy\"\n";
        std::fs::write(&path, format!("{head}[upgrade]\nthrough = {through}\n{more}{hosts}")).unwrap();
        let said = match inventory::load(&path) {
            Ok(loaded) => format!("{:?}", loaded.warnings),
            Err(error) => error.report(),
        };
        assert!(said.contains(wanted), "{through}: {said}");
    }
}

#[test]
fn step_has_the_hardened_settings_of_its_own_version() {
    let at = |version: &str, more: &str| {
        read(&format!("{}[security]\nprofile = \"hardened\"\n{more}", INVENTORY.replace("1.36.2", version)))
    };
    let last = at("1.34.3", "[upgrade]\nthrough = [\"1.30.1\", \"1.31.4\", \"1.32.3\", \"1.33.4\"]\n");
    let (step, alone) = (last.chain().next().unwrap(), at("1.30.1", ""));
    assert_ne!(last.apiserver, alone.apiserver);
    assert_eq!((step.apiserver, step.kubelet), (alone.apiserver, alone.kubelet));
}
