//! Downloads the signatures of upstream projects, verifies them, and adds them to the lock.

use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _};

use super::cosign::{CosignSignature, CosignWorth, cosign_signatures};
use super::files::{minisign_holds, openpgp_holds};
use super::keyless::Keyless;
use super::proof::proof_of_file;
use super::rules::{Key, Rules};
use crate::bundle::download::transfer::fetch;
use crate::bundle::lock::file::{Lock, LockedFile, LockedImage, LockedSignature};
use crate::bundle::progress::reported;
use crate::bundle::store::manifest::ArtifactKind;
use crate::bundle::store::verified_copy::{Proven, read_cached};
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::image::ImageName;
use crate::core::limits;
use crate::core::{Digest, Event, Outcome, Sink};
use crate::inventory::{Inventory, SignatureScheme};
use crate::oci::http::Web;
use crate::oci::pull::{Pulled, Registries};

const CONCURRENCY: usize = 8;
/// The artifact types of cosign signatures in a registry's list of referrers. cosign uses the last one in the list that
/// it writes itself when the registry does not support referrers.
const REFERRERS: [&str; 3] = [
    "application/vnd.dev.cosign.artifact.sig.v1+json",
    "application/vnd.dev.sigstore.bundle.v0.3+json",
    "application/vnd.oci.empty.v1+json",
];

/// Verifies the signatures of everything that `[[trust.upstream]]` matches, and adds them to the lock with their
/// digests.
///
/// Errors (`Invalid`): a signature that is missing, invalid, by another key or of another digest; an entry that matches
/// nothing.
pub async fn lock_signatures(inv: &Inventory, lock: &mut Lock, sink: Arc<dyn Sink>) -> Result<()> {
    let rules = Rules::read(inv)?;
    let files = lock.files.iter().map(|f| (f.kind, f.name.as_str()));
    rules.all_used(files.chain(lock.images.iter().map(|i| (ArtifactKind::Image, i.name.as_str()))))?;
    let registries = Registries::new(&inv.sources)?;
    let (registries, sink) = (&registries, sink.as_ref());
    let files = lock.files.iter().filter_map(|file| Some((file, rules.of(file.kind, &file.name)?)));
    let files: Vec<LockedSignature> =
        futures::stream::iter(files.map(|(file, key)| of_file(&registries.web, file, key, sink)))
            .buffer_unordered(CONCURRENCY)
            .try_collect()
            .await?;
    let images = lock.images.iter().filter_map(|image| Some((image, rules.of(ArtifactKind::Image, &image.name)?)));
    let images: Vec<Vec<LockedSignature>> =
        futures::stream::iter(images.map(|(image, keys)| of_image(registries, image, keys, sink)))
            .buffer_unordered(CONCURRENCY)
            .try_collect()
            .await?;
    lock.signatures = images.into_iter().flatten().chain(files).collect();
    lock.signatures.sort();
    Ok(())
}

fn unsigned(what: &str, why: &str) -> Error {
    Error::invalid(format!("{what} is not signed by its upstream as the inventory specifies: {why}"))
        .hint(
            "check that the key in [[trust.upstream]] is the one that upstream publishes, and signs this version with",
        )
        .hint("remove the entry only if you trust these bytes without it: they are then recorded as not signed")
}

async fn of_file(web: &Web<'_>, file: &LockedFile, key: &Key, sink: &dyn Sink) -> Result<LockedSignature> {
    let step = format!("lock/-/signature-{}-{}", file.name, file.arch.as_str());
    reported(sink, &step, format!("signature of {} {}", file.name, file.version), async {
        let shown = format!("{} {} for {}", file.name, file.version, file.arch.as_str());
        let suffixes: &[&str] = match key {
            Key::Keyless(keyless) => {
                let locked = keyless_of_file(web, file, keyless).await;
                let locked =
                    locked.map_err(|e| if e.kind() == Kind::Invalid { unsigned(&shown, &e.to_string()) } else { e });
                return Ok((locked?, Outcome::Changed));
            }
            Key::Minisign(_) => &[".minisig"],
            Key::Openpgp(_) | Key::Cosign(_) => &[".asc", ".sig"],
        };
        let mut found = None;
        for suffix in suffixes {
            let url = format!("{}{suffix}", file.url);
            if let Some(bytes) = web.file(&url).bytes(limits::UPSTREAM_SIGNATURE).await? {
                found = Some((url, bytes));
                break;
            }
        }
        let Some((url, bytes)) = found else {
            return Err(unsigned(&shown, &format!("there is no {}{}", file.url, suffixes.join(" or "))));
        };
        let progress = |done, total| sink.event(&Event::Progress { step: step.clone(), done, total });
        let path = fetch(&web.file(&file.url), &file.sha256, &progress).await?;
        let digest = file.sha256.clone();
        let read = tokio::task::spawn_blocking(move || Proven::of_cache(&path, &digest));
        let proven = read.await.context(|| format!("failed to read {}", file.url))??;
        let open = || Ok(Box::new(proven.reader()) as Box<dyn std::io::Read + '_>);
        let held = match key {
            Key::Minisign(key) => minisign_holds(key, &file.url, &open, &bytes),
            Key::Openpgp(keys) => openpgp_holds(keys, &file.url, &open, &bytes),
            Key::Cosign(_) | Key::Keyless(_) => Err(Error::invalid("cosign's keys are for images")),
        };
        let by = held.map_err(|e| if e.kind() == Kind::Invalid { unsigned(&shown, &url).source(e) } else { e })?;
        let locked = LockedSignature {
            name: file.name.clone(),
            arch: Some(file.arch),
            scheme: key.scheme(),
            key: by,
            signed: file.sha256.clone(),
            sha256: Digest::of(&bytes),
            url,
            proof: None,
        };
        Ok((locked, Outcome::Changed))
    })
    .await
}

async fn keyless_of_file(web: &Web<'_>, file: &LockedFile, keyless: &Keyless) -> Result<LockedSignature> {
    let (proof, url) = proof_of_file(web, file, keyless.signer.rekor.as_deref()).await?;
    keyless.verify(proof.as_bytes(), &file.sha256)?;

    Ok(LockedSignature {
        name: file.name.clone(),
        arch: Some(file.arch),
        scheme: SignatureScheme::Sigstore,
        key: keyless.signer.identity.clone(),
        signed: file.sha256.clone(),
        sha256: Digest::of(proof.as_bytes()),
        url,
        proof: Some(proof),
    })
}

/// Finds the signatures of an image. cosign signs what the tag refers to, which is the index, and with `--recursive`
/// also every manifest in it. The signatures of the manifests are preferred when all manifests for the bundle have one,
/// because cosign can verify those at the destination, which does not have the index.
async fn of_image(
    registries: &Registries<'_>,
    image: &LockedImage,
    keys: &Key,
    sink: &dyn Sink,
) -> Result<Vec<LockedSignature>> {
    reported(sink, &format!("lock/-/signature-{}", image.name), format!("signature of {}", image.name), async {
        let mut all = Vec::new();
        for digest in image.manifests.values() {
            all.extend(over(registries, image, keys, digest).await?.ok());
        }
        if all.len() == image.manifests.len() && !all.is_empty() {
            return Ok((all, Outcome::Changed));
        }
        match over(registries, image, keys, &image.digest).await? {
            Ok(signature) => Ok((vec![signature], Outcome::Changed)),
            Err(why) => Err(unsigned(&image.name, &why)),
        }
    })
    .await
}

/// The valid signature of this digest, or the reason why there is none.
async fn over(
    registries: &Registries<'_>,
    image: &LockedImage,
    keys: &Key,
    signed: &Digest,
) -> Result<std::result::Result<LockedSignature, String>> {
    let name = ImageName::parse(&image.name)?;
    let reading = || format!("failed to read the signatures of {}", image.name);
    let mut places: Vec<Pulled> =
        registries.manifest_if_any(&name, &signature_tag(signed)).await.context(reading)?.into_iter().collect();
    for digest in registries.referrers(&name, signed, &REFERRERS).await.context(reading)? {
        places.extend(registries.manifest_if_any(&name, &digest.to_string()).await.context(reading)?);
    }
    let (mut why, mut skipped) = (None, Vec::new());
    // The loop is limited: there is one manifest for the tag, and `referrers` returns a limited number.
    'places: for place in places {
        let signatures = match cosign_signatures(&place.bytes) {
            Ok(signatures) => signatures,
            // Another manifest may have a valid signature.
            Err(broken) => {
                why = Some(broken.to_string());
                continue;
            }
        };
        let mut found: Vec<(CosignSignature, Vec<u8>)> = Vec::new();
        for signature in signatures {
            match payload(registries, &name, &signature).await.context(reading)? {
                Ok(payload) => found.push((signature, payload)),
                // The blobs of a bundle must match their descriptors, so this manifest cannot be used. Another one may
                // have a valid signature.
                Err(wrong) => {
                    skipped.push(wrong);
                    continue 'places;
                }
            }
        }
        if found.is_empty() {
            continue;
        }
        let key = match keys.worth(&found, signed)? {
            CosignWorth::Signed(key) => key.to_string(),
            CosignWorth::Keyless(identity) => identity,
            CosignWorth::Not(reason) => {
                why = Some(reason);
                continue;
            }
        };
        let url = registries.blob_url(&name, &place.digest).replace("/blobs/", "/manifests/");
        return Ok(Ok(LockedSignature {
            name: image.name.clone(),
            arch: None,
            scheme: keys.scheme(),
            key,
            signed: signed.clone(),
            sha256: place.digest,
            url,
            proof: None,
        }));
    }
    let reasons: Vec<String> = why.into_iter().chain(skipped).collect();
    Ok(Err(if reasons.is_empty() {
        format!("there is no signature at {}, and nothing that refers to {signed}", signature_tag(signed))
    } else {
        reasons.join("; ")
    }))
}

/// The tag that cosign uses for the signatures of a digest.
pub(crate) fn signature_tag(signed: &Digest) -> String {
    format!("sha256-{}.sig", signed.hex())
}

/// Downloads the blob of a signature. Returns the reason when it does not match its descriptor.
async fn payload(
    registries: &Registries<'_>,
    image: &ImageName<'_>,
    signature: &CosignSignature,
) -> Result<std::result::Result<Vec<u8>, String>> {
    let ask = registries.blob(image, &signature.payload).at_most(signature.size);
    let path = match fetch(&ask, &signature.payload, &|_, _| {}).await {
        Err(wrong) if wrong.kind() == Kind::Invalid => return Ok(Err(wrong.to_string())),
        fetched => fetched?,
    };
    let bytes = read_cached(&path, &signature.payload).await?;
    // A blob from the cache may come from another source, so its size is compared with this manifest.
    Ok(if bytes.len() as u64 == signature.size {
        Ok(bytes)
    } else {
        Err(format!("{} has {} bytes, its manifest specifies {}", ask.url, bytes.len(), signature.size))
    })
}
