//! People log in at a real `OpenID Connect` provider, whose accounts and groups are in a real LDAP server.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use super::harness::{Lab, stderr, wait_for};
use crate::support::npm;

const PORT: &str = "9443";

const ENTRIES: &str = "\
dn: dc=example\nobjectClass: domain\ndc: example\n
dn: uid=ann,dc=example\nobjectClass: account\nobjectClass: simpleSecurityObject\nuid: ann\nuserPassword: right\n
dn: cn=shop-team,dc=example\nobjectClass: groupOfNames\ncn: shop-team\nmember: uid=ann,dc=example\n";

/// slapd on a Unix socket. It ends when this is dropped.
struct Directory {
    server: Child,
    url: String,
    _dir: tempfile::TempDir,
}

impl Directory {
    fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let at = dir.path().display().to_string();
        let (config, entries) = (format!("{at}/slapd.conf"), format!("{at}/entries.ldif"));
        let text = format!(
            "include /etc/ldap/schema/core.schema\ninclude /etc/ldap/schema/cosine.schema\nmodulepath /usr/lib/ldap\n\
             moduleload back_mdb\ndatabase mdb\nsuffix dc=example\ndirectory {at}\n"
        );
        std::fs::write(&config, text).unwrap();
        std::fs::write(&entries, ENTRIES).unwrap();
        let out = Command::new("/usr/sbin/slapadd").args(["-f", &config, "-l", &entries]).output().unwrap();
        assert!(out.status.success(), "{}", stderr(&out));
        let url = format!("ldapi://{}", format!("{at}/socket").replace('/', "%2F"));
        let server = Command::new("/usr/sbin/slapd").args(["-d", "0", "-f", &config, "-h", &url]).spawn().unwrap();
        let this = Self { server, url, _dir: dir };
        wait_for("slapd", 30, || {
            std::os::unix::net::UnixStream::connect(format!("{at}/socket")).map_err(|e| e.to_string())
        });
        this
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = self.server.kill().and_then(|()| self.server.wait());
    }
}

/// A group of the directory gets a role. The provider runs in the network of `node`, because the lab's nodes reach only
/// each other.
pub fn with_a_provider(lab: &Lab, node: &str, inventory: &str, bundle: &str) {
    println!("-- identity provider");
    let at = |name: &str| lab.file(&format!("login-{name}"));
    let address = lab.address(node);
    let issuer = format!("https://{address}:{PORT}");
    let out = Command::new("openssl")
        .args(["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=issuer", "-addext"])
        .args([&format!("subjectAltName=IP:{address}"), "-keyout", &at("key.pem"), "-out", &at("ca.pem")])
        .output()
        .unwrap();
    assert!(out.status.success(), "{}", stderr(&out));
    // Modules are searched beside the program.
    std::os::unix::fs::symlink(npm::install(&["oidc-provider@9.17.0"]), lab.file("node_modules")).unwrap();
    std::fs::write(at("issuer.mjs"), include_str!("../../lab/issuer.mjs")).unwrap();
    let directory = Directory::start();
    let mut provider = Command::new("nsenter")
        .args(["--net", "--target", &lab.pid(node), "node", &at("issuer.mjs"), &address, PORT])
        .args([at("ca.pem"), at("key.pem"), at("ca.pem"), directory.url.clone()])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(std::fs::File::create(at("log")).unwrap())
        .spawn()
        .unwrap();
    // The provider also prints notices, and ends when nothing reads them.
    let mut lines = BufReader::new(provider.stdout.take().unwrap()).lines().map_while(Result::ok);
    let token = lines.find(|line| line.starts_with("ey")).unwrap_or_else(|| {
        panic!("the provider issued no token: {}", std::fs::read_to_string(at("log")).unwrap_or_default())
    });

    let text = std::fs::read_to_string(inventory).unwrap();
    let table = format!(
        "[security.oidc]\nissuer = \"{issuer}\"\nclient_id = \"kubernetes\"\nca_file = \"login-ca.pem\"\n\
         [[security.access]]\ngroup = \"oidc:shop-team\"\nrole = \"viewer\"\nnamespaces = [\"shop\"]\n\n[[security.access]]"
    );
    let changed = at("inventory.toml");
    std::fs::write(&changed, text.replacen("[[security.access]]", &table, 1)).unwrap();
    lab.done(&["apply", "-y", "-i", &changed, "-b", bundle]);

    let server = format!("https://{}:6443", lab.address("cp1"));
    let kubectl = format!(
        "kubectl --kubeconfig /dev/null --server {server} --certificate-authority /etc/kubernetes/pki/ca.crt --token {token}"
    );
    // The API server reads the keys of the provider after its start.
    lab.until("cp1", "the role of a group of the provider", 60, &format!("{kubectl} auth can-i list pods -n shop"));
    for request in ["delete pods -n shop", "list pods -n default"] {
        lab.must("cp1", &format!("{kubectl} auth can-i {request} | grep '^no'"));
    }
    let said = lab.exec("cp1", &format!("{kubectl} get nodes")).1;
    assert!(said.contains("User \"oidc:ann\" cannot list"), "{said}");
    // A token whose signature was changed is refused.
    let forged = format!("{}AAAA", token.get(..token.len() - 4).unwrap());
    let said = lab.exec("cp1", &format!("{} get nodes", kubectl.replace(&token, &forged))).1;
    assert!(said.contains("must be logged in") || said.contains("Unauthorized"), "{said}");

    lab.done(&["kubeconfig", "--login", "-i", &changed, "-o", &at("kubeconfig")]);
    let text = std::fs::read_to_string(at("kubeconfig")).unwrap();
    assert!(text.contains(&format!("--oidc-issuer-url={issuer}")) && !text.contains("client-key-data"), "{text}");
    drop(provider.stdin.take());
    provider.wait().unwrap();
}
