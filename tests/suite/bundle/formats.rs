//! The forms of a bundle as a user creates and uses them: directory, tar, volumes.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use provision::core::Digest;

use crate::support::memory::peak_mib;
use crate::support::site::{Site, text, tree};

const KUBELET: &str = "/k8s/v1.36.2/bin/linux/amd64/kubelet";
const VOLUME: usize = 1_000_000;

/// A site with a lock and `bundle`, a directory.
fn built() -> Site {
    let site = Site::new();
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    site
}

/// The output of a tool, which the Debian package `package` contains.
fn tool(package: &str, dir: &Path, line: &[&str]) -> String {
    let (name, args) = line.split_first().unwrap();
    let out = Command::new(name).args(args).current_dir(dir).env("TMPDIR", dir).output();
    let out = out.unwrap_or_else(|e| panic!("{name}: {e}; install the Debian package {package}"));
    assert!(out.status.success(), "{line:?}: {}", text(&out));
    text(&out)
}

fn names(dir: &Path, start: &str) -> Vec<String> {
    let all = std::fs::read_dir(dir).unwrap().map(|e| e.unwrap().file_name().to_string_lossy().into_owned());
    let mut names: Vec<String> = all.filter(|n| n.starts_with(start)).collect();
    names.sort();
    names
}

#[test]
fn tars_built_from_the_same_lock_are_identical() {
    let site = Site::new();
    site.ok("c1", &["lock"]);
    site.ok("c1", &["build", "--out", "one/bundle.tar"]);
    let first = std::fs::read(site.path("one/bundle.tar")).unwrap();
    // The result does not depend on the cache, the place, the time, or a form in between.
    std::thread::sleep(Duration::from_millis(1100));
    site.ok("deep/cache/2", &["build", "--out", "deep/place", "--form", "tar"]);
    assert_eq!(std::fs::read(site.path("deep/place")).unwrap(), first);
    site.ok("c3", &["build", "--out", "dir"]);
    site.ok("c3", &["pack", "dir", "--out", "packed.tar"]);
    assert_eq!(std::fs::read(site.path("packed.tar")).unwrap(), first);
    site.ok("c3", &["unpack", "packed.tar", "--out", "again"]);
    assert_eq!(tree(&site.path("again")), tree(&site.path("dir")));
    // The small files come first, so that a tar can be opened quickly. The headers contain nothing about this machine.
    let listed = tool("tar", site.dir.path(), &["tar", "tvf", "packed.tar", "--numeric-owner", "--full-time", "--utc"]);
    let lines: Vec<&str> = listed.lines().collect();
    assert!(lines.iter().all(|l| l.starts_with("-rw-r--r-- 0/0 ") && l.contains("1970-01-01 00:00:00")), "{listed}");
    let members: Vec<&str> = lines.iter().map(|l| l.rsplit(' ').next().unwrap()).collect();
    let (small, blobs) = members.split_at(6);
    assert_eq!(
        small,
        ["bundle.json", "index.json", "oci-layout", "provenance.json", "sbom.cdx.json", "sbom.spdx.json"]
    );
    assert!(blobs.iter().all(|m| m.starts_with("blobs/sha256/")) && blobs.is_sorted(), "{listed}");
    // No second copy of the content is left.
    assert_eq!(names(&site.path("c1"), ".provision-staging-"), [""; 0]);
    assert_eq!(names(&site.path("one"), ""), ["bundle.tar"]);
}

#[test]
fn staging_directory_of_a_killed_build_is_removed_by_the_next_build() {
    let site = built();
    for name in [".provision-staging-killed", ".provision-staging-running", "staging-of-the-user"] {
        std::fs::create_dir_all(site.path(&format!("c/{name}/blobs/sha256"))).unwrap();
    }
    let running = std::fs::File::open(site.path("c/.provision-staging-running")).unwrap();
    running.lock().unwrap();
    site.ok("c", &["build", "--out", "bundle.tar"]);
    assert_eq!(names(&site.path("c"), ".provision-staging-"), [".provision-staging-running"]);
    drop(running);
    site.ok("c", &["build", "--out", "bundle.tar"]);
    assert_eq!(names(&site.path("c"), ".provision-staging-"), [""; 0]);
    assert!(site.path("c/staging-of-the-user").exists());
}

#[test]
fn joined_volumes_equal_the_tar_and_every_format_is_usable_without_unpacking() {
    let site = built();
    site.ok("c", &["pack", "bundle", "--out", "bundle.tar"]);
    site.ok("c", &["build", "--out", "set/bundle.tar", "--split", "1MB"]);
    let set = site.path("set");
    let whole = std::fs::read(site.path("bundle.tar")).unwrap();
    let volumes = names(&set, "bundle.tar.0");
    assert_eq!(volumes.len(), whole.len().div_ceil(VOLUME));
    for (volume, part) in volumes.iter().zip(whole.chunks(VOLUME)) {
        assert!(std::fs::read(set.join(volume)).unwrap() == part, "{volume}");
    }
    tool("bash", &set, &["sh", "-c", "cat bundle.tar.0* > joined && cmp joined ../bundle.tar"]);
    tool("coreutils", &set, &["sha256sum", "--check", "--strict", "bundle.tar.volumes"]);
    let inspected = text(&site.bundle("c", &["inspect", "bundle"]));
    for form in ["bundle.tar", "set/bundle.tar", "set/bundle.tar.001", "set/bundle.tar.004", "set/bundle.tar.volumes"] {
        site.ok("c", &["verify", form, "-i", "inventory.toml"]);
        assert_eq!(text(&site.bundle("c", &["inspect", form])), inspected);
    }
    // A tar of the directory that another program created.
    tool("tar", site.dir.path(), &["tar", "cf", "gnu.tar", "-C", "bundle", "."]);
    site.ok("c", &["verify", "gnu.tar"]);
    // The volumes are packed again in place with another size. Left-over volumes of the larger set are removed.
    site.ok("c", &["pack", "set/bundle.tar.001", "--out", "set/bundle.tar", "--split", "4MiB"]);
    assert_eq!(names(&set, "bundle.tar").len(), whole.len().div_ceil(4 << 20) + 1);
    site.ok("c", &["verify", "set/bundle.tar.001"]);
    site.ok("c", &["pack", "set/bundle.tar", "--out", "set/bundle.tar"]);
    assert_eq!(names(&set, "bundle.tar"), ["bundle.tar"]);
    assert!(std::fs::read(set.join("bundle.tar")).unwrap() == whole);
}

#[test]
fn missing_damaged_or_exchanged_volume_is_named() {
    let site = built();
    site.ok("c", &["pack", "bundle", "--out", "b.tar", "--split", "1MB"]);
    let count = names(site.dir.path(), "b.tar.0").len();
    let file = |n: usize| site.path(&format!("b.tar.{n:03}"));
    for number in [1, 4, count] {
        let good = std::fs::read(file(number)).unwrap();
        let said_of = |what: &str| {
            let said = site.fails(3, "c", &["verify", "b.tar"]);
            assert!(said.contains(&format!("volume {number} of {count}")) && said.contains(what), "{said}");
        };
        std::fs::remove_file(file(number)).unwrap();
        said_of(&format!("is missing: b.tar.{number:03} with {} bytes, {}", good.len(), Digest::of(&good)));
        assert!(site.fails(3, "c", &["inspect", &format!("b.tar.{number:03}")]).contains("is missing"));
        std::fs::write(file(number), &good[..good.len() - 1]).unwrap();
        said_of(&format!("has {} bytes, {} expected", good.len() - 1, good.len()));
        let mut bad = good.clone();
        // This byte is after the headers at the start and before the zeros at the end.
        let at = good.len() / 2;
        bad[at] ^= 1;
        std::fs::write(file(number), &bad).unwrap();
        said_of("it is damaged or of another set");
        std::fs::write(file(number), good).unwrap();
    }
    site.ok("c", &["verify", "b.tar"]);
    // Two exchanged volumes, with and without headers in them.
    for (a, b) in [(1, 2), (3, 5)] {
        let swap = || {
            std::fs::rename(file(a), site.path("x")).unwrap();
            std::fs::rename(file(b), file(a)).unwrap();
            std::fs::rename(site.path("x"), file(b)).unwrap();
        };
        swap();
        let said = site.fails(3, "c", &["verify", "b.tar"]);
        assert!(said.contains(&format!("is volume {b} under a wrong name")), "{said}");
        assert!(said.contains(&format!("is volume {a} under a wrong name")), "{said}");
        swap();
    }
    // One volume too many, and a missing list of volumes.
    std::fs::write(file(count + 1), "x").unwrap();
    assert!(site.fails(3, "c", &["verify", "b.tar"]).contains("does not belong to the set"));
    std::fs::remove_file(file(count + 1)).unwrap();
    std::fs::rename(site.path("b.tar.volumes"), site.path("kept")).unwrap();
    assert!(site.fails(3, "c", &["verify", "b.tar.001"]).contains("list of volumes"));
    // Without its list, a set may be other data, so it is not overwritten.
    assert!(site.fails(5, "c", &["pack", "bundle", "--out", "b.tar"]).contains("without a list of volumes"));
}

#[test]
fn tar_with_unsafe_or_damaged_members_is_refused_and_writes_no_file() {
    let site = built();
    let manifest = std::fs::read(site.path("bundle/bundle.json")).unwrap();
    for (name, kind) in [
        ("../out", tar::EntryType::Regular),
        ("/tmp/provision-out", tar::EntryType::Regular),
        ("signatures/../../out", tar::EntryType::Regular),
        ("link", tar::EntryType::Symlink),
        ("link", tar::EntryType::Link),
        ("bundle.json", tar::EntryType::Regular),
    ] {
        let mut tar = tar::Builder::new(Vec::new());
        for (name, kind) in [("bundle.json", tar::EntryType::Regular), (name, kind)] {
            let mut header = tar::Header::new_gnu();
            // The name is written directly, because the builder refuses names that a hostile archive may contain.
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            header.set_entry_type(kind);
            header.set_size(manifest.len() as u64);
            header.set_mode(0o644);
            header.set_cksum();
            tar.append(&header, manifest.as_slice()).unwrap();
        }
        std::fs::write(site.path("bad.tar"), tar.into_inner().unwrap()).unwrap();
        for args in
            [&["unpack", "bad.tar", "--out", "in/unpacked"][..], &["verify", "bad.tar"], &["inspect", "bad.tar"]]
        {
            let said = site.fails(3, "c", args);
            assert!(said.contains("bad.tar contains `") && said.contains(name), "{said}");
        }
        assert!(!site.path("in").exists() && !site.path("out").exists() && !Path::new("/tmp/provision-out").exists());
    }
    // A truncated tar, and one with a damaged blob.
    site.ok("c", &["pack", "bundle", "--out", "bundle.tar"]);
    let mut bytes = std::fs::read(site.path("bundle.tar")).unwrap();
    std::fs::write(site.path("cut.tar"), &bytes[..bytes.len() - 1500]).unwrap();
    assert!(site.fails(3, "c", &["verify", "cut.tar"]).contains("ends too early"));
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(site.path("flipped.tar"), &bytes).unwrap();
    let said = site.fails(3, "c", &["verify", "flipped.tar"]);
    assert!(said.contains("hashes to") && said.contains("flipped.tar from byte"), "{said}");
    let said = site.fails(3, "c", &["unpack", "flipped.tar", "--out", "flipped"]);
    assert!(said.contains("it is damaged") && names(site.dir.path(), "flipped") == ["flipped.tar"], "{said}");
    let said = site.fails(3, "c", &["pack", "flipped.tar", "--out", "other.tar", "--split", "1MB"]);
    assert!(said.contains("it is damaged") && names(site.dir.path(), "other") == [""; 0], "{said}");
}

#[test]
fn output_replaces_only_a_bundle_and_a_failed_write_leaves_no_partial_file() {
    let site = built();
    std::fs::write(site.path("letter.tar"), "dear").unwrap();
    std::fs::create_dir(site.path("papers")).unwrap();
    for args in [
        ["pack", "bundle", "--out", "letter.tar"],
        ["pack", "bundle", "--out", "papers"],
        ["unpack", "bundle", "--out", "papers"],
        ["build", "--out", "letter.tar", "--form=dir"],
        ["build", "--out", "papers", "--form=tar"],
    ] {
        let said = site.fails(5, "c", &args);
        assert!(said.contains("exists and is not the") || said.contains("is a directory"), "{said}");
    }
    assert_eq!(std::fs::read(site.path("letter.tar")).unwrap(), b"dear");
    assert!(site.fails(64, "c", &["build", "--form", "dir", "--split", "1MB"]).contains("not split"));
    assert!(site.fails(64, "c", &["pack", "bundle", "--out", "x", "--split", "9"]).contains("not the size of"));
    assert!(site.fails(64, "c", &["pack", "bundle", "--out", "x", "--split", "2K"]).contains("the limit is 999"));
    // With a limit on the size of files, the error names the file, and no part of it remains.
    for args in ["pack bundle --out full.tar", "pack bundle --out full.tar --split 3MB", "build --out full.tar"] {
        let line = format!("trap '' XFSZ; ulimit -f 2000; exec {} bundle {args}", env!("CARGO_BIN_EXE_provision"));
        let mut command = Command::new("bash");
        command.args(["-c", &line]).current_dir(site.dir.path()).env("PROVISION_CACHE", site.path("c"));
        let out = command.env("TEST_PASSWORD", "x").output().unwrap();
        let said = text(&out);
        assert!(out.status.code() == Some(1) && said.contains("failed to write full.tar"), "{args}: {said}");
        assert_eq!(names(site.dir.path(), "full"), [""; 0], "{args}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn skopeo_reads_a_bundle_as_tar_and_as_directory() {
    let site = built();
    site.ok("c", &["pack", "bundle", "--out", "bundle.tar"]);
    for from in ["oci-archive:bundle.tar:registry.k8s.io/pause:3.10.2", "oci:bundle:registry.k8s.io/pause:3.10.2"] {
        let raw = tool("skopeo", site.dir.path(), &["skopeo", "inspect", "--raw", from]);
        let manifest = std::fs::read_to_string(site.path("bundle/bundle.json")).unwrap();
        assert!(manifest.contains(&Digest::of(raw.as_bytes()).to_string()), "{raw}");
        let shown = tool("skopeo", site.dir.path(), &["skopeo", "inspect", from]);
        assert!(shown.contains("\"Architecture\": \"amd64\""), "{shown}");
        // skopeo verifies every digest when it copies.
        tool("skopeo", site.dir.path(), &["skopeo", "--insecure-policy", "copy", from, "dir:copied"]);
        std::fs::remove_dir_all(site.path("copied")).unwrap();
    }
}

/// A kubelet of 1 GiB is packed, split, verified in place and unpacked with less than 25 MiB beside the program.
#[test]
fn tar_and_volume_commands_use_constant_memory_for_a_large_bundle() {
    if crate::support::memory::passed_in_own_process() {
        return;
    }
    let site = Site::new();
    let big = vec![3_u8; 1 << 30];
    site.upstream.put(&format!("{KUBELET}.sha256"), "text/plain", Digest::of(&big).hex());
    site.upstream.put(KUBELET, "application/octet-stream", big);
    site.ok("cache", &["lock"]);
    let peaks = [
        peak_mib(&site, &["build", "--out", "bundle.tar"]),
        peak_mib(&site, &["verify", "bundle.tar"]),
        peak_mib(&site, &["pack", "bundle.tar", "--out", "set.tar", "--split", "300MB"]),
        peak_mib(&site, &["verify", "set.tar.001"]),
        peak_mib(&site, &["unpack", "set.tar", "--out", "dir"]),
    ];
    println!("peak MiB with 1 GiB: build tar, verify tar, split, verify volumes, unpack: {peaks:?}");
    assert!(peaks.iter().all(|p| *p < 25), "{peaks:?}");
}
