//! `provision bundle verify`, and the check of signatures for `plan` and `apply`

use std::path::Path;

use serde_json::json;

use super::trust::insist;
use super::trust::line;
use super::trust::printable;
use super::trust::refused;
use super::trust::{of_keys, scan_passes, signatures_of};
use crate::bundle::scan::is_of_scan;
use crate::bundle::{
    Bundle, BundleManifest, CheckedSignature, Outside, Policy, UpstreamChecks, Verdict, Verified, check_upstream,
    decide, delta_contents, delta_text, egress, valid_signers,
};
use crate::cli::shared::{Global, OTHER_INVENTORY, closed, load, refuse_lacking, sink};
use crate::core::error::{Error, Kind, Result};
use crate::inventory::Inventory;
use crate::report::Format;

/// The requirements for a bundle in addition to valid digests.
pub(super) struct Requirements<'a> {
    /// The bundle must contain everything that this inventory specifies, with the signatures that it requires.
    pub inventory: Option<&'a Path>,
    /// Every artifact must have been verified against upstream.
    pub strict: bool,
    /// Charts and manifests must not name addresses outside the site.
    pub egress: bool,
    /// Public keys, or paths of their files. Each of them must have signed the bundle.
    pub keys: &'a [String],
}

pub(super) async fn verify(dir: &Path, asked: &Requirements<'_>, global: &Global) -> Result<()> {
    if asked.egress && asked.inventory.is_none() {
        return Err(Error::new(Kind::Usage, "--egress needs --inventory"));
    }
    // These two checks read blobs that a delta may omit.
    let bundle = if asked.strict || asked.egress { Bundle::open(dir)? } else { Bundle::open_any(dir)? };
    let inv = asked.inventory.map(load).transpose()?;
    let policy = inv.as_ref().map_or_else(|| of_keys(asked.keys), |inv| Policy::of(&inv.trust))?;
    let seen = signatures_of(&bundle, &policy)?;
    let verdict = decide(&seen, &policy);
    if global.format == Format::Text {
        for signature in &seen {
            let comment = signature.comment.as_deref().map_or(String::new(), |c| format!(" ({})", printable(c)));
            println!("signature {}{comment}", line(signature));
        }
    }
    let mut waived = None;
    match &inv {
        Some(_) if bundle.delta().is_some() => insist(dir, &seen, &policy)?,
        Some(inv) => {
            insist(dir, &seen, &policy)?;
            waived = scan_passes(&bundle, inv)?;
            closed(&bundle, dir, inv).map_err(|error| error.hint(OTHER_INVENTORY))?;
            refuse_lacking(dir, &crate::bundle::missing_patch_images(inv, bundle.manifest()))?;
            if asked.egress {
                stays_inside(&bundle, inv)?;
            }
        }
        None if verdict == Verdict::Refused => return Err(refused(dir, &seen, &policy)),
        None => {}
    }
    if asked.strict {
        strict(dir, bundle.manifest())?;
    }
    bundle.verify(sink(global).as_ref()).await?;
    let of_whole = inv.as_ref().filter(|_| bundle.delta().is_none());
    if let Some(inv) = of_whole {
        warn_of_pulls(inv, &bundle);
    }
    let upstream = match of_whole {
        Some(inv) => check_upstream(inv, &bundle)?,
        None => UpstreamChecks::none(bundle.manifest()),
    };
    if asked.strict && !upstream.unchecked.is_empty() {
        return Err(not_checked_again(dir, &upstream.unchecked));
    }
    if global.format == Format::Json {
        let trust = (inv.is_some() || !asked.keys.is_empty()).then_some(&verdict);
        let lock_only = by_the_lock_alone(bundle.manifest());
        let mut said = json!({
            "bundle": bundle.digest(), "intact": true, "whole": bundle.delta().is_none(), "signatures": seen, "trust": trust,
            "lock_only": lock_only, "by_the_lock_alone": lock_only, "upstream_signatures": upstream,
            "delta": delta_contents(&bundle), "signed": !seen.is_empty(), "signed_by": valid_signers(&seen),
            "scan": waived.map(|waived| json!({ "waived": waived })),
        });
        // The first name of `status`.
        for signature in said["signatures"].as_array_mut().into_iter().flatten() {
            signature["standing"] = signature["status"].clone();
        }
        println!("{said}");
        return Ok(());
    }
    if let Some(delta) = delta_contents(&bundle) {
        print!("{}", delta_text(&delta));
        println!("only `provision bundle verify` of the merged bundle checks its content against an inventory");
        println!("{}: an intact delta; {}", dir.display(), trust_in_words(asked, &seen, &verdict));
        return Ok(());
    }
    if let Some(waived) = waived {
        waived.iter().for_each(|line| println!("waived: {line}"));
        println!("the scan report meets [trust.scan]");
    }
    let alone = by_the_lock_alone(bundle.manifest()).len();
    if alone > 0 {
        println!("only the lock pins {alone} artifacts: upstream has nothing to check them against");
    }
    if upstream.checked > 0 {
        println!("{} artifacts are signed by their upstream, as the inventory requires", upstream.checked);
    }
    if !upstream.unchecked.is_empty() {
        let count = upstream.unchecked.len();
        println!(
            "{count} upstream signatures were not checked again: pass an inventory with [[trust.upstream]] (-i); keyless ones need cosign"
        );
    }
    let all = asked.inventory.map_or(String::new(), |i| format!(", with everything that {} specifies", i.display()));
    println!("{}: complete{all}; {}", dir.display(), trust_in_words(asked, &seen, &verdict));
    Ok(())
}

/// Whether the bundle is signed, and who trusts its signers.
fn trust_in_words(asked: &Requirements<'_>, signatures: &[CheckedSignature], verdict: &Verdict) -> String {
    let signers = valid_signers(signatures).join(", ");
    let state = if signatures.is_empty() { "NOT SIGNED" } else { "too few valid signatures" };

    match (asked.inventory, verdict) {
        (Some(inventory), Verdict::Trusted) => format!("signed by {signers}, trusted by {}", inventory.display()),
        (None, Verdict::Trusted) => format!("signed by {signers}, trusted by --key"),
        (Some(inventory), _) => format!("{state}, which {} allows", inventory.display()),
        (None, _) if signatures.is_empty() => {
            format!("{state}; to require signatures, add -i INVENTORY or --key PUBKEY")
        }
        (None, _) => "its signatures were not checked: add -i INVENTORY or --key PUBKEY".to_owned(),
    }
}

fn warn_of_pulls(inv: &Inventory, bundle: &Bundle) {
    match crate::bundle::failing_pulls(inv, bundle) {
        Ok(found) => found.iter().for_each(|pulls| eprintln!("warning: {pulls}\nHint: {}", pulls.hints().join("; "))),
        Err(error) => eprintln!("warning: failed to check the pull policies of pods: {}", error.in_short()),
    }
}

/// The artifacts that were not verified against anything from upstream.
fn by_the_lock_alone(manifest: &BundleManifest) -> Vec<String> {
    let alone = manifest.artifacts.iter().filter(|a| a.verified == Verified::LockOnly && !is_of_scan(a));
    alone.map(|a| format!("{} {} for {}", a.name, a.version, a.arch_name())).collect()
}

fn not_checked_again(dir: &Path, unchecked: &[String]) -> Error {
    Error::invalid(format!(
        "no key is available to check these upstream signatures of the bundle {} again:\n  {}",
        dir.display(),
        unchecked.join("\n  ")
    ))
    .hint("pass an inventory with their keys in [[trust.upstream]]: -i FILE")
}

/// Errors (`Invalid`): a chart or manifest names an address outside the site.
fn stays_inside(bundle: &Bundle, inv: &Inventory) -> Result<()> {
    let outside = egress(inv, bundle)?;
    if outside.is_empty() {
        return Ok(());
    }
    let lines: String = outside
        .iter()
        .map(|Outside { of, object, field, host }| format!("\n  {host}: {of}, {object}, {field}"))
        .collect();
    Err(Error::invalid(format!("charts or manifests name addresses outside the site:{lines}"))
        .hint("disable what needs them in the chart's `values`; an address of your site counts as inside once `values` names it"))
}

fn strict(dir: &Path, manifest: &BundleManifest) -> Result<()> {
    let alone = by_the_lock_alone(manifest);
    if alone.is_empty() {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "the bundle {} contains artifacts that only the lock pins:\n  {}",
        dir.display(),
        alone.join("\n  ")
    ))
    .hint("nothing of upstream confirms their digests: use an upstream that publishes checksums, or remove --strict"))
}
