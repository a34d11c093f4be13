//! The fields of JSON that releases printed are in the real output of this build.

use std::path::Path;

use serde_json::Value;

use super::{json_of, read, releases};

// The commands that need a cluster, by the lab test that compares their reports.
pub const OF_INSTALL: &[&str] = &["lock show", "preflight"];
pub const OF_INSPECTION: &[&str] = &["audit", "certs check"];
pub const OF_RESTORE: &[&str] = &["etcd drill", "etcd signers", "etcd snapshot", "status"];
pub const OF_REPLACEMENT: &[&str] = &["node remove"];
pub const OF_RESET: &[&str] = &["certs csr", "certs install", "certs rotate-ca"];

/// What a command printed with `--format json`.
#[derive(Clone)]
pub struct Report {
    pub command: String,
    pub value: Value,
}

/// Whether the value has the field `a.b[].c`, in any element of a list.
fn has(value: &Value, path: &str) -> bool {
    let (first, rest) = path.split_once('.').unwrap_or((path, ""));
    if let Some(name) = first.strip_suffix("[]") {
        let list = if name.is_empty() { value } else { &value[name] };
        return list.as_array().is_some_and(|list| list.iter().any(|element| has(element, rest)));
    }
    value.get(first).is_some_and(|inner| rest.is_empty() || has(inner, rest))
}

/// Checks each released field of the commands for which `outputs` returns something. One output must have the field.
fn check(except: &[&str], outputs: impl Fn(&Path, &str) -> Option<Vec<Value>>) {
    let (mut gone, mut checked) = (Vec::new(), 0);
    for release in releases() {
        for line in read(release.join("fields.txt")).lines() {
            let (command, fields) = line.split_once(": ").unwrap();
            let Some(outputs) = outputs(&release, command) else { continue };
            let expected = fields.split(' ').filter(|field| !except.contains(field));
            let missing = expected.filter(|field| !outputs.iter().any(|output| has(output, field)));
            gone.extend(missing.map(|field| format!("{}: {command}: {field}", release.display())));
            checked += 1;
        }
    }
    assert!(checked > 0 && gone.is_empty(), "{}", gone.join("\n"));
}

#[test]
fn commands_without_hosts_print_every_released_field() {
    let need_a_cluster = [OF_INSTALL, OF_INSPECTION, OF_RESTORE, OF_REPLACEMENT, OF_RESET].concat();
    check(&[], |release, command| {
        (!need_a_cluster.contains(&command)).then(|| vec![json_of(release, &command.split(' ').collect::<Vec<_>>())])
    });
}

/// Checks the fields of these commands. A command without a report lacks all of them.
pub fn are_in_reports(commands: &[&str], reports: &[Report]) {
    are_in_reports_except(&[], commands, reports);
}

/// The same for a lab that lacks a host whose name is a field.
pub fn are_in_reports_except(fields: &[&str], commands: &[&str], reports: &[Report]) {
    check(fields, |_, command| {
        // `node replace` prints the report of `node remove`.
        let of_command = reports.iter().filter(|report| report.command.replace("replace", "remove") == command);
        commands.contains(&command).then(|| of_command.map(|report| report.value.clone()).collect())
    });
}
