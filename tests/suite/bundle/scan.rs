//! `provision bundle scan` and `[trust.scan]`, with the real grype and a database of invented vulnerabilities.

use std::fs;
use std::net::TcpListener;
use std::process::Command;
use std::sync::LazyLock;

use provision::bundle::{Bundle, BundleManifest, SigningKey};
use provision::core::Digest;
use serde_json::{Value, json};

use crate::support::site::{Site, targz, text, tree};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const UNSIGNED: &str = "allow_unsigned_bundle = \"I accept unsigned bundles\"";

static GRYPE: LazyLock<String> = LazyLock::new(|| {
    let out = Command::new(format!("{ROOT}/tests/tools/tool.sh")).args(["grype", "0.110.0"]).output().unwrap();
    assert!(out.status.success(), "this test needs grype, which micromamba installs: {}", text(&out));
    String::from_utf8(out.stdout).unwrap().trim().to_owned()
});

/// The smallest file that is read as a program in Go with the module example.com/demo 1.4.0.
fn go_program() -> Vec<u8> {
    let modules =
        "0123456789abcdefpath\tp\nmod\texample.com/p\tv1.0.0\t\ndep\texample.com/demo\tv1.4.0\t\n0123456789abcdef";
    let lengths = [&[8][..], b"go1.22.0", &[modules.len() as u8], modules.as_bytes()].concat();
    let data = [&b"\xff Go buildinf:\x08\x02"[..], &[0; 16], &lengths].concat();
    // The header of ELF and one writable segment, in words of 8 bytes.
    let size = data.len() as u64;
    let words = [
        0x0001_0102_464c_457f,
        0,
        0x1_003e_0002,
        0,
        64,
        0,
        0x38_0040_0000_0000,
        0x40_0001,
        0x6_0000_0001,
        128,
        4096,
        4096,
        size,
        size,
        16,
        0,
    ];
    [words.map(u64::to_le_bytes).concat(), data].concat()
}

/// Publishes an image whose configuration names its layer, as a scanner requires.
fn publish(site: &Site, name: &str, files: &[(&str, &[u8])]) {
    let (repository, tag) = name.split_once(':').unwrap();
    let blob = |kind: &str, body: Vec<u8>| {
        let descriptor = json!({ "mediaType": format!("application/vnd.oci.image.{kind}"), "digest": Digest::of(&body), "size": body.len() });
        site.upstream.put(&format!("/v2/{repository}/blobs/{}", Digest::of(&body)), "application/octet-stream", body);
        descriptor
    };
    let (layer, mut plain) = (targz(files), Vec::new());
    std::io::copy(&mut flate2::read::GzDecoder::new(layer.as_slice()), &mut plain).unwrap();
    let config = json!({ "architecture": "amd64", "os": "linux", "rootfs": { "type": "layers", "diff_ids": [Digest::of(&plain)] } });
    let (config, layer) = (blob("config.v1+json", config.to_string().into()), blob("layer.v1.tar+gzip", layer));
    let kind = "application/vnd.oci.image.manifest.v1+json";
    let manifest = json!({ "schemaVersion": 2, "mediaType": kind, "config": config, "layers": [layer] }).to_string();
    for reference in [tag, &Digest::of(manifest.as_bytes()).to_string()] {
        site.upstream.put(&format!("/v2/{repository}/manifests/{reference}"), kind, manifest.clone());
    }
}

/// A site with a bundle and `db.tgz`. busybox has a vulnerable package, and containerd a vulnerable module. The other images
/// have the same content.
fn site() -> Site {
    let site = Site::new();
    for name in ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy"] {
        publish(&site, &format!("{name}:v1.36.2"), &[("file", b"")]);
    }
    for name in ["coredns/coredns:v1.14.2", "pause:3.10.2", "etcd:3.6.8-0", "library/haproxy:3.2"] {
        publish(&site, name, &[("file", b"")]);
    }
    let status = b"Package: libdemo\nStatus: install ok installed\nVersion: 1.0-1\nArchitecture: amd64\n\n";
    let release = b"ID=debian\nVERSION_ID=\"12\"\n";
    publish(&site, "library/busybox:1.36", &[("etc/os-release", release), ("var/lib/dpkg/status", status)]);
    let containerd = "/containerd/v2.0.0/containerd-2.0.0-linux-amd64.tar.gz";
    site.archive(containerd, ".sha256sum", &[("bin/containerd", &go_program())]);
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    let made = Command::new("python3")
        .arg(format!("{ROOT}/tests/suite/bundle/scan/database.py"))
        .arg(site.path("db.tgz"))
        .arg("30")
        .output();
    assert!(made.as_ref().unwrap().status.success(), "{made:?}");
    site
}

/// Runs `bundle scan` with settings of the user that would hide every finding.
fn scan(site: &Site, code: i32, args: &str) -> std::process::Output {
    fs::write(site.path(".grype.yaml"), "ignore: [{package: {name: libdemo}}]").unwrap();
    let mut command = site.command("c", &["scan", "--grype", &GRYPE]);
    let out =
        command.args(args.split(' ')).env("HOME", site.dir.path()).env("GRYPE_ONLY_NOTFIXED", "true").output().unwrap();
    assert_eq!(out.status.code(), Some(code), "{args}: {}", text(&out));
    out
}

/// Writes `policy.toml`: the inventory with this text in `[trust]`, and with the returned listener as its host.
fn policy(site: &Site, trust: &str) -> TcpListener {
    let (inventory, host) =
        (fs::read_to_string(site.path("inventory.toml")).unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let ssh = format!("ssh_address = \"127.0.0.1\"\nport = {}\n", host.local_addr().unwrap().port());
    fs::write(site.path("policy.toml"), inventory.replace(UNSIGNED, trust) + &ssh).unwrap();
    host.set_nonblocking(true).unwrap();
    host
}

fn waiver(id: &str, until: &str) -> String {
    format!("[[trust.scan.waivers]]\nid = \"{id}\"\nreason = \"not reachable\"\nowner = \"ann\"\nuntil = \"{until}\"\n")
}

/// Changes `bundle.json` of a copy of the bundle `scanned`, whose name it returns.
fn edited(site: &Site, edit: impl FnOnce(&mut BundleManifest)) -> &'static str {
    site.ok("c", &["unpack", "scanned", "-o", "edited"]);
    let mut manifest = Bundle::open(&site.path("edited")).unwrap().manifest().clone();
    edit(&mut manifest);
    fs::write(site.path("edited/bundle.json"), manifest.to_canonical_json()).unwrap();
    "edited"
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn report_is_signed_with_the_bundle_and_decides_whether_it_is_used() {
    let site = site();
    let before = tree(&site.path("bundle"));
    let out = scan(&site, 0, "bundle --database db.tgz --carry-database -o scanned --format json");
    assert_eq!(tree(&site.path("bundle")), before);
    let report = serde_json::from_slice::<Value>(&out.stdout).unwrap()["report"].take();
    let targets = report["targets"].as_array().unwrap();
    let ids =
        |target: &Value| target["findings"].as_array().unwrap().iter().map(|f| f["id"].clone()).collect::<Vec<_>>();
    let found: Vec<Value> = targets.iter().filter(|t| t["packages"] != 0).map(|t| json!([t["name"], ids(t)])).collect();
    let of_busybox = json!(["docker.io/library/busybox:1.36", ["CVE-2099-0001", "CVE-2099-0004", "CVE-2099-0002"]]);
    assert_eq!(found, [of_busybox, json!(["containerd", ["GHSA-test-0000-0005"]])]);
    assert_eq!(targets.len(), Bundle::open(&site.path("bundle")).unwrap().manifest().artifacts.len());
    assert_eq!(report["database"]["digest"], Digest::of(&fs::read(site.path("db.tgz")).unwrap()).to_string());
    let shown = text(&site.bundle("c", &["inspect", "scanned", "--scan", "-v"]));
    assert!(shown.contains("CVE-2099-0001 (critical) in libdemo 1.0-1, fixed in 1.2-1"), "{shown}");

    let key = SigningKey::of_machine(&site.path("key")).unwrap();
    for name in ["bundle", "scanned"] {
        key.sign(&Bundle::open(&site.path(name)).unwrap(), &site.path(name), None).unwrap();
    }
    let signers = format!("signers = [{{ name = \"release\", key = \"{}\" }}]", key.public());
    let verify = |code, trust: &str, rules: &str, bundle: &str| {
        policy(&site, &format!("{trust}\n[trust.scan]\n{rules}"));
        site.fails(code, "c", &["verify", bundle, "-i", "policy.toml", "--strict"])
    };
    let accepted = format!("refuse = \"critical\"\n{}", waiver("CVE-2099-0001", "2999-01-01"));
    let fixed = accepted.replace("\"critical\"", "\"high\"\nonly_fixed = true");
    for (code, rules, bundle, said) in [
        (3, "refuse = \"critical\"".into(), "bundle", "has no scan report"),
        (3, "refuse = \"critical\"".into(), "scanned", "busybox:1.36 for amd64: CVE-2099-0001 (critical)"),
        (0, accepted.clone(), "scanned", "not reachable (ann, until 2999-01-01)"),
        (3, accepted.replace("2999", "2020"), "scanned", "the waiver of ann expired on 2020-01-01"),
        (3, accepted.replace("2999-01-01", "soon"), "scanned", "is not a date"),
        (3, accepted.replace("ann", " "), "scanned", "the owner of a waiver is empty"),
        (3, format!("max_database_age_days = 7\n{accepted}"), "scanned", "days old, and max_database_age_days is 7"),
        (3, fixed.clone(), "scanned", "containerd for amd64: GHSA-test-0000-0005 (high)"),
        (0, fixed + &waiver("CVE-2099-0005", "2999-01-01"), "scanned", "meets [trust.scan]"),
    ] {
        let shown = verify(code, &signers, &rules, bundle);
        assert!(shown.contains(said), "{rules}: {shown}");
    }

    let removed = edited(&site, |manifest| manifest.artifacts.retain(|artifact| artifact.name != "scan-report"));
    assert!(verify(3, &signers, &accepted, removed).contains("is not trusted"));
    let other = edited(&site, |manifest| manifest.artifacts[0].digest = Digest::of(b"another program"));
    fs::remove_dir_all(site.path("edited/signatures")).unwrap();
    assert!(verify(3, UNSIGNED, &accepted, other).contains("kubeadm for amd64: the report does not cover it"));
    let mut blob = site.path("edited/blobs/sha256");
    edited(&site, |manifest| {
        blob.push(manifest.artifacts.iter().find(|a| a.name == "scan-report").unwrap().digest.hex())
    });
    let swapped = fs::read_to_string(&blob).unwrap().replace("\"critical\"", "\"low\"     ");
    // The file is a hard link.
    fs::remove_file(&blob).and_then(|()| fs::write(&blob, swapped)).unwrap();
    assert!(verify(3, &signers, "refuse = \"critical\"", "edited").contains("is not the one that bundle.json names"));

    let host = policy(&site, &format!("{signers}\n[trust.scan]\nrefuse = \"critical\""));
    let mut plan = Command::new(env!("CARGO_BIN_EXE_provision"));
    let out = plan.args(["plan", "-i", "policy.toml", "-b", "scanned"]).current_dir(site.dir.path()).output().unwrap();
    assert!(out.status.code() == Some(3) && text(&out).contains("[trust.scan] refuses the bundle"), "{}", text(&out));
    assert!(host.accept().is_err(), "the host was contacted");

    // In the isolated network: the delta has the report and the database, and the same scan gives the same bundle.
    site.ok("c", &["delta", "--have", "bundle", "scanned", "-o", "delta.tar"]);
    site.ok("c", &["merge", "bundle", "delta.tar", "-o", "merged.tar"]);
    fs::remove_file(site.path("db.tgz")).unwrap();
    let said = text(&scan(&site, 2, "merged.tar -i policy.toml --carry-database -o merged.tar"));
    assert!(
        said.contains("refused: docker.io/library/busybox") && said.contains("without the 1 earlier signatures"),
        "{said}"
    );
    site.ok("c", &["unpack", "merged.tar", "-o", "again"]);
    fs::remove_dir_all(site.path("scanned/signatures")).unwrap();
    assert_eq!(tree(&site.path("again")), tree(&site.path("scanned")));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn scan_that_cannot_cover_the_bundle_writes_nothing() {
    let site = site();
    fs::write(site.path("text"), "not a database").unwrap();
    assert!(text(&scan(&site, 3, "bundle -o out")).contains("carries no database"));
    assert!(text(&scan(&site, 3, "bundle --database text -o out")).contains("failed to import the database"));
    assert!(text(&scan(&site, 3, "bundle --database db.tgz -i inventory.toml")).contains("has no [trust.scan]"));
    let absent = site.fails(1, "c", &["scan", "bundle", "--database", "db.tgz", "--grype", "./absent", "-o", "out"]);
    assert!(absent.contains("install grype"), "{absent}");

    let manifest = Bundle::open(&site.path("bundle")).unwrap().manifest().clone();
    let busybox = manifest.artifacts.iter().find(|artifact| artifact.name.contains("busybox")).unwrap();
    let layer = site.path("bundle/blobs/sha256").join(busybox.blobs[2].digest.hex());
    fs::remove_file(&layer).and_then(|()| fs::write(&layer, vec![0; busybox.blobs[2].size as usize])).unwrap();
    let said = text(&scan(&site, 3, "bundle --database db.tgz --concurrency 1"));
    assert!(said.contains("failed to scan docker.io/library/busybox") && said.contains("hashes to"), "{said}");
    assert!(text(&scan(&site, 3, "bundle --database db.tgz -o out")).contains("is damaged"));

    // grype accepts an image whose configuration has no layers.
    site.image("library/busybox:1.36");
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    let said = text(&scan(&site, 1, "bundle --database db.tgz -o out --concurrency 1"));
    assert!(said.contains("names 0 of its 1 layers") && !site.path("out").exists(), "{said}");
}
