//! `provision bundle push` into a real docker-registry, over good and bad networks.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use super::faulty::{Fault, Faulty};
use super::made::{Made, flip};
use super::running::{Running, certificates, containerd, docker_registry, must, peak_mib, tool};
use super::tools::{same_as_bundle, skopeo};
use crate::support::tls::Signed;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use provision::bundle::Bundle;
use provision::cluster::state::files::template::{Mirror, hosts_toml};
use provision::core::secret::SecretText;
use provision::registry::{Fetch, Server, repositories};

const PASSWORD: &str = "s3cret words";

fn command(made: &Made, target: &str, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_provision"));
    command
        .args(["bundle", "push", target, "--allow-unsigned", "-b"])
        .arg(made.path())
        .args(args)
        .env("TEST_PASSWORD", PASSWORD);
    command
}

fn text(out: &Output) -> String {
    String::from_utf8_lossy(&out.stdout).into_owned() + &String::from_utf8_lossy(&out.stderr)
}

/// Runs a push that must succeed, and returns its output.
fn push(made: &Made, target: &str, args: &[&str]) -> String {
    let out = command(made, target, args).output().unwrap();
    assert!(out.status.success(), "{}", text(&out));
    text(&out)
}

fn fails(code: i32, made: &Made, target: &str, args: &[&str]) -> String {
    let out = command(made, target, args).output().unwrap();
    assert_eq!(out.status.code(), Some(code), "{}", text(&out));
    text(&out)
}

/// Checks that the images and files in the registry are those of the bundle.
fn check_pushed(made: &Made, target: &str, dir: &Path, args: &[&str]) {
    for (place, name, arch) in [
        ("registry.k8s.io/pause:3.10", "registry.k8s.io/pause:3.10", "amd64"),
        ("registry.k8s.io/pause:3.10", "registry.k8s.io/pause:3.10", "arm64"),
        ("quay.io/library/busybox:1.36", "quay.io/library/busybox:1.36", "amd64"),
        ("provision/kubeadm:1.36.2-amd64", "kubeadm", "amd64"),
        ("provision/kubelet:1.36.2-amd64", "kubelet", "amd64"),
    ] {
        let to = dir.join(format!("out/{arch}/{}", name.replace(['/', ':'], "-")));
        std::fs::create_dir_all(&to).unwrap();
        let mut all = vec!["--override-arch", arch];
        all.extend(args);
        skopeo(&format!("docker://{target}/{place}"), &to, &all);
        same_as_bundle(made, &to, &made.manifest(name, arch));
    }
}

fn tags(registry: &Running, repository: &str) -> Output {
    tool(
        "skopeo",
        &["skopeo", "list-tags", "--tls-verify=false", &format!("docker://{}/{repository}", registry.address)],
    )
}

const PLAIN: [&str; 1] = ["--src-tls-verify=false"];

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn push_sends_each_blob_once_and_a_second_push_sends_nothing() {
    let (made, dir) = (Made::new(), tempfile::tempdir().unwrap());
    let registry = docker_registry(dir.path(), "", "");
    let proxy = Faulty::start(&registry.address);
    let target = format!("{}/pre/fix", proxy.address);
    let said = push(&made, &target, &["--plain-http"]);
    // A layer of three images and the empty config of two files were sent only once each.
    assert!(said.contains(" 3 mounted, 0 present"), "{said}");
    let sends = |l: &String| ["POST ", "PUT ", "PATCH "].iter().any(|m| l.starts_with(m));
    // All tags come last.
    let log = proxy.log();
    let is_tag = |l: &String| l.starts_with("PUT ") && l.contains("/manifests/") && !l.contains("sha256:");
    let first_tag = log.iter().position(is_tag).unwrap();
    assert!(log[first_tag..].iter().filter(|l| sends(l)).all(is_tag));
    assert_eq!(log.iter().filter(|l| is_tag(l)).count(), 10);
    let again = push(&made, &target, &["--plain-http"]);
    assert!(again.contains("0 blobs sent (0 MB), 0 mounted") && again.contains("; 0 manifests"), "{again}");
    assert_eq!(proxy.log()[log.len()..].iter().filter(|l| sends(l)).count(), 0);
    check_pushed(&made, &format!("{}/pre/fix", registry.address), dir.path(), &PLAIN);
    // containerd finds all images there by their upstream names.
    let daemon = containerd(dir.path());
    let certs = dir.path().join("certs.d/registry.k8s.io");
    std::fs::create_dir_all(&certs).unwrap();
    let url = format!("http://{}/v2/pre/fix/registry.k8s.io", registry.address);
    let mirror = Mirror { whole_path: true, ..Mirror::plain(&url) };
    std::fs::write(certs.join("hosts.toml"), hosts_toml("registry.k8s.io", &[mirror], false).unwrap()).unwrap();
    let hosts = dir.path().join("certs.d").to_string_lossy().into_owned();
    must(
        "containerd",
        &[
            "ctr",
            "--address",
            &daemon.address,
            "images",
            "pull",
            "--snapshotter",
            "native",
            "--hosts-dir",
            &hosts,
            "registry.k8s.io/pause:3.10",
        ],
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn push_to_a_registry_with_tls_and_login_requires_valid_credentials() {
    let (made, dir) = (Made::new(), tempfile::tempdir().unwrap());
    certificates(dir.path());
    let path = |name: &str| dir.path().join(name).to_string_lossy().into_owned();
    let hash = must("apache2-utils", &["htpasswd", "-nbB", "me", PASSWORD]);
    std::fs::write(path("htpasswd"), hash).unwrap();
    let http = format!("  tls: {{ certificate: {}, key: {} }}\n", path("server.crt"), path("server.key"));
    let auth = format!("auth:\n  htpasswd: {{ realm: test, path: {} }}\n", path("htpasswd"));
    let registry = docker_registry(dir.path(), &http, &auth);
    let target = registry.address.clone();
    let ca = path("ca.crt");
    let said = fails(1, &made, &target, &["--ca", &ca]);
    assert!(said.contains("requires a login") && said.contains("--password-env"), "{said}");
    let said = fails(1, &made, &target, &[]);
    assert!(said.contains("certificate"), "{said}");
    assert!(fails(64, &made, &target, &["--ca", &ca, "--user", "me"]).contains("--password-file"));
    std::fs::write(path("wrong"), "wrong words\n").unwrap();
    let said = fails(1, &made, &target, &["--ca", &ca, "--user", "me", "--password-file", &path("wrong")]);
    assert!(said.contains("401") && !said.contains("wrong words"), "{said}");
    let said = push(&made, &target, &["--ca", &ca, "--user", "me", "--password-env", "TEST_PASSWORD", "-v"]);
    assert!(!said.contains(PASSWORD), "{said}");
    std::fs::create_dir(path("trust")).unwrap();
    std::fs::copy(&ca, path("trust/ca.crt")).unwrap();
    let credentials = format!("me:{PASSWORD}");
    check_pushed(&made, &target, dir.path(), &["--src-cert-dir", &path("trust"), "--src-creds", &credentials]);
    containerd_logs_in(dir.path(), &target, &ca);
    host_fetches_every_blob(&made, &target, &ca);
    assert!(fails(64, &made, "user:pw@x", &[]).contains("is not a registry"));
    assert!(fails(64, &made, "x/UPPER", &[]).contains("is not a registry"));
}

fn host_fetches_every_blob(made: &Made, address: &str, ca: &str) {
    let (bundle, store) = (Bundle::open(&made.path()).unwrap(), tempfile::tempdir().unwrap());
    let (all, runtime) = (repositories(bundle.manifest()), tokio::runtime::Runtime::new().unwrap());
    for (digest, repository) in &all {
        for password in ["wrong", PASSWORD] {
            let login = Some(format!("Basic {}", STANDARD.encode(format!("me:{password}"))));
            let server = Server::Registry { ca: std::fs::read_to_string(ca).ok(), login };
            let (url, size) =
                (format!("https://{address}/v2/{repository}/blobs/{digest}"), bundle.blob(digest).unwrap().size());
            let fetched =
                runtime.block_on(Fetch { url, digest: digest.clone(), size, store: store.path().into(), server }.run());
            assert_eq!(fetched.is_ok(), password == PASSWORD, "{repository} {digest}: {fetched:?}");
        }
    }
    assert!(all.len() > 4 && std::fs::read_dir(store.path()).unwrap().count() == all.len());
}

/// Pulls with the real containerd, with and without the login in a node's `hosts.toml`, from one mirror and from the
/// second of two.
fn containerd_logs_in(dir: &Path, address: &str, ca: &str) {
    let daemon = containerd(dir);
    let certs = dir.join("certs.d/registry.k8s.io");
    std::fs::create_dir_all(&certs).unwrap();
    let hosts = dir.join("certs.d").to_string_lossy().into_owned();
    let header = format!("Basic {}", STANDARD.encode(format!("me:{PASSWORD}")));
    let mirror = |auth: Option<&str>, address: &str| Mirror {
        url: format!("https://{address}/v2/registry.k8s.io"),
        ca: Some(ca.to_owned()),
        whole_path: true,
        auth: auth.map(|a| SecretText::from(a.to_owned())),
        of_nodes: false,
    };
    let wrong = format!("Basic {}", STANDARD.encode("me:wrong words"));
    for (auth, gone, works) in [
        (Some(header.as_str()), false, true),
        (Some(&header), true, true),
        (None, false, false),
        (Some(&wrong), false, false),
    ] {
        let lost = gone.then(|| mirror(auth, "127.0.0.1:1"));
        let mirrors: Vec<Mirror> = lost.into_iter().chain([mirror(auth, address)]).collect();
        std::fs::write(certs.join("hosts.toml"), hosts_toml("registry.k8s.io", &mirrors, false).unwrap()).unwrap();
        let image = "registry.k8s.io/pause:3.10";
        let pull = ["images", "pull", "--snapshotter", "native", "--hosts-dir", &hosts, image];
        let out = tool("containerd", &[&["ctr", "--address", &daemon.address][..], &pull].concat());
        assert_eq!(out.status.success(), works, "{auth:?}: {}", text(&out));
        tool("containerd", &["ctr", "--address", &daemon.address, "images", "rm", "--sync", image]);
        tool("containerd", &["ctr", "--address", &daemon.address, "content", "prune", "references"]);
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn killed_push_is_resumed_without_sending_blobs_again() {
    let (made, dir) = (Made::new(), tempfile::tempdir().unwrap());
    let registry = docker_registry(dir.path(), "", "");
    let proxy = Faulty::start(&registry.address);
    proxy.fail("PATCH", "provision/kubelet", Fault::Hang);
    let mut child =
        command(&made, &proxy.address, &["--plain-http"]).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    // Waits until the push does nothing except wait for the largest blob.
    let (mut seen, mut since) = (0, Instant::now());
    while seen == 0 || since.elapsed() < Duration::from_secs(2) {
        let now = proxy.log().len();
        if now != seen {
            (seen, since) = (now, Instant::now());
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(!tags(&registry, "registry.k8s.io/pause").status.success(), "a half push can be pulled");
    let blobs = |log: &[String]| -> BTreeSet<String> {
        let ends = log.iter().filter(|l| l.starts_with("PUT ") && l.contains("digest="));
        ends.map(|l| l.split("digest=").nth(1).unwrap()[..71].to_owned()).collect()
    };
    let log = proxy.log();
    let first = blobs(&log);
    assert!(first.len() > 10, "{first:?}");
    let said = push(&made, &proxy.address, &["--plain-http"]);
    let second = blobs(&proxy.log()[log.len()..]);
    assert_eq!(first.intersection(&second).count(), 0, "sent twice");
    assert_eq!(second.len(), 1, "{said}");
    check_pushed(&made, &registry.address, dir.path(), &PLAIN);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn push_succeeds_after_rate_limits_server_errors_and_redirects() {
    let (made, dir) = (Made::new(), tempfile::tempdir().unwrap());
    let registry = docker_registry(dir.path(), "", "");
    let (proxy, elsewhere) = (Faulty::start(&registry.address), Faulty::start(&registry.address));
    proxy.want_token("bWU6czNjcmV0IHdvcmRz");
    proxy.fail("HEAD", "registry.k8s.io/pause/blobs", Fault::Status(429));
    proxy.fail("POST", "provision/kubeadm", Fault::Status(503));
    proxy.fail("PUT", "registry.k8s.io/sig/tags/manifests", Fault::Status(500));
    proxy.fail("PUT", "docker.io/library/busybox/blobs/uploads", Fault::Moved(format!("http://{}", elsewhere.address)));
    let login = ["--plain-http", "--user", "me", "--password-env", "TEST_PASSWORD"];
    push(&made, &proxy.address, &login);
    check_pushed(&made, &registry.address, dir.path(), &PLAIN);
    let log = proxy.log();
    // The token is requested with the scopes that the push needs. For a mount these are the scopes of both
    // repositories.
    let tokens: Vec<&String> = log.iter().filter(|l| l.starts_with("GET /token")).collect();
    let scope = "scope=repository%3Aregistry.k8s.io%2Fsig%2Ftags%3Apull%2Cpush";
    assert!(tokens.iter().any(|t| t.contains(scope)), "{tokens:?}");
    assert!(tokens.iter().any(|t| t.matches("scope=").count() == 2), "{tokens:?}");
    // Credentials are sent only to the registry.
    let there = elsewhere.log();
    assert_eq!(there.len(), 1, "{there:?}");
    assert!(there[0].starts_with("PUT ") && there[0].ends_with(' '), "{there:?}");
}

/// A push lasts longer than a token is valid, which can also expire between two chunks of one blob.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn registry_token_that_expires_during_a_push_is_renewed() {
    let (made, dir) = (Made::new(), tempfile::tempdir().unwrap());
    let registry = docker_registry(dir.path(), "", "");
    let proxy = Faulty::start(&registry.address);
    proxy.want_tokens("bWU6czNjcmV0IHdvcmRz", 1);
    let login = ["--plain-http", "--user", "me", "--password-env", "TEST_PASSWORD", "--concurrency", "1"];
    push(&made, &proxy.address, &login);
    check_pushed(&made, &registry.address, dir.path(), &PLAIN);
}

/// With `openssl req -x509`, the certificate of the server is its own CA.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn push_to_a_registry_with_a_self_signed_certificate_needs_the_ca_option() {
    let (made, dir) = (Made::new(), tempfile::tempdir().unwrap());
    let path = |name: &str| dir.path().join(name).to_string_lossy().into_owned();
    Signed::itself("/CN=registry", "subjectAltName=IP:127.0.0.1").write(dir.path());
    let tls = format!("  tls: {{ certificate: {}, key: {} }}\n", path("server.crt"), path("server.key"));
    let registry = docker_registry(dir.path(), &tls, "");
    push(&made, &registry.address, &["--ca", &path("server.crt")]);
    let trust = path("trust");
    std::fs::create_dir(&trust).unwrap();
    std::fs::copy(path("server.crt"), dir.path().join("trust/ca.crt")).unwrap();
    check_pushed(&made, &registry.address, dir.path(), &["--src-cert-dir", &trust]);
    // Without the certificate, and without TLS, the error names the option that helps, and there is no retry.
    let begun = Instant::now();
    let said = fails(1, &made, &registry.address, &[]);
    assert!(said.contains("--ca FILE") && said.contains("CN=registry") && !said.contains("proxy"), "{said}");
    assert!(begun.elapsed() < Duration::from_secs(5), "retried for {:?}", begun.elapsed());
    let said = fails(1, &made, &registry.address, &["--plain-http"]);
    assert!(said.contains("remove --plain-http"), "{said}");
    let plain_dir = tempfile::tempdir().unwrap();
    let plain = docker_registry(plain_dir.path(), "", "");
    let said = fails(1, &made, &plain.address, &[]);
    assert!(said.contains("add --plain-http"), "{said}");
}

/// docker-registry continues an upload after a request that never arrived, but not after one that arrived in part. Then
/// the blob is sent again.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn interrupted_upload_of_a_large_blob_is_resumed_or_restarted() {
    for (fault, uploads, pieces) in [(Fault::Status(502), 1, 4), (Fault::Cut(5_000_000), 2, 5)] {
        let (made, dir) = (Made::new(), tempfile::tempdir().unwrap());
        let registry = docker_registry(dir.path(), "", "");
        let proxy = Faulty::start(&registry.address);
        proxy.fail("PATCH", "provision/kubelet", Fault::Pass);
        proxy.fail("PATCH", "provision/kubelet", fault.clone());
        push(&made, &proxy.address, &["--plain-http"]);
        let count = |start: &str| proxy.log().iter().filter(|l| l.starts_with(start)).count();
        let begun = count("POST /v2/provision/kubelet/blobs/uploads/ ");
        assert_eq!((begun, count("PATCH ")), (uploads, pieces), "{fault:?}");
        check_pushed(&made, &registry.address, dir.path(), &PLAIN);
    }
}

/// Clients run what a tag refers to, so a tag is replaced only with an option.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn existing_tag_is_replaced_only_with_the_overwrite_tags_option() {
    let (made, dir) = (Made::new(), tempfile::tempdir().unwrap());
    let registry = docker_registry(dir.path(), "", "");
    let proxy = Faulty::start(&registry.address);
    push(&made, &proxy.address, &["--plain-http"]);
    let image = |tag: &str| format!("docker://{}/registry.k8s.io/sig/tags:{tag}", registry.address);
    let insecure = ["--src-tls-verify=false", "--dest-tls-verify=false"];
    must("skopeo", &[&["skopeo", "copy", "--quiet"][..], &insecure, &[&image("v1"), &image("v2")]].concat());
    let before = proxy.log().len();
    let said = fails(5, &made, &proxy.address, &["--plain-http"]);
    let (v1, v2) = ["v1", "v2"].map(|t| made.manifest(&format!("registry.k8s.io/sig/tags:{t}"), "amd64")).into();
    assert!(said.contains(&format!("registry.k8s.io/sig/tags:v2 is {v1}, the bundle has {v2}")), "{said}");
    assert!(said.contains("1 tags name something else") && said.contains("--overwrite-tags"), "{said}");
    let sent = |l: &&String| ["POST ", "PUT ", "PATCH "].iter().any(|m| l.starts_with(m));
    assert_eq!(proxy.log()[before..].iter().filter(sent).count(), 0);
    let said = push(&made, &proxy.address, &["--plain-http", "--overwrite-tags"]);
    assert!(said.contains("; 1 manifests"), "{said}");
    let shown = must("skopeo", &["skopeo", "inspect", "--tls-verify=false", "--format", "{{.Digest}}", &image("v2")]);
    assert_eq!(shown.trim(), v2);
    // Another prefix has its own tags, and content that is already there does not prevent a push.
    push(&made, &format!("{}/else", proxy.address), &["--plain-http"]);
    push(&made, &proxy.address, &["--plain-http"]);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn push_uses_constant_memory_for_a_large_bundle() {
    let (made, dir) = (Made::huge(), tempfile::tempdir().unwrap());
    let registry = docker_registry(dir.path(), "", "");
    let mut child = command(&made, &registry.address, &["--plain-http"]).stdout(Stdio::null()).spawn().unwrap();
    let mut peak = 0;
    let ended = loop {
        peak = peak_mib(child.id()).unwrap_or(peak);
        if let Some(ended) = child.try_wait().unwrap() {
            break ended;
        }
        std::thread::sleep(Duration::from_millis(5));
    };
    assert!(ended.success());
    println!("peak memory with a push of 512 MiB: {peak} MiB");
    assert!((1..95).contains(&peak), "{peak} MiB");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn push_of_a_damaged_bundle_is_refused_and_creates_no_tag() {
    let (made, dir) = (Made::new(), tempfile::tempdir().unwrap());
    flip(&made.blob(&made.largest("kubelet", "amd64").0));
    let registry = docker_registry(dir.path(), "", "");
    let said = fails(3, &made, &registry.address, &["--plain-http"]);
    assert!(said.contains("DIGEST_INVALID") && said.contains("bundle verify"), "{said}");
    assert!(!tags(&registry, "registry.k8s.io/pause").status.success());
}
