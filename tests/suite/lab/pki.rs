//! The PKI of a bank: openssl, with keys that are only in a directory of the test.

use std::process::Command;

use super::harness::{Lab, stderr, stdout};
use super::release;

const CAS: [(&str, &str); 3] = [("ca", "ca"), ("front_proxy_ca", "front-proxy-ca"), ("etcd_ca", "etcd-ca")];

pub struct Bank {
    dir: tempfile::TempDir,
}

fn openssl(args: &[&str]) {
    let out = Command::new("openssl").args(args).output().unwrap();
    assert!(out.status.success(), "openssl {args:?}: {}", stderr(&out));
}

impl Bank {
    /// Creates three CAs, and copies their certificates into the directory of the lab's inventory.
    pub fn open(lab: &Lab) -> Self {
        let this = Self { dir: tempfile::tempdir().unwrap() };
        std::fs::create_dir_all(lab.file("pki")).unwrap();
        for (_, name) in CAS {
            let (key, cert, subject) = (this.at(name, "key"), this.at(name, "crt"), format!("/O=Bank/CN=Bank {name}"));
            let make = ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "30", "-subj", &subject];
            openssl(&[&make[..], &["-keyout", &key, "-out", &cert]].concat());
            std::fs::copy(&cert, lab.file(&format!("pki/{name}.crt"))).unwrap();
        }
        this
    }

    fn at(&self, name: &str, ending: &str) -> String {
        self.dir.path().join(format!("{name}.{ending}")).to_string_lossy().into_owned()
    }

    /// The table of an inventory for these CAs.
    pub fn table() -> String {
        let files: String = CAS.iter().map(|(key, name)| format!("{key} = \"pki/{name}.crt\"\n")).collect();
        format!("[certificates]\nmode = \"external\"\n{files}\n")
    }

    /// Signs every request in the directory as its index specifies.
    pub fn sign(&self, dir: &str) {
        let index: serde_json::Value =
            serde_json::from_str(&std::fs::read_to_string(format!("{dir}/index.json")).unwrap()).unwrap();
        for request in index["requests"].as_array().unwrap() {
            let by = CAS.iter().find(|(key, _)| request["ca"] == *key).unwrap().1;
            let path = |key: &str| format!("{dir}/{}", request[key].as_str().unwrap());
            let (cert, key) = (self.at(by, "crt"), self.at(by, "key"));
            let sign = ["x509", "-req", "-CAcreateserial", "-days", "20", "-extfile", &path("extensions")];
            let files = ["-CA", &cert, "-CAkey", &key, "-in", &path("request"), "-out", &path("certificate")];
            openssl(&[&sign[..], &files].concat());
        }
    }
}

/// The keys are created on hosts without Kubernetes, and `apply` starts only with certificates that the bank signed.
pub fn certificates_come_in(lab: &Lab, bank: &Bank, inventory: &str, bundle: &str) {
    println!("-- certificates of the bank");
    let out = lab.provision(&["apply", "-y", "-i", inventory, "-b", bundle]);
    assert_eq!(out.status.code(), Some(5), "{}", stderr(&out));
    assert!(stderr(&out).contains("apiserver: there is no key"), "{}", stderr(&out));
    assert!(stderr(&out).contains("provision certs csr"), "{}", stderr(&out));
    lab.lacks("cp1", "/etc/kubernetes /usr/local/bin/kubeadm");

    let dir = lab.file("requests");
    let csr = || {
        let out = lab.provision(&["certs", "csr", "-i", inventory, "--out", &dir]);
        assert!(out.status.success(), "{}", stderr(&out));
        stdout(&out)
    };
    // The keys of 10 certificates and kubeconfigs of kubeadm, those of the two kubelets, and the key of service
    // accounts. Some versions have the kubeconfig of another administrator too.
    let keys = if release::has_super_admin(release::minor(lab)) { 14 } else { 13 };
    let said = csr();
    assert!(said.contains(&format!("{keys} new keys")), "{said}");
    let sums = "sha256sum /var/lib/provision/pki/*.key";
    let keys = lab.exec("cp1", sums);
    assert!(csr().contains("0 new keys"));
    assert_eq!(lab.exec("cp1", sums), keys, "a key was made anew");

    bank.sign(&dir);
    // One certificate is for another key, and another certificate is missing.
    std::fs::copy(format!("{dir}/cp1/scheduler.crt"), format!("{dir}/cp1/controller-manager.crt")).unwrap();
    std::fs::rename(format!("{dir}/w1/kubelet.crt"), lab.file("kubelet.crt")).unwrap();
    let install = || lab.provision(&["certs", "install", "-y", "-i", inventory, "--from", &dir]);
    let out = install();
    assert_eq!(out.status.code(), Some(3), "{}", stderr(&out));
    let said = stderr(&out);
    assert!(said.contains("cp1/controller-manager.crt: its public key is not that of the node's key"), "{said}");
    assert!(said.contains("w1/kubelet.crt: there is no such file"), "{said}");
    lab.lacks("cp1", "/var/lib/provision/pki/*.crt");
    bank.sign(&dir);
    // A saved plan covers the certificates themselves.
    let (command, saved) = (["certs", "install", "-i", inventory, "--from", &dir], lab.file("install.json"));
    let with = |more: &[&str]| lab.provision(&[&command[..], more].concat());
    assert!(stdout(&with(&["--dry-run"])).contains("/kubelet.crt") && with(&["--save-plan", &saved]).status.success());
    bank.sign(&dir);
    super::approver::assert_refused(&with(&["--plan", &saved]), "stale: the steps changed");
    lab.lacks("cp1", "/var/lib/provision/pki/*.crt");
    let out = install();
    assert!(out.status.success(), "{}", stderr(&out));
}

/// No node has the key of a CA under any name, and this machine has no key of a node.
pub fn keys_stay_where_they_are(lab: &Lab, bank: &Bank) {
    println!("-- no key has moved");
    for (_, name) in CAS {
        let public = Command::new("openssl").args(["pkey", "-pubout", "-in", &bank.at(name, "key")]).output().unwrap();
        let public: String = stdout(&public).lines().filter(|l| !l.contains("PUBLIC KEY")).collect();
        assert!(public.len() > 300, "{public}");
        // A line from the middle of the private key.
        let key = std::fs::read_to_string(bank.at(name, "key")).unwrap();
        let line = key.lines().nth(10).unwrap().to_owned();
        for node in lab.nodes() {
            // Without -q, one unreadable file would make grep fail although another file matches.
            lab.must(
                &node,
                &format!("! grep -rqsF -- '{line}' /etc /var/lib/provision /var/lib/kubelet /run /tmp /root"),
            );
        }
    }
    for node in lab.nodes() {
        lab.must(
            &node,
            "[ -z \"$(find / -xdev -name '*ca.key' 2>/dev/null; find /var -xdev -name '*ca.key' 2>/dev/null)\" ]",
        );
        lab.must(&node, "[ -z \"$(find /var/lib/provision/pki /etc/kubernetes -name '*.key' -perm /077)\" ]");
    }
    let kept = Command::new("grep").args(["-rl", "PRIVATE KEY", &lab.file("requests")]).output().unwrap();
    assert_eq!(stdout(&kept), "");
    for path in lab.journals() {
        assert!(!std::fs::read_to_string(&path).unwrap().contains("PRIVATE KEY"), "{}", path.display());
    }
}

/// kubeadm cannot renew these certificates. The bank signs new ones, and the running cluster continues with them.
pub fn certificates_are_renewed(lab: &Lab, bank: &Bank, inventory: &str) {
    println!("-- the bank signs again");
    let out = lab.provision(&["certs", "renew", "-y", "-i", inventory]);
    assert_eq!(out.status.code(), Some(5), "{}", stderr(&out));
    assert!(stderr(&out).contains("provision certs csr"), "{}", stderr(&out));
    let dir = lab.file("requests");
    let out = lab.provision(&["certs", "csr", "-i", inventory, "--out", &dir]);
    assert!(out.status.success() && stdout(&out).contains("0 new keys"), "{}{}", stdout(&out), stderr(&out));
    bank.sign(&dir);
    let before =
        lab.exec("cp1", "sha256sum /etc/kubernetes/*.conf /etc/kubernetes/pki/*.crt /etc/kubernetes/pki/etcd/*.crt");
    lab.done(&["certs", "install", "-y", "-i", inventory, "--from", &dir]);
    let after =
        lab.exec("cp1", "sha256sum /etc/kubernetes/*.conf /etc/kubernetes/pki/*.crt /etc/kubernetes/pki/etcd/*.crt");
    let same: Vec<&str> = after.1.lines().filter(|l| before.1.contains(l)).collect();
    // The certificates of the CAs and the kubelet's kubeconfig, which only names files, do not change.
    assert_eq!(same.len(), 4, "{same:#?}");
    let more = after.1.contains("/etc/kubernetes/super-admin.conf");
    assert_eq!(more, release::has_super_admin(release::minor(lab)), "{}", after.1);
    let serial = |line: &str, what: &str| {
        let out = Command::new("sh").args(["-c", line, "sh", what]).output().unwrap();
        assert!(stdout(&out).starts_with("serial="), "{}", stderr(&out));
        stdout(&out)
    };
    let served = "openssl s_client -connect \"$1\" </dev/null 2>/dev/null | openssl x509 -noout -serial";
    let signed = serial("openssl x509 -noout -serial -in \"$1\"", &format!("{dir}/cp1/apiserver.crt"));
    assert_eq!(serial(served, &format!("{}:6443", lab.address("cp1"))), signed);
}
