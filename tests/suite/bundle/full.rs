//! Full disks: each case has a small tmpfs of its own. This needs root, which CI has.

use provision::core::Digest;

use crate::support::site::{Site, text, tree};
use crate::support::tmpfs::Small;

const KUBELET: &str = "/k8s/v1.36.2/bin/linux/amd64/kubelet";

fn publish(site: &Site, body: &[u8]) {
    site.upstream.put(&format!("{KUBELET}.sha256"), "text/plain", Digest::of(body).hex());
    site.upstream.put(KUBELET, "application/octet-stream", body);
}

/// A site with the bundles `v1` and `v2`, which differ in a kubelet of this size, and with their delta `d.tar`.
fn two(kubelet: usize) -> Site {
    let site = Site::new();
    for (byte, name) in [(1, "v1"), (2, "v2")] {
        publish(&site, &vec![byte; kubelet]);
        site.ok("c", &["lock", "--lock", &format!("{name}.toml")]);
        site.ok("c", &["build", "--lock", &format!("{name}.toml"), "--out", name]);
    }
    site.ok("c", &["delta", "--have", "v1", "v2", "--out", "d.tar"]);
    site
}

/// All commands that write a bundle, without the output path.
const WRITERS: [&[&str]; 10] = [
    &["build", "--lock", "v2.toml", "--form=dir", "--out"],
    &["build", "--lock", "v2.toml", "--form=tar", "--out"],
    &["build", "--lock", "v2.toml", "--split=20K", "--out"],
    &["pack", "v2", "--out"],
    &["pack", "v2", "--split=20K", "--out"],
    &["unpack", "v2", "--out"],
    &["delta", "--have", "v1.toml", "v2", "--form=dir", "--out"],
    &["delta", "--have", "v1.toml", "v2", "--split=20K", "--out"],
    &["merge", "v1", "d.tar", "--form=dir", "--out"],
    &["merge", "v1", "d.tar", "--split=20K", "--out"],
];

fn fails_on_full_disk(site: &Site, args: &[&str]) -> String {
    // The path of a temporary directory is absolute.
    let said = site.fails(3, "c", args).replace(&site.path("full").display().to_string(), "full");
    assert!(said.contains("failed to write full") && said.contains("no space is left on its file system"), "{said}");
    assert!(said.contains("Hint: free some space"), "{said}");
    said
}

/// With half of the space that is needed, the command fails with exit code 3 and names the reason. No part of its
/// output remains, and existing files are unchanged.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn full_disk_is_reported_and_no_partial_bundle_remains() {
    let site = two(1 << 20);
    for args in WRITERS {
        let small = Small::new(site.path("full"), "size=600k");
        let said = fails_on_full_disk(&site, &[args, &["full/b"]].concat());
        assert!(said.contains(" bytes needed)"), "{said}");
        assert_eq!(small.names(), [""; 0], "{args:?}");
    }
    // There is a complete bundle, and no space for a second one.
    for args in WRITERS {
        let small = Small::new(site.path("full"), "size=2m");
        site.ok("c", &[args, &["full/b"]].concat());
        let before = tree(&small.0);
        fails_on_full_disk(&site, &[args, &["full/b"]].concat());
        assert_eq!(tree(&small.0), before, "{args:?}");
    }
    let staging = |e: std::fs::DirEntry| e.file_name().to_string_lossy().starts_with(".provision-staging-");
    assert!(!std::fs::read_dir(site.path("c")).unwrap().map(Result::unwrap).any(staging));
}

/// The limit grows by some pages or by one file each time until there is enough space. Whichever write fails, the
/// remaining files are never accepted as a bundle.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn disk_that_fills_up_at_any_point_leaves_no_partial_bundle() {
    let site = two(1000);
    for args in [WRITERS[0], WRITERS[2], WRITERS[6], WRITERS[9]] {
        for (option, most, step) in [("size=1g,nr_inodes=", 400, 1), ("nr_inodes=9999,size=", 1 << 30, 4096 * 9)] {
            let (mut space, mut failed) = (2 * step, 0);
            loop {
                let small = Small::new(site.path("full"), &format!("{option}{space}"));
                let out = site.bundle("c", &[args, &["full/b"]].concat());
                if out.status.success() {
                    break;
                }
                assert!(text(&out).contains("no space is left"), "{args:?} {option}{space}: {}", text(&out));
                assert_eq!(out.status.code(), Some(3), "{}", text(&out));
                for name in small.names() {
                    site.fails(3, "c", &["verify", &format!("full/{name}")]);
                }
                assert_eq!(small.names(), [""; 0], "{args:?} {option}{space}");
                (space, failed) = (space + step * (1 + failed / 8), failed + 1);
                assert!(space < most, "{args:?} never has enough");
            }
            assert!(failed > 1, "{args:?} {option}: {failed}");
        }
    }
}

/// The cache keeps complete downloads. With more space, the next run continues from there.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn build_with_a_full_cache_disk_is_resumed_with_more_space() {
    let site = two(3 << 20);
    let small = Small::new(site.path("full"), "size=2m");
    let args = ["build", "--lock", "v2.toml", "--out", "b"];
    // One file at a time, because other partial downloads would use the space too.
    let said = site.fails(3, "full", &[&args[..], &["--concurrency", "1"]].concat());
    assert!(
        said.contains("/full/partial/") && said.contains("no space is left on its file system (3145728 "),
        "{said}"
    );
    assert!(said.contains("PROVISION_CACHE names another place") && !site.path("b").exists(), "{said}");
    assert_eq!(std::fs::read_dir(site.path("full/partial")).unwrap().count(), 1);
    small.mount("remount,size=9m");
    let before = site.upstream.log().len();
    site.ok("full", &args);
    site.ok("c", &["verify", "b"]);
    assert_eq!(tree(&site.path("b")), tree(&site.path("v2")));
    let log = site.upstream.log().split_off(before);
    let kubelet: Vec<&String> = log.iter().filter(|l| l.starts_with(&format!("GET {KUBELET} "))).collect();
    assert!(kubelet.len() == 1 && kubelet[0].contains("bytes="), "{kubelet:?}");
}

/// A lock is complete, or it stays as it was.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn full_disk_leaves_the_existing_lock_unchanged() {
    let site = Site::new();
    site.ok("c", &["lock", "--lock", "x.toml"]);
    let small = Small::new(site.path("full"), "size=12k");
    let old = std::fs::read(site.path("x.toml")).unwrap();
    std::fs::write(site.path("full/x.toml"), &old).unwrap();
    std::fs::write(site.path("full/rest"), vec![0; 8192 - old.len() % 4096]).unwrap_err();
    site.image_with("pause:3.10.2", b"another");
    let said = fails_on_full_disk(&site, &["lock", "--lock", "full/x.toml"]);
    assert!(said.contains("failed to write full/x.toml"), "{said}");
    assert_eq!(std::fs::read(site.path("full/x.toml")).unwrap(), old);
    assert_eq!(small.names(), ["rest", "x.toml"]);
}
