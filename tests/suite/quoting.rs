//! Hostile values in everything that is written to nodes, read back by a real parser. The value must be unchanged, and
//! the document must have no more keys, lines or words than with a harmless value.

pub mod readers;

use std::collections::BTreeSet;
use std::process::Command;

use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use provision::cluster::kubeadm::{ClusterImages, init_documents, join_document};
use provision::cluster::state::files::template::{self, Mirror};
use provision::core::escape;
use provision::host::Query;
use provision::inventory::{Inventory, Node, parse};

use readers::{environment, haproxy_words, shape, unit_commands, unit_keys};

const HARMLESS: &str = "harmless";

fn sample(file: &str) -> Inventory {
    let path = format!("{}/inventories/{file}", env!("CARGO_MANIFEST_DIR"));
    parse(&std::fs::read_to_string(path).unwrap()).unwrap().inventory
}

fn first(inv: &Inventory) -> Node {
    inv.control_planes().remove(0)
}

/// Text that tries to escape from its place, and arbitrary text. It contains no NUL, because neither arguments nor
/// these files can.
fn hostile() -> impl Strategy<Value = String> {
    let known = prop::sample::select(vec![
        "x\n      securityContext:\n        privileged: true",
        "x: y",
        "x #y",
        "x\\",
        "\"",
        "x\"\nprivileged = true\n\"",
        "'; touch /tmp/owned; '",
        "$(touch /tmp/owned)",
        "`id`",
        "%n",
        "$HOME",
        "${HOME}",
        "a ; b",
        "x\nExecStartPre=/bin/sh",
        "x\r\ny",
        "{{ x }}",
        "- x",
        "&a",
        "*a",
        "!x",
        "yes",
        "null",
        "1e3",
        "",
        " ",
        "\u{85}x",
        "\u{2028}x",
        "\u{202e}x",
        "\u{feff}x",
        "# x",
        "x\n]\n[plugins]",
        "x\"]\n[y",
    ])
    .prop_map(str::to_owned);
    prop_oneof![known, "([ -~]|\\PC|[\\x01-\\x1f\\x7f-\\u{9f}]){0,12}", "[\"'\\\\\n:#%$ {}\\[\\];,=ab]{0,8}"]
}

fn yaml(text: &str) -> yaml_serde::Value {
    yaml_serde::from_str(text).unwrap_or_else(|e| panic!("{text}: {e}"))
}

fn images() -> ClusterImages {
    ClusterImages {
        repository: "registry.k8s.io".into(),
        etcd_tag: None,
        coredns_tag: None,
        pause: "registry.k8s.io/pause:3.10".into(),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn hostile_value_in_static_pods_is_unchanged_and_adds_no_key(value in hostile()) {
        let inv = sample("ha-haproxy.toml");
        let pod = |image: &str| yaml(&template::haproxy_pod(&inv, "cfg", image).unwrap());
        let found = pod(&value);
        prop_assert_eq!(found["spec"]["containers"][0]["image"].as_str(), Some(value.as_str()));
        prop_assert_eq!(shape(&found), shape(&pod(HARMLESS)));

        let keepalived = sample("ha-keepalived.toml");
        let pod = |image: &str| yaml(&template::keepalived_pod(&keepalived, &first(&keepalived), image).unwrap());
        let found = pod(&value);
        prop_assert_eq!(found["spec"]["containers"][0]["image"].as_str(), Some(value.as_str()));
        prop_assert_eq!(shape(&found), shape(&pod(HARMLESS)));

        let pod = |value: &str| {
            let mut inv = sample("ha-kube-vip.toml");
            inv.endpoint.interface = Some(value.to_owned());
            inv.endpoint.host = Some(value.to_owned());
            yaml(&template::kube_vip_pod(&inv, &first(&inv), value, true).unwrap())
        };
        let found = pod(&value);
        let container = &found["spec"]["containers"][0];
        prop_assert_eq!(container["image"].as_str(), Some(value.as_str()));
        for name in ["vip_interface", "address"] {
            let all = container["env"].as_sequence().unwrap();
            let variable = all.iter().find(|v| v["name"] == name).unwrap();
            prop_assert_eq!(variable["value"].as_str(), Some(value.as_str()));
        }
        prop_assert_eq!(shape(&found), shape(&pod(HARMLESS)));
    }

    #[test]
    fn hostile_value_in_containerd_config_is_unchanged_and_adds_no_key(value in hostile()) {
        let inv = sample("ha-haproxy.toml");
        for (version, pointer) in [
            ("1.7.28", "/plugins/io.containerd.grpc.v1.cri/sandbox_image"),
            ("2.2.1", "/plugins/io.containerd.cri.v1.images/pinned_images/sandbox"),
        ] {
            let config = |pause: &str| -> serde_json::Value {
                toml::from_str(&template::containerd_config(&inv, version, pause).unwrap()).unwrap()
            };
            let found = config(&value);
            prop_assert_eq!(found.pointer(pointer).and_then(|v| v.as_str()), Some(value.as_str()));
            prop_assert_eq!(shape(&found), shape(&config(HARMLESS)));
        }
        let ca = format!("/{value}");
        let one = |url: &str| Mirror { ca: Some(ca.clone()), ..Mirror::plain(url) };
        let urls = [format!("a{value}"), format!("b{value}")];
        for (upstream, server) in [(true, format!("https://{value}")), (false, urls[1].clone())] {
            let text = template::hosts_toml(&value, &[one(&urls[0]), one(&urls[1])], upstream).unwrap();
            let hosts: toml::Table = text.parse().map_err(|e| TestCaseError::fail(format!("{text}: {e}")))?;
            prop_assert_eq!(hosts["server"].as_str(), Some(server.as_str()));
            let named: BTreeSet<&String> = hosts["host"].as_table().unwrap().keys().collect();
            prop_assert_eq!(named, urls.iter().take(if upstream { 2 } else { 1 }).collect());
            prop_assert_eq!(hosts["host"][&urls[0]]["ca"].as_str(), Some(ca.as_str()));
            prop_assert!(hosts.keys().all(|k| ["server", "host", "capabilities", "ca"].contains(&k.as_str())));
        }
    }

    #[test]
    fn hostile_value_in_systemd_units_is_unchanged_and_adds_no_line(value in hostile()) {
        let unit = |value: &str| {
            let mut inv = sample("own-etcd.toml");
            let mut node = inv.etcd_nodes().remove(0);
            inv.etcd.extra_args.insert("z".into(), value.to_owned());
            node.name = value.to_owned();
            template::etcd_unit(&inv, &node).unwrap()
        };
        let command = unit_commands(&unit(&value), "ExecStart").remove(0);
        prop_assert!(command.contains(&format!("--z={value}")), "{:?}", command);
        prop_assert!(command.contains(&format!("--name={value}")), "{:?}", command);
        prop_assert_eq!(command.len(), unit_commands(&unit(HARMLESS), "ExecStart")[0].len());
        prop_assert_eq!(unit_keys(&unit(&value)), unit_keys(&unit(HARMLESS)));

        let text = template::snapshot_service(&value, None, true).unwrap();
        prop_assert_eq!(&unit_commands(&text, "ExecStart")[0][4], &value);
        prop_assert_eq!(unit_keys(&text), unit_keys(&template::snapshot_service(HARMLESS, None, true).unwrap()));

        if let Ok(text) = template::snapshot_timer(&value) {
            prop_assert_eq!(unit_keys(&text), unit_keys(&template::snapshot_timer(HARMLESS).unwrap()));
            let line = format!("\nOnCalendar={}\n", value.replace('%', "%%"));
            prop_assert!(text.contains(&line), "{}", text);
        }

        let line = format!("[Service]\nExecStart=/bin/sh -c 'exec printf %%s {}'\n", escape::unit_shell_word(&value));
        let words = unit_commands(&line, "ExecStart").remove(0);
        prop_assert_eq!(&words[2], &format!("exec printf %s {}", escape::shell_quote(&value)));
        prop_assert_eq!(words.len(), 3);
    }

    #[test]
    fn hostile_value_in_environment_files_is_unchanged_and_adds_no_variable(value in hostile()) {
        // systemd drops a variable with any other control character.
        let value: String = value.chars().filter(|c| !c.is_ascii_control() || matches!(c, '\n' | '\t')).collect();
        let file = template::etcd_initial(&value, &[(value.clone(), "u".into())], "new");
        let found = environment(&file);
        let wanted = [
            ("ETCD_INITIAL_CLUSTER".to_owned(), format!("{value}=u")),
            ("ETCD_INITIAL_CLUSTER_STATE".to_owned(), "new".to_owned()),
            ("ETCD_INITIAL_CLUSTER_TOKEN".to_owned(), value),
        ];
        prop_assert_eq!(found, wanted);
    }

    #[test]
    fn hostile_value_in_load_balancer_config_is_unchanged_or_refused(value in hostile()) {
        let inv = sample("ha-haproxy.toml");
        let cfg = |name: &str| {
            let mut planes = inv.control_planes();
            planes[0].name = name.to_owned();
            template::haproxy_cfg(&inv, &planes, &first(&inv)).unwrap()
        };
        let (found, harmless) = (haproxy_words(&cfg(&value)), haproxy_words(&cfg(HARMLESS)));
        prop_assert_eq!(found.len(), harmless.len());
        for (found, harmless) in found.iter().zip(&harmless) {
            let wanted: Vec<&str> =
                harmless.iter().map(|w| if w == HARMLESS { value.as_str() } else { w.as_str() }).collect();
            prop_assert_eq!(found, &wanted);
        }

        // Values that keepalived's configuration, sysctl.d and modules-load.d cannot represent are refused.
        let mut keepalived = sample("ha-keepalived.toml");
        let conf = |inv: &Inventory| template::keepalived_conf(inv, &first(inv));
        let lines = conf(&keepalived).unwrap().lines().count();
        keepalived.endpoint.interface = Some(value.clone());
        if let Ok(text) = conf(&keepalived) {
            prop_assert_eq!(text.lines().count(), lines);
            let line = format!("\n    interface {value}\n");
            let special = [' ', '#', '!', '{', '}', '"', '$'];
            prop_assert!(text.contains(&line) && !value.contains(special));
        }
        if let Ok(text) = template::sysctl_conf(&[("a.b", &value)]) {
            prop_assert_eq!(text, format!("# Written by provision\na.b = {value}\n"));
        }
        if let Ok(text) = template::modules_conf(&[&value]) {
            prop_assert_eq!(text, format!("# Written by provision\n{value}\n"));
        }
        let key = format!("a {value}");
        prop_assert!(template::sysctl_conf(&[(&key, "1")]).is_err());
    }

    #[test]
    fn hostile_value_in_kubeadm_config_is_unchanged_and_adds_no_key(value in hostile()) {
        let documents = |value: &str| {
            let mut inv = sample("ha-haproxy.toml");
            inv.apiserver.extra_args.insert("z".into(), value.to_owned());
            inv.kubelet.extra_args.insert("z".into(), value.to_owned());
            inv.apiserver.cert_sans = vec![format!("a{value}")];
            let all = init_documents(&inv, &first(&inv), &images()).unwrap();
            let join = join_document(&inv, &inv.workers()[0], false).unwrap();
            let all = format!("{all}---\n{join}");
            yaml_serde::Deserializer::from_str(&all)
                .map(|d| serde::Deserialize::deserialize(d).unwrap())
                .collect::<Vec<yaml_serde::Value>>()
        };
        let found = documents(&value);
        let of = |args: &yaml_serde::Value| -> String {
            let all = args.as_sequence().unwrap();
            all.iter().find(|a| a["name"] == "z").unwrap()["value"].as_str().unwrap().to_owned()
        };
        prop_assert_eq!(of(&found[1]["apiServer"]["extraArgs"]), value.clone());
        // kubeadm writes `--name=value` with Go's %q; systemd reads that and splits it into words.
        for registration in [&found[0]["nodeRegistration"], &found[found.len() - 1]["nodeRegistration"]] {
            let argument = format!("--z={}", of(&registration["kubeletExtraArgs"]));
            prop_assert_eq!(escape::environment_words(&format!("{argument} --y")), [format!("--z={value}"), "--y".into()]);
        }
        let keys = |all: &[yaml_serde::Value]| all.iter().map(shape).collect::<Vec<_>>();
        prop_assert_eq!(keys(&found), keys(&documents(HARMLESS)));
    }
}

#[test]
fn hostile_shell_words_are_passed_as_single_arguments_and_not_executed() {
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let words: Vec<String> = std::iter::repeat_with(|| hostile().new_tree(&mut runner).unwrap().current())
        .take(400)
        .chain(["a\nb".into(), "'".into(), "-n".into(), "\\".into()])
        .collect();
    let printed = |script: &str| {
        let output = Command::new("sh").args(["-c", script]).env_clear().output().unwrap();
        assert!(output.status.success() && output.stderr.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));
        let text = String::from_utf8(output.stdout).unwrap();
        let mut all: Vec<String> = text.split('\0').map(str::to_owned).collect();
        assert_eq!(all.pop().as_deref(), Some(""));
        all
    };
    let quoted: Vec<String> = words.iter().map(|w| escape::shell_quote(w)).collect();
    assert_eq!(printed(&format!("printf '%s\\0' {}", quoted.join(" "))), words);

    let script = Query::Api.text_with(&words);
    let start = script.strip_suffix(Query::Api.text()).unwrap();
    assert_eq!(printed(&format!("{start}printf '%s\\0' \"$@\"")), words);
    let checked = Command::new("sh").args(["-n", "-c", &script]).output().unwrap();
    assert!(checked.status.success());
    let script = Query::Api.text_with(&["x\ntouch /tmp/owned\n"]);
    assert_eq!(script, format!("set -- 'x\ntouch /tmp/owned\n'\n{}", Query::Api.text()));
}

/// Checks the unit with systemd's own parser.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn systemd_accepts_units_with_hostile_words() {
    let dir = std::env::temp_dir().join(format!("provision-quoting-{}", std::process::id()));
    std::fs::create_dir_all(&dir).unwrap();
    let mut inv = sample("own-etcd.toml");
    for (n, value) in ["a b", "%n$HOME", "it's \"x\" \\", "x\nExecStartPre=/bin/false", ";", "\u{1}"].iter().enumerate()
    {
        inv.etcd.extra_args.insert(format!("z{n}"), (*value).to_owned());
    }
    // The program of a unit must exist.
    let text = template::etcd_unit(&inv, &inv.etcd_nodes()[0]).unwrap().replace("/usr/local/bin/etcd", "/bin/true");
    let path = dir.join("provision-etcd.service");
    std::fs::write(&path, text).unwrap();
    let output = Command::new("systemd-analyze").args(["verify", "--man=no"]).arg(&path).output();
    std::fs::remove_dir_all(&dir).unwrap();
    let output = output.expect("this test needs Debian's package systemd");
    let said = String::from_utf8_lossy(&output.stderr);
    let ours: Vec<&str> = said.lines().filter(|l| l.contains("provision-etcd.service:")).collect();
    assert_eq!(ours, Vec::<&str>::new());
}
