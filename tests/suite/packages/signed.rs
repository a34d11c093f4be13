//! Repositories that sign their packages but not their metadata, like those of RHEL, EPEL and Fedora.

use provision::bundle::{Bundle, Lock};
use provision::core::Digest;
use provision::inventory::Signed;

use super::repository::{Key, Rpms};
use super::root::Root;
use super::{inventory_of, write_repository};
use crate::support::site::{Site, text};

const SIGNED: &str = "signed = \"packages\"\n";

fn site(key: &Key, names: &str) -> Site {
    let site = Site::new();
    key.export(&site.path("keys.gpg"), true);
    write_repository(&site, "rpm", SIGNED, names);
    site
}

fn rpms() -> Rpms {
    let rpms = Rpms::new();
    rpms.add("pt-tool", "1.0", "Epoch: 2\nRequires: pt-lib >= 1.2").add("pt-lib", "1.2", "");
    rpms.add("pt-unused", "1", "");
    rpms
}

/// Checks that `lock` fails with these words and writes no lock.
fn refused(site: &Site, what: &str, words: &[&str]) {
    let _ = std::fs::remove_dir_all(site.path("fresh"));
    let said = site.fails(3, "fresh", &["lock"]);
    assert!(words.iter().all(|w| said.contains(w)) && said.contains("Hint:"), "{what}: {said}");
    assert!(!site.path("bundle.lock.toml").exists(), "{what}: a lock was written");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn signed_packages_with_unsigned_metadata_are_locked_built_and_installed() {
    let key = Key::new("Owner");
    let (site, rpms) = (site(&key, "[\"pt-tool\"]"), rpms());
    key.sign_rpm(&rpms.file("pt-tool", "1.0"));
    key.sign_rpm(&rpms.file("pt-lib", "1.2"));
    // A package that is not selected need not be signed.
    rpms.publish_unsigned(&site.upstream, None);
    site.ok("c", &["lock"]);
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    let set: Vec<(&str, &str, Signed, &str)> =
        lock.packages.iter().map(|p| (p.name.as_str(), p.version.as_str(), p.signed, p.key.as_str())).collect();
    let print = key.fingerprint();
    let by = Signed::Packages;
    assert_eq!(set, [("pt-lib", "1.2-1", by, print.as_str()), ("pt-tool", "2:1.0-1", by, print.as_str())]);
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    let shown = text(&site.bundle("c", &["--format", "json", "inspect", "bundle"]));
    assert!(shown.contains("signed-package") && shown.contains(&print), "{shown}");
    let root = Root::empty();
    root.local_rpm(&inventory_of(&site), &Bundle::open(&site.path("bundle")).unwrap());
    assert_eq!(root.read("/usr/share/pt/pt-lib").trim(), "1.2");
    assert!(!root.path("/usr/share/pt/pt-unused").exists());
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn package_without_a_valid_signature_of_the_keyring_is_refused_by_name() {
    let (key, other) = (Key::new("Owner"), Key::new("Somebody"));
    let (site, rpms) = (site(&key, "[\"pt-tool\"]"), rpms());
    key.sign_rpm(&rpms.file("pt-tool", "1.0"));
    rpms.publish_unsigned(&site.upstream, None);
    refused(&site, "no signature", &["pt-lib-1.2-1.noarch.rpm has no signature"]);
    other.sign_rpm(&rpms.file("pt-lib", "1.2"));
    rpms.publish_unsigned(&site.upstream, None);
    refused(&site, "wrong key", &["pt-lib-1.2-1.noarch.rpm is signed by", "which is not in the keyring"]);
    key.sign_rpm(&rpms.file("pt-lib", "1.2"));
    let good = std::fs::read(rpms.file("pt-lib", "1.2")).unwrap();
    // A changed package with metadata that matches it: the last byte of the payload, and one byte of the text in the
    // header.
    let mut payload = good.clone();
    *payload.last_mut().unwrap() ^= 1;
    let mut header = good.clone();
    let at = good.windows(6).rposition(|w| w == b"a test").unwrap();
    header[at] = b'A';
    for (what, bytes, words) in [
        ("payload", payload, ["the payload of", "pt-lib-1.2-1.noarch.rpm", "its signed header specifies"]),
        ("header", header, ["the signature of", "pt-lib-1.2-1.noarch.rpm", "is not valid"]),
    ] {
        std::fs::write(rpms.file("pt-lib", "1.2"), bytes).unwrap();
        rpms.publish_unsigned(&site.upstream, None);
        refused(&site, what, &words);
    }
    // A changed package whose metadata has the old digest.
    std::fs::write(rpms.file("pt-lib", "1.2"), &good).unwrap();
    rpms.publish_unsigned(&site.upstream, None);
    site.upstream.put("/rpm/noarch/pt-lib-1.2-1.noarch.rpm", "application/x-rpm", [good.as_slice(), b"x"].concat());
    refused(&site, "digest", &["pt-lib-1.2-1.noarch.rpm hashes to"]);
    rpms.publish_unsigned(&site.upstream, None);
    site.ok("fresh", &["lock"]);
    std::fs::remove_file(site.path("bundle.lock.toml")).unwrap();
    // Another package of the same owner in its place.
    key.sign_rpm(&rpms.file("pt-unused", "1"));
    let unused = std::fs::read(rpms.file("pt-unused", "1")).unwrap();
    site.upstream.put("/rpm/noarch/pt-lib-1.2-1.noarch.rpm", "application/x-rpm", unused.clone());
    let of = |bytes: &[u8]| Digest::of(bytes).hex().to_owned();
    edit_primary(&site, &rpms, &[(&of(&good), &of(&unused))]);
    refused(&site, "another package", &["pt-lib-1.2-1.noarch.rpm is pt-unused 1-1 for noarch by its signed header"]);
}

/// Older packages have one signature over header and payload.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn combined_signature_of_header_and_payload_is_accepted_and_verified() {
    let key = Key::new("Owner");
    let (site, rpms) = (site(&key, "[\"pt-lib\"]"), rpms());
    let file = rpms.file("pt-lib", "1.2");
    key.sign_rpm_v3(&file);
    let mut old = std::fs::read(&file).unwrap();
    // The signature of the header alone, tags 267 and 268, gets a tag that is not read.
    let entries = u32::from_be_bytes(old[104..108].try_into().unwrap()) as usize;
    let mut renamed = 0;
    for entry in old[112..112 + entries * 16].as_chunks_mut::<16>().0 {
        if [267_u32, 268].contains(&u32::from_be_bytes(entry[..4].try_into().unwrap())) {
            entry[..4].copy_from_slice(&260_u32.to_be_bytes());
            renamed += 1;
        }
    }
    assert_eq!(renamed, 1);
    std::fs::write(&file, &old).unwrap();
    rpms.publish_unsigned(&site.upstream, None);
    site.ok("c", &["lock"]);
    std::fs::remove_file(site.path("bundle.lock.toml")).unwrap();
    *old.last_mut().unwrap() ^= 1;
    std::fs::write(&file, &old).unwrap();
    rpms.publish_unsigned(&site.upstream, None);
    refused(&site, "payload", &["the signature of", "pt-lib-1.2-1.noarch.rpm", "is not valid"]);
}

/// Publishes the repository's metadata with some text replaced in its list of packages.
fn edit_primary(site: &Site, rpms: &Rpms, words: &[(&str, &str)]) {
    let repodata = rpms.dir.path().join("repodata");
    let list = std::fs::read_dir(&repodata).unwrap().map(|e| e.unwrap().path());
    let packed = list.into_iter().find(|p| p.to_str().unwrap().ends_with("-primary.xml.gz")).unwrap();
    let mut primary = String::new();
    let mut reader = flate2::read::GzDecoder::new(std::fs::File::open(packed).unwrap());
    std::io::Read::read_to_string(&mut reader, &mut primary).unwrap();
    for (from, to) in words {
        assert!(primary.contains(from), "{primary}");
        primary = primary.replace(from, to);
    }
    let repomd = format!(
        "<repomd><data type=\"primary\"><checksum type=\"sha256\">{}</checksum><location href=\"repodata/primary.xml\"/></data></repomd>",
        Digest::of(primary.as_bytes()).hex()
    );
    site.upstream.put("/rpm/repodata/primary.xml", "text/xml", primary);
    site.upstream.put("/rpm/repodata/repomd.xml", "text/xml", repomd);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn repository_without_signed_metadata_or_signed_packages_is_refused() {
    let key = Key::new("Owner");
    let (site, rpms) = (site(&key, "[\"pt-tool\"]"), rpms());
    key.sign_rpm(&rpms.file("pt-tool", "1.0"));
    key.sign_rpm(&rpms.file("pt-lib", "1.2"));
    rpms.publish_unsigned(&site.upstream, None);
    write_repository(&site, "rpm", "", "[\"pt-tool\"]");
    refused(&site, "unsigned metadata", &["repomd.xml.asc does not exist", "signed = \"packages\""]);
    write_repository(&site, "rpm", "signed = \"none\"\n", "[\"pt-tool\"]");
    let said = site.fails(3, "fresh", &["lock"]);
    assert!(said.contains("help: one of \"metadata\", \"packages\""), "{said}");
}

const MODULES: &str = "---
document: modulemd
version: 2
data:
  name: pt
  stream: 18
  version: 1
  context: abc
  summary: a test
  description: a test
  license: {module: [MIT]}
  artifacts: {rpms: ['pt-lib-0:1.3-1.noarch', 'pt-modular-0:1-1.noarch']}
...
";

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn packages_of_modules_are_skipped_and_named_when_no_other_package_matches() {
    let key = Key::new("Owner");
    let (site, rpms) = (site(&key, "[\"pt-tool\"]"), rpms());
    rpms.add("pt-lib", "1.3", "").add("pt-modular", "1", "Provides: pt-ability").add(
        "pt-needs",
        "1",
        "Requires: pt-ability",
    );
    rpms.add("pt-labelled", "1", "ModularityLabel: pt:18:1:abc");
    for (name, version) in [
        ("pt-tool", "1.0"),
        ("pt-lib", "1.2"),
        ("pt-lib", "1.3"),
        ("pt-modular", "1"),
        ("pt-needs", "1"),
        ("pt-labelled", "1"),
    ] {
        key.sign_rpm(&rpms.file(name, version));
    }
    rpms.publish_unsigned(&site.upstream, Some(MODULES));
    // The newer package belongs to a module.
    site.ok("c", &["lock"]);
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    assert!(
        lock.packages.iter().any(|p| (p.name.as_str(), p.version.as_str()) == ("pt-lib", "1.2-1")),
        "{:?}",
        lock.packages
    );
    std::fs::remove_file(site.path("bundle.lock.toml")).unwrap();
    for (names, words) in [
        ("[\"pt-modular\"]", ["has the package pt-modular", "pt-modular 1-1 (pt:18)"]),
        ("[\"pt-needs\"]", ["pt-ability, which pt-needs 1-1 needs", "pt-modular 1-1 (pt:18)"]),
        ("[\"pt-labelled\"]", ["pt-labelled-1-1.noarch.rpm", "of the module pt:18:1:abc"]),
    ] {
        write_repository(&site, "rpm", SIGNED, names);
        refused(&site, names, &words);
    }
}
