//! The scan of etcd for the keys of stored objects.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use provision::host::Script;

const OLD: &str = "k8s:enc:secretbox:v1:first:";
const NEW: &str = "k8s:enc:secretbox:v1:new:";

/// A fake `etcdctl` with pages of three keys. A line of the file `store` is a Secret and the start of its value.
const LISTS_SECRETS: &str = r#"#!/bin/sh
cd "$(dirname "$0")"
[ ! -e broken ] || { echo 'Error: context deadline exceeded' >&2; exit 1; }
[ "$2" = "$(cat servers)" ] || { echo '"More" : false'; exit; }
while [ "$1" != get ]; do shift; done
n=0 more=false
echo '"Revision" : 9'
LC_ALL=C sort store >sorted
while read -r name value; do
    key=$(cat place)/$name
    case $key in "${3%0}"/*) ;; *) continue ;; esac
    [ "$(printf '%s\n' "$2" "$key" | LC_ALL=C sort | head -n 1)" = "$2" ] || continue
    [ $n -lt 3 ] || { more=true; break; }
    n=$((n + 1))
    printf '"Key" : "%s"\n"Version" : 1\n"Value" : "%s\\x01\\"Key\\" : \\"no\\""\n"Lease" : 0\n' "$key" "$value"
done <sorted
echo "\"More\" : $more"
echo '"Count" : 9'
"#;

/// A fake `kubectl`: the first update of `b/changes` conflicts, and `b/refused` is never updated.
const WRITES_SECRETS: &str = r#"#!/bin/sh
cd "$(dirname "$0")"
case "$1 $3" in
"-n get")
    space=$2; shift 4
    for name; do [ "$name" != --ignore-not-found ] || break; echo "$space/$name"; done ;;
"get --all-namespaces")
    [ ! -e no-api ] || exit 1
    echo 'NAMESPACE NAME TYPE'; sed 's, .*, Opaque,; s,/, ,' store
    # This one is deleted during the scan.
    if [ -e listed ]; then rm listed; else : >listed; echo 'a short-lived Opaque'; fi ;;
"get --raw")
        case $4 in
            *continue=) echo '{"continue":"b","items":['; head -n 100 store | cut -d' ' -f1 ;;
            *continue=b) tail -n +101 store | cut -d' ' -f1 ;;
        esac ;;
    replace*)
    echo "a page" >>pages
    while read -r name; do
        case $name in
        b/changes) [ -e conflict ] || { : >conflict; continue; } ;;
        b/refused) continue ;;
        esac
        sed "s,^$name .*,$name k8s:enc:secretbox:v1:new:," store >rest && mv rest store
    done
    echo 'the content of a Secret' ;;
esac
"#;

struct Host(tempfile::TempDir);

impl Host {
    fn new(store: &str) -> Self {
        let host = Self(tempfile::tempdir().unwrap());
        for (name, text) in [("etcdctl", LISTS_SECRETS), ("kubectl", WRITES_SECRETS)] {
            host.write(name, text);
            std::fs::set_permissions(host.0.path().join(name), std::fs::Permissions::from_mode(0o755)).unwrap();
        }
        for (name, text) in [("store", store), ("place", "/registry/secrets"), ("servers", "https://127.0.0.1:2379")] {
            host.write(name, text);
        }
        host
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.0.path().join(name), text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.0.path().join(name)).unwrap()
    }

    /// Whether the scan succeeded, and all its output.
    fn scan(&self, prefix: &str, mode: &str) -> (bool, String) {
        let dir = self.0.path().display().to_string();
        let text = Script::EncryptedObjects.text().replace("/etc/kubernetes/manifests", &dir);
        let out = Command::new("sh")
            .args(["-c", &text.replace("/run/provision", &dir), "sh", "secrets", prefix, mode])
            .env("PATH", format!("{dir}:/usr/bin:/bin"))
            .output()
            .unwrap();
        (out.status.success(), String::from_utf8([out.stdout, out.stderr].concat()).unwrap())
    }
}

#[test]
fn secrets_with_another_key_are_encrypted_again_and_only_names_are_printed() {
    let store = format!(
        "a/one {OLD}\na/one-more {OLD}\na/one.two {NEW}\na/plain k8s\\\\x00\nb/changes {OLD}\nb/last {OLD}\nc/new {NEW}\n\
         d/other k8s:enc:secretbox:v1:newer:\n"
    );
    let host = Host::new(&store);
    assert_eq!(host.scan(NEW, "check"), (true, "6\na/one\na/one-more\na/plain\nb/changes\nb/last\nd/other\n".into()));
    assert_eq!(host.scan(OLD, "find"), (true, "4\na/one\na/one-more\nb/changes\nb/last\n".into()));
    assert_eq!(host.scan("k8s:enc:", "check"), (true, "1\na/plain\n".into()));
    // The name of a key is no pattern.
    assert_eq!(host.scan("k8s:enc:secretbox:v1:f.*:", "find"), (true, "0\n".into()));
    assert_eq!(host.read("store"), store);
    assert_eq!(host.scan(NEW, "encrypt"), (true, "0\n".into()));
    // One page for each namespace, and another one for the Secret that changed meanwhile.
    assert_eq!(host.read("pages").lines().count(), 4);
    host.write("store", &format!("b/refused {OLD}\n"));
    assert_eq!(host.scan(NEW, "encrypt"), (true, "1\nb/refused\n".into()));
}

#[test]
fn scan_proves_nothing_when_etcd_or_the_api_does_not_answer() {
    for (fault, why) in [("broken", "etcd did not list all secrets"), ("no-api", "the API did not list all secrets")] {
        let host = Host::new(&format!("a/one {NEW}\n"));
        host.write(fault, "");
        let (succeeded, said) = host.scan(NEW, "check");
        assert!(!succeeded && said.contains(why), "{said}");
    }
}

#[test]
fn scan_follows_the_arguments_of_the_api_server_and_fails_when_it_misses_a_listed_secret() {
    for (file, text, argument) in [
        ("place", "/k8s/secrets", "--etcd-prefix=/k8s"),
        ("place", "/a/b/secrets", "'--etcd-prefix=a/b/'"),
        (
            "servers",
            "https://b:1,https://c:1",
            "--etcd-servers-overrides=/events#https://a:1,/secrets#https://b:1;https://c:1",
        ),
    ] {
        let host = Host::new(&format!("a/one {OLD}\n"));
        host.write(file, text);
        let (succeeded, said) = host.scan(NEW, "check");
        assert!(!succeeded && said.contains("etcd lacks 1 of them below /registry/secrets/"), "{said}");
        host.write("kube-apiserver.yaml", &format!("    - kube-apiserver\n    - {argument}\n"));
        assert_eq!(host.scan(NEW, "check"), (true, "1\na/one\n".into()), "{argument}");
    }
}

#[test]
fn many_secrets_are_encrypted_in_pages_across_namespaces() {
    let host = Host::new(&(0..102).map(|team| format!("team-{team}/key {OLD}\n")).collect::<String>());
    host.write("etcdctl", &LISTS_SECRETS.replace("-lt 3", "-lt 200"));

    assert_eq!(host.scan(NEW, "encrypt"), (true, "0\n".into()));
    assert_eq!(host.read("pages").lines().count(), 2);
}
