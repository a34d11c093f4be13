//! Repositories in the layouts that mirrors and vendors publish.

use std::path::Path;
use std::process::Command;

use provision::bundle::Lock;
use provision::core::Digest;

use super::repository::{Debs, Key, Rpms, files, tool};
use crate::support::site::Site;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    Plain,
    /// The Release file announces `by-hash` and an index in xz, which the mirror has not copied.
    Incomplete,
    /// Packages for all architectures are only in `binary-all`.
    BinaryAll,
    /// `deb URL flat/`, with paths that start at the URL, as apt reads them.
    Flat,
    /// The same with paths that start at the index.
    FlatWithOwnPaths,
    Rpm,
}

impl Layout {
    pub const DEB: [Self; 5] = [Self::Plain, Self::Incomplete, Self::BinaryAll, Self::Flat, Self::FlatWithOwnPaths];
}

/// Publishes the repository in `dir` below `base`. For deb, it has the files Packages and Release. Returns the keys of its table.
pub fn publish(site: &Site, key: &Key, base: &str, dir: &Path, layout: Layout) -> &'static str {
    let put =
        |path: &str, bytes: Vec<u8>| site.upstream.put(&format!("{base}/{path}"), "application/octet-stream", bytes);
    let below = if layout == Layout::FlatWithOwnPaths { "flat/" } else { "" };
    for path in files(dir) {
        put(&format!("{below}{}", path.strip_prefix(dir).unwrap().display()), std::fs::read(&path).unwrap());
    }
    if layout == Layout::Rpm {
        put("repodata/repomd.xml.asc", key.detach(&std::fs::read(dir.join("repodata/repomd.xml")).unwrap()));
        return "type = \"rpm\"";
    }
    let (index, own) =
        (std::fs::read(dir.join("Packages")).unwrap(), std::fs::read_to_string(dir.join("Release")).unwrap());
    let mut release: String =
        own.lines().filter(|line| line.contains("Automatic")).map(|line| format!("{line}\n")).collect();
    let (at, indices) = match layout {
        Layout::Flat | Layout::FlatWithOwnPaths => ("flat", vec![("Packages", index)]),
        Layout::BinaryAll => {
            ("dists/stable", vec![("main/binary-amd64/Packages", Vec::new()), ("main/binary-all/Packages", index)])
        }
        _ => ("dists/stable", vec![("main/binary-amd64/Packages", index)]),
    };
    release += match layout {
        Layout::BinaryAll => "Architectures: all amd64\nSHA256:\n",
        Layout::Incomplete => {
            "Acquire-By-Hash: yes\nSHA256:\n 1111111111111111111111111111111111111111111111111111111111111111 9 main/binary-amd64/Packages.xz\n"
        }
        _ => "SHA256:\n",
    };
    for (path, bytes) in indices {
        release += &format!(" {} {} {path}\n", Digest::of(&bytes).hex(), bytes.len());
        put(&format!("{at}/{path}"), bytes);
    }
    put(&format!("{at}/InRelease"), key.clearsign(&release));
    if at == "flat" {
        "type = \"deb\"\nsuite = \"flat/\""
    } else {
        "type = \"deb\"\nsuite = \"stable\"\ncomponents = [\"main\"]"
    }
}

/// The table of the inventory for a published repository.
pub fn table(site: &Site, base: &str, keys: &str, names: &[String]) -> String {
    let (name, url) = (base.rsplit('/').next().unwrap(), &site.upstream.base);
    format!(
        "[[packages.repository]]\nname = \"{name}\"\nurl = \"{url}{base}\"\n{keys}\nkeyring = \"keys.gpg\"\nnames = {names:?}\n"
    )
}

/// Locks and builds with these tables, and returns the packages with their versions.
fn built(site: &Site, tables: &str) -> Vec<String> {
    let file = site.path("inventory.toml");
    let before = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, format!("{}\n{tables}", before.split("\n[[packages").next().unwrap())).unwrap();
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    lock.packages.iter().map(|package| format!("{} {}", package.name, package.version)).collect()
}

fn indexed(debs: &Debs, release: &str) {
    let script = format!("apt-ftparchive packages pool >Packages && printf '{release}' >Release");
    tool("apt-utils", Command::new("sh").args(["-c", &script]).current_dir(debs.dir.path()));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn every_layout_is_built_and_backports_supply_only_their_own_names() {
    let (site, key, main, backports) = (Site::new(), Key::new("Archive"), Debs::new(), Debs::new());
    key.export(&site.path("keys.gpg"), false);
    main.add("pt-tool", "1", "", "").add("pt-new", "1", "", "").add("pt-lib", "1", "", "").add("pt-base", "1", "", "");
    backports.add("pt-tool", "2", "", "").add("pt-new", "2", "Depends: pt-lib (>= 2), pt-base\n", "");
    backports.add("pt-lib", "2", "", "").add("pt-base", "2", "", "");
    indexed(&main, "");
    indexed(&backports, "NotAutomatic: yes\\nButAutomaticUpgrades: yes\\n");
    let keys = publish(&site, &key, "/backports", backports.dir.path(), Layout::Plain);
    let second = table(&site, "/backports", keys, &["pt-new".into()]);
    for (at, layout) in Layout::DEB.into_iter().enumerate() {
        let base = format!("/{at}/main");
        let first = table(&site, &base, publish(&site, &key, &base, main.dir.path(), layout), &["pt-tool".into()]);
        std::fs::remove_dir_all(site.path("c")).ok();
        std::fs::remove_dir_all(site.path("bundle")).ok();
        assert_eq!(built(&site, &(first + &second)), ["pt-base 1", "pt-lib 2", "pt-new 2", "pt-tool 1"], "{layout:?}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn rpm_repository_with_sha512_is_checked_and_an_older_version_can_be_named() {
    let (site, key, rpms) = (Site::new(), Key::new("Archive"), Rpms::new());
    key.export(&site.path("keys.gpg"), false);
    rpms.add("pt-modules", "1", "").add("pt-modules", "2", "");
    tool("createrepo-c", Command::new("createrepo_c").args(["-q", "--checksum", "sha512"]).arg(rpms.dir.path()));
    let keys = publish(&site, &key, "/rpm", rpms.dir.path(), Layout::Rpm);
    assert_eq!(built(&site, &table(&site, "/rpm", keys, &["pt-modules=1-1".into()])), ["pt-modules 1-1"]);
    site.edit("pt-modules=1-1", "pt-modules=2-1");
    assert!(site.fails(3, "c", &["verify", "bundle", "-i", "inventory.toml"]).contains("pt-modules=2-1"));
    site.upstream.put("/rpm/noarch/pt-modules-2-1.noarch.rpm", "application/x-rpm", "another package");
    assert!(site.fails(3, "c", &["lock"]).contains("does not have the SHA-512 digest"));
}
