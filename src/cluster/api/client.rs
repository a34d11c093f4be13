//! Reads objects through a control plane.

use std::collections::BTreeSet;

use serde::de::DeserializeOwned;

use super::path::{ApiPath, Resource};
use super::response::{Failure, Page, parse, parse_page};
use crate::core::error::{Error, Result};
use crate::host::{Answer, Host, Probe};

/// The number of objects in a page, which bounds the memory on the control plane.
const PAGE_SIZE: &str = "500";
/// Several times the pages of the largest cluster that Kubernetes supports. A node must not keep a list open for ever.
const MOST_PAGES: usize = 2000;
/// For more namespaces than these, one list of the cluster needs fewer requests.
pub(super) const FEW_NAMESPACES: usize = 2;

/// The API as one control plane reaches it.
///
/// An error has the kind `Unreachable` when the connection to that host is its cause, and `Failed` when the API is.
#[derive(Clone, Copy)]
pub struct Api<'a>(pub &'a dyn Host);

impl Api<'_> {
    /// Sends one probe to the control plane.
    pub async fn probe(self, probe: Probe) -> Result<Answer> {
        Ok(self.0.probe(&[probe]).await?.pop().unwrap_or(Answer::Absent))
    }

    /// One object. `None` when it does not exist.
    pub async fn get<T: DeserializeOwned>(self, path: &ApiPath) -> Result<Option<T>> {
        let answer = self.probe(path.probe()).await?;
        if is_not_found(&answer) {
            return Ok(None);
        }
        parse(&answer).map(Some).map_err(|cause| self.failed(path, cause))
    }

    /// All objects of a list.
    pub async fn list<T: DeserializeOwned + Send>(self, path: &ApiPath) -> Result<Vec<T>> {
        let mut all = Vec::new();
        self.pages(path, |page| all.extend(page.items)).await?;
        Ok(all)
    }

    /// Passes pages with all objects of these namespaces to `read`. They may have objects of other namespaces too.
    pub async fn pages_within<T: DeserializeOwned>(
        self,
        resource: Resource<'_>,
        namespaces: &BTreeSet<&str>,
        mut read: impl FnMut(Page<T>) + Send,
    ) -> Result<()> {
        if namespaces.len() > FEW_NAMESPACES {
            return self.pages(&resource.all(), read).await;
        }
        for namespace in namespaces {
            self.pages(&resource.within(namespace), &mut read).await?;
        }
        Ok(())
    }

    /// Passes each page of a list to `read`, which keeps what it needs.
    pub async fn pages<T: DeserializeOwned>(self, path: &ApiPath, mut read: impl FnMut(Page<T>) + Send) -> Result<()> {
        let mut read_page = |answer: &Answer| {
            let page: Page<T> = parse_page(answer)?;
            let next = page.next();
            read(page);
            Ok(next)
        };
        self.follow(path, &mut read_page).await
    }

    async fn follow(self, path: &ApiPath, read: &mut ReadPage<'_>) -> Result<()> {
        let mut first = path.clone().with("limit", PAGE_SIZE);
        let mut answer = self.probe(first.probe()).await?;
        if let Some(beta) = first.as_beta().filter(|_| is_not_found(&answer)) {
            answer = self.probe(beta.probe()).await?;
            first = beta;
        }

        for _ in 0..MOST_PAGES {
            let Some(token) = read(&answer).map_err(|cause| self.failed(path, cause))? else { return Ok(()) };
            answer = self.probe(first.clone().with("continue", &token).probe()).await?;
        }
        Err(self.failed(path, Error::failed(format!("the list has more than {MOST_PAGES} pages"))))
    }

    fn failed(self, path: &ApiPath, cause: Error) -> Error {
        Error::failed(format!("failed to read {path} from the API")).on(self.0.name()).source(cause)
    }
}

/// Reads a page, and returns the token for the next one.
type ReadPage<'a> = dyn FnMut(&Answer) -> Result<Option<String>> + Send + 'a;

fn is_not_found(answer: &Answer) -> bool {
    Failure::of(answer).is_some_and(|failure| failure.code == Some(404))
}
