//! Files as people get them from wikis, exports and CAs.

use std::process::Command;

use provision::bundle::Bundle;
use provision::core::Digest;

use super::Home;
use crate::support::site::{Site, text};

fn with(more: &str) -> Home {
    let home = Home::new();
    home.run(0, "init --hosts 192.0.2.1");
    home.write("inventory.toml", &(home.read("inventory.toml") + more));
    home
}

#[test]
fn pasted_text_gets_its_cause() {
    for (line, cause) in
        [("```\n", "Markdown"), ("port\u{a0}= 22\n", "no-break"), ("user = \u{201c}a\u{201d}\n", "typographic")]
    {
        assert!(with(line).run(3, "validate").contains(cause), "{cause}");
    }
    assert!(with("[images]\nnames = ['docker-archive:app.tar']").run(3, "validate").contains("`archives`"));
}

#[test]
fn list_of_images_may_end_its_lines_with_cr_and_should_not_be_empty() {
    let home = with("[images]\nfiles = ['list']");
    home.write("list", "# shop\rshop.example/web:1\r");
    assert_eq!(Vec::from_iter(home.inventory().inventory.images.all()), ["shop.example/web:1"]);

    home.write("list", "# shop\n");
    assert!(home.run(0, "validate").contains("lists no image"));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn each_export_of_a_ca_reaches_the_nodes_as_pem() {
    let home = with("[registry]\nmode = 'external'\nurls = ['https://192.0.2.9']\nca_file = 'ca'");
    let create = "openssl req -x509 -newkey ed25519 -nodes -keyout key -subj /CN=site -out ca.pem";
    let chain = "openssl crl2pkcs7 -nocrl -certfile ca.pem";
    for export in [
        "openssl x509 -in ca.pem -outform DER",
        chain,
        &format!("{chain} -outform DER"),
        &format!("{chain} | sed s/PKCS7/CERTIFICATE/"),
    ] {
        let line = format!("{create} 2>/dev/null && {export} >ca");
        assert!(std::process::Command::new("sh").args(["-c", &line]).current_dir(&home.0).status().unwrap().success());
        assert_eq!(home.inventory().inventory.registry.ca, Some(home.read("ca.pem")), "{export}");
    }
}

#[test]
fn setting_that_its_version_has_lost_is_refused_in_each_table_that_can_have_it() {
    let home = Home::new();
    let hosts =
        "hosts = [{ name = 'a', address = '192.0.2.1', role = 'both', pool = 'db' }]\npools.db.labels.a = 'b'\n";

    for (minor, setting, name) in [
        (37, "etcd.extra_args.experimental-compact-hash-check-enabled = 'true'", "etcd 3.7 has no flag"),
        (37, "kubeadm.feature_gates.PublicKeysECDSA = true", "PublicKeysECDSA"),
        (37, "kubelet.config.featureGates.SidecarContainers = true", "SidecarContainers"),
        (37, "pools.db.kubelet.config.featureGates.SidecarContainers = true", "SidecarContainers"),
        (35, "pools.db.kubelet.extra_args.pod-infra-container-image = 'a'", "pod-infra-container-image"),
    ] {
        let validate = |minor: u32, code: i32| {
            let cluster =
                format!("cluster = {{ name = 't', version = '1.{minor}.0' }}\nendpoint.mode = 'first-node'\n");
            home.write("inventory.toml", &format!("{cluster}{hosts}{setting}\n"));
            home.run(code, "validate")
        };
        assert!(validate(minor, 3).contains(name), "{setting}");
        validate(minor - 1, 0);
    }
}

#[test]
fn ticket_with_a_line_break_is_refused() {
    for args in [["plan", "--ticket", "CHG-1\nNo changes."], ["apply", "--ticket", "CHG-1\u{2028}No changes."]] {
        let out = Command::new(env!("CARGO_BIN_EXE_provision")).args(args).output().unwrap();
        assert!(out.status.code() == Some(64) && text(&out).contains("on one line"), "{}", text(&out));
    }
}

#[test]
fn key_is_found_from_its_name_and_read_with_spaces_at_the_ends_of_its_lines() {
    let (site, password) = (Site::new(), ["--password-env", "TEST_PASSWORD"]);
    for args in [&["lock"][..], &["build"], &["keygen", "-o", "release", password[0], password[1]]] {
        site.ok("c", args);
    }
    let sign = |key| [&["sign", "--key", key][..], &password].concat();
    assert!(site.fails(3, "c", &sign("release")).contains("release.key"));

    let key = std::fs::read_to_string(site.path("release.key")).unwrap();
    std::fs::write(site.path("release.key"), key.replace('\n', " \r\n")).unwrap();
    site.ok("c", &sign("release.key"));
}

#[test]
fn path_in_a_hint_stays_one_word_for_the_shell() {
    let site = Site::new();
    site.ok("c", &["lock"]);

    for place in ["USB DISK/b", "it's $HOME"] {
        site.ok("c", &["build", "--out", place]);
        let said = text(&site.bundle("c", &["inspect", place, "--scan"]));
        let hint = said.split('`').find_map(|part| part.strip_prefix("provision bundle scan ")).expect(&said);

        let first_word = Command::new("sh").args(["-c", &format!("set -- {hint}; printf %s \"$1\"")]).output().unwrap();
        assert_eq!(text(&first_word), place);
    }
}

#[test]
fn lost_file_of_the_bundle_is_named_by_its_artifact() {
    let site = Site::new();
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    std::fs::remove_file(site.path("bundle/blobs/sha256").join(Digest::of(b"runc").hex())).unwrap();

    let error = Bundle::open(&site.path("bundle")).unwrap().blob(&Digest::of(b"runc")).unwrap_err();
    assert!(error.to_string().ends_with("it belongs to runc"), "{error}");
}
