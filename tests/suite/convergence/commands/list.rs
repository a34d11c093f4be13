//! The one list of the cases that each walk over all commands uses. A test compares it with the command line.

use std::collections::BTreeSet;

use clap::CommandFactory as _;
use provision::cli::args::Cli;

/// A command that plans changes of a cluster, and the names of its cases in `Case::new`.
struct Changing {
    command: &'static str,
    cases: &'static [&'static str],
}

const CHANGING: &[Changing] = &[
    Changing {
        command: "apply",
        cases: &["installation", "upgrade", "settings", "upgrade with settings", "site", "adoption", "takeover"],
    },
    Changing {
        command: "reset",
        cases: &["reset", "reset of all", "reset of a control plane", "reset of a host of etcd"],
    },
    Changing { command: "node remove", cases: &["removal", "removal of two", "removal from an adopted cluster"] },
    Changing { command: "node replace", cases: &["replacement", "replacement of a dead node"] },
    Changing { command: "node reboot", cases: &["reboot"] },
    Changing { command: "node drain", cases: &["drain"] },
    Changing { command: "node uncordon", cases: &["uncordon"] },
    Changing { command: "etcd defrag", cases: &["defrag"] },
    Changing { command: "etcd restore", cases: &["restore", "restore of lost hosts"] },
    Changing { command: "etcd recover", cases: &["recovery"] },
    Changing { command: "cluster stop", cases: &["stop"] },
    Changing { command: "cluster start", cases: &["start"] },
    Changing { command: "chart remove", cases: &["chart"] },
    Changing { command: "certs csr", cases: &["csr"] },
    Changing { command: "certs renew", cases: &["renewal"] },
    Changing { command: "certs rotate-ca", cases: &["ca"] },
    Changing { command: "certs rotate-encryption-key", cases: &["encryption key"] },
    Changing { command: "certs rotate-service-account-key", cases: &["token key"] },
];

/// The arguments by which a command shows that it changes something.
const ARGUMENTS_OF_A_CHANGE: [&str; 4] = ["save-plan", "dry-run", "yes", "confirm"];

/// The commands that have one of these arguments and no case.
const WITHOUT_A_CASE: &[&str] = &[
    // Its plan needs real keys on the hosts. It has a test in `safeguards`, and the others in the lab.
    "certs install",
    // These have no plan to approve, and leave the cluster as it is.
    "etcd drill",
    "etcd snapshot",
    "host-keys",
    "lock break",
];

/// The names of all cases.
pub fn all_cases() -> impl Iterator<Item = &'static str> {
    CHANGING.iter().flat_map(|changing| changing.cases).copied()
}

/// The commands that have cases. The walk on a real cluster draws from them.
pub fn changing_commands_with_cases() -> impl Iterator<Item = &'static str> {
    CHANGING.iter().map(|changing| changing.command)
}

/// The command that a case must run.
pub fn command_of(case: &str) -> &'static str {
    CHANGING.iter().find(|changing| changing.cases.contains(&case)).unwrap().command
}

/// The commands below `parent` that change something, including hidden ones.
fn changing_commands(parent: &clap::Command) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for command in parent.get_subcommands() {
        let name = command.get_name();
        let mut arguments = command.get_arguments().filter_map(clap::Arg::get_long);
        if arguments.any(|argument| ARGUMENTS_OF_A_CHANGE.contains(&argument)) {
            names.insert(name.to_owned());
        }

        names.extend(changing_commands(command).iter().map(|below| format!("{name} {below}")));
    }
    names
}

/// The changing commands that only the command line has, or only the list.
fn differences(command_line: &clap::Command) -> Vec<String> {
    let walked = all_cases().map(command_of);
    let listed = walked.chain(WITHOUT_A_CASE.iter().copied()).map(str::to_owned).collect();
    changing_commands(command_line).symmetric_difference(&listed).cloned().collect()
}

#[test]
fn list_has_each_changing_command_of_the_command_line() {
    assert_eq!(differences(&Cli::command()), [""; 0]);
}

#[test]
fn new_changing_command_without_a_case_is_noticed() {
    let new = clap::Command::new("new").arg(clap::Arg::new("save").long("save-plan"));
    let command_line = Cli::command().mut_subcommand("etcd", |etcd| etcd.subcommand(new));

    assert_eq!(differences(&command_line), ["etcd new"]);
}
