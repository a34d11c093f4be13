//! Hosts and settings that are known not to work together are named before the first change.

use provision::cluster::facts::{Facts, HostFacts, Site, preflight};
use provision::inventory::{Diagnostic, Loaded, load, parse, read_component};

const BASE: &str = "cluster = { name = 't', version = '1.36.2' }\nendpoint.mode = 'first-node'\n\
                    hosts = [{ name = 'a', address = '192.0.2.1', role = 'both' }]\n";
const SHOP: &str = "name = 'shop'\nlayer = 'other'\ntitle = 'A shop'\nlicence = 'MIT'\nnamespace = 'shop'\n\
                    pod_security = 'restricted'\nsource = { oci = 'oci://r.test/shop' }\nversion = '2.0.0'\n";

fn read(more: &str) -> Result<Loaded, Vec<Diagnostic>> {
    parse(&format!("{BASE}{more}"))
}

fn loaded(more: &str) -> Loaded {
    read(more).unwrap()
}

fn findings(more: &str, kernel: &str, site: &str) -> String {
    let host =
        HostFacts { os_id: "ubuntu".into(), kernel: kernel.into(), site: Site::read(site), ..HostFacts::default() };
    format!("{:?}", preflight(&loaded(more).inventory, &Facts::without_cluster([("a".into(), host)].into())))
}

#[test]
fn conflict_with_a_host_is_reported_until_its_remedy_is_followed() {
    let two_links = "site.address=192.0.2.1/24 eth1\nsite.route=default via 10.0.2.2 dev eth0";
    let full = "site.place=/var/lib/containerd\t1 14000 rw /\nsite.size=/var/lib/containerd\t100000";
    for (wrong, right, site, finding) in [
        (
            "platform.cni = 'flannel'",
            "platform.cni = { name = 'flannel', interface = '^eth1$' }",
            two_links,
            "use eth0",
        ),
        ("platform.cni = 'cilium'", "platform.cni = { name = 'cilium', version = '1.19.10' }", "", "does not start"),
        (
            "platform.cni = 'flannel'",
            "platform.cni = 'calico'",
            "site.cni=/etc/cni/net.d/10-calico.conflist",
            "10-calico",
        ),
        ("platform.storage = 'longhorn'", "", "site.multipath=yes", "multipathd"),
        ("", "kubelet.config.evictionHard.'imagefs.available' = '5Gi'", full, "evicts pods below 15000 MiB"),
    ] {
        assert!(findings(wrong, "7.2.1-3", site).contains(finding), "{finding}");
        assert!(!findings(right, "7.2.1-3", site).contains(finding), "{finding}");
    }

    assert!(findings("", "7.0.0-42-generic", "site.default_apparmor=yes").contains("AppArmor"));
    assert!(findings("", "6.17.0-40-generic", "site.default_apparmor=yes").contains("AppArmor"));
    assert!(!findings("", "6.8.0-42-generic", "site.default_apparmor=yes").contains("AppArmor"));
    assert!(findings("", "6.8.0", "site.unprivileged=yes").contains("is not root"));
}

#[test]
fn conflict_between_settings_is_a_warning() {
    for (first, second, warning) in [
        ("platform.cni = 'calico'", "kubeadm.skip_phases = ['addon/kube-proxy']", "cannot reach the API"),
        ("platform.cni = 'calico'", "kube_proxy.config.mode = 'nftables'", "Calico uses iptables"),
        (
            "registry = { mode = 'external', urls = ['https://r.test'], tokens = true, auth = { user = 'a', password_env = 'P' } }",
            "platform.registry = 'spegel'",
            "sends the login",
        ),
        ("platform.policy.name = 'kyverno'", "platform.policy.version = '3.10.0'", "kyverno.io/v1"),
        (
            "security = { profile = 'hardened', encryption = 'e' }",
            "apiserver.extra_args.oidc-client-id = 'a'",
            "anonymous",
        ),
    ] {
        assert!(!format!("{:?}", loaded(first).warnings).contains(warning));
        assert!(format!("{:?}", loaded(&format!("{first}\n{second}")).warnings).contains(warning), "{warning}");
    }
}

/// Loads an inventory whose catalogue has this file of a component.
fn with_own(name: &str, component: &str, more: &str) -> Loaded {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("own")).unwrap();
    std::fs::write(dir.path().join(format!("own/{name}.toml")), component).unwrap();
    std::fs::write(dir.path().join("i.toml"), format!("{BASE}platform.catalog = 'own'\n{more}")).unwrap();
    load(&dir.path().join("i.toml")).unwrap_or_else(|e| panic!("{}", e.report()))
}

#[test]
fn own_component_declares_a_conflict_with_other_settings() {
    let conflict = "[[conflicts]]\nwhen = { components = ['istio', 'linkerd'], version = '>=2.0.0' }\n\
                    unless = { 'values.mesh.exempt' = true }\nmessage = 'shop @version@ fails'\nremedy = 'exempt it'";

    for (mesh, settings, has_conflict) in [
        ("platform.mesh = 'istio'", "", true),
        ("", "", false),
        ("platform.mesh = 'istio'", ", version = '1.9.0'", false),
        ("platform.mesh = 'istio'", ", values.mesh.exempt = true", false),
    ] {
        let more = format!("{mesh}\nplatform.other = {{ name = 'shop'{settings} }}");
        let warnings = with_own("shop", &format!("{SHOP}{conflict}"), &more).warnings;

        assert_eq!(warnings.iter().any(|warning| warning.message.ends_with(".0 fails")), has_conflict, "{more}");
    }
}

#[test]
fn own_component_declares_a_conflict_with_a_host() {
    let conflict = "[[conflicts]]\ncheck = 'kernel'\nwhen = { kernel = '*-rt*' }\n\
                    message = 'shop hangs on @kernel@'\nremedy = 'boot another kernel'";
    let inventory = with_own("shop", &format!("{SHOP}{conflict}"), "platform.other = 'shop'").inventory;

    for (kernel, expected) in [("6.1.0-rt1", &["a: kernel: shop hangs on 6.1.0-rt1"][..]), ("6.1.0", &[])] {
        let host = HostFacts { kernel: kernel.into(), ..HostFacts::default() };
        let findings = preflight(&inventory, &Facts::without_cluster([("a".into(), host)].into()));
        let lines: Vec<String> =
            findings.iter().map(ToString::to_string).filter(|line| line.contains("shop")).collect();

        assert_eq!(lines, expected);
    }
}

#[test]
fn conflict_that_could_never_be_reported_is_refused() {
    for (keys, problem) in [
        ("when.kernal = '*'\ncheck = 'kernel'", "`kernal` is not a setting or a fact"),
        ("when.kernel = '*'", "`kernel` is not a setting or a fact"),
        ("when.version = '>=two'", "is not a version"),
        ("when.version = '*'\ncheck = 'ca'", "this check reports no conflicts"),
    ] {
        let component = format!("{SHOP}[[conflicts]]\nmessage = 'it fails'\nremedy = 'remove it'\n{keys}");
        let problems = read_component("shop", &component).unwrap_err();

        assert!(problems.iter().any(|diagnostic| diagnostic.message.contains(problem)), "{problems:?}");
    }
}

#[test]
fn copy_of_a_built_in_file_without_the_declarations_keeps_them() {
    let mut calico: toml::Table = include_str!("../../bundles/catalog/calico.toml").parse().unwrap();
    calico.retain(|key, _| !["conflicts", "replaced_values"].contains(&key));
    let more = "kube_proxy.config.mode = 'nftables'\nplatform.cni.name = 'calico'\n\
                platform.cni.values.installation.calicoNetwork.nodeAddressAutodetectionV4.interface = 'bond0'";

    let Loaded { inventory, warnings, .. } = with_own("calico", &calico.to_string(), more);
    let values: String = inventory.charts.iter().flat_map(|chart| chart.values_texts()).collect();

    assert!(format!("{warnings:?}").contains("Calico uses iptables"), "{warnings:?}");
    assert!(values.contains("bond0") && !values.contains("NodeInternalIP"), "{values}");
}

/// The digest of an inventory has the definitions of its own components.
#[test]
fn component_without_optional_keys_has_only_the_released_fields() {
    let entry = serde_json::json!(read_component("shop", SHOP).unwrap());
    let fields: Vec<&str> = entry.as_object().unwrap().keys().map(String::as_str).collect();

    let released =
        "kubernetes_from layer licence name namespace pod_security released source tested timeout_s title version";
    assert_eq!(fields.join(" "), released);
}

#[test]
fn production_profile_has_a_pod_network_that_starts_on_new_kernels() {
    let platform = provision::inventory::production_platform();
    let network = platform.lines().find(|line| line.starts_with("cni = ")).unwrap();

    assert!(!findings(&format!("platform.{network}"), "7.2.1-3", "").contains("does not start"));
}

#[test]
fn cel_selects_policies_that_new_versions_of_kyverno_run() {
    let with = |more: &str| {
        let settings = "name = 'kyverno', signer = 'KEY', allowed_images = 'a/*', baseline = 'Enforce'";
        loaded(&format!("platform.policy = {{ {settings}{more} }}"))
    };

    for (more, version, api, resource, action) in [
        ("", "3.8.2", "kyverno.io/v1", "clusterpolicies.kyverno.io", "Enforce"),
        (", cel = true", "3.9.0", "policies.kyverno.io/v1", "validatingpolicies.policies.kyverno.io", "Deny"),
    ] {
        let inventory = with(more).inventory;
        let objects = inventory.charts[1].values["objects"].as_array().unwrap();
        let policies: Vec<_> = objects.iter().filter(|object| object["kind"] != "ClusterRole").collect();

        assert_eq!(inventory.charts[0].version.as_deref(), Some(version));
        assert_eq!(policies.iter().map(|policy| &policy["apiVersion"]).collect::<Vec<_>>(), [api; 3]);
        assert!(policies[1].to_string().contains(action));
        assert_eq!(inventory.declared_components()[0].ready[0].resource, resource);
    }
    assert!(!format!("{:?}", with(", cel = true, version = '3.10.0'").warnings).contains("kyverno.io/v1"));
}

#[test]
fn apply_waits_for_exactly_the_policies_that_it_installs() {
    for (settings, policies) in [
        ("", &["baseline"][..]),
        (", allowed_images = 'a/*'", &["baseline", "allowed-images"]),
        (", signer = 'KEY'", &["baseline", "signed-images"]),
    ] {
        for cel in [false, true] {
            let policy = format!("platform.policy = {{ name = 'kyverno', cel = {cel}{settings} }}");
            let kyverno = loaded(&policy).inventory.declared_components().remove(0);

            assert_eq!(kyverno.ready.into_iter().filter_map(|ready| ready.name).collect::<Vec<_>>(), policies);
        }
    }
}

#[test]
fn pattern_that_matches_no_image_is_refused_with_cel_and_a_warning_without_it() {
    let finding = "is not a pattern of images";

    for (settings, is_refused, is_warning) in [
        ("allowed_images = 'r.test:5000/a_b-c/* | [fd00::1]/a?:V1@sha256:*'", false, false),
        ("signed_images = ['r.test/*', '[fd00::1]:5000/*']", false, false),
        ("allowed_images = 'r.test/* & !*:latest'", true, false),
        ("allowed_images = \"r.test/'''\"", true, false),
        ("signed_images = ['r.test/* | s.test/*']", true, true),
        ("signed_images = ['r.test/(a)']", true, true),
        ("signed_images = ['https://r.test/*']", true, true),
        ("signed_images = ['']", true, true),
        ("signed_images = [1]", true, true),
    ] {
        let policy = |cel| format!("platform.policy = {{ name = 'kyverno', signer = 'KEY', cel = {cel}, {settings} }}");

        assert_eq!(format!("{:?}", read(&policy(true)).err()).contains(finding), is_refused, "{settings}");
        assert_eq!(format!("{:?}", loaded(&policy(false)).warnings).contains(finding), is_warning, "{settings}");
    }
}

#[test]
fn pattern_of_signed_images_that_pods_do_not_match_is_a_warning() {
    for (pattern, allowed, why) in [
        ("r.test/*", "r.test/*", None),
        ("*", "r.test/*", None),
        ("r.test/shop/app:*", "s.test/* | r.test/*", None),
        ("*/app:1.?", "r.test/*", None),
        ("docker.io/library/*", "busybox:*", None),
        ("r.test", "*", Some("lacks a registry or a repository")),
        ("r.test:5000", "*", Some("lacks a registry or a repository")),
        ("shop/*", "*", Some("lacks a registry or a repository")),
        ("r.test/", "*", Some("lacks a tag")),
        ("r.test:5000/shop/app", "*", Some("lacks a tag")),
        ("r.test/*/app", "*", Some("lacks a tag")),
        ("r.test/app:", "*", Some("lacks a tag")),
        ("r.tset/*", "r.test/* | s.test/*", Some("matches no image of")),
        ("r.test/a*:1", "r.test/*:2", Some("matches no image of")),
    ] {
        for cel in [false, true] {
            let settings = format!("cel = {cel}, signed_images = ['{pattern}'], allowed_images = '{allowed}'");
            let loaded = loaded(&format!("platform.policy = {{ name = 'kyverno', signer = 'KEY', {settings} }}"));
            let warning = loaded.warnings.iter().find(|warning| warning.message.contains("leaves images unchecked"));

            assert_eq!(warning.is_some(), why.is_some(), "{settings}");
            assert!(warning.zip(why).is_none_or(|(warning, why)| warning.message.contains(why)), "{settings}");
        }
    }
}

#[test]
fn registry_beside_preloaded_images_is_a_warning_until_its_hint_is_followed() {
    let warns = |more: &str| format!("{:?}", loaded(more).warnings).contains("cannot start a preloaded image");
    let registry = "runtime.registries.'r.test'.ca_file = 'ca.pem'";

    assert!(!warns(""));
    assert!(warns(registry));
    assert!(!warns(&format!("{registry}\nkubelet.config.imagePullCredentialsVerificationPolicy = 'NeverVerify'")));
    assert!(!warns(&format!("{registry}\nregistry = {{ mode = 'builtin', hosts = ['a'] }}")));
}

#[test]
fn components_get_the_settings_of_the_site() {
    let more = "network.domain = 'site.test'\n[platform]\ncni = 'calico'\nmesh = 'istio'\n\
                backup = { name = 'velero', url = 'https://s3.test', ca = 'Q0E=' }";
    let values: String = loaded(more).inventory.charts.iter().flat_map(|chart| chart.values_texts()).collect();

    for part in ["NodeInternalIP", "site.test", "Q0E=", "checksumAlgorithm"] {
        assert!(values.contains(part), "{part}");
    }
    assert!(!values.contains("AutodetectionV6"));
}

#[test]
fn spegel_reads_the_content_where_containerd_keeps_it() {
    let values =
        |more| loaded(&format!("platform.registry = 'spegel'\n{more}")).inventory.charts[0].values_texts().concat();

    assert!(values("runtime.containerd_config.root = '/data'").contains("/data/io.containerd.content.v1.content"));
    assert!(!values("").contains("containerdContentPath"));
}

#[test]
fn own_address_detection_of_calico_replaces_the_default() {
    let own = "values.installation.calicoNetwork.nodeAddressAutodetectionV4.interface = 'bond0'";
    let charts = loaded(&format!("platform.cni = {{ name = 'calico', {own} }}")).inventory.charts;
    let values: String = charts.iter().flat_map(|chart| chart.values_texts()).collect();

    assert!(values.contains("bond0") && values.contains("VXLAN"), "{values}");
    assert!(!values.contains("NodeInternalIP"), "{values}");
}

#[test]
fn signer_that_other_images_avoid_is_a_warning() {
    for (settings, is_avoided) in [
        ("baseline = 'Enforce'", false),
        ("signed_images = ['*']", false),
        ("signed_images = ['r.test/*']", true),
        ("signed_images = ['r.test/*'], allowed_images = 'r.test/*'", false),
        ("signed_images = ['r.test/*'], allowed_images = 'r.test/* | *'", true),
        ("signed_images = [], allowed_images = 'r.test/*'", true),
    ] {
        let policy = format!("platform.policy = {{ name = 'kyverno', signer = 'KEY', {settings} }}");
        let warnings = format!("{:?}", loaded(&policy).warnings);

        assert_eq!(warnings.contains("run without a signature"), is_avoided, "{settings}: {warnings}");
    }
}

const VELERO: &str = "platform.backup = { name = 'velero', url = 'https://s3.test' }";

#[test]
fn policy_that_prevents_a_restore_is_a_warning_until_its_hint_is_followed() {
    for (settings, is_prevented) in [
        ("baseline = 'Enforce'", false),
        ("allowed_images = 'r.test/*'", true),
        ("allowed_images = 'docker.io/velero/velero-plugin-for-aws:*'", true),
        ("allowed_images = 'r.test/* | docker.io/velero/velero:*'", false),
        ("allowed_images = 'docker.io/velero/velero:v1.18.1'", false),
        ("allowed_images = 'docker.io/*'", false),
        ("signer = 'KEY'", true),
        ("signer = 'KEY', signed_images = ['r.test/*', 'docker.io/*']", true),
        ("signer = 'KEY', signed_images = ['r.test/*']", false),
    ] {
        let policy = format!("platform.policy = {{ name = 'kyverno', {settings} }}");
        let warnings = format!("{:?}", loaded(&format!("{policy}\n{VELERO}")).warnings);

        assert_eq!(warnings.contains("cannot restore volumes"), is_prevented, "{settings}: {warnings}");
        assert!(!format!("{:?}", loaded(&policy).warnings).contains("Velero"));
    }
}

#[test]
fn local_volumes_get_the_type_that_velero_reads_only_with_backups() {
    for (backup, has_type) in [(VELERO, true), ("", false)] {
        let charts = loaded(&format!("platform.storage = 'local-path'\n{backup}")).inventory.charts;
        let storage = charts.iter().find(|chart| chart.name == "local-path").unwrap();

        assert_eq!(storage.values_texts().concat().contains("defaultVolumeType"), has_type);
    }
}

#[test]
fn example_key_of_another_project_is_a_warning_in_every_list_of_keys() {
    let signers = "[{ name = 'a', key = 'RWQf6LRCGA9i53mlYecO4IzT51TGPpvWucNSCh1CBM0QTaLn73Y7GFO3' }]";
    let unsigned = "trust.allow_unsigned_bundle = 'I accept unsigned bundles'";

    for settings in [
        format!("trust.signers = {signers}"),
        format!("{unsigned}\ntrust.approvals = 1\ntrust.approvers = {signers}"),
        format!("{unsigned}\ntrust.operators = {signers}"),
        format!("backup.signers = {signers}"),
        "backup.recipients = ['age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p']".to_owned(),
    ] {
        assert!(format!("{:?}", loaded(&settings).warnings).contains("this example key"), "{settings}");
    }
}

#[test]
fn kubernetes_beyond_the_range_of_a_component_is_a_warning_until_a_later_chart_is_set() {
    for (kubernetes, chart, is_beyond) in [
        ("1.36.2", "", false),
        ("1.37.0", "", true),
        ("1.37.0", ", version = 'v1.20.0'", true),
        ("1.37.0", ", version = 'v1.21.9'", true),
        ("1.37.0", ", version = 'v1.22.0'", false),
    ] {
        let text =
            format!("{}platform.certificates = {{ name = 'cert-manager'{chart} }}", BASE.replace("1.36.2", kubernetes));
        let warnings = format!("{:?}", parse(&text).unwrap().warnings);

        assert_eq!(warnings.contains("up to Kubernetes 1.36, not 1.37"), is_beyond, "{text}");
    }
}
