//! A cluster is installed, audited and gets another key for service accounts. Every secret input has a known value, and
//! none of them is in what provision prints, stores or sends, or in a support bundle.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::Value;

use super::harness::{Lab, stderr, stdout};
use super::{audit, tokens};
use crate::support_bundle::{age_key, assert_lacks, assert_lacks_names, decrypted, state, unpacked};

/// The environment variables with secrets, and their values.
const SECRETS: [(&str, &str); 4] = [
    ("LAB_SUDO", "canary-of-sudo"),
    ("LAB_PASSPHRASE", "canary-of-the-ssh-key"),
    ("LAB_HOOK", "canary-of-the-webhook"),
    ("PROVISION_OPERATOR_PASSWORD", "canary-of-the-operator"),
];

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn no_secret_appears_in_output_or_logs() {
    let mut lab = Lab::prepare("secrets", 3, 1);
    let (url, sent) = webhook();
    plant(&mut lab, &url);
    let plan = lab.file("plan.json");
    lab.done(&["plan", "-v", "--out", &plan, "-i", &lab.inventory(), "-b", &lab.bundle()]);
    lab.done(&["apply", "-y", "-v", "-i", &lab.inventory(), "-b", &lab.bundle()]);
    journal_is_evidence(&lab);
    audit::stig_passes(&lab);
    audit::renamed_host_is_reported(&lab);
    let mut secrets = tokens::key_is_rotated(&lab);
    lab.done(&["kubeconfig", "-i", &lab.inventory(), "-o", &lab.file("admin.conf")]);
    let recorded = std::fs::read_to_string(lab.journals().pop().unwrap()).unwrap();
    assert!(recorded.contains("the administrator's kubeconfig") && recorded.contains("logged-in"), "{recorded}");
    lab.done(&["status", "-i", &lab.inventory()]);

    println!("-- no secret is shown");
    let field = |line: &str| lab.exec("cp1", line).1.trim().to_owned();
    let encryption = field("sed -n 's/^ *secret: //p' /etc/provision/files/* | head -n 1");
    secrets.extend([encryption.clone(), field("sed -n 's/^ *client-key-data: //p' /etc/kubernetes/admin.conf")]);
    secrets.extend(SECRETS.map(|(_, value)| value.to_owned()));
    let files = lab.journals().into_iter().chain([lab.transcript(), plan.into()]);
    let mut all: Vec<(String, String)> =
        files.map(|path| (path.display().to_string(), std::fs::read_to_string(path).unwrap())).collect();
    all.push(("the webhook".into(), sent.lock().unwrap().clone()));
    // sudo logs the arguments of every command.
    all.extend(lab.nodes().into_iter().map(|node| (node.clone(), lab.exec(&node, "journalctl --no-pager --all").1)));
    let has = |place: &str, text: &str| all.iter().any(|(name, content)| name == place && content.contains(text));
    assert!(has("the webhook", "succeeded") && has("cp1", "COMMAND="), "the search would find nothing");
    for (number, secret) in secrets.iter().enumerate() {
        assert!(secret.len() > 12, "secret {number} was not read");
        all.iter().for_each(|(place, text)| assert!(!text.contains(secret), "{place} has secret {number}"));
    }
    let stored = |node: &str, text: &str| {
        lab.exec(node, &format!("grep -rlsF {text} /etc /run/provision /var/lib/provision-lease")).1
    };
    lab.nodes().iter().for_each(|node| assert_eq!(stored(node, "canary-of-"), "", "{node}"));
    assert!(stored("w1", &encryption).is_empty() && !stored("cp1", &encryption).is_empty());
    println!("   {} secrets, {} bytes", secrets.len(), all.iter().map(|(_, text)| text.len()).sum::<usize>());
    support_bundle_has_no_secret(&lab, secrets);
}

/// A pod that has secrets in its arguments, its environment and a Secret, and prints them. IMAGE has a shell.
const LEAKING_POD: &str = r#"{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "leak", "namespace": "kube-system"},
"spec": {"nodeName": "w1", "containers": [{"name": "leak", "image": "IMAGE", "imagePullPolicy": "Never",
"command": ["busybox", "sh", "-c", "echo started with $1 $DB_PASSWORD $STORED; busybox sleep 600", "--api-key", "canary-of-an-argument"],
"env": [{"name": "MODE", "value": "canary-of-any-name"}, {"name": "DB_PASSWORD", "value": "canary-of-a-variable"},
{"name": "STORED", "valueFrom": {"secretKeyRef": {"name": "leak", "key": "word"}}}]}]}}"#;

/// `support-bundle` with the API, and then without it and without a worker. The cluster is broken afterwards.
fn support_bundle_has_no_secret(lab: &Lab, mut secrets: Vec<String>) {
    println!("-- support bundle");
    let (begun, kubectl) =
        (std::time::Instant::now(), "kubectl --kubeconfig /etc/kubernetes/admin.conf -n kube-system");
    let image = lab.exec("w1", "ctr -n k8s.io images ls -q | grep -m 1 busybox").1;
    lab.must("cp1", &format!("{kubectl} create secret generic leak --from-literal=word=canary-of-a-secret"));
    lab.must("cp1", &format!("echo '{}' | {kubectl} create -f -", LEAKING_POD.replace("IMAGE", image.trim())));
    let token = lab.exec("cp1", &format!("{kubectl} create token default")).1.trim().to_owned();
    let key = lab.exec("cp1", "sed -n 3p /etc/kubernetes/pki/ca.key").1.trim().to_owned();
    let line = format!(
        "leaked {} {} {token}",
        SECRETS[0].1,
        secrets.iter().rev().take(6).cloned().collect::<Vec<_>>().join(" ")
    );
    lab.must("cp2", &format!("(echo {line}; cat /etc/kubernetes/pki/ca.key) | systemd-cat -p warning"));
    let drop_in = "/etc/systemd/system/containerd.service.d";
    lab.must(
        "cp2",
        &format!("mkdir -p {drop_in}; echo '#HTTP_PROXY=http://a:canary-of-a-file@proxy' >{drop_in}/proxy.conf"),
    );
    let printed =
        "grep -h 'canary-of-an-argument canary-of-a-variable canary-of-a-secret' /var/log/pods/*leak*/*/*.log";
    lab.until("w1", "the log of the pod", 60, printed);
    assert!(token.starts_with("eyJ") && key.len() == 64, "the secrets were not read");
    secrets.extend(["canary-of-".into(), token, key]);

    let (archive, journals) = (lab.file("support.tar.gz"), lab.journals());
    lab.done(&["support-bundle", "-v", "-i", &lab.inventory(), "-o", &archive]);
    assert_eq!(lab.journals(), journals, "a command that only reads has no journal");
    let files = unpacked(&archive);
    assert_lacks(&files, &secrets);
    let has = |files: &BTreeMap<String, String>, path: &str, text: &str| {
        assert!(files.iter().any(|(name, all)| name.contains(path) && all.contains(text)), "no {path} has {text}");
    };
    for (path, text) in [
        ("hosts/w1/files/var/log/pods/kube-system_leak_", "started with (secret) (secret) (secret)"),
        ("hosts/cp2/journal/warnings.log", "leaked (secret)"),
        ("hosts/cp2/files/etc/systemd/system/containerd.service.d/proxy.conf", "http://(secret)@proxy"),
        ("hosts/cp3/files/etc/kubernetes/manifests/kube-apiserver.yaml", "--etcd-servers="),
        ("hosts/cp1/etcd-members.txt", "cp3"),
        ("hosts/cp1/readyz.txt", "etcd ok"),
        ("hosts/w1/journal/kubelet.log", "kubelet["),
        ("hosts/w1/facts.json", "kernel"),
        ("cluster/pods/kube-system.yaml", "name: DB_PASSWORD"),
        ("cluster/events.txt", "pod/leak"),
        ("journals/", "kubeadm"),
        ("status.txt", "3 of 3 voters answer"),
    ] {
        has(&files, path, text);
    }
    assert!(!files["index.json"].contains("known-secrets"), "a source of secrets was not read");

    for node in ["cp1", "cp2", "cp3"] {
        lab.must(node, "mv /etc/kubernetes/manifests/kube-apiserver.yaml /root; pkill -9 -x kube-apiserver");
    }
    let (addresses, identity) =
        (lab.nodes().iter().map(|node| lab.address(node)).collect::<Vec<_>>(), lab.file("age.key"));
    lab.power_off("w1");
    let (key, map) = (age_key(&identity), lab.file("aliases.json"));
    let out = lab.provision(&[
        "support-bundle",
        "-i",
        &lab.inventory(),
        "-o",
        &archive,
        "--recipient",
        &key,
        "--anonymize",
        &map,
    ]);
    assert_eq!(out.status.code(), Some(2), "{}", stderr(&out));
    let files = decrypted(&archive, &identity);
    assert_lacks(&files, &[secrets, addresses].concat());
    assert_lacks_names(&files, &["cp2"]);
    assert!(state(&files, "cluster").starts_with("missing: no API server answers"));
    assert!(state(&files, "hosts/host-4").starts_with("missing: host-4"));
    has(&files, "hosts/host-2/files/var/log/pods/kube-system_etcd-host-2_", "https://240.0.");
    has(&files, "hosts/host-1/etcd-members.txt", "host-3");
    has(&files, "hosts/host-3/facts.json", "kernel");
    println!("   {} s", begun.elapsed().as_secs());
}

/// Starts a server, and returns its URL and all that it receives.
fn webhook() -> (String, Arc<Mutex<String>>) {
    let (listener, all) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(Mutex::new(String::new())));
    let (url, sent) = (format!("http://{}/", listener.local_addr().unwrap()), Arc::clone(&all));
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let mut request = Vec::new();
            // The request has ended when nothing more arrives.
            stream.set_read_timeout(Some(Duration::from_millis(300))).unwrap();
            let _ = stream.read_to_end(&mut request);
            *all.lock().unwrap() += &String::from_utf8_lossy(&request);
            let _ = stream.write_all(b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n");
        }
    });
    (url, sent)
}

fn ssh_keygen(args: &[&str]) -> String {
    let out = Command::new("ssh-keygen").args(args).output().unwrap();
    assert!(out.status.success(), "{}", stderr(&out));
    stdout(&out)
}

/// Protects sudo, the SSH key, the webhook and the operator's key by [`SECRETS`].
fn plant(lab: &mut Lab, url: &str) {
    let [sudo, passphrase, _, operator] = SECRETS.map(|(_, value)| value);
    for node in lab.nodes() {
        lab.must(&node, &format!("echo admin:{sudo} | chpasswd; echo 'admin ALL=(ALL) ALL' >/etc/sudoers.d/admin"));
    }
    ssh_keygen(&["-p", "-a", "1", "-N", passphrase, "-f", &lab.file("id_ed25519")]);
    let (public, key, _) = provision::bundle::keygen(lab.file("operator").as_ref(), &operator.into()).unwrap();
    lab.edited("inventory.toml", |text| {
        let sudo = "{ method = \"env\", env = \"LAB_SUDO\" }\nkey_passphrase_env = \"LAB_PASSPHRASE\"";
        format!(
            "{}\n[[trust.operators]]\nname = \"on-call\"\nkey = \"{public}\"\n[notify]\nwebhook = \"{url}\"\nsecret_env = \"LAB_HOOK\"\n",
            text.replace("{ method = \"passwordless\" }", sudo)
        )
    });
    lab.env.extend(SECRETS.map(|(name, value)| (name, value.to_owned())));
    lab.env.push(("PROVISION_OPERATOR_KEY", key.display().to_string()));
}

/// The journal of the installation agrees with other sources: ssh-keygen, and the files on a node.
fn journal_is_evidence(lab: &Lab) {
    println!("-- journal");
    let text = std::fs::read_to_string(lab.journals().pop().unwrap()).unwrap();
    let entries: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let of = |event: &'static str| entries.iter().filter(move |entry| entry["event"] == event);
    let listed = ssh_keygen(&["-l", "-f", &lab.file("id_ed25519.pub")]);
    let is_ours = |entry: &&Value| entry["user"] == "admin" && entry["key"].as_str() == listed.split(' ').nth(1);
    assert_eq!(of("logged-in").filter(is_ours).count(), lab.nodes().len(), "{listed}");
    assert!(of("command").count() > 50 && of("command").all(|entry| entry["seconds"].is_f64()));
    let written =
        |path: &str| of("file-written").find(|e| e["host"] == "cp1" && e["path"] == path).unwrap()["digest"].clone();
    let sum = lab.exec("cp1", "sha256sum </etc/containerd/config.toml").1;
    assert_eq!(written("/etc/containerd/config.toml"), format!("sha256:{}", &sum[..64]));
    assert_eq!(written(lab.exec("cp1", "grep -l secretbox /etc/provision/files/*").1.trim()), Value::Null);
}
