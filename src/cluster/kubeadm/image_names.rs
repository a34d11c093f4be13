//! Changes the images in the cluster's own configuration, which `kubeadm upgrade` uses.

use serde::{Deserialize, Serialize};
use yaml_serde::Value;

use super::config::ClusterImages;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits::yaml;

/// The settings from which kubeadm derives the names of images.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageNames {
    /// The registry, like `registry.k8s.io`.
    pub repository: String,
    /// The tag of etcd's image; `None` does not change it.
    pub etcd_tag: Option<String>,
    /// The tag of CoreDNS's image; `None` does not change it.
    pub coredns_tag: Option<String>,
}

/// Returns the ClusterConfiguration `text` of a running cluster with these images, in the API version that it has;
/// `None` when it has these images already. `kubeadm upgrade` uses the tags in this configuration. Without this change,
/// a cluster would always keep the etcd and CoreDNS of its installation. Settings for one image alone
/// (`etcd.local.imageRepository`) are not changed.
///
/// # Errors
/// The text is not a YAML mapping.
pub fn with_image_names(text: &str, images: &ImageNames) -> Result<Option<String>> {
    let mut document: Value =
        yaml::from_str(text).context(|| "failed to read the cluster's ClusterConfiguration".into())?;
    let before = document.clone();
    let map = document
        .as_mapping_mut()
        .ok_or_else(|| Error::failed("the cluster's ClusterConfiguration is not a mapping"))?;
    map.insert("imageRepository".into(), images.repository.as_str().into());
    let local = map.get_mut("etcd").and_then(|etcd| etcd.get_mut("local")).and_then(Value::as_mapping_mut);
    if let (Some(local), Some(tag)) = (local, &images.etcd_tag) {
        local.insert("imageTag".into(), tag.as_str().into());
    }
    if let Some(tag) = &images.coredns_tag {
        let dns = map.entry("dns".into()).or_insert_with(|| Value::Mapping(yaml_serde::Mapping::new()));
        if let Some(dns) = dns.as_mapping_mut() {
            dns.insert("imageTag".into(), tag.as_str().into());
        }
    }
    if document == before {
        return Ok(None);
    }
    yaml_serde::to_string(&document).map(Some).context(|| "failed to write the ClusterConfiguration".into())
}

/// The images in the ClusterConfiguration `text` of a running cluster. The pause image is not part of it.
///
/// # Errors
/// The text is not YAML.
pub fn images_in(text: &str) -> Result<ClusterImages> {
    let document: Value =
        yaml::from_str(text).context(|| "failed to read the cluster's ClusterConfiguration".into())?;
    let tag = |part: Option<&Value>| Some(part?.get("imageTag")?.as_str()?.to_owned());
    let repository = document.get("imageRepository").and_then(Value::as_str).unwrap_or("registry.k8s.io");
    Ok(ClusterImages {
        repository: repository.to_owned(),
        etcd_tag: tag(document.get("etcd").and_then(|etcd| etcd.get("local"))),
        coredns_tag: tag(document.get("dns")),
        pause: String::new(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A ClusterConfiguration as kubeadm 1.22 stores it.
    const STORED: &str = "apiVersion: kubeadm.k8s.io/v1beta3\nclusterName: lab\ndns: {}\netcd:\n  local:\n    \
                          dataDir: /var/lib/etcd\n    imageTag: 3.4.23-0\nimageRepository: registry.k8s.io\n\
                          kind: ClusterConfiguration\nkubernetesVersion: v1.22.3\nnetworking:\n  dnsDomain: cluster.local\n";

    fn images(etcd: Option<&str>, coredns: Option<&str>) -> ImageNames {
        let owned = |t: &str| t.to_owned();
        ImageNames { repository: "registry.k8s.io".into(), etcd_tag: etcd.map(owned), coredns_tag: coredns.map(owned) }
    }

    #[test]
    fn image_tags_are_set_and_other_cluster_configuration_is_kept() {
        let text = with_image_names(STORED, &images(Some("3.5.16-0"), Some("v1.8.4"))).unwrap_or_default();
        let wanted = STORED.replace("3.4.23-0", "3.5.16-0").replace("dns: {}", "dns:\n  imageTag: v1.8.4");
        assert_eq!(text, Some(wanted));
        let text = with_image_names(STORED, &images(Some("3.5.16-0"), None)).unwrap_or_default();
        assert_eq!(text, Some(STORED.replace("3.4.23-0", "3.5.16-0")));
    }

    #[test]
    fn image_repository_and_tags_are_read_from_cluster_configuration() {
        let found = images_in(&STORED.replace("dns: {}", "dns:\n  imageTag: v1.8.4")).unwrap_or_else(|e| panic!("{e}"));
        assert_eq!((found.repository.as_str(), found.etcd_tag.as_deref()), ("registry.k8s.io", Some("3.4.23-0")));
        assert_eq!(found.coredns_tag.as_deref(), Some("v1.8.4"));
    }

    #[test]
    fn cluster_configuration_is_not_rewritten_when_image_tags_match() {
        assert!(matches!(with_image_names(STORED, &images(Some("3.4.23-0"), None)), Ok(None)));
        assert!(matches!(with_image_names(STORED, &images(None, None)), Ok(None)));
        let external = STORED.replace("local:", "external:");
        assert!(matches!(with_image_names(&external, &images(Some("3.5.16-0"), None)), Ok(None)));
    }

    #[test]
    fn new_image_repository_is_set_but_not_for_image_with_its_own_repository() {
        let own = STORED.replace("    imageTag", "    imageRepository: own.example\n    imageTag");
        let moved = ImageNames { repository: "mirror.example/k8s".into(), ..images(None, None) };
        let text = with_image_names(&own, &moved).unwrap_or_default().unwrap_or_default();
        assert_eq!(text, own.replace("imageRepository: registry.k8s.io", "imageRepository: mirror.example/k8s"));
    }

    #[test]
    fn invalid_cluster_configuration_is_an_error() {
        assert!(with_image_names("- a\n", &images(None, None)).is_err());
        assert!(with_image_names(": : [", &images(None, None)).is_err());
    }
}
