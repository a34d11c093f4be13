//! No content leaves a bundle before its signatures are checked.

use std::process::Command;

use crate::support::site::{Site, text};

const SIGN: [&str; 4] = ["sign", "--password-env", "TEST_PASSWORD", "--key"];

/// A site with an unsigned bundle and the keys `release` and `old`. Its inventory requires the first.
fn site() -> Site {
    let site = Site::new();
    for name in ["release", "old"] {
        site.ok("c", &["keygen", "-o", name, "--password-env", "TEST_PASSWORD"]);
    }
    let public = std::fs::read_to_string(site.path("release.pub")).unwrap();
    let signer = format!("signers = [{{ name = 'release', key = '{}' }}]", public.lines().nth(1).unwrap());
    site.edit("allow_unsigned_bundle = \"I accept unsigned bundles\"", &signer);
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    site
}

/// The errors of the commands that publish. Each one fails later for another cause, when it accepts the bundle.
fn errors(site: &Site, variable: &str, more: &[&str]) -> [String; 3] {
    let push = format!("bundle push {} --plain-http", site.upstream.base.trim_start_matches("http://"));
    let serve = "serve --listen 127.0.0.1:0 --tls-cert none.crt --tls-key none.key";

    [push.as_str(), "bundle push-git none file:///none", serve].map(|line| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_provision"));
        command.args(line.split(' ')).args(["-b", "bundle"]).args(more).current_dir(&site.dir);
        let out = command.env("PROVISION_INVENTORY", variable).output().unwrap();
        assert!(!out.status.success(), "{line}");
        text(&out)
    })
}

fn assert_all(errors: [String; 3], words: &str) {
    assert!(errors.iter().all(|error| error.contains(words)), "{words}: {errors:#?}");
}

fn assert_accepted(errors: [String; 3]) {
    let is_refusal = |error: &String| error.contains("is not trusted") || error.contains("who must have signed");
    assert!(
        !errors.iter().any(is_refusal) && errors[1].contains("it has []") && errors[2].contains("none.crt"),
        "{errors:#?}"
    );
}

#[test]
fn default_inventory_decides_which_bundle_is_verified_and_published() {
    let site = site();
    let requests = site.upstream.log().len();
    assert!(site.fails(3, "c", &["verify"]).contains("0 of 1 required signatures"));
    assert_all(errors(&site, "", &[]), "0 of 1 required signatures");

    std::fs::rename(site.path("inventory.toml"), site.path("site.toml")).unwrap();
    assert_all(errors(&site, "site.toml", &[]), "0 of 1 required signatures");
    assert_eq!(site.upstream.log().len(), requests);

    site.ok("c", &[&SIGN[..], &["release.key"]].concat());
    assert_accepted(errors(&site, "site.toml", &[]));
}

#[test]
fn bundle_without_an_inventory_is_published_only_with_a_key_or_a_consent() {
    let site = site();
    std::fs::remove_file(site.path("inventory.toml")).unwrap();
    assert_all(errors(&site, "", &[]), "who must have signed");
    assert_accepted(errors(&site, "", &["--allow-unsigned"]));

    site.ok("c", &[&SIGN[..], &["old.key"]].concat());
    assert_all(errors(&site, "", &["--key", "release.pub"]), "is not trusted");
    assert_accepted(errors(&site, "", &["--key", "old.pub"]));
}

#[test]
fn signature_with_a_key_that_the_inventory_does_not_trust_is_named() {
    let site = site();
    let is_named =
        |key| site.fails(0, "c", &[&SIGN[..], &[key]].concat()).contains("inventory.toml does not trust the key");

    assert_eq!([is_named("old.key"), is_named("release.key")], [true, false]);
}
