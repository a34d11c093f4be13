//! The three commands of the README, as they are printed and on a terminal: two in a DMZ with the imitation of upstream's
//! sites, and one in another directory that has only the files which the second one lists.

use super::harness::Lab;
use super::tutorial::{ROOT, run_with_upstream, settings_of};

const TERMINAL: &str = r#"
typing() { printf '%b' "$1" | script -qec "${*:2}" /dev/null | tr -d '\r'; }
mkdir dmz site && cd dmz
"#;
const PASSWORDS: &str = r"'a long password\na long password\n'";
const CARRY: &str = r#"cp -r $(sed -n '/^Carry these/,/this binary/s/^  \([^ ]*\)$/\1/p' ~/built) ~/site
cd ~/site && rm -rf ~/dmz "$PROVISION_CACHE"
"#;

fn commands_of_the_readme() -> [String; 3] {
    let readme = std::fs::read_to_string(format!("{ROOT}/README.md")).unwrap();
    let commands = readme.lines().filter(|line| line.starts_with("    provision ")).map(|line| line.trim().to_owned());
    commands.collect::<Vec<_>>().try_into().unwrap()
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn three_commands_of_the_readme_give_a_hardened_cluster() {
    let lab = Lab::prepare("first", 3, 0);
    let [init, build, apply] = commands_of_the_readme();
    let init = init
        .replace("192.0.2.11,192.0.2.12,192.0.2.13", &["cp1", "cp2", "cp3"].map(|node| lab.address(node)).join(","));

    let script = format!(
        "{TERMINAL}{settings}\
         typing {PASSWORDS} {init} --include lab.toml --version \"$PROVISION_TEST_TO\"\n\
         typing {PASSWORDS} {build} | tee ~/built\n\
         [ ! -e encryption.yaml ]; [ ! -e backup.key ]\n\
         {CARRY}\
         typing 'yes\\nyes\\n' {apply}\n\
         provision plan --detailed-exitcode\n\
         provision etcd snapshot; provision etcd drill backups/*.age\n\
         mv encryption.yaml kept; provision apply --first-run --yes && exit 1; [ ! -e encryption.yaml ]\n",
        settings = settings_of(&lab)
    );
    let output = run_with_upstream(&lab, &script);

    for words in [
        "SHA256:",
        "cannot be changed after the installation",
        "Keep a secret copy of backup.key",
        "no key was created",
    ] {
        assert!(output.contains(words), "{words}: {output}");
    }
    let nodes = lab.kubectl(&lab.file("home/site/kubeconfig"), &["get", "nodes", "--no-headers"]);
    assert_eq!(nodes.lines().filter(|node| node.contains(" Ready ")).count(), 3, "{nodes}");
    lab.must("cp1", "systemctl is-active provision-etcd-snapshot.timer");
    lab.must("cp1", "grep encryption-provider-config /etc/kubernetes/manifests/kube-apiserver.yaml");
}
