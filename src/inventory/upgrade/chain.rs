//! The inventory at the versions of `upgrade.through`.

use crate::inventory::addons::platform_charts::install_platform;
use crate::inventory::model::Inventory;
use crate::inventory::security::profile::apply_profile;

/// Applies the profile and the platform. What they set depends on the version, so each step gets its own.
pub(in crate::inventory) fn complete(inv: &mut Inventory) {
    inv.read_declined_defaults();

    let at = |version: &String| {
        let mut step = inv.clone();
        step.cluster.version = version.as_str().into();
        apply_profile(&mut step);
        install_platform(&mut step);
        step
    };
    inv.steps = inv.upgrade.through.iter().map(at).collect();
    apply_profile(inv);
    install_platform(inv);
}

impl Inventory {
    /// The inventory at each version of `upgrade.through`, in that order. Only the version and the settings that depend
    /// on it differ.
    pub fn chain(&self) -> impl Iterator<Item = Self> {
        self.steps.iter().map(|step| {
            let mut own = self.clone();
            own.cluster.version.clone_from(&step.cluster.version);
            (own.apiserver, own.kubelet, own.steps) = (step.apiserver.clone(), step.kubelet.clone(), Vec::new());
            // The operator's files are read after the profile is applied.
            for file in own.apiserver.files.iter_mut().filter(|file| file.content.is_none()) {
                let read = self.apiserver.files.iter().find(|other| other.source == file.source);
                file.content = read.and_then(|other| other.content.clone());
            }
            own
        })
    }
}
