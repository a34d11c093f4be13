//! The catalogue: its pages in the manual, the walkthrough, and its real charts.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use clap::Parser as _;
use provision::bundle::Lock;
use provision::cli::args::Cli;
use provision::inventory::{CatalogEntry, ChartFrom, as_toml, catalog, component_page, parse};

use crate::support::manual::{book, same};
use crate::support::site::{Site, text};

/// The marks in docs/src/platform.md around the table of components.
const BEGIN: &str = "<!-- components: UPDATE_PAGES=1 writes this table -->\n";
const END: &str = "<!-- end -->\n";

/// The registries of the catalogue's images, besides docker.io and registry.k8s.io.
const REGISTRIES: [&str; 7] =
    ["quay.io", "ghcr.io", "registry.istio.io", "reg.kyverno.io", "cr.l5d.io", "cr.fluentbit.io", "ecr-public.aws.com"];

#[test]
fn every_component_has_a_page_that_is_up_to_date() {
    let mut layers: BTreeMap<&str, Vec<&CatalogEntry>> = BTreeMap::new();
    catalog().iter().for_each(|entry| layers.entry(&entry.layer).or_default().push(entry));
    let mut table = "| Layer | Component | Purpose | Tested |\n|---|---|---|---|\n".to_owned();
    let summary = std::fs::read_to_string(book().join("SUMMARY.md")).unwrap();
    for entry in catalog() {
        let others = &layers[entry.layer.as_str()];
        let (name, default) = (&entry.name, others[0].name == entry.name && others.len() > 1);
        let mark = if default { " (default)" } else { "" };
        let state = as_toml(&serde_json::to_value(entry.tested.state).unwrap());
        writeln!(
            table,
            "| `{}` | [{name}](platform/{name}.md){mark} | {} | {} |",
            entry.layer,
            entry.title,
            state.trim_matches('"')
        )
        .unwrap();
        same(&book().join(format!("platform/{name}.md")), &component_page(entry, others));
        assert!(summary.contains(&format!("  - [{name}](platform/{name}.md)\n")), "SUMMARY.md lacks {name}");
    }
    let path = book().join("platform.md");
    let page = std::fs::read_to_string(&path).unwrap();
    let (before, rest) = page.split_once(BEGIN).unwrap();
    let (_, after) = rest.split_once(END).unwrap();
    same(&path, &format!("{before}{BEGIN}\n{table}\n{END}{after}"));
}

/// The blocks of code of this language.
fn blocks<'a>(page: &'a str, language: &str) -> Vec<&'a str> {
    let begin = format!("```{language}\n");
    page.split(begin.as_str()).skip(1).map(|rest| rest.split_once("```").unwrap().0).collect()
}

#[test]
fn walkthrough_has_a_valid_inventory_and_only_existing_commands() {
    let page = std::fs::read_to_string(book().join("platform/walkthrough.md")).unwrap();
    let inventory = blocks(&page, "toml")[0];
    let loaded = parse(inventory).unwrap_or_else(|all| panic!("{all:#?}"));
    assert_eq!(loaded.warnings, []);
    let releases: Vec<&str> = loaded.inventory.charts.iter().map(|chart| chart.name.as_str()).collect();
    for part in ["cert-manager", "traefik", "fluent-bit", "kube-prometheus-stack", "velero", "kyverno"] {
        assert!(releases.contains(&part), "{part} is not in {releases:?}");
    }
    let mut count = 0;
    for line in blocks(&page, "console").into_iter().flat_map(str::lines) {
        let Some(command) = line.strip_prefix("$ provision ") else { continue };
        let words = command.split(" #").next().unwrap().split_whitespace();
        let parsed = Cli::try_parse_from(std::iter::once("provision").chain(words));
        assert!(parsed.is_ok(), "{command}: {}", parsed.unwrap_err());
        count += 1;
    }
    assert!(count >= 10, "only {count} commands were read");
}

/// The line of `[platform]` with the chart in the directory `charts`, and with all settings or only the required ones.
fn line(entry: &CatalogEntry, all: bool) -> String {
    let chart = match entry.source.form().unwrap() {
        ChartFrom::Repo { chart, .. } => chart,
        ChartFrom::Oci(path) => path.rsplit_once('/').unwrap().1,
        ChartFrom::Path(_) => panic!("{} has no public chart", entry.name),
    };
    let mut line = format!("{} = {{ name = \"{}\", source = {{ path = \"charts/{chart}\" }}", entry.layer, entry.name);
    for (name, setting) in entry.settings.iter().filter(|(_, setting)| all || setting.required) {
        write!(line, ", {name} = {}", as_toml(&setting.example)).unwrap();
    }
    // Its images are pinned by digest, and a placeholder has another one.
    let pinned = "{ image = { useDigest = false } }";
    if entry.name == "cilium" {
        write!(line, ", values = {{ image.useDigest = false, operator = {pinned}, envoy = {pinned} }}").unwrap();
    }
    line + " }"
}

/// Locks with placeholders for all images that provision requests, and returns the output.
fn lock(site: &Site) -> String {
    let mut known = BTreeSet::new();
    loop {
        let out = site.bundle("c", &["lock"]);
        let log = site.upstream.log();
        let paths = log.iter().filter_map(|line| line.strip_prefix("GET /v2/")?.trim_end().split_once("/manifests/"));
        let asked = paths.filter(|(_, tag)| !tag.contains(':')).map(|(name, tag)| format!("{name}:{tag}"));
        let new: Vec<String> = asked.filter(|image| known.insert(image.clone())).collect();
        if out.status.success() {
            return text(&out);
        }
        assert!(!new.is_empty(), "{}", text(&out));
        new.iter().for_each(|image| site.image(image));
    }
}

/// `helm pull --untar` writes such charts. The images are placeholders: this test shows that provision can make a
/// bundle of the charts, and that their objects name no address outside the site. PROVISION_COMPONENT selects one.
#[test]
#[ignore = "needs the charts of the catalogue in the directory PROVISION_CHARTS"]
fn charts_of_the_catalogue_build_a_bundle_without_external_addresses() {
    let charts = std::env::var_os("PROVISION_CHARTS").unwrap();
    let one = std::env::var("PROVISION_COMPONENT").ok();
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/charts/helm.sh");
    let helm = Command::new(script).arg("4").output().unwrap();
    let helm = std::fs::read(String::from_utf8(helm.stdout).unwrap().trim()).unwrap();
    let mut failed = Vec::new();
    for entry in catalog().iter().filter(|entry| one.as_ref().is_none_or(|name| *name == entry.name)) {
        let result = std::panic::catch_unwind(|| {
            let platform = format!("\n[platform]\n{}\n", line(entry, true));
            let site = Site::with_helm(&helm, "4.2.3", &platform);
            let base = &site.upstream.base;
            let more: String = REGISTRIES.iter().map(|registry| format!("\"{registry}\" = \"{base}\"\n")).collect();
            site.edit("[sources.registries]\n", &format!("[sources.registries]\n{more}"));
            std::os::unix::fs::symlink(&charts, site.path("charts")).unwrap();
            let said = lock(&site);
            let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
            println!("{}: {} charts\n{said}", entry.name, lock.charts.len());
            site.ok("c", &["build"]);
            site.ok("c", &["verify", "bundle", "-i", "inventory.toml", "--egress"]);
            site.edit(&line(entry, true), &line(entry, false));
            site.ok("c", &["verify", "bundle", "-i", "inventory.toml", "--egress"]);
        });
        if result.is_err() {
            failed.push(entry.name.as_str());
        }
    }
    assert!(failed.is_empty(), "{failed:?}");
}
