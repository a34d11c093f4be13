//! Images that only the inventory lists, logins of Docker, and client certificates.

use std::os::unix::fs::PermissionsExt as _;

use provision::bundle::Lock;

use crate::support::site::{Site, text};
use crate::support::tls::{Signed, TlsServer};

/// The base64 text of `me:s3cret words`.
const BASIC: &str = "bWU6czNjcmV0IHdvcmRz";

#[test]
fn listed_images_are_locked_and_required_of_a_bundle() {
    let site = Site::new();
    site.edit("[[hosts]]", "[images]\nnames = [\"redis:7\"]\nfiles = [\"images.txt\"]\n[[hosts]]");
    assert!(site.fails(3, "c", &["lock"]).contains("failed to read images.txt"));
    let list = |text: &str| std::fs::write(site.path("images.txt"), text).unwrap();
    list("team/a:1\nteam/b 2\n");
    assert!(site.fails(3, "c", &["lock"]).contains("line 2 of images.txt"));
    list("# the shop\r\n\r\n team/a:1 # its front\r\n");
    ["library/redis:7", "team/a:1"].into_iter().for_each(|image| site.image(image));
    site.ok("c", &["lock"]);
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    for name in ["docker.io/library/redis:7", "docker.io/team/a:1"] {
        assert!(lock.images.iter().any(|image| image.name == name), "{name}");
    }
    site.ok("c", &["build"]);
    list("team/a:2\n");
    assert!(site.fails(3, "c", &["verify", "bundle", "-i", "inventory.toml"]).contains("image docker.io/team/a:2"));
}

#[test]
fn login_of_docker_is_used_from_its_file_and_from_a_credential_helper() {
    let site = Site::new();
    for registry in ["registry.k8s.io", "docker.io"] {
        site.edit(&format!("[sources.auth.\"{registry}\"]\nuser = \"me\"\npassword_env = \"TEST_PASSWORD\"\n"), "");
    }
    site.upstream.want_tokens(BASIC, 1000);
    assert!(site.fails(1, "c", &["lock"]).contains("docker_config"));
    site.edit("[sources]\n", "[sources]\ndocker_config = \"config.json\"\n");
    let host = site.upstream.base.trim_start_matches("http://");
    let helper = site.path("docker-credential-own");
    let script = format!(
        "#!/bin/sh\n[ \"$1 $(cat)\" = 'get {host}' ] && echo '{{\"Username\":\"me\",\"Secret\":\"s3cret words\"}}'\n"
    );
    std::fs::write(&helper, script).unwrap();
    std::fs::set_permissions(&helper, std::fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:{}", site.dir.path().display(), std::env::var("PATH").unwrap());
    for (config, code) in [
        (r#"{"auths": {"HOST": {"auth": "BASIC"}}}"#, 0),
        (r#"{"auths": {"HOST": {}}, "credsStore": "own"}"#, 0),
        (r#"{"credsStore": "missing", "credHelpers": {"HOST": "own"}}"#, 0),
        (r#"{"credsStore": "missing"}"#, 1),
        (r#"{"auths": {"other.example": {"auth": "BASIC"}}}"#, 1),
        (r#"{"auths": {"HOST": "BASIC"}}"#, 3),
    ] {
        std::fs::write(site.path("config.json"), config.replace("HOST", host).replace("BASIC", BASIC)).unwrap();
        let out = site.command("c", &["lock"]).env("PATH", &path).output().unwrap();
        let said = text(&out);
        assert_eq!(out.status.code(), Some(code), "{config}: {said}");
        assert!(!said.contains(BASIC) && !said.contains("s3cret"), "{said}");
    }
}

#[test]
fn client_certificate_is_presented_to_its_host() {
    let site = Site::new();
    Signed::by_ca("extendedKeyUsage=clientAuth").write(site.dir.path());
    let ca = site.path("ca.crt").display().to_string();
    let signed = Signed::by_ca("subjectAltName=IP:127.0.0.1");
    let server =
        TlsServer::start_with(site.dir.path(), &signed, &["-Verify", "1", "-verify_return_error", "-CAfile", &ca]);
    site.edit("[sources]\n", &format!("[sources]\nca_file = \"{}\"\n", server.ca.display()));
    let remote = format!("[[manifests]]\nname = \"remote\"\nurl = \"https://{}/remote.yaml\"\n", server.address);
    let certificate =
        "[sources.client_certificates.\"other.example\"]\ncert_file = \"server.crt\"\nkey_file = \"server.key\"\n";
    site.edit("[[hosts]]", &format!("{remote}{certificate}[[hosts]]"));
    let said = site.fails(1, "c", &["lock"]);
    assert!(said.contains(&format!("[sources.client_certificates.\"{}\"]", server.address)), "{said}");
    site.edit("other.example", &server.address);
    site.ok("c", &["lock"]);
    site.ok("c2", &["build"]);
    site.edit("server.key", "ca.key");
    assert!(site.fails(3, "c", &["lock"]).contains("client certificate"));
}
