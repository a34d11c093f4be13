//! How charts are rendered: the API versions that they detect, and the schema of their values. These tests use the real
//! helm (tests/tools/helm.sh).

use std::path::Path;
use std::process::Command;

use provision::bundle::Lock;

use crate::support::site::{Site, platform_inventory, text};

/// The real helm of this major version.
fn helm(major: &str) -> Vec<u8> {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/tools/helm.sh");
    let out = Command::new(script).arg(major).output().unwrap();
    assert!(out.status.success(), "{}", text(&out));
    std::fs::read(String::from_utf8(out.stdout).unwrap().trim()).unwrap()
}

/// Writes a chart into the directory of the inventory.
fn chart(site: &Site, name: &str, files: &[(&str, &str)]) {
    let meta = format!("apiVersion: v2\nname: {name}\nversion: 1.2.3\n");
    for (file, body) in files.iter().chain(&[("Chart.yaml", meta.as_str())]) {
        let path = site.path(&format!("charts/{name}/{file}"));
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, body).unwrap();
    }
}

fn release(name: &str) -> String {
    format!("\n[[charts]]\nname = \"{name}\"\nsource = {{ path = \"charts/{name}\" }}\n")
}

fn crd(kind: &str) -> String {
    let lower = kind.to_lowercase();
    format!(
        "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nmetadata: {{name: {lower}s.x.example}}\n\
         spec: {{group: x.example, names: {{kind: {kind}, plural: {lower}s}}, scope: Namespaced, versions: [{{name: v1, served: true}}]}}\n"
    )
}

/// A template that fails without an API version, like the ServiceMonitor in Traefik's chart.
fn needy(api: &str) -> String {
    format!(
        "{{{{- if not (.Capabilities.APIVersions.Has \"{api}\") }}}}{{{{ fail \"no {api} here\" }}}}{{{{ end }}}}\n\
         kind: Pod\nmetadata: {{name: p}}\nspec: {{containers: [{{image: 'busybox:1.36'}}], hostname: {{{{ .Values.host }}}}}}\n"
    )
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn chart_can_use_api_versions_of_earlier_charts_and_manifests() {
    let all =
        format!("{}{}{}", release("first"), release("second"), "\n[[manifests]]\nname = \"m\"\npath = \"m.yaml\"\n");
    let site = Site::with_helm(&helm("4"), "4.2.3", &all);
    std::fs::write(site.path("m.yaml"), crd("Gadget")).unwrap();
    chart(
        &site,
        "first",
        &[
            ("crds/x.yaml", &crd("Widget")),
            ("templates/a.yaml", &needy("x.example/v1/Gadget")),
            ("values.yaml", "host: a\n"),
        ],
    );
    chart(&site, "second", &[("templates/a.yaml", &needy("x.example/v1/Widget")), ("values.yaml", "host: a\n")]);
    site.ok("c", &["lock"]);
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    assert_eq!(lock.charts[0].apis, ["x.example/v1", "x.example/v1/Widget"]);
    assert_eq!(lock.manifests[0].apis, ["x.example/v1", "x.example/v1/Gadget"]);
    // When only one chart is locked, the lock provides the API versions of the others.
    site.ok("c", &["lock", "--update", "second"]);
    assert_eq!(Lock::load(&site.path("bundle.lock.toml")).unwrap(), lock);
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    // The values have changed: the helm in the bundle renders the chart with the same API versions.
    site.edit("name = \"second\"\n", "name = \"second\"\nvalues = { host = \"b\" }\n");
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    // A chart detects only API versions of the objects that are installed before it.
    site.edit("name = \"m\"\npath = \"m.yaml\"", "name = \"n\"\npath = \"n.yaml\"");
    std::fs::write(site.path("n.yaml"), "apiVersion: v1\nmetadata: {name: a}\nkind: ConfigMap\n").unwrap();
    let said = site.fails(3, "c", &["lock"]);
    assert!(said.contains("no x.example/v1/Gadget here") && said.contains("api_versions = ["), "{said}");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn chart_is_locked_again_when_an_earlier_updated_chart_has_other_api_versions() {
    let site = Site::with_helm(&helm("4"), "4.2.3", &format!("{}{}", release("first"), release("second")));
    let pod = "kind: Pod\nmetadata: {name: p}\nspec: {containers: [{image: 'busybox:1.36'}]}\n";
    chart(&site, "first", &[("crds/x.yaml", &crd("Widget")), ("templates/a.yaml", pod)]);
    chart(&site, "second", &[("templates/a.yaml", pod)]);
    site.ok("c", &["lock"]);
    let before = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    let two = format!("{}---\n{}", crd("Widget"), crd("Gadget"));
    chart(&site, "first", &[("crds/x.yaml", &two)]);
    site.ok("c", &["lock", "--update", "first"]);
    let updated = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    assert_eq!(updated.charts.len(), 2);
    assert_ne!(updated.charts[1].inputs, before.charts[1].inputs);
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    // A completely new lock is the same.
    site.ok("c", &["lock"]);
    assert_eq!(Lock::load(&site.path("bundle.lock.toml")).unwrap(), updated);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn api_versions_of_the_inventory_are_available_to_a_chart() {
    for (major, version) in [("3", "3.17.2"), ("4", "4.2.3")] {
        let site = Site::with_helm(&helm(major), version, &release("web"));
        chart(&site, "web", &[("templates/a.yaml", &needy("x.example/v1/Widget")), ("values.yaml", "host: a\n")]);
        let said = site.fails(3, "c", &["lock"]);
        assert!(said.contains("`api_versions = [\"group/version/Kind\"]`"), "{said}");
        site.edit("name = \"web\"\n", "name = \"web\"\napi_versions = [\"x.example/v1/Widget\"]\n");
        site.ok("c", &["lock"]);
        site.ok("c", &["build"]);
        site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
        site.edit("api_versions = [\"x.example/v1/Widget\"]\n", "");
        let said = site.fails(3, "c", &["verify", "bundle", "-i", "inventory.toml"]);
        assert!(said.contains("no x.example/v1/Widget here"), "{said}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn last_line_of_values_counts_when_it_fills_the_buffer_of_helm() {
    for (major, version) in [("3", "3.17.2"), ("4", "4.2.3")] {
        let site = Site::with_helm(&helm(major), version, &(release("web") + "values_files = ['values.yaml']\n"));
        let pod = "kind: Pod\nmetadata: {name: p}\nspec: {containers: [{image: '{{ .Values.image }}'}]}\n";
        chart(&site, "web", &[("templates/a.yaml", pod), ("values.yaml", "image: busybox:1.36\n")]);

        for size in [4096, 8192] {
            std::fs::write(site.path("values.yaml"), format!("{:x<size$}", "image: haproxy:3.2 #")).unwrap();
            site.ok("c", &["lock"]);
            let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
            assert_eq!(lock.charts[0].images, ["docker.io/library/haproxy:3.2"], "helm {major}, {size} bytes");
        }
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn values_schema_with_a_remote_reference_is_named_and_can_be_skipped() {
    let pod = "kind: Pod\nmetadata: {name: p}\nspec: {containers: [{image: 'busybox:1.36'}]}\n";
    let schema =
        r#"{"properties": {"a": {"$ref": "https://schemas.example/a.json#/definitions/x"}, "b": {"type": "string"}}}"#;
    for (major, version) in [("3", "3.17.2"), ("4", "4.2.3")] {
        let site = Site::with_helm(&helm(major), version, &release("web"));
        chart(&site, "web", &[("templates/a.yaml", pod), ("values.yaml", "a: 1\n"), ("values.schema.json", schema)]);
        let said = site.fails(3, "c", &["lock"]);
        for words in
            ["its values.schema.json refers to https://schemas.example/a.json", "`skip_schema_validation = true`"]
        {
            assert!(said.contains(words), "{words}: {said}");
        }
        assert!(!said.contains("127.0.0.1") && !said.contains("proxyconnect"), "{said}");
        site.edit("name = \"web\"\n", "name = \"web\"\nskip_schema_validation = true\n");
        site.ok("c", &["lock"]);
        site.ok("c", &["build"]);
        site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
        // Values that the schema itself refuses.
        let schema =
            schema.replace("\"$ref\": \"https://schemas.example/a.json#/definitions/x\"", "\"type\": \"string\"");
        std::fs::write(site.path("charts/web/values.schema.json"), schema).unwrap();
        site.edit("skip_schema_validation = true\n", "");
        let said = site.fails(3, "c", &["lock"]);
        assert!(said.contains("correct the values") && said.contains("skip_schema_validation"), "{said}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn platform_component_is_locked_as_a_chart_and_its_objects() {
    let platform = "\n[platform.load_balancer]\nname = \"metallb\"\npools = [\"192.0.2.64/27\"]\nsource = { path = \"charts/metallb\" }\n";
    let site = Site::with_helm(&helm("4"), "4.2.3", platform);
    let pod = "{{ if .Values.frrk8s.enabled }}{{ fail \"not the values of the catalogue\" }}{{ end }}\n\
               kind: Pod\nmetadata: {name: p}\nspec: {containers: [{image: 'busybox:1.36'}]\
               {{ if .Values.updates }}, hostname: 'https://updates.example.org/v1'{{ end }}}\n";
    chart(&site, "metallb", &[("templates/a.yaml", pod), ("values.yaml", "frrk8s: {enabled: true}\n")]);
    site.ok("c", &["lock"]);
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    let charts: Vec<(&str, &str)> = lock.charts.iter().map(|c| (c.name.as_str(), c.chart.as_str())).collect();
    assert_eq!(charts, [("metallb", "metallb"), ("metallb-objects", "objects")]);
    assert!(lock.serial > 2_026_000_000, "{}", lock.serial);
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    // Other addresses need no other bundle.
    site.edit("192.0.2.64/27", "192.0.2.96/27");
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml", "--egress"]);
    site.edit("name = \"metallb\"\n", "name = \"metallb\"\nvalues = { updates = true }\n");
    let said = site.fails(3, "c", &["verify", "bundle", "-i", "inventory.toml", "--egress"]);
    assert!(said.contains("updates.example.org: release metallb, Pod p, spec.hostname"), "{said}");
}

/// The lab installs these charts, and changes the image of one of them.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn lab_charts_are_locked_with_all_images_and_have_no_external_address() {
    let (more, _rules) = platform_inventory();
    let site = Site::with_helm(&helm("4"), "4.2.3", &more);
    let registry = format!("[sources.registries]\n\"quay.io\" = \"{}\"\n", site.upstream.base);
    site.edit("[sources.registries]\n", &registry);
    let images = ["alertmanager:v0.25.0", "node-exporter:v1.5.0", "node-exporter:v1.9.0", "prometheus:v3"];
    let images = images.map(|image| format!("prometheus/{image}"));
    for image in images.iter().map(String::as_str).chain(["library/haproxy:2.6"]) {
        site.image(image);
    }
    site.ok("c", &["lock"]);
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    let mut locked: Vec<&str> = lock.images.iter().filter_map(|i| i.name.strip_prefix("quay.io/")).collect();
    locked.sort_unstable();
    assert_eq!(locked, images);
    site.ok("c", &["build"]);
    site.edit("node-exporter:v1.5.0", "node-exporter:v1.9.0");
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml", "--egress"]);
}

/// A site with a component of its own. Its chart reads keys that its values.yaml lacks, as real charts do.
fn site_with_component(values: &str) -> Site {
    let site = Site::with_helm(&helm("4"), "4.2.3", "\n[platform]\ncatalog = \"charts\"\nother = { name = \"web\" }\n");
    let template = "kind: ConfigMap\nmetadata: {name: a}\ndata:\n  key: {{ randAlphaNum 9 }}\n  \
        config: {{ toJson .Values.config | quote }}\n  spec: {{ toJson .Values.service.spec | quote }}\n  \
        {{ if .Values.tls.enabled }}mode: {{ .Values.tls.mode }}{{ end }}\n";
    let known = "service: {port: 80, spec: {}}\nconfig: {level: info}\ntls: {enabled: false}\ngateway: false\n";
    chart(&site, "web", &[("templates/a.yaml", template), ("values.yaml", known)]);
    let component = format!(
        "name = 'web'\nlayer = 'other'\ntitle = 'A server'\nlicence = 'MIT'\nnamespace = 'web'\npod_security = 'restricted'\n\
         source = {{ path = 'web' }}\n[settings.gateway]\nhelp = 'a switch'\nexample = true\ndefault = false\n\
         needs_api = {{ api = 'x.example/v1', url = 'https://x.example/crds.yaml' }}\n[values]\ngateway = '@gateway@'\n{values}\n"
    );
    std::fs::write(site.path("charts/web.toml"), component).unwrap();
    site
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn lock_refuses_a_key_of_the_catalogue_that_has_no_effect_on_the_chart() {
    let site = site_with_component(
        "service = { spec.type = 'NodePort', type = 'NodePort' }\nconfig.format = 'json'\ntls.mode = 'a'\nreplica = 2",
    );
    let said = site.fails(3, "c", &["lock"]);
    assert!(
        said.contains("the catalogue sets replica, service.type for release web, and its chart has no such key"),
        "{said}"
    );
    site.edit("name = \"web\" }", "name = \"web\", values = { replica = 2, service.type = \"NodePort\" } }");
    site.ok("c", &["lock"]);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn lock_refuses_a_setting_whose_api_nothing_defines() {
    let site = site_with_component("");
    site.edit("name = \"web\" }", "name = \"web\", gateway = true }");
    let said = site.fails(3, "c", &["lock"]);
    assert!(said.contains("needs the API x.example/v1") && said.contains("https://x.example/crds.yaml"), "{said}");
    site.edit("gateway = true }", "gateway = true, api_versions = [\"x.example/v1\"] }");
    site.ok("c", &["lock"]);
    site.edit(", api_versions = [\"x.example/v1\"] }", " }\n[[manifests]]\nname = \"m\"\npath = \"m.yaml\"");
    std::fs::write(site.path("m.yaml"), crd("Gateway")).unwrap();
    site.ok("c", &["lock"]);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn chart_that_renders_its_upgrade_only_with_a_cluster_is_locked_with_a_warning() {
    let site = Site::with_helm(&helm("4"), "4.2.3", &release("cache"));
    let pod = "kind: Pod\nmetadata: {name: p}\nspec: {containers: [{image: 'shop/cache:1'}], hostname: '{{ .Values.host }}'}\n";
    let secret = r#"{{ if and .Release.IsUpgrade (not (lookup "v1" "Secret" "default" "s")) }}{{ fail "no password" }}{{ end }}"#;
    site.image("shop/cache:1");
    chart(&site, "cache", &[("templates/pod.yaml", pod)]);
    assert!(!site.fails(0, "c", &["lock"]).contains("could not be rendered"));

    chart(&site, "cache", &[("templates/secret.yaml", secret)]);
    assert!(site.fails(0, "c", &["lock"]).contains("the upgrade of release cache could not be rendered"));
    site.ok("c", &["build"]);
    assert_eq!(Lock::load(&site.path("bundle.lock.toml")).unwrap().charts[0].images, ["docker.io/shop/cache:1"]);

    // Other values are rendered again at the site, for the images and for the plan.
    site.edit("name = \"cache\"", "name = \"cache\"\nvalues = { host = \"new\" }");
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    let inv = provision::inventory::load(&site.path("inventory.toml")).unwrap().inventory;
    let bundle = provision::bundle::Bundle::open(&site.path("bundle")).unwrap();
    let installed = [((inv.charts[0].namespace.clone(), "cache".to_owned()), String::new())].into();
    let changes = provision::bundle::release_changes(&inv, &bundle, &installed).unwrap();
    assert_eq!(Vec::from_iter(changes.into_values()), ["creates Pod p\n"]);

    chart(&site, "cache", &[("templates/secret.yaml", "{{ fail \"never\" }}")]);
    assert!(site.fails(3, "c", &["lock"]).contains("never"));
}
