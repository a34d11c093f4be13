//! What a user learns about the signatures of bundles and deltas, and the bundles that commands keep.

use provision::bundle::{Bundle, SigningKey};

use crate::support::site::{Site, tree};

/// A site with the unsigned `bundle`, the key `release.key`, and the lock of the next bundle.
fn site() -> Site {
    let site = Site::new();
    SigningKey::of_machine(&site.path("release.key")).unwrap();
    run(&site, 0, "lock");
    run(&site, 0, "build");

    std::fs::copy(site.path("inventory.toml"), site.path("first.toml")).unwrap();
    site.image("shop/web:2");
    site.edit("[[hosts]]", "[images]\nnames = ['shop/web:2']\n[[hosts]]");
    run(&site, 0, "lock --keep --lock next.toml");
    site
}

fn run(site: &Site, code: i32, line: &str) -> String {
    site.fails(code, "c", &Vec::from_iter(line.split(' ')))
}

/// The place of the replaced bundle in the output of a command.
fn kept(printed: &str) -> &str {
    printed.split_once(" is kept as ").and_then(|(_, rest)| rest.split_once(';')).expect(printed).0
}

#[test]
fn signed_bundle_is_kept_by_each_command_that_replaces_it() {
    let site = site();
    run(&site, 0, "sign bundle --key release.key");
    run(&site, 0, "build --lock next.toml -o next");
    run(&site, 0, "delta --have bundle next -o delta.tar");
    let signed = tree(&site.path("bundle"));

    for (create, replace) in [
        ("unpack bundle -o old", "build --lock next.toml -o old"),
        ("unpack bundle -o base", "merge base delta.tar -o base"),
        ("unpack bundle -o dir", "unpack next -o dir"),
        ("pack bundle -o one.tar", "build --lock next.toml -o one.tar"),
        ("pack bundle -o set.tar --split 3MB", "pack next -o set.tar"),
        ("pack bundle -o other.tar", "delta --have bundle next -o other.tar"),
    ] {
        run(&site, 0, create);
        let printed = run(&site, 0, replace);

        run(&site, 0, &format!("unpack {} -o copy", kept(&printed)));
        assert_eq!(tree(&site.path("copy")), signed, "{replace}");
        assert_eq!(
            Bundle::open_any(&site.path(replace.rsplit(' ').next().unwrap())).unwrap().signatures().unwrap(),
            []
        );
        std::fs::remove_dir_all(site.path("copy")).unwrap();
    }
}

#[test]
fn unsigned_bundle_is_kept_only_as_a_base_or_for_another_version() {
    let site = site();
    let base = tree(&site.path("bundle"));
    run(&site, 0, "build -i first.toml -o next");
    assert!(!run(&site, 0, "build --lock next.toml -o next").contains("is kept"));

    run(&site, 0, "delta --have bundle next -o delta.tar");
    let printed = run(&site, 0, "merge bundle delta.tar");
    assert_eq!(tree(&site.path(kept(&printed))), base);
    assert_eq!(tree(&site.path("bundle")), tree(&site.path("next")));

    let manifest = std::fs::read_to_string(site.path("next/bundle.json")).unwrap();
    std::fs::write(site.path("next/bundle.json"), manifest.replace("\"1.36.2\"", "\"1.35.0\"")).unwrap();
    assert!(kept(&run(&site, 0, "build --lock next.toml -o next")).starts_with("next-replaced-1.35.0-"));
}

/// Makes the inventory require a signature of `release.key`, and returns the public key.
fn require_signature(site: &Site) -> String {
    let key = SigningKey::of_machine(&site.path("release.key")).unwrap().public().to_string();
    let signers = format!("signers = [{{ name = 'release', key = '{key}' }}]");
    site.edit("allow_unsigned_bundle = \"I accept unsigned bundles\"", &signers);
    key
}

#[test]
fn verify_says_whether_a_bundle_is_signed_and_who_trusts_it() {
    let site = site();
    run(&site, 0, "build --lock next.toml");
    assert!(run(&site, 0, "verify bundle -i inventory.toml").contains("; NOT SIGNED, which inventory.toml allows"));

    let key = require_signature(&site);
    assert!(run(&site, 3, "verify bundle").contains("is not trusted"));
    let printed = run(&site, 0, "verify bundle --allow-unsigned");
    assert!(printed.contains("bundle: complete; NOT SIGNED"), "{printed}");
    assert!(run(&site, 0, "verify bundle --allow-unsigned --format json").contains("\"signed\":false"));

    run(&site, 0, "sign bundle --key release.key");
    let printed = run(&site, 0, "verify bundle --allow-unsigned");
    assert!(printed.contains("complete; its signatures were not checked") && !printed.contains("warning"), "{printed}");
    assert!(
        run(&site, 0, "verify bundle -i inventory.toml").contains("; signed by release, trusted by inventory.toml")
    );
    assert!(run(&site, 0, &format!("verify bundle --key {key}")).contains(", trusted by --key"));
    assert!(run(&site, 0, "verify bundle -i inventory.toml --format json").contains("\"signed_by\":[\"release\"]"));
}

#[test]
fn delta_is_verified_and_listed_without_its_base() {
    let site = site();
    require_signature(&site);
    run(&site, 0, "build --lock next.toml -o next");
    run(&site, 0, "delta --have bundle next -o unsigned.tar");
    run(&site, 0, "sign next --key release.key");
    run(&site, 0, "delta --have bundle next -o delta");
    std::fs::remove_dir_all(site.path("bundle")).unwrap();

    assert!(run(&site, 3, "verify unsigned.tar -i inventory.toml").contains("0 of 1 required signatures"));
    assert!(run(&site, 0, "verify delta -i inventory.toml").contains("delta: an intact delta; signed by release"));
    run(&site, 0, "inspect delta --html page.html");
    let page = std::fs::read_to_string(site.path("page.html")).unwrap();
    for printed in [run(&site, 0, "verify delta"), run(&site, 0, "inspect delta"), page] {
        let own = printed.split_once("The delta has").unwrap().1.split_once("It omits").unwrap().0;
        assert!(own.matches("docker.io/shop/web:2").count() == 3 && !own.contains("pause"), "{printed}");
    }

    let listed = site.bundle("c", &["inspect", "delta", "--format", "json"]).stdout;
    let listed: serde_json::Value = serde_json::from_slice(&listed).unwrap();
    let blobs = listed["delta"]["blobs"].as_array().unwrap();
    assert_eq!(blobs.len(), std::fs::read_dir(site.path("delta/blobs/sha256")).unwrap().count());
    for blob in blobs {
        let digest = blob["digest"].as_str().unwrap();
        let path = site.path("delta/blobs/sha256").join(digest.trim_start_matches("sha256:"));
        std::fs::rename(&path, site.path("good")).unwrap();
        assert!(run(&site, 3, "verify delta").contains(&format!("{digest} is missing")));
        std::fs::write(&path, vec![0; blob["size"].as_u64().unwrap() as usize]).unwrap();
        assert!(run(&site, 3, "verify delta").contains(&format!("{digest} hashes to")));
        std::fs::rename(site.path("good"), &path).unwrap();
    }
}

#[test]
fn plan_show_counts_the_approvals_and_names_the_missing_ones() {
    let site = Site::new();
    let approver = |name: &str| {
        let key = SigningKey::of_machine(&site.path(name)).unwrap();
        format!("{{ name = '{name}', key = '{}' }}", key.public())
    };
    site.edit("[trust]", &format!("[trust]\napprovals = 2\napprovers = [{}, {}]", approver("ops"), approver("risk")));
    let plan = provision::plan::Plan::of("t", Vec::new());
    std::fs::write(site.path("plan.json"), serde_json::to_vec(&plan).unwrap()).unwrap();

    let plan = |code: i32, line: &str| {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_provision"));
        let out = command.arg("plan").args(line.split(' ')).current_dir(site.dir.path()).output().unwrap();
        let printed = crate::support::site::text(&out);
        assert_eq!(out.status.code(), Some(code), "{line}: {printed}");
        printed
    };
    assert!(plan(0, "show plan.json -i inventory.toml").contains("0 of 2 approvals; not approved by ops, risk"));

    plan(0, "approve plan.json --key ops");
    let strict = "show plan.json -i inventory.toml --detailed-exitcode";
    assert!(plan(2, strict).contains("1 of 2 approvals; not approved by risk"));
    assert!(plan(2, &format!("{strict} --format json")).contains("\"required\": 2"));
    plan(2, &format!("{strict} --html page.html"));
    assert!(std::fs::read_to_string(site.path("page.html")).unwrap().contains("1 of 2 approvals"));

    plan(0, "approve plan.json --key risk");
    assert!(plan(0, strict).contains("  2 of 2 approvals\n"));
}

#[test]
fn signed_bundle_stays_signed_after_a_refused_build_and_after_one_with_the_same_bytes() {
    let site = site();
    run(&site, 0, "sign bundle --key release.key");
    let signed = tree(&site.path("bundle"));

    for (code, line) in [(3, "build"), (0, "build -i first.toml")] {
        assert!(!run(&site, code, line).contains("is kept as"), "{line}");
        assert_eq!(tree(&site.path("bundle")), signed, "{line}");
    }
}

#[test]
fn build_creates_a_missing_lock_signs_and_lists_what_to_carry() {
    let site = site();
    require_signature(&site);
    run(&site, 3, "build --lock new.toml -o new");
    run(&site, 64, "build --lock new.toml --lock-if-missing --key release.key -o new.tar");
    assert!(!site.path("new.toml").exists());

    let printed = run(&site, 0, "build --lock new.toml --lock-if-missing --key release.key -o new");
    assert!(printed.contains("Carry these to the site:\n  new\n  inventory.toml\n  this binary"), "{printed}");
    run(&site, 0, "verify new -i inventory.toml --strict");

    // A lock that exists is never replaced.
    run(&site, 3, "build --lock-if-missing -o other");
}

#[test]
fn tar_and_delta_that_the_site_would_refuse_get_a_warning() {
    let site = site();
    run(&site, 0, "build --lock next.toml -o next");
    let warnings = |number: u32| {
        let lines = [format!("pack next -o {number}.tar"), format!("delta --have bundle next -o delta{number}.tar")];
        lines.map(|line| run(&site, 0, &line).contains("is not signed"))
    };

    assert_eq!(warnings(1), [false; 2]);
    require_signature(&site);
    assert_eq!(warnings(2), [true; 2]);
    run(&site, 0, "sign next --key release.key");
    assert_eq!(warnings(3), [false; 2]);
}
