//! The names of objects whose contents must stay on the control plane.

use std::collections::BTreeSet;

use super::client::{Api, FEW_NAMESPACES};
use crate::core::error::{Error, Result};
use crate::host::Query;

/// `NAMESPACE/NAME` for each object of a resource like `secrets` in these namespaces. Others may be included.
pub async fn names(api: Api<'_>, resource: &str, namespaces: &BTreeSet<&str>) -> Result<BTreeSet<String>> {
    let selectors: Vec<String> = match namespaces.len() {
        ..=FEW_NAMESPACES => namespaces.iter().map(|namespace| format!("metadata.namespace={namespace}")).collect(),
        _ => vec![String::new()],
    };
    let failed = |cause: Error| Error::failed(format!("failed to list the {resource}")).on(api.0.name()).source(cause);

    let mut names = BTreeSet::new();
    for selector in selectors {
        let answer = api.probe(Query::Names.probe(&[resource, &selector])).await?;
        let Some(lines) = answer.output().map_err(failed)?.strip_suffix("end\n") else {
            return Err(failed(Error::failed("the answer is incomplete")));
        };
        names.extend(lines.lines().map(str::to_owned));
    }
    Ok(names)
}
