//! Checks the dependencies that the design allows: russh only under host/ssh, indicatif only under report, no I/O and
//! no clock in the pure modules.

mod components;
mod cycles;
mod kubectl_templates;
mod limits;
mod links;
mod printed_commands;

use std::path::{Path, PathBuf};

fn sources(dir: &Path, all: &mut Vec<PathBuf>) {
    of_kind(dir, "rs", all);
}

fn of_kind(dir: &Path, ending: &str, all: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            of_kind(&path, ending, all);
        } else if path.extension().is_some_and(|e| e == ending) {
            all.push(path);
        }
    }
}

/// Files under src that mention one of `words` outside comments, except those under `allowed`.
fn offenders(words: &[&str], allowed: &[&str]) -> Vec<String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut all = Vec::new();
    sources(&root, &mut all);
    assert!(all.len() > 60, "only {} sources were read", all.len());
    let mut found = Vec::new();
    for path in all {
        let name = path.strip_prefix(&root).unwrap().to_string_lossy().into_owned();
        if allowed.iter().any(|a| name.starts_with(a)) {
            continue;
        }
        for line in std::fs::read_to_string(&path).unwrap().lines().filter(|l| !l.trim_start().starts_with("//")) {
            if words.iter().any(|w| line.contains(w)) {
                found.push(format!("{name}: {line}"));
            }
        }
    }
    found
}

fn only_in(words: &[&str], allowed: &[&str]) {
    let found = offenders(words, allowed);
    assert!(found.is_empty(), "{words:?} outside {allowed:?}:\n{}", found.join("\n"));
}

#[test]
fn manual_and_samples_have_no_key_that_an_inventory_would_accept() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut files = vec![root.join("README.md")];
    for (dir, kind) in [("docs", "md"), ("vagrant", "md"), ("inventories", "toml")] {
        of_kind(&root.join(dir), kind, &mut files);
    }

    let key = regex::Regex::new("RW[A-Za-z0-9+/]{54}|age1[a-z0-9]{58}").unwrap();
    files.retain(|file| key.is_match(&std::fs::read_to_string(file).unwrap()));
    assert_eq!(files, Vec::<PathBuf>::new(), "write RWQ... or age1...");
}

#[test]
fn russh_is_used_only_under_host_ssh() {
    only_in(&["russh"], &["host/ssh/"]);
}

#[test]
fn indicatif_is_used_only_under_report() {
    only_in(&["indicatif"], &["report/"]);
}

/// Other code gets the output of a query from `Answer::output`, which is an error when the script failed.
#[test]
fn answers_of_queries_are_taken_apart_only_under_host() {
    let (root, mut all) = (Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), Vec::new());
    sources(&root, &mut all);
    all.retain(|path| !path.starts_with(root.join("host")) && !path.to_string_lossy().ends_with("tests.rs"));
    all.retain(|path| product(path).contains("Answer::Shell"));
    assert!(all.is_empty(), "{all:?}");
}

/// `ops::run` is the one sequence of the commands that change a cluster. The command line only reads journals.
#[test]
fn command_line_names_no_lease_journal_or_connector() {
    let mut all = Vec::new();
    sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src/cli"), &mut all);
    assert!(all.len() > 40, "only {} sources were read", all.len());
    for path in all {
        let code = product(&path);
        for word in ["Lease", "Journal::", "Recorder", "Connector", "engine::execute", "execute::Context", "Permit"] {
            assert!(!code.contains(word), "{}: {word}", path.display());
        }
    }
    only_in(&["Journal::create_in"], &["engine/", "ops/driver/recorder.rs", "ops/journal", "report/"]);
    only_in(&["env.enter("], &["ops/driver/run.rs", "ops/driver/exercise.rs"]);
}

/// The modules from the lowest to the highest. Each may use only those before it, so their graph has no cycle.
const LAYERS: [&str; 18] = [
    "core",
    "inventory",
    "host",
    "oci",
    "bundle",
    "registry",
    "backup",
    "cluster",
    "action",
    "plan",
    "engine",
    "ops",
    "report",
    "status",
    "audit",
    "lab",
    "fake",
    "cli",
];

/// The code of a file without comments and without its tests, which may use any module.
fn product(path: &Path) -> String {
    let text = std::fs::read_to_string(path).unwrap();
    let code = text.split("\nmod tests {").next().unwrap_or_default();
    code.lines().filter(|l| !l.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n")
}

#[test]
fn modules_use_only_modules_of_lower_layers() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let declared = std::fs::read_to_string(root.join("lib.rs")).unwrap();
    let mut modules: Vec<&str> =
        declared.lines().filter_map(|l| l.strip_prefix("pub mod ")?.strip_suffix(';')).collect();
    let mut layers = LAYERS;
    modules.sort_unstable();
    layers.sort_unstable();
    assert_eq!(modules, layers, "LAYERS does not list the modules of src/lib.rs");
    let (mut wrong, mut uses) = (Vec::new(), 0);
    for (height, module) in LAYERS.iter().enumerate() {
        let mut files = Vec::new();
        sources(&root.join(module), &mut files);
        for file in files.iter().filter(|f| !f.to_string_lossy().ends_with("tests.rs")) {
            let code = product(file);
            for path in code.split("crate::").skip(1) {
                let other = path.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next().unwrap_or_default();
                uses += 1;
                if !LAYERS[..=height].contains(&other) {
                    wrong.push(format!("{}: crate::{other}", file.strip_prefix(&root).unwrap().display()));
                }
            }
        }
    }
    assert!(uses > 1000, "only {uses} paths were read");
    assert!(wrong.is_empty(), "modules that use a higher one:\n{}", wrong.join("\n"));
}

#[test]
fn pure_modules_use_no_io_and_no_clock() {
    let with_io = [
        "bundle/",
        "cli/",
        "cluster/facts/gather.rs",
        "core/blob.rs",
        "core/hash.rs",
        "core/limits/read.rs",
        "core/output",
        "core/state.rs",
        "core/reported.rs",
        "core/text.rs",
        "core/wait.rs",
        "engine/",
        "fake/",
        "host/",
        "inventory/file/parse.rs",
        "lab/",
        "main.rs",
        "oci/",
        "ops/",
        "registry/",
        "report/",
    ];
    let mut found =
        offenders(&["tokio::", "std::fs", "std::net::Tcp", "SystemTime", "Instant::now", "std::process"], &with_io);
    // The file of an action is pure. The files in its folder change hosts.
    found.retain(|line| !line.split(':').next().unwrap().strip_prefix("action/").is_some_and(|f| f.contains('/')));
    assert!(found.is_empty(), "{}", found.join("\n"));
}

/// The descriptions of a bundle depend only on its manifest.
#[test]
fn modules_that_describe_a_bundle_use_no_io_and_no_clock() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/bundle");
    let mut all = ["documents/licences.rs", "lock/default_versions.rs", "documents/provenance.rs", "store/manifest.rs"]
        .map(|f| root.join(f))
        .to_vec();
    sources(&root.join("sbom"), &mut all);
    sources(&root.join("inspect"), &mut all);
    for path in all {
        let text = std::fs::read_to_string(&path).unwrap();
        for word in ["tokio::", "std::fs", "std::env", "SystemTime", "Instant", "chrono", "random"] {
            assert!(!text.contains(word), "{}: {word}", path.display());
        }
    }
}

/// All output is escaped by the macros of src/cli/mod.rs.
#[test]
fn all_output_is_printed_through_the_escaping_macros() {
    let printing = ["println!", "eprintln!", "print!(", "eprint!("];
    only_in(&printing, &["cli/", "lab/", "main.rs"]);
    let past = offenders(&["std::print", "std::eprint", "io::stdout", "io::stderr"], &["report/"]);
    let expected = |found: &&String| !found.contains("is_terminal") && !found.contains("flush");
    let past: Vec<&String> = past.iter().filter(expected).collect();
    assert!(past.len() <= 4, "{past:#?}");
}

/// A shell that evaluates data of a node runs that data as root.
#[test]
fn scripts_do_not_run_data_with_eval_or_xargs_sh() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut all = Vec::new();
    of_kind(&root, "sh", &mut all);
    assert!(all.len() > 30, "only {} scripts were read", all.len());
    of_kind(&root, "rs", &mut all);
    for path in all {
        for line in std::fs::read_to_string(&path).unwrap().lines() {
            let line = line.trim_start();
            if line.starts_with('#') || line.starts_with("//") {
                continue;
            }
            let words: Vec<&str> = line.split(|c: char| !c.is_ascii_alphanumeric() && c != '_' && c != '-').collect();
            assert!(!words.contains(&"eval"), "{}: {line}", path.display());
            assert!(!words.windows(2).any(|w| w == ["xargs", "sh"]), "{}: {line}", path.display());
        }
    }
}

/// `rm -r` deletes the content of whatever is mounted below a directory. `remove_tree` of src/host/remove.sh refuses that.
#[test]
fn directories_of_nodes_are_removed_only_by_the_function_that_checks_for_mounts() {
    let (root, mut all) = (Path::new(env!("CARGO_MANIFEST_DIR")), Vec::new());
    of_kind(&root.join("src"), "sh", &mut all);
    of_kind(&root.join("templates"), "tera", &mut all);
    for path in all.iter().filter(|path| !path.starts_with(root.join("src/lab"))) {
        let text = std::fs::read_to_string(path).unwrap();
        for line in text.lines().filter(|line| ["rm -r", "rm -fr", "rm -R"].iter().any(|rm| line.contains(rm))) {
            // Nothing is mounted in a directory that the script has just created, or in its cache in memory.
            let own = line.trim_start().starts_with("trap ") && text.contains("mktemp -d") || line.contains("$digests");
            assert!(own, "{}: {line}", path.display());
        }
    }
    only_in(&["\"-rf\""], &[]);
    for script in provision::host::Script::ALL.iter().filter(|script| script.text().contains("remove_tree ")) {
        assert!(script.text().contains("remove_tree() "), "{} lacks host/remove.sh", script.name());
    }
}
