//! A directory of manifests, which becomes one file in the bundle.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::objects::{count, custom_resources, objects_in};
use super::private::refuse_private_manifest;
use super::removed::refuse_removed;
use super::split::{Document, separated, split};
use super::yaml::{Node, budget, documents};
use crate::core::error::{Context as _, Error, Result};
use crate::core::refusal::listed_up_to;
use crate::core::{Digest, limits, text};
use crate::inventory::Inventory;

/// The files that show that a directory is one of kustomize or helm.
const NOT_PLAIN: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Chart.yaml"];

/// The entries of a directory in the order of their names.
#[derive(Default)]
pub(super) struct Listing {
    /// The files that `kubectl apply --recursive` would read, without hidden ones.
    pub(super) files: Vec<PathBuf>,
    /// Links to directories, other files than Markdown, and hidden entries that may be or have manifests.
    unused: Vec<PathBuf>,
}

impl Listing {
    /// Errors (`Invalid`): the directory has no manifests, or is one of kustomize or helm.
    pub(super) fn of(dir: &Path) -> Result<Self> {
        let shown = dir.display();
        let mut all = Self::default();
        for entry in
            ignore::WalkBuilder::new(dir).standard_filters(false).hidden(true).sort_by_file_name(Ord::cmp).build()
        {
            let path = entry.context(|| format!("failed to list {shown}"))?.into_path();
            if NOT_PLAIN.iter().any(|name| path.ends_with(name)) {
                return Err(Error::invalid(format!("{} shows that {shown} has no plain manifests", path.display()))
                    .hint("name the output of `kubectl kustomize`, or list a chart in [[charts]]")
                    .hint("or move that file out of the directory, to apply the other files as they are"));
            }

            match path.is_dir() {
                true if path == dir || !path.is_symlink() => all.unused.extend(hidden_in(&path)?),
                false if is_manifest(&path) => all.files.push(path),
                false if path.extension().is_some_and(|ending| ending == "md") => {}
                _ => all.unused.push(path),
            }
        }

        if all.files.is_empty() {
            return Err(Error::invalid(format!("{shown} has no manifests"))
                .hint("their names must end in .yaml, .yml or .json"));
        }
        Ok(all)
    }
}

fn is_manifest(file: &Path) -> bool {
    file.extension().is_some_and(|ending| ending == "yaml" || ending == "yml" || ending == "json")
}

/// The hidden manifests and directories in `dir`, except that of git. kubectl would read them.
fn hidden_in(dir: &Path) -> Result<Vec<PathBuf>> {
    let listing = || format!("failed to list {}", dir.display());
    let mut hidden = Vec::new();
    for entry in std::fs::read_dir(dir).context(listing)? {
        let entry = entry.context(listing)?;
        let (name, path) = (entry.file_name(), entry.path());
        if name.as_encoded_bytes().starts_with(b".") && name != ".git" && (path.is_dir() || is_manifest(&path)) {
            hidden.push(path);
        }
    }

    hidden.sort();
    Ok(hidden)
}

/// A warning for each directory of manifests with entries that do not reach the bundle.
#[must_use]
pub fn unused_files(inv: &Inventory) -> Vec<String> {
    let warnings = inv.manifests.iter().filter_map(|manifest| {
        let dir = Some(inv.locate(manifest.path.as_ref()?)).filter(|dir| dir.is_dir())?;
        let unused = Some(Listing::of(&dir).ok()?.unused).filter(|unused| !unused.is_empty())?;
        Some(format!(
            "manifest {} does not use {}: like kubectl, provision reads only .yaml, .yml and .json, and follows no link to a \
             directory; it also skips hidden names",
            manifest.name,
            listed_up_to(10, unused.iter().map(|path| path.display().to_string()))
        ))
    });
    warnings.collect()
}

/// The files of a directory with their texts.
pub(super) struct Directory(Vec<(PathBuf, String)>);

impl Directory {
    pub(super) fn read(inv: &Inventory, dir: &Path) -> Result<Self> {
        let (mut files, mut size) = (Vec::new(), 0);
        for file in Listing::of(dir)?.files {
            let reading = || format!("failed to read {}", file.display());
            let bytes = limits::read(&file, limits::MANIFEST).context(reading)?;
            refuse_private_manifest(inv, &file, &Digest::of(&bytes))?;
            let text = text::decode(bytes).context(reading)?;

            size += separated(&text).len() as u64;
            limits::MANIFEST.check(size).map_err(|exceeded| Error::beyond(dir.display(), exceeded))?;
            files.push((file, text));
        }
        Ok(Self(files))
    }

    /// The files in the order of their names. Locks of earlier versions pin these bytes for every directory.
    pub(super) fn by_name(&self) -> Vec<u8> {
        self.0.iter().map(|(_, text)| separated(text)).collect::<String>().into_bytes()
    }

    /// Like [`by_name`](Self::by_name), with JSON that YAML can read, and with all namespaces first when an object
    /// would come before its own.
    pub(super) fn joined(&self) -> Vec<u8> {
        let (mut used, mut is_late, mut ranked) = (BTreeSet::new(), false, Vec::new());
        for (_, text) in &self.0 {
            let left = budget(text, 1);
            for document in split(text) {
                let parsed: Vec<Node> = documents(&document.text, &left).map_while(Result::ok).collect();
                let keys: Vec<Key> =
                    parsed.iter().flat_map(objects_in).filter_map(|object| Key::of(object, None)).collect();

                is_late |= keys.iter().any(|key| key.is_namespace() && used.contains(&key.name));
                used.extend(keys.iter().map(|key| key.namespace.clone()));
                // A list with namespaces and other objects comes between the two.
                ranked.push((!keys.iter().any(Key::is_namespace), !keys.iter().all(Key::is_namespace), document.text));
            }
        }

        if is_late {
            ranked.sort_by_key(|(lacks_namespace, has_other, _)| (*lacks_namespace, *has_other));
        } else if ranked.iter().all(|(.., text)| matches!(text, Cow::Borrowed(_))) {
            return self.by_name();
        }
        ranked.iter().map(|(.., text)| separated(text)).collect::<String>().into_bytes()
    }

    /// Checks each document. `namespace` is that of the manifest in the inventory, `minor` the version of Kubernetes.
    ///
    /// Errors (`Invalid`), with the file and the line: a document is no object, has a removed API, or changes an
    /// object of another one.
    pub(super) fn check(&self, namespace: Option<&str>, minor: u32) -> Result<()> {
        let mut defined: BTreeMap<Key, (String, Digest)> = BTreeMap::new();
        for (file, text) in &self.0 {
            refuse_removed(text, minor).context(|| format!("failed to use {}", file.display()))?;

            let left = budget(text, 1);
            for document in split(text) {
                let place = format!("{}, line {}", file.display(), document.line);
                let parsed = parse(&document, &left, namespace).context(|| format!("failed to use {place}"))?;

                for object in parsed.iter().flat_map(objects_in) {
                    let Some(key) = Key::of(object, namespace) else { continue };
                    let (name, content) = (format!("{} {}", key.kind, key.name), fingerprint(object));
                    let (first, known) = defined.entry(key).or_insert_with(|| (place.clone(), content.clone()));
                    if *known != content {
                        return Err(Error::invalid(format!(
                            "{name} is defined twice: in {first}, and differently in {place}"
                        ))
                        .hint("move the copy that is not meant out of the directory"));
                    }
                }
            }
        }
        Ok(())
    }
}

fn parse(document: &Document<'_>, left: &std::cell::Cell<usize>, namespace: Option<&str>) -> Result<Vec<Node>> {
    let text: &str = &document.text;
    let mut all = documents(text, left).collect::<Result<Vec<Node>, _>>().map_err(|error| {
        // The parser counts the lines from the start of its text.
        let padded = "\n".repeat(document.line - 1) + text;
        let cause = documents(&padded, &budget(&padded, 1)).find_map(Result::err).unwrap_or(error);
        Error::invalid("it is not valid YAML or JSON")
            .hint("correct the file; if it is a template, render it or move it out of the directory")
            .source(cause)
    })?;

    all.retain(|node| !matches!(node, Node::Other));
    if let Some(why) = all.iter().find_map(|node| count(node, false).err()) {
        return Err(Error::invalid(format!("it is not a Kubernetes object: {why}"))
            .hint("move the file out of the directory, or give the document apiVersion, kind and metadata.name"));
    }
    if namespace.is_some() {
        custom_resources(text, namespace)?;
    }
    Ok(all)
}

/// What identifies an object in the API.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    group: String,
    kind: String,
    namespace: String,
    name: String,
}

impl Key {
    fn of(object: &Node, default_namespace: Option<&str>) -> Option<Self> {
        let metadata = object.get("metadata")?;
        let namespace = metadata.get("namespace").and_then(Node::text).filter(|own| !own.is_empty());
        Some(Self {
            group: object.get("apiVersion")?.text()?.rsplit_once('/').map_or("", |(group, _)| group).to_owned(),
            kind: object.get("kind")?.text()?.to_owned(),
            namespace: namespace.or(default_namespace).unwrap_or("default").to_owned(),
            name: metadata.get("name")?.text()?.to_owned(),
        })
    }

    fn is_namespace(&self) -> bool {
        self.group.is_empty() && self.kind == "Namespace"
    }
}

/// A digest that does not depend on the style of the text, or on the order of keys.
fn fingerprint(node: &Node) -> Digest {
    let text = match node {
        Node::Map(entries) => {
            let sorted: BTreeSet<_> = entries.iter().map(|(key, value)| [key, value].map(fingerprint)).collect();
            format!("map {sorted:?}")
        }
        Node::List(items) => format!("list {:?}", items.iter().map(fingerprint).collect::<Vec<_>>()),
        Node::Text(text) => format!("text {text}"),
        Node::Number(digits) => digits.clone(),
        Node::Fraction(number) => number.to_string(),
        Node::Flag(flag) => flag.to_string(),
        Node::Other => String::new(),
    };
    Digest::of(text.as_bytes())
}
