//! What a new user sees: the help, and the answers to guessed commands and to mistakes.

mod help;
mod inputs;

use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};

use clap::{CommandFactory as _, Parser as _};
use provision::cli::args::Cli;

const PROGRAM: &str = env!("CARGO_BIN_EXE_provision");

/// The exit code and the output of a shell command, in which `$0` is the program.
fn shell(dir: &Path, command: &str) -> (i32, String) {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("{command} 2>&1"), PROGRAM]).current_dir(dir).stdin(Stdio::null());
    shell.env_remove("PROVISION_INVENTORY").env_remove("PROVISION_BUNDLE");
    let out = shell.env("PROVISION_STATE", dir.join("state")).env("HOME", dir).output().unwrap();
    (out.status.code().unwrap(), String::from_utf8(out.stdout).unwrap())
}

fn provision(arguments: &str) -> (i32, String) {
    shell(tempfile::tempdir().unwrap().path(), &format!("$0 {arguments}"))
}

#[test]
fn help_has_each_command_in_one_group_and_examples_that_parse() {
    let (code, help) = provision("--help");
    assert_eq!((code, &help), (0, &provision("help").1));
    let (groups, examples) = help.split_once("Examples:\n").unwrap();
    for command in Cli::command().get_subcommands().filter(|command| !command.is_hide_set()) {
        assert_eq!(groups.matches(&format!("\n  {} ", command.get_name())).count(), 1, "{command}: {help}");
    }
    let (examples, options) = examples.split_once("\n\n").unwrap();
    for example in examples.lines().filter(|line| !line.contains("provision help")) {
        Cli::try_parse_from(example.trim().split("  ").next().unwrap().split(' ')).unwrap();
    }
    assert!(options.contains("--skip-unreachable") && options.contains("--version"), "{options}");
    let (code, help) = provision("help node reboot");
    let (own, shared) = help.split_once("Options of every command:").unwrap();
    assert!(
        code == 0 && own.contains("--inventory") && !own.contains("--format") && shared.contains("--format"),
        "{help}"
    );
}

#[test]
fn guessed_command_leads_to_the_real_one() {
    for (guess, tip) in [
        ("install", "`provision apply`"),
        ("upgrade --to 1.36", "change cluster.version"),
        ("backup", "`provision etcd snapshot`"),
        ("node add w3", "add the host to the inventory"),
        ("node list", "`provision status`"),
        ("etcd backup", "`provision etcd snapshot`"),
        ("certs list", "`provision certs check`"),
        ("cluster create", "`provision apply`"),
        ("stats", "'status'"),
        ("node remove w1 --yes", "the names of its nodes"),
    ] {
        let (code, said) = provision(guess);
        assert!(code == 64 && said.contains(tip), "{said}");
        assert!(said.lines().all(|line| line.trim() != "tip:"), "{said}");
    }
    assert!(!provision("lab upgrade").1.contains("cluster.version"));
}

#[test]
fn command_can_be_tried_with_its_confirmation() {
    for line in ["provision etcd restore backup.tar --confirm shop --dry-run", "provision etcd defrag --yes --dry-run"]
    {
        Cli::try_parse_from(line.split(' ')).unwrap();
    }
}

#[test]
fn option_without_an_effect_is_accepted_with_a_warning() {
    let (code, said) = provision("init --without-approval why --skip-unreachable");
    assert!(code == 0 && said.matches("has no effect").count() == 2, "{said}");
    assert!(!provision("init").1.contains("Warning"));
}

#[test]
fn bundle_lock_of_a_lab_says_that_its_download_site_has_ended() {
    let inventory = "[cluster]\nname = 'lab'\nversion = '1.34.3'\n[endpoint]\nmode = 'first-node'\n\
        [[hosts]]\nname = 'a'\naddress = '192.0.2.1'\nrole = 'both'\nuser = 'root'\n[sources]\n";
    let sources = ["kubernetes", "containerd", "runc", "cni_plugins", "etcd", "crictl"];
    let sources = sources.map(|key| format!("{key} = 'http://127.0.0.1:9'\n")).concat();
    let registry = "[sources.registries]\n'registry.k8s.io' = 'http://127.0.0.1:9'\n";
    for (header, is_of_lab) in [("# The inventory of lab `lab`\n", true), ("", false)] {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("inventory.toml"), [header, inventory, &sources, registry].concat()).unwrap();
        let (code, said) = shell(dir.path(), "PROVISION_CACHE=cache $0 bundle lock");
        assert!(code == 1 && said.contains("only during `lab up`") == is_of_lab, "{said}");
        let (code, said) = shell(dir.path(), "PROVISION_CACHE=cache $0 bundle lock --lock missing.toml --update runc");
        assert!(code != 0 && !said.contains("only during `lab up`"), "{said}");
    }
}

#[test]
fn version_names_the_build() {
    let build = option_env!("PROVISION_COMMIT").unwrap_or("debug");
    assert_eq!(provision("--version"), (0, format!("provision {}+{build}\n", env!("CARGO_PKG_VERSION"))));
}

#[test]
fn mistakes_with_files_are_named() {
    let journal = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/released/a95370ed/remove.jsonl");
    for form in ["", "--file"] {
        let (code, said) = provision(&format!("journal show {form} '{journal}'"));
        assert!(code == 0 && said.contains("of cluster shop"), "{said}");
    }
    assert!(provision("journal show shop").1.contains("Hint: journals are on the machine"));
    assert!(provision("journal show ./no/x").1.contains("no file with that name"));
    assert!(provision("bundle inspect .").1.contains("the directory has no bundle.json"));
    let (_, said) = shell(tempfile::tempdir().unwrap().path(), "setsid -w $0 bundle keygen --out key");
    assert!(said.contains("there is no terminal") && !said.contains("os error"), "{said}");
}

#[test]
fn status_says_what_it_waits_for_on_a_terminal_and_why_a_host_is_missing() {
    let (dir, silent) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let inventory = format!(
        "[cluster]\nname = \"a\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"first-node\"\n[[hosts]]\nname = \"cp1\"\n\
         address = \"192.0.2.1\"\nssh_address = \"127.0.0.1\"\nport = {}\nrole = \"both\"\nuser = \"root\"\n\
         password_env = \"HOME\"\n",
        silent.local_addr().unwrap().port()
    );
    std::fs::write(dir.path().join("inventory.toml"), inventory).unwrap();
    let until_it_speaks = "script -qfc \"$0 status\" said >/dev/null & n=0
        until grep -qs waiting said || [ $((n += 1)) = 300 ]; do sleep 0.1; done; kill $!; cat said";
    let (_, said) = shell(dir.path(), until_it_speaks);
    assert!(said.contains("waiting for the SSH connections"), "{said}");
    drop(silent);
    let (code, said) = shell(dir.path(), "$0 status");
    let warning = said.lines().find(|line| line.starts_with("Warning: cp1")).unwrap_or_default();
    assert!(code == 1 && warning.contains("Connection refused") && !said.contains("waiting for"), "{said}");
}

#[test]
fn hint_for_a_value_of_the_wrong_type_fits_its_key_and_its_value() {
    for (table, hint) in [
        ("[upgrade]\nsoak_s = '5m'", "write the number of seconds: 300"),
        ("[upgrade]\nsoak_s = 'a while'", "write the number of seconds, without quotes; the default is 30"),
        ("[upgrade]\ncanary = 1.5", "write a whole number, without quotes; the default is 1"),
        ("[certificates]\nvalidity_days = '2y'", "write the number of days: 730"),
        ("[preflight]\nfree_disk_mib = '10Gi'", "write the number of MiB: 10240"),
        ("[preflight]\nclock_skew_ms = '3s'", "write the number of milliseconds: 3000"),
        ("[defaults]\nport = '22'", "write it without quotes: 22"),
        ("[runtime]\nrestrict_oom_score_adj = 'no'", "write it like false"),
        ("[upgrade]\ngates = 'open'", "write it like [{ key = ... }, { key = ... }]"),
    ] {
        let problems = provision::inventory::parse(table).unwrap_err();
        assert!(problems.iter().any(|problem| problem.help == hint), "{table}: {problems:?}");
    }
}
