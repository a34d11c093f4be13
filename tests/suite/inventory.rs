//! Inventory files: samples, golden diagnostics, the schema in the repository, and arbitrary text.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

use proptest::prelude::*;
use provision::core::error::Kind;
use provision::inventory::{self, Diagnostic, Inventory};

type Tested = Result<(), Box<dyn Error>>;

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

/// The TOML files of a directory of the repository, with their names.
fn files(dir: &str) -> Result<Vec<(String, String)>, Box<dyn Error>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(root().join(dir))? {
        let path = entry?.path();
        if path.extension().is_some_and(|e| e == "toml") {
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            found.push((name, fs::read_to_string(&path)?));
        }
    }
    found.sort();
    assert!(!found.is_empty(), "{dir} holds no inventories");
    Ok(found)
}

/// Compares `actual` with the `.golden` file of this TOML file. UPDATE_GOLDEN=1 rewrites the golden file.
fn golden(path: &Path, actual: &str) -> Tested {
    let path = path.with_extension("golden");
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(&path, actual)?;
    }
    let expected = fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(expected, actual, "{} differs; UPDATE_GOLDEN=1 rewrites it", path.display());
    Ok(())
}

#[test]
fn every_sample_validates_without_warnings() -> Tested {
    for (name, text) in files("inventories")? {
        let loaded = inventory::parse(&text).map_err(|d| inventory::render(&name, &text, &d))?;
        assert_eq!(loaded.warnings, [], "{name}");
        assert!(!loaded.inventory.control_planes().is_empty());
    }
    Ok(())
}

#[test]
fn valid_inventories_produce_exactly_the_golden_warnings() -> Tested {
    for (name, text) in files("tests/data/inventory/valid")? {
        let loaded = inventory::parse(&text).map_err(|d| inventory::render(&name, &text, &d))?;
        let shown = inventory::render(&name, &text, &loaded.warnings);
        golden(&root().join("tests/data/inventory/valid").join(&name), &shown)?;
    }
    Ok(())
}

#[test]
fn invalid_inventories_produce_exactly_the_golden_diagnostics() -> Tested {
    for (name, text) in files("tests/data/inventory/invalid")? {
        let diagnostics = inventory::parse(&text).err().ok_or_else(|| format!("{name} is valid"))?;
        let shown = inventory::render(&name, &text, &diagnostics);
        assert!(!shown.contains("hunter2"), "a secret is shown:\n{shown}");
        golden(&root().join("tests/data/inventory/invalid").join(&name), &shown)?;
    }
    Ok(())
}

/// The paths of all strings and of all keys that users choose, in a document with every table.
fn places(path: &[String], value: &toml::Value, strings: &mut Vec<Vec<String>>) {
    match value {
        toml::Value::String(_) => strings.push(path.to_vec()),
        toml::Value::Array(items) => {
            items.iter().enumerate().for_each(|(n, item)| places(&[path, &[n.to_string()]].concat(), item, strings));
        }
        toml::Value::Table(table) => {
            table.iter().for_each(|(key, value)| places(&[path, std::slice::from_ref(key)].concat(), value, strings));
        }
        _ => {}
    }
}

fn string_at<'a>(value: &'a mut toml::Value, path: &[String]) -> Option<&'a mut toml::Value> {
    path.iter().try_fold(value, |value, part| match value {
        toml::Value::Array(items) => items.get_mut(part.parse::<usize>().ok()?),
        toml::Value::Table(table) => table.get_mut(part),
        _ => None,
    })
}

#[test]
fn hidden_character_in_any_string_is_refused_with_its_position() -> Tested {
    let document: toml::Value = toml::from_str(include_str!("../data/inventory/valid/every-table.toml"))?;
    let mut strings = Vec::new();
    places(&[], &document, &mut strings);
    assert!(strings.len() > 90, "only {} strings", strings.len());
    // Values that are passed on and commands may have several lines.
    let lines = ["systemReserved", "mode", "existingSecret", "command"];
    for path in strings {
        let name = path.join(".");
        let key = path.iter().rfind(|p| p.parse::<usize>().is_err()).ok_or("no key")?;
        for c in ['\n', '\t', '\0', '\u{1b}', '\u{7f}', '\u{85}', '\u{2028}', '\u{202e}', '\u{2066}'] {
            let mut changed = document.clone();
            let Some(toml::Value::String(text)) = string_at(&mut changed, &path) else { return Err(name.into()) };
            text.insert(text.chars().next().map_or(0, char::len_utf8), c);
            let written = toml::to_string(&changed)?;
            let passed_on = lines.iter().any(|l| path.contains(&(*l).to_owned()))
                && ["kubelet", "kube_proxy", "charts", "upgrade"].contains(&path[0].as_str());
            match inventory::parse(&written) {
                Ok(_) => assert!(passed_on && matches!(c, '\n' | '\t'), "{name} takes {c:?}"),
                Err(found) => {
                    assert!(!passed_on || !matches!(c, '\n' | '\t'), "{name} refuses {c:?}");
                    let at_key = |d: &Diagnostic| {
                        let line = written.lines().nth(d.line - 1).unwrap_or_default();
                        d.severity == inventory::Severity::Error && line.contains(key.as_str())
                    };
                    assert!(found.iter().any(at_key), "{name} with {c:?}: {found:?}");
                    assert!(found.iter().all(|d| d.column > 0 && !d.message.contains(c)), "{name}: {found:?}");
                }
            }
        }
    }
    Ok(())
}

#[test]
fn unusual_but_valid_values_are_accepted() -> Tested {
    let more = r#"
        [apiserver]
        cert_sans = ["api.example", "*.api.example", "192.0.2.1", "fd00::1"]
        [apiserver.extra_args]
        log_dir = "/var/log/kube apiserver"
        "oidc-required-claim" = "groups=a b, \"c\" 'd' \\e %f $g {h} [i] # j"
        [kubelet.extra_args]
        "system-reserved" = "cpu=100m,memory=1Gi"
        "feature-gates" = ""
        [kubelet.config]
        text = """
        several
        \tlines"""
        [kubeadm]
        image_repository = "registry.example:5000/mirror/k8s"
        ignore_preflight_errors = ["all", "FileContent--proc-sys-net-ipv4-ip_forward"]
        [verify]
        image = "busybox@sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
        [defaults]
        user = 'EXAMPLE\admin'
        key_file = "~/keys of mine/id"
        jump = { address = "Bastion_1", user = "admin@example" }
        [[upgrade.gates]]
        name = "shop"
        command = "kubectl get pods \\\n\t-n 'shop' | grep -q \"ready\""
        [[trust.signers]]
        name = "Équipe de sécurité"
        key = "RWQW+o4pUlwAC+4VmavCcAf/wMvRpbmOYbB1KQBIGs6o1vTHsRLZ+bgR"
    "#;
    let text = format!("{}\n{more}", include_str!("../data/inventory/valid/smallest.toml"));
    inventory::parse(&text).map_err(|d| inventory::render("test", &text, &d))?;
    // The line endings of an editor on Windows.
    let text = text.replace('\n', "\r\n");
    inventory::parse(&text).map_err(|d| inventory::render("test", &text, &d))?;
    Ok(())
}

const CLUSTER: &str = "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n";
const EXTERNAL: &str = "[endpoint]\nmode = \"external\"\nhost = \"api.example\"\n";
const HOST: &str = "[[hosts]]\nname = \"a\"\naddress = \"192.0.2.1\"\nrole = \"control-plane\"\n";

#[test]
fn setting_that_a_cluster_component_would_reject_is_refused_with_its_position() {
    let endpoint =
        |mode: &str, more: &str| format!("[endpoint]\nmode = \"{mode}\"\ninterface = \"eth0\"\n{more}\n{HOST}");
    for (text, place, why) in [
        (
            format!("{EXTERNAL}[network]\npods = [\"fd00:244::/56\"]\n{HOST}"),
            "[\"fd00:244::/56\"]",
            "do not have the same address families",
        ),
        (
            format!("{EXTERNAL}{}", HOST.replace("192.0.2.1", "169.254.1.1")),
            "\"169.254.1.1\"",
            "cannot be the address of a node",
        ),
        (
            format!(
                "{EXTERNAL}[defaults]\ntaints = [\"a=b:NoSchedule\"]\n{HOST}taints = [\"a:NoExecute\", \"a:NoSchedule\"]\n"
            ),
            "[\"a:NoExecute\", \"a:NoSchedule\"]",
            "gets both taints \"a=b:NoSchedule\" and \"a:NoSchedule\"",
        ),
        (
            format!("{}{HOST}", EXTERNAL.replace("api.example", "192.0.2.300")),
            "\"192.0.2.300\"",
            "neither a DNS name nor an address",
        ),
        (
            format!("{EXTERNAL}[apiserver]\ncert_sans = [\"192.0.2.300\"]\n{HOST}"),
            "\"192.0.2.300\"",
            "neither a DNS name nor an address",
        ),
        (
            endpoint("keepalived-haproxy", "host = \"fd00::10\""),
            "\"fd00::10\"",
            "is of another family than 192.0.2.1 of host \"a\"",
        ),
        (
            endpoint("kube-vip", "host = \"fd00::10\"") + "second_address = \"fd00::10\"\n",
            "\"fd00::10\"",
            "the virtual address fd00::10 is the address of host \"a\"",
        ),
        (endpoint("haproxy", "port = 2381"), "2381", "port 2381 is used by etcd"),
        (endpoint("haproxy", "port = 10248"), "10248", "port 10248 is used by the kubelet"),
        (
            format!("{EXTERNAL}{}", HOST.replace("[[hosts]]", "[hosts]")),
            "[hosts]",
            "expected a list of tables, found a table",
        ),
    ] {
        let text = format!("{CLUSTER}{text}");
        let found = inventory::parse(&text).err().unwrap_or_default();
        let errors = found.iter().filter(|d| d.severity == inventory::Severity::Error);
        let mut places = errors.filter(|d| d.message.contains(why)).map(|d| text.get(d.span.clone()));
        assert!(places.any(|found| found == Some(place)), "{}", inventory::render("x.toml", &text, &found));
    }
}

#[test]
fn warnings_name_settings_without_effect_and_not_working_settings() -> Tested {
    let etcd = "[etcd]\nmode = \"external\"\nendpoints = [\"https://192.0.2.31:2379\"]\nca_file = \"/e/ca\"\n\
                cert_file = \"/e/crt\"\nkey_file = \"/e/key\"\n";
    let second = HOST.replace("\"a\"", "\"b\"").replace("192.0.2.1", "192.0.2.2");
    let warnings = |more: &str| {
        let text = format!("{CLUSTER}{EXTERNAL}{more}{HOST}{second}");
        inventory::parse(&text).map(|loaded| loaded.warnings).map_err(|d| inventory::render("x.toml", &text, &d))
    };
    // The two control planes have no members of etcd.
    assert_eq!(warnings(etcd)?, []);
    assert!(warnings("")?.iter().any(|d| d.message == "2 control planes are an even number"));
    let unused = warnings(&format!("{etcd}[scheduler]\ncert_sans = [\"api.example\"]\n"))?;
    assert!(unused.len() == 1 && unused[0].message.starts_with("`cert_sans` has no effect"), "{unused:?}");
    Ok(())
}

/// The inventory's own parser and serde read the same values.
#[test]
fn inventory_parser_reads_the_same_values_as_serde() -> Tested {
    for (name, text) in files("inventories")?.into_iter().chain(files("tests/data/inventory/valid")?) {
        // These fill in settings that the text does not have.
        let text = text.replace("profile = \"hardened\"", "").replace("encryption = \"encryption.yaml\"", "");
        let ours = inventory::parse(&text).map_err(|d| inventory::render(&name, &text, &d))?;
        assert_eq!(ours.inventory, toml::from_str::<Inventory>(&text)?, "{name}");
    }
    Ok(())
}

#[test]
fn schema_file_in_the_repository_is_up_to_date() -> Tested {
    let path = root().join("inventories/inventory.schema.json");
    let actual = serde_json::to_string_pretty(inventory::schema())? + "\n";
    if std::env::var_os("UPDATE_SCHEMA").is_some() {
        fs::write(&path, &actual)?;
    }
    let expected = fs::read_to_string(&path).unwrap_or_default();
    assert!(expected == actual, "{} is out of date; UPDATE_SCHEMA=1 rewrites it", path.display());
    Ok(())
}

#[test]
fn unreadable_inventory_file_is_invalid_with_a_hint() -> Tested {
    let dir = tempfile::tempdir()?;
    let latin = dir.path().join("latin1.toml");
    fs::write(&latin, b"[cluster]\nname = \"\xe9\"\n")?;
    for path in [&dir.path().join("missing.toml"), &latin, dir.path()] {
        let error = inventory::load(path).err().ok_or("it was read")?;
        assert_eq!(error.kind(), Kind::Invalid);
        assert!(!error.hints().is_empty(), "{}", error.report());
    }
    let error = inventory::load(&root().join("tests/data/inventory/invalid/hosts.toml")).err().ok_or("it was read")?;
    assert!(error.report().contains("hosts.toml:"), "{}", error.report());
    Ok(())
}

#[test]
fn missing_ssh_key_file_causes_a_warning() -> Tested {
    let dir = tempfile::tempdir()?;
    let (file, key) = (dir.path().join("inventory.toml"), dir.path().join("id"));
    let jump = "jump = { address = \"bastion.example\", key_file = \"/nowhere/jump\" }";
    let defaults = format!("[defaults]\nkey_file = \"{}\"\n{jump}\n", key.display());
    fs::write(&file, format!("{}\n{defaults}", include_str!("../data/inventory/valid/smallest.toml")))?;
    let warned = |loaded: &inventory::Loaded| -> Vec<String> {
        loaded.warnings.iter().map(|w| loaded.text.get(w.span.clone()).unwrap_or_default().to_owned()).collect()
    };
    assert_eq!(warned(&inventory::load(&file)?), [format!("\"{}\"", key.display()), "\"/nowhere/jump\"".into()]);
    fs::write(&key, "")?;
    assert_eq!(warned(&inventory::load(&file)?), ["\"/nowhere/jump\""]);
    Ok(())
}

#[test]
fn registry_ca_file_is_loaded_and_refused_when_it_contains_a_private_key() -> Tested {
    let dir = tempfile::tempdir()?;
    let (file, ca) = (dir.path().join("inventory.toml"), dir.path().join("ca.crt"));
    let registry = "[registry]\nmode = \"external\"\nurls = [\"https://r.example\"]\nca_file = \"ca.crt\"\n";
    fs::write(&file, format!("{}\n{registry}", include_str!("../data/inventory/valid/smallest.toml")))?;
    let refused = || inventory::load(&file).err().map(|e| (e.kind(), e.report()));
    assert!(refused().is_some_and(|(kind, said)| kind == Kind::Invalid && said.contains("ca.crt")));
    let pem = "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n";
    for bad in ["nothing", &format!("{pem}-----BEGIN PRIVATE KEY-----\nhunter2\n")] {
        fs::write(&ca, bad)?;
        assert!(refused().is_some_and(|(kind, said)| kind == Kind::Invalid && !said.contains("hunter2")));
    }
    fs::write(&ca, pem)?;
    assert_eq!(inventory::load(&file)?.inventory.registry.ca.as_deref(), Some(pem));
    Ok(())
}

/// The file of an external CA contains only a certificate. Each problem has its place in the inventory.
#[test]
fn external_ca_files_are_loaded_and_refused_when_they_contain_a_private_key() -> Tested {
    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("inventory.toml");
    let table =
        "[certificates]\nmode = \"external\"\nca = \"ca.crt\"\nfront_proxy_ca = \"fp.crt\"\netcd_ca = \"etcd.crt\"\n";
    let text = format!("{}\n{table}", include_str!("../data/inventory/valid/smallest.toml"));
    fs::write(&file, &text)?;
    let line = text.lines().position(|l| l.starts_with("ca = ")).unwrap_or_default() + 1;
    let key = KeyPair::generate()?;
    let mut params = CertificateParams::new(Vec::new())?;
    let leaf = params.clone().self_signed(&key)?.pem();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca = params.self_signed(&key)?.pem();
    for name in ["fp.crt", "etcd.crt"] {
        fs::write(dir.path().join(name), &ca)?;
    }
    let wrong = |content: Option<&str>| -> Result<String, Box<dyn Error>> {
        let path = dir.path().join("ca.crt");
        content.map_or_else(|| Ok(()), |c| fs::write(&path, c))?;
        let error = inventory::load(&file).err().ok_or("it was read")?;
        assert_eq!(error.kind(), Kind::Invalid);
        let said = error.report();
        assert!(said.contains(&format!("inventory.toml:{line}:6")), "{said}");
        assert!(!said.contains(&key.serialize_pem()[40..60]), "{said}");
        Ok(said)
    };
    assert!(wrong(None)?.contains("failed to read ca.crt"));
    assert!(wrong(Some(&format!("{ca}{}", key.serialize_pem())))?.contains("ca.crt contains a private key"));
    assert!(wrong(Some(&leaf))?.contains("ca.crt does not contain the certificate of a CA"));
    for bad in ["", "hello", &ca.repeat(2)] {
        assert!(wrong(Some(bad))?.contains("ca.crt does not contain exactly one certificate in PEM"));
    }
    fs::write(dir.path().join("ca.crt"), format!("Certificate:\n    Data:\n{}", ca.replace('\n', "\r\n")))?;
    let loaded = inventory::load(&file)?;
    assert_eq!(loaded.warnings, []);
    assert_eq!(loaded.inventory.certificates.authorities.ca.as_deref(), Some(ca.replace('\r', "").as_str()));
    Ok(())
}

fn check_diagnostics(text: &str, diagnostics: &[Diagnostic]) -> Result<(), TestCaseError> {
    for d in diagnostics {
        prop_assert!(text.get(d.span.clone()).is_some_and(|t| !t.contains('\n')), "{d:?}");
        prop_assert!(d.line >= 1 && d.column >= 1 && d.line <= text.matches('\n').count() + 1);
        prop_assert!(!d.message.is_empty() && !d.help.is_empty(), "{d:?}");
    }
    let shown = inventory::render("x.toml", text, diagnostics);
    prop_assert!(!shown.contains("hunter2"), "{shown}");
    prop_assert!(!shown.chars().any(|c| c.is_control() && c != '\n'), "{shown:?}");
    Ok(())
}

fn check_parse(text: &str) -> Result<(), TestCaseError> {
    match inventory::parse(text) {
        Ok(loaded) => check_diagnostics(text, &loaded.warnings),
        Err(diagnostics) => {
            prop_assert!(!diagnostics.is_empty());
            check_diagnostics(text, &diagnostics)
        }
    }
}

/// One TOML value of any type.
fn value() -> impl Strategy<Value = String> {
    prop_oneof![
        any::<i64>().prop_map(|n| n.to_string()),
        any::<f32>().prop_map(|n| format!("{n:?}").replace("NaN", "nan")),
        any::<bool>().prop_map(|b| b.to_string()),
        "[ -~]{0,12}".prop_map(|s| format!("{s:?}")),
        Just("[]".into()),
        Just("{}".into()),
        Just("[{}, 1, \"a\", nan]".into()),
        Just("1979-05-27T07:32:00Z".into()),
        Just("\"::/0\"".into()),
        Just("\"https://me:hunter2@mirror.example/?q\"".into()),
        Just("[\"http://me:hunter2@192.168.10.31:2379/\"]".into()),
        Just("\"0.0.0.0/0\"".into()),
        Just("99999999999999999999".into()),
        Just("\"\"".into()),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(192))]

    #[test]
    fn arbitrary_inventory_file_is_loaded_or_refused_as_invalid(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let file = tempfile::NamedTempFile::new()?;
        fs::write(file.path(), &bytes)?;
        if let Err(error) = inventory::load(file.path()) {
            prop_assert_eq!(error.kind(), Kind::Invalid);
        }
    }

    #[test]
    fn arbitrary_text_produces_valid_diagnostics(text in "(?s).{0,120}") {
        check_parse(&text)?;
    }

    #[test]
    fn sample_with_a_removed_part_produces_valid_diagnostics(at in any::<usize>(), length in 0usize..60, put in "(?s).{0,4}") {
        let chars: Vec<char> = inventory::SAMPLE.chars().collect();
        let at = at % chars.len();
        let text: String = chars[..at].iter().copied().chain(put.chars()).chain(chars.iter().copied().skip(at + length)).collect();
        check_parse(&text)?;
    }

    #[test]
    fn inventory_with_an_arbitrary_value_produces_valid_diagnostics(which in any::<usize>(), put in value()) {
        let full = include_str!("../data/inventory/valid/every-table.toml");
        let lines: Vec<&str> = full.lines().collect();
        let set: Vec<usize> = (0..lines.len()).filter(|i| lines[*i].contains(" = ")).collect();
        let target = set[which % set.len()];
        let text: String = lines.iter().enumerate().map(|(i, line)| match line.split_once(" = ") {
            Some((key, _)) if i == target => format!("{key} = {put}\n"),
            _ => format!("{line}\n"),
        }).collect();
        check_parse(&text)?;
    }
}

fn with_name(name: &str, role: &str) -> Result<Inventory, Vec<Diagnostic>> {
    let etcd =
        if role == "etcd" { format!("[etcd]\nmode = \"external\"\nhosts = [\"{name}\"]\n") } else { String::new() };
    let text = format!(
        "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"haproxy\"\n{etcd}[[hosts]]\nname = \"cp1\"\n\
         address = \"10.0.0.1\"\nrole = \"control-plane\"\n[[hosts]]\nname = \"{name}\"\naddress = \"10.0.0.2\"\nrole = \"{role}\"\n"
    );
    inventory::parse(&text).map(|loaded| loaded.inventory)
}

/// DNS subdomains (RFC 1123), which the API server accepts as names of nodes.
#[test]
fn host_name_may_be_a_dns_subdomain_within_the_length_limits() {
    let long = format!("w.{}.{}.{}.{}", "a".repeat(63), "b".repeat(63), "c".repeat(63), "d".repeat(59));
    assert_eq!(long.len(), 253);
    let node = format!("w1.{}", "x".repeat(60));
    for (name, role) in [("w1.example.internal", "worker"), ("0.a-b.c", "worker"), (&node, "worker"), (&long, "etcd")] {
        assert!(with_name(name, role).is_ok(), "{name}: {:?}", with_name(name, role));
    }
    let longer = format!("{long}e");
    let label = format!("w.{}", "a".repeat(64));
    for (name, role, why) in [
        ("w1.", "worker", "is not a DNS name"),
        (".w1", "worker", "is not a DNS name"),
        ("w1..a", "worker", "is not a DNS name"),
        ("W1.example", "worker", "is not a DNS name"),
        ("w1.-a", "worker", "is not a DNS name"),
        ("w_1", "worker", "is not a DNS name"),
        (&label, "etcd", "is not a DNS name"),
        (&longer, "etcd", "is not a DNS name"),
        (&long, "worker", "a node's name has at most 63 characters"),
        ("api.t.internal", "worker", "is the name of the API endpoint too"),
    ] {
        let found = with_name(name, role).err().unwrap_or_default();
        let one = found.iter().find(|d| d.message.contains(why));
        assert!(one.is_some_and(|d| d.line == if role == "etcd" { 14 } else { 11 }), "{name}: {found:?}");
    }
}
