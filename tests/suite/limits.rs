//! Input beyond a limit ends the real program with exit code 3, the name of the limit, and little memory.

mod parsers;
mod sums;

use std::fs::File;
use std::process::{Command, Stdio};

use provision::core::limits::{self, InputLimit};

use crate::support::manual::{book, same};
use crate::support::memory::peak_kib;
use crate::support::site::{Site, targz};

const CLUSTER: &str = "[cluster]\nname = 't'\nversion = '1.36.3'\n[endpoint]\nmode = 'haproxy'\n";
const HOST: &str = "[[hosts]]\nname = 'a'\naddress = '192.0.2.1'\nrole = 'both'\n";

/// A directory in which the program runs.
struct Dir<'a>(&'a std::path::Path);

impl Dir<'_> {
    fn write(&self, name: &str, text: impl AsRef<[u8]>) {
        let path = self.0.join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    /// A file of 1 GiB that starts with this text, and needs no space.
    fn huge(&self, name: &str, start: &str) {
        self.write(name, start);
        File::options().write(true).open(self.0.join(name)).unwrap().set_len(1 << 30).unwrap();
    }

    /// Returns the exit code, the output and the peak memory in MiB. The program cannot fill the machine.
    fn run(&self, args: &str) -> (Option<i32>, String, u64) {
        let mut sh = Command::new("sh");
        sh.args([
            "-c",
            &format!("ulimit -d 2000000; exec \"$0\" {args} >output 2>&1"),
            env!("CARGO_BIN_EXE_provision"),
        ]);
        sh.env("PROVISION_CACHE", self.0.join("cache"))
            .env("PROVISION_STATE", self.0)
            .env("TEST_PASSWORD", "s3cret words");
        let (ended, peak) = peak_kib(sh.current_dir(self.0).env_remove("PROVISION_INVENTORY").stdin(Stdio::null()));
        (ended.code(), std::fs::read_to_string(self.0.join("output")).unwrap(), peak / 1024)
    }

    #[track_caller]
    fn refuses(&self, args: &str, limit: &InputLimit) {
        let (code, output, peak) = self.run(args);
        // A diagnostic wraps its lines.
        let named = output.contains("(limit") && output.contains(&format!("`{}`)", limit.name));
        assert!(code == Some(3) && named && output.len() < 4000, "{args}: exit {code:?}: {output:.2000}");
        assert!(peak < 150, "{args}: {peak} MiB");
    }
}

fn nested(open: &str, close: &str) -> String {
    open.repeat(100_000) + &close.repeat(100_000)
}

/// 5,000 aliases of 1 MB.
fn aliases() -> String {
    format!("a: &a {}\nb: [{}]\n", "x".repeat(1_000_000), "*a,".repeat(5000))
}

#[test]
fn table_of_the_manual_has_the_limits_of_the_code() {
    let path = book().join("reference/limits.md");
    let page = std::fs::read_to_string(&path).unwrap();
    let (before, rest) = page.split_once("-->\n").unwrap();
    let rows: String =
        limits::ALL.iter().map(|l| format!("| `{}` | {} | {} |\n", l.name, l.amount(), l.covers)).collect();
    let after = &rest[rest.find("\n## ").unwrap()..];
    same(&path, &format!("{before}-->\n\n| Name | Limit | Applies to |\n|---|---|---|\n{rows}{after}"));
}

#[test]
fn huge_and_endless_files_on_the_command_line_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let dir = Dir(dir.path());
    dir.huge("huge", "{");
    for (args, file, endless) in [
        ("validate -i FILE", limits::INVENTORY, limits::INVENTORY),
        ("plan show FILE", limits::PLAN, limits::PIPE),
        ("journal verify FILE", limits::JOURNAL, limits::JOURNAL_LINE),
    ] {
        dir.refuses(&args.replace("FILE", "huge"), file);
        dir.refuses(&args.replace("FILE", "/dev/zero"), endless);
    }
    dir.huge("bundle/bundle.json", "{");
    dir.refuses("bundle inspect bundle", limits::BUNDLE_DOCUMENT);
    dir.refuses("bundle diff huge huge", limits::BUNDLE_DOCUMENT);
    dir.huge("lock.toml", &"#".repeat(600));
    dir.refuses("bundle diff lock.toml lock.toml", limits::LOCK);
    dir.huge("own/shop.toml", "");
    dir.refuses("catalog list --dir own", limits::TEXT_FILE);
}

#[test]
fn inventory_in_a_named_pipe_is_read_up_to_its_limit() {
    let dir = tempfile::tempdir().unwrap();
    let dir = Dir(dir.path());
    dir.write("small", format!("{CLUSTER}{HOST}"));
    assert!(Command::new("mkfifo").arg(dir.0.join("pipe")).status().unwrap().success());
    let feed = |script: &str| Command::new("sh").args(["-c", script]).current_dir(dir.0).status().unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| feed("cat small >pipe"));
        assert_eq!(dir.run("validate -i pipe").0, Some(0));
    });
    std::thread::scope(|scope| {
        scope.spawn(|| feed("yes >pipe 2>/dev/null"));
        dir.refuses("validate -i pipe", limits::INVENTORY);
    });
}

#[test]
fn files_that_an_inventory_names_are_refused_beyond_their_limits() {
    let dir = tempfile::tempdir().unwrap();
    let dir = Dir(dir.path());
    dir.huge("huge", "");
    dir.huge("own/shop.toml", "");
    dir.write("chart/Chart.yaml", "");
    let values = "[[charts]]\nname = 'a'\nsource = { path = 'chart' }\nvalues_files = ['values']";
    for more in [
        &values.replace("'values'", "'huge'"),
        &values.replace("'values'", "'/dev/zero'"),
        "ssh_config = 'huge'",
        "[images]\nfiles = ['huge']",
        "[platform]\ncatalog = 'own'\nother = 'shop'",
        "[[apiserver.files]]\nsource = 'huge'\npath = '/etc/kubernetes/site/a.yaml'",
    ] {
        dir.write("inventory.toml", format!("{CLUSTER}{HOST}{more}\n"));
        dir.refuses("validate", limits::TEXT_FILE);
    }
    dir.write("inventory.toml", format!("{CLUSTER}{HOST}{values}\n"));
    for (text, limit) in [(aliases(), limits::YAML_ALIASES), (nested("{a: ", "}"), limits::NESTING)] {
        dir.write("values", text);
        dir.refuses("validate", limit);
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn huge_known_hosts_and_ssh_key_are_refused() {
    let (sshd, dir) = (crate::support::sshd::Sshd::start(), tempfile::tempdir().unwrap());
    let dir = Dir(dir.path());
    dir.huge("huge", "");
    let login = format!("ssh_address = '127.0.0.1'\nport = {}\nuser = 'root'\nkey_file = 'huge'\n", sshd.port);
    dir.write("inventory.toml", format!("{CLUSTER}{HOST}{login}"));
    dir.refuses("lock show --known-hosts huge", limits::KNOWN_HOSTS);
    dir.write("inventory.toml", format!("{CLUSTER}{HOST}{login}host_key = '{}'\n", sshd.host_key.trim()));
    dir.refuses("lock show --known-hosts none", limits::TEXT_FILE);
}

#[test]
fn deeply_nested_toml_and_json_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let dir = Dir(dir.path());
    let dotted = format!("{{ {}a = ", "a.".repeat(60));
    for toml in [
        format!("a = {}", nested("[", "]")),
        format!("a = {}", nested("{a=", "}")),
        format!("{}a = 1", "a.".repeat(100_000)),
        format!("[{}a]", "a.".repeat(100_000)),
        format!("a = {}1{}", dotted.repeat(60), "}".repeat(60)),
    ] {
        dir.write("own/deep.toml", toml);
        for args in ["validate -i own/deep.toml", "bundle diff own/deep.toml own/deep.toml", "catalog list --dir own"] {
            dir.refuses(args, limits::TOML_NESTING);
        }
    }
    dir.write("bundle/bundle.json", nested("{\"a\":", "}") + "\n");
    for args in ["plan show bundle/bundle.json", "journal verify bundle/bundle.json", "bundle inspect bundle"] {
        dir.refuses(args, limits::NESTING);
    }
    dir.write("inventory.toml", "\n".repeat(9_000_000));
    dir.refuses("validate", limits::TOKENS);
}

#[test]
fn journal_of_200_mb_of_line_breaks_is_refused_at_its_first_line() {
    let dir = tempfile::tempdir().unwrap();
    let dir = Dir(dir.path());
    dir.write("journal", vec![b'\n'; 1_000_000]);
    // The rest is never read, so it needs no space.
    File::options().write(true).open(dir.0.join("journal")).unwrap().set_len(200_000_000).unwrap();
    let (code, output, peak) = dir.run("journal verify journal");
    assert!(code == Some(3) && output.contains("line 1 is not a journal header") && peak < 95, "{peak} MiB: {output}");
}

#[test]
fn same_typo_in_5000_hosts_is_listed_100_times() {
    let dir = tempfile::tempdir().unwrap();
    let dir = Dir(dir.path());
    let host =
        |n: u32| format!("[[hosts]]\nname = 'w{n}'\naddress = '172.16.{}.{}'\nrole = 'wroker'\n", n / 200, n % 200 + 1);
    dir.write(
        "inventory.toml",
        format!(
            "{CLUSTER}[network]\npods = ['10.0.0.0/8']\nservices = ['192.168.0.0/16']\n{HOST}{}",
            (0..5000).map(host).collect::<String>()
        ),
    );
    let (code, output, peak) = dir.run("validate");
    assert_eq!((code, output.matches("is not one of the choices").count()), (Some(3), 100), "{output:.2000}");
    assert!(output.contains("[inventory.toml:412:8]") && output.contains("\nand 4,900 more\n"), "{output:.2000}");
    assert!(output.contains("has 5000 problems") && peak < 150, "{peak} MiB");
    let (code, output, _) = dir.run("validate --format json");
    let report: serde_json::Value = serde_json::Deserializer::from_str(&output).into_iter().next().unwrap().unwrap();
    assert_eq!((code, report["diagnostics"].as_array().unwrap().len()), (Some(3), 100));
    assert_eq!(report["more_diagnostics"], 4900);
}

#[test]
fn manifests_beyond_a_limit_are_refused() {
    let site = Site::new();
    site.edit("[[hosts]]", "[[manifests]]\nname = \"a\"\npath = \"a.yaml\"\n[[hosts]]");
    let dir = Dir(site.dir.path());
    for (text, limit) in [
        (nested("[", "]"), limits::NESTING),
        ("- ".repeat(100_000), limits::NESTING),
        (aliases(), limits::YAML_ALIASES),
    ] {
        dir.write("a.yaml", text);
        dir.refuses("bundle lock", limit);
    }
    dir.huge("a.yaml", "");
    dir.refuses("bundle lock", limits::MANIFEST);
}

#[test]
fn chart_index_and_default_values_beyond_a_limit_are_refused_and_a_crash_of_helm_is_one_line() {
    let helm =
        b"#!/bin/sh\n{ printf 'fatal error: out of memory\\n\\ngoroutine 1 [running]:\\n'; seq 50; } >&2; exit 2\n";
    let chart = "[[charts]]\nname = \"a\"\nversion = \"1.0.0\"\nsource = { repo = \"BASE/stable\", chart = \"web\" }\n";
    let site = Site::with_helm(helm, "4.2.3", chart);
    let dir = Dir(site.dir.path());
    site.upstream.put("/stable/index.yaml", "text/yaml", format!("entries: {}", nested("[", "]")));
    dir.refuses("bundle lock", limits::NESTING);

    site.publish("web", "1.0.0", "");
    let (code, output, _) = dir.run("bundle lock");
    assert!(code == Some(3) && output.contains("helm crashed") && output.contains("out of memory"), "{output}");
    assert!(!output.contains("goroutine") && !output.contains(" 50\n"), "{output}");

    let meta = b"apiVersion: v2\nname: web\nversion: 1.0.0\n";
    let packed = targz(&[("web/Chart.yaml", meta), ("web/charts/db/values.yaml", aliases().as_bytes())]);
    site.upstream.put("/stable/web.tgz", "application/gzip", packed);
    dir.refuses("bundle lock", limits::YAML_ALIASES);
}

#[test]
fn backup_with_a_huge_header_or_manifest_is_refused() {
    let read = |bytes: &[u8], keys: &[age::x25519::Identity]| {
        let error = provision::backup::read(bytes, keys, &mut Vec::new()).map(drop).unwrap_err();
        assert_eq!(error.kind().exit_code(), 3);
        error.report()
    };
    let tar = |name: &str, body: &[u8]| {
        let (mut tar, mut header) = (tar::Builder::new(Vec::new()), tar::Header::new_gnu());
        header.set_size(body.len() as u64);
        tar.append_data(&mut header, name, body).unwrap();
        tar.into_inner().unwrap()
    };
    let large = "a".repeat(5 << 20);
    assert!(read(&tar("manifest.json", large.as_bytes()), &[]).contains("limit `backup-entry`"));
    assert!(read(&tar("manifest.json", nested("[", "]").as_bytes()), &[]).contains("limit `nesting`"));
    let header = format!("age-encryption.org/v1\n-> {large}");
    assert!(read(header.as_bytes(), &[provision::backup::new_identity()]).contains("limit `backup-entry`"));
}
