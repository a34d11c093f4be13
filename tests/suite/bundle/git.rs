//! git repositories cross the gap in a bundle, with the real git on both sides.

use std::process::Command;

use crate::support::site::{Site, text, tree};

/// Runs git in the directory of the site, and returns its output.
fn git(site: &Site, line: &str) -> String {
    let mut git = Command::new("git");
    git.current_dir(site.path("")).args(["-c", "user.name=test", "-c", "user.email=test@example.org"]);
    let out = git.env("GIT_CONFIG_GLOBAL", "/dev/null").args(line.split(' ')).output().unwrap();
    assert!(out.status.success(), "{line}: {}", text(&out));
    String::from_utf8(out.stdout).unwrap().trim().to_owned()
}

fn commit(site: &Site, replicas: u32) -> String {
    std::fs::write(site.path("shop/values.yaml"), format!("{}replicas: {replicas}\n", "# text\n".repeat(200))).unwrap();
    git(site, "-C shop add .");
    git(site, "-C shop commit -m change");
    git(site, "-C shop rev-parse HEAD")
}

/// A site whose inventory has the branch main and the tag v1 of a repository, and the URL of an empty repository.
fn site() -> (Site, String) {
    let site = Site::new();
    git(&site, "init -b main shop");
    git(&site, "init --bare inside");
    commit(&site, 1);
    git(&site, "-C shop tag -a v1 -m v1");
    git(&site, "-C shop branch private");
    let url = |name: &str| format!("file://{}", site.path(name).display());
    let table =
        format!("[[git]]\nname = \"shop\"\nurl = \"{}\"\nbranches = [\"main\"]\ntags = [\"v1\"]\n", url("shop"));
    site.edit("[[hosts]]", &format!("{table}[[hosts]]"));
    let inside = url("inside");
    (site, inside)
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn locked_commits_are_bundled_reproducibly_and_pushed() {
    let (site, inside) = site();
    let locked = commit(&site, 2);
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    let newer = commit(&site, 3);
    git(&site, "-C shop gc --aggressive");
    site.ok("empty-cache", &["build", "--out", "again"]);
    assert_eq!(tree(&site.path("bundle")), tree(&site.path("again")));
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    assert!(text(&site.bundle("c", &["sbom", "bundle"])).contains("\"shop\""));

    let push = ["push-git", "shop", &inside, "-b", "bundle", "-i", "inventory.toml"];
    site.ok("c", &push);
    assert_eq!(git(&site, "-C inside for-each-ref --format=%(refname)"), "refs/heads/main\nrefs/tags/v1");
    assert_eq!(git(&site, "-C inside rev-parse main"), locked);

    let said = text(&site.bundle("c", &["lock", "--update", "shop"]));
    assert!(said.contains("updated") && said.contains("shop"), "{said}");
    site.ok("c", &["build"]);
    site.ok("c", &push);
    assert_eq!(git(&site, "-C inside rev-parse main"), newer);

    // The older bundle would remove a commit.
    let older = ["push-git", "shop", &inside, "-b", "again"];
    assert!(site.fails(1, "c", &older).contains("--force"));
    assert_eq!(git(&site, "-C inside rev-parse main"), newer);
    site.ok("c", &[&older[..], &["--force"]].concat());
    assert_eq!(git(&site, "-C inside rev-parse main"), locked);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn damaged_missing_and_rewritten_repositories_are_refused() {
    let (site, inside) = site();
    commit(&site, 2);
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    for url in ["ext::sh -c id", "https://me:hunter2@git.example/shop.git", "https://hunter2@git.example/shop.git"] {
        let said = site.fails(3, "c", &["push-git", "shop", url, "-b", "bundle"]);
        assert!(said.contains("cannot be used") && !said.contains("hunter2"), "{said}");
    }
    assert!(site.fails(3, "c", &["push-git", "web", &inside, "-b", "bundle"]).contains("it has [shop]"));

    let lock = provision::bundle::Lock::load(&site.path("bundle.lock.toml")).unwrap();
    let file = site.path("bundle/blobs/sha256").join(lock.git[0].sha256.hex());
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[20] ^= 1;
    std::fs::write(&file, bytes).unwrap();
    assert!(site.fails(3, "c", &["push-git", "shop", &inside, "-b", "bundle"]).contains("the bundle is damaged"));
    assert_eq!(git(&site, "-C inside for-each-ref"), "");

    git(&site, "-C shop commit --amend -m other");
    assert!(site.fails(1, "empty-cache", &["build"]).contains("--update shop"));
    site.edit("[\"main\"]", "[\"main\", \"private\"]");
    let said = site.fails(3, "c", &["push-git", "shop", &inside, "-b", "bundle", "-i", "inventory.toml"]);
    assert!(said.contains("refs/heads/private of git repository shop"), "{said}");
    site.edit("\"private\"", "\"*\"");
    assert!(site.fails(3, "c", &["lock"]).contains("is not the name of a branch or tag"));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn url_with_a_token_or_an_option_is_refused_and_never_printed() {
    let (site, inside) = site();
    commit(&site, 2);
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    let good = inside.replace("/inside", "/shop");
    let secrets =
        ["https://git.example/a.git?x=hunter2", "ssh://git.example/a#hunter2", "https://hunter2@git.example/a"];
    let options = ["ssh://-oBatchMode=yes/a", "ssh://-oa@git.example/a", "ssh://git@-oa/a", "ssh://%2Doa/a"];
    for url in secrets.into_iter().chain(options).chain([format!("{good}?token=hunter2").as_str()]) {
        let url = &url.replace("git.example", site.upstream.base.trim_start_matches("http://"));
        site.edit(&good, url);
        let push = ["push-git", "shop", url, "-b", "bundle", "--allow-unsigned"];
        let mut said = site.fails(3, "c", &["lock"]) + &site.fails(3, "c", &push);
        assert!(said.contains("not the URL of a git repository") && said.contains("cannot be used"), "{said}");
        // The lines around an error of syntax are printed too.
        site.edit("\nbranches", "\n= branches");
        said += &site.fails(3, "c", &["lock"]);
        site.edit("= branches", "branches");
        said += &std::fs::read_to_string(site.path("bundle.lock.toml")).unwrap();
        assert!(!said.contains("hunter2"), "{said}");
        site.edit(url, &good);
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn names_of_branches_follow_the_rules_of_git() {
    let (site, inside) = site();
    commit(&site, 2);
    let good = ["pkg@1.0.0", "@scope/pkg@1.0.0", "fix/#12,a=b", "caf\u{e9}", "a/-b", "v1!(x)"];
    let wrong = ["a@{1}", "a..b", "a.lock", "a/.b", "a.", "a b", "a:b", "a^", "a~1", "a*", "a//b", "a\\b", "a[", ""];
    for name in good.into_iter().chain(wrong) {
        let mut check = std::process::Command::new("git");
        let by_git = check.args(["check-ref-format", &format!("refs/heads/{name}")]).status().unwrap().success();
        assert_eq!([provision::inventory::is_git_ref(name), by_git], [good.contains(&name); 2], "{name}");
    }
    for name in good {
        git(&site, &format!("-C shop branch {name}"));
    }
    site.edit("[\"main\"]", &serde_json::json!(good).to_string());
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    site.ok("c", &["push-git", "shop", &inside, "-b", "bundle"]);
    for name in good {
        assert_eq!(git(&site, &format!("-C inside rev-parse refs/heads/{name}")), git(&site, "-C shop rev-parse main"));
    }
}
