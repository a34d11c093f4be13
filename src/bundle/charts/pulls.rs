//! Finds containers that the kubelet does not start from an image on the node, because it always pulls. Pure.

use std::collections::BTreeSet;

use super::possible::{LISTS, PLACEHOLDER, pair};
use super::yaml::{MAX_DEPTH, Node};
use crate::core::error::{Error, Result};
use crate::core::image::{ImageName, full_name};
use crate::core::refusal::lines_up_to;
use crate::inventory::{IgnoredImage, Inventory, RegistryMode};

/// An image that is pulled at every start of a container.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pull {
    /// Its full name.
    image: String,
    /// The object, the field and the cause.
    place: String,
}

/// Adds the pulls of an object, or of each item of a list. Images in `ignored` are not in the bundle, and do not count.
pub(super) fn pulls_of(node: &Node, ignored: &[IgnoredImage], found: &mut BTreeSet<Pull>) {
    let text = |keys: &[&str]| keys.iter().try_fold(node, |node, key| node.get(key)).and_then(Node::text).unwrap_or("");
    let kind = text(&["kind"]);
    // `apply` does not run `helm test`.
    let hooks = text(&["metadata", "annotations", "helm.sh/hook"]);
    if matches!(kind, "Secret" | "CustomResourceDefinition") || hooks.split(',').all(|h| h.trim().starts_with("test")) {
        return;
    }
    if let Some(Node::List(items)) = node.get("items").filter(|_| kind.ends_with("List")) {
        return items.iter().for_each(|item| pulls_of(item, ignored, found));
    }
    let object = format!("{kind}/{}", text(&["metadata", "name"]));
    walk(node, "", (false, 0), &mut |written, field| {
        let Some(image) = full_name(written) else { return };
        if !ignored.iter().any(|i| i.is(written) || i.is(&image)) {
            found.insert(Pull { image, place: format!("{} at {field}", object.trim_end_matches('/')) });
        }
    });
}

/// Calls `each` with the image and the field of every pull below `node`. `container` is whether `node` is one.
fn walk(node: &Node, path: &str, (container, depth): (bool, usize), each: &mut dyn FnMut(&str, String)) {
    let below = |key: &str| if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") };
    match node {
        _ if depth > MAX_DEPTH => {}
        Node::List(items) => {
            for (index, item) in items.iter().enumerate() {
                walk(item, &format!("{path}[{index}]"), (container, depth + 1), each);
            }
        }
        Node::Map(entries) => {
            let key = path.rsplit('.').next().unwrap_or_default();
            let first = |keys: [&'static str; 2]| keys.into_iter().find_map(|k| Some((k, merged(node, k)?)));
            let whole = first(["image", "reference"])
                .filter(|(k, image)| *image != PLACEHOLDER && (*k == "image" || key == "image"));
            let parts = pair(node, key).map(|(image, _)| image);
            // The image of a volume has the same default as that of a container.
            let defaults = container || whole.is_some_and(|(k, _)| k == "reference");
            match (parts.as_deref().or(whole.map(|w| w.1)), first(["imagePullPolicy", "pullPolicy"])) {
                (Some(image), Some((key, "Always"))) => each(image, format!("{}: Always", below(key))),
                (Some(image), None) if defaults && is_latest(image) => {
                    each(image, format!("{path}: no imagePullPolicy, and the default for the tag `latest` is Always"));
                }
                _ => {}
            }
            for (name, value) in entries.iter().filter(|(name, _)| !name.is(&["<<"])) {
                walk(value, &below(name.scalar().unwrap_or("?")), (name.is(&LISTS), depth + 1), each);
            }
        }
        _ => {}
    }
}

/// The text of a key that is not empty, also from a map that `<<` merges into this one.
fn merged<'n>(map: &'n Node, key: &str) -> Option<&'n str> {
    let value = std::iter::successors(Some(map), |map| map.get("<<")).find_map(|map| map.get(key))?;
    value.text().map(str::trim).filter(|text| !text.is_empty())
}

/// Whether the API server sets the policy `Always` for this image: its tag is `latest`, or it has no tag and no digest.
fn is_latest(image: &str) -> bool {
    let ImageName { tag, digest, .. } = ImageName::of(image);
    tag.map_or(digest.is_none(), |tag| tag == "latest")
}

/// Refuses the pulls that no registry of the inventory serves. `what` names the release or manifest.
pub(super) fn refuse_pulls(inv: &Inventory, what: &str, pulls: &BTreeSet<Pull>) -> Result<()> {
    let mirrored = |pull: &Pull| {
        let registry = ImageName::of(&pull.image).registry();
        inv.runtime.mirrors.get(registry).is_some_and(|mirrors| !mirrors.is_empty())
    };
    let failing: Vec<&Pull> = pulls.iter().filter(|pull| !mirrored(pull)).collect();
    let Some(first) = failing.first().filter(|_| inv.registry.mode == RegistryMode::Preload) else { return Ok(()) };
    let lines = lines_up_to(20, failing.iter().map(|pull| format!("{} in {}", pull.image, pull.place)));
    Err(Error::invalid(format!(
        "{what} has pods that pull their image at every start, and the nodes have no registry to pull from:\n  {}",
        lines.join("\n  ")
    ))
    .hint("set imagePullPolicy: IfNotPresent in the values of the chart, or in a copy of the manifest")
    .hint("or set mode = \"builtin\" or \"external\" in [registry], or add a mirror to [runtime.mirrors]")
    .hint(format!("or, if the nodes reach that registry, set ignore_images = [\"{}\"] there", first.image)))
}

#[cfg(test)]
mod tests {
    use super::super::images::images_in;

    fn pulls(yaml: &str) -> Vec<String> {
        images_in(yaml, &[]).unwrap_or_else(|e| panic!("{e}")).pulls.into_iter().map(|pull| pull.place).collect()
    }

    #[test]
    fn pull_policy_of_a_container_is_its_own_or_the_default_of_its_tag() {
        let digest = format!("sha256:{}", "a".repeat(64));
        for (container, pulled) in [
            ("image: a:1, imagePullPolicy: Always", true),
            ("image: a:latest", true),
            ("image: 'r.example:5000/a', imagePullPolicy: ''", true),
            ("image: a:1, <<: {imagePullPolicy: Always}", true),
            (&*format!("image: 'a:latest@{digest}'"), true),
            (&*format!("image: 'a@{digest}'"), false),
            ("image: a:latest, imagePullPolicy: IfNotPresent", false),
            ("image: a, imagePullPolicy: Never, <<: {imagePullPolicy: Always}", false),
            ("image: a:1", false),
            ("image: auto, imagePullPolicy: Always", false),
        ] {
            let job = format!(
                "kind: Job\nmetadata: {{name: j}}\nspec: {{template: {{spec: {{initContainers: [{{{container}}}]}}}}}}"
            );
            let found = pulls(&job);
            assert_eq!(found.len(), usize::from(pulled), "{container}");
            assert!(found.iter().all(|f| f.starts_with("Job/j at spec.template.spec.initContainers[0]")), "{found:?}");
        }
    }

    #[test]
    fn pulls_are_found_in_custom_resources_and_volumes_but_not_in_tests_of_helm() {
        let policy = "kind: Policy\nspec: {repository: r.example/a, image: b, version: v1, imagePullPolicy: Always}";
        assert_eq!(pulls(policy), ["Policy at spec.imagePullPolicy: Always"]);
        assert_eq!(pulls("kind: List\nitems: [{kind: Pod, spec: {volumes: [{image: {reference: a}}]}}]").len(), 1);
        let hook = |hook: &str| {
            pulls(&format!(
                "kind: Pod\nmetadata: {{annotations: {{helm.sh/hook: '{hook}'}}}}\nspec: {{containers: [{{image: a}}]}}"
            ))
        };
        assert_eq!(["test", "test-success", "pre-install,test"].map(|name| hook(name).len()), [0, 0, 1]);
    }
}
