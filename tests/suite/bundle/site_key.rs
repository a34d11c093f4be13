//! Bundles and plans that a command of the site signs, with the real SoftHSM (Debian packages softhsm2 and opensc).

use std::process::Command;

use provision::bundle::{Policy, SigningKey, check_signatures, count};
use provision::plan::Plan;

use crate::support::manual::book;
use crate::support::site::{Site, text};

const OPENSSL: &str = "openssl pkeyutl -sign -rawin -in /dev/stdin -inkey";

/// Runs a script in the site's directory, with `provision` in its PATH.
fn shell(site: &Site, script: &str) -> String {
    let programs = std::path::Path::new(env!("CARGO_BIN_EXE_provision")).parent().unwrap().display();
    let script = format!("PATH={programs}:$PATH\n{script}");
    let out = Command::new("bash").args(["-ec", &script]).current_dir(site.dir.path()).output().unwrap();
    assert!(out.status.success(), "{script}: {}", text(&out));
    text(&out)
}

/// A site with a bundle, and two keys of openssl. `release.pub` is that of `one.pem`.
fn site() -> Site {
    let site = Site::new();
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    shell(&site, "for key in one two; do openssl genpkey -algorithm ed25519 -out $key.pem; done");
    shell(
        &site,
        "openssl pkey -in one.pem -pubout -out public.pem; provision bundle keygen --from public.pem -o release",
    );
    site
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn commands_of_the_manual_sign_a_bundle_and_a_plan_in_an_hsm() {
    let site = site();
    std::fs::write(site.path("plan.json"), serde_json::to_vec(&Plan::of("t", Vec::new())).unwrap()).unwrap();
    let page = std::fs::read_to_string(book().join("airgap/signatures.md")).unwrap();
    let printed = page.split("```").find(|block| block.contains("pkcs11-tool")).unwrap();
    let commands: Vec<&str> = printed.lines().filter_map(|line| line.strip_prefix("$ ")).collect();

    let script = format!(
        r#"rm release.pub; mkdir tokens; echo "directories.tokendir = $PWD/tokens" >hsm.conf
        export SOFTHSM2_CONF=$PWD/hsm.conf MODULE=/usr/lib/softhsm/libsofthsm2.so PIN=planted
        softhsm2-util --init-token --free --label site --pin "$PIN" --so-pin officer
        {}
        provision plan approve plan.json --key release.pub --sign-command "$SIGN"
        minisign -V -H -p release.pub -m bundle/bundle.json -x bundle/signatures/*
        minisign -V -H -p release.pub -m plan.json -x plan.json.*.minisig
        ! PIN=wrong provision bundle sign bundle --key release.pub --sign-command "$SIGN""#,
        commands.join("\n")
    );
    let printed = shell(&site, &script);
    assert!(printed.contains("never extractable") && printed.contains("CKR_PIN_INCORRECT"), "{printed}");
    assert!(!printed.contains("planted"), "{printed}");
    site.ok("c", &["verify", "bundle", "--key", "release.pub"]);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn signature_of_a_command_is_written_only_when_it_is_valid() {
    let site = site();
    let sign = |code, command: &str| {
        site.fails(code, "c", &["sign", "bundle", "--key", "release.pub", "--sign-command", command])
    };

    for (command, cause) in [
        (format!("{OPENSSL} two.pem"), "is not one of key"),
        ("echo sealed >&2; exit 2".into(), "sealed"),
        ("echo planted".into(), "8 bytes that are no signature"),
        ("true".into(), "0 bytes that are no signature"),
        ("yes".into(), "--sign-command failed"),
    ] {
        let printed = sign(1, &format!("{command} # planted"));
        assert!(printed.contains(cause) && !printed.contains("planted"), "{printed}");
        assert!(!site.path("bundle/signatures").exists());
    }

    for encoding in ["cat", "base64", "{ printf vault:v1:; base64 -w0; }"] {
        sign(0, &format!("{OPENSSL} one.pem | {encoding}"));
        site.ok("c", &["verify", "bundle", "--key", "release.pub"]);
        std::fs::remove_dir_all(site.path("bundle/signatures")).unwrap();
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn data_of_any_length_is_signed_by_a_command() {
    let site = site();
    let public = provision::bundle::import_key(&site.path("public.pem")).unwrap();
    let key = SigningKey::of_command(public, &format!("{OPENSSL} {}", site.path("one.pem").display()));
    let policy = Policy::new(vec![("site".into(), public)], 1, false);

    for length in [0, 1, 127, 128, 129, 256, 1000] {
        let data: Vec<u8> = (0..=255).cycle().take(length).collect();
        let files = [(String::new(), key.sign_reader(data.as_slice(), "trusted", "untrusted").unwrap())];
        assert_eq!(count(&check_signatures(&data, &files, &policy, chrono::NaiveDate::MIN)), 1, "{length}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn public_key_is_the_same_from_each_format_and_other_keys_are_refused() {
    let site = site();
    shell(
        &site,
        "openssl pkey -in one.pem -pubout -outform der -out der; tail -c 32 der | base64 >raw
        for form in der raw; do provision bundle keygen --from $form -o of-$form; cmp of-$form.pub release.pub; done
        openssl genpkey -algorithm x25519 | openssl pkey -pubout -out other.pem",
    );

    for file in ["one.pem", "other.pem", "missing"] {
        assert!(site.fails(3, "c", &["keygen", "--from", file, "-o", "new"]).contains("not a public key of Ed25519"));
    }
    site.fails(5, "c", &["keygen", "--from", "der", "-o", "release"]);
}
