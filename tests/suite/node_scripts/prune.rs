//! Old images and files are removed, with a real containerd.

use std::process::Command;

use provision::action::prune::order;
use provision::cluster::state::files::stored::Stored;
use provision::host::{Answer, Query, Script};

/// Imports four versions of an image as `apply` does. The first one is in use, and the second one has a further name.
const HOST: &str = r#"
set -eu
for dir in /run /var/lib; do mount -t tmpfs none $dir; done
printf 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]\n' >config.toml
containerd -c config.toml >containerd.log 2>&1 &
until ctr namespaces ls >/dev/null 2>&1; do kill -0 $! && sleep 0.1 || exit 1; done
blobs=/var/lib/provision/blobs/sha256 type=application/vnd.oci.image
mkdir -p $blobs /var/lib/provision/snapshots
sum() { sha256sum "$1" | cut -c1-64; }
store() { cp "$1" "$blobs/$(sum "$1")"; printf '{"mediaType":"%s","digest":"sha256:%s","size":%s}' "$type.$2" "$(sum "$1")" "$(stat -c %s "$1")"; }
for v in 1 2 3 4; do
    echo $v >file && tar --mtime=@0 -cf layer file
    printf '{"architecture":"%s","os":"linux","rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' "$(dpkg --print-architecture)" "$(sum layer)" >config
    printf '{"schemaVersion":2,"mediaType":"%s","config":%s,"layers":[%s]}' $type.manifest.v1+json "$(store config config.v1+json)" "$(store layer layer.v1.tar)" >manifest
    store manifest - >/dev/null
    sh -c "$IMPORT" sh r.test/app:1.$v "$(sum manifest)" "$(stat -c %s manifest)" $type.manifest.v1+json $blobs/"$(sum manifest)" $blobs/"$(sum config)" $blobs/"$(sum layer)"
    [ $v != 2 ] || ctr -n k8s.io images tag r.test/app:1.2 "r.test/app@sha256:$(sum manifest)" >/dev/null
    touch -d @$v /var/lib/provision/snapshots/before-$v.db
done
ctr -n k8s.io containers create r.test/app:1.1 one /file
printf %s "$ORDER" | sh -c "$PRUNE"
sh -c "$STORED" sh node
echo "$(sum manifest) $(sum config) $(sum layer)"
"#;

/// What the host has stored after these orders, and the blobs of the newest image.
fn after(orders: &str) -> (String, String) {
    let dir = tempfile::tempdir().unwrap();
    let out = Command::new("timeout")
        .args(["--signal=KILL", "300", "unshare", "--mount", "--pid", "--kill-child", "--mount-proc", "sh", "-c", HOST])
        .envs([("IMPORT", Script::Import.text()), ("PRUNE", Script::Prune.text()), ("STORED", Query::Stored.text())])
        .envs([("ORDER", orders), ("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")])
        .current_dir(&dir)
        .output()
        .unwrap();
    assert!(out.status.success(), "this test needs root and containerd: {out:?}");
    let text = String::from_utf8(out.stdout).unwrap();
    text.trim_end().rsplit_once('\n').map(|(stored, newest)| (stored.to_owned(), newest.to_owned())).unwrap()
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn unused_old_image_is_removed_and_those_that_stay_are_recognised_without_their_blobs() {
    let (before, newest) = after("");
    let keep = newest.split(' ').map(|hex| format!("sha256:{hex}").parse().unwrap()).collect();
    let surplus = |text: &str| Stored::read(&Answer::printed(text)).unwrap().surplus(&keep);
    let left = after(&order(&surplus(&before))).0;
    let images: Vec<&str> = left.lines().filter_map(|line| line.strip_prefix("image ")?.split(' ').next()).collect();
    assert_eq!(images, ["r.test/app:1.1", "r.test/app:1.3", "r.test/app:1.4"]);
    assert_eq!((left.matches("blob ").count(), left.matches("snapshot ").count()), (3, 3), "{left}");
    assert!(!left.contains("before-1.db") && order(&surplus(&left)).is_empty(), "{left}");
    assert_eq!(surplus(&left.replace("used r.test/app:1.1\n", "")).images, ["r.test/app:1.1"]);
}

#[test]
fn image_that_any_pod_names_stays_in_each_form_of_its_reference() {
    let digest = |name: &str| provision::core::Digest::of(name.as_bytes());
    let names = ["docker.io/library/a:latest", "docker.io/x/b:1.1", "r.test:5/c:1.1", "r.test/d:1.1", "r.test/e:1.1"];
    let line = |name: &str, time| format!("image {name} {} provision.dev/imported={time}\n", digest(name));
    let with_newer = |name: &str| line(name, 1) + &line(&format!("{}:1.2", name.rsplit_once(':').unwrap().0), 2);
    let stored = Stored::read(&Answer::printed(names.map(with_newer).concat() + "end\n")).unwrap();
    let pinned = format!("r.test/d:other@{}", digest("r.test/d:1.1"));
    let named = ["a", "x/b:1.1", "r.test:5/c:1.1", &pinned].map(provision::cluster::api::full_name).into();
    assert_eq!(stored.with_named(&named).surplus(&Default::default()).images, ["r.test/e:1.1"]);
}
