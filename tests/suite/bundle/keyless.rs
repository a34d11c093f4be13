//! Keyless signatures that others made with the public Sigstore, verified by the real cosign.

use std::process::{Command, Output};
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use provision::core::Digest;
use serde_json::{Value, json};

use crate::support::site::{Site, text};

const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/upstream/keyless");
const KUBECTL: &str = "/k8s/v1.36.2/bin/linux/amd64/kubectl";
const WORKFLOW: &str = "https://github.com/sigstore-conformance/extremely-dangerous-public-oidc-beacon/.github/workflows/\
                        extremely-dangerous-oidc-beacon.yml@refs/heads/main";

static PATH: LazyLock<String> = LazyLock::new(|| {
    let out = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tools/tool.sh"))
        .args(["cosign", "3.0.4"])
        .output()
        .unwrap();
    assert!(out.status.success(), "{}", text(&out));
    String::from_utf8(out.stdout).unwrap().replace("/cosign\n", ":/usr/bin:/bin")
});

fn data(name: &str) -> Vec<u8> {
    std::fs::read(format!("{DATA}/{name}")).unwrap()
}

fn decoded(value: &Value) -> Vec<u8> {
    STANDARD.decode(value.as_str().unwrap()).unwrap()
}

fn site_with(pattern: &str, identity: &str, issuer: &str) -> Site {
    let site = Site::new();
    let rule = format!(
        "[[trust.upstream]]\nmatch = '{pattern}'\n[trust.upstream.keyless]\nidentity = '{identity}'\nissuer = '{issuer}'\n\
         trusted_root = '{DATA}/trusted_root.json'\nrekor = '{}'\n[[hosts]]",
        site.upstream.base
    );
    site.edit("[[hosts]]", &rule);
    site
}

fn run(site: &Site, code: i32, args: &[&str]) -> String {
    let out: Output = site.command("c", args).env("PATH", &*PATH).output().unwrap();
    assert_eq!(out.status.code(), Some(code), "{args:?}: {}", text(&out));
    text(&out)
}

/// Publishes the signature as Kubernetes does, and its entry as Rekor does, with `late_s` added to the signed time.
fn publish_in_parts(site: &Site, late_s: u64) {
    let bundle: Value = serde_json::from_slice(&data("bundle.sigstore.json")).unwrap();
    let logged = &bundle["verificationMaterial"]["tlogEntries"][0];
    let body = decoded(&logged["canonicalizedBody"]);
    let signature = &serde_json::from_slice::<Value>(&body).unwrap()["spec"]["signature"];
    site.upstream.put(&format!("{KUBECTL}.sig"), "text/plain", signature["content"].as_str().unwrap());
    site.upstream.put(&format!("{KUBECTL}.cert"), "text/plain", signature["publicKey"]["content"].as_str().unwrap());

    let number = |key: &str| logged[key].as_str().unwrap().parse::<u64>().unwrap();
    let entry = json!({
        "body": logged["canonicalizedBody"], "integratedTime": number("integratedTime") + late_s,
        "logID": Digest::from_hash(&decoded(&logged["logId"]["keyId"])).hex(), "logIndex": number("logIndex"),
        "verification": logged["inclusionPromise"],
    });
    let id = Digest::of(&[&[0], &body[..]].concat());
    site.upstream.put(
        &format!("/api/v1/log/entries/{}", id.hex()),
        "application/json",
        json!({ id.hex(): entry }).to_string(),
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn proof_of_a_file_crosses_the_gap_and_no_other_signer_time_or_content_passes() {
    let site = site_with("kubectl", WORKFLOW, "https://token.actions.githubusercontent.com");
    site.upstream.put(KUBECTL, "text/plain", data("a.txt"));
    site.upstream.put(&format!("{KUBECTL}.sha256"), "text/plain", Digest::of(&data("a.txt")).hex());
    publish_in_parts(&site, 1);
    assert!(run(&site, 3, &["lock"]).contains("cosign refuses"));

    publish_in_parts(&site, 0);
    run(&site, 0, &["lock"]);
    site.ok("another-cache", &["build"]);
    let verify = ["verify", "bundle", "-i", "inventory.toml", "--strict"];
    assert!(run(&site, 0, &verify).contains("1 artifacts are signed by their upstream"));
    let without_cosign = site.command("c", &verify).env("PATH", "/none").output().unwrap();
    assert!(!without_cosign.status.success() && text(&without_cosign).contains("cosign is not in PATH"));

    site.edit("heads/main", "heads/other");
    assert!(run(&site, 3, &verify).contains("cosign refuses"));
    site.edit("heads/other", "heads/main");

    site.upstream.put(&format!("{KUBECTL}.sigstore.json"), "application/json", data("bundle.sigstore.json"));
    run(&site, 0, &["lock"]);
    site.upstream.put(&format!("{KUBECTL}.sha256"), "text/plain", Digest::of(b"other").hex());
    assert!(run(&site, 3, &["lock"]).contains("cosign refuses"));
}

/// The layers of the signed image are not public, so the test ends with the lock.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn signature_of_an_image_counts_only_for_its_digest() {
    let signature: Value = serde_json::from_slice(&data("signature.json")).unwrap();
    let site = site_with("*/busybox:*", "mitr@redhat.com", "https://github.com/login/oauth");
    let put = |path: &str, kind: &str, body: Vec<u8>| {
        site.upstream.put(
            &format!("/v2/library/busybox/{path}"),
            &format!("application/vnd.oci.image.{kind}.v1+json"),
            body,
        );
    };
    let payload = decoded(&signature["payload"]);
    let layer = json!({
        "mediaType": signature["mimeType"], "digest": Digest::of(&payload), "size": payload.len(),
        "annotations": signature["annotations"],
    });
    put(&format!("blobs/{}", Digest::of(&payload)), "config", payload);

    for (digest, code, result) in
        [(Digest::of(b"other"), 3, "is not signed"), (Digest::of(&data("manifest.json")), 0, "1 upstream signatures")]
    {
        let entry = json!({ "digest": digest, "platform": { "architecture": "amd64", "os": "linux" } });
        put("manifests/1.36", "index", json!({ "manifests": [entry] }).to_string().into());
        put(
            &format!("manifests/sha256-{}.sig", digest.hex()),
            "manifest",
            json!({ "layers": [layer] }).to_string().into(),
        );
        assert!(run(&site, code, &["lock"]).contains(result));
    }
}
