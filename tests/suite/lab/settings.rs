//! Other settings for a running cluster.

use super::approver;
use super::harness::{Lab, stderr, stdout};
use super::load::{kubectl, watched};
use super::network::{change, table};

/// Changes one argument and one name of the API servers, and one setting of the kubelets. The same approved plan ends
/// the rule that plans need approvals.
pub fn are_rolled_under_load(lab: &Lab) {
    println!("-- settings under load");
    approver::require(lab, &lab.inventory());
    approver::apply(lab, "approvals.json");
    let watcher = watched(lab);

    // Each run needs other values than the one before.
    let max_pods = if allocatable_pods(lab)[0] == 97 { 96 } else { 97 };
    let name = format!("api{max_pods}.other.example");
    let inflight = max_pods + 114;
    change(lab, |all| {
        let api = all["apiserver"].as_table_mut().unwrap();
        api.extend(table(&format!("cert_sans = ['{name}']")));
        let arguments = api["extra_args"].as_table_mut().unwrap();
        arguments.extend(table(&format!("max-mutating-requests-inflight = '{inflight}'")));
        all["kubelet"]["config"].as_table_mut().unwrap().extend(table(&format!("maxPods = {max_pods}")));
    });
    approver::apply_and_end_rule(lab);

    for node in lab.nodes().iter().filter(|n| n.starts_with("cp")) {
        let running = "tr '\\0' ' ' </proc/$(pgrep -x kube-apiserver)/cmdline";
        let (_, line) = lab.exec(node, running);
        assert!(line.contains(&format!("--max-mutating-requests-inflight={inflight}")), "{node}: {line}");
        let ask = format!("kubectl --kubeconfig /etc/kubernetes/admin.conf --tls-server-name {name} --server https://");
        let (ok, said) = lab.exec(node, &format!("{ask}{}:6443 get --raw /readyz", lab.address(node)));
        assert!(ok && said.trim() == "ok", "{node}: {said}");
    }
    assert_eq!(allocatable_pods(lab), [max_pods; 5]);
    assert!(lab.applied().ends_with("no changes\n"));
    watcher.end();
}

/// For each node, the number of pods that it accepts.
fn allocatable_pods(lab: &Lab) -> Vec<u32> {
    let numbers = kubectl(lab, "get nodes -o 'jsonpath={.items[*].status.allocatable.pods}'");
    numbers.split_whitespace().map(|number| number.parse().unwrap()).collect()
}

/// An audit policy that the API server refuses. No other API server answers meanwhile. The rollback begins when the API
/// server has failed several times, and does not wait until the gate times out.
pub fn a_wrong_file_is_rolled_back(lab: &Lab, inventory: &str, bundle: &str) {
    println!("-- a wrong audit policy is rolled back");
    let files = || lab.exec("cp1", "ls /etc/provision/files").1;
    let before = files();
    std::fs::write(lab.file("audit-policy.yaml"), "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: All}]\n")
        .unwrap();
    let table = "[upgrade]\ngate_timeout_s = 3600\n\
         [apiserver]\nfiles = [{ path = \"/etc/kubernetes/audit-policy.yaml\", source = \"audit-policy.yaml\" }]\n\
         extra_args = { audit-policy-file = \"/etc/kubernetes/audit-policy.yaml\", audit-log-path = \"-\" }\n[runtime]";
    let wrong = lab.file("wrong.toml");
    let text = std::fs::read_to_string(inventory).unwrap();
    std::fs::write(&wrong, text.replacen("[runtime]", table, 1)).unwrap();
    let out = lab.provision(&["apply", "-y", "-i", &wrong, "-b", bundle]);
    assert_eq!(out.status.code(), Some(1), "{}{}", stdout(&out), stderr(&out));
    let said = stderr(&out);
    assert!(
        said.contains("loading audit policy file") && said.contains("Unsupported value"),
        "the error shows the log of the API server: {said}"
    );
    assert!(said.contains("kube-apiserver ended 3 times after it was started with the new settings"), "{said}");
    assert!(said.contains("cp1 was rolled back to the previous settings and is healthy"), "{said}");
    lab.must("cp1", "kubectl --kubeconfig /etc/kubernetes/admin.conf get --raw /readyz");
    // With the previous inventory, nothing of the change is left.
    lab.done(&["apply", "-y", "-i", inventory, "-b", bundle]);
    assert_eq!(files(), before);
}
