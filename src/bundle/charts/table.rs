//! The images that operators of well-known charts start although no object names them, from the embedded
//! `bundles/charts.toml`. Pure.

use std::sync::LazyLock;

use serde::Deserialize;

use crate::core::error::{Error, Result};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    chart: Vec<Entry>,
}

/// The images of some versions of a chart.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    name: String,
    /// Chart versions without a leading `v`.
    versions: Vec<String>,
    /// Full names, in which `{version}` is replaced by the version of the chart.
    images: Vec<String>,
    #[cfg_attr(not(test), expect(dead_code, reason = "for people; a test holds that it is there"))]
    source: Vec<String>,
}

static TABLE: LazyLock<std::result::Result<Table, toml::de::Error>> =
    LazyLock::new(|| toml::from_str(include_str!("../../../bundles/charts.toml")));

/// The table's information on a version of a chart.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Known {
    /// The chart is not in the table.
    Nothing,
    /// The images that its operator starts.
    Images(Vec<String>),
    /// The table has only these other versions of the chart.
    Others(Vec<&'static str>),
}

/// Looks up a version of a chart in the table.
pub(super) fn known(chart: &str, version: &str) -> Result<Known> {
    // The table is embedded, and a test parses it, so this error does not occur in a release.
    let table = TABLE.as_ref().map_err(|e| Error::failed(format!("failed to read bundles/charts.toml: {e}")))?;
    let plain = version.trim_start_matches('v');
    let entries: Vec<&Entry> = table.chart.iter().filter(|e| e.name == chart).collect();
    if let Some(entry) = entries.iter().find(|e| e.versions.iter().any(|v| v == plain)) {
        return Ok(Known::Images(entry.images.iter().map(|i| i.replace("{version}", plain)).collect()));
    }
    let others: Vec<&str> = entries.iter().flat_map(|e| &e.versions).map(String::as_str).collect();
    Ok(if entries.is_empty() { Known::Nothing } else { Known::Others(others) })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::core::image::full_name;

    #[test]
    fn chart_table_has_full_image_names_sources_and_unique_versions() {
        let table = TABLE.as_ref().unwrap_or_else(|e| panic!("{e}"));
        let mut seen = BTreeSet::new();
        for entry in &table.chart {
            // The entry of rancher only causes the warning.
            let is_warning = entry.name == "rancher";
            assert_eq!([entry.versions.is_empty(), entry.images.is_empty()], [is_warning; 2], "{}", entry.name);
            assert!(!entry.source.is_empty() && entry.source.iter().all(|s| s.starts_with("https://github.com/")));
            for version in &entry.versions {
                assert!(!version.starts_with('v') && seen.insert((&entry.name, version)), "{} {version}", entry.name);
                for image in &entry.images {
                    let image = image.replace("{version}", version);
                    assert_eq!(full_name(&image).as_ref(), Some(&image));
                }
            }
        }
    }

    #[test]
    fn unlisted_chart_version_is_distinguished_from_unlisted_chart() {
        let images = known("tigera-operator", "v3.30.3").unwrap_or_else(|e| panic!("{e}"));
        let Known::Images(images) = images else { panic!("{images:?}") };
        assert!(images.contains(&"docker.io/calico/node:v3.30.3".to_owned()), "{images:?}");
        let others = known("tigera-operator", "v2.0.0").unwrap_or_else(|e| panic!("{e}"));
        assert!(matches!(&others, Known::Others(all) if all.contains(&"3.30.3")), "{others:?}");
        assert_eq!(known("rancher", "2.12.3").ok(), Some(Known::Others(Vec::new())));
        assert_eq!(known("web", "1.0.0").ok(), Some(Known::Nothing));
    }
}
