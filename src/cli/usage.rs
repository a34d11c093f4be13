//! The layout of the help, and tips for commands that users guess.

use std::ffi::OsString;

use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};

use super::examples::examples_of;

/// The commands by task. A test checks that each command is in one group.
const GROUPS: [(&str, &str); 6] = [
    ("Describe a cluster", "init host-keys adopt validate inventory catalog"),
    ("Cross the air gap", "bundle serve"),
    ("Install, upgrade and change", "preflight plan apply kubeconfig"),
    ("Inspect", "status verify audit journal support-bundle"),
    ("Maintain and repair", "node etcd certs chart cluster lock reset"),
    ("Try and set up", "lab completion man"),
];

/// The first commands of a new user.
const FIRST_STEPS: [(&str, &str); 8] = [
    ("init", "write inventory.toml, then edit it"),
    ("bundle lock", "pin what the inventory needs, on a host with internet access"),
    ("bundle build", "download it"),
    ("bundle sign --key FILE", "sign it, then carry it to the site"),
    ("plan", "show what would change"),
    ("apply", "install the cluster, or upgrade it to the inventory's version"),
    ("etcd snapshot", "back it up"),
    ("help node reboot", "show the options of a command"),
];

/// Commands of other tools, and what does their job here.
const GUESSES: [(&str, &str); 7] = [
    ("install create deploy up", "`provision apply` installs the cluster of the inventory"),
    ("upgrade update", "change cluster.version in the inventory, build a bundle for it, and run `provision apply`"),
    ("backup snapshot", "`provision etcd snapshot` writes a backup"),
    ("restore", "`provision etcd restore` restores a backup"),
    ("uninstall destroy delete", "`provision reset` uninstalls hosts, and `provision node remove` removes a node"),
    ("join scale add", "add the host to the inventory, and run `provision apply`"),
    ("version", "`provision --version` prints it"),
];

/// The same below one of our commands.
const GUESSES_BELOW: &[(&str, &str, &str)] = &[
    ("node", "add join", "add the host to the inventory, and run `provision apply`"),
    ("node", "list ls", "`provision status` lists the nodes"),
    ("node", "cordon", "`provision node drain` takes a node out of service"),
    ("node", "delete", "`provision node remove` removes a node"),
    ("etcd", "backup save", "`provision etcd snapshot` writes a backup"),
    ("etcd", "status health", "`provision status` shows the members of etcd"),
    ("bundle", "create", "`provision bundle lock` and then `provision bundle build` create a bundle"),
    ("certs", "list ls", "`provision certs check` lists the certificates"),
    ("chart", "install add upgrade", "list the chart in the inventory, build a bundle, and run `provision apply`"),
    ("cluster", "create install upgrade", "`provision apply` installs or upgrades the cluster of the inventory"),
    ("cluster", "delete destroy", "`provision reset --all` uninstalls the cluster"),
];

const CONFIRM: &str = "--yes does not confirm this command. TEXT is the names of its nodes, with commas, or the name of \
    the cluster; without both options, the command says which";

/// Gives the program its first page, and each command its examples and one line for the global options.
pub(super) fn with_help(root: clap::Command) -> clap::Command {
    let heading = *root.get_styles().get_header();
    let globals: Vec<clap::Arg> = root.get_arguments().filter(|arg| arg.is_global_set()).cloned().collect();

    // A command inherits only the global options that it lacks, so it keeps these hidden copies and passes them on.
    let root = root.mut_subcommands(|command| command.args(globals.iter().map(|arg| arg.clone().hide(true))));

    let root = without_unused_options(root);

    // Unlike `after_help`, the text of a template is not wrapped, so an example can be copied from a narrow terminal.
    with_groups(with_examples(root, "", &|command, examples| {
        command.help_template(format!(
            "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{{all-args}}\n\n\
             {heading}Examples:{heading:#}\n{examples}\n\
             {heading}Options of every command:{heading:#} --format, -v and others, which `provision --help` lists"
        ))
    }))
}

/// Hides the options of every change where the command has no use for them. Scripts may still pass them.
fn without_unused_options(parent: clap::Command) -> clap::Command {
    parent.mut_subcommands(|command| {
        let has_bundle = command.get_arguments().any(|arg| arg.get_id() == "bundle");
        let has_waves = ["apply", "reboot"].contains(&command.get_name()) || command.get_name().starts_with("rotate-");

        let command = command.mut_args(|arg| match arg.get_id().as_str() {
            "prepare" => arg.hide(!has_bundle),
            "hold_after" => arg.hide(!has_waves),
            _ => arg,
        });
        without_unused_options(command)
    })
}

/// Calls `add` with each command below `parent` and its examples. `prefix` is empty, or the name of `parent` and a space.
pub(super) fn with_examples(
    parent: clap::Command,
    prefix: &str,
    add: &dyn Fn(clap::Command, &str) -> clap::Command,
) -> clap::Command {
    parent.mut_subcommands(|command| {
        let name = format!("{prefix}{}", command.get_name());
        let examples = examples_of(&name, &command);

        let command = with_examples(command, &format!("{name} "), add);
        if examples.is_empty() { command } else { add(command, &examples) }
    })
}

/// Replaces the one list of commands in the help by groups and examples.
fn with_groups(root: clap::Command) -> clap::Command {
    let (heading, literal) = (*root.get_styles().get_header(), *root.get_styles().get_literal());
    let mut text = String::new();
    for (title, names) in GROUPS {
        text += &format!("{heading}{title}:{heading:#}\n");
        for command in names.split(' ').filter_map(|name| root.find_subcommand(name)) {
            let (name, about) = (command.get_name(), command.get_about().cloned().unwrap_or_default());
            text += &format!("  {literal}{name:14}{literal:#}  {about}\n");
        }
        text.push('\n');
    }
    text += &format!("{heading}Examples:{heading:#}\n");
    text.extend(FIRST_STEPS.map(|(command, what)| format!("  provision {command:22}  {what}\n")));
    root.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{text}\n{heading}Options of every command:{heading:#}\n{{options}}{{after-help}}"
    ))
}

/// Turns `provision help COMMAND` into `provision COMMAND --help`.
pub(super) fn with_help_last(mut arguments: Vec<OsString>) -> Vec<OsString> {
    if arguments.get(1).is_some_and(|first| first == "help") {
        arguments.remove(1);
        arguments.push("--help".into());
    }
    arguments
}

/// Adds a tip to an error in these arguments, where there is a better one than a similar name.
pub(super) fn with_tip(mut error: clap::Error, arguments: &[OsString]) -> clap::Error {
    let tip = match (error.kind(), error.get(ContextKind::InvalidSubcommand), error.get(ContextKind::InvalidArg)) {
        (ErrorKind::InvalidSubcommand, Some(ContextValue::String(word)), _)
            if arguments.get(1).is_some_and(|first| first == word.as_str()) =>
        {
            GUESSES.iter().find(|(words, _)| words.split(' ').any(|own| own == word)).map(|(_, tip)| *tip)
        }
        (ErrorKind::InvalidSubcommand, Some(ContextValue::String(word)), _) => {
            let is_typed = |command: &str| arguments.get(1).is_some_and(|first| first == command);
            let mut guesses = GUESSES_BELOW.iter().filter(|(command, ..)| is_typed(command));
            guesses.find(|(_, words, _)| words.split(' ').any(|own| own == word)).map(|(.., tip)| *tip)
        }
        (ErrorKind::MissingRequiredArgument, _, Some(ContextValue::Strings(missing))) => {
            missing.iter().any(|name| name.starts_with("--confirm")).then_some(CONFIRM)
        }
        _ => None,
    };
    if let Some(tip) = tip {
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![StyledStr::from(tip)]));
    }
    error
}
