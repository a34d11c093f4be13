//! The boolean dependencies of RPM and the locations in an index, with the real dnf as the judge.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use provision::inventory::PackageKind::Rpm;

use super::differential::{install, lock};
use super::layouts::{Layout, publish, table};
use super::manager::{Host, repository_of};
use super::repository::{Key, Rpms, files, tool};
use crate::support::site::Site;

/// A dependency of each form. `A`, `B` and `C` are packages, `HOST` is a package that only some hosts have, `GONE` does
/// not exist, and `A` and `B` provide `CAP` in the versions 1 and 2.
const FORMS: [&str; 20] = [
    "(A and B)",
    "(GONE or A)",
    "(A >= 2 or B)",
    "(A and (GONE or B))",
    "((A and GONE) or (B and C))",
    "(A if HOST)",
    "(A if GONE)",
    "(A if HOST >= 1)",
    "(A if HOST else B)",
    "(A if GONE else B)",
    "((A and B) if HOST)",
    "(A if (HOST or GONE))",
    "(A if (HOST and systemd))",
    "((GONE or C) if systemd)",
    "(B and (A if B))",
    "(CAP >= 2 with CAP < 3)",
    "(CAP with A)",
    "(CAP without A)",
    "((A or B) with CAP = 2)",
    "(GONE or (A unless GONE))",
];

/// Each form occurs for a package that is asked for, and for those that it needs, to this depth.
const DEPTH: usize = 4;

/// Builds a repository from the names of packages with their relations.
fn build(packages: &[(String, String)], dir: &Path) {
    let mut spec =
        "Name: all\nVersion: 1\nRelease: 1\nSummary: a\nLicense: none\nBuildArch: noarch\n%description\n".to_owned();
    for (name, relations) in packages {
        spec += &format!("%package -n {name}\nSummary: a\n{relations}\n%description -n {name}\n%files -n {name}\n");
    }
    std::fs::create_dir_all(dir).unwrap();
    std::fs::write(dir.with_file_name("spec"), spec).unwrap();

    let script = r#"rpmbuild -bb --quiet --define "_topdir $PWD/../top" --define "_rpmdir $PWD" --define '__spec_install_post :' ../spec
                    createrepo_c -q --no-database ."#;
    tool("rpm", Command::new("sh").args(["-ec", script]).current_dir(dir));
}

/// The packages, and those to ask for.
fn distribution() -> (Vec<(String, String)>, Vec<String>) {
    let mut packages = vec![("systemd".to_owned(), String::new()), ("kernel-core".to_owned(), String::new())];
    let mut asked = Vec::new();

    for (number, level) in (0..FORMS.len()).flat_map(|number| (0..DEPTH).map(move |level| (number, level))) {
        let name = |part: &str| format!("p{number}-{level}-{part}");
        let words = [("CAP", name("cap")), ("HOST", "kernel-core".into()), ("GONE", "gone".into())];
        let words = words.into_iter().chain(["A", "B", "C"].map(|word| (word, name(&word.to_lowercase()))));
        let form = FORMS[(number + level * 7) % FORMS.len()].to_owned();
        let form = words.fold(form, |form, (word, name)| form.replace(word, &name));

        let next = if level + 1 < DEPTH { format!("Requires: p{number}-{}-top", level + 1) } else { String::new() };
        packages.extend([
            (name("top"), format!("Requires: {form}\n{next}")),
            (name("a"), format!("Provides: {} = 1", name("cap"))),
            (name("b"), format!("Provides: {} = 2", name("cap"))),
            (name("c"), String::new()),
        ]);
        asked.extend((level == 0).then(|| name("top")));
    }
    packages.extend(
        (0..40).map(|number| (format!("filler{number}"), format!("Conflicts: (gone and p{}-0-top)", number % 20))),
    );
    asked.extend((0..40).map(|number| format!("filler{number}")));
    (packages, asked)
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn dnf_resolves_each_form_of_a_dependency_from_the_bundle_alone() {
    let (site, key, dir) = (Site::new(), Key::new("Archive"), tempfile::tempdir().unwrap());
    let [upstream, node] = ["upstream", "node"].map(|name| dir.path().join(name));
    let (packages, asked) = distribution();
    build(&packages, &upstream);
    key.export(&site.path("keys.gpg"), false);
    site.ok("c", &["lock"]);

    let tables = table(&site, "/rich", publish(&site, &key, "/rich", &upstream, Layout::Rpm), &asked);
    let locked = lock(&site, &tables).unwrap();
    let published = |url: &str| std::fs::read(upstream.join(url.split_once("/rich/").unwrap().1)).unwrap();
    let index = repository_of(Rpm, &locked, published, &node);
    assert!((200..packages.len() - 80).contains(&locked.len()), "{} of {}", locked.len(), packages.len());

    let counts = [&["systemd"][..], &["systemd", "kernel-core"]].map(|base| {
        let host = Host::new(Rpm);
        host.install(&[&upstream], &install(&Vec::from_iter(base.iter().map(ToString::to_string)))).unwrap();

        assert_eq!(host.obstacle(&index, &install(&asked)), None, "{base:?}");
        host.install(&[&node], &install(&asked)).unwrap();
        host.shell("dnf check");
        host.installed().len()
    });
    assert!(counts[0] + 10 < counts[1], "the conditions have no effect: {counts:?}");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn package_is_fetched_from_the_place_that_its_index_names() {
    let (site, key, rpms) = (Site::new(), Key::new("Archive"), Rpms::new());
    key.export(&site.path("keys.gpg"), false);
    site.ok("c", &["lock"]);
    rpms.add("pt-a", "1", "");
    let path = "/blobstore/noarch/pt-a-1-1.noarch.rpm";
    site.upstream.put(path, "application/octet-stream", std::fs::read(rpms.file("pt-a", "1")).unwrap());

    // Amazon Linux has locations of the first kind.
    let elsewhere = format!("--baseurl={}/blobstore/", site.upstream.base);
    for (base, option) in [("/core/guid/arch", "--location-prefix=../../../blobstore"), ("/other", &elsewhere)] {
        let index = tempfile::tempdir().unwrap();
        let mut create = Command::new("createrepo_c");
        tool("createrepo-c", create.args(["-q", option, "-o"]).args([index.path(), rpms.dir.path()]));
        assert!(files(index.path()).iter().all(|file| file.extension().unwrap() != "rpm"));

        let tables = table(&site, base, publish(&site, &key, base, index.path(), Layout::Rpm), &["pt-a".into()]);
        let urls: BTreeSet<String> = lock(&site, &tables).unwrap().into_iter().map(|package| package.url).collect();
        assert_eq!(urls, BTreeSet::from([format!("{}{path}", site.upstream.base)]), "{option}");
        site.ok("c", &["build"]);
    }
}
