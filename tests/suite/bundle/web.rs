//! Downloads: logins that expire, files behind a login, CAs that the user specifies, limits, and errors that name their
//! cause.

use std::process::Command;
use std::time::{Duration, Instant};

use crate::support::server::{Fault, Server};
use crate::support::site::{KUBELET_BYTES, Site, text};
use crate::support::tls::{Signed, TlsServer};

/// The base64 text of `me:s3cret words`.
const BASIC: &str = "bWU6czNjcmV0IHdvcmRz";
const KUBELET: &str = "/k8s/v1.36.2/bin/linux/amd64/kubelet";

fn edit(site: &Site, from: &str, to: &str) {
    let file = site.path("inventory.toml");
    let text = std::fs::read_to_string(&file).unwrap();
    assert!(text.contains(from), "{text}");
    std::fs::write(file, text.replace(from, to)).unwrap();
}

fn host(base: &str) -> &str {
    base.split_once("://").unwrap().1
}

fn log_in_at(site: &Site, host: &str) {
    let login = format!("[sources.auth.\"{host}\"]\nuser = \"me\"\npassword_env = \"TEST_PASSWORD\"\n[trust]\n");
    edit(site, "[trust]\n", &login);
}

#[test]
fn registry_token_that_expires_between_two_layers_is_renewed() {
    let site = Site::new();
    site.upstream.want_tokens(BASIC, 1);
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    // When the tokens of a registry never work, only one more token is requested.
    site.upstream.want_tokens(BASIC, 0);
    let before = site.upstream.log().len();
    let said = site.fails(1, "c2", &["build", "-o", "other"]);
    assert!(said.contains("401"), "{said}");
    let asked = site.upstream.log().split_off(before);
    let of_image = |l: &&String| l.contains("/v2/pause/manifests/");
    assert!(asked.iter().filter(of_image).count() <= 2, "{asked:?}");
}

#[test]
fn login_for_files_is_sent_only_to_its_own_host() {
    let site = Site::new();
    for start in ["/k8s/", "/runc/", "/containerd/"] {
        site.upstream.guard(start, BASIC);
    }
    let here = host(&site.upstream.base).to_owned();
    let said = site.fails(1, "c", &["lock"]);
    assert!(said.contains("401") && said.contains(&format!("[sources.auth.\"{here}\"]")), "{said}");
    log_in_at(&site, &here);
    // The login is not sent to the target of a redirect.
    let elsewhere = Server::start();
    elsewhere.put("/kubelet", "application/octet-stream", vec![1, 2, 3]);
    site.upstream.put(&format!("{KUBELET}.sha256"), "text/plain", provision::core::Digest::of(&[1, 2, 3]).hex());
    site.upstream.move_to(KUBELET, &format!("{}/kubelet", elsewhere.base));
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    assert_eq!(elsewhere.logins(), [("/kubelet".to_owned(), None)]);
    let out = site.bundle("c", &["inspect", "bundle"]);
    let all = text(&out) + &std::fs::read_to_string(site.path("bundle.lock.toml")).unwrap();
    assert!(!all.contains("s3cret") && !all.contains(BASIC), "a secret was written");
    // A wrong password, and a missing login for the target of the redirect.
    site.upstream.guard("/cni/v1.0.0/cni-plugins-linux-amd64-v1.0.0.tgz.sha256", "b3RoZXI6cHc=");
    let said = site.fails(1, "c2", &["lock"]);
    assert!(said.contains("the user me of [sources.auth") && !said.contains("s3cret"), "{said}");
    elsewhere.guard("/", BASIC);
    let said = site.fails(1, "c3", &["build", "-o", "third"]);
    let there = host(&elsewhere.base);
    assert!(said.contains(there) && said.contains("a login is not sent to another host"), "{said}");
}

#[test]
fn login_for_the_host_of_a_mirror_applies_to_the_mirrored_registries() {
    let site = Site::new();
    site.upstream.want_login(BASIC, Some("a.token"));
    for name in ["registry.k8s.io", "docker.io"] {
        let login = format!("[sources.auth.\"{name}\"]\nuser = \"me\"\npassword_env = \"TEST_PASSWORD\"\n");
        edit(&site, &login, "");
    }
    let said = site.fails(1, "c", &["lock"]);
    assert!(
        said.contains("[sources.auth.\"registry.k8s.io\"]") || said.contains("[sources.auth.\"docker.io\"]"),
        "{said}"
    );
    log_in_at(&site, host(&site.upstream.base));
    site.ok("c", &["lock"]);
}

#[test]
fn image_media_type_with_parameters_is_accepted() {
    let site = Site::new();
    site.ok("c", &["lock"]);
    let before = std::fs::read(site.path("bundle.lock.toml")).unwrap();
    site.upstream.rewrite_types(|t| t.replace("+json", "+JSON; charset=utf-8"));
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    assert_eq!(std::fs::read(site.path("bundle.lock.toml")).unwrap(), before);
    assert!(!std::fs::read_to_string(site.path("bundle/bundle.json")).unwrap().contains("charset"));
}

const LIMIT: &str =
    "{\"errors\":[{\"code\":\"TOOMANYREQUESTS\",\"message\":\"You have reached your pull rate limit.\\u001b[2J\"}]}";

#[test]
fn rate_limit_is_retried_after_a_bounded_wait_and_its_message_is_shown() {
    let site = Site::new();
    site.ok("c", &["lock"]);
    let manifest = "/v2/library/haproxy/manifests/3.2";
    site.upstream.fail(manifest, &[Fault::Said(429, "Retry-After: 3\r\n", LIMIT)]);
    let begun = Instant::now();
    site.ok("c2", &["lock", "--update", "images"]);
    assert!(begun.elapsed() > Duration::from_secs(3), "{:?}", begun.elapsed());
    for (wait, shown) in
        [("Retry-After: 7200\r\n", "7200 s"), ("Retry-After: Tue, 31 Dec 2199 23:59:59 GMT\r\n", "wait")]
    {
        site.upstream.fail(manifest, &[Fault::Said(429, wait, LIMIT)]);
        let begun = Instant::now();
        let said = site.fails(1, "c3", &["lock", "--update", "images"]);
        assert!(begun.elapsed() < Duration::from_secs(20), "{:?}", begun.elapsed());
        let words = ["429", "You have reached your pull rate limit.", shown, "Hint:", "rate limit"];
        assert!(words.iter().all(|w| said.contains(w)) && !said.contains('\u{1b}'), "{said}");
    }
    // Without a login, the hint is to add one, for files as for images.
    edit(&site, "[sources.auth.\"docker.io\"]\nuser = \"me\"\npassword_env = \"TEST_PASSWORD\"\n", "");
    site.upstream.fail(manifest, &[Fault::Said(429, "Retry-After: 7200\r\n", "slow down")]);
    let said = site.fails(1, "c3", &["lock", "--update", "images"]);
    assert!(said.contains("[sources.auth.\"docker.io\"]") && said.contains("slow down"), "{said}");
    site.upstream.fail(&format!("{KUBELET}.sha256"), &[Fault::Said(429, "Retry-After: 7200\r\n", "slow down")]);
    let said = site.fails(1, "c3", &["lock", "--update", "kubelet"]);
    assert!(said.contains("slow down") && said.contains("[sources.auth.\"127.0.0.1:"), "{said}");
}

/// A site that fetches one manifest from this server, with `ca` as its `ca_file`.
fn from(server: &TlsServer, ca: Option<&str>) -> Site {
    let site = Site::new();
    let ca = ca.map(|ca| format!("ca_file = \"{ca}\"\n")).unwrap_or_default();
    edit(&site, "[sources]\n", &format!("[sources]\n{ca}"));
    let file = site.path("inventory.toml");
    let before = std::fs::read_to_string(&file).unwrap();
    let remote = format!("\n[[manifests]]\nname = \"remote\"\nurl = \"https://{}/remote.yaml\"\n", server.address);
    std::fs::write(file, before + &remote).unwrap();
    site
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn certificates_in_ca_file_are_trusted_like_curl() {
    let dir = tempfile::tempdir().unwrap();
    for (what, signed, fine) in [
        ("self-signed, CA:TRUE, SAN", Signed::itself("/CN=x", "subjectAltName=IP:127.0.0.1"), true),
        ("self-signed, CA:TRUE, CN alone", Signed::itself("/CN=127.0.0.1", "basicConstraints=critical,CA:TRUE"), true),
        (
            "self-signed, CA:FALSE",
            Signed::itself("/CN=x", "subjectAltName=IP:127.0.0.1\nbasicConstraints=CA:FALSE"),
            true,
        ),
        ("another name", Signed::itself("/CN=127.0.0.1", "subjectAltName=DNS:other.example"), false),
        ("another use", Signed::itself("/CN=x", "subjectAltName=IP:127.0.0.1\nextendedKeyUsage=clientAuth"), false),
        ("expired", Signed::itself("/CN=x", "subjectAltName=IP:127.0.0.1").expired(), false),
        ("by a CA", Signed::by_ca("subjectAltName=IP:127.0.0.1"), true),
        ("by a CA, another name", Signed::by_ca("subjectAltName=IP:127.0.0.2"), false),
    ] {
        let server = TlsServer::start(dir.path(), &signed);
        let ca = server.ca.to_str().unwrap();
        assert_eq!(server.curl(ca), fine, "curl, {what}");
        let site = from(&server, Some(ca));
        if fine {
            site.ok("c", &["lock"]);
            site.ok("c", &["build"]);
        } else {
            let begun = Instant::now();
            let said = site.fails(1, "c", &["lock"]);
            assert!(begun.elapsed() < Duration::from_secs(4), "{what}: retried for {:?}", begun.elapsed());
            assert!(
                said.contains("certificate") && said.contains("Hint:") && !said.contains("proxy"),
                "{what}: {said}"
            );
        }
    }
}

#[test]
fn untrusted_issuer_is_named_with_a_hint_to_ca_file_and_not_retried() {
    let dir = tempfile::tempdir().unwrap();
    let server = TlsServer::start(dir.path(), &Signed::by_ca("subjectAltName=IP:127.0.0.1"));
    let site = from(&server, None);
    let begun = Instant::now();
    let said = site.fails(1, "c", &["lock"]);
    assert!(begun.elapsed() < Duration::from_secs(4), "retried for {:?}", begun.elapsed());
    assert!(said.contains("CN=test CA") && said.contains("ca_file") && !said.contains("proxy"), "{said}");
    // The path is relative to the inventory. A missing file and a file without certificates are errors.
    std::fs::copy(&server.ca, site.path("ca.pem")).unwrap();
    edit(&site, "[sources]\n", "[sources]\nca_file = \"ca.pem\"\n");
    site.ok("c", &["lock", "-i", "inventory.toml"]);
    std::fs::write(site.path("ca.pem"), "nothing").unwrap();
    let said = site.fails(3, "c", &["lock"]);
    assert!(said.contains("ca.pem") && said.contains("certificate"), "{said}");
    std::fs::remove_file(site.path("ca.pem")).unwrap();
    let said = site.fails(3, "c", &["lock"]);
    assert!(said.contains("there is no ca.pem beside the inventory"), "{said}");
}

/// The address of a server that answers every connection with plain HTTP, as Go's servers do.
fn without_tls() -> std::net::SocketAddr {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let _ = std::io::Read::read(&mut stream, &mut [0; 4096]);
            let _ = std::io::Write::write_all(&mut stream, b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n");
        }
    });
    address
}

/// The output of `lock` when it fails to fetch a manifest from this URL.
fn unreachable(site: &Site, name: &str, url: &str, change: impl Fn(&mut Command)) -> String {
    let (file, cache) = (format!("{name}.toml"), format!("cache-{name}"));
    let inventory = std::fs::read_to_string(site.path("inventory.toml")).unwrap();
    let remote = format!("\n[[manifests]]\nname = \"remote\"\nurl = \"{url}\"\n");
    std::fs::write(site.path(&file), inventory + &remote).unwrap();
    let mut command = site.command(&cache, &["lock", "-i", &file]);
    change(&mut command);
    let out = command.output().unwrap();
    assert_eq!(out.status.code(), Some(1), "{url}: {}", text(&out));
    text(&out)
}

#[test]
fn connection_errors_name_their_cause() {
    let site = Site::new();
    let as_it_is = |_: &mut Command| {};
    let begun = Instant::now();
    let said = unreachable(&site, "plain", &format!("https://{}/x", without_tls()), as_it_is);
    assert!(said.contains("http://") && said.contains("no encryption") && !said.contains("proxy"), "{said}");
    assert!(begun.elapsed() < Duration::from_secs(4), "retried for {:?}", begun.elapsed());
    // These run at the same time, because each one is retried for ten seconds.
    let dir = tempfile::tempdir().unwrap();
    let server = TlsServer::start(dir.path(), &Signed::by_ca("subjectAltName=IP:127.0.0.1"));
    std::thread::scope(|scope| {
        // This server does not even answer.
        scope.spawn(|| {
            let url = format!("{}/x", site.upstream.base.replace("http://", "https://"));
            let said = unreachable(&site, "mute", &url, as_it_is);
            assert!(said.contains("http://") && said.contains("no encryption") && !said.contains("proxy"), "{said}");
        });
        scope.spawn(|| {
            let url = format!("http://{}/remote.yaml", server.address);
            let said = unreachable(&site, "tls", &url, as_it_is);
            assert!(said.contains("https://"), "{said}");
        });
        // Nothing listens on this port.
        scope.spawn(|| {
            let said = unreachable(&site, "closed", "https://127.0.0.1:1/x", as_it_is);
            assert!(said.contains("127.0.0.1:1") && said.contains("refused") && !said.contains("proxy"), "{said}");
        });
        // Nothing listens on the port of the proxy. The error names the proxy, but not its password.
        scope.spawn(|| {
            let said = unreachable(&site, "behind", "https://mirror.invalid/x", |command| {
                command.env("HTTPS_PROXY", "http://me:geheim@127.0.0.1:1").env("NO_PROXY", "");
            });
            assert!(said.contains("the proxy http://127.0.0.1:1") && said.contains("HTTPS_PROXY"), "{said}");
            assert!(!said.contains("geheim"), "{said}");
        });
        // A name that cannot be resolved, without a proxy.
        scope.spawn(|| {
            let said = unreachable(&site, "unknown", "https://mirror.invalid/x", |command| {
                command.env_remove("HTTPS_PROXY").env_remove("https_proxy");
            });
            assert!(said.contains("no proxy is set") && said.contains("mirror.invalid"), "{said}");
        });
    });
}

/// Another file may replace a partial download before the download is complete. Only hashed content gets into the
/// cache.
#[test]
fn partial_download_replaced_during_a_build_does_not_reach_the_cache() {
    let site = Site::new();
    site.ok("c", &["lock"]);
    let lock = provision::bundle::Lock::load(&site.path("bundle.lock.toml")).unwrap();
    let kubelet = lock.files.iter().find(|f| f.name == "kubelet").unwrap();
    for resumed in [true, false] {
        let partial = site.path("c/partial").join(kubelet.sha256.hex());
        std::fs::create_dir_all(site.path("c/partial")).unwrap();
        if resumed {
            std::fs::write(&partial, &KUBELET_BYTES[..4_000_000]).unwrap();
        }
        site.upstream.fail(KUBELET, &[Fault::Slow]);
        let child = site.command("c", &["build"]).stderr(std::process::Stdio::piped()).spawn().unwrap();
        let asked = |l: &String| l.starts_with(&format!("GET {KUBELET} "));
        let before = site.upstream.log().iter().filter(|l| asked(l)).count();
        let until = Instant::now() + Duration::from_secs(20);
        while site.upstream.log().iter().filter(|l| asked(l)).count() <= before && Instant::now() < until {
            std::thread::sleep(Duration::from_millis(10));
        }
        std::thread::sleep(Duration::from_millis(400));
        for entry in std::fs::read_dir(site.path("c/partial")).unwrap().map(|e| e.unwrap().path()) {
            std::fs::remove_file(&entry).unwrap();
            std::fs::write(&entry, "evil").unwrap();
        }
        let out = child.wait_with_output().unwrap();
        let cached = site.path("c/blobs/sha256").join(kubelet.sha256.hex());
        assert_ne!(std::fs::read(&cached).unwrap_or_default(), b"evil", "resumed {resumed}: {}", text(&out));
        site.ok("c", &["build"]);
        site.ok("c", &["verify", "bundle"]);
        std::fs::remove_file(cached).unwrap();
    }
}

#[test]
fn failure_after_a_redirect_names_the_last_host_without_its_query() {
    let (site, middle, proxy) = (Site::new(), Server::start(), Server::start());
    let checksum = format!("{KUBELET}.sha256");
    site.upstream.move_to(&checksum, &format!("{}/next", middle.base));
    middle.move_to("/next", "https://cdn.invalid/file?token=planted");
    proxy.fail("cdn.invalid:443", &[Fault::Status(403); 9]);

    let mut lock = site.command("c", &["lock", "--debug-log", "debug.log"]);
    let out = lock.env("HTTPS_PROXY", &proxy.base).env("NO_PROXY", "127.0.0.1").output().unwrap();
    let (printed, log) = (text(&out), std::fs::read_to_string(site.path("debug.log")).unwrap());

    assert!(printed.contains("kubelet.sha256, which redirects to https://cdn.invalid"), "{printed}");
    assert!(printed.contains("add https://cdn.invalid to them") && printed.contains(&proxy.base), "{printed}");
    assert!(log.contains("https://cdn.invalid/file") && !(printed + &log).contains("planted"), "{log}");
}
