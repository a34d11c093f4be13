//! The commands of the manual's air-gap workflow, as they are printed: in a DMZ with the imitation of upstream's sites, and
//! then in another directory that has only the files which the page says to carry.

use super::harness::Lab;
use super::tutorial::{ROOT, printed, run_with_upstream, settings_of};

/// Gives the commands that ask questions a terminal, and types the answers.
const TERMINAL: &str = r#"
typing() { printf '%b' "$1" | script -qec "provision ${*:2}" /dev/null; }
provision() {
    case "$1 ${2:-}" in
    'bundle keygen' | 'bundle sign') typing 'a long password\na long password\n' "$@" ;;
    host-keys* | apply*) typing 'yes\n' "$@" ;;
    *) command provision "$@" ;;
    esac
}
"#;

const ADD_SIGNER: &str = r#"printf '[[trust.signers]]\nname = "release"\nkey = "%s"\n' "$(tail -n 1 release.pub)" >>inventory.toml
"#;

const CARRY: &str = "mkdir ~/site && cp bundle.tar.* inventory.toml lab.toml release.pub ~/site\n\
                     cd ~/site && rm -rf ~/dmz \"$PROVISION_CACHE\"\n";

/// Shell lines that replace the hosts, the user and the version of the sample by those of the lab.
fn edit_sample(lab: &Lab) -> String {
    let host = |(name, role): (&str, &str)| {
        format!("[[hosts]]\nname = \"{name}\"\naddress = \"{}\"\nrole = \"{role}\"\n", lab.address(name))
    };
    let hosts = [("cp1", "control-plane"), ("w1", "worker")].map(host).concat();

    format!(
        r#"{settings}sed -i -e '/^\[\[hosts\]\]/,$d' -e '1i include = ["lab.toml"]' \
            -e 's/^user = .*/user = "admin"\nsudo = {{ method = "passwordless" }}/' \
            -e "s/^version = .*/version = \"$PROVISION_TEST_TO\"/" inventory.toml
        printf %s '{hosts}' >>inventory.toml
        "#,
        settings = settings_of(lab)
    )
}

/// Shell lines that install the scanner, and write a small database for it.
fn scanner() -> String {
    format!(
        "ln -s \"$GRYPE\" ~/bin/grype\n\
         python3 {ROOT}/tests/suite/bundle/scan/database.py db.tgz 1 && gzip -dc db.tgz | zstd -q >db.tar.zst\n"
    )
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn workflow_works_as_printed() {
    let lab = Lab::prepare("airgap", 1, 1);
    let grype = std::process::Command::new(format!("{ROOT}/tests/tools/tool.sh")).args(["grype", "0.110.0"]).output();
    let grype = super::harness::stdout(&grype.unwrap());

    let mut script = format!("{TERMINAL}GRYPE={}\nmkdir dmz && cd dmz\n{}", grype.trim(), scanner());
    for step in printed("docs/src/airgap.md") {
        script += &format!("{}\n", step.command);
        match step.command.split_whitespace().collect::<Vec<_>>()[1..] {
            ["init", ..] => script += &edit_sample(&lab),
            ["bundle", "keygen", ..] => script += ADD_SIGNER,
            ["bundle", "pack", ..] => script += CARRY,
            _ => {}
        }
    }
    let output = run_with_upstream(&lab, &script);

    assert!(output.contains("cluster     my-cluster: "), "{output}");
    let nodes = lab.kubectl(&lab.file("home/site/kubeconfig"), &["get", "nodes", "--no-headers"]);
    assert_eq!(nodes.lines().filter(|node| node.contains(" Ready ")).count(), 2, "{nodes}");
}
