//! The versions of Kubernetes in a bundle that an upgrade passes through. Each has its own kubeadm, kubelet, kubectl and
//! images of the control plane. All other parts are those of the bundle's own version.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::file::{Lock, LockedFile, LockedImage};
use crate::bundle::store::manifest::{Artifact, BundleManifest, ChainStep};
use crate::core::image::ImageName;
use crate::inventory::Inventory;

/// The files of a step.
pub(in crate::bundle) const PROGRAMS: [&str; 3] = ["kubeadm", "kubelet", "kubectl"];

/// The program and the version in the name of a file of a step.
fn of_step(name: &str) -> Option<(&str, &str)> {
    name.split_once("-v").filter(|(program, _)| PROGRAMS.contains(program))
}

/// The name of a file without the version of its step.
pub(in crate::bundle) fn program(name: &str) -> &str {
    of_step(name).map_or(name, |(program, _)| program)
}

/// The parts of a lock or bundle for one version.
struct View<'a> {
    chain: &'a [ChainStep],
    /// `None` for the own version.
    step: Option<&'a ChainStep>,
}

impl<'a> View<'a> {
    fn new(chain: &'a [ChainStep], version: &str) -> Self {
        Self { chain, step: chain.iter().find(|step| step.kubernetes == version.trim_start_matches('v')) }
    }

    /// The name of a file or image in the view. `None` when it belongs to another version.
    fn name(&self, name: &str) -> Option<String> {
        let own = || self.step.into_iter().flat_map(|step| step.images.iter().chain(&step.shared));
        if let Some((program, version)) = of_step(name) {
            return self.step.filter(|step| step.kubernetes == version).map(|_| program.to_owned());
        }
        let wanted = ImageName::of(name);
        let is_other_tag = |image: &str| wanted.digest.is_none() && ImageName::of(image).name == wanted.name;
        let is_replaced = self.step.is_some() && PROGRAMS.contains(&name)
            || name.contains('/') && own().any(|image| is_other_tag(image));
        let is_other = is_replaced || self.chain.iter().flat_map(|step| &step.images).any(|image| image == name);
        (!is_other || own().any(|image| image == name)).then(|| name.to_owned())
    }

    fn version(&self, own: &str) -> String {
        self.step.map_or(own, |step| &step.kubernetes).to_owned()
    }
}

impl BundleManifest {
    /// The bundle as one for this version alone. A version that is no step selects the bundle's own.
    #[must_use]
    pub fn at(&self, version: &str) -> Cow<'_, Self> {
        if self.chain.is_empty() {
            return Cow::Borrowed(self);
        }
        let view = View::new(&self.chain, version);
        let artifacts = self.artifacts.iter().filter_map(|a| Some(Artifact { name: view.name(&a.name)?, ..a.clone() }));
        let (kubernetes, artifacts) = (view.version(&self.kubernetes), artifacts.collect());
        Cow::Owned(Self { kubernetes, artifacts, chain: Vec::new(), ..self.clone() })
    }
}

impl Lock {
    /// As [`BundleManifest::at`].
    pub(in crate::bundle) fn at(&self, version: &str) -> Self {
        let view = View::new(&self.chain, version);
        let files =
            self.files.iter().filter_map(|file| Some(LockedFile { name: view.name(&file.name)?, ..file.clone() }));
        let images = self.images.iter().filter(|image| view.name(&image.name).is_some()).cloned().collect();
        let (kubernetes, files) = (view.version(&self.kubernetes), files.collect());
        Self { kubernetes, files, images, chain: Vec::new(), ..self.clone() }
    }

    /// The steps of the lock, each with its own parts only.
    pub(in crate::bundle) fn steps(&self) -> Vec<Self> {
        let alone = |step: &ChainStep| {
            let Self { mut files, mut images, .. } = self.at(&step.kubernetes);
            files.retain(|file| PROGRAMS.contains(&file.name.as_str()));
            images.retain(|image| step.images.iter().chain(&step.shared).any(|name| *name == image.name));
            Self::of(&step.kubernetes, files, images)
        };
        self.chain.iter().map(alone).collect()
    }

    /// Adds these steps to a lock without any.
    pub(in crate::bundle) fn add_steps(&mut self, steps: Vec<Self>) {
        let own: BTreeSet<String> = self.images.iter().map(|image| image.name.clone()).collect();
        for Self { kubernetes, files, images, .. } in steps {
            let named = |file: LockedFile| LockedFile { name: format!("{}-v{kubernetes}", file.name), ..file };
            self.files.extend(files.into_iter().map(named));
            let names: BTreeSet<String> = images.iter().map(|image| image.name.clone()).collect();
            let is_new = |image: &LockedImage| self.images.iter().all(|other| other.name != image.name);
            let new: Vec<LockedImage> = images.into_iter().filter(is_new).collect();
            self.images.extend(new);
            let (shared, images) = names.into_iter().partition(|name| own.contains(name));
            self.chain.push(ChainStep { kubernetes, images, shared });
        }
    }
}

/// The parts of the versions of `upgrade.through` that the bundle lacks.
#[must_use]
pub fn missing_steps(inv: &Inventory, manifest: &BundleManifest) -> Vec<String> {
    let lacks = |version: &&String| {
        let Some(step) = View::new(&manifest.chain, version).step else { return true };
        let (view, images) = (manifest.at(version), step.images.iter().chain(&step.shared).map(String::as_str));
        let has = |name: &str, arch| view.artifacts.iter().any(|a| a.name == name && a.arch == Some(arch));
        !images.chain(PROGRAMS).all(|name| inv.cluster.arch.iter().all(|arch| has(name, *arch)))
    };
    inv.upgrade.through.iter().filter(lacks).map(|version| format!("Kubernetes {version} of upgrade.through")).collect()
}
