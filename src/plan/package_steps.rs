//! The steps that install packages of the operating system: the local repository, its source entry, the installation.
//! Pure.

use super::desired::{HostSteps, When};
use super::input::Input;
use crate::action;
use crate::action::{Action, LocalFile};
use crate::bundle::ArtifactKind;
use crate::bundle::os_packages::{index_name, index_path, local_release, local_source, pool_path, repository_dir};
use crate::cluster::facts::{HostFacts, lacking_packages};
use crate::core::PhaseId;
use crate::core::error::{Error, Result};
use crate::inventory::{Arch, Inventory, Node, PackageKind};

/// The steps of one host. None when the inventory lists no packages.
///
/// Errors (`Invalid`): the host's distribution is not supported, or the inventory lists no packages of its type.
pub(super) fn packages(input: &Input<'_>, node: &Node, arch: Arch, steps: &mut HostSteps<'_>) -> Result<()> {
    let wanted = &input.inv.packages;
    if [PackageKind::Deb, PackageKind::Rpm].iter().all(|k| wanted.of_pool(*k, node.pool.as_ref()).is_empty()) {
        return Ok(());
    }
    let os = input.facts.hosts.get(&node.name).map(|f| f.os_id.as_str()).unwrap_or_default();
    let kind = PackageKind::of_os(os).ok_or_else(|| {
        Error::invalid(format!("[packages] lists packages, but provision cannot install packages on the system `{os}`"))
            .on(&node.name)
            .hint("remove [packages] and install the packages yourself")
    })?;
    if wanted.names(kind).is_empty() {
        return Err(Error::invalid(format!(
            "the system `{os}` needs {0} packages, and [packages] lists no {0} packages",
            kind.as_str()
        ))
        .on(&node.name)
        .hint(format!(
            "add a repository with type = \"{}\" to [packages], then lock and build the bundle again",
            kind.as_str()
        )));
    }
    let names = wanted.of_pool(kind, node.pool.as_ref());
    if names.is_empty() {
        return Ok(());
    }
    let dir = repository_dir(kind);
    let index = input.parts.get(ArtifactKind::Package, index_name(kind), arch)?;
    let all = input.parts.packages(kind, arch);
    let id = |what: &str| format!("{}/{}/{what}", PhaseId::Packages.as_str(), node.name);
    let blobs = std::iter::once((index, "index")).chain(all.iter().map(|a| (*a, "install")));
    for (artifact, consumer) in blobs {
        let (digest, size) = (artifact.digest.clone(), artifact.size);
        steps.add(
            PhaseId::Distribute,
            digest.short(),
            Action::PutBlob(action::PutBlob { digest: digest.clone(), size, artifact: artifact.name.clone() }),
            format!("the node lacks {} {}", artifact.name, artifact.version),
        );
        steps.when(When::OnlyWith(vec![id(consumer)]));
    }
    let (source, content) = local_source(kind);
    let source = Action::WriteFile(action::WriteFile { path: source.into(), content, mode: 0o644 });
    let path = format!("{dir}/{}", index_path(kind));
    let index_file = Action::InstallBlob(action::InstallBlob { digest: index.digest.clone(), path, mode: 0o644 });
    let (path, content) = local_release(kind, arch, &index.digest, index.size);
    let release = Action::WriteFile(action::WriteFile { path: format!("{dir}/{path}"), content, mode: 0o644 });
    steps.add(PhaseId::Packages, "index", index_file, "index of the local repository");
    steps.add(PhaseId::Packages, "release", release, "pins the digest of that index");
    steps.add(PhaseId::Packages, "source", source, "the package manager must use the local repository");
    let set = all
        .iter()
        .filter_map(|a| {
            let (_, name) = a.name.split_once('/')?;
            Some(LocalFile {
                name: name.to_owned(),
                version: a.version.clone(),
                digest: a.digest.clone(),
                path: pool_path(kind, name, &a.version, arch),
            })
        })
        .collect();
    let names = names.into_iter().map(str::to_owned).collect();
    steps.add(
        PhaseId::Packages,
        "install",
        Action::InstallPackages(action::InstallPackages { manager: kind, names, set }),
        "packages of the inventory are missing, or older than in the bundle",
    );
    Ok(())
}

/// Starts the units that components need, where the host has their packages. Preflight reports the other hosts.
pub(super) fn component_units(inv: &Inventory, node: &Node, facts: &HostFacts, steps: &mut HostSteps<'_>) {
    let mut started = std::collections::BTreeSet::new();
    let entries = inv.platform.entries().filter(|_| node.role.runs_workloads());
    for entry in entries.filter(|entry| lacking_packages(inv, node, facts, entry).is_empty()) {
        for name in entry.hosts.units.iter().filter(|name| started.insert(*name)) {
            let unit =
                action::Unit { name: name.clone(), enabled: true, active: Some(true), started_after: Vec::new() };
            steps.add(
                PhaseId::Packages,
                &format!("unit-{name}"),
                Action::Unit(unit),
                format!("{} needs it", entry.name),
            );
        }
    }
}
