//! Helm releases and manifests on the cluster.

use base64::Engine as _;

use super::manifest_objects::manifest_record;
use chrono::{DateTime, Utc};

use crate::bundle::values_for_helm;
use crate::core::Digest;
use crate::host::{Answer, Command, Probe, Query, Script};
use crate::inventory::{Chart, Inventory};

/// The label of every release that provision installs. It separates them from the releases of others.
pub(crate) const RELEASE_LABEL: &str = "provision=yes";

/// The description of a release of the packaged chart `digest` with the settings of `chart`. helm stores it with the
/// revision, so a probe can compare it. A rollback by helm replaces the description, and the release then counts as
/// changed.
#[must_use]
pub fn release_mark(digest: &Digest, chart: &Chart) -> String {
    let mut all = vec![serde_json::json!(digest.to_string()), serde_json::json!(chart.values_texts())];
    all.extend(chart.pod_security.map(|standard| serde_json::json!(standard)));
    format!("provision {}", Digest::of(serde_json::Value::Array(all).to_string().as_bytes()))
}

/// The values of a chart, as the standard input of a script that runs helm.
pub(crate) fn values_input(chart: &Chart) -> String {
    // An empty line would end the values.
    let texts = chart.values_texts().into_iter().filter(|text| !text.is_empty());
    texts.map(|text| base64::engine::general_purpose::STANDARD.encode(values_for_helm(&text)) + "\n").collect()
}

/// A script that renders a chart on a control plane. `path` is the chart there, or empty when it follows on standard input.
pub(crate) fn render_command(script: Script, chart: &Chart, digest: &Digest, path: &str) -> Command {
    let args = [path, digest.hex(), &chart.name, &chart.namespace, &chart.skip_schema_validation.to_string()];
    Command::script(script, &args).stdin(values_input(chart) + "\n")
}

/// The probe for the newest revision of a release.
pub(crate) fn release_probe(release: &str, namespace: &str) -> Probe {
    Query::Release.probe(&[release, namespace])
}

/// Whether the newest revision is deployed and has this description.
pub(crate) fn is_released(answer: &Answer, mark: &str) -> bool {
    let Ok(stdout) = answer.output() else { return false };
    let revisions: Vec<serde_json::Value> = serde_json::from_str(stdout).unwrap_or_default();
    let text = |key: &str| revisions.last().and_then(|r| r.get(key)?.as_str());
    text("status") == Some("deployed") && text("description") == Some(mark)
}

/// The probe whether `kubectl diff` shows a change for the manifest, or its record is missing. The node's content store
/// must have the file.
pub(crate) fn manifest_probe(name: &str, digest: &Digest, server_side: bool, namespace: Option<&str>) -> Probe {
    let record = manifest_record(name);
    let arguments = [digest.hex(), if server_side { "true" } else { "false" }, &record];
    Query::Manifest.probe(&arguments.into_iter().chain(namespace).collect::<Vec<_>>())
}

/// The probe for all releases that provision installed.
#[must_use]
pub fn releases_probe() -> Probe {
    Query::Releases.probe(&[RELEASE_LABEL])
}

/// The releases, as `namespace/name`, that provision installed and the inventory does not list any more.
#[must_use]
pub fn left_over_releases(answer: &Answer, inv: &Inventory) -> Vec<String> {
    let Ok(stdout) = answer.output() else { return Vec::new() };
    let releases: Vec<serde_json::Value> = serde_json::from_str(stdout).unwrap_or_default();
    let named = |namespace: &str, name: &str| inv.charts.iter().any(|c| c.namespace == namespace && c.name == name);
    releases
        .iter()
        .filter_map(|r| Some((r.get("namespace")?.as_str()?, r.get("name")?.as_str()?)))
        .filter(|(namespace, name)| !named(namespace, name))
        .map(|(namespace, name)| format!("{namespace}/{name}"))
        .collect()
}

/// The releases, as `namespace/name`, of other charts than the built-in one. They may have data, whatever their name is.
#[must_use]
pub fn releases_of_other_charts(answer: &Answer) -> Vec<String> {
    let releases: Vec<serde_json::Value> =
        serde_json::from_str(answer.output().unwrap_or_default()).unwrap_or_default();
    let is_other =
        |release: &&serde_json::Value| release["chart"].as_str().is_some_and(|chart| !chart.starts_with("objects-"));
    releases.iter().filter(is_other).filter_map(full_name).collect()
}

fn full_name(release: &serde_json::Value) -> Option<String> {
    Some(format!("{}/{}", release["namespace"].as_str()?, release["name"].as_str()?))
}

/// The releases, as `namespace/name`, that were changed after `since`, or at an unreadable time. `None` when the answer
/// to [`releases_probe`] cannot be read.
#[must_use]
pub fn updated_releases(answer: &Answer, since: DateTime<Utc>) -> Option<Vec<String>> {
    let releases: Vec<serde_json::Value> = serde_json::from_str(answer.output().ok()?).ok()?;
    let is_newer = |release: &&serde_json::Value| {
        // The name of the time zone follows its offset.
        let time = DateTime::parse_and_remainder(release["updated"].as_str().unwrap_or_default(), "%F %T%.f %z");
        !time.is_ok_and(|(time, _)| time <= since)
    };

    releases.iter().filter(is_newer).map(full_name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell_answer(stdout: &str) -> Answer {
        Answer::Shell { code: 0, stdout: stdout.into(), stderr: String::new() }
    }

    #[test]
    fn releases_that_changed_after_a_time_are_listed() {
        let list = r#"[{"name":"old","namespace":"a","updated":"2027-01-05 03:59:59.123456789 +0200 EET"},
            {"name":"new","namespace":"a","updated":"2027-01-05 02:00:01 +0000 UTC"},{"name":"unknown","namespace":"a"}]"#;
        let since = "2027-01-05T02:00:00Z".parse().unwrap_or_default();

        assert_eq!(updated_releases(&shell_answer(list), since), Some(vec!["a/new".into(), "a/unknown".into()]));
        assert_eq!(updated_releases(&shell_answer(""), since), None);
    }

    #[test]
    fn helm_releases_removed_from_inventory_are_listed() {
        let text = include_str!("../../../../inventories/charts.toml");
        let inv = crate::inventory::parse(text).unwrap_or_else(|d| panic!("{d:?}")).inventory;
        let list = r#"[{"name":"hello","namespace":"hello","revision":"2"},{"name":"hello","namespace":"shop"}]"#;
        assert_eq!(left_over_releases(&shell_answer(list), &inv), ["shop/hello"]);
        for nothing in ["", "[]", "{}", "not json"] {
            assert!(left_over_releases(&shell_answer(nothing), &inv).is_empty());
        }
    }

    #[test]
    fn helm_release_is_current_only_if_deployed_with_same_chart_and_values() {
        let text = include_str!("../../../../inventories/charts.toml");
        let chart = crate::inventory::parse(text).unwrap_or_else(|d| panic!("{d:?}")).inventory.charts.remove(0);
        let digest = Digest::of(b"chart");
        let mark = release_mark(&digest, &chart);
        let mut other = chart.clone();
        other.values.insert("a".into(), serde_json::json!(2));
        assert_ne!(mark, release_mark(&digest, &other));
        assert_ne!(mark, release_mark(&Digest::of(b"other"), &chart));
        // The boundary between two files of values changes the description.
        let with = |texts: &[&str]| {
            let mut chart = chart.clone();
            chart.file_texts.0 = texts.iter().map(ToString::to_string).collect();
            release_mark(&digest, &chart)
        };
        assert_ne!(with(&["a", "b"]), with(&["ab"]));
        other = chart.clone();
        other.pod_security = Some(crate::inventory::PodSecurity::Baseline);
        assert_ne!(mark, release_mark(&digest, &other));
        let with = |status: &str, description: &str| {
            shell_answer(
                &serde_json::json!([{ "revision": 2, "status": status, "description": description }]).to_string(),
            )
        };
        assert!(is_released(&with("deployed", &mark), &mark));
        for (status, description) in
            [("failed", mark.as_str()), ("pending-upgrade", &mark), ("deployed", "Rollback to 1"), ("deployed", "")]
        {
            assert!(!is_released(&with(status, description), &mark), "{status} {description}");
        }
        let lost = Answer::Shell { code: 1, stdout: String::new(), stderr: "Error: release: not found".into() };
        for answer in [lost, shell_answer(""), shell_answer("[]"), shell_answer("{"), Answer::Absent] {
            assert!(!is_released(&answer, &mark));
        }
    }

    #[test]
    fn chart_of_the_user_is_told_from_the_built_in_one_whatever_its_release_is_called() {
        let release = |namespace: &str, chart: &str| serde_json::json!({ "name": "access", "namespace": namespace, "chart": chart });
        let answer = Answer::printed(
            serde_json::json!([release("a", "objects-1.0.0"), release("b", "portal-2.1.0")]).to_string(),
        );

        assert_eq!(releases_of_other_charts(&answer), ["b/access"]);
    }
}
