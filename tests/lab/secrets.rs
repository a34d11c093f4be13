//! A cluster is installed, audited and gets another key for service accounts. Every secret input has a known value, and
//! none of them is in what provision prints, stores or sends.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::Value;

use super::harness::{Lab, stderr, stdout};
use super::{audit, tokens};

/// The environment variables with secrets, and their values.
const SECRETS: [(&str, &str); 4] = [
    ("LAB_SUDO", "canary-of-sudo"),
    ("LAB_PASSPHRASE", "canary-of-the-ssh-key"),
    ("LAB_HOOK", "canary-of-the-webhook"),
    ("PROVISION_OPERATOR_PASSWORD", "canary-of-the-operator"),
];

#[test]
#[ignore = "needs root and podman; run by tests/run"]
fn no_secret_appears_in_output_or_logs() {
    let mut lab = Lab::prepare("secrets", 3, 1);
    let (url, sent) = webhook();
    plant(&mut lab, &url);
    let plan = lab.file("plan.json");
    lab.done(&["plan", "-v", "--out", &plan, "-i", &lab.inventory(), "-b", &lab.bundle()]);
    lab.done(&["apply", "-y", "-v", "-i", &lab.inventory(), "-b", &lab.bundle()]);
    journal_is_evidence(&lab);
    audit::stig_passes(&lab);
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
