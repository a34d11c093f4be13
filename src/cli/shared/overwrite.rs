//! No command writes over what it reads, or over a file that is not its earlier output.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::ArgMatches;

use super::bundle::bundle_path;
use crate::core::error::{Error, Result};
use crate::core::output::{Document, refuse_foreign};
use crate::inventory;

/// The ids of the arguments that name what a command writes.
const OUTPUTS: [&str; 7] = ["out", "html", "junit", "oscal", "metrics", "save_plan", "debug_log"];
/// These write a whole bundle, which may take the place of one that they have read. They check that themselves.
const REWRITES: [&str; 5] = ["bundle delta", "bundle merge", "bundle pack", "bundle scan", "bundle unpack"];

/// The paths in the arguments of a command, with their defaults.
#[derive(Debug, Default)]
pub struct Paths {
    command: String,
    inventories: Vec<PathBuf>,
    inputs: Vec<PathBuf>,
    outputs: Vec<Output>,
}

#[derive(Debug)]
struct Output {
    /// The id of its argument.
    id: String,
    path: PathBuf,
}

impl Paths {
    pub fn of(mut matches: &ArgMatches) -> Self {
        let mut words = Vec::new();
        while let Some((word, inner)) = matches.subcommand() {
            words.push(word);
            matches = inner;
        }
        let command = words.join(" ");

        let mut all = Self { command: command.clone(), ..Self::default() };
        for id in matches.ids().map(clap::Id::as_str) {
            let Ok(Some(paths)) = matches.try_get_many::<PathBuf>(id) else { continue };
            let list = match id {
                "inventory" => &mut all.inventories,
                // A new bundle may replace the one that it is built from.
                "from" if command == "bundle build" => continue,
                "out" if REWRITES.contains(&command.as_str()) => continue,
                // `support-bundle` extends this map, and refuses any other file with the exit code of invalid input.
                "anonymize" => continue,
                _ if OUTPUTS.contains(&id) || id == "lock" && command == "bundle lock" => {
                    all.outputs.extend(paths.map(|path| Output { id: id.to_owned(), path: path.clone() }));
                    continue;
                }
                _ => &mut all.inputs,
            };
            list.extend(paths.cloned());
        }

        let names_bundle = matches.ids().any(|id| id == "bundle" || id == "positional_bundle");
        let may_read_bundle = command == "serve" || command.starts_with("bundle ") && command != "bundle build";
        if may_read_bundle && !names_bundle {
            all.inputs.extend(bundle_path(None, all.inventories.first().map(PathBuf::as_path)).ok());
        }
        all
    }

    /// Errors (`Refused`): an output would replace an input, another output, or a file of another kind.
    pub fn refuse_overwriting(&self) -> Result<()> {
        self.refuse_inputs()?;

        let mut places = BTreeSet::new();
        for Output { id, path } in &self.outputs {
            if !places.insert(std::path::absolute(path).unwrap_or_else(|_| path.clone())) {
                return Err(Error::refused(format!(
                    "{} is named for two outputs; nothing was written",
                    path.display()
                ))
                .hint("name another file for one of them"));
            }
            refuse_other_kind(&self.command, id, path)?;
        }
        Ok(())
    }

    /// Errors (`Refused`): an output is an input, a file of a bundle, or a file that an inventory names.
    fn refuse_inputs(&self) -> Result<()> {
        let existing: Vec<&PathBuf> =
            self.outputs.iter().map(|output| &output.path).filter(|path| path.is_file()).collect();
        if existing.is_empty() {
            return Ok(());
        }

        let named = self.inventories.iter().flat_map(|path| files_of(path));
        let inputs: Vec<PathBuf> = self.inputs.iter().cloned().chain(named).collect();
        let Some(output) = existing.into_iter().find(|output| inputs.iter().any(|input| contains(input, output)))
        else {
            return Ok(());
        };
        Err(Error::refused(format!("{} is an input of this command; nothing was written", output.display()))
            .hint("name another file for the output"))
    }
}

/// An output that this table lacks replaces nothing.
fn refuse_other_kind(command: &str, id: &str, path: &Path) -> Result<()> {
    let document = match (command, id) {
        ("audit", "html") => Document::Page("Audit of cluster"),
        ("audit", "junit") => Document::Junit,
        ("audit", "oscal") => Document::Oscal,
        ("bundle inspect", "html") => Document::Page("Bundle for Kubernetes"),
        ("bundle sbom", "out") => Document::Sbom,
        ("journal export", "html") => Document::Page("Journal of cluster"),
        ("kubeconfig", "out") if path != "-" => Document::Kubeconfig,
        ("node packages", "out") => Document::PackageList,
        ("plan", "out") | (_, "save_plan") => Document::Plan,
        ("plan show", "html") => Document::Page("Plan for cluster"),
        ("status", "html") => Document::Page("Cluster"),
        ("status", "metrics") => Document::Metrics,
        (_, "debug_log") if path.is_file() && path.extension().is_none_or(|ending| ending != "log") => {
            return refuse_foreign(path, "a debug log", |text| text.contains(" DEBUG "));
        }
        // These write into a directory or append, create only new files, or read the old one themselves.
        (_, "debug_log" | "lock")
        | ("adopt" | "bundle build" | "bundle extract" | "bundle keygen", "out")
        | ("certs csr" | "etcd keygen" | "etcd snapshot" | "kubeconfig" | "support-bundle", "out") => return Ok(()),
        _ => return refuse_foreign(path, "an output of this command", |_| false),
    };
    document.refuse_foreign(path)
}

/// An inventory with the files that belong to it. The command itself reports one that is not valid.
fn files_of(path: &Path) -> Vec<PathBuf> {
    let mut all = vec![path.to_owned(), path.with_file_name("bundle")];
    // A pipe can be read only once.
    if path.is_file() {
        all.extend(inventory::load(path).iter().flat_map(|loaded| loaded.inventory.named_files()));
        let values = inventory::merged(path).unwrap_or_default();
        all.extend(values.into_iter().map(|origin| PathBuf::from(origin.file)).collect::<BTreeSet<_>>());
    }
    all
}

fn contains(input: &Path, file: &Path) -> bool {
    let (Ok(input), Ok(file)) = (input.canonicalize(), file.canonicalize()) else { return false };
    input == file || file.starts_with(&input) && input.join("bundle.json").exists()
}
