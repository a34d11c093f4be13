//! Backups: written and read by `provision` and by the real age and tar, taken from machines in memory, and the
//! refusals of the command.

mod drill;
mod restore;

use std::path::Path;
use std::process::{Command, Output, Stdio};

use chrono::{DateTime, Utc};
use provision::backup::{
    BACKUP_FORMAT, BackupManifest, Kept, PKI_FILES, SNAPSHOT, Signed, Snapshot, Writer, entry_name, identities, read,
    verify_signature,
};
use provision::bundle::SigningKey;
use provision::core::Digest;
use provision::core::error::Kind;
use provision::engine::{Cancel, Options};
use provision::fake::{FakeCluster, Fault};
use provision::inventory::{Signer, recipient};
use provision::ops::etcd;

use crate::support::running_cluster;
use crate::support::running_cluster::{INVENTORY, KEY, running_cluster};

fn sh(dir: &Path, line: &str) -> Output {
    let out = Command::new("sh").args(["-ec", line]).current_dir(dir).stdin(Stdio::null()).output().unwrap();
    assert!(out.status.success(), "{line}: {}", String::from_utf8_lossy(&out.stderr));
    out
}

fn sample(snapshot: &[u8]) -> (BackupManifest, Vec<(String, Vec<u8>)>) {
    let files: Vec<(String, Vec<u8>)> = PKI_FILES.map(|p| (p.to_owned(), format!("{p} {KEY}").into_bytes())).into();
    let manifest = BackupManifest {
        format_version: BACKUP_FORMAT,
        cluster: "lab".into(),
        kubernetes: "1.36.2".into(),
        taken_at: "2026-11-21T10:00:00Z".into(),
        node: "cp1".into(),
        snapshot: Snapshot { digest: Digest::of(snapshot), size: snapshot.len() as u64, revision: 1, keys: 2 },
        files: files.iter().map(|(p, c)| Kept { path: p.clone(), digest: Digest::of(c) }).collect(),
    };
    (manifest, files)
}

fn written(snapshot: &[u8], recipients: &[&str]) -> Vec<u8> {
    let recipients: Vec<_> = recipients.iter().map(|r| recipient(r).unwrap()).collect();
    let (manifest, files) = sample(snapshot);
    let mut writer = Writer::new(Vec::new(), &recipients).unwrap();
    writer.manifest(&manifest, 1).unwrap();
    for (path, content) in &files {
        writer.whole(&entry_name(path), content, 1).unwrap();
    }
    writer.entry(SNAPSHOT, snapshot.len() as u64, 1).unwrap();
    snapshot.chunks(100_000).for_each(|piece| writer.data(piece).unwrap());
    writer.finish().unwrap()
}

/// A key pair of the real age-keygen: the text of the key file, and the recipient.
fn key(dir: &Path, name: &str) -> (String, String) {
    sh(dir, &format!("age-keygen -o {name} 2>/dev/null"));
    let public = String::from_utf8(sh(dir, &format!("age-keygen -y {name}")).stdout).unwrap().trim().to_owned();
    (std::fs::read_to_string(dir.join(name)).unwrap(), public)
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn age_and_tar_read_a_backup_and_provision_reads_output_of_age() {
    let dir = tempfile::tempdir().unwrap();
    let snapshot = vec![7; 300_001];
    let ((one, first), (_, second)) = (key(dir.path(), "one"), key(dir.path(), "two"));
    let bytes = written(&snapshot, &[&first, &second]);
    assert!(!bytes.windows(16).any(|w| w == b"VEhJU0lTU0VDUkVU" || w == b"kubernetes/pki/c"));
    std::fs::write(dir.path().join("b.tar.age"), &bytes).unwrap();
    // Each recipient can decrypt it alone.
    for name in ["one", "two"] {
        sh(dir.path(), &format!("rm -rf x && mkdir x && age -d -i {name} b.tar.age | tar -x -C x"));
        assert_eq!(std::fs::read(dir.path().join("x/etcd/snapshot.db")).unwrap(), snapshot);
        let ca = std::fs::read_to_string(dir.path().join("x/root/etc/kubernetes/pki/etcd/ca.key")).unwrap();
        assert!(ca.contains(KEY));
        let manifest = std::fs::read(dir.path().join("x/manifest.json")).unwrap();
        assert_eq!(BackupManifest::parse(&manifest).unwrap(), sample(&snapshot).0);
    }
    // `provision` reads what the real age encrypted.
    let plain = written(&snapshot, &[]);
    std::fs::write(dir.path().join("p.tar"), &plain).unwrap();
    sh(dir.path(), &format!("age -r {first} -o again.tar.age p.tar"));
    let again = std::fs::read(dir.path().join("again.tar.age")).unwrap();
    for (bytes, key) in [(&again, Some(&one)), (&bytes, Some(&one)), (&plain, None)] {
        let mut found = Vec::new();
        let keys = key.map(|k| identities(k).unwrap()).unwrap_or_default();
        let backup = read(bytes.as_slice(), &keys, &mut found).unwrap();
        assert_eq!((found.as_slice(), &backup.files), (snapshot.as_slice(), &sample(&snapshot).1));
    }
}

/// A backup that is truncated or changed anywhere is refused.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn damaged_or_truncated_backup_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let ((one, first), (other, _)) = (key(dir.path(), "one"), key(dir.path(), "two"));
    let attempt = |bytes: &[u8], key: &str| read(bytes, &identities(key).unwrap(), &mut std::io::sink()).map(drop);
    let (plain, sealed) = (written(&[7; 5000], &[]), written(&[7; 5000], &[&first]));
    let fails = |bytes: &[u8], what: &str| {
        let keys = if what.starts_with("plain") { Vec::new() } else { identities(&one).unwrap() };
        let error = read(bytes, &keys, &mut std::io::sink()).map(drop).expect_err(what);
        assert_eq!(error.kind(), Kind::Invalid, "{what}: {error}");
    };
    // Anyone can create a plain backup, so it is refused where an encrypted one is expected.
    assert!(attempt(&plain, &one).unwrap_err().to_string().contains("is not encrypted"));
    for at in (0..sealed.len()).step_by(97) {
        fails(&sealed[..at], &format!("cut at {at}"));
        let mut flipped = sealed.clone();
        flipped[at] ^= 1;
        fails(&flipped, &format!("flipped at {at}"));
    }
    // In a plain backup, some bytes of the headers (times, modes, padding) may differ, but never the contents. The two
    // empty blocks at the end may be missing.
    for at in (0..plain.len() - 1024 - 512).step_by(97) {
        fails(&plain[..at], &format!("plain, cut at {at}"));
    }
    for needle in [&b"VEhJU0lT"[..], &[7; 8], b"\"cluster\""] {
        let at = plain.windows(8).position(|w| w == &needle[..8]).unwrap();
        let mut changed = plain.clone();
        changed[at] ^= 1;
        fails(&changed, &format!("plain, changed at {at}"));
    }
    assert!(attempt(&sealed, &other).unwrap_err().to_string().contains("cannot be decrypted"));
    let none = read(sealed.as_slice(), &[], &mut std::io::sink()).err().unwrap();
    assert!(none.hints()[0].contains("--identity"));
    for bad in ["", "# only words\n", "AGE-SECRET-KEY-1HUNTER2"] {
        assert!(!identities(bad).err().unwrap().report().contains("HUNTER2"));
    }
}

#[test]
fn backup_with_one_file_twice_and_another_one_missing_is_refused() {
    let (manifest, files) = sample(b"x");
    let with = |files: &[&(String, Vec<u8>)], snapshots: usize| {
        let mut writer = Writer::new(Vec::new(), &[]).unwrap();
        writer.manifest(&manifest, 1).unwrap();
        files.iter().for_each(|(path, content)| writer.whole(&entry_name(path), content, 1).unwrap());
        (0..snapshots).for_each(|_| writer.whole(SNAPSHOT, b"x", 1).unwrap());
        read(writer.finish().unwrap().as_slice(), &[], &mut std::io::sink()).map(drop).map_err(|e| e.to_string())
    };
    let all: Vec<&(String, Vec<u8>)> = files.iter().collect();
    with(&all, 1).unwrap();
    let mut twice = all.clone();
    twice[1] = all[0];
    for said in [with(&twice, 1).unwrap_err(), with(&all, 2).unwrap_err()] {
        assert!(said.contains("is there twice"), "{said}");
    }
}

#[test]
fn backup_with_an_unexpected_file_is_refused() {
    let (good, _) = sample(b"");
    let config = "/etc/kubernetes/encryption.yaml";
    let with = |path: &str| {
        let mut more = good.clone();
        more.files.push(Kept { path: path.into(), digest: Digest::of(b"") });
        more
    };
    good.holds_only_known_files(None).unwrap();
    with(config).holds_only_known_files(Some(config)).unwrap();
    for path in ["/etc/kubernetes/manifests/x.yaml", "/etc/kubernetes/admin.conf", "/etc/kubernetes/pki/x.crt", config]
    {
        let error = with(path).holds_only_known_files(None).unwrap_err();
        assert!(error.kind() == Kind::Refused && error.to_string().contains(path), "{error}");
    }
}

#[test]
fn backup_manifest_with_an_unsafe_path_or_a_missing_file_is_refused() {
    let (good, _) = sample(b"");
    let parse = |m: &BackupManifest| BackupManifest::parse(&serde_json::to_vec(m).unwrap());
    assert_eq!(parse(&good).unwrap(), good);
    // The key for Secrets may be anywhere, so the inventory decides which file a restore writes.
    let mut outside = good.clone();
    outside.files.push(Kept { path: "/etc/passwd".into(), digest: Digest::of(b"") });
    for key in [None, Some("/etc/site/enc.yaml")] {
        assert!(parse(&outside).unwrap().holds_only_known_files(key).is_err());
    }
    for path in ["/etc/kubernetes/../passwd", "etc/kubernetes/x", "/etc/kubernetes/./x"] {
        let mut bad = good.clone();
        bad.files.push(Kept { path: path.into(), digest: Digest::of(b"") });
        assert!(parse(&bad).is_err(), "{path}");
    }
    let mut less = good.clone();
    less.files.remove(1);
    assert!(parse(&less).unwrap_err().to_string().contains("/etc/kubernetes/pki/ca.key"));
    // The second format is for clusters without the keys of CAs, and still needs that of service accounts.
    less.format_version = 2;
    assert!(parse(&less).unwrap().has_pki_of(&crate::support::world::inventory()).is_err());
    less.files.retain(|file| !file.path.ends_with("sa.key"));
    assert!(parse(&less).unwrap_err().to_string().contains("/etc/kubernetes/pki/sa.key"));
    assert!(parse(&BackupManifest { format_version: 3, ..good }).is_err());
}

fn options() -> Options {
    Options::new("test".into(), "etcd snapshot", 1)
}

fn at() -> DateTime<Utc> {
    DateTime::from_timestamp(1_800_000_000, 0).unwrap()
}

#[tokio::test]
async fn etcd_snapshot_is_saved_on_a_healthy_member_and_removed_from_the_host() {
    let (cluster, ctx, recorded) = running_cluster().await;
    let nodes = ctx.inventory.control_planes();
    // etcd of the first control plane is down.
    cluster.world().machines.get_mut("cp1").unwrap().remove_below("/etc/kubernetes/manifests/etcd.yaml");
    let (node, ill) = etcd::healthy_member(&ctx, &nodes).await.unwrap().unwrap();
    assert_eq!((node.name.as_str(), ill), ("cp2", vec!["https://192.168.10.11:2379".to_owned()]));
    let mut writer = Writer::new(Vec::new(), &[]).unwrap();
    let manifest = etcd::snapshot(&ctx, "cp2", at(), &mut writer, &options(), &Cancel::new()).await.unwrap();
    let mut snapshot = Vec::new();
    let backup = read(writer.finish().unwrap().as_slice(), &[], &mut snapshot).unwrap();
    assert_eq!(backup.manifest, manifest);
    assert!(snapshot.starts_with(b"cp1 cp2 cp3") && snapshot.len() > 16 << 20);
    assert!(backup.files.iter().all(|(path, content)| *content == running_cluster::content(path)));
    let left =
        |cluster: &FakeCluster| cluster.world().machines["cp2"].files.keys().any(|p| p.contains("etcd-snapshot"));
    assert!(!left(&cluster));
    let events = recorded.text();
    assert!(
        events.contains("etcd-snapshot") && !events.contains("VEhJU0lT") && !events.contains("PRIVATE"),
        "{events}"
    );

    // Without a quorum, no member can provide a snapshot.
    cluster.world().machines.get_mut("cp2").unwrap().remove_below("/etc/kubernetes/manifests/etcd.yaml");
    assert!(etcd::healthy_member(&ctx, &nodes).await.unwrap().is_none());
}

/// A snapshot that is interrupted at any call leaves an error, no complete backup, and no secret in the output.
#[tokio::test]
async fn interrupted_snapshot_is_an_error_and_leaves_no_file_on_the_host() {
    for call in 0..6 {
        let (cluster, ctx, recorded) = running_cluster().await;
        cluster.world().host_faults.insert(("cp1".into(), call), Fault::DropAfterEffect);
        let mut writer = Writer::new(Vec::new(), &[]).unwrap();
        let error = etcd::snapshot(&ctx, "cp1", at(), &mut writer, &options(), &Cancel::new()).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Unreachable, "call {call}: {error}");
        let shown = error.report() + &recorded.text();
        assert!(!shown.contains("VEhJU0lT"), "{shown}");
        let left = cluster.world().machines["cp1"].files.keys().any(|p| p.contains("etcd-snapshot"));
        assert!(!left, "call {call}");
    }
    // A cancelled snapshot is reported as such.
    let (_, ctx, _) = running_cluster().await;
    let cancel = Cancel::new();
    cancel.request();
    let mut writer = Writer::new(Vec::new(), &[]).unwrap();
    let error = etcd::snapshot(&ctx, "cp1", at(), &mut writer, &options(), &cancel).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Interrupted);
}

#[tokio::test]
async fn backup_on_a_full_disk_fails_with_the_cause_and_leaves_no_file_on_the_host() {
    // The disk is full in the head, at the start of the snapshot, and near its end.
    for space in [0, 1 << 20, 16 << 20] {
        let (cluster, ctx, _) = running_cluster().await;
        let mut disk = vec![0; space];
        let mut writer = Writer::new(disk.as_mut_slice(), &[]).unwrap();
        let error = etcd::snapshot(&ctx, "cp1", at(), &mut writer, &options(), &Cancel::new()).await.unwrap_err();
        assert!(error.report().contains("failed to write whole buffer"), "{space}: {}", error.report());
        assert!(!cluster.world().machines["cp1"].files.keys().any(|p| p.contains("etcd-snapshot")), "{space}");
    }
}

#[test]
fn etcd_snapshot_without_recipients_is_refused_before_any_host_is_contacted() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("inventory.toml");
    let run = |text: &str| {
        std::fs::write(&path, text.replace("user = \"root\"", "user = \"root\"\nssh_address = \"127.0.0.1\"")).unwrap();
        Command::new(env!("CARGO_BIN_EXE_provision"))
            .args(["etcd", "snapshot", "-i", path.to_str().unwrap(), "-o", dir.path().join("out").to_str().unwrap()])
            .env("PROVISION_STATE", dir.path())
            .output()
            .unwrap()
    };
    let text = INVENTORY.replace("[endpoint]", "[backup]\nkeep = 2\n[endpoint]").replace("user = \"root\"", "");
    let out = run(&text);
    let said = String::from_utf8_lossy(&out.stderr).into_owned();
    assert_eq!(out.status.code(), Some(5), "{said}");
    assert!(
        said.contains("contains every secret of the cluster") && said.contains("set [backup] recipients"),
        "{said}"
    );
    assert!(!dir.path().join("out").exists());
    let external = text.replace("[backup]", "[etcd]\nmode = \"external\"\nendpoints = [\"https://192.168.10.31:2379\"]\nca_file = \"/e/ca\"\ncert_file = \"/e/c\"\nkey_file = \"/e/k\"\n[backup]");
    assert_eq!(run(&external).status.code(), Some(5));
}

/// The real systemd accepts the schedules that an inventory may contain.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn backup_schedules_that_the_inventory_accepts_are_valid_for_systemd() {
    let right = [
        "daily",
        "weekly UTC",
        "02:30",
        "*:0/15",
        "0/6:00",
        "Mon..Fri 22:00 UTC",
        "sat,Sunday",
        "*-*-1,15 04:00",
        "*-01/3-01",
        "2026..2030-*-* 01:00:30",
        "12-24 18:00",
        "Mon,Wed..Fri *-*-* 8..18/2:30",
    ];
    for schedule in right {
        let text = format!(
            "{INVENTORY}\n[backup]\nschedule = \"{schedule}\"\nallow_unencrypted = \"I accept backups that anybody can read\"\n"
        );
        assert!(provision::inventory::parse(&text).is_ok(), "{schedule}");
    }
    let out = Command::new("systemd-analyze").arg("calendar").args(right).output().unwrap();
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
}

#[tokio::test]
async fn local_host_answers_probes_and_runs_commands() {
    use provision::host::{Answer, Command, ExitState, Host as _, LocalHost, Probe};
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("f").to_string_lossy().into_owned();
    std::fs::write(&path, "content").unwrap();
    let host = LocalHost::new("cp1");
    let answers = host.probe(&[Probe::Content(path), Probe::File("/nonexistent".into())]).await.unwrap();
    let [Answer::File(file), Answer::Absent] = answers.as_slice() else { panic!("{answers:?}") };
    assert_eq!((file.content.as_deref(), &file.digest), (Some(&b"content"[..]), &Some(Digest::of(b"content"))));
    let run_for = async |line: &str, seconds: u64| {
        // More than a pipe can hold, whether the command reads it or not.
        let command = Command::new(["sh", "-c", line]).stdin(vec![b'x'; 1 << 20]).env("A", "b c");
        host.run(&command.timeout(std::time::Duration::from_secs(seconds))).await
    };
    let run = async |line: &str| run_for(line, 5).await;
    assert_eq!(run("cat").await.unwrap().stdout.len(), 1 << 20);
    assert_eq!(run("printf %s \"$A\"").await.unwrap().text(), "b c");
    let failed = run("echo why >&2; exit 7").await.unwrap();
    assert_eq!((failed.exit, failed.stderr.as_slice()), (ExitState::Code(7), &b"why\n"[..]));
    assert!(matches!(run("kill -9 $$").await.unwrap().exit, ExitState::Signal(_)));
    assert!(run_for("sleep 60", 1).await.unwrap_err().to_string().contains("the command did not end within 1 s"));
    assert!(host.run(&Command::new(["/nonexistent"])).await.is_err());
}

fn signer(name: &str, key: &str) -> Signer {
    Signer { name: name.into(), key: key.into() }
}

/// The signing key of a control plane. Writes its public key to a file in minisign's format.
fn machine(dir: &Path, name: &str) -> SigningKey {
    let key = SigningKey::of_machine(&dir.join(name)).unwrap();
    std::fs::write(dir.join(format!("{name}.pub")), format!("untrusted comment: x\n{}\n", key.public())).unwrap();
    key
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn backup_signature_is_compatible_with_minisign_and_detects_changes() {
    use std::os::unix::fs::PermissionsExt as _;
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let key = machine(dir, "cp1");
    assert_eq!(std::fs::metadata(dir.join("cp1")).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(machine(dir, "cp1").public(), key.public(), "a key that is there is kept");
    let backup = written(b"snapshot", &[]);
    std::fs::write(dir.join("b.tar"), &backup).unwrap();
    let ours = key.sign_reader(backup.as_slice(), "provision backup cluster:lab", "x").unwrap();
    std::fs::write(dir.join("b.tar.minisig"), &ours).unwrap();
    sh(dir, "minisign -Vm b.tar -p cp1.pub");

    sh(
        dir,
        "minisign -G -W -p site.pub -s site.key && minisign -Sm b.tar -s site.key -x theirs && minisign -S -l -m b.tar -s site.key -x legacy",
    );
    let public = std::fs::read_to_string(dir.join("site.pub")).unwrap().lines().nth(1).unwrap().to_owned();
    let signers = [signer("cp1", &key.public().to_string()), signer("site", &public)];
    let theirs = std::fs::read(dir.join("theirs")).unwrap();
    let verify = |data: &[u8], signature: &[u8], signers: &[Signer]| verify_signature(data, signature, signers);
    let by = |name: &str| Signed::By(name.into(), Digest::of(&backup));
    assert_eq!(verify(&backup, &ours, &signers).unwrap(), by("cp1"));
    assert_eq!(verify(&backup, &theirs, &signers).unwrap(), by("site"));
    assert_eq!(
        verify(&backup, &theirs, &signers[..1]).unwrap(),
        Signed::UnknownKey(public.parse::<provision::inventory::PublicKey>().unwrap().id())
    );
    let mut changed = backup.clone();
    *changed.last_mut().unwrap() ^= 1;
    for (data, signature) in [
        (changed.as_slice(), ours.as_slice()),
        (&backup[..backup.len() - 1], &ours),
        (&backup, &std::fs::read(dir.join("legacy")).unwrap()),
        (&backup, b"nothing"),
        (&backup, &String::from_utf8(ours.clone()).unwrap().replace("cluster:lab", "cluster:bal").into_bytes()),
    ] {
        assert_eq!(verify(data, signature, &signers).unwrap_err().kind(), Kind::Invalid);
    }
    // Another key with the id of a trusted key.
    let forged = signer("forged", &{
        let other = machine(dir, "other").public().as_bytes().to_owned();
        let mut bytes = key.public().as_bytes().to_owned();
        bytes[10..].copy_from_slice(&other[10..]);
        base64::Engine::encode(&base64::engine::general_purpose::STANDARD, bytes)
    });
    assert!(verify(&backup, &ours, &[forged]).is_err());
}

#[test]
fn etcd_restore_requires_a_backup_signed_by_a_configured_signer() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let key = machine(dir, "cp1");
    let (backup, inventory) = (dir.join("lab.tar"), dir.join("inventory.toml"));
    let restore = |text: &str, more: &[&str]| {
        std::fs::write(&inventory, text.replace("user = \"root\"", "user = \"root\"\nssh_address = \"127.0.0.1\""))
            .unwrap();
        let out = Command::new(env!("CARGO_BIN_EXE_provision"))
            .args(["etcd", "restore", "--confirm", "lab", "-i"])
            .args([&inventory, &backup])
            .args(more)
            .env("PROVISION_STATE", dir)
            .output()
            .unwrap();
        (out.status.code(), String::from_utf8(out.stderr).unwrap())
    };
    let plain = INVENTORY.replace("user = \"root\"", "");
    let trusting = format!("{plain}\n[[backup.signers]]\nname = \"cp1\"\nkey = \"{}\"\n", key.public());
    std::fs::write(&backup, written(b"snapshot", &[])).unwrap();
    // The backup is checked first, so this command fails only because there is no bundle.
    let continues = |(code, said): (Option<i32>, String)| code == Some(3) && said.contains("bundle");
    for text in [&plain, &trusting] {
        let (code, said) = restore(text, &[]);
        assert!(
            code == Some(5) && said.contains("lab.tar is not signed") && said.contains("--allow-unsigned"),
            "{said}"
        );
        assert!(continues(restore(text, &["--allow-unsigned"])));
    }
    let signature = key.sign_reader(std::fs::read(&backup).unwrap().as_slice(), "x", "x").unwrap();
    std::fs::write(dir.join("lab.tar.minisig"), signature).unwrap();
    assert!(continues(restore(&trusting, &[])));
    let (code, said) = restore(&plain, &[]);
    assert!(code == Some(5) && said.contains("no [[backup.signers]]"), "{said}");
    let other = trusting.replace(&key.public().to_string(), &machine(dir, "other").public().to_string());
    let (code, said) = restore(&other, &[]);
    assert!(code == Some(5) && said.contains("not in [[backup.signers]]"), "{said}");
    // A wrong signature is never treated like a missing one.
    std::fs::write(&backup, written(b"another!", &[])).unwrap();
    for more in [&[][..], &["--allow-unsigned"]] {
        let (code, said) = restore(&trusting, more);
        assert!(code == Some(3) && said.contains("changed after signing"), "{said}");
    }
}
