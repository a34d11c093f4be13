//! A directory of manifests, which becomes one file in the bundle.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::objects::{count, custom_resources, objects_in};
use super::private::refuse_private_manifest;
use super::yaml::{Node, budget, documents};
use crate::core::error::{Context as _, Error, Result};
use crate::core::refusal::listed_up_to;
use crate::core::{Digest, limits, text};
use crate::inventory::Inventory;

/// The entries of a directory in the order of their names, without hidden ones.
#[derive(Default)]
pub(super) struct Listing {
    /// The files that `kubectl apply --recursive` would read.
    pub(super) files: Vec<PathBuf>,
    /// Links to directories, and other files than Markdown.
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
            if path.file_stem().is_some_and(|name| name == "kustomization" || name == "Chart") {
                return Err(Error::invalid(format!("{} shows that {shown} has no plain manifests", path.display()))
                    .hint("name the output of `kubectl kustomize`, or list a chart in [[charts]]"));
            }

            match (path.is_dir(), path.extension().and_then(|ending| ending.to_str())) {
                (true, _) if path == dir || !path.is_symlink() => {}
                (false, Some("yaml" | "yml" | "json")) => all.files.push(path),
                (false, Some("md")) => {}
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

/// A warning for each directory of manifests with entries that do not reach the bundle.
#[must_use]
pub fn unused_files(inv: &Inventory) -> Vec<String> {
    let warnings = inv.manifests.iter().filter_map(|manifest| {
        let dir = Some(inv.locate(manifest.path.as_ref()?)).filter(|dir| dir.is_dir())?;
        let unused = Some(Listing::of(&dir).ok()?.unused).filter(|unused| !unused.is_empty())?;
        Some(format!(
            "manifest {} does not use {}: like kubectl, provision reads only .yaml, .yml and .json, and follows no link to a \
             directory",
            manifest.name,
            listed_up_to(10, unused.iter().map(|path| path.display().to_string()))
        ))
    });
    warnings.collect()
}

/// The files of a directory with their texts.
pub(super) struct Directory(Vec<(PathBuf, String)>);

/// The text from one `---` to the next.
struct Document<'a> {
    file: &'a Path,
    /// The number of its first line.
    line: usize,
    text: &'a str,
}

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

    /// Like [`by_name`](Self::by_name), with all namespaces first when an object would come before its own.
    pub(super) fn joined(&self) -> Vec<u8> {
        let (mut used, mut is_late, mut ranked) = (BTreeSet::new(), false, Vec::new());
        for (file, text) in &self.0 {
            let left = budget(text, 1);
            for document in split(file, text) {
                let parsed: Vec<Node> = documents(document.text, &left).map_while(Result::ok).collect();
                let keys: Vec<Key> =
                    parsed.iter().flat_map(objects_in).filter_map(|object| Key::of(object, None)).collect();

                is_late |= keys.iter().any(|key| key.is_namespace() && used.contains(&key.name));
                used.extend(keys.iter().map(|key| key.namespace.clone()));
                // A list with namespaces and other objects comes between the two.
                ranked.push((!keys.iter().any(Key::is_namespace), !keys.iter().all(Key::is_namespace), document.text));
            }
        }
        if !is_late {
            return self.by_name();
        }

        ranked.sort_by_key(|(lacks_namespace, has_other, _)| (*lacks_namespace, *has_other));
        ranked.iter().map(|(.., text)| separated(text)).collect::<String>().into_bytes()
    }

    /// Checks each document. `namespace` is that of the manifest in the inventory.
    ///
    /// Errors (`Invalid`), with the file and the line: a document is no object, or changes an object of another one.
    pub(super) fn check(&self, namespace: Option<&str>) -> Result<()> {
        let mut defined: BTreeMap<Key, (String, Digest)> = BTreeMap::new();
        for (file, text) in &self.0 {
            let left = budget(text, 1);
            for document in split(file, text) {
                let place = format!("{}, line {}", document.file.display(), document.line);
                let parsed = document.parse(&left, namespace).context(|| format!("failed to use {place}"))?;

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

impl Document<'_> {
    fn parse(&self, left: &std::cell::Cell<usize>, namespace: Option<&str>) -> Result<Vec<Node>> {
        let mut all = documents(self.text, left).collect::<Result<Vec<Node>, _>>().map_err(|error| {
            // The parser counts the lines from the start of its text.
            let padded = "\n".repeat(self.line - 1) + self.text;
            let cause = documents(&padded, &budget(&padded, 1)).find_map(Result::err).unwrap_or(error);
            Error::invalid("it is not valid YAML or JSON").source(cause)
        })?;

        all.retain(|node| !matches!(node, Node::Other));
        if let Some(why) = all.iter().find_map(|node| count(node, false).err()) {
            return Err(Error::invalid(format!("it is not a Kubernetes object: {why}"))
                .hint("move the file out of the directory, or give the document apiVersion, kind and metadata.name"));
        }
        if namespace.is_some() {
            custom_resources(self.text, namespace)?;
        }
        Ok(all)
    }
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

fn separated(text: &str) -> String {
    format!("---\n{text}{}", if text.ends_with('\n') { "" } else { "\n" })
}

/// YAML allows `---` at the start of a line nowhere else. A directive belongs to the document after it.
fn split<'a>(file: &'a Path, text: &'a str) -> Vec<Document<'a>> {
    let (mut all, mut offset, mut follows_directive) = (Vec::new(), 0, false);
    let (mut start, mut first_line) = (0, 1);
    for (index, line) in text.split_inclusive('\n').enumerate() {
        let is_marker =
            line.strip_prefix("---").is_some_and(|rest| rest.chars().next().is_none_or(char::is_whitespace));
        let is_directive = line.starts_with("%YAML ") || line.starts_with("%TAG ");
        if (is_marker || is_directive) && !follows_directive && offset > start {
            all.push(Document { file, line: first_line, text: &text[start..offset] });
            (start, first_line) = (offset, index + 1);
        }
        follows_directive = is_directive || follows_directive && !is_marker;
        offset += line.len();
    }
    all.push(Document { file, line: first_line, text: &text[start..] });
    all
}
