//! Determines the files and images that an inventory needs. Pure.

use std::collections::BTreeSet;

use super::default_versions::{Versions, versions};
use crate::bundle::ArtifactKind;
use crate::bundle::build::program::PROGRAM;
use crate::core::error::Result;
use crate::core::image::{ImageName, full_name};
use crate::core::version::Release;
use crate::inventory::{Arch, EndpointMode, EtcdMode, Inventory, RegistryMode};

/// A file to lock and download.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileWant {
    /// Binary or archive.
    pub kind: ArtifactKind,
    /// Its name, like `kubeadm` or `containerd`.
    pub name: String,
    /// Its version without a leading `v`.
    pub version: String,
    /// Its architecture.
    pub arch: Arch,
    /// The URL of the file.
    pub url: String,
    /// The URL of its checksum file.
    pub checksum_url: String,
    /// The URL of a better file, which is locked when the source has it: the static archive of containerd.
    pub preferred: Option<String>,
    /// The other versions that a bundle may have. Empty when the inventory names the version.
    pub earlier: &'static [String],
}

/// All files and images that an inventory needs, except the images that the locked kubeadm lists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    /// The files for all architectures.
    pub files: Vec<FileWant>,
    /// The full names of the images.
    pub images: Vec<String>,
}

/// The default helm version for installing charts. Upstream supports it with Kubernetes 1.34 to 1.37.
const HELM: &str = "4.3.3";

/// The start of the name of containerd's static archive. It needs no glibc, and upstream publishes it from 1.7 on.
pub(in crate::bundle) const STATIC_CONTAINERD: &str = "containerd-static-";

/// Determines what the inventory needs.
pub fn wanted(inv: &Inventory) -> Result<Wanted> {
    let version = inv.cluster.version.parsed()?;
    let defaults = versions(version.minor)?;
    let pick = |own: &Option<String>, default: &str| own.clone().unwrap_or_else(|| default.to_owned());
    let (s, r) = (&inv.sources, &inv.runtime);
    let has_own_schedule = inv.backup.schedule.is_some() && !inv.protection.has_default_schedule;
    let mut files = Vec::new();
    for arch in &inv.cluster.arch {
        let a = arch.as_str();
        let mut add = |kind, name: &str, version: String, url: String, checksum_url: Option<String>| {
            // An empty version in the inventory disables a component.
            if !version.is_empty() {
                let checksum_url = checksum_url.unwrap_or_else(|| format!("{url}.sha256"));
                let preferred = (name == "containerd")
                    .then(|| format!("{}/v{version}/{STATIC_CONTAINERD}{version}-linux-{a}.tar.gz", s.containerd));
                let earlier = if names_version(inv, name) { &[] } else { defaults.earlier(name) };
                files.push(FileWant {
                    kind,
                    name: name.into(),
                    version,
                    arch: *arch,
                    url,
                    checksum_url,
                    preferred,
                    earlier,
                });
            }
        };
        for name in ["kubeadm", "kubelet", "kubectl"] {
            let url = format!("{}/v{version}/bin/linux/{a}/{name}", s.kubernetes);
            add(ArtifactKind::Binary, name, version.to_string(), url, None);
        }
        let v = pick(&r.runc_version, &defaults.runc);
        let sums = format!("{}/v{v}/runc.sha256sum", s.runc);
        add(ArtifactKind::Binary, "runc", v.clone(), format!("{}/v{v}/runc.{a}", s.runc), Some(sums));
        let v = pick(&r.containerd_version, &defaults.containerd);
        let url = format!("{}/v{v}/containerd-{v}-linux-{a}.tar.gz", s.containerd);
        add(ArtifactKind::Archive, "containerd", v, url.clone(), Some(format!("{url}.sha256sum")));
        let v = pick(&r.cni_plugins_version, &defaults.cni_plugins);
        let url = format!("{}/v{v}/cni-plugins-linux-{a}-v{v}.tgz", s.cni_plugins);
        add(ArtifactKind::Archive, "cni-plugins", v, url, None);
        let v = pick(&r.crictl_version, &defaults.crictl);
        add(
            ArtifactKind::Archive,
            "crictl",
            v.clone(),
            format!("{}/v{v}/crictl-v{v}-linux-{a}.tar.gz", s.crictl),
            None,
        );
        let v = pick(&inv.etcd.version, etcd_tools(inv, defaults));
        let sums = format!("{}/v{v}/SHA256SUMS", s.etcd);
        add(
            ArtifactKind::Archive,
            "etcd",
            v.clone(),
            format!("{}/v{v}/etcd-v{v}-linux-{a}.tar.gz", s.etcd),
            Some(sums),
        );
        if inv.registry.mode == RegistryMode::Builtin || has_own_schedule {
            // The source is a published release of this program, or the running program itself.
            let v = env!("CARGO_PKG_VERSION");
            let url = s.provision.as_ref().map_or_else(
                || format!("{PROGRAM}provision-linux-{a}"),
                |base| format!("{base}/v{v}/provision-linux-{a}"),
            );
            add(ArtifactKind::Binary, "provision", v.to_owned(), url, None);
        }
        let of_site = inv.files.iter().filter_map(|file| file.artifact().zip(file.url.as_ref()));
        for (name, url) in of_site.collect::<BTreeSet<_>>() {
            add(ArtifactKind::File, &name, "0".into(), url.replace("{arch}", a), None);
        }
        if !inv.charts.is_empty() {
            let v = pick(&inv.tools.helm_version, HELM);
            let url = format!("{}/helm-v{v}-linux-{a}.tar.gz", s.helm);
            add(ArtifactKind::Archive, "helm", v, url.clone(), Some(format!("{url}.sha256sum")));
        }
    }
    let listed = inv.images.all().chain(inv.kubeadm.patch_images());
    let images: BTreeSet<String> = own_images(inv).into_iter().chain(listed).collect();
    Ok(Wanted { files, images: images.into_iter().collect() })
}

const KEEPALIVED: &str = "docker.io/osixia/keepalived:2.3.4";

/// The image that existing locks and bundles may have in place of the default `image`.
pub(in crate::bundle) fn former_default(inv: &Inventory, image: &str) -> Option<&'static str> {
    (image == KEEPALIVED && inv.endpoint.keepalived_image.is_none()).then_some("docker.io/osixia/keepalived:2.0.20")
}

/// Whether the inventory names the version of a file that has a default in `bundles/versions.toml`.
fn names_version(inv: &Inventory, name: &str) -> bool {
    match name {
        "containerd" => inv.runtime.containerd_version.is_some(),
        "runc" => inv.runtime.runc_version.is_some(),
        "cni-plugins" => inv.runtime.cni_plugins_version.is_some(),
        "crictl" => inv.runtime.crictl_version.is_some(),
        "helm" => inv.tools.helm_version.is_some(),
        _ => inv.etcd.version.is_some(),
    }
}

/// The default release of etcd's archive. Its tools follow an image of the previous minor version.
fn etcd_tools<'v>(inv: &Inventory, defaults: &'v Versions) -> &'v str {
    let minor = |text: &str| text.parse::<Release>().ok().map(Release::minor);
    let image = inv.etcd.image_tag.as_deref().filter(|_| inv.etcd.mode == EtcdMode::Stacked).and_then(minor);
    let mut known = std::iter::once(&defaults.etcd).chain(defaults.earlier("etcd"));
    known.find(|tools| minor(tools) == image).unwrap_or(&defaults.etcd)
}

/// The images of the API endpoint and of the tests of the cluster.
#[must_use]
pub fn own_images(inv: &Inventory) -> Vec<String> {
    let mut images = vec![inv.verify.image.clone()];
    let endpoint = |default: &str| inv.endpoint.image.clone().unwrap_or_else(|| default.to_owned());
    match inv.endpoint.mode {
        EndpointMode::Haproxy | EndpointMode::Local => images.push(endpoint("docker.io/library/haproxy:3.2")),
        EndpointMode::KeepalivedHaproxy => {
            images.push(endpoint("docker.io/library/haproxy:3.2"));
            images.push(inv.endpoint.keepalived_image.clone().unwrap_or_else(|| KEEPALIVED.into()));
        }
        EndpointMode::KubeVip => images.push(endpoint("ghcr.io/kube-vip/kube-vip:v1.0.3")),
        EndpointMode::FirstNode | EndpointMode::External => {}
    }
    // A node ignores the tag of an image that also has a digest, and `full_name` removes it.
    for image in images.iter_mut().filter(|i| i.contains('@')) {
        *image = full_name(image).unwrap_or_else(|| image.clone());
    }
    images.sort();
    images.dedup();
    images
}

/// The images of the control plane: those that kubeadm lists, with the tags of the inventory, without skipped
/// components.
///
/// For etcd, a newer image in `bundles/versions.toml` replaces the listed one. For pause, both tags are included when
/// they differ: containerd runs that of the inventory, and the health check of `kubeadm upgrade` runs kubeadm's own,
/// which no key of its configuration changes (`GetPauseImage` in cmd/kubeadm/app/images/images.go of
/// kubernetes/kubernetes).
pub(in crate::bundle) fn control_plane_images(inv: &Inventory, listed: &[String]) -> Result<Vec<String>> {
    let version = inv.cluster.version.parsed()?;
    let oldest_etcd = versions(version.minor)?.etcd_image.as_deref();
    let skipped = |phase: &str| inv.kubeadm.skip_phases.iter().any(|p| p == phase || p == "addon");
    let mut images = Vec::new();
    for image in listed {
        let parts @ ImageName { name: repository, tag: Some(tag), .. } = ImageName::of(image) else { continue };
        let name = parts.base_name();
        let (keep, own) = match name {
            "etcd" => {
                let newer = oldest_etcd.filter(|ours| is_older(tag, ours));
                (inv.etcd.mode == EtcdMode::Stacked, inv.etcd.image_tag.as_deref().or(newer))
            }
            "coredns" => (!skipped("addon/coredns"), inv.kubeadm.coredns_tag.as_deref()),
            "kube-proxy" => (!skipped("addon/kube-proxy"), None),
            "pause" => (true, inv.kubeadm.pause_tag.as_deref()),
            _ => (true, None),
        };
        if keep {
            images.push(format!("{repository}:{}", own.unwrap_or(tag)));
        }
        if name == "pause" && own.is_some_and(|own| own != tag) {
            images.push(image.clone());
        }
    }
    Ok(images)
}

/// Whether `tag` is of an older release than `than`; `false` when one of them is not a release.
fn is_older(tag: &str, than: &str) -> bool {
    let release = |text: &str| text.parse::<Release>().ok();
    release(tag).zip(release(than)).is_some_and(|(tag, than)| tag < than)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::kubernetes::floor_before;

    fn images(more: &str) -> Vec<String> {
        let text = format!("{}{more}", crate::inventory::SAMPLE);
        let inv = crate::inventory::parse(&text).unwrap_or_else(|d| panic!("{d:?}")).inventory;
        let listed = ["kube-apiserver:v1.36.3", "etcd:3.6.8-0", "pause:3.10.2"].map(|i| format!("registry.k8s.io/{i}"));
        control_plane_images(&inv, &listed).unwrap_or_else(|e| panic!("{e}"))
    }

    /// The etcd version in a bundle for this minor version, when its kubeadm lists `listed` and the inventory specifies
    /// `own`.
    fn etcd(minor: u32, listed: &str, own: Option<&str>) -> Release {
        let mut inv = crate::inventory::parse(crate::inventory::SAMPLE).unwrap_or_else(|d| panic!("{d:?}")).inventory;
        inv.cluster.version = format!("1.{minor}.0").into();
        inv.etcd.image_tag = own.map(str::to_owned);
        let images = control_plane_images(&inv, &[format!("registry.k8s.io/etcd:{listed}")]);
        let images = images.unwrap_or_else(|e| panic!("{e}"));
        let tag = images.first().and_then(|i| i.strip_prefix("registry.k8s.io/etcd:"));
        tag.and_then(|t| t.parse().ok()).unwrap_or_else(|| panic!("{images:?}"))
    }

    #[test]
    fn default_etcd_can_be_upgraded_directly_to_that_of_next_minor_version() {
        // The etcd images that kubeadm lists for the first releases of each minor version, from its constants.go.
        let listed = [
            (21, "3.4.13-0"),
            (22, "3.5.0-0"),
            (28, "3.5.9-0"),
            (33, "3.5.21-0"),
            (34, "3.6.4-0"),
            (36, "3.6.8-0"),
            (37, "3.7.0-0"),
        ];
        let listed = |minor| listed.iter().rev().find(|(from, _)| *from <= minor).map_or("3.4.13-0", |(_, tag)| tag);
        for minor in 20..37 {
            let (now, next) = (etcd(minor, listed(minor), None), etcd(minor + 1, listed(minor + 1), None));
            let same = (now.major(), now.minor()) == (next.major(), next.minor());
            assert!(
                same && now <= next || floor_before(next).is_some_and(|floor| now >= floor),
                "{minor}: {now} {next}"
            );
        }
        let release = |text: &str| text.parse::<Release>().unwrap_or_else(|e| panic!("{e}"));
        assert_eq!(etcd(33, "3.5.30-0", None), release("3.5.30"), "kubeadm's own, where it is newer");
        assert_eq!(etcd(33, "3.5.24-0", Some("3.5.24-0")), release("3.5.24"), "the inventory's, where it names one");
        assert_eq!(etcd(21, "3.4.13-0", None), release("3.4.13"));
    }

    #[test]
    fn bundle_has_pause_image_with_tag_of_inventory_and_tag_of_kubeadm() {
        let pauses = |more: &str| images(more).into_iter().filter(|i| i.contains("pause")).collect::<Vec<_>>();
        assert_eq!(pauses(""), ["registry.k8s.io/pause:3.10.2"]);
        let own = "[kubeadm]\npause_tag = \"3.9\"\n";
        assert_eq!(pauses(own), ["registry.k8s.io/pause:3.9", "registry.k8s.io/pause:3.10.2"]);
        assert_eq!(pauses("[kubeadm]\npause_tag = \"3.10.2\"\n"), ["registry.k8s.io/pause:3.10.2"]);
        // For etcd only the tag of the inventory is included.
        let tags = images("[etcd]\nimage_tag = \"3.6.9-0\"\n");
        assert_eq!(tags.iter().filter(|i| i.contains("etcd")).collect::<Vec<_>>(), ["registry.k8s.io/etcd:3.6.9-0"]);
    }
}
