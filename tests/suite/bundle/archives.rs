//! Images from the files of `docker save` and from OCI layouts.

use std::io::Write as _;
use std::process::Command;

use provision::bundle::{Bundle, Lock, Verified};
use provision::core::Digest;
use serde_json::json;

use crate::support::site::{Site, targz, text};

fn site() -> Site {
    let site = Site::new();
    site.edit("[[hosts]]", "[images]\narchives = ['app']\n[[hosts]]");
    site
}

/// An archive whose configuration describes the layer "files".
fn saved(tags: &[&str], arch: &str, layer: impl AsRef<[u8]>) -> Vec<u8> {
    let config = json!({ "architecture": arch, "os": "linux", "rootfs": { "diff_ids": [Digest::of(b"files")] } });
    let list = json!([{ "Config": "c.json", "RepoTags": tags, "Layers": ["1/layer.tar"] }]);
    targz(&[
        ("./1/layer.tar", layer.as_ref()),
        ("c.json", config.to_string().as_bytes()),
        ("manifest.json", list.to_string().as_bytes()),
    ])
}

/// An OCI layout whose configuration describes the layer "files", and the digests of its index and its manifest.
fn layout(name: &str, os: &str, layer: &[u8]) -> (Vec<u8>, [Digest; 2]) {
    let describe = |kind: &str, bytes: &[u8]| {
        let media_type = format!("application/vnd.oci.image.{kind}");
        json!({ "mediaType": media_type, "digest": Digest::of(bytes), "size": bytes.len() })
    };
    let config = json!({ "architecture": "amd64", "os": os, "rootfs": { "diff_ids": [Digest::of(b"files")] } });
    let config = config.to_string().into_bytes();
    let layers = [describe("layer.v1.tar+gzip", layer)];
    let manifest = json!({ "schemaVersion": 2, "config": describe("config.v1+json", &config), "layers": layers });
    let manifest = manifest.to_string().into_bytes();

    let mut entry = describe("manifest.v1+json", &manifest);
    entry["platform"] = json!({ "architecture": "amd64", "os": "linux" });
    let index = json!({ "schemaVersion": 2, "manifests": [entry] }).to_string().into_bytes();
    let mut top = describe("index.v1+json", &index);
    top["annotations"] = json!({ "io.containerd.image.name": name.replace("INDEX", &Digest::of(&index).to_string()) });
    let top = json!({ "manifests": [top] }).to_string();

    let blobs =
        [layer, &config, &manifest, &index].map(|blob| (format!("blobs/sha256/{}", Digest::of(blob).hex()), blob));
    let mut members: Vec<(&str, &[u8])> = blobs.iter().map(|(path, blob)| (path.as_str(), *blob)).collect();
    members.push(("index.json", top.as_bytes()));
    (targz(&members), [Digest::of(&index), Digest::of(&manifest)])
}

fn gzip(content: &str) -> Vec<u8> {
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::none());
    packed.write_all(content.as_bytes()).unwrap();
    packed.finish().unwrap()
}

/// A skippable frame, and then one frame of zstd for each part, with a block that is not compressed.
fn zstd(parts: &[&str]) -> Vec<u8> {
    let mut all = vec![0x50, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 7];
    for part in parts {
        let size = part.len() as u8;
        all.extend([0x28, 0xb5, 0x2f, 0xfd, 0x20, size, (size << 3) | 1, 0, 0]);
        all.extend(part.bytes());
    }
    all
}

#[test]
fn compressed_layer_is_compared_with_its_unpacked_digest() {
    let site = site();
    let mut flipped = gzip("files");
    flipped[16] ^= 1;

    for (layer, code) in [
        (gzip("files"), 0),
        (zstd(&["fi", "les"]), 0),
        (flipped, 3),
        (gzip("other"), 3),
        (gzip("files")[..20].to_vec(), 3),
        (zstd(&["files", "more"]), 3),
    ] {
        for archive in [saved(&["a:1"], "amd64", &layer), layout("a:1", "linux", &layer).0] {
            std::fs::write(site.path("app"), archive).unwrap();
            let printed = site.fails(code, "c", &["lock"]);
            assert_eq!(printed.contains("layer 1 of docker.io/library/a:1 is damaged"), code == 3, "{printed}");
        }
    }
}

#[test]
fn archive_with_a_changed_configuration_or_without_a_layer_is_refused() {
    let site = site();
    let config = json!({ "architecture": "amd64", "rootfs": { "diff_ids": [Digest::of(b"files")] } }).to_string();

    for (named, layers, cause) in
        [("other", &["l"][..], "is damaged"), (config.as_str(), &[], "only 0 of its 1 layers")]
    {
        let path = format!("{}.json", Digest::of(named.as_bytes()).hex());
        let list = json!([{ "Config": path, "RepoTags": ["a:1"], "Layers": layers }]).to_string();
        let archive = targz(&[("l", b"files"), (&path, config.as_bytes()), ("manifest.json", list.as_bytes())]);
        std::fs::write(site.path("app"), archive).unwrap();
        assert!(site.fails(3, "c", &["lock"]).contains(cause), "{cause}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn archive_is_read_in_each_compression() {
    let site = site();
    std::fs::write(site.path("saved.gz"), saved(&["shop/web:1"], "amd64", "files")).unwrap();

    for compressor in ["cat", "zstd", "zstd --long=25", "pzstd", "xz", "split -b 1000 --filter zstd"] {
        let line = format!("gzip -d <saved.gz | {compressor} >app; rm -f bundle.lock.toml");
        assert!(Command::new("sh").args(["-ec", &line]).current_dir(site.dir.path()).status().unwrap().success());
        site.ok("c", &["lock"]);
        assert!(std::fs::read_to_string(site.path("bundle.lock.toml")).unwrap().contains("shop/web:1"), "{compressor}");
    }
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

    shell("rm -rf app; skopeo copy --dest-compress-format zstd oci-archive:release.tar oci:app:shop.example/web:1");
    site.ok("c", &["lock", "--keep"]);
    for form in ["docker-archive", "oci-archive", "oci"] {
        shell(&format!("rm -rf app; skopeo copy oci-archive:release.tar {form}:app:shop.example/web:1"));
        site.ok("c", &["lock", "--keep"]);
        site.ok("c", &["build"]);
        shell("rm -f copy.tar; skopeo copy oci:bundle:shop.example/web:1 docker-archive:copy.tar");
    }
}

#[test]
fn image_with_almost_the_name_of_one_in_an_archive_is_not_pulled_in_silence() {
    let site = site();
    site.image("shop/web:1");
    site.edit("archives =", "names = ['shop/web:1']\narchives =");

    for (saved_as, code, expected) in [
        ("localhost/shop/web:1", 3, "app has localhost/shop/web:1, and docker.io/shop/web:1 would be pulled"),
        ("localhost/shop/web:2", 0, "not from app, which has localhost/shop/web:2"),
        ("shop/web:2", 0, "not from app, which has docker.io/shop/web:2"),
        ("quay.io/shop/web:1", 0, "not from app, which has quay.io/shop/web:1"),
        ("localhost/shop/web:1", 3, "podman tag"),
    ] {
        std::fs::write(site.path("app"), saved(&[saved_as], "amd64", "files")).unwrap();
        let printed = site.fails(code, "c", &["lock", "--keep"]);
        assert!(printed.contains(expected), "{printed}");
    }

    for saved_as in [&["shop/api:1"][..], &["localhost/shop/web:1", "shop/web:1"]] {
        std::fs::write(site.path("app"), saved(saved_as, "amd64", "files")).unwrap();
        assert!(!site.fails(0, "c", &["lock"]).contains("not from app"));
    }
}

#[test]
fn layout_serves_the_digests_of_its_index_and_its_manifest() {
    for saved_as in ["shop/web:1", "docker.io/shop/web@INDEX"] {
        let site = site();
        let (archive, [index, manifest]) = layout(saved_as, "linux", &gzip("files"));
        std::fs::write(site.path("app"), archive).unwrap();
        site.edit("archives =", &format!("names = ['shop/web@{index}', 'shop/web@{manifest}']\narchives ="));

        site.ok("c", &["lock"]);
        site.ok("empty", &["build"]);
        site.ok("empty", &["verify", "bundle", "-i", "inventory.toml"]);
        assert!(site.upstream.log().iter().all(|request| !request.contains("shop/web")));

        let bundle = Bundle::open(&site.path("bundle")).unwrap();
        let pinned = bundle.manifest().artifacts.iter().find(|a| a.name.ends_with(index.hex())).unwrap();
        assert!(pinned.blobs.iter().any(|blob| blob.digest == index && blob.media_type.contains("index")));
    }
}

#[test]
fn archives_may_share_an_image_with_the_same_content() {
    let site = site();
    site.edit("['app']", "['app', 'base']");
    std::fs::write(site.path("app"), saved(&["shop/web:1", "alpine:3"], "amd64", "files")).unwrap();

    for base in [saved(&["alpine:3"], "amd64", "files"), layout("alpine:3", "linux", &gzip("files")).0] {
        std::fs::write(site.path("base"), base).unwrap();
        site.ok("c", &["lock"]);
        site.ok("empty", &["build"]);
    }

    let other = json!({ "architecture": "amd64" }).to_string();
    let list = json!([{ "Config": "c", "RepoTags": ["alpine:3"], "Layers": [] }]).to_string();
    std::fs::write(site.path("base"), targz(&[("c", other.as_bytes()), ("manifest.json", list.as_bytes())])).unwrap();
    assert!(site.fails(3, "c", &["lock"]).contains("base and app have different images named"));
    assert!(site.fails(3, "c", &["build"]).contains("other images than the lock"));

    std::fs::copy(site.path("app"), site.path("base")).unwrap();
    assert!(site.fails(3, "c", &["lock"]).contains("base has only images that other archives have"));
}

#[test]
fn image_for_windows_is_refused_from_an_archive_and_from_a_registry() {
    let site = site();
    std::fs::write(site.path("app"), layout("csi/plugin:1", "windows", &gzip("files")).0).unwrap();
    assert!(site.fails(3, "c", &["lock"]).contains("csi/plugin:1 is for windows"));

    let config = json!({ "architecture": "amd64", "os": "windows" }).to_string();
    let digest = Digest::of(config.as_bytes());
    let manifest = json!({ "schemaVersion": 2, "config": { "digest": digest }, "layers": [] }).to_string();
    site.upstream.put(&format!("/v2/csi/plugin/blobs/{digest}"), "application/json", config);
    site.upstream.put("/v2/csi/plugin/manifests/1", "application/vnd.oci.image.manifest.v1+json", manifest);
    site.edit("archives = ['app']", "names = ['csi/plugin:1']");
    assert!(site.fails(3, "c", &["lock"]).contains("csi/plugin:1 is for windows"));
}

/// The files of an archive, with a change to its list of images.
fn with_list(site: &Site, archive: &[u8], list: &str, change: impl Fn(&mut serde_json::Value)) {
    tar::Archive::new(flate2::read::GzDecoder::new(archive)).unpack(site.path("app")).unwrap();
    let file = site.path("app").join(list);
    let mut images = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    change(&mut images);
    std::fs::write(file, images.to_string()).unwrap();
}

#[test]
fn image_without_a_name_beside_others_is_named_and_an_id_is_no_name() {
    let replaced = Digest::of(b"an earlier image");
    let (archive, [index, _]) = layout("shop/web:1", "linux", &gzip("files"));
    let [of_layout, of_docker] = [site(), site()];

    with_list(&of_layout, &archive, "index.json", |list| {
        let id = json!({ "digest": index, "annotations": { "io.containerd.image.name": Digest::of(b"id") } });
        list["manifests"].as_array_mut().unwrap().extend([json!({ "digest": replaced }), id]);
    });
    with_list(&of_docker, &saved(&["shop/web:1"], "amd64", "files"), "manifest.json", |list| {
        list.as_array_mut().unwrap().push(json!({ "Config": format!("{}.json", replaced.hex()), "RepoTags": null }));
    });

    for site in [of_layout, of_docker] {
        let printed = site.fails(0, "c", &["lock"]);
        let warning = printed.lines().find(|line| line.contains("which are not used")).unwrap_or_default();
        assert!(warning.contains(replaced.hex()) && !warning.contains(index.hex()), "{printed}");

        let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
        let imported: Vec<_> =
            lock.images.iter().filter(|image| image.source.is_some()).map(|image| &image.name).collect();
        assert_eq!(imported, ["docker.io/shop/web:1"]);
        site.ok("empty", &["build"]);
    }
}

#[test]
fn archive_in_a_format_that_is_not_read_is_refused_with_its_conversion() {
    let site = site();
    let of_skopeo = targz(&[("version", b"1.1"), ("manifest.json", br#"{"schemaVersion": 2, "layers": []}"#)]);

    for (archive, hint) in [(of_skopeo, "`skopeo copy dir:PATH oci:"), (b"BZh91AY&SY and more".to_vec(), "`bunzip2`")] {
        std::fs::write(site.path("app"), archive).unwrap();
        let printed = site.fails(3, "c", &["lock"]);
        assert!(printed.contains(hint) && !printed.contains("docker save"), "{printed}");
    }
}
