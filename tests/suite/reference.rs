//! What is generated from the arguments and from the schema: the reference pages, completions and man pages.

use std::collections::BTreeMap;
use std::process::Command;

use clap::CommandFactory as _;
use provision::cli::args::Cli;
use provision::inventory::as_toml;
use serde_json::Value;

use crate::support::manual::{book, same};

const GENERATED: &str = "<!-- generated: UPDATE_PAGES=1 cargo test --test suite reference:: -->";
const HEADER: &str = "| Argument | Meaning |\n|---|---|\n";

/// `provision` and all commands that its help lists, each before its subcommands.
fn commands() -> Vec<clap::Command> {
    fn below(command: &clap::Command) -> Vec<clap::Command> {
        let listed = command.get_subcommands().filter(|c| !c.is_hide_set());
        std::iter::once(command.clone()).chain(listed.flat_map(below)).collect()
    }
    let mut root = Cli::command();
    root.build();
    below(&root)
}

fn full_name(command: &clap::Command) -> &str {
    command.get_bin_name().unwrap_or(command.get_name())
}

/// One line of Markdown. Outside code, `<` would begin an HTML element.
fn line(text: &str) -> String {
    let parts = text.split('`').enumerate().map(|(n, part)| part.replace('<', if n % 2 == 0 { "&lt;" } else { "<" }));
    parts.collect::<Vec<_>>().join("`").split_whitespace().collect::<Vec<_>>().join(" ")
}

fn row(cells: &[&str]) -> String {
    format!("| {} |\n", cells.iter().map(|cell| line(cell).replace('|', "\\|")).collect::<Vec<_>>().join(" | "))
}

fn argument(arg: &clap::Arg) -> String {
    let short = arg.get_short().map(|letter| format!("-{letter}, ")).unwrap_or_default();
    let help = arg.get_long_help().or(arg.get_help());
    let mut help = help.unwrap_or_else(|| panic!("{arg} has no help")).to_string();
    if arg.get_action().takes_values() {
        let values: Vec<String> = arg.get_possible_values().iter().map(|v| format!("`{}`", v.get_name())).collect();
        if !values.is_empty() {
            help += &format!(". One of {}", values.join(", "));
        }
        help.extend(arg.get_default_values().iter().map(|value| format!(". Default: `{}`", value.display())));
    }
    help.extend(arg.get_env().map(|name| format!(". Environment variable: `{}`", name.display())));
    row(&[&format!("`{short}{arg}`"), &help])
}

/// The arguments of a command, without those that it inherits.
fn own_arguments(command: &clap::Command) -> impl Iterator<Item = &clap::Arg> {
    let is_root = full_name(command) == "provision";
    let is_own = move |arg: &&clap::Arg| is_root || !arg.is_global_set();
    command.get_arguments().filter(|arg| !arg.is_hide_set() && arg.get_id() != "help").filter(is_own)
}

/// The rows that at least five commands have, by the name of the option. Of two meanings, the more frequent one counts.
fn common_options() -> BTreeMap<String, String> {
    let mut counts: BTreeMap<(String, String), usize> = BTreeMap::new();
    for command in commands() {
        for (name, arg) in own_arguments(&command).filter_map(|arg| Some((arg.get_long()?, arg))) {
            *counts.entry((name.to_owned(), argument(arg))).or_default() += 1;
        }
    }

    let mut frequent: Vec<_> = counts.into_iter().filter(|(_, count)| *count >= 5).collect();
    frequent.sort_by_key(|(_, count)| *count);
    frequent.into_iter().map(|(option, _)| option).collect()
}

fn command_section(mut command: clap::Command, common: &BTreeMap<String, String>) -> String {
    let usage = command.render_usage().to_string();
    let about = command.get_long_about().or(command.get_about()).unwrap();
    let mut text = format!("\n## {}\n\n{about}\n", full_name(&command));
    if usage != format!("Usage: {} [OPTIONS]", full_name(&command)) {
        text += &format!("\n```text\n{usage}\n```\n");
    }

    let is_common = |arg: &&clap::Arg| common.values().any(|row| *row == argument(arg));
    let (shared, own): (Vec<_>, Vec<_>) = own_arguments(&command).partition(is_common);
    if !own.is_empty() {
        text += &format!("\n{HEADER}{}", own.into_iter().map(argument).collect::<String>());
    }
    if !shared.is_empty() {
        let names: Vec<String> = shared.iter().map(|arg| format!("`--{}`", arg.get_long().unwrap())).collect();
        text += &format!("\n[Common options](#common-options): {}\n", names.join(", "));
    }
    text
}

#[test]
fn command_reference_is_up_to_date() {
    let common = common_options();
    let mut page =
        format!("# Commands\n\n{GENERATED}\n\nEvery command also accepts the options of `provision` itself.\n");
    page += "\n## Common options\n\nEach command names those of these options that it has.\n\n";
    page += HEADER;
    page.extend(common.values().map(String::as_str));
    page.extend(commands().into_iter().map(|command| command_section(command, &common)));

    same(&book().join("reference/commands.md"), &page);
}

/// The name with which the description of a table begins, when `path` is another place of the same table.
fn own_name<'a>(table: &'a Value, path: &str) -> Option<&'a str> {
    let name = table["description"].as_str()?.strip_prefix("`[")?.split(']').next()?.trim_start_matches('[');
    (name.rsplit('.').next() == path.rsplit('.').next()).then_some(name)
}

/// Writes one section for each type of table in the schema.
struct Tables<'a> {
    root: &'a Value,
    /// The sections by heading.
    sections: BTreeMap<String, String>,
    /// The tables that have a section, with its heading.
    written: Vec<(&'a Value, String)>,
}

impl<'a> Tables<'a> {
    /// The type of the key at `path` in words. A table gets a section.
    fn kind(&mut self, schema: &'a Value, path: &str) -> String {
        if let Some(pointer) = schema["$ref"].as_str() {
            return self.kind(self.root.pointer(&pointer[1..]).unwrap(), path);
        }
        if let Some(choices) = schema["oneOf"].as_array().or(schema["anyOf"].as_array()) {
            let choices = choices.iter().filter(|choice| choice["type"] != "null");
            return choices.map(|choice| self.kind(choice, path)).collect::<Vec<_>>().join(" or ");
        }
        if let Some(value) = schema.get("const") {
            let meaning = schema["description"].as_str().map(|text| format!(" ({})", text.trim_end_matches('.')));
            return format!("`{value}`{}", meaning.unwrap_or_default());
        }
        if let Some(values) = schema["enum"].as_array() {
            return values.iter().map(|value| format!("`{value}`")).collect::<Vec<_>>().join(" or ");
        }
        let values = &schema["additionalProperties"];
        match (schema["type"].as_str().or(schema["type"][0].as_str()), schema["format"].as_str()) {
            (Some("array"), _) => format!("list of {}", self.kind(&schema["items"], path)),
            (Some("object"), _) if schema["properties"].is_object() => {
                format!("[table](#{})", self.section(schema, path).replace('.', "").to_lowercase())
            }
            (Some("object"), _) if values.is_object() => {
                format!("table of {}", self.kind(values, &format!("{path}.NAME")))
            }
            (Some("object"), _) => "table".into(),
            (_, Some("ip")) => "IP address".into(),
            (_, Some("share")) => "integer, or percentage like `\"10%\"`".into(),
            (_, Some("cidr")) => "network".into(),
            (other, _) => other.unwrap_or("any").into(),
        }
    }

    /// Returns the heading of the table's section.
    fn section(&mut self, table: &'a Value, path: &str) -> String {
        if let Some((_, heading)) = self.written.iter().find(|(other, _)| *other == table) {
            return heading.clone();
        }
        let path = own_name(table, path).unwrap_or(path);
        self.written.push((table, path.into()));
        let mut text = table["description"].as_str().map(|text| format!("\n{}\n", line(text))).unwrap_or_default();
        text += "\n| Key | Type | Default | Meaning |\n|---|---|---|---|\n";
        for (key, schema) in table["properties"].as_object().unwrap() {
            let kind = self.kind(schema, format!("{path}.{key}").trim_start_matches('.'));
            let default = match &schema["default"] {
                _ if table["required"].as_array().is_some_and(|all| all.iter().any(|k| k == key)) => "required".into(),
                Value::Null | Value::Object(_) => String::new(),
                value => format!("`{}`", as_toml(value)),
            };
            text += &row(&[&format!("`{key}`"), &kind, &default, schema["description"].as_str().unwrap_or_default()]);
        }
        *self.sections.entry(path.into()).or_default() += &text;
        path.into()
    }
}

#[test]
fn inventory_reference_is_up_to_date() {
    let root: Value = serde_json::from_str(include_str!("../../inventories/inventory.schema.json")).unwrap();
    let mut tables = Tables { root: &root, sections: BTreeMap::new(), written: Vec::new() };
    tables.section(&root, "");
    let mut page = format!("# Inventory keys\n\n{GENERATED}\n\nThe [inventory guide](../inventory.md) has examples.\n");
    for (heading, text) in &tables.sections {
        page += &format!("\n## {}\n{text}", if heading.is_empty() { "Top level" } else { heading });
    }
    same(&book().join("reference/inventory.md"), &page);
}

/// Runs a script with the program as `$0`, and returns its output.
fn bash(script: &str, argument: &str) -> String {
    let out = Command::new("bash").args(["-c", script, env!("CARGO_BIN_EXE_provision"), argument]).output().unwrap();
    assert!(out.status.success() && out.stderr.is_empty(), "{}", String::from_utf8_lossy(&out.stderr));
    String::from_utf8(out.stdout).unwrap()
}

#[test]
fn bash_completes_commands_and_options() {
    let script = r#"source <("$0" completion bash); COMP_WORDS=($1); COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
        _provision provision "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}"; echo "${COMPREPLY[*]}""#;
    assert_eq!(bash(script, "provision node re"), "remove replace reboot\n");
    assert_eq!(bash(script, "provision bundle verify --eg"), "--egress\n");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn every_command_has_a_man_page_that_groff_formats() {
    let dir = tempfile::tempdir().unwrap();
    let script =
        r#"set -e; "$0" man "$1/man1"; for page in "$1"/man1/*; do groff -man -Tascii -P-cbou -rLL=400n "$page"; done"#;
    let pages = bash(script, dir.path().to_str().unwrap());
    for command in commands() {
        let title = format!("{} - {}", full_name(&command).replace(' ', "-"), command.get_about().unwrap());
        assert!(pages.contains(&title), "no page has the title: {title}");
    }
}
