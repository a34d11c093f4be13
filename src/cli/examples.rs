//! The examples in the help and in the man pages. A test parses each one, and fails for a command that has none.

/// The arguments of a command line, and what it does. The help of a command shows the rows that begin with its name.
const EXAMPLES: &[(&str, &str)] = &[
    ("init", "Write a commented sample to inventory.toml"),
    ("init --name shop --hosts 192.0.2.11,192.0.2.12,192.0.2.13 --user admin", "Describe an HA cluster of three hosts"),
    ("init --hosts hosts.csv --user admin --keygen", "Read the hosts from a file, and create the key that signs"),
    ("init --from-ansible inventory.ini", "Convert an inventory of Kubespray"),
    ("host-keys", "Compare the fingerprints of new hosts, and record their keys"),
    ("adopt 192.0.2.11 --user admin", "Write the inventory of the cluster that has this control plane"),
    ("validate", "Check inventory.toml"),
    ("validate -i staging.toml", "Check another inventory"),
    ("inventory", "Show which file and line sets each value"),
    ("catalog list", "List the built-in components"),
    ("catalog show cilium", "Show the settings of a component"),
    ("catalog check components", "Check your own components in the directory components"),
    ("catalog rules monitoring", "Write the rules and dashboards to the directory monitoring"),
    ("bundle lock", "Pin everything that the inventory needs in bundle.lock.toml"),
    ("bundle lock --keep", "Pin only what is new in the inventory"),
    ("bundle lock --update packages", "Update the OS packages, and keep all other pins"),
    ("bundle build", "Download what is locked into the directory bundle"),
    ("bundle build --lock-if-missing --key release.key", "Lock, build and sign the first bundle"),
    ("bundle build -o bundle.tar --split 4GiB", "Write volumes that fit on FAT32"),
    ("bundle sign --key release.key", "Sign the directory bundle"),
    ("bundle sign -b bundle-next --key release.key --expires 2027-01-31", "Sign another bundle for a limited time"),
    ("bundle verify -i inventory.toml", "Check that the bundle is intact, signed and complete for an inventory"),
    ("bundle verify -b bundle.tar --key release.pub", "Check a bundle that has arrived at the site"),
    ("bundle keygen -o release", "Write release.key and release.pub"),
    ("bundle outdated", "List the releases that are newer than those of bundle.lock.toml"),
    ("bundle extract kubectl", "Write kubectl of the cluster's version to the working directory"),
    ("bundle pack -o bundle.tar --split 4GiB", "Write the directory bundle as volumes that fit on FAT32"),
    ("bundle unpack -b bundle.tar.001 -o bundle", "Write volumes as a directory"),
    ("bundle delta --have bundle -b bundle-next -o delta.tar", "Write only what bundle-next adds to bundle"),
    ("bundle merge bundle delta.tar -o bundle-next", "Complete a delta with the bundle that the site has"),
    ("bundle prune", "Remove the blobs that the directory bundle no longer needs"),
    ("bundle diff bundle bundle-next", "Review what a new bundle changes"),
    ("bundle scan --database db.tar.zst -o bundle", "Add a report of known vulnerabilities to the directory bundle"),
    ("bundle push harbor.example/k8s --user ci --password-env PASSWORD", "Push the bundle below the prefix k8s"),
    ("bundle push-git shop ssh://git@git.example/team/shop.git", "Push the bundle's repository shop"),
    ("bundle inspect", "List the content of the bundle"),
    ("bundle inspect -b bundle.lock.toml --why busybox", "Show why the lock has an image"),
    ("bundle sbom --as spdx -o sbom.json", "Write the SBOM in SPDX"),
    ("serve --listen 192.0.2.5:5443 --tls-cert server.crt --tls-key server.key", "Serve the bundle over TLS"),
    ("preflight", "Check the hosts of inventory.toml"),
    ("plan", "Show what apply would change"),
    ("plan -b bundle-next -o upgrade.json --ticket CHG-7", "Save the plan of an upgrade for approval"),
    ("plan --detailed-exitcode", "Exit with 2 when the hosts differ from the inventory"),
    ("plan show upgrade.json -i inventory.toml", "Read a plan, and check its approvals"),
    ("plan show upgrade.json --html upgrade.html", "Write a page for the ticket"),
    ("plan approve upgrade.json --key approver.key", "Sign a saved plan"),
    ("apply", "Install, change or upgrade the cluster, after a confirmation"),
    ("apply -b bundle-next --plan upgrade.json", "Carry out or continue a saved plan"),
    ("apply --plan upgrade.json --window-end 2027-01-31T04:00:00Z", "Begin no turn that would end after 04:00"),
    ("apply --prepare", "Send the bundle and run all checks before the window"),
    ("apply --limit gpu", "Change only the hosts of the pool gpu"),
    ("kubeconfig", "Write the administrator's kubeconfig to the file kubeconfig"),
    ("kubeconfig --user dev-1 --group developers -o dev-1.kubeconfig", "Give a person access for eight hours"),
    ("status", "Show the state of the cluster; exit with 1 when it is not healthy"),
    ("status -i staging.toml production.toml", "Show one row for each cluster"),
    ("verify", "Run all checks"),
    ("verify pod-network", "Check only the pod network"),
    ("audit", "Compare the cluster with the CIS Benchmark"),
    ("audit --benchmark stig --html audit.html", "Write the evidence for the STIG to a page"),
    ("journal show", "Show every command of the last operation"),
    ("journal show shop", "Show the last operation on the cluster shop"),
    ("journal verify", "Check every journal of the cluster on this machine"),
    ("journal export journal.jsonl --to logs.example:6514", "Send a journal to a syslog server"),
    ("support-bundle -o case.tar.gz", "Collect the evidence of a problem"),
    ("support-bundle --anonymize aliases.json", "Replace names and addresses in the archive"),
    ("node reboot w1", "Drain and reboot one node"),
    ("node reboot control-plane worker", "Reboot the whole cluster without an outage"),
    ("node drain w2 --reason CHG-1043", "Take a node out for a repair"),
    ("node uncordon w2", "Return it to service"),
    ("node remove w2 --confirm w2", "Drain a node, remove it and reset its host"),
    ("node replace cp1 cp4 --dry-run", "Show how the new host cp4 would replace cp1"),
    ("node packages -o packages.txt", "Write the list to carry to the machine that locks the bundle"),
    ("etcd snapshot", "Write a backup to the directory backups"),
    ("etcd drill backup.tar.age --identity backup.key", "Prove that a backup can be restored"),
    ("etcd recover --gone cp1,cp3", "Continue with the data of cp2, after two of three control planes are lost"),
    ("etcd restore backup.tar.age --identity backup.key", "Restore the cluster after all members lost their data"),
    ("etcd keygen", "Write the secret key to backup.key, and print the public key"),
    ("etcd defrag", "Give the free space of each member back"),
    ("etcd signers", "Print the lines for the inventory"),
    ("certs check --days 60", "Exit with 2 when a certificate expires within 60 days"),
    ("certs renew", "Renew the certificates of the control planes"),
    ("certs csr", "Write the signing requests to the directory requests"),
    ("certs install", "Install the certificates that your CA wrote beside the requests"),
    ("certs rotate-ca --until trust", "Make the cluster trust a new CA, and stop before that CA signs"),
    ("certs rotate-ca", "Replace the CA of Kubernetes, or complete its rotation"),
    ("certs rotate-encryption-key", "Encrypt all Secrets with a new key"),
    ("certs rotate-service-account-key --workloads restart", "Replace the key, and restart pods with old tokens"),
    ("chart remove shop/web --dry-run", "Show what would be deleted with the release web in the namespace shop"),
    ("cluster stop --power-off", "Stop the cluster before work on the power supply"),
    ("cluster start", "Start the cluster after its hosts have booted"),
    ("lock show", "Show who is changing the cluster"),
    ("lock break --confirm shop", "End the lock on the cluster shop"),
    ("reset --host w1 --confirm w1", "Uninstall Kubernetes from one host"),
    ("reset --all --dry-run", "Show what would be deleted on all hosts"),
    ("lab up", "Create an HA cluster in containers"),
    ("lab up --name test -i site/inventory.toml -b site/bundle", "Rehearse the cluster of a site"),
    ("lab up --name small --control-planes 1 --workers 1", "Create a smaller one"),
    ("lab down --name small", "Remove the lab small"),
    ("lab list", "List the labs of this machine"),
    ("completion bash", "Print the script for bash"),
    ("man /usr/local/share/man/man1", "Install the man pages"),
];

/// How many subcommands of a group have an example in the help of the group.
const OF_GROUP: usize = 4;

/// The examples of a command like `bundle lock` as indented lines, each after a comment. A group of commands without
/// examples of its own has the first one of its first subcommands.
pub(super) fn examples_of(name: &str, command: &clap::Command) -> String {
    let (mut own, mut of_subcommands) = (String::new(), String::new());
    let mut subcommands = Vec::new();

    for (arguments, purpose) in EXAMPLES {
        let Some(rest) = arguments.strip_prefix(name).filter(|rest| rest.is_empty() || rest.starts_with(' ')) else {
            continue;
        };

        let lines = format!("  # {purpose}\n  provision {arguments}\n");
        match rest.split_whitespace().next().filter(|word| command.find_subcommand(word).is_some()) {
            None => own += &lines,
            Some(subcommand) if subcommands.len() < OF_GROUP && !subcommands.contains(&subcommand) => {
                subcommands.push(subcommand);
                of_subcommands += &lines;
            }
            Some(_) => {}
        }
    }
    if own.is_empty() { of_subcommands } else { own }
}
