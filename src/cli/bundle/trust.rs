//! Checks and reports the signatures and the scan of a bundle.

use std::path::Path;

use chrono::Utc;

use crate::bundle::scan::{Assessment, Report, assess};
use crate::bundle::{
    Bundle, CheckedSignature, Policy, SignatureStatus, Verdict, absent, check_signatures, count, decide,
};
use crate::cli::shared::path_in;
use crate::core::error::{Error, Result};
use crate::core::escape::shell_path;
use crate::core::refusal::lines_up_to;
use crate::inventory::Inventory;

/// Refuses a bundle without the signatures or the scan that the inventory requires, before any host is contacted. Prints a warning
/// each time when the inventory allows an unsigned bundle.
pub(in crate::cli) fn trusted(bundle: &Bundle, dir: &Path, inv: &Inventory) -> Result<()> {
    let policy = Policy::of(&inv.trust)?;
    insist(dir, &signatures_of(bundle, &policy)?, &policy)?;
    scan_passes(bundle, inv).map(drop)
}

/// Refuses a bundle whose report does not meet `[trust.scan]`. Returns the findings that are waived.
pub(super) fn scan_passes(bundle: &Bundle, inv: &Inventory) -> Result<Option<Vec<String>>> {
    let Some(policy) = &inv.trust.scan else { return Ok(None) };
    let shown = bundle.place().display();
    let refused = format!("[trust.scan] refuses the bundle {shown}; nothing was changed");
    let report = report_of(bundle).map_err(|e| Error::invalid(&refused).source(e))?;
    let Assessment { problems, waived } = assess(&report, bundle.manifest(), policy, Utc::now().date_naive());
    if problems.is_empty() {
        return Ok(Some(waived));
    }
    Err(Error::invalid(format!("{refused}:\n  {}", lines_up_to(30, problems.into_iter()).join("\n  ")))
        .hint("use a bundle with fixed versions and a new scan, or accept a vulnerability in [[trust.scan.waivers]]")
        .hint(format!("`provision bundle inspect {} --scan -v` lists all findings", shell_path(bundle.place()))))
}

pub(super) fn report_of(bundle: &Bundle) -> Result<Report> {
    let shown = bundle.place().display();
    Report::of(bundle)?.ok_or_else(|| {
        Error::invalid(format!("the bundle {shown} has no scan report")).hint(format!(
            "run `provision bundle scan {} --database FILE --out PATH`, and sign the result",
            shell_path(bundle.place())
        ))
    })
}

pub(super) fn insist(dir: &Path, seen: &[CheckedSignature], policy: &Policy) -> Result<()> {
    let have = count(seen);
    match decide(seen, policy) {
        Verdict::Refused => return Err(refused(dir, seen, policy)),
        Verdict::AcceptedUnsigned => eprintln!(
            "warning: THE BUNDLE IS NOT TRUSTED: {} has {have} of {} required signatures; provision uses it because \
             the inventory sets `allow_unsigned_bundle = \"I accept unsigned bundles\"`",
            dir.display(),
            policy.threshold()
        ),
        Verdict::Trusted => {}
    }
    for signature in seen.iter().filter(|s| matches!(s.status, SignatureStatus::Wrong { .. })) {
        eprintln!("warning: the bundle {} has an invalid signature: {}", dir.display(), line(signature));
    }
    Ok(())
}

pub(super) fn signatures_of(bundle: &Bundle, policy: &Policy) -> Result<Vec<CheckedSignature>> {
    let data = bundle.manifest().to_canonical_json();
    Ok(check_signatures(data.as_bytes(), &bundle.signatures()?, policy, Utc::now().date_naive()))
}

pub(super) fn refused(dir: &Path, seen: &[CheckedSignature], policy: &Policy) -> Error {
    let mut text = format!("the bundle {} is not trusted: ", dir.display());
    if policy.trusts_nobody() && seen.is_empty() {
        text.push_str("it has no signature, and no key is trusted");
    } else if policy.trusts_nobody() {
        text.push_str("no key is trusted");
    } else {
        text.push_str(&format!("{} of {} required signatures", count(seen), policy.threshold()));
    }
    for signature in seen {
        text.push_str(&format!("\n  {}", line(signature)));
    }
    for name in absent(seen, policy) {
        text.push_str(&format!("\n  no valid signature by {name}"));
    }
    let error = Error::invalid(text);
    if seen.iter().any(|s| matches!(s.status, SignatureStatus::Wrong { .. })) {
        error.hint("copy the bundle again from its medium; if this does not help, contact its signers")
    } else if policy.trusts_nobody() {
        error
            .hint("add [[trust.signers]] to the inventory, with a `name`, and the second line of the .pub file as `key`")
            .hint("to use a bundle without signatures, for tests only, set [trust] allow_unsigned_bundle = \"I accept unsigned bundles\"")
    } else {
        error.hint("let the missing signers check and sign the bundle: `provision bundle sign BUNDLE --key FILE`")
    }
}

/// A signature as one line of text.
pub(super) fn line(seen: &CheckedSignature) -> String {
    let status = match &seen.status {
        SignatureStatus::Valid { until: None } => "valid".into(),
        SignatureStatus::Valid { until: Some(until) } => format!("valid until {until}"),
        SignatureStatus::UnknownKey => "unknown key".into(),
        SignatureStatus::Expired { until } => format!("expired on {until}"),
        SignatureStatus::Wrong { reason } => format!("wrong: {reason}"),
    };
    let signer = seen.signer.as_deref().map_or(String::new(), |name| format!(" {}", printable(name)));
    format!("{}{signer}: {status}", seen.key_id.clone().unwrap_or_else(|| printable(&seen.file)))
}

/// Replaces control characters, because anyone may have written this text.
pub(super) fn printable(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { '?' } else { c }).take(200).collect()
}

/// Warns of a bundle that is about to leave for a site which will refuse it. Without a valid inventory in the working
/// directory, only a bundle without any signature gets the warning.
pub(super) fn warn_if_refused(path: &Path) -> Result<()> {
    let bundle = Bundle::open_any(path)?;
    let inventory = path_in("PROVISION_INVENTORY").unwrap_or_else(|| "inventory.toml".into());

    let why = match inventory.is_file().then(|| crate::inventory::load(&inventory)) {
        Some(Ok(loaded)) => {
            let policy = Policy::of(&loaded.inventory.trust)?;
            let is_refused = decide(&signatures_of(&bundle, &policy)?, &policy) == Verdict::Refused;
            is_refused.then(|| format!("is not signed as {} requires", inventory.display()))
        }
        _ => bundle.signatures()?.is_empty().then(|| "is not signed".to_owned()),
    };
    if let Some(why) = why {
        eprintln!(
            "warning: the bundle {} {why}; run `provision bundle sign` first, or the site refuses it",
            path.display()
        );
    }
    Ok(())
}
