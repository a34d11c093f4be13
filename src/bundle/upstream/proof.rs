//! Creates Sigstore bundles from the forms of cosign 1 and 2, in which Kubernetes publishes its signatures. Nothing here
//! is trusted: cosign verifies the result.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::bundle::lock::file::LockedFile;
use crate::core::error::{Error, Result};
use crate::core::pem::certificate_der;
use crate::core::{Digest, limits};
use crate::oci::http::Web;

const REKOR: &str = "https://rekor.sigstore.dev";

/// Downloads the proof for a file, and returns it with its URL: the published bundle, or else `.sig` and `.cert` with
/// their entry of the log.
pub(super) async fn proof_of_file(web: &Web<'_>, file: &LockedFile, rekor: Option<&str>) -> Result<(String, String)> {
    let published = format!("{}.sigstore.json", file.url);
    if !web.file(&published).is_missing().await {
        return Ok((download(web, &published).await?, published));
    }

    let url = format!("{}.sig", file.url);
    let signature = download(web, &url).await?;
    let certificate = download(web, &format!("{}.cert", file.url)).await?;
    let id = entry_id(&file.sha256, signature.trim(), &certificate);

    let entry_url = format!("{}/api/v1/log/entries/{}", rekor.unwrap_or(REKOR).trim_end_matches('/'), id.hex());
    let answer: Value = serde_json::from_str(&download(web, &entry_url).await?).unwrap_or_default();
    let entry = answer.as_object().and_then(|entries| entries.values().next());
    let proof = entry.and_then(|entry| bundle(entry, &entry["verification"]["signedEntryTimestamp"]));
    Ok((proof.ok_or_else(|| Error::invalid(format!("{entry_url} is not an entry of the log")))?, url))
}

async fn download(web: &Web<'_>, url: &str) -> Result<String> {
    web.file(url).text(limits::UPSTREAM_SIGNATURE).await?.ok_or_else(|| Error::invalid(format!("there is no {url}")))
}

/// The id of an entry is the hash of its canonical body as a leaf of RFC 6962. cosign writes the certificate in base64.
fn entry_id(signed: &Digest, signature: &str, certificate: &str) -> Digest {
    let certificate =
        if certificate.starts_with('-') { STANDARD.encode(certificate) } else { certificate.trim().to_owned() };
    let spec = json!({
        "data": { "hash": { "algorithm": "sha256", "value": signed.hex() } },
        "signature": { "content": signature, "publicKey": { "content": certificate } },
    });
    let body = json!({ "apiVersion": "0.0.1", "kind": "hashedrekord", "spec": spec });
    Digest::of(format!("\0{body}").as_bytes())
}

/// The proof in the annotation `dev.sigstore.cosign/bundle` of an image's signature.
pub(super) fn proof_of_annotation(annotation: &str) -> Option<String> {
    let receipt: Value = serde_json::from_str(annotation).ok()?;
    bundle(&receipt["Payload"], &receipt["SignedEntryTimestamp"])
}

/// Version 0.1 is the one that accepts the signed promise of the log without a proof of inclusion.
fn bundle(entry: &Value, promise: &Value) -> Option<String> {
    let body: Value = serde_json::from_str(&decoded(&entry["body"])?).ok()?;
    let signature = &body["spec"]["signature"];
    let certificate = STANDARD.encode(certificate_der(&decoded(&signature["publicKey"]["content"])?).ok()?);
    let digest = hex_as_base64(&body["spec"]["data"]["hash"]["value"])?;

    let logged = json!({
        "logIndex": entry["logIndex"],
        "logId": { "keyId": hex_as_base64(&entry["logID"])? },
        "kindVersion": { "kind": body["kind"], "version": body["apiVersion"] },
        "integratedTime": entry["integratedTime"],
        "inclusionPromise": { "signedEntryTimestamp": promise },
        "canonicalizedBody": entry["body"],
    });
    let chain = json!({ "certificates": [{ "rawBytes": certificate }] });
    let bundle = json!({
        "mediaType": "application/vnd.dev.sigstore.bundle+json;version=0.1",
        "verificationMaterial": { "x509CertificateChain": chain, "tlogEntries": [logged] },
        "messageSignature": {
            "messageDigest": { "algorithm": "SHA2_256", "digest": digest },
            "signature": signature["content"],
        },
    });
    Some(bundle.to_string())
}

fn decoded(base64: &Value) -> Option<String> {
    String::from_utf8(STANDARD.decode(base64.as_str()?).ok()?).ok()
}

fn hex_as_base64(hex: &Value) -> Option<String> {
    let pairs = hex.as_str()?.as_bytes().chunks(2);
    let bytes: Option<Vec<u8>> = pairs.map(|pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok()).collect();
    Some(STANDARD.encode(bytes?))
}
