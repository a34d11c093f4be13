//! The names of images and other OCI artifacts, as container runtimes resolve them. Pure.

use super::Digest;
use super::error::{Error, Result};

const DOCKER_HUB: &str = "docker.io";

/// The parts of a name like `registry/repository:tag@digest`, as they are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ImageName<'a> {
    /// The registry, if it is written, and the repository.
    pub name: &'a str,
    pub tag: Option<&'a str>,
    /// With its algorithm.
    pub digest: Option<&'a str>,
}

impl<'a> ImageName<'a> {
    /// Splits any text. [`full_name`] says whether it is valid.
    #[must_use]
    pub fn of(text: &'a str) -> Self {
        let (tagged, digest) = text.split_once('@').map_or((text, None), |(tagged, digest)| (tagged, Some(digest)));
        // Another colon is before the port of the registry.
        let with_tag = tagged.rsplit_once(':').filter(|(_, tag)| !tag.contains('/'));
        Self { name: with_tag.map_or(tagged, |(name, _)| name), tag: with_tag.map(|(_, tag)| tag), digest }
    }

    /// Splits a name that has a registry, and a tag or a digest. Tools complete other names differently.
    pub fn parse(text: &'a str) -> Result<Self> {
        let image = Self::of(text);
        let has_reference = if image.digest.is_some() { image.pinned().is_some() } else { image.tag.is_some() };
        if image.with_registry().is_none() || !has_reference {
            return Err(Error::invalid(format!("`{text}` is not a full image name"))
                .hint("write registry, repository and tag, like docker.io/library/busybox:1.36"));
        }
        Ok(image)
    }

    fn with_registry(&self) -> Option<(&'a str, &'a str)> {
        self.name.split_once('/').filter(|(first, _)| *first == "localhost" || first.contains(['.', ':']))
    }

    #[must_use]
    pub fn registry(&self) -> &'a str {
        self.with_registry().map_or(DOCKER_HUB, |(registry, _)| registry)
    }

    /// The path in the registry, as it is written.
    #[must_use]
    pub fn repository(&self) -> &'a str {
        self.with_registry().map_or(self.name, |(_, repository)| repository)
    }

    /// The last part of the repository, like `kube-proxy`.
    #[must_use]
    pub fn base_name(&self) -> &'a str {
        self.name.rsplit('/').next().unwrap_or(self.name)
    }

    /// What a runtime requests. It ignores a tag beside a digest.
    #[must_use]
    pub fn reference(&self) -> &'a str {
        self.digest.or(self.tag).unwrap_or("latest")
    }

    /// Its digest, if that is valid.
    #[must_use]
    pub fn pinned(&self) -> Option<Digest> {
        self.digest?.parse().ok()
    }

    /// The registry and the repository as containerd completes them, like `docker.io/library/busybox`.
    #[must_use]
    pub fn full_repository(&self) -> String {
        let registry = if self.registry() == "index.docker.io" { DOCKER_HUB } else { self.registry() };
        let library = if registry == DOCKER_HUB && !self.repository().contains('/') { "library/" } else { "" };
        format!("{registry}/{library}{}", self.repository())
    }

    /// The same with its [`reference`](Self::reference).
    #[must_use]
    pub fn completed(&self) -> String {
        format!("{}{}{}", self.full_repository(), if self.digest.is_some() { '@' } else { ':' }, self.reference())
    }
}

/// Returns the full name of an image as containerd resolves it: with a registry, and with a tag or a digest.
///
/// `busybox` becomes `docker.io/library/busybox:latest`. When a name has both a tag and a digest, the tag is dropped,
/// as containerd does. Returns `None` when the text is not a valid image name.
#[must_use]
pub fn full_name(text: &str) -> Option<String> {
    let image = ImageName::of(text);
    let (registry, repository, tag) = (image.registry(), image.repository(), image.tag);
    // A digest has only one spelling.
    let is_pinned = image.digest.is_none_or(|written| image.pinned().is_some_and(|own| own.to_string() == written));
    let part = |p: &str| {
        p.starts_with(|c: char| c.is_ascii_lowercase() || c.is_ascii_digit())
            && p.ends_with(|c: char| c.is_ascii_lowercase() || c.is_ascii_digit())
            && p.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || matches!(b, b'.' | b'_' | b'-'))
    };
    let host = !registry.is_empty()
        && registry.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b':' | b'[' | b']'));
    let tagged = tag.is_none_or(|t| {
        t.len() <= 128
            && t.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_')
            && t.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'.' | b'-'))
    });
    (is_pinned && host && tagged && repository.split('/').all(part)).then(|| image.completed())
}

/// Parses the output of `kubeadm config images list`.
#[must_use]
pub fn images_list(stdout: &str) -> Vec<String> {
    stdout
        .lines()
        .map(str::trim)
        .filter(|l| l.contains('/') && l.contains(':') && !l.contains(' '))
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn short_image_names_are_completed_like_containerd() {
        let digest = format!("sha256:{}", "a".repeat(64));
        for (short, full) in [
            ("busybox", "docker.io/library/busybox:latest".to_owned()),
            ("busybox:1.36", "docker.io/library/busybox:1.36".into()),
            ("index.docker.io/library/busybox:1.36", "docker.io/library/busybox:1.36".into()),
            ("grafana/grafana", "docker.io/grafana/grafana:latest".into()),
            ("quay.io/a/b_c:v1", "quay.io/a/b_c:v1".into()),
            ("localhost:5000/x", "localhost:5000/x:latest".into()),
            ("localhost/x:1", "localhost/x:1".into()),
            (&format!("busybox:1.36@{digest}"), format!("docker.io/library/busybox@{digest}")),
            (&format!("r.example:5000/a@{digest}"), format!("r.example:5000/a@{digest}")),
        ] {
            assert_eq!(full_name(short), Some(full), "{short}");
        }
        for bad in ["", "a b", "A/b", "a//b", "a:", "/a", "a@sha256:12", "http://a/b", "{{ .image }}", "a:b c", "-a"] {
            assert_eq!(full_name(bad), None, "{bad}");
        }
    }

    #[test]
    fn port_and_digest_are_never_taken_for_the_tag() {
        let digest = format!("sha256:{}", "a".repeat(64));
        for (text, name, tag) in [
            ("r.example:5000/etcd".to_owned(), "r.example:5000/etcd", None),
            (format!("r.example:5000/etcd@{digest}"), "r.example:5000/etcd", None),
            (format!("etcd:3.5.21-0@{digest}"), "etcd", Some("3.5.21-0")),
        ] {
            let image = ImageName::of(&text);
            assert_eq!((image.name, image.tag, image.base_name()), (name, tag, "etcd"), "{text}");
        }
    }

    #[test]
    fn image_is_pulled_only_with_its_registry_and_by_its_digest_if_it_has_one() {
        assert!(ImageName::parse("busybox:1.36").is_err() && ImageName::parse("library/busybox:1.36").is_err());

        let digest = format!("sha256:{}", "a".repeat(64));
        for (end, reference) in
            [(":v1".to_owned(), "v1"), (format!("@{digest}"), &digest), (format!(":v1@{digest}"), &digest)]
        {
            let text = format!("localhost:5000/a/b{end}");
            let parts =
                |image: ImageName<'_>| format!("{} {} {}", image.registry(), image.repository(), image.reference());
            assert_eq!(ImageName::parse(&text).ok().map(parts), Some(format!("localhost:5000 a/b {reference}")));
        }
    }

    proptest! {
        #[test]
        fn completing_a_full_image_name_does_not_change_the_name(text in "[a-zA-Z0-9./:@_-]{0,24}|\\PC{0,12}") {
            if let Some(full) = full_name(&text) {
                prop_assert_eq!(full_name(&full), Some(full.clone()));
            }
        }
    }
}
