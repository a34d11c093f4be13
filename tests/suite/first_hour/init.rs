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
        (3, "init --hosts 192.0.2.1 --version 1.36", "1.36.6"),
        (3, "init --from-ansible template", "ansible_port of node2 is a template"),
        (3, "init --from-ansible empty", "has no host"),
    ] {
        assert!(home.run(code, line).contains(cause), "{line}");
        assert_eq!(home.read("inventory.toml"), "");
    }
}

#[test]
fn inventory_without_a_schedule_for_backups_is_announced() {
    let printed = Home::new().run(0, "init --hosts 192.0.2.1");
    assert_eq!(printed.matches("schedules no backups").count(), 1, "{printed}");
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
