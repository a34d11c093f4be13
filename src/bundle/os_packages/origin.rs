//! The repository from which packages are locked.

use reqwest::Url;

use super::catalog::inside;
use crate::core::error::{Error, Result};
use crate::core::escape::comment;
use crate::oci::http::Web;

/// The origin of a repository's packages, and the key that signed them.
#[derive(Debug, Clone)]
pub(super) struct Origin {
    pub(super) repository: String,
    /// The URL that the packages' paths are relative to.
    pub(super) base: String,
    /// The directory of a flat repository's index. apt does not use it, but some indices have paths that start there.
    pub(super) other_base: Option<String>,
    /// The URL of its metadata.
    pub(super) release: String,
    /// The fingerprint of the key that signed the metadata; `None` when the packages are signed instead.
    pub(super) key: Option<String>,
}

impl Origin {
    /// The URL of a package with this path in the index. The index of an rpm repository may name another place.
    ///
    /// Errors (`Invalid`): that place is no URL of HTTP, or would get a login without encryption.
    pub(super) async fn url_of(&self, web: &Web<'_>, path: &str) -> Result<String> {
        if inside(&self.release, path).is_err() {
            let url = Url::parse(&format!("{}/", self.base)).and_then(|base| base.join(path)).ok();
            let url = url
                .filter(|url| matches!(url.scheme(), "http" | "https") && url.password().is_none())
                .ok_or_else(|| {
                    Error::invalid(format!(
                        "the index of {} names `{}`, which is no URL of HTTP",
                        self.repository,
                        comment(path)
                    ))
                    .hint("create the index again without --baseurl")
                })?;
            return web.keeps_login_encrypted(&self.release, url.as_str()).map(|()| url.into());
        }

        let url = format!("{}/{path}", self.base);
        Ok(match &self.other_base {
            Some(other) if web.file(&url).is_missing().await => format!("{other}/{path}"),
            _ => url,
        })
    }
}
