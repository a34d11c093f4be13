//! `provision completion` and `provision man`

use std::path::Path;
use std::process::ExitCode;

use clap::CommandFactory as _;
use clap_complete::Shell;

use super::args::Cli;
use super::usage::with_examples;
use crate::core::error::{Context as _, Result};
use crate::report::streams::{Stream, print_verbatim};

pub(super) fn completion(shell: Shell) -> ExitCode {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "provision", &mut script);
    print_verbatim(Stream::Output, &String::from_utf8_lossy(&script));
    ExitCode::SUCCESS
}

pub(super) fn man(dir: &Path) -> Result<ExitCode> {
    let root = with_examples(Cli::command(), "", &|command, lines| command.after_help(format!("Examples:\n{lines}")));

    std::fs::create_dir_all(dir)
        .and_then(|()| clap_mangen::generate_to(root, dir))
        .context(|| format!("failed to write the man pages to {}", dir.display()))?;
    println!("{}", dir.join("provision.1").display());
    Ok(ExitCode::SUCCESS)
}
