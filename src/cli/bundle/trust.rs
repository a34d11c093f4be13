//! Checks and reports the signatures and the scan of a bundle.

use std::path::{Path, PathBuf};

use chrono::Utc;

use crate::bundle::scan::{Assessment, Report, assess};
use crate::bundle::{
    Bundle, CheckedSignature, Policy, SignatureStatus, Verdict, absent, check_signatures, count, decide,
};
use crate::cli::shared::default_inventory;
use crate::core::error::{Error, Result};
use crate::core::escape::shell_path;
use crate::core::refusal::lines_up_to;
use crate::inventory::{Inventory, PublicKey, Trust};

/// Refuses a bundle without the signatures or the scan that the inventory requires, before any host is contacted. Prints a warning
/// each time when the inventory allows an unsigned bundle.
pub(in crate::cli) fn trusted(bundle: &Bundle, dir: &Path, inv: &Inventory) -> Result<()> {
    let policy = Policy::of(&inv.trust)?;
    insist(dir, &signatures_of(bundle, &policy)?, &policy)?;
    scan_passes(bundle, inv).map(drop)
}

/// Refuses a bundle that lacks the signature of one of these keys.
pub(in crate::cli) fn signed_by(bundle: &Bundle, keys: &[String]) -> Result<()> {
    let policy = of_keys(keys)?;
    insist(bundle.place(), &signatures_of(bundle, &policy)?, &policy)
}

/// The policy that requires a signature of each key. Without a key, the only possible check is whether the files are
/// signatures at all.
pub(super) fn of_keys(keys: &[String]) -> Result<Policy> {
    let all = keys.iter().map(|k| Ok((k.clone(), read_key(k)?))).collect::<Result<Vec<_>>>()?;
    Ok(Policy::new(all, keys.len().max(1), keys.is_empty()))
}

/// Reads a public key from its text or from a file.
pub(in crate::cli) fn read_key(given: &str) -> Result<PublicKey> {
    if let Ok(key) = given.parse() {
        return Ok(key);
    }
    let path = crate::inventory::expand_home(Path::new(given));
    let text = crate::core::text::read(&path).map_err(|e| {
        Error::invalid(format!("{} is neither a public key nor a file with one", path.display()))
            .source(e)
            .hint("name the .pub file, or pass the 56 characters of its second line")
    })?;
    text.lines().nth(1).unwrap_or_default().parse().map_err(|e: Error| {
        Error::invalid(format!("{} is not a minisign public key", path.display()))
            .source(e)
            .hint("name the .pub file that `provision bundle keygen` or `minisign -G` created")
    })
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

/// The default inventory and its `[trust]`, for a warning of a command that does not need them.
fn default_trust() -> Option<(PathBuf, Trust)> {
    let inventory = default_inventory().filter(|path| path.is_file())?;
    let trust = crate::inventory::load(&inventory).ok()?.inventory.trust;
    Some((inventory, trust))
}

/// Warns of a signature that does not count for the default inventory. It may be meant for another site.
pub(super) fn warn_if_not_trusted(key: &PublicKey) {
    let Some((inventory, trust)) = default_trust().filter(|(_, trust)| !trust.signers.is_empty()) else { return };
    if !trust.signers.iter().any(|signer| signer.key.parse().is_ok_and(|own: PublicKey| own == *key)) {
        eprintln!(
            "warning: {} does not trust the key {}: it is not in [[trust.signers]]",
            inventory.display(),
            key.id()
        );
    }
}

/// Warns of a bundle that is about to leave for a site which will refuse it. Without a valid inventory in the working
/// directory, only a bundle without any signature gets the warning.
pub(super) fn warn_if_refused(path: &Path) -> Result<()> {
    let bundle = Bundle::open_any(path)?;
    let why = match default_trust() {
        Some((inventory, trust)) => {
            let policy = Policy::of(&trust)?;
            let is_refused = decide(&signatures_of(&bundle, &policy)?, &policy) == Verdict::Refused;
            is_refused.then(|| format!("is not signed as {} requires", inventory.display()))
        }
        None => bundle.signatures()?.is_empty().then(|| "is not signed".to_owned()),
    };
    if let Some(why) = why {
        eprintln!(
            "warning: the bundle {} {why}; run `provision bundle sign` first, or the site refuses it",
            path.display()
        );
    }
    Ok(())
}
