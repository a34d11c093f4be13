//! Every command finds its inventory, its lock and its bundle in the same way.

use clap::Arg;
use provision::cli::args::Cli;

use super::help::{commands, examples};
use super::{provision, shell};

const RELEASE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/released/e9d001ee");

/// The commands that took the bundle as their only positional argument before they had `-b`.
const POSITIONAL: [&str; 10] =
    ["pack", "unpack", "delta", "prune", "scan", "sign", "verify", "inspect", "sbom", "serve"];

/// Here `-i` adds a check or selects another mode. A released script that exports the variable must get neither.
const WITHOUT_VARIABLE: [&str; 3] = ["plan show", "journal export", "lab up"];

#[test]
fn inventory_lock_and_bundle_have_one_flag_and_one_default() {
    for (name, command) in commands() {
        for arg in command.get_arguments() {
            let (short, default, variable) = match arg.get_id().as_str() {
                "inventory" => ('i', "inventory.toml", Some("PROVISION_INVENTORY")),
                "lock" => ('l', "bundle.lock.toml", None),
                "bundle" => ('b', "", Some("PROVISION_BUNDLE")),
                _ => continue,
            };
            assert!(arg.get_short() == Some(short) && !arg.is_required_set(), "{name}: {}", arg.get_id());
            assert!(arg.get_default_values().iter().all(|own| own == default), "{name}: {}", arg.get_id());

            if WITHOUT_VARIABLE.contains(&name.trim_start_matches("provision "))
                && (short == 'i' || name.ends_with("lab up"))
            {
                assert_eq!(arg.get_env(), None, "{name}");
                continue;
            }

            let help = arg.get_help().unwrap().to_string();
            let is_read = |variable: &str| arg.get_env().is_some_and(|own| own == variable) || help.contains(variable);
            assert!(variable.is_none_or(is_read), "{name}: {}", arg.get_id());
        }
    }
}

/// The first example of each command without hosts that reads a bundle, without its `-b` and its `-i`.
fn readers_of_a_bundle() -> Vec<String> {
    let mut parser = Cli::parser();
    let mut lines = Vec::new();

    for (name, command) in commands() {
        let has_no_hosts = name.starts_with("provision bundle") || name == "provision serve";
        if !has_no_hosts || !command.get_arguments().any(|arg: &Arg| arg.get_id() == "bundle") {
            continue;
        }

        let example = examples(&mut parser, &name).remove(0);
        let mut words: Vec<&str> = example.split(' ').skip(1).collect();
        for flag in ["-b", "-i"] {
            if let Some(at) = words.iter().position(|word| *word == flag) {
                words.drain(at..at + 2);
            }
        }
        lines.push(words.join(" "));
    }
    lines
}

#[test]
fn every_command_for_a_bundle_reads_the_flag_the_variable_and_the_default() {
    let (lines, mut positional) = (readers_of_a_bundle(), 0);
    assert!(lines.len() > POSITIONAL.len());

    for line in lines {
        let dir = tempfile::tempdir().unwrap();
        let output = |variables: &str, more: &str| {
            let (code, output) = shell(dir.path(), &format!("PASSWORD=words {variables} $0 {line} {more}"));
            assert_eq!(code, 3, "{line} {more}: {output}");
            output
        };

        assert!(output("", "").contains("there is no directory bundle"), "{line}");
        assert!(output("PROVISION_INVENTORY=site/a.toml", "").contains("there is no directory site/bundle"), "{line}");
        assert!(output("PROVISION_BUNDLE=of-variable", "").contains("of-variable"), "{line}");
        assert!(output("PROVISION_BUNDLE=of-variable", "-b of-flag").contains("of-flag"), "{line}");

        if line.split(' ').take(2).any(|word| POSITIONAL.contains(&word)) {
            assert!(output("PROVISION_BUNDLE=of-variable", "of-word").contains("of-word"), "{line}");
            assert_eq!(shell(dir.path(), &format!("$0 {line} of-word -b of-flag")).0, 64, "{line}");
            positional += 1;
        }
    }
    assert_eq!(positional, POSITIONAL.len());
}

#[test]
fn default_bundle_is_read_and_never_overwritten() {
    let dir = tempfile::tempdir().unwrap();
    let (code, output) = shell(dir.path(), &format!("$0 bundle unpack -b '{RELEASE}/bundle.tar' -o bundle"));
    assert_eq!(code, 0, "{output}");

    assert_eq!(shell(dir.path(), "$0 bundle sbom -o bundle/bundle.json").0, 5);
    assert_eq!(shell(dir.path(), "$0 bundle verify").0, 0);
}

#[test]
fn journal_without_a_cluster_is_the_newest_of_the_inventory_or_of_the_machine() {
    let dir = tempfile::tempdir().unwrap();
    let run = |arguments: &str| shell(dir.path(), &format!("$0 journal {arguments}"));
    let (code, output) = run("show");
    assert!(code == 1 && output.contains("there is no journal on this machine"), "{output}");

    for (cluster, name, source) in [("shop", "1.jsonl", "snapshot.jsonl"), ("other", "2.jsonl", "remove.jsonl")] {
        let journals = dir.path().join("state/journal").join(cluster);
        std::fs::create_dir_all(&journals).unwrap();
        std::fs::copy(format!("{RELEASE}/{source}"), journals.join(name)).unwrap();
    }
    assert!(run("show").1.starts_with("node remove of cluster"));

    std::fs::copy(format!("{RELEASE}/inventory.toml"), dir.path().join("inventory.toml")).unwrap();
    assert!(run("show").1.contains("etcd snapshot of cluster shop"));

    let (code, output) = run("verify --offline");
    assert!(code == 0 && output.contains("1.jsonl"), "{output}");
}

#[test]
fn other_file_in_place_of_a_bundle_is_named_and_not_called_damaged() {
    for (file, kind) in [
        ("bundle.lock.toml", "it is a lock"),
        ("inventory.toml", "it is a text file"),
        ("plans/upgrade.json", "it is a text file"),
        ("remove.jsonl", "it is a text file"),
        ("backup.tar.age", "like a backup"),
    ] {
        let (code, output) = provision(&format!("bundle inspect '{RELEASE}/{file}'"));
        assert!(code == 3 && output.contains(kind) && !output.contains("medium"), "{output}");
    }

    let dir = tempfile::tempdir().unwrap();
    let unpack = format!("$0 bundle unpack '{RELEASE}/bundle.tar' -o bundle");
    let (_, output) = shell(dir.path(), &format!("{unpack} && $0 bundle verify bundle/bundle.json"));
    assert!(output.contains("Hint: name its directory"), "{output}");

    let (_, output) =
        shell(dir.path(), &format!("head -c 300 '{RELEASE}/bundle.tar' >cut.tar; $0 bundle verify cut.tar"));
    assert!(output.contains("from its medium"), "{output}");
}
