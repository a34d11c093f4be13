//! `[kubeadm]`: the settings of kubeadm itself.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::core::image::full_name;
use crate::inventory::site::Patch;

/// `[kubeadm]`
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Kubeadm {
    /// kubeadm init phases to skip, like "addon/coredns".
    pub skip_phases: Vec<String>,
    /// kubeadm preflight errors to ignore, like "SystemVerification".
    pub ignore_preflight_errors: Vec<String>,
    /// Feature gates of kubeadm.
    pub feature_gates: BTreeMap<String, bool>,
    /// The image repository of the control plane.
    pub image_repository: Option<String>,
    /// The tag of the pause image, when it is not the default of this Kubernetes version.
    pub pause_tag: Option<String>,
    /// The tag of the CoreDNS image, when it is not the default of this Kubernetes version.
    pub coredns_tag: Option<String>,
    /// Changes of the static pods that no other key makes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub patches: Vec<Patch>,
}

impl Kubeadm {
    /// Whether kubeadm ignores this preflight check. As in kubeadm, letter case has no effect, and `all` means every
    /// check.
    #[must_use]
    pub fn ignores(&self, check: &str) -> bool {
        self.ignore_preflight_errors.iter().any(|i| i.eq_ignore_ascii_case("all") || i.eq_ignore_ascii_case(check))
    }

    /// Whether kubeadm does not install CoreDNS.
    #[must_use]
    pub fn skips_coredns(&self) -> bool {
        self.skip_phases.iter().any(|p| matches!(p.as_str(), "addon" | "addon/coredns"))
    }

    /// Whether kubeadm does not install kube-proxy.
    #[must_use]
    pub fn skips_kube_proxy(&self) -> bool {
        self.skip_phases.iter().any(|p| matches!(p.as_str(), "addon" | "addon/kube-proxy"))
    }

    /// Whether the preflight checks of `kubeadm init` and `kubeadm join` are skipped. This has no effect on the checks
    /// of `kubeadm upgrade`.
    #[must_use]
    pub fn skips_preflight(&self) -> bool {
        self.skip_phases.iter().any(|p| p == "preflight")
    }

    /// The repository of the control plane's images, with its registry. Without one, it is in Docker Hub.
    #[must_use]
    pub fn repository(&self) -> String {
        let written = self.image_repository.as_deref().unwrap_or("registry.k8s.io");
        let full = full_name(&format!("{written}/pause:1"));
        full.as_deref().and_then(|name| name.strip_suffix("/pause:1")).unwrap_or(written).to_owned()
    }

    /// The full names of the images of the containers that patches add.
    pub fn patch_images(&self) -> impl Iterator<Item = String> {
        self.patches.iter().flat_map(|patch| {
            let lists =
                patch.patch.get("spec").into_iter().flat_map(|spec| [&spec["containers"], &spec["initContainers"]]);
            let containers = lists.filter_map(|list| list.as_array()).flatten();
            let images = containers.filter_map(|container| full_name(container["image"].as_str()?));
            images.filter(|image| !patch.ignore_images.iter().any(|ignored| full_name(ignored).as_ref() == Some(image)))
        })
    }
}
