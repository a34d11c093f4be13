//! Keeps the versions of the previous lock when the defaults of provision change, so that locking an unchanged
//! inventory again restarts nothing in a running cluster. Pure.

use super::default_versions::{ETCD_IMAGE, has_security_fixes, missing_fix, versions};
use super::file::{Lock, LockedFile};
use super::requirements::{FileWant, STATIC_CONTAINERD, wanted};
use crate::bundle::documents::diff::tagged;
use crate::core::error::Result;
use crate::core::kubernetes::floor_before;
use crate::core::version::Release;
use crate::inventory::{EtcdMode, Inventory};

/// The previous lock.
#[derive(Clone, Copy)]
pub(in crate::bundle) struct Previous<'a> {
    pub(in crate::bundle) lock: Option<&'a Lock>,
    /// The names of the files that get their current default.
    pub(in crate::bundle) updated: &'a [String],
}

impl<'a> Previous<'a> {
    /// The locked file, when it is to be kept: the version of Kubernetes is the same, and it is not updated.
    fn kept(self, inv: &Inventory, name: &str) -> Option<&'a LockedFile> {
        let same = self.lock.filter(|lock| lock.kubernetes == inv.cluster.version.trim_start_matches('v'))?;
        file(same, name).filter(|_| !self.updated.iter().any(|updated| updated == name))
    }

    /// The inventory with the versions to lock, where it names none and they are not the defaults.
    pub(in crate::bundle) fn settle(self, inv: &Inventory) -> Result<Inventory> {
        let defaults = versions(inv.cluster.version.parsed()?.minor)?;
        let earlier =
            |name: &str| self.kept(inv, name).map(|f| f.version.clone()).filter(|v| defaults.earlier(name).contains(v));
        let mut settled = inv.clone();
        let runtime = &mut settled.runtime;
        for (name, version) in [
            ("containerd", &mut runtime.containerd_version),
            ("runc", &mut runtime.runc_version),
            ("cni-plugins", &mut runtime.cni_plugins_version),
            ("crictl", &mut runtime.crictl_version),
            ("helm", &mut settled.tools.helm_version),
        ] {
            *version = version.take().or_else(|| earlier(name));
        }
        let Some(old) = self.lock else { return Ok(settled) };
        let running = etcd_server(inv, old);
        // The release from which etcd supports the upgrade to the default, when the running one is older.
        let floor = floor_before(defaults.etcd.parse()?)
            .filter(|floor| running.is_some_and(|r| r < *floor && line(r) == line(*floor)));
        let floor = floor.map(|floor| floor.to_string()).filter(|floor| defaults.earlier("etcd").contains(floor));
        let etcd = &mut settled.etcd;
        if etcd.mode == EtcdMode::Stacked {
            let tag = etcd_image(inv, old).and_then(tagged).map(|(_, tag)| tag.to_owned());
            let tag = tag.filter(|tag| self.kept(inv, "etcd").is_some() && defaults.earlier(ETCD_IMAGE).contains(tag));
            etcd.image_tag = etcd.image_tag.take().or(tag).or(floor.map(|floor| format!("{floor}-0")));
            // Tools of another minor version than the server do not read its snapshots.
            let server = etcd.image_tag.as_deref().and_then(|tag| tag.parse().ok()).or(running);
            let fits = |tools: &String| tools.parse().ok().map(line) == server.map(line);
            etcd.version = etcd.version.take().or(earlier("etcd").filter(fits));
        } else {
            etcd.version = etcd.version.take().or(earlier("etcd")).or(floor);
        }
        Ok(settled)
    }

    /// Keeps the kind of containerd's archive, static or dynamic, while its version stays.
    pub(in crate::bundle) fn settle_files(self, inv: &Inventory, files: &mut [FileWant]) {
        for want in files {
            let Some(old) = self.kept(inv, &want.name).filter(|old| old.version == want.version) else { continue };
            if let Some(url) = want.preferred.take().filter(|_| old.url.contains(STATIC_CONTAINERD)) {
                (want.checksum_url, want.url) = (format!("{url}.sha256sum"), url);
            }
        }
    }
}

fn file<'l>(lock: &'l Lock, name: &str) -> Option<&'l LockedFile> {
    lock.files.iter().find(|file| file.name == name)
}

/// The major and minor version.
fn line(release: Release) -> (u32, u32) {
    (release.major(), release.minor())
}

/// The name of the image of the cluster's etcd in a lock.
pub(in crate::bundle) fn etcd_image<'l>(inv: &Inventory, lock: &'l Lock) -> Option<&'l str> {
    let of_addons = lock.charts.iter().flat_map(|c| &c.images).chain(lock.manifests.iter().flat_map(|m| &m.images));
    let others: Vec<String> = of_addons.cloned().chain(inv.images.all()).collect();
    let own = lock.images.iter().map(|image| &image.name).filter(|name| is_etcd_image(inv, name));
    own.min_by_key(|name| others.contains(name)).map(String::as_str)
}

/// Whether this is a tag of etcd in kubeadm's repository.
pub(in crate::bundle) fn is_etcd_image(inv: &Inventory, name: &str) -> bool {
    let repository = &inv.kubeadm.repository();
    name.strip_prefix(repository.as_str()).is_some_and(|rest| rest.starts_with("/etcd:"))
}

/// The release of etcd that a cluster runs with this lock; `None` for an etcd of the site.
fn etcd_server(inv: &Inventory, lock: &Lock) -> Option<Release> {
    match inv.etcd.mode {
        EtcdMode::Stacked => tagged(etcd_image(inv, lock)?)?.1.parse().ok(),
        EtcdMode::External => file(lock, "etcd").filter(|_| !inv.etcd.hosts.is_empty())?.version.parse().ok(),
    }
}

/// The glibc that this archive of containerd needs, when current distributions may have an older one. Upstream builds
/// the dynamic archive on Ubuntu 22.04 from 2.1 on, and before on 20.04 (.github/workflows/release.yml there).
#[must_use]
pub fn containerd_glibc(version: &str, url: &str) -> Option<(u32, u32)> {
    let new = version.parse().is_ok_and(|release| line(release) >= (2, 1));
    (new && !url.contains(STATIC_CONTAINERD)).then_some((2, 34))
}

/// Warnings about the versions in a new lock, each with its remedy.
pub fn version_warnings(inv: &Inventory, lock: &Lock) -> Result<Vec<String>> {
    let (mut all, lock) = (unfixed_versions(inv), &lock.at(&lock.kubernetes));
    for want in wanted(inv)?.files.iter().filter(|want| inv.cluster.arch.first() == Some(&want.arch)) {
        let (name, default) = (want.name.as_str(), &want.version);
        let Some(locked) = file(lock, name) else { continue };
        if locked.version != *default && want.earlier.contains(&locked.version) {
            let fixes =
                if has_security_fixes(name, default, &locked.version) { ", which has security fixes" } else { "" };
            all.push(format!(
                "{name} is {}, for the cluster of the previous lock, and the default is {default}{fixes}: once that cluster runs this \
                 bundle, `provision bundle lock --update {name}` changes it",
                locked.version
            ));
        }
        if let Some((major, minor)) = containerd_glibc(&locked.version, &locked.url).filter(|_| name == "containerd") {
            all.push(format!(
                "the archive of containerd needs glibc {major}.{minor}, which RHEL 8, Ubuntu 20.04 and Debian 11 lack: for such \
                 hosts, run `provision bundle lock --update containerd` with a source that has {STATIC_CONTAINERD}*"
            ));
        }
    }
    let Some(server) = etcd_server(inv, lock) else { return Ok(all) };
    all.extend(unfixed_etcd_image(inv, lock, server)?);
    let next = inv.cluster.version.parsed()?.minor.saturating_add(1);
    let floor = floor_before(versions(next)?.etcd.parse()?);
    // An adoption must keep the release that runs, which `provision adopt` pins.
    let is_pinned = !inv.adopt.is_empty() && (inv.etcd.version.is_some() || inv.etcd.image_tag.is_some());
    if let Some(floor) = floor.filter(|floor| !is_pinned && line(server) == line(*floor) && server < *floor) {
        all.push(format!(
            "etcd {server} cannot be upgraded directly to the etcd of Kubernetes 1.{next}, which needs {floor}: `provision bundle \
             lock --update etcd` locks that release, when [etcd] names no other and the source has it"
        ));
    }
    let tools = file(lock, "etcd").and_then(|tools| tools.version.parse().ok());
    if let Some(tools) = tools.filter(|tools| line(*tools) < line(server)) {
        all.push(format!(
            "etcdctl and etcdutl {tools} are older than the etcd {server} whose snapshots they read: set version = \"{server}\" in [etcd]"
        ));
    }
    Ok(all)
}

/// A warning for each version that the inventory names and that lacks known security fixes.
#[must_use]
pub fn unfixed_versions(inv: &Inventory) -> Vec<String> {
    let Ok(defaults) = inv.cluster.version.parsed().and_then(|version| versions(version.minor)) else {
        return Vec::new();
    };
    // Beside a stacked etcd, and beside an etcd of the site, `etcd.version` is only that of the tools.
    let etcd = match inv.etcd.mode {
        EtcdMode::Stacked => ("etcd.image_tag", inv.etcd.image_tag.as_ref()),
        EtcdMode::External => ("etcd.version", inv.etcd.version.as_ref().filter(|_| !inv.etcd.hosts.is_empty())),
    };

    let named = [
        ("containerd", &defaults.containerd, ("runtime.containerd_version", inv.runtime.containerd_version.as_ref())),
        ("runc", &defaults.runc, ("runtime.runc_version", inv.runtime.runc_version.as_ref())),
        ("etcd", &defaults.etcd, etcd),
    ];
    let warnings = named.into_iter().filter_map(|(name, default, (key, version))| {
        let version: Release = version?.parse().ok()?;
        let fix = missing_fix(name, default, version)?;
        Some(format!("{name} {version} lacks the security fixes of {fix}: change or remove `{key}` in the inventory"))
    });
    warnings.collect()
}

/// The warning for an image of etcd that lacks security fixes of the default, when the version of its tools does not
/// show that.
fn unfixed_etcd_image(inv: &Inventory, lock: &Lock, server: Release) -> Result<Option<String>> {
    let defaults = versions(inv.cluster.version.parsed()?.minor)?;
    let Some(tag) = defaults.etcd_image.as_ref().filter(|_| inv.etcd.image_tag.is_none()) else { return Ok(None) };

    let is_unfixed = has_security_fixes("etcd", tag, &server.to_string());
    let tools_show_it =
        file(lock, "etcd").is_some_and(|tools| has_security_fixes("etcd", &defaults.etcd, &tools.version));

    Ok((is_unfixed && !tools_show_it).then(|| {
        format!(
            "the image of etcd {server} lacks the security fixes of etcd:{tag}: `provision bundle lock --update etcd` locks \
             that image, when the registry has it"
        )
    }))
}
