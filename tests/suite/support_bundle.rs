//! `provision support-bundle` as a user runs it, through a real sshd whose host has planted secrets.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use provision::core::Digest;
use serde_json::Value;

use crate::support::site::text;
use crate::support::sshd::Sshd;

/// The files of an archive by their paths, as tar reads them.
pub fn unpacked(archive: impl AsRef<Path>) -> BTreeMap<String, String> {
    let dir = tempfile::tempdir().unwrap();
    let out = Command::new("tar").arg("-xzf").arg(archive.as_ref()).arg("-C").arg(dir.path()).output().unwrap();
    assert!(out.status.success(), "{}", text(&out));
    let root = dir.path().join("support-bundle");
    let names = crate::support::site::tree(&root).into_iter().map(|(name, _)| name);
    let files: BTreeMap<_, _> =
        names.map(|name| (name.clone(), std::fs::read_to_string(root.join(name)).unwrap())).collect();
    let index: Value = serde_json::from_str(&files["index.json"]).unwrap();
    let present: Vec<&Value> =
        index["items"].as_array().unwrap().iter().filter(|item| item["state"] != "missing").collect();
    assert_eq!(present.len() + 2, files.len(), "the index does not list every file");

    // The pages of some releases escape a slash.
    let page = files["review.html"].replace("&#x2F;", "/");
    for item in present {
        let path = item["path"].as_str().unwrap();
        assert_eq!(item["digest"], Digest::of(files[path].as_bytes()).to_string(), "{path}");
        assert!(page.contains(path), "the page lacks {path}");
    }
    files
}

/// The state of an item, and the reason for it.
pub fn state(files: &BTreeMap<String, String>, path: &str) -> String {
    let index: Value = serde_json::from_str(&files["index.json"]).unwrap();
    let item = index["items"].as_array().unwrap().iter().find(|item| item["path"] == path);
    let item = item.unwrap_or_else(|| panic!("the index lacks {path}: {:?}", files.keys()));
    format!("{}: {}", item["state"].as_str().unwrap(), item["reason"].as_str().unwrap_or_default())
}

/// Asserts that no name or content of a file has one of these texts.
pub fn assert_lacks(files: &BTreeMap<String, String>, texts: &[impl AsRef<str>]) {
    for (path, content) in files {
        for wrong in texts.iter().map(AsRef::as_ref) {
            assert!(!path.contains(wrong), "{path}");
            assert_eq!(content.lines().find(|line| line.contains(wrong)), None, "{path} has {wrong}");
        }
    }
}

/// As [`assert_lacks`], for names so short that a digest or a public key contains them by chance. Secrets look like
/// those, so this is not for them.
pub fn assert_lacks_names(files: &BTreeMap<String, String>, names: &[impl AsRef<str>]) {
    let is_border = |c: char| !c.is_ascii_alphanumeric();
    let words = |text: &str| -> String {
        text.split_inclusive(is_border).map(|word| if word.len() < 48 { word } else { " " }).collect()
    };
    assert_lacks(&files.iter().map(|(path, text)| (path.clone(), words(text))).collect(), names);
}

#[test]
fn name_is_found_in_words_and_addresses_but_not_in_a_digest() {
    let finds = |text: String| {
        let files = BTreeMap::from([("log".into(), text)]);
        std::panic::catch_unwind(|| assert_lacks_names(&files, &["fd12"])).is_err()
    };
    let digest = "sha256:f44d852b1b90e8eac88bcfd12cc1a00640094483536258b5fb31d017f3560d0e";
    assert!(!finds(digest.into()));
    for leak in ["[fd12::7]", "peer%3Dfd12", "fd120000000000000000000000000007"] {
        assert!(finds(format!("{digest} {leak}")), "{leak}");
    }
}

/// Creates a key of age in this file, and returns its public key.
pub fn age_key(file: impl AsRef<Path>) -> String {
    let out = Command::new("age-keygen").arg("-o").arg(file.as_ref()).output().expect("install age");
    text(&out).trim().strip_prefix("Public key: ").unwrap().to_owned()
}

/// As [`unpacked`], after age has decrypted the archive.
pub fn decrypted(archive: impl AsRef<Path>, key: impl AsRef<Path>) -> BTreeMap<String, String> {
    let plain = tempfile::NamedTempFile::new().unwrap();
    let mut age = Command::new("age");
    let out =
        age.args(["-d", "-i"]).arg(key.as_ref()).arg("-o").arg(plain.path()).arg(archive.as_ref()).output().unwrap();
    assert!(out.status.success(), "{}", text(&out));
    unpacked(plain)
}

/// A control plane, and the directory of an operator. Every secret begins with "canary".
struct Cluster {
    sshd: Sshd,
}

impl Cluster {
    /// `more` are commands that change the host. With `worker`, the inventory has one that closes each connection.
    fn new(more: &str, worker: bool) -> Self {
        let sshd = Sshd::start_on(&format!("{{\n{}\n{more}\n}}", include_str!("support_bundle/host.sh")));
        let mut inventory = format!(
            "[cluster]\nname = \"falcon\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"first-node\"\n\
             [notify]\nwebhook = \"https://chat.acme.de/canary-of-the-hook\"\nsecret_env = \"HOOK\"\n\
             [defaults]\nuser = \"root\"\nkey_file = \"secret\"\nkey_passphrase_env = \"PHRASE\"\nsudo = {{ method = \"none\" }}\n\
             [[files]]\npath = \"/etc/motd\"\ncontent = \"canary of a file\"\n\
             [[hosts]]\nname = \"berlin1\"\nrole = \"control-plane\"\naddress = \"192.0.2.11\"\nssh_address = \"127.0.0.1\"\n\
             port = {}\nhost_key = \"{}\"\n",
            sshd.port, sshd.host_key
        );
        if worker {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let port = listener.local_addr().unwrap().port();
            std::thread::spawn(move || listener.incoming().for_each(drop));
            inventory += &format!(
                "[[hosts]]\nname = \"berlin12\"\nrole = \"worker\"\naddress = \"192.0.2.12\"\nssh_address = \"127.0.0.1\"\n\
                 port = {port}\nhost_key = \"{}\"\n",
                sshd.host_key
            );
        }
        std::fs::write(sshd.file("inventory.toml"), inventory).unwrap();
        Self { sshd }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.sshd.file(name)
    }

    fn run(&self, code: i32, args: &str) -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_provision"));
        command.arg("support-bundle").args(args.split(' ')).current_dir(self.sshd.dir.path());
        command
            .env("PROVISION_STATE", self.file("state"))
            .env("PHRASE", "open sesame")
            .env("HOOK", "canary/of+the key");
        let out = command.env_remove("PROVISION_INVENTORY").output().unwrap();
        assert_eq!(out.status.code(), Some(code), "{}", text(&out));
        assert!(!text(&out).contains("canary"), "{}", text(&out));
        out
    }
}

const POD_LOG: &str = "hosts/berlin1/files/var/log/pods/kube-system_app_1/app/0.log";

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn planted_secrets_are_removed_and_the_text_around_them_is_kept() {
    let cluster = Cluster::new("", false);
    cluster.run(0, "-o out.tgz");
    let mut files = unpacked(cluster.file("out.tgz"));
    files.insert("the page".into(), std::fs::read_to_string(cluster.file("out.tgz.html")).unwrap());
    // This is a key of [upgrade].
    files.entry("inventory.yaml".into()).and_modify(|all| *all = all.replace("\n  canary: 1\n", "\n"));
    // The third is "canary" in base64.
    assert_lacks(
        &files,
        &["canary", "open sesame", "Y2FuYXJ5", "Zk3Qx9", "abcdef.0123456789abcdef", "\u{1b}", "shop data"],
    );
    let log = &files[POD_LOG];
    assert!(log.matches("kept").count() == 22 && log.contains("failed to get token: (secret) refused"), "{log}");
    for kept in ["--anonymous-auth=false", "--client-key=/etc/a.key", "sha256:0123456789abcdef0123456789abcdef01234567"]
    {
        assert!(log.contains(kept), "{kept}: {log}");
    }
    for pod in
        [&files["cluster/pods/kube-system.yaml"], &files["hosts/berlin1/files/etc/kubernetes/manifests/app.yaml"]]
    {
        assert!(pod.contains("name: MODE") && pod.contains("--port=80") && pod.contains("image: app:1"), "{pod}");
    }
    assert!(files["hosts/berlin1/files/etc/containerd/config.toml"].contains("username = \"robot\""));
    assert!(files["hosts/berlin1/journal/kubelet.log"].contains("the journal of -u kubelet"));
    assert!(files["cluster/pods.txt"].contains("last  Pending"), "a long list is read to its last page");
    assert!(files["cluster/events.txt"].contains("BackOff") && files["status.txt"].contains("berlin1"));
    assert!(files["hosts/berlin1/facts.json"].contains("kernel") && files["inventory.yaml"].contains("/etc/motd"));
    let broken = state(&files, "hosts/berlin1/files/etc/kubernetes/manifests/broken.yaml");
    assert!(broken.starts_with("missing: an object is withheld, because line"), "{broken}");
    assert!(files["the page"].contains(Digest::of(&std::fs::read(cluster.file("out.tgz")).unwrap()).hex()));
    assert!(
        files["the page"].contains("anyone who has the archive can read it") && !files["the page"].contains("<script>")
    );
    assert!(state(&files, "hosts/berlin1/nftables.txt").contains("exit 3: <script>"));
}

/// How Kubernetes and other programs print a pair. `N` is its name, `V` its value, and `Q` that value in quotes.
const PAIRS: [&str; 11] = [
    "Env:[]EnvVar{EnvVar{Name:N,Value:V,ValueFrom:nil,},EnvVar{Name:EMPTY,Value:,ValueFrom:nil,},},Image:kept",
    "HTTPHeaders:[]HTTPHeader{HTTPHeader{Name:N,Value:V,},},Image:kept",
    "Envs:[]*KeyValue{&KeyValue{Key:N,Value:V,},},Image:kept",
    r#"core.EnvVar{Name:"N", Value:Q, ValueFrom:(*core.EnvVarSource)(nil)}, Image:"kept""#,
    r#"core.HTTPHeader{Name:"N", Value:Q}, Image:"kept""#,
    "Env:[{Name:N Value:V ValueFrom:nil}] Image:kept",
    r#"Invalid value: {"env":[{"name":"N","value":Q}],"image":"kept"}"#,
    r#"{"env": [{"value": Q, "name": "N"}], "image": "kept"}"#,
    r#"{"key":"N","value":Q} kept"#,
    "- name: N\n  value: V\nimage: kept",
    "- name: N\n  value: |\n    canary\n    V\nimage: kept",
];
const FORMS: [&str; 12] = [
    "request Authorization: Token canary-a kept",
    "exporter -listen :9100 -password canary-b kept",
    "dsn Server=db;Uid=sa;Pwd=canary-c; kept",
    "dsn UID=sa;PWD=canary-d; kept",
    "mount -o user=svc,pass=canary-e kept",
    r#"{"userKey":"canary-f","name":"kept"}"#,
    "<password>canary g</password> kept",
    "dsn=app:canary-h@tcp(db:3306)/kept",
    r#"cmd=["sh","-c","mysqladmin ping -uroot -pcanary-i"] kept"#,
    "curl -s -u ann:canary-j kept",
    "Env:[{MODE canary k nil}] kept",
    "the licence canary-of-a-private-file and canary-of-a-line, kept",
];

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn values_of_pairs_are_removed_in_every_form_whatever_their_names() {
    let values = [
        "canary",
        "a canary, and canary",
        r#"canary"canary\canary"#,
        r#"{"canary":{"a":1},"canary":2}"#,
        "/etc/canary",
    ];
    let mut lines: Vec<String> = FORMS.map(str::to_owned).into();
    for (pair, value) in PAIRS.iter().flat_map(|pair| values.map(|value| (pair, value))) {
        let word = |word: &str| match word.trim_end_matches(|c: char| !c.is_alphabetic()) {
            "N" => word.replacen('N', "x-mode", 1),
            "V" => word.replacen('V', value, 1),
            "Q" => word.replacen('Q', &Value::from(value).to_string(), 1),
            _ => word.to_owned(),
        };
        let line: String = pair.split_inclusive(|c: char| !c.is_alphabetic()).map(word).collect();
        // A structured log quotes the whole message. The end of a value in YAML is not known there.
        lines.extend((!line.contains('\n')).then(|| format!("err={}", Value::from(line.as_str()))));
        lines.push(line);
    }
    let plain = "metadata.name: Invalid value: \"Web\"\nsudo: PWD=/home/ann\n- key: dedicated\n  value: db\n";
    let log = "/var/log/pods/kube-system_app_1/app/0.log";
    let cluster = Cluster::new(&format!("write {log} <<'END'\n{}\n{plain}END", lines.join("\n")), false);
    let more = "[[files]]\npath = \"/etc/agent.key\"\nsource = \"agent.key\"\nmode = \"0600\"\n\
                [[files]]\npath = \"/etc/agent.env\"\ncontent = \"A=1\\nSERIAL=canary-of-a-line\\n\"\nmode = \"0640\"\n\
                [platform]\nmesh = { name = \"istio\", part_values = { ztunnel = { licence = \"canary\" } } }\n";
    std::fs::write(cluster.file("agent.key"), "canary-of-a-private-file\n").unwrap();
    let inventory = std::fs::read_to_string(cluster.file("inventory.toml")).unwrap();
    std::fs::write(cluster.file("inventory.toml"), inventory + more).unwrap();
    cluster.run(0, "-o out.tgz");
    let mut files = unpacked(cluster.file("out.tgz"));
    files.entry("inventory.yaml".into()).and_modify(|all| *all = all.replace("\n  canary: 1\n", "\n"));
    assert_lacks(&files, &["canary"]);
    let log = &files[POD_LOG];
    assert!(log.matches("kept").count() == lines.len() && log.ends_with(plain), "{log}");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn dead_api_dead_host_and_commands_without_end_are_listed() {
    let more = "program kubectl 'echo connection refused >&2; exit 1'; program iptables-save 'echo begun; printf canary; sleep 50'
        program nft yes; seq 100000 >/var/log/pods/kube-system_app_1/app/1.log; touch '/etc/cni/net.d/a b.conf'";
    let cluster = Cluster::new(more, true);
    let said = text(&cluster.run(2, "-o out.tgz --timeout 4 --max-item-size 8K"));
    assert!(said.contains("Warning: berlin12") && said.contains("no API server answers"), "{said}");
    let files = unpacked(cluster.file("out.tgz"));
    for (path, expected) in [
        ("cluster", "missing: no API server answers: berlin1: exit 1: connection refused"),
        ("cluster/known-secrets", "missing: not all of these secrets were searched for"),
        ("hosts/berlin12", "missing: berlin12: "),
        ("hosts/berlin1/iptables.txt", "partial: timed out after 4 s"),
        ("hosts/berlin1/nftables.txt", "cut: only the first lines fit in 8192 bytes"),
        ("hosts/berlin1/files", "missing: 1 files were not copied"),
        (POD_LOG, "complete: "),
        ("journals", "missing: this machine has none"),
    ] {
        assert!(state(&files, path).starts_with(expected), "{path}: {}", state(&files, path));
    }
    assert_eq!(files["hosts/berlin1/iptables.txt"], "begun\n");
    let long = &files[&POD_LOG.replace("0.log", "1.log")];
    assert!(long.len() <= 8192 && long.starts_with("98636\n") && long.ends_with("\n100000\n"), "{}", &long[..20]);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn logs_of_a_host_stay_within_its_share_of_the_size() {
    let more = "for n in $(seq 30); do seq 100000 >/var/log/pods/kube-system_app_1/app/$n.log; done";
    let cluster = Cluster::new(more, true);
    cluster.run(0, "-o out.tgz --max-size 1M --limit control-plane");
    let mut files = unpacked(cluster.file("out.tgz"));
    assert_eq!(state(&files, "hosts/berlin12"), "missing: outside --limit");
    assert_eq!(state(&files, "hosts/berlin1/disks.txt").split(':').next(), Some("complete"));
    assert!((1..=30).all(|n| !state(&files, &POD_LOG.replace("0.log", &format!("{n}.log"))).starts_with("complete")));
    files.retain(|path, _| !["index.json", "review.html"].contains(&path.as_str()));
    let bytes: usize = files.values().map(String::len).sum();
    assert!((400_000..1 << 20).contains(&bytes), "{bytes}");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn aliases_are_the_same_in_two_encrypted_archives_and_their_map_stays_outside() {
    let cluster = Cluster::new("", true);
    let key = age_key(cluster.file("age.key"));
    cluster.run(2, &format!("-o 1.age --recipient {key} --anonymize map.json --replace Moonshot"));
    cluster.run(2, &format!("-o 2.age --recipient {key} --anonymize map.json -n shop"));
    let [mut first, second] = ["1.age", "2.age"].map(|name| decrypted(cluster.file(name), cluster.file("age.key")));
    first.insert("the page".into(), std::fs::read_to_string(cluster.file("1.age.html")).unwrap());
    let real = ["berlin", "falcon", "192.0.2.", "192-0-2-", "52:54:00", "oonshot", "partner", "hidden-site"];
    for files in [&first, &second] {
        assert_lacks(files, &real);
        assert_lacks_names(files, &["acme", "fd12"]);
    }
    assert!(first["the page"].contains(&key) && second.values().any(|text| text.contains("shop data")));
    let map: Value = serde_json::from_slice(&std::fs::read(cluster.file("map.json")).unwrap()).unwrap();
    let alias = |real: &str| map["aliases"][real].as_str().unwrap_or_else(|| panic!("{real}: {map}"));
    let (host, network) = (alias("berlin1"), alias("192.0.2.0/24").trim_end_matches("0/24"));
    let path = format!("hosts/{host}/files/var/log/pods/kube-system_app_1/names/0.log");
    let expected = format!(
        "etcd-{host}_x {} ?node%3D{host} {network}11:6443 {network}12/24 127.0.0.1 [{}]:80 peer:{1} std::vector 04:49:50\n",
        alias("berlin12"),
        alias("fd12::7")
    );
    assert!(
        first[&path].starts_with(&expected) && first[&path].contains("registry.k8s.io kubelet.go"),
        "{}",
        first[&path]
    );
    assert_eq!(first[&path], second[&path]);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn wrong_arguments_are_refused_before_a_host_is_contacted() {
    let cluster = Cluster::new("", false);
    for (code, args, said) in [
        (64, "--recipient age1wrong", "begins with age1"),
        (64, "-n ../etc", "name of one namespace"),
        (64, "--max-item-size 1G", "from 4K to 16M"),
        (64, "-o same --anonymize same", "would replace the archive"),
        (3, "--anonymize inventory.toml", "it was not changed"),
        (3, "--limit w9", "selects no host"),
        (1, "-o absent/out.tgz", "absent/out.tgz"),
    ] {
        assert!(text(&cluster.run(code, args)).contains(said), "{args}");
    }
    assert!(!std::fs::read_to_string(cluster.file("log")).unwrap().contains("Accepted"));
}
