//! `include`: reads the files of an inventory and merges their tables.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::diagnostic::{Diagnostic, Included, Severity, check_limits, number_lines};
use super::outside::{Outside, expand_home};
use super::redact::shown;
use crate::core::limits::{Exceeded, INVENTORY, INVENTORY_FILES, TOKENS, check_toml};

/// The largest text, in bytes, in which the parser continues after an error of syntax. Each error needs memory.
const LARGEST_RECOVERED: usize = 1 << 20;
const INCLUDE: &str = "include";

/// The keys with paths, besides those that end in `_file` or `_files`, each after the key of its table. `*` is any table.
const PATHS: [(&str, &str); 17] = [
    ("*", "ssh_config"),
    ("*", "keyring"),
    ("*", "docker_config"),
    ("*", "cosign_key"),
    ("*", "minisign_key"),
    ("*", "gpg_key"),
    ("sudo", "file"),
    ("certificates", "ca"),
    ("certificates", "front_proxy_ca"),
    ("certificates", "etcd_ca"),
    ("platform", "catalog"),
    ("security", "encryption"),
    ("images", "files"),
    ("source", "path"),
    ("manifests", "path"),
    ("files", "source"),
    ("repository", "updates"),
];
/// The tables whose keys belong to other programs.
const PASSED_ON: [&str; 7] = ["values", "part_values", "config", "containerd_config", "extra_args", "labels", "patch"];

/// One file of an inventory.
#[derive(Debug, Clone)]
struct Part {
    /// Its path from the directory of the inventory. `None` for the inventory itself.
    path: Option<PathBuf>,
    included: Option<Included>,
    /// Its bytes in the text of all files.
    span: std::ops::Range<usize>,
}

/// The texts of all files of an inventory as one, so that a span identifies a file too. The inventory comes first.
#[derive(Debug, Clone)]
pub(in crate::inventory) struct Texts {
    pub all: String,
    /// The files in the order in which they are merged: each one overrides those before it.
    parts: Vec<Part>,
}

impl Texts {
    /// Reads the files that `text` includes, and those that they include. A file that is included twice is read once.
    pub fn read(text: &str, outside: &dyn Outside) -> Result<Self, Vec<Diagnostic>> {
        let mut texts = Self { all: text.to_owned(), parts: Vec::new() };
        let own = Part { path: None, included: None, span: 0..text.len() };
        let mut open = outside.own_path().into_iter().collect();
        texts.visit(own, outside, &mut open, &mut Vec::new())?;
        // The other problems of a file are reported with their place when that file is parsed.
        let sum = if texts.parts.len() > 1 { check_toml(&texts.all).err() } else { None };
        if let Some(exceeded) = sum.filter(|exceeded| exceeded.limit == TOKENS) {
            let message = format!("with its included files, the inventory is too large: {exceeded}");
            return Err(vec![Diagnostic::new(Severity::Error, text, 0..0, message, Exceeded::HINT)]);
        }
        Ok(texts)
    }

    /// A file that includes no others.
    pub fn alone(text: &str) -> Self {
        Self { all: text.to_owned(), parts: vec![Part { path: None, included: None, span: 0..text.len() }] }
    }

    /// `open` has the real paths of the files that include this one, and `done` those that were read.
    fn visit(
        &mut self,
        part: Part,
        outside: &dyn Outside,
        open: &mut Vec<PathBuf>,
        done: &mut Vec<PathBuf>,
    ) -> Result<(), Vec<Diagnostic>> {
        let text = self.all.get(part.span.clone()).unwrap_or_default().to_owned();
        let own = |all: Vec<Diagnostic>| all.into_iter().map(|d| d.inside(part.included.clone())).collect::<Vec<_>>();
        for name in includes(&text).map_err(own)? {
            let wrong = |message: String, help: &str| {
                own(vec![Diagnostic::new(Severity::Error, &text, name.span(), message, help)])
            };
            let (path, written) = (beside(part.path.as_deref(), name.get_ref()), shown(name.get_ref()));
            let help = "write its path relative to the file that includes it";
            let (real, shown_as, content) =
                outside.included(&path).map_err(|e| wrong(format!("failed to read {written}: {e}"), help))?;
            // A copy that was cut off would plan the removal of all that the file had.
            if content.trim().is_empty() {
                let help = "restore its content; if it is meant to be empty, write a comment into it";
                return Err(wrong(format!("{written} is empty"), help));
            }
            if open.contains(&real) {
                return Err(wrong(format!("{written} includes this file"), "remove one `include` of the cycle"));
            }
            if done.contains(&real) {
                continue;
            }
            let files = INVENTORY_FILES.check((open.len() + done.len() + 1) as u64);
            files.and_then(|()| INVENTORY.check((self.all.len() + content.len()) as u64)).map_err(|exceeded| {
                wrong(format!("with {written}, the inventory is too large: {exceeded}"), Exceeded::HINT)
            })?;
            self.all.push('\n');
            let span = self.all.len()..self.all.len() + content.len();
            self.all.push_str(&content);
            let included = Some(Included { name: shown_as, text: Arc::from(content) });
            open.push(real);
            self.visit(Part { path: Some(path), included, span }, outside, open, done)?;
            done.extend(open.pop());
        }
        self.parts.push(part);
        Ok(())
    }

    /// The tables of all files as one.
    pub fn merged(&self) -> Result<DeTable<'_>, Vec<Diagnostic>> {
        let mut all = DeTable::new();
        for part in &self.parts {
            let own =
                |all: Vec<Diagnostic>| all.into_iter().map(|d| d.inside(part.included.clone())).collect::<Vec<_>>();
            let mut table = parse(self.all.get(part.span.clone()).unwrap_or_default()).map_err(own)?;
            table.remove(INCLUDE);
            if let Some(path) = &part.path {
                table = moved(table, "", &Origin { file: path, offset: part.span.start, has_paths: true });
            }
            merge(&mut all, table, &self.all);
        }
        Ok(all)
    }

    /// Converts a place in the text of all files to one in its own file.
    pub fn localize(&self, mut diagnostic: Diagnostic) -> Diagnostic {
        let is_in = |part: &&Part| (part.span.start..=part.span.end).contains(&diagnostic.span.start);
        let Some(part) = self.parts.iter().filter(|part| part.included.is_some()).find(is_in) else {
            return diagnostic;
        };
        let offset = part.span.start;
        let back = |span: std::ops::Range<usize>| span.start.saturating_sub(offset)..span.end.saturating_sub(offset);
        let lines = self.all.get(..offset).map_or(0, |before| before.matches('\n').count());
        (diagnostic.line, diagnostic.span) = (diagnostic.line.saturating_sub(lines), back(diagnostic.span));
        diagnostic.secret = diagnostic.secret.map(back);
        diagnostic.inside(part.included.clone())
    }
}

/// The parser skips text to recover from an error, which validation would report as missing. So there is no table after
/// an error.
fn parse(text: &str) -> Result<DeTable<'_>, Vec<Diagnostic>> {
    check_limits(text)?;
    let parsed = if text.len() > LARGEST_RECOVERED {
        DeTable::parse(text).map_err(|first| vec![first])
    } else {
        let (root, broken) = DeTable::parse_recoverable(text);
        if broken.is_empty() { Ok(root) } else { Err(broken) }
    };
    let numbered = |broken: Vec<toml::de::Error>| number_lines(text, broken.iter().map(|e| syntax(text, e)).collect());
    parsed.map(Spanned::into_inner).map_err(numbered)
}

fn syntax(text: &str, error: &toml::de::Error) -> Diagnostic {
    let pasted = error.span().and_then(|span| pasted(text, span.start));
    let help = if let Some(help) = pasted {
        help
    } else if error.message().contains("duplicate key") {
        "a key or table may be set once only; lists of hosts are written [[hosts]]"
    } else {
        "the file is not valid TOML here: look for a missing quote, bracket or `=`"
    };
    let span = error.span().unwrap_or(0..0);
    Diagnostic::unnumbered(Severity::Error, text, span, error.message().trim_end(), help)
}

/// What a wiki, a mail or a chat has left in the line at this offset.
fn pasted(text: &str, offset: usize) -> Option<&'static str> {
    let start = text.get(..offset)?.rfind('\n').map_or(0, |at| at + 1);
    let line = text[start..].lines().next()?.split('#').next()?;
    if line.trim_start().starts_with("```") {
        return Some("remove this line: it is a fence of Markdown");
    }

    line.chars().find_map(|character| match character {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => Some("the line has a no-break space: replace it by a plain one"),
        '\u{200b}'..='\u{200d}' | '\u{feff}' => Some("the line has a character without width: type the line again"),
        '\u{2018}'..='\u{201e}' => Some("the line has typographic quotes: replace them by \""),
        _ => None,
    })
}

/// The paths in the `include` of a file.
fn includes(text: &str) -> Result<Vec<Spanned<String>>, Vec<Diagnostic>> {
    if !text.contains(INCLUDE) {
        return Ok(Vec::new());
    }
    let table = parse(text)?;
    let Some(value) = table.get(INCLUDE) else { return Ok(Vec::new()) };
    let name = |item: &Spanned<DeValue<'_>>| Some(Spanned::new(item.span(), item.get_ref().as_str()?.to_owned()));
    value.get_ref().as_array().and_then(|all| all.iter().map(name).collect()).ok_or_else(|| {
        let help = "write it like include = [\"common.toml\"]";
        vec![Diagnostic::new(Severity::Error, text, value.span(), "expected a list of paths", help)]
    })
}

/// The path `name` of the file `file`, from the directory of the inventory.
fn beside(file: Option<&Path>, name: &str) -> PathBuf {
    let dir = file.and_then(Path::parent).filter(|_| expand_home(Path::new(name)).is_relative());
    dir.unwrap_or(Path::new("")).join(name)
}

#[derive(Clone, Copy)]
struct Origin<'a> {
    file: &'a Path,
    offset: usize,
    /// Whether the keys of this table are those of provision.
    has_paths: bool,
}

/// The table of an included file, with its spans in the text of all files and its paths from the inventory.
fn moved<'i>(table: DeTable<'i>, name: &str, origin: &Origin<'_>) -> DeTable<'i> {
    let entry = |(key, value): (Spanned<std::borrow::Cow<'i, str>>, _)| {
        let word = key.get_ref().as_ref();
        let is_listed = |(table, own): &(&str, &str)| *own == word && (*table == "*" || *table == name);
        let is_path = word.ends_with("_file") || word.ends_with("_files") || PATHS.iter().any(is_listed);
        let inner = Origin { has_paths: origin.has_paths && !PASSED_ON.contains(&word), ..*origin };
        let value = moved_value(value, word, is_path && origin.has_paths, &inner);
        (shifted(key.span(), origin, key.into_inner()), value)
    };
    table.into_iter().map(entry).collect()
}

fn moved_value<'i>(value: Spanned<DeValue<'i>>, key: &str, is_path: bool, origin: &Origin<'_>) -> Spanned<DeValue<'i>> {
    let span = value.span();
    let value = match value.into_inner() {
        DeValue::Table(table) => DeValue::Table(moved(table, key, origin)),
        DeValue::Array(all) => DeValue::Array(all.into_iter().map(|v| moved_value(v, key, is_path, origin)).collect()),
        DeValue::String(path) if is_path && !path.is_empty() => {
            DeValue::String(beside(Some(origin.file), &path).to_string_lossy().into_owned().into())
        }
        other => other,
    };
    shifted(span, origin, value)
}

fn shifted<T>(span: std::ops::Range<usize>, origin: &Origin<'_>, value: T) -> Spanned<T> {
    Spanned::new(span.start + origin.offset..span.end + origin.offset, value)
}

/// Merges tables by key. Tables that are written as `[[list]]` are added to the list, and any other value replaces the
/// earlier one.
pub(in crate::inventory) fn merge<'i>(base: &mut DeTable<'i>, over: DeTable<'i>, text: &str) {
    for (key, value) in over {
        let (span, is_hosts) = (value.span(), key.get_ref() == "hosts");
        let is_files = key.get_ref() == "files";
        let adds = text.get(span.start..).is_some_and(|rest| rest.starts_with("[["));
        match (base.get_mut(key.get_ref().as_ref()).map(Spanned::get_mut), value.into_inner()) {
            (Some(DeValue::Table(base)), DeValue::Table(over)) => merge(base, over, text),
            (Some(DeValue::Array(base)), DeValue::Array(over))
                if adds && over.iter().all(|v| v.get_ref().is_table()) =>
            {
                if is_files {
                    let replaced: HashSet<_> = over.iter().map(target_of_file).collect();
                    *base = base.iter().filter(|file| !replaced.contains(&target_of_file(file))).cloned().collect();
                }
                // Two hosts of one name are a mistake, unless the second one only amends the first.
                let earlier = if is_hosts { HashMap::new() } else { places_by_name(base) };
                for item in over {
                    let same = word(&item, "name")
                        .and_then(|name| earlier.get(&(name.to_owned(), word(&item, "namespace").map(str::to_owned))))
                        .and_then(|at| base.get_mut(*at));
                    match (same.map(Spanned::get_mut), item.get_ref()) {
                        (Some(DeValue::Table(old)), DeValue::Table(new)) => merge(old, new.clone(), text),
                        _ => base.push(item),
                    }
                }
            }
            (_, value) => {
                base.remove(key.get_ref().as_ref());
                base.insert(key, Spanned::new(span, value));
            }
        }
    }
}

fn word<'v>(table: &'v Spanned<DeValue<'_>>, key: &str) -> Option<&'v str> {
    table.get_ref().as_table()?.get(key)?.get_ref().as_str()
}

/// The path of an entry of `[[files]]`, with the pools and the roles that get it.
fn target_of_file(file: &Spanned<DeValue<'_>>) -> (Option<String>, [Vec<String>; 2]) {
    let list = |key: &str| {
        let items = file.get_ref().get(key).and_then(|list| list.get_ref().as_array()).into_iter().flatten();
        items.filter_map(|item| item.get_ref().as_str().map(str::to_owned)).collect()
    };
    (word(file, "path").map(str::to_owned), [list("pools"), list("roles")])
}

/// The place of the first table of a list with each `name`, and with each pair of `name` and `namespace`.
fn places_by_name(list: &[Spanned<DeValue<'_>>]) -> HashMap<(String, Option<String>), usize> {
    let mut places = HashMap::new();
    for (at, table) in list.iter().enumerate() {
        let Some(name) = word(table, "name") else { continue };
        for namespace in [None, word(table, "namespace")] {
            places.entry((name.to_owned(), namespace.map(str::to_owned))).or_insert(at);
        }
    }
    places
}
