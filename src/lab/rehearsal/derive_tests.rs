#![expect(clippy::unwrap_used, reason = "tests")]

use std::path::Path;

use serde_json::{Value, json};

use super::derive::{Derived, Overlay, UNKNOWN_KEY, derive};
use super::draft::{Target, at};
use super::site::Site;
use super::up::{RehearsalOptions, lab_options};
use crate::bundle::wanted;
use crate::inventory::{Inventory, as_toml, catalog, load, parse_at};
use crate::lab::kernel::Kernel;
use crate::lab::model::Made;
use crate::lab::node::Os;

const SMALL: &str = r#"
cluster = { name = "production", version = "1.36.2" }
endpoint.mode = "haproxy"
hosts = [
  { name = "control-[1-5]", address = "203.0.113.[11-15]", role = "control-plane" },
  { name = "worker-[1-9]", address = "203.0.113.[21-29]", role = "worker" },
]
"#;

/// Everything that must not reach a lab contains "planted" or "203.0.113". None of its files exists.
const WITH_SECRETS: &str = r#"
cluster = { name = "production", version = "1.36.2" }
endpoint = { mode = "external", host = "api.planted.example", port = 443 }
notify = { webhook = "https://hooks.planted.example", secret_env = "planted", ca_file = "planted.crt" }
certificates = { mode = "external", ca = "planted.crt", front_proxy_ca = "planted.crt" }
dns = { forwarders = ["203.0.113.53"], hosts = { "git.planted.example" = ["203.0.113.5"] }, search = ["planted.example"] }
backup = { recipients = ["planted"], schedule = "daily", export = "scp $PROVISION_BACKUP planted:" }
verify.outside = ["ldap.planted.example:636"]
sources.kubernetes = "https://mirror.planted.example"
hooks = [{ name = "balancer", when = "before-join", command = "planted" }]
files = [{ path = "/etc/site.conf", source = "planted.conf", run = "planted" }]
git = [{ name = "apps", url = "https://git.planted.example/apps" }]
trust = { allow_unsigned_bundle = "I accept unsigned bundles", approvals = 1, approvers = [{ name = "a", key = "planted" }] }

[upgrade]
soak_s = 77
gates = [{ name = "shop", url = "https://shop.planted.example" }, { name = "local", command = "planted" }]

[etcd]
mode = "external"
endpoints = ["https://203.0.113.31:2379"]
ca_file = "/etc/planted/ca.crt"
cert_file = "/etc/planted/client.crt"
key_file = "/etc/planted/client.key"

[registry]
mode = "external"
urls = ["https://harbor.planted.example"]
auth = { user = "planted", password_file = "planted.txt" }

[runtime]
mirrors = { "docker.io" = ["https://harbor.planted.example"] }
containerd_config.plugins."io.containerd.cri.v1.images".registry.mirrors."planted.example".endpoint = ["https://a"]

[security]
profile = "hardened"
always_pull_images = true
oidc = { issuer = "https://login.planted.example", client_id = "planted", ca_file = "planted.crt" }
firewall = { mode = "nftables", ssh_sources = ["203.0.113.0/24"] }

[apiserver]
cert_sans = ["api.planted.example"]
files = [{ path = "/etc/planted/kms.yaml", source = "planted.yaml" }]

[apiserver.extra_args]
event-ttl = "47m"
encryption-provider-config = "/etc/planted/kms.yaml"
authorization-mode = "Node,Webhook,RBAC"
authorization-webhook-config-file = "/etc/planted/webhook.yaml"
service-account-issuer = "https://issuer.planted.example"

[kubelet.config]
maxPods = 57
systemReserved = { memory = "64Gi" }
tracing = { endpoint = "203.0.113.9:4317" }

[[kubeadm.patches]]
target = "kube-apiserver"
patch.spec.volumes = [{ name = "kms", hostPath = { path = "/run/planted" } }]

[[kubeadm.patches]]
target = "kube-scheduler"
patch.spec.priority = 2000001000

[defaults]
user = "planted"
key_file = "planted.key"
ssh_config = "planted.config"
jump = { address = "bastion.planted.example" }
time_servers = ["ntp.planted.example"]
ca_files = ["planted.crt"]
tuning.sysctls = { "vm.max_map_count" = "262144" }

[platform]
certificates = { name = "cert-manager", ca = "ca", ca_cert_file = "planted.crt", ca_key_file = "planted.key" }
load_balancer = { name = "metallb", pools = ["203.0.113.64/27"] }
ingress = { name = "traefik", values_files = ["planted.yaml"] }
backup = { name = "velero", url = "https://s3.planted.example" }

[[charts]]
name = "shop"
source = { path = "shop" }
values_files = ["planted.yaml"]
values = { replicas = 3, database = { host = "db.planted.example" } }

[[hosts]]
name = "planted-1"
address = "control.planted.example"
role = "control-plane"
password_file = "planted.txt"

[[hosts]]
name = "planted-2"
address = "203.0.113.21"
role = "worker"
labels = { disk = "ssd" }
"#;

/// The directories of a site and of its lab, and the options of the lab.
struct Case {
    site: tempfile::TempDir,
    lab: tempfile::TempDir,
    asked: RehearsalOptions,
    with: Option<Overlay>,
    can_serve_images: bool,
}

/// A derived inventory that is valid.
struct Lab {
    derived: Derived,
    written: Value,
    inventory: Inventory,
}

impl Case {
    fn new() -> Self {
        let (name, os) = ("test".to_owned(), Os::default());
        let asked =
            RehearsalOptions { name, control_planes: None, workers: None, with: None, os, node_image: None, vm: false };
        let [site, lab] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        Self { site, lab, asked, with: None, can_serve_images: false }
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.site.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    fn of(&self, inventory: &str) -> Lab {
        self.write("inventory.toml", inventory);
        self.of_file(&self.site.path().join("inventory.toml"))
    }

    fn of_file(&self, path: &Path) -> Lab {
        let site = Site::read(path).unwrap_or_else(|e| panic!("{}", e.report()));
        let options = lab_options(&site, &self.asked);
        let made = Made { nodes: options.nodes("10.89.77"), key_file: "/id".into(), signer: String::new() };
        let target = Target {
            options: &options,
            made: &made,
            kernel: Kernel::default(),
            can_serve_images: self.can_serve_images,
        };
        let derived = derive(&site, &target, self.with.as_ref(), self.lab.path()).unwrap();
        assert!(!derived.text.contains(UNKNOWN_KEY), "{}", derived.text);

        let path = self.lab.path().join("inventory.toml");
        std::fs::write(&path, &derived.text).unwrap();
        let inventory = load(&path).unwrap_or_else(|e| panic!("{}\n{}", e.report(), derived.text)).inventory;
        Lab { written: toml::from_str(&derived.text).unwrap(), inventory, derived }
    }
}

impl Lab {
    fn get(&self, key: &str) -> &Value {
        at(&self.written, key)
    }

    /// Checks that each change is in the list and in the comment of the inventory.
    fn assert_lists(&self, changes: &[(&str, &str)]) {
        let listed = json!(self.derived.changes);
        for (change, key) in changes {
            let is_listed = listed.as_array().unwrap().iter().any(|own| own["key"] == *key && own["change"] == *change);
            let text = &self.derived.text;
            assert!(is_listed && text.contains(&format!("\n#   {change:8} {key}: ")), "{change} {key}:\n{text}");
        }
    }
}

#[test]
fn no_secret_address_or_command_of_the_site_reaches_the_lab() {
    let case = Case::new();
    let lab = case.of(WITH_SECRETS);
    let text = &lab.derived.text;

    assert!(!text.contains("planted") && !text.contains("203.0.113"), "{text}");
    assert!(crate::lab::is_of_lab(text));
    let files = lab.inventory.private_files();
    assert!(files.iter().all(|file| file.starts_with(case.lab.path()) || file == Path::new("/id")), "{files:?}");
    assert!(crate::plan::refuse_missing_files(&lab.inventory).is_ok());
    lab.assert_lists(&[
        ("omitted", "notify"),
        ("omitted", "hooks"),
        ("omitted", "upgrade.gates"),
        ("omitted", "charts.shop.values_files"),
        ("omitted", "platform.ingress.traefik.values_files"),
        ("omitted", "platform.backup.velero"),
        ("omitted", "kubelet.config.systemReserved"),
        ("omitted", "defaults.tuning.sysctls"),
        ("replaced", "charts.shop.values.database.host"),
        ("replaced", "platform.certificates.cert-manager.ca_key_file"),
        ("replaced", "hosts"),
        ("added", "runtime.restrict_oom_score_adj"),
    ]);
}

#[test]
fn settings_are_kept_and_services_of_the_site_get_substitutes() {
    let mut case = Case::new();
    let lab = case.of(WITH_SECRETS);
    for (key, value) in [
        ("cluster", json!({ "name": "test", "version": "1.36.2" })),
        ("endpoint", json!({ "mode": "first-node" })),
        ("etcd", json!({ "mode": "external", "hosts": ["cp1"] })),
        ("registry", json!({ "mode": "preload" })),
        ("trust", json!({ "allow_unsigned_bundle": "I accept unsigned bundles" })),
        ("upgrade", json!({ "soak_s": 77 })),
        ("apiserver.extra_args", json!({ "event-ttl": "47m", "authorization-mode": "Node,RBAC" })),
        ("kubelet.config.maxPods", json!(57)),
        ("kubelet.config.tracing", Value::Null),
        (
            "kubeadm.patches",
            json!([{ "target": "kube-scheduler", "patch": { "spec": { "priority": 2_000_001_000 } } }]),
        ),
        ("platform.load_balancer.pools", json!(["10.89.77.200-10.89.77.250"])),
        ("security.encryption", json!("encryption.yaml")),
    ] {
        assert_eq!(*lab.get(key), value, "{key}");
    }
    assert_eq!(lab.get("hosts")[1]["labels"], json!({ "disk": "ssd" }));

    (case.can_serve_images, case.asked.vm, case.asked.workers) = (true, true, Some(1));
    let lab = case.of(WITH_SECRETS);
    assert_eq!(*lab.get("registry"), json!({ "mode": "builtin", "hosts": ["w1", "cp1"] }));
    assert!(lab.inventory.security.always_pull_images && !lab.inventory.defaults.tuning.sysctls.is_empty());
}

#[test]
fn next_inventory_of_the_site_keeps_the_keys_of_the_lab() {
    let case = Case::new();
    let keys = || {
        let names = ["encryption.yaml", "backup.key", "secrets/cert-manager.crt", "secrets/cert-manager.key"];
        names.map(|name| std::fs::read_to_string(case.lab.path().join(name)).unwrap())
    };
    let (before, first_keys) = (case.of(WITH_SECRETS), keys());

    let after = case.of(&WITH_SECRETS.replace("1.36.2", "1.36.3"));
    assert_eq!(after.derived.text, before.derived.text.replace("1.36.2", "1.36.3"));
    assert!(keys() == first_keys);
}

#[test]
fn lab_of_each_sample_needs_exactly_the_parts_of_its_bundle() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("inventories");
    let samples = std::fs::read_dir(&root).unwrap().map(|entry| entry.unwrap().path());
    let mut samples: Vec<_> = samples.filter(|path| path.extension().is_some_and(|end| end == "toml")).collect();
    samples.push(root.join("estate/production.toml"));
    assert!(samples.len() > 10);

    for path in samples {
        let mut site = parse_at(&path, &std::fs::read_to_string(&path).unwrap()).unwrap().inventory;
        let lab = Case::new().of_file(&path).inventory;

        // A lab has no GPU. Without the release of its RuntimeClass, the estate needs no helm.
        if path.ends_with("estate/production.toml") {
            assert_eq!((site.charts.len(), lab.charts.len()), (1, 0));
            site.charts.clear();
        }
        let parts = |inv: &Inventory| {
            let wanted = wanted(inv).unwrap();
            let files: Vec<_> = wanted.files.into_iter().map(|file| (file.name, file.version, file.arch)).collect();
            (files, wanted.images, inv.etcd.mode, inv.manifests.clone())
        };
        assert_eq!(parts(&lab), parts(&site), "{}", path.display());
    }
}

#[test]
fn no_component_of_the_catalogue_keeps_an_address_of_the_site() {
    for entry in catalog() {
        // Patterns of images name their registry, and are no address to connect to.
        let settings = entry.settings.iter().filter(|(name, _)| !name.ends_with("_images"));
        let settings: String = settings.map(|(name, s)| format!(", {name} = {}", as_toml(&s.example))).collect();
        let line = format!("platform.{} = {{ name = \"{}\"{settings} }}", entry.layer, entry.name);

        let lab = Case::new().of(&format!("{SMALL}{line}"));
        let text = &lab.derived.text;
        assert!(!text.contains("example.internal") && !text.contains("192.0.2."), "{text}");
        assert!(crate::plan::refuse_missing_files(&lab.inventory).is_ok(), "{text}");
    }
}

#[test]
fn components_that_need_omitted_storage_are_omitted_too() {
    let platform = "verify.skip_components = ['loki']\n[platform]\nstorage = 'longhorn'\nlogging = 'loki'\n\
        monitoring = { name = 'kube-prometheus-stack', storage = '200Gi' }";
    let mut case = Case::new();
    let lab = case.of(&format!("{SMALL}{platform}"));
    assert_eq!(*lab.get("platform"), json!({ "monitoring": { "name": "kube-prometheus-stack" } }));
    lab.assert_lists(&[("omitted", "platform.storage.longhorn"), ("omitted", "platform.logging.loki")]);

    case.asked.vm = true;
    assert_eq!(case.of(&format!("{SMALL}{platform}")).inventory.platform.entries().count(), 3);
}

#[test]
fn workers_without_taints_come_first_and_then_one_of_each_pool() {
    let site = r#"
        cluster = { name = "production", version = "1.36.2" }
        endpoint = { mode = "kube-vip", host = "203.0.113.10" }
        pools = { gpu = { taints = ["gpu:NoSchedule"] }, general = { size = 5 } }
        hosts = [
          { name = "control", address = "203.0.113.11", role = "control-plane", zone = "a" },
          { name = "gpu-[1-2]", address = "203.0.113.[21-22]", role = "worker", pool = "gpu" },
          { name = "general-[1-5]", address = "203.0.113.[31-35]", role = "worker", pool = "general" },
        ]"#;
    let mut case = Case::new();
    let pools = |lab: &Lab| lab.inventory.workers().into_iter().filter_map(|node| node.pool).collect::<Vec<_>>();

    let lab = case.of(site);
    assert_eq!(pools(&lab), ["general", "general"]);
    assert!(lab.derived.text.contains("3 in place of 8; these pools have none: gpu\n"), "{}", lab.derived.text);
    let control_plane = json!({ "name": "cp1", "address": "10.89.77.11", "role": "control-plane", "zone": "a" });
    assert_eq!((&lab.get("hosts")[0], lab.get("endpoint.host")), (&control_plane, &json!("10.89.77.10")));

    case.asked.workers = Some(3);
    assert_eq!(pools(&case.of(site)), ["general", "general", "gpu"]);
    case.asked.workers = Some(0);
    assert_eq!(case.of(site).get("hosts")[0]["role"], "both");
}

#[test]
fn networks_are_kept_unless_the_lab_cannot_use_them() {
    let pods = |network: &str| Case::new().of(&format!("{SMALL}[network]\n{network}")).inventory.network.pods;
    for (network, wanted) in [
        ("pods = ['172.20.0.0/14']", "172.20.0.0/14"),
        ("pods = ['fd00:10::/56', '172.20.0.0/14']\nservices = ['fd00:11::/112', '10.96.0.0/16']", "172.20.0.0/14"),
        ("pods = ['10.64.0.0/11']\nnode_prefix = 16", "10.244.0.0/16"),
    ] {
        assert_eq!(json!(pods(network)), json!([wanted]));
    }
}

#[test]
fn packages_are_kept_only_for_the_release_of_the_nodes() {
    let site = format!(
        "{SMALL}[[packages.repository]]\nname = 'debian'\ntype = 'deb'\nurl = 'https://planted.example'\n\
         suite = 'trixie'\ncomponents = ['main']\nkeyring = 'debian.gpg'\nnames = ['socat']\n"
    );
    let mut case = Case::new();
    case.of(&site).assert_lists(&[("omitted", "packages.repository")]);

    case.asked.os = Os::Debian13;
    let lab = case.of(&site);
    assert_eq!(lab.inventory.packages.repository[0].names, ["socat"]);
    lab.assert_lists(&[("replaced", "packages.repository.debian.url"), ("added", "packages.reboot")]);

    (case.asked.os, case.asked.node_image) = (Os::default(), Some("site/linux".into()));
    assert_eq!(case.of(&site).inventory.packages.repository[0].names, ["socat"]);
}

#[test]
fn lists_and_components_of_an_included_file_are_copied_without_their_secrets() {
    let component = |name: &str, file: &str| {
        format!(
            "name = '{name}'\nlayer = 'other'\ntitle = 'A shop'\nlicence = 'MIT'\nnamespace = '{name}'\n\
             pod_security = 'restricted'\nsource = {{ path = '{name}' }}\n{file}"
        )
    };
    let secret = |file: &str| format!("[[secrets]]\nname = 'login'\ntype = 'Opaque'\nfiles = {{ word = '{file}' }}\n");
    let setting = "[settings.login_file]\nhelp = 'the login'\nexample = 'login.txt'\ndefault = 'login.txt'\n";
    let case = Case::new();
    case.write("shared/own/shop.toml", &component("shop", &(secret("@login_file@") + setting)));
    case.write("shared/own/fixed.toml", &component("fixed", &secret("/etc/site/login.txt")));
    case.write("shared/images.txt", "quay.io/shop/web:v1\n");
    let common = "images.files = ['images.txt']\nplatform = { catalog = 'own', other = ['shop', 'fixed'] }";
    case.write("shared/common.toml", common);

    let lab = case.of(&format!("include = ['shared/common.toml']{SMALL}"));
    assert_eq!(lab.inventory.images.all().collect::<Vec<_>>(), ["quay.io/shop/web:v1"]);
    assert_eq!(*lab.get("platform.other"), json!({ "name": "shop", "login_file": "secrets/shop.password" }));
    assert!(crate::plan::refuse_missing_files(&lab.inventory).is_ok());
    lab.assert_lists(&[("omitted", "platform.other.fixed")]);
}

#[test]
fn overlay_amends_a_chart_and_a_component_and_is_listed() {
    let mut case = Case::new();
    let text = "platform.ingress.values.replicas = 1\n[[charts]]\nname = 'shop'\nvalues.motto = 'test'\n";
    case.with = Some(Overlay { path: "test.toml".into(), text: text.into() });

    let lab = case.of(WITH_SECRETS);
    assert_eq!(*lab.get("platform.ingress"), json!({ "name": "traefik", "values": { "replicas": 1 } }));
    let values = &lab.get("charts")[0]["values"];
    assert_eq!((&values["replicas"], &values["motto"]), (&json!(3), &json!("test")));
    lab.assert_lists(&[("added", "charts.shop.values.motto")]);
}
