//! Compares the packages of a bundle with the holds and the kernel of each host. Pure.

use std::collections::BTreeMap;

use super::programs::{MODULE_PACKAGES, listed, missing_modules};
use crate::bundle::os_packages::{compare, package_name};
use crate::bundle::{ArtifactKind, BundleManifest};
use crate::cluster::facts::finding::{Finding, Report};
use crate::cluster::facts::model::{Facts, HostFacts};
use crate::cluster::state::system::packages::{held, installed};
use crate::core::refusal;
use crate::inventory::{Check, Inventory, Node, PackageKind};

/// A package of the bundle.
struct Bundled<'a> {
    name: &'a str,
    version: &'a str,
}

impl Bundled<'_> {
    /// What `uname -r` prints, for a deb whose name has it after `deb`, or for the rpm with the name `rpm`.
    fn kernel_release(&self, deb: &str, rpm: &str, machine: &str) -> Option<String> {
        if self.name == rpm {
            return Some(format!("{}.{machine}", self.version.rsplit(':').next()?));
        }
        let release = self.name.strip_prefix(deb)?.trim_start_matches("unsigned-").trim_end_matches("-unsigned");
        release.starts_with(|c: char| c.is_ascii_digit()).then(|| release.to_owned())
    }
}

/// Reports updates that a hold prevents, modules and headers for another kernel than the running one, and releases that share packages.
#[must_use]
pub fn package_findings(inv: &Inventory, bundle: &BundleManifest, facts: &Facts) -> Vec<Finding> {
    let mut all = Vec::new();
    let mut releases: BTreeMap<PackageKind, FirstHosts> = BTreeMap::new();
    for node in inv.nodes().iter().filter(|_| !inv.packages.repository.is_empty()) {
        let Some((host, set)) = facts.hosts.get(&node.name).and_then(|host| Some((host, host.package_set(inv)?)))
        else {
            continue;
        };
        if set.os.is_none() && inv.packages.supplies(&set, node.pool.as_ref()) {
            releases.entry(set.kind).or_default().entry(host.major_release()).or_insert(node.name.clone());
        }

        let (kind, prefix) = (set.kind, package_name(&set, ""));
        let packages = bundle.artifacts.iter().filter(|a| a.kind == ArtifactKind::Package && a.arch == host.arch());
        let packages =
            packages.filter_map(|a| Some(Bundled { name: a.name.strip_prefix(&prefix)?, version: &a.version }));
        let packages: Vec<Bundled<'_>> = packages.collect();

        all.extend(holds(inv, node, host, kind, &packages));
        all.extend(other_headers(inv, node, host, kind, &packages));
        all.extend(other_kernel(inv, node, host, &packages).into_iter().flatten());
    }
    all.extend(releases.values().flat_map(|hosts| mixed_releases(inv, hosts)));
    all
}

/// By release, the first host that has it.
type FirstHosts = BTreeMap<String, String>;

fn mixed_releases(inv: &Inventory, hosts: &FirstHosts) -> Vec<Finding> {
    let mut report = Report::new(inv, Check::Packages);
    if let Some(host) = hosts.values().nth(1) {
        let releases = refusal::listed(hosts.keys().map(String::as_str));
        report.on(host).warning(
            format!("hosts with {releases} get the same packages"),
            "give each release its repositories with `os` in [[packages.repository]], then lock and build again",
        );
    }
    report.into_findings()
}

fn holds(inv: &Inventory, node: &Node, host: &HostFacts, kind: PackageKind, packages: &[Bundled<'_>]) -> Vec<Finding> {
    let (held, has) = (held(&host.packages), installed(kind, &host.packages));
    let is_older = |new: &&Bundled<'_>| has.get(new.name).is_some_and(|own| compare(kind, own, new.version).is_lt());
    let names: Vec<&str> =
        packages.iter().filter(|new| held.contains(new.name)).filter(is_older).map(|new| new.name).collect();

    let mut report = Report::new(inv, Check::Packages);
    if !names.is_empty() {
        report.on(&node.name).warning(
            format!("the host holds {}, so apply does not install the bundle's newer version", refusal::listed(names)),
            "to update a package, run `apt-mark unhold NAME` on the host",
        );
    }
    report.into_findings()
}

/// DKMS builds a driver for the headers that are installed. It never loads unless the host runs or gets their kernel.
fn other_headers(
    inv: &Inventory,
    node: &Node,
    host: &HostFacts,
    kind: PackageKind,
    packages: &[Bundled<'_>],
) -> Vec<Finding> {
    let has = installed(kind, &host.packages);
    let is_for_drivers = |name: &&str| ["linux-headers", "kernel-devel", "dkms"].iter().any(|part| name.contains(part));
    let adds_driver = listed(inv, node, host).into_iter().filter(is_for_drivers).any(|name| !has.contains_key(name));

    let of_host: Vec<Bundled<'_>> = has.iter().map(|(name, version)| Bundled { name, version }).collect();
    let releases = |deb: &'static str, rpm: &'static str| {
        packages.iter().chain(&of_host).filter_map(move |own| own.kernel_release(deb, rpm, &host.machine))
    };
    let kernels: Vec<String> = releases("linux-image-", "kernel-core").chain([host.kernel.clone()]).collect();
    let fits = releases("linux-headers-", "kernel-devel").any(|release| kernels.contains(&release));
    let bundled = packages.iter().find_map(|own| own.kernel_release("linux-headers-", "kernel-devel", &host.machine));

    let mut report = Report::new(inv, Check::Packages);
    if let Some(release) = bundled.filter(|_| adds_driver && !fits) {
        let kernel = &host.kernel;
        let remedies = match kind {
            PackageKind::Deb => [format!("linux-headers-{kernel}"), format!("linux-image-{release}")],
            PackageKind::Rpm => [
                format!("kernel-devel={}", kernel.trim_end_matches(&format!(".{}", host.machine))),
                "kernel".to_owned(),
            ],
        };
        report.on(&node.name).error(
            format!("the host runs Linux {kernel}, and the bundle has only the headers of {release}, so no driver would load"),
            format!("list \"{}\" in [packages], or \"{}\" to get the new kernel; then lock and build again", remedies[0], remedies[1]),
        );
    }
    report.into_findings()
}

/// The kernel's release is the end of the name of a deb, and begins with the version of an rpm.
fn other_kernel(inv: &Inventory, node: &Node, host: &HostFacts, packages: &[Bundled<'_>]) -> Option<Vec<Finding>> {
    let has_modules = |name: &str| MODULE_PACKAGES.iter().any(|start| name.starts_with(start));
    let name = listed(inv, node, host).into_iter().find(|name| has_modules(name))?;
    // Without modprobe, every module seems to be missing.
    let has_loader = !host.missing_commands.iter().any(|command| command == "modprobe");
    let (module, severity) = missing_modules(host).filter(|_| has_loader).max_by_key(|(_, severity)| *severity)?;
    let (kernel, mut of_kernels) = (&host.kernel, packages.iter().filter(|own| has_modules(own.name)));
    let fits = |own: &Bundled<'_>| {
        let version = own.version.rsplit(':').next().unwrap_or_default();
        own.name.ends_with(kernel.as_str()) || kernel.starts_with(&format!("{version}."))
    };
    let bundled = packages.iter().find(|own| own.name == name).filter(|_| !of_kernels.any(fits))?;
    let fitting = match host.package_kind()? {
        PackageKind::Deb => format!("the package of Linux {kernel}"),
        PackageKind::Rpm => format!("\"{name}={}\"", kernel.trim_end_matches(&format!(".{}", host.machine))),
    };

    let version = bundled.version;
    let mut report = Report::new(inv, Check::Modules);
    report.on(&node.name).add(
        severity,
        format!("Linux {kernel} lacks the module {module}, and {name} {version} of the bundle is for another kernel"),
        format!("list {fitting} in [packages], then lock and build again; or boot the host with the bundle's kernel"),
    );
    Some(report.into_findings())
}
