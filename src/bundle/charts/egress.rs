//! Finds the addresses outside the site that the objects of charts and manifests name. In an isolated network nothing
//! answers there: programs wait for a timeout, or fail.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::possible::is_prose;
use super::rendered::for_each_rendered;
use super::yaml::{MAX_DEPTH, Node, budget, documents};
use crate::bundle::store::reader::Bundle;
use crate::core::error::{Context as _, Error, Result};
use crate::inventory::Inventory;

/// Keys whose values are links for people.
const LINKS: [&str; 4] = ["annotations", "links", "runbook_url", "externalLinks"];

/// An address outside the site.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
pub struct Outside {
    /// The release or manifest.
    pub of: String,
    /// The kind and name of the object.
    pub object: String,
    /// The path of the field.
    pub field: String,
    /// The host name or IP address.
    pub host: String,
}

/// The addresses outside the site in all charts and manifests of the inventory, rendered with its values. Hosts that the
/// inventory itself names belong to the site. Blocks while helm runs.
///
/// Errors: a chart does not render; the bundle has no helm for this machine.
pub fn egress(inv: &Inventory, bundle: &Bundle) -> Result<Vec<Outside>> {
    let (inside, own) = (inside(inv), named_by(inv));
    let mut found = BTreeSet::new();
    for_each_rendered(inv, bundle, &mut |of, yaml| {
        let addresses = addresses_in(yaml).context(|| format!("failed to read the objects of {of}"))?;
        let outside = addresses.into_iter().filter(|(_, _, host)| is_outside(host, &inside, &own));
        found.extend(outside.map(|(object, field, host)| Outside { of: of.to_owned(), object, field, host }));
        Ok(())
    })?;
    Ok(found.into_iter().collect())
}

/// The settings that the user wrote for charts, platform, registry, endpoint and webhooks.
fn named_by(inv: &Inventory) -> String {
    let settings = serde_json::json!([inv.platform, inv.registry, inv.notify, inv.endpoint]).to_string();
    let values = inv.charts.iter().flat_map(|chart| {
        let texts = chart.values_texts();
        // The first text is that of the catalogue.
        let skipped = usize::from(!chart.defaults.is_empty());
        texts.into_iter().skip(skipped)
    });
    std::iter::once(settings).chain(values).collect()
}

/// The ends of host names in the cluster and in its site. A Service is also named `NAME.NAMESPACE`.
fn inside(inv: &Inventory) -> Vec<String> {
    let namespaces = inv.charts.iter().map(|chart| chart.namespace.as_str());
    let ends = ["svc", "local", "localhost", "internal", "default", "kube-system", &inv.network.domain];
    ends.into_iter().chain(namespaces).map(|end| format!(".{end}")).collect()
}

/// Whether a host is outside the site. Names that end with one of `inside`, and those in the settings `own`, are not.
fn is_outside(host: &str, inside: &[String], own: &str) -> bool {
    let in_site = match host.parse::<IpAddr>() {
        Ok(IpAddr::V4(ip)) => {
            ip.is_private() || ip.is_loopback() || ip.is_link_local() || ip.is_unspecified() || ip.is_documentation()
        }
        Ok(IpAddr::V6(ip)) => ip.is_loopback() || ip.is_unspecified() || ip.is_unique_local(),
        Err(_) => !host.contains('.') || inside.iter().any(|end| host.ends_with(end.as_str())),
    };
    !in_site && !own.contains(host)
}

/// The hosts of the URLs in a text.
fn hosts(text: &str) -> impl Iterator<Item = String> {
    text.match_indices("://").filter_map(|(at, mark)| {
        let scheme = text.get(..at)?.chars().next_back()?;
        let rest = text.get(at + mark.len()..)?;
        let end = rest.find(|c: char| !(c.is_ascii_alphanumeric() || "-._@:[]".contains(c))).unwrap_or(rest.len());
        let address = rest.get(..end)?.rsplit('@').next()?;
        let host = match address.strip_prefix('[') {
            Some(ip) => ip.split(']').next()?,
            None => address.split(':').next()?,
        };
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        // A template such as `https://{{ host }}/` has no host here.
        (scheme.is_ascii_alphanumeric() && !host.is_empty()).then_some(host)
    })
}

/// The hosts of the URLs in YAML documents, each with its object and field. Definitions of resources and Secrets are
/// skipped, and so are texts and links for people.
fn addresses_in(yaml: &str) -> Result<Vec<(String, String, String)>> {
    let left = budget(yaml, 2);
    let mut found = Vec::new();
    for document in documents(yaml, &left) {
        let document = document.map_err(|e| Error::invalid("invalid YAML").source(e))?;
        let text = |node: Option<&Node>| node.and_then(Node::text).unwrap_or_default().to_owned();
        let kind = text(document.get("kind"));
        let object = format!("{kind} {}", text(document.get("metadata").and_then(|m| m.get("name"))));
        if !["CustomResourceDefinition", "Secret"].contains(&kind.as_str()) {
            walk(&document, "", 0, &mut |field, host| found.push((object.clone(), field.to_owned(), host)))?;
        }
    }
    Ok(found)
}

fn walk(node: &Node, path: &str, depth: usize, found: &mut dyn FnMut(&str, String)) -> Result<()> {
    if depth > MAX_DEPTH {
        return Err(Error::invalid(format!("the objects are nested more than {MAX_DEPTH} deep")));
    }
    match node {
        Node::Map(entries) => {
            for (key, value) in entries {
                let key = key.scalar().unwrap_or_default();
                if !is_prose(key) && !LINKS.contains(&key) {
                    let path = if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") };
                    walk(value, &path, depth + 1, found)?;
                }
            }
        }
        Node::List(items) => {
            for (index, item) in items.iter().enumerate() {
                walk(item, &format!("{path}[{index}]"), depth + 1, found)?;
            }
        }
        Node::Text(text) if text.trim_start().starts_with('{') && text.contains("://") => {
            // A dashboard, or another file in JSON, may have links for people too.
            match documents(text, &budget(text, 1)).next() {
                Some(Ok(inner @ Node::Map(_))) => walk(&inner, path, depth + 1, found)?,
                _ => hosts(text).for_each(|host| found(path, host)),
            }
        }
        Node::Text(text) => {
            let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
            lines.flat_map(hosts).for_each(|host| found(path, host));
        }
        Node::Number(_) | Node::Fraction(_) | Node::Flag(_) | Node::Other => {}
    }
    Ok(())
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    #[test]
    fn external_addresses_are_found_in_arguments_environment_and_config_maps() {
        let yaml = r##"
kind: Deployment
metadata: {name: web, annotations: {docs: "https://docs.example.com"}}
spec:
  containers:
  - args: ["--plugins=https://user@plugins.example.com:443/x", "--api=https://api.shop.svc:6443", "--db=tcp://db.shop:5432"]
    env: [{name: A, value: "https://{{ .host }}/"}, {name: B, value: "ldap://ldap.example.com https://10.1.2.3 http://8.8.8.8/"}]
---
kind: ConfigMap
metadata: {name: files}
data:
  dashboard.json: '{"links": [{"url": "https://coredns.io"}], "panels": [{"image": "https://cdn.example.com/x.png"}]}'
  site.conf: |
    # see https://docs.example.com
    check https://updates.example.com
---
kind: Secret
metadata: {name: s}
stringData: {url: "https://secret.example.com"}
"##;
        let own = "{\"url\": \"ldap://ldap.example.com\"}";
        let all = addresses_in(yaml).unwrap();
        let outside: Vec<String> = all
            .iter()
            .filter(|(_, _, host)| is_outside(host, &[".svc".into(), ".shop".into()], own))
            .map(|(object, field, host)| format!("{object} {field} {host}"))
            .collect();
        assert_eq!(
            outside,
            [
                "Deployment web spec.containers[0].args[0] plugins.example.com",
                "Deployment web spec.containers[0].env[1].value 8.8.8.8",
                "ConfigMap files data.dashboard.json.panels[0].image cdn.example.com",
                "ConfigMap files data.site.conf updates.example.com",
            ]
        );
    }
}
