//! Access to the parts of a bundle that the planner needs. Pure.

use std::collections::BTreeSet;

use crate::bundle::os_packages::package_name;
use crate::bundle::{Addon, Artifact, ArtifactKind, BundleManifest, own_images};
use crate::cluster::kubeadm::ClusterImages;
use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::core::image::ImageName;
use crate::inventory::{Arch, Inventory, Node, PackageSet, PoolImages, RegistryMode};

/// A bundle and the inventory that selects parts of it.
pub(crate) struct Parts<'a> {
    inv: &'a Inventory,
    bundle: &'a BundleManifest,
}

impl<'a> Parts<'a> {
    pub(super) fn new(inv: &'a Inventory, bundle: &'a BundleManifest) -> Self {
        Self { inv, bundle }
    }

    /// The artifact.
    ///
    /// Errors (`Invalid`): the bundle does not contain it.
    pub(super) fn get(&self, kind: ArtifactKind, name: &str, arch: Arch) -> Result<&'a Artifact> {
        self.bundle.find(kind, name, arch).ok_or_else(|| {
            Error::invalid(format!("the bundle has no {name} for {}", arch.as_str()))
                .hint("run `provision bundle lock --keep` and `provision bundle build` with this inventory")
        })
    }

    /// The artifact, or `None` when the bundle does not contain it.
    pub(super) fn find(&self, kind: ArtifactKind, name: &str, arch: Arch) -> Option<&'a Artifact> {
        self.bundle.find(kind, name, arch)
    }

    /// The charts and manifests of the bundle.
    pub(super) fn addons(&self) -> &'a [Addon] {
        &self.bundle.addons
    }

    /// The serial number of the bundle.
    pub(super) fn serial(&self) -> u64 {
        self.bundle.serial
    }

    /// The size in bytes of a blob; 0 when no artifact has it.
    pub(super) fn blob_size(&self, digest: &Digest) -> u64 {
        self.bundle.artifacts.iter().flat_map(|a| &a.blobs).find(|b| b.digest == *digest).map_or(0, |b| b.size)
    }

    /// All packages of this set for this architecture.
    pub(super) fn packages(&self, set: &PackageSet, arch: Arch) -> Vec<&'a Artifact> {
        let prefix = package_name(set, "");
        let of = |a: &&Artifact| a.kind == ArtifactKind::Package && a.arch == Some(arch) && a.name.starts_with(&prefix);
        self.bundle.artifacts.iter().filter(of).collect()
    }

    /// All images, for all architectures.
    pub(super) fn images(&self) -> Vec<&'a Artifact> {
        self.bundle.artifacts.iter().filter(|a| a.kind == ArtifactKind::Image).collect()
    }

    /// What the hosts of the built-in registry serve: the images and the OCI artifacts.
    pub(super) fn served(&self) -> Vec<&'a Artifact> {
        self.bundle.artifacts.iter().filter(|a| a.kind.is_of_registry()).collect()
    }

    /// The text of a `bundle.json` that lists only those.
    pub(super) fn served_alone(&self) -> String {
        let artifacts = self.served().into_iter().cloned().collect();
        BundleManifest { artifacts, addons: Vec::new(), git: Vec::new(), ..self.bundle.clone() }.to_canonical_json()
    }

    /// The images for this architecture that are imported before this host joins. With a registry these are
    /// only the images of the cluster itself, and nodes pull the images of charts and manifests.
    pub(super) fn preloaded(&self, arch: Arch, node: &Node) -> Result<Vec<&'a Artifact>> {
        const CONTROL_PLANE_ONLY: [&str; 6] =
            ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd", "kube-vip", "keepalived"];
        let (pulled, of_workloads) = (self.pulled(), self.of_workloads());
        let of_patches: Vec<String> = self.inv.kubeadm.patch_images().collect();
        let is_for_workers = |name: &String| {
            let is_of_control_plane = CONTROL_PLANE_ONLY.contains(&base_name(name)) || of_patches.contains(name);
            !is_of_control_plane || of_workloads.contains(name.as_str()) || *name == self.inv.verify.image
        };
        let of_others = self.of_other_pools(node.pool.as_ref());
        let is_omitted = |name: &str| pulled.contains(name) || of_others.contains(name);

        let images = self.images().into_iter().filter(|a| a.arch == Some(arch) && !is_omitted(&a.name));
        Ok(images.filter(|a| node.role.is_control_plane() || is_for_workers(&a.name)).collect())
    }

    /// The images that `[[images.only]]` keeps from the nodes of a pool.
    pub(super) fn of_other_pools(&self, pool: Option<&String>) -> BTreeSet<&'a str> {
        if self.inv.images.only.is_empty() {
            return BTreeSet::new();
        }
        let mut all = self.only_of_workloads();
        all.retain(|image| self.inv.images.is_for_other_pools(image, pool));
        all
    }

    /// The images that nodes pull from a registry when they need them.
    fn pulled(&self) -> BTreeSet<&'a str> {
        if self.inv.registry.mode == RegistryMode::Preload { BTreeSet::new() } else { self.only_of_workloads() }
    }

    /// The images of workloads that the cluster itself does not need.
    fn only_of_workloads(&self) -> BTreeSet<&'a str> {
        const OF_KUBEADM: [&str; 6] =
            ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "etcd", "coredns"];
        let repository = self.inv.kubeadm.repository();
        let of_kubeadm = OF_KUBEADM.iter().filter_map(|name| self.image_named(name).ok()).chain(self.pause().ok());
        let of_kubeadm: Vec<&str> = of_kubeadm.filter(|image| image.starts_with(&repository)).collect();
        let own: Vec<String> = own_images(self.inv).into_iter().chain(self.inv.kubeadm.patch_images()).collect();
        let mut all = self.of_workloads();
        all.retain(|image| !of_kubeadm.contains(image) && !own.iter().any(|own| own == image));
        all
    }

    /// The images of charts, manifests and `[images]`.
    fn of_workloads(&self) -> BTreeSet<&'a str> {
        let listed: BTreeSet<String> = self.inv.images.all().collect();
        let listed = self.images().into_iter().filter(|a| a.is_local() || listed.contains(&a.name)).map(|a| &a.name);
        self.bundle.addons.iter().flat_map(|a| &a.images).chain(listed).map(String::as_str).collect()
    }

    /// The registries in the names of the images.
    pub(super) fn registries(&self) -> Result<BTreeSet<String>> {
        self.served().into_iter().map(|a| ImageName::parse(&a.name).map(|image| image.registry().to_owned())).collect()
    }

    /// The full name of the image whose repository ends in `/name`. A workload may have another image of that name,
    /// like an etcd of its own, which does not replace that of the cluster.
    ///
    /// Errors (`Invalid`): the bundle has no such image.
    pub(super) fn image_named(&self, name: &str) -> Result<&'a str> {
        let (others, own) = (self.of_workloads(), own_images(self.inv));
        let repository = self.inv.kubeadm.repository();
        self.images()
            .into_iter()
            .map(|a| a.name.as_str())
            .filter(|image| base_name(image) == name)
            .min_by_key(|image| {
                (!own.iter().any(|o| o == image), others.contains(image), !image.starts_with(&repository))
            })
            .ok_or_else(|| Error::invalid(format!("the bundle has no image named {name}")))
    }

    /// The pause image for containerd. When the bundle has several tags, the inventory selects one.
    fn pause(&self) -> Result<&'a str> {
        let Some(tag) = &self.inv.kubeadm.pause_tag else { return self.image_named("pause") };
        let images = self.bundle.artifacts.iter().filter(|a| a.kind == ArtifactKind::Image);
        let own = images.map(|a| a.name.as_str()).find(|i| base_name(i) == "pause" && i.ends_with(&format!(":{tag}")));
        own.ok_or_else(|| {
            Error::invalid(format!("the bundle has no image pause:{tag}, which kubeadm.pause_tag names"))
                .hint("run `provision bundle lock --keep` and `provision bundle build` with this inventory")
        })
    }

    /// The image names for kubeadm's configuration.
    pub(super) fn cluster_images(&self) -> Result<ClusterImages> {
        let apiserver = self.image_named("kube-apiserver")?;
        let repository = apiserver.rsplit_once('/').map_or("registry.k8s.io", |(r, _)| r).to_owned();
        let tag = |name: &str| ImageName::of(self.image_named(name).ok()?).tag.map(str::to_owned);
        Ok(ClusterImages {
            repository,
            etcd_tag: self.inv.etcd.image_tag.clone().or_else(|| tag("etcd")),
            coredns_tag: self.inv.kubeadm.coredns_tag.clone().or_else(|| tag("coredns")),
            pause: self.pause()?.to_owned(),
        })
    }
}

/// The images that nodes pull from a registry when they need them. They get the others from the bundle.
#[must_use]
pub fn pulled_images<'a>(inv: &'a Inventory, bundle: &'a BundleManifest) -> BTreeSet<&'a str> {
    Parts::new(inv, bundle).pulled()
}

/// A warning for each entry of `[[images.only]]` that has no effect.
#[must_use]
pub fn unused_image_patterns(inv: &Inventory, bundle: &BundleManifest) -> Vec<String> {
    let images = Parts::new(inv, bundle).only_of_workloads();
    let entries = inv.images.only.iter().flat_map(|only| &only.names);
    let unused = entries.filter(|entry| !images.iter().any(|image| PoolImages::selects(entry, image)));
    unused.map(|entry| format!("\"{entry}\" in [[images.only]] selects no image of a workload in the bundle")).collect()
}

/// The last part of an image's repository: `kube-proxy` for `registry.k8s.io/kube-proxy:v1.36.2`.
fn base_name(image: &str) -> &str {
    ImageName::of(image).base_name()
}
