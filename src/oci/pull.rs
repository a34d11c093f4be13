//! Pulls from registries with the OCI distribution protocol: anonymously, with basic authentication or with bearer
//! tokens.
//!
//! This uses reqwest and not a crate for registries, so that blobs are downloaded in the same way as files: resumed and
//! hashed.

use reqwest::header::{CONTENT_TYPE, HeaderMap, LINK};

use super::http::{Web, WebRequest};
use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::core::limits;
use crate::inventory::{Sources, catalog};

/// Media types of image indexes.
pub(crate) const INDEX_TYPES: [&str; 2] =
    ["application/vnd.oci.image.index.v1+json", "application/vnd.docker.distribution.manifest.list.v2+json"];
/// Media types of image manifests.
pub(crate) const MANIFEST_TYPES: [&str; 2] =
    ["application/vnd.oci.image.manifest.v1+json", "application/vnd.docker.distribution.manifest.v2+json"];
/// The largest number of manifests that are read of those that refer to one image.
const MAX_REFERRERS: usize = 20;
const MAX_PAGES: usize = 100;

/// The parts of an image's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ImageName {
    pub(crate) registry: String,
    pub(crate) repository: String,
    /// The tag, or the digest `sha256:...`.
    pub(crate) tag: String,
}

impl ImageName {
    /// Parses `registry/repository:tag`, `registry/repository@sha256:...` or a name with both. A name without a
    /// registry is an error, because tools interpret it differently.
    pub(crate) fn parse(name: &str) -> Result<Self> {
        let bad = || {
            Error::invalid(format!("`{name}` is not a full image name"))
                .hint("write registry, repository and tag, like docker.io/library/busybox:1.36")
        };
        let (registry, rest) = name.split_once('/').ok_or_else(bad)?;
        let (repository, tag) = match rest.split_once('@') {
            // When there is a digest, the tag is ignored, as in containerd.
            Some((named, digest)) if digest.parse::<Digest>().is_ok() => match named.rsplit_once(':') {
                Some((repository, _)) => (repository, digest),
                None => (named, digest),
            },
            _ => rest.rsplit_once(':').ok_or_else(bad)?,
        };
        if !(registry.contains('.') || registry.contains(':') || registry == "localhost") || tag.contains('/') {
            return Err(bad());
        }
        Ok(Self { registry: registry.into(), repository: repository.into(), tag: tag.into() })
    }
}

/// The place of an image whose registry was closed. It keeps its name, so that locks, bundles and running pods stay valid.
fn moved(image: &ImageName) -> Option<ImageName> {
    let name = format!("{}/{}", image.registry, image.repository);
    let mut moves = catalog().iter().flat_map(|entry| &entry.moved_images);
    let place = moves.find_map(|(old, new)| Some(format!("{new}{}", name.strip_prefix(old.as_str())?)))?;

    let (registry, repository) = place.split_once('/')?;
    Some(ImageName { registry: registry.into(), repository: repository.into(), tag: image.tag.clone() })
}

/// The registries and their mirrors from the inventory's `[sources]`.
pub(crate) struct Registries<'a> {
    pub(crate) web: Web<'a>,
}

/// A manifest as the registry returned it.
pub(crate) struct Pulled {
    pub(crate) digest: Digest,
    pub(crate) media_type: String,
    pub(crate) bytes: Vec<u8>,
}

impl<'a> Registries<'a> {
    /// Errors (`Invalid`): the CA file in `sources` cannot be read.
    pub(crate) fn new(sources: &'a Sources) -> Result<Self> {
        Ok(Self { web: Web::new(sources)? })
    }

    /// The name under which an image is requested. A mirror of the site has the name that pods use.
    fn place(&self, image: &ImageName) -> ImageName {
        moved(image)
            .filter(|_| !self.web.sources().registries.contains_key(&image.registry))
            .unwrap_or_else(|| image.clone())
    }

    fn base(&self, image: &ImageName) -> String {
        match self.web.sources().registries.get(&image.registry) {
            Some(base) => base.trim_end_matches('/').to_owned(),
            // The registry of docker.io has another host name.
            None if image.registry == "docker.io" => "https://registry-1.docker.io".into(),
            None => format!("https://{}", image.registry),
        }
    }

    /// The URL of a blob.
    pub(crate) fn blob_url(&self, image: &ImageName, digest: &Digest) -> String {
        self.url(image, &format!("blobs/{digest}"))
    }

    /// A request for a blob.
    pub(crate) fn blob(&self, image: &ImageName, digest: &Digest) -> WebRequest<'_> {
        self.request(image, &format!("blobs/{digest}"))
    }

    fn request(&self, image: &ImageName, rest: &str) -> WebRequest<'_> {
        let image = &self.place(image);
        self.web.of_repository(&image.registry, &image.repository, self.url(image, rest))
    }

    /// The URL of `rest` in an image's repository. The URL of a mirror may have a path, like the project of a proxy
    /// registry. The path is inserted before the repository.
    fn url(&self, image: &ImageName, rest: &str) -> String {
        let image = &self.place(image);
        let base = self.base(image);
        let (scheme, after) = base.split_once("://").unwrap_or(("https", base.as_str()));
        let (host, prefix) = after.split_once('/').map_or((after, String::new()), |(h, p)| (h, format!("{p}/")));
        format!("{scheme}://{host}/v2/{prefix}{}/{rest}", image.repository)
    }

    /// Downloads a manifest or index by tag or digest.
    pub(crate) async fn manifest(&self, image: &ImageName, reference: &str) -> Result<Pulled> {
        let found = self.manifest_if_any(image, reference).await?;
        found.ok_or_else(|| {
            let url = self.url(image, &format!("manifests/{reference}"));
            Error::failed(format!("{url} answered 404 Not Found"))
                .hint("check repository and tag, and that [sources.registries] names a mirror that has it")
        })
    }

    /// Downloads a manifest or index by tag or digest; `None` when it does not exist.
    pub(crate) async fn manifest_if_any(&self, image: &ImageName, reference: &str) -> Result<Option<Pulled>> {
        let types: Vec<&str> = INDEX_TYPES.iter().chain(&MANIFEST_TYPES).copied().collect();
        let ask = self.request(image, &format!("manifests/{reference}")).accepting(&types);
        let Some((headers, bytes)) = ask.answer(limits::METADATA).await? else { return Ok(None) };
        let digest = Digest::of(&bytes);
        if reference.starts_with("sha256:") && reference != digest.to_string() {
            return Err(Error::invalid(format!("{} hashes to {digest}", ask.url)));
        }
        Ok(Some(Pulled { digest, media_type: media_type(&headers), bytes }))
    }

    /// All tags of the repository of an image.
    pub(crate) async fn tags(&self, image: &ImageName) -> Result<Vec<String>> {
        let (mut all, mut query) = (Vec::new(), String::new());
        for _ in 0..MAX_PAGES {
            let request = self.request(image, &format!("tags/list{query}"));
            let missing = || Error::failed(format!("{} is not a list of tags", request.url));
            let (headers, body) = request.answer(limits::METADATA).await?.ok_or_else(missing)?;
            let page: serde_json::Value = serde_json::from_slice(&body).map_err(|_| missing())?;
            all.extend(
                page["tags"].as_array().ok_or_else(missing)?.iter().filter_map(|tag| tag.as_str()).map(str::to_owned),
            );

            let link = headers.get(LINK).and_then(|link| link.to_str().ok()?.split_once('?')?.1.split_once('>'));
            let Some((next, _)) = link else { return Ok(all) };
            query = format!("?{next}");
        }
        Err(Error::failed(format!("{} has more than {MAX_PAGES} pages of tags", image.repository)))
    }

    /// The digests of the manifests of these types that refer to `digest`. They come from the referrers API, or from
    /// the index with the referrers tag when the registry does not support the API (both in the OCI distribution
    /// specification).
    pub(crate) async fn referrers(&self, image: &ImageName, digest: &Digest, types: &[&str]) -> Result<Vec<Digest>> {
        let ask = self.request(image, &format!("referrers/{digest}")).accepting(&INDEX_TYPES[..1]);
        let list = match ask.bytes(limits::METADATA).await? {
            Some(list) => list,
            None => match self.manifest_if_any(image, &format!("sha256-{}", digest.hex())).await? {
                Some(pulled) => pulled.bytes,
                None => return Ok(Vec::new()),
            },
        };
        let index: serde_json::Value = serde_json::from_slice(&list)
            .map_err(|e| Error::invalid(format!("{} is not a list of the referrers of an image", ask.url)).source(e))?;
        let entries = index.get("manifests").and_then(|m| m.as_array()).into_iter().flatten();
        let text = |entry: &serde_json::Value, key: &str| entry.get(key).and_then(|v| v.as_str()).map(str::to_owned);
        let ours = entries.filter(|e| text(e, "artifactType").is_some_and(|t| types.contains(&t.as_str())));
        ours.map(|e| text(e, "digest").unwrap_or_default().parse()).take(MAX_REFERRERS).collect()
    }
}

/// The media type in lower case and without parameters (RFC 9110, 8.3.1).
fn media_type(headers: &HeaderMap) -> String {
    let text = headers.get(CONTENT_TYPE).and_then(|v| v.to_str().ok()).unwrap_or_default();
    text.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_name_without_registry_is_refused() {
        assert!(ImageName::parse("busybox:1.36").is_err());
        assert!(ImageName::parse("library/busybox:1.36").is_err());
        let name = ImageName::parse("localhost:5000/a/b:v1").ok();
        assert_eq!(
            name.map(|n| (n.registry, n.repository, n.tag)),
            Some(("localhost:5000".into(), "a/b".into(), "v1".into()))
        );
        let digest = Digest::of(b"x").to_string();
        for pinned in [format!("localhost:5000/a/b@{digest}"), format!("localhost:5000/a/b:v1@{digest}")] {
            let name = ImageName::parse(&pinned).ok();
            assert_eq!(name.map(|n| (n.repository, n.tag)), Some(("a/b".into(), digest.clone())), "{pinned}");
        }
    }
}
