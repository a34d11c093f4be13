//! Detects strings of Kubernetes objects that may be images, outside of the containers of pods. Pure.
//!
//! URLs other than `docker://` and `oci://`, `host:port`, `namespace/service:port`, paths, versions, patterns and templates are no candidates. The
//! inventory dismisses a candidate that is not an image with `ignore_images`.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};

use super::yaml::Node;
use crate::core::image::{ImageName, full_name};

/// The fields with the containers of a pod.
pub(super) const LISTS: [&str; 3] = ["containers", "initContainers", "ephemeralContainers"];
/// The placeholder for an image in a pod that a webhook completes. Istio's injected gateways use it:
/// <https://istio.io/latest/docs/setup/additional-setup/gateway/>.
pub(super) const PLACEHOLDER: &str = "auto";
/// The maximum length of a reference, in bytes. The name has at most 255, the tag 128, and a digest follows.
const MAX_REFERENCE: usize = 512;
/// Common tags without a digit.
const TAGS: [&str; 9] = ["latest", "stable", "main", "master", "edge", "nightly", "dev", "nonroot", "debug"];
/// Words in a key with `image` that show that its value is not a complete reference.
const OTHER_THAN_IMAGE: [&str; 14] = [
    "pull",
    "policy",
    "secret",
    "secrets",
    "tag",
    "version",
    "registry",
    "repository",
    "repo",
    "hub",
    "prefix",
    "size",
    "digest",
    "sha",
];
/// Keys whose values are texts for people.
const PROSE: [&str; 7] = ["description", "message", "summary", "title", "documentation", "help", "reason"];

/// Whether the value of this key is a text for people.
pub(super) fn is_prose(key: &str) -> bool {
    PROSE.contains(&key)
}

/// Whether the name of a field, flag or variable indicates an image: `image`, `--engine-image`, `ROOK_CSI_CEPH_IMAGE`,
/// `acmesolverImage`.
pub(super) fn is_image_key(key: &str) -> bool {
    let mut words: Vec<String> = Vec::new();
    let mut before = ' ';
    for c in key.chars() {
        if !c.is_ascii_alphanumeric() {
            words.push(String::new());
        } else if c.is_ascii_uppercase() && before.is_ascii_lowercase() || words.is_empty() {
            words.push(c.to_ascii_lowercase().to_string());
        } else if let Some(word) = words.last_mut() {
            word.push(c.to_ascii_lowercase());
        }
        before = c;
    }
    let is = |all: &[&str]| words.iter().any(|w| all.contains(&w.as_str()));
    is(&["image", "images"]) && !is(&OTHER_THAN_IMAGE)
}

/// Whether the first part of a name is a registry: a host with a dot or port, an address, or `localhost`.
fn is_registry(first: &str) -> bool {
    let (host, port) = match first.rsplit_once(':') {
        Some((host, port)) if !first.ends_with(']') => (host, Some(port)),
        _ => (first, None),
    };
    if port.is_some_and(|p| p.parse::<u16>().is_err()) {
        return false;
    }
    let inner = host.strip_prefix('[').and_then(|h| h.strip_suffix(']'));
    if let Some(inner) = inner {
        return inner.parse::<Ipv6Addr>().is_ok();
    }
    let label = |l: &str| !l.is_empty() && l.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
    if host.parse::<Ipv4Addr>().is_ok() || host == "localhost" {
        return true;
    }
    let named = host.split('.').all(label);
    let top = host.rsplit('.').next().unwrap_or_default();
    let domain = host.contains('.') && top.len() > 1 && top.bytes().all(|b| b.is_ascii_alphabetic());
    named && (domain || port.is_some())
}

/// Whether a reference starts with a registry.
fn has_registry(reference: &str) -> bool {
    reference.split_once('/').is_some_and(|(first, _)| is_registry(first))
}

fn tag(reference: &str) -> Option<&str> {
    ImageName::of(reference).tag
}

/// Whether this is a usual tag, and not a port or a verb.
fn is_version(tag: &str) -> bool {
    let digits = tag.bytes().all(|b| b.is_ascii_digit());
    TAGS.contains(&tag) || !digits && tag.bytes().any(|b| b.is_ascii_digit())
}

/// Whether the complete string may be an image. `key` is the key of the string.
pub(super) fn is_candidate(text: &str, key: &str) -> bool {
    if text.len() > MAX_REFERENCE || full_name(text).is_none() {
        return false;
    }
    if text.contains('@') {
        return true;
    }
    let (named, slash) = (is_image_key(key), text.contains('/'));
    // For containerd, a first part with a dot or colon is a registry.
    if text.split_once('/').is_some_and(|(first, _)| first.contains(['.', ':']) && !is_registry(first)) {
        return false;
    }
    match tag(text) {
        Some(_) if slash && has_registry(text) => true,
        Some(tag) => named || slash && is_version(tag),
        // For `image: quay.io/org/name` the container runtime uses the tag `latest`.
        None => key == "image" && has_registry(text),
    }
}

/// The image in `docker://NAME`, as skopeo and the importer of KubeVirt write it, or in `oci://NAME` of KServe. Without a
/// tag or a digest, the latter is a repository of helm or Flux.
pub(super) fn behind_transport(text: &str) -> Option<&str> {
    let of_oci = || text.strip_prefix("oci://").filter(|name| ImageName::parse(name).is_ok());
    text.strip_prefix("docker://")
        .or_else(of_oci)
        .filter(|name| name.len() <= MAX_REFERENCE && name.contains(['/', ':']) && full_name(name).is_some())
}

/// The candidates among the words of a text: a command line, a list with commas, a script, a template. The word before
/// a candidate is considered too, because it may be its flag or key.
pub(super) fn in_words(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    for line in text.lines() {
        let line = line.trim_start();
        if line.starts_with('#') || line.starts_with("//") {
            continue;
        }
        let mut before = "";
        let apart = |c: char| c.is_whitespace() || "\"'`,;()<>{}=\\".contains(c);
        for word in line.split(apart).map(|w| w.trim_end_matches(['.', ':'])).filter(|w| !w.is_empty()) {
            let tagged = word.contains('@') || tag(word).is_some();
            let sure = word.contains('@') || is_image_key(before) || has_registry(word);
            let versioned = word.contains('@') || is_image_key(before) || tag(word).is_some_and(is_version);
            if tagged && sure && versioned && is_candidate(word, before) {
                found.push(word);
            }
            found.extend(behind_transport(word));
            before = word;
        }
    }
    found
}

/// The reference that a map defines with separate keys (`registry`, `repository`, `image`, `tag`, `digest`), and the key
/// of the last part of its name. `key` is the key of the map itself.
pub(super) fn pair<'n>(map: &'n Node, key: &str) -> Option<(String, &'n str)> {
    let text = |keys: &[&'static str]| {
        let values = keys.iter().filter_map(|k| Some((*k, map.get(k)?.scalar()?.trim())));
        values.into_iter().find(|(_, value)| !value.is_empty())
    };
    let place = text(&["repository", "repo", "imageRepository"]);
    // `name` is a part of the image only in the map of an image, after a registry or an organisation.
    let is_prefix = |place: &str| place.split('/').count() <= 1 + usize::from(has_registry(place));
    let registry = text(&["registry", "imageRegistry", "hub"]).map(|(_, r)| r.trim_end_matches('/'));
    let prefixed =
        place.map_or(registry.is_some(), |(_, place)| is_prefix(place) && (place.contains('.') || registry.is_some()));
    let last = text(&["image", "imageName", "baseImage"]).or(text(&["name"]).filter(|_| is_image_key(key) && prefixed));
    let (from, repository, joined) = match (place, last) {
        // NVIDIA's operators have `repository: nvcr.io/nvidia`, `image: driver` and `version`.
        (Some((_, place)), Some((from, last))) if !has_registry(last) && !place.contains("://") => {
            (from, format!("{}/{last}", place.trim_end_matches('/')), true)
        }
        (_, Some((from, one))) | (Some((from, one)), None) => (from, one.to_owned(), false),
        (None, None) => return None,
    };
    let name = match registry {
        Some(registry) if !has_registry(&repository) => format!("{registry}/{repository}"),
        _ => repository,
    };
    if name.contains('@') || tag(&name).is_some() {
        return (joined && full_name(&name).is_some()).then_some((name, from));
    }
    let named = is_image_key(key) || is_image_key(from);
    if !named && !name.contains('/') {
        return None;
    }
    let digest = ["digest", "sha", "version", "tag"]
        .into_iter()
        .filter_map(|k| Some(text(&[k])?.1))
        .find(|d| d.starts_with("sha256:"));
    let version = || {
        text(&["version", "imageVersion"]).filter(|(_, v)| joined || is_version(v) && (named || has_registry(&name)))
    };
    let tag = text(&["tag", "imageTag"]).or_else(version).map(|(_, tag)| tag);
    let reference = match (tag, digest) {
        (_, Some(digest)) => format!("{name}@{digest}"),
        (Some(tag), None) => format!("{name}:{tag}"),
        (None, None) => return None,
    };
    full_name(&reference).is_some().then_some((reference, from))
}

/// As [`pair`], for keys with a common prefix, like `scanner.repository` and `scanner.tag` in a ConfigMap.
pub(super) fn dotted_pairs(entries: &[(Node, Node)]) -> Vec<(String, String)> {
    let mut by_prefix: BTreeMap<&str, Vec<(Node, Node)>> = BTreeMap::new();
    for (key, value) in entries {
        let Some((prefix, last)) = key.text().and_then(|key| key.rsplit_once('.')) else { continue };
        let Some(text) = value.scalar().filter(|text| text.len() <= MAX_REFERENCE) else { continue };
        by_prefix.entry(prefix).or_default().push((Node::Text(last.to_owned()), Node::Text(text.to_owned())));
    }

    let pairs = by_prefix.into_iter().filter_map(|(prefix, entries)| {
        let map = Node::Map(entries);
        pair(&map, prefix).map(|(reference, last)| (reference, format!("{prefix}.{last}")))
    });
    pairs.collect()
}

/// The prefix and tag for all images below a map, as in Istio's values.
pub(super) fn hub(map: &Node) -> Option<(&str, &str)> {
    let text = |key| map.get(key).and_then(Node::scalar).map(str::trim).filter(|t| !t.is_empty());
    let (hub, tag) = (text("hub")?, text("tag")?);
    let fits = full_name(&format!("{hub}/x:{tag}")).is_some() && (hub.contains('/') || is_registry(hub));
    fits.then_some((hub, tag))
}

/// The reference of an image whose bare name is completed with a hub and tag.
pub(super) fn with_hub(name: &str, (hub, tag): (&str, &str)) -> Option<String> {
    let bare = !name.is_empty() && !name.contains(['/', ':', '@']);
    let reference = format!("{hub}/{name}:{tag}");
    (bare && full_name(&reference).is_some()).then_some(reference)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde::Deserialize as _;

    use super::*;

    fn yaml(text: &str) -> Node {
        Node::deserialize(yaml_serde::Deserializer::from_str(text)).unwrap_or_else(|e| panic!("{e}"))
    }

    #[test]
    fn image_references_in_any_field_are_candidates() {
        let digest = format!("quay.io/a/b@sha256:{}", "a".repeat(64));
        for (text, key) in [
            ("quay.io/jetstack/cert-manager-acmesolver:v1.18.2", "--acme-http01-solver-image"),
            ("quay.io/ceph/ceph:v19.2.3", "image"),
            ("longhornio/csi-attacher:v4.9.0-20250709", "CSI_ATTACHER_IMAGE"),
            ("longhornio/longhorn-engine:v1.9.0", ""),
            ("registry.example:5000/a:b", "x"),
            ("10.0.0.5:5000/team/web:1", "x"),
            ("localhost:5000/a:1", "x"),
            ("busybox:1.36", "image"),
            ("redis:7", "sidecarImage"),
            ("quay.io/a/b", "image"),
            (digest.as_str(), "x"),
        ] {
            assert!(is_candidate(text, key), "{key}: {text}");
        }
    }

    #[test]
    fn urls_addresses_and_patterns_are_not_image_candidates() {
        for text in [
            "https://quay.io/a/b:1",
            "oci://quay.io/a/b:1",
            "loki.monitoring.svc:3100",
            "localhost:9090",
            "10.0.0.1:443",
            "default/echo:8080",
            "default/echo:http",
            "/var/run/docker.sock:/x:ro",
            "./a/b:1",
            "v1.2.3",
            "1.2.3",
            "apps/v1",
            "monitoring.coreos.com/v1",
            "app.kubernetes.io/name",
            "system:auth-delegator",
            "group/resource:verb",
            "eu.foo.io/* | bar.io/*",
            "*:latest",
            "!*:latest",
            "ghcr.io/a/b:*",
            "{{ .Values.image }}",
            "quay.io/a/b:${TAG}",
            "quay.io/a/b:%s",
            "user@example.com",
            "arn:aws:iam::1:role/a:b1",
            "quay.io/a/b",
            "Quay.io/A/b:1",
            "v1.2/a:b",
            "auto",
            "a b",
            "",
        ] {
            for key in ["", "--addr", "value", "imagePullPolicy", "imageRegistry"] {
                assert!(!is_candidate(text, key), "{key}: {text}");
            }
        }
        assert!(!is_candidate("auto", "image") && !is_candidate("org/logo", "image"));
        assert!(!is_candidate("loki.monitoring.svc:3100", "address"));
    }

    #[test]
    fn image_references_in_scripts_and_text_are_candidates() {
        let digest = format!("a/b@sha256:{}", "b".repeat(64));
        let script = format!(
            "#!/bin/sh\n# docker run quay.io/old/x:v1\nexec run --image=quay.io/a/b:v1 --other-image busybox:1.36 \"ghcr.io/c/d:2.0\"\n\
             image: '{digest}'\ncurl http://x.example:80/a:v1 host.example:8080/b:v svc/a:v1 quay.io/a/b:%s\n"
        );
        assert_eq!(in_words(&script), ["quay.io/a/b:v1", "busybox:1.36", "ghcr.io/c/d:2.0", digest.as_str()]);
        assert_eq!(in_words("quay.io/a/b:v1,quay.io/c/d:v2"), ["quay.io/a/b:v1", "quay.io/c/d:v2"]);
        let template = "image: \"{{ .ProxyImage }}\"\n- image: quay.io/a/b:{{ .Tag }}\n";
        assert!(in_words(template).is_empty());
    }

    #[test]
    fn image_reference_is_built_from_registry_repository_and_tag() {
        let of = |text: &str, key: &str| pair(&yaml(text), key).map(|(reference, _)| reference);
        for (text, key, wanted) in [
            ("{repository: quay.io/a/b, tag: v1}", "x", Some("quay.io/a/b:v1")),
            ("{registry: ghcr.io, repository: a/b, tag: 3}", "x", Some("ghcr.io/a/b:3")),
            ("{registry: '', repository: nginx, tag: '1.27'}", "image", Some("nginx:1.27")),
            ("{image: quay.io/a/b, tag: v1}", "x", Some("quay.io/a/b:v1")),
            ("{baseImage: quay.io/a/b, version: v1}", "spec", Some("quay.io/a/b:v1")),
            ("{repository: quay.io/a/b, version: v1}", "x", Some("quay.io/a/b:v1")),
            (
                "{repository: nvcr.io/nvidia, image: k8s-device-plugin, version: v0.17.0}",
                "x",
                Some("nvcr.io/nvidia/k8s-device-plugin:v0.17.0"),
            ),
            ("{repository: r.example/, image: a/b, version: 7}", "x", Some("r.example/a/b:7")),
            ("{repository: r.example/a, image: 'b:v1'}", "x", Some("r.example/a/b:v1")),
            ("{repository: r.example/a, image: quay.io/c/d, tag: v1}", "x", Some("quay.io/c/d:v1")),
            ("{registry: quay.io, repository: a, name: b, tag: v1}", "image", Some("quay.io/a/b:v1")),
            ("{repository: quay.io/a/b, name: web, tag: v1}", "image", Some("quay.io/a/b:v1")),
            ("{repository: org/charts, version: v1}", "x", None),
            ("{repository: nginx, tag: '1.27'}", "x", None),
            ("{repository: 'https://x.example/git', tag: v1}", "x", None),
            ("{image: 'quay.io/a/b:v2', tag: v1}", "x", None),
            ("{image: quay.io/a/b}", "x", None),
            ("{repository: a/b, tag: '*'}", "image", None),
        ] {
            assert_eq!(of(text, key).as_deref(), wanted, "{text}");
        }
        let digest = format!("sha256:{}", "c".repeat(64));
        let with = format!("{{repository: quay.io/a/b, tag: v1, digest: '{digest}'}}");
        assert_eq!(of(&with, "x"), Some(format!("quay.io/a/b@{digest}")));
        let with = format!("{{repository: quay.io/a, image: b, version: '{digest}'}}");
        assert_eq!(of(&with, "x"), Some(format!("quay.io/a/b@{digest}")));
        let values = yaml("{hub: docker.io/istio, tag: 1.27.0, proxy: {image: proxyv2}}");
        let hub = hub(&values).unwrap_or_default();
        assert_eq!(with_hub("proxyv2", hub).as_deref(), Some("docker.io/istio/proxyv2:1.27.0"));
        assert_eq!(with_hub("a/b", hub), None);
    }

    #[test]
    fn fields_flags_and_variables_for_images_are_recognized_by_name() {
        for key in ["image", "--engine-image", "ROOK_CSI_CEPH_IMAGE", "acmesolverImage", "RELATED_IMAGE_X", "images"] {
            assert!(is_image_key(key), "{key}");
        }
        for key in ["", "imagePullPolicy", "imagenet", "pilgrimage", "IMAGE_TAG", "image-registry", "name"] {
            assert!(!is_image_key(key), "{key}");
        }
    }

    proptest! {
        #[test]
        fn image_candidates_are_valid_references(text in "\\PC{0,40}|[a-z0-9.:/@*|-]{0,30}", key in "\\PC{0,12}") {
            if is_candidate(&text, &key) {
                prop_assert!(full_name(&text).is_some());
            }
            for word in in_words(&text) {
                prop_assert!(full_name(word).is_some());
            }
        }
    }
}
