//! Derives the inventory of a lab from that of a site.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::addresses::Addresses;
use super::changes::{Change, Reasons, compare};
use super::decisions::{LAYERS, OWN_KEY, OWN_NAME};
use super::draft::{Draft, Target};
use super::site::Site;
use super::stand_ins::StandIns;
use super::{cluster, filter, hosts, platform, settings};
use crate::core::error::{Context as _, Error, Result};
use crate::core::escape::comment;
use crate::core::text;
use crate::inventory::NO_ENCRYPTION;
use crate::lab::inventory::HEADER;
use crate::lab::overlay::overlay;

/// The reason for a difference that no step has explained: a key without a decision.
pub(super) const UNKNOWN_KEY: &str = "a lab does not support it";

/// The file of `--with`.
pub(super) struct Overlay {
    pub(super) path: PathBuf,
    pub(super) text: String,
}

/// The inventory of a lab.
pub(super) struct Derived {
    pub(super) text: String,
    pub(super) changes: Vec<Change>,
}

/// Derives the inventory, and writes the files that it names to `dir`.
///
/// Errors (`Invalid`): a list of images or a component of the site cannot be read.
pub(super) fn derive(site: &Site, target: &Target<'_>, with: Option<&Overlay>, dir: &Path) -> Result<Derived> {
    let addresses = Addresses::outside(cluster::lab_network(&site.inventory.network))?;
    let mut draft = Draft { site, target, addresses, lab: Value::Null, reasons: Reasons::new() };
    adapt(&mut draft, &StandIns(dir))?;
    let mut changes = compare(&site.written, &draft.lab, &draft.reasons, UNKNOWN_KEY);

    let mut lab = with_single_components_as_tables(draft.lab);
    if let Some(Overlay { path, text }) = with {
        let merged = overlay(&to_toml(&lab)?, text, path)?;
        let merged = toml::from_str(&merged).context(|| "failed to read the lab's inventory back".into())?;
        changes.extend(compare(&lab, &merged, &Reasons::new(), &format!("{} sets it", path.display())));
        lab = merged;
    }

    let (name, origin) = (&target.options.name, comment(&site.path.display().to_string()));
    let mut text = format!("{HEADER}`{name}`. It differs from {origin} in these keys:\n");
    for change in &changes {
        let _ = writeln!(text, "#   {change}");
    }
    Ok(Derived { text: format!("{text}\n{}", to_toml(&lab)?), changes })
}

fn adapt(draft: &mut Draft<'_>, files: &StandIns<'_>) -> Result<()> {
    filter::copy_allowed_keys(draft);
    let target = draft.target;
    draft.set("cluster.name", target.options.name.as_str(), OWN_NAME);
    hosts::replace_hosts(draft);

    cluster::adapt_network(draft);
    cluster::adapt_endpoint(draft);
    cluster::adapt_etcd(draft);
    cluster::adapt_registry(draft);
    cluster::adapt_packages(draft);
    cluster::make_conditions_optional(draft);

    settings::omit_plugins_without_files(draft);
    settings::omit_patches_for_the_site(draft);
    settings::add_settings_of_every_lab(draft)?;

    platform::adapt_platform(draft, files)?;
    replace_keys(draft, files)?;
    copy_image_lists(draft, files)
}

/// The lab encrypts what the site encrypts. A local key also replaces a KMS.
fn replace_keys(draft: &mut Draft<'_>, files: &StandIns<'_>) -> Result<()> {
    let site = &draft.site.inventory;
    if site.security.encryption.is_some() || site.apiserver.extra_args.contains_key("encryption-provider-config") {
        draft.set("security.encryption", files.encryption()?, OWN_KEY);
    } else if site.protection.declines_encryption {
        draft.set("security.encryption", NO_ENCRYPTION, "the site does not encrypt");
    }
    if site.backup.is_encrypted() {
        draft.set("backup.recipients", vec![files.backup_recipient()?], &format!("{OWN_KEY}, backup.key"));
    }
    Ok(())
}

fn copy_image_lists(draft: &mut Draft<'_>, files: &StandIns<'_>) -> Result<()> {
    let site = &draft.site.inventory;
    let mut copies = Vec::new();
    for (index, list) in site.images.files.iter().enumerate() {
        let path = site.locate(list);
        let images = text::read(&path).map_err(|e| {
            let error = Error::invalid(format!("failed to read the list of images {}", path.display())).source(e);
            error.hint("copy it together with the inventory")
        })?;

        let copy = format!("images/{}.txt", index + 1);
        files.write(&copy, &images)?;
        copies.push(copy);
    }

    if !copies.is_empty() {
        draft.put("images.files", copies);
    }
    Ok(())
}

/// `--with` can amend a table, and would replace a list.
fn with_single_components_as_tables(mut lab: Value) -> Value {
    for layer in LAYERS.split_whitespace() {
        let Some(components) = lab.pointer_mut(&format!("/platform/{layer}")) else { continue };
        if let Some([single]) = components.as_array().map(Vec::as_slice) {
            *components = single.clone();
        }
    }
    lab
}

fn to_toml(lab: &Value) -> Result<String> {
    toml::to_string(lab).context(|| "failed to write the lab's inventory".into())
}
