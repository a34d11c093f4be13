//! Pulls from registries with the OCI distribution protocol: anonymously, with basic authentication or with bearer
//! tokens.
//!
//! This uses reqwest and not a crate for registries, so that blobs are downloaded in the same way as files: resumed and
//! hashed.

use reqwest::StatusCode;
use reqwest::header::{CONTENT_TYPE, HeaderMap, LINK};
use serde_json::Value;

use super::http::{Web, WebRequest};
use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::core::image::ImageName;
use crate::core::limits;
use crate::inventory::{Sources, catalog};

/// Media types of image indexes.
pub(crate) const INDEX_TYPES: [&str; 2] =
    ["application/vnd.oci.image.index.v1+json", "application/vnd.docker.distribution.manifest.list.v2+json"];
/// Media types of image manifests.
pub(crate) const MANIFEST_TYPES: [&str; 2] =
    ["application/vnd.oci.image.manifest.v1+json", "application/vnd.docker.distribution.manifest.v2+json"];
/// How registries without the referrers API answer. Artifactory has used 400 and 406.
pub(crate) const NO_REFERRERS_API: [StatusCode; 4] =
    [StatusCode::NOT_FOUND, StatusCode::BAD_REQUEST, StatusCode::METHOD_NOT_ALLOWED, StatusCode::NOT_ACCEPTABLE];
/// The largest number of manifests that are read of those that refer to one image.
const MAX_REFERRERS: usize = 20;
const MAX_PAGES: usize = 100;

/// The place of an image whose registry was closed. It keeps its name, so that locks, bundles and running pods stay valid.
fn moved(image: &ImageName<'_>) -> Option<String> {
    let mut moves = catalog().iter().flat_map(|entry| &entry.moved_images);
    moves.find_map(|(old, new)| Some(format!("{new}{}", image.name.strip_prefix(old.as_str())?)))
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
    fn place(&self, image: &ImageName<'_>) -> String {
        moved(image)
            .filter(|_| !self.web.sources().registries.contains_key(image.registry()))
            .unwrap_or_else(|| image.name.to_owned())
    }

    fn base(&self, registry: &str) -> String {
        match self.web.sources().registries.get(registry) {
            Some(base) => base.trim_end_matches('/').to_owned(),
            // The registry of docker.io has another host name.
            None if registry == "docker.io" => "https://registry-1.docker.io".into(),
            None => format!("https://{registry}"),
        }
    }

    /// The URL of a blob.
    pub(crate) fn blob_url(&self, image: &ImageName<'_>, digest: &Digest) -> String {
        self.url(image, &format!("blobs/{digest}"))
    }

    /// A request for a blob.
    pub(crate) fn blob(&self, image: &ImageName<'_>, digest: &Digest) -> WebRequest<'_> {
        self.request(image, &format!("blobs/{digest}"))
    }

    fn request(&self, image: &ImageName<'_>, rest: &str) -> WebRequest<'_> {
        let place = self.place(image);
        let requested = ImageName::of(&place);
        self.web.of_repository(requested.registry(), requested.repository(), self.url(image, rest))
    }

    /// The URL of `rest` in an image's repository. The URL of a mirror may have a path, like the project of a proxy
    /// registry. The path is inserted before the repository.
    fn url(&self, image: &ImageName<'_>, rest: &str) -> String {
        let place = self.place(image);
        let image = ImageName::of(&place);
        let base = self.base(image.registry());
        let (scheme, after) = base.split_once("://").unwrap_or(("https", base.as_str()));
        let (host, prefix) = after.split_once('/').map_or((after, String::new()), |(h, p)| (h, format!("{p}/")));
        format!("{scheme}://{host}/v2/{prefix}{}/{rest}", image.repository())
    }

    /// Downloads a manifest or index by tag or digest.
    pub(crate) async fn manifest(&self, image: &ImageName<'_>, reference: &str) -> Result<Pulled> {
        let found = self.manifest_if_any(image, reference).await?;
        found.ok_or_else(|| {
            let url = self.url(image, &format!("manifests/{reference}"));
            Error::failed(format!("{url} answered 404 Not Found"))
                .hint("check repository and tag, and that [sources.registries] names a mirror that has it")
        })
    }

    /// Downloads a manifest or index by tag or digest; `None` when it does not exist.
    pub(crate) async fn manifest_if_any(&self, image: &ImageName<'_>, reference: &str) -> Result<Option<Pulled>> {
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
    pub(crate) async fn tags(&self, image: &ImageName<'_>) -> Result<Vec<String>> {
        let missing = || Error::failed(format!("{} is not a list of tags", self.url(image, "tags/list")));
        let tags = self.list(image, "tags/list", "tags", |request| request).await?.ok_or_else(missing)?;
        Ok(tags.iter().filter_map(Value::as_str).map(str::to_owned).collect())
    }

    /// The items of the array `field` in all pages of a list. `None` when there is no such list.
    async fn list(
        &self,
        image: &ImageName<'_>,
        path: &str,
        field: &str,
        prepare: fn(WebRequest<'_>) -> WebRequest<'_>,
    ) -> Result<Option<Vec<Value>>> {
        let (mut all, mut query) = (Vec::new(), String::new());
        for _ in 0..MAX_PAGES {
            let request = prepare(self.request(image, &format!("{path}{query}")));
            let Some((headers, body)) = request.answer(limits::METADATA).await? else { return Ok(None) };
            let Some(items) = items_of(&body, field) else { return Ok(None) };
            all.extend(items);

            let link = headers.get(LINK).and_then(|link| link.to_str().ok()?.split_once('?')?.1.split_once('>'));
            let Some((next, _)) = link else { return Ok(Some(all)) };
            query = format!("?{next}");
        }
        Err(Error::failed(format!("{} has more than {MAX_PAGES} pages", self.url(image, path))))
    }

    /// The digests of the manifests of these types that refer to `digest`. They come from the referrers API, or from
    /// the index with the referrers tag when the registry does not support the API (both in the OCI distribution
    /// specification).
    pub(crate) async fn referrers(
        &self,
        image: &ImageName<'_>,
        digest: &Digest,
        types: &[&str],
    ) -> Result<Vec<Digest>> {
        let path = format!("referrers/{digest}");
        let listed = self.list(image, &path, "manifests", |request| {
            request.accepting(&INDEX_TYPES[..1]).missing_with(&NO_REFERRERS_API)
        });

        let entries = match listed.await? {
            Some(entries) => entries,
            None => match self.manifest_if_any(image, &referrers_tag(digest)).await? {
                Some(pulled) => items_of(&pulled.bytes, "manifests").ok_or_else(|| {
                    Error::invalid(format!("{}:{} is not a list of referrers", image.name, referrers_tag(digest)))
                })?,
                None => Vec::new(),
            },
        };
        let ours =
            entries.iter().filter(|entry| entry["artifactType"].as_str().is_some_and(|own| types.contains(&own)));
        ours.map(|entry| entry["digest"].as_str().unwrap_or_default().parse()).take(MAX_REFERRERS).collect()
    }
}

/// The tag of the index that lists the referrers of a manifest, in a registry without the referrers API.
pub(crate) fn referrers_tag(subject: &Digest) -> String {
    format!("sha256-{}", subject.hex())
}

/// The array `field` of a JSON object. Registries in Go write an empty one as null.
pub(crate) fn items_of(json: &[u8], field: &str) -> Option<Vec<Value>> {
    match serde_json::from_slice::<Value>(json).ok()?.get_mut(field)?.take() {
        Value::Array(items) => Some(items),
        Value::Null => Some(Vec::new()),
        _ => None,
    }
}

/// The media type in lower case and without parameters (RFC 9110, 8.3.1).
fn media_type(headers: &HeaderMap) -> String {
    let text = headers.get(CONTENT_TYPE).and_then(|v| v.to_str().ok()).unwrap_or_default();
    text.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}
