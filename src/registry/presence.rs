//! Asks the site's registry for the images of a bundle, as the nodes will.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use reqwest::{Method, StatusCode};

use super::names::place;
use crate::bundle::{Artifact, ArtifactKind, BundleManifest};
use crate::core::error::{Error, Result};
use crate::core::image::ImageName;
use crate::inventory::Inventory;
use crate::oci::http::read_password;
use crate::oci::push::{Carried, Remote};

/// A plan must not wait long for a registry that only the nodes reach.
const TIMEOUT: Duration = Duration::from_secs(15);

/// What would keep the nodes from pulling.
#[derive(Debug, Default)]
pub struct Presence {
    /// The names of the bundle's images that none of `registry.urls` has.
    pub missing: BTreeSet<String>,
    /// The registries that accept only tokens, while the nodes have none.
    pub need_tokens: Vec<String>,
}

impl Presence {
    /// A node tries each registry.
    fn or(self, other: Self) -> Self {
        Self { missing: &self.missing & &other.missing, need_tokens: [self.need_tokens, other.need_tokens].concat() }
    }
}

/// Requests the bundle's images from `registry.urls`.
///
/// Errors: none of them answers.
pub async fn missing_images(inv: &Inventory, bundle: &BundleManifest) -> Result<Presence> {
    let mut presence: Result<Presence> = Err(Error::invalid("[registry] has no `urls`"));
    for url in &inv.registry.urls {
        let late = |_| Error::failed(format!("{url} did not answer within {} s", TIMEOUT.as_secs()));
        let here = tokio::time::timeout(TIMEOUT, presence_at(inv, bundle, url)).await.map_err(late).and_then(|all| all);
        presence = match (presence, here) {
            (Ok(before), Ok(here)) => Ok(before.or(here)),
            (Ok(known), Err(_)) | (Err(_), Ok(known)) => Ok(known),
            (Err(_), Err(error)) => Err(error),
        };
        if presence.as_ref().is_ok_and(|presence| presence.missing.is_empty()) {
            break;
        }
    }
    presence
}

async fn presence_at(inv: &Inventory, bundle: &BundleManifest, url: &str) -> Result<Presence> {
    let registry = &inv.registry;
    let host = url.split('/').nth(2).unwrap_or_default();
    let login = registry.auth.as_ref().map(|auth| {
        let file = auth.password_file.as_ref().map(|file| inv.locate(file));
        read_password(host, auth.password_env.as_deref(), file.as_deref()).map(|password| (auth.user.clone(), password))
    });
    let ca = registry.ca_file.as_ref().map(|file| inv.locate(file));
    let remote = &Remote::new(host, url.starts_with("http://"), ca.as_deref(), login.transpose()?)?;
    let has_own_mirror =
        |image: &Artifact| inv.runtime.mirrors.keys().any(|name| image.name.starts_with(&format!("{name}/")));
    let images = bundle.artifacts.iter().filter(|a| a.kind == ArtifactKind::Image && !has_own_mirror(a));
    let (mut asked, mut sample) = (Vec::new(), None);
    for image in images {
        let place = place(image)?;
        let repository =
            registry.prefix.iter().map(|prefix| format!("{prefix}/")).collect::<String>() + &place.repository;
        let reference = ImageName::of(&image.name).digest.map_or(place.tag, str::to_owned);
        sample = Some(remote.url(&format!("{repository}/manifests/{reference}")));
        asked.push(lacks(remote, image.name.clone(), repository, reference));
    }
    let answers: Vec<Option<String>> = futures::stream::iter(asked).buffer_unordered(8).try_collect().await?;

    let mut presence = Presence { missing: answers.into_iter().flatten().collect(), need_tokens: Vec::new() };
    if let Some(manifest) = sample.filter(|_| !registry.tokens)
        && remote.refuses_basic(&manifest).await
    {
        presence.need_tokens.push(url.to_owned());
    }
    Ok(presence)
}

async fn lacks(remote: &Remote, image: String, repository: String, reference: String) -> Result<Option<String>> {
    let (url, scopes) =
        (remote.url(&format!("{repository}/manifests/{reference}")), [format!("repository:{repository}:pull")]);
    let fine = [StatusCode::OK, StatusCode::NOT_FOUND];
    let answer = remote
        .once(&Method::HEAD, &url, &scopes, Carried::AcceptManifests, &fine)
        .await
        .map_err(|failure| failure.error)?;
    Ok((answer.status() == StatusCode::NOT_FOUND).then_some(image))
}
