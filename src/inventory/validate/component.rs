//! Reads and validates the file of a component of a catalogue.

use std::io::ErrorKind;
use std::path::Path as FilePath;

use serde_json::{Value, json};
use toml::de::DeTable;

use super::charts::check_chart;
use super::images;
use super::syntax::is_dns_label;
use crate::core::version::Release;
use crate::inventory::addons::conflicts::{CHART_FACTS, HOST_FACTS};
use crate::inventory::addons::objects_chart::objects_chart;
use crate::inventory::addons::placeholders::FACTS;
use crate::inventory::addons::platform_charts::COMMON_KEYS;
use crate::inventory::file::diagnostic::{Diagnostic, Severity, check_limits};
use crate::inventory::file::redact::{is_secret_key, shown};
use crate::inventory::file::tree::{Finding, Tree, at, each, under};
use crate::inventory::{CatalogEntry, Chart, Check, Platform, catalog};

/// Reads the text of the file `NAME.toml`.
///
/// # Errors
/// The problems of the text, with their places.
pub fn read_component(name: &str, text: &str) -> Result<CatalogEntry, Vec<Diagnostic>> {
    let unreadable = |e: toml::de::Error| {
        let help = "see \"Your own components\" in the manual";
        vec![Diagnostic::new(Severity::Error, text, e.span().unwrap_or(0..0), e.message().trim_end(), help)]
    };
    check_limits(text)?;
    let texts = &crate::inventory::file::include::Texts::alone(text);
    let tree = Tree { texts, root: DeTable::parse(text).map_err(unreadable)?.into_inner() };
    let entry: CatalogEntry = toml::from_str(text).map_err(unreadable)?;
    let mut found = Vec::new();
    if entry.name != name {
        let message = format!("the file {}.toml defines \"{}\"", shown(name), shown(&entry.name));
        found.push(Finding::error(at(["name"]), message, "give the file and the component the same name"));
    }
    layers(&entry, &mut found);
    charts(&entry, &mut found);
    settings(&entry, &mut found);
    conflicts(&entry, &mut found);
    super::declared::check(&entry, &mut found);
    super::drain::check(&Vec::new(), &entry.pods, &entry.conditions, &mut found);
    variants(&entry, &mut found);
    if found.is_empty() { Ok(entry) } else { Err(tree.place(found)) }
}

fn layers(entry: &CatalogEntry, found: &mut Vec<Finding>) {
    let known = Platform::default().layers().map(|(layer, _)| layer);
    let needs = entry.needs.iter().enumerate().map(|(index, layer)| (under(&at(["needs"]), index), layer));
    for (path, layer) in needs.chain([(at(["layer"]), &entry.layer)]) {
        if !known.contains(&layer.as_str()) {
            let message = format!("\"{}\" is not a layer", shown(layer));
            found.push(Finding::error(path, message, format!("use one of {}", known.join(", "))));
        }
    }
    if entry.network_policies && entry.layer != "cni" {
        found.push(Finding::error(at(["network_policies"]), "only a pod network enforces policies", "remove it"));
    }
    if !entry.moved_images.is_empty() && catalog().iter().all(|built_in| built_in.moved_images != entry.moved_images) {
        let help = "name the new place of a registry in [sources.registries] of the inventory";
        found.push(Finding::error(at(["moved_images"]), "only built-in components have this key", help));
    }
}

/// The charts of a component have the rules of `[[charts]]`.
fn charts(entry: &CatalogEntry, found: &mut Vec<Finding>) {
    let version = Some(entry.version.clone()).filter(|version| !version.is_empty());
    let main = Chart {
        version: version.clone(),
        timeout_s: entry.timeout_s,
        ignore_images: entry.ignore_images.clone(),
        ..Chart::new(&entry.name, &entry.namespace, entry.source.clone())
    };
    check_chart(&main, &Vec::new(), found);
    images::all(&at(["images"]), &entry.images, found);
    // The other charts would repeat the problems of this one.
    if !found.is_empty() {
        return;
    }
    check_chart(&objects_chart(&entry.objects_release(), &entry.namespace, Vec::new()), &Vec::new(), found);
    for (index, part) in entry.parts.iter().enumerate() {
        let path = under(&at(["parts"]), index);
        let chart = Chart {
            version: part.version.clone().or_else(|| version.clone()),
            ..Chart::new(&part.name, &entry.namespace, entry.source.beside(&part.chart))
        };
        check_chart(&chart, &path, found);
        images::all(&under(&path, "images"), &part.images, found);
    }
}

/// A variant has the rules of its component.
fn variants(entry: &CatalogEntry, found: &mut Vec<Finding>) {
    // It would repeat the problems of the component.
    if !found.is_empty() {
        return;
    }

    for (index, (setting, variant)) in entry.variants().enumerate() {
        let path = at(["settings", setting, "variant"]);
        if index > 0 || !entry.settings.get(setting).is_some_and(|setting| setting.example.is_boolean()) {
            let help = "give a variant to only one setting, which is true or false";
            found.push(Finding::error(path.clone(), format!("`{}` cannot have a variant", shown(setting)), help));
        }

        let mut own = Vec::new();
        charts(&entry.in_variant(variant), &mut own);
        super::declared::check(&entry.in_variant(variant), &mut own);
        found.extend(own.into_iter().map(|finding| Finding { path: path.clone(), ..finding }));
    }
}

fn settings(entry: &CatalogEntry, found: &mut Vec<Finding>) {
    let mut used = Vec::new();
    let variants: Value = entry.variants().map(|(setting, variant)| (setting, json!({ "variant": variant }))).collect();
    let parts: Vec<Value> = entry.parts.iter().map(|part| json!({ "values": part.values })).collect();
    let all = json!({
        "values": entry.values, "objects": entry.objects, "parts": parts, "settings": variants,
        "hosts": entry.hosts, "volumes": entry.volumes, "ready": entry.ready, "checks": entry.checks, "secrets": entry.secrets,
    });
    each(&all, &mut |path, value| {
        used.extend(placeholders(value.as_str().unwrap_or_default()).map(|name| (path.clone(), name.to_owned())));
        true
    });
    for (name, setting) in &entry.settings {
        let other_type = |value: &Value| std::mem::discriminant(value) != std::mem::discriminant(&setting.example);
        let (problem, help) = if COMMON_KEYS.contains(&name.as_str()) {
            ("is a name that every component has", "rename the setting".to_owned())
        } else if is_secret_key(name) {
            ("is the name of a secret, which no inventory may contain", "set it in a file of `values_files`".to_owned())
        } else if setting.default.as_ref().is_some_and(other_type) {
            ("has a default and an example of different types", "use the same type for both".to_owned())
        } else if setting.variant.is_none() && !used.iter().any(|(_, placeholder)| placeholder == name) {
            ("has no effect", format!("write \"@{}@\" in `values` or `objects`, or remove the setting", shown(name)))
        } else {
            continue;
        };
        let finding = Finding::error(at(["settings", name]), format!("`{}` {problem}", shown(name)), help);
        found.push(Finding { on_key: true, ..finding });
    }
    for (path, name) in used {
        if !entry.settings.contains_key(&name) && !FACTS.contains(&name.as_str()) {
            let help = format!("add [settings.{name}], or use one of {}", FACTS.join(", "));
            found.push(Finding::error(path, format!("@{name}@ is not a setting"), help));
        }
    }
}

/// A condition that can never match would hide its conflict.
fn conflicts(entry: &CatalogEntry, found: &mut Vec<Finding>) {
    for (index, conflict) in entry.conflicts.iter().enumerate() {
        let path = under(&at(["conflicts"]), index);
        if !matches!(conflict.check, None | Some(Check::Kernel | Check::Disk | Check::Interface)) {
            let help = "use \"kernel\", \"disk\" or \"interface\"";
            found.push(Finding::error(under(&path, "check"), "this check reports no conflicts", help));
        }

        let mut facts: Vec<&str> = entry.settings.keys().map(String::as_str).chain(CHART_FACTS).chain(FACTS).collect();
        facts.extend(HOST_FACTS.into_iter().filter(|_| conflict.check.is_some()));
        let conditions = || conflict.when.iter().chain(&conflict.unless);
        let names = conditions().map(|(name, _)| name.as_str()).filter(|name| !name.starts_with("values."));
        let names = names.chain(placeholders(&conflict.message)).chain(placeholders(&conflict.remedy));
        for name in names.filter(|name| !facts.contains(name)) {
            let help = format!("use one of {}; the facts of a host need a `check`", facts.join(", "));
            found.push(Finding::error(path.clone(), format!("`{}` is not a setting or a fact", shown(name)), help));
        }

        let mut versions = conditions().filter_map(|(_, expected)| expected.as_str()?.strip_prefix(">="));
        if let Some(text) = versions.find(|text| text.parse::<Release>().is_err()) {
            found.push(Finding::error(
                path,
                format!("\"{}\" is not a version", shown(text)),
                "write it like \">=1.2.0\"",
            ));
        }
    }
}

/// The names in `@NAME@`.
fn placeholders(text: &str) -> impl Iterator<Item = &str> {
    let is_name =
        |name: &str| !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b));
    let mut rest = text;
    std::iter::from_fn(move || {
        loop {
            let (_, begun) = rest.split_once('@')?;
            let (name, after) = begun.split_once('@')?;
            rest = if is_name(name) { after } else { begun };
            if is_name(name) {
                return Some(name);
            }
        }
    })
}

/// Reads the components of `platform.catalog` that the inventory names. `content` returns the text of a file relative to
/// the inventory, or `None` when files are not read.
pub(crate) fn read_own_components(
    platform: &mut Platform,
    there: &dyn Fn(&FilePath) -> bool,
    content: &dyn Fn(&FilePath) -> Option<std::io::Result<String>>,
) -> Vec<Finding> {
    let Some(dir) = platform.catalog.clone() else { return Vec::new() };
    if !there(&dir) {
        // Built-in components of the same names would replace those of the directory.
        let message = format!("there is no {} beside the inventory", shown(&dir.display().to_string()));
        return vec![Finding::error(at(["platform", "catalog"]), message, "copy it together with the inventory")];
    }
    let (mut found, mut own) = (Vec::new(), Vec::new());
    for placed in platform.components().filter(|placed| is_dns_label(placed.component.name())) {
        let name = placed.component.name();
        let path = under(&at(["platform", placed.layer]), placed.index);
        let file = dir.join(format!("{name}.toml"));
        let place = shown(&file.display().to_string());
        match content(&file).map(|text| text.map(|text| read_component(name, &text))) {
            None => {}
            Some(Err(e)) if e.kind() == ErrorKind::NotFound => {}
            Some(Err(e)) => {
                found.push(Finding::error(path, format!("failed to read {place}: {e}"), "make it readable"))
            }
            Some(Ok(Err(problems))) => found.extend(problems.into_iter().map(|d| {
                Finding::error(path.clone(), format!("{place}:{}:{}: {}", d.line, d.column, d.message), d.help)
            })),
            Some(Ok(Ok(mut entry))) => {
                entry.source.path = entry.source.path.map(|chart| dir.join(chart));
                own.push((name.to_owned(), entry));
            }
        }
    }
    platform.own.extend(own);
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHOP: &str = "name = \"shop\"\nlayer = \"other\"\ntitle = \"A shop\"\nlicence = \"MIT\"\nnamespace = \"shop\"\n\
        pod_security = \"restricted\"\nsource = { path = \"shop\" }\n[settings.host]\nhelp = \"its name\"\n\
        example = \"shop.example\"\n[values]\nurl = \"mail@@host@ @@replicas@\"\n";

    #[test]
    fn nothing_waits_for_an_object_that_a_setting_switches_off() {
        let shop = format!(
            "{SHOP}cache = '@cache@'\n[settings.cache]\nhelp = 'a'\nexample = true\n\
             [[ready]]\nresource = 'caches'\ncondition = 'Ready'\nonly_with = 'cache'\n"
        );
        let text = "cluster = { name = 't', version = '1.36.2' }\nendpoint.mode = 'first-node'\n\
                    hosts = [{ name = 'a', address = '192.0.2.1', role = 'both' }]\n";
        let mut inv = crate::inventory::parse(text).unwrap_or_else(|e| panic!("{e:?}")).inventory;

        for (setting, waits) in [("", 0), (", cache = false", 0), (", cache = true", 1)] {
            inv.platform =
                toml::from_str(&format!("other = {{ name = 'shop'{setting} }}")).unwrap_or_else(|e| panic!("{e:?}"));
            inv.platform.own.insert("shop".into(), read_component("shop", &shop).unwrap_or_else(|e| panic!("{e:?}")));
            assert_eq!(inv.declared_components()[0].ready.len(), waits, "{setting}");
        }
    }

    #[test]
    fn problems_of_a_component_are_reported_with_their_position() {
        assert!(read_component("shop", SHOP).is_ok());
        for (old, new, wanted) in [
            ("name = \"shop\"", "name = \"web\"", "1:8 the file shop.toml defines \"web\""),
            ("\"other\"", "\"others\"", "2:9 \"others\" is not a layer"),
            ("title", "titel", "3:1 unknown field `titel`"),
            ("namespace = \"shop\"", "namespace = \"a b\"", "5:13 \"a b\" is not a DNS label"),
            ("{ path = \"shop\" }", "{ oci = \"oci://r.example/shop\" }", "7:10 the version of this chart is missing"),
            ("source", "parts = [{ name = \"A\", chart = \"a\" }]\nsource", "7:19 \"A\" is not a DNS label"),
            ("source", "network_policies = true\nsource", "only a pod network enforces policies"),
            ("host", "images", "8:11 `images` is a name that every component has"),
            ("host", "password", "`password` is the name of a secret"),
            ("help", "default = 1\nhelp", "`host` has a default and an example of different types"),
            ("@host@", "@hots@", "`host` has no effect"),
            ("@replicas@", "@replica@", "12:7 @replica@ is not a setting"),
            ("[values]", "[values", "11:8"),
            ("source", "ready = [{ resource = 'a', condition = 'B', only_with = 'c' }]\nsource", "is not a setting"),
            (
                "[values]",
                "[[checks]]\nkind = 'reconciled'\nwhat = 'a'\nobjects = []\n\
                 ready = { resource = 'a', condition = 'B', only_with = 'host' }\n[values]",
                "`only_with` has no effect in a check",
            ),
            ("help", "variant.version = '2.0.0'\nhelp", "`host` cannot have a variant"),
            ("help", "variant = { version = '2.0.0', ready = [{ resource = 'a' }] }\nhelp", "\"a\" is not valid"),
        ] {
            let all = read_component("shop", &SHOP.replace(old, new)).err().unwrap_or_default();
            let said: String = all.iter().map(|d| format!("{}:{} {}\n", d.line, d.column, d.message)).collect();
            assert!(said.contains(wanted), "{new}: {said}");
        }
    }
}
