//! Creates the deleted objects of a release again. They come from the manifest that helm has stored, because a new
//! rendering could have other passwords.

use std::time::Duration;

use serde_json::{Value, json};

use crate::action::Notes;
use crate::action::execute::Context;
use crate::cluster::state::addons::manifest_objects::{ManifestObjects, is_missing, release_record};
use crate::cluster::state::addons::removal::{Objects, ReleaseName};
use crate::core::StepNote;
use crate::core::error::{Context as _, Error, Result};
use crate::host::{Command, Script};

/// Admission webhooks may delay each object.
const TIMEOUT: Duration = Duration::from_secs(180);

/// Creates the recorded objects of a release that are missing, and records those that exist then.
pub(super) async fn keep_objects(ctx: &Context, host: &str, release: &ReleaseName, notes: Notes<'_>) -> Result<()> {
    let ReleaseName { namespace, name } = release;
    let attempted = format!("complete the objects of release {release}");
    let failed = || format!("failed to {attempted}");

    let recorded = ctx.probe(host, ManifestObjects::release_probe(namespace, name)).await?;
    let missing = match ManifestObjects::read(&recorded).context(failed)? {
        ManifestObjects::Unrecorded => Vec::new(),
        ManifestObjects::Recorded { missing, .. } => missing,
    };
    let stored = ctx.probe(host, release.probe(true)).await?;
    let manifest = stored.output().context(failed)?.strip_prefix("ours\n");
    let manifest = manifest.ok_or_else(|| Error::failed(format!("release {release} is not installed")).on(host))?;

    let all = Objects::read(manifest, release)?.complete(release);
    let deleted: Vec<Value> = all.iter().filter(|one| is_among(one, &missing)).map(|one| owned(one, release)).collect();
    let created = if deleted.is_empty() { String::new() } else { list(deleted) };
    let input = format!("{created}\n{}\n", list(all.iter().map(reference).collect()));

    let record = release_record(namespace, name);
    let command = Command::script(Script::KeepObjects, &[&record]).stdin(input).timeout(TIMEOUT);
    ctx.must(host, command, &attempted).await.map_err(|error| {
        let forget = format!("kubectl -n kube-system delete configmap {record}");
        error.hint(format!(
            "repair the cause and run apply again; to accept that objects are gone, first run `{forget}`"
        ))
    })?;

    missing.into_iter().for_each(|words| notes(StepNote::Text(format!("{words}, and was created again"))));
    Ok(())
}

fn is_among(object: &Value, missing: &[String]) -> bool {
    let metadata = &object["metadata"];
    let [kind, namespace, name] =
        [&object["kind"], &metadata["namespace"], &metadata["name"]].map(|text| text.as_str().unwrap_or_default());

    [format!("{namespace}/{name}"), name.to_owned()].iter().any(|name| missing.contains(&is_missing(kind, name)))
}

/// The object with the label and the annotations that helm adds when it sends one.
fn owned(object: &Value, release: &ReleaseName) -> Value {
    let mut object = object.clone();
    for (table, key, value) in [
        ("labels", "app.kubernetes.io/managed-by", "Helm"),
        ("annotations", "meta.helm.sh/release-name", &release.name),
        ("annotations", "meta.helm.sh/release-namespace", &release.namespace),
    ] {
        let mut entries = object["metadata"][table].as_object().cloned().unwrap_or_default();
        entries.insert(key.into(), value.into());
        object["metadata"][table] = entries.into();
    }
    object
}

fn reference(object: &Value) -> Value {
    let metadata = json!({ "namespace": object["metadata"]["namespace"], "name": object["metadata"]["name"] });
    json!({ "apiVersion": object["apiVersion"], "kind": object["kind"], "metadata": metadata })
}

fn list(items: Vec<Value>) -> String {
    json!({ "apiVersion": "v1", "kind": "List", "items": items }).to_string()
}
