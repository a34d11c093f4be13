//! `provision init`

use super::Home;

const INI: &str = "# Kubespray\r
[all]
node1 ansible_host=198.51.100.1 ip=192.0.2.1 ansible_password='s3cret words' # ip=192.0.2.9
node2 ansible_host=192.0.2.2 ansible_port=2222
node3 ansible_host=192.0.2.3
[bastion]
gate ansible_host=198.51.100.9 ansible_user=me
[kube_control_plane]
node1
[etcd:children]
kube_control_plane
[kube_node]
node[1:3]
[k8s_cluster:children]
kube_node
k8s_cluster
[k8s_cluster:vars]
ansible_user = \"admin\"
[all:vars]
ansible_user=other
";
const YAML: &str = "all:
  vars: {ansible_user: admin}
  hosts:
    node1: {ansible_host: 198.51.100.1, ip: 192.0.2.1, ansible_password: !vault s3cret}
    node2: {ansible_host: 192.0.2.2, ansible_port: 2222}
    node3: {ansible_host: 192.0.2.3}
  children:
    bastion: {hosts: {gate: {ansible_host: 198.51.100.9, ansible_user: me}}}
    kube_control_plane: {hosts: {node1: }}
    kube_node: {hosts: {'node[1:3]': }}
    etcd: {hosts: {node1: }}
";

fn hosts(home: &Home) -> Vec<String> {
    let nodes = home.inventory().inventory.machines().into_iter();
    nodes
        .map(|n| format!("{} {:?} {} {}@{}:{}", n.name, n.role, n.address, n.ssh.user, n.ssh.address, n.ssh.port))
        .collect()
}

#[test]
fn sample_is_valid_and_nothing_is_overwritten() {
    let home = Home::new();
    home.write(".gitignore", "mine");
    home.run(0, "init");
    assert_eq!(home.inventory().warnings, []);
    assert!(home.read(".gitignore").starts_with("mine\n/encryption.yaml"));
    assert!(home.run(0, "validate").contains("every bundle is refused until"));

    home.write("inventory.toml", "mine");
    home.run(5, "init");
    assert_eq!(home.read("inventory.toml"), "mine");
}

#[test]
fn hosts_a_user_and_a_version_give_a_short_inventory() {
    let home = Home::new();
    let recipient = String::from_utf8(home.output("etcd keygen").stdout).unwrap();
    home.run(5, "etcd keygen");
    home.run(0, &format!("init --hosts a=192.0.2.1 --workers 192.0.2.[2-3] --user ops --version 1.33.4 --backup-recipient {recipient}"));

    assert_eq!(hosts(&home)[0], "a Both 192.0.2.1 ops@192.0.2.1:22");
    assert_eq!(hosts(&home)[2], "w2 Worker 192.0.2.3 ops@192.0.2.3:22");
    assert!(home.read("inventory.toml").lines().count() < 40);
    assert!(home.run(0, "validate").contains("1.33 is past its end of life"));

    home.run(0, "init large --profile production --hosts 192.0.2.[1-3]");
    assert!(home.read("large/inventory.toml").contains("[platform]\ncni"));
}

#[test]
fn both_forms_of_a_kubespray_inventory_give_its_hosts_and_no_password() {
    for text in [INI, YAML] {
        let home = Home::new();
        home.write("hosts", text);
        home.run(0, "init --from-ansible hosts");

        assert_eq!(
            hosts(&home)[..2],
            ["node1 Both 192.0.2.1 admin@198.51.100.1:22", "node2 Worker 192.0.2.2 admin@192.0.2.2:2222"]
        );
        assert_eq!(home.inventory().inventory.nodes()[2].ssh.jumps[0].user.as_deref(), Some("me"));
        assert!(!home.read("inventory.toml").contains("s3cret") && !home.read("inventory.toml").contains("[etcd]"));
    }

    let home = Home::new();
    home.write("hosts", "[kube-master]\na ip=192.0.2.1\n[kube-node]\na\n[etcd]\nb ip=192.0.2.2\n");
    home.run(0, "init --from-ansible hosts");
    assert_eq!(home.inventory().inventory.etcd.hosts, ["b"]);
}

#[test]
fn bad_input_writes_no_inventory() {
    let home = Home::new();
    home.write("template", &INI.replace("2222", "'{{ port }}'"));
    home.write("empty", "");
    for (code, line, cause) in [
        (64, "init 192.0.2.11", "--hosts 192.0.2.11"),
        (64, "init --user ops", "--hosts"),
        (64, "init --load-balancer-pool 10.0.0.64/27", "--profile production"),
        (64, "init --profile production --load-balancer-pool 10.0.0.9-10.0.0.1", "10.0.0.64/27"),
        (3, "init --hosts 192.0.2.300", "192.0.2.300"),
        (3, "init --hosts 192.0.2.1 --version 1.36", "1.36.7"),
        (3, "init --from-ansible template", "ansible_port of node2 is a template"),
        (3, "init --from-ansible empty", "has no host"),
    ] {
        assert!(home.run(code, line).contains(cause), "{line}");
        assert_eq!(home.read("inventory.toml"), "");
    }
}

#[test]
fn keys_of_the_site_are_left_to_apply() {
    for line in ["init", "init --hosts 192.0.2.1"] {
        let home = Home::new();
        home.run(0, line);

        let state = home.inventory().inventory.protection;
        assert!(state.lacks_encryption_key && state.lacks_backup_key && home.read("encryption.yaml").is_empty());
    }
}

#[test]
fn limits_of_the_pod_network_bridge_are_announced_with_an_alternative_that_is_valid() {
    let home = Home::new();
    let note = "bridge enforces no network policies, and cannot be replaced";
    let printed = home.run(0, "init --hosts 192.0.2.1");
    assert!(printed.contains(note) && printed.contains("cni = \"cilium\" in [platform]"), "{printed}");

    home.write("inventory.toml", &(home.read("inventory.toml") + "[platform]\ncni = \"cilium\"\n"));
    home.run(0, "validate");
    assert!(!home.run(0, "init other --profile production").contains(note));
}

#[test]
fn production_profile_names_its_disks_and_its_backups_and_needs_a_real_pool() {
    let home = Home::new();
    let printed = home.run(0, "init --profile production --hosts 10.0.0.[1-3]");
    for note in ["200Gi of Prometheus", "286 GiB", "contains no volumes", "without --load-balancer-pool"] {
        assert!(printed.contains(note), "{note}: {printed}");
    }
    assert!(home.read("inventory.toml").contains("storage = \"200Gi\""));
    assert!(home.run(0, "validate").contains("192.0.2.64 is reserved for examples"));

    let home = Home::new();
    let pools = "10.0.0.64/27,10.0.0.100-10.0.0.110";
    let printed = home.run(0, &format!("init --profile production --hosts 10.0.0.[1-3] --load-balancer-pool {pools}"));
    assert!(home.read("inventory.toml").contains(r#"pools = ["10.0.0.64/27", "10.0.0.100-10.0.0.110"]"#));
    assert!(!printed.contains("example") && !home.run(0, "validate").contains("for examples"), "{printed}");
}

#[test]
fn hosts_of_a_spreadsheet_keep_their_names_and_roles() {
    let home = Home::new();
    home.write("hosts.csv", "\u{feff}Name;IP;Role;Rack\r\nA;192.0.2.1;master;1\r\n;192.0.2.2;worker;2\r\n");
    assert!(home.run(0, "init --hosts hosts.csv").contains("these columns of hosts.csv are not used: Rack"));
    assert_eq!(hosts(&home), ["a ControlPlane 192.0.2.1 root@192.0.2.1:22", "w1 Worker 192.0.2.2 root@192.0.2.2:22"]);

    home.write("wrong.txt", "192.0.2.1\n192.0.2.2 192.0.2.3\n");
    assert!(home.run(3, "init new --hosts wrong.txt").contains("line 2"));
    assert!(home.run(3, "init new --hosts missing.txt").contains("missing.txt"));
    assert!(!home.0.path().join("new").exists());
}

#[test]
fn keygen_trusts_its_key_and_leaves_the_secrets_of_the_site_to_the_first_run() {
    let home = Home::new();
    home.write("password", "a long password");
    home.run(3, "init --hosts 192.0.2.1,192.0.2.1 --keygen --password-file password");
    assert_eq!(home.read("release.key"), "");

    let printed = home.run(0, "init --hosts 192.0.2.1 --keygen --password-file password");
    let inv = home.inventory().inventory;
    assert!(
        printed.contains("cannot be changed after the installation") && printed.contains("--first-run"),
        "{printed}"
    );
    assert!(home.read("release.pub").contains(&inv.trust.signers[0].key) && inv.backup.schedule.is_some());
    assert_eq!([home.read("encryption.yaml"), home.read("backup.pub")], ["", ""]);
    assert!(home.run(3, "etcd snapshot").contains("backup.pub"));

    let recipient = String::from_utf8(home.output("etcd keygen -o backup.key").stdout).unwrap();
    home.write("backup.pub", &home.read("backup.key"));
    assert!(!home.run(3, "validate").contains("AGE-SECRET"));
    home.write("backup.pub", &recipient);
    assert_eq!(home.inventory().inventory.backup.recipients, [recipient.trim()]);
}

#[test]
fn questions_on_a_terminal_give_the_inventory() {
    let home = Home::new();
    home.write("answers", "192.0.2.1, 192.0.2.2,192.0.2.3\n192.0.2.[4-5]\nadmin\nshop\nn\n");
    let mut terminal = std::process::Command::new("script");
    terminal.args(["-qec", &format!("{} init", env!("CARGO_BIN_EXE_provision")), "/dev/null"]).current_dir(&home.0);
    let out = terminal.stdin(std::fs::File::open(home.0.path().join("answers")).unwrap()).output().unwrap();
    assert!(out.status.success(), "{}", crate::support::site::text(&out));

    assert_eq!(
        hosts(&home)[2..4],
        ["cp3 ControlPlane 192.0.2.3 admin@192.0.2.3:22", "w1 Worker 192.0.2.4 admin@192.0.2.4:22"]
    );
    assert_eq!((home.inventory().inventory.cluster.name.as_str(), home.read("release.key").as_str()), ("shop", ""));
}

#[test]
fn last_lines_of_keygen_can_be_appended_to_an_inventory() {
    let home = Home::new();
    home.write("password", "a long password");
    home.run(0, "init --hosts 192.0.2.1");
    let printed = String::from_utf8(home.output("bundle keygen -o release --password-file password").stdout).unwrap();

    let lines: Vec<&str> = printed.lines().collect();
    home.write("inventory.toml", &(home.read("inventory.toml") + &lines[lines.len() - 3..].join("\n")));
    assert_eq!(home.inventory().inventory.trust.signers[0].name, "release");
}

#[test]
fn likely_mistakes_of_a_first_inventory_are_named() {
    let home = Home::new();
    home.write("hosts.ini", "[kube_control_plane]\na ansible_host=192.0.2.1\n[all:vars]\nkube_version=v1.34.3\n");
    assert!(home.run(0, "init --from-ansible hosts.ini").contains("kube_version is v1.34.3"));
    assert!(home.run(0, "validate").contains("no node accepts the pods of applications"));

    home.write("inventory.toml", &(home.read("inventory.toml") + "[cni]\nplugin = 'calico'\n"));
    assert!(home.run(3, "validate").contains("[platform]"));
}

#[test]
fn times_without_seconds_or_a_colon_are_accepted_and_those_without_a_zone_are_not() {
    let home = Home::new();
    for (time, code) in [
        ("2037-01-07T04:00Z", 3),
        ("2037-01-07T04:00:00+0100", 3),
        ("2037-01-07T04:00+01:00", 3),
        ("2037-01-07T04:00", 64),
    ] {
        home.run(code, &format!("plan --window-end {time}"));
    }
}

#[test]
fn hosts_of_a_table_are_printed_with_their_roles() {
    let home = Home::new();
    home.write("hosts.csv", "Name,Rack,IP,Role\ncp1,Rack #1,192.0.2.1,control-plane\nw1,Rack #2,192.0.2.2/24,worker\n");
    let said = home.run(0, "init --hosts hosts.csv");

    assert_eq!(hosts(&home), ["cp1 ControlPlane 192.0.2.1 root@192.0.2.1:22", "w1 Worker 192.0.2.2 root@192.0.2.2:22"]);
    let line = |role: &str, host: &str| said.lines().any(|line| line.contains(role) && line.contains(host));
    assert!(line("control", "cp1") && line("worker", "w1") && !line("worker", "cp1"), "{said}");
}

#[test]
fn pod_network_has_room_for_each_host() {
    let home = Home::new();
    home.run(0, "init --control-planes 192.0.2.[11-13] --workers 198.51.100.[1-254],203.0.113.[1-254]");

    assert_eq!(home.inventory().inventory.hosts.len(), 511);
}
