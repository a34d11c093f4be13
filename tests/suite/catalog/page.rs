//! The page of a component in the manual.

use provision::inventory::{CatalogEntry, CatalogSetting, ChartFrom, ComponentCheck, Ready, as_toml, component_line};
use serde_json::Value;

/// `others` are all components of its layer, the default one first.
pub fn component_page(entry: &CatalogEntry, others: &[&CatalogEntry]) -> String {
    let CatalogEntry { name, title, .. } = entry;
    let mut page = format!("# {name}\n\n{title}.\n\n```toml\n[platform]\n{}\n```\n\n", component_line(entry));
    page += "| | |\n|---|---|\n";
    page += &facts(entry, others).iter().map(|(name, value)| format!("| {name} | {value} |\n")).collect::<String>();
    if !entry.notes.is_empty() {
        page += "\n## What to know\n\n";
        page += &entry.notes.iter().map(|note| format!("- {note}\n")).collect::<String>();
    }
    if !entry.settings.is_empty() {
        page += "\n## Settings\n\n| Key | Meaning | Default | Example |\n|---|---|---|---|\n";
        page += &entry.settings.iter().map(|(name, setting)| setting_row(name, setting)).collect::<String>();
    }
    page += "\n## Images\n\nSee [the table of its images](../reference/images.md).\n";
    if !entry.images.is_empty() {
        page += "No rendered object shows these:\n\n";
        page += &entry.images.iter().map(|image| format!("- `{image}`\n")).collect::<String>();
    }
    page
}

fn facts(entry: &CatalogEntry, others: &[&CatalogEntry]) -> Vec<(&'static str, String)> {
    let CatalogEntry { name, layer, version, .. } = entry;
    let is_default = others.first().is_some_and(|first| first.name == *name);
    let links: Vec<String> =
        others.iter().filter(|other| other.name != *name).map(|o| format!("[{0}]({0}.md)", o.name)).collect();
    let place = match (links.is_empty(), is_default) {
        (true, _) => format!("`{layer}`"),
        (false, true) => format!("`{layer}`: the default. Others: {}", links.join(", ")),
        (false, false) => format!("`{layer}`. Others: {}", links.join(", ")),
    };
    let chart = match entry.source.form() {
        Some(ChartFrom::Repo { url, chart }) => format!("`{chart}` {version} of {}, from <{url}>", entry.released),
        Some(ChartFrom::Oci(path)) => format!("`oci://{path}` {version} of {}", entry.released),
        Some(ChartFrom::Path(_)) | None => version.clone(),
    };
    let mut rows = vec![("Layer", place), ("Chart", chart)];
    for part in &entry.parts {
        let version = part.version.as_ref().unwrap_or(version);
        let order = if part.after { "after" } else { "before" };
        rows.push(("Other chart", format!("`{}` {version}, installed {order} it as `{}`", part.chart, part.name)));
    }
    let standard = entry.pod_security.as_str();
    rows.push(("Namespace", format!("`{}`, with the Pod Security Standard `{standard}`", entry.namespace)));
    rows.push(("Kubernetes", entry.kubernetes_range()));
    rows.extend(entry.linux_from.map(|(major, minor)| ("Linux", format!("{major}.{minor} or later"))));
    rows.extend(entry.hosts.cpu.map(|level| ("Processor", format!("{} or later on amd64", level.name()))));
    if !entry.needs.is_empty() {
        let needs: Vec<String> = entry.needs.iter().map(|layer| format!("`{layer}`")).collect();
        rows.push(("Needs", format!("{} in `[platform]`, or your own charts for it", needs.join(" and "))));
    }
    rows.extend(declared(entry).into_iter().filter(|(_, words)| !words.is_empty()));
    rows.push(("Licence", format!("{}{}", entry.licence, duties(&entry.licence))));
    rows.push(("[Tier](../support.md#components)", entry.tested.words()));
    rows
}

/// What the component declares. A row is empty when it declares nothing of that kind.
fn declared(entry: &CatalogEntry) -> [(&'static str, String); 8] {
    let list = |names: &[String]| names.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ");
    let packages: Vec<String> =
        entry.hosts.packages.iter().map(|p| format!("`{}` (deb), `{}` (rpm)", p.deb, p.rpm)).collect();
    let leaves = &entry.leaves;
    let conditions: Vec<String> = entry.conditions.iter().map(|condition| condition.resource.clone()).collect();
    [
        ("Packages on workers", packages.join("; ")),
        ("Units and modules", list(&[&entry.hosts.units[..], &entry.hosts.modules].concat())),
        ("`apply` waits for", list(&Ready::resources(&entry.ready))),
        ("`verify` checks that", entry.checks.iter().map(ComponentCheck::what).collect::<Vec<_>>().join("; ")),
        ("PodDisruptionBudgets it manages", list(&entry.budgets)),
        ("Each drain waits for healthy", list(&conditions)),
        ("Rollback", if entry.never_roll_back { "none: a failed change stays in place" } else { "" }.into()),
        (
            "`reset` removes",
            list(&[&leaves.links[..], &leaves.chains, &leaves.nft_tables, &leaves.mounts, &leaves.paths].concat()),
        ),
    ]
}

/// What a licence demands beyond a notice.
fn duties(licence: &str) -> &'static str {
    if licence.contains("AGPL") {
        ". AGPL: if you change the program, offer the changed source code to its users, also over a network"
    } else if licence.contains("LGPL") {
        ". LGPL: if you distribute the program, offer its source code"
    } else if licence.contains("MPL") {
        ". MPL: if you distribute a changed file, publish its source code"
    } else {
        ""
    }
}

fn setting_row(name: &str, setting: &CatalogSetting) -> String {
    // A `|` ends a cell.
    let cell = |value: &Value| format!("`{}`", as_toml(value).replace('|', "\\|"));
    let default = match &setting.default {
        Some(value) => cell(value),
        None if setting.required => "required".into(),
        None => "none".into(),
    };
    format!("| `{name}` | {} | {default} | {} |\n", setting.help.replace('|', "\\|"), cell(&setting.example))
}
