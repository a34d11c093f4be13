//! Images that the objects of charts and manifests name outside of the containers of pods: included, dismissed or
//! refused.

use provision::bundle::Lock;

use crate::support::site::{Site, text};

/// A helm that prints the only template of a chart.
const HELM: &[u8] = b"#!/bin/sh\nfor f in \"$3\"; do name=$(tar -tzf \"$f\" | grep templates/all.yaml); tar -xzOf \"$f\" \"$name\"; done\n";

const CHART: &str = "\n[[charts]]\nname = \"shop\"\nnamespace = \"prod\"\nversion = \"1.2.3\"\n\
                     source = { repo = \"BASE/stable\", chart = \"web\" }\n";

/// Objects like those in the charts of cert-manager, Prometheus, Rook and Istio.
const OBJECTS: &str = r#"apiVersion: apps/v1
kind: Deployment
metadata: {name: controller}
spec:
  template:
    spec:
      containers:
        - image: busybox:1.36
          args: ["--v=2", "--acme-http01-solver-image=registry.k8s.io/team/acmesolver:v1", "--metrics=controller.svc:9402"]
          env: [{name: CSI_IMAGE, value: "team/attacher:v4"}, {name: URL, value: "https://registry.k8s.io/team/page:v1"}]
---
apiVersion: monitoring.coreos.com/v1
kind: Prometheus
metadata: {name: main}
spec: {image: {repository: registry.k8s.io/team/prometheus, tag: v3}, path: /var/lib/x, pattern: "registry.k8s.io/* | x"}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: injector}
data:
  "9000": default/echo:8080
  values: '{"global": {"hub": "registry.k8s.io/istio", "tag": "v1", "proxy": {"image": "proxyv2"}}}'
"#;

fn publish_possible_images(site: &Site) {
    for image in ["team/acmesolver:v1", "team/attacher:v4", "team/prometheus:v3", "istio/proxyv2:v1"] {
        site.image(image);
    }
}

#[test]
fn possible_images_are_added_to_the_lock_and_inspect_names_their_source() {
    let site = Site::with_helm(HELM, "4.2.3", CHART);
    publish_possible_images(&site);
    site.publish("web", "1.2.3", OBJECTS);
    let out = site.bundle("c", &["lock"]);
    let said = text(&out);
    assert!(out.status.success(), "{said}");
    let of = "release shop (chart web 1.2.3) in prod";
    let container = "Deployment/controller at spec.template.spec.containers[0]";
    for (image, place) in [
        ("registry.k8s.io/team/acmesolver:v1", format!("{container}.args[1]")),
        ("docker.io/team/attacher:v4", format!("{container}.env[0].value")),
        ("registry.k8s.io/team/prometheus:v3", "Prometheus/main at spec.image.repository".into()),
        ("registry.k8s.io/istio/proxyv2:v1", "ConfigMap/injector at data.values.global.proxy.image".into()),
    ] {
        let line = format!("{image} (possible image, added): {of} names it in {place}\n");
        assert!(said.contains(&line), "{line}{said}");
    }
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    assert_eq!(lock.charts[0].images.len(), 5, "{:?}", lock.charts[0].images);
    for image in &lock.charts[0].images {
        assert!(lock.images.iter().any(|i| i.name == *image), "{image}");
    }
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    for known in ["bundle", "bundle.lock.toml"] {
        let said = text(&site.bundle("c", &["inspect", known, "--why", "team/prometheus"]));
        let expected = format!(
            "registry.k8s.io/team/prometheus:v3\n  {of}: Prometheus/main at spec.image.repository (possible image, added)\n"
        );
        assert_eq!(said, expected);
    }
    let said = text(&site.bundle("c", &["inspect", "bundle", "--why", "kube-apiserver:v1.36.2"]));
    assert!(said.contains("no chart or manifest names it: kubeadm"), "{said}");
    let said = site.fails(3, "c", &["inspect", "bundle", "--why", "registry.k8s.io/team/prometeus:v3"]);
    assert!(said.contains("did you mean `registry.k8s.io/team/prometheus:v3`?"), "{said}");
    // A lock that is created with an empty cache is the same.
    let first = std::fs::read(site.path("bundle.lock.toml")).unwrap();
    site.ok("fresh", &["lock"]);
    assert_eq!(std::fs::read(site.path("bundle.lock.toml")).unwrap(), first);
}

#[test]
fn possible_image_missing_in_its_registry_is_refused_until_ignored() {
    let site = Site::with_helm(HELM, "4.2.3", CHART);
    let object = "kind: Widget\nmetadata: {name: w}\nspec: {image: 'registry.k8s.io/team/gone:v1', other: {image: 'team/lost:2'}}\n";
    site.publish("web", "1.2.3", object);
    let said = site.fails(3, "c", &["lock"]);
    for words in [
        "2 possible images",
        "registry.k8s.io/team/gone:v1",
        "docker.io/team/lost:2",
        "release shop (chart web 1.2.3) in prod names in Widget/w at spec.image",
        "Widget/w at spec.other.image",
        "ignore_images = [{ image = \"docker.io/team/lost:2\", reason = \"...\" }]",
    ] {
        assert!(said.contains(words), "{words}: {said}");
    }
    assert!(!said.contains("login") && !site.path("bundle.lock.toml").exists(), "{said}");
    let ignored = "ignore_images = [\"team/lost:2\", { image = \"registry.k8s.io/team/gone:v1\", reason = \"an example\" }, \"unused:1\"]\n";
    site.edit("name = \"shop\"\n", &format!("name = \"shop\"\n{ignored}"));
    let out = site.bundle("c", &["lock"]);
    let said = text(&out);
    assert!(out.status.success(), "{said}");
    assert!(said.contains("registry.k8s.io/team/gone:v1 (dismissed: an example): release shop"), "{said}");
    assert!(said.contains("warning: release shop (chart web 1.2.3) in prod names no image `unused:1`"), "{said}");
    site.ok("c", &["lock", "--update", "shop"]);
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    let said = text(&site.bundle("c", &["inspect", "bundle", "--why", "gone"]));
    assert!(said.contains("gone:v1 (not included)\n") && said.contains("spec.image (dismissed: an example)"), "{said}");
    // An image that is not dismissed any more is needed again, as the helm in the bundle shows.
    site.edit("\"team/lost:2\", ", "");
    let said = site.fails(3, "c", &["verify", "bundle", "-i", "inventory.toml"]);
    assert!(said.contains("image docker.io/team/lost:2 for amd64, which release shop needs"), "{said}");
}

#[test]
fn possible_images_in_raw_manifests_are_added_to_the_lock() {
    let site = Site::with_helm(HELM, "4.2.3", "\n[[manifests]]\nname = \"m\"\npath = \"m.yaml\"\n");
    publish_possible_images(&site);
    std::fs::write(site.path("m.yaml"), OBJECTS).unwrap();
    let said = text(&site.bundle("c", &["lock"]));
    let line = "registry.k8s.io/team/prometheus:v3 (possible image, added): manifest m names it in Prometheus/main";
    assert!(said.contains(line), "{said}");
    std::fs::write(site.path("m.yaml"), OBJECTS.replace("acmesolver:v1", "acmesolver:v2")).unwrap();
    let said = site.fails(3, "c", &["lock"]);
    assert!(
        said.contains("registry.k8s.io/team/acmesolver:v2\n    manifest m names in Deployment/controller"),
        "{said}"
    );
    site.edit("name = \"m\"\n", "name = \"m\"\nignore_images = [\"registry.k8s.io/team/acmesolver:v2\"]\n");
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
}

#[test]
fn images_in_the_code_of_an_operator_are_added_from_the_chart_table() {
    let chart = CHART.replace("\"web\"", "\"tigera-operator\"").replace("1.2.3", "3.30.3");
    let site = Site::with_helm(HELM, "4.2.3", &chart);
    let names = [
        "apiserver",
        "cni",
        "csi",
        "goldmane",
        "kube-controllers",
        "node",
        "node-driver-registrar",
        "pod2daemon-flexvol",
    ];
    for name in names.iter().chain(&["typha", "whisker"]) {
        site.image(&format!("calico/{name}:v3.30.3"));
    }
    site.publish("tigera-operator", "3.30.3", "kind: Pod\nspec: {containers: [{image: 'busybox:1.36'}]}\n");
    let said = site.fails(3, "c", &["lock"]);
    assert!(
        said.contains("docker.io/calico/whisker-backend:v3.30.3")
            && said.contains("the operator of chart tigera-operator"),
        "{said}"
    );
    site.edit(
        "name = \"shop\"\n",
        "name = \"shop\"\nignore_images = [{ image = \"calico/whisker-backend:v3.30.3\", reason = \"no whisker\" }]\n",
    );
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    let said = text(&site.bundle("c", &["inspect", "bundle", "--why", "calico/node"]));
    assert!(said.contains("(bundles/charts.toml) (from the table, added)"), "{said}");
    // A version that the table does not cover.
    site.publish("tigera-operator", "9.0.0", "kind: Pod\nspec: {containers: [{image: 'busybox:1.36'}]}\n");
    site.edit("3.30.3\"\nsource", "9.0.0\"\nsource");
    let said = text(&site.bundle("c", &["lock"]));
    assert!(
        said.contains("warning: the operator of release shop (chart tigera-operator 9.0.0)") && said.contains("3.32.1"),
        "{said}"
    );
    site.edit("name = \"shop\"\n", "name = \"shop\"\nimages = [\"calico/node:v3.30.3\"]\n");
    assert!(!text(&site.bundle("c", &["lock"])).contains("the operator of"));
}

#[test]
fn custom_resource_of_a_chart_is_a_warning_until_the_inventory_declares_its_api() {
    let site = Site::with_helm(HELM, "4.2.3", CHART);
    site.publish("web", "1.2.3", "apiVersion: db.example/v1\nkind: Cluster\nmetadata: {name: a}\n");
    assert!(site.fails(0, "c", &["lock"]).contains("release shop has objects of db.example/v1/Cluster, which no"));

    site.edit("name = \"shop\"\n", "name = \"shop\"\napi_versions = [\"db.example/v1\"]\n");
    assert!(!site.fails(0, "c", &["lock"]).contains("has objects of"));
}
