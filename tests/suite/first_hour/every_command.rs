//! Walks over all commands of the command line.

use std::process::Output;

use clap::{Arg, Command, CommandFactory as _};
use provision::cli::args::Cli;
use serde_json::Value;

use super::Home;
use crate::support::site::{Site, text};

/// The options whose path is only read. Any other option with a path counts as an output.
const READ: &str = "bundle ca database dir file from from_ansible grype have heads identity images inventory key key_file lock \
                    password_file plan signer snapshot tls_cert tls_key with";

pub fn commands(line: &str, parent: &Command) -> Vec<(String, Command)> {
    let mut all = Vec::new();
    for command in parent.get_subcommands().filter(|command| !command.is_hide_set()) {
        let line = format!("{line} {}", command.get_name());
        all.extend(commands(&line, command));
        all.extend((!command.is_subcommand_required_set()).then(|| (line, command.clone())));
    }
    all
}

/// The options of a command that name an output.
pub fn outputs(command: &Command) -> impl Iterator<Item = &Arg> {
    let options = command.get_arguments().filter(|arg| is_path(arg) && !arg.is_positional());
    options.filter(|arg| !READ.split(' ').any(|id| arg.get_id() == id))
}

fn is_path(arg: &Arg) -> bool {
    arg.get_value_parser().type_id() == clap::builder::ValueParser::path_buf().type_id()
}

/// The required arguments and the bundle, with `path` for each path.
pub fn required(command: &Command, path: &str, except: &str) -> String {
    let is_needed = |arg: &Arg| arg.is_required_set() || arg.get_id() == "positional_bundle";
    let words = command.get_arguments().filter(|arg| is_needed(arg) && arg.get_id() != except).map(|arg| {
        let choice = arg.get_possible_values().first().map(|value| value.get_name().to_owned());
        let word = if arg.is_positional() { "a/b" } else { "127.0.0.1:0" };
        let value = choice.unwrap_or_else(|| if is_path(arg) { path } else { word }.to_owned());
        arg.get_long().map_or(format!(" {value}"), |long| format!(" --{long} {value}"))
    });
    words.collect()
}

fn assert_json(line: &str, out: &Output) -> Value {
    let parse =
        |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).unwrap_or_else(|_| panic!("{line}: {}", text(out)));
    let events: Vec<Value> = out.stderr.split_inclusive(|byte| *byte == b'\n').map(parse).collect();
    assert!(events.iter().all(|event| event["event"].is_string()), "{line}");

    let error = events.iter().find(|event| event["event"] == "error");
    assert_eq!(error.map_or(Some(0), |error| error["exit_code"].as_i64()), out.status.code().map(i64::from), "{line}");
    parse(&out.stdout)
}

#[test]
fn each_command_prints_only_json_in_an_empty_directory() {
    let all = commands("", &Cli::command());
    assert!(all.len() > 60);
    for (line, command) in all {
        // These would reach beyond the directory, or prompt. `completion` prints a script.
        let stop = match line.trim() {
            "adopt" | "completion" => "--wrong",
            "lab up" | "lab down" => "--name /",
            "bundle keygen" => "--password-env UNSET",
            _ => "",
        };
        let line = format!("{line}{} {stop} --format json", required(&command, "file", ""));
        assert_json(&line, &Home::new().output(&line));
    }
}

#[test]
fn commands_for_a_bundle_print_only_json_when_they_succeed() {
    let site = Site::new();
    provision::bundle::SigningKey::of_machine(&site.path("key")).unwrap();
    for (line, field) in [
        ("lock", ""),
        ("lock --keep", ""),
        ("build", "/digest"),
        ("sign bundle --key key", "/signature"),
        ("pack bundle -o a.tar", "/bytes"),
        ("delta --have a.tar bundle -o d", "/bundle"),
        ("merge a.tar d -o b", "/bundle"),
        ("prune b", "/messages/0"),
        ("sbom b", "/components"),
        ("inspect b", "/artifacts"),
        ("extract kubectl", "/file"),
    ] {
        let out = site.command("c", &Vec::from_iter(line.split(' '))).arg("--format=json").output().unwrap();
        assert!(assert_json(line, &out).pointer(field).is_some() && out.status.success(), "{line}: {}", text(&out));
    }
    assert_eq!(std::fs::read(site.path("kubectl")).unwrap(), b"kubectl");
}

#[test]
fn no_output_of_a_command_replaces_its_input() {
    let home = Home::new();
    home.write("site.toml", "network.domain = 'site.test'");
    home.run(0, "init --hosts 192.0.2.1 --include site.toml");
    home.write("inventory.toml", &(home.read("inventory.toml") + "ssh_address = '127.0.0.1'\nport = 1\n"));
    let inventory = home.read("inventory.toml");
    home.write("my-cluster.keys/encryption.yaml", "a key");

    let mut refusals = 0;
    for (name, command) in commands("", &Cli::command()) {
        for option in outputs(&command) {
            let more = match name.trim() {
                "adopt" => "--with inventory.toml",
                "reset" => "--all",
                "bundle keygen" => "--password-file inventory.toml",
                _ => "",
            };
            let required = required(&command, "inventory.toml", option.get_id().as_str());
            let line = format!("{name}{required} {more} --{} ./inventory.toml", option.get_long().unwrap());
            let out = home.output(&line);

            // `--anonymize` reads its file first, and finds that this is no map.
            let is_refused = out.status.code() == Some(if option.get_id() == "anonymize" { 3 } else { 5 });
            // The commands that write a bundle find that this is none.
            assert!(is_refused || name.starts_with(" bundle") && !out.status.success(), "{line}: {}", text(&out));
            assert_eq!(home.read("inventory.toml"), inventory, "{line}");
            refusals += usize::from(is_refused);
        }
    }
    assert!(refusals > 30, "{refusals}");

    for line in
        ["bundle lock -l inventory.toml", "kubeconfig -o my-cluster.keys/encryption.yaml", "status --html site.toml"]
    {
        assert!(home.run(5, line).contains("is an input"));
    }
}
