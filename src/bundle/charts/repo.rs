//! Finds charts in the index of a chart repository. Pure.

use std::fmt;

use serde::de::{Deserialize as _, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor};

use super::yaml::Node;
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::core::image::{ImageName, full_name};
use crate::core::limits;

/// The place of a chart.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Listed {
    /// A packaged chart.
    File {
        /// Its URL.
        url: String,
        /// Its digest, when the index contains it.
        digest: Option<Digest>,
    },
    /// A chart in an OCI registry: `registry/path/name`, with its tag or digest.
    Oci(String),
}

/// An index entry of the chart.
struct Entry<'a> {
    version: &'a str,
    url: Option<&'a str>,
    digest: Option<&'a str>,
}

impl<'a> Entry<'a> {
    /// Returns `None` for an entry without a version, which helm skips too.
    fn read(entry: &'a Node) -> Option<Self> {
        let url = match entry.get("urls") {
            Some(Node::List(urls)) => urls.first().and_then(Node::text),
            _ => None,
        };
        let digest = entry.get("digest").and_then(Node::text).filter(|d| !d.is_empty());
        Some(Self { version: entry.get("version")?.text().filter(|v| !v.is_empty())?, url, digest })
    }
}

fn entries_of(index: &str, base: &str, chart: &str) -> Result<Vec<Node>> {
    let parser = limits::yaml::documents(index).map_err(|e| Error::beyond(format!("{base}/index.yaml"), e))?;
    let index = Under(&["entries", chart])
        .deserialize(parser)
        .map_err(|e| Error::invalid(format!("{base}/index.yaml is not the index of a chart repository")).source(e))?;
    let all = match index {
        Some(Node::List(entries)) => entries,
        Some(_) => Vec::new(),
        None => {
            return Err(Error::invalid(format!("{base} has no chart {chart}"))
                .hint("`helm search repo` lists the charts of a repository"));
        }
    };
    Ok(all)
}

/// All versions of a chart in the text of `base`'s index.yaml.
pub(crate) fn listed_versions(index: &str, base: &str, chart: &str) -> Result<Vec<String>> {
    Ok(entries_of(index, base, chart)?.iter().filter_map(Entry::read).map(|entry| entry.version.to_owned()).collect())
}

/// Finds this exact version of a chart in the text of `base`'s index.yaml.
pub(super) fn find(index: &str, base: &str, chart: &str, version: &str) -> Result<Listed> {
    let all = entries_of(index, base, chart)?;
    let entries: Vec<Entry<'_>> = all.iter().filter_map(Entry::read).collect();
    let entry = entries.iter().find(|e| e.version == version).ok_or_else(|| {
        let known: Vec<&str> = entries.iter().take(8).map(|e| e.version).collect();
        let mut has = if known.is_empty() { "none that can be read".to_owned() } else { known.join(", ") };
        has += if entries.len() > 8 { ", ..." } else { "" };
        let broken = all.len() - entries.len();
        let skipped = if broken > 0 { format!("; {broken} of its entries have no version") } else { String::new() };
        Error::invalid(format!("{base} has no version {version} of chart {chart}"))
            .hint(format!("it has {has}{skipped}"))
    })?;
    let url = entry.url.ok_or_else(|| Error::invalid(format!("{base} names no URL for {chart} {version}")))?;
    if let Some(reference) = url.strip_prefix("oci://") {
        return oci(reference, version).ok_or_else(|| {
            Error::invalid(format!("{base} names a broken OCI reference for {chart} {version}: `{url}`"))
        });
    }
    let broken = |e| Error::invalid(format!("{base} names a broken URL for {chart} {version}: `{url}`")).source(e);
    // URLs in the index may be relative to the directory of the repository.
    let root = reqwest::Url::parse(&format!("{}/", base.trim_end_matches('/'))).map_err(broken)?;
    let url = root.join(url).map_err(broken)?;
    if !matches!(url.scheme(), "http" | "https") {
        return Err(Error::invalid(format!("{base} names `{url}` for {chart} {version}, which cannot be fetched")));
    }
    let digest = entry.digest.map(str::parse).transpose();
    let digest = digest.context(|| format!("{base} names a broken digest for {chart} {version}"))?;
    Ok(Listed::File { url: url.into(), digest })
}

/// The reference of a chart in a registry, with `version` as its tag when it has none. `None` when it is invalid.
fn oci(reference: &str, version: &str) -> Option<Listed> {
    let last = reference.rsplit('/').next()?;
    let reference = if last.contains([':', '@']) {
        reference.to_owned()
    } else {
        format!("{reference}:{}", version.replace('+', "_"))
    };
    (ImageName::parse(&reference).is_ok() && full_name(&reference).is_some()).then_some(Listed::Oci(reference))
}

/// Reads the value below these nested keys; `None` when a key is missing. Other keys are not parsed, so errors there
/// have no effect, as in helm.
struct Under<'a>(&'a [&'a str]);

impl<'de> DeserializeSeed<'de> for Under<'_> {
    type Value = Option<Node>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        if self.0.is_empty() { Node::deserialize(deserializer).map(Some) } else { deserializer.deserialize_any(self) }
    }
}

impl<'de> Visitor<'de> for Under<'_> {
    type Value = Option<Node>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a map with {}", self.0.join("."))
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some(key) = map.next_key::<Node>()? {
            match self.0 {
                [wanted, rest @ ..] if key.is(&[wanted]) => found = map.next_value_seed(Under(rest))?,
                _ => drop(map.next_value::<IgnoredAny>()?),
            }
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const INDEX: &str = "
apiVersion: v1
entries:
  hello:
    - {name: hello, version: 0.2.0, urls: [hello-0.2.0.tgz], digest: AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA}
    - {name: hello, version: 0.1.0, urls: ['https://cdn.example/h.tgz'], extra: [1]}
    - {name: hello, version: 0.0.1, urls: []}
    - {name: hello, version: 0.0.2, urls: ['file:///etc/passwd']}
generated: 2026-01-01T00:00:00Z
";

    #[test]
    fn chart_url_is_found_only_for_the_exact_version() {
        let find = |version| find(INDEX, "https://charts.example/stable/", "hello", version);
        let file = |version| match find(version).unwrap_or_else(|e| panic!("{e}")) {
            Listed::File { url, digest } => (url, digest.map(|d| d.short().to_owned())),
            Listed::Oci(reference) => panic!("{reference}"),
        };
        let found = file("0.2.0");
        assert_eq!(found, ("https://charts.example/stable/hello-0.2.0.tgz".into(), Some("aaaaaaaaaaaa".into())));
        assert_eq!(file("0.1.0"), ("https://cdn.example/h.tgz".into(), None));
        for bad in ["0.1", "0.3.0", "0.0.1", "0.0.2"] {
            assert!(find(bad).is_err(), "{bad}");
        }
    }

    /// Like helm, the parser skips entries without a valid version, and errors in the entries of other charts.
    #[test]
    fn invalid_index_entries_are_skipped_and_reported_for_the_requested_chart() {
        let index = "
apiVersion: v1
entries:
  bad: [{name: bad, urls: [x]}, null, 7, {name: bad, version: 1, urls: 7}, {version: 1.0.0, version: 1.0.0}]
  1: no list
  none: ~
  worse: {not: a list}
  web:
    - {name: web, urls: [web-0.tgz]}
    - null
    - {name: web, version: 1.0.0, urls: [web-1.0.0.tgz], digest: short}
    - {name: web, version: 1.1.0, urls: ['http://[']}
    - {name: web, version: 1.2.0, urls: 7}
    - {name: web, version: 1.3.0, urls: [web-1.3.0.tgz], maintainers: {a: b, a: b}}
";
        let found = find(index, "https://x.example", "web", "1.3.0").unwrap_or_else(|e| panic!("{}", e.report()));
        assert_eq!(found, Listed::File { url: "https://x.example/web-1.3.0.tgz".into(), digest: None });
        for (version, what) in [
            ("1.0.0", "broken digest"),
            ("1.1.0", "broken URL"),
            ("1.2.0", "names no URL"),
            ("2.0.0", "no version 2.0.0"),
        ] {
            let said =
                find(index, "https://x.example", "web", version).map_err(|e| e.report()).err().unwrap_or_default();
            assert!(said.contains(what) && said.contains("web"), "{said}");
        }
        let said = find(index, "https://x.example", "web", "2.0.0").map_err(|e| e.report()).err().unwrap_or_default();
        assert!(said.contains("2 of its entries have no version"), "{said}");
        for chart in ["bad", "none", "worse", "1"] {
            assert!(find(index, "https://x.example", chart, "1.0.0").is_err(), "{chart}");
        }
        for broken in ["entries: [", "[]", "7"] {
            let said = find(broken, "https://x.example", "web", "1").map_err(|e| e.to_string());
            assert_eq!(said, Err("https://x.example/index.yaml is not the index of a chart repository".into()));
        }
    }

    #[test]
    fn chart_with_oci_url_gives_its_registry_reference() {
        let digest = format!("r.example/charts/web@{}", Digest::of(b"x"));
        for (url, version, wanted) in [
            ("oci://r.example/charts/web:1.0.0", "1.0.0", Some("r.example/charts/web:1.0.0")),
            ("oci://r.example:5000/charts/web", "1.0.0+b.1", Some("r.example:5000/charts/web:1.0.0_b.1")),
            (&format!("oci://{digest}"), "1.0.0", Some(&*digest)),
            ("oci://web", "1.0.0", None),
            ("oci://r.example/A b:1", "1.0.0", None),
        ] {
            let index = format!("entries: {{web: [{{version: {version}, urls: ['{url}'], digest: anything}}]}}");
            let found = find(&index, "https://x.example", "web", version);
            match wanted {
                Some(wanted) => assert_eq!(found.ok(), Some(Listed::Oci(wanted.to_owned()))),
                None => assert!(found.is_err_and(|e| e.to_string().contains("broken OCI reference for web 1.0.0"))),
            }
        }
    }

    proptest! {
        #[test]
        fn chart_index_parser_does_not_panic_on_arbitrary_text(text in "(\\PC|\n){0,200}", cut in 0usize..500) {
            let _ = find(&text, "https://x.example", "hello", "0.1.0");
            let _ = find(INDEX.get(..cut).unwrap_or(INDEX), "https://x.example", "hello", "0.1.0");
        }
    }
}
