//! Finds the images that Kubernetes objects refer to, and the API versions that they define. Pure.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use super::apis::apis_of;
use super::needs::{Need, needs_of};
use super::objects::objects_in;
use super::possible::{
    LISTS, PLACEHOLDER, behind_transport, dotted_pairs, hub, in_words, is_candidate, is_prose, pair, with_hub,
};
use super::pulls::{Pull, pulls_of};
use super::table::{Known, known};
use super::yaml::{MAX_DEPTH, Node, budget, documents};
use crate::bundle::store::manifest::{NamedBy, NamedImage};
use crate::core::error::{Error, Result};
use crate::core::image::full_name;
use crate::inventory::IgnoredImage;

/// The kinds whose containers run unchanged: an invalid image there is an error. In objects of other kinds, like a
/// policy, it may be a pattern.
const WORKLOADS: [&str; 9] = [
    "Pod",
    "PodTemplate",
    "ReplicationController",
    "ReplicaSet",
    "Deployment",
    "StatefulSet",
    "DaemonSet",
    "Job",
    "CronJob",
];
/// Keys that identify an item of a list as a container when they occur together with `image`, like in a step of Tekton.
const CONTAINER_KEYS: [&str; 8] =
    ["command", "args", "script", "env", "volumeMounts", "workingDir", "imagePullPolicy", "securityContext"];
/// A string is parsed as YAML only when it contains one of these words.
const STRUCTURED: [&str; 3] = ["image", "repository", "hub"];

/// The images and API versions in a set of objects.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Scan {
    /// The references by image and object.
    named: BTreeMap<(String, String), NamedImage>,
    /// The API versions, in the format of helm's `--api-versions`.
    pub(super) apis: BTreeSet<String>,
    /// The images that are pulled at every start.
    pub(super) pulls: BTreeSet<Pull>,
    pub(super) needs: BTreeSet<Need>,
    /// Whether the objects are only those of an installation, because the chart did not render an upgrade.
    pub(super) lacks_upgrade: bool,
}

impl Scan {
    /// Adds a reference. For several references of one object to the same image, only the most certain one is kept.
    pub(super) fn add(&mut self, named: NamedImage) {
        let key = (named.image.clone(), named.object.clone());
        let known = self.named.entry(key).or_insert_with(|| named.clone());
        if named.by < known.by {
            *known = named;
        }
    }

    /// Adds the results of another scan.
    pub(super) fn extend(&mut self, other: Self) {
        other.named.into_values().for_each(|named| self.add(named));
        self.apis.extend(other.apis);
        self.pulls.extend(other.pulls);
        self.needs.extend(other.needs);
    }

    /// Adds images that are not from an object. `object` describes their origin.
    pub(super) fn add_others(&mut self, images: &[String], by: NamedBy, object: &str, ignored: &[IgnoredImage]) {
        for image in images.iter().filter_map(|i| full_name(i)) {
            let (object, field) = (object.to_owned(), String::new());
            self.add(dismissed(NamedImage { image, by, object, field, reason: None }, ignored));
        }
    }

    /// Adds the images that the operator of this chart starts, when `bundles/charts.toml` lists them.
    pub(super) fn add_known(&mut self, chart: &str, version: &str, ignored: &[IgnoredImage]) -> Result<()> {
        if let Known::Images(images) = known(chart, version)? {
            let object = format!("the operator of chart {chart} (bundles/charts.toml)");
            self.add_others(&images, NamedBy::Table, &object, ignored);
        }
        Ok(())
    }

    /// All references, sorted.
    pub(super) fn named(&self) -> Vec<NamedImage> {
        let mut all: Vec<NamedImage> = self.named.values().cloned().collect();
        all.sort();
        all
    }

    /// The full names of the images that objects or `bundles/charts.toml` refer to, sorted, without dismissed ones.
    pub(super) fn images(&self) -> Vec<String> {
        let shown = self.named.values().filter(|n| !matches!(n.by, NamedBy::Dismissed | NamedBy::Inventory));
        shown.map(|n| n.image.clone()).collect::<BTreeSet<_>>().into_iter().collect()
    }
}

/// Marks a reference as dismissed when `ignored` contains its image.
fn dismissed(named: NamedImage, ignored: &[IgnoredImage]) -> NamedImage {
    match ignored.iter().find(|i| i.is(&named.image)) {
        Some(by) => NamedImage { by: NamedBy::Dismissed, reason: by.reason().map(str::to_owned), ..named },
        None => named,
    }
}

/// Finds the images in YAML documents, each with its object and field, and the API versions that the objects define.
///
/// The containers of every pod template are certain, whatever object contains it. Possible are strings that look like
/// an image in any other place: fields of custom resources, arguments, variables, texts of a ConfigMap and values
/// inside of them. Secrets are not searched, because the results are written to the lock. An image that `ignored`
/// contains, as written or by its full name, is dismissed.
///
/// Errors (`Invalid`): invalid YAML, an invalid image in a workload, and documents whose expanded aliases would fill
/// the memory.
pub(super) fn images_in(yaml: &str, ignored: &[IgnoredImage]) -> Result<Scan> {
    // Strings inside of the documents may be parsed a second time.
    let left = budget(yaml, 2);
    let mut search = Search { ignored, left: &left, found: Scan::default() };
    for document in documents(yaml, &left) {
        let document = document.map_err(unreadable)?;
        search.object(&document, 0)?;
        pulls_of(&document, ignored, &mut search.found.pulls);
        search.found.needs.extend(objects_in(&document).iter().flat_map(needs_of));
    }
    Ok(search.found)
}

fn unreadable(error: yaml_serde::Error) -> Error {
    Error::invalid("failed to read the objects").source(error)
}

struct Search<'a> {
    ignored: &'a [IgnoredImage],
    /// The memory that is left for parsing the documents and the strings inside of them, in bytes.
    left: &'a Cell<usize>,
    found: Scan,
}

/// The Kubernetes object that contains the current value.
struct Object<'a> {
    kind: &'a str,
    name: &'a str,
}

/// The current position of the search in an object.
#[derive(Clone, Copy)]
struct At<'a> {
    /// The path of the field.
    path: &'a str,
    /// The key, flag or variable of the value.
    key: &'a str,
    /// The prefix and tag of images from the closest `hub` and `tag`.
    hub: Option<(&'a str, &'a str)>,
    /// Whether the value is inside of a string that was parsed. Images there are never certain.
    embedded: bool,
    /// Whether the value is a container. Its image is added separately.
    container: bool,
    depth: usize,
}

impl Search<'_> {
    /// Searches an object, or each item of a list of objects.
    fn object(&mut self, node: &Node, depth: usize) -> Result<()> {
        let text = |node: Option<&'_ Node>| node.and_then(Node::text).unwrap_or_default().to_owned();
        let (kind, name) = (text(node.get("kind")), text(node.get("metadata").and_then(|m| m.get("name"))));
        match node.get("items") {
            Some(Node::List(items)) if kind.ends_with("List") && depth <= MAX_DEPTH => {
                items.iter().try_for_each(|item| self.object(item, depth + 1))
            }
            _ if kind == "Secret" => Ok(()),
            _ => {
                self.found.apis.extend(apis_of(&kind, node));
                let at = At { path: "", key: "", hub: None, embedded: false, container: false, depth };
                self.walk(node, &Object { kind: &kind, name: &name }, at)
            }
        }
    }

    fn walk(&mut self, node: &Node, object: &Object<'_>, at: At<'_>) -> Result<()> {
        if at.depth > MAX_DEPTH {
            return Err(Error::invalid(format!("the objects are nested more than {MAX_DEPTH} deep")));
        }
        match node {
            Node::Map(entries) => self.map(node, entries, object, at),
            Node::List(items) => {
                let mut flag = at.key;
                for (index, item) in items.iter().enumerate() {
                    let path = format!("{}[{index}]", at.path);
                    self.walk(item, object, At { path: &path, key: flag, depth: at.depth + 1, ..at })?;
                    // A flag and its value may be separate arguments.
                    flag = item.text().filter(|t| t.starts_with('-') && !t.contains('=')).unwrap_or(at.key);
                }
                Ok(())
            }
            Node::Text(text) => self.text(text, object, at),
            Node::Number(_) | Node::Fraction(_) | Node::Flag(_) | Node::Other => Ok(()),
        }
    }

    fn map(&mut self, node: &Node, entries: &[(Node, Node)], object: &Object<'_>, at: At<'_>) -> Result<()> {
        let hub = hub(node).or(at.hub);
        let parts = pair(node, at.key);
        if let Some((reference, key)) = &parts {
            self.possible(reference, object, &join(at.path, key));
        }
        for (reference, key) in dotted_pairs(entries) {
            self.possible(&reference, object, &join(at.path, &key));
        }

        let container_like = at.path.ends_with(']') && CONTAINER_KEYS.iter().any(|key| node.get(key).is_some());
        let variable = node.get("value").and(node.get("name")).and_then(Node::text);
        for (name, value) in entries {
            let (path, key) = (below(at.path, name), name.text().unwrap_or_default());
            let below = At { path: &path, key, hub, container: false, depth: at.depth + 1, ..at };
            match value {
                Node::List(containers) if name.is(&LISTS) && !at.embedded => {
                    for (index, container) in containers.iter().enumerate() {
                        let path = format!("{path}[{index}]");
                        self.container(container, object, &path, at.depth)?;
                        self.walk(container, object, At { path: &path, container: true, ..below })?;
                    }
                }
                Node::Text(_) if at.container && key == "image" || is_prose(key) => {}
                Node::Text(_) if parts.as_ref().is_some_and(|(_, from)| *from == key) => {}
                Node::Text(image) if key == "image" && container_like && image.trim() != PLACEHOLDER => {
                    self.possible(image.trim(), object, &path);
                }
                Node::Text(bare) if key == "image" && bare != PLACEHOLDER && hub.is_some() => {
                    match hub.and_then(|hub| with_hub(bare.trim(), hub)) {
                        Some(reference) => self.possible(&reference, object, &path),
                        None => self.walk(value, object, below)?,
                    }
                }
                _ if key == "value" => self.walk(value, object, At { key: variable.unwrap_or(key), ..below })?,
                Node::Map(_) if name.is(&["<<"]) => {
                    self.walk(value, object, At { container: at.container, ..below })?
                }
                // The `image: {reference: ...}` of a volume.
                _ if key == "reference" && at.key == "image" => {
                    self.walk(value, object, At { key: "image", ..below })?
                }
                _ => self.walk(value, object, below)?,
            }
        }
        Ok(())
    }

    /// Searches a string that is not the image of a container. It may be an image, a flag with one, a document or a
    /// script.
    fn text(&mut self, text: &str, object: &Object<'_>, at: At<'_>) -> Result<()> {
        // The strings of a schema are descriptions, except for default values.
        if object.kind == "CustomResourceDefinition" && at.key != "default" {
            return Ok(());
        }
        let trimmed = text.trim();
        if let Some(image) = behind_transport(trimmed) {
            self.possible(image, object, at.path);
            return Ok(());
        }
        if is_candidate(trimmed, at.key) {
            self.possible(trimmed, object, at.path);
            return Ok(());
        }
        let structured = trimmed.contains('\n') || trimmed.starts_with(['{', '[']);
        if structured && STRUCTURED.iter().any(|word| trimmed.contains(word)) {
            let documents: Vec<Node> = match documents(text, self.left).collect::<std::result::Result<_, _>>() {
                Err(error) if self.left.get() == 0 => return Err(unreadable(error)),
                found => found.unwrap_or_default(),
            };
            if documents.iter().any(|d| matches!(d, Node::Map(_) | Node::List(_))) {
                let inside = At { embedded: true, key: "", hub: None, depth: at.depth + 1, ..at };
                return documents.iter().try_for_each(|document| self.walk(document, object, inside));
            }
        }
        // `is_candidate` has checked the complete string, so a single word needs no second check.
        if trimmed.contains(|c: char| c.is_whitespace() || "=,'\"".contains(c)) {
            in_words(text).into_iter().for_each(|word| self.possible(word, object, at.path));
        }
        Ok(())
    }

    fn possible(&mut self, image: &str, object: &Object<'_>, path: &str) {
        if let Some(full) = full_name(image) {
            self.add(full, image, NamedBy::Possible, object, path);
        }
    }

    fn add(&mut self, full: String, written: &str, by: NamedBy, object: &Object<'_>, path: &str) {
        let place = match (object.kind, object.name) {
            ("", "") => "an object".to_owned(),
            (kind, "") => kind.to_owned(),
            (kind, name) => format!("{kind}/{name}"),
        };
        let named = NamedImage { image: full, by, object: place, field: path.to_owned(), reason: None };
        // `ignore_images` may contain the image as it is written or by its full name.
        let written = NamedImage { image: written.to_owned(), ..named.clone() };
        let as_written = dismissed(written, self.ignored);
        self.found.add(match as_written.by {
            NamedBy::Dismissed => NamedImage { image: named.image, ..as_written },
            _ => dismissed(named, self.ignored),
        });
    }

    fn container(&mut self, container: &Node, object: &Object<'_>, path: &str, depth: usize) -> Result<()> {
        let Node::Map(entries) = container else { return Ok(()) };
        for (key, value) in entries {
            match value {
                Node::Text(image) if key.is(&["image"]) => self.image(image.trim(), object, &below(path, key))?,
                // `<<: *anchor` merges another map into this one.
                Node::Map(_) if key.is(&["<<"]) && depth <= MAX_DEPTH => {
                    self.container(value, object, path, depth + 1)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn image(&mut self, image: &str, object: &Object<'_>, path: &str) -> Result<()> {
        // A controller sets an empty image later.
        if image.is_empty() || image == PLACEHOLDER {
            return Ok(());
        }
        match full_name(image) {
            Some(full) => self.add(full, image, NamedBy::Container, object, path),
            None if self.ignored.iter().any(|i| i.is(image)) => {
                self.add(image.to_owned(), image, NamedBy::Container, object, path);
            }
            None if WORKLOADS.contains(&object.kind) => {
                let name = if object.name.is_empty() { String::new() } else { format!("/{}", object.name) };
                let place = format!("{}{name} at {path}", object.kind);
                return Err(Error::invalid(format!("`{image}` is not an image reference: {place}"))
                    .hint(format!("correct it, or dismiss it with ignore_images = [{image:?}]")));
            }
            None => {}
        }
        Ok(())
    }
}

/// The path of the value of a key.
fn below(path: &str, key: &Node) -> String {
    join(path, key.scalar().unwrap_or("?"))
}

fn join(path: &str, key: &str) -> String {
    if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") }
}

#[cfg(test)]
#[path = "images_tests.rs"]
mod tests;
