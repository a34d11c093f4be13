//! `provision catalog`: the components of `[platform]`

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Subcommand};

use super::shared::{Global, write_whole};
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::nearest::nearest;
use crate::core::output::refuse_foreign;
use crate::inventory::{
    CatalogEntry, DASHBOARDS, RULES, as_toml, catalog, component_line, read_component, render_for_stderr,
};
use crate::report::Format;

/// `provision catalog`
#[derive(Debug, Subcommand)]
pub enum CatalogCommand {
    /// List the components
    List(OwnCatalog),
    /// Show a component: its settings, its chart, and what to know
    Show {
        /// The name of the component
        name: String,
        /// Your own components
        #[command(flatten)]
        own: OwnCatalog,
    },
    /// Check the files of your own components and list every problem
    Check {
        /// The directory with one file NAME.toml for each component
        dir: PathBuf,
    },
    /// Write the alert rules and dashboards to files, for a Prometheus and Grafana of your own
    ///
    /// `[platform] monitoring` installs the same rules and dashboards.
    Rules {
        /// The directory to write them to
        dir: PathBuf,
    },
}

/// The components that are added to the built-in ones.
#[derive(Debug, Clone, Args)]
pub struct OwnCatalog {
    /// Include your own components in this directory
    #[arg(long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
}

/// Reads all components in a directory.
///
/// Errors (`Invalid`): it has none, or a file has problems. The report contains those of all files.
fn read_all(dir: &Path) -> Result<Vec<CatalogEntry>> {
    let unreadable = |path: &Path, e| Error::invalid(format!("failed to read {}", path.display())).source(e);
    let files = std::fs::read_dir(dir).and_then(|all| all.map(|file| Ok(file?.path())).collect());
    let mut files: Vec<PathBuf> = files.map_err(|e| unreadable(dir, e))?;
    files.retain(|file| file.extension().is_some_and(|ending| ending == "toml"));
    files.sort();
    let (mut entries, mut reports) = (Vec::new(), Vec::new());
    for file in &files {
        let text = crate::core::text::read(file).map_err(|e| unreadable(file, e))?;
        match read_component(&file.file_stem().unwrap_or_default().to_string_lossy(), &text) {
            Ok(entry) => entries.push(entry),
            Err(problems) => reports.push(render_for_stderr(&file.display().to_string(), &text, &problems)),
        }
    }
    if !reports.is_empty() {
        let what = format!("{} of {} components in {} have problems", reports.len(), files.len(), dir.display());
        return Err(Error::invalid(what).diagnostics(reports.join("\n")));
    }
    if entries.is_empty() {
        return Err(Error::invalid(format!("{} has no components", dir.display()))
            .hint("name the directory with the files NAME.toml"));
    }
    Ok(entries)
}

/// The built-in components, followed by the user's own, which replace those of the same name.
fn components(own: &OwnCatalog) -> Result<Vec<CatalogEntry>> {
    let own = own.dir.as_deref().map(read_all).transpose()?.unwrap_or_default();
    let mut all = catalog().to_vec();
    all.retain(|entry| !own.iter().any(|other| other.name == entry.name));
    all.extend(own);
    Ok(all)
}

pub(super) fn check(dir: &Path) -> Result<ExitCode> {
    for entry in read_all(dir)? {
        let is_built_in = catalog().iter().any(|other| other.name == entry.name);
        println!("{}: valid{}", entry.name, if is_built_in { "; it replaces the built-in component" } else { "" });
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) fn list(own: &OwnCatalog, global: &Global) -> Result<ExitCode> {
    let all = components(own)?;
    if global.format == Format::Json {
        println!("{}", json(&all)?);
        return Ok(ExitCode::SUCCESS);
    }
    let width = |of: fn(&CatalogEntry) -> &str| all.iter().map(|entry| of(entry).len()).max().unwrap_or(0);
    let (layers, names, versions) = (width(|e| &e.layer), width(|e| &e.name), width(|e| &e.version));
    for CatalogEntry { layer, name, version, title, .. } in &all {
        println!("{layer:layers$}  {name:names$}  {version:versions$}  {title}");
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) fn show(name: &str, own: &OwnCatalog, global: &Global) -> Result<ExitCode> {
    let all = components(own)?;
    let names: Vec<&str> = all.iter().map(|entry| entry.name.as_str()).collect();
    let entry = all.iter().find(|entry| entry.name == name).ok_or_else(|| {
        let near = nearest(name, &names).map_or_else(|| names.join(", "), |near| format!("did you mean {near}?"));
        Error::new(Kind::Usage, format!("the catalogue has no component {name}")).hint(near)
    })?;
    if global.format == Format::Json {
        println!("{}", json(entry)?);
        return Ok(ExitCode::SUCCESS);
    }
    print!("{}", text(entry));
    Ok(ExitCode::SUCCESS)
}

pub(super) fn rules(dir: &Path) -> Result<ExitCode> {
    std::fs::create_dir_all(dir).context(|| format!("failed to create {}", dir.display()))?;
    let rules = RULES.iter().map(|(name, text)| (format!("{name}.yaml"), text));
    for (name, text) in rules.chain(DASHBOARDS.iter().map(|(name, text)| (format!("{name}.json"), text))) {
        let file = dir.join(name);
        refuse_foreign(&file, "a file of this command", |old| old.lines().take(2).eq(text.lines().take(2)))?;
        write_whole(&file, text)?;
        println!("{}", file.display());
    }
    Ok(ExitCode::SUCCESS)
}

fn json(value: &(impl serde::Serialize + ?Sized)) -> Result<String> {
    serde_json::to_string_pretty(value).context(|| "failed to write the catalogue as JSON".into())
}

fn text(entry: &CatalogEntry) -> String {
    let CatalogEntry { name, title, licence, namespace, version, tested, .. } = entry;
    let mut text = format!(
        "{name}: {title}\nchart {version} in the namespace {namespace}, Kubernetes {}, {licence}\n\
         tier: {}\n\n[platform]\n{}\n",
        entry.kubernetes_range(),
        tested.words(),
        component_line(entry)
    );
    if !entry.settings.is_empty() {
        text += "\nSettings:\n";
    }
    for (name, setting) in &entry.settings {
        let default =
            setting.default.as_ref().map(|value| format!(" (default: {})", as_toml(value))).unwrap_or_default();
        let required = if setting.required { " (required)" } else { "" };
        text += &format!("  {name}: {}{required}{default}\n", setting.help);
    }
    text += "  also version, source, timeout_s, images, api_versions, values and values_files, as for charts\n";
    text + &entry.notes.iter().map(|note| format!("\nNote: {note}")).collect::<String>() + "\n"
}
