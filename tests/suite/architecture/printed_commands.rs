//! Every `provision` command in the documentation and in the messages is one that the program accepts.

use std::path::Path;

use clap::CommandFactory as _;
use clap::error::ErrorKind;
use provision::cli::args::Cli;
use regex::Regex;

use super::of_kind;

/// A command in backticks. A sentence may name it without its required arguments.
const QUOTED: &str = r"`(provision [a-z-][^`]*)`";
/// A line of a code block, up to a comment or an operator of the shell.
const LINE: &str = r"(?m)^(?: *\$ |    )(provision [^#|>&;\n]*)";

/// Why the program would not accept these words. A placeholder is no valid value, so values are not checked.
fn refusal(cli: &mut clap::Command, words: &[&str], is_complete: bool) -> Option<String> {
    let error = cli.try_get_matches_from_mut(words).err()?;
    let is_wrong = match error.kind() {
        ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand | ErrorKind::ArgumentConflict => true,
        ErrorKind::MissingRequiredArgument => is_complete,
        _ => false,
    };
    is_wrong.then(|| error.to_string())
}

#[test]
fn unknown_flags_and_commands_are_noticed() {
    for line in ["provision etcd repair", "provision reset --hosts w1", "provision node remove"] {
        assert!(refusal(&mut Cli::command(), &line.split(' ').collect::<Vec<_>>(), true).is_some(), "{line}");
    }
}

#[test]
fn commands_in_pages_and_hints_are_accepted() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut files = vec![root.join("README.md"), root.join("CHANGELOG.md")];
    for (dir, kind) in [("docs", "md"), ("vagrant", "md"), ("src", "rs"), ("src", "sh")] {
        of_kind(&root.join(dir), kind, &mut files);
    }
    let [quoted, line, word] = [QUOTED, LINE, r#""[^"]*"|\S+"#].map(|pattern| Regex::new(pattern).unwrap());

    let (mut cli, mut checked, mut wrong) = (Cli::command(), 0, Vec::new());
    for file in files {
        let text = std::fs::read_to_string(&file).unwrap().replace("\\\n", "");
        let text = text.lines().filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n");
        for (pattern, is_complete) in [(&quoted, false), (&line, true)] {
            for command in pattern.captures_iter(&text) {
                let words: Vec<&str> = word.find_iter(&command[1]).map(|found| found.as_str()).collect();
                let refused = refusal(&mut cli, &words, is_complete);
                wrong.extend(refused.map(|why| format!("{}: {}: {why}", file.display(), &command[1])));
                checked += 1;
            }
        }
    }
    assert!(checked > 300, "only {checked} commands were found");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
