//! The help of every command, and the flags that commands share.

use std::collections::{BTreeMap, BTreeSet};

use clap::error::ErrorKind;
use clap::{Arg, ArgMatches, Command, CommandFactory as _, FromArgMatches as _};
use provision::cli::args::Cli;

use super::{provision, shell};

const GLOBAL_HEADING: &str = "Options of every command:";

/// All commands that the help lists, also the groups, each with a name like `provision bundle lock`.
pub fn commands() -> Vec<(String, Command)> {
    fn below(name: &str, parent: &Command) -> Vec<(String, Command)> {
        let mut all = Vec::new();
        for command in parent.get_subcommands().filter(|command| !command.is_hide_set()) {
            let name = format!("{name} {}", command.get_name());
            all.extend(below(&name, command));
            all.push((name, command.clone()));
        }
        all
    }

    let all = below("provision", &Cli::command());
    assert!(all.len() > 60);
    all
}

fn parse(parser: &mut Command, line: &str) -> Result<ArgMatches, clap::Error> {
    parser.try_get_matches_from_mut(line.split(' '))
}

fn help(parser: &mut Command, line: &str) -> String {
    let help = parse(parser, line).unwrap_err();
    assert_eq!(help.kind(), ErrorKind::DisplayHelp, "{line}");
    help.to_string()
}

/// The command lines in the examples of a command's help.
pub fn examples(parser: &mut Command, name: &str) -> Vec<String> {
    let help = help(parser, &format!("{name} --help"));
    let (_, section) = help.split_once("\nExamples:\n").unwrap_or_default();

    let lines = section.lines().take_while(|line| !line.is_empty()).map(str::trim);
    lines.filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
}

#[test]
fn every_command_has_examples_that_the_parser_accepts() {
    let mut parser = Cli::parser();
    for (name, command) in commands() {
        let examples = examples(&mut parser, &name);
        assert!(!examples.is_empty(), "`{name}` has no example in src/cli/examples.rs");

        for example in examples {
            assert!(example.starts_with(&name), "{name}: {example}");
            let matches = parse(&mut parser, &example).unwrap_or_else(|error| panic!("{example}: {error}"));
            Cli::from_arg_matches(&matches).unwrap();

            let has_dry_run = command.get_arguments().any(|arg| arg.get_long() == Some("dry-run"));
            if has_dry_run && !example.contains("--dry-run") {
                parse(&mut parser, &format!("{example} --dry-run"))
                    .unwrap_or_else(|error| panic!("{example}: {error}"));
            }
        }
    }
}

/// All commands that change a cluster accept these two options, and few can do anything with them.
fn is_used(command: &str, option: &str) -> bool {
    let is_one_of = |names: &[&str]| names.iter().any(|name| command.starts_with(&format!("provision {name}")));
    match option {
        "hold-after" => is_one_of(&["apply", "node reboot", "certs rotate-"]),
        "prepare" => is_one_of(&["apply", "node remove", "node replace", "etcd restore", "etcd recover"]),
        _ => true,
    }
}

#[test]
fn every_help_has_its_own_options_first_and_one_last_line_for_the_global_ones() {
    let (mut parser, root) = (Cli::parser(), Cli::command());
    let globals: Vec<&str> = root.get_arguments().filter(|arg| arg.is_global_set()).filter_map(Arg::get_long).collect();

    let first_page = help(&mut parser, "provision --help");
    assert!(globals.len() > 5 && globals.iter().all(|long| first_page.contains(&format!("--{long}"))), "{first_page}");

    for (name, command) in commands() {
        for flag in ["-h", "--help"] {
            let help = help(&mut parser, &format!("{name} {flag}"));
            let (own, global) = help.split_once(GLOBAL_HEADING).unwrap();
            assert_eq!(global.lines().count(), 1, "{help}");

            let (options, _) = own.split_once("\nExamples:\n").unwrap();
            let lists = |long: &str| {
                let option = format!("--{long}");
                options.lines().any(|line| line.get(6..).and_then(|rest| rest.split(' ').next()) == Some(&option))
            };
            assert!(!globals.iter().copied().any(lists), "{help}");
            for long in command.get_arguments().filter(|arg| !arg.is_hide_set()).filter_map(Arg::get_long) {
                assert_eq!(lists(long), is_used(&name, long), "--{long}: {help}");
            }
        }
    }
}

#[test]
fn global_options_work_before_and_after_the_command() {
    for line in ["provision -v --concurrency 3 node reboot w1", "provision node -v reboot w1 --concurrency 3"] {
        let cli = Cli::from_arg_matches(&parse(&mut Cli::parser(), line).unwrap()).unwrap();
        assert!(cli.global.verbose && cli.global.concurrency == Some(3), "{line}");
    }
}

#[test]
fn man_pages_and_completions_have_the_global_options() {
    let (code, page) = shell(tempfile::tempdir().unwrap().path(), "$0 man . && cat provision-node-reboot.1");
    let page = page.replace('\\', "");
    assert!(code == 0 && page.contains("--skip-unreachable") && page.contains("provision node reboot w1"), "{page}");

    let (_, script) = provision("completion fish");
    assert!(script.lines().any(|line| line.contains("subcommand validate") && line.contains("-l skip-unreachable")));
}

#[test]
fn flag_has_the_same_letter_in_every_command() {
    let mut letters: BTreeMap<String, BTreeSet<Option<char>>> = BTreeMap::new();
    for (_, command) in commands() {
        for arg in command.get_arguments() {
            let Some(long) = arg.get_long() else { continue };
            letters.entry(long.to_owned()).or_default().insert(arg.get_short());
        }
    }

    let mut used = BTreeSet::new();
    for (long, own) in letters {
        assert_eq!(own.len(), 1, "--{long}: {own:?}");
        assert!(own.into_iter().flatten().all(|letter| used.insert(letter)), "the letter of --{long} has another flag");
    }
}
