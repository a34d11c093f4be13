//! The real apt or dnf of this machine, with the packages of a host in a directory.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use provision::bundle::os_packages::{LocalPackage, LockedPackage, index_path, local_index, local_release, pool_path};
use provision::cluster::state::system::transaction::{Metadata, Obstacle, Transaction};
use provision::core::Digest;
use provision::host::script;
use provision::inventory::{Arch, PackageKind};

use super::repository::tool;

/// Versions by name.
pub type Installed = BTreeMap<String, String>;

pub struct Host {
    kind: PackageKind,
    dir: tempfile::TempDir,
}

impl Host {
    /// A host without packages. `bin` has its package manager, for the scripts of the program too.
    pub fn new(kind: PackageKind) -> Self {
        let host = Self { kind, dir: tempfile::tempdir().unwrap() };
        host.shell(
            r#"mkdir -p bin etc/apt/apt.conf.d etc/apt/preferences.d etc/dnf var/cache/apt/archives/partial var/lib/apt/lists/partial \
                var/lib/dpkg/info var/lib/dpkg/updates var/log/apt && : >var/lib/dpkg/status && echo '[main]' >etc/dnf/dnf.conf
            printf '%s;\n' 'Dir "ROOT/"' 'Dir::State::status "ROOT/var/lib/dpkg/status"' 'APT::Sandbox::User "root"' \
                'DPkg::Options { "--root=ROOT"; "--force-unsafe-io"; "--log=/dev/null"; }' 'DPkg::Use-Pty "0"' >apt.conf
            printf '#!/bin/sh\nAPT_CONFIG=$(dirname "$0")/../apt.conf exec /usr/bin/apt-get "$@"\n' >bin/apt-get
            printf '#!/bin/sh\nexec /usr/bin/dnf --installroot=$(cd "$(dirname "$0")/.." && pwd) --releasever=1 --nogpgcheck --noplugins "$@"\n' >bin/dnf
            chmod +x bin/*; sed -i "s|ROOT|$PWD|g" apt.conf"#,
        );
        host
    }

    pub fn copy(&self) -> Self {
        let other = Self::new(self.kind);
        tool(
            "coreutils",
            Command::new("cp")
                .arg("-a")
                .args(["var", "etc"].map(|dir| self.dir.path().join(dir)))
                .arg(other.dir.path()),
        );
        other.shell(&format!("[ ! -d {0}/root ] || cp -a {0}/root .", self.dir.path().display()));
        other
    }

    fn run(&self, text: &str) -> Output {
        let path = format!("{}/bin:/usr/sbin:/usr/bin", self.dir.path().display());
        Command::new("sh")
            .args(["-c", text])
            .env("PATH", path)
            .env("LC_ALL", "C")
            .current_dir(self.dir.path())
            .output()
            .unwrap()
    }

    pub fn shell(&self, text: &str) -> String {
        let out = self.run(text);
        assert!(out.status.success(), "{text}: {}", crate::support::site::text(&out));
        String::from_utf8(out.stdout).unwrap()
    }

    pub fn installed(&self) -> Installed {
        let listed = self.shell(match self.kind {
            PackageKind::Deb => "dpkg-query --admindir=var/lib/dpkg -W -f '${db:Status-Status} ${Package} ${Version}\\n' | sed -n 's/^installed //p'",
            PackageKind::Rpm => "rpm --root $PWD -qa --qf '%{NAME} %{VERSION}-%{RELEASE}\\n'",
        });
        listed
            .lines()
            .filter_map(|line| line.split_once(' '))
            .map(|(name, version)| (name.into(), version.into()))
            .collect()
    }

    /// Excludes an installed package from updates.
    pub fn hold(&self, name: &str) {
        self.shell(&match self.kind {
            PackageKind::Deb => format!("echo {name} hold | dpkg --root=$PWD --log=/dev/null --set-selections"),
            PackageKind::Rpm => format!("echo excludepkgs={name} >>etc/dnf/dnf.conf"),
        });
    }

    /// Installs and updates from the repositories in these directories, with the options of the program. An error has
    /// the output.
    pub fn install(&self, repositories: &[&Path], wanted: &Transaction) -> Result<(), String> {
        let [install, update] = [&wanted.install, &wanted.update].map(|names| Vec::from_iter(names.clone()).join(" "));
        let each = |line: &dyn Fn(usize, std::path::Display<'_>) -> String| {
            repositories.iter().enumerate().map(|(at, dir)| line(at, dir.display())).collect::<String>()
        };
        let out = self.run(&match self.kind {
            PackageKind::Deb => format!(
                "echo '{}' >etc/apt/sources.list && apt-get -qq update && apt-get -q install -y --no-install-recommends --no-remove {install} {update}",
                each(&|_, dir| format!("deb [trusted=yes] file:{dir} ./\n"))
            ),
            PackageKind::Rpm => format!(
                "own() {{ [ $# = 1 ] || dnf -y --best --setopt=install_weak_deps=False --setopt=cachedir=$PWD/cache$$ {} \"$@\"; }}
                 own install {install} && own upgrade {update}",
                each(&|at, dir| format!(" --repofrompath=r{at},file://{dir}"))
            ),
        });
        if out.status.success() { Ok(()) } else { Err(crate::support::site::text(&out)) }
    }

    /// The verdict of a plan, from the real probe.
    pub fn obstacle(&self, index: &str, wanted: &Transaction) -> Option<Obstacle> {
        let probes = [wanted.probe(&Metadata::new(self.kind, Arch::Amd64, index.as_bytes()).unwrap())];
        let text = script::render(&probes).replace(" PATH=", &format!(" PATH={}/bin:", self.dir.path().display()));
        let mut shell = Command::new("sh").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        shell.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
        let answers =
            script::parse(&probes, &String::from_utf8(shell.wait_with_output().unwrap().stdout).unwrap()).unwrap();
        wanted.obstacle(&answers[0]).unwrap_or_else(|error| panic!("{}", error.report()))
    }
}

/// Writes the repository that a node gets for these packages, whose files are below `published`. Returns its index.
pub fn repository_of(
    kind: PackageKind,
    locked: &[LockedPackage],
    published: impl Fn(&str) -> Vec<u8>,
    dir: &Path,
) -> String {
    let write = |path: &str, bytes: &[u8]| {
        std::fs::create_dir_all(dir.join(path).parent().unwrap()).unwrap();
        std::fs::write(dir.join(path), bytes).unwrap();
    };
    let mut local = Vec::new();
    for LockedPackage { name, version, sha256, size, control, url, .. } in locked {
        write(&pool_path(kind, name, version, Arch::Amd64), &published(url));
        local.push(LocalPackage { name, version, sha256, size: *size, control });
    }
    let index = local_index(kind, Arch::Amd64, &local);
    let (path, release) = local_release(kind, Arch::Amd64, &Digest::of(index.as_bytes()), index.len() as u64);
    write(index_path(kind), index.as_bytes());
    write(path, release.as_bytes());
    index
}
