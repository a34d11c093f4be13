//! The catalogue: its pages in the manual, the walkthrough, and its real charts.

mod page;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use clap::Parser as _;
use provision::bundle::{Bundle, Lock, NamedBy};
use provision::cli::args::Cli;
use provision::inventory::{CatalogEntry, ChartFrom, Severity, as_toml, catalog, load, parse};

use crate::support::manual::{book, same};
use crate::support::site::{Site, text};
use crate::support::world::{fresh, plan_ids};

/// The marks in docs/src/platform.md around the table of components.
const BEGIN: &str = "<!-- components: UPDATE_PAGES=1 writes this table -->\n";
const END: &str = "<!-- end -->\n";
/// The page with the images of all components.
const IMAGES: &str = "reference/images.md";

/// The registries of the catalogue's images, besides docker.io and registry.k8s.io.
const REGISTRIES: [&str; 7] =
    ["quay.io", "ghcr.io", "registry.istio.io", "reg.kyverno.io", "cr.l5d.io", "cr.fluentbit.io", "ecr-public.aws.com"];

#[test]
fn every_component_has_a_page_that_is_up_to_date() {
    let mut layers: BTreeMap<&str, Vec<&CatalogEntry>> = BTreeMap::new();
    catalog().iter().for_each(|entry| layers.entry(&entry.layer).or_default().push(entry));
    let mut table = "| Layer | Component | Purpose | Tier |\n|---|---|---|---|\n".to_owned();
    let summary = std::fs::read_to_string(book().join("SUMMARY.md")).unwrap();
    for entry in catalog() {
        let others = &layers[entry.layer.as_str()];
        let (name, default) = (&entry.name, others[0].name == entry.name && others.len() > 1);
        let mark = if default { " (default)" } else { "" };
        writeln!(
            table,
            "| `{}` | [{name}](platform/{name}.md){mark} | {} | {} |",
            entry.layer,
            entry.title,
            entry.tested.state.tier()
        )
        .unwrap();
        same(&book().join(format!("platform/{name}.md")), &page::component_page(entry, others));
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
    let printed = blocks(&page, "toml")[0];
    let errors = parse(printed).err().unwrap().into_iter().filter(|problem| problem.severity == Severity::Error);
    assert_eq!(errors.count(), 1, "the reader must create the key that signs");
    let inventory = printed.replace("RWQ...", "RWQW+o4pUlwAC+4VmavCcAf/wMvRpbmOYbB1KQBIGs6o1vTHsRLZ+bgR");
    let loaded = parse(&inventory).unwrap_or_else(|all| panic!("{all:#?}"));
    let warnings: Vec<&str> = loaded.warnings.iter().map(|warning| warning.message.as_str()).collect();
    assert_eq!(warnings, ["upstream supports kyverno 3.8.2 up to Kubernetes 1.35, not 1.36"], "the page names it");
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
    if let Some(need) = entry.settings.values().find_map(|setting| setting.needs_api.as_ref()) {
        write!(line, ", api_versions = [\"{}\"]", need.api).unwrap();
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
    // Each lock stops at the first missing images, so the images of the last run save most attempts.
    let page = std::fs::read_to_string(book().join(IMAGES)).unwrap();
    let listed = page.lines().filter_map(|row| Some(row.strip_prefix("| `")?.split_once('`')?.0.split_once('/')?.1));
    let mut known: BTreeSet<String> = listed.filter(|image| image.contains(':')).map(str::to_owned).collect();
    known.iter().for_each(|image| site.image(image));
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

/// A site with the real helm and the charts of the directory PROVISION_CHARTS, as `helm pull --untar` writes them.
fn site_with_charts(more: &str) -> Site {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/tools/helm.sh");
    let helm = Command::new(script).arg("4").output().unwrap();
    let helm = std::fs::read(String::from_utf8(helm.stdout).unwrap().trim()).unwrap();
    let site = Site::with_helm(&helm, "4.2.3", more);
    let base = &site.upstream.base;
    let more: String = REGISTRIES.iter().map(|registry| format!("\"{registry}\" = \"{base}\"\n")).collect();
    site.edit("[sources.registries]\n", &format!("[sources.registries]\n{more}"));
    std::os::unix::fs::symlink(std::env::var_os("PROVISION_CHARTS").unwrap(), site.path("charts")).unwrap();
    site
}

/// The heading of a component on the page of images.
fn heading(entry: &CatalogEntry) -> String {
    format!("\n## {} {}\n", entry.name, entry.version)
}

/// The table with the images of a component, and why the bundle has each of them.
fn images(entry: &CatalogEntry, lock: &Lock) -> String {
    let mut rows = BTreeMap::new();
    for named in lock.charts.iter().flat_map(|chart| &chart.named) {
        let why = match named.by {
            NamedBy::Container => "a container".to_owned(),
            NamedBy::Inventory | NamedBy::Table => "the component starts it".to_owned(),
            NamedBy::Possible => format!("named in {}", named.object),
            NamedBy::Dismissed => format!("**not in the bundle**: {}", named.reason.as_deref().unwrap_or("dismissed")),
        };
        rows.entry(&named.image).or_insert_with(BTreeSet::new).insert((named.by, why));
    }
    let rows = rows.iter().map(|(image, why)| format!("| `{image}` | {} |\n", why.first().unwrap().1));
    format!("{}\n| Image | Why |\n|---|---|\n{}", heading(entry), rows.collect::<String>())
}

#[test]
fn page_of_images_has_the_current_version_of_every_component() {
    let page = std::fs::read_to_string(book().join(IMAGES)).unwrap();
    let missing: Vec<String> = catalog().iter().map(heading).filter(|heading| !page.contains(heading)).collect();
    assert!(missing.is_empty(), "run the tests with PROVISION_CHARTS and UPDATE_PAGES=1 for {missing:?}");
}

/// The images are placeholders: this test shows that provision can make a bundle of the charts, and that their objects
/// name no address outside the site. PROVISION_COMPONENT selects components, separated by commas.
#[test]
#[ignore = "needs the charts of the catalogue in the directory PROVISION_CHARTS"]
fn charts_of_the_catalogue_build_a_bundle_without_external_addresses() {
    let chosen = std::env::var("PROVISION_COMPONENT").ok();
    let old = std::fs::read_to_string(book().join(IMAGES)).unwrap();
    let (mut page, mut failed) = (old.split("\n## ").next().unwrap().to_owned(), Vec::new());
    for entry in catalog() {
        let bundled = || {
            let site = site_with_charts(&format!("\n[platform]\n{}\n", line(entry, true)));
            let said = lock(&site);
            let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
            println!("{}: {} charts\n{said}", entry.name, lock.charts.len());
            site.ok("c", &["build"]);
            site.ok("c", &["verify", "bundle", "-i", "inventory.toml", "--egress"]);
            site.edit(&line(entry, true), &line(entry, false));
            site.ok("c", &["verify", "bundle", "-i", "inventory.toml", "--egress"]);
            images(entry, &lock)
        };
        let is_chosen = chosen.as_ref().is_none_or(|names| names.split(',').any(|name| name == entry.name));
        let table = is_chosen.then(|| std::panic::catch_unwind(bundled).map_err(|_| failed.push(&entry.name)).ok());
        let before = || Some(heading(entry) + old.split_once(&heading(entry))?.1.split("\n## ").next()?);
        page += &table.flatten().or_else(before).unwrap_or_default();
    }
    same(&book().join(IMAGES), &page);
    assert!(failed.is_empty(), "{failed:?}");
}

/// The inventory of `init --profile production` with the defaults of all other layers, and with the sources of the site.
fn production(site: &Site) -> toml::Table {
    let read = |name: &str| std::fs::read_to_string(site.path(name)).unwrap().parse::<toml::Table>().unwrap();
    let mut init = Command::new(env!("CARGO_BIN_EXE_provision"));
    let out = init.current_dir(site.path("")).args(["init", "--profile", "production", "new"]).output().unwrap();
    assert!(out.status.success(), "{}", text(&out));
    std::fs::rename(site.path("new/encryption.yaml"), site.path("encryption.yaml")).unwrap();
    let mut all = read("new/inventory.toml");
    all.extend(read("inventory.toml").into_iter().filter(|(key, _)| key != "hosts"));
    let platform = all["platform"].as_table_mut().unwrap();
    // The default registry is the built-in one, and two layers have a second default.
    let is_first = |entry: &CatalogEntry| catalog().iter().find(|first| first.layer == entry.layer) == Some(entry);
    let is_default =
        |e: &&CatalogEntry| (is_first(e) && e.layer != "registry") || ["descheduler", "loki"].contains(&&*e.name);
    for entry in catalog().iter().filter(is_default) {
        let mut component = line(entry, false).parse::<toml::Table>().unwrap().remove(&entry.layer).unwrap();
        let mut others = match platform.remove(&entry.layer) {
            Some(toml::Value::Array(others)) => others,
            Some(toml::Value::Table(settings)) => {
                component.as_table_mut().unwrap().extend(settings);
                Vec::new()
            }
            name => {
                assert!(name.is_none_or(|name| name.as_str() == Some(&entry.name)), "{}", entry.layer);
                Vec::new()
            }
        };
        others.push(component);
        platform.insert(entry.layer.clone(), others.into());
    }
    platform.insert("isolated_namespaces".into(), vec!["shop"].into());
    all
}

/// All defaults together: each chart is rendered with the APIs of those before it. The hosts are simulated.
#[tokio::test(start_paused = true)]
#[ignore = "needs the charts of the catalogue in the directory PROVISION_CHARTS"]
async fn production_platform_is_locked_built_closed_and_planned_as_a_whole() {
    let site = site_with_charts("");
    std::fs::write(site.path("inventory.toml"), production(&site).to_string()).unwrap();
    println!("{}", lock(&site));
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml", "--egress"]);
    let loaded = load(&site.path("inventory.toml")).unwrap();
    assert_eq!(loaded.warnings, []);
    let (inv, bundle) = (loaded.inventory, Bundle::open(&site.path("bundle")).unwrap());
    let ids = plan_ids(&fresh(&inv, bundle.manifest()), &inv, bundle.manifest()).await.unwrap();
    let releases: Vec<&str> = ids.iter().filter_map(|id| id.strip_prefix("addons/cp-1/release-")).collect();
    println!("{} steps, {} components, the releases {releases:?}", ids.len(), inv.platform.entries().count());
    assert_eq!((releases.len(), releases[0]), (inv.charts.len(), "kube-system.cilium"));
}

#[test]
fn package_that_the_production_profile_needs_is_named_before_a_bundle_is_built() {
    let site = Site::new();
    let run = |args: &[&str]| {
        text(&Command::new(env!("CARGO_BIN_EXE_provision")).current_dir(site.path("")).args(args).output().unwrap())
    };
    let note = "longhorn needs the package open-iscsi (iscsi-initiator-utils with dnf) on each worker";
    let plain = run(&["init", "plain"]);
    let others =
        plain.replace("Note: this inventory schedules no backups", "").replace("Note: the pod network bridge", "");
    let others = others.replace("Note: these choices cannot be changed", "");
    assert!(!others.contains("Note:"), "{plain}");
    assert!(run(&["init", "--profile", "production", "new"]).contains(note));
    let written = std::fs::read_to_string(site.path("new/inventory.toml")).unwrap();
    let (before, repository) = written.split_at(written.find("# [[packages.repository]]").unwrap());
    let listed = format!("{before}{}", repository.replace("# ", ""));
    let for_other_pool = format!("{listed}pools = ['other']\n[pools.other]\n");
    let other_release =
        repository.replace("# ", "").replace("open-iscsi", "chrony").replace("name = \"", "name = \"next-");
    let for_one_release = format!("{listed}os = 'debian-12'\n{other_release}os = 'debian-13'\n");
    for (inventory, is_named) in [(&written, true), (&listed, false), (&for_other_pool, true), (&for_one_release, true)]
    {
        std::fs::write(site.path("new/inventory.toml"), inventory).unwrap();
        let said = run(&["validate", "-i", "new/inventory.toml"]);
        assert!(said.contains("is valid") && said.contains(note) == is_named, "{said}");
    }
    site.edit("[[hosts]]", "[platform]\nstorage = { name = 'longhorn', source.path = 'absent' }\n[[hosts]]");
    let said = text(&site.bundle("c", &["lock"]));
    assert!(said.contains(note), "{said}");
}

#[test]
fn own_catalogue_is_checked_listed_and_replaces_built_in_components() {
    let site = Site::new();
    let run = |args: &[&str]| {
        let out = Command::new(env!("CARGO_BIN_EXE_provision")).current_dir(site.path("")).args(args).output().unwrap();
        (out.status.code().unwrap(), text(&out))
    };
    site.edit("[[hosts]]", "[platform]\ncatalog = \"own\"\ningress = \"traefik\"\n[[hosts]]");
    assert!(run(&["validate"]).1.contains("there is no own beside the inventory"));

    std::fs::create_dir(site.path("own")).unwrap();
    assert_eq!(run(&["catalog", "check", "own"]).0, 3);
    let own = include_str!("../../bundles/catalog/traefik.toml").replace("41.3.0", "99.0.0");
    std::fs::write(site.path("own/traefik.toml"), &own).unwrap();
    assert_eq!(run(&["catalog", "check", "own"]), (0, "traefik: valid; it replaces the built-in component\n".into()));
    let listed = run(&["catalog", "list", "--dir", "own"]).1;
    assert!(listed.contains("99.0.0") && !listed.contains("41.3.0"), "{listed}");
    let charts = load(&site.path("inventory.toml")).unwrap().inventory.charts;
    assert_eq!(charts[0].version.as_deref(), Some("99.0.0"));

    std::fs::write(site.path("own/traefik.toml"), own.replace("@replicas@", "@replica@")).unwrap();
    for args in [&["validate"][..], &["catalog", "check", "own"]] {
        let (code, said) = run(args);
        let line = own.lines().position(|line| line.contains("@replicas@")).unwrap() + 1;
        assert!(code == 3 && said.contains(&format!("own/traefik.toml:{line}:23")), "{said}");
    }
}

#[test]
fn placeholder_in_the_text_of_a_setting_is_kept_as_it_is() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(dir.path().join("own/shop")).unwrap();
    let component = "name = 'shop'\nlayer = 'other'\ntitle = 'A shop'\nlicence = 'MIT'\nnamespace = 'shop'\n\
        pod_security = 'restricted'\nsource = { path = 'shop' }\nsettings.a = { help = 'a text', example = 'x' }\n\
        values = { text = '<@a@> of @cluster@', list = ['@a@!'], joined = '@cluster@pods-v6@cluster@' }\n";
    std::fs::write(dir.path().join("own/shop.toml"), component).unwrap();
    for text in ["me@cluster@example", "me@pods-v6@example"] {
        let inventory = format!(
            "cluster = {{ name = 't', version = '1.36.3' }}\nendpoint.mode = 'haproxy'\n\
             hosts = [{{ name = 'a', address = '192.0.2.1', role = 'both' }}]\n\
             platform = {{ catalog = 'own', other = {{ name = 'shop', a = '{text}' }} }}\n"
        );
        std::fs::write(dir.path().join("i.toml"), inventory).unwrap();
        let loaded =
            provision::inventory::load(&dir.path().join("i.toml")).unwrap_or_else(|e| panic!("{}", e.report()));
        let values: serde_json::Value = serde_json::from_str(&loaded.inventory.charts[0].values_texts()[0]).unwrap();
        let (text, list) = (format!("<{text}> of t"), [format!("{text}!")]);
        assert_eq!(values, serde_json::json!({ "text": text, "list": list, "joined": "tpods-v6t" }));
    }
}
