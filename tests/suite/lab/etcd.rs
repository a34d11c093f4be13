//! etcd loses its majority on a real cluster, and is restored from a backup that the real age can read.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::harness::{Lab, concurrently, stderr, stdout};
use super::load::kubectl;
use super::network::change;
use super::watcher::Watcher;

/// The key with which the API servers encrypt Secrets, in base64.
pub const SECRETS_KEY: &str = "cHJvdmlzaW9uIGxhYjogMzIgYnl0ZXMgb2YgYSBrZXk=";

/// Files that the API servers read: Secrets are encrypted in etcd, and every write is in the audit log.
const API_SERVER: &str = r#"
[apiserver]
directories = ["/var/log/kubernetes"]
files = [
  { path = "/etc/kubernetes/encryption.yaml", source = "DIR/encryption.yaml" },
  { path = "/etc/kubernetes/audit-policy.yaml", source = "DIR/audit-policy.yaml" },
]
[apiserver.extra_args]
encryption-provider-config = "/etc/kubernetes/encryption.yaml"
audit-policy-file = "/etc/kubernetes/audit-policy.yaml"
audit-log-path = "/var/log/kubernetes/audit.log"
"#;

const AUDIT_POLICY: &str = "apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- {level: Metadata, verbs: [create, update, patch, delete]}
- {level: None}
";

/// A key pair of the real age.
pub struct Keys {
    dir: PathBuf,
    _temporary: Option<tempfile::TempDir>,
}

impl Keys {
    pub fn make() -> Self {
        let temporary = tempfile::tempdir().unwrap();
        Self { dir: Self::create_in(temporary.path()).dir, _temporary: Some(temporary) }
    }

    /// The keys that [`Self::create_in`] wrote into a directory.
    pub fn kept_in(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), _temporary: None }
    }

    pub fn create_in(dir: &Path) -> Self {
        let this = Self::kept_in(dir);
        assert!(Command::new("age-keygen").args(["-o", &this.secret()]).output().unwrap().status.success());
        let recipient = stdout(&Command::new("age-keygen").args(["-y", &this.secret()]).output().unwrap());
        // On this date, the timer disturbs no test.
        let text =
            format!("[backup]\nrecipients = [\"{}\"]\nkeep = 1\nschedule = \"*-02-29 04:00 UTC\"\n", recipient.trim());
        std::fs::write(this.inventory(), text + &API_SERVER.replace("DIR", &dir.to_string_lossy())).unwrap();
        let encryption = format!(
            "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources:\n- resources: [secrets]\n  \
             providers:\n  - secretbox: {{keys: [{{name: lab, secret: {SECRETS_KEY}}}]}}\n  - identity: {{}}\n"
        );
        std::fs::write(dir.join("encryption.yaml"), encryption).unwrap();
        std::fs::write(dir.join("audit-policy.yaml"), AUDIT_POLICY).unwrap();
        this
    }

    pub fn secret(&self) -> String {
        self.dir.join("backup.key").to_string_lossy().into_owned()
    }

    /// The file with the `[backup]` table for a lab's inventory.
    pub fn inventory(&self) -> String {
        self.dir.join("backup.toml").to_string_lossy().into_owned()
    }

    /// The entries of a backup, listed by the real age and tar.
    fn list(&self, file: &str) -> String {
        let line = "age -d -i \"$1\" \"$2\" | tar -t";
        stdout(&Command::new("sh").args(["-c", line, "sh", &self.secret(), file]).output().unwrap())
    }

    fn holds_all(&self, file: &str) {
        let listed = self.list(file);
        for entry in [
            "manifest.json",
            "root/etc/kubernetes/pki/etcd/ca.key",
            "root/etc/kubernetes/encryption.yaml",
            "kubeadm/kubeadm-config.json",
            "etcd/snapshot.db",
        ] {
            assert!(listed.lines().any(|l| l == entry), "{entry}: {listed}");
        }
    }
}

/// A new Secret is encrypted in etcd, and the audit log of an API server names it.
pub fn secrets_are_encrypted(lab: &Lab) {
    println!("-- Secrets are encrypted");
    // The audit logs have the names of earlier runs too.
    let name = format!("hidden-{}", std::time::UNIX_EPOCH.elapsed().unwrap().as_secs());
    kubectl(lab, &format!("create secret generic {name} --from-literal=word=visible"));
    let line = format!(
        "p=/etc/kubernetes/pki/etcd; ETCDCTL_API=3 etcdctl --endpoints https://127.0.0.1:2379 --cacert $p/ca.crt \
         --cert $p/healthcheck-client.crt --key $p/healthcheck-client.key get /registry/secrets/default/{name} | tr -c '[:print:]' ' '"
    );
    let (ok, stored) = lab.exec("cp1", &line);
    assert!(ok && stored.contains("k8s:enc:secretbox:v1:lab:") && !stored.contains("visible"), "{stored}");
    let logged =
        |node: &&str| lab.exec(node, &format!("grep -q '\"name\":\"{name}\"' /var/log/kubernetes/audit.log")).0;
    assert!(["cp1", "cp2", "cp3"].iter().any(logged), "no audit log names the Secret");
}

/// Every certificate is found, and the exit code shows whether one has too few days left.
pub fn certificates_are_checked(lab: &Lab) {
    println!("-- certs check");
    let check = |days: &str, code: i32| lab.json("certs check", &["--days", days, "-i", &lab.inventory()], &[code]);
    let report = check("30", 0);
    let found = report["certificates"].as_array().unwrap();
    let on = |host: &str| found.iter().filter(|c| c["host"] == host).count();
    // 8 leaf certificates of kubeadm, 3 CAs, 3 kubeconfigs, and the kubelet's client and serving certificates with its
    // CA. The host of `kubeadm init`, which a restore changes, may have the kubeconfig of another administrator too.
    let expected = |host: &str| 16 + usize::from(lab.exec(host, "test -e /etc/kubernetes/super-admin.conf").0);
    assert_eq!((on("cp1"), on("cp2"), on("w1")), (expected("cp1"), expected("cp2"), 4), "{report:#}");
    assert!(!report.to_string().contains("PRIVATE"));
    check("400", 2);
}

/// Creates what a restore must return, and removes the traces of an earlier restore, which would satisfy its checks.
pub fn prepare_restore(lab: &Lab) {
    change(lab, |all| drop(all["backup"].as_table_mut().unwrap().remove("signers")));
    for node in ["cp1", "cp2", "cp3"] {
        lab.must(node, "cd /var/lib/provision && rm -rf before-restore-* etcd-drill.json");
    }

    kubectl(lab, "delete --ignore-not-found configmap/before configmap/after secret/hidden");
    kubectl(lab, "create configmap before");
    kubectl(lab, "create secret generic hidden --from-literal=word=visible");
}

/// Creates a backup twice. Each is encrypted, private and readable with the real age, and only the newest one is kept.
pub fn backed_up(lab: &Lab, keys: &Keys) {
    println!("-- etcd snapshot");
    let dir = lab.file("backups");
    let nobody = lab.edited("nobody.toml", |t| {
        let kept = |l: &&str| !l.starts_with("recipients") && !l.starts_with("schedule");
        t.lines().filter(kept).map(|l| format!("{l}\n")).collect()
    });
    let refused = lab.provision(&["etcd", "snapshot", "-i", &nobody, "-o", &dir]);
    assert_eq!(refused.status.code(), Some(5), "{}", stderr(&refused));
    let (signing, password) = (lab.file("signing"), lab.file("password"));
    std::fs::write(&password, "a password").unwrap();
    lab.done(&["bundle", "keygen", "-o", &signing, "--password-file", &password]);
    let key = ["--key", &format!("{signing}.key"), "--password-file", &password];
    let steps = lab.done(&["etcd", "snapshot", "-i", &lab.inventory(), "-o", &dir, "--dry-run"]);
    assert!(steps.contains("copy the snapshot off the node") && !Path::new(&dir).exists(), "{steps}");
    lab.done(&[&["etcd", "snapshot", "-i", &lab.inventory(), "-o", &dir][..], &key].concat());
    lab.json("etcd snapshot", &[&["-i", &lab.inventory(), "-o", &dir][..], &key].concat(), &[0]);
    let mut files: Vec<_> = std::fs::read_dir(&dir).unwrap().map(|e| e.unwrap().path()).collect();
    files.sort();
    let [file, signature] = files.as_slice() else { panic!("{files:?}") };
    let verify =
        ["-V", "-m", &file.to_string_lossy(), "-x", &signature.to_string_lossy(), "-p", &format!("{signing}.pub")];
    let verified = Command::new("minisign").args(verify).output().unwrap();
    assert!(verified.status.success(), "{}", stderr(&verified));
    assert_eq!(std::fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600);
    keys.holds_all(&file.to_string_lossy());
    for node in ["cp1", "cp2", "cp3"] {
        lab.lacks(node, "/var/lib/provision/etcd-snapshot");
    }
}

/// Runs what the timers of the control planes start. Returns the backup that cp3 created by itself.
pub fn backed_up_by_itself(lab: &Lab, keys: &Keys) -> String {
    println!("-- scheduled backup");
    // As if the cluster had another address at that time. The restore must publish the current one for joining hosts.
    lab.must(
        "cp3",
        "k='kubectl --kubeconfig /etc/kubernetes/admin.conf -n kube-public'; $k get configmap cluster-info -o yaml | \
         sed 's|server: https://[^ \\\"]*|server: https://192.0.2.1:6443|' | $k replace -f -",
    );
    concurrently(&[&|| timer_fires(lab, "cp1"), &|| timer_fires(lab, "cp2"), &|| timer_fires(lab, "cp3")]);
    for node in ["cp1", "cp2", "cp3"] {
        lab.must(
            node,
            "cat /var/lib/provision/etcd-drill.json && grep -q '\"result\":\"proved\"' /var/lib/provision/etcd-drill.json && \
             grep -qx 'provision_etcd_drill_success 1' /var/lib/provision/metrics/provision_etcd_drill.prom && \
             [ -z \"$(ls -A /var/lib/provision/etcd-drill)\" ] && ! grep -qs '/etcd-drill/scratch/dat[a]' /proc/[0-9]*/cmdline",
        );
    }
    lab.fails("w1", "systemctl cat provision-etcd-snapshot.timer", "No files found");
    lab.lacks("w1", "/var/lib/provision-backups");
    lab.must("cp3", "sleep 1; systemctl start provision-etcd-snapshot.service");
    let (_, name) = lab.exec("cp3", "ls /var/lib/provision-backups");
    assert_eq!(name.lines().filter(|n| n.ends_with(".age")).count(), 1, "the inventory keeps 1: {name}");
    let signers = lab.done(&["etcd", "signers", "-i", &lab.inventory()]);
    assert_eq!(signers.matches("[[backup.signers]]").count(), 3, "{signers}");
    lab.json("etcd signers", &["-i", &lab.inventory()], &[0]);
    let inventory = std::fs::read_to_string(lab.inventory()).unwrap();
    std::fs::write(lab.inventory(), format!("{inventory}\n{signers}")).unwrap();
    newest_backup_is_proved(lab, keys);
    let [name, signature] = name.lines().collect::<Vec<_>>()[..] else { panic!("a backup and its signature: {name}") };
    lab.copy_from("cp3", &format!("/var/lib/provision-backups/{signature}"));
    let file = lab.copy_from("cp3", &format!("/var/lib/provision-backups/{name}"));
    keys.holds_all(&file);
    let (_, said) = lab.exec("cp3", "journalctl --no-pager -u provision-etcd-snapshot");
    assert!(said.contains("etcd's revision") && !said.contains("PRIVATE KEY"), "{said}");
    file
}

/// Runs the service of the timer, which leaves nothing but a private backup.
fn timer_fires(lab: &Lab, node: &str) {
    lab.must(
        node,
        "systemctl is-active provision-etcd-snapshot.timer && systemctl is-enabled provision-etcd-snapshot.timer",
    );
    lab.must(node, "systemctl start provision-etcd-snapshot.service || { journalctl --no-pager -u provision-etcd-snapshot; exit 1; }");
    lab.lacks(node, "/var/lib/provision/etcd-snapshot /run/provision-etcd-snapshot");
    lab.must(
        node,
        "[ \"$(stat -c %a /var/lib/provision-backups) $(stat -c %a /var/lib/provision-backups/* | sort -u)\" = '700 600' ]",
    );
}

/// The newest scheduled backup is copied off its control plane, decrypted, and restored on a control plane that serves.
fn newest_backup_is_proved(lab: &Lab, keys: &Keys) {
    println!("-- etcd drill");
    let inventory = lab.inventory();
    let journals = lab.journals().len();
    let plan = lab.done(&["etcd", "drill", "-i", &inventory, "--identity", &keys.secret(), "--dry-run"]);
    assert!(plan.contains("snapshot") && !plan.contains("restored on cp"), "{plan}");
    assert_eq!(lab.journals().len(), journals, "a dry run started an operation");
    let said = lab.done(&["etcd", "drill", "-i", &inventory, "--identity", &keys.secret()]);
    assert!(said.contains("restored on cp") && said.contains(" keys, taken "), "{said}");
    lab.json("etcd drill", &["-i", &inventory, "--identity", &keys.secret()], &[0]);
    for node in ["cp1", "cp2", "cp3"] {
        lab.must(node, "[ -z \"$(ls -A /var/lib/provision/etcd-drill)\" ]");
    }
    let status = lab.json("status", &["-i", &inventory], &[0]);
    let proved = |h: &&serde_json::Value| h["backups"]["drill"]["result"] == "proved";
    assert_eq!(status["hosts"].as_array().unwrap().iter().filter(proved).count(), 3, "{status:#}");
}

/// Two of three control planes are destroyed and replaced by hosts without Kubernetes. The backup restores the cluster
/// on all of them, without anything that was created later.
pub fn lost_and_restored(lab: &Lab, keys: &Keys, backup: &str) {
    println!("-- etcd restore");
    let (inventory, bundle, secret) = (lab.inventory(), lab.bundle(), keys.secret());
    let inventory = inventory.as_str();
    let command = ["etcd", "restore", "-i", inventory, "-b", &bundle, backup, "--identity", &secret, "--on", "cp2"];
    let restore = |more: &[&str]| lab.provision(&[&command[..], more].concat());
    let out = restore(&["--confirm", "wrong"]);
    assert_eq!(out.status.code(), Some(5), "{}", stderr(&out));
    let out = restore(&["--confirm", lab.name()]);
    assert_eq!(out.status.code(), Some(5), "{}", stderr(&out));
    assert!(stderr(&out).contains("etcd has a quorum"), "{}", stderr(&out));
    let steps = lab.done(&[&command[..], &["--force-data-loss", "--dry-run"]].concat());
    assert!(steps.contains("create etcd's data from the snapshot"), "{steps}");
    for node in ["cp1", "cp3"] {
        lab.destroy(node);
    }
    let gone = "! kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=3s get ns";
    lab.until("cp2", "the API to end without a majority of etcd", 60, gone);
    // The restore does not start while these hosts cannot be reached.
    let out = restore(&["--confirm", lab.name()]);
    assert_eq!(out.status.code(), Some(4), "{}", stderr(&out));
    assert!(stderr(&out).contains("2 of 5 hosts cannot be used"), "{}", stderr(&out));
    for node in ["cp1", "cp3"] {
        lab.rebuild(node);
    }
    lab.must("cp2", "echo of the site >/etc/kubernetes/cloud.conf");
    let saved = lab.file("restore.json");
    lab.done(&[&command[..], &["--save-plan", &saved]].concat());
    lab.must("cp2", "test -e /etc/kubernetes/pki/ca.key && ! test -e /etc/provision/restoring");
    // The restore is killed after the old data was moved and before anything serves. No apply may start, and the
    // restore continues under its saved plan.
    let aside = "ls -d /var/lib/provision/before-restore-*/pki && test -e /etc/provision/restoring";
    lab.killed_at(&[&command[..], &["--plan", &saved]].concat(), "cp2", "the old data aside", aside);
    let out = lab.apply();
    assert!(!out.status.success() && stderr(&out).contains("etcd restore"), "{}{}", stdout(&out), stderr(&out));
    let out = restore(&["--plan", &saved]);
    assert!(out.status.success() && !stderr(&out).contains("does not show"), "{}{}", stdout(&out), stderr(&out));
    super::approver::assert_refused(&restore(&["--plan", &saved]), "the plan is used up");
    lab.must("cp2", "grep 'of the site' /etc/kubernetes/cloud.conf && rm /etc/kubernetes/cloud.conf");
    let path = lab.file("admin.conf");
    lab.done(&["kubeconfig", "-i", inventory, "-o", &path]);
    let names = lab.kubectl(&path, &["get", "configmaps", "-o", "name"]);
    assert!(names.contains("configmap/before") && !names.contains("configmap/after"), "{names}");
    let word = lab.kubectl(&path, &["get", "secret", "hidden", "-o", "jsonpath={.data.word}"]);
    assert_eq!(word, "dmlzaWJsZQ==", "the restored control plane must decrypt Secrets");
    let status = lab.json("status", &["-i", inventory], &[0]);
    let members = status["hosts"].as_array().unwrap().iter().filter(|h| h["etcd"] == "member").count();
    assert_eq!(members, 3, "{status:#}");
    lab.must("cp2", "ls /var/lib/provision/before-restore-*/pki/ca.key && [ \"$(stat -c %a /var/lib/provision/before-restore-* | sort -u)\" = 700 ]");
    lab.lacks("cp1", "/var/lib/provision/before-restore-*");
    // The kubelet has no containers of the previous cluster any more, so a pod from that time can be deleted.
    lab.must("cp2", "kubectl --kubeconfig /etc/kubernetes/admin.conf -n kube-system delete pods -l k8s-app=kube-proxy --field-selector spec.nodeName=cp2 --timeout=300s");
    assert!(lab.applied().ends_with("no changes\n"));
    lab.must("cp1", "systemctl is-active provision-etcd-snapshot.timer");
}

/// For each path, when its certificates expire on the hosts.
fn expiries(lab: &Lab, paths: [&str; 3]) -> [Vec<String>; 3] {
    let out = lab.provision(&["certs", "check", "--format", "json", "-i", &lab.inventory()]);
    let report: serde_json::Value = serde_json::from_str(&stdout(&out)).unwrap();

    paths.map(|path| {
        let certificates = report["certificates"].as_array().unwrap().iter().filter(|c| c["path"] == path);
        certificates.map(|c| c["not_after"].as_str().unwrap().to_owned()).collect()
    })
}

/// Every control plane has new certificates of kubeadm and uses them. A client that wrote and watched all the time lost
/// nothing.
pub fn certificates_are_renewed(lab: &Lab) {
    println!("-- certs renew");
    let inventory = lab.inventory();
    let inventory = inventory.as_str();
    let paths =
        ["/etc/kubernetes/pki/apiserver.crt", "/etc/kubernetes/pki/etcd/peer.crt", "/etc/kubernetes/scheduler.conf"];
    let before = expiries(lab, paths);
    // Components that read their certificates again are not restarted.
    let servers = |node: &str| {
        let running = "for c in etcd kube-apiserver; do ctr -n k8s.io containers ls -q \"labels.\\\"io.kubernetes.container.name\\\"==$c\"; done";
        lab.exec(node, running).1
    };
    let ran = ["cp1", "cp2", "cp3"].map(servers);
    let watcher = Watcher::start(lab);
    let renewed = "find /etc/kubernetes/pki/apiserver.crt -newer /run/begun | grep .";
    lab.must("cp1", "touch /run/begun");
    let renew = ["certs", "renew", "--yes", "-i", inventory];
    lab.killed_at(&renew, "cp1", "the first control plane's new certificates", renewed);
    lab.done(&renew);
    watcher.end();
    assert_eq!(["cp1", "cp2", "cp3"].map(servers), ran, "etcd or an API server was restarted");
    for ((path, old), new) in paths.iter().zip(before).zip(expiries(lab, paths)) {
        assert_eq!(new.len(), 3, "{path}");
        assert!(new.iter().all(|n| old.iter().all(|o| n > o)), "{path}: {old:?} {new:?}");
    }
    // The API servers serve the new certificates.
    for node in ["cp1", "cp2", "cp3"] {
        let server = format!("{}:6443", lab.address(node));
        let args = ["-c", "openssl s_client -connect \"$1\" </dev/null 2>/dev/null | openssl x509", "sh", &server];
        let served = stdout(&Command::new("sh").args(args).output().unwrap());
        let (_, on_disk) = lab.exec(node, "cat /etc/kubernetes/pki/apiserver.crt");
        assert!(served.contains("BEGIN CERTIFICATE") && on_disk.contains(served.trim()), "{node}: {served}\n{on_disk}");
    }
    lab.done(&["status", "-i", inventory]);
}

/// No journal contains a key or the content of a snapshot.
pub fn no_secret_was_recorded(lab: &Lab) {
    for path in lab.journals() {
        let text = std::fs::read_to_string(&path).unwrap();
        let secrets = ["PRIVATE KEY", "AGE-SECRET", SECRETS_KEY];
        assert!(!secrets.iter().any(|s| text.contains(s)), "{}", path.display());
    }
}

/// Writes a backup of the cluster of this inventory, and returns its file.
pub fn backup_of(lab: &Lab, keys: &Keys, inventory: &str) -> String {
    let table = std::fs::read_to_string(keys.inventory()).unwrap();
    let table: Vec<&str> = table.lines().take(2).collect();
    let path = lab.file("with-backup.toml");
    std::fs::write(&path, format!("{}\n{}\n", std::fs::read_to_string(inventory).unwrap(), table.join("\n"))).unwrap();
    lab.done(&["etcd", "snapshot", "-i", &path, "-o", &lab.file("backups")]);
    only_file_in(&lab.file("backups"))
}

/// Writes a backup of a lab whose inventory has recipients into a new directory, and returns its file.
pub fn backup_in(lab: &Lab, dir: &str) -> String {
    lab.done(&["etcd", "snapshot", "-i", &lab.inventory(), "-o", dir]);
    only_file_in(dir)
}

pub fn only_file_in(dir: &str) -> String {
    std::fs::read_dir(dir).unwrap().next().unwrap().unwrap().path().to_string_lossy().into_owned()
}

/// The only control plane loses its data and all its keys. With new certificates of the bank, the backup restores the
/// cluster with the key of its service accounts.
pub fn restored_with_external_cas(lab: &Lab, bank: &super::pki::Bank, inventory: &str, bundle: &str) {
    println!("-- etcd restore with external CAs");
    let keys = Keys::make();
    kubectl(lab, "create configmap saved");
    let backup = backup_of(lab, &keys, inventory);
    let listed = keys.list(&backup);
    assert!(listed.contains("pki/sa.key") && !listed.contains("ca.key"), "{listed}");
    kubectl(lab, "delete configmap saved");
    let token_key = || lab.exec("cp1", "cat /etc/kubernetes/pki/sa.pub");
    let before = token_key();
    lab.must("cp1", "systemctl stop kubelet; pkill -KILL -x etcd; rm -r /var/lib/etcd/member /var/lib/provision/pki");
    let (secret, dir) = (keys.secret(), lab.file("requests-after-loss"));
    let restore = ["etcd", "restore", "-i", inventory, "-b", bundle, &backup, "--identity", &secret];
    let restore = [&restore[..], &["--allow-unsigned", "--confirm", lab.name()]].concat();
    super::approver::assert_refused(&lab.provision(&restore), "provision certs csr");
    lab.done(&["certs", "csr", "-i", inventory, "--out", &dir]);
    bank.sign(&dir);
    lab.done(&["certs", "install", "-y", "-i", inventory, "--from", &dir]);
    lab.done(&restore);
    kubectl(lab, "get configmap saved");
    assert_eq!(token_key(), before);
}
