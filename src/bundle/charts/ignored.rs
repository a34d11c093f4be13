//! Refuses files that git ignores and that a local manifest or chart would put into the bundle. They often have secrets,
//! and no review shows them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ignore::gitignore::{Gitignore, GitignoreBuilder};

use super::directory::Listing;
use super::local::read_chart;
use super::objects::objects_in;
use super::split::as_yaml;
use super::yaml::{budget, documents};
use crate::bundle::build::tar_members::archive_members;
use crate::core::error::{Error, Result};
use crate::core::refusal::listed_up_to;
use crate::core::{limits, text};
use crate::inventory::Inventory;

/// The most files that an error names.
const LISTED: usize = 10;

/// The rules of git by their directory.
#[derive(Default)]
struct Rules(BTreeMap<PathBuf, Gitignore>);

impl Rules {
    /// The nearest rule decides. Directories above the repository do not count.
    fn ignores(&mut self, path: &Path) -> bool {
        let parent = std::path::absolute(path).ok().and_then(|path| path.parent()?.canonicalize().ok());
        let Some(path) = parent.zip(path.file_name()).map(|(parent, name)| parent.join(name)) else { return false };

        for dir in path.ancestors().skip(1) {
            let rules = self.0.entry(dir.to_owned()).or_insert_with(|| rules_of(dir));
            let matched = rules.matched_path_or_any_parents(&path, path.is_dir());
            if !matched.is_none() || dir.join(".git").exists() {
                return matched.is_ignore();
            }
        }
        false
    }
}

fn rules_of(dir: &Path) -> Gitignore {
    let mut builder = GitignoreBuilder::new(dir);
    for file in [".git/info/exclude", ".gitignore"].map(|name| dir.join(name)).iter().filter(|file| file.is_file()) {
        for line in text::read(file).unwrap_or_default().lines() {
            // git skips an invalid pattern too.
            let _ = builder.add_line(None, line);
        }
    }
    builder.build().unwrap_or_else(|_| Gitignore::empty())
}

/// The lock and the build report a source that cannot be read.
///
/// Errors (`Invalid`): a manifest or a chart has such files.
pub fn refuse_ignored_files(inv: &Inventory) -> Result<()> {
    let mut rules = Rules::default();
    let mut all = Vec::new();
    for manifest in &inv.manifests {
        let Some(path) = &manifest.path else { continue };
        all.push((format!("manifest {}", manifest.name), of_manifest(&mut rules, &inv.locate(path))));
    }
    for chart in &inv.charts {
        let Some(path) = &chart.source.path else { continue };
        all.push((format!("release {}", chart.name), of_chart(&mut rules, inv, path)));
    }

    let line = |(owner, files): (String, Vec<PathBuf>)| {
        let files = listed_up_to(LISTED, files.iter().map(|file| file.display().to_string()));
        format!("git ignores {files}, which {owner} would put into the bundle")
    };
    let lines: Vec<String> = all.into_iter().filter(|(_, files)| !files.is_empty()).map(line).collect();
    if lines.is_empty() {
        return Ok(());
    }
    Err(Error::invalid(lines.join("\n  "))
        .hint("a bundle is not encrypted: move secrets into the `values_files` of a chart")
        .hint("move other files away, or name those of a chart in its .helmignore")
        .hint("to bundle such a file, exempt it with a line `!NAME` in the .gitignore of its directory"))
}

/// A manifest that git ignores as a whole is generated or downloaded, so only its Secrets count.
fn of_manifest(rules: &mut Rules, path: &Path) -> Vec<PathBuf> {
    let mut files = if path.is_dir() { Listing::of(path).unwrap_or_default().files } else { vec![path.to_owned()] };
    let is_generated = rules.ignores(path);
    files.retain(|file| rules.ignores(file) && (!is_generated || has_secret(file)));
    files
}

fn has_secret(file: &Path) -> bool {
    let text = limits::read(file, limits::MANIFEST).and_then(text::decode).unwrap_or_default();
    let text = as_yaml(&text);
    let left = budget(&text, 1);
    let mut parsed = documents(&text, &left).map_while(std::result::Result::ok);
    parsed.any(|document| {
        objects_in(&document).iter().any(|object| object.get("kind").is_some_and(|k| k.is(&["Secret"])))
    })
}

/// The dependencies that helm downloads do not count.
fn of_chart(rules: &mut Rules, inv: &Inventory, path: &Path) -> Vec<PathBuf> {
    let dir = inv.locate(path);
    if !dir.is_dir() {
        return Vec::new();
    }

    let members = read_chart(inv, path).and_then(|packed| archive_members(packed.as_slice(), "")).unwrap_or_default();
    let names = members.iter().filter_map(|member| Some(member.path.split_once('/')?.1));
    let own = names.filter(|name| !name.starts_with("charts/") && *name != "Chart.lock");
    let is_generated = rules.ignores(&dir);
    own.map(|name| dir.join(name)).filter(|file| !is_generated && rules.ignores(file)).collect()
}
