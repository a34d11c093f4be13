//! Images from the files of `docker save` and from OCI layouts.

use std::process::Command;

use provision::bundle::{Bundle, Verified};
use provision::core::Digest;
use serde_json::json;

use crate::support::site::{Site, targz, text};

fn site() -> Site {
    let site = Site::new();
    site.edit("[[hosts]]", "[images]\narchives = ['app']\n[[hosts]]");
    site
}

/// An archive whose configuration describes the layer "files".
fn saved(tags: &[&str], arch: &str, layer: &str) -> Vec<u8> {
    let config = json!({ "architecture": arch, "os": "linux", "rootfs": { "diff_ids": [Digest::of(b"files")] } });
    let list = json!([{ "Config": "c.json", "RepoTags": tags, "Layers": ["1/layer.tar"] }]);
    targz(&[
        ("./1/layer.tar", layer.as_bytes()),
        ("c.json", config.to_string().as_bytes()),
        ("manifest.json", list.to_string().as_bytes()),
    ])
}

#[test]
fn archive_is_locked_and_built_and_the_site_does_not_need_it() {
    let site = site();
    std::fs::write(site.path("app"), saved(&["shop/web:1"], "amd64", "files")).unwrap();
    site.ok("c", &["lock"]);
    site.ok("empty", &["build"]);

    let bundle = Bundle::open(&site.path("bundle")).unwrap();
    let image = bundle.manifest().artifacts.iter().find(|a| a.name == "docker.io/shop/web:1").unwrap();
    assert_eq!((image.source.as_str(), &image.verified), ("path:app", &Verified::LockOnly));

    std::fs::write(site.path("app"), saved(&["shop/web:2"], "amd64", "files")).unwrap();
    assert!(site.fails(3, "c", &["build"]).contains("other images than the lock"));
    std::fs::remove_file(site.path("app")).unwrap();
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    site.edit("'app'", "'next'");
    assert!(site.fails(3, "c", &["verify", "bundle", "-i", "inventory.toml"]).contains("the images of next"));
}

#[test]
fn unusable_archive_is_refused_with_its_cause() {
    let site = site();
    let whole = saved(&["a:1"], "amd64", "files");
    for (archive, cause) in [
        (saved(&[], "amd64", "files"), "without a name"),
        (saved(&["a:1"], "arm64", "files"), "the cluster needs amd64"),
        (saved(&["a:1"], "amd64", "other"), "is damaged"),
        (whole[..whole.len() / 2].to_vec(), "failed to read the images of app"),
        (b"shop/web:1\n".to_vec(), "not a complete tar"),
        (Vec::new(), "lacks manifest.json"),
    ] {
        std::fs::write(site.path("app"), archive).unwrap();
        assert!(site.fails(3, "c", &["lock"]).contains(cause), "{cause}");
    }
    assert!(!site.path("bundle.lock.toml").exists());
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn image_of_the_release_is_read_in_each_form_that_skopeo_writes() {
    let site = site();
    let shell = |line: &str| {
        let out = Command::new("bash").args(["-ec", line]).current_dir(site.dir.path()).output().unwrap();
        assert!(out.status.success(), "{line}: {}", text(&out));
    };
    let image = concat!(env!("CARGO_MANIFEST_DIR"), "/release/image.sh");
    shell(&format!(
        "install -D /bin/true root/usr/bin/provision; SOURCE_DATE_EPOCH=1 {image} root 1.0.0 amd64 release.tar"
    ));

    for form in ["docker-archive", "oci-archive", "oci"] {
        shell(&format!("rm -rf app; skopeo copy oci-archive:release.tar {form}:app:shop.example/web:1"));
        site.ok("c", &["lock", "--keep"]);
        site.ok("c", &["build"]);
        shell("rm -f copy.tar; skopeo copy oci:bundle:shop.example/web:1 docker-archive:copy.tar");
    }
}
