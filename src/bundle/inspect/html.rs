//! The contents of a bundle as one HTML page without external files.

use serde_json::json;

use super::contents::{Contents, Group, Totals, human, kind_name};
use crate::bundle::documents::licences::NO_ASSERTION;
use crate::bundle::store::manifest::{Verified, arch_name};
use crate::core::error::Result;
use crate::core::page;

/// Renders the page.
pub fn html(c: &Contents) -> Result<String> {
    let largest = c.artifacts.iter().map(|a| a.size).max().unwrap_or(0);
    let artifacts: Vec<_> = c
        .artifacts
        .iter()
        .map(|a| {
            let link = a.source.starts_with("https://") || a.source.starts_with("http://");
            json!({
                "kind": kind_name(a.kind), "name": a.name, "version": a.version, "arch": arch_name(a.arch),
                "size": a.size, "human": human(a.size), "bar": percent(a.size, largest),
                "licence": a.licence, "licence_known": a.licence != NO_ASSERTION, "licence_said": a.licence_said,
                "verified": a.verified_how, "weak": a.verified == Verified::LockOnly,
                "source": a.source, "link": link, "digest": a.digest.to_string(), "short": a.digest.short(),
                "members": a.members,
            })
        })
        .collect();
    let weak = c.artifacts.iter().filter(|a| a.verified == Verified::LockOnly).count();
    let unknown = c.artifacts.iter().filter(|a| a.licence == NO_ASSERTION).count();
    let context = json!({
        "kubernetes": c.kubernetes, "bundle": c.bundle.to_string(), "lock": c.lock.to_string(),
        "totals": sums(&c.totals, 0), "weak": weak, "unknown": unknown,
        "groups": [
            { "title": "By kind", "rows": rows(&c.by_kind) },
            { "title": "By architecture", "rows": rows(&c.by_arch) },
        ],
        "artifacts": artifacts, "delta": c.delta.as_ref().map(super::text::delta_text),
    });
    page(include_str!("../../../templates/inspect.html.tera"), context)
}

fn rows(groups: &[Group]) -> Vec<serde_json::Value> {
    let largest = groups.iter().map(|g| g.totals.stored).max().unwrap_or(0);
    let row = |g: &Group| {
        let mut row = sums(&g.totals, largest);
        row["name"] = json!(g.name);
        row
    };
    groups.iter().map(row).collect()
}

fn sums(t: &Totals, largest: u64) -> serde_json::Value {
    json!({
        "artifacts": t.artifacts, "blobs": t.blobs, "size": human(t.size), "stored": human(t.stored),
        "bar": percent(t.stored, largest),
    })
}

/// The length of a bar, in percent of the largest. A size above 0 gives at least 1.
fn percent(size: u64, largest: u64) -> u64 {
    let part = u128::from(size) * 100 / u128::from(largest.max(1));
    u64::try_from(part).unwrap_or(100).max(u64::from(size > 0))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::bundle::documents::licences::Labels;
    use crate::bundle::inspect::contents;
    use crate::bundle::sample::manifest;

    fn page(name: &str, source: &str) -> String {
        let mut manifest = manifest();
        manifest.kubernetes = name.into();
        let artifact = &mut manifest.artifacts[6];
        (artifact.name, artifact.version, artifact.source) = (name.into(), name.into(), source.into());
        html(&contents(&manifest, &Labels::new())).unwrap_or_else(|e| panic!("{}", e.report()))
    }

    #[test]
    fn html_in_artifact_name_is_escaped() {
        let name = "</td><script>alert(1)</script>\"' onmouseover=\"alert(2)<img src=x>&amp;";
        let page = page(name, "javascript:alert(3)");
        assert_eq!(page.matches("<script").count(), 1, "our own");
        assert!(!page.contains("<img") && !page.contains("\" onmouseover"), "{page}");
        assert!(page.contains("&lt;script&gt;alert(1)"));
        assert!(!page.contains("href=\"javascript:") && page.contains("javascript:alert(3)"));
    }

    #[test]
    fn html_page_loads_no_external_resources() {
        let page = page("a", "https://upstream.example/a");
        assert!(page.contains("<a href=\"https://upstream.example/a\""), "{page}");
        for word in ["src=", "<link", "@import", "url(", "fetch("] {
            assert!(!page.contains(word), "{word}");
        }
        assert!(page.contains("default-src 'none'"));
    }

    proptest! {
        #[test]
        fn artifact_name_cannot_add_html_elements(name in "\\PC{0,40}|[<>\"'&/a-z= ]{0,40}") {
            let tags = |page: &str| page.matches('<').count();
            prop_assert_eq!(tags(&page(&name, &name)), tags(&page("a", "a")));
        }
    }
}
