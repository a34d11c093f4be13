//! `provision init --from-ansible`: what is converted has the right value, and the rest is named.

use provision::inventory::{EtcdMode, LoginPassword, Node, Role, SudoMethod};

use super::Home;

/// The groups of one control plane and one worker, to follow other lines of INI.
const GROUPS: &str = "[kube_control_plane]\ncp1 ip=192.0.2.11\n[etcd]\ncp1\n[kube_node]\nw1 ip=192.0.2.21\n";

/// Writes the files, converts the first, and returns the output too. No password may appear anywhere.
fn converted(code: i32, files: &[(&str, &str)]) -> (Home, String) {
    let home = Home::new();
    for (name, text) in files {
        home.write(name, text);
    }

    let printed = home.run(code, &format!("init --from-ansible {}", files[0].0));
    assert!(!(home.read("inventory.toml") + &printed).contains("s3cret"), "{printed}");
    (home, printed)
}

fn machines(home: &Home) -> Vec<Node> {
    home.inventory().inventory.machines()
}

/// Each jump host as `user@address:port`.
fn jumps(node: &Node) -> Vec<String> {
    let hops = node.ssh.jumps.iter();
    hops.map(|hop| format!("{}@{}:{}", hop.user.as_deref().unwrap_or(""), hop.address, hop.port.unwrap_or(22)))
        .collect()
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn worker_with_etcd_becomes_a_control_plane_and_the_change_is_named() {
    let hosts = "192.0.2.[1:4]\n[kube-master]\n192.0.2.[1:2]\n[kube-node]\n192.0.2.[2:4]\n[etcd]\n192.0.2.[1:3]\n";
    let (home, printed) = converted(0, &[("hosts", hosts)]);

    let roles: Vec<Role> = machines(&home).iter().map(|node| node.role).collect();
    assert_eq!(roles, [Role::ControlPlane, Role::Both, Role::Both, Role::Worker]);
    assert_eq!(home.inventory().inventory.etcd.mode, EtcdMode::Stacked);
    assert_has(&printed, &["no etcd on a worker", "(role = \"both\"): 192.0.2.3\n"]);
}

#[test]
fn renamed_hosts_and_hosts_outside_the_cluster_are_named() {
    let hosts =
        format!("{GROUPS}Big_Node ip=192.0.2.22\n[calico_rr]\nrr1\n[nfs]\nfiler\n[all]\nansible_password=s3cret\n");
    let (home, printed) = converted(0, &[("hosts", &hosts)]);

    let node = &machines(&home)[2];
    assert_eq!((node.name.as_str(), node.ssh.address.as_str()), ("big-node", "Big_Node"));
    assert_has(&printed, &["Big_Node to big-node", "are not used: filer, rr1", "pools: calico_rr, nfs"]);
    assert_has(&printed, &["the entry ansible_password of the group all is not a host", "as root"]);
}

#[test]
fn converted_inventory_with_a_finding_is_written_for_the_edit_that_the_error_names() {
    let (home, printed) = converted(3, &[("hosts", &GROUPS.replace("192.0.2.21", "127.0.0.1"))]);
    assert_has(&printed, &["127.0.0.1 cannot be the address", "correct these lines", "validate -i ./inventory.toml"]);

    home.write("inventory.toml", &home.read("inventory.toml").replace("127.0.0.1", "192.0.2.21"));
    home.run(0, "validate");
}

#[test]
fn bastion_and_options_of_ssh_become_jump_hosts() {
    for (lines, expected) in [
        ("[all]\nbastion ansible_host=198.51.100.7 ansible_user=ops", "ops@198.51.100.7:22"),
        (
            "[all:vars]\ngate=gw.example\nansible_ssh_common_args='-o ProxyJump=me@{{ gate }}:2222'",
            "me@gw.example:2222",
        ),
        ("[all:vars]\nansible_ssh_extra_args='-o ProxyCommand=\"ssh -W %h:%p -q me@gw\"' # old", "me@gw:22"),
    ] {
        let (home, printed) = converted(0, &[("hosts", &format!("{GROUPS}{lines}"))]);

        assert_eq!(machines(&home).iter().map(jumps).collect::<Vec<_>>(), [[expected], [expected]], "{lines}");
        assert!(!printed.contains("not converted") && !printed.contains("not used"), "{printed}");
    }

    let other =
        format!("{GROUPS}[all:vars]\nansible_ssh_common_args=-o ProxyCommand='sshpass -p s3cret ssh gw nc %h %p'");
    assert_has(&converted(0, &[("hosts", &other)]).1, &["in part: ansible_ssh_common_args", "`ssh_config`"]);
}

#[test]
fn each_password_gets_an_environment_variable_and_keeps_the_key_of_its_host() {
    let hosts = format!(
        "{GROUPS}w2 ip=192.0.2.22 ansible_ssh_pass=s3cret2\n[all:vars]\nansible_user=admin\nansible_password=s3cret\n\
         ansible_become_pass=s3cret\nansible_private_key_file=keys/id\n"
    );
    let home = Home::new();
    home.write("hosts", &hosts);
    let printed = home.run(0, "init site --from-ansible hosts");
    assert!(!(home.read("site/inventory.toml") + &printed).contains("s3cret"));

    let nodes = provision::inventory::load(&home.0.path().join("site/inventory.toml")).unwrap().inventory.machines();
    let key = home.0.path().canonicalize().unwrap().join("keys/id");
    for (node, variable) in nodes.iter().zip(["SSH_PASSWORD", "SSH_PASSWORD", "SSH_PASSWORD_2"]) {
        assert_eq!(node.ssh.password, Some(LoginPassword::Env(variable.into())));
        assert_eq!((node.ssh.sudo.method, node.ssh.sudo.env.as_deref()), (SudoMethod::Env, Some("SUDO_PASSWORD")));
        assert_eq!(node.ssh.key_file.as_ref(), Some(&key));
    }
    assert_has(&printed, &["SSH on w2 is not copied; set the environment variable SSH_PASSWORD_2", "SUDO_PASSWORD"]);
}

#[test]
fn labels_and_taints_are_converted_from_both_forms() {
    let yaml = "
all:
  vars:
    base: &base {ansible_user: admin, ansible_port: 22, node_taints: ['tier=gpu:NoSchedule']}
    gpu: &gpu {<<: *base, node_labels: {tier: gpu, example.com/cards: 2}}
  children:
    kube_control_plane: {hosts: {cp1: {ip: 192.0.2.11}}}
    kube_node: {hosts: {w1: {ansible_port: 2222, <<: [*gpu, {ansible_user: other}], ip: 192.0.2.21}}}
";
    let ini = format!(
        "{GROUPS}w1:2222 node_taints=\"['tier=gpu:NoSchedule']\"\n[kube_node:vars]\nansible_user=admin # comment\n\
         node_labels={{\"tier\":\"gpu\", 'example.com/cards': 2}}\n"
    );
    for text in [yaml, &ini] {
        let nodes = machines(&converted(0, &[("hosts", text)]).0);
        let labels: Vec<String> = nodes[1].labels.iter().map(|(key, value)| format!("{key}={value}")).collect();

        assert_eq!(labels, ["example.com/cards=2", "tier=gpu"]);
        assert_eq!(nodes[1].taints, ["tier=gpu:NoSchedule"]);
        assert_eq!((nodes[1].ssh.user.as_str(), nodes[1].ssh.port), ("admin", 2222));
        assert!(nodes[0].labels.is_empty() && nodes[0].taints.is_empty());
    }
}

#[test]
fn files_of_variables_apply_in_the_order_of_ansible_and_the_rest_is_listed() {
    let hosts =
        format!("{GROUPS}w2 ip=192.0.2.22 ansible_user=of-host rack=7\n[kube_node:vars]\nansible_user=inline\n");
    let cluster = "kube_pods_subnet: 10.233.64.0/18\nkube_service_addresses: 10.233.0.0/18\ncluster_name: shop.local\n\
                   dns_domain: '{{ cluster_name }}'\nkube_version: v1.30.4\nansible_port: 2200\n";
    let files = [
        ("site/hosts.ini", hosts.as_str()),
        ("site/credentials/token.creds", "s3cret"),
        ("site/vault_pass", "s3cret"),
        (
            "site/group_vars/all/all.yml",
            "ansible_user: first\nansible_user: of-all\nansible_port: 1\napi_token: s3cret",
        ),
        ("site/group_vars/all/empty.yml", "---\n# nothing\n"),
        ("site/group_vars/all/vault.yml", "$ANSIBLE_VAULT;1.1;AES256\n3031\n"),
        ("site/group_vars/k8s_cluster/k8s-cluster.yml", cluster),
        ("site/group_vars/gpu.yml", "ansible_user: other"),
        ("site/host_vars/w2.yaml", "ansible_port: 2202"),
    ];

    let (home, printed) = converted(0, &files);
    let logins: Vec<String> =
        machines(&home).iter().map(|node| format!("{}:{}", node.ssh.user, node.ssh.port)).collect();
    assert_eq!(logins, ["of-all:2200", "of-all:2200", "of-host:2202"]);

    let network = home.inventory().inventory.network;
    let networks = format!("{} {} {}", network.pods[0], network.services[0], network.domain);
    assert_eq!(networks, "10.233.64.0/18 10.233.0.0/18 shop.local");

    let listed = ["hosts.ini: rack\n", "all/all.yml: api_token\n", "k8s-cluster.yml: kube_version\n"];
    assert_has(&home.read("inventory.toml"), &listed);
    assert_has(&printed, &["vault.yml is not read: it is encrypted", "gpu.yml is not read", "ansible_user twice"]);
    assert_has(&printed, &["in part: rack\n", "(2 in all)", "instead of kube_version"]);

    let of_directory = home.run(0, "init other --from-ansible site");
    assert_eq!(home.read("other/inventory.toml"), home.read("inventory.toml"));
    assert_has(&of_directory, &["site/credentials is not read", "site/vault_pass is not read"]);
    assert!(!of_directory.contains("s3cret"));
}

#[test]
fn deeper_group_and_higher_priority_win() {
    let hosts = format!(
        "{GROUPS}[z:children]\nkube_node\n[z:vars]\nansible_user=parent\n[kube_node:vars]\nansible_user=child\n\
         [a]\ncp1\n[a:vars]\nansible_group_priority=9\nansible_user=priority\n[etcd:vars]\nansible_user=name\n"
    );
    let users: Vec<String> =
        machines(&converted(0, &[("hosts", &hosts)]).0).into_iter().map(|node| node.ssh.user).collect();

    assert_eq!(users, ["priority", "child"]);
}

#[test]
fn option_replaces_a_template_that_only_ansible_can_compute() {
    let hosts = format!("{GROUPS}[all:vars]\nansible_user={{{{ lookup('env', 'USER') }}}}\n");
    let (home, printed) = converted(3, &[("hosts", &hosts)]);
    assert_has(&printed, &["hosts:8: ansible_user of cp1 is a template", "pass --user"]);

    assert_has(&home.run(0, "init --from-ansible hosts --user ops"), &["in part: ansible_user"]);
    assert_eq!(machines(&home)[0].ssh.user, "ops");
}

#[test]
fn bad_input_is_refused_with_its_file_and_line_and_without_its_values() {
    let planes = "kube_control_plane:\n  hosts:\n    cp1:\n      ansible_password: s3cret\n";
    for (text, cause) in [
        ("[all]\na ansible_password='s3cret\n", "hosts:2: a quote is not closed"),
        ("[all]\na ansible_password=my s3cret\n", "hosts:2: word 3 of the line is not NAME=VALUE"),
        ("[all:vars]\n\nansible_password s3cret\n", "hosts:3: this line of variables"),
        ("# site\n[all:var]\n", "hosts:2: this is not the header"),
        ("[all]\nn[9:1]\n", "hosts:2: the range ends before it begins"),
        ("all:\n  vars:\n\tansible_password: s3cret\n", "hosts:3: this is not one valid document"),
        ("all:\n  vars:\n    ansible_password: !!int s3cret\n", "hosts:3: this is not one valid document"),
        ("all:\n  hosts:\n    - a\n", "hosts:2: `hosts` is not a mapping"),
        (
            &format!("{planes}      ansible_user: '{{{{ ansible_password }}}}'\n"),
            "hosts:5: ansible_user of cp1 is a template",
        ),
        (
            &format!("{planes}      ansible_user: '{{{{ ansible_user }}}}'\n"),
            "hosts:5: ansible_user of cp1 is a template",
        ),
        (&format!("{planes}      ansible_host: [a, b]\n"), "hosts:5: ansible_host of cp1 is not a single value"),
        ("plugin: aws_ec2\n", "hosts:1: this configures a dynamic inventory"),
        ("$ANSIBLE_VAULT;1.1;AES256\n3031\n", "hosts:1: the file is encrypted"),
    ] {
        let (home, printed) = converted(3, &[("hosts", text)]);

        assert_has(&printed, &[cause, "Hint: "]);
        assert_eq!(home.read("inventory.toml"), "");
    }

    let (_, printed) = converted(3, &[("hosts", GROUPS), ("group_vars/all.yml", "a: 1\nb: {{ a }}\n")]);
    assert_has(&printed, &["group_vars/all.yml:2: ", "into quotes"]);
}
