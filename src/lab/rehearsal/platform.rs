//! The components of a site's platform in its lab.

use std::io::ErrorKind;
use std::path::Path;

use serde_json::{Map, Value, json};

use super::changes::{below, item_name};
use super::decisions::{HARDWARE, KERNEL, LAYERS, OWN_KEY, OWN_NETWORK, SECRET_FILE, SERVICE};
use super::draft::Draft;
use super::stand_ins::{CATALOG, StandIns};
use crate::core::error::{Error, Result};
use crate::core::text;
use crate::inventory::{CatalogEntry, catalog, invalid, is_dns_label, read_component};

/// The components that cannot run in a lab, and why.
const OMITTED: [(&str, &str); 7] = [
    ("csi-driver-nfs", SERVICE),
    ("dex", SERVICE),
    ("flux", SERVICE),
    ("harbor", "it needs Secrets that the site creates after the installation"),
    ("keycloak", SERVICE),
    ("rook-ceph", "it would overwrite disks of this machine"),
    ("velero", SERVICE),
];

/// A component of the site.
struct Component<'a> {
    layer: &'static str,
    name: &'a str,
    /// Its keys in the site's inventory.
    written: &'a Value,
    /// `None` for an unknown component, which the validation of the lab's inventory reports.
    entry: Option<CatalogEntry>,
}

impl Component<'_> {
    fn key(&self) -> String {
        format!("platform.{}.{}", self.layer, item_name(self.written, 0))
    }
}

pub(super) fn adapt_platform(draft: &mut Draft<'_>, files: &StandIns<'_>) -> Result<()> {
    let all = read_components(draft, files)?;
    let is_vm = draft.target.options.vm;
    let has_none_left = |layer: &&str| {
        let mut own = all.iter().filter(|component| component.layer == *layer).peekable();
        own.peek().is_some() && own.all(|component| reason_to_omit(component, is_vm).is_some())
    };
    let lost_layers: Vec<&str> = LAYERS.split_whitespace().filter(has_none_left).collect();

    let mut kept = Vec::new();
    for component in &all {
        let mut needs = component.entry.iter().flat_map(|entry| &entry.needs);
        let lost = needs.find(|layer| lost_layers.contains(&layer.as_str()));
        let lacking = lost.map(|layer| format!("it needs `{layer}`, which the lab does not have"));
        match reason_to_omit(component, is_vm).map(str::to_owned).or(lacking) {
            Some(reason) => draft.explain(&component.key(), &reason),
            None => kept.push(component),
        }
    }

    for layer in LAYERS.split_whitespace() {
        let own = kept.iter().filter(|component| component.layer == layer);
        let tables = own.map(|component| lab_table(draft, component, !lost_layers.contains(&"storage"), files));
        let tables = tables.collect::<Result<Vec<Value>>>()?;
        if !tables.is_empty() {
            draft.put(&below("platform", layer), tables);
        }
    }

    let is_kept = |name: &Value| kept.iter().any(|component| *name == component.name);
    draft.retain("verify.skip_components", is_kept, "the lab does not have the component");
    Ok(())
}

/// The components of the site with their definitions. Those of its own catalogue are copied to the lab.
fn read_components<'a>(draft: &mut Draft<'a>, files: &StandIns<'_>) -> Result<Vec<Component<'a>>> {
    let site = draft.site;
    let own_catalog = site.inventory.platform.catalog.as_ref().map(|dir| site.inventory.locate(dir));
    if let Some(dir) = &own_catalog {
        if !dir.is_dir() {
            let error = Error::invalid(format!("there is no directory {} for platform.catalog", dir.display()));
            return Err(error.hint("copy it together with the inventory"));
        }
        files.empty_catalog()?;
        draft.put("platform.catalog", CATALOG);
    }

    let mut all = Vec::new();
    for layer in LAYERS.split_whitespace() {
        for written in site.written["platform"][layer].as_array().into_iter().flatten() {
            let name = written["name"].as_str().unwrap_or_default();
            let own = match &own_catalog {
                Some(dir) if is_dns_label(name) => copy_definition(dir, name, files)?,
                _ => None,
            };
            let entry = own.or_else(|| catalog().iter().find(|entry| entry.name == name).cloned());
            all.push(Component { layer, name, written, entry });
        }
    }
    Ok(all)
}

/// `None` when the catalogue in `dir` does not define the component.
fn copy_definition(dir: &Path, name: &str, files: &StandIns<'_>) -> Result<Option<CatalogEntry>> {
    let path = dir.join(format!("{name}.toml"));
    let text = match text::read(&path) {
        Ok(text) => text,
        Err(e) if e.kind() == ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(Error::invalid(format!("failed to read {}", path.display())).source(e)),
    };

    let entry = read_component(name, &text).map_err(|problems| invalid(&path, &text, &problems))?;
    files.write(&format!("{CATALOG}/{name}.toml"), &text)?;
    Ok(Some(entry))
}

fn reason_to_omit(component: &Component<'_>, is_vm: bool) -> Option<&'static str> {
    if let Some((_, reason)) = OMITTED.iter().find(|(name, _)| *name == component.name) {
        return Some(reason);
    }

    let entry = component.entry.as_ref()?;
    let mut files = entry.secrets.iter().flat_map(|secret| secret.files.values());
    if files.any(|file| setting_of(entry, file).is_none()) {
        return Some(SECRET_FILE);
    }
    (component.name == "longhorn" && !is_vm).then_some(KERNEL)
}

/// The setting that names this file of a Secret. `None` when the definition itself names it.
fn setting_of<'a>(entry: &CatalogEntry, file: &'a Path) -> Option<&'a str> {
    let name = file.to_str()?.strip_prefix('@')?.strip_suffix('@')?;
    entry.settings.contains_key(name).then_some(name)
}

/// The keys of a component in the lab's inventory.
fn lab_table(
    draft: &mut Draft<'_>,
    component: &Component<'_>,
    has_storage: bool,
    files: &StandIns<'_>,
) -> Result<Value> {
    let key = component.key();
    let mut table = Map::new();
    for (name, value) in component.written.as_object().into_iter().flatten() {
        match name.as_str() {
            "values_files" => draft.explain(&below(&key, name), SECRET_FILE),
            "interface" => draft.explain(&below(&key, name), HARDWARE),
            "storage" if !has_storage => draft.explain(&below(&key, name), "the lab has no storage"),
            "source" => _ = table.insert(name.clone(), value.clone()),
            _ => _ = table.insert(name.clone(), draft.without_addresses(&key, name, value)),
        }
    }

    for (name, value) in settings_for_network(draft, component.name) {
        draft.explain(&below(&key, name), OWN_NETWORK);
        table.insert(name.to_owned(), value);
    }

    let Some(entry) = &component.entry else { return Ok(Value::Object(table)) };
    for (key_in_secret, file) in entry.secrets.iter().flat_map(|secret| &secret.files) {
        let has_default = |name: &str| entry.settings.get(name).is_some_and(|setting| setting.default.is_some());
        if let Some(name) = setting_of(entry, file).filter(|name| table.contains_key(*name) || has_default(name)) {
            draft.explain(&below(&key, name), OWN_KEY);
            table.insert(name.to_owned(), files.secret(entry, key_in_secret)?.into());
        }
    }
    Ok(Value::Object(table))
}

/// A load balancer needs free addresses in the network of the nodes.
fn settings_for_network(draft: &Draft<'_>, component: &str) -> Vec<(&'static str, Value)> {
    let prefix = draft.target.made.prefix().unwrap_or_default();
    let range = format!("{prefix}.200-{prefix}.250");
    match component {
        "metallb" => vec![("pools", json!([range]))],
        "kube-vip" => vec![("range", json!(range)), ("interface", json!("eth0"))],
        _ => Vec::new(),
    }
}
