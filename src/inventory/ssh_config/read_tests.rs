use std::collections::BTreeMap;

use super::*;
use crate::inventory::file::parse::{Loaded, diagnose_with};
use crate::inventory::{Diagnostic, Node, Severity};

/// Files by their paths.
struct InMemory(BTreeMap<&'static str, String>);

impl Files for InMemory {
    fn read(&self, path: &Path) -> Option<io::Result<String>> {
        let text = self.0.get(path.to_str().unwrap_or_default()).cloned();
        Some(text.ok_or_else(|| io::Error::from(io::ErrorKind::NotFound)))
    }
    fn glob(&self, pattern: &str) -> Vec<PathBuf> {
        self.0.keys().filter(|name| super::super::matches(pattern, name)).map(PathBuf::from).collect()
    }
    fn exists(&self, path: &Path) -> bool {
        self.0.contains_key(path.to_str().unwrap_or_default())
    }
    fn home(&self) -> PathBuf {
        "/home/me".into()
    }
    fn local_user(&self) -> String {
        "me".into()
    }
}

const CONFIG: &str = r"
Include /conf.d/*
Host w1
    HostName 203.0.113.1
    User admin
    Port 2201
    IdentityFile /keys/gone
    IdentityFile %d/w1
Host w2
    ProxyJump ops@outer:2222,inner
Host outer
    HostName outer.example
    User nobody
    ProxyJump first
Host w3
    ProxyJump none
Host *
    ProxyJump inner
Host loop
    HostName 203.0.113.9
";

fn inventory(hosts: &str) -> String {
    format!(
        "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"first-node\"\n[defaults]\nssh_config = \"/c\"\n\
         [[hosts]]\nname = \"cp1\"\naddress = \"10.0.0.1\"\nrole = \"control-plane\"\n{hosts}"
    )
}

fn loaded(hosts: &str, config: &str) -> Result<Loaded, Vec<Diagnostic>> {
    let files = BTreeMap::from([
        ("/c", config.to_owned()),
        ("/home/me/w1", String::new()),
        ("/conf.d/inner", "Host inner\n HostName 198.51.100.2\n ProxyJump none\nHost first\n ProxyJump none\n".into()),
    ]);
    diagnose_with(&inventory(hosts), &InMemory(files))
}

fn nodes_of(loaded: &Loaded) -> BTreeMap<String, Node> {
    loaded.inventory.nodes().into_iter().map(|n| (n.name.clone(), n)).collect()
}

fn loaded_nodes(hosts: &str, config: &str) -> Result<BTreeMap<String, Node>, Vec<Diagnostic>> {
    loaded(hosts, config).map(|loaded| nodes_of(&loaded))
}

fn worker(name: &str, address: u8, more: &str) -> String {
    format!("[[hosts]]\nname = \"{name}\"\naddress = \"10.0.0.{address}\"\nrole = \"worker\"\n{more}\n")
}

fn jump_hosts(node: &Node) -> Vec<String> {
    let user = |j: &Jump| j.user.clone().unwrap_or_default();
    node.ssh.jumps.iter().map(|j| format!("{}@{}:{}", user(j), j.address, j.port.unwrap_or(22))).collect()
}

#[test]
fn ssh_settings_missing_in_the_inventory_come_from_ssh_config() {
    let hosts = worker("w1", 2, "") + &worker("w2", 3, "") + &worker("w3", 4, "") + &worker("w4", 5, "");
    let nodes = loaded_nodes(&hosts, CONFIG).unwrap_or_else(|d| panic!("{d:?}"));
    let ssh = &nodes["w1"].ssh;
    assert_eq!((ssh.address.as_str(), ssh.user.as_str(), ssh.port), ("203.0.113.1", "admin", 2201));
    assert_eq!(ssh.key_file.as_deref(), Some(Path::new("/home/me/w1")), "the first that is there");
    assert_eq!(ssh.sudo.method, crate::inventory::SudoMethod::Passwordless, "admin is not root");
    // w2 has no HostName and no User, so the address of the inventory and the default user apply.
    assert_eq!((nodes["w2"].ssh.address.as_str(), nodes["w2"].ssh.user.as_str()), ("10.0.0.3", "root"));
    assert_eq!(jump_hosts(&nodes["w2"]), ["me@first:22", "ops@outer.example:2222", "me@198.51.100.2:22"]);
    assert_eq!(jump_hosts(&nodes["w3"]), [""; 0]);
    assert_eq!(jump_hosts(&nodes["w4"]), ["me@198.51.100.2:22"]);
}

#[test]
fn ssh_settings_of_the_inventory_override_ssh_config() {
    let own = "user = \"root\"\nport = 22\nkey_file = \"/k\"\njump = []\nssh_address = \"192.0.2.7\"";
    let alias = "ssh_address = \"w1\"\njump = { address = \"outer\", user = \"a\", port = 23 }";
    let nodes =
        loaded_nodes(&(worker("w1", 2, own) + &worker("w9", 3, alias)), CONFIG).unwrap_or_else(|d| panic!("{d:?}"));
    let ssh = &nodes["w1"].ssh;
    assert_eq!((ssh.address.as_str(), ssh.user.as_str(), ssh.port), ("192.0.2.7", "root", 22));
    assert_eq!((ssh.key_file.as_deref(), ssh.jumps.len()), (Some(Path::new("/k")), 0));
    // A name in `ssh_address` is looked up, and so are the names of jump hosts.
    assert_eq!((nodes["w9"].ssh.address.as_str(), nodes["w9"].ssh.port), ("203.0.113.1", 2201));
    assert_eq!(jump_hosts(&nodes["w9"]), ["me@first:22", "a@outer.example:23"]);
    let pool = "pool = \"p\"\n[pools.p]\npassword_env = \"PW\"\n";
    let nodes = loaded_nodes(&worker("w1", 2, pool), CONFIG).unwrap_or_else(|d| panic!("{d:?}"));
    assert_eq!(nodes["w1"].ssh.key_file, None, "a password of the inventory is used instead of IdentityFile");
}

#[test]
fn host_with_unsupported_ssh_config_is_unusable_and_the_inventory_still_loads() {
    for (config, expected) in [
        (
            "Host w1\n ProxyUseFdpass yes\n ProxyCommand nc -F %h %p\n",
            "/c:2: ProxyUseFdpass is not supported; the connection to host \"w1\" depends on it",
        ),
        ("Match exec \"true\"\n User x\n", "/c:2: `Match exec` is not supported"),
        ("Host w1\n ProxyJump w2\nHost w2\n ProxyJump w1\n", "the jump hosts of \"w1\" lead back to w1"),
        ("Host w1\n ProxyJump j1,j2,j3,j4,j5,j6,j7,j8,j9\n", "\"w1\" has more than 8 jump hosts"),
        ("Host w1\n ProxyJump -x\n", "\"-x\" in ProxyJump is not a jump host"),
        ("Host w1\n User \"a b\"\n", "\"a b\" is neither a host nor a login name"),
        ("Host w1\n Port 99999\n", "/c:2: the port is not a number"),
        ("Host \"w1\n", "/c:1: a quote is not closed"),
    ] {
        let loaded = loaded(&worker("w1", 2, ""), config).unwrap_or_else(|d| panic!("{config}: {d:?}"));
        let one = loaded.warnings.iter().find(|d| d.severity == Severity::Warning && d.message.contains(expected));
        assert!(one.is_some_and(|d| d.line == 7), "{config}: {:?}", loaded.warnings);
        let ssh = &nodes_of(&loaded)["w1"].ssh;
        assert!(ssh.unusable.as_ref().is_some_and(|why| why.contains(expected)), "{config}: {ssh:?}");
    }
    // Settings of the inventory itself do not depend on the configuration.
    let own = "user = \"a\"\nport = 22\nkey_file = \"/k\"\njump = []\nssh_address = \"192.0.2.7\"";
    let config =
        "Host *\n ProxyCommand nc %h %p\n Port x\nMatch exec \"true\"\n User x\n HostName y\n IdentityFile z\n";
    let nodes = loaded_nodes(&worker("w1", 2, own), config).unwrap_or_else(|d| panic!("{d:?}"));
    assert_eq!(nodes["w1"].ssh.unusable, None);
    assert!(nodes["cp1"].ssh.unusable.as_ref().is_some_and(|why| why.contains("\"cp1\"")), "{nodes:?}");
}

#[test]
fn inventory_loads_when_its_ssh_config_file_is_missing() {
    let loaded = diagnose_with(&inventory(&worker("w1", 2, "")), &InMemory(BTreeMap::new()));
    let loaded = loaded.unwrap_or_else(|d| panic!("{d:?}"));
    let missing = |text: &str| text.contains("failed to read /c");
    assert_eq!(loaded.warnings.iter().filter(|d| missing(&d.message)).count(), 1, "{:?}", loaded.warnings);
    for (name, node) in nodes_of(&loaded) {
        assert!(node.ssh.unusable.as_deref().is_some_and(missing), "{name}: {:?}", node.ssh);
    }
}

#[test]
fn jump_host_has_the_syntax_of_proxy_jump() {
    for (text, expected) in [
        ("a", Some((None, "a", None))),
        ("u@a:23", Some((Some("u"), "a", Some(23)))),
        ("ssh://u@a:23/", Some((Some("u"), "a", Some(23)))),
        ("u@[fd00::1]:23", Some((Some("u"), "fd00::1", Some(23)))),
        ("fd00::1", Some((None, "fd00::1", None))),
        ("a:0", None),
        ("a:x", None),
        ("-oProxyCommand=x", None),
        ("", None),
        ("u@", None),
    ] {
        let found = hop_of(text);
        let found = found.as_ref().map(|j| (j.user.as_deref(), j.address.as_str(), j.port));
        assert_eq!(found, expected, "{text}");
    }
}
