//! Lists signatures where clients search for them in a registry without the referrers API:
//! <https://github.com/opencontainers/distribution-spec/blob/v1.1.0/spec.md#pushing-manifests-with-subject>.

use std::collections::BTreeSet;

use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use super::catalog::Repository;
use super::upload::push_scope;
use crate::core::error::{Error, Result};
use crate::core::{Digest, limits};
use crate::oci::http::body;
use crate::oci::pull::{INDEX_TYPES, NO_REFERRERS_API, items_of, referrers_tag};
use crate::oci::push::{Carried, Remote};

/// Adds the referrers of a repository, which the registry has under `name`, to the index of each subject. The entries of
/// other signers stay. Returns the number of the indexes that have changed.
pub(super) async fn list_referrers(remote: &Remote, name: &str, repository: &Repository) -> Result<usize> {
    let subjects: BTreeSet<&Digest> =
        repository.manifests.values().filter_map(|own| Some(&own.refers.as_ref()?.subject)).collect();
    let Some(first) = subjects.first() else { return Ok(0) };
    let of_api = read(remote, name, &format!("referrers/{first}"), &NO_REFERRERS_API).await?;
    if of_api.is_some_and(|list| items_of(&list, "manifests").is_some()) {
        return Ok(0);
    }

    let mut changed = 0;
    for subject in subjects {
        let tag = referrers_tag(subject);
        let old = read(remote, name, &format!("manifests/{tag}"), &[StatusCode::NOT_FOUND]).await?;
        let mut entries = old.map_or(Some(Vec::new()), |index| items_of(&index, "manifests")).ok_or_else(|| {
            Error::refused(format!("{name}:{tag} is not an index, and clients search there for signatures"))
                .hint("delete that tag in the registry, then push again")
        })?;

        let mut new: Vec<Value> = repository.referrers(subject, None);
        new.retain(|own| entries.iter().all(|entry| entry["digest"] != own["digest"]));
        if new.is_empty() {
            continue;
        }
        entries.extend(new);
        let index = json!({ "schemaVersion": 2, "mediaType": INDEX_TYPES[0], "manifests": entries }).to_string();
        remote.put_manifest(name, &tag, index.as_bytes(), INDEX_TYPES[0]).await?;
        changed += 1;
    }
    Ok(changed)
}

/// `None` for an answer with one of the statuses `missing`.
async fn read(remote: &Remote, name: &str, path: &str, missing: &[StatusCode]) -> Result<Option<Vec<u8>>> {
    let (url, fine) = (remote.url(&format!("{name}/{path}")), [missing, &[StatusCode::OK]].concat());
    let answer = remote.send(&Method::GET, &url, &[push_scope(name)], Carried::AcceptManifests, &fine).await?;
    if answer.status() != StatusCode::OK {
        return Ok(None);
    }
    body(answer, limits::METADATA, url.as_str()).await.map(Some)
}
