//! Tests of the search for images in objects.

use proptest::prelude::*;

use super::*;

fn scan(yaml: &str) -> Scan {
    images_in(yaml, &[]).unwrap_or_else(|e| panic!("{}", e.report()))
}

fn ignored(image: &str) -> IgnoredImage {
    IgnoredImage::Name(image.to_owned())
}

fn found(yaml: &str) -> Vec<String> {
    scan(yaml).images()
}

#[test]
fn container_images_are_found_in_objects_of_any_kind() {
    let yaml = "
apiVersion: apps/v1
kind: Deployment
spec:
  template:
    spec:
      initContainers: [{name: a, image: busybox:1.36}]
      containers:
        - {name: b, image: 'quay.io/b/b:v1', image: quay.io/b/b:v2}
        - {name: c, image: \"\"}
        - {name: d}
---
# nothing but a comment
---
kind: List
items:
  - kind: CronJob
    spec: {jobTemplate: {spec: {template: {spec: {containers: [{image: cron}]}}}}}
  - kind: Widget
    spec: {podTemplate: {spec: {ephemeralContainers: [{image: r.example/e:1}]}}}
  - kind: CustomResourceDefinition
    spec: {properties: {containers: {type: array, image: no}}, image: not/me}
---
base: &base {image: r.example/merged:1}
spec: {containers: [{<<: *base, name: x}]}
1: {true: [2]}
tagged: !Thing {containers: [{image: r.example/tagged:1}]}
";
    assert_eq!(
        found(yaml),
        [
            "docker.io/library/busybox:1.36",
            "docker.io/library/cron:latest",
            "quay.io/b/b:v1",
            "quay.io/b/b:v2",
            "r.example/e:1",
            "r.example/merged:1",
            "r.example/tagged:1",
        ]
    );
    assert!(found("").is_empty());
}

#[test]
fn invalid_yaml_and_invalid_image_references_are_refused() {
    assert!(images_in("a: [", &[]).is_err());
    let containers = "{containers: [{image: r/a}, {image: 'a b'}]}";
    let job = format!("{{jobTemplate: {{spec: {{template: {{spec: {containers}}}}}}}}}");
    let job = format!("{{kind: CronJob, metadata: {{name: x}}, spec: {job}}}");
    let place = "CronJob/x at spec.jobTemplate.spec.template.spec.containers";
    for yaml in [job.clone(), format!("kind: List\nitems: [{job}]")] {
        let error = images_in(&yaml, &[]).map_err(|e| e.to_string());
        assert_eq!(error.map(drop), Err(format!("`a b` is not an image reference: {place}[1].image")));
        let found = images_in(&yaml, &[ignored("a b")]).unwrap_or_default().named();
        assert_eq!((found[0].image.as_str(), found[0].by), ("a b", NamedBy::Dismissed));
        assert_eq!((found[1].image.as_str(), found[1].by), ("docker.io/r/a:latest", NamedBy::Container));
        assert_eq!(found[1].to_string(), format!("{place}[0].image"));
    }
}

#[test]
fn valid_yaml_beyond_a_limit_is_refused_with_that_limit() {
    let report = |yaml: &str| images_in(yaml, &[]).err().map(|error| error.report()).unwrap_or_default();
    let nested = |open: &str, close: &str, levels| format!("{}x{}", open.repeat(levels), close.repeat(levels));

    assert_eq!(report(&nested("{a: ", "}", 90)), "");
    for deep in [nested("[", "]", 100_000), nested("{a: ", "}", 110)] {
        assert!(report(&deep).contains("`nesting`"), "{}", report(&deep));
    }

    // Nested aliases.
    let mut bomb = String::from("a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n");
    for n in 1..12 {
        let before = format!("*a{}, ", n - 1).repeat(10);
        bomb += &format!("a{n}: &a{n} [{before}]\n");
    }
    assert!(report(&bomb).contains("too large once its aliases are replaced"), "{}", report(&bomb));
}

#[test]
fn embedded_yaml_that_expands_beyond_the_size_limit_is_refused() {
    let aliases = "*a : 1, ".repeat(140);
    let text = format!("image: r.example/a:1\nlong: &a \"{}\"\nall: {{{aliases}}}\n", "x".repeat(100 << 10));
    let objects = |texts| format!("data: {{first: &t {text:?}, all: [{}]}}\n", "*t, ".repeat(texts));
    assert_eq!(scan(&objects(1)).images(), ["r.example/a:1"]);
    // Each of these documents is small enough.
    let said = images_in(&objects(10), &[]).map(drop).map_err(|e| e.report()).err().unwrap_or_default();
    assert!(said.contains("too large once its aliases are replaced"), "{said}");
}

/// A policy of Kyverno, a template of a custom resource, and a gateway of Istio.
#[test]
fn image_patterns_and_placeholders_are_skipped_without_error() {
    let yaml = "
kind: ClusterPolicy
spec: {rules: [{validate: {pattern: {spec: {containers: [{image: 'eu.foo.io/* | bar.io/*'}, {image: '!*:latest'}]}}}}]}
---
kind: Rollout
spec: {template: {spec: {containers: [{image: '{{inputs.image}}'}, {image: r.example/b:1}]}}}
---
spec: {containers: [{image: 'a b'}]}
---
kind: Deployment
spec: {template: {metadata: {annotations: {inject.istio.io/templates: gateway}}, spec: {containers: [{image: auto}]}}}
";
    assert_eq!(found(yaml), ["r.example/b:1"]);
}

#[test]
fn ignored_image_is_excluded_by_short_or_full_name() {
    let yaml = "{kind: Pod, spec: {containers: [{image: busybox}, {image: 'r.example/b:1'}]}}";
    for name in ["busybox", "busybox:latest", "docker.io/library/busybox:latest"] {
        let found = images_in(yaml, &[ignored(name)]).unwrap_or_default();
        assert_eq!(found.images(), ["r.example/b:1"], "{name}");
    }
    assert_eq!(images_in(yaml, &[ignored("busybox:1")]).unwrap_or_default().images().len(), 2);
}

/// The patterns of public charts. Each has an image that the search must find, and no other candidate.
#[test]
fn possible_images_are_reported_with_object_and_field() {
    let yaml = r#"
kind: Prometheus
metadata: {name: main}
spec: {image: 'quay.io/prometheus/prometheus:v3.5.0', version: v3.5.0, externalUrl: 'http://main.monitoring:9090'}
---
kind: CephCluster
metadata: {name: ceph}
spec: {cephVersion: {image: 'quay.io/ceph/ceph:v19.2.3'}, dataDirHostPath: /var/lib/rook}
---
kind: Deployment
metadata: {name: controller}
spec:
  template:
    spec:
      containers:
        - image: quay.io/jetstack/cert-manager-controller:v1.18.2
          args: ["--v=2", "--acme-http01-solver-image=quay.io/jetstack/cert-manager-acmesolver:v1.18.2", "--listen=:9402"]
          command: [longhorn-manager, --engine-image, 'longhornio/longhorn-engine:v1.9.0', --port, '9500', --sidecar-image, 'redis:7']
          env:
            - {name: CSI_ATTACHER_IMAGE, value: 'longhornio/csi-attacher:v4.9.0'}
            - {name: ENDPOINT, value: 'controller.ns.svc:8080'}
---
kind: ConfigMap
metadata: {name: config}
data:
  ROOK_CSI_CEPH_IMAGE: quay.io/cephcsi/cephcsi:v3.14.2
  "9000": default/echo:8080
  values: '{"global": {"hub": "docker.io/istio", "tag": "1.27.0", "proxy": {"image": "proxyv2"}}, "x": {"image": "auto"}}'
  template: |
    {{- if .Values.x }}
    containers:
    - image: "{{ .Image }}"
    - image: ghcr.io/org/sidecar:1.0
    {{- end }}
  pod.yaml: |
    kind: Pod
    spec: {containers: [{image: busybox, name: a, args: [x]}]}
  merged: '{"image": "pilot", "env": {}}'
---
kind: Task
metadata: {name: build}
spec: {steps: [{name: a, image: alpine, script: 'echo x'}], params: [{name: image, default: auto}]}
---
kind: ClusterPolicy
spec: {rules: [{validate: {message: 'use ghcr.io/org/x:1', pattern: 'eu.foo.io/* | bar.io/*', image: '*:latest'}}]}
---
kind: CustomResourceDefinition
spec: {versions: [{schema: {image: {default: 'quay.io/org/default:v1', description: 'like quay.io/org/prose:v1'}}}]}
---
kind: Secret
stringData: {image: 'quay.io/org/secret:v1'}
"#;
    let found: Vec<String> = scan(yaml).named().iter().map(|n| format!("{} {:?} {n}", n.image, n.by)).collect();
    let args = "Deployment/controller at spec.template.spec.containers[0]";
    assert_eq!(
        found,
        [
            "docker.io/istio/proxyv2:1.27.0 Possible ConfigMap/config at data.values.global.proxy.image".to_owned(),
            "docker.io/library/alpine:latest Possible Task/build at spec.steps[0].image".into(),
            "docker.io/library/busybox:latest Possible ConfigMap/config at data.pod.yaml.spec.containers[0].image"
                .into(),
            format!("docker.io/library/redis:7 Possible {args}.command[6]"),
            format!("docker.io/longhornio/csi-attacher:v4.9.0 Possible {args}.env[0].value"),
            format!("docker.io/longhornio/longhorn-engine:v1.9.0 Possible {args}.command[2]"),
            "ghcr.io/org/sidecar:1.0 Possible ConfigMap/config at data.template".into(),
            "quay.io/ceph/ceph:v19.2.3 Possible CephCluster/ceph at spec.cephVersion.image".into(),
            "quay.io/cephcsi/cephcsi:v3.14.2 Possible ConfigMap/config at data.ROOK_CSI_CEPH_IMAGE".into(),
            format!("quay.io/jetstack/cert-manager-acmesolver:v1.18.2 Possible {args}.args[1]"),
            format!("quay.io/jetstack/cert-manager-controller:v1.18.2 Container {args}.image"),
            "quay.io/org/default:v1 Possible CustomResourceDefinition at spec.versions[0].schema.image.default".into(),
            "quay.io/prometheus/prometheus:v3.5.0 Possible Prometheus/main at spec.image".into(),
        ]
    );
}

#[test]
fn ignored_image_is_reported_with_reason_and_not_required() {
    let because = IgnoredImage::Because { image: "quay.io/a/b:v1".into(), reason: "an example".into() };
    let yaml = "{kind: Widget, metadata: {name: w}, spec: {image: 'quay.io/a/b:v1'}}";
    let scan = images_in(yaml, &[because]).unwrap_or_default();
    assert!(scan.images().is_empty());
    let named = scan.named();
    assert_eq!((named[0].by, named[0].reason.as_deref()), (NamedBy::Dismissed, Some("an example")));
}

proptest! {
    #[test]
    fn image_search_does_not_panic_on_arbitrary_text(text in "(\\PC|\n){0,200}") {
        let _ = images_in(&text, &[]);
    }

    #[test]
    fn image_search_does_not_panic_on_malformed_yaml(
        parts in prop::collection::vec(prop::sample::select(vec![
            "containers:", "image: ", "- ", "\n", "  ", "{", "}", "[", "]", "&a ", "*a", "<<: ", "!t ", "---\n", "\"", "x", ": ", ",", "? ", "| ", "1", "~", "!!binary ",
        ]), 0..40),
    ) {
        let _ = images_in(&parts.concat(), &[]);
    }

    #[test]
    fn image_search_finds_the_image_of_every_pod(
        images in prop::collection::btree_set("[a-z]{1,8}\\.example/[a-z]{1,8}:[a-z0-9]{1,8}", 0..6),
    ) {
        let pods: Vec<_> = images
            .iter()
            .map(|i| serde_json::json!({"kind": "Pod", "spec": {"containers": [{"image": i}]}}).to_string())
            .collect();
        let found = images_in(&pods.join("\n---\n"), &[]).unwrap_or_default();
        prop_assert_eq!(found.images().into_iter().collect::<std::collections::BTreeSet<_>>(), images);
    }
}
