//! `provision completion` and `provision man`

use std::path::Path;
use std::process::ExitCode;

use clap::{Command, CommandFactory as _};
use clap_complete::Shell;

use super::args::Cli;
use super::shared::write_whole;
use super::usage::with_examples;
use crate::core::error::{Context as _, Result};
use crate::core::output::refuse_foreign;
use crate::report::streams::{Stream, print_verbatim};

pub(super) fn completion(shell: Shell) -> ExitCode {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "provision", &mut script);
    print_verbatim(Stream::Output, &String::from_utf8_lossy(&script));
    ExitCode::SUCCESS
}

pub(super) fn man(dir: &Path) -> Result<ExitCode> {
    let root = with_examples(Cli::command(), "", &|command, lines| command.after_help(format!("Examples:\n{lines}")));

    std::fs::create_dir_all(dir).context(|| format!("failed to create {}", dir.display()))?;
    let mut root = root.disable_help_subcommand(true);
    root.build();
    write_pages(&root, dir)?;
    println!("{}", dir.join("provision.1").display());
    Ok(ExitCode::SUCCESS)
}

fn write_pages(command: &Command, dir: &Path) -> Result<()> {
    command.get_subcommands().filter(|inner| !inner.is_hide_set()).try_for_each(|inner| write_pages(inner, dir))?;

    let page = clap_mangen::Man::new(command.clone());
    let (path, mut text) = (dir.join(page.get_filename()), Vec::new());
    page.render(&mut text).context(|| format!("failed to create {}", path.display()))?;
    refuse_foreign(&path, "a man page of provision", |old| old.contains("\n.TH provision"))?;
    write_whole(&path, &String::from_utf8_lossy(&text))
}
