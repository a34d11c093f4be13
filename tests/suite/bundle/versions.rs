//! The default versions: in new locks, in locks of running clusters, and through every upgrade.

use provision::bundle::{ArtifactKind, Bundle, Lock};
use provision::cluster::facts::{Facts, HostFacts, Severity, glibc_findings};
use provision::core::Digest;
use provision::core::version::{KubeVersion, NEWEST_MINOR, OLDEST_MINOR, Release};
use provision::inventory::load;
use provision::plan::upgrade::{Running, refusals};

use crate::support::server::Fault;
use crate::support::site::{Site, text};

/// The etcd that kubeadm lists in the first releases of a minor version, and from then on: `DefaultEtcdVersion` in
/// its constants.go.
const LISTED: [(u32, &str); 7] =
    [(20, "3.4.13"), (22, "3.5.0"), (33, "3.5.21"), (34, "3.6.4"), (35, "3.6.6"), (36, "3.6.8"), (37, "3.7.0")];

fn listed(minor: u32) -> &'static str {
    LISTED.iter().rfind(|(from, _)| *from <= minor).unwrap().1
}

/// A site whose inventory names no version of containerd or etcd, and a runc without known vulnerabilities.
fn site() -> Site {
    let site = Site::new();
    site.upstream.put("/runc/v9.0.0/runc.amd64", "application/octet-stream", "runc");
    site.upstream.put(
        "/runc/v9.0.0/runc.sha256sum",
        "text/plain",
        format!("{}  runc.amd64\n", Digest::of(b"runc").hex()),
    );
    site.edit("runc_version = \"1.0.0\"", "runc_version = \"9.0.0\"");
    site.edit("[etcd]\nversion = \"3.6.8\"\n", "[etcd]\n");
    site.edit("containerd_version = \"2.0.0\"\n", "");
    site
}

fn etcd(site: &Site, version: &str) {
    let members: [(&str, &[u8]); 2] = [("e/etcdctl", b"c"), ("e/etcdutl", b"u")];
    site.archive(&format!("/etcd/v{version}/etcd-v{version}-linux-amd64.tar.gz"), "", &members);
    site.image(&format!("etcd:{version}-0"));
}

fn containerd(site: &Site, name: &str, version: &str) {
    let path = format!("/containerd/v{version}/{name}-{version}-linux-amd64.tar.gz");
    site.archive(&path, ".sha256sum", &[("bin/containerd", name.as_bytes())]);
}

/// Sets the version of Kubernetes, and publishes it with the defaults that belong to it.
fn release(site: &Site, minor: u32) {
    let inventory = || load(&site.path("inventory.toml")).unwrap().inventory;
    let version = format!("1.{minor}.2");
    site.edit(&format!("version = \"{}\"", inventory().cluster.version), &format!("version = \"{version}\""));
    let images = ["apiserver", "controller-manager", "scheduler", "proxy"].map(|name| format!("kube-{name}:v1.36.2"));
    let others = ["coredns/coredns:v1.14.2".into(), "pause:3.10.2".into(), format!("etcd:{}-0", listed(minor))];
    let list: String = images.iter().chain(&others).map(|image| format!("echo registry.k8s.io/{image}\n")).collect();
    for name in ["kubeadm", "kubelet", "kubectl"] {
        let (path, body) = (format!("/k8s/v{version}/bin/linux/amd64/{name}"), format!("#!/bin/sh\n{list}"));
        site.upstream.put(&format!("{path}.sha256"), "text/plain", Digest::of(body.as_bytes()).hex());
        site.upstream.put(&path, "application/octet-stream", body);
    }
    etcd(site, listed(minor));
    // The default images are older than the default archives.
    ["etcd:3.6.16-0", "etcd:3.7.2-0"].into_iter().for_each(|image| site.image(image));
    for file in provision::bundle::wanted(&inventory()).unwrap().files {
        match (file.kind, file.name.as_str()) {
            (ArtifactKind::Archive, "etcd") => etcd(site, &file.version),
            (ArtifactKind::Archive, "containerd") => containerd(site, "containerd-static", &file.version),
            _ => {}
        }
    }
}

/// The releases of containerd, of etcd's tools and of etcd's image in the lock.
fn locked(site: &Site) -> [String; 3] {
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    let file = |name: &str| lock.files.iter().find(|file| file.name == name).unwrap().version.clone();
    let images: Vec<&str> = lock.images.iter().filter_map(|i| i.name.strip_prefix("registry.k8s.io/etcd:")).collect();
    let [image] = images[..] else { panic!("{images:?}") };
    [file("containerd"), file("etcd"), image.trim_end_matches("-0").to_owned()]
}

fn lock(site: &Site, args: &[&str]) -> String {
    let out = site.bundle("c", &[&["lock"], args].concat());
    assert!(out.status.success(), "{}", text(&out));
    text(&out)
}

fn builds(site: &Site) {
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    std::fs::remove_dir_all(site.path("bundle")).unwrap();
}

#[test]
fn defaults_are_upgraded_from_the_oldest_minor_version_to_the_newest() {
    let site = site();
    let mut before: Option<Release> = None;
    for minor in OLDEST_MINOR..=NEWEST_MINOR {
        release(&site, minor);
        // Without a previous lock, only the defaults count.
        drop(std::fs::remove_file(site.path("bundle.lock.toml")));
        let said = lock(&site, &[]);
        assert!(!said.contains("warning: "), "1.{minor}: {said}");
        let [containerd, tools, server] = locked(&site).map(|version| version.parse::<Release>().unwrap());
        assert_eq!(tools.minor(), server.minor(), "1.{minor}");
        let version = |minor| KubeVersion { major: 1, minor, patch: 2 };
        let running = Running {
            api_servers: [("a".into(), version(minor - 1))].into(),
            etcd: before.replace(server).map(|etcd| ("a".into(), etcd)).into_iter().collect(),
            next_etcd: Some(server),
            containerd: [("a".into(), containerd)].into(),
            ..Running::default()
        };
        let inventory = load(&site.path("inventory.toml")).unwrap().inventory;
        assert_eq!(refusals(&running, version(minor), &inventory), [], "1.{minor}");
    }
}

/// A site with the lock that the earlier defaults of 1.36 gave.
fn site_with_earlier_lock() -> Site {
    let site = site();
    let pins = [("[runtime]\n", "containerd_version = \"2.2.5\"\n"), ("[etcd]\n", "version = \"3.6.8\"\n")];
    pins.iter().for_each(|(table, pin)| site.edit(table, &format!("{table}{pin}")));
    containerd(&site, "containerd", "2.2.5");
    etcd(&site, "3.6.8");
    // The source has neither a static archive nor a newer etcd.
    let said = lock(&site, &[]);
    assert!(said.contains("needs glibc 2.34") && said.contains("etcd 3.6.8 cannot be upgraded directly"), "{said}");
    pins.iter().for_each(|(_, pin)| site.edit(pin, ""));
    containerd(&site, "containerd-static", "2.2.5");
    release(&site, 36);
    for program in ["kubeadm", "kubelet", "kubectl"] {
        lock(&site, &["--update", program, "--accept-changed", program]);
    }
    site
}

#[test]
fn lock_of_an_unchanged_inventory_keeps_earlier_defaults_until_they_are_updated() {
    let site = site_with_earlier_lock();
    let read = || std::fs::read_to_string(site.path("bundle.lock.toml")).unwrap();
    let before = read();
    builds(&site);
    let said = lock(&site, &[]);
    assert_eq!((read(), locked(&site)), (before, ["2.2.5", "3.6.8", "3.6.8"].map(String::from)));
    assert!(said.contains("--update containerd") && said.contains("--update etcd"), "{said}");
    assert_eq!(
        said.split_whitespace().collect::<Vec<_>>().join(" ").matches("has security fixes").count(),
        2,
        "{said}"
    );
    let said = lock(&site, &["--update", "containerd", "--update", "etcd"]);
    assert_eq!(locked(&site), ["2.3.9", "3.6.18", "3.6.16"]);
    assert!(!said.contains("warning: ") && read().contains("/containerd-static-2.3.9-"), "{said}");
    builds(&site);
}

#[test]
fn etcd_that_is_too_old_for_the_next_default_is_upgraded_in_two_steps() {
    let site = site_with_earlier_lock();
    release(&site, 37);
    etcd(&site, "3.6.11");
    for _ in 0..2 {
        assert!(lock(&site, &[]).contains("--update etcd"));
        assert_eq!(locked(&site), ["2.3.9", "3.6.11", "3.6.11"]);
    }
    builds(&site);
    lock(&site, &["--update", "etcd"]);
    assert_eq!(locked(&site), ["2.3.9", "3.7.5", "3.7.2"]);
    builds(&site);
}

#[test]
fn lock_with_the_defaults_of_the_last_release_stays() {
    let site = site();
    release(&site, 36);
    containerd(&site, "containerd-static", "2.3.6");
    etcd(&site, "3.6.11");
    let pins = [
        ("[runtime]\n", "containerd_version = '2.3.6'\n"),
        ("[etcd]\n", "version = '3.6.11'\nimage_tag = '3.6.11-0'\n"),
    ];
    pins.iter().for_each(|(table, pin)| site.edit(table, &format!("{table}{pin}")));
    lock(&site, &[]);
    pins.iter().for_each(|(_, pin)| site.edit(pin, ""));

    builds(&site);
    let said = lock(&site, &[]).split_whitespace().collect::<Vec<_>>().join(" ");

    assert_eq!(locked(&site), ["2.3.6", "3.6.11", "3.6.11"]);
    assert!(
        ["2.3.9", "3.6.18"].iter().all(|default| said.contains(&format!("is {default}, which has security fixes"))),
        "{said}"
    );
}

#[test]
fn registry_without_the_default_etcd_gives_the_newest_earlier_default() {
    let site = site();
    release(&site, 36);
    etcd(&site, "3.6.11");
    site.upstream.fail("/v2/etcd/manifests/3.6.16-0", &[Fault::Status(404)]);

    lock(&site, &[]);

    assert_eq!(locked(&site)[2], "3.6.11");
}

/// Whether `bundle lock` warns about the security fixes of etcd's image.
fn warns_of_etcd_image(site: &Site) -> bool {
    let said = lock(site, &[]).split_whitespace().collect::<Vec<_>>().join(" ");
    said.contains("lacks the security fixes") && said.contains("--update etcd")
}

#[test]
fn fallback_to_an_etcd_without_security_fixes_is_a_warning_until_its_hint_is_followed() {
    for (minor, default, fallback) in [(36, "3.6.16", "3.6.11"), (37, "3.7.2", "3.7.0")] {
        let site = site();
        release(&site, minor);
        etcd(&site, "3.6.11");
        site.upstream.fail(&format!("/v2/etcd/manifests/{default}-0"), &[Fault::Status(404)]);

        // The second lock keeps the image of the first one, although the registry now has the default.
        for _ in 0..2 {
            assert!(warns_of_etcd_image(&site), "1.{minor}");
            assert_eq!(locked(&site)[2], fallback);
        }
        builds(&site);

        lock(&site, &["--update", "etcd"]);
        assert!(!warns_of_etcd_image(&site), "1.{minor}");
        assert_eq!(locked(&site)[2], default);
    }
}

#[test]
fn registry_that_refuses_the_default_etcd_does_not_cause_a_lock_of_an_older_one() {
    let site = site();
    release(&site, 36);
    site.upstream.fail("/v2/etcd/manifests/3.6.16-0", &[Fault::Status(403)]);
    let said = site.fails(1, "c", &["lock"]);
    assert!(said.contains("etcd:3.6.16-0") && said.contains("403"), "{said}");
    assert!(!site.path("bundle.lock.toml").exists());
}

#[test]
fn minor_version_after_the_newest_is_locked_once_the_inventory_allows_it() {
    let (site, minor) = (site(), NEWEST_MINOR + 1);
    let (from, to) = ("version = \"1.36.2\"", format!("version = \"1.{minor}.0\""));
    site.edit(from, &to);
    let allow = format!("allow_untested_version = \"1.{minor}\"");
    assert!(site.fails(3, "c", &["lock"]).split_whitespace().collect::<Vec<_>>().join(" ").contains(&allow));
    site.edit(&to, &format!("{allow}\n{to}"));
    release(&site, minor);
    assert!(lock(&site, &[]).contains("is newer than"));
    builds(&site);
}

#[test]
fn host_with_an_old_glibc_is_refused_until_the_bundle_has_the_static_containerd() {
    let site = site_with_earlier_lock();
    let findings = |args: &[&str], out: &str| {
        lock(&site, args);
        site.ok("c", &["build", "-o", out]);
        let (inventory, bundle) =
            (load(&site.path("inventory.toml")).unwrap().inventory, Bundle::open(&site.path(out)).unwrap());
        ["glibc 2.28", "glibc 2.34", ""].map(|glibc| {
            let host = HostFacts { machine: "x86_64".into(), glibc: Some(glibc.into()), ..HostFacts::default() };
            let facts = Facts::without_cluster([("a".into(), host)].into());
            glibc_findings(&inventory, bundle.manifest(), &facts).first().map(|finding| finding.severity)
        })
    };
    assert_eq!(findings(&[], "dynamic"), [Some(Severity::Error), None, Some(Severity::Warning)]);
    assert_eq!(findings(&["--update", "containerd"], "static"), [None; 3]);
}
