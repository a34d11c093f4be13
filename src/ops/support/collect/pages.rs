//! Reads the long lists of the API in pages.

use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;

use super::{ANSWER, FAILURES, Reader};
use crate::cluster::api::ApiPath;
use crate::core::error::{Error, Result};
use crate::ops::support::item::{Form, Item};
use crate::ops::support::listings::PAGE;
use crate::ops::support::sources::Source;

impl Reader<'_> {
    /// Stores a source of the API. `server` has the arguments of kubectl that select an API server.
    pub(super) async fn store_list(&mut self, source: &Source, server: &[String]) {
        if self.failures >= FAILURES || self.count(source, server).await <= PAGE {
            return self.store(source).await;
        }

        let mut rows = Vec::new();
        let result = self.read_rows(source, server, &mut rows).await;
        if source.form == Form::Log {
            rows.sort();
        }

        let path = format!("{}/{}", self.folder, source.path);
        let mut item = Item::new(&path, "pages of the API", source.form, &rows.concat(), self.budget.next());
        if let Err(error) = result {
            item = item.failed(&error.in_short());
        }
        self.items.push(self.budget.spend(item));
    }

    /// About the number of its objects. When the API does not answer, the command of the source reports why.
    async fn count(&self, source: &Source, server: &[String]) -> u64 {
        let mut count: u64 = 0;
        for listing in &source.listings {
            let Ok(page) = self.page(&listing.path.clone().with("limit", "1"), server).await else { break };
            count = count.saturating_add(page["metadata"]["remainingItemCount"].as_u64().unwrap_or(0));
        }
        count
    }

    /// Reads until the item is full. The newest rows of a log may be on any page, so it is read further.
    async fn read_rows(&self, source: &Source, server: &[String], rows: &mut Vec<String>) -> Result<()> {
        let begun = Instant::now();
        for listing in &source.listings {
            rows.extend(listing.heading());
            let first = listing.path.clone().with("limit", &PAGE.to_string());
            let mut next = Some(first.clone());

            while let Some(path) = next {
                let bytes: usize = rows.iter().map(String::len).sum();
                if source.form != Form::Log && bytes > self.budget.next() {
                    return Ok(());
                }
                if bytes > ANSWER || begun.elapsed() > Duration::from_secs(self.scope.seconds) {
                    return Err(Error::failed("the list is too long for the limits of an item"));
                }

                let page = self.page(&path, server).await?;
                let objects = page["items"].as_array().ok_or_else(|| Error::failed("the answer is not a list"))?;
                rows.extend(objects.iter().map(|object| listing.row(object)));

                let token = page["metadata"]["continue"].as_str().filter(|token| !token.is_empty());
                next = token.map(|token| first.clone().with("continue", token));
            }
        }
        Ok(())
    }

    async fn page(&self, path: &ApiPath, server: &[String]) -> Result<Value> {
        let request = Source::new("", Form::Text, "kubectl get --raw").with(&[path.to_string()]).with(server);
        let answer = self.run(&request, ANSWER / 2).await?;
        // An error must not quote the page, which may contain secrets.
        let page = answer.output().ok().and_then(|text| serde_json::from_str(text).ok());
        page.ok_or_else(|| Error::failed("a page of the list is unreadable"))
    }
}
