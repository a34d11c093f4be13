//! Compares the lock and the plan with the real apt and dnf, for random distributions and hosts, and for Debian itself.
//! `PROVISION_TEST_DISTRIBUTIONS=200` runs more seeds.

use std::collections::BTreeSet;
use std::io::BufReader;
use std::path::Path;
use std::process::Command;

use provision::bundle::Lock;
use provision::bundle::os_packages::{
    LocalPackage, LockedPackage, PackageIndex, Preference, Request, local_index, read_index, resolve,
};
use provision::cluster::state::system::transaction::Transaction;
use provision::core::Digest;
use provision::inventory::{Arch, PackageKind};

use super::layouts::{Layout, publish, table};
use super::manager::{Host, Installed, repository_of};
use super::random::{BACKPORT, CURRENT, OLD, Package, Random, distribution};
use super::repository::{Debs, Key, tool};
use crate::support::site::{Site, text};

/// Builds a repository with these packages in one version.
fn build<'a>(kind: PackageKind, packages: impl Iterator<Item = &'a Package>, version: u8, dir: &Path) {
    let mut script = String::new();
    let mut spec = format!(
        "Name: all\nVersion: {version}\nRelease: 1\nSummary: a\nLicense: none\nBuildArch: noarch\n%description\n"
    );
    for package in packages {
        let (name, relations) = (&package.name, package.relations(kind, version));
        spec += &format!("%package -n {name}\nSummary: a\n{relations}%description -n {name}\n%files -n {name}\n");
        script += &format!(
            "printf %s 'Package: {name}\nVersion: {version}-1\nArchitecture: all\nMaintainer: a\nDescription: a\n{relations}' >t/DEBIAN/control
             dpkg-deb -Znone -b t pool/{name}_{version}.deb\n"
        );
    }
    let not_automatic =
        if version == BACKPORT { "echo 'NotAutomatic: yes'; echo 'ButAutomaticUpgrades: yes';" } else { "" };
    let script = match kind {
        PackageKind::Deb => format!(
            "mkdir -p t/DEBIAN pool\n{script}rm -r t; apt-ftparchive packages pool >Packages
             {{ {not_automatic} apt-ftparchive release .; }} >../Release; mv ../Release ."
        ),
        PackageKind::Rpm => format!(
            "echo '{spec}' >../spec; rpmbuild -bb --quiet --define \"_topdir $PWD/../top\" --define \"_rpmdir $PWD\" --define '__spec_install_post :' ../spec
             createrepo_c -q --no-database ."
        ),
    };
    std::fs::create_dir_all(dir).unwrap();
    tool("rpm", Command::new("sh").args(["-ec", &script]).current_dir(dir));
}

pub fn install(names: &[String]) -> Transaction {
    Transaction { install: names.iter().cloned().collect(), update: BTreeSet::new() }
}

/// What a plan asks of a host with these packages. With apt, it omits the held one.
fn planned(locked: &[LockedPackage], names: &[String], has: &Installed, held: Option<&str>) -> Transaction {
    let is_newer =
        |new: &&LockedPackage| has.get(&new.name).is_some_and(|own| *own < new.version) && held != Some(&new.name);
    let install = names.iter().filter(|name| !has.contains_key(*name)).cloned().collect();
    Transaction { install, update: locked.iter().filter(is_newer).map(|new| new.name.clone()).collect() }
}

/// The packages of a bundle, as a node gets them.
struct Bundled<'a> {
    locked: &'a [LockedPackage],
    names: &'a [String],
    dir: &'a Path,
    index: String,
}

impl Bundled<'_> {
    /// Installs them, and checks that the plan has foretold the result. An error is the obstacle.
    fn apply(&self, host: &Host, held: Option<&str>, case: &str) -> Result<Installed, String> {
        let before = host.installed();
        let wanted = planned(self.locked, self.names, &before, held);
        if wanted == Transaction::default() {
            return Ok(before);
        }
        let (obstacle, result, after) =
            (host.obstacle(&self.index, &wanted), host.install(&[self.dir], &wanted), host.installed());
        let is_right = planned(self.locked, self.names, &after, held) == Transaction::default()
            && before.keys().all(|name| after.contains_key(name));
        assert_eq!(
            obstacle.is_none(),
            result.is_ok() && is_right,
            "{case}{wanted:?} on {before:?}: {obstacle:?}, and {result:?} left {after:?}"
        );
        obstacle.map_or(Ok(after), |obstacle| Err(format!("{obstacle:?}")))
    }
}

/// Locks with the program. An error is its output.
pub fn lock(site: &Site, tables: &str) -> Result<Vec<LockedPackage>, String> {
    let file = site.path("inventory.toml");
    let before = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, format!("{}\n{tables}", before.split("\n[[packages").next().unwrap())).unwrap();
    let out = site.bundle("c", &["lock", "--update", "packages"]);
    assert!(matches!(out.status.code(), Some(0 | 3)), "{}", text(&out));
    if out.status.success() {
        Ok(Lock::load(&site.path("bundle.lock.toml")).unwrap().packages)
    } else {
        Err(text(&out))
    }
}

/// Returns whether a host with other packages could install the bundle, if there is one.
fn compare(kind: PackageKind, seed: u64, site: &Site, key: &Key) -> Option<bool> {
    let (mut random, dir) = (Random::new(seed), tempfile::tempdir().unwrap());
    let (packages, names) = (distribution(&mut random), random.names(2));
    let [old, current, backports, node] = ["old", "current", "backports", "node"].map(|name| dir.path().join(name));
    build(kind, packages.iter(), OLD, &old);
    build(kind, packages.iter().filter(|package| package.is_current), CURRENT, &current);
    let layout = if kind == PackageKind::Deb { Layout::DEB[random.below(Layout::DEB.len())] } else { Layout::Rpm };
    let (mut sources, base) = (vec![current.as_path()], format!("/{seed}/current"));
    let mut tables = table(site, &base, publish(site, key, &base, &current, layout), &names);
    if kind == PackageKind::Deb {
        build(kind, packages.iter().filter(|package| package.has_backport), BACKPORT, &backports);
        let base = format!("/{seed}/backports");
        tables += &table(site, &base, publish(site, key, &base, &backports, Layout::Plain), &[]);
        sources.push(&backports);
    }
    let described: String = packages
        .iter()
        .map(|p| format!("{} {} {}: {:?}\n", p.name, p.is_current, p.has_backport, p.relations(kind, CURRENT)))
        .collect();
    let case = format!("seed {seed}, {layout:?}, {names:?} of\n{described}");

    let (older_base, mut systemd) = (Host::new(kind), install(&["systemd".to_owned()]));
    older_base.install(&[&old], &systemd).unwrap();
    let reference = older_base.copy();
    systemd.update = older_base.installed().into_keys().collect();
    reference.install(&[&current], &systemd).unwrap();
    let is_possible = reference.install(&sources, &install(&names)).is_ok();
    let locked = match lock(site, &tables) {
        Ok(locked) => locked,
        Err(refusal) => {
            return is_possible
                .then(|| panic!("{case}the package manager installs {:?}: {refusal}", reference.installed()));
        }
    };
    let published = |url: &str| std::fs::read(dir.path().join(file_of(url))).unwrap();
    let bundled =
        Bundled { locked: &locked, names: &names, index: repository_of(kind, &locked, published, &node), dir: &node };

    // What the package manager can install from the repositories, it installs from the bundle, also on an older base.
    let crowded = older_base.copy();
    let (ours, theirs) = (bundled.apply(&older_base, None, &case), reference.installed());
    if is_possible {
        let ours = ours.unwrap_or_else(|obstacle| {
            panic!("{case}{obstacle}; the lock has {:?}", locked.iter().map(|p| &p.url).collect::<Vec<_>>())
        });
        let is_other = |new: &&LockedPackage| {
            ours.contains_key(&new.name) && theirs.get(&new.name).is_some_and(|version| *version != new.version)
        };
        assert_eq!(locked.iter().find(is_other), None, "{case}the package manager installs {theirs:?}");
    }

    // On any other host, the plan says what the package manager then does.
    let _ = crowded.install(&[&old], &install(&random.names(4)));
    let has: Vec<String> = crowded.installed().into_keys().collect();
    let held = random.one_in(2).then(|| has[random.below(has.len())].as_str());
    held.into_iter().for_each(|name| crowded.hold(name));
    Some(bundled.apply(&crowded, held.filter(|_| kind == PackageKind::Deb), &case).is_ok())
}

/// The path of a package's URL below the directory of a seed.
fn file_of(url: &str) -> String {
    url.splitn(5, '/').last().unwrap().replace("/flat/", "/")
}

fn compare_all(kind: PackageKind, seeds: u64) {
    let (site, key) = (Site::new(), Key::new("Archive"));
    key.export(&site.path("keys.gpg"), false);
    site.ok("c", &["lock"]);
    let seeds = std::env::var("PROVISION_TEST_DISTRIBUTIONS").map_or(seeds, |count| count.parse().unwrap());
    let results: Vec<Option<bool>> = (0..seeds).map(|seed| compare(kind, seed, &site, &key)).collect();
    assert!(
        results.contains(&Some(true)) && results.contains(&Some(false)),
        "the seeds lack a kind of result: {results:?}"
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn apt_installs_what_is_locked_and_does_what_the_plan_says() {
    compare_all(PackageKind::Deb, 24);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn dnf_installs_what_is_locked_and_does_what_the_plan_says() {
    compare_all(PackageKind::Rpm, 8);
}

/// The indices of the sources of this machine, with security updates.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn apt_accepts_what_is_resolved_from_the_indices_of_debian() {
    let host = Host::new(PackageKind::Deb);
    let lists = host.shell(
        r#"own() { /usr/bin/apt-get -o Dir::State::lists=$PWD/var/lib/apt/lists -o Dir::Cache=$PWD/var/cache/apt "$@"; }
        own -qq update >&2 && own indextargets --format '$(FILENAME)' 'Created-By: Packages' 'Origin: Debian' 'Component: main' |
            xargs /usr/lib/apt/apt-helper cat-file >index && echo $PWD/index"#,
    );
    let mut catalog = PackageIndex::new(PackageKind::Deb, "amd64");
    read_index(
        "Debian",
        &mut BufReader::new(std::fs::File::open(lists.trim()).unwrap()),
        0,
        Preference::Automatic,
        &mut catalog,
    )
    .unwrap();
    assert!(catalog.places().len() > 50_000);
    let sha256 = Digest::of(b"");
    let index = |places: &[usize]| {
        let all: Vec<_> = places.iter().map(|place| (catalog.get(*place), catalog.get(*place).control())).collect();
        let local = all.iter().map(|(own, control)| LocalPackage {
            name: &own.name,
            version: &own.version,
            sha256: &sha256,
            size: 1,
            control,
        });
        local_index(PackageKind::Deb, Arch::Amd64, &local.collect::<Vec<_>>())
    };
    let requests = |names: &[String]| names.iter().map(|name| Request::parse(name)).collect::<Vec<_>>();
    let required = catalog.places().map(|place| catalog.get(place)).filter(|own| own.base).map(|own| own.name.clone());
    let base: Vec<String> = required.chain(["apt", "systemd"].map(str::to_owned)).collect();
    let of_base = index(&resolve(&catalog, &requests(&base), false).unwrap());
    assert_eq!(host.obstacle(&of_base, &install(&base)), None);
    std::fs::write(
        Path::new(lists.trim()).with_file_name("var/lib/dpkg/status"),
        of_base.replace("\nVersion:", "\nStatus: install ok installed\nVersion:"),
    )
    .unwrap();
    for names in [
        "conntrack socat ipvsadm nftables",
        "chrony",
        "systemd-timesyncd systemd-resolved",
        "open-iscsi nfs-common multipath-tools lvm2 cryptsetup",
        "linux-image-amd64",
        "sssd auditd apparmor rsyslog aide",
        "build-essential dkms",
        "postfix mailutils smartmontools",
    ] {
        let names: Vec<String> = names.split(' ').map(str::to_owned).collect();
        let chosen = resolve(&catalog, &requests(&names), true).unwrap_or_else(|error| panic!("{}", error.report()));
        assert_eq!(host.obstacle(&index(&chosen), &install(&names)), None, "{names:?}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn package_that_an_interrupted_run_has_unpacked_is_no_obstacle() {
    let (debs, host) = (Debs::new(), Host::new(PackageKind::Deb));
    debs.add("pt-a", "1", "", "");
    let dir = debs.dir.path().display();
    host.shell(&format!("dpkg --root=$PWD --log=/dev/null --unpack {dir}/pool/pt-a_1.deb"));
    let index = host.shell(&format!("cd {dir} && apt-ftparchive packages pool"));
    assert_eq!(host.obstacle(&index, &install(&["pt-a".into()])), None);
}
