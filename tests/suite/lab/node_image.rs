//! A lab that fails before it has a cluster, and one with an image of the user.

use provision::lab::Os;

use super::harness::{Lab, podman, stderr, stdout};
use super::release;

const IMAGE: &str = "localhost/provision-test-linux";

/// Creates [`IMAGE`] from an image of the lab's nodes and a shell line.
fn derive_image(line: &str) {
    let listed = stdout(&podman(&["images", "--format={{.Repository}}:{{.Tag}}", "localhost/provision-lab-node"]));
    let base = listed.lines().find(|name| name.contains(":bookworm")).unwrap();
    let limits = ["--ulimit=nofile=1024:1024", "--ulimit=nproc=1024:1024"];

    for command in [
        [
            &["run", "--replace", "--name=provision-test-linux", "--network=none"][..],
            &limits,
            &[base, "sh", "-c", line],
        ]
        .concat(),
        vec!["commit", "--change=USER=nobody", "--change=ENTRYPOINT=/bin/false", "provision-test-linux", IMAGE],
        vec!["rm", "provision-test-linux"],
    ] {
        let out = podman(&command);
        assert!(out.status.success(), "{}", stderr(&out));
    }
}

/// Runs a `lab up` that must fail with these words, and leave no node.
fn assert_fails(lab: &Lab, more: &[&str], words: &str) {
    let source = release::source_args();
    let mut arguments = vec!["lab", "up", "--name", lab.name(), "--control-planes", "1", "--workers", "0"];
    arguments.extend(source.iter().map(String::as_str).chain(more.iter().copied()));

    let out = lab.provision(&arguments);
    assert!(!out.status.success() && stderr(&out).contains(words), "{}", stderr(&out));
    assert!(stderr(&out).contains("run the same command again"), "{}", stderr(&out));
    assert!(!lab.done(&["lab", "list"]).contains(&format!("provision-{}-", lab.name())));
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn failed_lab_leaves_no_node_and_an_image_of_the_user_becomes_a_cluster() {
    let (lab, settings) = (Lab::temporary("own", Os::default()), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&settings, "verify.image = 'docker.io/library/absent:1'").unwrap();
    assert_fails(&lab, &["--with", &settings.path().to_string_lossy()], "library/absent");

    derive_image("rm /usr/bin/sudo");
    assert_fails(&lab, &["--node-image", IMAGE], "lacks sudo");

    // As on RHEL, the unit is sshd. The image also has an identity, which its nodes must not share.
    derive_image(
        "ssh-keygen -A && systemd-machine-id-setup && touch /etc/site-linux && systemctl disable ssh && \
         cd /lib/systemd/system && sed '/^Alias/d' ssh.service >sshd.service && rm ssh.service ssh.socket /etc/init.d/ssh",
    );
    lab.create(1, 1, &["--node-image", IMAGE]);
    lab.applied();
    for path in ["/etc/machine-id", "/etc/ssh/ssh_host_ed25519_key.pub"] {
        let [first, second] = ["cp1", "w1"].map(|node| lab.exec(node, &format!("cut -d' ' -f1,2 {path}")));
        assert!(first.0 && first != second, "{path}");
    }
    lab.must("w1", "[ -e /etc/site-linux ] && findmnt -no PROPAGATION / | grep shared");

    drop(lab);
    podman(&["rmi", IMAGE]);
}
