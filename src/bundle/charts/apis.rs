//! The API versions that objects define. Pure.

use super::yaml::Node;
use crate::inventory::is_api_version;

/// The API versions that a CustomResourceDefinition or an APIService adds to helm's `.Capabilities.APIVersions`:
/// `group/version`, and `group/version/kind` when the object names the kind.
pub(super) fn apis_of(kind: &str, object: &Node) -> Vec<String> {
    let Some(spec) = object.get("spec") else { return Vec::new() };
    let text = |node: Option<&'_ Node>| node.and_then(Node::text).map(str::to_owned);
    let Some(group) = text(spec.get("group")) else { return Vec::new() };
    let versions: Vec<String> = match (kind, spec.get("versions")) {
        ("CustomResourceDefinition", Some(Node::List(all))) => {
            let served = all.iter().filter(|v| !matches!(v.get("served"), Some(Node::Flag(false))));
            served.filter_map(|v| text(v.get("name"))).collect()
        }
        // Definitions of v1beta1 may have `version` in place of `versions`.
        ("CustomResourceDefinition" | "APIService", _) => text(spec.get("version")).into_iter().collect(),
        _ => Vec::new(),
    };
    let named = text(spec.get("names").and_then(|n| n.get("kind")));
    let each = versions.into_iter().flat_map(|version| {
        let version = format!("{group}/{version}");
        let with_kind = named.as_ref().map(|kind| format!("{version}/{kind}"));
        std::iter::once(version).chain(with_kind)
    });
    each.filter(|api| is_api_version(api)).collect()
}

#[cfg(test)]
mod tests {
    use serde::Deserialize as _;

    use super::*;

    fn apis(kind: &str, text: &str) -> Vec<String> {
        let node = Node::deserialize(yaml_serde::Deserializer::from_str(text)).unwrap_or_else(|e| panic!("{e}"));
        apis_of(kind, &node)
    }

    #[test]
    fn served_api_versions_of_crds_and_api_services_are_listed() {
        let crd = "{spec: {group: x.example, names: {kind: Widget}, versions: [{name: v1, served: true}, {name: v1beta1, served: \
                   false}, {name: v2}]}}";
        let found = apis("CustomResourceDefinition", crd);
        assert_eq!(found, ["x.example/v1", "x.example/v1/Widget", "x.example/v2", "x.example/v2/Widget"]);
        let old = "{spec: {group: x.example, version: v1alpha1, names: {kind: Widget}}}";
        assert_eq!(apis("CustomResourceDefinition", old), ["x.example/v1alpha1", "x.example/v1alpha1/Widget"]);
        assert_eq!(apis("APIService", "{spec: {group: metrics.k8s.io, version: v1beta1}}"), ["metrics.k8s.io/v1beta1"]);
    }

    #[test]
    fn other_and_invalid_objects_add_no_api_versions() {
        assert!(apis("Widget", "{spec: {group: x.example, version: v1}}").is_empty());
        for text in [
            "{}",
            "{spec: {}}",
            "{spec: {group: x, versions: [{}, 1]}}",
            "{spec: {group: '--x', version: v1}}",
            "[]",
            "1",
        ] {
            assert!(apis("CustomResourceDefinition", text).is_empty(), "{text}");
        }
    }
}
