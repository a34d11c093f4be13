//! Merges a file with settings into the inventory of a lab.

use std::path::Path;

use crate::core::error::{Context as _, Error, Result};
use crate::core::escape::comment;

/// `base` merged with `more`, which was read from `shown`. Tables are merged key by key, charts by their names, and all
/// other values are replaced.
pub(super) fn overlay(base: &str, more: &str, shown: &Path) -> Result<String> {
    let mut table: toml::Table = base.parse().context(|| "failed to read the lab's inventory back".into())?;
    crate::core::limits::check_toml(more).map_err(|e| Error::beyond(shown.display(), e))?;
    let more: toml::Table =
        more.parse().map_err(|e| Error::invalid(format!("failed to read {}", shown.display())).source(e))?;
    lay(&mut table, more);
    let text = toml::to_string(&table).context(|| "failed to write the lab's inventory".into())?;
    let header = base.lines().next().filter(|line| line.starts_with('#')).unwrap_or("#");
    Ok(format!("{header}\n# It is merged with {}.\n\n{text}", comment(&shown.display().to_string())))
}

fn lay(base: &mut toml::Table, more: toml::Table) {
    for (key, value) in more {
        match (base.get_mut(&key), value) {
            (Some(toml::Value::Table(inner)), toml::Value::Table(more)) => lay(inner, more),
            (Some(toml::Value::Array(charts)), toml::Value::Array(more)) if key == "charts" && !more.is_empty() => {
                more.into_iter().for_each(|chart| lay_chart(charts, chart));
            }
            (_, value) => {
                base.insert(key, value);
            }
        }
    }
}

/// Amends the chart with the same name, and with the same namespace if `chart` has one. Any other chart is added.
fn lay_chart(charts: &mut Vec<toml::Value>, chart: toml::Value) {
    let is_amended = |own: &&mut toml::Value| {
        let has_namespace = chart.get("namespace").is_none_or(|namespace| own.get("namespace") == Some(namespace));
        own.get("name") == chart.get("name") && has_namespace
    };
    match (charts.iter_mut().find(is_amended), chart) {
        (Some(toml::Value::Table(own)), toml::Value::Table(more)) => lay(own, more),
        (_, chart) => charts.push(chart),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlay_merges_tables_and_replaces_other_values() {
        let text = overlay("[a]\nx = 1\ny = 2\n[[h]]\nn = 1\n", "[a]\ny = 3\n[[c]]\nz = 1\n", Path::new("f"));
        let table: toml::Table = text.unwrap_or_default().parse().unwrap_or_default();
        let wanted: toml::Table = "a = { x = 1, y = 3 }\nh = [{ n = 1 }]\nc = [{ z = 1 }]".parse().unwrap_or_default();
        assert_eq!(table, wanted);
        assert_eq!(overlay("", "[", Path::new("f")).map_err(|e| e.to_string()), Err("failed to read f".into()));
    }
}
