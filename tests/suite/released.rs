//! What was released keeps working: command lines, keys of the inventory, JSON fields, and the files that each release
//! wrote. tests/data/released/README.md describes the fixtures.

pub mod fields;

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use clap::Parser as _;
use provision::backup::{self, Signed};
use provision::bundle::Bundle;
use provision::cli::args::Cli;
use provision::cluster::facts::{gather, observe};
use provision::cluster::state::cluster_status_probe;
use provision::core::Digest;
use provision::fake::FakeCluster;
use provision::inventory;
use provision::status::{Status, StatusInput};
use serde_json::{Value, json};

use crate::support::site::text;
use crate::support::world::{connect, execute, plan};
use crate::support_bundle::unpacked;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

const RELEASES: [&str; 6] = ["483a6ce", "778f2da", "a95370ed", "b1935ead", "e9d001ee", "1ded94a1"];

/// The directories of this release and of the later ones. There is at least one.
fn since(first: &str) -> Vec<PathBuf> {
    let first = RELEASES.iter().position(|commit| *commit == first).unwrap();
    RELEASES[first..].iter().map(|commit| root().join("tests/data/released").join(commit)).collect()
}

fn releases() -> Vec<PathBuf> {
    since(RELEASES[0])
}

fn read(path: impl AsRef<Path>) -> String {
    std::fs::read_to_string(path).unwrap()
}

/// The files of a directory that have this extension. There is at least one.
fn files(dir: &Path, extension: &str) -> Vec<String> {
    let all = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let all: Vec<String> =
        all.filter(|path| path.extension().is_some_and(|e| e == extension)).map(|p| p.display().to_string()).collect();
    assert!(!all.is_empty(), "{}", dir.display());
    all
}

/// Runs a command in the directory of a release.
fn run(mut command: Command, release: &Path, args: &[&str]) -> Output {
    let state = tempfile::tempdir().unwrap();
    command.args(args).current_dir(release);
    command.env("PROVISION_STATE", state.path()).env("PROVISION_CACHE", state.path()).output().unwrap()
}

fn done(release: &Path, args: &[&str]) -> String {
    let out = run(Command::new(env!("CARGO_BIN_EXE_provision")), release, args);
    assert!(out.status.success(), "{}: {args:?}: {}", release.display(), text(&out));
    String::from_utf8(out.stdout).unwrap()
}

fn json_of(release: &Path, args: &[&str]) -> Value {
    serde_json::from_str(&done(release, &[args, &["--format", "json"]].concat())).unwrap()
}

#[test]
fn every_released_command_line_parses() {
    let mut refused = Vec::new();
    for release in releases() {
        for line in read(release.join("commands.txt")).lines() {
            let parsed = Cli::try_parse_from(std::iter::once("provision").chain(line.split(' ')));
            refused.extend(parsed.err().map(|error| format!("{}: {line}: {error}", release.display())));
        }
    }
    assert!(refused.is_empty(), "{}", refused.join("\n"));
}

/// The keys below `path` as `.table.key`, and their named values as `.table.key=value`.
fn keys(whole: &Value, schema: &Value, path: &str, all: &mut BTreeSet<String>) {
    let list = |name: &str| schema[name].as_array().into_iter().flatten();
    let referred = schema["$ref"].as_str().and_then(|to| whole.pointer(&to[1..]));
    for other in ["anyOf", "oneOf", "allOf"].into_iter().flat_map(list).chain(referred).chain(schema.get("items")) {
        keys(whole, other, path, all);
    }
    all.extend(list("enum").chain(schema.get("const")).filter_map(Value::as_str).map(|v| format!("{path}={v}")));
    let named = schema["properties"].as_object().into_iter().flatten().map(|(name, of)| (name.as_str(), of));
    for (name, of) in named.chain(schema.get("additionalProperties").map(|of| ("*", of))) {
        all.insert(format!("{path}.{name}"));
        keys(whole, of, &format!("{path}.{name}"), all);
    }
}

#[test]
fn every_released_key_of_the_inventory_is_accepted() {
    // Another test compares this file with the types that parse an inventory.
    let schema: Value = serde_json::from_str(&read(root().join("inventories/inventory.schema.json"))).unwrap();
    let mut accepted = BTreeSet::new();
    keys(&schema, &schema, "", &mut accepted);
    for release in releases() {
        let listed = read(release.join("keys.txt"));
        let gone: Vec<&str> = listed.lines().filter(|key| !accepted.contains(&format!(".{key}"))).collect();
        assert_eq!(gone, [""; 0], "{}", release.display());
        // It names files of a site, so only its text is checked.
        let text = read(release.join("every-table.toml"));
        inventory::parse(&text).unwrap_or_else(|problems| panic!("{}", inventory::render("test", &text, &problems)));
    }
}

/// Installs the bundle of a release on hosts in memory, and returns their status.
async fn status_after_installation(release: &Path) -> Value {
    let inv = inventory::load(&release.join("inventory.toml")).unwrap().inventory;
    let fake = FakeCluster::new(&inv.machines(), &inv.cluster.version);
    let hosts = connect(&fake, &inv).await.unwrap();
    let steps = plan(&inv, Bundle::open(&release.join("bundle.tar")).unwrap().manifest(), &hosts).await.unwrap();
    execute(&inv, hosts.clone(), steps).await.unwrap();
    let facts = gather(&inv, &hosts, 5).await.unwrap();
    let asked = [("cp1".to_owned(), vec![cluster_status_probe()])].into();
    let answers = observe(&hosts, &asked, 5).await.unwrap();
    let (errors, last, inventory, checked_at) = (Vec::new(), None, String::new(), String::new());
    json!(Status::new(StatusInput { inv: &inv, facts: &facts, answers: &answers, errors, inventory, last, checked_at }))
}

#[tokio::test(start_paused = true)]
async fn plain_names_have_the_values_of_the_released_fields() {
    for release in releases() {
        let status = status_after_installation(&release).await;
        let verified = json_of(&release, &["bundle", "verify", "bundle.tar"]);
        for (report, plain, released) in [
            (&status, "healthy", "well"),
            (&status, "api_host", "answers"),
            (&verified, "intact", "whole"),
            (&verified, "lock_only", "by_the_lock_alone"),
        ] {
            assert!(!report[plain].is_null() && report[plain] == report[released], "{plain}: {report}");
        }
    }
}

#[test]
fn released_locks_bundles_and_deltas_open() {
    for release in releases() {
        done(&release, &["bundle", "verify", "bundle.tar", "-i", "inventory.toml"]);
        done(&release, &["bundle", "diff", "--detailed-exitcode", "bundle.lock.toml", "bundle.tar"]);
        let dir = tempfile::tempdir().unwrap();
        let [merged, next] = ["merged", "next.toml"].map(|name| dir.path().join(name).display().to_string());
        std::fs::write(&next, read(release.join("inventory.toml")).replace("1.36.2", "1.36.3")).unwrap();
        done(&release, &["bundle", "merge", "delta.tar", "bundle.tar", "-o", &merged]);
        done(&release, &["bundle", "verify", &merged, "-i", &next]);
    }
}

#[test]
fn released_plans_are_shown_whole() {
    let page = tempfile::NamedTempFile::new().unwrap();
    for release in releases() {
        for file in files(&release.join("plans"), "json") {
            let saved: Value = serde_json::from_str(&read(&file)).unwrap();
            assert_eq!(json_of(&release, &["plan", "show", &file])["plan"], saved, "{file}");
            let shown = done(&release, &["plan", "show", "-v", &file]);
            done(&release, &["plan", "show", &file, "--html", page.path().to_str().unwrap()]);
            let html = read(&page);
            let later = saved["later"].as_array().into_iter().flatten();
            let steps: Vec<&Value> = saved["steps"].as_array().unwrap().iter().chain(later).collect();
            assert_eq!(shown.lines().filter(|l| l.starts_with("  ~ ") || l.starts_with("  ? ")).count(), steps.len());
            for step in steps {
                let lines = ["reason", "diff"].into_iter().filter_map(|name| step[name].as_str()).flat_map(str::lines);
                lines.for_each(|line| assert!(shown.contains(line), "{file}: {line}"));
                assert!(html.contains(step["phase"].as_str().unwrap()), "{file}: {step}");
            }
            let brief = done(&release, &["plan", "show", &file]);
            let lines = brief.lines().filter(|l| l.starts_with("  ~ ") || l.starts_with("  ? ")).count();
            assert!(lines > 0 && html.matches("<tr").count() >= lines, "{file}");
        }
    }
    for release in since("778f2da") {
        let shown = done(&release, &["plan", "show", "plans/install.json", "-i", "inventory.toml"]);
        assert!(shown.contains("approved by ann") && shown.contains("CHG-7"), "{shown}");
        let shown = done(&release, &["plan", "show", "plans/install.json"]);
        assert!(shown.contains("not checked; -i") && !shown.contains("not that of an approver"), "{shown}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn released_plan_is_refused_as_stale() {
    for release in releases() {
        // A journal that must be signed would be another reason for the same exit code.
        let inventory = tempfile::NamedTempFile::new().unwrap();
        let mut table: toml::Table = read(release.join("inventory.toml")).parse().unwrap();
        table["trust"].as_table_mut().unwrap().remove("operators");
        std::fs::write(&inventory, table.to_string()).unwrap();
        let inventory = inventory.path().to_str().unwrap();
        let mut offline = Command::new("unshare");
        offline.args(["--net", env!("CARGO_BIN_EXE_provision")]);
        let out =
            run(offline, &release, &["apply", "--plan", "plans/install.json", "-i", inventory, "-b", "bundle.tar"]);
        assert_eq!(out.status.code(), Some(5), "{}", text(&out));
        assert!(text(&out).contains("the plan is stale: provision itself"), "{}", text(&out));
    }
}

#[test]
fn released_journals_are_verified_and_exported_whole() {
    for release in releases() {
        for file in files(&release, "jsonl") {
            let said = done(&release, &["journal", "verify", &file, "-i", "inventory.toml", "--offline"]);
            let (journal, entries) = (read(&file), read(&file).lines().count() - 1);
            assert!(said.contains(&format!("{entries} entries")), "{said}");
            assert_eq!(said.contains("signed by ann"), journal.contains("\"signature\""), "{said}");
            assert!(done(&release, &["journal", "export", &file]).lines().count() >= entries, "{file}");
        }
    }
}

fn backup_of(release: &Path, name: &str) -> backup::Backup {
    let identities = backup::identities(&read(release.join("identity.txt"))).unwrap();
    let (file, mut snapshot) = (std::fs::File::open(release.join(name)).unwrap(), Vec::new());
    let backup = backup::read(file, &identities, &mut snapshot).unwrap();
    assert_eq!(Digest::of(&snapshot), backup.manifest.snapshot.digest);
    backup
}

#[test]
fn released_backups_open_whole() {
    for release in releases() {
        let backup = backup_of(&release, "backup.tar.age");
        assert!(backup::PKI_FILES.iter().all(|path| backup.files.iter().any(|(kept, _)| kept == path)));
    }
    for release in since("778f2da") {
        let signers = inventory::load(&release.join("inventory.toml")).unwrap().inventory.backup.signers;
        let [data, signature] =
            ["backup.tar.age", "backup.tar.age.minisig"].map(|f| std::fs::read(release.join(f)).unwrap());
        let signed = backup::verify_signature(data.as_slice(), &signature, &signers).unwrap();
        assert!(matches!(signed, Signed::By(name, _) if name == "ann"));
    }
}

#[test]
fn released_backups_of_an_external_etcd_open_without_its_ca() {
    for release in since("a95370ed") {
        let backup = backup_of(&release, "external.tar.age");
        let inventory = |name: &str| inventory::load(&release.join(name)).unwrap().inventory;
        let expected = backup::pki_files(&inventory("external.toml"));
        assert_eq!(backup.manifest.format_version, 2);
        assert!(expected.iter().all(|path| backup.files.iter().any(|(kept, _)| kept == path)));
        backup.manifest.has_pki_of(&inventory("external.toml")).unwrap();
        let refusal = backup.manifest.has_pki_of(&inventory("inventory.toml")).unwrap_err().report();
        assert!(refusal.contains("lacks /etc/kubernetes/pki/etcd/ca.crt"), "{refusal}");
    }
}

#[test]
fn released_scan_reports_open_and_are_compared_with_a_policy() {
    for release in since("a95370ed") {
        let shown = done(&release, &["bundle", "inspect", "scanned.tar", "--scan", "-v"]);
        assert!(shown.contains("CVE-2099-0001 (critical) in libdemo 1.0-1, fixed in 1.2-1"), "{shown}");
        let verified = done(&release, &["bundle", "verify", "scanned.tar", "-i", "scan.toml"]);
        assert!(verified.contains("waived: docker.io/library/busybox:1.36 for amd64: CVE-2099-0001"), "{verified}");

        let stricter = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&stricter, read(release.join("scan.toml")).replace("critical", "high")).unwrap();
        let args = ["bundle", "verify", "scanned.tar", "-i", stricter.path().to_str().unwrap()];
        let out = run(Command::new(env!("CARGO_BIN_EXE_provision")), &release, &args);
        assert_eq!(out.status.code(), Some(3), "{}", text(&out));
        assert!(text(&out).contains("CVE-2099-0004 (high) in libdemo"), "{}", text(&out));
    }
}

/// The index of the support bundle that this build writes for a host that closes each connection.
fn index_of_a_new_support_bundle() -> Value {
    let (dir, listener) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let inventory = format!(
        "[cluster]\nname = \"shop\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"first-node\"\n[defaults]\nuser = \"root\"\n\
         [[hosts]]\nname = \"cp1\"\nrole = \"both\"\naddress = \"192.0.2.11\"\nssh_address = \"127.0.0.1\"\nport = {}\n",
        listener.local_addr().unwrap().port()
    );
    std::fs::write(dir.path().join("inventory.toml"), inventory).unwrap();
    std::thread::spawn(move || listener.incoming().for_each(drop));
    let mut command = Command::new(env!("CARGO_BIN_EXE_provision"));
    command.env("HOME", dir.path()).env_remove("SSH_AUTH_SOCK");
    let out = run(command, dir.path(), &["support-bundle", "-i", "inventory.toml", "-o", "new.tar.gz"]);
    assert_eq!(out.status.code(), Some(2), "{}", text(&out));
    serde_json::from_str(&unpacked(dir.path().join("new.tar.gz"))["index.json"]).unwrap()
}

/// No command reads a support bundle. Its readers are tar, and programs that depend on the fields of its index.
#[test]
fn released_support_bundles_open_and_new_ones_have_the_fields_of_their_index() {
    let ours = index_of_a_new_support_bundle();
    for release in since("a95370ed") {
        let files = unpacked(release.join("support.tar.gz"));
        assert!(files["hosts/cp1/journal/kubelet.log"].contains("password=(secret)"));
        let released: Value = serde_json::from_str(&files["index.json"]).unwrap();
        for object in ["", "/searched", "/items/0"] {
            for name in released.pointer(object).unwrap().as_object().unwrap().keys() {
                assert!(ours.pointer(&format!("{object}/{name}")).is_some(), "{object}/{name}: {ours}");
            }
        }
    }
}

/// The path of the policy on a control plane contains its digest, so each change of it restarts the API servers.
#[test]
fn audit_policy_does_not_differ_from_the_released_one_in_comments_alone() {
    let rules = |text: &str| text.lines().filter(|l| !l.trim_start().starts_with('#')).collect::<Vec<_>>().join("\n");
    let ours = read(root().join("templates/audit-policy.yaml"));
    for release in since("778f2da") {
        let released = read(release.join("audit-policy.yaml"));
        assert!(ours == released || rules(&ours) != rules(&released), "{}", release.display());
    }
}
