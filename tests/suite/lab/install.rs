//! An installation without a network, with wrong input, a full disk and a killed command.

use super::harness::{Lab, same, stderr, stdout};
use super::kills;
use super::network::{changed, table};
use super::shape::Shape;

pub fn survives_faults(lab: &Lab) {
    air_gap(lab);
    // The first login of a user leaves files that are not from provision (sudo's lecture, a session).
    lab.json("preflight", &["-i", &lab.inventory()], &[0]);
    bad_input_changes_nothing(lab);
    full_disk(lab);
    blobs_passed_a_firewall(lab);
    killed_in_four_places(lab);
    whole(lab);
}

/// A node can reach only the other nodes: there is no route to other networks, and this machine's loopback cannot be
/// reached.
fn air_gap(lab: &Lab) {
    println!("-- air gap");
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    for node in lab.nodes() {
        let route = lab.exec(&node, "ip route get 1.1.1.1");
        assert!(!route.0, "{node} has a route out: {}", route.1);
        let gateway = lab.address("cp1").rsplit_once('.').unwrap().0.to_owned() + ".1";
        for target in ["127.0.0.1", &gateway] {
            let reach = lab.exec(&node, &format!("timeout 3 bash -c '</dev/tcp/{target}/{port}'"));
            assert!(!reach.0, "{node} reaches {target}:{port} of this machine");
        }
        let peer = lab.address(if node == "cp1" { Shape::of(lab).workload_hosts()[0] } else { "cp1" });
        let reach = lab.exec(&node, &format!("timeout 3 bash -c '</dev/tcp/{peer}/22'"));
        assert!(reach.0, "{node} does not reach {peer}: {}", reach.1);
    }
}

/// Each wrong input has its documented exit code and changes no host.
fn bad_input_changes_nothing(lab: &Lab) {
    println!("-- bad input");
    let [first, second] = Shape::of(lab).workload_hosts();
    let untouched = lab.footprint(first);
    let broken = lab.edited("broken.toml", |t| t.replace("[cluster]", "[cluster"));
    assert_eq!(lab.provision(&["plan", "-i", &broken, "-b", &lab.bundle()]).status.code(), Some(3));
    let out = lab.provision(&["apply", "-y", "-i", &lab.inventory(), "-b", "/nonexistent"]);
    assert_eq!(out.status.code(), Some(3), "{}", stderr(&out));
    assert!(stderr(&out).contains("Hint:"), "{}", stderr(&out));

    // A host key that is not the pinned one.
    let other = lab.edited("wrong-key.toml", |t| {
        let keys: Vec<&str> = t.lines().filter(|l| l.starts_with("host_key")).collect();
        t.replacen(keys[1], keys[0], 1)
    });
    let out = lab.provision(&["apply", "-y", "-i", &other, "-b", &lab.bundle()]);
    assert_eq!(out.status.code(), Some(4), "{}", stderr(&out));
    assert!(stderr(&out).contains("HAS CHANGED") && stderr(&out).contains("cp2"), "{}", stderr(&out));

    // sudo requires a password, and the wrong one is given.
    lab.must(second, "echo 'admin:right horse' | chpasswd; echo 'admin ALL=(ALL) ALL' >/etc/sudoers.d/admin");
    let sudo = table("method = \"env\"\nenv = \"LAB_SUDO\"");
    let with_password = changed(lab, "sudo.toml", |all| all["defaults"]["sudo"] = sudo.clone().into());
    let out = lab.provision_env(&["plan", "-i", &with_password, "-b", &lab.bundle()], &[("LAB_SUDO", "wrong")]);
    assert_eq!(out.status.code(), Some(1), "{}", stderr(&out));
    assert!(stderr(&out).contains(&format!("{second}: sudo did not accept the password")), "{}", stderr(&out));
    // The right password works, on hosts that require it and on those that do not.
    let out = lab.provision_env(&["plan", "-i", &with_password, "-b", &lab.bundle()], &[("LAB_SUDO", "right horse")]);
    assert_eq!(out.status.code(), Some(0), "{}", stderr(&out));
    lab.must(second, "echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin; passwd -q -d admin");

    // A bundle without its signature.
    let signatures = lab.file("bundle/signatures");
    std::fs::rename(&signatures, lab.file("signatures")).unwrap();
    let out = lab.provision(&["apply", "-y", "-i", &lab.inventory(), "-b", &lab.bundle()]);
    assert_eq!(out.status.code(), Some(3), "{}", stderr(&out));
    assert!(stderr(&out).contains("sign"), "{}", stderr(&out));
    std::fs::rename(lab.file("signatures"), &signatures).unwrap();

    // A flipped byte in the bundle: `bundle verify` finds it before anything is changed. Without that command, the node
    // finds it.
    let flipped = lab.flip_a_blob();
    let out = lab.provision(&["bundle", "verify", &lab.bundle()]);
    assert_eq!(out.status.code(), Some(3), "{}", stderr(&out));
    assert!(stderr(&out).contains(&flipped.digest), "{}", stderr(&out));
    same(&untouched, &lab.footprint(first), "a host was changed");
    let out = lab.provision(&["apply", "-y", "-i", &lab.inventory(), "-b", &lab.bundle()]);
    assert_eq!(out.status.code(), Some(3), "{}", stderr(&out));
    assert!(stderr(&out).contains("is damaged in the bundle"), "{}", stderr(&out));
    flipped.repair();
    lab.done(&["bundle", "verify", &lab.bundle(), "-i", &lab.inventory()]);
}

/// A control plane whose disk is full: the error names it with the message of its system. The other nodes have their
/// blobs, and the next run continues.
fn full_disk(lab: &Lab) {
    println!("-- full disk");
    lab.must("cp3", "mkdir -p /var/lib/provision && mount -t tmpfs -o size=24m tmpfs /var/lib/provision");
    let out = lab.apply();
    assert!(out.status.code() == Some(5) && stderr(&out).contains("cp3: disk: 24 MiB free"), "{}", stderr(&out));
    // A disk can also fill up after that check.
    let unchecked = lab.edited("unchecked.toml", |t| t.replace("[preflight]\n", "[preflight]\nignore = [\"disk\"]\n"));
    let out = lab.provision(&["apply", "-y", "-i", &unchecked, "-b", &lab.bundle()]);
    assert_eq!(out.status.code(), Some(1), "{}", stderr(&out));
    let said = stderr(&out);
    assert!(said.contains("cp3: no space left for a blob") && said.contains("Hint: free some space"), "{said}");
    lab.must(Shape::of(lab).workload_hosts()[0], "ls /var/lib/provision/blobs/sha256 | grep -v partial");
    lab.lacks("cp3", "/var/lib/provision/blobs/sha256/*partial* /var/lib/provision/blobs/sha256/.*partial*");
    lab.must("cp3", "umount /var/lib/provision");
}

/// Hosts have fetched blobs from a host with firewalld or ufw, which each one except cp3 has.
fn blobs_passed_a_firewall(lab: &Lab) {
    let journals: String = lab.journals().iter().map(|path| std::fs::read_to_string(path).unwrap()).collect();
    let of_relays: Vec<&str> = journals.lines().filter(|line| line.contains("\"relay-")).collect();

    let fetched = of_relays.iter().filter(|line| line.contains("\"exit 0\""));
    let arguments = fetched.filter_map(|line| line.split_once("\"relay-fetch ")?.1.split('"').next());
    let sources: Vec<&str> = arguments.filter_map(|arguments| arguments.split(' ').nth(1)).collect();
    println!("   sources of blobs: {}", sources.join(" "));
    assert!(
        sources.iter().any(|source| ["cp1", "cp2", "w1", "w2"].contains(source)),
        "no host fetched a blob through a firewall:\n{}",
        of_relays.join("\n")
    );
}

/// `kill -9` during distribute, init and join, and at a place that the commit selects: the next run continues every time.
fn killed_in_four_places(lab: &Lab) {
    println!("-- killed in distribute, init and join");
    // Blobs are sent in the order of their digests until the damaged one, so the number of blobs that remain varies.
    lab.apply_killed_at("distribute/", 0);
    assert!(lab.exec("cp1", "ls /var/lib/provision/blobs/sha256 | grep -v partial").0, "nothing was distributed");
    lab.apply_killed_at("init/cp1/kubeadm", 0);
    lab.apply_killed_at("join-control-plane/cp2/kubeadm", 0);
    let lock = lab.json("lock show", &["-i", &lab.inventory()], &[0]);
    assert_eq!(lock["hosts"][0]["operation"]["command"], "apply", "{lock:#}");
    let both = ["-i", &lab.inventory(), "-b", &lab.bundle()];
    match (kills::drawn("phase", 2), Shape::of(lab)) {
        (0, Shape::Workers) => kills::in_phase(lab, &both, "join-worker", 5000),
        (0, Shape::Both) => lab.apply_killed_at("join-control-plane/cp3/kubeadm", 0),
        _ => kills::in_phase(lab, &both, "verify", 5000),
    }
    lab.applied();
}

/// The cluster matches the inventory, and a second apply changes nothing.
fn whole(lab: &Lab) {
    println!("-- whole");
    let status = lab.json("status", &["-i", &lab.inventory()], &[0]);
    let hosts = status["hosts"].as_array().unwrap();
    assert_eq!(hosts.len(), usize::from(3 + Shape::of(lab).workers()));
    assert!(hosts.iter().all(|h| h["ready"] == true), "{status:#}");
    assert_eq!(hosts.iter().filter(|h| h["etcd"] == "member").count(), 3, "{status:#}");
    let out = lab.apply();
    assert!(out.status.success() && stdout(&out).ends_with("no changes\n"), "{}{}", stdout(&out), stderr(&out));
    lab.settled();
    for node in lab.nodes() {
        let (_, left) = lab.exec(&node, "ls /run/provision/*.in /run/provision/*.yaml 2>/dev/null");
        assert_eq!(left.trim(), "", "{node} keeps the input of its join");
        lab.must(&node, "! systemctl -q is-active provision-relay");
        lab.lacks(&node, "/usr/local/bin/*relay* /usr/local/bin/.*relay*");
        // Neither a token nor a certificate key is left.
        lab.must(
            &node,
            "! cat /run/provision/* 2>/dev/null | grep -E '(^|[^a-z0-9])[a-z0-9]{6}[.][a-z0-9]{16}($|[^a-z0-9])|(^|[^:0-9a-f])[0-9a-f]{64}'",
        );
    }
}
