//! Checks that a file contains Kubernetes objects and nothing else. Pure.

use std::collections::BTreeSet;

use super::yaml::{Node, budget, documents};
use crate::core::error::{Error, Result};

/// Refuses a text that `kubectl apply` would refuse: without objects, or with a document that is no object. The error
/// does not repeat the text, which may contain secrets.
pub(super) fn check_objects(text: &str) -> Result<()> {
    let refused = |why: String| {
        Error::invalid(why)
            .hint("name a file of YAML or JSON in which every document has apiVersion, kind and metadata.name")
    };
    if text.trim_start().starts_with('<') {
        return Err(Error::invalid("it is an HTML or XML page, not Kubernetes objects").hint(
            "open the URL: a proxy or the server may require a login ([sources.auth]); for a file in git, use its raw URL",
        ));
    }
    let (left, mut objects) = (budget(text, 1), 0);
    for (index, document) in documents(text, &left).enumerate() {
        let document = document.map_err(|e| Error::invalid("failed to read the objects").source(e))?;
        // A document may be empty, or have only comments.
        if !matches!(document, Node::Other) {
            let number = index + 1;
            objects += count(&document, false)
                .map_err(|why| refused(format!("document {number} is not a Kubernetes object: {why}")))?;
        }
    }
    if objects == 0 { Err(refused("it contains no Kubernetes object".into())) } else { Ok(()) }
}

/// The groups of Kubernetes itself that end in `.k8s.io`, without that ending. Many CRDs have it too.
const OWN_GROUPS: [&str; 18] = [
    "admissionregistration",
    "apiextensions",
    "apiregistration",
    "authentication",
    "authorization",
    "certificates",
    "coordination",
    "discovery",
    "events",
    "flowcontrol.apiserver",
    "internal.apiserver",
    "networking",
    "node",
    "rbac.authorization",
    "resource",
    "scheduling",
    "storage",
    "storagemigration",
];

/// `group/version/kind` of an object, unless Kubernetes itself serves it.
pub(super) fn custom_api(object: &Node) -> Option<String> {
    let (api, kind) = (object.get("apiVersion")?.text()?, object.get("kind")?.text()?);
    let (group, _) = api.rsplit_once('/')?;
    let is_own = !group.contains('.') || group.strip_suffix(".k8s.io").is_some_and(|name| OWN_GROUPS.contains(&name));
    (!is_own).then(|| format!("{api}/{kind}"))
}

/// The custom resources that the text has objects of, as `group/version/kind`, sorted.
///
/// Errors (`Invalid`): an object names another namespace than `namespace`, which kubectl refuses.
pub(super) fn custom_resources(text: &str, namespace: Option<&str>) -> Result<Vec<String>> {
    let (left, mut all) = (budget(text, 1), BTreeSet::new());
    for document in documents(text, &left).flatten() {
        for object in objects_in(&document) {
            let own = object.get("metadata").and_then(|metadata| metadata.get("namespace")?.text());
            if let Some((own, wanted)) = own.zip(namespace).filter(|(own, wanted)| own != wanted && !own.is_empty()) {
                return Err(Error::invalid(format!(
                    "an object is in the namespace {own}, and the inventory sets {wanted}"
                ))
                .hint("remove `namespace` from the manifest in the inventory, or split the file"));
            }
            all.extend(custom_api(object));
        }
    }
    Ok(all.into_iter().collect())
}

/// The items of a list, or else the document itself.
pub(super) fn objects_in(document: &Node) -> &[Node] {
    if let Some(Node::List(items)) = document.get("items") { items } else { std::slice::from_ref(document) }
}

/// The number of objects in a document. `typed` is whether it is an item of a list like `PodList`, whose items need no
/// kind of their own.
pub(super) fn count(node: &Node, typed: bool) -> std::result::Result<usize, String> {
    fn text<'n>(node: &'n Node, key: &str) -> Option<&'n str> {
        let mut maps = std::iter::successors(Some(node), |map| map.get("<<"));
        maps.find_map(|map| map.get(key))?.text().filter(|text| !text.is_empty())
    }
    if let Some(key) = ["apiVersion", "kind"].into_iter().find(|key| !typed && text(node, key).is_none()) {
        return Err(format!("it has no {key}"));
    }
    if let Some(Node::List(items)) = node.get("items") {
        let typed = text(node, "kind") != Some("List");
        let item = |(index, item)| count(item, typed).map_err(|why| format!("items[{index}]: {why}"));
        return items.iter().enumerate().map(item).sum();
    }
    let metadata = std::iter::successors(Some(node), |map| map.get("<<")).find_map(|map| map.get("metadata"));
    metadata.and_then(|metadata| text(metadata, "name")).map(|_| 1).ok_or_else(|| "it has no metadata.name".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const OBJECT: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}";

    #[test]
    fn text_with_anything_but_objects_is_refused() {
        for (text, why) in [
            ("\n<!DOCTYPE html>\n<p>Sign in: here: now</p>", "HTML"),
            ("", "no Kubernetes object"),
            ("# nothing\n---\n", "no Kubernetes object"),
            ("Access denied", "no apiVersion"),
            ("404: Not Found", "no apiVersion"),
            ("version https://git-lfs.github.com/spec/v1\noid sha256:1\nsize 1\n", "no apiVersion"),
            ("apiVersion: v1\nmetadata: {name: a}", "no kind"),
            (r#"{"apiVersion": "v1", "kind": "Status", "metadata": {}, "code": 403}"#, "no metadata.name"),
            (&*format!("{OBJECT}\n---\nreplicas: 2"), "document 2"),
            (&*format!("[{OBJECT}]"), "document 1"),
            (&*format!("{{apiVersion: v1, kind: List, items: [{OBJECT}, {{a: b}}]}}"), "items[1]"),
        ] {
            let said = check_objects(text).err().map(|e| e.report()).unwrap_or_default();
            assert!(said.contains(why), "{text}: {said}");
        }
    }

    #[test]
    fn objects_lists_and_empty_documents_are_accepted() {
        for text in [
            format!("---\n# a comment\n---\n{OBJECT}\n---\n"),
            format!("{{apiVersion: v1, kind: List, items: [{OBJECT}]}}"),
            "{apiVersion: v1, kind: PodList, items: [{metadata: {name: a}}]}".to_owned(),
            format!("<<: {OBJECT}").replace("<<", "data: {}\n<<"),
        ] {
            assert!(check_objects(&text).is_ok(), "{text}");
        }
    }
}
