//! No command writes over what it reads.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::ArgMatches;

use super::bundle::bundle_path;
use crate::core::error::{Error, Result};
use crate::inventory;

/// The ids of the arguments that name what a command writes.
const OUTPUTS: [&str; 7] = ["out", "html", "junit", "oscal", "metrics", "save_plan", "debug_log"];
/// These write a whole bundle, which may take the place of one that they have read. They check that themselves.
const REWRITES: [&str; 5] = ["bundle delta", "bundle merge", "bundle pack", "bundle scan", "bundle unpack"];

/// The paths in the arguments of a command, with their defaults.
#[derive(Debug, Default)]
pub struct Paths {
    inventories: Vec<PathBuf>,
    inputs: Vec<PathBuf>,
    outputs: Vec<PathBuf>,
}

impl Paths {
    pub fn of(mut matches: &ArgMatches) -> Self {
        let mut words = Vec::new();
        while let Some((word, inner)) = matches.subcommand() {
            words.push(word);
            matches = inner;
        }
        let command = words.join(" ");

        let mut all = Self::default();
        for id in matches.ids().map(clap::Id::as_str) {
            let Ok(Some(paths)) = matches.try_get_many::<PathBuf>(id) else { continue };
            let list = match id {
                "inventory" => &mut all.inventories,
                // A new bundle may replace the one that it is built from.
                "from" if command == "bundle build" => continue,
                "lock" if command == "bundle lock" => &mut all.outputs,
                "out" if REWRITES.contains(&command.as_str()) => continue,
                // `support-bundle` extends this map, and refuses any other file with the exit code of invalid input.
                "anonymize" => continue,
                _ if OUTPUTS.contains(&id) => &mut all.outputs,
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

    /// Errors (`Refused`): an output is an input, a file of a bundle, or a file that an inventory names.
    pub fn refuse_overwriting(&self) -> Result<()> {
        let existing: Vec<&PathBuf> = self.outputs.iter().filter(|path| path.is_file()).collect();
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
